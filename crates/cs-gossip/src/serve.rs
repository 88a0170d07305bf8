//! Answers requests for broadcasts (GOS-11, GOS-17). If the queue to the peer is full, the request
//! waits here until the transport reports room (GOS-15).

use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::cache::Cache;
use crate::membership::Membership;
use crate::pull::BATCH;
use crate::shared::Core;
use crate::wire::{Broadcast, Lane, MAX_CHUNK, Message, MessageId, Way};

/// Maximum number of requests of one peer that wait. It repeats further ones.
const MAX_WAITING: usize = 512;

/// What a peer requested of a broadcast.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Whole,
    /// Up to [`BATCH`] bytes of its encoding, from this offset on.
    From(u32),
}

#[derive(Debug, Default)]
pub(crate) struct Requests(BTreeMap<NodeId, BTreeMap<MessageId, Part>>);

impl Requests {
    /// Answers a request, or sends Slow and answers later.
    pub(crate) fn handle(
        &mut self,
        core: &mut Core,
        members: &Membership,
        cache: &mut Cache,
        from: NodeId,
        (id, part): (MessageId, Part),
    ) {
        if !answer(core, members, cache, from, (id, part)) {
            core.send(from, Lane::Control, &Message::Slow);
            let waiting = self.0.entry(from).or_default();
            if waiting.len() < MAX_WAITING {
                waiting.insert(id, part);
            }
        }
    }

    /// Answers the waiting requests of a peer while there is room.
    pub(crate) fn resume(&mut self, core: &mut Core, members: &Membership, cache: &mut Cache, peer: NodeId) {
        let Some(waiting) = self.0.get_mut(&peer) else { return };
        while let Some(first) = waiting.first_entry()
            && answer(core, members, cache, peer, (*first.key(), *first.get()))
        {
            first.remove();
        }
    }

    pub(crate) fn forget(&mut self, peer: &NodeId) {
        self.0.remove(peer);
    }
}

/// Sends what was requested, if the cache serves it. Returns `false` if the queue is full.
fn answer(
    core: &mut Core,
    members: &Membership,
    cache: &mut Cache,
    to: NodeId,
    (id, part): (MessageId, Part),
) -> bool {
    let Some(lane) = cache.lane_of(&id) else { return true };
    // Transfers use the bulk lane, so they do not delay pushed payloads.
    let (lane, most) = if matches!(part, Part::Whole) { (lane, usize::MAX) } else { (Lane::Bulk, BATCH) };
    if !core.has_room(&to, lane) {
        return false;
    }
    let Some((broadcast, expires_at)) = cache.serve(&id, core.now, most, members.active_count()) else {
        return true;
    };
    let left_ms = u32::try_from(expires_at.saturating_sub(core.now).as_millis()).unwrap_or(u32::MAX).max(1);
    let lifetime_ms = if broadcast.lifetime_ms == 0 { 0 } else { left_ms };
    let message = Message::Broadcast(Broadcast { way: Way::Pulled, lifetime_ms, ..broadcast.clone() });
    core.counters.pushed += u64::from(matches!(part, Part::Whole | Part::From(0)));
    let Part::From(offset) = part else {
        core.send(to, lane, &message);
        return true;
    };
    let bytes = message.to_bytes();
    let (total, rest) = (bytes.len() as u32, bytes.get(offset as usize..).unwrap_or_default());
    for (number, chunk) in rest.chunks(MAX_CHUNK).take(BATCH / MAX_CHUNK).enumerate() {
        let offset = offset + (number * MAX_CHUNK) as u32;
        let chunk = Message::Chunk { id, total, offset, bytes: chunk.to_vec() };
        // The parts of a batch are useless after a gap, so all are queued.
        core.send_anyway(to, lane, chunk.to_bytes(), core.after(core.config.cache_limit));
    }
    true
}
