//! Notices files that another device renamed (NODE-24). Content that is not kept here must not be
//! fetched under the new name.
//!
//! A renamed file arrives as two changes: first a new file, then a deletion. So a new file waits if
//! its content exists under another name that is not kept here. If the old name is deleted, the
//! file was renamed, and the new name is not kept either. If the old name still exists after a
//! while, the new file is a copy, and is fetched.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{ChunkId, Content, RelPath};
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::watched::Watched;
use crate::files::Files;
use crate::files::plan::Permit;
use crate::files::renames::{former_names, guesses};
use crate::files::selection::Selection;
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::versions::file_versions;
use crate::history::selective_sync::following::Deleted;
use crate::history::selective_sync::renamed_parts::RenamedParts;
use crate::replica::Replica;

/// How often the old names are checked.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A new file counts as a copy after this time. The wait grows by a second for each
/// `BYTES_A_SECOND` of the file's size. The reason: the other device reads all of a renamed
/// directory before it reports the deletions.
const WAIT: Duration = Duration::from_secs(10);
const BYTES_A_SECOND: u64 = 32 << 20;

/// The most bytes of wanted paths that are stored. They share one fact of the store with the parts.
const STORED_BYTES: usize = 256 << 10;

/// New files whose content exists under another name that is not kept here.
#[derive(Debug, Default)]
pub(crate) struct Moved {
    /// The files that wait, with the old name, and when the wait ends.
    waiting: Watched<(RelPath, Duration)>,
    copies: BTreeSet<RelPath>,
    /// Paths that the user asked for, until all files at and below them are here.
    wanted: BTreeSet<RelPath>,
    pub(crate) parts: RenamedParts,
    look_at: Option<Duration>,
    pub(super) deleted: Deleted,
}

impl Moved {
    pub(crate) fn holds(&self, path: &RelPath) -> bool {
        self.waiting.contains_key(path)
    }

    /// Returns the paths for which [`Self::holds`] may have changed since the last call.
    pub(crate) fn take_claimed(&mut self) -> BTreeSet<RelPath> {
        self.waiting.take_changed()
    }

    /// Whether a file is fetched even if it looks renamed.
    fn is_fetched(&self, path: &RelPath) -> bool {
        self.copies.contains(path)
            || path.ancestors().chain([path.clone()]).any(|at| self.wanted.contains(&at))
    }

    /// Returns the wanted paths for the store, so that a restart does not end their fetch.
    pub(crate) fn stored(&self) -> Option<Vec<ByteVec>> {
        let mut bytes = 0;
        let fitting = self.wanted.iter().map(RelPath::as_bytes).take_while(|path| {
            bytes += path.len() + 3;
            bytes <= STORED_BYTES
        });
        (!self.wanted.is_empty()).then(|| fitting.map(|path| path.to_vec().into()).collect())
    }

    pub(crate) fn load(&mut self, stored: Vec<ByteVec>) {
        self.wanted = stored.into_iter().filter_map(|path| RelPath::new(path.to_vec()).ok()).collect();
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.look_at
    }

    /// Lets the files at and below a path be fetched, even if they were only renamed.
    pub(crate) fn want(&mut self, path: &RelPath) {
        self.waiting.retain(|held, _| !path.holds(held));
        self.wanted.insert(path.clone());
    }

    /// Forgets the wanted paths whose files have all arrived. Returns `true` if the last one went,
    /// so that the settings must be stored.
    pub(crate) fn forget_fetched(&mut self, tree: &Tree) -> bool {
        let had_some = !self.wanted.is_empty();
        self.wanted.retain(|path| tree.has_unsettled_in(path));
        had_some && self.wanted.is_empty()
    }

    /// Claims the new files among these that may only have been renamed. Returns whether there are
    /// any.
    pub(crate) fn claim_renamed(
        &mut self,
        cx: &Context,
        replica: &Replica,
        tree: &Tree,
        permits: &[Permit],
    ) -> bool {
        let mut new: BTreeMap<ChunkId, Vec<(RelPath, Head)>> = BTreeMap::new();
        for permit in permits.iter().filter(|permit| tree.selection().has_gaps_around(permit.path())) {
            let path = permit.path();
            let head = tree.node(path).filter(|node| node.on_disk.is_empty()).and_then(PathNode::winner);
            let (Some(first), Some(head)) = (permit.content().refs().first(), head) else { continue };
            if !self.is_fetched(path) {
                new.entry(first.id).or_default().push((path.clone(), head.clone()));
            }
        }
        if new.is_empty() {
            return false;
        }
        let parts = tree.selection();
        let marked = |(path, _): &(RelPath, Head)| {
            let is_absent = |name: &RelPath| tree.node(name).is_some_and(|it| !it.has_content_here());
            let mut names = former_names(cx, replica, path).map(|(name, _)| name);
            let from =
                names.find(|name| !parts.keeps(name) && parts.has_gap(path, name) && is_absent(name))?;
            was_renamed(cx, replica, tree, path).then(|| (path.clone(), from))
        };
        let mut former = BTreeMap::from_iter(new.values().flatten().filter_map(marked));
        if new
            .values()
            .flatten()
            .any(|(path, head)| !former.contains_key(path) && tree.may_be_absent(&head.content))
        {
            former = guesses::unkept_names(cx, replica, tree, &new).into_iter().chain(former).collect();
        }
        for (path, head) in new.into_values().flatten() {
            let Some(from) = former.get(&path) else { continue };
            let until = cx.now + WAIT + Duration::from_secs(head.content.size() / BYTES_A_SECOND);
            self.waiting.insert(path, (from.clone(), until));
            self.look_at.get_or_insert(cx.now + LOOK_EVERY);
        }
        !former.is_empty()
    }

    /// Checks the old names. Returns the parts to keep from now on, if renames have changed them.
    pub(crate) fn check(&mut self, cx: &Context, files: &Files, tree: &Tree) -> Option<Selection> {
        let mut parts = tree.selection().clone();
        self.waiting.retain(|path, (from, until)| {
            // It is in the folder, so its rename is older than the gap.
            if files.is_damaged(path) {
                self.copies.insert(path.clone());
                return false;
            }
            let is_gone = tree.node(from).is_none_or(PathNode::is_gone);
            if is_gone {
                parts.set(&new_part(tree, path, from), false);
            } else if *until <= cx.now {
                self.copies.insert(path.clone());
            }
            !is_gone && cx.now < *until
        });
        self.look_at = (!self.waiting.is_empty()).then_some(cx.now + LOOK_EVERY);
        (parts != *tree.selection() && parts.fits()).then_some(parts)
    }
}

/// Whether the present file has got its name by a rename, and not a deleted one that had this name.
fn was_renamed(cx: &Context, replica: &Replica, tree: &Tree, path: &RelPath) -> bool {
    let versions = file_versions(cx, replica, tree, path).into_iter().rev();
    let mut present = versions.take_while(|it| it.content != Content::Deleted);
    present.any(|head| replica.stored_version(cx, &head.id).is_some_and(|it| it.origin().is_some()))
}

/// Returns the path that is no longer kept after `from` was renamed to `path`. It is the whole
/// directory if all of it was renamed.
fn new_part(tree: &Tree, path: &RelPath, from: &RelPath) -> RelPath {
    let Some((old, new)) = tree.selection().renamed(path, from) else { return path.clone() };
    let is_gone = tree.walk(&old).all(|(_, node)| node.is_gone());
    let is_free = !tree.walk(&new).any(|(_, node)| node.has_content_here());
    if is_gone && is_free { new } else { path.clone() }
}
