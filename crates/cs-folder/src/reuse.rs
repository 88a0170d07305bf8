//! Fills the temporary file of a download with the chunks that are on this disk already.

use std::collections::BTreeMap;

use super::holes::write_with_holes;
use super::{ChunkId, ChunkRef, Folder, FolderError, RelPath, Vfs, VfsError, VfsFile};

/// Chunks, each with its length and the offsets it belongs at.
pub(crate) type Lacking = BTreeMap<ChunkId, (u32, Vec<u64>)>;

/// A file of at least this many bytes begins as a clone of its old version, if the file system can
/// clone.
const CLONE_FROM: u64 = 4 << 20;

impl<F: Vfs> Folder<F> {
    /// Returns the chunks that the temporary file for `path` lacks. The file may be from before a
    /// restart.
    pub(crate) fn lacking(&mut self, path: &RelPath, tmp: &RelPath, list: &[ChunkRef]) -> Lacking {
        let size: u64 = list.iter().map(|chunk| u64::from(chunk.len)).sum();
        let mut length = self.vfs.stat(tmp).map_or(0, |stat| stat.size);
        let mut begun = (length > 0).then_some(tmp);
        let original = (begun.is_none() && size >= CLONE_FROM).then(|| self.vfs.stat(path));
        if original.is_some() && self.vfs.share_blocks(path, tmp).is_ok() {
            // Reads the original instead of the clone, since the system may have the original in
            // memory.
            (begun, length) = (Some(path), u64::MAX);
        }
        if length > size && self.vfs.open_or_create(tmp).and_then(|file| file.set_len(size)).is_err() {
            let _ = self.vfs.remove_file(tmp);
            begun = None;
        }
        let (mut lacking, mut at) = (Lacking::new(), 0);
        for chunk in list {
            if begun.is_some_and(|file| self.read_verified(file, at, chunk.len, &chunk.id).is_some()) {
                self.downloads.have.insert(chunk.id, (tmp.clone(), at, chunk.len));
            } else {
                lacking.entry(chunk.id).or_insert_with(|| (chunk.len, Vec::new())).1.push(at);
            }
            at += u64::from(chunk.len);
        }
        if begun == Some(path) && original != Some(self.vfs.stat(path)) {
            // A user has edited the original meanwhile. The second pass checks the clone.
            return self.lacking(path, tmp, list);
        }
        lacking
    }

    /// Returns the disk space that these chunks need. A chunk of zeros needs none.
    pub(crate) fn bytes_of(&self, lacking: &Lacking) -> u64 {
        let is_repeated = |(_, offsets): &(u32, Vec<u64>)| offsets.len() > 1;
        let zeros = lacking
            .values()
            .any(is_repeated)
            .then(|| self.options.chunk_key.id(&vec![0; ChunkRef::MAX_LEN as usize]));
        let takes_room = lacking.iter().filter(|(id, _)| Some(**id) != zeros);
        takes_room.map(|(_, (len, offsets))| u64::from(*len) * offsets.len() as u64).sum()
    }

    /// Copies chunks from elsewhere on this disk into a temporary file. Returns the missing ones.
    pub(crate) fn fill(&mut self, tmp: &RelPath, lacking: Lacking) -> Result<Lacking, FolderError> {
        let mut missing = Lacking::new();
        // In the order of the file, so that the disk reads and writes without seeking.
        let mut lacking: Vec<_> = lacking.into_iter().collect();
        lacking.sort_unstable_by_key(|(_, (_, offsets))| offsets.first().copied());
        for (id, (len, offsets)) in lacking {
            let Some(bytes) = self.read_chunk(&id)?.filter(|bytes| bytes.len() == len as usize) else {
                missing.insert(id, (len, offsets));
                continue;
            };
            self.write_at_all(tmp, &id, &offsets, &bytes).map_err(FolderError::Disk)?;
        }
        Ok(missing)
    }

    /// Writes a chunk to each of its places in a temporary file. Returns the open file.
    pub(crate) fn write_at_all(
        &mut self,
        tmp: &RelPath,
        id: &ChunkId,
        offsets: &[u64],
        bytes: &[u8],
    ) -> Result<F::File, VfsError> {
        let file = self.vfs.open_or_create(tmp)?;
        offsets.iter().try_for_each(|offset| write_with_holes(&file, *offset, bytes))?;
        let first = offsets.first().copied().unwrap_or_default();
        self.downloads.have.insert(*id, (tmp.clone(), first, bytes.len() as u32));
        Ok(file)
    }
}
