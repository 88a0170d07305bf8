//! The connections, sessions and dials of an endpoint, by peer.

mod parked;

use core::net::SocketAddr;
use core::ops::Bound;
use std::collections::BTreeMap;
use std::sync::Arc;

use cs_identity::NodeId;
use noq::Connection;
use tokio::sync::{mpsc, oneshot};

use self::parked::Parking;
pub(crate) use self::parked::{DATAGRAM_MAX, Item};
use super::connection::{CloseCode, Link, may_be_parked};
use super::event::{DialId, SessionId};
use crate::arbiter::{Arbiter, Verdict};
use crate::few::Few;
use crate::registry::Registry;

/// Peers without a connection whose last decision is remembered.
const MEMORY: usize = 16_384;

#[derive(Debug)]
pub(crate) struct Peers {
    me: NodeId,
    by_node: BTreeMap<NodeId, Entry>,
    /// The sessions that are not parked.
    sessions: BTreeMap<SessionId, Arc<Link>>,
    pub(crate) parking: Parking,
    /// The next number for a connection, dial or decision.
    next: u64,
    connections: usize,
}

#[derive(Debug)]
struct Entry {
    /// Identifies a session by the number of its first connection, so parking does not affect the
    /// arbiter.
    arbiter: Arbiter<u64>,
    links: Few<u64, Connection>,
    dial: Option<Pending>,
}

/// A dial under way.
#[derive(Debug)]
struct Pending {
    id: DialId,
    /// Dropped when the dial is no longer needed.
    _cancel: oneshot::Sender<()>,
    more: mpsc::UnboundedSender<SocketAddr>,
}

/// What the task of a dial receives.
#[derive(Debug)]
pub(crate) struct Begun {
    /// Resolves with an error when the dial is no longer needed.
    pub(crate) cancelled: oneshot::Receiver<()>,
    /// Addresses that were found during the dial.
    pub(crate) more: mpsc::UnboundedReceiver<SocketAddr>,
}

impl Peers {
    pub(crate) fn new(me: NodeId, registry: Registry) -> Self {
        let parking = Parking::new(registry);
        Self { me, by_node: BTreeMap::new(), sessions: BTreeMap::new(), parking, next: 0, connections: 0 }
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Returns the number of connections with a complete handshake.
    pub(crate) fn connections(&self) -> usize {
        self.connections
    }

    /// Returns whether there is neither a connection nor a parked session.
    pub(crate) fn is_empty(&self) -> bool {
        self.connections == 0 && self.parking.len() == 0
    }

    /// Forgets all sessions and dials, without events.
    pub(crate) fn clear(&mut self) {
        self.by_node.clear();
        self.sessions.clear();
        self.parking.clear();
    }

    /// Returns the sessions whose peers may not have received everything yet.
    pub(crate) fn unflushed(&self) -> Vec<(SessionId, NodeId)> {
        // A session that has ended is still listed until its task has run.
        let has_ended = |link: &Link| link.connection.close_reason().is_some_and(|end| !may_be_parked(&end));
        let live = self.sessions.values().filter(|link| self.is_current(link) && !has_ended(link));
        live.map(|link| (link.session(), link.peer.node)).chain(self.parking.unflushed()).collect()
    }

    /// Returns the part of [`Self::unflushed`] for one session, or `None` if it has ended.
    pub(crate) fn unflushed_of(&self, session: SessionId) -> Option<Vec<(SessionId, NodeId)>> {
        let (peer, is_flushed) = match self.session(session) {
            Some(link) => (link.peer.node, false),
            None => self.parking.session(session).map(|parked| (parked.peer.node, parked.is_flushed()))?,
        };
        Some(if is_flushed { Vec::new() } else { vec![(session, peer)] })
    }

    pub(crate) fn peer_of(&self, session: SessionId) -> Option<NodeId> {
        let live = self.session(session).map(|link| link.peer.node);
        live.or_else(|| self.parking.session(session).map(|parked| parked.peer.node))
    }

    /// Returns whether no other session has replaced that of `link`.
    fn is_current(&self, link: &Link) -> bool {
        self.session_with(&link.peer.node) == Some(link.session())
    }

    pub(crate) fn session(&self, session: SessionId) -> Option<&Arc<Link>> {
        self.sessions.get(&session)
    }

    pub(crate) fn session_with(&self, peer: &NodeId) -> Option<SessionId> {
        self.by_node.get(peer).and_then(|entry| entry.arbiter.current()).map(SessionId)
    }

    /// Returns the same as [`Self::session_with`], or `None` if a new session will replace it.
    pub(crate) fn lasting_session_with(&self, peer: &NodeId) -> Option<SessionId> {
        let entry = self.by_node.get(peer).filter(|entry| !entry.arbiter.is_stranded())?;
        entry.arbiter.current().map(SessionId)
    }

    /// Notes that this node has lost the local address of a connection.
    pub(crate) fn stranded(&mut self, link: &Link) {
        self.entry(link.peer.node).arbiter.handle_stranded(link.session().0);
    }

    pub(crate) fn link_with(&self, peer: &NodeId) -> Option<&Arc<Link>> {
        self.session_with(peer).and_then(|session| self.session(session))
    }

    /// Returns where to send more addresses for the dial of a peer, if one is under way.
    pub(crate) fn dialling(&self, peer: &NodeId) -> Option<mpsc::UnboundedSender<SocketAddr>> {
        self.by_node.get(peer)?.dial.as_ref().map(|pending| pending.more.clone())
    }

    /// Returns the next newer session, or the oldest if `session` is `None`. O(log n).
    pub(crate) fn session_after(&self, session: Option<SessionId>) -> Option<Arc<Link>> {
        let after = session.map_or(Bound::Unbounded, Bound::Excluded);
        self.sessions.range((after, Bound::Unbounded)).next().map(|(_, link)| link.clone())
    }

    pub(crate) fn all_sessions(&self) -> Vec<Arc<Link>> {
        self.sessions.values().cloned().collect()
    }

    /// Notes a dial. If one to this peer is under way, returns its ID, and starts nothing.
    pub(crate) fn start_dial(&mut self, peer: NodeId) -> (DialId, Option<Begun>) {
        let id = DialId(self.number());
        let entry = self.entry(peer);
        if let Some(known) = &entry.dial {
            return (known.id, None);
        }
        let (cancel, cancelled) = oneshot::channel();
        let (more, found) = mpsc::unbounded_channel();
        entry.dial = Some(Pending { id, _cancel: cancel, more });
        (id, Some(Begun { cancelled, more: found }))
    }

    /// Removes a dial. Returns `false` if a session has already answered it.
    pub(crate) fn end_dial(&mut self, peer: &NodeId, dial: DialId) -> bool {
        let Some(entry) = self.by_node.get_mut(peer) else { return false };
        let pending = entry.dial.as_ref().is_some_and(|known| known.id == dial);
        if pending {
            entry.dial = None;
        }
        pending
    }

    /// Notes a complete handshake.
    pub(crate) fn opened(&mut self, link: &Link) {
        self.connections += 1;
        self.entry(link.peer.node).links.insert(link.session().0, link.connection.clone());
    }

    /// Decides what becomes of a new connection.
    pub(crate) fn connected(&mut self, link: &Arc<Link>) -> Outcome {
        let next = self.number();
        let entry = self.entry(link.peer.node);
        let verdict =
            entry.arbiter.handle_connected(link.session().0, link.dialled, link.peer.incarnation, next);
        self.settle(link, verdict)
    }

    pub(crate) fn offered(&mut self, link: &Arc<Link>, seen: u64) -> Outcome {
        if link.is_released() {
            return self.settle(link, Verdict::Wait);
        }
        let next = self.number();
        let arbiter = &mut self.entry(link.peer.node).arbiter;
        let verdict = arbiter.handle_offer(link.session().0, link.peer.incarnation, seen, next);
        self.settle(link, verdict)
    }

    pub(crate) fn decided(&mut self, link: &Arc<Link>, number: u64) -> Outcome {
        if link.is_released() {
            return self.settle(link, Verdict::Wait);
        }
        let arbiter = &mut self.entry(link.peer.node).arbiter;
        let verdict = arbiter.handle_decide(link.session().0, link.peer.incarnation, number);
        self.settle(link, verdict)
    }

    /// Notes the end of a connection. `may_be_parked`: the peer may have accepted a proposal.
    pub(crate) fn closed(&mut self, link: &Link, may_be_parked: bool) {
        self.connections -= 1;
        self.proposal_closed(link, may_be_parked);
        if !link.is_released() {
            self.sessions.remove(&link.session());
            if let Some(entry) = self.by_node.get_mut(&link.peer.node) {
                entry.links.remove(link.session().0);
                entry.arbiter.handle_closed(link.session().0);
            }
        }
        if self.by_node.len() > MEMORY + self.connections + self.parking.len() {
            self.by_node.retain(|_, entry| {
                !entry.links.is_empty() || entry.dial.is_some() || entry.arbiter.current().is_some()
            });
        }
    }

    fn settle(&mut self, link: &Arc<Link>, verdict: Verdict<u64>) -> Outcome {
        let mut outcome = Outcome { verdict, replaced: None, dialled: None };
        if let Verdict::Decide { replaced, .. } | Verdict::Follow { replaced } = verdict {
            if let Some(old) = replaced {
                self.parking.close(SessionId(old), CloseCode::Replaced as u64);
            }
            self.sessions.insert(link.session(), link.clone());
            let entry = self.entry(link.peer.node);
            outcome.replaced = replaced.and_then(|old| entry.links.get(old).cloned());
            // Dropping the sender ends the task of the dial.
            outcome.dialled = entry.dial.take().map(|dial| dial.id);
        }
        outcome
    }

    fn entry(&mut self, peer: NodeId) -> &mut Entry {
        let me = self.me;
        self.by_node.entry(peer).or_insert_with(|| Entry {
            arbiter: Arbiter::new(&me, &peer),
            links: Few::default(),
            dial: None,
        })
    }
}

/// The arbiter's decision, and what is needed to carry it out.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) verdict: Verdict<u64>,
    pub(crate) replaced: Option<Connection>,
    /// The dial that a new session answers.
    pub(crate) dialled: Option<DialId>,
}
