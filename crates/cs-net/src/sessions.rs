//! The session with each peer, and the dials that wait for one.

use std::collections::BTreeMap;

use cs_identity::NodeId;
use cs_transport::net::{DialId, SessionId};
use tokio::sync::{oneshot, watch};

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_peer: BTreeMap<NodeId, Session>,
    /// A failed dial drops its senders.
    waiting: BTreeMap<NodeId, Vec<(DialId, oneshot::Sender<Lease>)>>,
}

#[derive(Debug)]
struct Session {
    id: SessionId,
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

    pub(crate) fn up(&mut self, peer: NodeId, id: SessionId, is_dialled: bool) {
        let leases = watch::Sender::new(());
        for (_, waiting) in self.waiting.remove(&peer).unwrap_or_default() {
            let _ = waiting.send(Lease { session: id, held: leases.subscribe() });
        }
        self.by_peer.insert(peer, Session { id, leases, is_dialled, was_idle: false });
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
