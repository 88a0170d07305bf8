//! Dials the peers that are wanted and not connected, and searches the DHT for them meanwhile.
//!
//! `redialling` decides when, and a new address ends the wait. The DHT is searched at the same time, since a
//! known address may be out of date. It is searched less often for a peer that stays away: that peer dials
//! when it is back.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::NodeId;

use crate::base::context::Context;
use crate::network::discovery::{Discovery, Purpose};
use crate::network::redialling::Attempts;

/// The first and the longest wait between two searches in the DHT for a peer that is being dialled.
const LOOK_WAIT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// After a peer was sought for this time, the DHT is searched less often, down to once in this time.
const LONG_ABSENCE: Duration = Duration::from_secs(15 * 60);

/// The addresses of one peer, and the attempts to reach it.
#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) addrs: Vec<SocketAddr>,
    /// The hubs that its record names.
    pub(super) hubs: Vec<Contact>,
    pub(super) dialling: bool,
    /// The address of its last session.
    pub(super) last_addr: Option<SocketAddr>,
    /// Whether a knock has had no answer yet.
    pub(super) is_knocked: bool,
    pub(super) attempts: Attempts,
    pub(super) lookup: bool,
    /// When the DHT is searched again while the peer is being dialled. The search is repeated
    /// because the last answer may be from before the peer moved.
    pub(super) look_at: Duration,
    pub(super) look_wait: Duration,
    /// The time of the first search without a connection, and the earliest time to repeat it.
    pub(super) absence: Option<(Duration, Duration)>,
    /// The time since which the peer has not answered, and the addresses at which it was dialled.
    pub(super) lost: Option<(Duration, Vec<SocketAddr>)>,
}

impl Discovery {
    /// Dials all peers again, after a sign that this node was the one that was away.
    pub(super) fn redial_all(&mut self) {
        self.is_back = true;
        self.known.values_mut().for_each(|known| known.absence = None);
        let absent = self.known.values_mut().filter(|known| known.attempts.is_absent());
        absent.for_each(|known| known.attempts = Attempts::default());
    }

    /// Handles a failed dial. The DHT may have a newer address.
    pub(crate) fn dial_failed(&mut self, cx: &mut Context, peer: NodeId) {
        let known = self.known.entry(peer).or_default();
        known.dialling = false;
        known.attempts.failed(cx.now);
        if !known.addrs.is_empty() {
            known.lost.get_or_insert_with(|| (cx.now, known.addrs.clone()));
        }
        self.look_again(cx, peer);
    }

    /// Lets the next dial of a peer wait.
    pub(crate) fn postpone(&mut self, peer: NodeId, now: Duration, pause: Duration) {
        self.known.entry(peer).or_default().attempts = Attempts::after(now, pause);
    }

    /// Dials a peer at these addresses. If it is already being dialled, they are tried too.
    pub(crate) fn dial(&mut self, cx: &mut Context, peer: NodeId, mut addrs: Vec<SocketAddr>) {
        addrs.retain(|addr| !self.serves || has_way(&self.addrs, addr));
        let known = self.known.entry(peer).or_default();
        known.dialling = true;
        let circles = self.circles.iter().filter(|circle| circle.contains(&peer));
        let members = circles.flatten().filter(|member| self.connected.contains(*member)).copied();
        let via = self.hubs.via(&peer, &known.hubs, members, &self.connected);
        cx.outbox.dial(peer, addrs, via);
    }

    fn sought(&self) -> impl Iterator<Item = NodeId> {
        let homes = self.hubs.homes().map(|hub| hub.id).filter(|hub| !self.dialled.contains(hub));
        self.dialled.iter().copied().chain(homes).filter(|id| !self.connected.contains(id))
    }

    /// Returns the peers that are being dialled, or should be.
    pub(crate) fn of_interest(&self) -> BTreeSet<NodeId> {
        self.known
            .iter()
            .filter(|(_, known)| known.dialling)
            .map(|(peer, _)| *peer)
            .chain(self.sought())
            .collect()
    }

    /// Searches the DHT for a peer that does not answer, unless it is too early for that.
    fn look_again(&mut self, cx: &mut Context, peer: NodeId) {
        let known = self.known.entry(peer).or_default();
        let (since, next_at) = known.absence.get_or_insert((cx.now, cx.now));
        if cx.now < *next_at {
            known.look_at = *next_at;
            return;
        }
        *next_at = cx.now + (cx.now - *since).saturating_sub(LONG_ABSENCE).min(LONG_ABSENCE);
        self.look_up(cx, peer);
    }

    /// Searches the DHT for the addresses of a peer.
    pub(crate) fn look_up(&mut self, cx: &mut Context, peer: NodeId) {
        let known = self.known.entry(peer).or_default();
        if known.lookup || !self.dht.has_contacts() {
            return;
        }
        known.look_wait = (known.look_wait * 2).clamp(LOOK_WAIT.0, LOOK_WAIT.1);
        known.look_at = cx.now + known.look_wait;
        if let Ok(lookup) = self.dht.find_peer(cx.now, peer) {
            known.lookup = true;
            self.lookups.insert(lookup, Purpose::Peer(peer));
        }
    }

    /// Returns a test for whether a peer is absent, and is not one of this node's hubs.
    fn rationed(&self) -> impl Fn(&NodeId) -> bool {
        let homes: Vec<NodeId> = self.hubs.homes().map(|hub| hub.id).collect();
        move |peer| {
            self.known.get(peer).is_some_and(|known| known.attempts.is_absent()) && !homes.contains(peer)
        }
    }

    pub(super) fn dial_wanted(&mut self, cx: &mut Context) {
        let may_have_moved = |known: &Known| known.dialling && !known.lookup && known.look_at <= cx.now;
        let moved: Vec<NodeId> =
            self.sought().filter(|peer| self.known.get(peer).is_some_and(may_have_moved)).collect();
        moved.into_iter().for_each(|peer| self.look_again(cx, peer));
        let is_due = |known: &Known| !known.dialling && !known.lookup && known.attempts.due_at() <= cx.now;
        let due = self.sought().filter(|peer| self.known.get(peer).is_none_or(is_due));
        let (absent, due): (Vec<NodeId>, Vec<NodeId>) = due.partition(self.rationed());
        let next = absent
            .into_iter()
            .filter(|_| self.budget.attempt_at <= cx.now)
            .min_by_key(|peer| self.known[peer].attempts.turn());
        due.into_iter().for_each(|peer| self.attempt(cx, peer));
        let Some(peer) = next else { return };
        let known = self.known.entry(peer).or_default();
        if self.budget.spend(cx.now, &known.attempts) {
            return self.attempt(cx, peer);
        }
        known.attempts.begin(cx.now);
        known.is_knocked = true;
        if let Some(addr) = known.last_addr.or(known.addrs.first().copied()) {
            self.knock(cx, peer, addr);
        }
    }

    /// Dials a peer that has answered a knock.
    pub(super) fn answered(&mut self, cx: &mut Context, peer: NodeId) {
        let was_knocked =
            self.known.get_mut(&peer).is_some_and(|known| std::mem::take(&mut known.is_knocked));
        if was_knocked && !self.connected.contains(&peer) {
            self.attempt(cx, peer);
        }
    }

    /// Dials a peer, and searches the DHT at the same time: it takes a while to notice that a known
    /// address is out of date.
    fn attempt(&mut self, cx: &mut Context, peer: NodeId) {
        let of_hub = self.hubs.known().iter().find(|hub| hub.id == peer).map(|hub| hub.addrs.clone());
        let known = self.known.entry(peer).or_default();
        known.attempts.begin(cx.now);
        let mut addrs = known.addrs.clone();
        addrs.extend(of_hub.into_iter().flatten().filter(|addr| !known.addrs.contains(addr)));
        if !addrs.is_empty() {
            self.dial(cx, peer, addrs);
        }
        self.look_again(cx, peer);
    }

    /// Returns when the next dial or search is due.
    pub(super) fn next_dial_at(&self) -> Option<Duration> {
        let (has_dht, is_rationed) = (self.dht.has_contacts(), self.rationed());
        let dials = self.sought().map(|peer| match self.known.get(&peer) {
            Some(known) if known.lookup => Duration::MAX,
            Some(known) if known.dialling && has_dht => known.look_at,
            Some(known) if known.dialling => Duration::MAX,
            Some(known) if is_rationed(&peer) => known.attempts.due_at().max(self.budget.attempt_at),
            Some(known) => known.attempts.due_at(),
            None => Duration::ZERO,
        });
        dials.min()
    }
}

/// Whether a server with these addresses may dial `to`. Its provider could take the dials of other people's
/// private addresses for a scan.
fn has_way(own: &[SocketAddr], to: &SocketAddr) -> bool {
    let block = |addr: &SocketAddr| match addr.ip() {
        IpAddr::V4(ip) if ip.is_private() => Some(ip.octets()[0]),
        _ => None,
    };
    block(to).is_none() || own.iter().any(|addr| block(addr) == block(to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_dials_a_private_address_only_in_a_block_of_its_own() {
        let at = |ip: [u8; 4]| SocketAddr::from((ip, 1));
        let own = [at([62, 0, 0, 1]), at([10, 8, 0, 1])];
        let dialled = [[62, 0, 0, 2], [10, 9, 0, 2], [192, 168, 0, 2]].map(|ip| has_way(&own, &at(ip)));
        assert_eq!(dialled, [true, true, false]);
    }
}
