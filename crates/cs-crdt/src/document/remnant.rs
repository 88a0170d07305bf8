//! Finds and completes a value that one replica removed while another edited in it.

use alloc::vec::Vec;

use crate::{
    actor::Actor,
    change::{Action, Kind, Made},
    document::Document,
    document::observe::index_of,
    document::transaction::{Transaction, below},
    fault::EditError,
    guess::splices,
    id::Id,
    json::{Form, Json, Part},
    path::{Hop, Path},
    state::context::Seen,
    state::slot::Slot,
    state::text::Text,
    value::{Scalar, Value},
};

impl Document {
    /// Returns the [`remnants`](Self::remnants), and also the texts and counters that were removed and
    /// have only concurrent edits left, also if the value that replaced them is shown. Each comes with the
    /// authors of these edits. Use it only if all counters were made by [`Transaction::follow`]; others
    /// always count as removed.
    pub fn fragments(&self) -> Vec<(Path, Vec<Actor>)> {
        let authors =
            |slot: &Slot, kind| slot.seen_of(kind).iter().map(|(it, _)| self.state.actors.id(it)).collect();
        self.find_places(|slot, kind| slot.is_fragment(kind).then(|| authors(slot, kind)))
    }
}

impl Slot {
    pub(super) fn is_fragment(&self, kind: Kind) -> bool {
        match kind {
            Kind::Map | Kind::List => self.was_removed(kind),
            Kind::Text => self.was_removed(kind) && self.long_strings() == 0,
            Kind::Counter => {
                self.parts().is_some_and(|parts| parts.counter.runs().all(|(.., each)| each != 0))
            }
            _ => false,
        }
    }
}

impl Transaction<'_> {
    /// Writes again what a removal took from one of the [`fragments`](Document::fragments).
    /// `whole` is its value in a version before the removal. The edits that are there stay, and the
    /// place is not a remnant afterwards. If two replicas do that at the same time, its lists, texts and
    /// counters are there twice, and [`mixed`](Document::mixed) finds them.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn complete(&mut self, path: impl Into<Path>, whole: &Json) -> Result<(), EditError> {
        let hops = self.open(&path.into())?;
        let kind = self.kind_to_complete(&hops, whole.part());
        let before = self.next;
        self.complete_at(&hops, whole.part())?;
        if self.next == before { Ok(()) } else { self.mark_copy_at(hops, kind) }
    }

    /// Writes `value` into a removed element, which `path` names by its ID, and shows it at `index` or at the end. If
    /// two replicas do that at the same time, the element is there once, and the lists in it are
    /// [`mixed`](Document::mixed).
    ///
    /// # Errors
    /// As for [`set`](Self::set). [`EditError::NotFound`] if the place is not an element.
    pub fn reinsert(&mut self, path: &Path, index: usize, value: &Value) -> Result<(), EditError> {
        let hops = self.open(path)?;
        let (Some((Hop::Element(element), above)), Some((_, list))) =
            (hops.split_last(), path.0.split_last())
        else {
            return Err(EditError::NotFound);
        };
        self.replace(&hops, value)?;
        self.mark_copy_at(hops.clone(), None)?;
        let from = self.slot(above).and_then(|slot| index_of(slot, *element)).ok_or(EditError::NotFound)?;
        let list = Path(list.to_vec());
        let last = self.document.len(&list).saturating_sub(1);
        self.move_item(list, from, index.min(last))
    }

    /// Removes what the actors of these edits have written, up to and with the edits. If nothing else is in the
    /// document, the change [removes all](crate::wire::Change::removes_all).
    ///
    /// # Errors
    /// [`EditError::Exhausted`].
    pub fn remove_up_to(&mut self, edits: &[Id]) -> Result<(), EditError> {
        let state = &self.document.state;
        let seen: Seen = edits.iter().filter_map(|edit| edit.dot(&state.actors)).collect();
        if state.root.seen().iter().all(|(actor, counter)| counter <= seen.limit(actor)) {
            return self.emit(&[], seen, Action::Clear);
        }
        let kinds = [Kind::Map, Kind::List, Kind::Text, Kind::Counter, Kind::Register];
        let held = Vec::from_iter(kinds.into_iter().filter(|kind| !state.root.seen_of(*kind).is_empty()));
        held.into_iter().try_for_each(|kind| self.emit(&[], seen.clone(), Action::Drop(kind)))
    }

    /// Returns the kind of the fragment at `hops` that is left of `whole`.
    fn kind_to_complete(&self, hops: &[Hop], whole: Part<'_>) -> Option<Kind> {
        let kind = match whole.form() {
            Form::Object => Kind::Map,
            Form::Array => Kind::List,
            Form::String => Kind::Text,
            Form::Word => whole.0.parse::<i64>().ok().map(|_| Kind::Counter)?,
        };
        let slot = self.slot(hops).filter(|slot| slot.kinds().contains(&Some(kind)))?;
        slot.is_fragment(kind).then_some(kind)
    }

    /// Recursion is bounded by the depth of the value.
    fn complete_at(&mut self, hops: &[Hop], whole: Part<'_>) -> Result<(), EditError> {
        if self.kind(hops).is_none() {
            return self.merge_at(&mut hops.to_vec(), whole);
        }
        let Some(kind) = self.kind_to_complete(hops, whole) else { return Ok(()) };
        let mark = match kind {
            Kind::Map => Action::Make(Made::Map),
            Kind::List => Action::Make(Made::List),
            Kind::Text => Action::Make(Made::Text),
            _ => Action::Increment(0),
        };
        self.emit(hops, Seen::default(), mark)?;
        // A merge would replace what is shown, and that may be the other side of a conflict.
        match (kind, whole.scalar()) {
            (Kind::Map, _) => {
                whole.members().try_for_each(|(key, value)| self.complete_at(&below(hops, &key)?, value))
            }
            (_, Some(Scalar::Int(total))) => self.merge_counter(hops, total),
            (_, Some(Scalar::String(text))) => {
                let have = self.slot(hops).and_then(Slot::text).map(Text::to_text).unwrap_or_default();
                splices(&have, &text).into_iter().try_for_each(|(at, new)| self.splice_at(hops, at, new))
            }
            _ => self.merge_list(&mut hops.to_vec(), whole),
        }
    }
}
