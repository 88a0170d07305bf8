//! Measures the memory and the keep-alive traffic of a node with ten thousand idle peers.
//!
//! The node is a real endpoint in a process of its own. The peers are connections of this process
//! with different keys. They send the first messages of a session, and then only keep-alives.
//! `transport idle 1000` uses fewer peers, for a slow or busy machine. The run fails if the node
//! gets so little CPU time that a handshake takes 10 s.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cs_identity::NodeId;
use cs_peers::{Better, Row, cpu_time};
use cs_transport::net::Event;
use cs_transport::wire::{LinkMessage, StreamKind, encode_length};

use crate::ours;
use crate::side::runtime;

/// The argument that makes this program the node.
pub(crate) const CHILD: &str = "--hold";
const PEERS: usize = 10_000;
/// Number of peers that share a socket. A process may not open one for each peer.
const ON_A_SOCKET: usize = 16;
/// Number of dials at the same time. With more, the node would require a proof of address.
const AT_ONCE: usize = 32;
/// The default of an endpoint.
const KEEP_ALIVE: Duration = Duration::from_secs(12);
/// Duration of the measurement: two and a half intervals of keep-alives.
const IDLE: Duration = Duration::from_secs(30);

pub(crate) fn run() {
    let count = std::env::args().nth(2).map_or(PEERS, |count| count.parse().expect("a number"));
    // Endpoints allow four paths. The run with two shows what a lower limit would save: 3 kB of the
    // 68 kB of a session. Most of the memory of a connection belongs to noq.
    [4, 2].into_iter().for_each(|paths| measure(count, paths));
}

fn measure(count: usize, paths: u32) {
    let program = std::env::current_exe().expect("the program has a path");
    let mut child = Command::new(program)
        .args([CHILD, &count.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("this program runs");
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    let mut line = move || lines.next().expect("the node lives").expect("it speaks text");
    let (address, id): (SocketAddr, NodeId) =
        (line().parse().expect("an address"), line().parse().expect("an ID"));
    let empty: f64 = line().parse().expect("a number");
    let mut sent = 0;
    let mut received = 0;
    let (mut full, mut load) = (0.0, 0.0);
    runtime().block_on(async {
        let clients: Vec<_> = (0..count / ON_A_SOCKET).map(|_| ours::bare_client()).collect();
        let mut peers = Vec::with_capacity(count);
        let mut dials = tokio::task::JoinSet::new();
        for client in clients.iter().cycle().take(count) {
            let client = client.clone();
            dials.spawn(async move { peer(&client, address, id, paths).await });
            if dials.len() >= AT_ONCE {
                peers.extend(dials.join_next().await.map(|dialled| dialled.expect("no dial fails")));
            }
        }
        peers.extend(dials.join_all().await);
        // The peers must go on answering while the node catches up.
        let read = tokio::task::spawn_blocking(move || (line(), line));
        let (all, mut line) = read.await.expect("the node lives");
        assert_eq!(all, "all");
        let before: Vec<_> = peers.iter().map(|peer| peer.stats()).collect();
        tokio::time::sleep(IDLE).await;
        for (peer, before) in peers.iter().zip(before) {
            let now = peer.stats();
            assert!(peer.close_reason().is_none(), "{:?}", peer.close_reason());
            sent += now.udp_tx.bytes - before.udp_tx.bytes;
            received += now.udp_rx.bytes - before.udp_rx.bytes;
        }
        let mut input = child.stdin.take().expect("it is piped");
        input.write_all(b"\n").expect("the node lives");
        [full, load] = [(); 2].map(|()| line().parse().expect("a number"));
    });
    let _ = child.kill();
    let _ = child.wait();
    let row = &format!("{count} idle peers, up to {paths} paths");
    let memory = Row::new(row, "resident memory of the node", "MB", Better::Less, full / 1e6);
    Row { goal: (count == PEERS).then_some(300.0), ..memory }.print();
    Row::new(row, "of that, a session", "kB", Better::Less, (full - empty) / count as f64 / 1e3).print();
    Row::new(row, "CPU of the node", "% of a core", Better::Less, load * 100.0).print();
    let per_peer = |bytes: u64| bytes as f64 / count as f64 / IDLE.as_secs_f64() * 60.0;
    Row::new(row, "keep-alives to the node, a peer", "B/min", Better::Less, per_peer(sent)).print();
    Row::new(row, "keep-alives from the node, a peer", "B/min", Better::Less, per_peer(received)).print();
}

/// Runs the node. It prints its address, its ID and its memory, then `all` when all peers are
/// connected. When it reads a byte, it prints its memory again, and its share of a core since.
pub(crate) fn hold(mut arguments: impl Iterator<Item = String>) {
    let expected: usize = arguments.next().and_then(|count| count.parse().ok()).expect("how many");
    runtime().block_on(async {
        let (endpoint, mut events) = ours::node(|_| {}).await;
        println!("{}\n{}\n{}", endpoint.local_addrs()[0], endpoint.node_id(), resident());
        let asked = tokio::task::spawn_blocking(|| std::io::stdin().read_exact(&mut [0]));
        tokio::pin!(asked);
        let mut up = 0;
        while up < expected {
            tokio::select! {
                event = tokio::time::timeout(2 * IDLE, events.recv()) => {
                    up += usize::from(matches!(event.expect("peers arrive"), Some(Event::Up { .. })));
                }
                // The process of the peers has failed.
                _ = &mut asked => return,
            }
        }
        println!("all");
        let (began, before) = (Instant::now(), cpu_time());
        loop {
            tokio::select! {
                event = events.recv() => {
                    assert!(!matches!(event, Some(Event::Down { .. })), "{event:?}");
                }
                _ = &mut asked => break,
            }
        }
        println!("{}\n{}", resident(), (cpu_time() - before).div_duration_f64(began.elapsed()));
    });
}

/// Opens a connection that the node takes for a session. The side with the lower ID decides about
/// it, and the other one offers it (TP-7).
async fn peer(client: &noq::Endpoint, address: SocketAddr, id: NodeId, paths: u32) -> noq::Connection {
    let local = ours::fresh_key();
    let me = local.node_id();
    let (mut config, mut transport) = (ours::bare_config(local, false), noq::TransportConfig::default());
    transport.max_concurrent_multipath_paths(paths).keep_alive_interval(Some(KEEP_ALIVE));
    config.transport_config(transport.into());
    let message = if me < id { LinkMessage::Decide { number: 1 } } else { LinkMessage::Offer { seen: 0 } };
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    let framed = [&[StreamKind::Link.to_byte()][..], &encode_length(bytes.len()), &bytes].concat();
    let connection = ours::bare_connect(client, &config, id, address).await;
    let mut stream = connection.open_uni().await.expect("a stream");
    stream.write_all(&framed).await.expect("the node reads");
    stream.finish().expect("it is open");
    // Waits until the node has received the message.
    stream.stopped().await.expect("the node gets enough CPU time to end a handshake in 10 s");
    connection
}

/// Returns the resident memory of this process in bytes.
pub(crate) fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this is Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("the status has it");
    line.trim().trim_end_matches(" kB").trim().parse::<u64>().expect("a number") * 1024
}
