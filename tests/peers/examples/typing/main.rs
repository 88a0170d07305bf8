//! Keystrokes between two devices in this process, which store them on disk and send them over loopback.
//!
//! CPU time is that of both devices. Bytes are all that loopback has carried, so nothing else should use it.

mod ours;
mod peer;
mod traces;

use std::time::{Duration, Instant};

use cs_peers::{Better, Row};
use rustix::time::{ClockId, clock_gettime};

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const KEYS: usize = 1000;
const BODY: &str = "Some words of a note. Some words of a note. Some words of a note. Some words of a note. ";

/// Two devices with a list of notes.
trait Pair: Sized {
    /// The first note has had `age` edits.
    async fn open(notes: usize, age: usize) -> Outcome<Self>;
    /// Types a letter on the first `typists` devices at once, and waits until both have all.
    async fn key(&mut self, typists: usize, index: usize) -> Outcome<()>;
    async fn close(self) -> Outcome<()>;
}

/// Returns the CPU time in µs, the bytes and the median delay in µs of a keystroke.
async fn measure<P: Pair>(notes: usize, age: usize, typists: usize) -> Outcome<[f64; 3]> {
    let mut pair = P::open(notes, age).await?;
    pair.key(typists, 0).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (before, mut delays) = (counters()?, Vec::new());
    for index in 0..KEYS / typists {
        let began = Instant::now();
        pair.key(typists, index).await?;
        delays.push(began.elapsed());
    }
    let after = counters()?;
    pair.close().await?;
    delays.sort();
    let [cpu, bytes] = [0, 1].map(|at| (after[at] - before[at]) / KEYS as f64);
    Ok([cpu, bytes, delays[delays.len() / 2].as_secs_f64() * 1e6])
}

fn counters() -> Outcome<[f64; 2]> {
    let (cpu, devices) = (clock_gettime(ClockId::ProcessCPUTime), std::fs::read_to_string("/proc/net/dev")?);
    let bytes =
        devices.split_once("lo:").and_then(|(_, row)| row.split_whitespace().next()).ok_or("no loopback")?;
    Ok([cpu.tv_sec as f64 * 1e6 + cpu.tv_nsec as f64 / 1e3, bytes.parse()?])
}

/// An argument chooses the rows whose names have it.
#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Outcome<()> {
    let (chosen, mut small) = (std::env::args().nth(1).unwrap_or_default(), None);
    let rows = [
        ("1 note", 1, 0, 1),
        ("10,000 notes", 10_000, 0, 1),
        ("10,000 notes, two type", 10_000, 0, 2),
        ("after 100,000 edits", 1, 100_000, 1),
    ];
    for (row, notes, age, typists) in rows.into_iter().filter(|(row, ..)| row.contains(&chosen)) {
        let ours = measure::<ours::Devices>(notes, age, typists).await?;
        let theirs = measure::<peer::Devices>(notes, age, typists).await?;
        for (at, (metric, unit)) in [("CPU", "µs"), ("sent", "B"), ("delay", "µs")].into_iter().enumerate()
        {
            let (peer, goal) = (Some(("samod 0.16", theirs[at])), (at == 0).then_some(theirs[0] / 3.0));
            Row { peer, goal, ..Row::new(row, metric, unit, Better::Less, ours[at]) }.print();
        }
        let ratio = ours[0] / *small.get_or_insert(ours[0]);
        Row { goal: Some(2.0), ..Row::new(row, "CPU against the first row", "x", Better::Less, ratio) }
            .print();
    }
    for name in traces::NAMES.into_iter().filter(|name| name.contains(&chosen)) {
        let Some(trace) = traces::load(name)? else { continue };
        let before = counters()?[0];
        let edits = traces::replay(&trace).await?;
        Row::new(name, "CPU of an edit", "µs", Better::Less, (counters()?[0] - before) / edits as f64)
            .print();
    }
    Ok(())
}
