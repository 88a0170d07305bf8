//! Explains conflicts. An explanation has the authors and the time of a value, and the
//! version that its author had seen.

use alloc::vec::Vec;

use crate::{
    actor::Actor,
    change::Kind,
    document::conflict::{Candidate, Conflict},
    document::{Document, Version},
    id::Id,
    state::context::Seen,
    state::slot::Slot,
    value::Value,
};

/// The origin of one side of a conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// This side of the conflict.
    pub candidate: Candidate,
    /// The authors of its edits: one for a register, any number for a container.
    pub authors: Vec<Actor>,
    /// When the latest edit was made, by its author's clock in milliseconds since 1970, as far as
    /// it is known.
    pub unix_ms: Option<u64>,
    /// The version that the author of the latest edit had seen, if the document keeps the history.
    pub after: Option<Version>,
    /// The value that this side replaced, if the document keeps the history.
    pub replaced: Option<Value>,
}

impl Document {
    /// Explains a conflict: for each candidate, in the same order, its authors, its time and what
    /// the authors had seen. If the document [keeps a history](Self::keep_history), this replays
    /// the history once for each candidate.
    pub fn explain(&self, conflict: &Conflict) -> Vec<Explanation> {
        let Some(slot) = self.slot(&conflict.path) else { return Vec::new() };
        conflict.candidates.iter().map(|candidate| self.explain_one(conflict, candidate, slot)).collect()
    }

    fn explain_one(&self, conflict: &Conflict, candidate: &Candidate, slot: &Slot) -> Explanation {
        let seen = match candidate.id {
            Some(id) => id.dot(&self.state.actors).into_iter().collect(),
            None => slot.seen_of(candidate.kind),
        };
        let names = seen.iter().map(|(actor, counter)| Id { actor: self.state.actors.id(actor), counter });
        let names: Vec<Id> = names.collect();
        let history = self.history.as_ref();
        let clock = |id: &Id| history.and_then(|history| history.clock_of(id.actor, id.counter));
        let latest = names.iter().max_by_key(|id| (clock(id), **id));
        let after = latest.and_then(|id| history?.seen_by(id.actor, id.counter));
        let replaced = after.as_ref().and_then(|version| self.at(version).ok());
        Explanation {
            candidate: candidate.clone(),
            authors: names.iter().map(|id| id.actor).collect(),
            unix_ms: candidate.unix_ms.or_else(|| latest.and_then(clock)),
            after,
            replaced: replaced.and_then(|past| past.value(&conflict.path)),
        }
    }
}

impl Slot {
    /// The live dots of one kind of value in this place.
    pub(crate) fn seen_of(&self, kind: Kind) -> Seen {
        let mut seen = Seen::default();
        if kind == Kind::Register {
            self.register().note(&mut seen);
        }
        let Some(parts) = self.parts() else { return seen };
        match kind {
            Kind::Map => parts.map.iter().for_each(|map| map.note(&mut seen)),
            Kind::List => parts.list.iter().for_each(|list| list.note(&mut seen)),
            Kind::Text => parts.text.iter().for_each(|text| text.note(&mut seen)),
            Kind::Set => parts.set.note(&mut seen),
            Kind::Counter => parts.counter.note(&mut seen),
            Kind::Flag => parts.flag.note(&mut seen),
            _ => {}
        }
        let Some(rare) = self.rare() else { return seen };
        match kind {
            Kind::Tree => rare.tree.note(&mut seen),
            Kind::Text => rare.marks.note(&mut seen),
            _ => {
                let folds = crate::state::fold::Fold::ALL.into_iter().filter(|fold| fold.kind() == kind);
                folds.for_each(|fold| rare.folds.writes(fold).note(&mut seen));
            }
        }
        seen
    }
}
