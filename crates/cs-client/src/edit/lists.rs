//! Finds the insertions, removals and moves in a list or set.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::Json;
use cs_crdt::guess::{self, Origin};
use cs_proto::api::{Kinds, Patch};
use serde_json::Value;

use crate::edit::Diff;
use crate::edit::doubts::is_risky;
use crate::edit::tree::{Form, Items, Tree};

impl<'a> Diff<'a> {
    /// Returns `false`, and adds no patch, if the known items cannot be found among the stored ones.
    pub(super) fn list(
        &mut self,
        place: &str,
        kind: Items,
        stored: &'a [Value],
        known: &[Tree],
        edited: &[Tree],
    ) -> bool {
        let stray = known.iter().zip(stored).find(|(known, stored)| !is_read_from(known, stored));
        let is_sorted_anew = stray.is_some_and(|(known, _)| stored.iter().any(|it| is_read_from(known, it)));
        if kind == Items::Set || stored.len() != known.len() || is_sorted_anew {
            return self.unordered(place, stored, known, edited);
        }
        let origins = origins(known, edited);
        if is_risky(stored, known, edited, &origins) {
            self.is_ambiguous = true;
        }
        let same = |origin: &Origin| {
            if let Origin::Same(old) | Origin::Perhaps(old) = origin { Some(*old) } else { None }
        };
        let pairs = Vec::from_iter(origins.iter().map(same));
        for (old, new) in pairs.iter().zip(edited).filter_map(|(old, new)| Some(((*old)?, new))) {
            self.value(&format!("{place}/{old}"), &stored[old], &known[old], new);
        }
        let kept = BTreeSet::from_iter(pairs.iter().flatten().copied());
        for old in (0..known.len()).rev().filter(|old| !kept.contains(old)) {
            self.note_removed(&stored[old], &known[old]);
            self.delete(place, old);
        }
        self.reorder(
            place,
            kept.into_iter().collect(),
            &Vec::from_iter(pairs.iter().copied().filter(Option::is_some)),
        );
        for (at, new) in edited.iter().enumerate().filter(|(at, _)| pairs[*at].is_none()) {
            let value = match (origins[at], self.new_value(new)) {
                // It may be the old item with another title, so it gets the members that the type does not know.
                (Origin::Replaces(old), value) if value == new.json() => {
                    self.rebased(&stored[old], &known[old], new)
                }
                (_, value) => value,
            };
            self.insert(place, at, value, new);
        }
        true
    }

    /// Moves the fewest items. `order` has their old indexes as they are now, and `wanted` as they should be.
    fn reorder(&mut self, place: &str, mut order: Vec<usize>, wanted: &[Option<usize>]) {
        for (at, _) in guess::staying(wanted).into_iter().enumerate().filter(|(_, stays)| !stays) {
            let index_of = |order: &[usize], at: usize| {
                order.iter().position(|it| Some(*it) == wanted[at]).expect("it is kept")
            };
            let from = index_of(&order, at);
            let item = order.remove(from);
            let to = at.checked_sub(1).map_or(0, |before| index_of(&order, before) + 1);
            order.insert(to, item);
            self.patches.push(Patch::Move { place: place.to_owned(), from, to });
        }
    }

    /// Edits a collection whose stored items have another order, or repeat.
    fn unordered(&mut self, place: &str, stored: &'a [Value], known: &[Tree], edited: &[Tree]) -> bool {
        let mut all = BTreeMap::<String, [Vec<&Tree>; 2]>::new();
        for (side, items) in [known, edited].into_iter().enumerate() {
            items.iter().for_each(|item| all.entry(item.json().to_string()).or_default()[side].push(item));
        }
        let mut gone = BTreeMap::new();
        for [old, new] in all.values().filter(|[old, new]| old.len() > new.len()) {
            let before = gone.len();
            gone.extend(
                (0..stored.len())
                    .filter(|at| is_read_from(old[0], &stored[*at]))
                    .skip(new.len())
                    .map(|at| (at, old[0])),
            );
            if gone.len() == before {
                return false;
            }
        }
        for (at, old) in gone.iter().rev() {
            self.note_removed(&stored[*at], old);
            self.delete(place, *at);
        }
        for (new, at) in
            all.values().flat_map(|[old, new]| new.iter().skip(old.len())).zip(stored.len() - gone.len()..)
        {
            let value = self.new_value(new);
            self.insert(place, at, value, new);
        }
        true
    }

    fn delete(&mut self, list: &str, at: usize) {
        self.patches.push(Patch::Delete { place: list.to_owned(), index: at, count: 1 });
    }

    fn insert(&mut self, list: &str, at: usize, value: Value, item: &Tree) {
        let mut kinds = Kinds::new();
        item.add_kinds("/0".to_owned(), &mut kinds);
        self.patches.push(Patch::Insert { place: list.to_owned(), index: at, values: vec![value], kinds });
    }
}

/// Pairs the items by their identities, and guesses about the rest.
fn origins(known: &[Tree], edited: &[Tree]) -> Vec<Origin> {
    let is_counter = |it: &Tree| matches!(it.form, Form::Counter(_));
    if known.len() == edited.len() && known.iter().chain(edited).all(is_counter) {
        return (0..known.len()).map(Origin::Same).collect();
    }
    let unique = |items: &[Tree]| {
        let mut found = BTreeMap::new();
        for (at, name) in items.iter().enumerate().filter_map(|(at, it)| Some((at, it.identity()?))) {
            found.entry(name).and_modify(|at| *at = None).or_insert(Some(at));
        }
        found
    };
    let before = unique(known);
    let named =
        BTreeMap::from_iter(unique(edited).iter().filter_map(|(name, at)| at.zip(*before.get(name)?)));
    let mut origins = vec![Origin::New; edited.len()];
    if named.len() < known.len().min(edited.len()) {
        let json = |items: &[Tree]| {
            Json::parse(&Value::from_iter(items.iter().map(Tree::json)).to_string()).unwrap_or_default()
        };
        let taken = BTreeSet::from_iter(named.values());
        for (at, origin) in guess::origins(&json(known), &json(edited)).into_iter().enumerate() {
            origins[at] = match origin {
                Origin::Same(old) | Origin::Perhaps(old) | Origin::Replaces(old) if taken.contains(&old) => {
                    Origin::New
                }
                Origin::Replaces(old) if is_typed_on(&known[old], &edited[at]) => Origin::Same(old),
                other => other,
            };
        }
    }
    named.into_iter().for_each(|(at, old)| origins[at] = Origin::Same(old));
    origins
}

/// Whether two items differ only in their counters, and in less than half of each text.
fn is_typed_on(known: &Tree, edited: &Tree) -> bool {
    match (&known.form, &edited.form) {
        (Form::Counter(_), Form::Counter(_)) => true,
        (Form::Text { string: old, .. }, Form::Text { string: new, .. }) => {
            let removed: usize = guess::splices(old, new).iter().map(|(range, _)| range.len()).sum();
            2 * removed <= old.chars().count()
        }
        (Form::Array(_, old), Form::Array(_, new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(a, b)| is_typed_on(a, b))
        }
        (Form::Object(_, old), Form::Object(_, new)) => {
            old.keys().eq(new.keys()) && old.values().zip(new.values()).all(|(a, b)| is_typed_on(a, b))
        }
        _ => known == edited,
    }
}

/// Whether the scalars that both values have are equal.
fn is_read_from(known: &Tree, stored: &Value) -> bool {
    match (&known.form, stored) {
        (Form::Object(_, members), Value::Object(stored)) => {
            let has_variant = known.variant.is_none() || members.keys().any(|key| stored.contains_key(key));
            has_variant
                && members
                    .iter()
                    .all(|(key, it)| stored.get(key).is_none_or(|stored| is_read_from(it, stored)))
        }
        (Form::Array(Items::Set, items), Value::Array(stored)) => items.len() <= stored.len(),
        (Form::Array(_, items), Value::Array(stored)) => {
            items.len() == stored.len()
                && items.iter().zip(stored).all(|(it, stored)| is_read_from(it, stored))
        }
        _ => known.json() == *stored,
    }
}
