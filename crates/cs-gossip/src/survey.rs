//! Sends and handles the survey messages that build the tree (GOS-18).

use core::time::Duration;

use cs_identity::NodeId;

use crate::link::Link;
use crate::membership::Membership;
use crate::shared::Core;
use crate::spanning_tree::Heard;
use crate::timers::Timer;
use crate::wire::{Lane, Message, Word};

/// The mean round trip that is assumed before the first measurement.
const USUAL_RTT: Duration = Duration::from_millis(100);

/// The tree for a broadcast of this node. Begins a new tree if one is due.
pub(crate) fn tree(core: &mut Core, members: &Membership) -> u32 {
    let one_of = core.routes.one_of(core.now).filter(|_| members.active_count() > 0);
    if one_of.is_some_and(|all| core.below(all as usize) == 0) {
        begin(core, members);
    }
    core.routes.tree(core.now)
}

/// Handles a neighbour's survey message.
pub(crate) fn heard(core: &mut Core, members: &Membership, from: NodeId, word: Word) {
    if !members.is_active(&from) {
        return;
    }
    match core.routes.hear(core.now, from, word) {
        Heard::Followed => {
            tell(core, from);
            core.set_after(Timer::Survey, core.routes.hold());
        }
        Heard::Unknown => tell(core, from),
        Heard::Noted if core.routes.restores_at().is_some() => attach(core, members, None),
        Heard::Noted => {}
    }
}

/// Forwards the survey to the other neighbours. Begins a new tree if this node lost its parent and
/// found no other.
pub(crate) fn due(core: &mut Core, members: &Membership) {
    match core.routes.restores_at() {
        Some(at) if at <= core.now => begin(core, members),
        Some(at) => {
            tell_all(core, members);
            core.timers.set(Timer::Survey, at);
        }
        None => tell_all(core, members),
    }
}

/// Handles a new neighbour. The first two nodes of a network begin a tree, which every new node
/// joins.
pub(crate) fn up(core: &mut Core, members: &Membership, peer: NodeId) {
    if core.routes.word_to(&peer).is_some() {
        tell(core, peer);
    } else if core.me < peer {
        begin(core, members);
    }
}

pub(crate) fn down(core: &mut Core, members: &Membership, peer: NodeId) {
    if core.routes.forget(&peer) && !members.left {
        attach(core, members, None);
    }
}

/// Handles Slow: the sender's queue to this node is full (GOS-15). Another neighbour must push the
/// payloads.
pub(crate) fn slow(core: &mut Core, members: &Membership, from: NodeId) {
    if core.routes.parent() == Some(from) {
        attach(core, members, Some(from));
    }
}

/// Chooses another parent. If no neighbour qualifies, this node waits for the next new tree.
pub(crate) fn attach(core: &mut Core, members: &Membership, not: Option<NodeId>) {
    let before = core.routes.parent();
    if core.routes.attach(not, |peer| members.links.get(peer).map(Link::limit)) {
        let after = core.routes.parent();
        if before != after {
            before.into_iter().chain(after).for_each(|peer| tell(core, peer));
        }
    } else if let Some(at) = core.routes.restores_at() {
        let at = at.max(core.after(Duration::ZERO));
        core.timers.set_by(Timer::Survey, at);
    }
}

/// Sends a neighbour this node's place in the tree, and whether the neighbour is its parent.
pub(crate) fn tell(core: &mut Core, peer: NodeId) {
    if let Some(word) = core.routes.word_to(&peer) {
        core.send(peer, Lane::Control, &Message::Survey(word));
    }
}

fn tell_all(core: &mut Core, members: &Membership) {
    let parent = core.routes.parent();
    members.active().filter(|peer| Some(*peer) != parent).for_each(|peer| tell(core, peer));
}

fn begin(core: &mut Core, members: &Membership) {
    let chance = core.random() as u32;
    core.routes.begin(core.now, chance, members.mean_rtt().unwrap_or(USUAL_RTT));
    tell_all(core, members);
}
