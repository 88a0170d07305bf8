//! Runs one QUIC connection from its handshake to its end. It becomes the session with the peer, or
//! is dropped in favour of another one (TP-7).

use core::time::Duration;
use std::sync::{Arc, OnceLock};

use futures::StreamExt;
use futures::future::join3;
use noq::{Connection, ConnectionError, RecvStream, VarInt};
use tokio::sync::{Notify, SetOnce};
use tokio::task::{JoinSet, consume_budget};

use super::addresses::canonical;
use super::ask;
use super::endpoint::Shared;
use super::event::{Event, SessionEnd, SessionId};
use super::lanes::{Lanes, Reader, send_link};
use super::meet;
use super::monitor::{self, Ways};
use super::peers::Outcome;
use super::settings::WINDOW;
use super::signal::{self, SignalLane};
use crate::arbiter::Verdict;
use crate::quic::Peer;
use crate::wire::{Lane, LinkMessage, MAX_LINK_MESSAGE, MAX_MESSAGE, StreamKind};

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
}

const APPLICATION: u64 = 1 << 32;

/// A connection with an authenticated peer.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) id: u64,
    pub(crate) peer: Peer,
    pub(crate) dialled: bool,
    pub(crate) connection: Connection,
    pub(crate) lanes: Lanes,
    pub(crate) signals: SignalLane,
    pub(crate) ways: Ways,
    /// Requests another path.
    pub(crate) renew: Notify,
    /// Set once `Event::Up` was sent.
    up: SetOnce<()>,
    closed_here: OnceLock<SessionEnd>,
}

impl Link {
    pub(crate) fn session(&self) -> SessionId {
        SessionId(self.id)
    }

    /// Returns whether this connection is the session.
    pub(crate) fn is_up(&self) -> bool {
        self.up.initialized()
    }

    pub(crate) fn close(&self, reason: u32) {
        let _ = self.closed_here.set(SessionEnd::ClosedHere(reason));
        let code = VarInt::from_u64(APPLICATION | u64::from(reason)).unwrap_or(VarInt::MAX);
        self.connection.close(code, b"");
    }

    fn drop_for(&self, code: CloseCode) {
        if code == CloseCode::Fault {
            let _ = self.closed_here.set(SessionEnd::Fault);
        }
        self.connection.close(VarInt::from_u32(code as u32), b"");
    }
}

/// Runs a connection to its end. `dialled`: whether this side dialled.
pub(crate) async fn run(shared: Arc<Shared>, connection: Connection, dialled: bool) {
    let identity = connection.peer_identity().and_then(|identity| identity.downcast::<Peer>().ok());
    let Some(peer) = identity.filter(|peer| peer.node != shared.me) else {
        connection.close(VarInt::from_u32(CloseCode::Superseded as u32), b"");
        return;
    };
    let link = Arc::new(Link {
        id: shared.peers().number(),
        peer: *peer,
        dialled,
        lanes: Lanes::new(connection.clone(), peer.node, shared.sending.clone()),
        signals: SignalLane::new(connection.clone()),
        ways: Ways::default(),
        renew: Notify::new(),
        connection,
        up: SetOnce::new(),
        closed_here: OnceLock::new(),
    });
    // The window was that of an unknown peer until now (TP-9).
    link.connection.set_receive_window(VarInt::from_u32(WINDOW));
    link.ways.begin(&shared, &link);
    let outcome = shared.peers().connected(&link);
    let mut tasks = JoinSet::new();
    tasks.spawn(act(shared.clone(), link.clone(), outcome));
    tasks.spawn(drop_if_undecided(link.clone()));
    // Two tasks do everything that lasts as long as the connection. Each task takes memory, and
    // most connections are idle.
    let paths = tokio::spawn(watch_paths(shared.clone(), link.clone()));
    let questions = ask::serve(shared.clone(), link.connection.clone(), false);
    join3(read_streams(&shared, &link, tasks), questions, read_datagrams(&shared, &link)).await;
    let _ = paths.await;
    let end = link.connection.closed().await;
    shared.peers().closed(&link);
    if link.is_up() {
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

async fn watch_paths(shared: Arc<Shared>, link: Arc<Link>) {
    join3(
        monitor::run(&shared, &link),
        meet::renew_on_demand(&shared, &link),
        report_observed(&shared, &link),
    )
    .await;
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
    if let Some(message) = message {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        // An error means that the connection has ended, which is noticed elsewhere.
        let _ = send_link(&link.connection, &bytes).await;
    }
    if matches!(outcome.verdict, Verdict::Offer { .. }) {
        return;
    }
    if let Some(old) = outcome.replaced {
        old.close(VarInt::from_u32(CloseCode::Replaced as u32), b"");
    }
    let mut exporter = [0; 32];
    let exported = link.connection.export_keying_material(&mut exporter, b"session", b"");
    debug_assert!(exported.is_ok(), "the handshake is complete");
    let up = Event::Up {
        session: link.session(),
        peer: link.peer.node,
        addr: shared.remote_of(&link.connection),
        dialled: outcome.dialled,
        exporter,
    };
    shared.events.send(up).await;
    let _ = link.up.set(());
    shared.ups.send_modify(|count| *count += 1);
    meet::offer_found(&shared, &link);
}

/// Reads one incoming stream to its end.
async fn read(shared: Arc<Shared>, link: Arc<Link>, stream: RecvStream) {
    let Some((kind, stream)) = Reader::accept(stream).await else { return };
    let intact = match kind {
        StreamKind::Link => read_link(&shared, &link, stream).await,
        StreamKind::Signal => signal::read(&shared, &link, stream).await,
        StreamKind::Lane(lane) => read_lane(&shared, &link, lane, stream).await,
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
    tokio::select! {
        _ = link.up.wait() => {}
        _ = link.connection.closed() => if !link.is_up() { return true },
    }
    let mut reader = Reader::new(stream, MAX_MESSAGE);
    loop {
        match reader.next().await {
            Ok(Some(bytes)) => {
                if lane == Lane::Bulk {
                    tokio::select! {
                        // Without a limit, a message counts although its session has just ended.
                        biased;
                        () = shared.receiving.wait(&link.peer.node, bytes.len()) => {}
                        _ = link.connection.closed() => return true,
                    }
                }
                if !shared.events.send(Event::Message { session: link.session(), lane, bytes }).await {
                    return true;
                }
                // A stream that always has another message must not block other tasks.
                consume_budget().await;
            }
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

/// Delivers datagrams while there is room. Those that arrive before the session is decided, or too
/// fast, are dropped.
async fn read_datagrams(shared: &Shared, link: &Link) {
    while let Ok(bytes) = link.connection.read_datagram().await {
        let event = Event::Datagram { session: link.session(), bytes };
        if !link.is_up() || !shared.events.try_send(event) {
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
        ConnectionError::ApplicationClosed(close) => match close.error_code.into_inner() {
            code if code >= APPLICATION => {
                SessionEnd::ClosedByPeer(u32::try_from(code - APPLICATION).unwrap_or(u32::MAX))
            }
            code if code == CloseCode::ShutDown as u64 => SessionEnd::PeerShutDown,
            code if code == CloseCode::Fault as u64 => SessionEnd::Fault,
            _ => SessionEnd::Replaced,
        },
        ConnectionError::LocallyClosed => SessionEnd::Replaced,
        ConnectionError::TimedOut => SessionEnd::TimedOut,
        ConnectionError::Reset => SessionEnd::Reset,
        _ => SessionEnd::Fault,
    }
}
