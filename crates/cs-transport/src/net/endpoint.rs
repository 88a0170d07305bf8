//! The handle through which a program uses this node's sessions, and the state that its tasks
//! share.

use core::net::{IpAddr, SocketAddr};
use core::sync::atomic::AtomicBool;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use cs_identity::{NodeId, SecretKey};
use noq::{Connection, PathId};
use tokio::sync::{Notify, Semaphore, watch};

use super::accept::accept_all;
use super::addresses::{canonical, reachable};
use super::allocations::Allocations;
use super::ask::{self, AskError};
use super::change;
use super::config::{BindError, EndpointConfig};
use super::connection::APPLICATION;
use super::counters::{Counters, Tally};
use super::datagrams;
use super::dial;
use super::ending;
use super::event::{self, DialId, EventSender, Events, RpcToken, SendRefused, SessionEnd, SessionId, Slot};
use super::handshakes::Handshakes;
use super::jumbo::Jumbo;
use super::meet;
use super::outlets::Outlets;
use super::pace::{Pace, Rates};
use super::parking::{self, Policy};
use super::peers::{DATAGRAM_MAX, Item, Peers};
use super::punching::Attempts;
use super::reach::Reach;
use super::relay::{self, RelayService};
use super::report::{NatReport, PathReport, Relay, Tried, Via};
use super::routes::Routes;
use super::rpc::{self, Calls, RpcError, unix_ms};
use super::servers::{self, Servers, TurnServer};
use super::settings::{self, client, quic, transport};
use super::signal::Signals;
use super::socket::{DatagramSender, SharedSocket};
use super::stun::{self, Bindings};
use super::tasks::Tasks;
use super::wakeups::GridRuntime;
use crate::LocalKey;
use crate::quic::{ClientCrypto, Entropy, ServerCrypto, lasting_key};
use crate::registry::Registry;
use crate::turn::Offer;
use crate::turn::server::ServerCounters as RelayCounters;
use crate::wire::{Answer, Connect, Lane, MAX_MESSAGE};

/// Peers whose Diffie-Hellman product is cached. The cache takes 800 kB.
const KNOWN_PEERS: usize = 4096;

/// A node on the network. Clones are cheap and share its sessions. Dropping the last one closes all
/// sessions at once, and frees the ports and tasks within a second.
///
/// ```no_run
/// use cs_transport::net::{Endpoint, EndpointConfig, Event, Lane};
///
/// # async fn example(secret: cs_identity::SecretKey) -> Result<(), Box<dyn std::error::Error>> {
/// let (endpoint, mut events) = Endpoint::bind(EndpointConfig::new(secret)).await?;
/// while let Some(event) = events.recv().await {
///     if let Event::Up { session, .. } = event {
///         endpoint.send(session, Lane::Urgent, "hello".into())?;
///     }
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Endpoint(Arc<Handle>);

#[derive(Debug)]
struct Handle(Arc<Shared>);

impl Drop for Handle {
    fn drop(&mut self) {
        ending::begin(&self.0);
    }
}

/// The state that all tasks of an endpoint share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) me: NodeId,
    pub(crate) secret: SecretKey,
    pub(crate) local_key: Arc<LocalKey>,
    /// `None` after the end, because it owns the sockets that receive.
    quic: Mutex<Option<noq::Endpoint>>,
    pub(crate) tasks: Tasks,
    /// Notified when the endpoint is closed.
    pub(crate) closed: Notify,
    /// Its sender is dropped when everything has been freed.
    pub(crate) alive: watch::Receiver<()>,
    pub(crate) client: noq::ClientConfig,
    /// Configuration of dials with early data (TP-17).
    pub(crate) early_client: noq::ClientConfig,
    pub(crate) jumbo: Jumbo,
    pub(crate) local: Vec<SocketAddr>,
    pub(crate) datagrams: DatagramSender,
    pub(crate) events: EventSender,
    pub(crate) tally: Arc<Tally>,
    pub(crate) calls: Calls,
    pub(crate) bindings: Bindings,
    pub(crate) relay: Option<Arc<RelayService>>,
    pub(crate) dial_timeout: Duration,
    pub(crate) reach: Reach,
    pub(crate) routes: Arc<Routes>,
    pub(crate) outlets: Arc<Outlets>,
    pub(crate) signals: Signals,
    pub(crate) attempts: Attempts,
    pub(crate) allocations: Allocations,
    pub(crate) servers: Servers,
    /// Limits the dials that follow a silence.
    pub(crate) redials: Arc<Semaphore>,
    pub(crate) policy: Policy,
    pub(crate) accepts_streams: AtomicBool,
    /// Wakes the tasks that wait for a session to begin, to be resumed or to end.
    pub(crate) ups: watch::Sender<u64>,
    /// The limits of outgoing bulk messages.
    pub(crate) sending: Arc<Pace>,
    /// The limits of incoming bulk messages.
    pub(crate) receiving: Pace,
    peers: Mutex<Peers>,
    pub(crate) handshakes: Arc<Handshakes>,
    pub(crate) connections: usize,
}

impl Shared {
    pub(crate) fn peers(&self) -> MutexGuard<'_, Peers> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn sessions_changed(&self) {
        self.ups.send_modify(|count| *count += 1);
    }

    pub(crate) fn quic(&self) -> Option<noq::Endpoint> {
        self.quic.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Closes all sockets, and forgets all sessions. The tasks must have ended.
    pub(crate) fn release(&self) {
        self.quic.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.outlets.close();
        self.peers().clear();
        self.servers.clear();
        if let Some(relay) = &self.relay {
            relay.close();
        }
    }

    /// Notes that `by` sees this node at `seen`. A relay that does not know its own outside address
    /// learns it here.
    pub(crate) fn seen(&self, by: SocketAddr, seen: SocketAddr) {
        self.reach.seen(by, seen);
        if let Some(relay) = &self.relay {
            let all = [true, false].into_iter().filter_map(|is_ipv4| self.reach.likely_outside(is_ipv4));
            relay.learn_outside(all.collect());
        }
    }

    pub(crate) fn remote_of(&self, connection: &Connection) -> SocketAddr {
        let path = connection.path(PathId::ZERO).and_then(|path| path.remote_address().ok());
        let addr = canonical(path.unwrap_or_else(|| SocketAddr::from(([0; 4], 0))));
        self.routes.behind(addr).map_or(addr, |(_, peer)| peer)
    }

    /// Returns whether the sockets support IPv4, and IPv6. A single IPv6 wildcard supports both.
    pub(crate) fn families(&self) -> (bool, bool) {
        let is_both = |local: &SocketAddr| local.is_ipv4() || local.ip().is_unspecified();
        (self.local.iter().any(is_both), self.local.iter().any(SocketAddr::is_ipv6))
    }

    /// Returns whether this node can send to `addr`. Its sockets must support the family, and the
    /// machine must have an address in it.
    pub(crate) fn speaks(&self, addr: SocketAddr) -> bool {
        let (v4, v6) = self.families();
        let has_socket = if addr.is_ipv4() { v4 } else { v6 };
        let bound =
            self.local.iter().any(|local| local.is_ipv4() == addr.is_ipv4() && local.ip().is_loopback());
        has_socket && (bound || change::addresses().iter().any(|own| own.is_ipv4() == addr.is_ipv4()))
    }
}

impl Endpoint {
    /// Binds the sockets and starts to listen. Must run inside a tokio runtime with time and I/O
    /// drivers.
    ///
    /// # Errors
    /// [`BindError`]. No socket stays open then.
    #[expect(clippy::unused_async, reason = "binding may have to wait once ports are mapped")]
    pub async fn bind(mut config: EndpointConfig) -> Result<(Self, Events), BindError> {
        config.check()?;
        let tally = Arc::new(Tally::default());
        let (socket, side) = SharedSocket::bind(&config.listen, tally.clone())?;
        let local = socket.local_addrs();
        // Binds before any task holds a socket, so that the caller can try again at once.
        let relay =
            config.relay.take().map(|relay| relay::Bound::new(&relay, &local).map(|bound| (bound, relay)));
        let relay = relay.transpose()?;
        let (routes, outlets) = (socket.routes(), socket.outlets());
        let (tasks, running) = Tasks::new();
        let datagrams = DatagramSender::start(socket.sender(), &tasks);
        let local_key = Arc::new(LocalKey::new(&config.secret, KNOWN_PEERS));
        let incarnation = u64::from_be_bytes(entropy()?);
        let source: Entropy = Arc::new(|| entropy().expect("the operating system gave randomness before"));
        let transport = Arc::new(transport(&config)?);
        let crypto = || ClientCrypto::new(local_key.clone(), incarnation, source.clone());
        let mut silent = (*transport).clone();
        // noq 1.4 would report the address in early data, and its acceptor treats that as a fault.
        silent.send_observed_address_reports(false);
        let early_client = client(crypto().with_early(Arc::new(unix_ms)), &Arc::new(silent));
        let client = client(crypto(), &transport);
        let server = ServerCrypto::new(local_key.clone(), incarnation, source).with_early(ask::gate());
        let server = settings::server(server, (*transport).clone(), &config)?;
        let jumbo = Jumbo::new(&client, &transport, &server);
        let (endpoint, runtime) = (quic(&config.secret), Arc::new(GridRuntime::new(tasks.clone())));
        let quic = noq::Endpoint::new_with_abstract_socket(endpoint, Some(server), Box::new(socket), runtime);
        let quic = quic.map_err(|source| BindError::Socket { address: first(&local), source })?;
        let (events, receiver) = event::channel(config.event_bytes);
        let relay = relay.map(|(bound, relay)| {
            let host =
                relay::Host { datagrams: datagrams.clone(), tally: tally.clone(), tasks: tasks.clone() };
            RelayService::start(relay, bound, &config.secret, &local, host, config.requests_per_second)
        });
        let relay = relay.transpose()?;
        let me = local_key.node_id();
        let (living, alive) = watch::channel(());
        let shared = Arc::new(Shared {
            me,
            secret: config.secret.clone(),
            local_key,
            quic: Mutex::new(Some(quic.clone())),
            tasks,
            closed: Notify::new(),
            alive,
            client,
            early_client,
            jumbo,
            local,
            datagrams,
            events,
            tally,
            calls: Calls::default(),
            bindings: Bindings::default(),
            relay,
            dial_timeout: config.dial_timeout,
            reach: Reach::default(),
            routes,
            outlets,
            signals: Signals::default(),
            attempts: Attempts::default(),
            allocations: Allocations::default(),
            servers: Servers::default(),
            redials: Arc::new(Semaphore::new(dial::REDIALS)),
            policy: Policy::new(&config),
            accepts_streams: AtomicBool::new(false),
            ups: watch::Sender::new(0),
            sending: Arc::new(Pace::new()),
            receiving: Pace::new(),
            peers: Mutex::new(Peers::new(me, Registry::new(lasting_key(&config.secret, b"parking")))),
            handshakes: Arc::new(Handshakes::new(config.unvalidated_handshakes)),
            connections: config.connections,
        });
        shared.tasks.spawn(change::watch(Arc::downgrade(&shared)));
        shared.tasks.spawn(accept_all(shared.clone(), quic));
        shared.tasks.spawn(parking::drive(shared.clone()));
        let since_ms = unix_ms().saturating_sub(1);
        shared.tasks.spawn(datagrams::run(shared.clone(), side, config.requests_per_second, since_ms));
        tokio::spawn(ending::supervise(shared.clone(), running, living));
        Ok((Self(Arc::new(Handle(shared))), receiver))
    }

    /// Returns this node's ID.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.shared().me
    }

    /// Returns the bound addresses with their ports. A wildcard stays a wildcard.
    #[must_use]
    pub fn local_addrs(&self) -> Vec<SocketAddr> {
        self.shared().local.clone()
    }

    /// Returns the addresses that others on the same network may dial. The addresses of all
    /// interfaces replace a wildcard.
    #[must_use]
    pub fn reachable_addrs(&self) -> Vec<SocketAddr> {
        self.shared().local.iter().flat_map(|address| reachable(*address)).collect()
    }

    /// Dials `peer` at up to 16 of `addrs`, in their order. At the same time, it asks up to three
    /// nodes of `via` to forward signals. Both sides then exchange addresses and punch holes
    /// through their NATs.
    ///
    /// An [`Event::Up`](super::Event::Up) or [`Event::DialFailed`](super::Event::DialFailed) with
    /// the returned ID follows. If a dial to this peer is under way, it tries `addrs` too, and its
    /// ID is returned.
    pub fn dial(&self, peer: NodeId, addrs: Vec<SocketAddr>, via: Vec<Via>) -> DialId {
        dial::start(self.shared(), peer, addrs, via)
    }

    /// Returns this node's addresses for a [`Card`](crate::wire::Card). It first asks up to three
    /// STUN servers, for at most a second. `None` if the system has no randomness.
    pub async fn candidates(&self, stun: &[SocketAddr]) -> Option<Connect> {
        meet::gather(self.shared(), stun).await
    }

    /// Dials `peer` and punches holes for 7 s. The peer must do the same meanwhile, with the same
    /// two values (TP-62). Must run inside a tokio runtime.
    pub fn punch(&self, peer: NodeId, mine: &Connect, theirs: &Connect) {
        meet::by_cards(self.shared(), peer, mine, theirs);
    }

    /// Queues a message of at most [`MAX_MESSAGE`] bytes. It never waits, so the queue can grow
    /// without bound: check [`Self::queued`].
    ///
    /// # Errors
    /// [`SendRefused`]. Nothing is queued then.
    pub fn send(&self, session: SessionId, lane: Lane, message: Bytes) -> Result<(), SendRefused> {
        if message.len() > MAX_MESSAGE {
            return Err(SendRefused::TooLong);
        }
        self.shared().peers().send(session, Item::Message(lane, message))
    }

    /// Limits the rate of messages on the bulk lane, from now on and for every session. Without a
    /// call there is no limit. If the limit delays a peer's messages, the peer stops sending when
    /// its window is full (TP-9). So nothing is lost.
    pub fn limit_bulk(&self, sending: Rates, receiving: Rates) {
        self.shared().sending.set(sending);
        self.shared().receiving.set(receiving);
    }

    /// Returns the bytes of messages that QUIC has not accepted yet. It is zero for a session that
    /// has ended.
    #[must_use]
    pub fn queued(&self, session: SessionId) -> usize {
        self.queued_by_lane(session).iter().sum()
    }

    /// Returns the same as [`Self::queued`] for each lane, in the order of [`Lane::ALL`].
    #[must_use]
    pub fn queued_by_lane(&self, session: SessionId) -> [usize; 4] {
        let peers = self.shared().peers();
        peers.session(session).map_or_else(|| peers.parking.queued(session), |link| link.lanes.queued())
    }

    /// Ends a session at once, and sends `reason` to the peer. Queued messages are lost; see
    /// [`Self::close_within`].
    pub fn close(&self, session: SessionId, reason: u32) {
        let (mut peers, code) = (self.shared().peers(), APPLICATION | u64::from(reason));
        match peers.session(session) {
            Some(link) => link.end(SessionEnd::ClosedHere(reason), code),
            None => peers.parking.close(session, code),
        }
    }

    /// Parks sessions that peers dial from now on, when they have been idle for one to two times
    /// `limit`. With more than 32 connections, the limit of a new session is 0.2 s plus four round
    /// trips. `None`, the default, parks no sessions.
    ///
    /// A parked session has no connection, and takes about 1 kB. It keeps its ID and its channel
    /// binding, and parking causes no event. When either side uses the session, it connects again.
    /// That delays the first message by one round trip from the dialler, or by two from this side.
    pub fn park_idle(&self, limit: Option<Duration>) {
        self.shared().policy.set_idle_limit(limit);
    }

    /// Returns whether a session is parked now. See [`Self::park_idle`].
    #[must_use]
    pub fn is_parked(&self, session: SessionId) -> bool {
        self.shared().peers().parking.session(session).is_some_and(|parked| parked.link.is_none())
    }

    /// Asks `peer` at `addr` by one sealed datagram, and repeats it with growing pauses until
    /// `timeout`. The question may arrive more than once.
    ///
    /// # Errors
    /// [`RpcError`].
    pub async fn rpc(
        &self,
        peer: NodeId,
        addr: SocketAddr,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        self.rpc_within(peer, addr, request, crate::wire::MAX_RPC, timeout).await
    }

    /// The same as [`Self::rpc`], for an answer of at most `answer_max` bytes. The datagram needs less
    /// padding then (TP-10).
    ///
    /// # Errors
    /// [`RpcError`].
    pub async fn rpc_within(
        &self,
        peer: NodeId,
        addr: SocketAddr,
        request: Bytes,
        answer_max: usize,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        rpc::call(self.shared(), peer, addr, request, answer_max.min(crate::wire::MAX_RPC), timeout).await
    }

    /// Asks `peer` on its session. Without a session, it dials `addr` and sends the question in the
    /// first flight (0-RTT). The answer then takes one round trip, and the session stays.
    ///
    /// The question may arrive more than once, and an observer can replay the first flight. So ask
    /// only questions that are safe to repeat. Question and answer have at most
    /// [`MAX_ASK`](crate::wire::MAX_ASK) bytes.
    ///
    /// # Errors
    /// [`AskError`].
    pub async fn ask(
        &self,
        peer: NodeId,
        addr: SocketAddr,
        question: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, AskError> {
        ask::ask(self.shared(), peer, addr, question, timeout).await
    }

    /// Answers a request. An answer of more than [`RpcToken::room`] bytes is not sent. Must run
    /// inside a tokio runtime.
    pub fn reply(&self, token: RpcToken, answer: Bytes) {
        let room = token.room();
        match token.0 {
            Slot::Datagram { slot, addr, source } => {
                if let Ok(datagram) = slot.seal(Answer::Body(&answer)) {
                    self.shared().datagrams.send_from(source, addr, datagram);
                }
            }
            Slot::Stream { stream, .. } if answer.len() <= room => stream.send(&self.shared().tasks, answer),
            Slot::Stream { .. } => {}
        }
    }

    /// Sends a datagram on a session. It may be lost or overtake others, and is never sent again.
    /// If the path is full, it replaces the oldest datagrams that wait.
    ///
    /// # Errors
    /// [`SendRefused`].
    pub fn send_datagram(&self, session: SessionId, datagram: Bytes) -> Result<(), SendRefused> {
        self.shared().peers().send(session, Item::Datagram(datagram))
    }

    /// Returns the most bytes that [`Self::send_datagram`] accepts now. This is about 1,150, and
    /// more after larger packets have passed. `None` means that there is no session, or that the
    /// peer accepts no datagrams.
    #[must_use]
    pub fn max_datagram(&self, session: SessionId) -> Option<usize> {
        let peers = self.shared().peers();
        match peers.session(session) {
            Some(link) => link.connection.max_datagram_size(),
            None => peers.parking.session(session).map(|_| DATAGRAM_MAX),
        }
    }

    /// Asks a STUN server from which address it sees this endpoint, and repeats the request until
    /// `timeout`. Every node is such a server. The answer also arrives as an
    /// [`Event::AddressObserved`](super::Event::AddressObserved).
    ///
    /// # Errors
    /// [`RpcError::Timeout`].
    pub async fn observe(&self, server: SocketAddr, timeout: Duration) -> Result<SocketAddr, RpcError> {
        stun::observe(self.shared(), server, timeout).await
    }

    /// Sets the relays on which this node may allocate addresses, at most 12, best first. They
    /// replace the previous ones.
    pub fn set_relays(&self, relays: Vec<Relay>) {
        servers::set_plain(self.shared(), relays);
    }

    /// Sets TURN servers by their URIs, at most 12, best first. They replace the previous ones, and
    /// are preferred to those of [`Self::set_relays`]. Without the feature `tls`, servers over TLS
    /// are ignored. Must run inside a tokio runtime.
    pub fn set_turn_servers(&self, servers: Vec<TurnServer>) {
        servers::set(self.shared(), servers, None);
    }

    /// Sets the provider of TURN servers whose credentials expire. It replaces the previous
    /// provider. Its servers are used after those of [`Self::set_turn_servers`].
    ///
    /// `ask` is called at once, and again after half of the credentials' lifetime, or after an hour
    /// if that is unknown. It is also called when a server refuses the credentials, but at most
    /// once a minute.
    ///
    /// If `ask` returns `None`, or nothing within a minute, the old servers stay. The next call
    /// follows after 10 s, and after growing pauses of up to 10 minutes. Must run inside a tokio
    /// runtime.
    pub fn set_turn_provider<F>(&self, ask: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<Offer>> + Send + 'static,
    {
        servers::set_provider(self.shared(), ask);
    }

    /// Sets the authorities that may certify TURN servers over TLS, as certificates in DER. They
    /// replace those of the system, for new connections.
    pub fn set_turn_authorities(&self, certificates: Vec<Vec<u8>>) {
        self.shared().servers.trust(certificates);
    }

    /// Sets a way to relays over TCP, such as a proxy. If `open` returns `None`, the relay is dialled directly.
    pub fn set_tunnel<F>(&self, open: impl Fn(SocketAddr) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<tokio::net::TcpStream>> + Send + 'static,
    {
        self.shared().allocations.tunnel.set(Arc::new(move |relay| Box::pin(open(relay))));
    }

    /// Sets the outside addresses that routers have mapped to this endpoint, at most 8. They
    /// replace the previous ones.
    pub fn set_mapped(&self, addrs: Vec<SocketAddr>) {
        self.shared().reach.set_mapped(addrs);
    }

    /// Returns whether `address` is certainly this node's outside address. A relay that the node
    /// uses must see it, or peers in two networks. One peer alone may lie.
    #[must_use]
    pub fn is_outside(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.shared().reach.outside(address.is_ipv4()) == Some(address)
    }

    /// Sets the outside addresses of this host that its relay gives out, at most one of each
    /// family. They replace [`RelayConfig::external`](super::RelayConfig::external). Without one,
    /// the relay uses the address that peers see.
    pub fn set_external(&self, external: Vec<IpAddr>) {
        if let Some(relay) = &self.shared().relay {
            relay.set_external(external);
        }
    }

    /// Reports that the network has changed or may have changed, for example after a sleep. The
    /// endpoint then asks for its outside addresses again, and validates every path again. It also
    /// notices most changes itself, within seconds.
    pub fn network_changed(&self) {
        change::changed(self.shared());
    }

    /// Returns the paths of a session, with the one in use first. The list is empty if the session
    /// has ended. A parked session reports its last path.
    #[must_use]
    pub fn paths(&self, session: SessionId) -> Vec<PathReport> {
        let peers = self.shared().peers();
        match peers.session(session) {
            Some(link) => link.ways.reports(&link.connection),
            None => peers.parking.session(session).map(|parked| parked.path).into_iter().collect(),
        }
    }

    /// Returns the addresses that were tried since the last dial to `peer`, and each result. It
    /// keeps at most 64 for each of the last 256 peers.
    #[must_use]
    pub fn tried(&self, peer: NodeId) -> Vec<Tried> {
        self.shared().reach.tried(&peer)
    }

    /// Returns what this node knows about its own network.
    #[must_use]
    pub fn nat(&self) -> NatReport {
        self.shared().reach.nat()
    }

    /// Returns the counts since the endpoint was bound.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.shared().tally.snapshot()
    }

    /// Returns the sends on the bound sockets that the system has refused.
    #[must_use]
    pub fn send_errors(&self) -> Vec<super::SendErrors> {
        self.shared().outlets.unsent.snapshot()
    }

    /// Restricts the relay to these nodes, in place of
    /// [`RelayConfig::only`](super::RelayConfig::only). It has no effect on an endpoint that was
    /// bound without a relay. To start a relay later, bind it with an empty set, and the relay
    /// answers nobody until this call. Unless the set is empty, signals pass only to and from these nodes.
    pub fn relay_for(&self, nodes: BTreeSet<NodeId>) {
        if let Some(relay) = &self.shared().relay {
            relay.serve_only(nodes);
        }
    }

    /// Undoes [`Self::relay_for`]: the relay serves every node.
    pub fn relay_for_all(&self) {
        self.shared().relay.iter().for_each(|relay| relay.serve_all());
    }

    /// Returns the addresses at which the relay accepts TCP connections, with the bound ports.
    #[must_use]
    pub fn relay_tcp_addrs(&self) -> Vec<SocketAddr> {
        self.shared().relay.as_ref().map(|relay| relay.tcp_addrs()).unwrap_or_default()
    }

    /// Returns the counts of the relay, or `None` if this endpoint has no relay.
    #[must_use]
    pub fn relay_counters(&self) -> Option<RelayCounters> {
        self.shared().relay.as_ref().map(|relay| relay.counters())
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        let Handle(shared) = &*self.0;
        shared
    }
}

/// Returns random bytes from the operating system.
pub(crate) fn entropy<const N: usize>() -> Result<[u8; N], BindError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|_| BindError::Entropy)?;
    Ok(bytes)
}

fn first(local: &[SocketAddr]) -> SocketAddr {
    local.first().copied().unwrap_or_else(|| SocketAddr::from(([0; 4], 0)))
}
