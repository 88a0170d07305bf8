//! Sessions without a connection, and what waits to be sent on them (TP-55, TP-57).
//!
//! Sending, parking and resuming all hold the lock of [`Peers`]. So a message is either counted on
//! a connection before it is parked, or waits here for the next one.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cs_identity::NodeId;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::Peers;
use crate::net::connection::Link;
use crate::net::event::{SendRefused, SessionId};
use crate::net::report::PathReport;
use crate::quic::Peer;
use crate::registry::{End, Registry, Role, Terms};
use crate::wire::{Lane, SignalMessage};

/// Signals and datagrams that may wait for one session. The limit is needed because other nodes can
/// cause signals.
const SMALL_MAX: usize = 32;
/// Bytes of a datagram that fit into the first packets of every connection.
pub(crate) const DATAGRAM_MAX: usize = 1100;

/// Something to send on a session.
#[derive(Debug)]
pub(crate) enum Item {
    Message(Lane, Bytes),
    Signal(SignalMessage),
    Datagram(Bytes),
}

/// All parked sessions.
#[derive(Debug)]
pub(crate) struct Parking {
    pub(crate) registry: Registry,
    /// Wakes the task that drives the registry.
    pub(crate) changed: Arc<Notify>,
    /// The epoch of the registry.
    pub(crate) started: Instant,
    sessions: BTreeMap<SessionId, Parked>,
    /// Counts the open questions to each peer. They keep its session from being parked.
    questions: BTreeMap<NodeId, usize>,
}

#[derive(Debug)]
pub(crate) struct Parked {
    /// The ID of the registration.
    id: u64,
    pub(crate) peer: Peer,
    is_client: bool,
    /// The last path in use.
    pub(crate) path: PathReport,
    /// The connection, until the client has accepted the proposal.
    pub(crate) link: Option<Arc<Link>>,
    waiting: Option<Box<Waiting>>,
}

impl Parked {
    /// Returns whether the peer has received everything.
    pub(super) fn is_flushed(&self) -> bool {
        self.waiting.is_none() && self.link.is_none()
    }
}

#[derive(Debug, Default)]
struct Waiting {
    items: Vec<Item>,
    /// Bytes of the messages of each lane.
    bytes: [usize; 4],
    /// The number of signals and datagrams.
    small: usize,
}

impl Parking {
    pub(crate) fn new(registry: Registry) -> Self {
        let (sessions, questions) = Default::default();
        Self { registry, changed: Arc::default(), started: Instant::now(), sessions, questions }
    }

    /// Calls the registry with the current time, and has its outputs carried out.
    pub(crate) fn call<T>(&mut self, call: impl FnOnce(&mut Registry, Duration) -> T) -> T {
        self.changed.notify_one();
        call(&mut self.registry, self.started.elapsed())
    }

    pub(crate) fn len(&self) -> usize {
        self.sessions.len()
    }

    pub(crate) fn session(&self, session: SessionId) -> Option<&Parked> {
        self.sessions.get(&session)
    }

    /// Returns the addresses of up to `count` peers.
    pub(crate) fn addrs(&self, count: usize) -> Vec<SocketAddr> {
        self.sessions.values().take(count).map(|parked| parked.path.addr).collect()
    }

    /// Returns the bytes that wait on each lane.
    pub(crate) fn queued(&self, session: SessionId) -> [usize; 4] {
        self.session(session).and_then(|parked| parked.waiting.as_ref()).map_or([0; 4], |all| all.bytes)
    }

    pub(super) fn unflushed(&self) -> impl Iterator<Item = (SessionId, NodeId)> {
        let open = self.sessions.iter().filter(|(_, parked)| !parked.is_flushed());
        open.map(|(session, parked)| (*session, parked.peer.node))
    }

    pub(super) fn clear(&mut self) {
        self.sessions.clear();
    }

    /// Asks for a connection. Returns whether the session is parked.
    pub(crate) fn wake(&mut self, session: SessionId) -> bool {
        let Some(&Parked { id, .. }) = self.session(session) else { return false };
        self.call(|registry, now| registry.wake(now, id));
        true
    }

    /// Resumes the sessions in which this node is the client.
    pub(crate) fn wake_hubs(&mut self) {
        let hubs = self.sessions.iter().filter(|(_, parked)| parked.is_client);
        for session in hubs.map(|(session, _)| *session).collect::<Vec<_>>() {
            self.wake(session);
        }
    }

    /// Ends a session, if it is parked.
    pub(crate) fn close(&mut self, session: SessionId, code: u64) {
        if let Some(&Parked { id, .. }) = self.session(session) {
            self.call(|registry, _| registry.close(id, code));
        }
    }

    pub(crate) fn close_all(&mut self, code: u64) {
        for session in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.close(session, code);
        }
    }

    pub(crate) fn begin_question(&mut self, peer: NodeId) {
        *self.questions.entry(peer).or_default() += 1;
    }

    pub(crate) fn end_question(&mut self, peer: NodeId) {
        if let Some(count @ 2..) = self.questions.remove(&peer) {
            self.questions.insert(peer, count - 1);
        }
    }

    fn hold(&mut self, session: SessionId, item: Item) -> Result<(), SendRefused> {
        let parked = self.sessions.get_mut(&session).ok_or(SendRefused::Gone)?;
        if matches!(&item, Item::Datagram(bytes) if bytes.len() > DATAGRAM_MAX) {
            return Err(SendRefused::TooLong);
        }
        let waiting = parked.waiting.get_or_insert_default();
        match &item {
            Item::Message(lane, bytes) => {
                *waiting.bytes.get_mut(*lane as usize).ok_or(SendRefused::Gone)? += bytes.len();
            }
            _ if waiting.small < SMALL_MAX => waiting.small += 1,
            Item::Signal(_) => return Err(SendRefused::Gone),
            // Datagrams may be lost.
            Item::Datagram(_) => return Ok(()),
        }
        waiting.items.push(item);
        self.wake(session);
        Ok(())
    }
}

impl Peers {
    /// Sends on a session. If it is parked, the item waits until it is resumed.
    pub(crate) fn send(&mut self, session: SessionId, item: Item) -> Result<(), SendRefused> {
        match self.sessions.get(&session) {
            Some(link) => link.send(item),
            None => self.parking.hold(session, item),
        }
    }

    /// Stops sending on `link`, and registers its session. Returns `false`, and changes nothing, if
    /// the connection is needed.
    pub(crate) fn park(&mut self, link: &Arc<Link>, id: u64, role: Role, lifetime: Duration) -> bool {
        let (session, peer) = (link.session(), link.peer);
        let is_free = link.is_up()
            && link.connection.close_reason().is_none()
            && self.session_with(&peer.node) == Some(session)
            && self.sessions.contains_key(&session)
            && link.lanes.is_idle()
            && !self.parking.questions.contains_key(&peer.node);
        let Some(path) = link.ways.plain_path(&link.connection).filter(|_| is_free) else { return false };
        let key = link.export(b"parking", &id.to_be_bytes());
        let terms = Terms { session: session.0, role, key, addr: path.addr, lifetime };
        if !self.parking.call(|registry, now| registry.insert(now, id, terms)) {
            return false;
        }
        self.sessions.remove(&session);
        let parked =
            Parked { id, peer, is_client: link.dialled, path, link: Some(link.clone()), waiting: None };
        self.parking.sessions.insert(session, parked);
        true
    }

    /// Closes the connection of a parked session. The session goes on.
    pub(crate) fn release(&mut self, session: SessionId, id: u64) {
        let parked = self.parking.sessions.get_mut(&session).filter(|parked| parked.id == id);
        if let Some(link) = parked.and_then(|parked| parked.link.take()) {
            self.entry(link.peer.node).links.remove(session.0);
            link.release();
        }
    }

    /// Handles the end of a connection on which a proposal may be open.
    pub(crate) fn proposal_closed(&mut self, link: &Link, is_accepted: bool) {
        let session = link.session();
        let parked = self.parking.session(session).filter(|_| !link.is_released());
        let Some(&Parked { id, .. }) = parked else { return };
        if is_accepted {
            self.parking.call(|registry, now| registry.accepted(now, id));
            self.release(session, id);
        } else {
            self.parking.registry.remove(id);
            self.parking.sessions.remove(&session);
        }
    }

    /// Continues on the same connection, after the client has refused a proposal.
    pub(crate) fn withdraw(&mut self, link: &Arc<Link>, id: u64) {
        if !link.is_released() && self.parking.registry.remove(id).is_some() {
            self.unpark(link);
        }
    }

    /// Continues a parked session on a new connection. Returns `false` if its peer has no such
    /// registration.
    pub(crate) fn resume(&mut self, link: &Arc<Link>, id: u64) -> bool {
        let Some(session) = self.session_with(&link.peer.node) else { return false };
        let is_new = !link.is_up() && !self.sessions.contains_key(&link.session());
        let fits = |parked: &&Parked| is_new && parked.id == id && parked.is_client == link.dialled;
        let Some(parked) = self.parking.session(session).filter(fits) else { return false };
        if parked.peer.incarnation != link.peer.incarnation {
            self.parking.call(|registry, _| registry.end(id, End::Reset));
            return false;
        }
        if self.parking.registry.remove(id).is_none() {
            return false;
        }
        self.release(session, id);
        let links = &mut self.entry(link.peer.node).links;
        links.remove(link.session().0);
        links.insert(session.0, link.connection.clone());
        link.continue_session(session);
        self.unpark(link);
        true
    }

    /// Forgets a session whose registration has ended.
    pub(crate) fn end_parked(&mut self, session: SessionId) -> Option<Parked> {
        let parked = self.parking.sessions.remove(&session)?;
        self.entry(parked.peer.node).arbiter.handle_closed(session.0);
        Some(parked)
    }

    fn unpark(&mut self, link: &Arc<Link>) {
        self.sessions.insert(link.session(), link.clone());
        let waiting = self.parking.sessions.remove(&link.session()).and_then(|parked| parked.waiting);
        for item in waiting.into_iter().flat_map(|waiting| waiting.items) {
            // An error means that the connection has ended, which ends the session too.
            let _ = link.send(item);
        }
    }
}
