//! The part of the index that says which files have a chunk.
//!
//! Names of chunks are random. So in a table that is ordered by them, each new row rewrites a page
//! of its own. New rows therefore go to the end of a second table, and are also kept in memory.
//! They move to the first table in a large batch, so that several rows share each rewritten page.

use std::collections::BTreeMap;

use redb::{Error, ReadableTable, ReadableTableMetadata, TableDefinition, WriteTransaction};

use super::content::{ChunkId, ChunkRef};
use super::index::{MAX_PLACES, SourceId, located};

/// The offset and the length of a chunk in its file.
type Range = (u64, u32);

const BY_CHUNK: TableDefinition<'_, &[u8], Range> = TableDefinition::new("chunks");
const NEW: TableDefinition<'_, (SourceId, ChunkId), Range> = TableDefinition::new("new chunks");

/// While the first table has fewer rows than this, new rows move to it with each commit.
const SMALL: u64 = 4_096;

/// Otherwise new rows move when they reach this number, or a quarter of the first table.
const MOST_NEW: u64 = 131_072;

/// A copy of the table [`NEW`] in memory, ordered by chunk.
#[derive(Default)]
pub(crate) struct ChunkTable(BTreeMap<(ChunkId, SourceId), Range>);

impl ChunkTable {
    pub(crate) fn load(transaction: &WriteTransaction) -> Result<Self, Error> {
        let mut new = BTreeMap::new();
        for row in transaction.open_table(NEW)?.iter()? {
            let (key, range) = row?;
            let (source, id) = key.value();
            new.insert((id, source), range.value());
        }
        Ok(Self(new))
    }

    pub(crate) fn add(
        &mut self,
        transaction: &WriteTransaction,
        source: SourceId,
        list: &[ChunkRef],
    ) -> Result<(), Error> {
        let (mut new, mut offset) = (transaction.open_table(NEW)?, 0);
        for chunk in list {
            new.insert((source, chunk.id), (offset, chunk.len))?;
            self.0.insert((chunk.id, source), (offset, chunk.len));
            offset += u64::from(chunk.len);
        }
        Ok(())
    }

    /// Moves the new rows if there are enough of them. Call this before a commit.
    pub(crate) fn settle(&mut self, transaction: &WriteTransaction) -> Result<(), Error> {
        let others = transaction.open_table(BY_CHUNK)?.len()?;
        if others < SMALL || self.0.len() as u64 >= (others / 4).min(MOST_NEW) {
            self.move_new(transaction)?;
        }
        Ok(())
    }

    /// Moves all new rows to the first table. The first release of cosync reads only that table.
    pub(crate) fn move_new(&mut self, transaction: &WriteTransaction) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut table = transaction.open_table(BY_CHUNK)?;
        for ((id, source), range) in std::mem::take(&mut self.0) {
            table.insert(located(&id, source).as_slice(), range)?;
        }
        transaction.delete_table(NEW)?;
        Ok(())
    }

    pub(crate) fn remove(
        &mut self,
        transaction: &WriteTransaction,
        source: SourceId,
        list: &[ChunkRef],
    ) -> Result<(), Error> {
        let (mut new, mut table) = (transaction.open_table(NEW)?, transaction.open_table(BY_CHUNK)?);
        for chunk in list {
            match self.0.remove(&(chunk.id, source)) {
                Some(_) => new.remove((source, chunk.id))?,
                None => table.remove(located(&chunk.id, source).as_slice())?,
            };
        }
        Ok(())
    }

    /// Returns the first [`MAX_PLACES`] files that have a chunk.
    pub(crate) fn find(
        &self,
        transaction: &WriteTransaction,
        id: &ChunkId,
    ) -> Result<Vec<(SourceId, Range)>, Error> {
        let (from, to, mut found) = (located(id, 0), located(id, u64::MAX), Vec::new());
        for row in transaction.open_table(BY_CHUNK)?.range(from.as_slice()..=to.as_slice())?.take(MAX_PLACES)
        {
            let (key, range) = row?;
            found.extend(key.value().last_chunk().map(|source| (u64::from_be_bytes(*source), range.value())));
        }
        let new = self.0.range((*id, 0)..=(*id, u64::MAX)).take(MAX_PLACES - found.len());
        found.extend(new.map(|((_, source), range)| (*source, *range)));
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::record::Place;
    use crate::folder::{Index, MemIndexFile};

    #[test]
    fn chunks_are_found_after_a_restart_whether_or_not_their_rows_have_moved() {
        let chunk = |n: u64| ChunkRef { id: *blake3::hash(&n.to_le_bytes()).as_bytes(), len: 10 };
        let (file, lists) =
            (MemIndexFile::new(), [SMALL, 5].map(|len| (0..len).map(chunk).collect::<Vec<_>>()));
        let open = || Index::with_backend(file.clone()).unwrap();
        let sources =
            || open().locate(&chunk(3).id).unwrap().iter().map(|it| (it.0, it.2)).collect::<Vec<_>>();
        for list in &lists {
            let mut index = open();
            index.add_source(&Place::Kept, list, &[]).unwrap();
            index.commit().unwrap();
        }
        assert_eq!(sources(), [(1, 30), (2, 30)]);
        open().close().unwrap();
        assert_eq!(sources(), [(1, 30), (2, 30)]);
    }
}
