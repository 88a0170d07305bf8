//! Packs *exposed* files: those that a user can still change among the old versions, through another hard link or
//! in a program that has them open.
//!
//! The copy is made before the file leaves its path, so no write can come too early for it.

use crate::disk::Vfs;
use crate::index::record::Kept;
use crate::kept::bases::read_if;
use crate::kept::packs::can_hold;
use crate::kept::{Keeping, unless_disk_fails};
use crate::values::{ChunkList, ChunkRef, Content, FolderError, RelPath};

impl<F: Vfs> Keeping<'_, F> {
    /// Packs a file that is about to become this old version, if it is exposed.
    pub(crate) fn pack_if_exposed(&mut self, source: u64, kept: &Kept) -> Result<(), FolderError> {
        let is_open = || self.vfs.may_be_in_use(&kept.stat) && self.vfs.is_in_use(&kept.path);
        if self.old.bases.is_on && (self.vfs.has_other_names(&kept.stat) || is_open()) {
            self.old.bases.exposed = Some(source);
            self.pack_copy(&kept.path, kept)?;
        }
        Ok(())
    }

    /// Packs a version at once, and leaves its file alone. Without room, there is no copy.
    pub(super) fn pack_copy(&mut self, file: &RelPath, kept: &Kept) -> Result<(), FolderError> {
        if !self.old.bases.is_on
            || kept.versions.is_empty()
            || !can_hold(&kept.content)
            || self.has_copy(kept)?
        {
            return Ok(());
        }
        let row =
            Kept::packed(kept.path.clone(), kept.content.clone(), kept.versions.clone(), kept.kept_unix_ms);
        if matches!(kept.content, Content::File { chunks: ChunkList::Indirect(_), .. }) {
            return self.fill_at_once(row);
        }
        let Some(bytes) = read_if(self.vfs, self.key, (file, &kept.content), |_| true) else { return Ok(()) };
        let copy = (row, bytes);
        if unless_disk_fails(self.write_packs([&copy].into_iter()))?.is_some() {
            self.add_copy(&copy.0, &[])?;
        }
        Ok(())
    }

    /// Adds the row of a copy whose chunks are in packs.
    pub(super) fn add_copy(&mut self, row: &Kept, list: &[(ChunkRef, Vec<u8>)]) -> Result<(), FolderError> {
        let source = self.index.new_source()?;
        self.index.put_packed(source, row, list)?;
        if self.is_old_version(row)? {
            self.old.releases.add(source);
            // The line is added later if the disk is full.
            let _ = self.list_kept(source, row);
        }
        Ok(())
    }

    pub(super) fn has_copy(&mut self, kept: &Kept) -> Result<bool, FolderError> {
        Ok(self.index.packed_like(&kept.content)?.iter().any(|(_, copy)| is_copy_of(copy, kept)))
    }
}

/// Whether a row is the packed form of one with the same bytes.
pub(super) fn is_copy_of(row: &Kept, kept: &Kept) -> bool {
    row.is_packed() && !row.is_remainder() && row.path == kept.path && row.versions == kept.versions
}
