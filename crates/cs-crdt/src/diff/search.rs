//! Finds the edits that turn one sequence of items into another.
//!
//! Items that occur once on both sides are matched first (patience diff, Bram Cohen). A blank line
//! or a bracket occurs often, so it says little about where it belongs. The items between them are
//! matched with few edits (Myers 1986, the greedy algorithm).

use alloc::{vec, vec::Vec};
use core::ops::Range;

use super::Hunk;

/// How many times, recursively, a part is divided at items that occur once. Deeper parts are only
/// matched with few edits.
const LEVELS_MAX: usize = 24;
/// After this many edits, the search keeps the path that came furthest, and starts again from
/// there. Bounds its memory to 2 MiB.
const EDITS_MAX: usize = 1_024;
/// Maximum number of steps of a [`Search`]. After them, the rest counts as replaced. That can turn
/// a merge into a conflict, but not into a wrong result.
const STEPS_MAX: usize = 1 << 23;

/// Finds the edits between sequences of items, which are numbers. A merge has one `Search` for each
/// side, which bounds its total work. With a shared bound, the order of the sides would matter.
pub(crate) struct Search {
    /// Indexed by item. All are zero between two calls of `anchors`.
    once: Vec<Occurrence>,
    steps: usize,
}

impl Search {
    /// Makes a search for items that are numbers less than `kinds`.
    pub(crate) fn new(kinds: usize) -> Self {
        Self { once: vec![Occurrence::default(); kinds], steps: STEPS_MAX }
    }

    /// Makes room for items that are numbers less than `kinds`.
    pub(super) fn allow(&mut self, kinds: usize) {
        self.once.resize(kinds, Occurrence::default());
    }

    /// Turns `old` into `new`: hunks in order, with at least one equal item between two of them. An
    /// insertion or deletion that could be at several places is at the last of them.
    pub(crate) fn hunks(&mut self, old: &[u32], new: &[u32]) -> Vec<Hunk> {
        let mut pair = Pair { old, new, search: self, equal: Vec::new() };
        pair.part(0..old.len(), 0..new.len(), 0);
        let mut hunks: Vec<Hunk> = Vec::new();
        let (mut x, mut y) = (0, 0);
        for (at, by, count) in pair.equal.into_iter().chain([(old.len(), new.len(), 0)]) {
            if (x, y) != (at, by) {
                hunks.push(Hunk { old: x..at, new: y..by });
            }
            (x, y) = (at + count, by + count);
        }
        slide(hunks, old, new)
    }
}

/// How often an item occurs in a part, and its last position.
#[derive(Clone, Copy, Default)]
struct Occurrence {
    old: u32,
    new: u32,
    old_at: u32,
    new_at: u32,
}

/// Two sequences that are being compared.
struct Pair<'a, 's> {
    old: &'a [u32],
    new: &'a [u32],
    search: &'s mut Search,
    /// Runs of equal items in order: index in the old, index in the new, length.
    equal: Vec<(usize, usize, usize)>,
}

impl<'a> Pair<'a, '_> {
    /// Finds the equal items of two parts. Recursion is bounded by `LEVELS_MAX`.
    fn part(&mut self, mut old: Range<usize>, mut new: Range<usize>, level: usize) {
        let (a, b) = (self.old_items(&old), self.new_items(&new));
        let head = a.iter().zip(b).take_while(|(a, b)| a == b).count();
        let rest = a.len().min(b.len()) - head;
        let tail = a.iter().rev().zip(b.iter().rev()).take(rest).take_while(|(a, b)| a == b).count();
        self.matched(old.start, new.start, head);
        (old.start, new.start) = (old.start + head, new.start + head);
        (old.end, new.end) = (old.end - tail, new.end - tail);
        if !old.is_empty() && !new.is_empty() && self.search.steps > 0 {
            self.search.steps = self.search.steps.saturating_sub(old.len() + new.len());
            let anchors = if level < LEVELS_MAX { self.anchors(&old, &new) } else { Vec::new() };
            if anchors.is_empty() {
                self.few_edits(old.clone(), new.clone());
            } else {
                let (mut x, mut y) = (old.start, new.start);
                for (at, by) in anchors {
                    self.part(x..at, y..by, level + 1);
                    self.matched(at, by, 1);
                    (x, y) = (at + 1, by + 1);
                }
                self.part(x..old.end, y..new.end, level + 1);
            }
        }
        self.matched(old.end, new.end, tail);
    }

    fn old_items(&self, range: &Range<usize>) -> &'a [u32] {
        self.old.get(range.clone()).unwrap_or_default()
    }

    fn new_items(&self, range: &Range<usize>) -> &'a [u32] {
        self.new.get(range.clone()).unwrap_or_default()
    }

    fn matched(&mut self, at: usize, by: usize, count: usize) {
        match self.equal.last_mut() {
            _ if count == 0 => (),
            Some((x, y, length)) if *x + *length == at && *y + *length == by => *length += count,
            _ => self.equal.push((at, by, count)),
        }
    }

    /// Finds the longest sequence of items that occur once in each part, in the same order.
    fn anchors(&mut self, old: &Range<usize>, new: &Range<usize>) -> Vec<(usize, usize)> {
        let (a, b) = (self.old_items(old), self.new_items(new));
        for (at, item) in (0u32..).zip(a) {
            if let Some(found) = self.search.once.get_mut(*item as usize) {
                (found.old, found.old_at) = (found.old + 1, at);
            }
        }
        for (at, item) in (0u32..).zip(b) {
            if let Some(found) = self.search.once.get_mut(*item as usize) {
                (found.new, found.new_at) = (found.new + 1, at);
            }
        }
        let found = a.iter().filter_map(|item| self.search.once.get(*item as usize));
        let pairs: Vec<(u32, u32)> =
            found.filter(|found| found.old == 1 && found.new == 1).map(|f| (f.old_at, f.new_at)).collect();
        for item in a.iter().chain(b) {
            if let Some(found) = self.search.once.get_mut(*item as usize) {
                *found = Occurrence::default();
            }
        }
        let ascending = longest_ascending(&pairs);
        ascending.into_iter().map(|(x, y)| (old.start + x as usize, new.start + y as usize)).collect()
    }

    /// Matches two parts with few edits: the fewest, unless they are more than `EDITS_MAX`.
    fn few_edits(&mut self, mut old: Range<usize>, mut new: Range<usize>) {
        while !old.is_empty() && !new.is_empty() && self.search.steps > 0 {
            let (a, b) = (self.old_items(&old), self.new_items(&new));
            let way = greedy(a, b, self.search.steps);
            self.search.steps = self.search.steps.saturating_sub(way.steps);
            for (x, y, count) in way.runs {
                self.matched(old.start + x, new.start + y, count);
            }
            (old.start, new.start) = (old.start + way.end.0, new.start + way.end.1);
        }
    }
}

/// The longest run of pairs whose second numbers ascend. The first numbers of all pairs ascend
/// already.
pub(super) fn longest_ascending(pairs: &[(u32, u32)]) -> Vec<(u32, u32)> {
    // `ends` has, for each length, the pair that ends such a run with the lowest number. `before`
    // has, for each pair, the one before it in its run.
    let mut ends: Vec<usize> = Vec::new();
    let mut before: Vec<Option<usize>> = Vec::with_capacity(pairs.len());
    let second = |at: usize| pairs.get(at).map(|pair| pair.1);
    for (at, pair) in pairs.iter().enumerate() {
        let length = ends.partition_point(|end| second(*end) < Some(pair.1));
        before.push(length.checked_sub(1).and_then(|shorter| ends.get(shorter).copied()));
        match ends.get_mut(length) {
            Some(end) => *end = at,
            None => ends.push(at),
        }
    }
    let chain = core::iter::successors(ends.last().copied(), |at| before.get(*at).copied().flatten());
    let mut run: Vec<(u32, u32)> = chain.filter_map(|at| pairs.get(at).copied()).collect();
    run.reverse();
    run
}

/// A path from the start of two parts towards their ends, as its equal items.
struct Way {
    /// Index in the old, index in the new, length.
    runs: Vec<(usize, usize, usize)>,
    /// The position at which the path ends.
    end: (usize, usize),
    steps: usize,
}

/// Finds the path with the fewest edits to both ends. After `EDITS_MAX` edits or `steps_max` steps,
/// returns the path that came furthest.
fn greedy(old: &[u32], new: &[u32], steps_max: usize) -> Way {
    let snake = |x: usize, y: usize| {
        let rest = old.get(x..).unwrap_or_default().iter().zip(new.get(y..).unwrap_or_default());
        rest.take_while(|(a, b)| a == b).count()
    };
    let start = snake(0, 0);
    let mut rows = vec![Row { reached: vec![Some(start as u32)] }];
    let (mut furthest, mut steps) = ((start, start, 0), start + 1);
    while rows.len() <= EDITS_MAX && steps < steps_max && (furthest.0, furthest.1) != (old.len(), new.len()) {
        let edits = rows.len() as isize;
        let mut reached = Vec::with_capacity(rows.len() + 1);
        for k in (-edits..=edits).step_by(2) {
            let next = rows.last().and_then(|row| row.next(k, old.len(), new.len()));
            steps += 1;
            reached.push(next.map(|(x, _)| {
                let y = (x as isize - k) as usize;
                let count = snake(x, y);
                steps += count;
                if x + y + 2 * count > furthest.0 + furthest.1 {
                    furthest = (x + count, y + count, rows.len());
                }
                (x + count) as u32
            }));
        }
        rows.push(Row { reached });
    }
    let (x, y, edits) = furthest;
    rows.truncate(edits + 1);
    Way { runs: runs(&rows, x, y, old.len(), new.len()), end: (x, y), steps }
}

/// The positions that a number of edits reaches: the furthest old index on each diagonal k = x - y.
/// k runs from `-edits` in steps of 2.
struct Row {
    reached: Vec<Option<u32>>,
}

impl Row {
    fn at(&self, k: isize) -> Option<usize> {
        let index = usize::try_from(k + self.reached.len() as isize - 1).ok()? / 2;
        self.reached.get(index).copied().flatten().map(|x| x as usize)
    }

    /// Where one more edit leads on diagonal `k`, and whether it is an insertion.
    fn next(&self, k: isize, old: usize, new: usize) -> Option<(usize, bool)> {
        let inserted = self.at(k + 1).filter(|x| *x as isize - k <= new as isize);
        let deleted = self.at(k - 1).map(|x| x + 1).filter(|x| *x <= old);
        match (inserted, deleted) {
            (Some(inserted), Some(deleted)) if deleted > inserted => Some((deleted, false)),
            (Some(inserted), _) => Some((inserted, true)),
            (None, deleted) => Some((deleted?, false)),
        }
    }
}

/// Goes back from (x, y), which the last row reached, and gathers the equal items.
fn runs(rows: &[Row], mut x: usize, y: usize, old: usize, new: usize) -> Vec<(usize, usize, usize)> {
    let mut runs = Vec::new();
    let mut k = x as isize - y as isize;
    for row in rows.iter().rev().skip(1) {
        let Some((from, is_insertion)) = row.next(k, old, new) else { break };
        runs.push((from, (from as isize - k) as usize, x - from));
        k += if is_insertion { 1 } else { -1 };
        x = row.at(k).unwrap_or_default();
    }
    runs.push((0, 0, x));
    runs.reverse();
    runs
}

/// Moves insertions and deletions down as far as possible, so that equal edits are equal hunks.
fn slide(hunks: Vec<Hunk>, old: &[u32], new: &[u32]) -> Vec<Hunk> {
    let mut done: Vec<Hunk> = Vec::with_capacity(hunks.len());
    for mut hunk in hunks.into_iter().rev() {
        loop {
            let next = done.last().map_or(old.len(), |next| next.old.start);
            while hunk.old.end < next && hunk.can_go_down(old, new) {
                hunk = hunk.shifted(1);
            }
            if hunk.old.end < next {
                break;
            }
            let Some(next) = done.pop() else { break };
            hunk = Hunk { old: hunk.old.start..next.old.end, new: hunk.new.start..next.new.end };
        }
        done.push(hunk);
    }
    done.reverse();
    done
}

impl Hunk {
    /// Whether the hunk is the same edit if it begins one item later. The item after it must be an
    /// equal one.
    fn can_go_down(&self, old: &[u32], new: &[u32]) -> bool {
        let alike = |items: &[u32], range: &Range<usize>| {
            items.get(range.start).is_some_and(|first| items.get(range.end) == Some(first))
        };
        match (self.old.is_empty(), self.new.is_empty()) {
            (true, false) => alike(new, &self.new),
            (false, true) => alike(old, &self.old),
            _ => false,
        }
    }

    pub(super) fn shifted(&self, by: usize) -> Self {
        Self { old: self.old.start + by..self.old.end + by, new: self.new.start + by..self.new.end + by }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    fn check(old: &[u32], new: &[u32]) -> Vec<Hunk> {
        let kinds = 1 + old.iter().chain(new).copied().max().unwrap_or(0) as usize;
        let found = Search::new(kinds).hunks(old, new);
        let (mut x, mut y) = (0, 0);
        for hunk in &found {
            assert_eq!(old[x..hunk.old.start], new[y..hunk.new.start], "what is between hunks is equal");
            assert!(x == 0 && y == 0 || x < hunk.old.start, "hunks are apart");
            assert!(!hunk.old.is_empty() || !hunk.new.is_empty(), "a hunk changes something");
            (x, y) = (hunk.old.end, hunk.new.end);
        }
        assert_eq!(old[x..], new[y..], "what is after the last hunk is equal");
        found
    }

    #[test]
    fn an_item_that_occurs_once_decides_where_brackets_belong() {
        // 9 is a bracket. A function (3, 9) is added between two others.
        assert_eq!(check(&[1, 9, 2, 9], &[1, 9, 3, 9, 2, 9]), [Hunk { old: 2..2, new: 2..4 }]);
    }

    #[test]
    fn an_insertion_is_at_the_last_place_that_it_can_have() {
        assert_eq!(check(&[1, 1, 2], &[1, 1, 1, 2]), [Hunk { old: 2..2, new: 2..3 }]);
        assert_eq!(check(&[1, 0, 2], &[1, 0, 3, 0, 2]), [Hunk { old: 2..2, new: 2..4 }]);
    }

    #[test]
    fn the_search_ends_for_long_rows_that_differ_everywhere() {
        let row = |seed: u64, count: u64| -> Vec<u32> {
            let mix = |at: u64| (at * at * seed).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 62;
            (0..count).map(|at| mix(at) as u32).collect()
        };
        assert!(!check(&row(3, 20_000), &row(7, 20_000)).is_empty());
    }

    #[test]
    fn a_search_without_steps_replaces_all_between_the_equal_ends() {
        let (old, new) = ([0, 1, 2, 3, 4], [0, 5, 2, 6, 4]);
        let mut search = Search { steps: 6, ..Search::new(7) };
        assert_eq!(search.hunks(&old, &new).len(), 2);
        assert_eq!(search.hunks(&old, &new), [Hunk { old: 1..4, new: 1..4 }]);
    }

    proptest! {
        #[test]
        fn hunks_turn_the_old_into_the_new(old in vec(0u32..5, 0..40), new in vec(0u32..5, 0..40)) {
            check(&old, &new);
        }

        #[test]
        fn one_edit_is_one_hunk(items in vec(0u32..5, 1..40), at in any::<prop::sample::Index>()) {
            let at = at.index(items.len());
            let mut new = items.clone();
            new[at] = 9;
            prop_assert_eq!(check(&items, &new), [Hunk { old: at..at + 1, new: at..at + 1 }]);
        }
    }
}
