//! Publishes the records of this node in the DHT: where it is, which codes can be redeemed here,
//! which recovery keys it has spaces for, and that it is a public hub.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::wire::Extensions;
use cs_dht::{PeerRecord, ProviderRecord};

use crate::base::context::Context;
use crate::network::discovery::{CODE_INTERVAL, Discovery, Found, Purpose, RENEWALS};
use crate::network::hubs::{self, Hubs};
use crate::network::public_hubs::meeting_point;

impl Discovery {
    /// Publishes the record of this node. Returns `false` if no node of the DHT is known yet.
    pub(crate) fn announce(&mut self, cx: &mut Context) -> bool {
        let (seq, expires_unix_ms) = (cx.unix_ms(), self.expiry(cx));
        let addrs: Vec<SocketAddr> = self.addrs.iter().take(cs_dht::wire::MAX_ADDRS).copied().collect();
        if addrs.is_empty() || cx.is_reader {
            return true;
        }
        let record = PeerRecord {
            id: cx.me,
            addrs,
            roles: self.roles,
            seq,
            expires_unix_ms,
            extensions: self.extensions(),
        };
        for point in self.points.clone().into_iter().chain(self.serves.then(meeting_point)) {
            self.provide(cx, point, &self.addrs.clone());
        }
        if !self.renewals.is_empty() {
            // The records of codes have the same addresses and hubs.
            self.renewals.values_mut().for_each(|(at, _)| *at = cx.now);
            self.codes_changed(cx.now);
        }
        self.dht.announce(cx.now, cx.key.sign(record)).is_ok()
    }

    /// Sets further keys under which this node publishes its addresses. Former records expire.
    pub(crate) fn publish_at(&mut self, now: Duration, points: BTreeSet<[u8; 32]>) {
        if !points.is_subset(&self.points) {
            self.announce_soon(now);
        }
        self.points = points;
    }

    /// Returns when a record that is signed now expires. In networks that change quickly, this is
    /// soon, so that outdated addresses disappear quickly.
    fn expiry(&self, cx: &Context) -> u64 {
        cx.unix_ms() + self.dht.record_lifetime().as_millis() as u64
    }

    pub(crate) fn provide(&mut self, cx: &mut Context, key: [u8; 32], addrs: &[SocketAddr]) {
        let record = ProviderRecord {
            key,
            publisher: cx.me,
            seq: cx.unix_ms(),
            expires_unix_ms: self.expiry(cx),
            payload: minicbor::to_vec(&addrs[..addrs.len().min(4)]).expect("writing to a vector cannot fail"),
            extensions: self.extensions(),
        };
        let _ = self.dht.provide(cx.now, cx.key.sign(record));
    }

    /// Returns the extensions of this node's records, which name its hubs.
    fn extensions(&self) -> Extensions {
        let mut extensions = Extensions::default();
        if let Some(hubs) = self.hubs.extension(&self.connected) {
            extensions.set(hubs::EXTENSION, hubs);
        }
        extensions
    }

    /// Publishes the rendezvous keys of offered codes, and searches for the keys of codes that
    /// joins use.
    pub(crate) fn meet(&mut self, cx: &mut Context, offered: &[[u8; 32]], sought: &[[u8; 32]]) {
        // A published code stays in the DHT, so it needs only rare renewals.
        self.renewals.retain(|code, _| offered.contains(code));
        for rendezvous in offered {
            let (at, pause) = self.renewals.entry(*rendezvous).or_insert((cx.now, 5 * CODE_INTERVAL));
            if *at <= cx.now {
                *pause = (*pause * 2).min(self.dht.record_lifetime() / RENEWALS);
                *at = cx.now + *pause;
                self.provide(cx, *rendezvous, &self.addrs.clone());
            }
        }
        for rendezvous in sought {
            if let Ok(lookup) = self.dht.find_providers(cx.now, *rendezvous) {
                self.lookups.insert(lookup, Purpose::Code);
            }
        }
        if sought.is_empty() {
            self.codes_at = self.renewals.values().map(|(at, _)| *at).min();
        }
    }

    /// Returns the offers under these keys that this node holds for others, if a search is due. A
    /// lookup asks only other nodes, and a hub may be the only one that holds records.
    pub(crate) fn offers_held(&self, now: Duration, sought: &[[u8; 32]]) -> Vec<Found> {
        let due = sought.iter().filter(|_| self.codes_at.is_some_and(|at| at <= now));
        due.flat_map(|key| self.dht.providers_held(*key)).filter_map(|record| offer_in(record)).collect()
    }
}

/// Reads the record of a node that offers a code.
pub(super) fn offer_in(record: &ProviderRecord) -> Option<Found> {
    let addrs = minicbor::decode(&record.payload).ok()?;
    let hubs = Hubs::read_extension(record.extensions.find(hubs::EXTENSION));
    Some(Found::Offer { rendezvous: record.key, peer: record.publisher, addrs, hubs })
}
