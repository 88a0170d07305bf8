//! Finds deleted files that existed only for a moment, such as those of a build or of a safe save.
//! They do not count towards a large deletion.

use std::time::Duration;

use cs_folder::{Content, FileVersion};

use crate::base::context::Context;
use crate::files::View;
use crate::files::deletions::guard::WINDOW;
use crate::files::deletions::pending_deletions::{Pending, PendingDeletion};
use crate::files::deletions::sorting::Hashes;
use crate::files::tree::{Head, PathNode};
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;

/// The longest life of a short-lived file, in milliseconds.
const LIFE_MS: u64 = 60_000;

/// The data of lasting files that were deleted lately, and did not count since they had a copy. That copy stands
/// for them now. So it is not short-lived, however new it is.
#[derive(Debug, Default)]
pub(super) struct Heirs {
    data: Hashes,
    until: Duration,
}

impl Heirs {
    pub(super) fn add(&mut self, now: Duration, data: impl Iterator<Item = u64>) {
        if self.until <= now {
            self.data = Hashes::default();
        }
        let new = Vec::from_iter(data.filter(|it| !self.has(*it)));
        if !new.is_empty() {
            *self = Self { data: self.data.0.iter().copied().chain(new).collect(), until: now + WINDOW };
        }
    }

    pub(super) fn has(&self, data: u64) -> bool {
        self.data.contains(data)
    }
}

impl PendingDeletion {
    pub(super) fn is_short_lived(&self, shared_ms: Option<u64>) -> bool {
        shared_ms.zip(self.created_ms).is_some_and(|(shared, created)| shared < created)
    }
}

/// Returns when the file in the folder was created, in Unix milliseconds. `None` unless the device
/// that deleted it made all its versions, shortly before. A file with an old modification time was
/// moved here, and is not new.
pub(super) fn created_ms(cx: &Context, view: View<'_>, node: &PathNode, deletion: &Head) -> Option<u64> {
    let (mut versions, mut created_ms) = (node.on_disk.clone(), None);
    while let Some(version) = versions.pop() {
        let operation = view.replica.stored_operation(cx, &version)?;
        let Body::File(FileVersion { content, .. }) = view.replica.open_body(&operation)? else {
            return None;
        };
        if content == Content::Deleted {
            continue;
        }
        let edited_ms =
            Head { id: version, author: operation.author, clock: operation.clock, content }.edited_ms();
        let is_recent = edited_ms.saturating_add(LIFE_MS) > deletion.unix_ms();
        if operation.author != deletion.author || !is_recent || operation.deps.len() > 1 {
            return None;
        }
        created_ms = Some(edited_ms.min(created_ms.unwrap_or(u64::MAX)));
        versions.extend(&operation.deps);
    }
    created_ms
}

/// Returns when the first file that stays was shared, if that matters. Short-lived files came after it. So the
/// first files of a space always count, and so does the deletion of all its files.
pub(super) fn shared_ms(cx: &Context, view: View<'_>, pending: &Pending) -> Option<u64> {
    pending.iter().find_map(|(_, deletion)| deletion.created_ms)?;
    let is_file = |head: &&Head| matches!(head.content, Content::File { .. });
    let files =
        view.tree.iter().filter_map(|(path, node)| Some((node.winner().filter(is_file)?.clock, path)));
    files.min().map(|(clock, path)| {
        let document = document_id(KIND_FILE, &view.replica.prefix_of(&path));
        let versions = cx.store.document(&view.replica.id, &document);
        versions.iter().map(|operation| operation.clock).fold(clock, u64::min) >> 16
    })
}
