//! Bases: copies of text files in a version that other devices know. A merge needs the last common
//! version, and an edit in place would destroy it.
//!
//! A copy is in `.cosync/kept/` among the old versions. When its file changes, the copy counts as
//! an old version and begins to age. Copies are made when the folder has nothing else to do. They
//! take at most half of the room for old versions, and are removed when other files need the room.
//!
//! Files of documents are not copied. Their old values are in the history of the document.

use std::collections::BTreeSet;

use super::content::{Content, Version};
use super::record::{Entry, Kept, Place};
use super::source::kept_path;
use super::vfs::{Vfs, VfsFile};
use super::{Folder, FolderError, RelPath};

/// Largest file that is merged, in bytes.
pub(crate) const MAX_BYTES: u64 = 4 << 20;

/// A step ends after this many files or bytes.
const STEP_FILES: usize = 64;
const STEP_BYTES: u64 = 16 << 20;

/// Maximum number of changed paths that are remembered. With more, the whole index is searched.
const MAX_CHANGED: usize = 4096;

/// The key in the index that records whether every file was checked.
const ALL_COPIED: &str = "all copied";

/// The first bytes of a version whose file shows a document. No operation ID begins like this,
/// since these IDs are hashes.
const OF_DOCUMENT: [u8; 8] = *b"document";

/// The files that may need a copy.
#[derive(Debug, Default)]
pub(crate) struct Bases {
    pub(crate) is_on: bool,
    changed: BTreeSet<RelPath>,
    /// The first key of the index that was not checked; `None` if all were.
    next: Option<Vec<u8>>,
}

impl Bases {
    fn is_complete(&self) -> bool {
        self.changed.is_empty() && self.next.is_none()
    }
}

impl<F: Vfs> Folder<F> {
    /// Makes the folder keep copies of text files up to 4 MiB, so that versions of two devices can
    /// be merged. [`Folder::copy_bases`] makes the copies.
    pub fn keep_bases(&mut self) -> Result<(), FolderError> {
        self.bases.is_on = true;
        if self.index.meta(ALL_COPIED)?.as_deref() != Some(&[1]) {
            self.bases.next = Some(Vec::new());
        }
        Ok(())
    }

    /// Copies some of the files that need it. Returns false if there are none. Call this when
    /// nothing else is to be done. A call takes as long as copying 16 MiB.
    pub fn copy_bases(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        if !self.bases.is_on || self.bases.is_complete() {
            return Ok(false);
        }
        if self.bases.changed.is_empty()
            && let Some(from) = self.bases.next.take()
        {
            let page = self.index.page(&from, STEP_FILES)?;
            self.bases.next = page.last().map(|(path, _)| [path.key().as_slice(), &[0]].concat());
            let wanted = page.into_iter().filter(|(path, entry)| may_merge(path, entry));
            self.bases.changed.extend(wanted.map(|(path, _)| path));
        }
        let (mut bytes, room) = (0, self.kept_bytes_max() / 2);
        for _ in 0..STEP_FILES {
            if bytes >= STEP_BYTES {
                break;
            }
            let Some(path) = self.bases.changed.pop_first() else { break };
            if let Some(entry) = self.index.entry(&path)?.filter(|entry| may_merge(&path, entry)) {
                bytes += self.copy_base(path, entry, room, unix_ms)?;
            }
        }
        if self.bases.is_complete() {
            self.index.put_meta(ALL_COPIED, &[1])?;
            self.unsynced = true;
        }
        Ok(true)
    }

    /// Notes that a path holds a version that other devices know, so that it is copied later.
    pub(crate) fn want_copy(&mut self, path: &RelPath, entry: &Entry) -> Result<(), FolderError> {
        if !self.bases.is_on || !may_merge(path, entry) {
            return Ok(());
        }
        if self.bases.is_complete() {
            self.index.put_meta(ALL_COPIED, &[0])?;
        }
        if self.bases.changed.len() < MAX_CHANGED {
            self.bases.changed.insert(path.clone());
        } else {
            self.bases.next = Some(Vec::new());
        }
        Ok(())
    }

    /// Copies a file if it is text and has no copy yet. The copy and all old versions together must
    /// fit into `room` bytes. Returns the number of copied bytes.
    fn copy_base(
        &mut self,
        path: RelPath,
        entry: Entry,
        room: u64,
        unix_ms: u64,
    ) -> Result<u64, FolderError> {
        let (Content::File { size, .. }, Some(first)) = (&entry.content, entry.content.refs().first()) else {
            return Ok(0);
        };
        let is_copy = |(_, kept): &(u64, Kept)| kept.content.same_bytes(&entry.content);
        if self.room.bytes.saturating_add(*size) > room
            || !self.is_text(&path, *size)
            || self.index.kept_with(&first.id)?.iter().any(is_copy)
        {
            return Ok(0);
        }
        let Some(full) = self.full_list(&entry.content)? else { return Ok(0) };
        let source = self.index.add_source(&Place::Kept, &full.list, &full.blobs)?;
        let copy = kept_path(source);
        self.unsynced = true;
        let Ok(stat) = self.vfs.copy(&path, &copy).and_then(|()| self.vfs.stat(&copy)) else {
            // The disk may be full, or the file gone. Without a copy, a later conflict may not
            // merge, but nothing is lost.
            let _ = self.vfs.remove_file(&copy);
            let blobs: Vec<_> = full.blobs.iter().map(|(chunk, _)| *chunk).collect();
            self.index.remove_source(source, &full.list, &blobs)?;
            return Ok(0);
        };
        let Entry { content, versions, .. } = entry;
        let kept = Kept { path, content, versions, kept_unix_ms: unix_ms, stat, becomes: None };
        self.index.put_kept(source, &kept)?;
        self.room.bytes = self.room.bytes.saturating_add(stat.size);
        Ok(stat.size)
    }

    /// Returns whether a file is text. For most binary files, only the first block is read.
    fn is_text(&self, path: &RelPath, size: u64) -> bool {
        const BLOCK: u64 = 4096;
        let Ok(file) = self.vfs.open(path) else { return false };
        let mut bytes = Vec::new();
        for end in [size.min(BLOCK), size.min(MAX_BYTES)] {
            let begin = bytes.len();
            bytes.resize(end as usize, 0);
            let Some(new) = bytes.get_mut(begin..) else { return false };
            if file.read_at(begin as u64, new) != Ok(new.len()) {
                return false;
            }
            if bytes.contains(&0) {
                return is_utf16(&bytes);
            }
        }
        let is_plain = |byte: &u8| !byte.is_ascii_control() || byte.is_ascii_whitespace();
        std::str::from_utf8(&bytes).is_ok() || is_utf16(&bytes) || bytes.iter().all(is_plain)
    }

    /// Returns whether a kept file is a base: a copy of the content that its path still holds.
    pub(crate) fn is_base(&mut self, kept: &Kept) -> Result<bool, FolderError> {
        let is_present = |entry: Entry| entry.content.same_bytes(&kept.content);
        Ok(self.bases.is_on && self.index.entry(&kept.path)?.is_some_and(is_present))
    }

    /// Turns the copy of a content into an old version, since the path has changed. The age of the
    /// copy counts from now.
    pub(crate) fn retire_base(&mut self, content: &Content) -> Result<(), FolderError> {
        let Some(first) = content.refs().first().filter(|_| self.bases.is_on) else { return Ok(()) };
        let kept_unix_ms = self.room.unix_ms;
        for (source, kept) in self.index.kept_with(&first.id)? {
            if kept.content.same_bytes(content) && kept.kept_unix_ms < kept_unix_ms {
                self.releases.remove(source, &kept);
                self.releases.add(source);
                self.index.put_kept(source, &Kept { kept_unix_ms, ..kept })?;
            }
        }
        Ok(())
    }

    /// Removes the copies of a file that was itself moved to the old versions.
    pub(crate) fn drop_copies(&mut self, source: u64, old: &Kept) -> Result<(), FolderError> {
        let Some(first) = old.content.refs().first().filter(|_| self.bases.is_on) else { return Ok(()) };
        for (other, kept) in self.index.kept_with(&first.id)? {
            let is_same = kept.path == old.path && kept.content.same_bytes(&old.content);
            if is_same && other != source && kept.becomes.is_none() {
                self.forget_kept(other, &kept)?;
            }
        }
        Ok(())
    }
}

/// Makes a version for the file of a document.
pub fn version_of_document(mut hash: [u8; 32]) -> Version {
    hash[..OF_DOCUMENT.len()].copy_from_slice(&OF_DOCUMENT);
    Version::from_bytes(hash)
}

/// Returns whether a file with these versions shows a document.
pub fn shows_document(versions: &[Version]) -> bool {
    versions.iter().any(|version| version.as_bytes().starts_with(&OF_DOCUMENT))
}

/// Returns whether a text begins with the byte order mark of UTF-16.
fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
}

/// Returns whether a file may be merged later.
fn may_merge(path: &RelPath, entry: &Entry) -> bool {
    let is_small = matches!(entry.content, Content::File { size, .. } if (1..=MAX_BYTES).contains(&size));
    is_small
        && !entry.pending
        && !shows_document(&entry.versions)
        && path.components().all(|name| name != b".git")
}
