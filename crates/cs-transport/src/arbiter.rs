//! Keeps one session for each pair of nodes, even if both sides dial, or dial several times (TP-7).
//!
//! Both nodes may dial each other at once, and each at several addresses. The node with the lower
//! ID decides which connection is the session. The other node offers the connections that it
//! dialled. So a dial by the node with the lower ID needs no extra round trip. The result does not
//! depend on timing.

use cs_identity::NodeId;

/// Decides which connection with one peer is the session. It has no clock and no randomness.
#[derive(Debug)]
pub struct Arbiter<C> {
    decides: bool,
    current: Option<Current<C>>,
    /// On the node with the higher ID: the peer's incarnation, and the last number from it.
    seen: (u64, u64),
}

#[derive(Clone, Copy, Debug)]
struct Current<C> {
    connection: C,
    number: u64,
    peer_incarnation: u64,
    /// This side has lost the local address of the session. The next connection that it dials
    /// replaces the session.
    is_stranded: bool,
}

/// What to do with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict<C> {
    /// Send `Offer { seen }` on this connection, and wait for the answer.
    Offer {
        /// The number of the last decision by the peer's current incarnation, or 0.
        seen: u64,
    },
    /// Send `Decide { number }`. This connection is the session. Close `replaced`.
    Decide {
        /// The number of this decision, above all earlier ones.
        number: u64,
        /// The previous session.
        replaced: Option<C>,
    },
    /// The peer has decided that this connection is the session. Close `replaced`.
    Follow {
        /// The previous session.
        replaced: Option<C>,
    },
    /// Close this connection. Another one is the session, or will be.
    Drop,
    /// Wait for the peer's message.
    Wait,
    /// Close this connection, because the peer violated the protocol.
    Fault,
}

impl<C: Copy + PartialEq> Arbiter<C> {
    /// `me` and `peer` must be different nodes.
    #[must_use]
    pub fn new(me: &NodeId, peer: &NodeId) -> Self {
        Self { decides: me < peer, current: None, seen: (0, 0) }
    }

    /// Returns the connection that is the session.
    #[must_use]
    pub fn current(&self) -> Option<C> {
        self.current.as_ref().map(|current| current.connection)
    }

    /// Handles a complete handshake. `dialled`: whether this side dialled. `next`: a number for a
    /// decision, above all earlier ones. Use one counter for the whole endpoint, so that the
    /// numbers still grow after the arbiter of a peer was dropped.
    pub fn handle_connected(
        &mut self,
        connection: C,
        dialled: bool,
        peer_incarnation: u64,
        next: u64,
    ) -> Verdict<C> {
        let same_life = self
            .current
            .as_ref()
            .is_some_and(|current| current.peer_incarnation == peer_incarnation && !current.is_stranded);
        match (dialled, self.decides) {
            (false, _) => Verdict::Wait,
            (true, _) if same_life => Verdict::Drop,
            (true, true) => self.decide(connection, peer_incarnation, next),
            (true, false) => Verdict::Offer { seen: self.seen_from(peer_incarnation) },
        }
    }

    /// Handles `Offer { seen }` on `connection`, which the peer dialled. `next` is as in
    /// [`Self::handle_connected`].
    pub fn handle_offer(&mut self, connection: C, peer_incarnation: u64, seen: u64, next: u64) -> Verdict<C> {
        if !self.decides {
            return Verdict::Fault;
        }
        match &self.current {
            // The peer is alive, and has not received the newest decision yet.
            Some(current) if current.peer_incarnation == peer_incarnation && seen < current.number => {
                Verdict::Drop
            }
            Some(current) if current.connection == connection => Verdict::Fault,
            // The peer restarted, or has lost the session.
            _ => self.decide(connection, peer_incarnation, next),
        }
    }

    /// Handles `Decide { number }` on `connection`, whichever side dialled it.
    pub fn handle_decide(&mut self, connection: C, peer_incarnation: u64, number: u64) -> Verdict<C> {
        if self.decides {
            return Verdict::Fault;
        }
        if number <= self.seen_from(peer_incarnation) {
            return Verdict::Drop;
        }
        self.seen = (peer_incarnation, number);
        Verdict::Follow { replaced: self.replace(connection, number, peer_incarnation) }
    }

    /// Notes that this side has lost its address of `connection`. If that is the session, the next
    /// connection that this side dials replaces it.
    pub fn handle_stranded(&mut self, connection: C) {
        if let Some(current) = self.current.as_mut().filter(|current| current.connection == connection) {
            current.is_stranded = true;
        }
    }

    /// Returns whether the session waits to be replaced.
    #[must_use]
    pub fn is_stranded(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.is_stranded)
    }

    /// Notes that `connection` has ended. Returns whether it was the session.
    pub fn handle_closed(&mut self, connection: C) -> bool {
        let was_current = self.current() == Some(connection);
        if was_current {
            self.current = None;
        }
        was_current
    }

    fn decide(&mut self, connection: C, peer_incarnation: u64, number: u64) -> Verdict<C> {
        Verdict::Decide { number, replaced: self.replace(connection, number, peer_incarnation) }
    }

    fn replace(&mut self, connection: C, number: u64, peer_incarnation: u64) -> Option<C> {
        let new = Current { connection, number, peer_incarnation, is_stranded: false };
        self.current.replace(new).map(|old| old.connection)
    }

    fn seen_from(&self, peer_incarnation: u64) -> u64 {
        let (incarnation, number) = self.seen;
        if incarnation == peer_incarnation { number } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::*;

    /// Returns the arbiters of the lower and the higher ID.
    fn pair() -> (Arbiter<u64>, Arbiter<u64>) {
        let mut ids = [1, 2].map(|seed| SecretKey::from_bytes([seed; 32]).node_id());
        ids.sort();
        (Arbiter::new(&ids[0], &ids[1]), Arbiter::new(&ids[1], &ids[0]))
    }

    #[test]
    fn tp_7_the_lower_id_decides_for_its_own_dial_without_a_round_trip() {
        let (mut low, mut high) = pair();
        let decided = low.handle_connected(10, true, 200, 1);
        assert_eq!(decided, Verdict::Decide { number: 1, replaced: None });
        assert_eq!(high.handle_connected(10, false, 100, 1), Verdict::Wait);
        assert_eq!(high.handle_decide(10, 100, 1), Verdict::Follow { replaced: None });
        assert_eq!((low.current(), high.current()), (Some(10), Some(10)));
    }

    #[test]
    fn tp_7_an_offer_that_crosses_a_decision_is_dropped() {
        let (mut low, _) = pair();
        low.handle_connected(10, true, 200, 1);
        assert_eq!(low.handle_offer(11, 200, 0, 2), Verdict::Drop);
        assert_eq!(low.current(), Some(10));
    }

    #[test]
    fn tp_7_a_dial_by_the_side_that_moved_replaces_the_session() {
        let (mut low, mut high) = pair();
        low.handle_connected(10, true, 200, 1);
        high.handle_decide(10, 100, 1);
        high.handle_stranded(10);
        assert_eq!(high.handle_connected(11, true, 100, 1), Verdict::Offer { seen: 1 });
        assert_eq!(low.handle_offer(11, 200, 1, 2), Verdict::Decide { number: 2, replaced: Some(10) });
        assert_eq!(high.handle_decide(11, 100, 2), Verdict::Follow { replaced: Some(10) });
        low.handle_stranded(10);
        assert_eq!(
            low.handle_connected(12, true, 200, 3),
            Verdict::Drop,
            "that one is no longer the session"
        );
        low.handle_stranded(11);
        let decided = low.handle_connected(12, true, 200, 3);
        assert_eq!(decided, Verdict::Decide { number: 3, replaced: Some(11) });
        assert_eq!(high.handle_decide(12, 100, 3), Verdict::Follow { replaced: Some(11) });
        assert!(!low.is_stranded() && !high.is_stranded());
    }

    #[test]
    fn tp_7_a_peer_that_lost_the_session_it_knew_gets_a_new_one_at_once() {
        let (mut low, _) = pair();
        low.handle_connected(10, true, 200, 1);
        let decided = low.handle_offer(11, 200, 1, 2);
        assert_eq!(decided, Verdict::Decide { number: 2, replaced: Some(10) });
    }

    #[test]
    fn tp_7_a_peer_that_restarted_gets_a_new_session_at_once() {
        let (mut low, _) = pair();
        low.handle_connected(10, true, 200, 1);
        let decided = low.handle_offer(11, 201, 0, 2);
        assert_eq!(decided, Verdict::Decide { number: 2, replaced: Some(10) });
    }

    #[test]
    fn tp_7_an_old_decision_is_dropped_and_a_newer_one_replaces_the_session() {
        let (_, mut high) = pair();
        assert_eq!(high.handle_decide(10, 100, 5), Verdict::Follow { replaced: None });
        assert_eq!(high.handle_decide(11, 100, 4), Verdict::Drop);
        assert_eq!(high.handle_decide(12, 100, 6), Verdict::Follow { replaced: Some(10) });
        assert_eq!(
            high.handle_decide(13, 101, 1),
            Verdict::Follow { replaced: Some(12) },
            "a restarted peer counts from the start again"
        );
    }

    #[test]
    fn tp_7_messages_from_the_wrong_side_are_faults() {
        let (mut low, mut high) = pair();
        assert_eq!(low.handle_decide(10, 200, 1), Verdict::Fault);
        assert_eq!(high.handle_offer(10, 100, 0, 1), Verdict::Fault);
        low.handle_connected(10, true, 200, 1);
        assert_eq!(low.handle_offer(10, 200, 1, 2), Verdict::Fault, "the session cannot be offered again");
    }
}
