//! Marks the versions with which this device renames a file or directory (NODE-54).
//!
//! The version that takes the file from its old path names the new path. The first version under
//! the new name names the version that it came from, if the rename is known by then.

use std::collections::BTreeMap;

use cs_folder::{Content, Departure, FileVersion, LocalChange, Origin, RelPath, Renamed};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::merging::View;
use crate::files::merging::following::ToWrite;
use crate::files::tree::{Head, Tree};

/// The renames among the changes that the folder is about to report.
#[derive(Debug, Default)]
pub(crate) struct OwnRenames {
    by_old_name: BTreeMap<RelPath, Renamed>,
    /// For each new name: its content, and the version that it came from.
    by_new_name: BTreeMap<RelPath, (Content, OpId)>,
}

impl OwnRenames {
    /// Takes renames from the folder. If the change of an old name is already a version, returns an
    /// equal version with the mark.
    pub(crate) fn take(&mut self, cx: &Context, view: &View<'_>, renames: Vec<Renamed>) -> Vec<ToWrite> {
        let mut again = Vec::from_iter(renames.iter().filter_map(|it| replacement(cx, view, it)));
        for rename in renames.into_iter().filter(|it| it.successor.is_none()) {
            let Some(node) = view.tree.node(&rename.from) else { continue };
            let old = view.replica.drafts.resolve(&rename.versions);
            let is_file = |id: &&OpId| match node.heads().iter().find(|head| head.id == **id) {
                Some(head) => head.content != Content::Deleted,
                None => view.replica.content_of(cx, id).is_some_and(|it| it != Content::Deleted),
            };
            let is_lost = |id: &&OpId| crate::files::View::new(view.tree, view.replica).has_lost(&[**id]);
            let Some(last) = old.iter().find(is_file).or(old.iter().find(is_lost)) else { continue };
            if rename.content != Content::Dir {
                self.by_new_name.insert(rename.to.clone(), (rename.content.clone(), *last));
            }
            let is_written = !view.replica.drafts.resolve(&node.on_disk).contains(last);
            let own =
                node.heads().iter().filter(|it| is_written && it.author == cx.me && !old.contains(&it.id));
            match own.max_by_key(|head| head.clock) {
                Some(next) => {
                    let version = FileVersion::new(rename.from.clone(), next.content.clone());
                    let version = departed(view.tree, version, &rename.to, &rename.content);
                    again.push((version.with_access(view.tree.access(&next.id)), vec![*last, next.id]));
                }
                None => _ = self.by_old_name.insert(rename.from.clone(), rename),
            }
        }
        again
    }

    /// Whether the file that a change replaces has another name now.
    pub(crate) fn has_left(&self, change: &LocalChange) -> bool {
        self.by_old_name.get(&change.path).is_some_and(|it| it.versions == change.base)
    }

    /// Returns the version that a change brings from another name.
    pub(crate) fn source_of(&self, change: &LocalChange) -> Option<OpId> {
        self.by_new_name
            .get(&change.path)
            .filter(|(content, _)| *content == change.content)
            .map(|(_, old)| *old)
    }

    /// Returns the old name of a directory. The rename of a large one is known only after those of its files.
    pub(crate) fn old_name_of_dir(&self, dir: &RelPath) -> Option<RelPath> {
        self.by_old_name.values().find_map(|Renamed { from, to, .. }| {
            let rest = to.as_bytes().strip_prefix(dir.as_bytes()).filter(|_| dir.holds(to))?;
            RelPath::new(from.as_bytes().strip_suffix(rest)?).ok()
        })
    }

    /// Adds the marks of renames to the version for a local change of the versions `base`.
    pub(crate) fn mark(&mut self, tree: &Tree, mut version: FileVersion, base: &[OpId]) -> FileVersion {
        if let Some(rename) = self.by_old_name.remove(&version.path).filter(|it| it.versions == base) {
            version = departed(tree, version, &rename.to, &rename.content);
        }
        match self.by_new_name.remove(&version.path) {
            Some((content, old)) if content == version.content => {
                version.with_origin(&Origin::new(vec![old], None))
            }
            _ => version,
        }
    }
}

/// Returns the version for the old name of a directory, if another directory has that name now.
fn replacement(cx: &Context, view: &View<'_>, rename: &Renamed) -> Option<ToWrite> {
    let successor = view.replica.drafts.resolve(rename.successor.as_ref()?);
    let replaced = view.replica.drafts.resolve(&rename.versions);
    // After a crash, the folder may report a rename again.
    let is_written = |head: &Head| {
        let departure = || view.replica.stored_version(cx, &head.id)?.departure();
        head.author == cx.me
            && !replaced.contains(&head.id)
            && departure().is_some_and(|(_, to)| to == rename.to)
    };
    if view.tree.node(&rename.from).is_some_and(|node| node.heads().iter().any(is_written)) {
        return None;
    }
    let mut version = FileVersion::new(rename.from.clone(), Content::Dir);
    if !successor.is_empty() {
        version = version.with_origin(&Origin::new(successor, None));
    }
    let version = departed(view.tree, version, &rename.to, &Content::Dir);
    Some((version, replaced))
}

/// Adds to a version that the former content of its path is at `to` now, where it is `content`.
pub(crate) fn departed(tree: &Tree, version: FileVersion, to: &RelPath, content: &Content) -> FileVersion {
    let what = match content {
        Content::Dir => {
            // The folder reports no deletion of a file that it has begun to ignore.
            let inside = tree.walk(&version.path).skip(1);
            let clocks = inside.filter_map(|(_, node)| node.sides_on_disk().map(|head| head.clock).max());
            Departure::Dir { stays_until: clocks.max().unwrap_or(0) }
        }
        _ => Departure::File { fingerprint: fingerprint(content) },
    };
    version.with_departure(what, to)
}

/// Whether a version deletes a file that has the same data under a new name.
pub(crate) fn is_plain_rename(tree: &Tree, version: &FileVersion) -> bool {
    let Some((Departure::File { fingerprint: moved }, _)) = version.departure() else { return false };
    let old = tree.node(&version.path).and_then(|node| node.winner());
    version.content == Content::Deleted && old.is_some_and(|old| fingerprint(&old.content) == moved)
}

/// Returns [`Content::fingerprint`] as a number.
pub(crate) fn fingerprint(content: &Content) -> u64 {
    u64::from_str_radix(&content.fingerprint(), 16).expect("it has 16 hexadecimal digits")
}
