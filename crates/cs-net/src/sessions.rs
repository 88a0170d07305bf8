//! The session with each peer, and the searches and dials that wait for one.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;
use cs_transport::net::{DialId, SessionId};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::Ticket;

/// While a session does not answer, the peer is sought at this interval. It may have restarted at
/// another address.
pub(crate) const DOUBT: Duration = Duration::from_secs(3);
/// How long further calls share a search. Later, the result of its lookup may be out of date.
pub(crate) const FRESH: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_peer: BTreeMap<NodeId, Session>,
    /// A failed dial drops its senders.
    waiting: BTreeMap<NodeId, Vec<(DialId, oneshot::Sender<Lease>)>>,
    searches: BTreeMap<NodeId, Vec<Search>>,
}

/// A search for a peer. Dropping it ends its task, and wakes the calls that wait for it.
#[derive(Debug)]
struct Search {
    ticket: Ticket,
    began_at: Instant,
    running: watch::Sender<()>,
}

#[derive(Debug)]
struct Session {
    id: SessionId,
    /// The address at which it began.
    addr: SocketAddr,
    /// The addresses of the last ticket that lacked `addr`, and for which it still answered.
    other_addrs: Vec<SocketAddr>,
    /// When the first stream since its last answer was opened.
    asked_at: Option<Instant>,
    /// Each lease is a receiver.
    leases: watch::Sender<()>,
    is_dialled: bool,
    /// Whether it had no lease at the last call of [`Sessions::take_idle`], and none since.
    was_idle: bool,
}

/// Keeps this node from closing a session as idle.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) session: SessionId,
    held: watch::Receiver<()>,
}

impl Lease {
    /// Waits until the session has ended.
    pub(crate) async fn ended(mut self) {
        let _ = self.held.changed().await;
    }
}

impl Sessions {
    pub(crate) fn lease(&mut self, peer: &NodeId) -> Option<Lease> {
        let session = self.by_peer.get_mut(peer)?;
        session.was_idle = false;
        Some(Lease { session: session.id, held: session.leases.subscribe() })
    }

    /// Notes that a stream waits for an answer. Returns when to seek the peer elsewhere: at once if
    /// the ticket has only new addresses. The wait of earlier calls counts, also of cancelled ones.
    pub(crate) fn ask(&mut self, to: &Ticket) -> Instant {
        let now = Instant::now();
        let Some(session) = self.by_peer.get_mut(&to.id()) else { return now + DOUBT };
        let asked_at = *session.asked_at.get_or_insert(now);
        if session.is_elsewhere(to) { now } else { asked_at + DOUBT }
    }

    /// Notes that the peer has answered a stream, so that it need not be sought.
    pub(crate) fn answered(&mut self, to: &Ticket) {
        self.searches.remove(&to.id());
        if let Some(session) = self.by_peer.get_mut(&to.id()) {
            session.asked_at = None;
            if session.is_elsewhere(to) {
                session.other_addrs = to.addrs().to_vec();
            }
        }
    }

    /// Returns a receiver that closes at the end of a fresh search by this ticket, and whether the
    /// caller must start that search.
    pub(crate) fn search(&mut self, to: &Ticket) -> (watch::Receiver<()>, bool) {
        let searches = self.searches.entry(to.id()).or_default();
        if let Some(fresh) = searches.iter().find(|it| it.ticket == *to && it.began_at.elapsed() < FRESH) {
            return (fresh.running.subscribe(), false);
        }
        let (running, receiver) = watch::channel(());
        searches.push(Search { ticket: to.clone(), began_at: Instant::now(), running });
        (receiver, true)
    }

    pub(crate) fn end_search(&mut self, peer: NodeId, ended: &watch::Receiver<()>) {
        let mut searches = self.searches.remove(&peer).unwrap_or_default();
        searches.retain(|search| !search.running.subscribe().same_channel(ended));
        if !searches.is_empty() {
            self.searches.insert(peer, searches);
        }
    }

    /// Returns the receiver for the session that a dial opens.
    pub(crate) fn await_dial(&mut self, peer: NodeId, dial: DialId) -> oneshot::Receiver<Lease> {
        let (sender, receiver) = oneshot::channel();
        self.waiting.entry(peer).or_default().push((dial, sender));
        receiver
    }

    pub(crate) fn dial_failed(&mut self, peer: NodeId, dial: DialId) {
        let mut waiting = self.waiting.remove(&peer).unwrap_or_default();
        waiting.retain(|(awaited, _)| *awaited != dial);
        if !waiting.is_empty() {
            self.waiting.insert(peer, waiting);
        }
    }

    pub(crate) fn up(&mut self, peer: NodeId, id: SessionId, addr: SocketAddr, is_dialled: bool) {
        self.searches.remove(&peer);
        let leases = watch::Sender::new(());
        for (_, waiting) in self.waiting.remove(&peer).unwrap_or_default() {
            let _ = waiting.send(Lease { session: id, held: leases.subscribe() });
        }
        let other_addrs = Vec::new();
        let session = Session { id, addr, other_addrs, asked_at: None, leases, is_dialled, was_idle: false };
        self.by_peer.insert(peer, session);
    }

    pub(crate) fn down(&mut self, peer: &NodeId, id: SessionId) {
        if self.by_peer.get(peer).is_some_and(|session| session.id == id) {
            self.by_peer.remove(peer);
        }
    }

    /// Returns up to `count` peers, those with the oldest sessions first.
    pub(crate) fn oldest(&self, count: usize) -> impl Iterator<Item = NodeId> + use<> {
        let mut all = self.by_peer.iter().map(|(peer, session)| (session.id, *peer)).collect::<Vec<_>>();
        all.sort_unstable();
        all.into_iter().map(|(_, peer)| peer).take(count)
    }

    /// Removes the sessions that this node dialled, and has not used since the last call. Those
    /// that peers dialled stay, since this node may be their bootstrap node.
    pub(crate) fn take_idle(&mut self) -> Vec<SessionId> {
        let mut idle = Vec::new();
        self.by_peer.retain(|_, session| {
            let is_idle = session.is_dialled && session.leases.is_closed();
            let is_taken = core::mem::replace(&mut session.was_idle, is_idle) && is_idle;
            idle.extend(is_taken.then_some(session.id));
            !is_taken
        });
        idle
    }
}

impl Session {
    /// Returns whether a ticket suggests that the peer has moved since this session began.
    fn is_elsewhere(&self, to: &Ticket) -> bool {
        !to.addrs().is_empty() && !to.addrs().contains(&self.addr) && to.addrs() != self.other_addrs
    }
}
