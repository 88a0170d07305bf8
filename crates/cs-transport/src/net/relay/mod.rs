//! The relay of an endpoint: connects the TURN server to sockets, streams and a clock (TP-24 to
//! TP-28).
//!
//! A relay on a private address may send a Binding request to its first client, to learn its own
//! outside address (TP-47).

mod config;
mod corners;
mod sockets;
mod streams;

use core::net::{IpAddr, SocketAddr};
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use cs_identity::{NodeId, SecretKey};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout};

use self::corners::Corners;
use self::sockets::RelayedSocket;
use super::addresses::reachable;
use super::config::BindError;
use super::counters::Tally;
use super::endpoint::entropy;
use super::socket::DatagramSender;
use super::tasks::Tasks;
use crate::mapping::is_global;
use crate::stun::Message;
use crate::turn::server::{AllocationId, Output, ServerCounters};
use crate::turn::{Accounts, Family, Server, Transport, server::FiveTuple};

pub use self::config::{Alternate, RelayConfig};

/// Time limit for a client to report this host's outside address. It is less than a client waits
/// for its allocation.
pub(crate) const ASKING: Duration = Duration::from_millis(400);
/// Messages that may wait for a stream. If the reader is slower, datagrams are lost, as on any slow
/// path.
const STREAM_QUEUE: usize = 64;

#[derive(Debug)]
pub(crate) struct RelayService {
    config: RelayConfig,
    outside: Mutex<Outside>,
    /// Whether a client is being asked for this host's outside address.
    is_asking: AtomicBool,
    /// Notified when the outside address is known.
    learned: Notify,
    /// The bound addresses of the TCP listeners.
    tcp: Vec<SocketAddr>,
    /// The ports of the node itself.
    ports: Vec<u16>,
    server: Mutex<Server>,
    sockets: Mutex<BTreeMap<AllocationId, Open>>,
    streams: Mutex<BTreeMap<FiveTuple, mpsc::Sender<Vec<u8>>>>,
    corners: Option<Arc<Corners>>,
    datagrams: DatagramSender,
    tally: Arc<Tally>,
    tasks: Tasks,
    started: Instant,
    /// Wakes the timer if a deadline may be earlier, or the relay has ended.
    sooner: Arc<Notify>,
}

impl Drop for RelayService {
    fn drop(&mut self) {
        self.sooner.notify_one();
    }
}

/// Outside addresses of this host, which a NAT forwards to it.
#[derive(Debug, Default)]
struct Outside {
    configured: Vec<IpAddr>,
    /// The addresses that peers see.
    learned: Vec<IpAddr>,
}

impl Outside {
    /// Returns the address to give out in place of a local one.
    fn of(&self, own: IpAddr) -> IpAddr {
        let is_of_family = |ip: &&IpAddr| ip.is_ipv4() == own.is_ipv4();
        let configured = self.configured.iter().find(is_of_family);
        // A global address is given out unchanged, whatever peers report.
        let learned = || self.learned.iter().find(is_of_family).filter(|_| !is_global(own));
        configured.or_else(learned).copied().unwrap_or(own)
    }
}

/// A socket for peers, and the task that reads it.
#[derive(Debug)]
struct Open {
    socket: Arc<RelayedSocket>,
    reader: AbortHandle,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// The sockets of a relay, besides those of the endpoint. No task holds them yet, so an error frees
/// all of them.
pub(crate) struct Bound {
    listeners: Vec<TcpListener>,
    corners: Option<corners::Bound>,
}

impl Bound {
    /// `local`: the endpoint's own sockets.
    pub(crate) fn new(config: &RelayConfig, local: &[SocketAddr]) -> Result<Self, BindError> {
        let listeners =
            config.tcp.iter().map(|address| streams::listen(*address)).collect::<Result<_, _>>()?;
        let corners = config.alternate.map(|alternate| corners::Bound::new(alternate, local)).transpose()?;
        Ok(Self { listeners, corners })
    }
}

/// What a relay shares with its endpoint.
#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) datagrams: DatagramSender,
    pub(crate) tally: Arc<Tally>,
    pub(crate) tasks: Tasks,
}

impl RelayService {
    /// Starts to serve, until the tasks of the host are stopped.
    pub(crate) fn start(
        config: RelayConfig,
        bound: Bound,
        secret: &SecretKey,
        local: &[SocketAddr],
        host: Host,
        requests_per_second: u32,
    ) -> Result<Arc<Self>, BindError> {
        let nodes = config.nodes.then(|| secret.clone());
        let accounts = Accounts { nodes, only: config.only.clone(), users: config.users.clone() };
        let server = Server::new(config.limits.clone(), accounts, entropy()?);
        let Bound { listeners, corners } = bound;
        let tcp = listeners.iter().filter_map(|listener| listener.local_addr().ok()).collect();
        let corners = corners.map(|bound| Corners::start(bound, host.clone(), requests_per_second));
        let Host { datagrams, tally, tasks } = host;
        let outside = Outside { configured: config.external.clone(), learned: Vec::new() };
        let relay = Arc::new(Self {
            config,
            outside: Mutex::new(outside),
            is_asking: AtomicBool::new(false),
            learned: Notify::new(),
            tcp,
            ports: local.iter().map(SocketAddr::port).collect(),
            corners,
            server: Mutex::new(server),
            sockets: Mutex::default(),
            streams: Mutex::default(),
            datagrams,
            tally,
            tasks,
            started: Instant::now(),
            sooner: Arc::default(),
        });
        relay.learn_own();
        relay.server().set_own_ports(relay.ports.iter().copied());
        relay.tasks.spawn(run_timer(Arc::downgrade(&relay)));
        for listener in listeners {
            relay.tasks.spawn(streams::accept_all(relay.clone(), listener, requests_per_second));
        }
        Ok(relay)
    }

    /// Closes the sockets of all allocations. The other sockets belong to tasks.
    pub(crate) fn close(&self) {
        self.sockets().clear();
    }

    pub(crate) fn tcp_addrs(&self) -> Vec<SocketAddr> {
        self.tcp.clone()
    }

    pub(crate) fn serves_udp(&self) -> bool {
        self.config.udp && self.server().serves_anybody()
    }

    /// Does the same as [`Endpoint::relay_for`](super::Endpoint::relay_for).
    pub(crate) fn serve_only(&self, nodes: BTreeSet<NodeId>) {
        self.server().serve_only(nodes);
    }

    pub(crate) fn serve_all(&self) {
        self.server().serve_all();
    }

    pub(crate) fn are_strangers(&self, nodes: [&NodeId; 2]) -> bool {
        self.server().are_strangers(nodes)
    }

    pub(crate) fn counters(&self) -> ServerCounters {
        self.server().counters()
    }

    /// Handles a client's message on the shared socket with the address `local`.
    pub(crate) fn handle_datagram(self: &Arc<Self>, local: SocketAddr, remote: SocketAddr, bytes: &[u8]) {
        // A client cannot allocate through another allocation on this relay. This prevents loops.
        if self.server().is_relayed(remote) {
            self.tally.relay_refused.add();
        } else if self.config.udp {
            self.handle(FiveTuple { transport: Transport::Udp, local, remote }, bytes);
        }
    }

    /// Answers a Binding request on the shared socket, if this host has two addresses. Returns
    /// whether it did.
    pub(crate) fn handle_binding(&self, request: &Message<'_>, from: SocketAddr, to: SocketAddr) -> bool {
        self.corners.as_ref().is_some_and(|corners| corners.answer(request, from, to))
    }

    fn handle(self: &Arc<Self>, from: FiveTuple, bytes: &[u8]) {
        let mut server = self.server();
        let is_data = match server.handle_input(self.now(), from, bytes) {
            Ok(Some(to)) => {
                let socket = self.sockets().get(&to.allocation).map(|open| open.socket.clone());
                if !socket.is_some_and(|socket| socket.send(to.peer, to.bytes)) {
                    self.tally.relay_dropped.add();
                }
                true
            }
            Ok(None) => false,
            Err(_) => {
                self.tally.relay_refused.add();
                true
            }
        };
        // Data causes no outputs, except for data to another client.
        let outputs = core::iter::from_fn(|| server.poll_output()).collect::<Vec<_>>();
        drop(server);
        outputs.into_iter().for_each(|output| self.act(output));
        if !is_data {
            self.sooner.notify_one();
        }
    }

    /// Handles a peer's datagram for a client.
    fn handle_peer(&self, allocation: AllocationId, peer: SocketAddr, bytes: &[u8]) {
        let mut out = Vec::new();
        let to = self.server().handle_peer(self.now(), allocation, peer, bytes, &mut out);
        match to {
            Some(to) => self.send(to, out),
            None => self.tally.relay_refused.add(),
        }
    }

    fn act(self: &Arc<Self>, output: Output) {
        match output {
            Output::Send { to, bytes } => self.send(to, bytes),
            Output::Close(allocation) => drop(self.sockets().remove(&allocation)),
            Output::Bind { allocation, client, family, even_port } => {
                if self.is_asking.load(Ordering::Acquire) {
                    let relay = self.clone();
                    self.tasks.spawn(async move {
                        let _ = timeout(ASKING, relay.learned.notified()).await;
                        relay.bind(allocation, client, family, even_port);
                    });
                } else {
                    self.bind(allocation, client, family, even_port);
                }
            }
        }
    }

    fn bind(self: &Arc<Self>, allocation: AllocationId, client: FiveTuple, family: Family, even_port: bool) {
        let bound = sockets::bind(&self.config, client.local.ip(), family, even_port);
        let bound = bound.map(|(mut socket, own)| {
            let told = SocketAddr::new(self.outside().of(own.ip()), own.port());
            if !is_global(own.ip()) {
                socket.bypass_nat(told.ip(), own.ip(), &self.ports);
            }
            let socket = Arc::new(socket);
            let reader = self.tasks.spawn(sockets::read(Arc::downgrade(self), allocation, socket.clone()));
            self.sockets().insert(allocation, Open { socket, reader });
            told
        });
        let mut server = self.server();
        server.handle_bound(self.now(), allocation, bound);
        let outputs = core::iter::from_fn(|| server.poll_output()).collect::<Vec<_>>();
        drop(server);
        outputs.into_iter().for_each(|output| self.act(output));
    }

    fn send(&self, to: FiveTuple, bytes: Vec<u8>) {
        match to.transport {
            Transport::Udp => {
                let source = Some(to.local.ip()).filter(|ip| !ip.is_unspecified());
                self.datagrams.send_from(source, to.remote, bytes);
            }
            Transport::Tcp => {
                let stream = self.streams().get(&to).cloned();
                if stream.is_none_or(|stream| stream.try_send(bytes).is_err()) {
                    self.tally.relay_dropped.add();
                }
            }
        }
    }

    /// Sets this host's own addresses on the server, so that it sends nothing there.
    fn learn_own(&self) {
        let wildcards: [SocketAddr; 2] = [([0; 4], 0).into(), ([0u16; 8], 0).into()];
        let bound = wildcards.into_iter().flat_map(reachable).map(|address| address.ip());
        let outside = self.outside();
        let outside = outside.configured.iter().chain(&outside.learned).copied().collect::<Vec<_>>();
        self.server().set_own(bound.chain(outside));
    }

    /// Does the same as [`Endpoint::set_external`](super::Endpoint::set_external).
    pub(crate) fn set_external(&self, external: Vec<IpAddr>) {
        self.outside().configured = external;
        self.learn_own();
    }

    /// Sets this host's outside addresses, as peers see them.
    pub(crate) fn learn_outside(&self, seen: Vec<IpAddr>) {
        if core::mem::replace(&mut self.outside().learned, seen.clone()) != seen {
            self.learn_own();
            self.learned.notify_waiters();
        }
    }

    /// Returns whether to ask this client for this host's outside address. That is so if the client
    /// came from outside to a private address, and the outside address is unknown. Allocations wait
    /// until [`Self::has_asked`].
    pub(crate) fn is_to_ask(&self, local: SocketAddr, client: SocketAddr) -> bool {
        let is_inside = !is_global(local.ip()) && is_global(client.ip());
        let outside = self.outside();
        let mut known = outside.configured.iter().chain(&outside.learned);
        let is_known = known.any(|ip| ip.is_ipv4() == client.is_ipv4());
        is_inside && !is_known && !self.is_asking.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn has_asked(&self) {
        self.is_asking.store(false, Ordering::Release);
        self.learned.notify_waiters();
    }

    fn outside(&self) -> MutexGuard<'_, Outside> {
        self.outside.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn server(&self) -> MutexGuard<'_, Server> {
        self.server.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sockets(&self) -> MutexGuard<'_, BTreeMap<AllocationId, Open>> {
        self.sockets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn streams(&self) -> MutexGuard<'_, BTreeMap<FiveTuple, mpsc::Sender<Vec<u8>>>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a client's stream. Returns the queue of messages for it.
    fn add_stream(&self, client: FiveTuple) -> mpsc::Receiver<Vec<u8>> {
        let (sender, queue) = mpsc::channel(STREAM_QUEUE);
        self.streams().insert(client, sender);
        queue
    }

    fn remove_stream(self: &Arc<Self>, client: FiveTuple) {
        self.streams().remove(&client);
        let mut server = self.server();
        server.handle_gone(self.now(), client);
        let outputs = core::iter::from_fn(|| server.poll_output()).collect::<Vec<_>>();
        drop(server);
        outputs.into_iter().for_each(|output| self.act(output));
    }

    fn has_allocation(&self, client: &FiveTuple) -> bool {
        self.server().has_allocation(client)
    }
}

/// Interval at which this host's addresses are read.
const OWN_INTERVAL: Duration = Duration::from_secs(60);

async fn run_timer(relay: Weak<RelayService>) {
    let Some(started) = relay.upgrade().map(|relay| relay.started) else { return };
    let mut own_at = OWN_INTERVAL;
    loop {
        let Some(strong) = relay.upgrade() else { return };
        let deadline = strong.server().poll_timeout();
        let at = deadline.map_or(own_at, |deadline| deadline.min(own_at));
        let sooner = strong.sooner.clone();
        // A waiting task must not keep the relay alive.
        drop(strong);
        tokio::select! {
            () = sooner.notified() => {}
            () = sleep_until(started + at) => {}
        }
        let Some(strong) = relay.upgrade() else { return };
        let now = strong.now();
        if now >= own_at {
            own_at = now + OWN_INTERVAL;
            strong.learn_own();
        }
        let mut server = strong.server();
        server.handle_timeout(now);
        let outputs = core::iter::from_fn(|| server.poll_output()).collect::<Vec<_>>();
        drop(server);
        outputs.into_iter().for_each(|output| strong.act(output));
    }
}

/// Returns whether an address may be sent to clients as one of this host.
fn is_told(ip: IpAddr, allow_private: bool) -> bool {
    let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    !ip.is_unspecified() && !is_link_local && (allow_private || !ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::super::socket::SharedSocket;
    use super::*;

    #[test]
    fn tp_25_clients_get_the_outside_address_in_place_of_a_private_one() {
        let [own, seen, named] = [[10, 0, 0, 5], [62, 0, 0, 1], [62, 0, 0, 2]].map(IpAddr::from);
        let mut outside = Outside::default();
        assert_eq!(outside.of(own), own, "no peer has reported one yet");
        outside.learned = vec![seen];
        assert_eq!((outside.of(own), outside.of(named)), (seen, named));
        outside.configured = vec![named];
        assert_eq!(outside.of(own), named);
        let own = IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, 1]);
        assert_eq!(outside.of(own), own, "of the other family");
    }

    #[tokio::test]
    async fn tp_47_one_outside_client_at_a_time_is_asked_until_the_address_is_known() {
        let secret = SecretKey::from_bytes([1; 32]);
        let local = vec![SocketAddr::from(([127, 0, 0, 1], 0))];
        let (socket, _side) = SharedSocket::bind(&local, Arc::default()).expect("the loopback is there");
        let tasks = Tasks::detached();
        let host =
            Host { datagrams: DatagramSender::start(socket.sender(), &tasks), tally: Arc::default(), tasks };
        let config = RelayConfig::default();
        let bound = Bound::new(&config, &local).expect("a port is free");
        let relay = RelayService::start(config, bound, &secret, &local, host, 200);
        let relay = relay.expect("it binds nothing");
        let [private, inside, outside, client] =
            [[10, 0, 0, 5], [10, 0, 0, 6], [62, 0, 0, 1], [62, 1, 0, 1]].map(|ip| SocketAddr::from((ip, 7)));
        assert!(!relay.is_to_ask(private, inside) && !relay.is_to_ask(outside, client));
        assert!(relay.is_to_ask(private, client) && !relay.is_to_ask(private, client));
        relay.has_asked();
        assert!(relay.is_to_ask(private, client), "the client did not answer");
        relay.has_asked();
        relay.learn_outside(vec![outside.ip()]);
        assert!(!relay.is_to_ask(private, client));
    }
}
