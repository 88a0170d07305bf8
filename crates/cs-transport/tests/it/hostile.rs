//! Small floods. They must be bounded and counted, and honest peers must be served. `cargo xtask
//! bench transport hostile` has larger ones.

use std::net::UdpSocket;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use cs_transport::quic::{ClientCrypto, Entropy, QUIC_VERSION, ServerCrypto};
use cs_transport::wire::{Frame, FrameKind};
use noq_proto::crypto::ServerConfig as _;
use noq_proto::{ClientConfig, Connection, ConnectionId, DatagramEvent, FourTuple, PathId};
use rand::RngExt;

use crate::scenarios::{Node, PATIENCE, connected};
use crate::world::{end, local, transport};

/// Builds an Initial packet of 1,200 bytes, as any attacker can, with `crypto` in its CRYPTO frame.
fn initial(version: u32, crypto: &[u8]) -> Vec<u8> {
    const NUMBER: usize = 4;
    let destination = ConnectionId::new(&rand::random::<[u8; 8]>());
    let mut packet = vec![0xc3];
    packet.extend_from_slice(&version.to_be_bytes());
    packet.push(8);
    packet.extend_from_slice(&destination);
    packet.push(8);
    packet.extend_from_slice(&rand::random::<[u8; 8]>());
    // There is no token. The length of the rest follows.
    packet.push(0);
    let number_at = packet.len() + 2;
    packet.extend_from_slice(&(0x4000 | (1200 - number_at) as u16).to_be_bytes());
    packet.extend_from_slice(&[0; NUMBER]);
    let header = packet.len();
    packet.extend_from_slice(&[6, 0]);
    packet.extend_from_slice(&(0x4000 | crypto.len() as u16).to_be_bytes());
    packet.extend_from_slice(crypto);
    packet.resize(1200, 0);
    let entropy: Entropy = Arc::new(rand::random);
    let keys = ServerCrypto::new(local(0), 1, entropy).initial_keys(QUIC_VERSION, destination);
    let keys = keys.expect("the version is ours");
    keys.packet.remote.encrypt(PathId::ZERO, 0, &mut packet, header);
    keys.header.remote.encrypt(number_at, &mut packet);
    packet
}

fn forged_initiate() -> Vec<u8> {
    let body: Vec<u8> = (0..300).map(|_| rand::random()).collect();
    let mut frame = Vec::new();
    Frame { kind: FrameKind::Initiate, body: &body }.encode(&mut frame);
    frame
}

// TP-2
#[tokio::test]
async fn spoofed_first_packets_take_a_bounded_number_of_places_and_honest_peers_still_connect() {
    let (mut node, mut honest) = (Node::new(1).await, Node::new(2).await);
    let spoofer = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut rng = rand::rng();
    for round in 0..600 {
        let mut packet = initial(QUIC_VERSION, &forged_initiate());
        if round % 4 == 0 {
            // A quarter of the packets is damaged, so that their protection fails.
            let at = rng.random_range(30..packet.len());
            packet[at] ^= 1;
        }
        spoofer.send_to(&packet, node.addr).unwrap();
        if round % 50 == 0 {
            // After this answer, the node has read all earlier datagrams, except those that the
            // kernel dropped.
            honest.endpoint.observe(node.addr, PATIENCE).await.expect("the node is alive");
        }
    }
    connected(&mut honest, &mut node).await;
    let counters = node.endpoint.counters();
    assert!(counters.retries > 0, "{counters:?}");
    assert_eq!(counters.peer_faults, 0);
}

/// An attacker that begins handshakes, validates its address on request, and does not continue.
struct Dawdler {
    socket: tokio::net::UdpSocket,
    endpoint: noq_proto::Endpoint,
}

impl Dawdler {
    async fn new(seed: u64) -> Self {
        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        Self { socket, endpoint: end(0, seed, None).endpoint }
    }

    /// Begins a handshake, and waits for the node's answer.
    async fn begin(&mut self, node: &Node) {
        /// The type Retry, in both bits of a long header.
        const RETRY: u8 = 0x30;
        let crypto = ClientCrypto::new(local(0), 1, Arc::new(rand::random));
        let mut config = ClientConfig::new(Arc::new(crypto));
        config.version(QUIC_VERSION).transport_config(transport(0));
        let name = node.id.to_string();
        let begun = self.endpoint.connect(Instant::now(), config, node.addr, &name);
        let (handle, mut connection) = begun.expect("a valid name");
        self.send(&mut connection, node).await;
        loop {
            let mut datagram = [0; 1500];
            let heard = tokio::time::timeout(PATIENCE, self.socket.recv(&mut datagram)).await;
            let datagram = BytesMut::from(&datagram[..heard.expect("the node answers").unwrap()]);
            let is_retry = datagram[0] & RETRY == RETRY;
            let path = FourTuple::new(node.addr, None);
            match self.endpoint.handle(Instant::now(), path, None, datagram, &mut Vec::new()) {
                Some(DatagramEvent::ConnectionEvent(of, event)) if of == handle => {
                    if !is_retry {
                        return;
                    }
                    connection.handle_event(event);
                    self.send(&mut connection, node).await;
                }
                // A packet for an earlier handshake.
                _ => {}
            }
        }
    }

    async fn send(&self, connection: &mut Connection, node: &Node) {
        let mut buffer = Vec::new();
        while let Some(transmit) = connection.poll_transmit(Instant::now(), NonZeroUsize::MIN, &mut buffer) {
            self.socket.send_to(&buffer[..transmit.size], node.addr).await.unwrap();
            buffer.clear();
        }
    }
}

// TP-2. The node gives up a handshake after 10 s. So the clock stands still until all places are
// taken, however long that takes on a busy machine.
#[tokio::test(start_paused = true)]
async fn while_a_few_sources_leave_all_handshakes_half_open_others_still_connect() {
    const SOURCES: usize = 8;
    const PLACES: usize = 1024;
    let (mut node, mut honest) = (Node::new(1).await, Node::new(2).await);
    // A paused clock does not advance while a blocking task runs. Only a failure reaches its limit.
    let (hold_clock, held) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || held.recv_timeout(10 * PATIENCE));
    // All sockets stay open. On the loopback, a port that is used again is the same source.
    let mut dawdlers = Vec::new();
    for seed in 0..SOURCES {
        let mut dawdler = Dawdler::new(seed as u64).await;
        for _ in 0..PLACES / SOURCES {
            dawdler.begin(&node).await;
        }
        dawdlers.push(dawdler);
    }
    // A dial needs timers. Without small steps, the clock would jump to the next time-out.
    tokio::spawn(async {
        loop {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    drop(hold_clock);
    connected(&mut honest, &mut node).await;
    let counters = node.endpoint.counters();
    assert_eq!((counters.ignored, counters.displaced), (0, 1), "{counters:?}");
}

// TP-2
#[tokio::test]
async fn a_first_packet_of_another_version_only_gets_the_supported_one() {
    let node = Node::new(1).await;
    let stranger = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let packet = initial(0x1a2a_3a4a, &forged_initiate());
    stranger.send_to(&packet, node.addr).await.unwrap();
    let mut answer = [0; 1500];
    let length = tokio::time::timeout(PATIENCE, stranger.recv(&mut answer)).await.expect("in time").unwrap();
    assert!(length <= packet.len());
    assert_eq!(answer[1..5], [0; 4], "Version Negotiation, RFC 9000 section 17.2.1");
    assert!(answer[..length].windows(4).any(|version| version == QUIC_VERSION.to_be_bytes()));
    let counters = node.endpoint.counters();
    assert_eq!((counters.retries, counters.refused, counters.ignored), (0, 0, 0));
}

// TP-13
#[tokio::test]
async fn floods_other_than_quic_are_counted_and_dropped() {
    let (mut node, mut honest) = (Node::new(1).await, Node::new(2).await);
    let (session, _) = connected(&mut honest, &mut node).await;
    let flooder = UdpSocket::bind("127.0.0.1:0").unwrap();
    let stun = [&[0, 1, 0, 0, 0x21, 0x12, 0xa4, 0x42][..], &[7; 12]].concat();
    for round in 0..40 {
        for first in [0x00, 0x40, 0x80, 0x81, 0x90, 0xc0, 0xff] {
            for length in [1, 1501, 9000, 65_507] {
                let mut datagram = vec![first; length];
                if first == 0 {
                    let known = datagram.len().min(8);
                    datagram[..known].copy_from_slice(&stun[..known]);
                }
                flooder.send_to(&datagram, node.addr).unwrap();
            }
        }
        for _ in 0..40 {
            flooder.send_to(&stun, node.addr).unwrap();
        }
        honest.endpoint.send(session, cs_transport::net::Lane::Normal, Bytes::from(vec![round; 10])).unwrap();
        assert_eq!(node.message().await.1, vec![round; 10]);
    }
    let counters = node.endpoint.counters();
    assert!(counters.garbage > 0, "{counters:?}");
    assert!(counters.rate_limited > 0 && counters.stun_served <= 1000, "{counters:?}");
    assert_eq!(counters.peer_faults, 0);
}
