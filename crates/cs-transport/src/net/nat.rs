//! Finds out what kind of NAT this node's IPv4 is behind (TP-45).
//!
//! - *Mapping*: up to three servers report from which address they see the node. The node also
//!   sends a request to each of its relayed addresses. The relay returns it, and reports the
//!   address that it saw at this other port.
//! - If two servers see the same address, the NAT uses one outside port for all destinations. If
//!   there is only one server, two of its ports must see the same address. This is reported as
//!   `PortIndependent`, because nothing is known about other servers.
//! - If a server sees an address of this machine, there is no NAT.
//! - *Steps*: if the ports differ, three new sockets ask one server at once. If their ports all
//!   rise or all fall, by at most 64, the smallest difference is the step. The last port is sent as
//!   part of the outside address, because the NAT continues from there.
//! - *Filter*: a datagram is sent from a new relayed address to the node, before the node has sent
//!   anything there. If such datagrams arrive only after the node has sent, the NAT filters by
//!   port.
//! - A server with two addresses is also asked as in TP-29, from a new socket.
//!
//! The results are dropped when the addresses of the machine change.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::{join, join_all};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until, timeout};

use super::addresses::{canonical, reachable};
use super::allocations::{Reflector, measured};
use super::endpoint::{Shared, entropy};
use super::event::Event;
use super::punching::is_private;
use super::report::{NatFiltering, NatMapping, RelayTransport};
use super::routes::is_route;
use super::stun::{observe, reflected};
use super::system::receive;
use crate::mapping::is_global;
use crate::punch::judge_ports;
use crate::stun::{Behaviour, Discovery, DiscoveryOutput, Message, binding_request, read_binding_answer};
use crate::wire::NatHint;

/// Servers that are asked for this node's outside address before candidates are sent.
const SERVERS_MAX: usize = 3;
/// Peers of parked sessions that are considered as servers.
const PARKED_MAX: usize = 16;
/// Time limit for their answers.
const OBSERVE: Duration = Duration::from_millis(600);
/// How often they are asked after a relay has given an address, while too few answer in time.
const LOOKS_MAX: usize = 4;
/// Sockets that show whether the NAT counts ports in steps.
const COUNTERS: usize = 3;
/// After this time without an answer, new sockets ask the server again.
const COUNT: Duration = Duration::from_millis(300);
const COUNTS_MAX: usize = 2;
/// How long to wait for a datagram from a new relayed address.
const TEST_WAIT: Duration = Duration::from_secs(1);
/// Runs of the discovery of RFC 5780. A run takes a missing answer for a filter, but the answer may
/// have been lost.
const DISCOVERIES: usize = 2;

/// The address at which one server sees this node.
#[derive(Clone, Copy, Debug)]
struct View {
    server: SocketAddr,
    seen: SocketAddr,
}

/// What servers see of this node now.
#[derive(Debug)]
pub(crate) struct Outside {
    pub(crate) hint: NatHint,
    /// This node's outside addresses, best first. If the NAT counts ports, the newest address is
    /// first, because the NAT continues from there. Reports of relays come before those of peers. A
    /// peer may be behind a router that changes the sender's address.
    pub(crate) seen: Vec<SocketAddr>,
}

/// Asks all servers from the shared socket. Those of `stun` come first.
pub(crate) async fn look(shared: &Shared, stun: &[SocketAddr]) -> Outside {
    let servers = servers(shared, stun);
    let asked = servers.iter().map(|server| async move {
        let asked_at = Instant::now();
        let seen = observe(shared, *server, OBSERVE).await.ok()?;
        measured(shared, *server, asked_at.elapsed());
        Some(View { server: *server, seen })
    });
    let mut reflectors = shared.allocations.reflectors(shared);
    reflectors.retain(|reflector| !shared.reach.is_testing(reflector.relayed));
    let reflected = reflectors.iter().map(|reflector| async move {
        // The relay returns the request only if the sender is permitted.
        shared.allocations.permit(vec![reflector.mapped.ip()]).await;
        let seen = reflected(shared, reflector.relayed, OBSERVE).await?;
        Some(View { server: reflector.relayed, seen })
    });
    let (asked, reflected) = join(join_all(asked), join_all(reflected)).await;
    let mut seen = asked.iter().flatten().map(|view| view.seen).collect::<Vec<_>>();
    let views = asked.into_iter().chain(reflected).flatten().collect::<Vec<_>>();
    let mapping = judge_mapping(&own(shared), &views);
    let hint = match mapping {
        NatMapping::Unknown => NatHint::Unknown,
        NatMapping::Public | NatMapping::EndpointIndependent | NatMapping::PortIndependent => NatHint::Cone,
        NatMapping::AddressDependent | NatMapping::AddressAndPortDependent => {
            let ports = match servers.first() {
                Some(server) => count(*server).await,
                None => Vec::new(),
            };
            match judge_ports(&ports) {
                counts @ NatHint::Sequential(_) => {
                    seen.splice(0..0, ports.last().copied());
                    counts
                }
                _ => NatHint::Symmetric,
            }
        }
    };
    if let Some(report) = shared.reach.judged(mapping, hint) {
        shared.events.try_send(Event::NatChanged(report));
    }
    if seen.is_empty() {
        seen = shared.reach.nat().reflexive;
    }
    Outside { hint, seen }
}

/// Tests the filter of the NAT, after a relay has given an address.
pub(crate) async fn find_out(shared: Arc<Shared>, server: SocketAddr) {
    let own = own(&shared);
    // A public address may have a firewall, which filters as a NAT does.
    let is_public = |ip: IpAddr| ip.is_ipv4() && is_global(ip);
    let fresh = |it: &Reflector| is_public(it.mapped.ip()) || !own.contains(&it.mapped.ip());
    let reflectors = shared.allocations.reflectors(&shared).into_iter().filter(fresh);
    // This must come first, because a datagram to the relayed address would open the NAT for it.
    let tests = join_all(reflectors.map(|reflector| test_filter(&shared, reflector))).await;
    for _ in 0..LOOKS_MAX {
        if look(&shared, &[]).await.hint != NatHint::Unknown {
            break;
        }
    }
    if let Some(report) = shared.reach.tested(judge_tests(&shared, &tests).await) {
        shared.events.try_send(Event::NatChanged(report));
    }
    // Over IPv6 every device looks public, even if its IPv4 is translated.
    let discoveries = if server.is_ipv4() { DISCOVERIES } else { 0 };
    for _ in 0..discoveries {
        let behaviour = discover(server).await.unwrap_or_default();
        if let Some(report) = shared.reach.discovered(&own, behaviour) {
            shared.events.try_send(Event::NatChanged(report));
        }
    }
}

/// Returns whether a datagram from a relayed address arrives, although the node has only sent to
/// the relay's own port. Returns `None` if the node has already sent to that address.
async fn test_filter(shared: &Shared, reflector: Reflector) -> (Reflector, Option<bool>) {
    if !shared.reach.begin_test(reflector.relayed) {
        return (reflector, None);
    }
    shared.allocations.permit(vec![reflector.mapped.ip()]).await;
    let heard = reflected(shared, reflector.there, TEST_WAIT).await;
    shared.reach.end_test(reflector.relayed);
    (reflector, Some(heard == Some(reflector.relayed)))
}

/// Derives the filter from these results. Silence counts only if the same datagrams arrive after
/// the node has sent to the relayed address.
async fn judge_tests(shared: &Shared, tests: &[(Reflector, Option<bool>)]) -> NatFiltering {
    let mut verdict = NatFiltering::Unknown;
    for (reflector, came) in tests {
        match came {
            Some(true) => return NatFiltering::PortIndependent,
            Some(false) if reflected(shared, reflector.there, TEST_WAIT).await == Some(reflector.relayed) => {
                verdict = NatFiltering::AddressAndPortDependent;
            }
            _ => {}
        }
    }
    verdict
}

/// Runs the behaviour discovery of RFC 5780 from a socket of its own.
async fn discover(server: SocketAddr) -> Option<Behaviour> {
    let any: SocketAddr = if server.is_ipv4() { ([0; 4], 0).into() } else { ([0u16; 8], 0).into() };
    let socket = UdpSocket::bind(any).await.ok()?;
    let started = Instant::now();
    let mut discovery = Discovery::new(Duration::ZERO, server, entropy().ok()?);
    let mut buffer = [0; 1500];
    loop {
        while let Some(output) = discovery.poll_output() {
            match output {
                // An error concerns only this datagram.
                DiscoveryOutput::Send { to, bytes } => drop(socket.send_to(&bytes, to).await),
                DiscoveryOutput::Done(behaviour) => return Some(behaviour),
            }
        }
        let due = discovery.poll_timeout().map(|at| started + at);
        tokio::select! {
            Ok((length, from)) = receive(&socket, &mut buffer) => {
                let bytes = buffer.get(..length).unwrap_or_default();
                // Datagrams from others are ignored.
                let _ = discovery.handle_input(started.elapsed(), canonical(from), bytes);
            }
            () = sleep_until(due?) => discovery.handle_timeout(started.elapsed()),
        }
    }
}

/// Returns the outside ports of new sockets, in the order in which they sent. They show whether the
/// NAT counts, and where it is now.
async fn count(server: SocketAddr) -> Vec<SocketAddr> {
    for _ in 0..COUNTS_MAX {
        let mut sockets = Vec::new();
        for _ in 0..COUNTERS {
            let Ok(socket) = UdpSocket::bind(SocketAddr::from(([0; 4], 0))).await else { return Vec::new() };
            let Ok(transaction) = entropy() else { return Vec::new() };
            if socket.send_to(&binding_request(transaction), server).await.is_ok() {
                sockets.push((socket, transaction));
            }
        }
        let answers = sockets.iter().map(|(socket, transaction)| async move {
            let mut buffer = [0; 500];
            loop {
                let (length, from) = timeout(COUNT, socket.recv_from(&mut buffer)).await.ok()?.ok()?;
                let answer = Message::from_bytes(buffer.get(..length)?);
                let Ok(answer) =
                    answer.and_then(|answer| Ok((answer.transaction(), read_binding_answer(&answer)?)))
                else {
                    continue;
                };
                if answer.0 == *transaction && canonical(from) == server {
                    return Some(canonical(answer.1));
                }
            }
        });
        let seen = join_all(answers).await.into_iter().collect::<Option<Vec<_>>>();
        if let Some(seen) = seen.filter(|seen| seen.len() == COUNTERS) {
            return seen;
        }
    }
    Vec::new()
}

/// Returns the servers that can see this node's outside address: `stun`, relays, then peers, and
/// each machine once.
fn servers(shared: &Shared, stun: &[SocketAddr]) -> Vec<SocketAddr> {
    if shared.allocations.is_tcp_only() {
        return Vec::new();
    }
    let relays = shared.reach.relays().into_iter();
    let relays = relays.filter(|relay| relay.transport == RelayTransport::Udp).map(|relay| relay.addr);
    // Taken one by one, because a node can have thousands of sessions, and needs only a few.
    let next = |after| shared.peers().session_after(after);
    let links = core::iter::successors(next(None), |link| next(Some(link.session())));
    // A peer behind a relay can be reached only through that relay.
    let straight = links.filter(|link| !link.ways.is_relayed());
    let peers = straight.map(|link| shared.remote_of(&link.connection));
    let parked = shared.peers().parking.addrs(PARKED_MAX);
    choose(stun.iter().copied().chain(relays).chain(peers).chain(parked))
}

/// Returns the first suitable servers, and does not look at the rest.
fn choose(candidates: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut servers = Vec::<SocketAddr>::new();
    for server in candidates.map(canonical) {
        // On one machine every node has the same address, and only ports differ.
        let is_known = servers.iter().any(|known| known.ip() == server.ip() && !server.ip().is_loopback());
        // A server in the same network does not see the NAT.
        let is_inside = is_private(server) && !server.ip().is_loopback();
        if !is_known && !is_inside && !is_route(server) && server.is_ipv4() {
            servers.push(server);
        }
        if servers.len() == SERVERS_MAX {
            break;
        }
    }
    servers
}

/// Returns the addresses of this machine.
fn own(shared: &Shared) -> BTreeSet<IpAddr> {
    shared.local.iter().flat_map(|local| reachable(*local)).map(|addr| canonical(addr).ip()).collect()
}

/// Derives how the NAT maps addresses.
fn judge_mapping(own: &BTreeSet<IpAddr>, views: &[View]) -> NatMapping {
    let views = views.iter().filter(|view| view.seen.is_ipv4()).collect::<Vec<_>>();
    if views.iter().any(|view| own.contains(&view.seen.ip())) {
        return NatMapping::Public;
    }
    let pairs =
        || views.iter().zip(1..).flat_map(|(one, next)| views.iter().skip(next).map(move |two| (one, two)));
    // Returns whether the views agree: those from two ports of one server, or those of two servers.
    // `None` if there are no such views.
    let same = |of_one: bool| {
        let mut of = pairs().filter(|(one, two)| (one.server.ip() == two.server.ip()) == of_one).peekable();
        of.peek().is_some().then(|| of.all(|(one, two)| one.seen == two.seen))
    };
    match (same(true), same(false)) {
        (None, None) => NatMapping::Unknown,
        (Some(false), _) => NatMapping::AddressAndPortDependent,
        (_, Some(false)) => NatMapping::AddressDependent,
        (_, Some(true)) => NatMapping::EndpointIndependent,
        (Some(true), None) => NatMapping::PortIndependent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(views: &[([u8; 2], u16)]) -> NatMapping {
        let view = |([host, port], seen): &([u8; 2], u16)| View {
            server: SocketAddr::from(([62, 0, 0, *host], u16::from(*port))),
            seen: SocketAddr::from(([62, 0, 9, 9], *seen)),
        };
        judge_mapping(&BTreeSet::new(), &views.iter().map(view).collect::<Vec<_>>())
    }

    #[test]
    fn tp_45_the_choice_of_servers_looks_at_few_sessions() {
        let mut looked_at = 0;
        let peers = (1..=200).map(|host| {
            looked_at += 1;
            SocketAddr::from(([62, 0, 0, host], 7))
        });
        assert_eq!(choose(peers).len(), SERVERS_MAX);
        assert_eq!(looked_at, SERVERS_MAX);
    }

    /// TP-45. Without servers, the result is unknown.
    #[test]
    fn tp_45_the_reports_of_servers_show_how_a_nat_maps() {
        assert_eq!(judge(&[]), NatMapping::Unknown);
        assert_eq!(judge(&[([1, 1], 7)]), NatMapping::Unknown);
        assert_eq!(judge(&[([1, 1], 7), ([1, 2], 7)]), NatMapping::PortIndependent);
        assert_eq!(judge(&[([1, 1], 7), ([1, 2], 8)]), NatMapping::AddressAndPortDependent);
        assert_eq!(judge(&[([1, 1], 7), ([2, 1], 7)]), NatMapping::EndpointIndependent);
        assert_eq!(judge(&[([1, 1], 7), ([2, 1], 8)]), NatMapping::AddressDependent);
        assert_eq!(judge(&[([1, 1], 7), ([1, 2], 7), ([2, 1], 8)]), NatMapping::AddressDependent);
        assert_eq!(judge(&[([1, 1], 7), ([2, 1], 8), ([1, 2], 9)]), NatMapping::AddressAndPortDependent);
    }

    #[test]
    fn tp_45_a_node_seen_at_its_own_address_has_no_nat() {
        let (server, seen) = (([62, 0, 0, 1], 1).into(), SocketAddr::from(([62, 0, 9, 9], 7)));
        assert_eq!(judge_mapping(&BTreeSet::from([seen.ip()]), &[View { server, seen }]), NatMapping::Public);
    }
}
