//! Ends sessions and the endpoint: delivers what is queued, informs the peers, and frees all
//! (TP-66).

use core::time::Duration;
use std::sync::Arc;

use cs_identity::NodeId;
use futures::future::join_all;
use noq::VarInt;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::timeout;

use super::connection::CloseCode;
use super::endpoint::{Endpoint, Shared};
use super::event::SessionId;
use super::parking;
use super::tasks::Running;

/// How long a shutdown waits for peers to acknowledge the data that was sent.
const FLUSH: Duration = Duration::from_secs(5);
/// Time limit for peers to answer the close packets, and for reporting the end of each session.
const FAREWELL: Duration = Duration::from_secs(1);

/// Data may not have arrived, because a peer did not acknowledge it. Its session has ended.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("a peer did not acknowledge all data that was sent to it")]
#[non_exhaustive]
pub struct Undelivered {
    /// The peers that may lack data. It is empty if the session had ended before the call.
    pub peers: Vec<NodeId>,
}

impl Endpoint {
    /// Accepts no more messages for a session, and waits up to `limit` until the peer has
    /// acknowledged all. Then it ends the session like [`Self::close`].
    ///
    /// # Errors
    /// [`Undelivered`] if the time was too short, or the session ended earlier. Messages that wait
    /// for [`Self::limit_bulk`] are dropped, which is also this error.
    pub async fn close_within(
        &self,
        session: SessionId,
        reason: u32,
        limit: Duration,
    ) -> Result<(), Undelivered> {
        let unflushed =
            self.shared().peers().unflushed_of(session).ok_or(Undelivered { peers: Vec::new() })?;
        let flushed = flush(self.shared(), unflushed, limit).await;
        self.close(session, reason);
        flushed
    }

    /// Does the same as [`Self::shutdown_within`] with a limit of 5 s, but does not report lost
    /// data.
    pub async fn shutdown(&self) {
        let _ = self.shutdown_within(FLUSH).await;
    }

    /// Waits up to `limit` until peers have acknowledged all queued data, then closes every
    /// session. The rest takes at most a second, also if nobody reads the
    /// [`Events`](super::Events). Those end afterwards.
    ///
    /// When this returns, the ports are free and the tasks have ended, even if clones of this
    /// handle remain. Only a lookup of a host name continues on tokio's blocking pool until it
    /// returns.
    ///
    /// # Errors
    /// [`Undelivered`] as for [`Self::close_within`], for the sessions that were open at the call.
    /// The endpoint has ended all the same.
    pub async fn shutdown_within(&self, limit: Duration) -> Result<(), Undelivered> {
        let shared = self.shared();
        let unflushed = shared.peers().unflushed();
        let flushed = flush(shared, unflushed, limit).await;
        begin(shared);
        let _ = shared.alive.clone().changed().await;
        flushed
    }
}

/// Accepts no more data for these sessions, and waits until their peers have acknowledged all.
async fn flush(
    shared: &Shared,
    sessions: Vec<(SessionId, NodeId)>,
    limit: Duration,
) -> Result<(), Undelivered> {
    let flushes = sessions.into_iter().map(|(session, peer)| async move {
        let is_delivered = timeout(limit, flush_one(shared, session, peer)).await;
        (is_delivered != Ok(true)).then_some(peer)
    });
    let peers = join_all(flushes).await.into_iter().flatten().collect::<Vec<_>>();
    if peers.is_empty() { Ok(()) } else { Err(Undelivered { peers }) }
}

async fn flush_one(shared: &Shared, session: SessionId, peer: NodeId) -> bool {
    match parking::link_with(shared, &peer).await {
        Some(link) => link.session() == session && link.lanes.finish().await,
        None => false,
    }
}

/// Closes all sessions, and lets [`supervise`] free the endpoint.
pub(crate) fn begin(shared: &Shared) {
    if let Some(quic) = shared.quic() {
        quic.close(VarInt::from_u32(CloseCode::ShutDown as u32), b"");
    }
    shared.peers().parking.close_all(CloseCode::ShutDown as u64);
    shared.closed.notify_one();
}

/// Owns the tasks of an endpoint, and frees everything after [`begin`]. It drops `_alive` last.
pub(crate) async fn supervise(shared: Arc<Shared>, mut running: Running, _alive: watch::Sender<()>) {
    running.reap(shared.closed.notified()).await;
    let _ = timeout(FAREWELL, farewell(&shared)).await;
    running.stop().await;
    shared.release();
    // Sessions and lookups of names own some tasks themselves, and have just aborted them.
    tokio::task::yield_now().await;
    shared.events.finish();
}

/// Waits until all sessions have ended, and their last datagrams have left.
async fn farewell(shared: &Shared) {
    if let Some(quic) = shared.quic() {
        quic.wait_all_draining().await;
    }
    let mut changes = shared.ups.subscribe();
    while !shared.peers().is_empty() && changes.changed().await.is_ok() {}
    shared.datagrams.flush().await;
}
