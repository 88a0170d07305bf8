//! The rows of the index for packs, and for the versions in them.
//!
//! They share the table of chunks with plain files, under altered names. That table returns only a
//! few places of each name, so many files with one chunk could otherwise hide its pack.

use std::collections::BTreeMap;

use redb::ReadableTable;

use crate::index::record::{Kept, Place};
use crate::index::tables::Range;
use crate::index::{Index, SourceId};
use crate::values::{ChunkId, ChunkRef, Content, IndexError, RelPath};

#[derive(Clone, Debug)]
pub(crate) struct Pack {
    pub(crate) path: RelPath,
    /// Its bytes on disk, and before compression.
    pub(crate) size: u64,
    pub(crate) len: u64,
}

/// Returns the name under which a chunk in a pack is found.
fn in_pack(mut id: ChunkId) -> ChunkId {
    id[31] ^= 1;
    id
}

fn all_in_pack(chunks: &[ChunkRef]) -> Vec<ChunkRef> {
    chunks.iter().map(|chunk| ChunkRef { id: in_pack(chunk.id), ..*chunk }).collect()
}

/// Returns the one row by which the packed versions with these bytes are found.
pub(crate) fn row_of(content: &Content) -> Option<ChunkRef> {
    let mut id = *content.any_version()?.as_bytes();
    id[31] ^= 2;
    Some(ChunkRef { id, len: 1 })
}

impl Index {
    pub(crate) fn packs(&mut self) -> Result<Vec<(SourceId, Pack)>, IndexError> {
        self.with(|tables, _| {
            let mut packs = Vec::new();
            for row in tables.packs.iter()? {
                let (source, row) = row?;
                let (path, size, len) = row.value();
                packs.extend(RelPath::new(path).map(|path| (source.value(), Pack { path, size, len })));
            }
            Ok(packs)
        })
    }

    pub(crate) fn put_pack(
        &mut self,
        source: SourceId,
        pack: &Pack,
        chunks: &[ChunkRef],
    ) -> Result<(), IndexError> {
        self.with(|tables, table| {
            tables.packs.insert(source, (pack.path.as_bytes(), pack.size, pack.len))?;
            table.add(tables, source, &all_in_pack(chunks))
        })
    }

    pub(crate) fn remove_pack(&mut self, source: SourceId, chunks: &[ChunkRef]) -> Result<(), IndexError> {
        self.with(|tables, table| {
            tables.packs.remove(source)?;
            table.remove(tables, source, &all_in_pack(chunks))
        })
    }

    /// Returns the packs that have a chunk, with its place in their bytes. Some may be gone.
    pub(crate) fn packs_with(&mut self, id: &ChunkId) -> Result<Vec<(SourceId, Range)>, IndexError> {
        self.with(|tables, table| table.find(tables, &in_pack(*id)))
    }

    /// Adds a version whose chunks are in packs. `blobs` are those of its encoded list.
    pub(crate) fn put_packed(
        &mut self,
        source: SourceId,
        kept: &Kept,
        blobs: &[(ChunkRef, Vec<u8>)],
    ) -> Result<(), IndexError> {
        debug_assert!(kept.is_packed() && kept.becomes.is_none(), "a file that may return stays plain");
        self.put_source(source, &Place::Kept, row_of(&kept.content).as_slice(), blobs)?;
        self.put_kept(source, kept)
    }

    /// Returns a few packed old versions and bases with these bytes.
    pub(crate) fn packed_like(&mut self, content: &Content) -> Result<Vec<(SourceId, Kept)>, IndexError> {
        let mut found = row_of(content).map_or(Ok(Vec::new()), |row| self.kept_with(&row.id))?;
        found.retain(|(_, it)| it.is_packed() && it.content.same_bytes(content));
        Ok(found)
    }

    /// Returns a few old versions and bases with these bytes, plain or packed.
    pub(crate) fn kept_like(&mut self, content: &Content) -> Result<Vec<(SourceId, Kept)>, IndexError> {
        let mut found = BTreeMap::new();
        for chunk in content.refs().first().copied().into_iter().chain(row_of(content)) {
            found.extend(
                self.kept_with(&chunk.id)?.into_iter().filter(|(_, it)| it.content.same_bytes(content)),
            );
        }
        Ok(found.into_iter().collect())
    }
}
