//! Sends records to the peers that a lookup found, in three cases:
//!
//! - A store sends its record to the K closest peers. It then *sweeps*: it also sends other records
//!   that are due soon and belong at the same peers, which saves their lookups.
//! - A get of an immutable value leaves a copy at the closest peer that did not have it. That peer
//!   holds the copy for up to an hour (DHT-22).
//! - A node that leaves informs its neighbours, and hands over the records that it held (DHT-23).

use super::query::Holder;
use super::{Dht, Goal, Purpose};
use crate::config::{K, Mode};
use crate::event::{Event, LookupId};
use crate::key::Key;
use crate::lookup::Lookup;
use crate::wire::{Ask, Record};
use alloc::vec::Vec;

/// Maximum number of records that are stored with one lookup. Each record costs every holder a
/// request, and a holder answers 64 requests a second.
const SWEEP_MAX: usize = 16;
/// A record is stored early, together with another record, if at most `1 / AHEAD` of its interval
/// is left. This saves lookups, and causes few extra stores.
const AHEAD: u32 = 4;
/// How long a copy is held by the first peer beyond the K closest. For peers farther away, each
/// known peer in between halves the time (DHT-22).
const COPY_SECONDS: u32 = 3_600;
/// If more peers than this are in between, no copy is made.
const COPY_RANK_MAX: usize = 5;
/// The number of peers that get each record of a leaving node. The node was only one of K holders,
/// so one replacement and one spare are enough.
const LEAVING_COPIES: usize = 2;

impl Dht {
    /// Stores a record at the peers that a lookup found, with other records that are due at those
    /// peers (DHT-15).
    pub(crate) fn store_found(&mut self, id: LookupId) {
        let Some(query) = self.queries.get(&id) else { return };
        let around = *query.lookup.target();
        let chosen = query.region.as_ref().map(|region| region.holders());
        let is_surveyed = chosen.is_some();
        let holders = query.holders();
        let shape = query.lookup.shape();
        let chosen = chosen.unwrap_or_else(|| holders.iter().take(K).copied().collect());
        self.store_at(id, &chosen);
        if !is_surveyed {
            self.sweep(&around, &holders, shape.beta * shape.paths);
        }
    }

    fn store_at(&mut self, id: LookupId, holders: &[Holder]) {
        let Some(query) = self.queries.get_mut(&id) else { return };
        let Goal::Store(store) = &mut query.goal else { return };
        store.waiting = Some(holders.len());
        let ask = |(node, token): &Holder| {
            let (expected, record) = (store.expected_at(&node.id), store.record.clone());
            (*node, Ask::Store { token: *token, expected, record })
        };
        let asks: Vec<_> = holders.iter().map(ask).collect();
        if asks.is_empty() {
            self.finish(id);
        }
        for (node, ask) in asks {
            let request = self.question(ask);
            self.ask(node, &request, Purpose::Store(id));
        }
    }

    /// Stores records that are due soon at the same peers. This saves the lookups of those records.
    fn sweep(&mut self, around: &Key, holders: &[Holder], complete: usize) {
        let Some(shared) = self.covered(around, holders, complete) else { return };
        let is_near = |key: &Key| around.distance(key).leading_zeros() >= shared;
        let interval = self.republish_interval();
        let replicate_interval = self.replicate_interval();
        for _ in 0..SWEEP_MAX {
            let own = self.publications.take_due_near(self.now, interval / AHEAD, interval, is_near);
            let goal = match own {
                Some(record) => Goal::store(record, None),
                None => match self.records.take_due(self.now, replicate_interval, is_near) {
                    Some(record) => Goal::hand_on(record),
                    None => return,
                },
            };
            let Goal::Store(store) = &goal else { return };
            let key = store.record.key();
            let closest = closest_to(&key, holders, K);
            let lookup = Lookup::new(key, goal.shape(&self.config), &[]);
            let id = self.begin(goal, lookup);
            self.counters.swept += 1;
            self.store_at(id, &closest);
        }
    }

    /// The number of leading bits that a key must share with `around` to be stored at these peers.
    ///
    /// The lookup found the `complete` closest peers to `around`. Suppose that the farthest of them
    /// shares n leading bits with `around`. Then the lookup found every peer that shares more than
    /// n bits. These peers are also the closest ones to every other key with that prefix.
    ///
    /// K / 2 such peers are enough. When they renew the record, it reaches the other holders.
    fn covered(&self, around: &Key, holders: &[Holder], complete: usize) -> Option<u32> {
        let distance = |(node, _): &Holder| around.distance(&Key::of_peer(&node.id));
        if let Some(farthest) = holders.get(complete.saturating_sub(1)) {
            let shared = distance(farthest).leading_zeros() + 1;
            let inside = holders.iter().filter(|holder| distance(holder).leading_zeros() >= shared).count();
            return (inside >= K / 2).then_some(shared);
        }
        // A lookup that found fewer peers than requested found the whole network, unless this node
        // knows more peers.
        (holders.len() * 4 >= self.table.len() * 3).then_some(0)
    }

    /// Stores a copy of an immutable value after a get, at the closest peer that did not have it
    /// (DHT-22). Peers closer to the key hold copies for longer. So lookups find popular values
    /// early, and copies of other values soon expire. Records that can be replaced are not copied,
    /// since the copies could be outdated.
    pub(crate) fn leave_on_path(&mut self, id: LookupId) {
        let Some(query) = self.queries.get(&id) else { return };
        let Goal::Get(get) = &query.goal else { return };
        let Some(record) = get.found.values().next().cloned() else { return };
        let Some((node, rank)) = query.lookup.closest_of(|id| get.lacking.contains(id)) else { return };
        let between = rank.saturating_sub(K);
        let token = query.tokens.get(&node.id).copied().filter(|_| between <= COPY_RANK_MAX);
        let Some(token) = token else { return };
        let ask = Ask::Store { token, expected: None, record };
        let request = self.question(ask).held_for(COPY_SECONDS >> between);
        self.ask(node, &request, Purpose::HandOver);
    }

    /// Informs the peers closest to this node that it leaves, and looks for those that take its
    /// place. From now on the node answers no requests, so that others do not add it again.
    pub(crate) fn say_goodbye(&mut self) {
        self.config.mode = Mode::Client;
        self.is_leaving = true;
        let request = self.question(Ask::Leave);
        let here = *self.table.here();
        for node in self.seeds(&here) {
            self.ask(node, &request, Purpose::Probe);
        }
        if self.records.len() == 0 || self.start(Goal::HandOver, here).is_err() {
            self.end_leaving();
        }
    }

    /// Sends each record held here to the peers that will be among its K closest when this node is
    /// gone (DHT-23).
    pub(crate) fn hand_over(&mut self, id: LookupId) {
        let Some(query) = self.queries.get(&id) else { return };
        let holders = query.holders();
        let held: Vec<Record> = self.records.all().cloned().collect();
        for record in held {
            let closest = closest_to(&record.key(), &holders, K);
            for (node, token) in closest.into_iter().rev().take(LEAVING_COPIES) {
                let request = self.question(Ask::Store { token, expected: None, record: record.clone() });
                self.ask(node, &request, Purpose::HandOver);
            }
        }
    }

    /// Reports the end of leaving, if nothing is in flight.
    pub(crate) fn end_leaving(&mut self) {
        let is_handing_over = self.rpcs.values().any(|rpc| rpc.purpose == Purpose::HandOver)
            || self.queries.values().any(|query| matches!(query.goal, Goal::HandOver));
        if self.is_leaving && !is_handing_over {
            self.is_leaving = false;
            self.emit(Event::Left);
        }
    }
}

fn closest_to(key: &Key, holders: &[Holder], count: usize) -> Vec<Holder> {
    let mut closest = holders.to_vec();
    closest.sort_by_key(|(node, _)| Key::of_peer(&node.id).distance(key));
    closest.truncate(count);
    closest
}
