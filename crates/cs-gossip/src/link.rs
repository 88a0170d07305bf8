//! Connected peers, and how a node notices that one no longer answers (GOS-6).
//!
//! A node pings a neighbour that was silent for `probe_interval`. After it pushed a payload to a
//! neighbour, it pings if that neighbour was silent for one second. The time limit for the answer
//! is the mean round trip plus four times its variation. This limit is at least 1.25 mean round
//! trips, and at least 200 ms.
//!
//! If no answer arrives, the node asks two other neighbours to ping the silent one. It also pings
//! all neighbours that were silent for a second, since failures often come together. It drops the
//! silent neighbour after twice the time limit, or later if several neighbours are silent. The
//! neighbour stays if it sends any message, or if one of the two helpers sends Alive.
//!
//! Sources: the indirect probes of SWIM (Das, Gupta, Motivala, DSN 2002), and the local health of
//! Lifeguard (Dadgar, Phillips, Currey 2018).

use core::time::Duration;

use cs_identity::NodeId;

use crate::membership::Membership;
use crate::peer_score::Standing;
use crate::rtt::Delay;
use crate::shared::{Core, Misdeed};
use crate::timers::Timer;
use crate::wire::{Lane, Message};

/// The time limit for an answer before the first round trip is measured. The bounds of later limits
/// follow.
const FIRST_LIMIT: Duration = Duration::from_secs(1);
const LEAST_LIMIT: Duration = Duration::from_millis(200);
const MOST_LIMIT: Duration = Duration::from_secs(5);
/// Number of neighbours that are asked about a silent one.
const HELPERS: usize = 2;
/// A neighbour that was silent for this time is probed when something is pushed to it.
const SUSPICIOUS: Duration = Duration::from_secs(1);
/// Maximum number of peers that wait for the answer of one neighbour.
const MAX_ASKERS: usize = 8;

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) active: bool,
    pub(crate) rtt: Delay,
    /// `Some` while a ping has no answer. `Some(true)` once other neighbours were asked to ping the
    /// peer.
    pub(crate) probe: Option<bool>,
    /// The token and time of the latest probe, until its answer measures the round trip.
    sent: Option<(u32, Duration)>,
    pub(crate) standing: Standing,
    heard_at: Duration,
    /// Peers that sent PingFor about this neighbour, and wait for the result.
    askers: Vec<NodeId>,
    /// The time of the last join or shuffle, whose rate is limited.
    request_at: Option<Duration>,
}

impl Link {
    pub(crate) fn new(now: Duration) -> Self {
        Self {
            active: false,
            rtt: Delay::default(),
            probe: None,
            sent: None,
            standing: Standing::default(),
            heard_at: now,
            askers: Vec::new(),
            request_at: None,
        }
    }

    /// How long an answer may take.
    pub(crate) fn limit(&self) -> Duration {
        self.rtt.limit().unwrap_or(FIRST_LIMIT).clamp(LEAST_LIMIT, MOST_LIMIT)
    }

    /// Whether the peer may send a join or shuffle now. If so, notes the time.
    pub(crate) fn may_ask(&mut self, now: Duration, patience: Duration) -> bool {
        let may = self.request_at.is_none_or(|at| now.saturating_sub(at) >= patience);
        if may {
            self.request_at = Some(now);
        }
        may
    }

    /// Sends a probe, and waits for its answer.
    pub(crate) fn ping(&mut self, core: &mut Core, peer: NodeId) {
        self.send_ping(core, peer, false);
        core.set_after(Timer::Unanswered(peer), self.limit());
    }

    fn send_ping(&mut self, core: &mut Core, peer: NodeId, indirect: bool) {
        let token = core.random() as u32;
        self.probe = Some(indirect);
        self.sent = Some((token, core.now));
        core.send(peer, Lane::Control, &Message::Ping { token });
    }
}

impl Membership {
    /// Notes that a peer is alive, since it sent a message.
    pub(crate) fn heard(&mut self, core: &mut Core, from: NodeId) {
        let Some(link) = self.links.get_mut(&from) else {
            return;
        };
        link.heard_at = core.now;
        if link.active && (link.probe.take().is_some() || !core.timers.is_set(Timer::Probe(from))) {
            core.timers.cancel(Timer::Unanswered(from));
            let wait = core.jitter(core.config.probe_interval);
            core.set_after(Timer::Probe(from), wait);
        }
        for asker in core::mem::take(&mut link.askers) {
            core.send(asker, Lane::Control, &Message::Alive { target: from });
        }
    }

    pub(crate) fn pong(&mut self, core: &Core, from: NodeId, token: u32) {
        let Some(link) = self.links.get_mut(&from) else {
            return;
        };
        if let Some((_, sent_at)) = link.sent.take_if(|(sent, _)| *sent == token) {
            link.rtt.sample(core.now.saturating_sub(sent_at));
        }
    }

    /// Handles Alive: another neighbour reports that the silent `target` answers.
    pub(crate) fn alive(&mut self, core: &mut Core, target: NodeId) {
        if self.links.get(&target).is_some_and(|link| link.probe == Some(true)) {
            self.heard(core, target);
        }
    }

    /// Pings `target` on behalf of `from`. When `target` sends any message, `from` gets Alive.
    pub(crate) fn ping_for(&mut self, core: &mut Core, from: NodeId, target: NodeId) {
        let Some(link) = self.links.get_mut(&target) else { return };
        // This peer has asked before, or too many others have. The target was already pinged for
        // them.
        if link.askers.contains(&from) || link.askers.len() >= MAX_ASKERS {
            return;
        }
        link.askers.push(from);
        let token = core.random() as u32;
        core.send(target, Lane::Control, &Message::Ping { token });
    }

    /// Called after a push to a neighbour. A silent neighbour is probed, so that its failure is
    /// noticed before the next payload.
    pub(crate) fn suspect(&self, core: &mut Core, peer: NodeId) {
        let is_silent = |link: &&Link| link.active && core.now.saturating_sub(link.heard_at) >= SUSPICIOUS;
        if self.links.get(&peer).filter(is_silent).is_some_and(|link| link.probe.is_none()) {
            core.suspects.push(peer);
        }
    }

    pub(crate) fn probe_now(&mut self, core: &mut Core, peer: NodeId) {
        if let Some(link) = self.links.get_mut(&peer).filter(|link| link.active && link.probe.is_none()) {
            link.ping(core, peer);
        }
    }

    /// Adds misbehaviour to a peer's score (GOS-16).
    pub(crate) fn note(&mut self, core: &mut Core, peer: NodeId, misdeed: Misdeed) {
        let broadcasts = core.counters.delivered + core.counters.published;
        if self.links.get_mut(&peer).is_some_and(|link| link.standing.note(core.now, misdeed, broadcasts)) {
            self.shun(core, peer);
        }
    }

    /// Probes a neighbour that was silent for `probe_interval`.
    pub(crate) fn probe_due(&mut self, core: &mut Core, peer: NodeId) {
        let Some(link) = self.links.get_mut(&peer).filter(|link| link.active) else {
            return;
        };
        let due_at = link.heard_at.saturating_add(core.config.probe_interval);
        if due_at > core.now {
            core.timers.set(Timer::Probe(peer), due_at);
        } else {
            link.ping(core, peer);
        }
    }

    /// Handles a probe without an answer. The first time, other neighbours are asked to ping the
    /// peer. The second time, the peer is dropped.
    pub(crate) fn unanswered(&mut self, core: &mut Core, peer: NodeId) {
        let silent = self.links.values().filter(|link| link.probe == Some(true)).count();
        let helpers: Vec<NodeId> = self.active().filter(|other| *other != peer).collect();
        let Some(link) = self.links.get_mut(&peer).filter(|link| link.active) else {
            return;
        };
        if link.probe == Some(true) {
            self.dead(core, peer);
            return;
        }
        // If several are silent at once, the fault may be on this side, so the node waits longer.
        let wait = link.limit() * (2 + silent.min(4) as u32);
        link.send_ping(core, peer, true);
        for helper in core.sample(helpers, HELPERS) {
            core.send(helper, Lane::Control, &Message::PingFor { target: peer });
        }
        core.set_after(Timer::Unanswered(peer), wait);
        // Failures often come together. So other silent neighbours are probed as well, and the
        // search for new neighbours begins at once.
        for (&other, link) in &mut self.links {
            if link.active && link.probe.is_none() && core.now.saturating_sub(link.heard_at) >= SUSPICIOUS {
                link.ping(core, other);
            }
        }
        self.refill(core);
    }
}
