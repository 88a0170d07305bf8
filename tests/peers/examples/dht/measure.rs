//! Runs lookups in a virtual network, and measures their cost.

use crate::net::Net;
use cs_dht::wire::Extensions;
use cs_dht::{Effort, Event, Key, MutableValue, Record};
use cs_identity::Signed;
use std::time::Duration;

/// Number of peers that publish the records of the lookups.
const PUBLISHERS: usize = 50;

/// A network, with the peers that are alive and honest, and those that publish records.
pub(crate) struct Stage {
    pub(crate) net: Net,
    /// Number of peers at the beginning.
    pub(crate) count: usize,
    pub(crate) honest: Vec<usize>,
    pub(crate) publishers: Vec<usize>,
    /// The number of the newest record of each publisher.
    seq: u64,
    /// Whether peers only answer requests, unless they run a lookup. That is faster to simulate.
    pub(crate) is_still: bool,
}

/// The cost of the lookups of one kind, and how many succeeded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lookups {
    rpcs: u32,
    hops: u32,
    took: Vec<Duration>,
    found: usize,
    /// Lookups that returned an older record than the newest one.
    stale: usize,
    /// How many of the 20 closest living peers were in the results, over all lookups.
    recalled: usize,
}

/// The results for each kind of lookup.
pub(crate) struct Rows {
    /// Lookups of a value that its publisher can replace. Only the newest one counts as found.
    pub(crate) value: Lookups,
    /// Lookups of the addresses of a peer.
    pub(crate) peer: Lookups,
    /// Lookups of the peers that are closest to a key.
    pub(crate) closest: Lookups,
}

impl Stage {
    pub(crate) fn new(net: Net, count: usize) -> Self {
        // Keys are hashes, so any peers can publish. The first ones are used, since they always
        // stay honest and alive.
        let publishers = (0..PUBLISHERS.min(count / 2)).collect();
        Self { net, count, honest: (0..count).collect(), publishers, seq: 0, is_still: true }
    }

    /// Makes each publisher replace its value and announce its addresses again. Hostile peers keep
    /// the old records.
    pub(crate) fn publish(&mut self) {
        for index in self.publishers.clone().into_iter().filter(|_| self.seq > 0) {
            for record in
                [Record::Mutable(self.value(index)), Record::Peer(self.net.peer_record(index, self.seq))]
            {
                self.net.old.insert(record.key(), record);
            }
        }
        self.seq += 1;
        self.publishers.clone().into_iter().for_each(|index| self.publish_by(index));
        self.net.acting = None;
        self.net.events.clear();
    }

    /// Makes one publisher replace its value again.
    pub(crate) fn renew(&mut self, index: usize) {
        self.seq += 1;
        self.publish_by(index);
    }

    fn publish_by(&mut self, index: usize) {
        self.net.acting = self.is_still.then_some(index);
        self.net.announce(index, self.seq);
        let value = self.value(index);
        self.net.ask(index, |dht, now| dht.put(now, value, None));
        self.net.run(Duration::from_secs(6));
    }

    fn value(&self, index: usize) -> Signed<MutableValue> {
        let value = MutableValue {
            publisher: self.net.id(index),
            salt: Vec::new(),
            seq: self.seq,
            expires_unix_ms: self.net.unix_ms() + 24 * 3_600_000,
            value: vec![7; 100],
            extensions: Extensions::default(),
        };
        Signed::sign(&self.net.peers[index].secret, value)
    }

    /// Runs this many lookups of each kind, each from a random honest peer. Calls `between` before
    /// each.
    pub(crate) fn measure(&mut self, lookups: usize, mut between: impl FnMut(&mut Self)) -> Rows {
        let mut rows =
            Rows { value: Lookups::default(), peer: Lookups::default(), closest: Lookups::default() };
        for round in 0..lookups {
            between(self);
            let of = self.publishers[round % self.publishers.len()];
            let from = self.honest[self.net.draw(self.honest.len() as u64) as usize];
            if from == of {
                continue;
            }
            self.net.acting = self.is_still.then_some(from);
            self.find_value(from, of, &mut rows.value);
            self.find_peer(from, of, &mut rows.peer);
            self.find_closest(from, &mut rows.closest);
            self.net.events.clear();
        }
        self.net.acting = None;
        rows
    }

    pub(crate) fn find_value(&mut self, from: usize, of: usize, row: &mut Lookups) {
        let publisher = self.net.id(of);
        let event = self.net.ask(from, |dht, now| dht.get(now, &publisher, b""));
        let Event::Mutable { value, effort, .. } = event else { panic!("another event") };
        row.add_record(effort, value.map(|value| value.seq), self.seq);
    }

    pub(crate) fn find_peer(&mut self, from: usize, of: usize, row: &mut Lookups) {
        let id = self.net.id(of);
        let event = self.net.ask(from, |dht, now| dht.find_peer(now, id));
        let Event::Peer { record, effort, .. } = event else { panic!("another event") };
        row.add_record(effort, record.map(|record| record.seq), self.seq);
    }

    pub(crate) fn find_closest(&mut self, from: usize, row: &mut Lookups) {
        let target = Key::from_bytes(self.net.seed());
        let event = self.net.ask(from, |dht, now| dht.find_node(now, target));
        let Event::Nodes { closest, effort, .. } = event else { panic!("another event") };
        let net = &self.net;
        let mut best: Vec<usize> = self.honest.iter().copied().filter(|index| *index != from).collect();
        let of_key = |index: &usize| net.key(*index).distance(&target);
        if best.len() > cs_dht::K {
            best.select_nth_unstable_by_key(cs_dht::K, of_key);
            best.truncate(cs_dht::K);
        }
        best.sort_unstable_by_key(of_key);
        let has = |index: &usize| closest.iter().any(|contact| contact.id == net.id(*index));
        row.add(effort);
        row.found += usize::from(has(&best[0]));
        row.recalled += best.iter().filter(|index| has(index)).count();
    }
}

impl Lookups {
    fn add(&mut self, effort: Effort) {
        self.rpcs += effort.rpcs;
        self.hops += u32::from(effort.hops);
        self.took.push(effort.took);
    }

    fn add_record(&mut self, effort: Effort, seq: Option<u64>, newest: u64) {
        self.add(effort);
        self.found += usize::from(seq == Some(newest));
        self.stale += usize::from(seq.is_some_and(|seq| seq != newest));
    }

    /// Returns the mean number of requests of a lookup.
    pub(crate) fn rpcs(&self) -> f64 {
        f64::from(self.rpcs) / self.took.len() as f64
    }

    /// Returns the percentage of lookups that succeeded.
    pub(crate) fn found(&self) -> f64 {
        100.0 * self.found as f64 / self.took.len() as f64
    }

    /// Returns the percentage of lookups that returned an old record.
    pub(crate) fn stale(&self) -> f64 {
        100.0 * self.stale as f64 / self.took.len() as f64
    }

    /// Returns this percentile of the durations, in milliseconds.
    pub(crate) fn ms(&self, percent: usize) -> f64 {
        let mut took = self.took.clone();
        took.sort_unstable();
        took[(took.len() * percent / 100).min(took.len() - 1)].as_secs_f64() * 1e3
    }
}

impl Rows {
    /// The heading for the lines that [`Self::tell`] prints.
    pub(crate) const HEAD: &str = "\
        network                        lookup       RPCs  hops    p50    p95    p99 ms    found   of 20 closest";

    /// Prints all results on standard error.
    pub(crate) fn tell(&self, network: &str) {
        let kinds = [("value", &self.value), ("peer", &self.peer), ("closest", &self.closest)];
        for (kind, row) in kinds {
            let count = row.took.len() as f64;
            let recall = match row.recalled {
                0 => String::new(),
                recalled => format!("{:.1} %", 5.0 * recalled as f64 / count),
            };
            let old = if row.stale == 0 { String::new() } else { format!("{:.2} % old", row.stale()) };
            eprintln!(
                "{network:<30} {kind:<8} {:>8.1} {:>5.1} {:>6.0} {:>6.0} {:>6.0} {:>9.2} %   {recall}{old}",
                row.rpcs(),
                f64::from(row.hops) / count,
                row.ms(50),
                row.ms(95),
                row.ms(99),
                row.found(),
            );
        }
    }
}
