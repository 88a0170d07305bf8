//! The part of the index that is on disk: sorted runs that are merged step by step (STORE-14).
//!
//! Most keys are random. In one B-tree, each new key would rewrite a page. Here a checkpoint writes
//! its entries as a new run. A run is merged with all newer ones when these have seven times its
//! size. So an entry is written once more each time that the index grows eightfold.
//!
//! Each checkpoint continues each merge by twice the bytes that it adds itself. The merged run has
//! the keys below a *floor*, and its inputs have the rest. A checkpoint is one transaction of redb,
//! so a crash leaves the state before or after it.

use super::file::IndexFile;
use super::layer::Layer;
use super::run::{Bytes, Cursor, Run, Writer, table, weight};
use super::union::{Source, Union};
use super::{IndexFault, filter};
use crate::disk::DiskFile;
use crate::keys;
use redb::{
    Database, ReadOnlyTable, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction,
};

/// The runs by age, each with its number, bytes, inputs and floor.
const LIST: TableDefinition<'static, u32, (u64, u64, u32, Bytes)> = TableDefinition::new("runs");

/// The one table of the first format.
const FIRST_FORMAT: &str = "index";

/// A run is merged when the newer ones have this many times its bytes.
const RATIO: u64 = 7;

/// A step of a merge takes this many times the bytes of the new run.
const PACE: u64 = 2;

/// A shorter run counts as this long, since it takes a page anyway.
const BYTES_LEAST: u64 = 4096;

pub(super) struct Runs {
    /// The oldest comes first.
    pub(super) all: Vec<Run>,
    database: Database,
}

impl core::fmt::Debug for Runs {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_list().entries(self.all.iter().map(|run| run.bytes)).finish()
    }
}

impl Runs {
    pub(super) fn open<F: DiskFile>(file: F, cache_bytes: usize) -> Result<Self, IndexFault> {
        let database =
            Database::builder().set_cache_size(cache_bytes).create_with_backend(IndexFile::new(file))?;
        let (transaction, mut all) = (database.begin_read()?, Vec::new());
        if let Some(list) = unless_absent(transaction.open_table(LIST))? {
            for row in list.iter()? {
                let (_, row) = row?;
                let (number, bytes, inputs, floor) = row.value();
                all.push(Run::new(number, bytes, inputs as usize, floor.to_vec()));
            }
        }
        all.iter_mut().try_for_each(|run| run.open(&transaction))?;
        Ok(Self { all, database })
    }

    /// Returns all entries of a file of the first format.
    pub(super) fn first_format(&self) -> Result<Option<ReadOnlyTable<Bytes, Bytes>>, IndexFault> {
        unless_absent(self.database.begin_read()?.open_table(table(FIRST_FORMAT)))
    }

    /// Returns a cursor at the newest entry with this key.
    pub(super) fn find(&self, key: &[u8]) -> Result<Option<Cursor<'_>>, IndexFault> {
        let mut cursors = self.seek(key, keys::stem(key)).rev();
        cursors.find(|cursor| cursor.as_ref().map_or(true, |it| it.key() == Some(key))).transpose()
    }

    /// Returns `false` only if no run has this key. Reads no entry.
    pub(super) fn may_have(&self, key: &[u8]) -> bool {
        let hash = keys::stem(key).map(filter::hash);
        self.all.iter().any(|run| hash.is_none_or(|hash| run.may_have(key, hash) != Ok(false)))
    }

    /// Returns a cursor for each run, the oldest first. If the wanted keys have one `stem`, most
    /// runs without it are left out.
    pub(super) fn seek<'a>(
        &'a self,
        from: &[u8],
        stem: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = Result<Cursor<'a>, IndexFault>> {
        let hash = stem.map(filter::hash);
        self.all.iter().filter_map(move |run| match hash.map_or(Ok(true), |hash| run.may_have(from, hash)) {
            Ok(may_have) => may_have.then(|| run.seek(from)),
            Err(fault) => Some(Err(fault)),
        })
    }

    /// Adds a layer as the newest run, durably, and continues the merges.
    pub(super) fn write(mut self, layer: &Layer) -> Result<Self, IndexFault> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_quick_repair(true);
        self.begin_merge();
        let mut newest = self.new_run(0);
        let mut writer = Writer::new(&transaction, &mut newest)?;
        layer.iter().try_for_each(|entry| writer.push(entry.key(), entry.value()))?;
        writer.finish()?;
        for at in (0..self.all.len()).rev() {
            if self.all[at].inputs > 0 {
                self.merge(&transaction, at, PACE * newest.bytes.max(BYTES_LEAST))?;
            }
        }
        self.all.push(newest);

        transaction.delete_table(LIST)?;
        let mut list = transaction.open_table(LIST)?;
        for (at, run) in (0..).zip(&mut self.all) {
            run.close();
            list.insert(at, (run.number, run.bytes, run.inputs as u32, run.floor.as_slice()))?;
        }
        drop(list);
        transaction.commit()?;
        let transaction = self.database.begin_read()?;
        self.all.iter_mut().try_for_each(|run| run.open(&transaction))?;
        Ok(self)
    }

    fn new_run(&self, inputs: usize) -> Run {
        Run::new(self.all.iter().map(|run| run.number + 1).max().unwrap_or(0), 0, inputs, Vec::new())
    }

    /// Begins a merge if one is due among the runs that are newer than all merges.
    fn begin_merge(&mut self) {
        let last_merge = self.all.iter().enumerate().rfind(|(_, run)| run.inputs > 0);
        let mut free = last_merge.map_or(0, |(at, run)| at + 1 + run.inputs)..self.all.len();
        let size = |run: &Run| run.bytes.max(BYTES_LEAST);
        let is_due =
            |at: &usize| self.all[at + 1..].iter().map(size).sum::<u64>() >= RATIO * size(&self.all[*at]);
        if let Some(at) = free.find(is_due) {
            self.all.insert(at, self.new_run(self.all.len() - at));
        }
    }

    /// Moves about `budget` bytes from the inputs of a run into it.
    fn merge(
        &mut self,
        transaction: &WriteTransaction,
        at: usize,
        mut budget: u64,
    ) -> Result<(), IndexFault> {
        let (merged, newer) = self.all[at..].split_first_mut().expect("the caller has found it");
        let inputs = newer.get_mut(..merged.inputs).ok_or(IndexFault::Damaged)?;
        let sources = inputs.iter().map(|run| run.seek(&[]).map(|cursor| Source::Run(cursor.into())));
        let mut union = Union::new(sources.collect::<Result<_, _>>()?);
        let mut writer = Writer::new(transaction, merged)?;
        let floor = loop {
            let Some((key, value)) = union.next()? else { break None };
            if budget == 0 {
                break Some(key.to_vec());
            }
            budget = budget.saturating_sub(weight(key, value));
            // In the oldest run, a removed key has nothing to hide.
            if value.is_some() || at > 0 {
                writer.push(key, value)?;
            }
        };
        writer.finish()?;
        drop(union);
        if let Some(floor) = floor {
            return inputs.iter_mut().try_for_each(|run| run.cut(transaction, &floor));
        }
        let count = core::mem::take(&mut merged.inputs);
        self.all.drain(at + 1..=at + count).try_for_each(|run| run.delete(transaction))
    }
}

fn unless_absent<T>(opened: Result<T, TableError>) -> Result<Option<T>, IndexFault> {
    match opened {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        opened => Ok(Some(opened?)),
    }
}
