//! Holds this node's addresses on relays, each with its own [`turn::Client`](Client) (TP-39).
//!
//! - A relay without IPv4 (440) is asked for an IPv6 address.
//! - If a relay reports that the port is in use (437), it is asked from another port.
//! - UDP counts as blocked if there is an allocation over TCP, and neither relays nor peers answer
//!   a datagram. It also does if small datagrams pass, and those of the size that QUIC needs do not.
//! - If UDP is blocked, all traffic to the internet goes through the relay: dials, sealed requests
//!   and checks. So does traffic to an address family that the machine lacks. Traffic within the
//!   local network never uses a relay.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::addresses::canonical;
use super::allocation::Allocation;
use super::carrier::{Tunnel, Wire};
use super::choice::{Choice, Key, Known, key};
use super::connection::Link;
use super::endpoint::{Shared, entropy};
use super::event::Event;
use super::load::Load;
use super::punching::is_private;
use super::report::{Relay, RelayCredentials, RelayState, RelayTransport};
use super::routes::{Exit, Leaving};
use super::stun::{observe, observe_large};
use super::{dial, tls};
use crate::mapping::is_global;
use crate::stun::TransactionId;
use crate::turn::Family;

/// Most peers that get a request to test whether UDP is blocked.
const PEERS_ASKED: usize = 3;
/// How long a server has to answer, before UDP counts as blocked.
const JUDGE: Duration = Duration::from_millis(1500);
/// How many times in a row a large request must fail, while a small one gets its answer.
const SIZE_TESTS: usize = 4;
/// Shortest time between two tests of size that sessions ask for.
const SIZE_PAUSE: Duration = Duration::from_secs(10);
/// After an allocation that lasted this long, the relay is asked again at once.
const LASTING: Duration = Duration::from_secs(10);
/// Commands and messages that may wait for one allocation.
const INBOX: usize = 512;
/// How long to wait for a permission before the candidate is sent anyway.
const PERMIT: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Allocations {
    held: Mutex<BTreeMap<Key, Held>>,
    choice: Mutex<Choice>,
    udp: Mutex<Udp>,
    /// The same for large datagrams.
    large: Mutex<Udp>,
    /// When a session last asked for a test of large datagrams.
    size_doubted_at: Mutex<Option<Instant>>,
    pub(crate) tunnel: Tunnel,
    /// Counts the addresses that were added or removed.
    changed: watch::Sender<u64>,
}

/// Whether UDP leaves this network, as far as servers have shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Udp {
    #[default]
    Unknown,
    /// A server answered.
    Passes,
    /// No server answered.
    Blocked,
}

#[derive(Debug)]
struct Held {
    inbox: mpsc::Sender<Command>,
    exit: Exit,
    given: Option<Given>,
    load: Load,
    task: AbortHandle,
}

/// The addresses that a relay gave.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Given {
    pub(crate) relayed: SocketAddr,
    /// This node's address, as the relay sees it.
    pub(crate) mapped: SocketAddr,
}

/// An address of this node on a relay. If the node sends a datagram there, the relay returns it,
/// with the source address that it saw.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reflector {
    pub(crate) relayed: SocketAddr,
    pub(crate) mapped: SocketAddr,
    /// Stands for the route through the relay to `mapped`.
    pub(crate) there: SocketAddr,
}

/// A request to the task of an allocation.
#[derive(Debug)]
pub(crate) enum Command {
    /// A datagram from the relay.
    Input(Bytes),
    /// Requests a permission. The answer comes when the relay has granted or refused it.
    Permit(IpAddr, oneshot::Sender<()>),
    /// Sends a Binding request, to measure the round trip.
    Probe(TransactionId),
    /// The network changed, so the relay may know an old address.
    Restart,
}

impl Allocations {
    /// Returns this node's addresses on relays.
    pub(crate) fn relayed(&self) -> Vec<SocketAddr> {
        let is_useful = self.usefulness();
        let held = self.lock();
        held.iter()
            .filter(|(key, _)| is_useful(key))
            .filter_map(|(_, held)| Some(held.given?.relayed))
            .collect()
    }

    /// Returns a test for whether a relay can carry sessions.
    fn usefulness(&self) -> impl Fn(&Key) -> bool + use<> {
        let is_narrow = *lock(&self.large) == Udp::Blocked;
        move |key| !is_narrow || key.1 != RelayTransport::Udp
    }

    /// Returns the addresses that stand for `peer` through this node's relays, best first (TP-60).
    pub(crate) fn by_relays(&self, shared: &Shared, peer: SocketAddr) -> Vec<SocketAddr> {
        let is_useful = self.usefulness();
        let (mut held, peer, now) = (self.lock(), canonical(peer), Instant::now());
        let reaches =
            |held: &&mut Held| held.given.is_some_and(|given| given.relayed.is_ipv4() == peer.is_ipv4());
        let useful = held.iter_mut().filter(|(key, _)| is_useful(key)).map(|(_, held)| held);
        let mut usable = useful.filter(reaches).collect::<Vec<_>>();
        usable.sort_by_key(|held| held.load.cost(now));
        for (rank, held) in usable.iter_mut().enumerate() {
            held.load.is_in_use = rank == 0;
            if held.load.is_probe_due(now)
                && let Ok(transaction) = entropy()
            {
                held.load.probed(now, transaction);
                let _ = held.inbox.try_send(Command::Probe(transaction));
            }
        }
        usable.iter().map(|held| shared.routes.show(held.exit, peer)).collect()
    }

    /// Handles a relay's answer to a Binding request. Returns `false` if no probe waits for it.
    pub(crate) fn probe_answered(&self, shared: &Shared, relay: Key, transaction: TransactionId) -> bool {
        let rtt =
            self.lock().get_mut(&relay).and_then(|held| held.load.answered(Instant::now(), transaction));
        rtt.inspect(|rtt| measured(shared, relay.0, *rtt)).is_some()
    }

    /// Returns the best of [`Self::by_relays`], if a relay is the only way to the peer: UDP is
    /// blocked, or the node has no address in the peer's family.
    pub(crate) fn detour(&self, shared: &Shared, peer: SocketAddr) -> Option<SocketAddr> {
        let peer = canonical(peer);
        // No relay sends into this node's own network, and UDP is not blocked there.
        let is_only_way = !is_private(peer) && (self.is_tcp_only() || !shared.speaks(peer));
        is_only_way.then(|| self.by_relays(shared, peer).first().copied()).flatten()
    }

    /// Returns the relayed addresses over UDP that return datagrams to this node.
    pub(crate) fn reflectors(&self, shared: &Shared) -> Vec<Reflector> {
        let held = self.lock();
        let of = |(key, held): (&(SocketAddr, RelayTransport), &Held)| {
            let Given { relayed, mapped } = held.given.filter(|_| key.1 == RelayTransport::Udp)?;
            let there = shared.routes.show(held.exit, mapped);
            (relayed.is_ipv4() == mapped.is_ipv4()).then_some(Reflector { relayed, mapped, there })
        };
        held.iter().filter_map(of).collect()
    }

    /// Returns a channel that reports each address that is added or removed.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Waits until this node has an address on a relay that is not among `known`.
    pub(crate) async fn until_other_than(&self, known: &[SocketAddr]) {
        let mut changes = self.changes();
        while self.relayed().iter().all(|addr| known.contains(addr)) {
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Notes the addresses that a relay gave, or that they are gone.
    pub(crate) fn give(&self, relay: &Relay, given: Option<Given>) {
        if let Some(held) = self.lock().get_mut(&(canonical(relay.addr), relay.transport)) {
            held.given = given;
        }
        self.changed.send_modify(|count| *count += 1);
    }

    /// Notes that a relay gave an address, so it is no longer left out.
    pub(crate) fn gave(&self, relay: &Relay) {
        lock(&self.choice).gave(key(relay));
    }

    /// Returns whether all traffic must use TCP: no server answers a datagram, and there is an
    /// allocation over TCP.
    pub(crate) fn is_tcp_only(&self) -> bool {
        // A separate statement, so that this lock is free before the next one is taken.
        let is_blocked = [&self.udp, &self.large].iter().any(|udp| *lock(udp) == Udp::Blocked);
        is_blocked && self.has_stream()
    }

    /// Returns whether there is an allocation over TCP.
    fn has_stream(&self) -> bool {
        let is_up = |(key, held): (&Key, &Held)| held.given.is_some() && key.1 == RelayTransport::Tcp;
        self.lock().iter().any(is_up)
    }

    /// Notes that a server answered a datagram.
    pub(crate) fn udp_passes(&self) {
        *lock(&self.udp) = Udp::Passes;
    }

    /// Delivers a datagram from a relay. Returns `false` if `from` is not a relay.
    pub(crate) fn input(&self, from: SocketAddr, bytes: &Bytes) -> bool {
        let held = self.lock();
        let Some(held) = held.get(&(canonical(from), RelayTransport::Udp)) else { return false };
        self.udp_passes();
        held.inbox.try_send(Command::Input(bytes.clone())).is_ok()
    }

    /// Permits these addresses to send to this node's relayed ones. Waits for the relays, at most
    /// half a second.
    pub(crate) async fn permit(&self, ips: Vec<IpAddr>) {
        let inboxes = self.lock().values().map(|held| held.inbox.clone()).collect::<Vec<_>>();
        let mut permitted = Vec::new();
        for inbox in &inboxes {
            for ip in &ips {
                let (done, permission) = oneshot::channel();
                if inbox.try_send(Command::Permit(*ip, done)).is_ok() {
                    permitted.push(permission);
                }
            }
        }
        let _ = timeout(PERMIT, join_all(permitted)).await;
    }

    /// Asks every relay again.
    pub(crate) fn restart(&self) {
        lock(&self.choice).forget();
        *lock(&self.udp) = Udp::Unknown;
        *lock(&self.large) = Udp::Unknown;
        for held in self.lock().values() {
            let _ = held.inbox.try_send(Command::Restart);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, Held>> {
        lock(&self.held)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Holds addresses on the best of `relays`, and gives up those on other relays.
pub(crate) fn set(shared: &Arc<Shared>, relays: Vec<Known>) {
    let relays = lock(&shared.allocations.choice).set(relays);
    shared.reach.set_relays(relays);
    choose(shared);
}

/// Holds addresses on the best relays that are not left out.
fn choose(shared: &Arc<Shared>) {
    let mut held = shared.allocations.lock();
    let has_given = |key: &Key| held.get(key).is_some_and(|held| held.given.is_some());
    // A relay of an unsupported family would take the place of one that works.
    let speaks = |addr: SocketAddr| addr.ip().is_loopback() || shared.speaks(addr);
    let wanted = lock(&shared.allocations.choice).pick(Instant::now(), has_given, speaks);
    held.retain(|key, held| {
        let stays = wanted.iter().any(|known| known.key() == *key) && !held.task.is_finished();
        if !stays {
            held.task.abort();
            shared.routes.close_exit(held.exit);
        }
        stays
    });
    for known in wanted {
        let key = known.key();
        if held.contains_key(&key) {
            continue;
        }
        let (inbox, commands) = mpsc::channel(INBOX);
        let (exit, leaving) = shared.routes.open_exit(Some(key.0));
        let run = hold(shared.clone(), known, exit, commands, leaving);
        let task = shared.tasks.spawn(run);
        held.insert(key, Held { inbox, exit, given: None, load: Load::default(), task });
    }
}

/// Why an allocation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// There is no connection, or the relay gave no reason.
    Gone,
    /// The relay does not answer.
    Silent,
    Refused(u16),
    Redirected(SocketAddr),
    /// This machine is in another network.
    Moved,
}

/// Keeps an allocation on one relay until the relay fails. Then others are tried.
async fn hold(
    shared: Arc<Shared>,
    mut known: Known,
    exit: Exit,
    mut commands: mpsc::Receiver<Command>,
    mut leaving: mpsc::Receiver<Leaving>,
) {
    let mut wish = Wish::default();
    loop {
        nothing_passes(&shared.allocations, known.patience()).await;
        state(&shared, &known.relay, RelayState::Connecting);
        let (wire, arrivals) = match Wire::open(&shared, &known, wish.own_port).await {
            Ok(opened) => opened,
            Err(error) => {
                let is_untrusted = tls::is_untrusted(&error);
                let found = if is_untrusted { RelayState::Untrusted } else { RelayState::Unreachable };
                state(&shared, &known.relay, found);
                return leave_alone(&shared, &known, None);
            }
        };
        let Some(mut allocation) = Allocation::new(&shared, &known, exit, wire, wish.family) else { return };
        let end = allocation.run(&mut commands, &mut leaving, arrivals).await;
        let is_lasting = allocation.was_up && allocation.now() > LASTING;
        shared.allocations.give(&known.relay, None);
        match end {
            End::Moved => {}
            // The allocation worked until the relay lost it. So there is no reason to wait.
            End::Gone if is_lasting => {}
            End::Refused(440) if wish.family.is_none() => wish.family = Some(Family::V6),
            End::Refused(437) if !wish.own_port => wish.own_port = true,
            _ => return end_of(&shared, &known, end),
        }
        // The credentials may have changed, and a relay does not accept new ones for an existing
        // allocation. So a new port is used.
        let now = lock(&shared.allocations.choice).find(known.key());
        let Some(now) = now else { return };
        wish.own_port |= now.relay.credentials != known.relay.credentials;
        known = now;
    }
}

/// Notes why the node has no address on a relay any more, and tries others.
fn end_of(shared: &Arc<Shared>, known: &Known, end: End) {
    match end {
        End::Redirected(to) => {
            let mut choice = lock(&shared.allocations.choice);
            let rest = choice.redirect(Instant::now(), known.key(), to);
            shared.reach.set_relays(choice.all());
            drop(choice);
            return choose_after(shared, rest);
        }
        End::Refused(code) => {
            state(shared, &known.relay, RelayState::Refused(code));
            if known.lease.is_some() && matches!(code, 401 | 441) {
                shared.servers.refused();
            }
            return leave_alone(shared, known, Some(code));
        }
        End::Gone | End::Silent | End::Moved => state(shared, &known.relay, RelayState::Unreachable),
    }
    if known.relay.transport == RelayTransport::Udp && shared.allocations.has_stream() {
        shared.tasks.spawn(judge_udp(shared.clone()));
    }
    leave_alone(shared, known, None);
}

/// How to ask a relay again after its first refusal.
#[derive(Clone, Copy, Debug, Default)]
struct Wish {
    /// The family of the address, if the relay has no IPv4 (440).
    family: Option<Family>,
    /// Whether to use a new port, because an old allocation blocks the usual one (437).
    own_port: bool,
}

/// Leaves a relay out for a while, uses others, and tries it again after that.
fn leave_alone(shared: &Arc<Shared>, known: &Known, code: Option<u16>) {
    if code.is_none() {
        // Its host name may have another address by now.
        shared.servers.look_again();
    }
    let mut choice = lock(&shared.allocations.choice);
    let rest = choice.failed(Instant::now(), known.key(), code);
    shared.reach.set_relays(choice.all());
    drop(choice);
    choose_after(shared, rest);
}

/// Chooses relays now, and again when `rest` is over.
fn choose_after(shared: &Arc<Shared>, rest: Duration) {
    let weak = Arc::downgrade(shared);
    // A separate task, because choosing ends the task of the relay that failed.
    shared.tasks.spawn(async move {
        for pause in [Duration::ZERO, rest] {
            sleep(pause).await;
            let Some(shared) = weak.upgrade() else { return };
            choose(&shared);
        }
    });
}

/// Checks whether UDP is blocked, when there is an allocation over TCP. The relays that were asked
/// over UDP may simply be down. So this asks other relays, and peers that have answered before.
pub(crate) async fn judge_udp(shared: Arc<Shared>) {
    *lock(&shared.allocations.udp) = Udp::Unknown;
    let is_udp = |key: &&Key| key.1 == RelayTransport::Udp;
    let silent =
        shared.allocations.lock().keys().filter(is_udp).map(|key| key.0.ip()).collect::<BTreeSet<_>>();
    let relays = shared.reach.relays().into_iter().map(|relay| canonical(relay.addr));
    let relays = relays.filter(|addr| !silent.contains(&addr.ip()));
    let sessions = shared.peers().all_sessions();
    let peers = sessions.iter().filter(|link| !link.ways.is_relayed());
    let parked = shared.peers().parking.addrs(PEERS_ASKED);
    let peers = peers.map(|link| shared.remote_of(&link.connection)).chain(parked).take(PEERS_ASKED);
    let servers = relays.chain(peers).collect::<BTreeSet<_>>();
    let answers = servers.into_iter().map(|server| observe(&shared, server, JUDGE));
    // The results are not needed: the receiver of an answer records that UDP works.
    let _ = join_all(answers).await;
    let mut udp = lock(&shared.allocations.udp);
    if *udp == Udp::Unknown {
        *udp = Udp::Blocked;
        drop(udp);
        shared.allocations.changed.send_modify(|count| *count += 1);
    }
}

/// Tests large datagrams again, since a session has a poor path. Paths become narrow without notice.
pub(crate) fn doubt_size(shared: &Arc<Shared>) {
    let mut doubted_at = lock(&shared.allocations.size_doubted_at);
    if doubted_at.is_none_or(|at| at.elapsed() >= SIZE_PAUSE) {
        *doubted_at = Some(Instant::now());
        shared.tasks.spawn(judge_size(shared.clone()));
    }
}

/// Checks whether UDP carries the datagrams of QUIC to the internet. If it no longer does, sessions that
/// leave the local network are dialled again: small packets would keep them alive, but no data would pass.
pub(crate) async fn judge_size(shared: Arc<Shared>) {
    let Some(verdict) = test_size(&shared).await else { return };
    if core::mem::replace(&mut *lock(&shared.allocations.large), verdict) == verdict {
        return;
    }
    shared.allocations.changed.send_modify(|count| *count += 1);
    if verdict == Udp::Blocked {
        let sessions = shared.peers().all_sessions();
        let leaves = |link: &&Arc<Link>| link.ways.remotes().into_iter().all(|addr| !is_private(addr));
        sessions.iter().filter(leaves).for_each(|link| dial::again(&shared, link));
    }
}

/// Asks the public relays over UDP. One answer is enough. Returns `None` if small datagrams get none either.
async fn test_size(shared: &Shared) -> Option<Udp> {
    // Only a node is known to answer large requests.
    let is_node = |relay: &Relay| matches!(relay.credentials, RelayCredentials::Node(_));
    let nodes = shared.reach.relays().into_iter().filter(is_node).map(|relay| key(&relay));
    let is_held = |key: &Key| shared.allocations.lock().get(key).is_some_and(|held| held.given.is_some());
    let relays = nodes.filter(|key| key.1 == RelayTransport::Udp && is_global(key.0.ip()) && is_held(key));
    let relays = relays.map(|(addr, _)| addr).collect::<Vec<_>>();
    for _ in 0..SIZE_TESTS {
        let large = join_all(relays.iter().map(|relay| observe_large(shared, *relay, JUDGE))).await;
        if large.iter().any(Result::is_ok) {
            return Some(Udp::Passes);
        }
        let small = join_all(relays.iter().map(|relay| observe(shared, *relay, JUDGE))).await;
        if !small.iter().any(Result::is_ok) {
            return None;
        }
    }
    Some(Udp::Blocked)
}

/// Waits until there has been no address on any relay for `patience`. TCP and TLS are used only
/// then.
async fn nothing_passes(allocations: &Allocations, patience: Duration) {
    let mut changes = allocations.changes();
    let mut until = Instant::now() + patience;
    while !patience.is_zero() {
        changes.mark_unchanged();
        if !allocations.relayed().is_empty() {
            let _ = changes.changed().await;
            until = Instant::now() + patience;
        } else if timeout_at(until, changes.changed()).await.is_err() {
            return;
        }
    }
}

/// Reports the round trip to a relay.
pub(crate) fn measured(shared: &Shared, relay: SocketAddr, rtt: Duration) {
    if let Some(report) = shared.reach.relay_rtt(canonical(relay), rtt) {
        shared.events.try_send(Event::NatChanged(report));
    }
}

/// Reports the state of a relay.
pub(crate) fn state(shared: &Shared, relay: &Relay, state: RelayState) {
    if let Some(report) = shared.reach.relay_state(relay, state) {
        shared.events.try_send(Event::NatChanged(report));
    }
}
