//! Compares the set reconciliation of cs-gossip with negentropy, a rateless IBLT, Bloom filters
//! alone, and sending all IDs. Measures the bytes until each side knows which of its IDs the other
//! one lacks, the round trips and the CPU time. Also prints the ratio to the information-theoretic
//! bound.
//!
//! Without arguments, the sets have from a thousand to a million IDs. The first argument selects a
//! size of the sets, and the second a size of their difference.

mod ours;
mod peers;
mod points;

use cs_gossip::reconcile::Mode;
use cs_peers::{Better, Row};

use crate::points::Point;

fn main() {
    let mut numbers = std::env::args().skip(1).map(|argument| argument.parse::<usize>().ok());
    let (size, difference) = (numbers.next().flatten(), numbers.next().flatten());
    let mut points = points::all();
    points.retain(|point| size.is_none_or(|size| point.size() == size));
    points.retain(|point| difference.is_none_or(|difference| point.difference() == difference));
    for point in points {
        eprintln!("{}", point.name());
        measure(&point);
    }
}

fn measure(point: &Point) {
    let mut pairs: Vec<ours::Sets> = (0..point.draws()).map(|draw| ours::Sets::of(point, draw)).collect();
    let fewest = ours::run(&pairs, Mode::Fewest);
    let quick = ours::run(&pairs, Mode::Quick);
    let again = pairs[0].run_after_a_change();
    let negentropy = peers::negentropy(point);
    let bytes = [
        ("negentropy 0.5", negentropy.bytes),
        ("RIBLT of 32 bytes (own model)", peers::rateless(point, 32)),
        ("RIBLT of 8 bytes (own model)", peers::rateless(point, 8)),
        ("Bloom filters alone (computed)", peers::bloom_alone(point)),
        ("all ids (computed)", point.ours as f64 * 32.0),
    ];
    let name = point.name();
    let row = |metric, unit, value| Row::new(&name, metric, unit, Better::Less, value);
    let best = bytes.iter().copied().min_by(|a, b| a.1.total_cmp(&b.1));
    Row { peer: best, ..row("bytes, against the best peer", "B", fewest.bytes) }.print();
    for peer in bytes.into_iter().filter(|peer| Some(*peer) != best) {
        Row { peer: Some(peer), ..row("bytes", "B", fewest.bytes) }.print();
    }
    let bound = point.bound();
    if bound > 0.0 {
        Row { goal: point.goal(), ..row("bytes over the bound", "x", fewest.bytes / bound) }.print();
        Row { goal: point.quick_goal(), ..row("quick: bytes over the bound", "x", quick.bytes / bound) }
            .print();
    }
    if point.difference() == 1 {
        Row { goal: Some(25.0), ..row("bytes at one difference", "B", fewest.bytes) }.print();
    }
    row("round trips, at most", "", fewest.turns).print();
    Row { goal: Some(3.0), ..row("quick: round trips, at most", "", quick.turns) }.print();
    let peer = Some(("negentropy 0.5", negentropy.cpu_ms));
    Row { peer, ..row("CPU, both sides, with index build", "ms", pairs[0].build_ms + fewest.cpu_ms) }.print();
    row("CPU, both sides, index kept, 100 new ids", "ms", again.cpu_ms).print();
}
