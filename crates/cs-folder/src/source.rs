//! Finds chunks in files of the folder, in old versions and in partial downloads. The chunks of
//! chunk lists are in the index, or in memory while their file is fetched.

use super::content::{ChunkId, ChunkList, ChunkRef, Content};
use super::ignore::is_reserved;
use super::record::{Entry, Place};
use super::vfs::{Vfs, VfsFile};
use super::wire::decode_list;
use super::{Folder, FolderError, KEPT, RelPath, own};

/// The chunks of a file, and those of its encoded list if that is indirect.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct FullList {
    pub(crate) list: Vec<ChunkRef>,
    pub(crate) blobs: Vec<(ChunkRef, Vec<u8>)>,
}

impl FullList {
    /// Returns a chunk of the encoded list.
    pub(crate) fn part(&self, id: &ChunkId) -> Option<&[u8]> {
        self.blobs.iter().find(|(chunk, _)| chunk.id == *id).map(|(_, bytes)| &bytes[..])
    }
}

impl<F: Vfs> Folder<F> {
    /// Returns the bytes of a chunk, checked against its name; `None` if no file here has it.
    /// Usually reads one chunk of one file, and at most nine.
    pub fn read_chunk(&mut self, id: &ChunkId) -> Result<Option<Vec<u8>>, FolderError> {
        let mut is_stale = false;
        for (source, place, offset, len) in self.index.locate(id)? {
            let path = match &place {
                Place::Path(path) => path.clone(),
                Place::Kept => kept_path(source),
            };
            if let Some(bytes) = self.read_verified(&path, offset, len, id) {
                return Ok(Some(bytes));
            }
            if let Place::Path(path) = place
                && !is_reserved(&path)
            {
                self.dirty.insert(path);
                is_stale = true;
            }
        }
        if let Some(bytes) = self.index.blob(id)? {
            return Ok(Some(bytes));
        }
        // A copy in memory must not hide that a file has lost the chunk.
        if let Some(bytes) = self.recent.get(id).filter(|_| !is_stale) {
            return Ok(Some(bytes));
        }
        if let Some(bytes) = self.packing().read(id)? {
            return Ok(Some(bytes));
        }
        let Some((tmp, offset, len)) = self.downloads.locate(id) else { return Ok(None) };
        Ok(self.read_verified(&tmp, offset, len, id))
    }

    /// Returns a part of the chunk list of a file that is not placed yet. Goes through all such files.
    pub(crate) fn unplaced_list_part(&self, id: &ChunkId) -> Option<Vec<u8>> {
        let of_staged = || self.staged.values().find_map(|staged| staged.full.part(id));
        self.downloads.list_part(id).or_else(of_staged).map(<[u8]>::to_vec)
    }

    /// Reads `len` bytes of a file, and returns them if they are the chunk `id`.
    pub(crate) fn read_verified(
        &self,
        path: &RelPath,
        offset: u64,
        len: u32,
        id: &ChunkId,
    ) -> Option<Vec<u8>> {
        let mut bytes = vec![0; len.min(ChunkRef::MAX_LEN) as usize];
        let file = self.vfs.open(path).ok()?;
        let read = file.read_at(offset, &mut bytes).ok()?;
        (read == bytes.len() && self.options.chunk_key.id(&bytes) == *id).then_some(bytes)
    }

    /// Returns all chunks of a content; `None` if a part of the list is missing or invalid.
    pub(crate) fn full_list(&mut self, content: &Content) -> Result<Option<FullList>, FolderError> {
        let Content::File { size, chunks, .. } = content else { return Ok(Some(FullList::default())) };
        let refs = match chunks {
            ChunkList::Inline(refs) => return Ok(Some(FullList { list: refs.clone(), blobs: Vec::new() })),
            ChunkList::Indirect(refs) => refs,
        };
        let mut blobs = Vec::with_capacity(refs.len());
        for chunk in refs {
            match self.index.blob(&chunk.id)? {
                Some(bytes) => blobs.push((*chunk, bytes)),
                None => return Ok(None),
            }
        }
        let encoded = blobs.iter().flat_map(|(_, bytes)| bytes).copied().collect::<Vec<u8>>();
        Ok(decode_list(&encoded, *size).ok().map(|list| FullList { list, blobs }))
    }

    /// Removes the file of an entry from the sources of chunks.
    pub(crate) fn forget_source(&mut self, entry: &Entry) -> Result<(), FolderError> {
        let Some(source) = entry.source else { return Ok(()) };
        self.retire_base(&entry.content)?;
        // If the list is incomplete, some rows stay in the index. That is harmless: a chunk that is
        // read through such a row fails its hash check.
        let full = self.full_list(&entry.content)?.unwrap_or_default();
        let blobs: Vec<_> = full.blobs.iter().map(|(chunk, _)| *chunk).collect();
        Ok(self.index.remove_source(source, &full.list, &blobs)?)
    }
}

/// Returns the path in `kept/` for a source.
pub(crate) fn kept_path(source: u64) -> RelPath {
    own(&[KEPT, format!("{source:016x}").as_bytes()])
}
