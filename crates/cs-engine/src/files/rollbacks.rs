//! Notices that a backup was copied over a folder without its `.cosync` directory (NODE-42).
//!
//! A *rollback* is a file that has returned to an earlier version, with its modification time. A
//! user may do that on purpose, so it is an edit. The device that finds it marks the version.
//! Several rollbacks of one device suggest a backup, which also undoes the work of others. So
//! `status` names these files, and other devices hold back the deletions that come with them.

use cs_folder::{Content, LocalChange, RelPath};
use cs_identity::NodeId;
use cs_proto::api::{Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::text::named;
use crate::files::View;
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::versions::versions_and_orphans;

/// Changes of one device within this time of each other may come from one backup. This is 10
/// minutes, in units of the hybrid clock.
const TOGETHER: u64 = (10 * 60_000) << 16;

/// How long the notice stays, in milliseconds.
const SHOWN_MS: u64 = 24 * 60 * 60_000;

impl Tree {
    /// Returns the rollbacks of a device at about this hybrid time. Empty unless there are several.
    pub(crate) fn restored_from_backup(&self, author: NodeId, clock: u64) -> Vec<&RelPath> {
        let is_with_it = |head: &Head| head.author == author && head.clock.abs_diff(clock) <= TOGETHER;
        let paths: Vec<&RelPath> =
            self.rollbacks().filter(|(_, head)| is_with_it(head)).map(|(path, _)| path).collect();
        if paths.len() > 1 { paths } else { Vec::new() }
    }
}

impl View<'_> {
    /// Whether an edit brings back an earlier version, with its modification time.
    pub(crate) fn is_rollback(&self, cx: &Context, change: &LocalChange) -> bool {
        let time = |content: &Content| match content {
            Content::File { mtime_ns, .. } => Some(*mtime_ns),
            _ => None,
        };
        let present = self.tree.node(&change.path).and_then(|node| time(&node.winner()?.content));
        let is_older = time(&change.content).zip(present).is_some_and(|(new, present)| new < present);
        let heads = self.tree.node(&change.path).map(PathNode::heads).unwrap_or_default();
        // The other side of a conflict is no earlier version. A lost version may have been a restore.
        is_older
            && !self.has_lost(&change.base)
            && heads.iter().all(|head| !head.content.same_bytes(&change.content))
            && versions_and_orphans(cx, self.replica, self.tree, &change.path)
                .iter()
                .any(|old| old.content == change.content)
    }

    /// Names the files that last returned to earlier versions together, and were not changed since.
    pub(crate) fn rollback_notice(&self, cx: &Context) -> Option<Condition> {
        let (_, last) = self.tree.rollbacks().max_by_key(|(_, head)| head.clock)?;
        let paths = self.tree.restored_from_backup(last.author, last.clock);
        (!paths.is_empty() && cx.unix_ms() < last.unix_ms() + SHOWN_MS).then(|| {
            let text = format!(
                "Earlier versions have replaced these files on all devices, as after a backup was copied into the \
                 folder: {}.",
                named(&paths)
            );
            let remedy = "`cosync log` lists all that changed, and `cosync restore PATH...` undoes it.";
            Condition::new(ConditionKind::RolledBack, text).with_remedy(remedy)
        })
    }
}
