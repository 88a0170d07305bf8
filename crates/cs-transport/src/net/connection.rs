//! Runs one QUIC connection from its handshake to its end. It becomes the session with the peer, or
//! is dropped in favour of another one (TP-7).

use core::time::Duration;
use std::sync::{Arc, OnceLock};

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use noq::{Connection, ConnectionError, RecvStream, SendDatagramError, VarInt};
use tokio::sync::{Notify, SetOnce};
use tokio::task::{JoinSet, consume_budget};
use zeroize::Zeroizing;

use super::addresses::canonical;
use super::ask;
use super::counters::Count;
use super::endpoint::Shared;
use super::event::{Event, SendRefused, SessionEnd, SessionId};
use super::lanes::{Lanes, Reader, send_alone};
use super::meet;
use super::monitor::{self, Ways};
use super::parking;
use super::peers::{Item, Outcome};
use super::signal::{self, SignalLane};
use super::stream;
use super::tail::{self, TAIL_STREAM};
use super::window::{GRANT_STREAM, Grants, Window};
use crate::arbiter::Verdict;
use crate::quic::Peer;
use crate::wire::{Lane, LinkMessage, MAX_LINK_MESSAGE, MAX_MESSAGE, PARK_STREAM, StreamKind};

/// Time limit for the decision whether a connection is the session.
const UNDECIDED: Duration = Duration::from_secs(10);
/// Link messages that one stream may carry.
const LINK_MESSAGES_MAX: usize = 4;

/// The QUIC application error codes with which a connection is closed. Those above 2^32 are reasons
/// of the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(crate) enum CloseCode {
    ShutDown = 0,
    Superseded = 1,
    Replaced = 2,
    Fault = 3,
    /// The session goes on without a connection (TP-55).
    Parked = 4,
    /// The session that was to be resumed has ended (TP-57).
    NotParked = 5,
}

pub(crate) const APPLICATION: u64 = 1 << 32;

/// A connection with an authenticated peer.
#[derive(Debug)]
pub(crate) struct Link {
    id: u64,
    /// The parked session that this connection continues.
    resumed: OnceLock<SessionId>,
    /// Set if the session was parked, so that it does not end with this connection.
    released: OnceLock<()>,
    /// Counts the messages and signals that were queued, and those that were delivered (TP-55).
    pub(crate) sent: Count,
    pub(crate) delivered: Count,
    pub(crate) peer: Peer,
    pub(crate) dialled: bool,
    pub(crate) connection: Connection,
    pub(crate) lanes: Lanes,
    pub(crate) grants: Grants,
    pub(crate) signals: SignalLane,
    pub(crate) ways: Ways,
    /// Requests another path.
    pub(crate) renew: Notify,
    /// Set once this connection is the session. `Event::Up` may still wait for room.
    chosen: OnceLock<()>,
    /// Set once `Event::Up` was sent.
    up: SetOnce<()>,
    closed_here: OnceLock<SessionEnd>,
}

impl Link {
    pub(crate) fn session(&self) -> SessionId {
        self.resumed.get().copied().unwrap_or(SessionId(self.id))
    }

    /// Returns the bytes of all packets in both directions.
    pub(crate) fn carried(&self) -> u64 {
        let stats = self.connection.stats();
        stats.udp_tx.bytes + stats.udp_rx.bytes
    }

    /// Returns whether this connection is the session.
    pub(crate) fn is_up(&self) -> bool {
        self.up.initialized()
    }

    /// Waits until this connection is the session. Returns `false` if it ends before that.
    pub(crate) async fn wait_up(&self) -> bool {
        tokio::select! {
            _ = self.up.wait() => return true,
            _ = self.connection.closed() => {}
        }
        // What the peer has sent is acknowledged, so it must be delivered.
        if self.chosen.get().is_some() {
            self.up.wait().await;
        }
        self.is_up()
    }

    pub(crate) fn is_resumed(&self) -> bool {
        self.resumed.get().is_some()
    }

    /// Takes over a parked session, without an event.
    pub(crate) fn continue_session(&self, session: SessionId) {
        let _ = self.resumed.set(session);
        let _ = self.up.set(());
    }

    pub(crate) fn is_released(&self) -> bool {
        self.released.get().is_some()
    }

    /// Closes the connection of a parked session, without an event.
    pub(crate) fn release(&self) {
        let _ = self.released.set(());
        self.drop_for(CloseCode::Parked);
    }

    /// Queues an item. The caller holds the lock of the peers, so that parking sees the count.
    pub(crate) fn send(&self, item: Item) -> Result<(), SendRefused> {
        match item {
            Item::Message(lane, bytes) => self.lanes.send(lane, bytes).map(|()| self.sent.add()),
            Item::Signal(signal) => self.signals.send(signal).map(|()| self.sent.add()),
            Item::Datagram(bytes) => self.connection.send_datagram(bytes).map_err(|error| match error {
                SendDatagramError::TooLarge => SendRefused::TooLong,
                SendDatagramError::UnsupportedByPeer | SendDatagramError::Disabled => {
                    SendRefused::NoDatagrams
                }
                SendDatagramError::ConnectionLost(_) => SendRefused::Gone,
            }),
        }
    }

    /// Returns a key that only the two ends of this connection have (TP-5).
    pub(crate) fn export(&self, label: &[u8], context: &[u8]) -> Zeroizing<[u8; 32]> {
        let mut key = Zeroizing::new([0; 32]);
        let exported = self.connection.export_keying_material(&mut *key, label, context);
        exported.expect("the handshake is complete");
        key
    }

    /// Ends the session. It reports `why` here, and `code` to the peer.
    pub(crate) fn end(&self, why: SessionEnd, code: u64) {
        let _ = self.closed_here.set(why);
        self.connection.close(VarInt::from_u64(code).unwrap_or(VarInt::MAX), b"");
    }

    pub(crate) fn drop_for(&self, code: CloseCode) {
        if code == CloseCode::Fault {
            let _ = self.closed_here.set(SessionEnd::Fault);
        }
        self.connection.close(VarInt::from_u32(code as u32), b"");
    }
}

/// Runs a connection to its end. `dialled`: whether this side dialled.
pub(crate) async fn run(shared: Arc<Shared>, connection: Connection, dialled: bool) {
    let Some(link) = open(&shared, connection, dialled) else { return };
    let outcome = shared.peers().connected(&link);
    let mut tasks = JoinSet::new();
    tasks.spawn(act(shared.clone(), link.clone(), outcome));
    tasks.spawn(drop_if_undecided(link.clone()));
    serve(shared, link, tasks).await;
}

/// Runs a connection that this side dialled to resume the registration `id` (TP-57).
pub(crate) async fn resume(shared: Arc<Shared>, connection: Connection, id: u64) {
    let Some(link) = open(&shared, connection, true) else { return };
    link.lanes.send_resume(id);
    parking::resume(&shared, &link, id);
    serve(shared, link, JoinSet::new()).await;
}

fn open(shared: &Shared, connection: Connection, dialled: bool) -> Option<Arc<Link>> {
    let identity = connection.peer_identity().and_then(|identity| identity.downcast::<Peer>().ok());
    let Some(peer) = identity.filter(|peer| peer.node != shared.me) else {
        connection.close(VarInt::from_u32(CloseCode::Superseded as u32), b"");
        return None;
    };
    let link = Arc::new(Link {
        id: shared.peers().number(),
        resumed: OnceLock::new(),
        released: OnceLock::new(),
        sent: Count::default(),
        delivered: Count::default(),
        peer: *peer,
        dialled,
        lanes: Lanes::new(connection.clone(), peer.node, shared.sending.clone()),
        grants: Grants::default(),
        signals: SignalLane::new(connection.clone(), shared.tasks.clone()),
        ways: Ways::default(),
        renew: Notify::new(),
        connection,
        chosen: OnceLock::new(),
        up: SetOnce::new(),
        closed_here: OnceLock::new(),
    });
    // Until now, the connection had the smaller window for unknown peers (TP-9).
    link.connection.set_receive_window(Window::default().bytes());
    stream::allow(shared, &link);
    link.ways.begin(shared, &link);
    shared.peers().opened(&link);
    Some(link)
}

async fn serve(shared: Arc<Shared>, link: Arc<Link>, tasks: JoinSet<()>) {
    // One task does everything that lasts as long as the connection. Each task takes memory, and
    // most connections are idle.
    let parts = [
        monitor::run(&shared, &link).boxed(),
        read_streams(&shared, &link, tasks).boxed(),
        read_datagrams(&shared, &link).boxed(),
        ask::serve(shared.clone(), link.connection.clone(), Some(link.clone())).boxed(),
        parking::when_idle(&shared, &link).boxed(),
        meet::renew_on_demand(&shared, &link).boxed(),
        report_observed(&shared, &link).boxed(),
    ];
    // This polls only the part that was woken. `join!` would poll all, and each poll of a part that
    // accepts streams also wakes the task of noq.
    FuturesUnordered::from_iter(parts).collect::<()>().await;
    let end = link.connection.closed().await;
    shared.peers().closed(&link, may_be_parked(&end));
    shared.sessions_changed();
    if link.is_released() {
        shared.tally.parked.add();
    } else if link.is_up() {
        let (session, peer) = (link.session(), link.peer.node);
        shared.events.send(Event::Down { session, peer, why: session_end(&link, &end) }).await;
    }
}

/// Reads all that the peer sends, and waits until `tasks` have ended.
async fn read_streams(shared: &Arc<Shared>, link: &Arc<Link>, mut tasks: JoinSet<()>) {
    loop {
        tokio::select! {
            stream = link.connection.accept_uni() => match stream {
                Ok(stream) => drop(tasks.spawn(read(shared.clone(), link.clone(), stream))),
                Err(_) => break,
            },
            // A finished task takes memory until it is joined.
            Some(_) = tasks.join_next() => {}
        }
    }
    while tasks.join_next().await.is_some() {}
}

/// Carries out the arbiter's decision.
async fn act(shared: Arc<Shared>, link: Arc<Link>, outcome: Outcome) {
    let message = match outcome.verdict {
        Verdict::Wait => return,
        Verdict::Drop => return link.drop_for(CloseCode::Superseded),
        Verdict::Fault => {
            shared.tally.peer_faults.add();
            return link.drop_for(CloseCode::Fault);
        }
        Verdict::Offer { seen } => Some(LinkMessage::Offer { seen }),
        Verdict::Decide { number, .. } => Some(LinkMessage::Decide { number }),
        Verdict::Follow { .. } => None,
    };
    let is_chosen = !matches!(outcome.verdict, Verdict::Offer { .. });
    if is_chosen {
        let _ = link.chosen.set(());
    }
    if let Some(message) = message {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        // An error means that the connection has ended, which is noticed elsewhere.
        let _ = send_alone(&link.connection, StreamKind::Link.to_byte(), &[bytes]).await;
    }
    if !is_chosen {
        return;
    }
    if let Some(old) = outcome.replaced {
        old.close(VarInt::from_u32(CloseCode::Replaced as u32), b"");
    }
    let up = Event::Up {
        session: link.session(),
        peer: link.peer.node,
        addr: shared.remote_of(&link.connection),
        dialled: outcome.dialled,
        exporter: *link.export(b"session", b""),
    };
    shared.events.send(up).await;
    let _ = link.up.set(());
    shared.sessions_changed();
    meet::offer_found(&shared, &link);
}

/// Reads one incoming stream to its end.
async fn read(shared: Arc<Shared>, link: Arc<Link>, stream: RecvStream) {
    let Some((kind, stream)) = Reader::accept(stream).await else { return };
    let intact = match StreamKind::from_byte(kind) {
        Some(StreamKind::Link) => read_link(&shared, &link, stream).await,
        Some(StreamKind::Signal) => signal::read(&shared, &link, stream).await,
        Some(StreamKind::Lane(lane)) => read_lane(&shared, &link, lane, stream).await,
        None if kind == PARK_STREAM => parking::read(&shared, &link, stream).await,
        None if kind == TAIL_STREAM => tail::read(&shared, &link.connection, stream).await,
        None if kind == GRANT_STREAM => {
            link.lanes.widen();
            true
        }
        // Dropping the stream stops it (TP-6).
        None => true,
    };
    if !intact {
        shared.tally.peer_faults.add();
        link.drop_for(CloseCode::Fault);
    }
}

/// Reads link messages. Returns `false` if the peer violated the protocol.
async fn read_link(shared: &Arc<Shared>, link: &Arc<Link>, stream: RecvStream) -> bool {
    let mut reader = Reader::new(stream, MAX_LINK_MESSAGE);
    for _ in 0..LINK_MESSAGES_MAX {
        let message = match reader.next().await {
            Ok(Some(bytes)) => LinkMessage::from_bytes(&bytes),
            Ok(None) => return true,
            Err(fault) => Err(fault),
        };
        let outcome = match message {
            Ok(LinkMessage::Offer { seen }) => shared.peers().offered(link, seen),
            Ok(LinkMessage::Decide { number }) => shared.peers().decided(link, number),
            Err(_) => return false,
        };
        act(shared.clone(), link.clone(), outcome).await;
    }
    false
}

/// Reads the messages of a lane. Returns `false` if the peer violated the protocol.
async fn read_lane(shared: &Shared, link: &Link, lane: Lane, stream: RecvStream) -> bool {
    if !link.wait_up().await {
        return true;
    }
    let mut reader = Reader::new(stream, MAX_MESSAGE);
    loop {
        match reader.next().await {
            Ok(Some(bytes)) => {
                let length = bytes.len();
                if lane == Lane::Bulk {
                    tokio::select! {
                        biased;
                        () = shared.receiving.wait(&link.peer.node, length) => {}
                        // The message is acknowledged, so it is delivered, and no more can follow.
                        _ = link.connection.closed() => {}
                    }
                }
                let message = Event::Message { session: link.session(), lane, bytes };
                // Only a peer that violates TP-55 has sent more on a released connection.
                if link.is_released() || !shared.events.send(message).await {
                    return true;
                }
                link.delivered.add();
                if lane == Lane::Bulk {
                    link.grants.delivered(&link.connection, length, || link.ways.in_use()).await;
                }
                // A stream that always has another message must not block other tasks.
                consume_budget().await;
            }
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

/// Delivers datagrams while there is room. Those that arrive too fast are dropped.
async fn read_datagrams(shared: &Shared, link: &Link) {
    if !link.wait_up().await {
        return;
    }
    while let Ok(bytes) = link.connection.read_datagram().await {
        let event = Event::Datagram { session: link.session(), bytes };
        if !shared.events.try_send(event) {
            shared.tally.overrun.add();
        }
    }
}

/// Closes a connection that does not become the session in time, because it holds memory.
async fn drop_if_undecided(link: Arc<Link>) {
    tokio::select! {
        _ = link.up.wait() => {}
        _ = link.connection.closed() => {}
        () = tokio::time::sleep(UNDECIDED) => link.drop_for(CloseCode::Superseded),
    }
}

/// Reports from which address the peer sees this node.
async fn report_observed(shared: &Shared, link: &Link) {
    let mut observed = link.connection.observed_external_addr();
    loop {
        let addr = tokio::select! {
            addr = observed.next() => match addr {
                Some(addr) => canonical(addr),
                None => return,
            },
            _ = link.connection.closed() => return,
        };
        if !shared.reach.is_outside(addr) {
            continue;
        }
        shared.seen(shared.remote_of(&link.connection), addr);
        if let Some(report) = shared.reach.observed(addr) {
            shared.events.send(Event::NatChanged(report)).await;
        }
        shared.events.send(Event::AddressObserved { addr }).await;
    }
}

fn session_end(link: &Link, error: &ConnectionError) -> SessionEnd {
    if let Some(here) = link.closed_here.get() {
        return *here;
    }
    match error {
        ConnectionError::ApplicationClosed(close) => closed_by_peer(close.error_code.into_inner()),
        ConnectionError::LocallyClosed => SessionEnd::Replaced,
        ConnectionError::TimedOut => SessionEnd::TimedOut,
        ConnectionError::Reset => SessionEnd::Reset,
        _ => SessionEnd::Fault,
    }
}

/// Returns whether a client may have parked the session. If its close is lost, a reset follows.
pub(super) fn may_be_parked(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::ApplicationClosed(close) => {
            close.error_code.into_inner() == CloseCode::Parked as u64
        }
        error => *error == ConnectionError::Reset,
    }
}

pub(crate) fn closed_by_peer(code: u64) -> SessionEnd {
    match reason(code) {
        Some(reason) => SessionEnd::ClosedByPeer(reason),
        None if code == CloseCode::ShutDown as u64 => SessionEnd::PeerShutDown,
        None if code == CloseCode::Fault as u64 => SessionEnd::Fault,
        None if code == CloseCode::NotParked as u64 => SessionEnd::Reset,
        None => SessionEnd::Replaced,
    }
}

pub(crate) fn closed_here(code: u64) -> SessionEnd {
    reason(code).map_or(SessionEnd::Replaced, SessionEnd::ClosedHere)
}

/// Returns the application's reason in an error code.
fn reason(code: u64) -> Option<u32> {
    code.checked_sub(APPLICATION).map(|reason| u32::try_from(reason).unwrap_or(u32::MAX))
}
