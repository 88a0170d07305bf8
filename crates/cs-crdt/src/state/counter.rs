//! Counters that can be increased, decreased and reset.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::{actor::Dot, state::boxed::Empty, state::context::Seen, state::join::Join};

/// The increments that no reset has removed. A reset removes exactly those that its author saw, so
/// each one is kept. Equal increments with consecutive dots are one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counter {
    /// For the first dot of each run: the number of its dots, and what each of them adds. Runs are
    /// as long as possible.
    runs: BTreeMap<Dot, (u64, i64)>,
    total: i128,
}

impl FromIterator<(Dot, (u64, i64))> for Counter {
    /// Makes a counter from runs, which must already be as long as possible.
    fn from_iter<I: IntoIterator<Item = (Dot, (u64, i64))>>(runs: I) -> Self {
        let runs: BTreeMap<Dot, (u64, i64)> = runs.into_iter().collect();
        let total =
            runs.values().fold(0, |sum: i128, (count, each)| sum.saturating_add(worth(*count, *each)));
        Self { runs, total }
    }
}

impl Empty for Counter {
    const EMPTY: &'static Self = &Self { runs: BTreeMap::new(), total: 0 };

    fn is_empty(&self) -> bool {
        Self::is_empty(self)
    }
}

impl Counter {
    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// The sum of the increments. It is exact: no author has enough dots for an overflow.
    pub(crate) fn total(&self) -> i128 {
        self.total
    }

    /// Adds a run of `count` increments. Its dots must be higher than all dots of its author in
    /// this counter.
    pub(crate) fn add(&mut self, first: Dot, count: u64, each: i64) {
        self.total = self.total.saturating_add(worth(count, each));
        if let Some((start, run)) = self.runs.range_mut(..first).next_back()
            && start.plus(run.0) == first
            && run.1 == each
        {
            run.0 += count;
            return;
        }
        self.runs.insert(first, (count, each));
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = (Dot, u64, i64)> + '_ {
        self.runs.iter().map(|(first, &(count, each))| (*first, count, each))
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        for (actor, limit) in seen.iter() {
            self.drop_through(actor, limit);
        }
    }

    /// Forgets the increments of `actor` up to and including dot `limit`.
    fn drop_through(&mut self, actor: u32, limit: u64) {
        while let Some((&first, &(count, each))) =
            self.runs.range(Dot::new(actor, 0)..=Dot::new(actor, limit)).next()
        {
            self.runs.remove(&first);
            let gone = count.min((limit - first.counter).saturating_add(1));
            self.total = self.total.saturating_sub(worth(gone, each));
            if gone < count {
                self.runs.insert(first.plus(gone), (count - gone, each));
                return;
            }
        }
    }

    /// Joins all increments of each author into one. After a compaction, no edit can remove only
    /// some of them (CRDT-20).
    pub(crate) fn compact(&mut self) {
        let runs: Vec<(Dot, u64, i64)> = self.runs().collect();
        self.runs.clear();
        for own in runs.chunk_by(|a, b| a.0.actor == b.0.actor) {
            let sum: i128 = own.iter().map(|(_, count, each)| worth(*count, *each)).sum();
            match (own.last(), i64::try_from(sum)) {
                (Some((first, count, _)), Ok(sum)) => {
                    self.runs.insert(first.plus(count - 1), (1, sum));
                }
                _ => self.runs.extend(own.iter().map(|(first, count, each)| (*first, (*count, *each)))),
            }
        }
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        for (first, count, _) in self.runs() {
            seen.note(first.plus(count - 1));
        }
    }

    pub(crate) fn join(&mut self, other: &Self, join: Join<'_>) {
        let mut joined = BTreeMap::new();
        for (mut first, mut left, each) in self.runs() {
            while left > 0 {
                let (is_settled, count) = join.settles_run(first, left);
                match is_settled {
                    true => {
                        joined.extend(other.overlaps(first, count).map(|(dot, count)| (dot, (count, each))))
                    }
                    false => drop(joined.insert(first, (count, each))),
                }
                (first, left) = (first.plus(count), left - count);
            }
        }
        for (first, count, each) in other.runs() {
            let old = count.min((join.ours.last(first.actor) + 1).saturating_sub(first.counter));
            if old < count {
                joined.insert(first.plus(old), (count - old, each));
            }
        }
        *self = Self::default();
        for (first, (count, each)) in joined {
            self.add(first, count, each);
        }
    }

    /// The live runs among `count` dots from `first` on.
    fn overlaps(&self, first: Dot, count: u64) -> impl Iterator<Item = (Dot, u64)> {
        let end = first.plus(count);
        let before = self.runs.range(..first).next_back().into_iter();
        let within = self.runs.range(first..end);
        let clip = move |(start, run): (&Dot, &(u64, i64))| {
            let (from, to) = ((*start).max(first), start.plus(run.0).min(end));
            (start.actor == first.actor && from < to).then(|| (from, to.counter - from.counter))
        };
        before.chain(within).filter_map(clip)
    }
}

/// The sum of `count` equal increments. No author has enough dots for an overflow.
fn worth(count: u64, each: i64) -> i128 {
    i128::from(each).saturating_mul(i128::from(count))
}
