//! Reads several layers and runs as one ordered map.

use super::IndexFault;
use super::layer::Entry;
use super::run::Cursor;
use std::collections::btree_set;

/// A position in a layer or in a run.
pub(super) enum Source<'a> {
    Layer(Option<&'a Entry>, btree_set::Range<'a, Entry>),
    Run(Box<Cursor<'a>>),
}

impl Source<'_> {
    fn key(&self) -> Option<&[u8]> {
        match self {
            Self::Layer(entry, _) => entry.map(Entry::key),
            Self::Run(cursor) => cursor.key(),
        }
    }

    fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Layer(entry, _) => entry.and_then(Entry::value),
            Self::Run(cursor) => cursor.value(),
        }
    }

    fn advance(&mut self) -> Result<(), IndexFault> {
        match self {
            Self::Layer(entry, later) => *entry = later.next(),
            Self::Run(cursor) => cursor.advance()?,
        }
        Ok(())
    }
}

/// A key, and its value unless it was removed.
type Found<'a> = (&'a [u8], Option<&'a [u8]>);

/// The entries of several sources, ascending. For each key, the newest source counts.
#[derive(Default)]
pub(super) struct Union<'a> {
    /// The oldest comes first.
    sources: Vec<Source<'a>>,
    /// The sources that are at the key which was returned last.
    used: Vec<usize>,
}

impl<'a> Union<'a> {
    pub(super) fn new(sources: Vec<Source<'a>>) -> Self {
        Self { sources, used: Vec::new() }
    }

    pub(super) fn next(&mut self) -> Result<Option<Found<'_>>, IndexFault> {
        self.used.drain(..).try_for_each(|at| self.sources[at].advance())?;
        let mut lowest: Option<&[u8]> = None;
        for (at, source) in self.sources.iter().enumerate() {
            let Some(key) = source.key() else { continue };
            let order = lowest.map_or(core::cmp::Ordering::Less, |lowest| key.cmp(lowest));
            if order.is_lt() {
                self.used.clear();
                lowest = Some(key);
            }
            if order.is_le() {
                self.used.push(at);
            }
        }
        Ok(lowest.zip(self.used.last().map(|at| self.sources[*at].value())))
    }
}

/// The entries of a range of the index, ascending.
pub(crate) struct Scan<'a> {
    pub(super) union: Union<'a>,
    pub(super) to: Vec<u8>,
}

impl core::fmt::Debug for Scan<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Scan")
    }
}

impl Scan<'_> {
    /// Returns the result of `map` for the next entry, without a copy. After an error the iteration
    /// ends.
    pub(crate) fn next_with<T>(
        &mut self,
        map: impl FnOnce(&[u8], &[u8]) -> T,
    ) -> Option<Result<T, IndexFault>> {
        let end = loop {
            match self.union.next().map(|found| found.filter(|(key, _)| **key < *self.to)) {
                Ok(Some((key, Some(value)))) => return Some(Ok(map(key, value))),
                Ok(Some((_, None))) => {}
                Ok(None) => break None,
                Err(fault) => break Some(Err(fault)),
            }
        };
        self.union = Union::default();
        end
    }
}
