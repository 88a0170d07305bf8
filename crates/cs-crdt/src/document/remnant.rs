//! Finds and completes a value that one replica removed while another edited in it.

use alloc::vec::Vec;

use crate::{
    actor::Actor,
    change::{Action, Kind, Made},
    document::Document,
    document::transaction::{Transaction, below},
    fault::EditError,
    json::{Form, Json, Part},
    path::{Hop, Path},
    state::context::Seen,
    state::slot::Slot,
};

impl Document {
    /// Returns the [`remnants`](Self::remnants), and also the texts and counters that were removed and
    /// have only concurrent edits left. Each comes with the authors of these edits. Use it only if all
    /// counters were made by [`Transaction::follow`]; others always count as removed.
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
    /// place is not a remnant afterwards. Only one replica should do that, since each inserts the
    /// elements of lists again.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn complete(&mut self, path: impl Into<Path>, whole: &Json) -> Result<(), EditError> {
        let hops = self.open(&path.into())?;
        self.complete_at(&hops, whole.part())
    }

    /// Recursion is bounded by the depth of the value.
    fn complete_at(&mut self, hops: &[Hop], whole: Part<'_>) -> Result<(), EditError> {
        let (kind, made) = match (self.kind(hops), whole.form()) {
            (None, _) => return self.merge_at(&mut hops.to_vec(), whole),
            (Some(Kind::Counter), _) => (Kind::Counter, None),
            (Some(Kind::Map), Form::Object) => (Kind::Map, Some(Made::Map)),
            (Some(Kind::List), Form::Array) => (Kind::List, Some(Made::List)),
            (Some(Kind::Text), Form::String) => (Kind::Text, Some(Made::Text)),
            _ => return Ok(()),
        };
        if !self.slot(hops).is_some_and(|slot| slot.was_removed(kind) || slot.is_fragment(kind)) {
            return Ok(());
        }
        self.emit(hops, Seen::default(), made.map_or(Action::Increment(0), Action::Make))?;
        match kind {
            Kind::Map => {
                whole.members().try_for_each(|(key, value)| self.complete_at(&below(hops, &key)?, value))
            }
            _ => self.merge_at(&mut hops.to_vec(), whole),
        }
    }
}
