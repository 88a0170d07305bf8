//! An undo that leaves each value intact, so that a program can still read it as its type.
//!
//! An ordinary undo takes out the own edits one by one, which leaves half a record if others have edited it.
//! This one takes a written value back as a whole, or not at all.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use super::step::{Did, Step};
use crate::{
    actor::Dot,
    change::{Action, Kind},
    document::Document,
    document::record::is_status,
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    state::context::Seen,
    state::slot::Slot,
    value::{Scalar, Value},
};

/// The places of variants, with their stamps.
type Variants = BTreeMap<Vec<Hop>, BTreeSet<i64>>;

impl Document {
    /// Does the same as [`keep_undo`](Self::keep_undo), for values that must keep their type. An undo then leaves a
    /// written or inserted value as it is if others have edited in it, and an element where others have moved it.
    /// It changes nothing in a variant that others have replaced.
    pub fn keep_intact_undo(&mut self) {
        self.keep_undo();
        self.undo.iter_mut().for_each(|stack| stack.is_intact = true);
    }

    /// Makes one step of each value that the last transaction has written.
    pub(super) fn by_values(&self, steps: Vec<Step>) -> Vec<Step> {
        if !self.has_intact_undo() {
            return steps;
        }
        let (mut written, mut kept) = (BTreeSet::new(), Vec::new());
        for Step { hops, did } in steps {
            if is_within(&written, &hops) {
                continue;
            }
            let did = match did {
                Did::Replaced(was, _) if !is_status(&hops) => {
                    written.insert(hops.clone());
                    Did::Wrote(was, Box::default())
                }
                Did::Inserted { first, count }
                    if self.state.root.at(&hops).and_then(Slot::list).is_some() =>
                {
                    written
                        .extend((0..count).map(|at| [&hops[..], &[Hop::Element(first.plus(at))]].concat()));
                    did
                }
                other => other,
            };
            kept.push(Step { hops, did });
        }
        self.note_written(&mut kept);
        kept
    }

    /// Gives each write its value: the present one, or the one that a later step has replaced with its parent.
    fn note_written(&self, steps: &mut [Step]) {
        let mut before = BTreeMap::from([(Vec::new(), &self.state.root)]);
        for Step { hops, did } in steps.iter_mut().rev() {
            match did {
                Did::Wrote(was, wrote) => {
                    let mut ways = (0..=hops.len()).rev().map(|len| hops.split_at(len));
                    let slot = ways.find_map(|(above, rest)| Some(before.get(above)?.at(rest))).flatten();
                    **wrote = slot.filter(|it| it.is_live()).map(|it| it.to_json(&self.state.actors));
                    before.insert(hops.clone(), was);
                }
                Did::Elements(elements) => {
                    before.extend(
                        elements.iter().map(|(dot, was)| ([&hops[..], &[Hop::Element(*dot)]].concat(), was)),
                    );
                }
                _ => {}
            }
        }
    }

    pub(super) fn has_intact_undo(&self) -> bool {
        self.undo.as_ref().is_some_and(|stack| stack.is_intact)
    }

    /// Returns the variants in which steps have edited, and which have been replaced since.
    pub(super) fn replaced_variants(&self, steps: &[Step]) -> Variants {
        let replaced = |step: &Step| {
            let (Did::Replaced(status, _), true) = (&step.did, is_status(&step.hops)) else { return None };
            let (variant, then) = (step.hops.split_last()?.1, status.stamps_in_status());
            (!then.is_empty() && !self.has_variant(variant, &then)).then(|| (variant.to_vec(), then))
        };
        steps.iter().filter_map(replaced).collect()
    }

    /// Whether a step is in a replaced variant. Forgets those that the undo has brought back meanwhile.
    pub(super) fn is_outdated(&self, step: &Step, replaced: &mut Variants) -> bool {
        (0..step.hops.len()).filter_map(|len| step.hops.get(..len)).any(|above| {
            if replaced.get(above).is_some_and(|stamps| self.has_variant(above, stamps)) {
                replaced.remove(above);
            }
            replaced.contains_key(above)
        })
    }

    fn has_variant(&self, hops: &[Hop], stamps: &BTreeSet<i64>) -> bool {
        let is_same = |now: &Slot| now.stamps() == *stamps || now.map().is_some_and(|it| it.is_shelved());
        self.state.root.at(hops).is_some_and(is_same)
    }

    fn value_at(&self, hops: &[Hop]) -> Option<Value> {
        self.state.root.at(hops).filter(|slot| slot.is_live()).map(|slot| slot.to_json(&self.state.actors))
    }
}

impl Transaction<'_> {
    /// Reverses an insertion, except for the elements that others have edited.
    pub(super) fn uninsert(&mut self, hops: &[Hop], first: Dot, count: u64) -> Result<(), EditError> {
        let (document, list) = (&*self.document, self.slot(hops).and_then(Slot::list));
        let is_other = |(actor, _)| !document.is_own(actor) && !document.state.actors.id(actor).is_seed();
        let is_edited = |at: &u64| {
            list.and_then(|it| it.element(first.plus(*at))).is_some_and(|it| it.seen().iter().any(is_other))
        };
        let mut start = 0;
        for end in Vec::from_iter((0..count).filter(is_edited).chain([count])) {
            self.take_out(hops, first.plus(start), end - start)?;
            start = end + 1;
        }
        Ok(())
    }

    pub(super) fn is_moved_by_others(&self, hops: &[Hop], element: Dot) -> bool {
        self.slot(hops).and_then(Slot::rare).is_some_and(|rare| !self.is_own(rare.moves.item_of(element)))
    }

    pub(super) fn has_counter(&self, hops: &[Hop]) -> bool {
        self.slot(hops).and_then(Slot::parts).is_some_and(|parts| !parts.counter.is_empty())
    }

    /// Returns the kind of an own value that is as it was written, if a container of others is beside it.
    fn own_kind_beside_container(&self, hops: &[Hop], wrote: Option<&Value>) -> Option<Kind> {
        let (slot, actors) = (self.slot(hops)?, &self.document.state.actors);
        let is_own = |kind: &Kind| slot.seen_of(*kind).iter().all(|(actor, _)| self.document.is_own(actor));
        let (own, others): (Vec<Kind>, Vec<Kind>) = slot.kinds().into_iter().flatten().partition(is_own);
        let is_intact = |kind: &Kind| extends(Some(&slot.part_to_json(*kind, actors)), wrote);
        own.into_iter().find(is_intact).filter(|_| others.iter().any(|kind| *kind != Kind::Register))
    }

    /// Returns the concurrent scalars of others beside an own value that is as it was written, the latest last.
    fn rivals_of(&self, hops: &[Hop], wrote: Option<&Value>) -> Vec<Scalar> {
        let Some(slot) = self.slot(hops) else { return Vec::new() };
        let actors = &self.document.state.actors;
        let written =
            slot.written(actors).into_iter().rev().filter(|(dot, _)| !actors.id(dot.actor).is_seed());
        let (own, others): (Vec<_>, Vec<_>) = written.partition(|(dot, _)| self.is_own(*dot));
        let mut containers = slot.kinds().into_iter().flatten().filter(|kind| *kind != Kind::Register);
        let is_intact = match (own.as_slice(), containers.next(), containers.next()) {
            ([(_, own)], None, _) => Some(&own.scalar.clone().shown()) == wrote,
            ([], Some(kind), None) => self.is_untouched(hops, &slot.seen_of(kind), wrote),
            _ => false,
        };
        others.into_iter().filter(|_| is_intact).map(|(_, it)| it.scalar.clone()).collect()
    }

    fn is_untouched(&self, hops: &[Hop], seen: &Seen, wrote: Option<&Value>) -> bool {
        let document = &*self.document;
        // Moves and removals of others leave no dots, and a conversion may be that of another replica's value.
        seen.iter().all(|(it, _)| document.is_own(it) || document.state.actors.id(it).is_seed())
            && extends(document.value_at(hops).as_ref(), wrote)
    }

    /// Reverses the write of a value, unless others have changed that. In a conflict, their values stay.
    pub(super) fn unwrite(
        &mut self,
        hops: &[Hop],
        was: &Slot,
        wrote: Option<&Value>,
    ) -> Result<(), EditError> {
        if let Some(kind) = self.own_kind_beside_container(hops, wrote) {
            let seen = self.slot(hops).map(|slot| slot.seen_of(kind)).unwrap_or_default();
            return self.emit(hops, seen, Action::Drop(kind));
        }
        let seen = self.slot(hops).map(Slot::seen).unwrap_or_default();
        let rivals = self.rivals_of(hops, wrote);
        if rivals.is_empty() && !self.is_untouched(hops, &seen, wrote) {
            return Ok(());
        }
        // This step stands for the whole value in a redo.
        Step::push(
            &mut self.reverse,
            hops,
            Did::Replaced(
                self.document.state.root.at(hops).cloned().unwrap_or_default().into(),
                seen.clone(),
            ),
        );
        if !seen.is_empty() {
            self.emit(hops, seen, Action::Clear)?;
        }
        if rivals.is_empty() {
            return self.revive(hops, was);
        }
        // They are written again, since their authors may take them back at the same time.
        rivals.into_iter().try_for_each(|rival| self.emit(hops, Seen::default(), Action::Put(rival)))
    }
}

fn is_within(places: &BTreeSet<Vec<Hop>>, hops: &[Hop]) -> bool {
    !places.is_empty()
        && (0..=hops.len()).filter_map(|len| hops.get(..len)).any(|above| places.contains(above))
}

/// Whether a value is the written one, with at most further members from defaults. Recursion is bounded by `MAX_DEPTH`.
fn extends(now: Option<&Value>, wrote: Option<&Value>) -> bool {
    match now.zip(wrote) {
        Some((Value::Object(now), Value::Object(wrote))) => {
            wrote.iter().all(|(key, member)| extends(now.get(key), Some(member)))
        }
        Some((Value::Array(now), Value::Array(wrote))) => {
            now.len() == wrote.len()
                && now.iter().zip(wrote).all(|(now, wrote)| extends(Some(now), Some(wrote)))
        }
        _ => now == wrote,
    }
}
