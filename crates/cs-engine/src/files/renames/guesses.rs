//! Finds renames by equal content. Older nodes write no marks, and a disk without inodes shows no rename.
//!
//! A guess only decides about files that this device does not keep. No edit follows one.

use std::collections::BTreeMap;

use cs_folder::{ChunkId, Content, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::View;
use crate::files::tree::{Head, PathNode, Tree};
use crate::replica::Replica;

/// A directory counts as new for this time, in milliseconds. A scan may take that long.
const NEW_MS: u64 = 60 * 60 * 1000;

/// The deletion may also arrive before the new file. Both count as a rename if their times differ
/// by at most this: an hour, in units of the hybrid clock.
const TOGETHER: u64 = (60 * 60_000) << 16;

/// Returns the new name of a deleted directory. Without a mark, that is the only new one with all its `deleted` files.
pub(crate) fn new_dir(
    cx: &Context,
    view @ View { tree, .. }: View<'_>,
    deleted: &BTreeMap<RelPath, Content>,
    dir: &RelPath,
) -> Option<RelPath> {
    let deletion = tree.node(dir)?.winner()?;
    if let Some(name) = view.present_name(cx, dir, deletion.clock.saturating_sub(1)) {
        return Some(name);
    }
    let below = deleted.range(dir..).take_while(|(path, _)| dir.holds(path));
    let files: Vec<_> = below.filter(|(_, content)| **content != Content::Dir).collect();
    let is_new = |node: &PathNode| {
        let head = node.winner().filter(|head| head.content == Content::Dir && head.author == cx.me);
        head.is_some_and(|head| head.unix_ms() + NEW_MS > cx.unix_ms())
    };
    let has_all = |to: &RelPath| {
        let now = |path: &RelPath| Some(&tree.node(&path.moved(dir, to)?)?.winner()?.content);
        !files.is_empty() && files.iter().all(|(path, content)| now(path) == Some(*content))
    };
    let mut found = tree.iter().filter(|(to, node)| is_new(node) && has_all(to));
    found.next().filter(|_| found.next().is_none()).map(|(to, _)| to)
}

/// Finds new files whose content is, or was, under another name that is not kept. `new` has the
/// candidates, by their first chunk.
pub(crate) fn unkept_names(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    new: &BTreeMap<ChunkId, Vec<(RelPath, Head)>>,
) -> BTreeMap<RelPath, RelPath> {
    let parts = tree.selection();
    let mut found = BTreeMap::new();
    for (from, node) in tree.iter() {
        let Some(winner) = node.winner().filter(|_| node.on_disk.is_empty() && !parts.keeps(&from)) else {
            continue;
        };
        let is_near = |(_, head): &(RelPath, Head)| {
            head.author == winner.author && head.clock.abs_diff(winner.clock) <= TOGETHER
        };
        let content = match &winner.content {
            Content::Deleted if new.values().flatten().any(is_near) => {
                content_before(cx, replica, &winner.id)
            }
            Content::Deleted => None,
            content => Some(content.clone()),
        };
        let Some(content) = content else { continue };
        let same = content.refs().first().and_then(|first| new.get(&first.id)).into_iter().flatten();
        let same =
            same.filter(|(path, head)| head.content.same_bytes(&content) && parts.has_gap(path, &from));
        found.extend(same.map(|(path, _)| (path.clone(), from.clone())));
    }
    found
}

/// Returns what a path held before this deletion, which may repeat an earlier one.
fn content_before(cx: &Context, replica: &Replica, version: &OpId) -> Option<Content> {
    let deletion = replica.stored_operation(cx, version)?;
    deletion
        .deps
        .iter()
        .filter_map(|before| replica.content_of(cx, before))
        .find(|it| *it != Content::Deleted)
}
