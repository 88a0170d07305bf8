//! Formatting of text: marks on ranges, as in Peritext (CRDT-13, [Litt, Lim, Kleppmann, van
//! Hardenberg 2022](https://doi.org/10.1145/3555644)).
//!
//! Each end of a mark is just before or just after a character. So text that is typed inside the
//! mark gets it, and text that is typed at an end gets it if the mark [expands](Expand) there.
//! Marks never change. Where two marks of one key overlap, the later one counts, and a mark with
//! the value `null` removes the key.
//!
//! A mark covers removed characters too, in the order of CRDT-6. The later mark is the one with the
//! higher rank, then by author and counter. A rank is one more than every rank that the author had
//! seen in this text. Marks alone do not keep a text alive.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use core::ops::Range;

use crate::{
    actor::{Actors, Dot},
    state::context::{Context, Seen},
    state::entries::Entries,
    state::join::Join,
    state::sequence::Items as _,
    state::text::Text,
    value::Scalar,
};

/// The ends of a mark at which newly typed text gets the mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Expand {
    /// Text that is typed at the end gets it, as for bold.
    #[default]
    After,
    /// Text that is typed at the start gets it.
    Before,
    /// Text that is typed at either end gets it.
    Both,
    /// Text that is typed at the ends does not get it, as for links and comments.
    None,
}

impl Expand {
    pub(crate) fn before(self) -> bool {
        matches!(self, Self::Before | Self::Both)
    }

    pub(crate) fn after(self) -> bool {
        matches!(self, Self::After | Self::Both)
    }
}

/// A part of a text that one mark covers: the mark `key` has `value` on the characters `range`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkSpan {
    /// In Unicode scalar values.
    pub range: Range<usize>,
    /// The name of the mark, such as `bold`.
    pub key: String,
    /// Its value, such as `true` or a link's address.
    pub value: Scalar,
}

/// A part of a text whose characters have the same marks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RichRun {
    /// The characters, without formatting.
    pub text: String,
    /// The value of each mark that covers them, by key.
    pub marks: BTreeMap<String, Scalar>,
}

/// Where a mark begins or ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anchor {
    /// The start or the end of the text.
    Edge,
    Before(Dot),
    After(Dot),
}

impl Anchor {
    pub(crate) fn dot(self) -> Option<Dot> {
        match self {
            Self::Edge => None,
            Self::Before(dot) | Self::After(dot) => Some(dot),
        }
    }

    pub(crate) fn dot_mut(&mut self) -> Option<&mut Dot> {
        match self {
            Self::Edge => None,
            Self::Before(dot) | Self::After(dot) => Some(dot),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    /// Higher than the rank of every mark of this text that its author had seen, so that the later
    /// mark wins.
    pub(crate) rank: u64,
    pub(crate) from: Anchor,
    pub(crate) to: Anchor,
    pub(crate) key: Box<str>,
    /// `null` removes the key.
    pub(crate) value: Scalar,
}

/// The marks of one text.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Marks(Entries<Box<Mark>>);

impl Marks {
    pub(crate) fn is_blank(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, &Mark)> {
        self.0.iter().map(|(dot, mark)| (dot, &**mark))
    }

    pub(crate) fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.dots()
    }

    /// The marks that `base` does not cover.
    pub(crate) fn since(&self, base: &Context) -> Self {
        Self(self.0.since(base))
    }

    /// Adds a mark and drops those that it replaces. Returns `false`, without an effect, if its
    /// ends are not in the text.
    pub(crate) fn add(&mut self, text: &Text, dot: Dot, mark: &Mark, replaced: &[Dot]) -> bool {
        let ends = [mark.from.dot(), mark.to.dot()];
        if !ends.into_iter().flatten().all(|end| text.runs.contains(end)) {
            return false;
        }
        self.remove(replaced);
        self.0.insert(dot, Box::new(mark.clone()));
        true
    }

    pub(crate) fn remove(&mut self, replaced: &[Dot]) {
        if !replaced.is_empty() {
            self.0.retain(|dot| replaced.binary_search(&dot).is_err());
        }
    }

    pub(crate) fn restore(&mut self, dot: Dot, mark: Mark) {
        self.0.insert(dot, Box::new(mark));
    }

    pub(crate) fn next_rank(&self) -> u64 {
        self.iter().map(|(_, mark)| mark.rank).max().map_or(1, |rank| rank.saturating_add(1))
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.0.clear(seen);
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.0.note(seen);
    }

    /// Join `text` first.
    pub(crate) fn join(&mut self, text: &Text, other: Self, join: Join<'_>) {
        join.expect(|| {
            let mut ends = other.iter().flat_map(|(_, mark)| [mark.from.dot(), mark.to.dot()]).flatten();
            ends.all(|end| text.runs.contains(end))
        });
        self.0.join(other.0, join);
    }

    /// Must run before removed characters are forgotten (CRDT-20). Moves anchors from them to the
    /// nearest characters that stay, and drops marks that can cover nothing any more.
    pub(crate) fn compact(&mut self, text: &Text, actors: &Actors) {
        let beside = self.kept_beside(text);
        let place = |dot: Dot| text.runs.index_of(dot).map_or(-1, |index| 2 * index as i64);
        // `place` counts both characters and the gaps between them. The start of the text is -1.
        let mut kept: Vec<(Dot, Box<Mark>)> = Vec::new();
        for (dot, mark) in self.iter() {
            let stay = |anchor: Anchor| match anchor {
                Anchor::Before(dot) => {
                    beside.get(&dot).map_or(Some(anchor), |near| near.1.map(Anchor::Before))
                }
                Anchor::After(dot) => beside.get(&dot).map_or(Some(anchor), |near| near.0.map(Anchor::After)),
                Anchor::Edge => Some(anchor),
            };
            let from = match (stay(mark.from), mark.from) {
                (None, Anchor::Before(_)) => continue,
                (anchor, _) => anchor.unwrap_or(Anchor::Edge),
            };
            let to = match (stay(mark.to), mark.to) {
                (None, Anchor::After(_)) => continue,
                (anchor, _) => anchor.unwrap_or(Anchor::Edge),
            };
            let at = |anchor: Anchor, edge: i64| match anchor {
                Anchor::Edge => edge,
                Anchor::Before(dot) => place(dot),
                Anchor::After(dot) => place(dot) + 1,
            };
            if at(from, -1) < at(to, i64::MAX) {
                kept.push((dot, Box::new(Mark { from, to, ..mark.clone() })));
            }
        }
        // A mark that removes a key has no effect if no earlier mark has set that key.
        kept.sort_by(|(a, one), (b, other)| one.rank.cmp(&other.rank).then_with(|| actors.compare(*a, *b)));
        let mut used: BTreeSet<Box<str>> = BTreeSet::new();
        kept.retain(|(_, mark)| {
            used.contains(&mark.key) || (mark.value != Scalar::Null && used.insert(mark.key.clone()))
        });
        self.0 = Entries::Empty;
        kept.into_iter().for_each(|(dot, mark)| self.0.insert(dot, mark));
    }

    /// For each removed character that a mark is anchored to, the nearest live ones before and
    /// after it.
    fn kept_beside(&self, text: &Text) -> BTreeMap<Dot, (Option<Dot>, Option<Dot>)> {
        let wanted: BTreeSet<Dot> =
            self.iter().flat_map(|(_, mark)| [mark.from.dot(), mark.to.dot()]).flatten().collect();
        let mut beside: BTreeMap<Dot, (Option<Dot>, Option<Dot>)> = BTreeMap::new();
        let (mut before, mut open) = (None, Vec::new());
        for span in text.runs.spans() {
            let last = span.id().plus(u64::from(span.items.len()).saturating_sub(1));
            if span.items.visible() == 0 {
                for dot in wanted.range(span.id()..=last) {
                    beside.insert(*dot, (before, None));
                    open.push(*dot);
                }
                continue;
            }
            for dot in open.drain(..) {
                beside.entry(dot).and_modify(|near| near.1 = Some(span.id()));
            }
            before = Some(last);
        }
        beside
    }

    /// The visible offsets that each mark covers, without marks that cover none. Walks through the
    /// text's runs once.
    pub(crate) fn ranges(&self, text: &Text) -> Vec<(Dot, Range<usize>)> {
        let mut wanted: BTreeMap<(Dot, bool), usize> = BTreeMap::new();
        for anchor in self.iter().flat_map(|(_, mark)| [mark.from, mark.to]) {
            match anchor {
                Anchor::Edge => {}
                Anchor::Before(dot) => drop(wanted.insert((dot, false), 0)),
                Anchor::After(dot) => drop(wanted.insert((dot, true), 0)),
            }
        }
        let mut before = 0;
        for span in text.runs.spans() {
            let last = span.id().plus(u64::from(span.items.len()).saturating_sub(1));
            let visible = span.items.visible() as usize;
            for ((dot, after), offset) in wanted.range_mut((span.id(), false)..=(last, true)) {
                let within = (dot.counter - span.id().counter) as usize + usize::from(*after);
                *offset = before + within.min(visible);
            }
            before += visible;
        }
        let offset = |anchor: Anchor, edge: usize| match anchor {
            Anchor::Edge => edge,
            Anchor::Before(dot) => wanted.get(&(dot, false)).copied().unwrap_or(edge),
            Anchor::After(dot) => wanted.get(&(dot, true)).copied().unwrap_or(edge),
        };
        let ranges = self.iter().map(|(dot, mark)| (dot, offset(mark.from, 0)..offset(mark.to, text.len())));
        ranges.filter(|(_, range)| range.start < range.end).collect()
    }

    /// Computes the resulting marks: for each key, ranges that do not overlap, by key and place.
    /// Takes O(n log n) time for n marks.
    pub(crate) fn resolve(&self, text: &Text, actors: &Actors) -> Vec<MarkSpan> {
        let mut ends: BTreeMap<&str, Ends> = BTreeMap::new();
        let marks: BTreeMap<Dot, &Mark> = self.iter().collect();
        for (dot, range) in self.ranges(text) {
            let Some(mark) = marks.get(&dot) else { continue };
            let of_key = ends.entry(&mark.key).or_default();
            of_key.entry(range.start).or_default().push((true, dot));
            of_key.entry(range.end).or_default().push((false, dot));
        }
        let mut spans: Vec<MarkSpan> = Vec::new();
        for (key, ends) in ends {
            let mut active: BTreeMap<(u64, crate::actor::Actor, u64), Dot> = BTreeMap::new();
            let mut from = 0;
            for (at, changes) in ends {
                let value =
                    active.last_key_value().and_then(|(_, dot)| marks.get(dot)).map(|mark| &mark.value);
                if let Some(value) = value.filter(|value| **value != Scalar::Null && from < at) {
                    match spans.last_mut() {
                        Some(last) if last.key == key && last.range.end == from && last.value == *value => {
                            last.range.end = at;
                        }
                        _ => spans.push(MarkSpan { range: from..at, key: key.into(), value: value.clone() }),
                    }
                }
                for (starts, dot) in changes {
                    let rank = marks.get(&dot).map_or(0, |mark| mark.rank);
                    let order = (rank, actors.id(dot.actor), dot.counter);
                    if starts {
                        active.insert(order, dot)
                    } else {
                        active.remove(&order)
                    };
                }
                from = at;
            }
        }
        spans
    }
}

/// Where marks start (`true`) and end, by offset.
type Ends = BTreeMap<usize, Vec<(bool, Dot)>>;

/// Cuts text where its marks change.
pub(crate) fn rich_runs(text: &str, spans: &[MarkSpan]) -> Vec<RichRun> {
    let mut cuts: BTreeMap<usize, Vec<(bool, &MarkSpan)>> = BTreeMap::new();
    for span in spans {
        cuts.entry(span.range.end).or_default().insert(0, (false, span));
        cuts.entry(span.range.start).or_default().push((true, span));
    }
    let mut runs = Vec::new();
    let mut marks: BTreeMap<String, Scalar> = BTreeMap::new();
    let mut rest = text.chars();
    let mut at = 0;
    for (cut, changes) in cuts {
        let part: String = rest.by_ref().take(cut - at).collect();
        if !part.is_empty() {
            runs.push(RichRun { text: part, marks: marks.clone() });
        }
        for (starts, span) in changes {
            match starts {
                true => marks.insert(span.key.clone(), span.value.clone()),
                false => marks.remove(&span.key),
            };
        }
        at = cut;
    }
    let part: String = rest.collect();
    if !part.is_empty() {
        runs.push(RichRun { text: part, marks });
    }
    runs
}
