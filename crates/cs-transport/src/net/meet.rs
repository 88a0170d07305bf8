//! Connects two nodes through a third node that both know: they exchange candidates by signals
//! (TP-31, TP-32), and both punch holes. Each address that answers becomes a path of the session.
//!
//! A node sends its addresses on relays as candidates, and the peer dials them at once. Before it
//! answers a Connect, a node asks its relays to permit the peer's addresses. The path through the
//! relay stays open next to a direct one (TP-39).
//!
//! A session has paths through two relays if it can, and chooses by TP-37 (TP-60).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use cs_identity::NodeId;
use futures::StreamExt;
use futures::future::{join, join_all};
use futures::stream::FuturesUnordered;
use noq::{FourTuple, PathError, PathStatus};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::addresses::{canonical, mapped, reachable};
use super::connection::Link;
use super::endpoint::{Shared, entropy};
use super::report::{CandidateKind, How, Outcome, RelayCredentials, Via};
use super::routes::is_route;
use super::signal::{self, SignalFault};
use super::{allocations, dial, nat, parking, punching};
use crate::mapping::is_global;
use crate::punch::{CheckKey, PunchConfig, is_allowed};
use crate::wire::{Candidate, CandidateSource, Connect, MAX_CANDIDATES};

/// Nodes that are asked to forward a signal.
const VIA_MAX: usize = 3;
/// Time limit of a signal and its answer.
const SIGNAL: Duration = Duration::from_secs(5);
/// Time limit for reaching a node that forwards signals.
const REACH_VIA: Duration = Duration::from_secs(5);
/// Addresses of a peer that are tried through this node's own relay.
const BY_RELAY_MAX: usize = 3;
/// Addresses of interfaces among the candidates. A machine with many containers has more, which
/// would leave no room for its outside addresses.
const HOSTS_MAX: usize = MAX_CANDIDATES - 8;
/// Addresses of a peer that a relay is asked to permit.
const PERMITS_MAX: usize = 8;
/// Attempts to open a path. The peer may first have to send connection IDs.
const OPENS: u32 = 10;
/// The same for the first direct one, which may have to wait until the peer has closed another path.
const OPENS_DIRECT: u32 = 30;
const OPEN_AGAIN: Duration = Duration::from_millis(100);
/// Interval at which a relayed session looks for a direct path: the first one, and the longest. One
/// that carries little looks twice, and then waits for the longest time.
const RENEW_FIRST: Duration = Duration::from_secs(10);
const RENEW_MOST: Duration = Duration::from_secs(3600);
/// The same after this node got a new address on a relay, which shows that its network passes more than before.
const RENEW_SOON: Duration = Duration::from_secs(3);
/// Interval at which a session checks whether it has become relayed.
const RENEW_LOOK: Duration = Duration::from_secs(30);
/// Interval at which a relayed session looks at the bytes that it has carried.
const WORTH_LOOK: Duration = Duration::from_secs(2);

/// Asks `peer` through any of `via` to punch holes. Returns whether both sides do so now, or
/// `false` if no node could forward the signal.
pub(crate) async fn seek(shared: Arc<Shared>, peer: NodeId, via: Vec<Via>) -> bool {
    let via = via.into_iter().filter(|via| via.node != peer && via.node != shared.me).take(VIA_MAX);
    let via = via.collect::<Vec<_>>();
    if via.is_empty() {
        return false;
    }
    shared.reach.set_vias(peer, via.clone());
    let links = via.iter().map(|via| link_to(&shared, via)).collect::<FuturesUnordered<_>>();
    let Some(offer) = gather(&shared, &[]).await else { return false };
    let (shared, offer) = (&shared, &offer);
    let asks = links
        .filter_map(|link| async move { link })
        .map(|link| async move { signal::ask(shared, &link, &peer, offer, SIGNAL).await });
    let mut asks = Box::pin(asks.buffer_unordered(VIA_MAX));
    while let Some(answer) = asks.next().await {
        match answer {
            Ok(answer) => {
                begin(shared, peer, Side::Asker, offer, &answer);
                return true;
            }
            Err(SignalFault::NoWay | SignalFault::Timeout | SignalFault::Refused) => {
                shared.tally.signals_lost.add();
            }
        }
    }
    false
}

/// Answers a request to connect from the authenticated node `from`, with this node's candidates.
pub(crate) async fn answer(
    shared: &Arc<Shared>,
    link: &Arc<Link>,
    from: NodeId,
    question: Connect,
) -> Option<Connect> {
    if from == shared.me {
        return None;
    }
    if from != link.peer.node {
        let addrs = vec![shared.remote_of(&link.connection)];
        shared.reach.set_vias(from, vec![Via { node: link.peer.node, addrs }]);
    }
    // The same request comes through several nodes. All get one answer, and there is one attempt.
    if let Some(answer) = shared.reach.answered(&from, &question.nonce) {
        return Some(answer);
    }
    // The peer may ask because this node's network loses its large packets.
    if shared.peers().link_with(&from).is_some() {
        allocations::doubt_size(shared);
    }
    // The peer may send to this node's relayed addresses as soon as it knows them.
    let (answer, ()) = join(gather(shared, &[]), shared.allocations.permit(ips(&question))).await;
    let answer = answer?;
    let answer = shared.reach.set_answered(from, question.nonce, answer);
    begin(shared, from, Side::Answerer, &answer, &question);
    Some(answer)
}

/// Looks for a direct path again when needed, over the session itself or through nodes that
/// forwarded signals before.
pub(crate) async fn renew_on_demand(shared: &Arc<Shared>, link: &Arc<Link>) {
    let (mut wait, mut was_worth) = (RENEW_FIRST, false);
    let mut due = Instant::now() + drawn(wait);
    let mut offered = shared.allocations.relayed();
    loop {
        let (is_dialler, is_relayed) = (link.dialled, link.ways.is_relayed());
        tokio::select! {
            () = link.renew.notified() => wait = RENEW_FIRST,
            () = sleep_until(due), if is_dialler && is_relayed => {
                wait = if was_worth || wait == RENEW_FIRST { (wait * 2).min(RENEW_MOST) } else { RENEW_MOST };
            }
            () = until_worth(link), if !was_worth && is_relayed => (wait, was_worth) = (RENEW_FIRST, true),
            () = shared.allocations.until_other_than(&offered), if is_relayed => {
                sleep(drawn(RENEW_SOON)).await;
                wait = RENEW_FIRST;
            }
            _ = link.connection.closed() => return,
            // The kind of path may have changed.
            () = sleep(RENEW_LOOK) => continue,
        }
        offered = shared.allocations.relayed();
        tokio::select! {
            // Boxed, because it is large and rarely runs.
            () = Box::pin(renew(shared, link)) => {}
            _ = link.connection.closed() => return,
        }
        due = Instant::now() + drawn(wait);
    }
}

/// Waits until a session has carried enough for the birthday method. The acceptor waits for more, since
/// the dialler asks first, unless it runs an earlier version.
async fn until_worth(link: &Link) {
    while link.carried() < punching::WORTH_BYTES * if link.dialled { 1 } else { 8 } {
        sleep(WORTH_LOOK).await;
    }
}

/// Returns a random time between half of `most` and `most`. If sessions of one node renewed at
/// once, they would compete for the sockets of the birthday method.
fn drawn(most: Duration) -> Duration {
    let [chance] = entropy().unwrap_or([u8::MAX]);
    most / 2 + most * u32::from(chance) / 510
}

async fn renew(shared: &Arc<Shared>, link: &Arc<Link>) {
    let peer = link.peer.node;
    allocations::doubt_size(shared);
    let Some(offer) = gather(shared, &[]).await else { return };
    let vias = shared.reach.vias(&peer);
    let through = join_all(vias.iter().map(|via| link_to(shared, via))).await;
    let links = core::iter::once(link.clone()).chain(through.into_iter().flatten());
    let offer = &offer;
    let mut asks = links
        .map(|link| async move { signal::ask(shared, &link, &peer, offer, SIGNAL).await })
        .collect::<FuturesUnordered<_>>();
    while let Some(answer) = asks.next().await {
        if let Ok(answer) = answer {
            return begin(shared, peer, Side::Asker, offer, &answer);
        }
    }
}

/// How a node took part in the exchange of candidates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Asker,
    Answerer,
    /// Both nodes have read the other's card, and both dial (TP-62).
    Reader,
}

/// Dials a peer and punches holes, after both have read the other's card (TP-62).
pub(crate) fn by_cards(shared: &Arc<Shared>, peer: NodeId, mine: &Connect, theirs: &Connect) {
    let allowed = theirs.candidates.iter().filter(|candidate| is_allowed(candidate, false));
    dial_if_idle(shared, peer, allowed.map(|candidate| candidate.addr).collect());
    begin(shared, peer, Side::Reader, mine, theirs);
}

/// Dials a peer, unless there is a connection or a dial.
pub(crate) fn dial_if_idle(shared: &Arc<Shared>, peer: NodeId, addrs: Vec<SocketAddr>) {
    let peers = shared.peers();
    let is_idle = peers.link_with(&peer).is_none() && peers.dialling(&peer).is_none();
    drop(peers);
    if is_idle {
        dial::start(shared, peer, addrs, Vec::new());
    }
}

/// Starts hole punching with the peer's candidates, and uses a relay in the meantime.
fn begin(shared: &Arc<Shared>, peer: NodeId, side: Side, mine: &Connect, theirs: &Connect) {
    let is_asker = side == Side::Asker || (side == Side::Reader && shared.me < peer);
    let (asker, answerer) = if is_asker { (mine, theirs) } else { (theirs, mine) };
    let key = CheckKey::derive(&asker.nonce, &answerer.nonce);
    let loopback = shared.local.iter().any(|local| local.ip().is_loopback());
    let usable = |candidate: &&Candidate| {
        let speaks = shared.speaks(candidate.addr);
        if !speaks {
            let kind = kind_of(candidate.source);
            shared.reach.note(&peer, candidate.addr, kind, Outcome::NoSocket);
        }
        speaks && is_allowed(candidate, loopback) && !is_route(candidate.addr)
    };
    let permits = shared.clone();
    let theirs_at = ips(theirs);
    shared.tasks.spawn(async move { permits.allocations.permit(theirs_at).await });
    // A relay needs no hole punching. Its quick success would end the attempt before a direct path
    // is found.
    let is_relayed = |candidate: &Candidate| candidate.source == CandidateSource::Relayed;
    let usable = theirs.candidates.iter().filter(usable).copied();
    let (relayed, remote) = usable.partition::<Vec<_>, _>(is_relayed);
    for candidate in relayed.iter().chain(&remote) {
        shared.reach.note(&peer, candidate.addr, kind_of(candidate.source), Outcome::Trying);
    }
    for candidate in relayed {
        offer(shared, peer, candidate.addr, How::Relayed);
    }
    by_own_relay(shared, peer, &theirs.candidates);
    let config = PunchConfig { key, is_asker, local_nat: mine.nat, remote_nat: theirs.nat, remote };
    punching::start(shared, peer, side, config);
}

/// Offers paths through this node's own relay. They are needed if UDP is blocked, or this node
/// cannot send to any relayed address of the peer.
fn by_own_relay(shared: &Arc<Shared>, peer: NodeId, candidates: &[Candidate]) {
    let of = |source| candidates.iter().filter(move |candidate| candidate.source == source);
    let is_tcp_only = shared.allocations.is_tcp_only();
    if !is_tcp_only && of(CandidateSource::Relayed).any(|candidate| shared.speaks(candidate.addr)) {
        return;
    }
    let outside = of(CandidateSource::Relayed)
        .chain(of(CandidateSource::Mapped))
        .chain(of(CandidateSource::Reflexive))
        .chain(of(CandidateSource::Host));
    // If the peer is itself the relay, a path through the relay adds nothing.
    let is_relay =
        shared.reach.relays().iter().any(|relay| relay.credentials == RelayCredentials::Node(peer));
    if is_relay && !is_tcp_only {
        return;
    }
    let routes = |candidate: &Candidate| shared.allocations.by_relays(shared, candidate.addr);
    let routes = outside.take(BY_RELAY_MAX).map(routes).collect::<Vec<_>>();
    // A path through the second relay takes over if the first becomes slow (TP-60). One of the
    // session's paths is reserved for a direct one, unless UDP is blocked.
    let second = routes.iter().find_map(|routes| routes.get(1));
    let all = routes.iter().filter_map(|routes| routes.first()).chain(second);
    for addr in all.take(BY_RELAY_MAX + usize::from(is_tcp_only)) {
        offer(shared, peer, *addr, How::Relayed);
    }
}

/// Returns the addresses from which a peer may send.
fn ips(connect: &Connect) -> Vec<IpAddr> {
    let all = connect.candidates.iter().map(|candidate| candidate.addr.ip());
    all.collect::<BTreeSet<_>>().into_iter().take(PERMITS_MAX).collect()
}

/// Offers an address at which the peer answers. The session takes it as a path, or the dial as a
/// further address.
pub(crate) fn offer(shared: &Arc<Shared>, peer: NodeId, addr: SocketAddr, how: How) {
    shared.reach.set_how(peer, addr, how);
    let (link, dial) = {
        let peers = shared.peers();
        (peers.link_with(&peer).cloned(), peers.dialling(&peer))
    };
    match (link, dial) {
        (Some(link), _) if link.dialled => {
            shared.tasks.spawn(open_path(shared.clone(), link, addr));
        }
        // The other side opens the path.
        (Some(_), _) => {}
        (None, Some(dial)) => drop(dial.send(addr)),
        (None, None) => {}
    }
}

/// Opens paths to the addresses that were found during the handshake.
pub(crate) fn offer_found(shared: &Arc<Shared>, link: &Arc<Link>) {
    if link.dialled {
        for addr in shared.reach.found(&link.peer.node) {
            shared.tasks.spawn(open_path(shared.clone(), link.clone(), addr));
        }
    }
}

/// Opens a standby path. The monitor chooses the one for data.
async fn open_path(shared: Arc<Shared>, link: Arc<Link>, addr: SocketAddr) {
    let peer = link.peer.node;
    let note = |outcome| {
        if shared.reach.how(&peer, addr) == Some(How::Relayed) {
            let addr = shared.routes.behind(addr).map_or(addr, |(_, peer)| peer);
            shared.reach.note(&peer, addr, CandidateKind::Relayed, outcome);
        }
    };
    let four = FourTuple::from_remote(mapped(addr));
    let is_relayed = shared.reach.how(&peer, addr) == Some(How::Relayed);
    let is_first_direct = || !is_relayed && link.ways.is_relayed();
    let mut may_displace = is_first_direct();
    for _ in 0..if may_displace { OPENS_DIRECT } else { OPENS } {
        match timeout(SIGNAL, link.connection.open_path_ensure(four, PathStatus::Backup)).await {
            Ok(Err(PathError::MaxPathIdReached)) if may_displace => {
                may_displace = !link.ways.close_spare(&link.connection);
            }
            Ok(Err(PathError::RemoteCidsExhausted | PathError::MaxPathIdReached)) => {}
            Ok(Ok(path)) => return note(Outcome::Open { rtt: path.stats().rtt }),
            _ => return note(Outcome::NoAnswer { sent: 1 }),
        }
        sleep(OPEN_AGAIN).await;
    }
    // noq never gets the place of a path back if the peer has not seen that path.
    if is_first_direct() {
        dial::instead(&shared, &link, addr);
    }
}

/// Returns the session with a node that forwards signals, and dials it if necessary.
async fn link_to(shared: &Arc<Shared>, via: &Via) -> Option<Arc<Link>> {
    let mut ups = shared.ups.subscribe();
    let known = timeout(REACH_VIA, parking::link_with(shared, &via.node)).await.ok()?;
    if known.is_some() || via.addrs.is_empty() {
        return known;
    }
    dial::start(shared, via.node, via.addrs.clone(), Vec::new());
    let up = async {
        loop {
            if let Some(link) = shared.peers().link_with(&via.node).cloned() {
                return Some(link);
            }
            ups.changed().await.ok()?;
        }
    };
    timeout(REACH_VIA, up).await.ok().flatten()
}

/// Collects this node's candidates, after asking servers from which address they see it.
pub(crate) async fn gather(shared: &Arc<Shared>, stun: &[SocketAddr]) -> Option<Connect> {
    let hosts = shared.local.iter().flat_map(|local| reachable(*local)).map(canonical);
    let is_loopback = shared.local.iter().any(|local| local.ip().is_loopback());
    let mut hosts = hosts.filter(|host| is_loopback || !host.ip().is_loopback()).collect::<Vec<_>>();
    hosts.sort_by_key(|host| !is_global(host.ip()));
    let outside = nat::look(shared, stun).await;
    let mapped = shared.reach.mapped();
    let all = (hosts.iter().take(HOSTS_MAX).map(|addr| (CandidateSource::Host, *addr)))
        .chain(mapped.into_iter().map(|addr| (CandidateSource::Mapped, addr)))
        .chain(outside.seen.into_iter().map(|addr| (CandidateSource::Reflexive, addr)))
        .chain(shared.allocations.relayed().into_iter().map(|addr| (CandidateSource::Relayed, addr)));
    let mut candidates = Vec::<Candidate>::new();
    for (source, addr) in all {
        let is_known = candidates.iter().any(|known| known.addr == addr);
        if !is_known && candidates.len() < MAX_CANDIDATES && addr.port() != 0 && !is_route(addr) {
            candidates.push(Candidate { source, addr });
        }
    }
    Some(Connect { nonce: entropy().ok()?, nat: outside.hint, candidates })
}

fn kind_of(source: CandidateSource) -> CandidateKind {
    match source {
        CandidateSource::Host => CandidateKind::Host,
        CandidateSource::Reflexive => CandidateKind::Reflexive,
        CandidateSource::Mapped => CandidateKind::Mapped,
        CandidateSource::Relayed => CandidateKind::Relayed,
    }
}
