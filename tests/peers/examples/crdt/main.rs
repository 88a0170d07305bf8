//! Compares cs-crdt with automerge, yrs, loro and diamond-types: text, maps, counters, sets, lists,
//! trees and undo. Each library gets the same history, with one transaction for each edit. A
//! library is left out of the rows for a type that it lacks: only loro has trees, and only yrs and
//! loro have undo.
//!
//! `local` is the time of the authors' own edits, with their commits. `sent` also includes encoding
//! each edit for others. `remote` is a reader that applies each change alone, and `bulk` one that
//! applies all at once. `saved` is the size of the saved document. `load` ends when the text, the
//! list, the tree, the counter, and the numbers of keys and members have been read. `heap` is the
//! memory of the reader.
//!
//! Two limits bound the run. `remote` stops after a second, which favours slow libraries, since
//! early changes are cheaper. A library that needs too long for the edits of a trace is left out
//! there, and named on standard error.

mod heap;
mod made;
mod ours;
mod peer;
mod peers;
mod tiny;
mod traces;
mod undo;

use cs_peers::{Better, Row, cpu_time};
use ours::Ours;
use peer::Peer;
use peers::{Automerge, Diamond, Loro, Yrs};
use traces::{Trace, news};

/// Number of rounds, whose medians are shown. A slow library gets only one.
const ROUNDS: usize = 3;
const SLOW_SECONDS: f64 = 1.0;
/// Maximum processor time for the edits of one trace.
const EDIT_SECONDS_MAX: f64 = 45.0;
/// The processor time is read once for this many changes.
const BATCH: usize = 256;

/// Names and units of the measurements, in the order of the columns.
const METRICS: [(&str, &str); 7] = [
    ("local", "us/edit"),
    ("sent", "us/edit"),
    ("remote", "us/edit"),
    ("bulk", "ms"),
    ("saved", "B"),
    ("load", "ms"),
    ("heap", "kB"),
];

type Numbers = [f64; METRICS.len()];

/// `crdt [PART]` runs only the rows whose name contains PART.
fn main() {
    let part = std::env::args().nth(1).unwrap_or_default();
    for trace in made::all().into_iter().chain(traces::all()) {
        if !trace.name.contains(&part) {
            continue;
        }
        let ours = measure::<Ours>(&trace).expect("we have everything");
        if trace.name == made::LIST {
            let each = ours[6] * 1e3 / trace.end.items.len() as f64;
            Row { goal: Some(100.0), ..Row::new(trace.name, "heap", "B/item", Better::Less, each) }.print();
        }
        beside::<Diamond>(&trace, &ours);
        beside::<Yrs>(&trace, &ours);
        beside::<Loro>(&trace, &ours);
        beside::<Automerge>(&trace, &ours);
    }
    if tiny::ROW.contains(&part) {
        tiny::compare();
    }
    if undo::ROW.contains(&part) {
        undo::compare();
    }
}

/// Measures a library, if it has the types of the trace. Prints its rows at once.
fn beside<P: Peer>(trace: &Trace, ours: &Numbers) {
    let Some(numbers) = measure::<P>(trace) else { return };
    for (at, (metric, unit)) in METRICS.into_iter().enumerate() {
        let peer = Some((P::NAME, numbers[at]));
        Row { peer, ..Row::new(trace.name, metric, unit, Better::Less, ours[at]) }.print();
    }
}

/// Returns the medians of a library's numbers. `None` if it is left out of this trace.
fn measure<P: Peer>(trace: &Trace) -> Option<Numbers> {
    if !P::HAS.contains(&trace.steps.first()?.edit.kind()) {
        return None;
    }
    let began = cpu_time();
    let (changes, heard) = changes::<P>(trace)?;
    let is_slow = (cpu_time() - began).as_secs_f64() > SLOW_SECONDS;
    let mut rounds = Vec::new();
    let began = cpu_time();
    while rounds.len() < ROUNDS && (rounds.is_empty() || (cpu_time() - began).as_secs_f64() < SLOW_SECONDS) {
        rounds.push(round::<P>(trace, &changes, heard, is_slow));
    }
    Some(std::array::from_fn(|at| {
        let mut numbers: Vec<f64> = rounds.iter().map(|round| round[at]).collect();
        numbers.sort_by(f64::total_cmp);
        numbers[numbers.len() / 2]
    }))
}

/// Measures one round. `heard` has the seconds that local edits took when `changes` were made,
/// without and with encoding. These are used for `local` and `sent` if the authors receive each
/// other's changes, or if the library is too slow for another run.
fn round<P: Peer>(trace: &Trace, changes: &[Vec<u8>], heard: [f64; 2], is_slow: bool) -> Numbers {
    let edits = trace.edits() as f64;
    let [local, sent] = [false, true].map(|sends| {
        let apart = if is_slow { None } else { apart::<P>(trace, sends) };
        apart.unwrap_or(heard[usize::from(sends)]) * 1e6 / edits
    });
    let remote = remote::<P>(changes) * 1e6 * changes.len() as f64 / edits;
    let (((mut reader, bulk), heap), wanted) = (
        heap::held(|| {
            let mut reader = P::new(201);
            let bulk = seconds(|| reader.apply_all(changes)).1;
            (reader, bulk)
        }),
        &trace.end,
    );
    assert!(reader.shown() == *wanted, "{} of {} ends with the wrong content", trace.name, P::NAME);
    let saved = reader.save();
    let (loaded, load) = seconds(|| {
        let loaded = P::load(&saved);
        let shown = (loaded.shown(), loaded.told());
        (loaded, shown)
    });
    assert!(loaded.1 == (reader.shown(), reader.told()), "{} loads the wrong content", P::NAME);
    [local, sent, remote, bulk * 1e3, saved.len() as f64, load * 1e3, heap as f64 / 1e3]
}

/// Returns the average seconds that a reader takes for one change.
fn remote<P: Peer>(changes: &[Vec<u8>]) -> f64 {
    let (mut reader, mut count, mut took) = (P::new(200), 0, 0.0);
    for batch in changes.chunks(BATCH) {
        took += seconds(|| batch.iter().for_each(|change| reader.apply(change))).1;
        count += batch.len();
        if took > SLOW_SECONDS {
            break;
        }
    }
    took / count as f64
}

/// Returns the processor time of all edits. `None` if an author received changes of another one.
fn apart<P: Peer>(trace: &Trace, sends: bool) -> Option<f64> {
    let hears = |step: &traces::Step| step.parents.iter().any(|at| trace.steps[*at].agent != step.agent);
    if trace.steps.iter().any(hears) {
        return None;
    }
    let mut replicas: Vec<P> = (0..trace.agents).map(P::new).collect();
    let edit = |step: &traces::Step| {
        let replica = &mut replicas[step.agent];
        replica.record(sends);
        replica.edit(&step.edit);
        if sends {
            std::hint::black_box(replica.change());
        }
    };
    Some(seconds(|| trace.steps.iter().for_each(edit)).1)
}

/// Returns the change of each step. Its author has applied exactly the changes that it had when the
/// trace was recorded. Also returns the seconds that the edits took, without and with encoding.
/// Only the wall clock is fast enough to be read at every keystroke. So these times are estimates:
/// wall time, multiplied by the share of the processor that this program had.
fn changes<P: Peer>(trace: &Trace) -> Option<(Vec<Vec<u8>>, [f64; 2])> {
    let (started, wall) = (cpu_time(), std::time::Instant::now());
    let mut took = [std::time::Duration::ZERO; 2];
    let mut replicas: Vec<P> = (0..trace.agents).map(P::new).collect();
    let mut heard = vec![vec![false; trace.steps.len()]; trace.agents];
    let mut changes: Vec<Vec<u8>> = Vec::with_capacity(trace.steps.len());
    for (at, step) in trace.steps.iter().enumerate() {
        if at % BATCH == 0 && (cpu_time() - started).as_secs_f64() > EDIT_SECONDS_MAX {
            eprintln!("{}: {} is left out, after {EDIT_SECONDS_MAX} s for {at} edits", trace.name, P::NAME);
            return None;
        }
        let replica = &mut replicas[step.agent];
        let missing: Vec<Vec<u8>> =
            news(trace, at, &mut heard[step.agent]).into_iter().map(|at| changes[at].clone()).collect();
        if !missing.is_empty() {
            replica.apply_all(&missing);
        }
        heard[step.agent][at] = true;
        replica.record(true);
        let began = std::time::Instant::now();
        replica.edit(&step.edit);
        took[0] += began.elapsed();
        changes.push(replica.change());
        took[1] += began.elapsed();
    }
    let share = (cpu_time() - started).as_secs_f64() / wall.elapsed().as_secs_f64();
    Some((changes, took.map(|took| took.as_secs_f64() * share)))
}

/// Runs `work`, and returns its result and the seconds of processor time that it took.
fn seconds<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let began = cpu_time();
    let made = work();
    (made, (cpu_time() - began).as_secs_f64())
}
