//! Remembers which versions this device has deleted. If the core asks for those very ones again, its log has lost that.

use std::collections::BTreeMap;

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::folder::messages::Update;
use crate::index::record::{Entry, digest};
use crate::values::{Content, FolderError, RelPath};

/// The deletions by a command that are being applied, each with the digest of the versions that it ends.
#[derive(Debug, Default)]
pub(crate) struct OwnDeletions(BTreeMap<RelPath, u64>);

impl OwnDeletions {
    pub(crate) fn expect(&mut self, Update { path, content, replaces, is_own, .. }: &Update) {
        if *is_own && *content == Content::Deleted && !replaces.is_empty() {
            self.0.insert(path.clone(), digest(replaces));
        } else {
            self.0.remove(path);
        }
    }

    pub(crate) fn take(&mut self, path: &RelPath) -> Option<u64> {
        self.0.remove(path)
    }
}

/// Makes a deletion a local edit again, if an update would undo it without knowing of it.
pub(crate) fn repeat_if_lost<F: Vfs>(folder: &mut Folder<F>, update: &Update) -> Result<(), FolderError> {
    let Update { path, versions, replaces, .. } = update;
    if replaces.is_empty() && folder.index.entry(path)?.is_some_and(|it| it.ended == Some(digest(versions))) {
        folder.unsynced = true;
        folder.index.put_entry(path, &Entry { pending: true, ..Entry::tombstone(versions.clone()) })?;
    }
    Ok(())
}
