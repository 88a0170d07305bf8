//! Parks idle sessions and resumes them, and drives their registrations (TP-55 to TP-58).
//!
//! A node parks only a session whose path in use is direct, and on which it waits for no answer
//! (TP-18). The counts in Park show that no message is under way.
//!
//! The client resumes when it has something to send, when its network changes, or when it receives
//! Wake. It dials the last address of the hub, and the source of the Wake.

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::{Arc, Mutex, PoisonError};

use cs_identity::NodeId;
use noq::{Connection, PathId, RecvStream};
use tokio::time::{Instant, sleep, sleep_until};

use super::config::EndpointConfig;
use super::connection::{self, CloseCode, Link, closed_by_peer, closed_here};
use super::dial;
use super::endpoint::{Shared, entropy};
use super::event::{Event, SessionEnd, SessionId};
use super::lanes::{Reader, send_park};
use crate::registry::{End, Output, Role};
use crate::wire::{MAX_LINK_MESSAGE, ParkMessage, Proposal};

/// With more connections than this, a new session is parked early. When a hub starts, all its
/// clients arrive within seconds, and their connections would take much memory.
const CROWDED: usize = 32;
/// The idle limit of such a session, in addition to four round trips.
const CROWDED_IDLE: Duration = Duration::from_millis(200);
/// Pause between two dials that resume the same session.
const REDIAL_AFTER: Duration = Duration::from_secs(1);

/// When an endpoint parks sessions, and for how long.
#[derive(Debug)]
pub(crate) struct Policy {
    idle_limit: Mutex<Option<Duration>>,
    keep_alive: Duration,
    /// How long a session may be silent.
    pub(crate) lifetime: Duration,
}

impl Policy {
    pub(crate) fn new(config: &EndpointConfig) -> Self {
        let lifetime = config.idle_timeout.max(config.keep_alive * 2);
        Self { idle_limit: Mutex::default(), keep_alive: config.keep_alive, lifetime }
    }

    pub(crate) fn idle_limit(&self) -> Option<Duration> {
        *self.idle_limit.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_idle_limit(&self, limit: Option<Duration>) {
        *self.idle_limit.lock().unwrap_or_else(PoisonError::into_inner) = limit;
    }
}

/// Proposes to park an accepted session whenever it is idle, until its connection ends.
pub(crate) async fn when_idle(shared: &Shared, link: &Arc<Link>) {
    if link.dialled || shared.policy.idle_limit().is_none() || !link.wait_up().await {
        return;
    }
    let mut is_new = !link.is_resumed();
    while let Some(limit) = shared.policy.idle_limit() {
        let is_urgent = is_new && shared.peers().connections() > CROWDED;
        let rtt = link.connection.rtt(PathId::ZERO).unwrap_or_default();
        let before = activity(&link.connection);
        tokio::select! {
            () = sleep(if is_urgent { limit.min(CROWDED_IDLE + rtt * 4) } else { limit }) => {}
            _ = link.connection.closed() => return,
        }
        if activity(&link.connection) == before {
            is_new = false;
            // Boxed, because it is large and rarely runs.
            Box::pin(propose(shared, link)).await;
        }
    }
}

/// Counts the frames with data in both directions. Keep-alives do not count.
fn activity(connection: &Connection) -> u64 {
    let stats = connection.stats();
    [stats.frame_tx, stats.frame_rx].iter().map(|frames| frames.stream + frames.datagram).sum()
}

async fn propose(shared: &Shared, link: &Arc<Link>) {
    let Ok(id) = entropy().map(u64::from_be_bytes) else { return };
    let lifetime = shared.policy.lifetime;
    let proposal = {
        let mut peers = shared.peers();
        if !peers.park(link, id, Role::Hub, lifetime) {
            return;
        }
        let (sent, delivered) = (link.sent.read(), link.delivered.read());
        let lifetime_ms = u32::try_from(lifetime.as_millis()).unwrap_or(u32::MAX);
        Proposal { id, token: peers.parking.registry.token(id), lifetime_ms, sent, delivered }
    };
    shared.tally.parks_proposed.add();
    if send_park(&link.connection, ParkMessage::Park(proposal)).await.is_ok() {
        shared.peers().withdraw(link, id);
        shared.tally.parks_refused.add();
        shared.sessions_changed();
    }
}

/// Handles a stream with a [`ParkMessage`], and then stops it. Returns `false` if the peer violated
/// the protocol.
pub(crate) async fn read(shared: &Shared, link: &Arc<Link>, stream: RecvStream) -> bool {
    let mut reader = Reader::new(stream, MAX_LINK_MESSAGE);
    let Some(bytes) = reader.next().await.transpose() else { return true };
    match bytes.and_then(|bytes| ParkMessage::from_bytes(&bytes)) {
        Ok(ParkMessage::Park(proposal)) if link.dialled => consider(shared, link, proposal),
        Ok(ParkMessage::Resume { id }) if !link.dialled => resume(shared, link, id),
        _ => return false,
    }
    true
}

/// Accepts a proposal if each side has delivered all that the other one has sent.
fn consider(shared: &Shared, link: &Arc<Link>, proposal: Proposal) {
    let Proposal { id, token, lifetime_ms, sent, delivered } = proposal;
    let lifetime = shared.policy.lifetime.min(Duration::from_millis(lifetime_ms.into()));
    let renew_interval = shared.policy.keep_alive.min(lifetime / 2);
    let mut peers = shared.peers();
    if (link.delivered.read(), link.sent.read()) == (sent, delivered)
        && !renew_interval.is_zero()
        && peers.park(link, id, Role::Client { token, renew_interval }, lifetime)
    {
        peers.release(link.session(), id);
    }
}

/// Continues a parked session on `link`, or closes the connection if that session has ended.
pub(crate) fn resume(shared: &Shared, link: &Arc<Link>, id: u64) {
    if shared.peers().resume(link, id) {
        shared.tally.resumed.add();
        shared.sessions_changed();
    } else {
        link.drop_for(CloseCode::NotParked);
    }
}

/// Returns the connection of the session with `peer`. If it is parked, resumes it first.
pub(crate) async fn link_with(shared: &Shared, peer: &NodeId) -> Option<Arc<Link>> {
    let mut changes = shared.ups.subscribe();
    loop {
        {
            let mut peers = shared.peers();
            let session = peers.session_with(peer)?;
            if !peers.parking.wake(session) {
                return peers.session(session).cloned();
            }
        }
        changes.changed().await.ok()?;
    }
}

/// Keeps the session with a peer from being parked while a question to it is open.
pub(crate) struct OpenQuestion<'a>(&'a Shared, NodeId);

impl<'a> OpenQuestion<'a> {
    pub(crate) fn new(shared: &'a Shared, peer: NodeId) -> Self {
        shared.peers().parking.begin_question(peer);
        Self(shared, peer)
    }
}

impl Drop for OpenQuestion<'_> {
    fn drop(&mut self) {
        self.0.peers().parking.end_question(self.1);
    }
}

/// Runs the timers of the registry, and carries out its outputs.
pub(crate) async fn drive(shared: Arc<Shared>) {
    let changed = shared.peers().parking.changed.clone();
    let mut timer = core::pin::pin!(sleep_until(Instant::now()));
    loop {
        let (output, due) = {
            let parking = &mut shared.peers().parking;
            parking.registry.handle_timeout(parking.started.elapsed());
            (parking.registry.poll_output(), parking.registry.poll_timeout().map(|at| parking.started + at))
        };
        match (output, due) {
            (Some(output), _) => carry_out(&shared, output).await,
            (None, None) => changed.notified().await,
            (None, Some(due)) => {
                timer.as_mut().reset(due);
                tokio::select! {
                    () = changed.notified() => {}
                    () = &mut timer => {}
                }
            }
        }
    }
}

async fn carry_out(shared: &Arc<Shared>, output: Output) {
    match output {
        Output::Send(ends, datagram) => {
            let mut bytes = Vec::new();
            datagram.encode(&mut bytes);
            shared.datagrams.send_or_wait(ends.local, ends.remote, bytes).await;
        }
        Output::Accepted { session, id } => shared.peers().release(SessionId(session), id),
        Output::Dial { session, id, addrs } => {
            let hub = shared.peers().parking.session(SessionId(session)).map(|parked| parked.peer.node);
            if let Some(hub) = hub {
                shared.tasks.spawn(dial_hub(shared.clone(), hub, id, addrs));
            }
        }
        Output::Ended { session, why } => end(shared, SessionId(session), why),
    }
}

async fn dial_hub(shared: Arc<Shared>, hub: NodeId, id: u64, addrs: Vec<SocketAddr>) {
    while shared.peers().parking.registry.contains(id) {
        if let Ok(connection) = dial::connection_to(&shared, hub, addrs.clone()).await {
            shared.tasks.spawn(connection::resume(shared.clone(), connection, id));
            return;
        }
        sleep(REDIAL_AFTER).await;
    }
}

fn end(shared: &Arc<Shared>, session: SessionId, end: End) {
    let Some(parked) = shared.peers().end_parked(session) else { return };
    let (why, code) = match end {
        End::ClosedHere(code) => (closed_here(code), code),
        End::ClosedByPeer(code) => (closed_by_peer(code), code),
        End::Reset => (SessionEnd::Reset, CloseCode::NotParked as u64),
        End::TimedOut => (SessionEnd::TimedOut, CloseCode::NotParked as u64),
    };
    let peer = parked.peer.node;
    let down = move || Event::Down { session, peer, why };
    if let Some(link) = parked.link {
        // The connection reports the end, after its last message.
        link.end(why, code);
    } else if !shared.events.try_send(down()) {
        // A slow program must not delay the renewals of other sessions.
        let events = shared.events.clone();
        shared.tasks.spawn(async move { _ = events.send(down()).await });
    }
    shared.sessions_changed();
}
