//! The fast path for changes of a few simple edits in one place, such as a keystroke, a key that is
//! set, or an increment. Most changes are of this kind, which we call *plain*.
//!
//! They are applied straight from their bytes. Every other change, and each one that is invalid or
//! must wait, takes the general path. Both paths have the same effect.

use core::mem;

use crate::{
    actor::{Actor, Actors, Dot},
    change::{Action, Edit},
    document::compact::admits,
    document::{Applied, Document},
    state::apply::apply_edit,
    state::context::{Context, Seen},
    state::slot::{Slot, Written},
    state::text::Text,
    value::Scalar,
    wire::{CHANGE_VERSION, MAX_CHANGE_BYTES, MAX_COUNTER, MAX_KEY_BYTES, Reader, read_scalar},
};

/// Maximum number of authors, steps and edits that a plain change has.
pub(crate) const ACTORS_MAX: usize = 6;
const STEPS_MAX: usize = 6;
const EDITS_MAX: usize = 4;

/// A plain change after reading. It is valid, need not wait, and names only known dots. These use
/// the document's numbering of authors.
#[derive(Default)]
pub(crate) struct Plain<'a> {
    pub(crate) author: u32,
    pub(crate) unix_ms: u64,
    pub(crate) steps: [&'a str; STEPS_MAX],
    pub(crate) depth: usize,
    pub(crate) edits: [Option<(Dot, Stroke<'a>)>; EDITS_MAX],
    /// The counters of its first dot and of the last.
    pub(crate) first: u64,
    pub(crate) last: u64,
}

pub(crate) enum Stroke<'a> {
    Splice {
        left: Option<Dot>,
        right: Option<Dot>,
        text: &'a str,
    },
    Remove {
        first: Dot,
        count: u64,
    },
    /// One new element of a list.
    Insert {
        left: Option<Dot>,
        right: Option<Dot>,
        scalar: Scalar,
    },
    Other(Edit),
}

impl Document {
    /// Applies a plain change that need not wait. For any other change, returns `None` and does
    /// nothing.
    pub(crate) fn apply_plain(&mut self, bytes: &[u8]) -> Option<Applied> {
        if self.is_attended() {
            return None;
        }
        let mut plain = Plain::default();
        Parser::new(self, bytes)?.change(&mut plain)?;
        if self.is_in_use(&self.state.actors.id(plain.author)) {
            return None;
        }
        let ineffective = match self.type_or_put(&mut plain) {
            Some(ineffective) => ineffective,
            None => {
                let (actors, floor) = (&self.state.actors, &self.state.floor);
                self.state.root.edit_keys(plain.steps.get(..plain.depth)?, &mut |slot| {
                    plain.fits(slot, floor).then(|| {
                        let edits = plain.edits.iter().flatten();
                        edits.filter(|(dot, stroke)| !stroke.apply(slot, *dot, plain.unix_ms, actors)).count()
                    })
                })?
            }
        };
        Some(self.plainly_applied(&plain, ineffective))
    }

    /// Applies the most frequent changes: edits of an existing text, one key set in an existing map,
    /// or one scalar inserted into an existing list. Returns how many edits had no effect. Returns
    /// `None` for other changes, and applies nothing.
    fn type_or_put(&mut self, plain: &mut Plain<'_>) -> Option<usize> {
        let steps = plain.steps.get(..plain.depth)?;
        if let [Some((dot, Stroke::Other(Edit { seen, action: Action::Put(scalar), .. }))), None, ..] =
            &mut plain.edits
        {
            let (key, above) = steps.split_last()?;
            let map = self.state.root.below(above.iter().copied().map(Some))?.lasting_map()?;
            return map.write(key, |register| {
                register.clear(seen);
                register.insert(*dot, Written { unix_ms: plain.unix_ms, scalar: mem::take(scalar) });
                Some(0)
            });
        }
        if let [Some((dot, Stroke::Insert { left, right, scalar })), None, ..] = &mut plain.edits {
            let list = self.state.root.below(steps.iter().copied().map(Some))?.lasting_list()?;
            let element = Slot::of(*dot, plain.unix_ms, mem::take(scalar));
            return Some(usize::from(!list.insert(*dot, *left, *right, [element], &self.state.actors)));
        }
        let edits = || plain.edits.iter().flatten();
        let is_typed = |stroke: &Stroke<'_>| matches!(stroke, Stroke::Splice { .. } | Stroke::Remove { .. });
        if !self.state.floor.is_empty() || !edits().all(|(_, stroke)| is_typed(stroke)) {
            return None;
        }
        let text = self.state.root.below(steps.iter().copied().map(Some))?.lasting_text()?;
        Some(edits().filter(|(dot, stroke)| !stroke.type_in(text, *dot, &self.state.actors)).count())
    }

    fn plainly_applied(&mut self, plain: &Plain<'_>, ineffective: usize) -> Applied {
        let mut applied = Applied { changes: 1, ineffective, ..Applied::default() };
        self.state.context.advance(plain.author, plain.last);
        self.note_author(plain.author);
        self.note_latest(plain.author, plain.first, plain.unix_ms);
        if self.pending.len() > 0 {
            self.release(&mut applied);
        }
        applied.waiting = self.pending.len();
        applied
    }
}

impl Plain<'_> {
    /// Whether the fast path can apply all edits to this place. It cannot clear a large place or
    /// edit a list.
    fn fits(&self, slot: &Slot, floor: &Context) -> bool {
        self.edits.iter().flatten().all(|(_, stroke)| match stroke {
            Stroke::Splice { left, right, .. } => {
                floor.is_empty() || admits(slot.text().map(|text| &text.runs), *left, *right, floor)
            }
            Stroke::Remove { .. } => slot.text().is_some() && slot.list().is_none(),
            Stroke::Insert { .. } => false,
            Stroke::Other(edit) => {
                edit.seen.is_empty() || !matches!(edit.action, Action::Put(_)) || !slot.is_wide()
            }
        })
    }
}

impl Stroke<'_> {
    /// Applies the edit. Returns whether it had an effect.
    pub(crate) fn apply(&self, slot: &mut Slot, dot: Dot, unix_ms: u64, actors: &Actors) -> bool {
        match self {
            Self::Other(edit) => apply_edit(slot, edit, dot, unix_ms, actors, None),
            typed => slot.edit_parts(|parts| typed.type_in(parts.text.get_or_insert_default(), dot, actors)),
        }
    }

    /// As [`apply`](Self::apply), for edits of text.
    fn type_in(&self, body: &mut Text, dot: Dot, actors: &Actors) -> bool {
        match self {
            Self::Splice { left, right, text } => body.insert(dot, *left, *right, text, actors),
            Self::Remove { first, count } => {
                let is_here = body.runs.contains(*first);
                body.remove(*first, *count);
                is_here
            }
            Self::Insert { .. } | Self::Other(_) => false,
        }
    }
}

/// Reads a change for a document. Every method returns `None` if the change needs the general path.
struct Parser<'a, 'd> {
    from: Reader<'a>,
    document: &'d Document,
    /// For each author in the change's table, its number in the document.
    table: [u32; ACTORS_MAX],
    authors: usize,
    mentioned: [bool; ACTORS_MAX],
}

impl<'a, 'd> Parser<'a, 'd> {
    fn new(document: &'d Document, bytes: &'a [u8]) -> Option<Self> {
        let from = Reader::new(bytes);
        let parser =
            Self { from, document, table: [0; ACTORS_MAX], authors: 0, mentioned: [false; ACTORS_MAX] };
        (bytes.len() <= MAX_CHANGE_BYTES).then_some(parser)
    }

    /// Fills an empty `plain`, which is too large to return by value.
    fn change(&mut self, plain: &mut Plain<'a>) -> Option<()> {
        if self.from.u8().ok()? != CHANGE_VERSION {
            return None;
        }
        self.actors()?;
        let author = *self.table.first()?;
        let first = self.number()?;
        let unix_ms = self.number()?;
        if first != self.document.state.context.last(author) + 1 {
            return None;
        }
        self.seen(0)?;
        plain.depth = self.steps(&mut plain.steps)?;
        let edits = self.number()?;
        (plain.author, plain.unix_ms, plain.first, plain.last) = (author, unix_ms, first, first - 1);
        if edits == 0 || edits > EDITS_MAX as u64 {
            return None;
        }
        for entry in plain.edits.iter_mut().take(edits as usize) {
            let dot = plain.last.checked_add(1)?;
            let (stroke, width) = self.edit(plain.depth, dot)?;
            plain.last = plain.last.checked_add(width).filter(|last| *last <= MAX_COUNTER)?;
            *entry = Some((Dot::new(author, dot), stroke));
        }
        let all_mentioned = self.mentioned.get(1..self.authors)?.iter().all(|mentioned| *mentioned);
        (all_mentioned && self.from.is_empty() && plain.removes_once()).then_some(())
    }

    fn number(&mut self) -> Option<u64> {
        self.from.u64().ok()
    }

    /// Reads the table of actors: the author, then the others, ascending.
    fn actors(&mut self) -> Option<()> {
        self.authors = self.from.count(32).ok().filter(|count| (1..=ACTORS_MAX).contains(count))?;
        let mut ids = [Actor([0; 32]); ACTORS_MAX];
        for at in 0..self.authors {
            let id = Actor(self.from.take(32).ok()?.try_into().ok()?);
            *self.table.get_mut(at)? = self.document.state.actors.find(&id)?;
            *ids.get_mut(at)? = id;
        }
        let (author, others) = ids.get(..self.authors)?.split_first()?;
        (others.is_sorted_by(|a, b| a < b) && !others.contains(author)).then_some(())
    }

    /// Reads the counter of a dot whose author has the index `actor`. The dot must be known. A dot
    /// of the change's own author must be before `dot`, so `dot` = 0 allows none.
    fn dot(&mut self, actor: u64, dot: u64) -> Option<Dot> {
        let at = usize::try_from(actor).ok().filter(|at| *at < self.authors)?;
        let raw = self.number()?;
        let counter = if at == 0 { dot.checked_sub(raw)? } else { raw };
        let local = *self.table.get(at)?;
        *self.mentioned.get_mut(at)? = true;
        let limit = if at == 0 { dot.checked_sub(1)? } else { self.document.state.context.last(local) };
        (1..=limit).contains(&counter).then_some(Dot::new(local, counter))
    }

    fn origin(&mut self, dot: u64) -> Option<Option<Dot>> {
        match self.number()?.checked_sub(1) {
            None => Some(None),
            Some(actor) => self.dot(actor, dot).map(Some),
        }
    }

    fn seen(&mut self, dot: u64) -> Option<Seen> {
        let mut seen = Seen::default();
        let mut last = None;
        for _ in 0..self.from.count(2).ok()? {
            let actor = self.number()?;
            if last.is_some_and(|last| last >= actor) || (dot == 0 && actor == 0) {
                return None;
            }
            last = Some(actor);
            seen.note(self.dot(actor, dot)?);
        }
        Some(seen)
    }

    /// Reads the path: keys, each below the one before.
    fn steps(&mut self, steps: &mut [&'a str; STEPS_MAX]) -> Option<usize> {
        let depth = self.from.count(3).ok().filter(|depth| *depth <= STEPS_MAX)?;
        for (at, step) in steps.iter_mut().enumerate().take(depth) {
            if self.number()? != at as u64 || self.from.u8().ok()? != 0 {
                return None;
            }
            *step = self.from.str(MAX_KEY_BYTES).ok()?;
        }
        Some(depth)
    }

    /// Reads an edit of the last place. Returns it with the number of dots that it uses.
    fn edit(&mut self, depth: usize, dot: u64) -> Option<(Stroke<'a>, u64)> {
        if self.number()? != depth as u64 {
            return None;
        }
        let seen = self.seen(dot)?;
        let action = match self.from.u8().ok()? {
            0 => Action::Put(read_scalar(&mut self.from).ok()?),
            5 => Action::Increment(self.from.i64().ok()?),
            7 => Action::Add(read_scalar(&mut self.from).ok()?),
            8 => Action::Discard(read_scalar(&mut self.from).ok()?),
            9 if seen.is_empty() && self.document.state.floor.is_empty() => {
                let (left, right) = (self.origin(dot)?, self.origin(dot)?);
                self.number().filter(|count| *count == 1)?;
                let scalar = read_scalar(&mut self.from).ok()?;
                return Some((Stroke::Insert { left, right, scalar }, 1));
            }
            10 if seen.is_empty() => {
                let (left, right) = (self.origin(dot)?, self.origin(dot)?);
                let text = self.from.str(MAX_CHANGE_BYTES).ok().filter(|text| !text.is_empty())?;
                let width = if text.is_ascii() { text.len() } else { text.chars().count() };
                return Some((Stroke::Splice { left, right, text }, width as u64));
            }
            11 if seen.is_empty() => {
                let actor = self.number()?;
                let first = self.dot(actor, dot)?;
                let count = self.number()?;
                let last = first.counter.checked_add(count)?.checked_sub(1)?;
                let limit = if actor == 0 { dot - 1 } else { self.document.state.context.last(first.actor) };
                return (count > 0 && last <= limit).then_some((Stroke::Remove { first, count }, 1));
            }
            _ => return None,
        };
        // An increment with `seen` also clears the place. This is rare, so the general path does
        // it.
        let clears = matches!(action, Action::Increment(_)) && !seen.is_empty();
        (!clears).then_some((Stroke::Other(Edit { place: 0, seen, action }), 1))
    }
}

impl Plain<'_> {
    /// Whether no item is removed twice.
    fn removes_once(&self) -> bool {
        if let [_, None, ..] = self.edits {
            return true;
        }
        let ranges = || {
            self.edits.iter().flatten().enumerate().filter_map(|(at, (_, stroke))| match stroke {
                Stroke::Remove { first, count } => Some((at, *first, first.plus(*count))),
                _ => None,
            })
        };
        ranges().all(|(at, first, end)| {
            ranges().all(|(other, start, stop)| {
                at == other || start.actor != first.actor || stop <= first || end <= start
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::{collection::vec as some, prelude::*};

    /// Changes by two authors, who receive each other's changes now and then.
    fn history(steps: &[(bool, u8, u8, u8, bool)]) -> Vec<Vec<u8>> {
        let mut authors = [Document::new([5; 32]), Document::new([3; 32])];
        let mut said: Vec<Vec<u8>> = Vec::new();
        let mut heard = [0, 0];
        for (who, what, at, number, hear) in steps {
            let who = usize::from(*who);
            if *hear {
                for change in said.iter().skip(heard[who]) {
                    authors[who].apply_any(change).unwrap();
                }
                heard[who] = said.len();
            }
            let length = authors[who].len("t");
            let at = usize::from(*at).min(length);
            let end = (at + usize::from(number % 3)).min(length);
            let number = i64::from(*number);
            let edited = authors[who].edit(number as u64, |tx| match what % 10 {
                0..=2 => tx.splice("t", at..end, ["a", "xyz", "é", ""][usize::from(what % 4)]),
                3 => tx.set(["m", "k"], number),
                4 => tx.set("m", number),
                5 => tx.increment("n", number - 99),
                6 => tx.add("s", number % 4),
                7 => tx.insert("l", at % 3, number),
                8 => tx.remove("l"),
                _ => tx.discard("s", number % 4),
            });
            said.extend(edited.ok().flatten());
        }
        said
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// CRDT-1 to CRDT-5: a plain change has the same effect on both paths.
        #[test]
        fn plain_changes_have_the_same_effect_on_both_paths(
            steps in some((any::<bool>(), any::<u8>(), 0u8..30, any::<u8>(), any::<bool>()), 1..40),
            damage in some((any::<u16>(), any::<u16>(), any::<u8>()), 0..8),
        ) {
            let mut said = history(&steps);
            for (which, at, byte) in damage {
                let count = said.len();
                if let Some(change) = said.get_mut(usize::from(which) % count.max(1)) {
                    let at = usize::from(at) % change.len();
                    change[at] = byte;
                }
            }
            let (mut plainly, mut generally) = (Document::new([9; 32]), Document::new([9; 32]));
            for change in &said {
                prop_assert_eq!(plainly.apply(change), generally.apply_any(change));
            }
            prop_assert_eq!(plainly.save(), generally.save());
        }
    }

    #[test]
    fn keystrokes_take_the_fast_path() {
        let mut author = Document::new([5; 32]);
        let mut reader = Document::new([9; 32]);
        let first = author.edit(0, |tx| tx.splice("t", 0..0, "hello")).unwrap().unwrap();
        assert_eq!(reader.apply_plain(&first), None, "it creates the text, and its author is new");
        reader.apply_any(&first).unwrap();
        let typed = author.edit(1, |tx| tx.splice("t", 5..5, "!")).unwrap().unwrap();
        let cut = author.edit(2, |tx| tx.splice("t", 0..2, "")).unwrap().unwrap();
        let set = author.edit(3, |tx| tx.set("k", 1)).unwrap().unwrap();
        let set_again = author.edit(4, |tx| tx.set("k", "two")).unwrap().unwrap();
        let counted = author.edit(5, |tx| tx.increment("n", 3)).unwrap().unwrap();
        for change in [typed, cut, set, set_again, counted] {
            assert_eq!(reader.apply_plain(&change), Some(Applied { changes: 1, ..Applied::default() }));
        }
        assert_eq!(reader, author);
    }
}
