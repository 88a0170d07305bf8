//! Makes a list equal to a JSON array. Elements that are in both keep their names, and move if
//! their place has changed.

use alloc::{collections::BTreeMap, string::String, vec, vec::Vec};
use core::ops::Range;

use crate::{
    actor::Dot,
    change::Kind,
    document::observe::index_of,
    document::transaction::{Transaction, below},
    fault::EditError,
    guess::{Origin, origins_of_parts, staying},
    json::{Form, Part},
    path::Hop,
    state::slot::Slot,
};

impl Transaction<'_> {
    /// Edits an element only if the wanted value is, or may be, the same item (CRDT-29).
    pub(crate) fn merge_list(&mut self, hops: &mut Vec<Hop>, want: Part<'_>) -> Result<(), EditError> {
        let (dots, shown) = self.shown_elements(hops);
        if shown == want.0 {
            return Ok(());
        }
        let [have, want] = [Part(&shown), want].map(|list| list.entries().collect::<Vec<_>>());
        let origins = origins_of_parts(&have, &want);
        let mut pair = |(origin, want): (&Origin, &Part<'_>)| match *origin {
            Origin::Replaces(old) => {
                let (dot, have) = (*dots.get(old)?, *have.get(old)?);
                hops.push(Hop::Element(dot));
                let is_same = self.followed.is_some() && self.is_typed_on(hops, have, *want);
                hops.pop();
                is_same.then_some(old)
            }
            other => other.index(),
        };
        let pairs: Vec<Option<usize>> = origins.iter().zip(&want).map(&mut pair).collect();
        self.remove_unpaired(hops, &dots, &pairs)?;
        let stays = staying(&pairs);
        let dot_of = |at: usize| pairs.get(at).copied().flatten().and_then(|old| dots.get(old)).copied();
        // For each wanted value, the next element that stays. New and moved elements go before it.
        let mut next: Vec<Option<Dot>> = vec![None; want.len()];
        for at in (1..want.len()).rev() {
            let after =
                if stays.get(at) == Some(&true) { dot_of(at) } else { next.get(at).copied().flatten() };
            next.get_mut(at - 1).into_iter().for_each(|next| *next = after);
        }
        let mut at = 0;
        while at < want.len() {
            let Some(old) = pairs.get(at).copied().flatten() else {
                let new = at..at
                    + pairs.get(at..).unwrap_or_default().iter().take_while(|old| old.is_none()).count();
                let index = self.index_before(hops, next.get(new.end - 1).copied().flatten());
                self.insert_parts(hops, index, want.get(new.clone()).unwrap_or_default().iter().copied())?;
                at = new.end;
                continue;
            };
            let (Some(dot), Some(value)) = (dot_of(at), want.get(at).copied()) else { break };
            if stays.get(at) != Some(&true) {
                self.move_before(hops, next.get(at).copied().flatten(), dot)?;
            }
            hops.push(Hop::Element(dot));
            let merged = match have.get(old).copied() {
                Some(have) if have == value => self.spill(),
                Some(have) if origins.get(at) == Some(&Origin::Perhaps(old)) => {
                    self.restate(hops, have, value).and_then(|()| self.merge_at(hops, value))
                }
                _ => self.merge_at(hops, value),
            };
            hops.pop();
            merged?;
            at += 1;
        }
        Ok(())
    }

    /// Writes the unchanged fields of a record again, since it may have become another record. A
    /// concurrent edit of one of them is then a conflict. Lists in the record are left out: their
    /// items have identities of their own. Recursion is bounded by the depth of the values.
    fn restate(&mut self, hops: &mut Vec<Hop>, have: Part<'_>, want: Part<'_>) -> Result<(), EditError> {
        match (self.kind(hops), have.form(), want.form()) {
            (Some(Kind::Register), ..) if have == want => self.replace_by(hops, have)?,
            (Some(Kind::Map), Form::Object, Form::Object) => {
                let wanted: BTreeMap<_, _> = want.members().collect();
                for (key, have) in have.members().filter(|(_, have)| have.form() != Form::Array) {
                    let Some(want) = wanted.get(&key) else { continue };
                    self.restate(&mut below(hops, &key)?, have, *want)?;
                }
            }
            // A row of a table, unless it has only numbers, like a point or the row of a matrix.
            (Some(Kind::List), Form::Array, Form::Array)
                if have.entries().count() == want.entries().count()
                    && have.entries().any(|cell| cell.form() == Form::String) =>
            {
                let cells = have.entries().zip(want.entries());
                for (dot, (have, want)) in self.shown_elements(hops).0.into_iter().zip(cells) {
                    self.restate(&mut [hops.as_slice(), &[Hop::Element(dot)]].concat(), have, want)?;
                }
            }
            _ => {}
        }
        self.spill()
    }

    /// The elements that are shown, and the text of an array with their values.
    fn shown_elements(&self, hops: &mut Vec<Hop>) -> (Vec<Dot>, String) {
        let list = self.slot(hops).and_then(Slot::list);
        let (mut dots, mut text) = (Vec::new(), String::from("["));
        for (dot, slot) in list.into_iter().flat_map(|list| list.live_elements()) {
            hops.push(Hop::Element(dot));
            if self.append_shown(slot, hops, &mut text) {
                dots.push(dot);
                text.push(',');
            }
            hops.pop();
        }
        text.truncate(text.len() - usize::from(!dots.is_empty()));
        (dots, text + "]")
    }

    /// Removes the elements that match no wanted value, the last ones first. Neighbours are removed
    /// together.
    fn remove_unpaired(
        &mut self,
        hops: &[Hop],
        dots: &[Dot],
        pairs: &[Option<usize>],
    ) -> Result<(), EditError> {
        let mut is_kept = vec![false; dots.len()];
        for old in pairs.iter().flatten() {
            is_kept.get_mut(*old).into_iter().for_each(|kept| *kept = true);
        }
        let mut gone: Vec<Range<usize>> = Vec::new();
        for (dot, _) in dots.iter().zip(is_kept).filter(|(_, is_kept)| !is_kept) {
            let Some(index) = self.slot(hops).and_then(|slot| index_of(slot, *dot)) else { continue };
            match gone.last_mut() {
                Some(range) if range.end == index => range.end += 1,
                _ => gone.push(index..index + 1),
            }
        }
        gone.into_iter().rev().try_for_each(|range| self.remove_elements(hops, range))
    }

    /// The index of `next`, or the end.
    fn index_before(&self, hops: &[Hop], next: Option<Dot>) -> usize {
        let slot = self.slot(hops);
        let index = next.and_then(|next| index_of(slot?, next));
        index.or_else(|| Some(slot?.list()?.len())).unwrap_or(0)
    }

    fn move_before(&mut self, hops: &[Hop], next: Option<Dot>, element: Dot) -> Result<(), EditError> {
        let index = self.index_before(hops, next);
        let Some(slot) = self.slot(hops) else { return Ok(()) };
        if index_of(slot, element).is_some_and(|own| own + 1 == index) {
            return Ok(());
        }
        let gap = slot.list().and_then(|list| list.runs.gap(index)).ok_or(EditError::OutOfRange)?;
        self.move_between(hops, element, gap.0, gap.1)
    }
}
