//! Stores and gets for a key with too many peers around it (DHT-21).
//!
//! An attacker can create node IDs close to a key until no honest peer is among its K closest. In a
//! network of 100,000 nodes, a hundred such IDs are enough. The attacker can then hide or withhold
//! the records of this key. A node suspects this if the closest peers are three times closer
//! together than usual ([`SizeEstimate`](crate::estimate::SizeEstimate)).
//!
//! Then the node covers a whole region around the key. Given the estimated size of the network, the
//! region is large enough for K honest peers. The region has five parts: its outer half, the next
//! quarter, the next eighth and so on. The node looks up a random key in each part. A store goes to
//! up to K peers of each part. A get asks up to 60 more peers. An attacker that crowds every part
//! still succeeds, but needs node IDs in proportion to the size of the network.
//!
//! Source: Sridhar et al., *Content Censorship in the InterPlanetary File System*, NDSS 2024.

use super::query::{Holder, Query, wide};
use super::{Dht, Goal};
use crate::config::K;
use crate::event::LookupId;
use crate::key::Key;
use crate::lookup::{Lookup, Shape};
use crate::wire::{Node, RecordKind};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use rand::Rng;

/// The number of parts of a region, each half as large as the one before. The remaining 1/32 of the
/// region is closest to the key, and the first lookup has searched it.
const PIECES: u32 = 5;
/// Maximum number of peers that are remembered of one part.
const PIECE_MAX: usize = 6 * K;
/// Maximum number of peers of the region that a get asks.
const ASKED_MAX: usize = 3 * K;

/// A region that is searched part by part.
#[derive(Debug)]
pub(crate) struct Region {
    key: Key,
    start: u32,
    /// The next part has the keys that share exactly this many bits with `key`.
    bits: u32,
    /// The peers that answered, by the number of bits that they share with the key. The last entry
    /// also has all peers that share more bits.
    found: BTreeMap<u32, Vec<Holder>>,
    is_asking: bool,
}

impl Region {
    const fn new(key: Key, start: u32) -> Self {
        Self { key, start, bits: start, found: BTreeMap::new(), is_asking: false }
    }

    /// Whether the search for peers continues.
    pub(crate) const fn is_surveying(&self) -> bool {
        !self.is_asking
    }

    /// The key at the centre of the region.
    pub(crate) const fn key(&self) -> Key {
        self.key
    }

    /// Up to K peers of each part, those closest to the key. A large number of peers in one part
    /// does not displace those of another.
    pub(crate) fn holders(&self) -> Vec<Holder> {
        let mut holders = Vec::new();
        for piece in self.found.values() {
            let mut piece = piece.clone();
            piece.sort_by_key(|(node, _)| Key::of_peer(&node.id).distance(&self.key));
            holders.extend(piece.into_iter().take(K));
        }
        holders
    }

    fn gather(&mut self, holders: Vec<Holder>) {
        for holder in holders {
            let shared = Key::of_peer(&holder.0.id).distance(&self.key).leading_zeros();
            if shared < self.start {
                continue;
            }
            let piece = self.found.entry(shared.min(self.start + PIECES)).or_default();
            if piece.len() < PIECE_MAX && piece.iter().all(|(known, _)| known.id != holder.0.id) {
                piece.push(holder);
            }
        }
    }
}

impl Dht {
    /// Starts to cover the region, if this is needed. Returns whether the lookup continues.
    pub(crate) fn goes_over_region(&mut self, id: LookupId) -> bool {
        let Some(query) = self.queries.get(&id) else { return false };
        match &query.region {
            None if self.is_crowded_out(query) => {
                let region = Region::new(*query.lookup.target(), self.size.bits_of(K));
                self.counters.regions += 1;
                if let Some(query) = self.queries.get_mut(&id) {
                    query.region = Some(region);
                }
                self.survey(id)
            }
            Some(region) if region.is_surveying() => self.survey(id),
            _ => false,
        }
    }

    /// Whether so many peers are close to the key that the lookup could miss honest peers or a
    /// newer record.
    fn is_crowded_out(&self, query: &Query) -> bool {
        let is_critical = match &query.goal {
            Goal::Store(_) => true,
            Goal::Get(get) => get.found.is_empty() || get.kind == RecordKind::Mutable,
            _ => false,
        };
        is_critical && self.size.is_crowded(query.lookup.target(), &query.lookup.closest_known(K))
    }

    /// Searches the next part. After the last one, a get asks all peers that were found, and a
    /// store can begin.
    fn survey(&mut self, id: LookupId) -> bool {
        let mut noise = [0; 32];
        self.rng.fill_bytes(&mut noise);
        let Some(query) = self.queries.get_mut(&id) else { return false };
        let holders = query.holders();
        let Some(region) = &mut query.region else { return false };
        region.gather(holders);
        let lookup = if region.bits < region.start + PIECES {
            let bits = region.bits.min(255) as u8;
            region.bits += 1;
            let target = region.key.at_prefix(bits, noise);
            Lookup::new(target, wide(&self.config, K), &self.seeds(&target))
        } else {
            region.is_asking = true;
            let Goal::Get(get) = &query.goal else { return false };
            let mut nodes: Vec<Node> = region.holders().into_iter().map(|(node, _)| node).collect();
            nodes.retain(|node| !get.lacking.contains(&node.id));
            nodes.truncate(ASKED_MAX);
            let shape = Shape { alpha: 2 * self.config.alpha, beta: ASKED_MAX, paths: 1, is_closed: true };
            Lookup::new(region.key, shape, &nodes)
        };
        if lookup.is_empty() {
            return false;
        }
        if let Some(query) = self.queries.get_mut(&id) {
            query.go_on_with(lookup);
        }
        self.push_on(id);
        true
    }
}
