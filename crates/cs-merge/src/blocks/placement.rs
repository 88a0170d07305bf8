//! Checks that a merged text has the lines of one side in the blocks where that side has them.
//!
//! The blocks of the merged text are identified through the other side. So a misplaced line cannot
//! serve as evidence that the block around it is the right one.

use std::collections::BTreeSet;

use super::{outline::Outline, twins::Twins};

/// An edited version, and its twins with the base.
pub(super) struct Side<'a> {
    pub(super) outline: Outline<'a>,
    pub(super) twins: Twins,
}

/// The four versions, seen from the side whose lines are checked.
pub(super) struct Placement<'a> {
    base: &'a Outline<'a>,
    own: &'a Side<'a>,
    other: &'a Side<'a>,
    merged: &'a Outline<'a>,
    /// The twins of the other side with the merged text.
    result: Twins,
}

/// Identifies a block in all versions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Head {
    /// This line of the base.
    Old(usize),
    /// A new or edited line with this label.
    New(usize),
}

/// How often each block has each label directly below its head.
struct Census {
    /// A head and a label for each line, sorted.
    lines: Vec<(Head, usize)>,
}

impl Census {
    fn of(outline: &Outline<'_>, head: impl Fn(usize) -> Head) -> Self {
        let mut lines: Vec<_> =
            outline.all().map(|at| (head(outline.lines[at].parent), outline.labels[at])).collect();
        lines.sort_unstable();
        Self { lines }
    }

    fn count(&self, head: Head, label: usize) -> usize {
        self.lines.partition_point(|it| *it <= (head, label))
            - self.lines.partition_point(|it| *it < (head, label))
    }
}

impl<'a> Placement<'a> {
    pub(super) fn new(
        base: &'a Outline<'a>,
        own: &'a Side<'a>,
        other: &'a Side<'a>,
        merged: &'a Outline<'a>,
    ) -> Self {
        Self { base, own, other, merged, result: Twins::find(&other.outline, merged) }
    }

    /// Whether each block has the lines that the own side has in it, less those that the other side
    /// took out. Lines are counted, because equal lines of one block cannot be told apart.
    pub(super) fn keeps_heads(&self) -> bool {
        let (own, other) = (&self.own.outline, &self.other.outline);
        let other_head =
            |at: usize| self.other.twins.in_old[at].map_or(Head::New(other.labels[at]), Head::Old);
        let (before, theirs) = (Census::of(self.base, Head::Old), Census::of(other, other_head));
        let merged = Census::of(self.merged, |at| self.merged_head(at));
        let mut wanted = Vec::new();
        for parent in 0..own.lines.len() {
            let head = self.own_head(parent);
            let is_shared =
                |at: &usize| self.own.twins.in_old[*at].and_then(|old| self.in_merged(old)).is_some();
            let shared: Vec<usize> = own.children(parent).filter(is_shared).collect();
            for at in own.children(parent) {
                let label = own.labels[at];
                let goes_with =
                    |old| self.moved_to(old, head).is_some_and(|now| merged.count(now, label) > 0);
                let is_added = before.count(head, label) == 0 || self.unedited(at).is_none();
                let anchors = || self.sibling(at, &shared).into_iter().chain(self.replaced_by(at));
                let has_left = || self.is_taken(at) || anchors().any(goes_with);
                if !(is_added && has_left()) {
                    wanted.push((head, label));
                }
            }
        }
        wanted.sort_unstable();
        wanted.chunk_by(|a, b| a == b).all(|same| {
            let (head, label) = same[0];
            let removed = before.count(head, label).saturating_sub(theirs.count(head, label));
            merged.count(head, label) + removed >= same.len()
        })
    }

    /// Whether each new line of an old paragraph is still in it, or at least in no other old one.
    /// A paragraph has no head. It is identified by its lines that the base has once.
    pub(super) fn keeps_paragraphs(&self) -> bool {
        let (own, before) = (&self.own.outline, Census::of(self.base, Head::Old));
        let is_single =
            |old: &usize| before.count(Head::Old(self.base.lines[*old].parent), self.base.labels[*old]) == 1;
        let paragraph_of = |old: usize| Some(self.merged.lines[self.in_merged(old)?].paragraph);
        let old_paragraphs: BTreeSet<usize> =
            self.base.all().filter(is_single).filter_map(paragraph_of).collect();
        // `None` stands for all paragraphs that have no such line.
        let place =
            |at: usize| Some(self.merged.lines[at].paragraph).filter(|it| old_paragraphs.contains(it));
        let found: BTreeSet<_> = self.merged.all().map(|at| (place(at), self.merged.labels[at])).collect();
        let lines: Vec<usize> = own.all().collect();
        lines.chunk_by(|a, b| own.lines[*a].paragraph == own.lines[*b].paragraph).all(|lines| {
            let single = |at: &usize| self.own.twins.in_old[*at].filter(is_single);
            let with_home = |old: usize| Some((self.base.lines[old].paragraph, paragraph_of(old)?));
            let (origins, homes): (Vec<_>, Vec<_>) =
                lines.iter().filter_map(single).filter_map(with_home).unzip();
            // Lines that the own side brought together stay together.
            let is_joined = |at: usize| origins[at - 1] == origins[at] || homes[at - 1] == homes[at];
            let mut passed = 0_usize;
            let is_at_home = |at: &usize| {
                passed += usize::from(single(at).and_then(paragraph_of).is_some());
                let near =
                    [homes.first(), homes.get(passed.saturating_sub(1)), homes.get(passed), homes.last()];
                let mut places = near.into_iter().map(Option::<&usize>::copied).chain([None]);
                self.unedited(*at).is_some() || places.any(|place| found.contains(&(place, own.labels[*at])))
            };
            let is_new = lines.iter().all(|at| single(at).is_none());
            is_new || (1..homes.len()).all(is_joined) && lines.iter().all(is_at_home)
        })
    }

    /// Returns the line of the base, for an own line that still has its text.
    fn unedited(&self, at: usize) -> Option<usize> {
        self.own.twins.in_old[at].filter(|old| self.base.labels[*old] == self.own.outline.labels[at])
    }

    /// Returns the line of the base that an own line goes with if its block is split or joined. That is
    /// the one before it among the `shared` siblings, unless only the next one is in its paragraph.
    fn sibling(&self, at: usize, shared: &[usize]) -> Option<usize> {
        let (before, after) = shared.split_at(shared.partition_point(|it| *it <= at));
        let is_apart =
            |it: &&usize| self.own.outline.lines[**it].paragraph != self.own.outline.lines[at].paragraph;
        self.own.twins.in_old[*before.last().into_iter().chain(after.first()).min_by_key(is_apart)?]
    }

    /// Returns the line of the base that was at the place of an own line, and is gone.
    fn replaced_by(&self, at: usize) -> Option<usize> {
        let old = self.own.twins.in_old[at - 1]? + 1;
        self.own.twins.in_new.get(old)?.is_none().then_some(old)
    }

    /// Follows a line of the base through the other side.
    fn in_merged(&self, old: usize) -> Option<usize> {
        self.result.in_new[self.other.twins.in_new[old]?]
    }

    fn own_head(&self, at: usize) -> Head {
        self.unedited(at).map_or(Head::New(self.own.outline.labels[at]), Head::Old)
    }

    fn merged_head(&self, at: usize) -> Head {
        let label = self.merged.labels[at];
        let theirs = self.result.in_old[at].filter(|it| self.other.outline.labels[*it] == label);
        let is_edited_here =
            |old: &usize| self.own.twins.in_new[*old].is_some_and(|it| self.own_head(it) == Head::New(label));
        let old = theirs.and_then(|it| self.other.twins.in_old[it]).filter(|old| !is_edited_here(old));
        old.map_or(Head::New(label), Head::Old)
    }

    /// Returns the block into which the other side put a line of the base, if that is not `head`.
    fn moved_to(&self, old: usize, head: Head) -> Option<Head> {
        let now = self.merged_head(self.merged.lines[self.in_merged(old)?].parent);
        // If a new block replaces a removed one, the lines that both have are equal by chance.
        let is_replaced =
            matches!((head, now), (Head::Old(it), Head::New(_)) if self.other.twins.in_new[it].is_none());
        (self.is_moved(old) && now != head && !is_replaced).then_some(now)
    }

    /// Whether the other side put a line of the base under another head.
    fn is_moved(&self, old: usize) -> bool {
        let Side { outline, twins } = self.other;
        twins.in_new[old]
            .is_some_and(|it| twins.in_old[outline.lines[it].parent] != Some(self.base.lines[old].parent))
    }

    /// Whether the other side moved, edited or removed an own line, so that it need not be here.
    fn is_taken(&self, at: usize) -> bool {
        let label = |old: usize| self.other.twins.in_new[old].map(|it| self.other.outline.labels[it]);
        self.unedited(at).is_some_and(|old| self.is_moved(old) || label(old) != Some(self.base.labels[old]))
    }
}
