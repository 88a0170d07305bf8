//! Holds the *spare* copies of urgent payloads for a moment: those off the tree (GOS-22).
//!
//! Where processors are slower than links, a flood delays itself: first copies wait behind
//! duplicates. So the tree goes first. A spare copy is then sent unless the neighbour has sent the
//! payload itself. Unlike an announcement, it needs no request, which a node that leaves cannot serve.

use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::shared::Core;
use crate::timers::Timer;
use crate::wire::{Lane, MessageId};

/// The copies for a neighbour are sent early at this number, or at this many bytes. That bounds
/// memory, and how far they can overfill the neighbour's queue.
const MAX_COPIES: usize = 64;
const MAX_BYTES: usize = 32 * 1024;

#[derive(Debug, Default)]
pub(crate) struct Stagger {
    /// The mean wait. Zero if no copy waits.
    delay: Duration,
    waiting: BTreeMap<NodeId, Vec<Push>>,
}

/// An encoded broadcast for one neighbour, whose queue had room for it.
#[derive(Debug)]
pub(crate) struct Push {
    pub(crate) id: MessageId,
    pub(crate) bytes: Vec<u8>,
    pub(crate) expires_at: Duration,
}

impl Stagger {
    pub(crate) fn set_delay(&mut self, core: &mut Core, delay: Duration) {
        self.delay = delay.min(Duration::from_secs(1));
        self.flush(core);
    }

    pub(crate) fn applies_to(&self, lane: Lane) -> bool {
        lane == Lane::Urgent && !self.delay.is_zero()
    }

    /// Sends a copy, now or soon. It never overtakes an earlier one, also if the tree has changed.
    pub(crate) fn push(&mut self, core: &mut Core, to: NodeId, tree: u32, push: Push) {
        let waiting = self.waiting.entry(to).or_default();
        waiting.push(push);
        let bytes: usize = waiting.iter().map(|push| push.bytes.len()).sum();
        if core.routes.carries(tree, &to, core.now) || waiting.len() >= MAX_COPIES || bytes >= MAX_BYTES {
            send(core, to, core::mem::take(waiting));
        } else if !core.timers.is_set(Timer::Stagger) {
            // The ends of a link wait for different times, so that their copies seldom cross.
            let wait = self.delay * (512 + core.below(1024) as u32) / 1024;
            core.set_after(Timer::Stagger, wait);
        }
    }

    /// Drops the copy for a neighbour that has the payload.
    pub(crate) fn cancel(&mut self, peer: &NodeId, id: MessageId) {
        if let Some(waiting) = self.waiting.get_mut(peer) {
            waiting.retain(|push| push.id != id);
        }
    }

    pub(crate) fn forget(&mut self, peer: &NodeId) {
        self.waiting.remove(peer);
    }

    /// Sends all copies that wait.
    pub(crate) fn flush(&mut self, core: &mut Core) {
        core.timers.cancel(Timer::Stagger);
        for (peer, waiting) in core::mem::take(&mut self.waiting) {
            send(core, peer, waiting);
        }
    }
}

fn send(core: &mut Core, to: NodeId, pushes: Vec<Push>) {
    let now = core.now;
    for push in pushes.into_iter().filter(|push| push.expires_at > now) {
        core.counters.pushed += 1;
        core.send_anyway(to, Lane::Urgent, push.bytes, push.expires_at);
    }
}
