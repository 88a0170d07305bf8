//! Compares cs-net with iroh and iroh-gossip on loopback: the time to connect, the throughput of a
//! stream, and the delay of a broadcast. Both use their default settings, without relays and lookup
//! services. They take turns, and the results are medians. cs-net always signs its broadcasts.
//! iroh-gossip runs both without signatures and with an application that signs and checks.

mod ours;
mod peer;

use std::time::{Duration, Instant};

use cs_peers::{Better, Row};
use rustix::time::{ClockId, clock_gettime};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

const PEER: &str = "iroh 1, iroh-gossip 0.101";
const ROUNDS: usize = 5;
const CONNECTS: usize = 30;
const STREAM_BYTES: usize = 256 << 20;
const NODES: usize = 20;
const MESSAGES: u8 = 60;
/// The time for a topic to find its neighbours, and the first messages, which form its tree.
const SETTLE: Duration = Duration::from_secs(2);
const WARM_UP: u8 = 10;

/// A node of one contestant.
trait Node: Sized {
    /// Starts a node that answers each stream with [`answer`].
    async fn bind() -> Self;
    /// Connects to a node that this one has not met, and calls [`ask`].
    async fn ask(&self, other: &Self, bytes: usize);
    /// Joins the topic through `first`, and reports the first byte of each message.
    async fn join(&mut self, first: Option<&Self>, heard: UnboundedSender<u8>);
    async fn broadcast(&self, message: Vec<u8>);
    async fn close(self);
}

/// Sends bytes, and waits until the other side has them all.
async fn ask(mut reader: impl AsyncRead + Unpin, mut writer: impl AsyncWrite + Unpin, bytes: usize) {
    let block = vec![7; bytes.min(64 << 10)];
    for _ in 0..bytes / block.len() {
        writer.write_all(&block).await.expect("the stream is open");
    }
    writer.shutdown().await.expect("the stream is open");
    assert_eq!(reader.read_u64().await.expect("an answer"), bytes as u64);
}

async fn answer(mut reader: impl AsyncRead + Unpin, mut writer: impl AsyncWrite + Unpin) {
    let (mut block, mut all) = (vec![0; 64 << 10], 0);
    while let Ok(read @ 1..) = reader.read(&mut block).await {
        all += read as u64;
    }
    // The other side may close as soon as it has the answer.
    let _ = writer.write_all(&all.to_be_bytes()).await;
    let _ = writer.shutdown().await;
}

/// Returns the seconds from the first call until the answer.
async fn exchange<N: Node>(bytes: usize) -> f64 {
    let (a, b) = (N::bind().await, N::bind().await);
    let began_at = Instant::now();
    a.ask(&b, bytes).await;
    let took = began_at.elapsed().as_secs_f64();
    tokio::join!(a.close(), b.close());
    took
}

/// The milliseconds that each message took.
#[derive(Default)]
struct Broadcasts {
    /// Until the last node had it.
    delays: Vec<f64>,
    /// On the processors, for all nodes until the next message. That includes late copies.
    cpu: Vec<f64>,
}

fn process_cpu_ms() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
}

/// Measures the messages of a new topic. Another node sends each.
async fn broadcasts<N: Node>(Broadcasts { delays, cpu }: &mut Broadcasts) {
    let (mut nodes, (sender, mut heard)) = (Vec::<N>::new(), unbounded_channel());
    for _ in 0..NODES {
        let mut node = N::bind().await;
        node.join(nodes.first(), sender.clone()).await;
        nodes.push(node);
    }
    tokio::time::sleep(SETTLE).await;
    for number in 0..MESSAGES {
        let cpu_before = process_cpu_ms();
        let began_at = Instant::now();
        nodes[usize::from(number) % NODES].broadcast(vec![number; 100]).await;
        for _ in 1..NODES {
            let next = tokio::time::timeout(Duration::from_secs(30), heard.recv()).await;
            assert_eq!(next, Ok(Some(number)), "each node gets each message once");
        }
        delays.extend((number >= WARM_UP).then(|| began_at.elapsed().as_secs_f64() * 1e3));
        tokio::time::sleep(Duration::from_millis(20)).await;
        cpu.extend((number >= WARM_UP).then(|| process_cpu_ms() - cpu_before));
    }
    futures::future::join_all(nodes.into_iter().map(N::close)).await;
}

fn print(row: &str, metric: &str, unit: &str, better: Better, share: f64, both: &mut [Vec<f64>; 2]) {
    let [ours, theirs] = both.each_mut().map(|all| {
        all.sort_by(f64::total_cmp);
        all[(all.len() as f64 * share) as usize]
    });
    Row { peer: Some((PEER, theirs)), ..Row::new(row, metric, unit, better, ours) }.print();
}

#[tokio::main]
async fn main() {
    let [mut connects, mut rates] = <[[Vec<f64>; 2]; 2]>::default();
    for _ in 0..CONNECTS {
        connects[0].push(exchange::<ours::Ours>(1).await * 1e3);
        connects[1].push(exchange::<peer::Iroh>(1).await * 1e3);
    }
    print("a new peer, until its first answer", "time", "ms", Better::Less, 0.5, &mut connects);
    for _ in 0..ROUNDS {
        rates[0].push(STREAM_BYTES as f64 / 1e6 / exchange::<ours::Ours>(STREAM_BYTES).await);
        rates[1].push(STREAM_BYTES as f64 / 1e6 / exchange::<peer::Iroh>(STREAM_BYTES).await);
    }
    print("one stream of 256 MiB", "throughput", "MB/s", Better::More, 0.5, &mut rates);
    let [mut ours, mut unsigned, mut signed] = <[Broadcasts; 3]>::default();
    for _ in 0..ROUNDS {
        broadcasts::<ours::Ours>(&mut ours).await;
        broadcasts::<peer::Iroh>(&mut unsigned).await;
        broadcasts::<peer::Iroh<true>>(&mut signed).await;
    }
    for (row, theirs) in [
        ("100 bytes to the last of 20 nodes", unsigned),
        ("100 bytes to the last of 20 nodes, both sign", signed),
    ] {
        let mut delays = [ours.delays.clone(), theirs.delays];
        print(row, "delay, median", "ms", Better::Less, 0.5, &mut delays);
        print(row, "delay, 95th percentile", "ms", Better::Less, 0.95, &mut delays);
        print(row, "CPU of all nodes", "ms", Better::Less, 0.5, &mut [ours.cpu.clone(), theirs.cpu]);
    }
}
