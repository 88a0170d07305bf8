//! Keeps statements that arrived before the statements that they build on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::statement::Statement;
use crate::id::OpId;
use crate::signed::Signed;

/// Maximum number of waiting statements. This is enough for statements that arrive out of order,
/// and cheap enough for every space.
const MAX_WAITING: usize = 1024;
/// Maximum bytes of waiting statements.
const MAX_WAITING_BYTES: usize = 4 << 20;

/// The waiting statements. Anybody can flood the buffer with statements that build on unknown ones.
/// So when the buffer is full, new statements replace the oldest.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buffer {
    waiting: BTreeMap<OpId, Waiting>,
    /// For each missing statement, the ones that wait for it.
    by_missing: BTreeMap<OpId, BTreeSet<OpId>>,
    /// In order of arrival.
    arrivals: BTreeMap<u64, OpId>,
    arrived: u64,
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Waiting {
    statement: Signed<Statement>,
    missing: OpId,
    arrival: u64,
}

impl Buffer {
    pub(crate) fn contains(&self, id: &OpId) -> bool {
        self.waiting.contains_key(id)
    }

    /// The IDs of missing statements, except those that are waiting here themselves.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = OpId> {
        self.by_missing.keys().filter(|id| !self.waiting.contains_key(id)).copied()
    }

    /// Keeps a statement until `missing` is accepted. If there is no room, the oldest ones are
    /// dropped.
    pub(crate) fn put(&mut self, missing: OpId, statement: Signed<Statement>) {
        let (id, arrival) = (statement.id(), self.arrived);
        self.arrived += 1;
        self.bytes += statement.bytes().len();
        self.arrivals.insert(arrival, id);
        self.by_missing.entry(missing).or_default().insert(id);
        self.waiting.insert(id, Waiting { statement, missing, arrival });
        while self.waiting.len() > MAX_WAITING || self.bytes > MAX_WAITING_BYTES {
            let Some((_, &longest)) = self.arrivals.first_key_value() else { return };
            self.take(&longest);
        }
    }

    /// Removes and returns the statements that waited for `id`.
    pub(crate) fn release(&mut self, id: &OpId) -> Vec<Signed<Statement>> {
        let ready = self.by_missing.remove(id).unwrap_or_default();
        ready.iter().filter_map(|id| self.take(id)).collect()
    }

    /// Drops everything that builds on a refused statement.
    pub(crate) fn forget(&mut self, id: OpId) {
        let mut open = Vec::from([id]);
        while let Some(id) = open.pop() {
            open.extend(self.release(&id).iter().map(Signed::id));
        }
    }

    fn take(&mut self, id: &OpId) -> Option<Signed<Statement>> {
        let Waiting { statement, missing, arrival } = self.waiting.remove(id)?;
        self.arrivals.remove(&arrival);
        self.bytes -= statement.bytes().len();
        if let Some(others) = self.by_missing.get_mut(&missing) {
            others.remove(id);
            if others.is_empty() {
                self.by_missing.remove(&missing);
            }
        }
        Some(statement)
    }
}
