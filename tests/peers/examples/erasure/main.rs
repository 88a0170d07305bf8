//! Compares cs-erasure on one thread with reed-solomon-simd, reed-solomon-erasure with its C
//! kernels, and ISA-L if Debian's libisal-dev is installed.
//!
//! `erasure [PART]` runs only the rows whose name contains PART, such as `64,64` or `4 KiB`. Rates
//! are in gigabytes of data for each second of the thread's CPU time. The coders take turns in
//! every round, so that other load on the machine affects all of them in the same way. Libraries
//! that can prepare a plan for the lost shards do so before the measurement. Rebuilt shards are
//! compared with the lost ones.

mod coders;
mod goals;
mod isal;

use coders::{Coder, Ours, RsErasure, RsSimd, Stripe, timed};
use cs_peers::{Better, Row};
use goals::Cell;
use isal::{Isal, Program};

/// Numbers of data and parity shards.
const GEOMETRIES: [(usize, usize); 7] =
    [(4, 2), (10, 4), (16, 4), (20, 10), (64, 64), (128, 128), (1000, 200)];
const LENGTHS: [(usize, &str); 3] = [(4096, "4 KiB"), (65_536, "64 KiB"), (1 << 20, "1 MiB")];
const ROUNDS: usize = 7;
/// CPU time of one measurement in seconds. It is much longer than the resolution of the clock, and
/// much shorter than a time slice of the scheduler.
const SAMPLE_SECONDS: f64 = 0.004;

/// The operation that is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    Encode,
    /// Rebuilds the first data shard.
    One,
    /// Rebuilds as many data shards as there are parity shards, from the first one on.
    Max,
}

/// Size of a block that is allocated and freed at the start. After that, glibc takes all smaller
/// blocks from one heap, as in a process that has run for a while. So the shards of every coder are
/// next to each other in memory. `isal.c` does the same.
const HEAP: usize = 31 << 20;

fn main() {
    drop(std::hint::black_box(vec![1u8; HEAP]));
    let part = std::env::args().nth(1).unwrap_or_default();
    let isal = Program::compile();
    if isal.is_none() {
        eprintln!("no ISA-L here, or no C compiler (Debian: libisal-dev)");
    }
    for (geometry, (k, m)) in GEOMETRIES.into_iter().enumerate() {
        for (length, (len, unit)) in LENGTHS.into_iter().enumerate() {
            let row = format!("{k},{m} {unit}");
            if row.contains(&part) {
                let stripe = Stripe::new(k, m, len);
                copy(&row, &stripe);
                let mut pace = None;
                for task in [Task::Encode, Task::One, Task::Max] {
                    measure(&row, &stripe, task, (Cell { geometry, length }, &mut pace), isal.as_ref());
                }
            }
        }
    }
}

/// Measures a plain copy of the data. No coder can be faster.
fn copy(row: &str, stripe: &Stripe) {
    let mut out = stripe.data.clone();
    let mut copy = || out.iter_mut().zip(&stripe.data).for_each(|(to, from)| to.copy_from_slice(from));
    let calls = calls(timed(1, &mut copy));
    let seconds: Vec<f64> = (0..ROUNDS).map(|_| timed(calls, &mut copy) / calls as f64).collect();
    Row::new(row, "memcpy of the data", "GB/s", Better::More, stripe.rate(median(seconds))).print();
}

/// Measures a task with all coders. Encoding comes first and sets `pace`, which the goals of the
/// other tasks need.
fn measure(
    row: &str,
    stripe: &Stripe,
    task: Task,
    (cell, pace): (Cell, &mut Option<f64>),
    isal: Option<&Program>,
) {
    let mut coders: Vec<Box<dyn Coder + '_>> =
        vec![Box::new(Ours::new(stripe, task)), Box::new(RsSimd::new(stripe, task))];
    if stripe.k + stripe.m <= 256 {
        coders.push(Box::new(RsErasure::new(stripe, task)));
        coders.extend(isal.map(|program| Box::new(Isal::new(program, stripe, task)) as Box<dyn Coder>));
    }
    let rates: Vec<f64> = race(&mut coders).into_iter().map(|seconds| stripe.rate(seconds)).collect();
    let all: Vec<String> =
        coders.iter().zip(&rates).map(|(coder, rate)| format!("{} {rate:.2}", coder.name())).collect();
    eprintln!("{row} {task:?}: {}", all.join(", "));
    let peers = coders.iter().map(|coder| coder.name()).zip(rates.iter().copied()).skip(1);
    let best = peers.max_by(|x, y| x.1.total_cmp(&y.1));
    if task == Task::Encode {
        *pace = goals::pace(cell, &rates[1..]);
    }
    let figure = pace.and_then(|pace| goals::goal(task, cell, pace));
    let goal = figure.into_iter().chain(best.map(|(_, rate)| rate)).max_by(f64::total_cmp);
    let metric = match task {
        Task::Encode => "encode",
        Task::One => "reconstruct one",
        Task::Max => "reconstruct max",
    };
    Row { peer: best, goal, ..Row::new(row, metric, "GB/s", Better::More, rates[0]) }.print();
    for coder in &mut coders {
        assert!(coder.is_right(stripe), "{row}: {} made wrong bytes", coder.name());
    }
}

/// Returns the seconds of one call of each coder: the median over the rounds, in which they take
/// turns. Each coder runs once before its clock starts, to load its data into the caches again.
fn race(coders: &mut [Box<dyn Coder + '_>]) -> Vec<f64> {
    let calls: Vec<usize> = coders
        .iter_mut()
        .map(|coder| {
            coder.seconds(1);
            calls(coder.seconds(1))
        })
        .collect();
    let mut times = vec![Vec::new(); coders.len()];
    for _ in 0..ROUNDS {
        for ((coder, calls), times) in coders.iter_mut().zip(&calls).zip(&mut times) {
            coder.seconds(1);
            times.push(coder.seconds(*calls) / *calls as f64);
        }
    }
    times.into_iter().map(median).collect()
}

/// Returns the number of calls in one measurement.
fn calls(seconds: f64) -> usize {
    ((SAMPLE_SECONDS / seconds.max(1e-9)) as usize).clamp(1, 20_000)
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_unstable_by(f64::total_cmp);
    times[times.len() / 2]
}
