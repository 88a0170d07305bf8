//! The tables of a folder's index, open for the length of a transaction.
//!
//! Opening a table takes about as long as reading a row, and each file needs a dozen rows.

use std::collections::BTreeSet;

use redb::{Database, Error, Table, TableDefinition, WriteTransaction};

use crate::index::SourceId;
use crate::index::filling::fill_pages;
use crate::values::ChunkId;

/// The offset and the length of a chunk in its file.
pub(crate) type Range = (u64, u32);

type Bytes = &'static [u8];

pub(crate) struct Tables<'a> {
    pub(crate) meta: Table<'a, &'static str, Bytes>,
    pub(crate) entries: Table<'a, Bytes, Bytes>,
    /// The keys of `entries` that this transaction has written.
    pub(crate) written: BTreeSet<Vec<u8>>,
    pub(crate) sources: Table<'a, SourceId, Bytes>,
    /// The source of the file with each inode. A row is only a hint: earlier releases leave it as it is.
    pub(crate) inodes: Table<'a, u64, SourceId>,
    /// The rows of `inodes` that the commit removes. A rename gives its row back before that, and writes no page.
    pub(crate) left_inodes: BTreeSet<(u64, SourceId)>,
    pub(crate) ignored: Table<'a, u64, (Option<i64>, Bytes)>,
    /// Whether each ignored path is a directory.
    pub(crate) left_out: Table<'a, Bytes, bool>,
    pub(crate) blobs: Table<'a, Bytes, Bytes>,
    pub(crate) kept: Table<'a, SourceId, Bytes>,
    pub(crate) chunks: Table<'a, Bytes, Range>,
    pub(crate) new_chunks: Table<'a, (SourceId, ChunkId), Range>,
    /// The path of each pack, and its size on disk and before compression.
    pub(crate) packs: Table<'a, SourceId, (Bytes, u64, u64)>,
}

pub(crate) const META: TableDefinition<'_, &str, Bytes> = TableDefinition::new("meta");
const NEW_CHUNKS: TableDefinition<'_, (SourceId, ChunkId), Range> = TableDefinition::new("new chunks");

self_cell::self_cell!(
    /// A transaction with its tables. Dropping it drops its changes.
    pub(crate) struct Transaction {
        owner: WriteTransaction,
        #[not_covariant]
        dependent: Tables,
    }
);

impl Transaction {
    pub(crate) fn begin(database: &Database) -> Result<Self, Error> {
        Self::try_new(database.begin_write()?, |transaction| {
            Ok(Tables {
                meta: transaction.open_table(META)?,
                entries: transaction.open_table(TableDefinition::new("entries"))?,
                written: BTreeSet::new(),
                sources: transaction.open_table(TableDefinition::new("sources"))?,
                inodes: transaction.open_table(TableDefinition::new("inodes"))?,
                left_inodes: BTreeSet::new(),
                ignored: transaction.open_table(TableDefinition::new("ignored"))?,
                left_out: transaction.open_table(TableDefinition::new("left out"))?,
                blobs: transaction.open_table(TableDefinition::new("blobs"))?,
                kept: transaction.open_table(TableDefinition::new("kept"))?,
                chunks: transaction.open_table(TableDefinition::new("chunks"))?,
                new_chunks: transaction.open_table(NEW_CHUNKS)?,
                packs: transaction.open_table(TableDefinition::new("packs"))?,
            })
        })
    }

    pub(crate) fn commit(self) -> Result<(), Error> {
        Ok(self.finish()?.commit()?)
    }

    /// Empties the table `new_chunks`, and commits. That is faster than removing each row.
    pub(crate) fn commit_without_new_chunks(self) -> Result<(), Error> {
        let transaction = self.finish()?;
        transaction.delete_table(NEW_CHUNKS)?;
        Ok(transaction.commit()?)
    }

    fn finish(mut self) -> Result<WriteTransaction, Error> {
        self.with_dependent_mut(|_, tables| fill_pages(&mut tables.entries, &tables.written))?;
        Ok(self.into_owner())
    }
}
