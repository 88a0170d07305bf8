//! Takes back the versions that this device has written for a content that no device has (NODE-121).
//!
//! A decision, a restore, a merge of refs and a version that follows a rename repeat a content from elsewhere. A
//! user may have overwritten or deleted it there a moment before. That newer state arrives as a change of its own.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::files::groups::Action;
use crate::files::tree::{Head, Tree};
use crate::files::{Files, View};

/// The key prefix in the store. The ID of the space and a hash of the path follow.
const UNPLACED: &[u8] = b"unplaced/";

/// How long all devices must have refused a content.
const LOST_AFTER: Duration = Duration::from_secs(8);

/// The paths with such a version that the folder has not had yet. Content that a folder has had is never
/// taken back: its disk may still be found.
#[derive(Debug, Default)]
pub(crate) struct Unplaced {
    /// The fingerprint of each content.
    contents: BTreeMap<RelPath, String>,
    refused_since: BTreeMap<RelPath, Duration>,
}

impl Unplaced {
    pub(crate) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let row = |(_, row): (Vec<u8>, Vec<u8>)| {
            let (path, content) = row.split_at(row.iter().position(|byte| *byte == 0)?);
            Some((RelPath::new(path).ok()?, String::from_utf8(content.get(1..)?.into()).ok()?))
        };
        self.contents = cx
            .store
            .local_prefix(&[UNPLACED, space.as_bytes()].concat())
            .into_iter()
            .filter_map(row)
            .collect();
    }

    /// Notes a version that this device writes for a content from another place.
    pub(crate) fn note(
        &mut self,
        cx: &mut Context,
        space: &SpaceId,
        FileVersion { path, content, .. }: &FileVersion,
    ) {
        let fingerprint = content.fingerprint();
        cx.store.put_local(&key(space, path), &[path.as_bytes(), b"\0", fingerprint.as_bytes()].concat());
        self.contents.insert(path.clone(), fingerprint);
    }

    /// Notes such a version of a device that cannot take it back. This lasts until the next start.
    pub(crate) fn adopt(&mut self, path: &RelPath, content: &Content) {
        self.contents.insert(path.clone(), content.fingerprint());
    }

    /// Notes the own versions that count again since a rename has ceased to. Their user may have overwritten them under
    /// the new name.
    pub(crate) fn adopt_returned(&mut self, cx: &Context, view: View<'_>, before: &Tree) {
        let is_undone = |it: &Head| view.tree.is_void(&it.id) && view.is_departure(cx, &it.id);
        for (path, node) in view.tree.unsettled() {
            let Some(own) = node.winner().filter(|it| it.author == cx.me) else { continue };
            if before.node(&path).is_some_and(|old| old.heads().iter().any(is_undone)) {
                self.adopt(&path, &own.content);
            }
        }
    }

    /// Notes that the folder has changed at a path. A version that has only lost a conflict may still win.
    pub(crate) fn note_change(&mut self, cx: &mut Context, view: View<'_>, path: &RelPath) {
        let Some(unplaced) = self.contents.get(path) else { return };
        let is_it = |content: &Content| content.fingerprint() == *unplaced;
        let is_side =
            view.tree.node(path).is_some_and(|node| node.heads().iter().any(|it| is_it(&it.content)));
        if !is_side || view.content_on_disk(cx, path).as_ref().is_some_and(is_it) {
            self.forget(cx, &view.replica.id, path);
        }
    }

    pub(crate) fn forget(&mut self, cx: &mut Context, space: &SpaceId, path: &RelPath) {
        if self.contents.remove(path).is_some() {
            cx.store.remove_local(&key(space, path));
        }
    }

    /// Whether no folder is known to have had the newest version of a path.
    pub(crate) fn has(&self, tree: &Tree, path: &RelPath) -> bool {
        let newest = || Some(tree.node(path)?.winner()?.content.fingerprint());
        self.contents.get(path).is_some_and(|content| newest().as_ref() == Some(content))
    }
}

fn key(space: &SpaceId, path: &RelPath) -> Vec<u8> {
    [UNPLACED, space.as_bytes(), blake3::hash(path.as_bytes()).as_bytes()].concat()
}

impl Files {
    /// Call this whenever all peers have refused some chunks. `have_all_answered` is whether these are all
    /// devices and keepers, and each one can read what it has.
    pub(crate) fn take_back_lost(
        &mut self,
        cx: &Context,
        view: View<'_>,
        have_all_answered: bool,
    ) -> Vec<Action> {
        let refused =
            self.paths.stranded().filter(|path| have_all_answered && self.unplaced.has(view.tree, path));
        let since =
            |path: &RelPath| (path.clone(), *self.unplaced.refused_since.get(path).unwrap_or(&cx.now));
        self.unplaced.refused_since = refused.map(since).collect();
        let lost = self.unplaced.refused_since.iter().filter(|(_, since)| **since + LOST_AFTER <= cx.now);
        self.take_back_unplaced(cx, view, lost.map(|(path, _)| path))
    }

    /// Returns what a path with an unplaced version had before. The folder names no version for a damaged file.
    pub(super) fn content_before(&self, cx: &Context, view: View<'_>, path: &RelPath) -> Option<Content> {
        let replaced = if self.is_damaged(path) { view.superseded(cx, path) } else { Vec::new() };
        let intact = || replaced.iter().filter_map(|id| view.replica.content_of(cx, id)).max();
        view.content_on_disk(cx, path).or_else(intact)
    }

    /// Returns the actions that take back the unplaced versions at paths whose content is nowhere.
    pub(crate) fn take_back_unplaced<'a>(
        &self,
        cx: &Context,
        view: View<'_>,
        lost: impl Iterator<Item = &'a RelPath>,
    ) -> Vec<Action> {
        let (parts, files): (Vec<&RelPath>, _) = lost
            .filter(|path| self.unplaced.has(view.tree, path))
            .partition(|path| self.groups.is_needed(path));
        let back = |path: &RelPath| {
            let node = view.tree.node(path)?;
            // Another side of a conflict survives the deletion.
            let before = self.content_before(cx, view, path).filter(|_| !node.in_conflict());
            Some(Action::Write((
                FileVersion::new(path.clone(), before.unwrap_or(Content::Deleted)),
                node.winning(),
            )))
        };
        files.into_iter().filter_map(back).chain(self.take_back_groups(cx, view, &parts)).collect()
    }
}
