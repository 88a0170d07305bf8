//! Keeps the logs of many people, and finds the person that a key belongs to.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::ledger::{PersonFault, PersonInserted, PersonLog, PersonState};
use super::statement::PersonStatement;
use crate::node_id::NodeId;
use crate::signed::Signed;

/// The known people, and which device belongs to whom.
#[derive(Clone, Debug)]
pub struct People {
    known: BTreeMap<NodeId, Known>,
    /// For each key, the people that have it as a device, or as their current or a former key.
    by_key: BTreeMap<NodeId, BTreeSet<NodeId>>,
    limit: usize,
}

#[derive(Clone, Debug)]
struct Known {
    log: PersonLog,
    state: PersonState,
}

impl People {
    /// Creates an empty collection for at most `limit` people. Each person takes 300 bytes, and
    /// each device 200.
    pub const fn new(limit: usize) -> Self {
        Self { known: BTreeMap::new(), by_key: BTreeMap::new(), limit }
    }

    /// Adds a statement of any person.
    ///
    /// # Errors
    /// [`PersonFault`]; nothing changed.
    pub fn insert(&mut self, statement: Signed<PersonStatement>) -> Result<PersonInserted, PersonFault> {
        let person = statement.person;
        if let Some(known) = self.known.get_mut(&person) {
            let before = known.keys();
            let inserted = known.log.insert(statement)?;
            if inserted == PersonInserted::New {
                known.state = known.log.state();
                let after = known.keys();
                self.unlink(&person, before);
                self.link(person, after);
            }
            return Ok(inserted);
        }
        let log = PersonLog::new(statement)?;
        if self.known.len() >= self.limit {
            return Err(PersonFault::Full);
        }
        let state = log.state();
        let known = Known { log, state };
        self.link(person, known.keys());
        self.known.insert(person, known);
        Ok(PersonInserted::New)
    }

    /// Whether the limit is reached.
    pub(crate) fn is_full(&self) -> bool {
        self.known.len() >= self.limit
    }

    /// Drops a person's log. The person's keys then belong to no person.
    pub fn forget(&mut self, person: &NodeId) {
        if let Some(known) = self.known.remove(person) {
            self.unlink(person, known.keys());
        }
    }

    /// The people known, ascending.
    pub fn people(&self) -> impl Iterator<Item = &PersonState> {
        self.known.values().map(|known| &known.state)
    }

    /// The current key of a person, and the person's devices.
    pub fn get(&self, person: &NodeId) -> Option<&PersonState> {
        self.known.get(person).map(|known| &known.state)
    }

    /// The log of a person, for example to forward it.
    pub fn log(&self, person: &NodeId) -> Option<&PersonLog> {
        self.known.get(person).map(|known| &known.log)
    }

    /// The person that a key belongs to at a time, or the key itself if it belongs to no known
    /// person. `None` if a succession replaced the key, or if two people have it.
    pub fn speaks_for(&self, key: &NodeId, unix_ms: u64) -> Option<NodeId> {
        let people =
            || self.by_key.get(key).into_iter().flatten().filter_map(|person| self.known.get(person));
        let mut having = people().filter(|known| known.state.has(key, unix_ms));
        let was_current = || people().any(|known| known.log.primaries().any(|former| former == *key));
        match (having.next(), having.next()) {
            (Some(known), None) => Some(known.state.person),
            (None, _) if !was_current() => Some(*key),
            _ => None,
        }
    }

    /// The person that this key stands for at a time. A person's first key always stands for that
    /// person. Another key stands for the person that has it, or else for itself.
    pub fn principal(&self, key: &NodeId, unix_ms: u64) -> NodeId {
        if self.known.contains_key(key) {
            return *key;
        }
        self.speaks_for(key, unix_ms).unwrap_or(*key)
    }

    fn link(&mut self, person: NodeId, keys: Vec<NodeId>) {
        for key in keys {
            self.by_key.entry(key).or_default().insert(person);
        }
    }

    fn unlink(&mut self, person: &NodeId, keys: Vec<NodeId>) {
        for key in keys {
            if let Some(people) = self.by_key.get_mut(&key) {
                people.remove(person);
                if people.is_empty() {
                    self.by_key.remove(&key);
                }
            }
        }
    }
}

impl Known {
    /// The person's devices, and the current and former keys.
    fn keys(&self) -> Vec<NodeId> {
        let devices = self.state.certificates().map(|(certificate, _)| certificate.device);
        devices.chain(self.log.primaries()).collect()
    }
}
