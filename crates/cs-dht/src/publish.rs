//! The records that this node publishes, and when each is stored again.

use crate::key::Key;
use crate::records::Slot;
use crate::wire::{Record, RecordKind};
use alloc::collections::BTreeMap;
use core::time::Duration;

#[derive(Clone, Debug)]
struct Publication {
    record: Record,
    /// For a compare-and-swap, the sequence number of the record to replace.
    expected: Option<u64>,
    /// When it is stored next.
    due_at: Duration,
    has_warned: bool,
}

/// The records that this node publishes. A compare-and-swap is kept apart until its result is
/// known. Until then, the old record is renewed. A failed swap is never stored again (DHT-10).
#[derive(Clone, Debug, Default)]
pub(crate) struct Publications {
    kept: BTreeMap<Slot, Publication>,
    swaps: BTreeMap<Slot, Publication>,
}

impl Publications {
    pub(crate) fn len(&self) -> usize {
        self.kept.len() + self.swaps.len()
    }

    /// The newest published record with the same key, kind and publisher as `record`.
    pub(crate) fn current(&self, record: &Record) -> Option<&Record> {
        let slot = Slot::of(record);
        let known = self.kept.get(&slot).into_iter().chain(self.swaps.get(&slot));
        known.map(|publication| &publication.record).max_by_key(|record| record.seq())
    }

    /// The sequence number of the published record with the same key, kind and publisher, or 0.
    /// Swaps without a result are ignored.
    pub(crate) fn seq(&self, record: &Record) -> u64 {
        self.kept.get(&Slot::of(record)).map_or(0, |publication| publication.record.seq())
    }

    /// Publishes a record. With `expected`, it replaces the old one only when
    /// [`settle`](Self::settle) is called.
    pub(crate) fn set(&mut self, record: Record, expected: Option<u64>, due_at: Duration) {
        let slot = Slot::of(&record);
        let publication = Publication { record, expected, due_at, has_warned: false };
        if expected.is_some() {
            self.swaps.insert(slot, publication);
        } else {
            self.swaps.remove(&slot);
            self.kept.insert(slot, publication);
        }
    }

    /// Ends a compare-and-swap. If the swap succeeded, its record is renewed from now on. Otherwise
    /// the record is dropped.
    pub(crate) fn settle(&mut self, record: &Record, has_won: bool) {
        let slot = Slot::of(record);
        if self.swaps.get(&slot).is_none_or(|swap| swap.record.bytes() != record.bytes()) {
            return;
        }
        if let Some(swap) = self.swaps.remove(&slot).filter(|_| has_won) {
            self.kept.insert(slot, Publication { expected: None, ..swap });
        }
    }

    /// Stops publishing everything under this key. Returns whether there was anything.
    pub(crate) fn withdraw(&mut self, key: &Key) -> bool {
        let before = self.len();
        self.kept.retain(|slot, _| slot.key() != *key);
        self.swaps.retain(|slot, _| slot.key() != *key);
        self.len() < before
    }

    /// Changes when a record is stored next.
    pub(crate) fn reschedule(&mut self, record: &Record, due_at: Duration) {
        let slot = Slot::of(record);
        let known = self.kept.get_mut(&slot).into_iter().chain(self.swaps.get_mut(&slot));
        for publication in known.filter(|publication| publication.record.seq() == record.seq()) {
            publication.due_at = due_at;
        }
    }

    /// A record that must be stored now, with the sequence number to replace. It is due again after
    /// `interval`, unless [`reschedule`](Self::reschedule) changes this.
    pub(crate) fn take_due(&mut self, now: Duration, interval: Duration) -> Option<(Record, Option<u64>)> {
        let publication = self.all_mut().find(|publication| publication.due_at <= now)?;
        publication.due_at = now + interval;
        Some((publication.record.clone(), publication.expected))
    }

    /// A record that is due by `now + ahead`, and for whose key `is_near` is true. It is due again
    /// after `interval`.
    pub(crate) fn take_due_near(
        &mut self,
        now: Duration,
        ahead: Duration,
        interval: Duration,
        is_near: impl Fn(&Key) -> bool,
    ) -> Option<Record> {
        let mut kept = self.kept.iter_mut();
        let (_, publication) =
            kept.find(|(slot, publication)| publication.due_at <= now + ahead && is_near(&slot.key()))?;
        publication.due_at = now + interval;
        Some(publication.record.clone())
    }

    /// Makes all records due, since the node has just joined.
    pub(crate) fn all_due(&mut self, now: Duration) {
        self.all_mut().for_each(|publication| publication.due_at = publication.due_at.min(now));
    }

    /// Drops expired records. Returns the key and expiry of a record that expires before
    /// `warn_unix_ms`. Each record is returned once, also if the clock has jumped past its expiry.
    pub(crate) fn expire(&mut self, unix_ms: u64, warn_unix_ms: u64) -> Option<(Key, u64)> {
        let is_alive = |_: &Slot, publication: &mut Publication| {
            !publication.has_warned
                || publication.record.expires_unix_ms().is_none_or(|expires| expires > unix_ms)
        };
        self.kept.retain(is_alive);
        self.swaps.retain(is_alive);
        self.all_mut().find_map(|publication| {
            let expires = publication.record.expires_unix_ms().filter(|expires| *expires <= warn_unix_ms)?;
            let is_new = !core::mem::replace(&mut publication.has_warned, true);
            is_new.then(|| (publication.record.key(), expires))
        })
    }

    /// The records of a kind that this node publishes under a key, without swaps that have no
    /// result yet.
    pub(crate) fn find(&self, key: Key, kind: RecordKind) -> impl Iterator<Item = &Record> {
        self.kept.range(Slot::all(key, kind)).map(|(_, publication)| &publication.record)
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Publication> {
        self.kept.values_mut().chain(self.swaps.values_mut())
    }
}
