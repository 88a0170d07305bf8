//! The index, an ordered map from bytes to bytes in three layers:
//!
//! - `staged` has the entries of the current batch.
//! - `pending` has those of batches that are durable in the log, but not yet in the index file.
//! - `runs` has the rest, in redb on disk.
//!
//! A commit does not write to the index file. A *checkpoint* writes `pending` to redb, in key
//! order, which costs less than a write for each batch. A crash loses the two layers in memory. The
//! next start then reads the log from the position of the last checkpoint.

mod block;
mod file;
mod filter;
mod layer;
mod run;
mod runs;
mod union;
mod upgrade;

use crate::disk::{Disk, DiskFile};
use crate::keys;
use crate::options::OpenOptions;
use layer::{Entry, Layer};
use run::Run;
use runs::Runs;
use union::{Source, Union};

pub(crate) use union::Scan;

pub(crate) const INDEX_NAME: &str = "index";

/// The index file cannot be used. The log has all of its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexFault {
    /// The disk is full.
    Full,
    /// Any other failure.
    Damaged,
}

impl<E: Into<redb::Error>> From<E> for IndexFault {
    fn from(error: E) -> Self {
        match error.into() {
            redb::Error::Io(error) if error.kind() == std::io::ErrorKind::StorageFull => Self::Full,
            _ => Self::Damaged,
        }
    }
}

/// An ordered map in three layers: `staged`, `pending` and the index file.
#[derive(Debug)]
pub(crate) struct Index {
    staged: Layer,
    pending: Layer,
    /// Approximate memory of `pending`, in bytes.
    pending_bytes: usize,
    /// `None` after a failure, since redb must then be opened again.
    runs: Option<Runs>,
}

impl Index {
    /// Opens the index of a disk, or creates it.
    pub(crate) fn open<D: Disk>(disk: &D, options: &OpenOptions) -> Result<Self, IndexFault> {
        upgrade::upgraded(Self::in_file(disk.open(INDEX_NAME)?, options.cache_bytes)?, disk, options)
    }

    fn in_file<F: DiskFile>(file: F, cache_bytes: usize) -> Result<Self, IndexFault> {
        let runs = Some(Runs::open(file, cache_bytes)?);
        Ok(Self { staged: Layer::new(), pending: Layer::new(), pending_bytes: 0, runs })
    }

    /// Closes the file, so that it can be removed. Reads fail until [`Index::reopen`].
    pub(crate) fn close(&mut self) {
        self.runs = None;
    }

    /// Opens the file again after a failure. The layers in memory stay.
    pub(crate) fn reopen<F: DiskFile>(&mut self, file: F, cache_bytes: usize) -> Result<(), IndexFault> {
        self.close();
        self.runs = Some(Runs::open(file, cache_bytes)?);
        Ok(())
    }

    fn runs(&self) -> Result<&Runs, IndexFault> {
        self.runs.as_ref().ok_or(IndexFault::Damaged)
    }

    pub(crate) fn put(&mut self, key: &[u8], value: &[u8]) {
        self.staged.replace(Entry::new(key, Some(value)));
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        self.staged.replace(Entry::new(key, None));
    }

    /// Returns the result of `read` for the value of a key.
    pub(crate) fn read<T>(&self, key: &[u8], read: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, IndexFault> {
        let sought = Entry::new(key, None);
        if let Some(entry) = self.staged.get(&sought).or_else(|| self.pending.get(&sought)) {
            return Ok(entry.value().map(read));
        }
        Ok(self.runs()?.find(key)?.and_then(|cursor| cursor.value().map(read)))
    }

    pub(crate) fn contains(&self, key: &[u8]) -> Result<bool, IndexFault> {
        Ok(self.read(key, |_| ())?.is_some())
    }

    /// Returns the entries with keys in `from..to`, ascending.
    pub(crate) fn scan(&self, from: &[u8], to: &[u8]) -> Result<Scan<'_>, IndexFault> {
        self.scan_runs(from, to.to_vec(), None)
    }

    /// Returns the entries with one [`keys::stem`], ascending. Reads only runs that may have some.
    pub(crate) fn scan_stem(&self, stem: &[u8]) -> Result<Scan<'_>, IndexFault> {
        self.scan_runs(stem, keys::after_prefix(stem), Some(stem))
    }

    fn scan_runs(&self, from: &[u8], to: Vec<u8>, stem: Option<&[u8]>) -> Result<Scan<'_>, IndexFault> {
        let runs = self.runs()?.seek(from, stem).map(|cursor| cursor.map(|it| Source::Run(it.into())));
        let layers = [&self.pending, &self.staged].map(|layer| {
            let mut entries = layer.range(Entry::new(from, None)..);
            Ok(Source::Layer(entries.next(), entries))
        });
        Ok(Scan { union: Union::new(runs.chain(layers).collect::<Result<_, _>>()?), to })
    }

    /// Moves the staged entries to `pending`, since their batch is durable.
    pub(crate) fn commit_staged(&mut self) {
        for entry in core::mem::take(&mut self.staged) {
            // Most removed entries are newer than the last checkpoint, so the index file has no
            // entry to hide.
            let replaced = if entry.value().is_none() && self.is_certainly_unstored(entry.key()) {
                self.pending.take(&entry)
            } else {
                self.pending_bytes += entry.weight();
                self.pending.replace(entry)
            };
            self.pending_bytes -= replaced.map_or(0, |old| old.weight());
        }
    }

    fn is_certainly_unstored(&self, key: &[u8]) -> bool {
        self.runs().is_ok_and(|runs| !runs.may_have(key))
    }

    pub(crate) fn drop_staged(&mut self) {
        self.staged.clear();
    }

    pub(crate) fn pending_bytes(&self) -> usize {
        self.pending_bytes
    }

    /// Writes the pending layer to redb durably. After an error the layer stays, and the file must
    /// be opened again.
    pub(crate) fn checkpoint(&mut self) -> Result<(), IndexFault> {
        self.runs = Some(self.runs.take().ok_or(IndexFault::Damaged)?.write(&self.pending)?);
        self.pending.clear();
        self.pending_bytes = 0;
        Ok(())
    }

    /// Frees the filters of the runs. They are read again once there are many look-ups.
    pub(crate) fn forget_filters(&mut self) {
        self.runs.iter_mut().flat_map(|runs| &mut runs.all).for_each(Run::forget_filters);
    }
}

#[cfg(test)]
mod tests;
