//! A *run*: entries that were written in the order of their keys, and never change.
//!
//! It is two tables of redb, one of blocks and one of filters. The key of a row is the last key
//! that it covers. Rows are only appended, and each fills a page.

use super::block::{Reader, put_entry};
use super::{IndexFault, filter};
use crate::keys;
use redb::{AccessGuard, ReadOnlyTable, ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) type Bytes = &'static [u8];

/// The bytes of key and value that fit into a page of redb.
const ROW: usize = 4084;

/// The filters of a run are read after one look-up for this many of its bytes. By then, the
/// look-ups have read about as much as the filters have.
const BYTES_PER_LOOK_UP: u64 = 256 << 10;

/// The [`head`] of the last key that a filter covers, that key, and the filter.
type Section = (u128, Box<[u8]>, Box<[u8]>);

/// Returns the first bytes of a key as a number of the same order. A search by these follows few pointers.
pub(super) fn head(key: &[u8]) -> u128 {
    let (mut bytes, len) = ([0; 16], key.len().min(16));
    bytes[..len].copy_from_slice(&key[..len]);
    u128::from_be_bytes(bytes)
}

#[derive(Default)]
pub(super) struct Run {
    pub(super) number: u64,
    /// The length of all keys and values that were written to it.
    pub(super) bytes: u64,
    /// How many of the following runs are being merged into this one.
    pub(super) inputs: usize,
    /// A merge has taken the entries below this key. Those that are still here do not count.
    pub(super) floor: Vec<u8>,
    /// The blocks and the filters as of the last checkpoint.
    tables: Option<[ReadOnlyTable<Bytes, Bytes>; 2]>,
    look_ups: AtomicU64,
    sections: OnceLock<Vec<Section>>,
}

impl Run {
    pub(super) fn new(number: u64, bytes: u64, inputs: usize, floor: Vec<u8>) -> Self {
        Self { number, bytes, inputs, floor, ..Self::default() }
    }

    fn names(&self) -> [String; 2] {
        ["blocks", "filters"].map(|kind| format!("{kind} {}", self.number))
    }

    pub(super) fn open(&mut self, transaction: &ReadTransaction) -> Result<(), IndexFault> {
        let [blocks, filters] = self.names().map(|name| transaction.open_table(table(&name)));
        self.tables = Some([blocks?, filters?]);
        Ok(())
    }

    /// Ends the reading, which prevents the reuse of freed pages.
    pub(super) fn close(&mut self) {
        self.tables = None;
    }

    pub(super) fn forget_filters(&mut self) {
        (self.look_ups, self.sections) = Default::default();
    }

    /// Returns `false` only if the first key from `from` on does not have a stem with this hash.
    pub(super) fn may_have(&self, from: &[u8], hash: u64) -> Result<bool, IndexFault> {
        let sections = match self.sections.get() {
            Some(sections) => sections,
            None if self.look_ups.fetch_add(1, Ordering::Relaxed) < self.bytes / BYTES_PER_LOOK_UP => {
                return Ok(true);
            }
            None => {
                let [_, filters] = self.tables.as_ref().ok_or(IndexFault::Damaged)?;
                let rows = filters
                    .iter()?
                    .map(|row| row.map(|it| (head(it.0.value()), it.0.value().into(), it.1.value().into())));
                let sections = rows.collect::<Result<_, _>>()?;
                self.sections.get_or_init(|| sections)
            }
        };
        let from = from.max(&self.floor);
        let sought = (head(from), from);
        let section = sections.get(sections.partition_point(|(head, last, _)| (*head, &**last) < sought));
        Ok(section.is_some_and(|(.., filter)| filter::passes(filter, hash)))
    }

    /// Returns a cursor at the first entry whose key is not below `from`.
    pub(super) fn seek(&self, from: &[u8]) -> Result<Cursor<'_>, IndexFault> {
        let [blocks, _] = self.tables.as_ref().ok_or(IndexFault::Damaged)?;
        let from = from.max(&self.floor);
        let mut cursor = Cursor { later: blocks.range(from..)?, block: None, reader: Reader::default() };
        cursor.advance()?;
        while cursor.key().is_some_and(|key| key < from) {
            cursor.advance()?;
        }
        Ok(cursor)
    }

    /// Gives up the entries below a key, and frees their pages.
    pub(super) fn cut(&mut self, transaction: &WriteTransaction, floor: &[u8]) -> Result<(), IndexFault> {
        for name in self.names() {
            transaction.open_table(table(&name))?.retain_in(..floor, |_, _| false)?;
        }
        if let Some(sections) = self.sections.get_mut() {
            sections.retain(|(_, last, _)| **last >= *floor);
        }
        self.floor = floor.to_vec();
        Ok(())
    }

    pub(super) fn delete(self, transaction: &WriteTransaction) -> Result<(), IndexFault> {
        Ok(self.names().iter().try_for_each(|name| transaction.delete_table(table(name)).map(drop))?)
    }
}

pub(super) fn table(name: &str) -> TableDefinition<'_, Bytes, Bytes> {
    TableDefinition::new(name)
}

/// A position in a run.
pub(super) struct Cursor<'a> {
    later: redb::Range<'a, Bytes, Bytes>,
    /// `None` at the end.
    block: Option<AccessGuard<'a, Bytes>>,
    reader: Reader,
}

impl Cursor<'_> {
    /// Returns `None` at the end.
    pub(super) fn key(&self) -> Option<&[u8]> {
        self.block.as_ref().map(|_| self.reader.key())
    }

    /// Returns `None` for a removed key.
    pub(super) fn value(&self) -> Option<&[u8]> {
        self.reader.value(self.block.as_ref()?.value())
    }

    pub(super) fn advance(&mut self) -> Result<(), IndexFault> {
        if self.block.as_ref().is_none_or(|block| self.reader.is_at_last(block.value())) {
            self.block = self.later.next().transpose()?.map(|(_, block)| block);
            self.reader = Reader::default();
        }
        let Some(block) = &self.block else { return Ok(()) };
        self.reader.advance(block.value()).ok_or(IndexFault::Damaged)
    }
}

/// Appends entries to a run.
pub(super) struct Writer<'a> {
    run: &'a mut Run,
    blocks: redb::Table<'a, Bytes, Bytes>,
    filters: redb::Table<'a, Bytes, Bytes>,
    block: Vec<u8>,
    hashes: Vec<u64>,
    last: Vec<u8>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(transaction: &'a WriteTransaction, run: &'a mut Run) -> Result<Self, IndexFault> {
        let [blocks, filters] = run.names().map(|name| transaction.open_table(table(&name)));
        let (block, hashes, last) = Default::default();
        Ok(Self { run, blocks: blocks?, filters: filters?, block, hashes, last })
    }

    /// Appends an entry. Its key must be above all others of the run.
    pub(super) fn push(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), IndexFault> {
        let before = self.block.len();
        put_entry(&mut self.block, &self.last, key, value);
        if before > 0 && self.block.len() + key.len() > ROW {
            self.blocks.insert(self.last.as_slice(), &self.block[..before])?;
            self.block.clear();
            put_entry(&mut self.block, &[], key, value);
        }
        if self.hashes.len() == filter::HASHES_MAX {
            self.end_section()?;
        }
        let hash = keys::stem(key).map(filter::hash);
        self.hashes.extend(hash.filter(|hash| self.hashes.last() != Some(hash)));
        key.clone_into(&mut self.last);
        self.run.bytes += weight(key, value);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(), IndexFault> {
        if !self.block.is_empty() {
            self.blocks.insert(self.last.as_slice(), self.block.as_slice())?;
            self.end_section()?;
        }
        Ok(())
    }

    fn end_section(&mut self) -> Result<(), IndexFault> {
        let filter = filter::of(&core::mem::take(&mut self.hashes));
        self.filters.insert(self.last.as_slice(), filter.as_slice())?;
        if let Some(sections) = self.run.sections.get_mut() {
            sections.push((head(&self.last), self.last.as_slice().into(), filter.into()));
        }
        Ok(())
    }
}

/// Returns what an entry adds to [`Run::bytes`].
pub(super) fn weight(key: &[u8], value: Option<&[u8]>) -> u64 {
    (key.len() + value.map_or(0, <[u8]>::len)) as u64
}
