//! Many tiny documents, each a list with one record.
//!
//! `create` makes a document and its change. `replay` builds one from that change, and `load` from
//! its saved form. Both also read the content.

use std::hint::black_box;

use cs_peers::{Better, Row};

use crate::{
    heap,
    ours::Ours,
    peer::Peer,
    peers::{Automerge, Loro, Yrs},
    seconds,
};

pub const ROW: &str = "tiny document";

const COUNT: usize = 2_000;
const METRICS: [(&str, &str); 5] =
    [("create", "us"), ("replay", "us"), ("load", "us"), ("change", "B"), ("heap", "B")];

pub fn compare() {
    let ours = measure::<Ours>();
    let peers = [
        (Yrs::NAME, measure::<Yrs>()),
        (Loro::NAME, measure::<Loro>()),
        (Automerge::NAME, measure::<Automerge>()),
    ];
    for (name, numbers) in peers {
        for (at, (metric, unit)) in METRICS.into_iter().enumerate() {
            let peer = Some((name, numbers[at]));
            Row { peer, ..Row::new(ROW, metric, unit, Better::Less, ours[at]) }.print();
        }
    }
}

fn measure<P: Peer>() -> [f64; METRICS.len()] {
    let create = || {
        let mut author = P::new(1);
        author.record(true);
        author.object(7);
        author.change()
    };
    let change = create();
    let replay = || {
        let mut reader = P::new(2);
        reader.apply(&change);
        assert_eq!(reader.shown().items, [7], "{}", P::NAME);
        reader
    };
    let (mut reader, heap) = heap::held(|| Box::new(replay()));
    let saved = reader.save();
    [micros(create), micros(replay), micros(|| P::load(&saved).shown()), change.len() as f64, heap as f64]
}

/// Returns the microseconds of processor time for one call.
fn micros<T>(work: impl Fn() -> T) -> f64 {
    seconds(|| (0..COUNT).for_each(|_| drop(black_box(work())))).1 * 1e6 / COUNT as f64
}
