//! Finds the lines of an old version in a new one, also if they were moved or edited.
//!
//! A line that each version has once is the same line (Heckel 1978). Repeated and edited lines are
//! searched among the children of heads that are already paired. A line in doubt gets no twin.
//!
//! Each line is read a few times for each head above it. A deeper line needs more indentation, so
//! the time is near linear in the number of bytes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    likeness::{Likeness, likeness, words},
    outline::{Outline, ROOT},
};

/// An edited line is searched among this many new lines at its place. Keeps the time linear.
const CANDIDATES_MAX: usize = 8;

/// For each line of a version, the same line in the other version.
pub(super) struct Twins {
    pub(super) in_new: Vec<Option<usize>>,
    pub(super) in_old: Vec<Option<usize>>,
}

impl Twins {
    pub(super) fn find(old: &Outline<'_>, new: &Outline<'_>) -> Self {
        let twins = Self { in_new: vec![None; old.lines.len()], in_old: vec![None; new.lines.len()] };
        let mut places: Vec<_> = new.labels.iter().copied().zip(0..).collect();
        places.sort_unstable();
        let mut search = Search { old, new, places, twins, heads: Vec::new() };
        search.pair(ROOT, ROOT);
        search.pair_unique();
        search.descend();
        search.pair_moved_heads();
        search.pair_neighbours();
        search.twins
    }
}

struct Search<'a> {
    old: &'a Outline<'a>,
    new: &'a Outline<'a>,
    /// The label and index of each new line, sorted.
    places: Vec<(usize, usize)>,
    twins: Twins,
    /// Pairs whose children were not compared yet.
    heads: Vec<(usize, usize)>,
}

/// Lines of the old version, and lines of the new one.
type Lists = [Vec<usize>; 2];

/// How many lines with one key each version must have, so that they are paired in their order.
#[derive(Clone, Copy)]
enum Counts {
    One,
    Equal,
    Any,
}

impl<'a> Search<'a> {
    fn pair(&mut self, old: usize, new: usize) {
        if self.twins.in_new[old].is_none() && self.twins.in_old[new].is_none() {
            (self.twins.in_new[old], self.twins.in_old[new]) = (Some(new), Some(old));
            if !self.old.body(old).is_empty() && !self.new.body(new).is_empty() {
                self.heads.push((old, new));
            }
        }
    }

    /// Pairs the lines that each version has once.
    fn pair_unique(&mut self) {
        let labels = self.old.labels.iter().chain(&self.new.labels).max().map_or(0, |last| last + 1);
        let mut found = vec![[(0_usize, ROOT); 2]; labels];
        for (side, outline) in [self.old, self.new].into_iter().enumerate() {
            for at in outline.all() {
                let (count, last) = &mut found[outline.labels[at]][side];
                (*count, *last) = (*count + 1, at);
            }
        }
        for lines in found {
            if let [(1, old), (1, new)] = lines {
                self.pair(old, new);
            }
        }
    }

    /// Pairs the children of paired heads. The surest evidence comes first.
    fn descend(&mut self) {
        while let Some((old, new)) = self.heads.pop() {
            let lists = &[self.old.children(old).collect(), self.new.children(new).collect()];
            self.pair_by(lists, Counts::One, |outline, at, _| outline.labels[at]);
            if lists[0].iter().all(|at| self.twins.in_new[*at].is_some()) {
                continue;
            }
            self.pair_by(lists, Counts::Equal, |outline, at, after| (after, outline.block(at)));
            self.pair_by(lists, Counts::One, |outline, at, _| outline.block(at));
            self.pair_by_clues(lists, |outline, at| outline.block(at).iter().skip(1), Self::is_same_block);
            self.pair_by(lists, Counts::Equal, |outline, at, after| (after, outline.labels[at]));
            self.pair_by(lists, Counts::Any, |outline, at, after| (after, outline.block(at)));
            self.pair_by(lists, Counts::Any, |outline, at, _| outline.block(at));
            self.pair_by(lists, Counts::Any, |outline, at, after| (after, outline.labels[at]));
            self.pair_by(lists, Counts::Any, |outline, at, _| outline.labels[at]);
            self.pair_by_clues(lists, |outline, at| words(outline.lines[at].text), Self::is_extended);
            self.pair_edited(lists);
        }
    }

    /// Groups the lines that have no twin. `key` also gets the last paired line before each one in
    /// its list, as an index of the old version.
    fn groups<K: Ord>(&self, lists: &Lists, key: impl Fn(&'a Outline<'a>, usize, usize) -> K) -> Vec<Lists> {
        let mut groups = BTreeMap::<K, Lists>::new();
        for (side, outline) in [self.old, self.new].into_iter().enumerate() {
            let mut after = ROOT;
            for &at in &lists[side] {
                match if side == 0 { self.twins.in_new[at].map(|_| at) } else { self.twins.in_old[at] } {
                    Some(old) => after = old,
                    None => groups.entry(key(outline, at, after)).or_default()[side].push(at),
                }
            }
        }
        groups.into_values().filter(|[olds, news]| !olds.is_empty() && !news.is_empty()).collect()
    }

    /// Pairs lines with equal texts and keys. A repeated head, such as `[[package]]`, does not
    /// identify a block. So a part of the body must stay too.
    fn pair_by<K: Ord>(
        &mut self,
        lists: &Lists,
        counts: Counts,
        key: impl Fn(&'a Outline<'a>, usize, usize) -> K,
    ) {
        for [olds, news] in self.groups(lists, key) {
            for (&old, &new) in olds.iter().zip(&news) {
                let is_related = || self.old.body(old).is_empty() || self.kept(old, new) > 0;
                let fits = match counts {
                    Counts::One => olds.len() == 1 && news.len() == 1,
                    Counts::Equal => olds.len() == news.len() && is_related(),
                    Counts::Any => is_related(),
                };
                if fits {
                    self.pair(old, new);
                }
            }
        }
    }

    /// Pairs lines by clues that only the two of them have. The pair with most clues wins.
    fn pair_by_clues<C: Ord, I: Iterator<Item = C>>(
        &mut self,
        lists: &Lists,
        clues: impl Fn(&'a Outline<'a>, usize) -> I,
        fits: impl Fn(&Self, usize, usize) -> bool,
    ) {
        let mut owners = BTreeMap::<C, Lists>::new();
        for unpaired in self.groups(lists, |_, _, _| ()) {
            for (side, outline) in [self.old, self.new].into_iter().enumerate() {
                for &at in &unpaired[side] {
                    clues(outline, at).for_each(|clue| owners.entry(clue).or_default()[side].push(at));
                }
            }
        }
        let mut votes = BTreeMap::<(usize, usize), usize>::new();
        for [olds, news] in owners.values() {
            if let (&[old], &[new]) = (&olds[..], &news[..]) {
                *votes.entry((old, new)).or_default() += 1;
            }
        }
        let mut votes: Vec<_> = votes.into_iter().collect();
        votes.sort_by_key(|(_, count)| Reverse(*count));
        let mut is_tried = BTreeSet::new();
        for ((old, new), _) in votes {
            if is_tried.insert(old) && fits(self, old, new) {
                self.pair(old, new);
            }
        }
    }

    /// Pairs lines that were edited at their place. If lines were also added or removed there, the
    /// place says little, and only the words count.
    fn pair_edited(&mut self, lists: &Lists) {
        for [olds, news] in self.groups(lists, |_, _, after| after) {
            let mut next = 0;
            for (nth, &old) in olds.iter().enumerate() {
                let has_words = |at: &usize| self.is_extended(old, news[*at]);
                let in_place =
                    || (olds.len() == news.len() && self.is_same_block(old, news[nth])).then_some(nth);
                if let Some(at) = (next..news.len()).take(CANDIDATES_MAX).find(has_words).or_else(in_place) {
                    self.pair(old, news[at]);
                    next = at + 1;
                }
            }
        }
    }

    /// Pairs heads that were edited or repeat, and also have another parent now.
    fn pair_moved_heads(&mut self) {
        for old in self.old.all().rev() {
            let child = self.old.children(old).find_map(|at| self.twins.in_new[at]);
            if let Some(new) = child.map(|at| self.new.lines[at].parent)
                && self.twins.in_new[old].is_none()
                && self.is_same_block(old, new)
            {
                self.pair(old, new);
                self.descend();
            }
        }
    }

    /// Pairs repeated lines that have another parent now, but still the same sibling next to them.
    fn pair_neighbours(&mut self) {
        let forward = self.old.all().map(|at| (at, 1));
        for (at, step) in forward.chain(self.old.all().rev().map(|at| (at, -1))) {
            let sibling = |outline: &Outline<'_>, at: usize| {
                let next = if step > 0 { outline.lines[at].end } else { at - 1 };
                (next != ROOT && outline.lines.get(next)?.parent == outline.lines[at].parent).then_some(next)
            };
            if let Some(old) = sibling(self.old, at)
                && let Some(new) = self.twins.in_new[at].and_then(|twin| sibling(self.new, twin))
                && self.old.labels[old] == self.new.labels[new]
            {
                self.pair(old, new);
                self.descend();
            }
        }
    }

    /// Whether a new block is an edit of an old one, and does not replace it.
    fn is_same_block(&self, old: usize, new: usize) -> bool {
        let (kept, lines) = (self.kept(old, new), self.old.body(old).len());
        match self.likeness(old, new) {
            Likeness::Extended => true,
            Likeness::Equal | Likeness::Similar => kept > 0 || lines == 0,
            Likeness::Different => kept * 2 > lines,
        }
    }

    /// Counts the lines of an old body whose text is in a new body.
    fn kept(&self, old: usize, new: usize) -> usize {
        let body = self.new.body(new);
        let is_kept = |at: &usize| {
            let label = self.old.labels[*at];
            let first = self.places.partition_point(|place| *place < (label, body.start));
            self.places.get(first).is_some_and(|place| *place < (label, body.end))
        };
        self.old.body(old).filter(is_kept).count()
    }

    fn is_extended(&self, old: usize, new: usize) -> bool {
        self.likeness(old, new) == Likeness::Extended
    }

    fn likeness(&self, old: usize, new: usize) -> Likeness {
        likeness(self.old.lines[old].text, self.new.lines[new].text)
    }
}
