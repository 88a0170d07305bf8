//! Dials one node at many addresses, and keeps the first connection.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use cs_identity::NodeId;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use noq::{ConnectError, Connection, ConnectionError, PathId};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::connection::{self, Link};
use super::endpoint::{Endpoint, Shared};
use super::event::{DialFault, DialId, Event};
use super::meet;
use super::peers::Begun;
use super::report::{CandidateKind, Outcome, Via};
use super::routes::is_route;

/// Most silent peers that are dialled at a time.
pub(crate) const REDIALS: usize = 32;
/// Most addresses that one dial tries.
const ADDRESSES_MAX: usize = 16;
/// Further addresses that are tried, if they are found during the dial.
const FOUND_MAX: usize = 8;
/// Addresses of the peer that are tried through a relay.
const DETOURS_MAX: usize = 4;
/// Time between the starts of two attempts. Later addresses are tried before a silent one times
/// out. RFC 8305 section 5 suggests 250 ms for TCP.
const STAGGER: Duration = Duration::from_millis(50);
/// How long to wait for the peer's chosen connection, after the peer has dropped this one.
const DECISION: Duration = Duration::from_secs(5);

/// Starts a dial. If one to this peer is under way, the addresses are added to that dial instead.
pub(crate) fn start(shared: &Arc<Shared>, peer: NodeId, addrs: Vec<SocketAddr>, via: Vec<Via>) -> DialId {
    begin(shared, Sought { peer, addrs, via, doubts_session: false })
}

impl Endpoint {
    /// Dials like [`Self::dial`], but also if there is a session with `peer`. Use it if that
    /// session does not answer, and the peer may have restarted at another address. If it has, a
    /// new session replaces the old one. Otherwise the old one stays, and the dial fails.
    pub fn redial(&self, peer: NodeId, addrs: Vec<SocketAddr>, via: Vec<Via>) -> DialId {
        begin(self.shared(), Sought { peer, addrs, via, doubts_session: true })
    }
}

fn begin(shared: &Arc<Shared>, sought: Sought) -> DialId {
    let peer = sought.peer;
    let (dial, begun) = shared.peers().start_dial(peer);
    if let Some(begun) = begun {
        shared.tasks.spawn(run(shared.clone(), dial, sought, begun));
    } else if let Some(more) = shared.peers().dialling(&peer) {
        // An error means that the dial has just ended, and needs no more addresses.
        sought.addrs.into_iter().for_each(|addr| _ = more.send(addr));
    }
    dial
}

/// Dials the peer of a session that lost its local address, if the peer had dialled it. QUIC lets
/// only the dialler move (TP-50). Without this, the peer would notice nothing until the session
/// times out.
pub(crate) fn again(shared: &Arc<Shared>, link: &Link) {
    let peer = link.peer.node;
    shared.peers().stranded(link);
    start(shared, peer, link.ways.remotes(), shared.reach.vias(&peer));
}

/// Dials an address for which a session has no place. The new session replaces it (TP-30).
pub(crate) fn instead(shared: &Arc<Shared>, link: &Link, addr: SocketAddr) {
    shared.peers().stranded(link);
    start(shared, link.peer.node, vec![addr], Vec::new());
}

/// Dials a peer from which nothing is heard, and sends it candidates. Usually the peer is gone. If
/// this machine is cut off or overloaded, all peers are silent at once. So only some are dialled at
/// a time. The other peers may dial this node, or their sessions time out.
pub(crate) fn after_silence(shared: &Arc<Shared>, link: &Link) {
    if let Ok(place) = shared.redials.clone().try_acquire_owned() {
        link.renew.notify_one();
        again(shared, link);
        let limit = shared.dial_timeout;
        shared.tasks.spawn(async move {
            sleep(limit).await;
            drop(place);
        });
    }
}

/// The target of a dial.
struct Sought {
    peer: NodeId,
    addrs: Vec<SocketAddr>,
    via: Vec<Via>,
    /// Whether to dial although there is a session. The arbiter then keeps one of the two (TP-7).
    doubts_session: bool,
}

/// Dials until there is a session, or until no address is left. A new session drops the other end
/// of `cancelled`.
async fn run(shared: Arc<Shared>, dial: DialId, sought: Sought, begun: Begun) {
    let (peer, Begun { mut cancelled, more }) = (sought.peer, begun);
    let why = tokio::select! {
        _ = &mut cancelled => return,
        why = attempt(&shared, sought, more) => why,
    };
    if shared.peers().end_dial(&peer, dial) {
        shared.events.send(Event::DialFailed { dial, peer, why }).await;
    }
}

/// Makes one attempt. Returns only if the dial failed.
async fn attempt(
    shared: &Arc<Shared>,
    sought: Sought,
    more: mpsc::UnboundedReceiver<SocketAddr>,
) -> DialFault {
    let peer = sought.peer;
    if peer == shared.me {
        return DialFault::Myself;
    }
    if let Some(session) = shared.peers().lasting_session_with(&peer).filter(|_| !sought.doubts_session) {
        return DialFault::AlreadyUp(session);
    }
    let connection = match race_in_time(shared, sought, more).await {
        Ok(connection) => connection,
        Err(why) => return why,
    };
    // A separate task, because this one ends when the connection becomes the session.
    let (running, ended) = oneshot::channel::<()>();
    shared.tasks.spawn(connection::run(shared.clone(), connection, true).map(|()| drop(running)));
    let _ = ended.await;
    // The peer dropped this connection. If it chose another one, the new session soon cancels this
    // task.
    sleep(DECISION).await;
    DialFault::Refused
}

/// Returns a new connection to a peer whose session is parked. It causes no event.
pub(crate) async fn connection_to(
    shared: &Arc<Shared>,
    peer: NodeId,
    addrs: Vec<SocketAddr>,
) -> Result<Connection, DialFault> {
    let (_, more) = mpsc::unbounded_channel();
    race_in_time(shared, Sought { peer, addrs, via: Vec::new(), doubts_session: false }, more).await
}

/// Runs [`race`] within the time limit of a dial, and notes the result.
async fn race_in_time(
    shared: &Arc<Shared>,
    sought: Sought,
    more: mpsc::UnboundedReceiver<SocketAddr>,
) -> Result<Connection, DialFault> {
    let peer = sought.peer;
    shared.reach.begin(peer);
    let Ok(result) = timeout(shared.dial_timeout, race(shared, sought, more)).await else {
        shared.reach.end(&peer, Outcome::Failed(DialFault::Timeout));
        return Err(DialFault::Timeout);
    };
    result.inspect(|_| shared.reach.end(&peer, Outcome::Superseded))
}

/// Returns the first connection to any address, also to those that are found during the dial. The
/// others are dropped.
async fn race(
    shared: &Arc<Shared>,
    sought: Sought,
    mut more: mpsc::UnboundedReceiver<SocketAddr>,
) -> Result<Connection, DialFault> {
    let Sought { peer, addrs, via, .. } = sought;
    let mut seen = BTreeSet::new();
    let name = peer.to_string();
    let one = |address, after| attempt_one(shared, peer, &name, address, after);
    // An address that cannot be reached directly is dialled through a relay, as soon as there is
    // one.
    let mut changes = shared.allocations.changes();
    let detours = |around: &[SocketAddr]| {
        let around = around.iter().filter_map(|addr| shared.allocations.detour(shared, *addr));
        around.take(DETOURS_MAX).collect::<Vec<_>>()
    };
    let (all, mut taken) = (addrs.clone(), detours(&addrs));
    let mut attempts = addrs
        .into_iter()
        .filter(|address| !is_route(*address) || shared.reach.how(&peer, *address).is_some())
        .filter(|address| seen.insert(*address))
        .take(ADDRESSES_MAX)
        .chain(taken.clone())
        .zip(0u32..)
        .map(|(address, turn)| one(address, STAGGER * turn))
        .collect::<FuturesUnordered<_>>();
    let mut seeking = Box::pin(meet::seek(shared.clone(), peer, via));
    // The exchange of candidates, or the hole punching after it, may still find addresses.
    let (mut is_seeking, mut may_find) = (true, true);
    let mut found = 0;
    let mut why = DialFault::NoAddress;
    while may_find || !attempts.is_empty() {
        tokio::select! {
            Some(result) = attempts.next(), if !attempts.is_empty() => match result {
                Ok(connection) => return Ok(connection),
                Err(fault) if weight(fault) > weight(why) => why = fault,
                Err(_) => {}
            },
            has_begun = &mut seeking, if is_seeking => (is_seeking, may_find) = (false, has_begun),
            Ok(()) = changes.changed() => for detour in detours(&all) {
                if !taken.contains(&detour) {
                    taken.push(detour);
                    attempts.push(one(detour, Duration::ZERO));
                }
            },
            Some(address) = more.recv() => {
                if found < FOUND_MAX {
                    found += 1;
                    attempts.push(one(address, Duration::ZERO));
                }
            }
            // The dial is being cancelled.
            else => break,
        }
    }
    Err(why)
}

/// Dials one address, and notes the result.
async fn attempt_one(
    shared: &Shared,
    peer: NodeId,
    name: &str,
    address: SocketAddr,
    after: Duration,
) -> Result<Connection, DialFault> {
    // If hole punching found the address, it has already recorded the result.
    let is_found = shared.reach.how(&peer, address).is_some();
    let note = |outcome| {
        if !is_found {
            shared.reach.note(&peer, address, CandidateKind::Known, outcome);
        }
    };
    note(Outcome::Trying);
    let result = connect(shared, name, address, after).await;
    note(match &result {
        Ok(connection) => Outcome::Open { rtt: connection.rtt(PathId::ZERO).unwrap_or_default() },
        Err(why) => Outcome::Failed(*why),
    });
    result
}

async fn connect(
    shared: &Shared,
    name: &str,
    address: SocketAddr,
    after: Duration,
) -> Result<Connection, DialFault> {
    sleep(after).await;
    let config = shared.jumbo.client(address).unwrap_or_else(|| shared.client.clone());
    let connecting = shared.quic().ok_or(DialFault::Closed)?.connect_with(config, address, name);
    let connecting = connecting.map_err(|error| match error {
        ConnectError::EndpointStopping => DialFault::Closed,
        _ => DialFault::NoAddress,
    })?;
    connecting.await.map_err(|error| match error {
        ConnectionError::TimedOut | ConnectionError::Reset => DialFault::Timeout,
        ConnectionError::LocallyClosed => DialFault::Closed,
        ConnectionError::ConnectionClosed(close) if is_crypto(u64::from(close.error_code)) => {
            DialFault::WrongNode
        }
        ConnectionError::TransportError(error) if is_crypto(u64::from(error.code)) => DialFault::WrongNode,
        _ => DialFault::Refused,
    })
}

/// Returns whether this QUIC error code reports a failed handshake (RFC 9000 section 20.1).
fn is_crypto(code: u64) -> bool {
    (0x100..0x200).contains(&code)
}

/// Ranks faults. If several addresses fail, the most informative fault is reported.
fn weight(fault: DialFault) -> u8 {
    match fault {
        DialFault::WrongNode => 3,
        DialFault::Refused => 2,
        DialFault::Timeout => 1,
        _ => 0,
    }
}
