//! Applies changes and edits to a document.
//!
//! A hidden change applies in causal order and uses up its dots (CRDT-10). Its items count as
//! removed, and its other edits have no effect. Edits that others made inside or next to its items
//! stay.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use crate::{
    actor::{Actors, Dot},
    change::{Action, Change, Edit, Item, Kind, Made, PlaceRef},
    path::Hop,
    state::context::Seen,
    state::fold::Fold,
    state::slot::{Parts, Slot},
    state::tree::{Spot, Tree},
};

/// Applies a change that uses the document's numbering of authors, and whose references were all
/// applied. Returns how many of its edits had no effect, because they do not fit the document
/// (CRDT-4).
///
/// An edit that clears a large place walks through it. So these clears are collected, and each
/// place is cleared once at the end: many clears then take one walk. The result is the same, since
/// a clear never covers a later dot. If a change has many edits of a tree, the shape of the tree is
/// also computed only once.
pub(crate) fn apply_change(root: &mut Slot, change: &Change, author: u32, actors: &Actors) -> usize {
    let mut wide: BTreeMap<u32, Seen> = BTreeMap::new();
    let mut loose: BTreeSet<u32> = BTreeSet::new();
    let is_flood = change.edits.iter().filter(|edit| shapes_a_tree(&edit.action)).count() > TREE_EDITS_MAX;
    let mut effective = 0;
    let mut dot = Dot::new(author, change.first);
    let mut apply = |slot: &mut Slot, edit: &Edit, dot: Dot| {
        let wide = (slot.is_wide() && clears_place(&edit.action)).then_some(&mut wide);
        let effect = apply_edit(slot, edit, dot, change.unix_ms, actors, wide);
        if is_flood && shapes_a_tree(&edit.action) && slot.edit_tree(Tree::loosen) == Some(true) {
            loose.insert(edit.place);
        }
        effect
    };
    let place = |edit: &Edit| change.places.get(edit.place.checked_sub(1)? as usize);
    let parent = |edit: &Edit| place(edit).map(|place| place.parent);
    // Consecutive edits of the members of one container share the walk down to it.
    for edits in change.edits.chunk_by(|a, b| parent(a) == parent(b)) {
        let hops = hops_of(&change.places, edits.first().and_then(parent).unwrap_or(0));
        let first = dot;
        root.edit_at(&hops, &mut |container| {
            let mut dot = first;
            for edit in edits {
                let hop = place(edit).map(|place| &place.hop);
                let effect = container.edit_at(hop.as_slice(), &mut |slot| apply(slot, edit, dot));
                effective += usize::from(effect == Some(true));
                dot = dot.plus(edit.action.width());
            }
        });
        dot = dot.plus(edits.iter().map(|edit| edit.action.width()).sum());
    }
    for (place, seen) in wide {
        root.edit_at(&hops_of(&change.places, place), &mut |slot| slot.clear(&seen));
    }
    for place in loose {
        root.edit_at(&hops_of(&change.places, place), &mut |slot| {
            slot.edit_tree(|tree| tree.rebuild(actors))
        });
    }
    change.edits.len() - effective
}

/// If a change has more edits of trees than this, their shapes may be computed once, at its end.
const TREE_EDITS_MAX: usize = 16;

fn shapes_a_tree(action: &Action) -> bool {
    matches!(action, Action::Plant(_) | Action::Graft { .. } | Action::Prune(_) | Action::Touch(_))
}

/// Uses up the dots of a hidden change without its effects (CRDT-10). Its items are inserted as
/// removed ones, and its other edits are skipped.
pub(crate) fn apply_hidden(root: &mut Slot, change: &Change, author: u32, actors: &Actors) {
    let mut dot = Dot::new(author, change.first);
    for edit in &change.edits {
        let width = edit.action.width();
        root.edit_at(&hops_of(&change.places, edit.place), &mut |slot| match &edit.action {
            Action::Insert { left, right, items } => slot.edit_parts(|parts| {
                let slots = items.iter().map(hidden_slot);
                parts.list.get_or_insert_default().insert(dot, *left, *right, slots, actors);
            }),
            Action::Splice { left, right, .. } => slot.edit_parts(|parts| {
                parts.text.get_or_insert_default().insert_removed(dot, *left, *right, width, actors);
            }),
            later => hide_later(slot, later, dot, change.unix_ms, actors),
        });
        dot = dot.plus(width);
    }
}

/// Marks a container as hidden, so that edits by others in it are still shown.
fn hidden_slot(item: &Item) -> Slot {
    let mut slot = Slot::default();
    if matches!(item, Item::Made(_)) {
        slot.hide();
    }
    slot
}

/// Inserts the positions of hidden moves and tree nodes.
fn hide_later(slot: &mut Slot, action: &Action, dot: Dot, unix_ms: u64, actors: &Actors) {
    match action {
        Action::Move { left, right, .. } => slot.edit_parts(|parts| {
            let list = parts.list.get_or_insert_default();
            list.insert(dot, *left, *right, [Slot::BLANK], actors);
        }),
        Action::Plant(target) => slot.edit_parts(|parts| {
            parts.rare.get_or_insert_default().tree.plant(dot, *target, unix_ms, false, actors);
        }),
        Action::Graft { node, from, target } => slot.edit_parts(|parts| {
            let tree = &mut parts.rare.get_or_insert_default().tree;
            if tree.content(*node).is_some() {
                let spot = Spot { node: *node, parent: target.parent, from: *from, unix_ms };
                tree.insert_spot(dot, spot, *target, actors);
            }
        }),
        _ => {}
    }
}

/// The steps from the root to a place of a change's table. At most `MAX_DEPTH` of them.
pub(crate) fn hops_of(places: &[PlaceRef], place: u32) -> Vec<&Hop> {
    let mut hops = Vec::new();
    let mut at = place;
    while let Some(entry) = at.checked_sub(1).and_then(|index| places.get(index as usize)) {
        hops.push(&entry.hop);
        at = entry.parent;
    }
    hops.reverse();
    hops
}

/// Whether the `seen` of an action covers the whole place, not just a member or some elements.
fn clears_place(action: &Action) -> bool {
    match action {
        Action::Add(_) | Action::Discard(_) | Action::Remove { .. } => false,
        Action::Make(Made::Tree) => true,
        other => !other.is_later() || matches!(other, Action::Insert { .. }),
    }
}

/// Applies one edit at its place. Returns whether it had an effect. If `wide` is given, the dots to
/// clear are added to it, and are not cleared here.
pub(crate) fn apply_edit(
    slot: &mut Slot,
    edit: &Edit,
    dot: Dot,
    unix_ms: u64,
    actors: &Actors,
    wide: Option<&mut BTreeMap<u32, Seen>>,
) -> bool {
    if clears_place(&edit.action) && !edit.seen.is_empty() {
        match wide {
            Some(wide) => wide.entry(edit.place).or_default().join(&edit.seen),
            None => slot.clear(&edit.seen),
        }
    }
    match &edit.action {
        Action::Put(scalar) => slot.put(dot, unix_ms, scalar.clone()),
        Action::Clear => {}
        Action::Drop(Kind::Register) => slot.register_mut().clear(&edit.seen),
        Action::Make(made) => make(slot, *made, dot),
        Action::Increment(by) => slot.edit_parts(|parts| parts.counter.add(dot, 1, *by)),
        Action::Enable => slot.edit_parts(|parts| parts.flag.insert(dot, ())),
        Action::Add(member) => slot.edit_parts(|parts| parts.set.add(member.clone(), dot, &edit.seen)),
        Action::Discard(member) => slot.edit_parts(|parts| parts.set.discard(member, &edit.seen)),
        Action::Insert { left, right, items } => {
            let slots = slots_of(items, dot, unix_ms);
            return slot.edit_parts(|parts| {
                parts.list.get_or_insert_default().insert(dot, *left, *right, slots, actors)
            });
        }
        Action::Splice { left, right, text } => {
            return slot.edit_parts(|parts| {
                parts.text.get_or_insert_default().insert(dot, *left, *right, text, actors)
            });
        }
        Action::Remove { first, count } => {
            return slot.edit_parts(|parts| remove(parts, dot, (*first, *count), &edit.seen, actors));
        }
        later => return slot.edit_parts(|parts| apply_later(parts, later, &edit.seen, dot, unix_ms, actors)),
    }
    true
}

/// Applies an edit of this replica at `hops`. Returns whether it had an effect.
pub(crate) fn apply_own(
    root: &mut Slot,
    hops: &[Hop],
    edit: &Edit,
    dot: Dot,
    unix_ms: u64,
    actors: &Actors,
) -> bool {
    let effect = match &edit.action {
        Action::Splice { left, right, text } if edit.seen.is_empty() => root.edit_items_at(hops, |parts| {
            parts.text.get_or_insert_default().insert(dot, *left, *right, text, actors)
        }),
        Action::Remove { first, count } => {
            root.edit_items_at(hops, |parts| remove(parts, dot, (*first, *count), &edit.seen, actors))
        }
        _ => root.edit_at(hops, &mut |slot| apply_edit(slot, edit, dot, unix_ms, actors, None)),
    };
    effect == Some(true)
}

/// Applies an action of format 2.
fn apply_later(
    parts: &mut Parts,
    action: &Action,
    seen: &Seen,
    dot: Dot,
    unix_ms: u64,
    actors: &Actors,
) -> bool {
    let Parts { list, text, rare, .. } = parts;
    match action {
        Action::Move { element, left, right } => {
            let Some(list) = list.as_mut().filter(|list| list.runs.contains(*element)) else { return false };
            if !list.insert(dot, *left, *right, [Slot::BLANK], actors) {
                return false;
            }
            rare.get_or_insert_default().moves.claim(list, *element, dot, seen, unix_ms, actors);
            true
        }
        Action::Fold { fold, values } => {
            let writes = rare.get_or_insert_default().folds.writes_mut(*fold);
            writes.clear(seen);
            writes.insert(dot, values.clone());
            true
        }
        Action::Mark { mark, replaced } => {
            let Some(text) = text else { return false };
            rare.get_or_insert_default().marks.add(text, dot, mark, replaced)
        }
        Action::Plant(target) => rare.get_or_insert_default().tree.plant(dot, *target, unix_ms, true, actors),
        Action::Graft { node, from, target } => {
            let spot = Spot { node: *node, parent: target.parent, from: *from, unix_ms };
            rare.get_or_insert_default().tree.graft(dot, spot, *target, seen, actors)
        }
        Action::Prune(nodes) => rare.get_or_insert_default().tree.prune(nodes, seen),
        Action::Touch(node) => rare.get_or_insert_default().tree.touch(dot, *node, seen),
        Action::Drop(kind) => {
            drop_kind(parts, *kind, seen);
            true
        }
        _ => false,
    }
}

/// Removes the values of one kind that `seen` covers, and leaves the other kinds in the place.
/// Registers are not in `parts`.
fn drop_kind(parts: &mut Parts, kind: Kind, seen: &Seen) {
    match (kind, Fold::of(kind)) {
        (_, Some(fold)) => {
            parts.rare.iter_mut().for_each(|rare| rare.folds.writes_mut(fold).clear(seen));
        }
        (Kind::Map, _) => parts.map.iter_mut().for_each(|map| map.clear(seen)),
        (Kind::List, _) => {
            parts.list.iter_mut().for_each(|list| list.clear(seen));
            parts.refresh_moves();
        }
        (Kind::Text, _) => {
            parts.text.iter_mut().for_each(|text| text.clear(seen));
            parts.rare.iter_mut().for_each(|rare| rare.marks.clear(seen));
        }
        (Kind::Set, _) => parts.set.clear(seen),
        (Kind::Counter, _) => parts.counter.clear(seen),
        (Kind::Flag, _) => parts.flag.clear(seen),
        (Kind::Tree, _) => parts.rare.iter_mut().for_each(|rare| rare.tree.clear(seen)),
        _ => {}
    }
}

fn make(slot: &mut Slot, made: Made, dot: Dot) {
    slot.edit_parts(|parts| {
        let presence = match made {
            Made::Map => &mut parts.map.get_or_insert_default().presence,
            Made::List => &mut parts.list.get_or_insert_default().presence,
            Made::Text => &mut parts.text.get_or_insert_default().presence,
            Made::Tree => &mut parts.rare.get_or_insert_default().tree.presence,
        };
        presence.insert(dot, ());
    });
}

/// Removes items from the list or the text, whichever holds them: the two have no dot in common.
fn remove(parts: &mut Parts, dot: Dot, (first, count): (Dot, u64), seen: &Seen, actors: &Actors) -> bool {
    let mut removed = false;
    if let Some(list) = &mut parts.list {
        removed |= list.runs.contains(first);
        list.remove(first, count, seen);
        if let Some(rare) = &parts.rare {
            rare.moves.refresh(list, first, count);
        }
    }
    if let Some(text) = &mut parts.text {
        let is_here = text.runs.contains(first);
        removed |= is_here;
        text.remove(first, count);
        if !seen.is_empty() && is_here {
            let rare = parts.rare.get_or_insert_default();
            rare.returned.note(text, dot, (first, count), seen, actors);
        }
    }
    removed
}

fn slots_of(items: &[Item], dot: Dot, unix_ms: u64) -> impl ExactSizeIterator<Item = Slot> {
    let slot_of = move |(at, item): (usize, &Item)| {
        let mut slot = Slot::default();
        let dot = dot.plus(at as u64);
        match item {
            Item::Scalar(scalar) => slot.put(dot, unix_ms, scalar.clone()),
            Item::Made(made) => make(&mut slot, *made, dot),
        }
        slot
    };
    items.iter().enumerate().map(slot_of)
}
