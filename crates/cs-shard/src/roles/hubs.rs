//! The hubs that a node knows (SHARD-22).
//!
//! A node remembers 48 hubs. At most 16 of them are *unverified*: others named them, and the node
//! has not reached them yet. If there are 16, a newly named hub replaces the newest unverified one.
//! Otherwise, if the list is full, it replaces the farthest hub. So invented hubs take at most 16
//! of the 48 places, and never replace a hub in use.
//!
//! A hub names only hubs that it reached itself and that have room. It names up to six, and takes
//! three of them from its 12 nearest hubs. One of these three is the near hub with the fewest
//! leaves.

use core::time::Duration;

use cs_identity::NodeId;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::message::{Hint, MAX_HINTS};
use crate::member::Zone;

/// Hubs that a node remembers. Each takes 100 bytes.
const KNOWN_MAX: usize = 48;
/// Maximum number of remembered hubs that were never reached. So hubs that others only name cannot
/// displace all hubs that were reached.
const UNMEASURED_MAX: usize = KNOWN_MAX / 3;
/// Half of the hubs that are named to others are chosen among this many nearest ones.
const NEAR: usize = 12;

#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) zone: Zone,
    /// The smoothed round trip, computed as in TCP (RFC 6298). None if the hub was never reached.
    pub(crate) rtt: Option<Duration>,
    pub(crate) leaves: u16,
    pub(crate) level: u8,
    /// When the hub was last probed, or first named; and when it last answered.
    pub(crate) asked_at: Duration,
    pub(crate) heard_at: Duration,
    /// The hub refused this node, and is not asked again until then.
    pub(crate) full_until: Duration,
}

/// Sorted by ID in one vector: it is searched far more often than it changes.
#[derive(Debug, Default)]
pub(crate) struct Hubs(Vec<(NodeId, Known)>);

impl Hubs {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    fn place(&self, id: &[u8; 32]) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.as_bytes().cmp(id))
    }

    pub(crate) fn find(&self, id: &NodeId) -> Option<&Known> {
        self.place(id.as_bytes()).ok().map(|at| &self.0[at].1)
    }

    pub(crate) fn find_mut(&mut self, id: &NodeId) -> Option<&mut Known> {
        self.place(id.as_bytes()).ok().map(|at| &mut self.0[at].1)
    }

    /// The hub with this ID.
    pub(crate) fn named(&self, id: &[u8; 32]) -> Option<NodeId> {
        self.place(id).ok().map(|at| self.0[at].0)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Known)> {
        self.0.iter().map(|(id, known)| (id, known))
    }

    pub(crate) fn remove(&mut self, id: &NodeId) {
        if let Ok(at) = self.place(id.as_bytes()) {
            self.0.remove(at);
        }
    }

    pub(crate) fn rtt(&self, id: &NodeId) -> Option<Duration> {
        self.find(id)?.rtt
    }

    /// Remembers a hub that another node named. If there is no room, it replaces another hub, but
    /// never one in `kept`.
    pub(crate) fn hear_of(&mut self, hint: Hint, kept: &[NodeId], now: Duration) {
        if self.find(&hint.id).is_some() {
            return;
        }
        let unmeasured = || self.iter().filter(|(id, known)| known.rtt.is_none() && !kept.contains(id));
        if unmeasured().count() >= UNMEASURED_MAX {
            let latest = unmeasured().max_by_key(|(_, known)| known.asked_at).map(|(id, _)| *id);
            latest.iter().for_each(|id| self.remove(id));
        } else if self.len() >= KNOWN_MAX {
            let others = self.iter().filter(|(id, _)| !kept.contains(id));
            let farthest = others.max_by_key(|(_, known)| known.rtt).map(|(id, _)| *id);
            farthest.iter().for_each(|id| self.remove(id));
        }
        let fresh = Known {
            zone: hint.zone,
            rtt: None,
            leaves: 0,
            level: 1,
            asked_at: now,
            heard_at: Duration::ZERO,
            full_until: Duration::ZERO,
        };
        if let Err(at) = self.place(hint.id.as_bytes()) {
            self.0.insert(at, (hint.id, fresh));
        }
    }

    /// Records an answer that took `rtt`.
    pub(crate) fn measure(&mut self, id: &NodeId, rtt: Duration, now: Duration) {
        if let Some(known) = self.find_mut(id) {
            known.rtt = Some(known.rtt.map_or(rtt, |smooth| smooth * 7 / 8 + rtt / 8));
            known.heard_at = now;
        }
    }

    /// The median round trip to the hubs that answered.
    pub(crate) fn median_rtt(&self) -> Option<Duration> {
        let mut rtts: Vec<Duration> = self.0.iter().filter_map(|(_, known)| known.rtt).collect();
        rtts.sort_unstable();
        rtts.get(rtts.len() / 2).copied()
    }

    /// Whether all known hubs were reached.
    pub(crate) fn are_measured(&self) -> bool {
        self.0.iter().all(|(_, known)| known.rtt.is_some())
    }

    /// One of the 12 nearest hubs, at random.
    pub(crate) fn near(&self, rng: &mut ChaCha8Rng) -> Option<NodeId> {
        let mut near: Vec<(Duration, &NodeId)> =
            self.iter().filter_map(|(id, known)| Some((known.rtt?, id))).collect();
        near.sort_unstable();
        near.truncate(NEAR);
        near.get(rng.random_range(0..near.len().max(1))).map(|(_, id)| **id)
    }

    /// The hub that was probed the longest time ago. Hubs that were never reached come first.
    pub(crate) fn stalest(&self, but: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let others = self.iter().filter(|(id, _)| !but(id));
        others.min_by_key(|(_, known)| (known.rtt.is_some(), known.asked_at)).map(|(id, _)| *id)
    }

    /// Chooses hubs to name to `asker`. All were reached by this node and have fewer than
    /// `room_below` leaves. Half of them are near, and one is the emptiest of the near ones
    /// (SHARD-22).
    pub(crate) fn hints(&self, asker: &NodeId, room_below: usize, rng: &mut ChaCha8Rng) -> Vec<Hint> {
        let fits = |(id, known): &(&NodeId, &Known)| *id != asker && usize::from(known.leaves) < room_below;
        let mut able: Vec<_> =
            self.iter().filter(fits).filter_map(|(id, k)| Some((k.rtt?, id, k.zone, k.leaves))).collect();
        able.sort_unstable();
        let mut hints = Vec::with_capacity(MAX_HINTS);
        while hints.len() < MAX_HINTS && !able.is_empty() {
            let range = if hints.len() < MAX_HINTS / 2 { able.len().min(NEAR) } else { able.len() };
            let drawn = rng.random_range(0..range);
            let emptiest = (0..range).min_by_key(|at| able[*at].3).filter(|_| hints.is_empty());
            let (_, id, zone, _) = able.remove(emptiest.unwrap_or(drawn));
            hints.push(Hint { id: *id, zone });
        }
        hints.sort_unstable_by_key(|hint| hint.id);
        hints
    }
}
