//! Collects the announcements for each neighbour, and drops none of them (GOS-10, GOS-20).
//!
//! An announcement usually waits a few milliseconds for others. If the queue to the neighbour is
//! full then, the node *owes* it: it notes only a range of numbers in the cache, and announces that
//! range when there is room. A catch-up is the range of the whole cache.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::cache::{Cache, Listed};
use crate::membership::Membership;
use crate::shared::Core;
use crate::timers::Timer;
use crate::wire::{Lane, MAX_ANNOUNCED, Message};

/// Maximum number of announcements that are sent to one peer at a time. This also limits the
/// traffic that an attacker can cause by asking for catch-ups.
const MAX_BATCH: usize = 512;
/// A broadcast that crossed this many links is not owed. Each new node keeps a broadcast for the
/// whole `cache_limit`, so a series of new nodes would otherwise pass it on for ever.
const MAX_HOPS: u8 = 64;
/// Bounds of the time in which announcements are collected.
const LEAST_FLUSH: Duration = Duration::from_millis(5);
const MOST_FLUSH: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(crate) struct Announcements {
    pending: BTreeMap<NodeId, Vec<Listed>>,
    owed: BTreeMap<NodeId, Range<u64>>,
}

impl Announcements {
    /// Announces a broadcast soon, for which the peer should first await a push.
    pub(crate) fn add(&mut self, core: &mut Core, members: &Membership, peer: NodeId, listed: Listed) {
        let pending = self.pending.entry(peer).or_default();
        pending.push(listed);
        if pending.len() >= MAX_BATCH {
            let pending = core::mem::take(pending);
            self.send_pending(core, members, peer, &pending);
        }
        set_timer(core, members);
    }

    /// Announces these broadcasts of the cache as soon as there is room. The peer must request
    /// them.
    pub(crate) fn owe(&mut self, core: &mut Core, members: &Membership, peer: NodeId, numbers: Range<u64>) {
        let owed = self.owed.entry(peer).or_insert(numbers.clone());
        *owed = owed.start.min(numbers.start)..owed.end.max(numbers.end);
        set_timer(core, members);
    }

    pub(crate) fn forget(&mut self, peer: &NodeId) {
        self.pending.remove(peer);
        self.owed.remove(peer);
    }

    /// Sends what is due. `limit_of` returns the payload limit of a peer.
    pub(crate) fn flush(
        &mut self,
        core: &mut Core,
        members: &Membership,
        cache: &Cache,
        limit_of: impl Fn(&NodeId) -> usize,
    ) {
        for (peer, pending) in core::mem::take(&mut self.pending) {
            self.send_pending(core, members, peer, &pending);
        }
        self.owed.retain(|peer, owed| {
            if !core.has_room(peer, Lane::Bulk) {
                return true;
            }
            let limit = limit_of(peer);
            let due = cache.list(owed.clone(), core.now).filter(|it| it.hops < MAX_HOPS && it.bytes <= limit);
            let due: Vec<Listed> = due.take(MAX_BATCH).collect();
            let unsent = send(core, *peer, Lane::Bulk, &due);
            let next = due.get(MAX_BATCH - 1).map(|last| last.number + 1);
            owed.start = unsent.first().map(|first| first.number).or(next).unwrap_or(owed.end);
            !owed.is_empty()
        });
        if !self.owed.is_empty() {
            set_timer(core, members);
        }
    }

    fn send_pending(&mut self, core: &mut Core, members: &Membership, peer: NodeId, pending: &[Listed]) {
        for unsent in send(core, peer, Lane::Normal, pending) {
            self.owe(core, members, peer, unsent.number..unsent.number + 1);
        }
    }
}

/// Announces as many as the queue has room for, and returns the others. On the bulk lane, the peer
/// is told to request them.
fn send<'a>(core: &mut Core, peer: NodeId, lane: Lane, mut all: &'a [Listed]) -> &'a [Listed] {
    while !all.is_empty() && core.has_room(&peer, lane) {
        let (some, rest) = all.split_at(all.len().min(MAX_ANNOUNCED));
        let ids = some.iter().map(|listed| (listed.id, listed.hops)).collect();
        core.counters.announced += some.len() as u64;
        core.send(peer, lane, &Message::Announce { pull: lane == Lane::Bulk, ids });
        all = rest;
    }
    all
}

fn set_timer(core: &mut Core, members: &Membership) {
    if !core.timers.is_set(Timer::Flush) {
        let nearest = members.links.values().filter(|link| link.active);
        let nearest = nearest.filter_map(|link| link.rtt.smoothed()).min().unwrap_or(MOST_FLUSH);
        core.set_after(Timer::Flush, (nearest / 2).clamp(LEAST_FLUSH, MOST_FLUSH));
    }
}
