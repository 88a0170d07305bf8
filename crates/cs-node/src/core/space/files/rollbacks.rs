//! Notices that a backup was copied over the folder without its `.cosync` directory.
//!
//! A user may bring back one file on purpose in that way, so each such file is an edit. But a whole
//! backup undoes the work of others, too. So if several files return to earlier versions together,
//! `status` names them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::core::context::Context;
use crate::core::space::Space;
use crate::core::space::report::named;
use crate::folder::{Content, LocalChange, RelPath};

/// Files that return to earlier versions within this time of each other are reported together.
const TOGETHER: Duration = Duration::from_secs(60);

/// How long the notice stays.
const SHOWN: Duration = Duration::from_secs(24 * 60 * 60);

/// The last group of files that returned to earlier versions, with their contents.
#[derive(Debug, Default)]
pub(crate) struct Rollbacks {
    files: BTreeMap<RelPath, Content>,
    last_at: Duration,
}

impl Space {
    /// Notes an edit if it brings back an earlier version, with its modification time.
    pub(crate) fn note_rollback(&mut self, cx: &Context, change: &LocalChange) {
        let time = |content: &Content| match content {
            Content::File { mtime_ns, .. } => Some(*mtime_ns),
            _ => None,
        };
        let present = self.tree.node(&change.path).and_then(|node| time(&node.winner()?.content));
        let is_older = time(&change.content).zip(present).is_some_and(|(new, present)| new < present);
        if !is_older || self.file_versions(cx, &change.path).iter().all(|old| old.content != change.content) {
            return;
        }
        let rollbacks = &mut self.files.rollbacks;
        if cx.now > std::mem::replace(&mut rollbacks.last_at, cx.now) + TOGETHER {
            rollbacks.files.clear();
        }
        rollbacks.files.insert(change.path.clone(), change.content.clone());
    }

    /// Names the files that returned to earlier versions together, and were not changed since.
    /// `None` if there are no such files.
    pub(crate) fn rollback_notice(&self, cx: &Context) -> Option<String> {
        let Rollbacks { files, last_at } = &self.files.rollbacks;
        let stands =
            |(path, old): &(&RelPath, &Content)| self.tree.node(path).is_some_and(|node| node.shows(old));
        let paths: Vec<&RelPath> = files.iter().filter(stands).map(|(path, _)| path).collect();
        (files.len() > 1 && !paths.is_empty() && cx.now < *last_at + SHOWN).then(|| {
            format!(
                "Earlier versions have replaced these files on all devices, as after a backup was copied into the \
                 folder: {}. `cosync log` lists all that changed, and `cosync restore PATH...` undoes it.",
                named(&paths)
            )
        })
    }
}
