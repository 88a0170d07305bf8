//! Counts of an endpoint, for monitoring.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts since the endpoint was bound. They only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Datagrams of an unknown protocol.
    pub garbage: u64,
    /// Datagrams that were dropped because a queue was full. QUIC's are not counted.
    pub overrun: u64,
    /// Sealed and STUN requests above the rate limit of their source.
    pub rate_limited: u64,
    /// Sealed datagrams that could not be decrypted, or had a malformed payload.
    pub forged: u64,
    /// Sealed datagrams that had been received before.
    pub replayed: u64,
    /// Sealed requests outside the time window. They were answered with this node's clock.
    pub skewed: u64,
    /// Sealed requests that were delivered as events.
    pub requests: u64,
    /// Questions on sessions that were delivered as events, also those of first flights.
    pub asks: u64,
    /// Questions of this node that a peer accepted in the first flight.
    pub early_accepted: u64,
    /// Questions of this node that a peer discarded in the first flight. They were asked again.
    pub early_refused: u64,
    /// Answers that match no request.
    pub stray_answers: u64,
    /// STUN binding requests answered.
    pub stun_served: u64,
    /// Handshakes that were asked to validate their address first.
    pub retries: u64,
    /// First packets that were ignored, because too many handshakes were under way in total or from
    /// their source.
    pub ignored: u64,
    /// Handshakes that were dropped in favour of sources with fewer of them.
    pub displaced: u64,
    /// Connections that were refused because of
    /// [`EndpointConfig::connections`](super::EndpointConfig::connections).
    pub refused: u64,
    /// Connections closed because the peer broke the protocol.
    pub peer_faults: u64,
    /// Paths that stopped answering. They were closed, except the only path of a session.
    pub paths_died: u64,
    /// Signals that were forwarded between two other nodes.
    pub signals_passed: u64,
    /// Signals of this node that could not be forwarded, or had no answer.
    pub signals_lost: u64,
    /// Attempts at hole punching, started by either side.
    pub punches: u64,
    /// Paths that hole punching opened.
    pub punched: u64,
    /// Changes of the network, reported or noticed.
    pub network_changes: u64,
    /// TCP connections that were opened to relays.
    pub relay_streams: u64,
    /// Messages that the relay refused: they were malformed, not permitted, or above the rate.
    pub relay_refused: u64,
    /// Datagrams that the relay dropped because their receiver was full or gone.
    pub relay_dropped: u64,
    /// Proposals of this node to park a session.
    pub parks_proposed: u64,
    /// Proposals that the peer refused, because it needed the connection or cannot park.
    pub parks_refused: u64,
    /// Connections that were closed because their session was parked.
    pub parked: u64,
    /// Parked sessions that continued on a new connection.
    pub resumed: u64,
}

/// The atomic counters behind [`Counters`].
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) garbage: Count,
    pub(crate) overrun: Count,
    pub(crate) rate_limited: Count,
    pub(crate) forged: Count,
    pub(crate) replayed: Count,
    pub(crate) skewed: Count,
    pub(crate) requests: Count,
    pub(crate) asks: Count,
    pub(crate) early_accepted: Count,
    pub(crate) early_refused: Count,
    pub(crate) stray_answers: Count,
    pub(crate) stun_served: Count,
    pub(crate) retries: Count,
    pub(crate) ignored: Count,
    pub(crate) displaced: Count,
    pub(crate) refused: Count,
    pub(crate) peer_faults: Count,
    pub(crate) paths_died: Count,
    pub(crate) signals_passed: Count,
    pub(crate) signals_lost: Count,
    pub(crate) punches: Count,
    pub(crate) punched: Count,
    pub(crate) network_changes: Count,
    pub(crate) relay_streams: Count,
    pub(crate) relay_refused: Count,
    pub(crate) relay_dropped: Count,
    pub(crate) parks_proposed: Count,
    pub(crate) parks_refused: Count,
    pub(crate) parked: Count,
    pub(crate) resumed: Count,
}

#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Tally {
    pub(crate) fn snapshot(&self) -> Counters {
        Counters {
            garbage: self.garbage.read(),
            overrun: self.overrun.read(),
            rate_limited: self.rate_limited.read(),
            forged: self.forged.read(),
            replayed: self.replayed.read(),
            skewed: self.skewed.read(),
            requests: self.requests.read(),
            asks: self.asks.read(),
            early_accepted: self.early_accepted.read(),
            early_refused: self.early_refused.read(),
            stray_answers: self.stray_answers.read(),
            stun_served: self.stun_served.read(),
            retries: self.retries.read(),
            ignored: self.ignored.read(),
            displaced: self.displaced.read(),
            refused: self.refused.read(),
            peer_faults: self.peer_faults.read(),
            paths_died: self.paths_died.read(),
            signals_passed: self.signals_passed.read(),
            signals_lost: self.signals_lost.read(),
            punches: self.punches.read(),
            punched: self.punched.read(),
            network_changes: self.network_changes.read(),
            relay_streams: self.relay_streams.read(),
            relay_refused: self.relay_refused.read(),
            relay_dropped: self.relay_dropped.read(),
            parks_proposed: self.parks_proposed.read(),
            parks_refused: self.parks_refused.read(),
            parked: self.parked.read(),
            resumed: self.resumed.read(),
        }
    }
}
