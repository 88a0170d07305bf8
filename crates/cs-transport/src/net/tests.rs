//! Endpoints on the loopback in virtual time, with paths and relays that become slow or fail
//! (TP-51, TP-59 to TP-61).

use core::net::SocketAddr;
use core::pin::Pin;
use std::sync::{Arc, Mutex};

use cs_identity::SecretKey;
use noq::{Runtime, TokioRuntime};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant, sleep, sleep_until, timeout};

use super::counters::Count;
use super::*;
use crate::turn::ServerConfig;
use crate::wire::SignalMessage;

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
/// Nodes with different address families have only the paths that a test gives them.
const V4: &str = "127.0.0.1:0";
const V6: &str = "[::1]:0";

/// Makes the paused clock advance by milliseconds. Otherwise it would jump to the next time-out
/// while a datagram waits in a socket.
pub(crate) fn advance_in_steps() {
    tokio::spawn(async {
        loop {
            sleep(MS).await;
        }
    });
}

async fn until(mut is_done: impl FnMut() -> bool) {
    let wait = async {
        while !is_done() {
            sleep(10 * MS).await;
        }
    };
    timeout(10 * SECOND, wait).await.expect("within 10 s of virtual time");
}

struct Node {
    endpoint: Endpoint,
    events: Events,
    addr: SocketAddr,
}

impl Node {
    /// Starts a node that is also a relay.
    async fn new(seed: u8, listen: &str) -> Self {
        let mut config = EndpointConfig::new(SecretKey::from_bytes([seed; 32]));
        config.listen = vec![listen.parse().unwrap()];
        let limits = ServerConfig { allow_private: true, ..ServerConfig::default() };
        config.relay = Some(RelayConfig { tcp: config.listen.clone(), limits, ..RelayConfig::default() });
        let (endpoint, events) = Endpoint::bind(config).await.unwrap();
        Self { addr: endpoint.local_addrs()[0], endpoint, events }
    }

    fn as_relay(&self, addr: SocketAddr, transport: RelayTransport) -> Relay {
        Relay { addr, transport, credentials: RelayCredentials::Node(self.endpoint.node_id()) }
    }

    /// Dials `to`, and returns the session here.
    async fn connect(&self, to: &Self, addrs: Vec<SocketAddr>, via: Vec<Via>) -> SessionId {
        self.endpoint.dial(to.endpoint.node_id(), addrs, via);
        until(|| self.link(to).is_some() && to.link(self).is_some()).await;
        self.link(to).unwrap().session()
    }

    fn link(&self, to: &Self) -> Option<Arc<connection::Link>> {
        self.endpoint.shared().peers().link_with(&to.endpoint.node_id()).cloned()
    }

    /// Sends a message, and returns the virtual time until `to` receives its next one.
    async fn send(&self, to: &mut Self, length: usize) -> Duration {
        let (began, session) = (Instant::now(), self.link(to).unwrap().session());
        self.endpoint.send(session, Lane::Normal, vec![7; length].into()).unwrap();
        let wait = async { while !matches!(to.events.recv().await.unwrap(), Event::Message { .. }) {} };
        timeout(10 * SECOND, wait).await.expect("the message arrives");
        began.elapsed()
    }
}

/// Forwards datagrams between one node with IPv6 and one with IPv4.
struct Line {
    addr: SocketAddr,
    /// The delay in each direction. With `None`, all datagrams are lost.
    delay: Arc<Mutex<Option<Duration>>>,
    /// The socket that is connected to the node with IPv4.
    back: Arc<UdpSocket>,
}

impl Line {
    async fn to(node: &Node, delay: Duration) -> Self {
        let (front, back) = (UdpSocket::bind(V6).await.unwrap(), UdpSocket::bind(V4).await.unwrap());
        back.connect(node.addr).await.unwrap();
        let (delay, back) = (Arc::new(Mutex::new(Some(delay))), Arc::new(back));
        let line = Self { addr: front.local_addr().unwrap(), delay: delay.clone(), back: back.clone() };
        tokio::spawn(async move {
            front.connect(front.peek_sender().await.unwrap()).await.unwrap();
            tokio::join!(forward(&front, &back, &delay), forward(&back, &front, &delay));
        });
        line
    }

    fn set(&self, delay: Option<Duration>) {
        *self.delay.lock().unwrap() = delay;
    }
}

async fn forward(from: &UdpSocket, to: &UdpSocket, delay: &Mutex<Option<Duration>>) {
    let (queue, mut queued) = mpsc::unbounded_channel();
    let receive = async {
        // Larger datagrams are cut, and so lost, as on Ethernet.
        let mut buffer = [0; jumbo::ORDINARY_BYTES as usize];
        while let Ok(length) = from.recv(&mut buffer).await {
            if let Some(delay) = *delay.lock().unwrap() {
                queue.send((Instant::now() + delay, buffer[..length].to_vec())).unwrap();
            }
        }
    };
    let send = async {
        while let Some((at, datagram)) = queued.recv().await {
            sleep_until(at).await;
            let _ = to.send(&datagram).await;
        }
    };
    tokio::join!(receive, send);
}

#[tokio::test(start_paused = true)]
async fn tp_59_data_of_a_dead_path_is_sent_again_one_round_trip_after_it_is_closed() {
    advance_in_steps();
    // The longer message fills the congestion window.
    for (is_from_dialler, length) in [(true, 8000), (false, 8000), (true, 1 << 20)] {
        let (one, two) = (Node::new(1, V6).await, Node::new(2, V4).await);
        let lines = [Line::to(&two, 50 * MS).await, Line::to(&two, 50 * MS).await];
        let session = one.connect(&two, vec![lines[0].addr], vec![]).await;
        meet::offer(one.endpoint.shared(), two.endpoint.node_id(), lines[1].addr, How::Mapped);
        until(|| one.endpoint.paths(session).len() == 2).await;
        let (from, mut to) = if is_from_dialler { (one, two) } else { (two, one) };
        for _ in 0..40 {
            from.send(&mut to, 8000).await;
        }
        lines[0].set(None);
        // Up to 380 ms to find the path dead, 100 for the acknowledgement, and 50 for the data.
        // Three probe time-outs would add 375 ms.
        let session = from.link(&to).unwrap().session();
        from.endpoint.send(session, Lane::Normal, "first".into()).unwrap();
        let took = from.send(&mut to, length).await;
        assert!(took > 280 * MS && took < 650 * MS, "{took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn tp_59_anything_but_a_packet_with_a_short_header_ends_the_session() {
    advance_in_steps();
    for packet in [vec![], vec![0xc0; 1200], vec![0x80; 64], vec![0x41; usize::from(jumbo::JUMBO_BYTES) + 1]]
    {
        let (one, two) = (Node::new(1, V4).await, Node::new(2, V4).await);
        one.connect(&two, vec![two.addr], vec![]).await;
        tail::send(one.link(&two).unwrap().connection.clone(), 0, [packet].into()).await;
        until(|| two.endpoint.counters().peer_faults == 1 && two.link(&one).is_none()).await;
    }
}

/// Returns a node with IPv6 that has addresses on two relays, and the relays with their lines.
async fn with_two_relays() -> (Node, Vec<(Node, Line)>) {
    advance_in_steps();
    let (node, mut relays) = (Node::new(1, V6).await, Vec::new());
    for seed in [3, 4] {
        let relay = Node::new(seed, V4).await;
        let line = Line::to(&relay, 5 * MS).await;
        relays.push((relay, line));
    }
    let known = relays.iter().map(|(relay, line)| relay.as_relay(line.addr, RelayTransport::Udp));
    node.endpoint.set_relays(known.collect());
    until(|| node.endpoint.shared().allocations.relayed().len() == 2).await;
    (node, relays)
}

#[tokio::test(start_paused = true)]
async fn tp_60_requests_leave_a_slow_or_silent_relay_within_10_s() {
    let ((node, relays), peer) = (with_two_relays().await, Node::new(2, V4).await);
    let shared = node.endpoint.shared();
    let in_use = || shared.routes.behind(shared.allocations.by_relays(shared, peer.addr)[0]).unwrap().0;
    for delay in [Some(50 * MS), Some(50 * MS), None] {
        let (_, slow) = relays.iter().find(|(_, line)| Some(line.addr) == in_use()).unwrap();
        slow.set(delay);
        until(|| in_use() != Some(slow.addr)).await;
        slow.set(Some(4 * MS));
        for _ in 0..50 {
            sleep(100 * MS).await;
            assert_ne!(in_use(), Some(slow.addr), "a small gain changes nothing");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn tp_60_a_session_leaves_a_slow_relay_within_10_s() {
    let ((node, relays), mut peer) = (with_two_relays().await, Node::new(2, V4).await);
    let (hub, line) = &relays[0];
    peer.connect(hub, vec![hub.addr], vec![]).await;
    let via = Via { node: hub.endpoint.node_id(), addrs: vec![line.addr] };
    let session = node.connect(&peer, vec![], vec![via]).await;
    let is_in_use =
        |line: &Line| node.endpoint.paths(session)[0].kind == PathKind::Relayed { relay: line.addr };
    let (_, slow) = relays.iter().find(|(_, line)| is_in_use(line)).unwrap();
    slow.set(Some(30 * MS));
    let mut passed = Duration::ZERO;
    while is_in_use(slow) {
        passed += node.send(&mut peer, 100).await;
        assert!(passed < 4 * SECOND, "the second path is open already");
    }
}

#[tokio::test(start_paused = true)]
async fn tp_39_udp_counts_as_blocked_only_if_nobody_answers_stun() {
    advance_in_steps();
    let (node, peer, relay) = (Node::new(1, V6).await, Node::new(2, V4).await, Node::new(3, V4).await);
    let (line, shared) = (Line::to(&peer, MS).await, node.endpoint.shared());
    node.connect(&peer, vec![line.addr], vec![]).await;
    node.endpoint.set_relays(vec![relay.as_relay(relay.endpoint.relay_tcp_addrs()[0], RelayTransport::Tcp)]);
    until(|| !shared.allocations.relayed().is_empty()).await;
    allocations::judge_udp(shared.clone()).await;
    assert!(!shared.allocations.is_tcp_only(), "an allocation over TCP proves nothing");
    for delay in [None, Some(MS)] {
        line.set(delay);
        node.endpoint.network_changed();
        sleep(2 * SECOND).await;
        assert_eq!(shared.allocations.is_tcp_only(), delay.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn tp_31_signals_above_the_rate_do_not_block_later_ones() {
    advance_in_steps();
    let (one, two) = (Node::new(1, V4).await, Node::new(2, V4).await);
    one.connect(&two, vec![two.addr], vec![]).await;
    let (link, to) = (one.link(&two).unwrap(), *two.endpoint.node_id().as_bytes());
    let send = || link.signals.send(SignalMessage::Pass { to, id: 0, bytes: vec![0x80; 64] }).unwrap();
    until(|| {
        send();
        two.endpoint.counters().rate_limited > 1
    })
    .await;
    let opened = two.endpoint.counters().forged;
    until(|| {
        send();
        two.endpoint.counters().forged > opened + 1
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn tp_38_only_a_long_silence_starts_hole_punching() {
    advance_in_steps();
    let (one, mut two) = (Node::new(1, V6).await, Node::new(2, V4).await);
    let line = Line::to(&two, MS).await;
    one.connect(&two, vec![line.addr], vec![]).await;
    for (silence, punches) in [(SECOND, false), (4 * SECOND, true)] {
        line.set(None);
        tokio::join!(one.send(&mut two, 100), async {
            sleep(silence).await;
            line.set(Some(MS));
        });
        sleep(5 * SECOND).await;
        assert_eq!(two.endpoint.counters().punches > 0, punches);
    }
}

/// TP-49.
#[tokio::test(start_paused = true)]
async fn tp_49_a_client_learns_of_a_restart_within_2_s_of_its_next_packet() {
    advance_in_steps();
    let (mut client, hub) = (Node::new(1, V6).await, Node::new(2, V4).await);
    let line = Line::to(&hub, 10 * MS).await;
    let session = client.connect(&hub, vec![line.addr], vec![]).await;
    sleep(3 * SECOND).await;
    let restarted = Node::new(2, V4).await;
    line.back.connect(restarted.addr).await.unwrap();
    client.endpoint.send(session, Lane::Normal, "an edit".into()).unwrap();
    let end = async {
        loop {
            if let Event::Down { why, .. } = client.events.recv().await.unwrap() {
                return why;
            }
        }
    };
    assert_eq!(timeout(2 * SECOND, end).await, Ok(SessionEnd::Reset));
}

/// Counts how often its tasks are polled.
#[derive(Debug, Default)]
struct Counting(Arc<Count>);

impl Runtime for Counting {
    fn spawn(&self, mut future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let polls = self.0.clone();
        tokio::spawn(core::future::poll_fn(move |cx| {
            polls.add();
            future.as_mut().poll(cx)
        }));
    }

    fn new_timer(&self, at: std::time::Instant) -> Pin<Box<dyn noq::AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> std::io::Result<Box<dyn noq::AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> std::time::Instant {
        TokioRuntime.now()
    }
}

/// Opens a session by `quic`, and waits until it is idle. Returns the count of polls of its task.
async fn counted_session(quic: &noq::Endpoint, from: &Node, to: &Node, addr: SocketAddr) -> Arc<Count> {
    let (shared, runtime) = (from.endpoint.shared(), Counting::default());
    let dial = quic.connect_with(shared.client.clone(), addr, &to.endpoint.node_id().to_string());
    runtime.spawn(Box::pin(connection::run(shared.clone(), dial.unwrap().await.unwrap(), true)));
    until(|| from.link(to).is_some()).await;
    sleep(3 * SECOND).await;
    runtime.0
}

/// An overloaded hub reads all answers late. If that caused more work, it would never catch up.
#[tokio::test(start_paused = true)]
async fn tp_38_a_late_answer_on_the_only_path_causes_no_more_work() {
    advance_in_steps();
    let (one, two) = (Node::new(1, V6).await, Node::new(2, V4).await);
    let line = Line::to(&two, MS).await;
    let polls = counted_session(&one.endpoint.shared().quic().unwrap(), &one, &two, line.addr).await;
    let before = polls.read();
    line.set(Some(200 * MS));
    one.link(&two).unwrap().connection.path(noq::PathId::ZERO).unwrap().ping().unwrap();
    sleep(600 * MS).await;
    assert_eq!(polls.read() - before, 2, "one for the keep-alive, and one for its answer");
    assert_eq!(one.endpoint.counters().paths_died, 0);
}

#[tokio::test(start_paused = true)]
async fn tp_38_a_keep_alive_of_the_peer_does_not_wake_the_session() {
    advance_in_steps();
    let (one, two) = (Node::new(1, V4).await, Node::new(2, V4).await);
    let polls = counted_session(&one.endpoint.shared().quic().unwrap(), &one, &two, two.addr).await;
    let link = one.link(&two).unwrap();
    let counts = || (polls.read(), link.connection.stats().udp_tx.datagrams);
    let before = counts();
    two.link(&one).unwrap().connection.path(noq::PathId::ZERO).unwrap().ping().unwrap();
    sleep(400 * MS).await;
    assert_eq!(counts(), (before.0, before.1 + 1));
}

#[tokio::test(start_paused = true)]
async fn tp_38_reading_the_counters_of_a_path_does_not_wake_noq() {
    advance_in_steps();
    let (one, two) = (Node::new(1, V4).await, Node::new(2, V4).await);
    let (shared, runtime) = (one.endpoint.shared(), Arc::new(Counting::default()));
    let socket = std::net::UdpSocket::bind(V4).unwrap();
    let quic = noq::Endpoint::new(settings::quic(&shared.secret), None, socket, runtime.clone()).unwrap();
    let polls = counted_session(&quic, &one, &two, two.addr).await;
    // The first report shows the monitor the packets of the handshake, which it then probes.
    shared.routes.note_sent(two.addr, &[0; 1200]);
    sleep(2 * SECOND).await;
    let before = (polls.read(), runtime.0.read());
    for _ in 0..10 {
        shared.routes.note_sent(two.addr, &[0; 1200]);
        sleep(10 * MS).await;
    }
    assert_eq!((polls.read() - before.0, runtime.0.read() - before.1), (10, 0));
}

#[tokio::test(start_paused = true)]
async fn tp_50_an_acceptor_looks_for_a_limited_number_of_silent_peers() {
    advance_in_steps();
    for (taken, signals) in [(dial::REDIALS, 0), (dial::REDIALS - 1, 1)] {
        let (client, hub) = (Node::new(1, V6).await, Node::new(2, V4).await);
        let line = Line::to(&hub, MS).await;
        client.connect(&hub, vec![line.addr], vec![]).await;
        sleep(3 * SECOND).await;
        hub.endpoint.shared().redials.forget_permits(taken);
        line.set(None);
        let link = hub.link(&client).unwrap();
        link.connection.path(noq::PathId::ZERO).unwrap().ping().unwrap();
        sleep(2900 * MS).await;
        assert_eq!(link.sent.read(), 0, "the silence is still short");
        // Before the signal, the hub waits 600 ms for its outside address.
        sleep(900 * MS).await;
        assert_eq!(link.sent.read(), signals);
    }
}

#[tokio::test(start_paused = true)]
async fn tp_50_an_acceptor_sends_keep_alives_only_if_the_dialler_does_not() {
    advance_in_steps();
    let (client, hub) = (Node::new(1, V6).await, Node::new(2, V4).await);
    let line = Line::to(&hub, 10 * MS).await;
    client.connect(&hub, vec![line.addr], vec![]).await;
    sleep(3 * SECOND).await;
    let links = [client.link(&hub).unwrap(), hub.link(&client).unwrap()];
    let pings = || links.each_ref().map(|link| link.connection.stats().frame_tx.ping);
    let before = pings();
    sleep(36 * SECOND).await;
    assert_eq!(pings(), [before[0] + 3, before[1]]);
    line.set(None);
    sleep(15 * SECOND).await;
    assert!(pings()[1] > before[1]);
}

/// Returns the largest datagrams of both sides, after their searches have ended.
async fn largest_datagrams(one: &Node, mut two: Node) -> [u16; 2] {
    for _ in 0..40 {
        one.send(&mut two, 100_000).await;
    }
    sleep(5 * SECOND).await;
    let links = [one.link(&two), two.link(one)];
    links.map(|link| link.unwrap().connection.path_stats(noq::PathId::ZERO).unwrap().current_mtu)
}

/// The loopback of Linux takes 64 KiB.
#[cfg(target_os = "linux")]
#[tokio::test(start_paused = true)]
async fn tp_50_datagrams_grow_beyond_ethernet_on_a_wide_link() {
    advance_in_steps();
    for listen in [V4, V6] {
        let (one, two) = (Node::new(1, listen).await, Node::new(2, listen).await);
        one.connect(&two, vec![two.addr], vec![]).await;
        assert_eq!(largest_datagrams(&one, two).await, [jumbo::JUMBO_BYTES; 2], "{listen}");
    }
}

#[tokio::test(start_paused = true)]
async fn tp_50_a_path_that_is_wide_only_at_its_ends_gets_the_datagrams_of_ethernet() {
    advance_in_steps();
    let (one, two) = (Node::new(1, V6).await, Node::new(2, V4).await);
    one.connect(&two, vec![Line::to(&two, MS).await.addr], vec![]).await;
    let largest = largest_datagrams(&one, two).await;
    assert!(largest.iter().all(|bytes| (1450..=1452).contains(bytes)), "{largest:?}");
}

/// Sends bulk messages, and returns the virtual time until all have arrived.
async fn send_bulk(from: &Node, to: &mut Node, mebibytes: usize) -> Duration {
    let (began, session) = (Instant::now(), from.link(to).unwrap().session());
    for _ in 0..16 * mebibytes {
        from.endpoint.send(session, Lane::Bulk, vec![7; 64 << 10].into()).unwrap();
    }
    for _ in 0..16 * mebibytes {
        let wait = async { while !matches!(to.events.recv().await.unwrap(), Event::Message { .. }) {} };
        timeout(10 * SECOND, wait).await.expect("the message arrives");
    }
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn tp_61_a_long_path_gets_more_bulk_streams_up_to_the_limit() {
    advance_in_steps();
    let (one, mut two) = (Node::new(1, V6).await, Node::new(2, V4).await);
    let line = Line::to(&two, 400 * MS).await;
    one.connect(&two, vec![line.addr], vec![]).await;
    send_bulk(&one, &mut two, 17).await;
    one.endpoint.send(one.link(&two).unwrap().session(), Lane::Bulk, vec![7].into()).unwrap();
    let lanes = &one.link(&two).unwrap().lanes;
    until(|| lanes.writers() == 16).await;
    (0..3).for_each(|_| lanes.widen());
    assert_eq!(lanes.writers(), 32);
}

#[tokio::test(start_paused = true)]
async fn tp_51_a_relayed_transfer_after_small_messages_reaches_the_limit_of_the_relay() {
    advance_in_steps();
    let (node, mut peer, hub) = (Node::new(1, V6).await, Node::new(2, V4).await, Node::new(3, V4).await);
    let line = Line::to(&hub, 30 * MS).await;
    node.endpoint.set_relays(vec![hub.as_relay(line.addr, RelayTransport::Udp)]);
    until(|| node.endpoint.shared().allocations.relayed().len() == 1).await;
    peer.connect(&hub, vec![hub.addr], vec![]).await;
    node.connect(&peer, vec![], vec![Via { node: hub.endpoint.node_id(), addrs: vec![line.addr] }]).await;
    for _ in 0..40 {
        node.send(&mut peer, 100).await;
    }
    // The relay passes 4 MiB at once, and then 4 MiB a second.
    let took = send_bulk(&node, &mut peer, 12).await;
    assert!(node.link(&peer).unwrap().ways.is_relayed());
    assert!(took < 4 * SECOND, "{took:?}");
}
