//! Finds the run that holds a dot, among runs that no longer change.

use alloc::vec::Vec;

use super::groups;
use crate::actor::Dot;

/// The first dots of runs, in buckets. A bucket covers about as many dots as an average run, so a
/// search in it is short.
pub(crate) struct Starts {
    dots: Vec<Dot>,
    /// How many low bits of a counter do not matter for its bucket.
    shift: u32,
    /// The authors of the runs, ascending, each with its first and last bucket.
    authors: Vec<(u32, [usize; 2])>,
    /// For each bucket, and for the end, how many runs begin before it.
    buckets: Vec<u32>,
}

impl Starts {
    /// `dots` must ascend.
    pub(crate) fn new(dots: Vec<Dot>) -> Self {
        let lasts = || dots.chunk_by(|a, b| a.actor == b.actor).filter_map(|own| own.last());
        let sum = lasts().fold(0, |sum: u64, last| sum.saturating_add(last.counter));
        let shift = (sum / (dots.len() as u64).max(1)).checked_ilog2().map_or(0, |bits| bits + 1);
        let mut authors = Vec::new();
        let mut count = 0;
        for last in lasts() {
            let end = count + (last.counter >> shift) as usize;
            authors.push((last.actor, [count, end]));
            count = end + 1;
        }
        let mut starts = Self { dots, shift, authors, buckets: Vec::new() };
        starts.buckets = groups::starts(starts.dots.iter().filter_map(|dot| starts.bucket(*dot)), count);
        starts
    }

    pub(crate) fn count(&self) -> usize {
        self.dots.len()
    }

    /// The first dot of a run.
    pub(crate) fn dot(&self, run: u32) -> Option<Dot> {
        self.dots.get(run as usize).copied()
    }

    fn bucket(&self, dot: Dot) -> Option<usize> {
        let at = self.authors.binary_search_by_key(&dot.actor, |author| author.0).ok()?;
        let (_, [first, last]) = *self.authors.get(at)?;
        Some((first + (dot.counter >> self.shift) as usize).min(last))
    }

    /// The last run that begins at `dot` or before it.
    pub(crate) fn find(&self, dot: Dot) -> Option<usize> {
        let bucket = self.bucket(dot)?;
        let (from, to) = (*self.buckets.get(bucket)? as usize, *self.buckets.get(bucket + 1)? as usize);
        let within = self.dots.get(from..to)?.partition_point(|start| *start <= dot);
        (from + within).checked_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A document may have a hundred thousand authors, and as many texts with one author each.
    #[test]
    fn runs_take_room_for_their_own_authors_only() {
        let dots = [(7, 1), (7, 9), (90_000, 4)].map(|(actor, counter)| Dot::new(actor, counter));
        let starts = Starts::new(dots.into());
        assert_eq!(starts.authors.len(), 2);
        let run = |actor, counter| starts.find(Dot::new(actor, counter));
        assert_eq!([run(7, 8), run(7, 10), run(90_000, 5), run(8, 5)], [Some(0), Some(1), Some(2), None]);
    }
}
