//! Compares real nodes in one process. Each network stores some values and gets them, first with
//! all nodes and then with a quarter gone. For the comparison with mainline, cs-dht uses sockets
//! and encryption. libp2p runs in memory, so cs-dht then uses neither.

use crate::libp2p::Libp2p;
use crate::mainline::Mainline;
use crate::memory::Memory;
use crate::ours::Ours;
use cs_peers::{Better, Row};
use std::time::{Duration, Instant};

const ON_LOOPBACK: usize = 300;
/// Number of nodes in memory. Each node of libp2p connects to all others first. With three times as
/// many nodes, that takes minutes.
const IN_MEMORY: usize = 100;
const VALUES: usize = 20;
/// Number of lookups: enough for a 95th percentile, and few enough for libraries that take seconds
/// for each.
const GETS: usize = 100;

/// A network of nodes in this process.
pub(crate) trait Network {
    /// Starts nodes that know each other.
    async fn start(count: usize) -> Self;

    /// Stores a value in the network, through one node.
    async fn put(&mut self, at: usize, value: Vec<u8>);

    /// Gets a value by its hash through one node. `None` if it is not found. Otherwise returns the
    /// number of requests, if that is known.
    async fn get(&mut self, at: usize, value: &[u8]) -> Option<Option<u32>>;

    /// Ends all nodes but the first `rest`, without notice to the others.
    async fn stop(&mut self, rest: usize);
}

struct Figures {
    memory: f64,
    whole: Gets,
    torn: Gets,
}

#[derive(Default)]
struct Gets {
    took: Vec<Duration>,
    found: usize,
    questions: Option<u32>,
}

/// Compares cs-dht with both libraries, or with the one that is named. Prints each row as soon as
/// it is known.
pub(crate) fn run(only: Option<&str>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let is_meant = |name: &str| only.is_none_or(|only| only == name);
    // libp2p comes first. Threads of mainline free their memory late, which would make the next
    // measurement look too small.
    if is_meant("libp2p") {
        let place = format!("{IN_MEMORY} nodes in memory");
        let ours = runtime.block_on(measure::<Memory>("ours", &place, IN_MEMORY, None));
        runtime.block_on(measure::<Libp2p>("libp2p-kad 0.49", &place, IN_MEMORY, Some(&ours)));
    }
    if is_meant("mainline") {
        let place = format!("{ON_LOOPBACK} nodes on loopback");
        let ours = runtime.block_on(measure::<Ours>("ours", &place, ON_LOOPBACK, None));
        runtime.block_on(measure::<Mainline>("mainline 8.0", &place, ON_LOOPBACK, Some(&ours)));
    }
    runtime.shutdown_background();
}

/// Measures a network, and compares it with that of cs-dht if `ours` has its numbers.
async fn measure<N: Network>(name: &str, place: &str, nodes: usize, ours: Option<&Figures>) -> Figures {
    let before = crate::HEAP.current_usage();
    let began = Instant::now();
    eprintln!("{name}, {place}: starting");
    let mut network = N::start(nodes).await;
    let memory = crate::HEAP.current_usage().saturating_sub(before) as f64 / nodes as f64;
    eprintln!("{name}, {place}: after {:.1} s, {:.0} kB each", began.elapsed().as_secs_f64(), memory / 1e3);
    if let Some(ours) = ours {
        compare(place, "memory of a node", "kB", Better::Less, (name, ours.memory / 1e3, memory / 1e3));
    }
    let value = |index: usize| format!("value {index} of the benchmark").into_bytes();
    for index in 0..VALUES {
        network.put(index, value(index)).await;
    }
    let whole = gets(&mut network, nodes, value).await;
    whole.tell(name, place, ours.map(|ours| &ours.whole));
    let rest = nodes * 3 / 4;
    network.stop(rest).await;
    let torn = gets(&mut network, rest, value).await;
    torn.tell(name, &format!("{place}, 25 % gone"), ours.map(|ours| &ours.torn));
    network.stop(0).await;
    Figures { memory, whole, torn }
}

fn compare(row: &str, metric: &str, unit: &str, better: Better, (peer, own, other): (&str, f64, f64)) {
    Row { peer: Some((peer, other)), ..Row::new(row, metric, unit, better, own) }.print();
}

async fn gets<N: Network>(network: &mut N, alive: usize, value: impl Fn(usize) -> Vec<u8>) -> Gets {
    let mut gets = Gets::default();
    for round in 0..GETS {
        let at = VALUES + round * 7 % (alive - VALUES);
        let began = Instant::now();
        let found = network.get(at, &value(round % VALUES)).await;
        gets.took.push(began.elapsed());
        gets.found += usize::from(found.is_some());
        if let Some(Some(questions)) = found {
            *gets.questions.get_or_insert(0) += questions;
        }
    }
    gets.took.sort_unstable();
    gets
}

impl Gets {
    /// Prints the results on standard error, and the comparison with `ours` as rows.
    fn tell(&self, name: &str, row: &str, ours: Option<&Self>) {
        let (p50, p95, found) = (self.ms(50), self.ms(95), self.found());
        eprintln!("{name}, {row}: p50 {p50:.1} ms, p95 {p95:.1} ms, {found:.1} % found");
        let Some(ours) = ours else { return };
        for percent in [50, 95] {
            let both = (name, ours.ms(percent), self.ms(percent));
            compare(row, &format!("get, p{percent}"), "ms", Better::Less, both);
        }
        compare(row, "found", "%", Better::More, (name, ours.found(), self.found()));
        if let (Some(own), Some(other)) = (ours.questions(), self.questions()) {
            compare(row, "questions of a get", "", Better::Less, (name, own, other));
        }
    }

    fn ms(&self, percent: usize) -> f64 {
        self.took[GETS * percent / 100].as_secs_f64() * 1e3
    }

    fn found(&self) -> f64 {
        100.0 * self.found as f64 / GETS as f64
    }

    fn questions(&self) -> Option<f64> {
        self.questions.map(|questions| f64::from(questions) / self.found as f64)
    }
}
