//! Carries along what the disk of this device cannot store (NODE-104).
//!
//! On Windows, every file seems to be public and not executable, and its time is rounded. So a
//! local change is completed from the known versions, before anything else compares it with them.

use std::collections::BTreeMap;

use cs_folder::{Access, Content, Event, FileVersion, LocalChange, RelPath, Traits};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::View;
use crate::files::paths::Paths;
use crate::files::tree::{PathNode, Tree};
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;

/// What is known of the changes that the folder reports next.
#[derive(Debug, Default)]
pub(crate) struct Carried {
    /// Their content as it was found, and completed.
    contents: BTreeMap<RelPath, (Content, Content)>,
    /// The versions that other spaces have of the same files.
    pub(crate) of_other_spaces: BTreeMap<RelPath, Vec<(Content, Access)>>,
    /// What the disk can store.
    pub(super) traits: Traits,
}

impl Carried {
    /// Completes the contents in an event of the folder. `is_first_scan` is true while the folder
    /// may have forgotten versions that it had placed.
    pub(crate) fn complete(
        &mut self,
        cx: &Context,
        view: View<'_>,
        paths: &mut Paths,
        is_first_scan: bool,
        event: &mut Event,
    ) {
        match event {
            Event::Incomplete { traits, changes } => {
                self.contents.clear();
                self.traits = *traits;
                for (change, former) in std::mem::take(changes) {
                    let beside = &self.of_other_spaces.remove(&change.path).unwrap_or_default();
                    let found = Found { view, traits: *traits, change: &change, former: &former, beside };
                    if let Some(access) = found.access() {
                        paths.set_access(&change.path, Some(access));
                    }
                    if let Some(content) = found.content(cx, is_first_scan) {
                        self.contents.insert(change.path, (change.content, content));
                    }
                }
            }
            Event::Renamed { renames } => {
                renames.iter_mut().for_each(|it| self.replace(&it.to, &mut it.content))
            }
            Event::Changed { changes, .. } => {
                changes.iter_mut().for_each(|it| self.replace(&it.path, &mut it.content));
                self.contents.clear();
            }
            _ => {}
        }
    }

    /// Completes a draft without a base when it is signed. A restored device has not known the versions of its
    /// path before.
    pub(crate) fn complete_draft(&self, tree: &Tree, mut draft: FileVersion) -> FileVersion {
        let newest = tree.node(&draft.path).and_then(PathNode::winner).filter(|_| !self.traits.has_modes);
        let (Some(newest), Content::File { exec, .. }) = (newest, &mut draft.content) else { return draft };
        *exec |= is_executable(&newest.content);
        let access = tree.access(&newest.id);
        if access > draft.access().unwrap_or_default() { draft.with_access(access) } else { draft }
    }

    fn replace(&self, path: &RelPath, content: &mut Content) {
        if let Some((_, completed)) = self.contents.get(path).filter(|(found, _)| found == content) {
            content.clone_from(completed);
        }
    }
}

/// A change on a disk with these traits.
struct Found<'a> {
    view: View<'a>,
    traits: Traits,
    change: &'a LocalChange,
    /// The versions that its file held before, under any name.
    former: &'a [OpId],
    /// The versions that other spaces have of its file. Their chunks have other names.
    beside: &'a [(Content, Access)],
}

impl Found<'_> {
    fn placed_by_other_space(&self) -> Option<&(Content, Access)> {
        let stat = |content: &Content| match content {
            Content::File { size, mtime_ns, .. } => Some((*size, *mtime_ns)),
            _ => None,
        };
        let found = stat(&self.change.content)?;
        self.beside.iter().find(|(theirs, _)| stat(&self.traits.stored(theirs)) == Some(found))
    }

    /// Returns who may read the file, if it was more private under its former name, or is so in another space.
    fn access(&self) -> Option<Access> {
        let of = |versions| self.view.tree.inherited_access(&self.view.replica.drafts.resolve(versions));
        let beside =
            self.placed_by_other_space().filter(|_| !self.traits.has_modes).map(|(_, access)| *access);
        Some(of(self.former)).max(beside).filter(|access| *access > of(&self.change.base))
    }

    /// Returns the content of a file as a disk without limits would have it.
    fn content(&self, cx: &Context, is_first_scan: bool) -> Option<Content> {
        let found = &self.change.content;
        let Content::File { size, exec, mtime_ns, chunks } = found.clone() else { return None };
        let node = self.view.tree.node(&self.change.path);
        let heads = || node.into_iter().flat_map(|it| it.winner().into_iter().chain(it.heads()));
        let stored = is_first_scan.then(|| self.stored_versions(cx)).flatten().unwrap_or_default();
        let stored = stored.iter().filter_map(|version| self.view.replica.content_of(cx, version));
        let mut known = heads().map(|head| head.content.clone()).chain(stored);
        if let Some(placed) =
            known.find(|it| it.same_bytes(found) && self.traits.stored(it) == self.traits.stored(found))
        {
            return Some(placed);
        }
        if let Some(&(Content::File { exec: bit, mtime_ns, .. }, _)) = self.placed_by_other_space() {
            let exec = if self.traits.has_modes { exec } else { bit };
            return Some(Content::File { size, exec, mtime_ns, chunks });
        }
        if self.traits.has_modes {
            return None;
        }
        let exec = match heads().find(|head| head.content.same_bytes(found)) {
            Some(head) => is_executable(&head.content),
            None => {
                // Without a base, it is an edit of whatever the space has there.
                let newest = heads().take(usize::from(self.change.base.is_empty())).map(|head| head.id);
                let before = self.view.replica.drafts.resolve(&[&self.change.base, self.former].concat());
                exec || before.into_iter().chain(newest).any(|version| self.was_executable(cx, &version))
            }
        };
        Some(Content::File { size, exec, mtime_ns, chunks })
    }

    /// Returns all versions of the path, the newest first.
    fn stored_versions(&self, cx: &Context) -> Option<Vec<OpId>> {
        let replica = self.view.replica;
        let path = replica.keys.blind(&self.change.path)?.ok()?;
        let mut versions = cx.store.document(&replica.id, &document_id(KIND_FILE, &path));
        versions.sort_by_key(|operation| std::cmp::Reverse(operation.clock));
        Some(versions.iter().map(|operation| operation.id()).collect())
    }

    /// Returns whether a version is executable, or has deleted such a one. Some editors save a file
    /// by removing it and writing a new one.
    fn was_executable(&self, cx: &Context, version: &OpId) -> bool {
        let content = |version: &OpId| self.view.replica.content_of(cx, version);
        match content(version) {
            Some(Content::Deleted) => {
                (self.view.replica.stored_operation(cx, version)).is_some_and(|deletion| {
                    deletion.deps.iter().filter_map(content).any(|it| is_executable(&it))
                })
            }
            other => other.is_some_and(|it| is_executable(&it)),
        }
    }
}

fn is_executable(content: &Content) -> bool {
    matches!(content, Content::File { exec: true, .. })
}
