//! Sessions with several paths, on real sockets of the loopback: paths open and fail, and no
//! message is lost.

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cs_identity::{NodeId, SecretKey};
use cs_transport::net::{
    DialFault, Event, How, Lane, Outcome, PathKind, PathReport, Relay, RelayConfig, RelayCredentials,
    RelayState, RelayTransport, SessionId, Via,
};
use cs_transport::stun::{AttributeKind, Builder, Class, Message, Method};
use cs_transport::turn::ServerConfig;
use cs_transport::wire::{Candidate, CandidateSource, Connect};
use futures::future::try_join_all;
use tokio::net::UdpSocket;

use crate::scenarios::{Node, PATIENCE};

/// In these tests, events about paths come between the expected ones.
impl Node {
    /// Returns the next event that `pick` accepts, and skips others.
    async fn until<T>(&mut self, mut pick: impl FnMut(Event) -> Option<T>) -> T {
        let found = async {
            loop {
                let event = self.events.recv().await.expect("the endpoint lives");
                if let Some(found) = pick(event) {
                    return found;
                }
            }
        };
        tokio::time::timeout(PATIENCE, found).await.expect("in time")
    }

    async fn up_with(&mut self, with: NodeId) -> SessionId {
        self.until(|event| match event {
            Event::Up { session, peer, .. } if peer == with => Some(session),
            Event::DialFailed { why, .. } => panic!("the dial failed: {why}"),
            _ => None,
        })
        .await
    }

    async fn next_message(&mut self) -> Bytes {
        self.until(|event| match event {
            Event::Message { bytes, .. } => Some(bytes),
            Event::Down { why, .. } => panic!("the session ended: {why:?}"),
            _ => None,
        })
        .await
    }

    /// Waits until its first relay has decided, and returns the new state if it is not `before`.
    pub(crate) async fn relay_decides(&mut self, before: RelayState) -> RelayState {
        self.until(|event| match event {
            Event::NatChanged(report) => match report.relays.first()?.state {
                RelayState::Idle | RelayState::Connecting => None,
                decided => Some(decided).filter(|decided| *decided != before),
            },
            _ => None,
        })
        .await
    }

    async fn path_changed(&mut self) -> PathReport {
        self.until(|event| match event {
            Event::PathChanged { report, .. } => Some(report),
            Event::Down { why, .. } => panic!("the session ended: {why:?}"),
            _ => None,
        })
        .await
    }

    /// Waits until the paths of a session are as `expected`. Round trips to `other` measure the
    /// time.
    async fn paths_until(
        &self,
        session: SessionId,
        other: SocketAddr,
        expected: impl Fn(&[PathReport]) -> bool,
    ) -> Vec<PathReport> {
        let found = async {
            loop {
                let paths = self.endpoint.paths(session);
                if expected(&paths) {
                    return paths;
                }
                self.endpoint.observe(other, PATIENCE).await.expect("the other is alive");
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(PATIENCE, found).await.expect("the paths come in time")
    }
}

async fn connect(from: &mut Node, to: &mut Node, addrs: Vec<SocketAddr>) -> (SessionId, SessionId) {
    from.endpoint.dial(to.id, addrs, vec![]);
    (from.up_with(to.id).await, to.up_with(from.id).await)
}

/// A forwarder in front of a node. It can be closed, and then drops datagrams in both directions.
struct Road {
    addr: SocketAddr,
    is_closed: Arc<AtomicBool>,
    /// The number of datagrams to the node.
    passed: Arc<AtomicUsize>,
}

impl Road {
    async fn to(node: SocketAddr) -> Self {
        Self::between("127.0.0.1:0", node).await
    }

    async fn between(outside: &str, node: SocketAddr) -> Self {
        let outside = Arc::new(UdpSocket::bind(outside).await.expect("the loopback"));
        let addr = outside.local_addr().expect("bound");
        let (is_closed, passed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let (closed, count) = (is_closed.clone(), passed.clone());
        tokio::spawn(async move {
            let inside = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("the loopback"));
            let mut caller = None;
            let (mut there, mut back) = (vec![0; 65_536], vec![0; 65_536]);
            loop {
                tokio::select! {
                    received = outside.recv_from(&mut there) => {
                        let Ok((length, from)) = received else { continue };
                        caller = Some(from);
                        count.fetch_add(1, Ordering::SeqCst);
                        if !closed.load(Ordering::SeqCst) {
                            let _ = inside.send_to(&there[..length], node).await;
                        }
                    }
                    received = inside.recv_from(&mut back) => {
                        let (Ok((length, _)), Some(caller)) = (received, caller) else { continue };
                        if !closed.load(Ordering::SeqCst) {
                            let _ = outside.send_to(&back[..length], caller).await;
                        }
                    }
                }
            }
        });
        Self { addr, is_closed, passed }
    }

    fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }
}

// TP-31
#[tokio::test]
async fn tp_31_two_nodes_without_addresses_meet_through_one_that_both_know() {
    let (mut hub, mut one, mut two) = (Node::new(61).await, Node::new(62).await, Node::new(63).await);
    let at_hub = vec![hub.addr];
    connect(&mut one, &mut hub, at_hub.clone()).await;
    connect(&mut two, &mut hub, at_hub).await;
    one.endpoint.dial(two.id, vec![], vec![Via { node: hub.id, addrs: vec![] }]);
    let (session, there) = (one.up_with(two.id).await, two.up_with(one.id).await);
    let paths = one.endpoint.paths(session);
    assert!(matches!(paths[..], [PathReport { how: How::Lan, in_use: true, .. }, ..]), "{paths:?}");
    assert_eq!(paths[0].addr, two.addr);
    let tried = one.endpoint.tried(two.id);
    assert!(tried.iter().any(|tried| matches!(tried.outcome, Outcome::Open { .. })), "{tried:?}");
    two.endpoint.send(there, Lane::Normal, Bytes::from_static(b"hello")).expect("it is up");
    assert_eq!(one.next_message().await, "hello");
    assert!(hub.endpoint.counters().signals_passed >= 2, "{:?}", hub.endpoint.counters());
}

#[tokio::test]
async fn tp_31_the_forwarding_node_is_dialled_if_there_is_no_session_with_it() {
    let (mut hub, mut one, mut two) = (Node::new(64).await, Node::new(65).await, Node::new(66).await);
    let at_hub = vec![hub.addr];
    connect(&mut two, &mut hub, at_hub.clone()).await;
    one.endpoint.dial(two.id, vec![], vec![Via { node: hub.id, addrs: at_hub }]);
    one.up_with(two.id).await;
    two.up_with(one.id).await;
}

#[tokio::test]
async fn tp_31_a_relay_for_some_nodes_does_not_introduce_two_strangers() {
    let mut hub = Node::with(161, |config| config.relay = Some(RelayConfig::default())).await;
    let mut member = Node::new(162).await;
    let mut strangers = [Node::new(163).await, Node::new(164).await];
    hub.endpoint.relay_for([member.id].into());
    let at_hub = vec![hub.addr];
    for node in strangers.iter_mut().chain([&mut member]) {
        connect(node, &mut hub, at_hub.clone()).await;
    }
    let [mut one, two] = strangers;
    let via = vec![Via { node: hub.id, addrs: vec![] }];
    one.endpoint.dial(two.id, vec![], via.clone());
    let has_failed = one.until(|event| match event {
        Event::DialFailed { peer, .. } if peer == two.id => Some(true),
        Event::Up { peer, .. } if peer == two.id => Some(false),
        _ => None,
    });
    assert!(has_failed.await);
    one.endpoint.dial(member.id, vec![], via);
    one.up_with(member.id).await;
}

#[tokio::test]
async fn tp_31_a_node_that_nobody_can_signal_is_not_found() {
    let (mut hub, mut one) = (Node::new(67).await, Node::new(68).await);
    let at_hub = vec![hub.addr];
    connect(&mut one, &mut hub, at_hub).await;
    let stranger = SecretKey::from_bytes([69; 32]).node_id();
    one.endpoint.dial(stranger, vec![], vec![Via { node: hub.id, addrs: vec![] }]);
    let why = one.until(|event| match event {
        Event::DialFailed { peer, why, .. } if peer == stranger => Some(why),
        _ => None,
    });
    assert_eq!(why.await, DialFault::NoAddress);
    assert_eq!(one.endpoint.counters().signals_lost, 1);
    assert_eq!(hub.endpoint.counters().signals_passed, 0);
}

// TP-38
#[tokio::test]
async fn tp_38_a_session_loses_no_data_when_its_path_dies() {
    let (mut one, mut two) = (Node::new(70).await, Node::new(71).await);
    let (first, second) = (Road::to(two.addr).await, Road::to(two.addr).await);
    let (session, there) = connect(&mut one, &mut two, vec![first.addr]).await;
    two.endpoint.set_mapped(vec![second.addr]);
    one.endpoint.network_changed();
    let paths = one.paths_until(session, two.addr, |paths| paths.len() >= 2).await;
    assert_eq!((paths[0].addr, paths[0].how), (first.addr, How::Dialled), "{paths:?}");
    let count = 400u32;
    for number in 0..count / 2 {
        let bytes = Bytes::from(number.to_be_bytes().repeat(500));
        one.endpoint.send(session, Lane::Normal, bytes).expect("it is up");
    }
    first.close();
    for number in count / 2..count {
        let bytes = Bytes::from(number.to_be_bytes().repeat(500));
        one.endpoint.send(session, Lane::Normal, bytes).expect("it is up");
    }
    for number in 0..count {
        assert_eq!(two.next_message().await[..4], number.to_be_bytes());
    }
    two.endpoint.send(there, Lane::Urgent, Bytes::from_static(b"back")).expect("it is up");
    let report = one.path_changed().await;
    assert_ne!(report.addr, first.addr);
    assert_eq!(one.next_message().await, "back");
    one.paths_until(session, two.addr, |paths| paths.iter().all(|path| path.addr != first.addr)).await;
    // The side that first finds it dead closes it for both.
    assert!([&one, &two].iter().any(|node| node.endpoint.counters().paths_died >= 1));
}

// TP-38: an acknowledgement needs no answer.
#[tokio::test]
async fn tp_38_an_idle_session_with_two_paths_sends_no_datagrams() {
    let (mut one, mut two) = (Node::new(90).await, Node::new(91).await);
    let roads = [Road::to(two.addr).await, Road::to(two.addr).await];
    let (session, _) = connect(&mut one, &mut two, vec![roads[0].addr]).await;
    two.endpoint.set_mapped(vec![roads[1].addr]);
    one.endpoint.network_changed();
    one.paths_until(session, two.addr, |paths| paths.len() >= 2).await;
    one.endpoint.send(session, Lane::Normal, Bytes::from_static(b"that is all")).expect("it is up");
    assert_eq!(two.next_message().await, "that is all");
    let passed = || roads.iter().map(|road| road.passed.load(Ordering::SeqCst)).sum::<usize>();
    let silence = async {
        let mut before = 0;
        while passed() > before {
            before = passed();
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    tokio::time::timeout(PATIENCE, silence).await.expect("there is half a second without a datagram");
}

// TP-38: a peer that sends much data answers on the path that carries it.
#[tokio::test]
async fn tp_38_a_standby_path_is_kept_although_its_answers_arrive_on_the_path_in_use() {
    const KEEP_ALIVE: Duration = Duration::from_millis(100);
    let mut one = Node::with(96, |config| config.keep_alive = Duration::ZERO).await;
    let mut two = Node::with(97, |config| config.keep_alive = KEEP_ALIVE).await;
    let (first, second) = (Road::to(two.addr).await, Road::to(two.addr).await);
    let (session, there) = connect(&mut one, &mut two, vec![first.addr]).await;
    two.endpoint.set_mapped(vec![second.addr]);
    one.endpoint.network_changed();
    let (asks, at) = (two.endpoint.clone(), two.addr);
    // On a busy machine, one answer may come too late. The path is then opened again.
    let since = Cell::new((0, Instant::now()));
    let is_kept = one.paths_until(session, at, |_| {
        let died = asks.counters().paths_died;
        if asks.paths(there).len() < 2 || died != since.get().0 {
            since.set((died, Instant::now()));
        }
        since.get().1.elapsed() >= KEEP_ALIVE * 8
    });
    let say =
        || one.endpoint.send(session, Lane::Normal, Bytes::from_static(&[7; 10_000])).expect("it is up");
    let load = async {
        (0..100).for_each(|_| say());
        loop {
            two.next_message().await;
            say();
        }
    };
    tokio::select! {
        _ = is_kept => {}
        () = load => {}
    }
}

/// A relay with both address families, and two nodes without a common one. They can communicate
/// only through the relay.
pub(crate) struct Apart {
    hub: Node,
    /// Has only IPv6.
    six: Node,
    /// Has only IPv4.
    four: Node,
}

impl Apart {
    /// Returns `None` on a machine without IPv6.
    async fn new(seed: u8, transport: RelayTransport) -> Option<Self> {
        let tell = async |hub: &Node, one: &Node| {
            let addr = match transport {
                RelayTransport::Udp => hub.endpoint.local_addrs()[1],
                RelayTransport::Tcp => hub.endpoint.relay_tcp_addrs()[0],
            };
            let credentials = RelayCredentials::Node(hub.id);
            one.endpoint.set_relays(vec![Relay { addr, transport, credentials }]);
        };
        Self::with(seed, tell).await
    }

    /// `tell` sets the relay on the node with IPv6.
    pub(crate) async fn with(seed: u8, tell: impl AsyncFnOnce(&Node, &Node)) -> Option<Self> {
        let six = SocketAddr::from(([0u16, 0, 0, 0, 0, 0, 0, 1], 0));
        let four = SocketAddr::from(([127, 0, 0, 1], 0));
        if std::net::UdpSocket::bind(six).is_err() {
            crate::skip("no IPv6 on this machine");
            return None;
        }
        let mut hub = Node::with(seed, |config| {
            config.listen = vec![four, six];
            let limits = ServerConfig { allow_private: true, ..ServerConfig::default() };
            config.relay = Some(RelayConfig { tcp: vec![six], limits, ..RelayConfig::default() });
        })
        .await;
        let mut one = Node::with(seed + 1, |config| config.listen = vec![six]).await;
        let mut two = Node::with(seed + 2, |config| config.listen = vec![four]).await;
        let addrs = hub.endpoint.local_addrs();
        connect(&mut one, &mut hub, vec![addrs[1]]).await;
        connect(&mut two, &mut hub, vec![addrs[0]]).await;
        tell(&hub, &one).await;
        let state = one.relay_decides(RelayState::Idle).await;
        assert!(matches!(state, RelayState::Allocated { .. }), "the relay must serve: {state:?}");
        Some(Self { hub, six: one, four: two })
    }

    /// Opens a session between the nodes, which must use the relay.
    pub(crate) async fn meet(self) {
        let Self { hub, mut six, mut four } = self;
        six.endpoint.dial(four.id, vec![], vec![Via { node: hub.id, addrs: vec![] }]);
        let (session, there) = (six.up_with(four.id).await, four.up_with(six.id).await);
        let paths = six.endpoint.paths(session);
        assert!(matches!(paths[..], [PathReport { kind: PathKind::Relayed { .. }, .. }]), "{paths:?}");
        four.endpoint.send(there, Lane::Normal, Bytes::from(vec![7; 300_000])).expect("it is up");
        assert_eq!(six.next_message().await.len(), 300_000);
        let tried = six.endpoint.tried(four.id);
        assert!(tried.iter().any(|tried| tried.outcome == Outcome::NoSocket), "{tried:?}");
    }
}

async fn meets_over_a_relay(seed: u8, transport: RelayTransport) {
    if let Some(apart) = Apart::new(seed, transport).await {
        apart.meet().await;
    }
}

// TP-39
#[tokio::test]
async fn tp_39_nodes_that_share_no_address_family_meet_over_a_relay() {
    meets_over_a_relay(80, RelayTransport::Udp).await;
}

// TP-39
#[tokio::test]
async fn tp_39_a_relay_is_reached_over_tcp_where_udp_is_blocked() {
    meets_over_a_relay(84, RelayTransport::Tcp).await;
}

// TP-37, TP-38: the session begins on the relay, moves to the direct path, and returns to the relay
// when that path fails.
#[tokio::test]
async fn tp_38_a_direct_path_replaces_the_relay_until_it_dies() {
    let Some(Apart { hub, mut six, mut four }) = Apart::new(88, RelayTransport::Udp).await else { return };
    six.endpoint.dial(four.id, vec![], vec![Via { node: hub.id, addrs: vec![] }]);
    let (session, there) = (six.up_with(four.id).await, four.up_with(six.id).await);
    let road = Road::between("[::1]:0", four.addr).await;
    four.endpoint.set_mapped(vec![road.addr]);
    six.endpoint.network_changed();
    let report = six.path_changed().await;
    assert_eq!((report.addr, report.kind, report.how), (road.addr, PathKind::Direct, How::Mapped));
    for number in 0..100u32 {
        six.endpoint
            .send(session, Lane::Normal, Bytes::from(number.to_be_bytes().repeat(500)))
            .expect("it is up");
    }
    road.close();
    let closed = std::time::Instant::now();
    for number in 100..200u32 {
        six.endpoint
            .send(session, Lane::Normal, Bytes::from(number.to_be_bytes().repeat(500)))
            .expect("it is up");
    }
    let report = six.path_changed().await;
    println!("back on the relay after {:?}; round trip {:?}", closed.elapsed(), report.rtt);
    assert!(matches!(report.kind, PathKind::Relayed { .. }), "{report:?}");
    for number in 0..200u32 {
        assert_eq!(four.next_message().await[..4], number.to_be_bytes());
    }
    println!("all that was under way arrived after {:?}", closed.elapsed());
    four.endpoint.send(there, Lane::Urgent, Bytes::from_static(b"back")).expect("it is up");
    assert_eq!(six.next_message().await, "back");
}

#[tokio::test]
async fn tp_30_a_direct_path_is_taken_after_silent_ones_have_used_up_all_places() {
    let Some(Apart { hub, mut six, mut four }) = Apart::new(92, RelayTransport::Udp).await else { return };
    six.endpoint.dial(four.id, vec![], vec![Via { node: hub.id, addrs: vec![] }]);
    six.up_with(four.id).await;
    four.up_with(six.id).await;
    let silent = try_join_all(["[::1]:0"; 3].map(UdpSocket::bind)).await.expect("the loopback");
    let relayed = |socket: &UdpSocket| Candidate {
        source: CandidateSource::Relayed,
        addr: socket.local_addr().expect("bound"),
    };
    let mine = six.endpoint.candidates(&[]).await.expect("randomness");
    let theirs = Connect { candidates: silent.iter().map(relayed).collect(), ..mine.clone() };
    six.endpoint.punch(four.id, &mine, &theirs);
    let tried = try_join_all(silent.iter().map(UdpSocket::peek_sender));
    tokio::time::timeout(PATIENCE, tried).await.expect("in time").expect("a datagram");

    let road = Road::between("[::1]:0", four.addr).await;
    four.endpoint.set_mapped(vec![road.addr]);
    six.endpoint.network_changed();
    let session = six.up_with(four.id).await;
    let paths = six.endpoint.paths(session);
    assert_eq!((paths[0].addr, paths[0].kind), (road.addr, PathKind::Direct));
    four.up_with(six.id).await;
    six.endpoint.send(session, Lane::Normal, Bytes::from_static(b"direct")).expect("it is up");
    let message = |event| if let Event::Message { bytes, .. } = event { Some(bytes) } else { None };
    assert_eq!(four.until(message).await, "direct");
}

#[tokio::test(start_paused = true)]
async fn tp_39_a_relay_is_asked_for_ipv6_after_440_and_from_another_port_after_437() {
    let (node, relay) = (Node::new(92).await, UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let credentials = RelayCredentials::Node(SecretKey::from_bytes([93; 32]).node_id());
    node.endpoint.set_relays(vec![Relay {
        addr: relay.local_addr().unwrap(),
        transport: RelayTransport::Udp,
        credentials,
    }]);
    let mut buffer = [0; 1500];
    // The virtual clock advances in small steps, so that answers arrive before the time-outs.
    for _ in 0..6000 {
        let received = tokio::time::timeout(Duration::from_millis(10), relay.recv_from(&mut buffer)).await;
        let Ok(Ok((length, from))) = received else { continue };
        let request = Message::from_bytes(&buffer[..length]).unwrap();
        let family = request.attribute(AttributeKind::REQUESTED_ADDRESS_FAMILY);
        let code =
            match (request.method() == Method::ALLOCATE, family.is_some_and(|family| family.value[0] == 2)) {
                (true, true) if from != node.addr => return,
                (true, false) => 40,
                _ => 37,
            };
        let refusal = Builder::new(Class::Error, request.method(), request.transaction())
            .attribute(AttributeKind::ERROR_CODE, &[0, 0, 4, code]);
        relay.send_to(&refusal.finish(), from).await.unwrap();
    }
    panic!("no request for IPv6 came from another port");
}
