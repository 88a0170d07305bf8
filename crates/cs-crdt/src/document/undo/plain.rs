//! The fast path for undo and redo of keystrokes that nobody has changed since. It writes the same
//! bytes as the general path, and searches the text once for each step.

use alloc::vec::Vec;
use core::mem;

use super::step::{Did, Step};
use crate::{
    actor::Dot,
    change::{Action, Edit},
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    state::context::Seen,
    state::returned::Returned,
    state::sequence::Items as _,
    state::slot::Slot,
    state::text::{Run, Text},
};

impl Transaction<'_> {
    /// Reverses `steps`, the last one first. If this cannot fail, it may take their memory.
    pub(crate) fn turn_all(&mut self, steps: &mut Vec<Step>) -> Result<(), EditError> {
        let is_plain = self.journal.is_none() && self.document.watch.is_none();
        let mut replaced = self.document.replaced_variants(steps);
        for step in steps.iter().rev() {
            if self.document.is_outdated(step, &mut replaced) {
                continue;
            }
            match is_plain.then(|| self.turn_plain(step)).flatten() {
                Some(did) if steps.len() == 1 => {
                    self.reverse = mem::take(steps);
                    self.reverse.first_mut().expect("there is one step").did = did;
                    break;
                }
                Some(did) => Step::push(&mut self.reverse, &step.hops, did),
                None => self.turn_back(step)?,
            }
        }
        Ok(())
    }

    /// Reverses a step, and returns what that did. `None`, without an effect, if the step needs the
    /// general path.
    fn turn_plain(&mut self, Step { hops, did }: &Step) -> Option<Did> {
        match did {
            Did::Inserted { first, count } => self.take_out_plain(hops, *first, *count),
            Did::Characters(slices) => {
                let [(first, characters)] = &**slices else { return None };
                self.bring_back_plain(hops, *first, characters, false)
            }
            Did::TookBack(first, characters) => self.bring_back_plain(hops, *first, characters, true),
            _ => None,
        }
    }

    /// Removes characters that are all shown.
    fn take_out_plain(&mut self, hops: &[Hop], first: Dot, count: u64) -> Option<Did> {
        let (text, returned) = text_at(&mut self.document.state.root, hops, first)?;
        let is_copy = uniform(first, count, |dot| returned.is_copy(dot))?;
        let did = match text.slice(first, u32::try_from(count).ok()?) {
            Some(slice) if !is_copy => Did::TookBack(first, slice.into()),
            _ => {
                let slices = text.slices(first, count);
                let shown: usize = slices.iter().map(|(_, slice)| slice.chars().count()).sum();
                (shown as u64 == count).then_some(Did::Characters(slices))?
            }
        };
        text.remove(first, count);
        let mut seen = Seen::default();
        if !is_copy {
            returned.add_gone(text, first, count);
            seen.note(first.plus(count - 1));
        }
        let place = self.draft.places.number(hops);
        let edit = Edit { place, seen, action: Action::Remove { first, count } };
        self.end_edit(edit, Dot::new(self.me, self.next));
        Some(did)
    }

    /// Inserts copies of removed characters that are in one run, and never came back before.
    /// `were_gone` saves a search: characters that were gone once stay so.
    fn bring_back_plain(
        &mut self,
        hops: &[Hop],
        first: Dot,
        characters: &str,
        were_gone: bool,
    ) -> Option<Did> {
        let (count, new) = (characters.chars().count() as u64, Dot::new(self.me, self.next));
        let is_own = first.actor == self.me || self.is_own(first);
        let state = &mut self.document.state;
        let (text, returned) = text_at(&mut state.root, hops, first)?;
        let (run, offset) = text.runs.find(first)?;
        let is_gone = were_gone || uniform(first, count, |dot| returned.is_gone(dot))?;
        let is_fresh = run.visible() == 0
            && u64::from(run.len() - offset) >= count
            && returned.are_single(first, count)
            && (0..count).all(|at| !self.renamed.contains_key(&first.plus(at)))
            && if is_gone { is_own } else { !self.removed.by(&self.draft.edits).has_any(first, count) };
        if !is_fresh {
            return None;
        }
        let place = self.draft.places.number(hops);
        for (at, character) in (0..).zip(characters.chars()) {
            let (old, copy) = (first.plus(at), new.plus(at));
            let mut buffer = [0; 4];
            let character = &*character.encode_utf8(&mut buffer);
            let right = text.runs.paste_after(old, copy, Run::live(character), &state.actors);
            let action = Action::Splice { left: Some(old), right, text: character.into() };
            self.draft.push(Edit { place, seen: Seen::default(), action }, copy);
            self.renamed.insert(old, copy);
        }
        self.next += count;
        if !is_gone {
            returned.add_copies(text, new, count, first, &state.actors);
            let seen = [new.plus(count - 1)].into_iter().collect();
            self.draft.edits.push(Edit { place, seen, action: Action::Remove { first, count } });
            self.next += 1;
        }
        state.context.advance(self.me, self.next - 1);
        Some(Did::Inserted { first: new, count })
    }
}

/// Returns the text at `hops` with its cursor at `dot`, if an undo was made in it before.
fn text_at<'a>(root: &'a mut Slot, hops: &[Hop], dot: Dot) -> Option<(&'a mut Text, &'a mut Returned)> {
    let slot = root.below_hops(hops)?;
    slot.lasting_text()?.runs.seek_dot(dot);
    let parts = slot.parts_mut()?;
    Some((parts.text.as_mut()?, &mut parts.rare.as_mut()?.returned))
}

/// Returns the answer of `test`, if it is the same for `count` dots from `first` on.
fn uniform(first: Dot, count: u64, test: impl Fn(Dot) -> bool) -> Option<bool> {
    let answer = test(first);
    (1..count).all(|at| test(first.plus(at)) == answer).then_some(answer)
}
