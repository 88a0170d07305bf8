//! Rolls back a transaction that failed.

mod alive;

use alloc::{string::String, vec::Vec};

use crate::{
    actor::{Actors, Dot},
    change::{Action, Edit, PlaceRef},
    state::apply::hops_of,
    state::context::Seen,
    state::entries::Entries,
    state::fold::{Fold, Writes},
    state::marks::Mark,
    state::moves::Claims,
    state::returned::{Before, Returned},
    state::slot::Slot,
    state::tree::NodeState,
    value::Scalar,
};
use alive::{Alive, type_again};

/// What each edit of a transaction changed, to restore it. This takes as much time and memory as
/// the edits.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    /// The inverse of each edit, with the number of its place in the change.
    inverses: Vec<(u32, Inverse)>,
}

#[derive(Debug)]
enum Inverse {
    /// All that was alive in the place.
    Place(Alive),
    /// Items to take out again.
    Inserted { first: Dot, count: u64 },
    /// Characters to bring back, and the earlier copies, if the edit may change them.
    Text(Vec<(Dot, String)>, Option<Before>),
    /// Elements as they were.
    Elements(Vec<(Dot, Slot)>),
    /// A set's member as it was.
    Member(Scalar, Option<Entries<()>>),
    /// A move in a list: the carrier to remove, the element, and its earlier positions.
    Moved { carrier: Dot, element: Dot, old: Option<Claims> },
    /// A fold register as it was.
    Folded(Fold, Writes),
    /// A mark to take off, and those to put back.
    Marked(Dot, Vec<(Dot, Mark)>),
    /// A tree's spot to take out, and nodes as they were.
    Tree { spot: Option<Dot>, parent: Option<Dot>, nodes: Vec<(Dot, Option<NodeState>)> },
}

impl Journal {
    /// Records what `edit` will change. It must be called before the edit is applied with `dot`.
    pub(crate) fn note(&mut self, slot: Option<&Slot>, edit: &Edit, dot: Dot) {
        let action = &edit.action;
        let inverse = match action {
            Action::Insert { .. } | Action::Splice { .. } => {
                Inverse::Inserted { first: dot, count: action.width() }
            }
            Action::Remove { first, count } => removed(slot, *first, *count, &edit.seen),
            Action::Add(member) | Action::Discard(member) => {
                let adds = slot.and_then(Slot::parts).and_then(|parts| parts.set.adds(member)).cloned();
                Inverse::Member(member.clone(), adds)
            }
            later if later.is_later() && !matches!(later, Action::Make(_) | Action::Drop(_)) => {
                later_inverse(slot, later, dot)
            }
            _ => Inverse::Place(slot.map(Alive::of).unwrap_or_default()),
        };
        self.inverses.push((edit.place, inverse));
    }

    /// Puts everything back, newest first.
    pub(crate) fn undo(self, places: &[PlaceRef], root: &mut Slot, actors: &Actors) {
        for (place, inverse) in self.inverses.into_iter().rev() {
            let hops = hops_of(places, place);
            let mut inverse = Some(inverse);
            root.edit_at(&hops, &mut |slot| {
                if let Some(inverse) = inverse.take() {
                    put_back(slot, inverse, actors);
                }
            });
        }
    }
}

fn removed(slot: Option<&Slot>, first: Dot, count: u64, seen: &Seen) -> Inverse {
    if let Some(text) = slot.and_then(Slot::text).filter(|text| text.runs.contains(first)) {
        let returned = slot.and_then(Slot::rare).map(|rare| &rare.returned);
        let before = || returned.unwrap_or(&Returned::default()).before(first, count, seen);
        return Inverse::Text(text.slices(first, count), (!seen.is_empty()).then(before));
    }
    let list = slot.and_then(Slot::list);
    let elements = (0..count).map(|at| first.plus(at));
    let elements = elements.filter_map(|dot| Some((dot, list?.element(dot)?.clone())));
    Inverse::Elements(elements.collect())
}

/// Records what an edit of format 2 will change.
fn later_inverse(slot: Option<&Slot>, action: &Action, dot: Dot) -> Inverse {
    let rare = slot.and_then(Slot::rare);
    let node = |id: Dot| (id, rare.and_then(|rare| rare.tree.state(id)));
    match action {
        Action::Move { element, .. } => {
            let old = rare.and_then(|rare| rare.moves.claims(*element)).cloned();
            Inverse::Moved { carrier: dot, element: *element, old }
        }
        Action::Fold { fold, .. } => {
            Inverse::Folded(*fold, rare.map(|rare| rare.folds.writes(*fold).clone()).unwrap_or_default())
        }
        Action::Mark { replaced, .. } => {
            let marks = rare.into_iter().flat_map(|rare| rare.marks.iter());
            let gone = marks.filter(|(dot, _)| replaced.binary_search(dot).is_ok());
            Inverse::Marked(dot, gone.map(|(dot, mark)| (dot, mark.clone())).collect())
        }
        Action::Plant(target) => {
            Inverse::Tree { spot: Some(dot), parent: target.parent, nodes: Vec::from([(dot, None)]) }
        }
        Action::Graft { node: id, target, .. } => {
            Inverse::Tree { spot: Some(dot), parent: target.parent, nodes: Vec::from([node(*id)]) }
        }
        Action::Prune(ids) => {
            Inverse::Tree { spot: None, parent: None, nodes: ids.iter().map(|id| node(*id)).collect() }
        }
        Action::Touch(id) => Inverse::Tree { spot: None, parent: None, nodes: Vec::from([node(*id)]) },
        _ => Inverse::Place(slot.map(Alive::of).unwrap_or_default()),
    }
}

fn put_back_later(slot: &mut Slot, inverse: Inverse, actors: &Actors) {
    slot.edit_parts(|parts| {
        let rare = parts.rare.get_or_insert_default();
        match inverse {
            Inverse::Moved { carrier, element, old } => {
                if let Some(list) = &mut parts.list {
                    rare.moves.put(list, element, old);
                    list.take_back(carrier, 1);
                }
            }
            Inverse::Folded(fold, old) => *rare.folds.writes_mut(fold) = old,
            Inverse::Marked(dot, gone) => {
                rare.marks.remove(&[dot]);
                gone.into_iter().for_each(|(dot, mark)| rare.marks.restore(dot, mark));
            }
            Inverse::Tree { spot, parent, nodes } => rare.tree.put_back(spot, parent, nodes, actors),
            _ => {}
        }
    });
}

fn put_back(slot: &mut Slot, inverse: Inverse, actors: &Actors) {
    match inverse {
        Inverse::Place(old) => old.put_back(slot),
        Inverse::Inserted { first, count } => slot.edit_parts(|parts| {
            parts.list.iter_mut().for_each(|list| list.take_back(first, count));
            parts.text.iter_mut().for_each(|text| text.runs.take_back(first, count));
        }),
        Inverse::Text(slices, returned) => slot.edit_parts(|parts| {
            if let Some(returned) = returned {
                parts.rare.get_or_insert_default().returned.put_back(returned);
            }
            if let Some(text) = &mut parts.text {
                slices.iter().for_each(|(first, slice)| type_again(text, *first, slice));
            }
        }),
        Inverse::Elements(elements) => slot.edit_parts(|parts| {
            if let Some(list) = &mut parts.list {
                for (dot, old) in &elements {
                    list.edit_element(*dot, |element| *element = old.clone());
                }
            }
            parts.refresh_moves();
        }),
        Inverse::Member(member, adds) => slot.edit_parts(|parts| parts.set.restore(member, adds)),
        later => put_back_later(slot, later, actors),
    }
}
