//! Decodes the partitions of a sketch, names their ids, and requests more syndromes (REC-7 to
//! REC-9).

use std::collections::VecDeque;

use crate::reconcile::bits::unpack;
use crate::reconcile::element::{Cut, Element};
use crate::reconcile::names::base_of;
use crate::reconcile::session::{Mode, PeerFault, Shared};
use crate::reconcile::sketch::{self, Spare};
use crate::reconcile::wire::{MAX_DEPTH, MAX_MORE, Message, Name, Names};
use crate::reconcile::working::Working;

/// Maximum number of syndromes (8 MiB) that are kept for undecoded partitions. Further partitions
/// are left to the next attempt.
const MAX_PENDING: usize = 2 << 20;

/// The cost in bits of a request for more syndromes, with the frame of the answer.
const EXCHANGE_BITS: usize = 56;

/// The highest position of a name in its bucket. Buckets have one element on average, so a higher
/// position means that an attacker prepared the ids.
const MAX_PLACE: u64 = 40;
/// If there are at most `2^FEW` partitions, they are decoded with `Spare::None`.
const FEW: u8 = 3;
/// Names are sent without buckets if at least one undecided id in this many is named. This saves
/// more than a bit for each name.
const RANKED: u64 = 64;

/// The partitions of one sketch.
#[derive(Debug)]
pub(crate) struct Decoding {
    pub(crate) cut: Cut,
    /// The first partition that has not arrived.
    pub(crate) next: u32,
    pub(crate) gave_up: bool,
    /// One entry for each answer that requested more syndromes, oldest first.
    waiting: VecDeque<Open>,
    pending: usize,
}

/// Partitions for which an answer requested more syndromes.
#[derive(Debug)]
struct Open {
    /// The first partition of their sketch message. Buckets of names are counted from there.
    first: u32,
    parts: u32,
    more: u8,
    arrived: Vec<Arrived>,
    /// The differences in the partitions that are decoded already. Their names are sent later with
    /// those of the other partitions, which takes fewer bytes.
    decoded: Differences,
}

/// The partitions of one message that an answer is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    pub(crate) first: u32,
    pub(crate) parts: u32,
    /// Whether all of them were decoded.
    pub(crate) decoded: bool,
}

/// A partition with the peer's syndromes so far.
#[derive(Debug)]
pub(crate) struct Arrived {
    pub(crate) part: u32,
    pub(crate) syndromes: Vec<u32>,
}

/// The differences that decoded partitions have.
#[derive(Debug, Default)]
pub(crate) struct Differences {
    /// The names that only one side has, ascending once they are applied.
    names: Vec<u64>,
}

/// The decoded differences, by the side that has them.
#[derive(Debug)]
pub(crate) struct Found {
    /// The number of own ids that the peer lacks.
    pub(crate) own: usize,
    /// The names that only the peer has.
    pub(crate) names: Names,
}

impl Arrived {
    /// Finds the differences between the peer's syndromes and the local ones. With `alone`, the
    /// caller expects exactly one difference, so a single syndrome is read as its short id.
    pub(crate) fn decode(&self, working: &mut Working, cut: Cut, alone: bool) -> Option<Differences> {
        let mut syndromes = working.sketch(cut, self.part, self.syndromes.len());
        syndromes.iter_mut().zip(&self.syndromes).for_each(|(ours, theirs)| *ours ^= theirs);
        let shorts = match syndromes[..] {
            [only] if alone && only != 0 => vec![only],
            // With few partitions, the cost of computation does not matter.
            _ => sketch::decode(
                cut.field(),
                &syndromes,
                if cut.level <= FEW { Spare::None } else { Spare::One },
            )?,
        };
        Some(Differences { names: shorts.into_iter().map(|short| cut.name_of(self.part, short)).collect() })
    }
}

impl Differences {
    fn merge(&mut self, other: Self) {
        self.names.extend(other.names);
    }

    /// Excludes own ids that the peer lacks, and names those that only the peer has (REC-9).
    pub(crate) fn apply(mut self, working: &mut Working, cut: Cut, scope: Scope) -> Found {
        self.names.sort_unstable();
        let ours = working.select(cut, cut.width(), &self.names);
        let before = working.select_excluded(cut, &self.names);
        let (mut own, mut readmitted, mut theirs) = (Vec::new(), Vec::new(), Vec::new());
        for &name in &self.names {
            // If several local ids have this name, only a second sketch can show which one is
            // meant.
            match (holder(&ours, name), holder(&before, name)) {
                (Holder::One(element), _) => own.push(element),
                // A collision excluded this id before, but the peer has it after all.
                (Holder::None, Holder::One(element)) => readmitted.push(element),
                (Holder::None, Holder::None) => theirs.push(name),
                (Holder::Many, _) | (Holder::None, Holder::Many) => {}
            }
        }
        let names = self.name(working, cut, scope, &theirs);
        working.readmit(&readmitted);
        let found = Found { own: own.len(), names };
        working.exclude(own);
        found
    }

    /// Encodes `theirs` as positions in the peer's sorted names. The peer's names are the local
    /// names, with the differences applied. If an even number of elements share a name, they cancel
    /// out, and both sides skip that name.
    fn name(&self, working: &mut Working, cut: Cut, scope: Scope, theirs: &[u64]) -> Names {
        let looked_at = (working.len() * u64::from(scope.parts)) >> cut.level;
        if scope.decoded && looked_at <= RANKED * theirs.len() as u64 {
            return self.name_within(working, cut, scope, theirs, 0);
        }
        let per_part = (working.len() >> cut.level).max(1);
        let width = (cut.level + per_part.ilog2() as u8).min(cut.width());
        let names = self.name_within(working, cut, scope, theirs, width);
        // Only ids that an attacker prepared fill a bucket like this. Then names are sent in full.
        let crowded = names.list.iter().any(|name| name.place > MAX_PLACE);
        if crowded { self.name_within(working, cut, scope, theirs, cut.width()) } else { names }
    }

    fn name_within(&self, working: &mut Working, cut: Cut, scope: Scope, theirs: &[u64], width: u8) -> Names {
        let shift = cut.width() - width;
        let mut buckets: Vec<u64> = theirs.iter().map(|name| name >> shift).collect();
        buckets.dedup();
        let mut visible = working.names(cut, scope.first..scope.first + scope.parts, width, &buckets);
        visible.extend(self.names.iter().filter(|&name| buckets.binary_search(&(name >> shift)).is_ok()));
        let visible = odd_ones(visible);
        let base = base_of(width, cut.level, scope.first);
        let list = theirs.iter().map(|name| {
            let bucket = name >> shift;
            let start = visible.partition_point(|other| other >> shift < bucket);
            let place = visible.partition_point(|other| other < name).saturating_sub(start);
            Name { bucket: bucket.saturating_sub(base), place: place as u64 }
        });
        let span = if width == 0 { visible.len() as u64 } else { base_of(width, cut.level, scope.parts) };
        Names::new(width, span, list.collect())
    }
}

/// The values that occur an odd number of times, ascending.
pub(crate) fn odd_ones(mut all: Vec<u64>) -> Vec<u64> {
    all.sort_unstable();
    all.chunk_by(|a, b| a == b)
        .filter(|run| run.len() % 2 == 1)
        .filter_map(|run| run.first().copied())
        .collect()
}

enum Holder {
    None,
    One(Element),
    Many,
}

/// Finds whether no element, one element or several elements of `named` have this name.
fn holder(named: &[(u64, Element)], name: u64) -> Holder {
    let from = named.partition_point(|(other, _)| *other < name);
    match named.get(from..).unwrap_or_default() {
        [(a, _), (b, _), ..] if *a == name && *b == name => Holder::Many,
        [(a, element), ..] if *a == name => Holder::One(*element),
        _ => Holder::None,
    }
}

impl Decoding {
    pub(crate) fn new(cut: Cut) -> Self {
        Self { cut, next: 0, gave_up: false, waiting: VecDeque::new(), pending: 0 }
    }

    /// Whether each partition is decoded, or left to the next attempt.
    pub(crate) fn is_settled(&self) -> bool {
        self.next == self.cut.parts() && self.waiting.is_empty()
    }

    /// Adds the next partitions, with `depth` syndromes each.
    pub(crate) fn arrive(&mut self, shared: &mut Shared, depth: usize, syndromes: &[u32]) {
        let first = self.next;
        let chunks = (first..).zip(syndromes.chunks_exact(depth));
        let arrived: Vec<Arrived> =
            chunks.map(|(part, syndromes)| Arrived { part, syndromes: syndromes.to_vec() }).collect();
        let parts = arrived.len() as u32;
        self.next += parts;
        self.answer(shared, Open { first, parts, more: 0, arrived, decoded: Differences::default() });
    }

    /// Adds syndromes to the partitions of the oldest open answer.
    pub(crate) fn extend(&mut self, shared: &mut Shared, packed: &[u8]) -> Result<(), PeerFault> {
        let open = self.waiting.front().ok_or(PeerFault::Unexpected)?;
        let more = usize::from(open.more);
        let syndromes = unpack(packed, open.arrived.len() * more, self.cut.bits)?;
        let mut open = self.waiting.pop_front().ok_or(PeerFault::Unexpected)?;
        for (arrived, more) in open.arrived.iter_mut().zip(syndromes.chunks_exact(more)) {
            self.pending -= arrived.syndromes.len();
            arrived.syndromes.extend_from_slice(more);
        }
        self.answer(shared, open);
        Ok(())
    }

    /// Decodes as much as possible, and answers for each partition in order.
    fn answer(&mut self, shared: &mut Shared, open: Open) {
        let Open { first, parts, arrived, decoded: mut differences, .. } = open;
        let depth = arrived.first().map_or(0, |arrived| arrived.syndromes.len());
        let mut decoded = Vec::with_capacity(arrived.len());
        let mut left = Vec::new();
        for partition in arrived {
            let found = partition.decode(&mut shared.working, self.cut, false);
            decoded.push(found.is_some());
            match found {
                Some(found) => differences.merge(found),
                None => left.push(partition),
            }
        }
        let done = decoded.len() - left.len();
        let room = self.pending + left.len() * depth <= MAX_PENDING;
        if !left.is_empty() && room {
            let more = more_for(shared.mode, self.cut.bits, depth, done, left.len());
            if more > 0 {
                shared.outbox.push_back(Message::Partly { more, decoded, names: Names::default() });
                self.pending += left.len() * depth;
                self.waiting.push_back(Open { first, parts, more, arrived: left, decoded: differences });
                return;
            }
        }
        let scope = Scope { first, parts, decoded: left.is_empty() };
        let names = differences.apply(&mut shared.working, self.cut, scope).names;
        shared.outbox.push_back(if left.is_empty() {
            Message::Answer { names }
        } else {
            self.gave_up = true;
            Message::Partly { more: 0, decoded, names }
        });
    }
}

/// How many more syndromes to request. Small steps waste few bytes, and large ones save messages.
fn more_for(mode: Mode, bits: u8, depth: usize, decoded: usize, left: usize) -> u8 {
    let step = match mode {
        // This mode allows only one request. If few partitions failed, a few more syndromes are
        // enough. If many failed, the number is unknown, so it requests the maximum.
        Mode::Quick if left < decoded => 16,
        Mode::Quick => usize::from(MAX_MORE),
        Mode::Fewest => {
            // A partition is expected to need about a third more syndromes. This step size balances
            // the cost of requests against unused syndromes, which are half a step on average.
            let balance = (depth * 2 / 3 * EXCHANGE_BITS / (left * usize::from(bits))).isqrt();
            // Nearly all partitions failed, so the estimate was too low.
            if decoded * 20 < left { balance.max(depth.div_ceil(3)) } else { balance }
        }
    };
    step.clamp(2, usize::from(MAX_MORE)).min(usize::from(MAX_DEPTH).saturating_sub(depth)) as u8
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconcile::index::Index;

    /// REC-9
    #[test]
    fn a_name_that_two_excluded_ids_share_changes_nothing() {
        let index: Index = (0u8..100).map(|byte| [byte; 32]).collect();
        let total = index.fingerprint();
        let mut working = Working::new(index, total);
        let cut = Cut { level: 0, bits: 8, last: true };
        let all: Vec<Element> = working.remaining(0..=u64::MAX).collect();
        let alike = |name: u64| all.iter().copied().filter(move |element| cut.name(element.hash) == name);
        let name = (0..256).find(|&name| alike(name).count() == 2).unwrap();
        working.exclude(alike(name).collect());
        let scope = Scope { first: 0, parts: 1, decoded: true };
        let found = Differences { names: vec![name] }.apply(&mut working, cut, scope);
        assert_eq!((found.own, found.names, working.len()), (0, Names::default(), 98));
    }
}
