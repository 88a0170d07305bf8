//! Distributes broadcasts, after Plumtree (Leitão, Pereira, Rodrigues, SRDS 2007).
//!
//! A node either *pushes* a payload to a neighbour, or only *announces* its ID. The lane and the
//! size of the payload decide which (GOS-9):
//!
//! - Control and urgent payloads are pushed to every neighbour. [`stagger`](crate::stagger) can
//!   let the tree go first.
//! - Normal payloads are pushed along a tree, and announced to the other neighbours.
//! - Bulk payloads, and all payloads above `push_bytes`, are announced to every neighbour. Nodes
//!   that lack them request them.
//! - A payload that arrived by a catch-up is only announced too, since most neighbours have it.
//!
//! [`spanning_tree`](crate::spanning_tree) has the tree, and [`pull`](crate::pull) requests what is
//! missing.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use cs_identity::NodeId;

use crate::announce::Announcements;
use crate::cache::{Cache, Listed};
use crate::fault::{PeerFault, Refused};
use crate::machine::{Event, Verdict};
use crate::membership::Membership;
use crate::pull::{Announced, Came, Progress, Wanted};
use crate::seen::Seen;
use crate::serve::{Part, Requests};
use crate::shared::{Change, Core, Misdeed};
use crate::stagger::{Push, Stagger};
use crate::survey;
use crate::timers::Timer;
use crate::wire::{Broadcast, Lane, Message, MessageId, Way};

/// Number of recent broadcasts that are announced to a new neighbour.
const RECENT: usize = 32;
/// A Pull for this ID asks for a catch-up (GOS-20). No broadcast has it.
const CATCH_UP: MessageId = MessageId::from_bytes([0; 16]);

#[derive(Debug)]
pub(crate) struct Tree {
    seen: Seen,
    cache: Cache,
    /// Neighbours to which this node sent `Slow`, because the queue to them is full.
    slow: BTreeSet<NodeId>,
    announcements: Announcements,
    requests: Requests,
    pub(crate) stagger: Stagger,
    pub(crate) skips_catch_up: bool,
    /// Neighbours that know this node's payload limit.
    informed: BTreeSet<NodeId>,
    /// The payload limits in bytes of neighbours that sent TooLarge.
    limits: BTreeMap<NodeId, usize>,
    wanted: Wanted,
}

impl Tree {
    pub(crate) fn new(salt: u64) -> Self {
        Self {
            seen: Seen::new(salt),
            cache: Cache::default(),
            slow: BTreeSet::new(),
            announcements: Announcements::default(),
            requests: Requests::default(),
            stagger: Stagger::default(),
            skips_catch_up: false,
            informed: BTreeSet::new(),
            limits: BTreeMap::new(),
            wanted: Wanted::default(),
        }
    }

    pub(crate) fn publish(
        &mut self,
        core: &mut Core,
        members: &Membership,
        lane: Lane,
        payload: Vec<u8>,
        lifetime: Option<Duration>,
        nonce: Option<u64>,
    ) -> Result<MessageId, Refused> {
        if payload.len() > core.config.payload_bytes {
            return Err(Refused::TooLarge);
        }
        if members.left {
            return Err(Refused::Left);
        }
        if members.active_count() > 0 && members.active().all(|peer| self.limit_of(&peer) < payload.len()) {
            return Err(Refused::TooLarge);
        }
        if members.active_count() > 0 && members.active().all(|peer| !core.has_room(&peer, lane)) {
            return Err(Refused::Congested);
        }
        let lifetime_ms =
            lifetime.map_or(0, |span| u32::try_from(span.as_millis()).unwrap_or(u32::MAX).max(1));
        let uses_tree = lane == Lane::Normal || self.stagger.applies_to(lane);
        let is_small = uses_tree && payload.len() <= core.config.push_bytes;
        let tree = if is_small { survey::tree(core, members) } else { 0 };
        let (is_chosen, way) = (nonce.is_some(), Way::Pushed);
        let nonce = nonce.unwrap_or_else(|| core.nonce());
        let broadcast = Broadcast { origin: core.me, nonce, lane, hops: 0, way, tree, lifetime_ms, payload };
        let id = broadcast.id();
        if !self.seen.insert(id) && is_chosen {
            return Ok(id);
        }
        if is_small {
            core.routes.count(core.now);
        }
        core.counters.published += 1;
        self.forward(core, members, id, &broadcast, None);
        self.keep(core, id, broadcast, None, false);
        Ok(id)
    }

    /// Handles a payload. The first time, it is delivered and forwarded. `is_transfer`: it arrived
    /// in chunks.
    pub(crate) fn broadcast(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        mut broadcast: Broadcast,
        is_transfer: bool,
    ) -> Result<(), PeerFault> {
        if broadcast.payload.len() > core.config.payload_bytes {
            return Err(PeerFault::Payload);
        }
        let id = broadcast.id();
        let small = broadcast.payload.len() <= core.config.push_bytes;
        let in_tree = broadcast.lane == Lane::Normal && small && members.is_active(&from);
        if !self.seen.insert(id) {
            core.counters.duplicates += 1;
            self.stagger.cancel(&from, id);
            if broadcast.way != Way::Pulled {
                core.blames.push((from, Misdeed::Duplicate));
            }
            if in_tree {
                self.superfluous(core, from, id, &broadcast);
            }
            return Ok(());
        }
        let came = self.wanted.arrived(core, &id, from, broadcast.way == Way::Pulled);
        if in_tree {
            core.routes.count(core.now);
            if core.routes.came(&from, came == Came::OnRequest) {
                survey::attach(core, members, core.routes.parent());
            }
        } else if self.stagger.applies_to(broadcast.lane) {
            core.routes.count(core.now);
        }
        if let Came::Late(asked) = came {
            asked.into_iter().for_each(|holder| unbridge(core, holder));
        }
        // From here on, this says how the payload is forwarded.
        broadcast.way = if is_transfer { Way::Pulled } else { Way::Pushed };
        broadcast.hops = broadcast.hops.saturating_add(1);
        self.wanted.crossed(broadcast.hops);
        core.counters.delivered += 1;
        core.event(Event::Deliver {
            origin: broadcast.origin,
            id,
            lane: broadcast.lane,
            payload: broadcast.payload.clone(),
            from,
            hops: broadcast.hops,
        });
        let held = core.config.validate;
        if !held {
            self.forward(core, members, id, &broadcast, Some(from));
        }
        self.keep(core, id, broadcast, Some(from), held);
        Ok(())
    }

    /// Handles a second copy of a payload, which the tree should not cause (GOS-12). Either this
    /// node requested the payload too early, or the sender does not know this node's place in the
    /// tree.
    fn superfluous(&mut self, core: &mut Core, from: NodeId, id: MessageId, copy: &Broadcast) {
        if copy.way == Way::Pulled {
            return;
        }
        if let Some(holder) = self.wanted.needless(core.now, &id, from) {
            unbridge(core, holder);
        } else if !core.routes.carries(copy.tree, &from, core.now) {
            core.counters.prunes += 1;
            survey::tell(core, from);
        }
    }

    /// Forwards or drops a payload after the application validated it.
    pub(crate) fn validate(
        &mut self,
        core: &mut Core,
        members: &Membership,
        id: MessageId,
        verdict: Verdict,
    ) -> Result<(), Refused> {
        let (broadcast, from) = self.cache.release(&id).ok_or(Refused::Unknown)?;
        match verdict {
            Verdict::Accept => self.forward(core, members, id, &broadcast, Some(from)),
            Verdict::Reject => {
                core.blames.push((from, Misdeed::Invalid));
                self.cache.remove(&id);
            }
        }
        Ok(())
    }

    /// Forwards a payload by its lane (GOS-9): urgent ones to all neighbours, normal ones along the
    /// tree, large and bulk ones by announcement.
    fn forward(
        &mut self,
        core: &mut Core,
        members: &Membership,
        id: MessageId,
        broadcast: &Broadcast,
        from: Option<NodeId>,
    ) {
        let lane = broadcast.lane;
        let pull = lane == Lane::Bulk || broadcast.payload.len() > core.config.push_bytes;
        let bytes = if pull { Vec::new() } else { Message::Broadcast(broadcast.clone()).to_bytes() };
        let to_all = matches!(lane, Lane::Control | Lane::Urgent);
        let expires_at = lifetime_end(core, broadcast);
        let number = self.cache.number_of(&id);
        for peer in members.active().filter(|peer| Some(*peer) != from) {
            let limit = self.limit_of(&peer);
            if broadcast.payload.len() > limit {
                if broadcast.origin == core.me {
                    core.event(Event::TooLarge { peer, id, limit });
                }
            } else if pull && core.has_room(&peer, lane) {
                core.counters.announced += 1;
                core.send(peer, lane, &Message::Announce { pull: true, ids: vec![(id, broadcast.hops)] });
            } else if pull || broadcast.way == Way::Pulled {
                self.announcements.owe(core, members, peer, number..number + 1);
            } else if (to_all || core.routes.carries(broadcast.tree, &peer, core.now))
                && self.may_push(core, members, peer, lane)
            {
                let bytes = bytes.clone();
                if self.stagger.applies_to(lane) {
                    self.stagger.push(core, peer, broadcast.tree, Push { id, bytes, expires_at });
                } else {
                    core.counters.pushed += 1;
                    core.send_until(peer, lane, bytes, expires_at);
                }
                members.suspect(core, peer);
            } else {
                let listed = Listed { number, id, hops: broadcast.hops, bytes: broadcast.payload.len() };
                self.announcements.add(core, members, peer, listed);
            }
        }
    }

    /// Whether the queue to a peer has room for a payload. If not, this node sends the peer `Slow`
    /// once, and then announcements instead of payloads (GOS-15).
    fn may_push(&mut self, core: &mut Core, members: &Membership, peer: NodeId, lane: Lane) -> bool {
        let room = core.has_room(&peer, lane);
        if room {
            self.slow.remove(&peer);
        } else if self.slow.insert(peer) && members.is_active(&peer) {
            core.counters.demoted += 1;
            core.send(peer, Lane::Control, &Message::Slow);
        }
        room
    }

    pub(crate) fn flush(&mut self, core: &mut Core, members: &Membership) {
        let limit_of = |peer: &NodeId| self.limits.get(peer).copied().unwrap_or(usize::MAX);
        self.announcements.flush(core, members, &self.cache, limit_of);
    }

    /// Handles announcements of broadcasts (GOS-10). The node requests a missing broadcast at once,
    /// or first waits for a push.
    pub(crate) fn announced(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        pull: bool,
        ids: &[(MessageId, u8)],
    ) {
        for &(id, hops) in ids {
            self.want(core, members, from, Announced { id, hops, pull });
        }
    }

    /// Handles the announcements that had to wait, as far as there is room for them now.
    pub(crate) fn admit_deferred(&mut self, core: &mut Core, members: &Membership) {
        while let Some((from, announced)) = self.wanted.next_deferred() {
            self.want(core, members, from, announced);
        }
    }

    fn want(&mut self, core: &mut Core, members: &Membership, from: NodeId, announced: Announced) {
        if !self.seen.contains(&announced.id) && self.wanted.announced(core, members, from, announced) {
            self.missing_due(core, members, announced.id);
        }
    }

    pub(crate) fn missing_due(&mut self, core: &mut Core, members: &Membership, id: MessageId) {
        if let Some(holder) = self.wanted.ask(core, members, id) {
            core.routes.bridge(core.now, holder);
        }
    }

    pub(crate) fn peer_down(&mut self, peer: NodeId) {
        self.requests.forget(&peer);
    }

    /// Handles a request for a broadcast, or for a catch-up.
    pub(crate) fn request(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        id: MessageId,
        part: Part,
    ) {
        if id != CATCH_UP {
            self.requests.handle(core, members, &mut self.cache, from, (id, part));
        } else if members.is_active(&from) {
            self.announcements.owe(core, members, from, self.cache.numbers());
        } else {
            // The peer takes this node for its neighbour, because two messages crossed.
            members.dismiss(core, from);
        }
    }

    /// Answers the requests that waited for room in the queue to a peer.
    pub(crate) fn resume(&mut self, core: &mut Core, members: &Membership, peer: NodeId) {
        self.requests.resume(core, members, &mut self.cache, peer);
    }

    /// Handles a part of a transfer (GOS-17). The complete payload must match its ID. If it does
    /// not, and a single peer sent all parts, that peer is blamed.
    pub(crate) fn chunk(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        part: (MessageId, u32, u32),
        bytes: &[u8],
    ) {
        let id = part.0;
        let (whole, giver) = match self.wanted.chunk(core, from, part, bytes) {
            Progress::Whole(whole, giver) => (whole, giver),
            Progress::TooLarge if members.is_active(&from) && self.informed.insert(from) => {
                let limit = core.config.payload_bytes as u32;
                return core.send(from, Lane::Control, &Message::TooLarge { id, limit });
            }
            Progress::TooLarge | Progress::Partial => return,
        };
        match Message::from_bytes(&whole) {
            Ok(Message::Broadcast(broadcast)) if broadcast.id() == id => {
                // This fails only for a payload a few bytes above the limit. Longer transfers were
                // refused at their first part.
                let broadcast = Broadcast { way: Way::Pulled, ..broadcast };
                let _ = self.broadcast(core, members, from, broadcast, true);
            }
            _ => core.blames.extend(giver.map(|giver| (giver, Misdeed::Invalid))),
        }
    }

    /// Remembers a neighbour's payload limit, and announces no larger payload to that neighbour
    /// from now on (GOS-19).
    pub(crate) fn too_large(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        id: MessageId,
        limit: u32,
    ) {
        let limit = limit as usize;
        if members.is_active(&from) && self.limits.insert(from, limit).is_none() && self.cache.is_own(&id) {
            core.event(Event::TooLarge { peer: from, id, limit });
        }
    }

    fn limit_of(&self, peer: &NodeId) -> usize {
        self.limits.get(peer).copied().unwrap_or(usize::MAX)
    }

    pub(crate) fn graft(
        &mut self,
        core: &mut Core,
        members: &Membership,
        from: NodeId,
        push: bool,
        id: MessageId,
    ) {
        if push && members.is_active(&from) {
            core.routes.bridge(core.now, from);
        }
        self.requests.handle(core, members, &mut self.cache, from, (id, Part::Whole));
    }

    /// Announces recent broadcasts to a new neighbour (GOS-13), and asks it for a catch-up
    /// (GOS-20). Each side may have missed some.
    pub(crate) fn change(&mut self, core: &mut Core, members: &Membership, change: Change) {
        match change {
            Change::Up(peer) => {
                survey::up(core, members, peer);
                let recent = self.cache.list(self.cache.numbers(), core.now).rev().take(RECENT);
                let ids: Vec<_> = recent.map(|listed| (listed.id, listed.hops)).collect();
                if !ids.is_empty() {
                    core.counters.announced += ids.len() as u64;
                    core.send(peer, Lane::Normal, &Message::Announce { pull: false, ids });
                }
                self.catch_up(core, peer);
            }
            Change::Again(peer) => self.catch_up(core, peer),
            Change::Down(peer) => {
                survey::down(core, members, peer);
                self.announcements.forget(&peer);
                self.stagger.forget(&peer);
                self.wanted.drop_deferred(&peer);
                self.slow.remove(&peer);
                self.informed.remove(&peer);
                self.limits.remove(&peer);
            }
        }
    }

    fn catch_up(&self, core: &mut Core, peer: NodeId) {
        if !self.skips_catch_up {
            core.send(peer, Lane::Control, &Message::Pull { id: CATCH_UP, offset: 0 });
        }
    }

    pub(crate) fn expire(&mut self, core: &mut Core) {
        let Some(before) = core.now.checked_sub(core.config.cache_limit) else {
            return self.set_expire(core, Some(Duration::ZERO));
        };
        let oldest = self.cache.expire(before);
        self.set_expire(core, oldest);
    }

    fn keep(
        &mut self,
        core: &mut Core,
        id: MessageId,
        broadcast: Broadcast,
        from: Option<NodeId>,
        held: bool,
    ) {
        let expires_at = lifetime_end(core, &broadcast);
        self.cache.insert((core.now, expires_at), core.config.cache_bytes, id, broadcast, from, held);
        if !core.timers.is_set(Timer::Expire) {
            self.set_expire(core, Some(core.now));
        }
    }

    fn set_expire(&self, core: &mut Core, oldest: Option<Duration>) {
        if let Some(oldest) = oldest {
            let at = oldest.saturating_add(core.config.cache_limit);
            core.timers.set(Timer::Expire, at.max(core.after(Duration::ZERO)));
        }
    }
}

/// Ends the extra pushes on this link (GOS-11), since the tree works again.
fn unbridge(core: &mut Core, holder: NodeId) {
    if core.routes.unbridge(&holder) {
        core.counters.prunes += 1;
        core.send(holder, Lane::Control, &Message::Prune);
    }
}

/// The end of a broadcast's lifetime, which begins at the arrival and lasts at most `cache_limit`.
fn lifetime_end(core: &Core, broadcast: &Broadcast) -> Duration {
    let limit = core.config.cache_limit;
    let span = match broadcast.lifetime_ms {
        0 => limit,
        ms => limit.min(Duration::from_millis(ms.into())),
    };
    core.now.saturating_add(span)
}
