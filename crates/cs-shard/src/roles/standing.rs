//! How a node takes and gives up the role of a hub (SHARD-20, SHARD-24).
//!
//! A leaf becomes a hub when its hub invites it, or at random if it finds no hub at all. It must be
//! *eligible*, which requires both of these:
//!
//! - Its score was at least `threshold` plus `margin` (see `RolesConfig`) for 20 min.
//! - Strangers from three subnets reached it within the last day, which shows that no router blocks
//!   them. The leaf asks its hub for this test, and the hub lets other leaves dial it.
//!
//! A *stranger* is a node to which the leaf sent nothing in the last 10 min. Other nodes prove
//! nothing, because a router lets their answers in. For the same reason, a former hub waits for 10
//! min before it asks. If too few strangers reached the leaf, it asks again within 5 min. That time
//! doubles with each request, up to 80 min.
//!
//! A hub gives up its role, and names other hubs to its leaves:
//!
//! - when its score was below threshold minus margin for 5 min;
//! - when it had fewer than 60 leaves for 20 min while other hubs have room, with a probability of
//!   1/16 at each check;
//! - at once when the device goes to sleep.

use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;
use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;

use super::message::{Attach, RolesFault, RolesMessage};
use super::score::Facts;
use super::{Role, Roles, RolesEvent, YOUNG};
use crate::member::Subnet;

/// Number of subnets from which strangers must have reached this node.
const VOUCHERS: usize = 3;
/// How long such a proof counts. Addresses and routers change.
const VOUCHED_FOR: Duration = Duration::from_secs(24 * 3600);
/// First and longest time between two requests to be dialled. The time doubles, since a node that
/// was not reached is probably behind a router.
const ASK_INTERVAL: Duration = Duration::from_secs(300);
const ASK_INTERVAL_MAX: Duration = Duration::from_secs(80 * 60);
/// A hub with too few leaves becomes a leaf with a chance of 1 in this number at each check. So not
/// all such hubs stop at once.
const MERGE_ODDS: u32 = 16;
/// An eligible leaf that finds no hub becomes a hub with a chance of 1 in this number at each
/// check.
const FOUND_ODDS: u32 = 16;

/// How long a router may let in packets from an address after the last packet to that address. RFC
/// 4787 requires 2 min and recommends 5.
const OPEN_FOR: Duration = Duration::from_secs(600);
/// Maximum number of recently contacted nodes that are remembered. A leaf contacts fewer.
const OPENED_MAX: usize = 128;

#[derive(Debug)]
pub(crate) struct Standing {
    pub(crate) role: Role,
    pub(crate) facts: Facts,
    pub(crate) is_asleep: bool,
    /// Since when the score has been high enough for a hub, and since when too low.
    above_since: Option<Duration>,
    below_since: Option<Duration>,
    /// Since when this hub has had too few leaves.
    idle_since: Option<Duration>,
    /// The subnets of strangers that reached this node, and when.
    vouched: BTreeMap<Subnet, Duration>,
    /// Nodes that this leaf sent to, with the time of the last message. Their packets do not prove
    /// that the leaf is reachable.
    opened: Vec<(NodeId, Duration)>,
    /// When this node gave up the role of a hub. Its router may still let in its former leaves.
    gave_up_at: Option<Duration>,
    nonce: u64,
    ask_at: Duration,
    ask_interval: Duration,
}

impl Standing {
    pub(crate) fn new(role: Role, rng: &mut ChaCha8Rng) -> Self {
        Self {
            role,
            facts: Facts::default(),
            is_asleep: false,
            above_since: None,
            below_since: None,
            idle_since: None,
            vouched: BTreeMap::new(),
            opened: Vec::new(),
            gave_up_at: None,
            nonce: rng.next_u64(),
            ask_at: Duration::ZERO,
            ask_interval: ASK_INTERVAL,
        }
    }

    /// Records that this leaf wrote to a node.
    pub(crate) fn open(&mut self, to: NodeId, now: Duration) {
        if let Some((_, at)) = self.opened.iter_mut().find(|(id, _)| *id == to) {
            *at = now;
            return;
        }
        if self.opened.len() >= OPENED_MAX {
            let oldest = (0..self.opened.len()).min_by_key(|at| self.opened[*at].1);
            oldest.map(|at| self.opened.swap_remove(at));
        }
        self.opened.push((to, now));
    }

    /// After a sleep, forgets how reachable and fit this node was.
    pub(crate) fn wake(&mut self) {
        self.is_asleep = false;
        self.vouched.clear();
        (self.above_since, self.below_since, self.idle_since) = (None, None, None);
        (self.ask_at, self.ask_interval) = (Duration::ZERO, ASK_INTERVAL);
    }
}

impl Roles {
    /// Compares the score and the number of leaves with their limits, and changes the role if they
    /// were exceeded for long enough.
    pub(crate) fn weigh_up(&mut self) {
        let score = self.score();
        let (now, config) = (self.now, &self.config);
        let since = |was: Option<Duration>, is: bool| if is { was.or(Some(now)) } else { None };
        let idle = self.leaves() < config.merge_at;
        let standing = &mut self.standing;
        standing.above_since = since(standing.above_since, score >= config.threshold + config.margin);
        standing.below_since = since(standing.below_since, score < config.threshold - config.margin);
        standing.idle_since = since(standing.idle_since, idle && standing.role == Role::Hub);
        standing.vouched.retain(|_, at| *at + VOUCHED_FOR > now);
        standing.opened.retain(|(_, at)| *at + OPEN_FOR > now);
        if config.is_pinned || standing.is_asleep {
            return;
        }
        let lasted = |since: Option<Duration>, span| since.is_some_and(|since| since + span <= now);
        let is_unfit = lasted(standing.below_since, config.demote_after);
        let is_idle = lasted(standing.idle_since, config.promote_after) && self.has_room_elsewhere();
        let is_lost = self.attached.is_empty() && self.is_eligible() && self.isolated_at > Duration::ZERO;
        match self.standing.role {
            Role::Hub if is_unfit => self.give_up(),
            Role::Hub if is_idle && self.rng.random_ratio(1, MERGE_ODDS) => self.give_up(),
            Role::Leaf if is_lost && self.rng.random_ratio(1, FOUND_ODDS) => self.take_up(),
            _ => {}
        }
    }

    /// Whether the leaves of this hub would find room at others.
    fn has_room_elsewhere(&self) -> bool {
        let room: usize = self
            .hubs
            .iter()
            .filter(|(_, known)| known.rtt.is_some() && known.level > 0)
            .map(|(_, known)| self.config.split_at.saturating_sub(usize::from(known.leaves)))
            .sum();
        room >= 4 * self.leaves().max(1)
    }

    /// Whether the score was high enough for long enough, and strangers from three subnets reached
    /// this node.
    pub(crate) fn is_eligible(&self) -> bool {
        let standing = &self.standing;
        let is_fit = standing.above_since.is_some_and(|since| since + self.config.promote_after <= self.now);
        is_fit && !standing.is_asleep && standing.vouched.len() >= VOUCHERS && standing.role == Role::Leaf
    }

    /// Asks the hub to have this leaf dialled, if its score is high enough and too few strangers
    /// have reached it.
    pub(crate) fn ask_to_be_dialled(&mut self) {
        let standing = &self.standing;
        let is_open = standing.gave_up_at.is_some_and(|at| self.now < at + OPEN_FOR);
        let is_proven = standing.vouched.len() >= VOUCHERS;
        if standing.above_since.is_none() || is_proven || is_open || self.now < standing.ask_at {
            return;
        }
        let Some(hub) = self.home else { return };
        let interval = self.standing.ask_interval;
        self.standing.ask_at = self.now + interval.mul_f64(self.rng.random_range(0.5..1.0));
        self.standing.ask_interval = (interval * 2).min(ASK_INTERVAL_MAX);
        let nonce = self.standing.nonce;
        self.send(hub, &RolesMessage::DialMe { nonce });
    }

    /// Handles a Vouch. It counts only if this node sent nothing to the sender lately. Otherwise a
    /// router may have let it in as an answer.
    pub(crate) fn take_vouch(&mut self, from: NodeId, subnet: Subnet, nonce: u64) -> Result<(), RolesFault> {
        if nonce != self.standing.nonce {
            return Err(RolesFault::Unasked);
        }
        let is_stranger = self.standing.opened.iter().all(|(id, _)| *id != from);
        if is_stranger && self.standing.vouched.len() < 4 * VOUCHERS {
            self.standing.vouched.insert(subnet, self.now);
        }
        Ok(())
    }

    /// A hub invites this leaf. It becomes a hub if it is still eligible.
    pub(crate) fn take_invitation(&mut self, from: NodeId) -> Result<(), RolesFault> {
        if !self.is_attached(&from) {
            return Err(RolesFault::NotMyHub);
        }
        if self.is_eligible() && !self.config.is_pinned {
            self.take_up();
        }
        Ok(())
    }

    fn take_up(&mut self) {
        self.standing.role = Role::Hub;
        self.standing.idle_since = None;
        self.counters.flips += 1;
        let hubs: Vec<NodeId> = self.attached.iter().map(|hub| hub.id).collect();
        self.detach_all();
        self.event(RolesEvent::Role(Role::Hub));
        // The other hubs learn the new level. They name this hub to others as soon as they have
        // reached it.
        hubs.into_iter().for_each(|id| self.probe(id, Attach::None, true));
        self.explore_at = self.now + self.config.probe_limit;
        self.young_until = self.now + YOUNG;
        self.invite_at = self.now + self.config.settle_interval;
        self.tell_place();
    }

    /// Becomes a leaf, and names other hubs to all its leaves.
    pub(crate) fn give_up(&mut self) {
        self.standing.role = Role::Leaf;
        self.standing.gave_up_at = Some(self.now);
        (self.standing.above_since, self.standing.idle_since) = (None, None);
        self.counters.flips += 1;
        for id in self.leaves.keys().copied().collect::<Vec<_>>() {
            let hubs = self.hubs.hints(&id, self.config.split_at, &mut self.rng);
            self.send(id, &RolesMessage::Leaving { hubs });
            self.forget_leaf(&id);
        }
        (self.root, self.is_lead) = (None, false);
        self.detach_all();
        self.event(RolesEvent::Role(Role::Leaf));
        self.tell_place();
        self.seek();
    }
}
