//! Requests broadcasts that others announced and this node lacks.
//!
//! **When** (GOS-10): a bulk or large payload is requested at once. Any other payload will probably
//! arrive without a request, as a *pushed* copy. The node measures the delay between an
//! announcement and the pushed copy. It waits for 9/8 of the longest recent delay. The wait has
//! three bounds:
//!
//! - at most `hops * mean round trip / 2`, with the hop count of recent broadcasts (4 to 16),
//! - at least the round trip of the slowest neighbour,
//! - and never more than 5 s.
//!
//! The bounded wait is then multiplied by a random factor of 1 to 2. So the nodes behind one broken
//! link do not all request at the same time.
//!
//! **From which peer** (GOS-11): a *holder* is a peer that announced the broadcast. The holder with
//! the fewest hops is asked first, and the round trip breaks ties. If the answer is late, the node
//! asks the next holder. After the last holder, it asks all of them again and waits twice as long,
//! up to an eighth of `cache_limit`. It stops when the last announcement is `cache_limit` old,
//! since the holders have dropped the broadcast by then.
//!
//! **How many**: only 512 broadcasts that one peer announced are awaited at a time. Further
//! announcements of a neighbour are *deferred* until some of those have arrived.
//!
//! **Transfers** (GOS-17) arrive in parts. If the next part is late, another holder is asked for
//! the rest.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use cs_identity::NodeId;

use crate::cache::MAX_CACHED;
use crate::link::Link;
use crate::membership::Membership;
use crate::rtt::Peak;
use crate::shared::Core;
use crate::timers::Timer;
use crate::wire::{Lane, MAX_ENCODED, Message, MessageId};

/// Maximum number of announced broadcasts that are awaited. Peers that are not neighbours can
/// use only the first half.
const MAX_MISSING: usize = 4096;
/// Maximum number of missing broadcasts per peer. A broadcast counts for the peer that announced it
/// first.
const MAX_MISSING_EACH: usize = 512;
/// Maximum number of holders that are remembered for each missing broadcast.
const MAX_HOLDERS: usize = 8;
/// After this many rounds without progress, a transfer gives up its bytes if room is short.
/// Otherwise a peer that sends only first parts could block all transfers for `cache_limit`.
const STALLED: u8 = 3;
/// Bounds of the wait between an announcement and the request.
const LEAST_WAIT: Duration = Duration::from_millis(10);
const MOST_WAIT: Duration = Duration::from_secs(5);
/// Number of requests that are remembered, to find out which were unnecessary.
const MAX_ASKED: usize = 64;
/// Bytes requested at a time.
pub(crate) const BATCH: usize = 64 * 1024;

#[derive(Debug, Default)]
pub(crate) struct Wanted {
    missing: BTreeMap<MessageId, Missing>,
    /// The longest recent delay between an announcement and the pushed copy.
    lateness: Peak,
    /// The number of missing broadcasts that each peer announced first.
    firsts: BTreeMap<NodeId, usize>,
    /// The deferred announcements of each neighbour, oldest first. No queue is empty.
    deferred: BTreeMap<NodeId, VecDeque<Announced>>,
    /// Payloads that arrived on request lately, with the sender and the time of the announcement.
    answered: VecDeque<(MessageId, NodeId, Duration)>,
    /// The number of links that broadcasts crossed lately.
    depth: u8,
    /// Bytes of all transfers in progress.
    partial: usize,
}

/// One announcement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Announced {
    pub(crate) id: MessageId,
    pub(crate) hops: u8,
    /// Whether no copy will be pushed.
    pub(crate) pull: bool,
}

/// A broadcast that this node lacks and others have.
#[derive(Debug)]
struct Missing {
    first: NodeId,
    /// The holders, each with the number of links that the broadcast crossed, and whether it was
    /// asked in this round.
    holders: Vec<(u8, NodeId, bool)>,
    announced_at: Duration,
    last_announced_at: Duration,
    round: u8,
    requested: bool,
    pull: bool,
    transfer: Transfer,
}

/// The part of a broadcast's encoding that has arrived.
#[derive(Debug, Default)]
struct Transfer {
    bytes: Vec<u8>,
    /// The peer that sent all parts so far; `None` if there were several.
    giver: Option<NodeId>,
}

/// The result of a chunk.
#[derive(Debug)]
pub(crate) enum Progress {
    /// More is missing, or the chunk was not needed.
    Partial,
    /// The payload is above this node's limit.
    TooLarge,
    /// The whole encoding, and its sender if a single peer sent all parts.
    Whole(Vec<u8>, Option<NodeId>),
}

/// How a missing broadcast arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Came {
    /// This node was not waiting for it, or requested it with [`Message::Pull`].
    ByItself,
    /// A peer sent it because this node requested it.
    OnRequest,
    /// Pushed after its announcement. Lists the holders that were asked in this round, if any.
    Late(Vec<NodeId>),
}

impl Wanted {
    /// Adds a holder. Returns whether to request the broadcast at once.
    pub(crate) fn announced(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        announced: Announced,
    ) -> bool {
        let Announced { id, hops, pull } = announced;
        if let Some(missing) = self.missing.get_mut(&id) {
            return missing.add_holder(core.now, from, announced);
        }
        let is_neighbour = members.is_active(&from);
        if !self.has_room(&from, if is_neighbour { MAX_MISSING } else { MAX_MISSING / 2 }) {
            match is_neighbour.then(|| self.deferred.entry(from).or_default()) {
                Some(deferred) if deferred.len() < MAX_CACHED => deferred.push_back(announced),
                _ => core.counters.ignored += 1,
            }
            return false;
        }
        *self.firsts.entry(from).or_default() += 1;
        let missing = Missing {
            first: from,
            holders: vec![(hops, from, false)],
            announced_at: core.now,
            last_announced_at: core.now,
            round: 0,
            requested: false,
            pull,
            transfer: Transfer::default(),
        };
        self.missing.insert(id, missing);
        if !pull {
            // Many nodes behind one broken link wait for the same broadcast. The first request
            // repairs the link for all.
            let wait = self.wait(members);
            let wait = wait + wait * core.below(1024) as u32 / 1024;
            core.set_after(Timer::Missing(id), wait);
        }
        pull
    }

    fn has_room(&self, peer: &NodeId, in_all: usize) -> bool {
        self.missing.len() < in_all && self.firsts.get(peer).is_none_or(|count| *count < MAX_MISSING_EACH)
    }

    /// Takes a deferred announcement for which there is room.
    pub(crate) fn next_deferred(&mut self) -> Option<(NodeId, Announced)> {
        let peer = *self.deferred.keys().find(|peer| self.has_room(peer, MAX_MISSING))?;
        let deferred = self.deferred.get_mut(&peer)?;
        let next = deferred.pop_front()?;
        if deferred.is_empty() {
            self.deferred.remove(&peer);
        }
        Some((peer, next))
    }

    pub(crate) fn drop_deferred(&mut self, peer: &NodeId) {
        self.deferred.remove(peer);
    }

    /// How long to wait for a pushed copy after its announcement. The wait follows the measured
    /// delays, but the depth of the tree limits it. Without the limit, a node that waits long would
    /// make the nodes behind it wait even longer.
    fn wait(&self, members: &Membership) -> Duration {
        let depth = u32::from(self.depth.clamp(4, 16));
        let deepest = members.mean_rtt().unwrap_or(MOST_WAIT / 16) / 2 * depth;
        let slowest =
            members.links.values().filter(|link| link.active).filter_map(|link| link.rtt.smoothed()).max();
        let least = slowest.unwrap_or(LEAST_WAIT).clamp(LEAST_WAIT, MOST_WAIT);
        self.lateness.limit().map_or(deepest, |measured| measured.min(deepest)).clamp(least, MOST_WAIT)
    }

    /// Notes the number of links that a broadcast crossed.
    pub(crate) fn crossed(&mut self, hops: u8) {
        self.depth = if hops >= self.depth { hops } else { self.depth - 1 };
    }

    /// Handles a pushed copy of a broadcast that already arrived on request. This shows that the
    /// request came too early. Returns the peer that was asked.
    pub(crate) fn needless(&mut self, now: Duration, id: &MessageId, from: NodeId) -> Option<NodeId> {
        let at = self.answered.iter().position(|(asked, holder, _)| asked == id && *holder != from)?;
        let (_, holder, announced_at) = self.answered.remove(at)?;
        self.lateness.sample(now.saturating_sub(announced_at));
        Some(holder)
    }

    /// Requests a broadcast from the next holder (GOS-11). The holder nearest to the publisher
    /// comes first, which keeps the tree shallow. Returns the holder if the request also asks it to
    /// push future broadcasts.
    pub(crate) fn ask(&mut self, core: &mut Core, members: &Membership, id: MessageId) -> Option<NodeId> {
        let missing = self.missing.get_mut(&id)?;
        let distance = |peer: &NodeId| members.links.get(peer).map(Link::limit);
        missing.holders.retain(|(_, peer, _)| distance(peer).is_some());
        if missing.holders.iter().all(|(_, _, asked)| *asked) {
            missing.round = missing.round.saturating_add(1);
            missing.holders.iter_mut().for_each(|holder| holder.2 = false);
        }
        if missing.round >= STALLED && self.partial > core.config.cache_bytes / 2 {
            self.partial -= core::mem::take(&mut missing.transfer).bytes.len();
        }
        let is_kept = core.now.saturating_sub(missing.last_announced_at) < core.config.cache_limit;
        let open = missing.holders.iter_mut().filter(|(_, _, asked)| !*asked);
        let nearest = open.min_by_key(|(hops, peer, _)| (*hops, distance(peer)));
        let Some((_, holder, asked)) = nearest.filter(|_| is_kept) else {
            core.counters.lost += 1;
            self.forget(core, &id);
            return None;
        };
        *asked = true;
        let holder = *holder;
        missing.requested = true;
        core.counters.grafts += 1;
        let push = !missing.pull && members.is_active(&holder);
        let message = if missing.pull {
            Message::Pull { id, offset: missing.transfer.bytes.len() as u32 }
        } else {
            Message::Graft { push, id }
        };
        core.send(holder, Lane::Control, &message);
        let least = distance(&holder).unwrap_or(MOST_WAIT);
        let wait = (least * (1 << missing.round.min(16))).min(core.config.cache_limit / 8).max(least);
        core.set_after(Timer::Missing(id), wait);
        push.then_some(holder)
    }

    /// Adds the next part of a transfer from any sender (GOS-17).
    pub(crate) fn chunk(
        &mut self,
        core: &mut Core,
        from: NodeId,
        (id, total, offset): (MessageId, u32, u32),
        bytes: &[u8],
    ) -> Progress {
        let Some(missing) = self.missing.get_mut(&id).filter(|missing| missing.pull && missing.requested)
        else {
            return Progress::Partial;
        };
        let limit = core.config.payload_bytes + (MAX_ENCODED - crate::wire::MAX_PAYLOAD);
        let transfer = &mut missing.transfer;
        if total as usize > limit {
            missing.holders.retain(|(_, holder, _)| *holder != from);
            return Progress::TooLarge;
        }
        if offset as usize != transfer.bytes.len() {
            return Progress::Partial;
        }
        if self.partial.saturating_add(bytes.len()) > core.config.cache_bytes {
            core.counters.ignored += 1;
            return Progress::Partial;
        }
        let is_alone = offset == 0 || transfer.giver == Some(from);
        transfer.giver = is_alone.then_some(from);
        transfer.bytes.extend_from_slice(bytes);
        missing.round = 0;
        self.partial += bytes.len();
        let have = transfer.bytes.len();
        if have == total as usize {
            self.partial -= have;
            return Progress::Whole(core::mem::take(&mut transfer.bytes), transfer.giver.take());
        }
        if have % BATCH == 0 {
            core.send(from, Lane::Control, &Message::Pull { id, offset: have as u32 });
        }
        let wait = Duration::from_millis(200).max(core.timers.left(Timer::Missing(id), core.now));
        core.set_after(Timer::Missing(id), wait);
        Progress::Partial
    }

    /// Ends the wait for a broadcast, and measures how late a pushed copy was.
    pub(crate) fn arrived(&mut self, core: &mut Core, id: &MessageId, from: NodeId, is_pulled: bool) -> Came {
        let Some(missing) = self.forget(core, id) else {
            return Came::ByItself;
        };
        if !is_pulled || !missing.requested {
            self.lateness.sample(core.now.saturating_sub(missing.announced_at));
            let asked = missing.holders.iter().filter(|(_, _, asked)| *asked);
            return Came::Late(asked.map(|(_, holder, _)| *holder).collect());
        }
        if missing.pull {
            return Came::ByItself;
        }
        if self.answered.len() >= MAX_ASKED {
            self.answered.pop_front();
        }
        self.answered.push_back((*id, from, missing.announced_at));
        Came::OnRequest
    }

    fn forget(&mut self, core: &mut Core, id: &MessageId) -> Option<Missing> {
        let missing = self.missing.remove(id)?;
        self.partial -= missing.transfer.bytes.len();
        if let Some(count @ 2..) = self.firsts.remove(&missing.first) {
            self.firsts.insert(missing.first, count - 1);
        }
        core.timers.cancel(Timer::Missing(*id));
        Some(missing)
    }
}

impl Missing {
    /// Notes a further announcement. Returns whether to request the broadcast at once: no push is
    /// to be expected, or all earlier holders have failed.
    fn add_holder(&mut self, now: Duration, from: NodeId, announced: Announced) -> bool {
        self.last_announced_at = now;
        let is_new = self.holders.iter().all(|(_, peer, _)| *peer != from);
        if is_new && self.holders.len() < MAX_HOLDERS {
            self.holders.push((announced.hops, from, false));
            if self.round > 0 {
                self.holders.iter_mut().for_each(|(_, peer, asked)| *asked = *peer != from);
                return true;
            }
        }
        let is_due = announced.pull && !self.requested;
        self.pull |= is_due;
        is_due
    }
}
