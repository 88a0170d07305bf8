//! Packs a large file in steps. All of its chunks go to the packs, and so does their list.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::index::FullList;
use crate::index::record::Kept;
use crate::kept::list::{append, line};
use crate::kept::packs::{Batch, Waiting};
use crate::kept::{Keeping, unless_disk_fails};
use crate::values::{FolderError, limit};

/// The chunks of one step. They have about 4 MiB.
const STEP_CHUNKS: usize = 64;

/// A large file that is being packed.
#[derive(Debug)]
pub(crate) struct Filling {
    /// The row that it gets.
    pub(super) row: Kept,
    /// The plain old version that this row replaces.
    pub(super) plain: Option<(Waiting, Kept)>,
    full: FullList,
    /// The number of chunks that are in packs.
    done: usize,
}

impl<F: Vfs> Keeping<'_, F> {
    /// Begins to pack the content of a row. Returns false if that takes more than half of the free space.
    pub(super) fn begin_filling(
        &mut self,
        row: Kept,
        plain: Option<(Waiting, Kept)>,
    ) -> Result<bool, FolderError> {
        let Some(full) = self.index.full_list(&row.content)? else { return Ok(false) };
        let mut needed = 0;
        for chunk in BTreeSet::from_iter(full.chunks()) {
            if !self.packing().has(&chunk.id)? {
                needed += u64::from(chunk.len);
            }
        }
        let fits = self.vfs.free_bytes().is_none_or(|free| needed <= free / 2);
        if fits {
            self.old.packs.unfinished = full.chunks().collect();
            self.old.bases.filling = Some(Filling { row, plain, full, done: 0 });
        }
        Ok(fits)
    }

    /// Packs all of a row, ahead of the file that is under way.
    pub(super) fn fill_at_once(&mut self, row: Kept) -> Result<(), FolderError> {
        let paused = (self.old.bases.filling.take(), std::mem::take(&mut self.old.packs.unfinished));
        self.begin_filling(row, None)?;
        while let Some(filling) = self.old.bases.filling.take() {
            self.fill(filling)?;
        }
        (self.old.bases.filling, self.old.packs.unfinished) = paused;
        Ok(())
    }

    /// Packs the next chunks, or writes the row after the last. After a failure, the plain file stays.
    pub(super) fn fill(&mut self, mut filling: Filling) -> Result<(), FolderError> {
        let is_wanted = match &filling.plain {
            Some((waiting, kept)) => self.index.kept(waiting.source)?.as_ref() == Some(kept),
            None => true,
        };
        let mut is_packed = false;
        if is_wanted && filling.done == self.old.packs.unfinished.len() {
            is_packed = unless_disk_fails(self.end_filling(&filling))? == Some(true);
        } else if is_wanted && unless_disk_fails(self.pack_chunks(&mut filling.done))? == Some(true) {
            self.old.bases.filling = Some(filling);
            return Ok(());
        }
        self.old.packs.unfinished = Vec::new();
        if !is_packed {
            self.old.packs.dropped(&filling.row);
        }
        Ok(())
    }

    /// Returns false if a chunk cannot be read.
    fn pack_chunks(&mut self, done: &mut usize) -> Result<bool, FolderError> {
        let chunks =
            Vec::from_iter(self.old.packs.unfinished[*done..].iter().take(limit(STEP_CHUNKS, 3)).copied());
        let mut batch = Batch::default();
        for chunk in chunks {
            if self.packing().lacks(&batch, &chunk.id)? {
                let Some(bytes) = self.read_plain(&chunk.id)? else { return Ok(false) };
                self.packing().add_chunk(&mut batch, chunk, &bytes)?;
            }
            *done += 1;
        }
        self.packing().finish(batch).map(|()| true)
    }

    fn end_filling(&mut self, Filling { row, plain, full, .. }: &Filling) -> Result<bool, FolderError> {
        self.write_packs([&(row.clone(), Vec::new())].into_iter())?;
        if let Some((waiting, _)) = plain {
            append(self.vfs, &line(waiting.source, row)).map_err(FolderError::Disk)?;
        }
        self.vfs.sync().map_err(FolderError::Disk)?;
        let Some((waiting, kept)) = plain else {
            self.add_copy(row, &full.blobs)?;
            if row.is_remainder() {
                self.note_completed(&row.path)?;
            }
            return Ok(true);
        };
        self.replace_plain(waiting.source, kept, row)
    }
}
