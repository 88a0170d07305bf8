//! Reduces the old version of a large file to the chunks that the file no longer has.
//!
//! These chunks go to packs, as *remainders*: rows that age like the version, and are no versions
//! themselves. A restore finds each chunk by its name, in a remainder or in the file.
//!
//! An edit in place on this device can then take a chunk away. So only a version that may be removed
//! is thinned. The devices that receive that edit keep the chunk in their own remainder.

use std::collections::BTreeSet;

use crate::kept::unless_disk_fails;
use crate::packs::Waiting;
use crate::record::{Entry, Kept};
use crate::source::{FullList, kept_path};
use crate::{ChunkList, ChunkRef, Content, Folder, FolderError, Vfs};

/// The chunks of one step, and of one remainder. They have about 4 MiB.
const STEP_CHUNKS: usize = if cfg!(test) { 2 } else { 64 };

/// An old version that is being thinned.
#[derive(Debug)]
pub(crate) struct Thinning {
    waiting: Waiting,
    kept: Kept,
    /// The file that has the other chunks.
    present: Entry,
    /// The chunks that are not in a remainder yet.
    left: Vec<ChunkRef>,
}

impl<F: Vfs> Folder<F> {
    /// Plans to thin a plain old version, if its path still has at least half of it.
    pub(crate) fn plan_thinning(
        &mut self,
        waiting: Waiting,
        kept: Kept,
        unix_ms: u64,
    ) -> Result<Option<Thinning>, FolderError> {
        let Some(present) = self.index.entry(&kept.path)? else { return Ok(None) };
        let (Some(old), Some(new)) = (self.full_list(&kept.content)?, self.full_list(&present.content)?)
        else {
            return Ok(None);
        };
        let chunks = |FullList { list, blobs }| blobs.into_iter().map(|(chunk, _)| chunk).chain(list);
        let mut there = BTreeSet::from_iter(chunks(new).map(|chunk| chunk.id));
        let left = Vec::from_iter(chunks(old).filter(|chunk| there.insert(chunk.id)));
        // An edit that never became a version is found only through its own row.
        if kept.versions.is_empty() || size_of(&left) > kept.content.size() / 2 {
            return Ok(None);
        }
        let thinning = Thinning { waiting, kept, present, left };
        let is_due =
            self.may_thin(&thinning, unix_ms)? && self.bases.queue.is_closed(&self.vfs, waiting, unix_ms);
        Ok(is_due.then_some(thinning))
    }

    /// Writes the next remainder, or removes the file after the last. Returns false without such work.
    pub(crate) fn thin_some(&mut self, unix_ms: u64) -> Result<bool, FolderError> {
        let Some(mut thinning) = self.bases.thinning.take() else { return Ok(false) };
        if !self.may_thin(&thinning, unix_ms)? {
            return Ok(true);
        }
        let Thinning { waiting, kept, left, .. } = &mut thinning;
        if left.is_empty() {
            self.vfs.sync().map_err(FolderError::Disk)?;
            return self.forget_kept(waiting.source, kept).map(|()| true);
        }
        let (chunks, mut bytes) = (left.split_off(left.len().saturating_sub(STEP_CHUNKS)), Vec::new());
        for chunk in &chunks {
            let Some(read) = self.read_chunk(&chunk.id)? else { return Ok(true) };
            bytes.extend(read);
        }
        let (size, chunks) = (size_of(&chunks), ChunkList::Inline(chunks));
        let remainder = (kept.remainder(Content::File { size, exec: false, mtime_ns: 0, chunks }), bytes);
        if unless_disk_fails(self.write_packs([&remainder].into_iter()))?.is_some() {
            let source = self.index.new_source()?;
            self.index.put_packed(source, &remainder.0)?;
            self.bases.thinning = Some(thinning);
        }
        Ok(true)
    }

    /// Returns whether both files are unchanged, and the version may be removed. If that can still
    /// come, queues the version again.
    fn may_thin(&mut self, thinning: &Thinning, unix_ms: u64) -> Result<bool, FolderError> {
        let Thinning { waiting: waiting @ Waiting { source, .. }, kept, present, .. } = thinning;
        let is_intact = || self.vfs.stat(&kept_path(*source)).is_ok_and(|now| now.may_be_copy(&kept.stat));
        if kept.becomes.is_some() || self.index.kept(*source)?.as_ref() != Some(kept) || !is_intact() {
            return Ok(false);
        }
        let is_due = self.releases.allow(*source, kept, false)
            && !present.pending
            && self.vfs.stat(&kept.path).is_ok_and(|now| present.still_has(&now));
        if !is_due {
            self.bases.queue.back_off(*waiting, kept, unix_ms);
        }
        Ok(is_due)
    }
}

fn size_of(chunks: &[ChunkRef]) -> u64 {
    chunks.iter().map(|chunk| u64::from(chunk.len)).sum()
}
