//! Finds values that concurrent edits have mixed, and makes a conflict of them (CRDT-34).
//!
//! A map is identified by its place, so two variants of an enum would become one map. Each variant therefore
//! has a *stamp*: a number in its status, which each edit inside it writes again.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use crate::{
    actor::{Actor, Actors, Dot},
    change::{Action, Change, Kind, Made},
    document::Document,
    document::record::is_status,
    document::transaction::Transaction,
    document::writer::Digest,
    fault::EditError,
    id::Id,
    path::{Hop, Path, Step},
    state::apply::hops_of,
    state::context::Seen,
    state::map::STATUS,
    state::slot::Slot,
    value::{Scalar, Value},
};

/// The kinds that can be mixed.
const CONTAINERS: [Kind; 4] = [Kind::Map, Kind::List, Kind::Text, Kind::Counter];

impl Document {
    /// Returns the places at which a [variant](crate::Shape::Variant), record or list was replaced while another
    /// replica edited in it, at which two variants, conversions or copies have met, or at which a default has met
    /// another kind of value. Give each to [`Transaction::separate`]. Takes time in proportion to the document.
    pub fn mixed(&self) -> Vec<Path> {
        let mut found = Vec::new();
        self.state.root.find_mixed(&mut Path::root(), &self.state.actors, &mut found);
        found
    }

    /// Whether an applied change has surely left the [`conflicts`](Self::conflicts), [`fragments`](Self::fragments),
    /// [`quarantine`](Self::quarantine) and [`mixed`](Self::mixed) places as they were. It may have ended a conflict
    /// if there `were_conflicts`. Takes time in proportion to the change.
    pub fn is_undisputed(&self, change: &[u8], were_conflicts: bool) -> bool {
        let Some(change) = self.applied_change(change) else { return false };
        change.edits.iter().all(|edit| {
            let mut hops = Vec::from_iter(hops_of(&change.places, edit.place).into_iter().cloned());
            let is_status = is_status(&hops);
            hops.truncate(hops.len() - usize::from(is_status));
            self.undisputed_at(&hops).is_some_and(|slot| match edit.action {
                Action::Splice { .. }
                | Action::Insert { .. }
                | Action::Move { .. }
                | Action::Increment(_) => true,
                Action::Remove { .. } => slot.kind() == Some(Kind::Text),
                Action::Put(_) | Action::Enable if is_status => true,
                Action::Put(_) => !were_conflicts && !slot.is_wide(),
                _ => false,
            })
        })
    }

    /// Returns the last dot of each actor in one kind of a place.
    fn authors_of(&self, slot: &Slot, kind: Kind) -> BTreeMap<Actor, u64> {
        slot.seen_of(kind).iter().map(|(actor, counter)| (self.state.actors.id(actor), counter)).collect()
    }

    /// Reads an applied change, with this document's numbers of actors.
    pub(super) fn applied_change(&self, change: &[u8]) -> Option<Change> {
        let mut change = Change::from_bytes(change).ok()?;
        let table: Option<Vec<u32>> = change.actors.iter().map(|it| self.state.actors.find(it)).collect();
        change.translate(&table?);
        Some(change)
    }

    /// Returns a place if it, and each place above it, shows one intact value.
    fn undisputed_at(&self, hops: &[Hop]) -> Option<&Slot> {
        let is_intact = |slot: &&Slot| {
            let mut kinds = slot.kinds().into_iter().flatten();
            let is_single =
                kinds.next().is_some_and(|kind| !slot.is_fragment(kind)) && kinds.next().is_none();
            is_single
                && slot.register().len() <= 1
                && slot.long_strings() == 0
                && !slot.is_mixed(&self.state.actors)
        };
        hops.iter().try_fold(Some(&self.state.root).filter(is_intact)?, |slot, hop| {
            let child = slot.at(core::slice::from_ref(hop)).filter(is_intact)?;
            (matches!(hop, Hop::Key(_)) || child.is_element()).then_some(child)
        })
    }
}

impl Transaction<'_> {
    /// Turns a [`mixed`](Document::mixed) or [emptied](Document::emptied_by) place into a conflict of whole values.
    /// `sides` are the concurrent versions, the oldest first. Does nothing unless they show all that is mixed there.
    /// A default that has met another kind of value is only removed.
    ///
    /// # Errors
    /// [`EditError::NotFound`].
    pub fn separate(&mut self, path: &Path, sides: &[Document]) -> Result<(), EditError> {
        let hops = self.document.resolve(path)?;
        let actors = &self.document.state.actors;
        if self.slot(&hops).is_none_or(|slot| slot.is_emptied() && !slot.is_mixed(actors)) {
            return self.reopen(path, &hops, sides);
        }
        let defaults = self.slot(&hops).ok_or(EditError::NotFound)?.needless_defaults(actors);
        for (kind, seen) in &defaults {
            self.emit(&hops, seen.clone(), Action::Drop(*kind))?;
        }
        let slot = self.slot(&hops).ok_or(EditError::NotFound)?;
        if !defaults.is_empty()
            && !slot.is_mixed(&self.document.state.actors)
            && !slot.is_mixed_without_stamp(hops.is_empty())
        {
            return Ok(());
        }
        let Some(values) = self.values_behind(path, slot, sides) else { return Ok(()) };
        self.write_rivals(&hops, values)
    }

    /// Returns the values of the versions that have all edits in the containers of a place between them, the oldest
    /// first. A version may have several of them, and show only one.
    pub(super) fn values_behind(
        &self,
        path: &Path,
        slot: &Slot,
        sides: &[Document],
    ) -> Option<Vec<(usize, Value)>> {
        let mut values = Vec::new();
        for kind in CONTAINERS {
            let mut edits = self.document.authors_of(slot, kind);
            let there = |(age, side)| Some((age, side, Document::slot(side, path)?));
            let mut sides = Vec::from_iter(sides.iter().enumerate().rev().filter_map(there));
            sides.sort_by_key(|(.., there)| (there.is_fragment(kind), there.kind() != Some(kind)));
            for (age, side, there) in sides {
                let (has, before) = (side.authors_of(there, kind), edits.len());
                edits.retain(|actor, counter| has.get(actor) < Some(&*counter));
                let value = || match there.kinds().contains(&Some(kind)) && there.kind() != Some(kind) {
                    true => Some(there.part_to_json(kind, &side.state.actors)),
                    false => side.value(path).filter(|_| there.kind() == Some(kind)),
                };
                values.extend((edits.len() < before).then(value).flatten().map(|value| (age, value)));
            }
            if !edits.is_empty() {
                return None;
            }
        }
        Some(values)
    }

    /// Replaces the containers of a place by whole values. Each comes with its age, and the newest is shown.
    pub(super) fn write_rivals(
        &mut self,
        hops: &[Hop],
        mut values: Vec<(usize, Value)>,
    ) -> Result<(), EditError> {
        let mixture =
            CONTAINERS.map(|kind| (kind, self.slot(hops).map(|it| it.seen_of(kind)).unwrap_or_default()));
        for (kind, seen) in mixture.into_iter().filter(|(_, seen)| !seen.is_empty()) {
            self.emit(hops, seen, Action::Drop(kind))?;
        }
        values.sort_by_key(|(age, _)| *age);
        values
            .iter()
            .try_for_each(|(_, value)| self.write_over(hops, Seen::default(), value, Some(Kind::Whole)))
    }

    /// Writes a whole value beside what is at `path`, so that the two are a conflict.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn dispute(&mut self, path: &Path, value: &Value) -> Result<(), EditError> {
        let hops = self.open(path)?;
        self.write_over(&hops, Seen::default(), value, Some(Kind::Whole))
    }

    /// Marks the document as a copy of an earlier value. If another replica writes a copy at the same time, their
    /// lists, texts and counters are [`mixed`](Document::mixed), and need not stay doubled.
    ///
    /// # Errors
    /// [`EditError::Exhausted`].
    pub fn mark_as_copy(&mut self) -> Result<(), EditError> {
        self.mark_copy_at(Vec::new(), None)
    }

    /// Marks the value of this kind, or the one that is shown.
    pub(super) fn mark_copy_at(&mut self, hops: Vec<Hop>, kind: Option<Kind>) -> Result<(), EditError> {
        let mut places = Vec::from([(hops, kind)]);
        while let Some((hops, kind)) = places.pop() {
            let Some(slot) = self.slot(&hops) else { continue };
            let kind = kind.or_else(|| slot.kind());
            let map = slot.map().filter(|_| kind == Some(Kind::Map));
            let members = map.into_iter().flat_map(|map| map.live_children()).filter(|(_, it)| it.is_wide());
            places.extend(members.map(|(key, _)| ([&hops[..], &[Hop::Key(key.into())]].concat(), None)));
            let mark = match kind {
                Some(Kind::List) if slot.list().is_some_and(|it| it.element_at(0).is_some()) => {
                    Action::Make(Made::List)
                }
                Some(Kind::Text)
                    if slot.long_strings() == 0 && slot.text().is_some_and(|it| it.len() > 0) =>
                {
                    Action::Make(Made::Text)
                }
                Some(Kind::Counter) if slot.parts().is_some_and(|it| it.counter.total() != 0) => {
                    Action::Increment(0)
                }
                _ => continue,
            };
            self.emit(&hops, Seen::default(), mark)?;
        }
        Ok(())
    }

    /// Returns the stamp for a variant that replaces the content at `hops`. For a seed, all replicas get the same.
    pub(super) fn new_stamp(&self, hops: &[Hop]) -> i64 {
        let actors = &self.document.state.actors;
        let replaced = self.slot(hops).map(Slot::seen).unwrap_or_default();
        let names = replaced.iter().chain([(self.me, self.unix_ms)]);
        let digests = names.map(|(actor, number)| {
            Digest::default().bytes(&number.to_le_bytes()).bytes(&actors.id(actor).0).0
        });
        (digests.fold(0, u64::wrapping_add) >> 24).cast_signed()
    }
}

impl Slot {
    /// Returns the stamps of the variants here.
    pub(super) fn stamps(&self) -> BTreeSet<i64> {
        let status = self.map().filter(|map| map.has_status()).and_then(|map| map.child_at(&STATUS.into()));
        status.map(Self::stamps_in_status).unwrap_or_default()
    }

    pub(super) fn stamps_in_status(&self) -> BTreeSet<i64> {
        self.register()
            .iter()
            .filter_map(|(_, it)| if let Scalar::Int(stamp) = it.scalar { Some(stamp) } else { None })
            .collect()
    }

    /// Returns the own marks of the list, text or counter here. Those of one actor follow each other.
    fn marks_of_makers(&self) -> impl Iterator<Item = Dot> {
        let marks = self.list().map(|it| &it.presence).into_iter().chain(self.text().map(|it| &it.presence));
        let counts =
            self.parts().into_iter().flat_map(|it| it.counter.runs()).filter(|(.., each)| *each == 0);
        let counts = counts.flat_map(|(first, count, _)| (0..count.min(2)).map(move |at| first.plus(at)));
        marks.flat_map(|it| it.dots()).chain(counts)
    }

    /// Counts the seeds that have converted a value here into a list, a text or a counter.
    pub(super) fn conversions(&self, actors: &Actors) -> usize {
        self.marks_of_makers().filter(|dot| actors.id(dot.actor).is_conversion()).count()
    }

    /// Counts the actors that have written a copy here, which has two marks, or a default that is not empty.
    fn copies(&self, actors: &Actors) -> usize {
        let is_content = |dot: Dot| {
            self.text().is_some_and(|it| it.runs.contains(dot))
                || self.list().is_some_and(|it| it.runs.contains(dot))
                || self.parts().is_some_and(|it| it.counter.runs().any(|(first, ..)| first == dot))
        };
        let is_copy = |marks: &&[Dot]| match marks {
            [only] => actors.id(only.actor).is_default() && is_content(only.plus(1)),
            _ => true,
        };
        Vec::from_iter(self.marks_of_makers()).chunk_by(|a, b| a.actor == b.actor).filter(is_copy).count()
    }

    /// Returns the containers that only defaults have written, if another value is here. Of several defaults, the
    /// one that is shown stays. A scalar of a default is never shown or listed next to another value.
    fn needless_defaults(&self, actors: &Actors) -> Vec<(Kind, Seen)> {
        let kinds = self.kinds().into_iter().flatten();
        let count = kinds.clone().count();
        if count < 2 {
            return Vec::new();
        }
        let mut defaults = Vec::from_iter(kinds.map(|kind| (kind, self.seen_of(kind))));
        defaults.retain(|(_, seen)| seen.iter().all(|(actor, _)| actors.id(actor).is_default()));
        let shown = usize::from(defaults.len() == count);
        defaults.into_iter().skip(shown).filter(|(kind, _)| *kind != Kind::Register).collect()
    }

    fn is_mixed(&self, actors: &Actors) -> bool {
        self.stamps().len() > usize::from(!self.was_removed(Kind::Map))
            || self.list().is_some_and(|list| !list.is_live() && list.remains().next().is_some())
            || self.map().is_some_and(|map| !map.is_live() && map.has_remains())
            || (self.conversions(actors) > 1 || self.copies(actors) > 1) && self.long_strings() == 0
    }

    fn has_fragment(&self) -> bool {
        self.kinds().into_iter().flatten().any(|kind| self.is_fragment(kind))
    }

    /// Whether a variant was replaced and edited, where one of the two edits had no stamp. A map that was replaced by
    /// a whole value counts as one. So does the root, which is not among the [`fragments`](Document::fragments).
    fn is_mixed_without_stamp(&self, is_root: bool) -> bool {
        let is_whole =
            self.long_strings() > 0 || self.register().iter().any(|it| it.1.scalar.whole_json().is_some());
        let is_replaced = is_whole || is_root && self.kinds().into_iter().flatten().count() > 1;
        let is_left = |member: &Self| member.has_fragment() || !member.is_live() && member.has_remains();
        let variant = self.map().filter(|map| map.is_live() && !self.stamps().is_empty());
        is_replaced && self.has_fragment()
            || variant.is_some_and(|map| map.children().any(|(_, member)| is_left(member)))
    }

    /// Recursion is bounded by `MAX_DEPTH`.
    fn find_mixed(&self, path: &mut Path, actors: &Actors, found: &mut Vec<Path>) {
        if self.is_mixed(actors) || self.is_mixed_without_stamp(path.0.is_empty()) {
            return found.push(path.clone());
        }
        let defaults = self.needless_defaults(actors);
        if !defaults.is_empty() {
            found.push(path.clone());
        }
        let stays = |kind| defaults.iter().all(|it| it.0 != kind);
        let map = self.map().filter(|map| map.is_live() && stays(Kind::Map));
        let members = map.into_iter().flat_map(|map| map.children());
        let members = members.filter(|(_, it)| it.is_wide()).map(|(key, it)| (Step::Key(key.into()), it));
        let elements =
            self.list().filter(|_| stays(Kind::List)).into_iter().flat_map(|list| list.live_elements());
        for (step, slot) in members.chain(elements.map(|(dot, it)| (Step::Node(Id::new(dot, actors)), it))) {
            path.0.push(step);
            slot.find_mixed(path, actors, found);
            path.0.pop();
        }
    }
}
