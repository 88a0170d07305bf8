//! Bringing back what an edit removed: places with everything in them, and characters at their old
//! positions.

use alloc::{boxed::Box, collections::BTreeSet, string::String, vec::Vec};

use crate::{
    actor::Dot,
    change::{Action, Kind, Made},
    document::record::is_status,
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    state::State,
    state::context::Seen,
    state::fold::Fold,
    state::map::Map,
    state::marks::{Anchor, Expand, Mark},
    state::returned::Returned,
    state::sequence::Items,
    state::slot::{Parts, Slot},
};

/// Removed characters come back one by one until the change has this many edits, of about ten bytes
/// each. The others come back in longer pieces, so that the change stays near the text's size.
const SINGLES_MAX: usize = 1 << 14;

/// Kinds that can exist while empty.
const CONTAINERS: [(Kind, Made); 4] =
    [(Kind::Map, Made::Map), (Kind::List, Made::List), (Kind::Text, Made::Text), (Kind::Tree, Made::Tree)];

impl Transaction<'_> {
    /// Brings back what was alive in a place and was removed.
    pub(crate) fn revive(&mut self, hops: &[Hop], was: &Slot) -> Result<(), EditError> {
        if self.slot(hops).is_none_or(|slot| slot.register().is_empty())
            && let Some((dot, written)) = was.winner(&self.document.state.actors)
            && self.was_replaced(dot)
        {
            let scalar = written.scalar.clone();
            self.emit(hops, Seen::default(), Action::Put(scalar))?;
        } else {
            self.repeat_member(hops)?;
        }
        self.revive_parts(hops, was)
    }

    /// Recursion is bounded by the document's depth.
    pub(crate) fn revive_parts(&mut self, hops: &[Hop], was: &Slot) -> Result<(), EditError> {
        for (kind, made) in CONTAINERS {
            let is_shelved = |slot: &Slot| kind == Kind::Map && slot.map().is_some_and(Map::is_shelved);
            let live = |slot: &Slot| slot.kinds().contains(&Some(kind)) || is_shelved(slot);
            // Edits that others made in a removed container show it again, but its own mark is
            // still removed.
            let stands = |slot: &Slot| live(slot) && (was.was_removed(kind) || !slot.was_removed(kind));
            if live(was) && !self.slot(hops).is_some_and(stands) {
                self.emit(hops, Seen::default(), Action::Make(made))?;
            }
        }
        for (key, child) in was.map().into_iter().flat_map(Map::children).filter(|it| it.1.has_content()) {
            self.revive(&[hops, &[Hop::Key(key.into())]].concat(), child)?;
        }
        let elements = was.list().into_iter().flat_map(|list| list.live_elements().chain(list.shelved()));
        for (dot, child) in elements {
            let mut place = hops.to_vec();
            place.push(Hop::Element(dot));
            if self.slot(&place).is_some() {
                self.revive(&place, child)?;
            }
        }
        for span in was.text().into_iter().flat_map(|text| text.runs.shown_spans()) {
            // An edit removes all dots of an author up to some counter, so the removed ones come
            // first.
            let text = span.items.text();
            let gone = (0..).map(|at| span.id().plus(at)).zip(text.chars());
            let gone = gone.take_while(|(dot, _)| self.was_replaced(*dot)).count();
            let gone: String = text.chars().take(gone).collect();
            if !gone.is_empty() {
                self.bring_back(hops, span.id(), &gone)?;
            }
        }
        self.revive_marks(hops, was)?;
        let Some(parts) = was.parts() else { return Ok(()) };
        for (member, adds) in parts.set.members() {
            if !adds.dots().any(|dot| self.was_replaced(dot)) {
                continue;
            }
            self.turn_member(hops, member, true)?;
        }
        if parts.counter.runs().any(|(first, _, _)| self.was_replaced(first))
            && self.slot(hops).and_then(Slot::parts).is_none_or(|p| p.counter.is_empty())
        {
            let total = parts.counter.total().clamp(i64::MIN.into(), i64::MAX.into()) as i64;
            if total != 0 && parts.counter.runs().any(|(.., each)| each == 0) {
                // That is its own mark (CRDT-31). A second one makes it a copy (CRDT-34).
                self.emit(hops, Seen::default(), Action::Increment(0))?;
                if self.document.has_intact_undo() {
                    self.emit(hops, Seen::default(), Action::Increment(0))?;
                }
            }
            self.emit(hops, Seen::default(), Action::Increment(total))?;
        }
        // A record needs a flag of this undo: those of others may be removed at the same time.
        if parts.flag.dots().any(|dot| self.was_replaced(dot))
            && (is_status(hops) || self.slot(hops).and_then(Slot::parts).is_none_or(|p| p.flag.is_empty()))
        {
            self.emit(hops, Seen::default(), Action::Enable)?;
        }
        self.revive_extra(hops, was)
    }

    /// Whether the undone edit had removed this dot. Others may have removed more since then.
    pub(crate) fn was_replaced(&self, dot: Dot) -> bool {
        self.replaced.as_ref().is_none_or(|seen| seen.covers(dot))
    }

    /// Marks the characters that came back as they were marked before.
    fn revive_marks(&mut self, hops: &[Hop], was: &Slot) -> Result<(), EditError> {
        let Some((text, rare)) = was.text().zip(was.rare()) else { return Ok(()) };
        let now: Vec<Dot> = match self.slot(hops).and_then(Slot::rare) {
            Some(rare) => rare.marks.iter().map(|(dot, _)| dot).collect(),
            None => Vec::new(),
        };
        if rare.marks.iter().all(|(dot, _)| now.contains(&dot)) {
            return Ok(());
        }
        for span in rare.marks.resolve(text, &self.document.state.actors) {
            let Some(new) = self.slot(hops).and_then(Slot::text) else { return Ok(()) };
            let index = |at: usize| {
                let dot = text.runs.dot_of_visible(at)?;
                new.runs.index_of(self.name_now(self.returned(hops), dot))
            };
            if let Some((first, last)) = index(span.range.start).zip(index(span.range.end - 1))
                && last < new.len()
            {
                self.mark_at(hops, first..last + 1, &span.key, span.value, Expand::None, None)?;
            }
        }
        Ok(())
    }

    /// The copies that undos have inserted into the text at `hops`.
    pub(crate) fn returned(&self, hops: &[Hop]) -> Option<&Returned> {
        self.slot(hops).and_then(Slot::rare).map(|rare| &rare.returned)
    }

    /// The dot of the latest copy of a character, or its own dot if it has none.
    pub(crate) fn name_now(&self, returned: Option<&Returned>, mut dot: Dot) -> Dot {
        for _ in 0..=self.renamed.len() {
            dot = returned.map_or(dot, |returned| returned.latest_of(dot));
            match self.renamed.get(&dot) {
                Some(newer) => dot = *newer,
                None => break,
            }
        }
        dot
    }

    fn revive_extra(&mut self, hops: &[Hop], was: &Slot) -> Result<(), EditError> {
        let Some(rare) = was.rare() else { return Ok(()) };
        for fold in Fold::ALL {
            let now = self.slot(hops).and_then(Slot::rare).map(|rare| rare.folds.writes(fold));
            if now.is_some_and(|now| !now.is_empty()) {
                continue;
            }
            for values in rare.folds.again(
                fold,
                &self.document.state.actors,
                |actor| self.document.is_own(actor),
                |dot| self.was_replaced(dot),
            ) {
                self.emit(hops, Seen::default(), Action::Fold { fold, values })?;
            }
        }
        // Removed nodes too: a later undo may bring them back with their content.
        for (node, state) in rare.tree.nodes.iter() {
            let Some(tree) = self.tree(hops).ok().filter(|tree| tree.content(node).is_some()) else {
                continue;
            };
            if !state.alive.is_empty() && !tree.is_alive(node) {
                self.emit(hops, Seen::default(), Action::Touch(node))?;
            }
            let mut place = hops.to_vec();
            place.push(Hop::Element(node));
            self.revive(&place, &state.content)?;
        }
        Ok(())
    }

    /// Inserts copies of removed characters, each piece right after the last character that it
    /// stands for. So text that others typed between them stays there, marks cover them again, and
    /// cursors keep their place. Skips characters that another replica brought back already, and
    /// those that are gone (CRDT-23).
    pub(crate) fn bring_back(&mut self, hops: &[Hop], first: Dot, text: &str) -> Result<(), EditError> {
        if let Some(text) = self.text_mut(hops) {
            text.runs.seek_dot(first);
        }
        let mut typist = Typist::default();
        let is_long = self.draft.edits.len() > SINGLES_MAX;
        let ends = self.mark_ends(hops);
        for (at, character) in text.chars().enumerate() {
            let slot = self.slot(hops);
            let Some(sequence) = slot.and_then(Slot::text).map(|text| &text.runs) else { return Ok(()) };
            let returned = slot.and_then(Slot::rare).map(|rare| &rare.returned);
            let now = self.name_now(returned, first.plus(at as u64));
            let is_gone = returned.is_some_and(|returned| returned.is_gone(now));
            let is_own = || self.is_own(returned.map_or(now, |returned| returned.first_of(now)));
            let is_dead = sequence.find(now).is_some_and(|(run, _)| Items::visible(run) == 0);
            if !is_dead || (is_gone && !is_own()) {
                self.type_again(hops, &mut typist)?;
                continue;
            }
            match &mut typist.piece {
                Some(piece)
                    if is_long
                        && piece.is_gone == is_gone
                        && piece.last.plus(1) == now
                        && sequence.after(piece.last) == Some(Some(now))
                        && !ends.contains(&piece.last)
                        && !ends.contains(&now) =>
                {
                    (piece.last, _) = (now, piece.text.push(character));
                }
                _ => {
                    self.type_again(hops, &mut typist)?;
                    typist.piece = Some(Piece { first: now, last: now, text: character.into(), is_gone });
                }
            }
        }
        self.type_again(hops, &mut typist)?;
        self.tell_what_returned(hops, &mut typist)?;
        if ends.is_empty() { Ok(()) } else { self.move_mark_ends(hops) }
    }

    /// If an end of a mark lies right after a character, moves that end behind the character's
    /// copy. Otherwise the copy would be on the other side of that end. The mark keeps its rank.
    fn move_mark_ends(&mut self, hops: &[Hop]) -> Result<(), EditError> {
        let Some((text, rare)) = self.slot(hops).and_then(|slot| slot.text().zip(slot.rare())) else {
            return Ok(());
        };
        let moved = |end: Anchor| match end {
            Anchor::After(dot) => {
                let copy = self.name_now(Some(&rare.returned), dot);
                if text.runs.contains(copy) { Anchor::After(copy) } else { end }
            }
            Anchor::Before(_) | Anchor::Edge => end,
        };
        let action = |(dot, mark): (Dot, &Mark)| {
            let (from, to) = (moved(mark.from), moved(mark.to));
            let new = || Box::new(Mark { from, to, ..mark.clone() });
            ((from, to) != (mark.from, mark.to))
                .then(|| Action::Mark { mark: new(), replaced: Vec::from([dot]) })
        };
        let actions: Vec<Action> = rare.marks.iter().filter_map(action).collect();
        // A redo removes the copies, and need not move the ends back.
        let steps = core::mem::take(&mut self.reverse);
        let result = actions.into_iter().try_for_each(|action| self.emit(hops, Seen::default(), action));
        self.reverse = steps;
        result
    }

    /// Characters at which a mark begins or ends.
    fn mark_ends(&self, hops: &[Hop]) -> BTreeSet<Dot> {
        let marks = self.slot(hops).and_then(Slot::rare).map(|rare| &rare.marks);
        let ends = marks.into_iter().flat_map(|marks| marks.iter());
        ends.flat_map(|(_, mark)| [mark.from.dot(), mark.to.dot()]).flatten().collect()
    }

    fn type_again(&mut self, hops: &[Hop], typist: &mut Typist) -> Result<(), EditError> {
        let Some(Piece { first, last, text, is_gone }) = typist.piece.take() else { return Ok(()) };
        let goes_on = |(old, new, count): &(Dot, Dot, u64)| {
            !is_gone && old.plus(*count) == first && new.plus(*count) == Dot::new(self.me, self.next)
        };
        if !typist.returned.as_ref().is_some_and(goes_on) {
            self.tell_what_returned(hops, typist)?;
        }
        let Some(sequence) = self.slot(hops).and_then(Slot::text).map(|text| &text.runs) else {
            return Ok(());
        };
        let Some(right) = sequence.after(last) else { return Ok(()) };
        let count = text.chars().count() as u64;
        self.emit(hops, Seen::default(), Action::Splice { left: Some(last), right, text: text.into() })?;
        let new = Dot::new(self.me, self.next.saturating_sub(count));
        for at in 0..count {
            let old = self.renamed.insert(first.plus(at), new.plus(at));
            if self.journal.is_some() {
                self.old_names.push((first.plus(at), old));
            }
        }
        match &mut typist.returned {
            Some((_, _, before)) => *before += count,
            None if is_gone => {}
            None => typist.returned = Some((first, new, count)),
        }
        Ok(())
    }

    /// Adds the edit that names the characters for which the last copies stand (CRDT-23). It
    /// removes characters that are removed already, so the first release ignores it.
    fn tell_what_returned(&mut self, hops: &[Hop], typist: &mut Typist) -> Result<(), EditError> {
        let Some((first, new, count)) = typist.returned.take() else { return Ok(()) };
        if self.removed.by(&self.draft.edits).has_any(first, count) {
            return Ok(());
        }
        let seen = [new.plus(count - 1)].into_iter().collect();
        let (edit, dot) = self.begin_edit(hops, seen, Action::Remove { first, count })?;
        // No character is removed, so there is no patch and nothing to undo.
        let State { root, actors, .. } = &mut self.document.state;
        root.edit_items_at(hops, |Parts { text, rare, .. }| {
            let returned = &mut rare.get_or_insert_default().returned;
            text.iter_mut().for_each(|text| returned.add_copies(text, new, count, first, actors));
        });
        self.end_edit(edit, dot);
        Ok(())
    }
}

/// The next piece to insert, and the copies that no edit has named yet.
#[derive(Default)]
struct Typist {
    piece: Option<Piece>,
    /// The first removed character, its copy, and the number of consecutive such pairs.
    returned: Option<(Dot, Dot, u64)>,
}

/// Removed characters that come back in one edit.
struct Piece {
    first: Dot,
    last: Dot,
    text: String,
    /// Whether they are gone (CRDT-23). Only their author can then insert them again, as new text.
    is_gone: bool,
}
