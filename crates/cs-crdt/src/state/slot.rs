//! A place in a document, with everything that concurrent edits may have put there.
//!
//! A removal takes every dot that its `seen` covers, here and below, shown or not (CRDT-22). This
//! includes marks of a text without characters, and edits in a removed element.

use alloc::boxed::Box;
use core::{borrow::Borrow, mem};

use crate::{
    actor::{Actors, Dot},
    change::Kind,
    path::Hop,
    state::boxed::Boxed,
    state::context::Seen,
    state::counter::Counter,
    state::entries::Entries,
    state::fold::Folds,
    state::join::Join,
    state::list::List,
    state::map::{Key, Map},
    state::marks::Marks,
    state::moves::{Moves, Position},
    state::returned::Returned,
    state::set::Set,
    state::text::Text,
    state::tree::Tree,
    value::Scalar,
};

/// A write to a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) unix_ms: u64,
    pub(crate) scalar: Scalar,
}

/// A place: the root, a map's value, a list's element or the content of a tree's node. It can hold
/// a value of each kind, and usually only one of them is alive. Several are a conflict, which the
/// document lists.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Slot {
    /// Only a register, as most places have, or nothing. It is a multi-value register, which keeps
    /// all concurrent writes.
    Plain(Entries<Written>),
    /// A register with other parts that are not all blank.
    Wide(Box<(Entries<Written>, Parts)>),
}

impl Default for Slot {
    fn default() -> Self {
        Self::BLANK
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Parts {
    pub(crate) map: Option<Map>,
    pub(crate) list: Option<Box<List>>,
    pub(crate) text: Option<Box<Text>>,
    pub(crate) set: Boxed<Set>,
    pub(crate) counter: Boxed<Counter>,
    /// Enabled while any dot is alive.
    pub(crate) flag: Boxed<Entries<()>>,
    pub(crate) rare: Option<Box<RareParts>>,
}

impl Parts {
    fn is_live(&self) -> bool {
        self.map.as_ref().is_some_and(Map::is_live)
            || self.list.as_deref().is_some_and(List::is_live)
            || self.text.as_deref().is_some_and(Text::is_live)
            || !self.set.is_empty()
            || !self.counter.is_empty()
            || !self.flag.is_empty()
            || self.rare.as_ref().is_some_and(|rare| rare.is_live())
    }

    fn holds_any(&self) -> bool {
        self.map.as_ref().is_some_and(Map::holds_any)
            || self.list.as_deref().is_some_and(List::holds_any)
            || self.text.as_deref().is_some_and(Text::is_live)
            || !self.set.is_empty()
            || !self.counter.is_empty()
            || !self.flag.is_empty()
            || self.rare.as_ref().is_some_and(|rare| rare.holds_any())
    }

    /// Whether something here was created and not removed. Concurrent edits inside a removed
    /// container do not count.
    fn is_made(&self) -> bool {
        let marks = [
            self.map.as_ref().filter(|map| map.is_live()).map(|map| &map.presence),
            self.list.as_deref().map(|list| &list.presence),
            self.text.as_deref().map(|text| &text.presence),
            self.rare.as_ref().map(|rare| &rare.tree.presence),
            Some(&*self.flag),
        ];
        marks.into_iter().flatten().any(|marks| !marks.is_empty())
            || !self.set.is_empty()
            || !self.counter.is_empty()
            || self.rare.as_ref().is_some_and(|rare| !rare.folds.is_blank())
    }

    fn is_blank(&self) -> bool {
        self.map.is_none()
            && self.list.is_none()
            && self.text.is_none()
            && self.set.is_empty()
            && self.counter.is_empty()
            && self.flag.is_empty()
            && self.rare.is_none()
    }

    /// Drops parts that hold nothing, so that equal states compare as equal.
    fn prune(&mut self) {
        self.map.take_if(|map| map.is_blank());
        self.list.take_if(|list| list.is_blank());
        self.text.take_if(|text| text.is_blank());
        self.set.prune();
        self.counter.prune();
        self.flag.prune();
        self.rare.take_if(|rare| rare.is_blank());
    }

    /// Updates the items that show moved elements, after elements were removed or brought back.
    pub(crate) fn refresh_moves(&mut self) {
        if let (Some(list), Some(rare)) = (&mut self.list, &self.rare) {
            rare.moves.refresh_all(list);
        }
    }
}

impl Slot {
    /// A place that holds nothing.
    pub(crate) const BLANK: Self = Self::Plain(Entries::Empty);

    /// A place that holds one scalar.
    pub(crate) fn of(dot: Dot, unix_ms: u64, scalar: Scalar) -> Self {
        Self::Plain(Entries::one(dot, Written { unix_ms, scalar }))
    }

    pub(crate) fn register(&self) -> &Entries<Written> {
        match self {
            Self::Plain(register) => register,
            Self::Wide(wide) => &wide.0,
        }
    }

    pub(crate) fn register_mut(&mut self) -> &mut Entries<Written> {
        match self {
            Self::Plain(register) => register,
            Self::Wide(wide) => &mut wide.0,
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        !self.register().is_empty() || self.parts().is_some_and(Parts::is_live)
    }

    /// Whether this place may hold something that a removal must remove, shown or not. Marks of a
    /// removed text and edits in a removed element are not shown, but a removal must find them too
    /// (CRDT-22). A replica that misses some would keep content that the others have removed.
    pub(crate) fn holds_any(&self) -> bool {
        !self.register().is_empty() || self.parts().is_some_and(Parts::holds_any)
    }

    /// Whether a map, list, text or tree here was removed, and is alive only because of concurrent
    /// edits in it. Then its own mark is gone.
    pub(crate) fn was_removed(&self, kind: Kind) -> bool {
        let presence = match kind {
            Kind::Map => self.map().map(|map| &map.presence),
            Kind::List => self.list().map(|list| &list.presence),
            Kind::Text => self.text().map(|text| &text.presence),
            Kind::Tree => self.tree().map(|tree| &tree.presence),
            _ => None,
        };
        presence.is_some_and(Entries::is_empty)
    }

    /// Whether an undo of a removal must write this place again. See [`Map::is_shelved`].
    pub(crate) fn has_content(&self) -> bool {
        self.is_live() || self.map().is_some_and(Map::is_shelved)
    }

    /// Whether this place has what is left of a record. See [`Map::is_remnant`].
    pub(crate) fn has_remnant(&self) -> bool {
        self.map().is_some_and(Map::is_remnant)
    }

    /// Whether concurrent edits are left in a removed element or record, here or at any depth. Recursion is
    /// bounded by `MAX_DEPTH`.
    pub(crate) fn has_remains(&self) -> bool {
        self.map().is_some_and(Map::has_remains)
            || self.list().is_some_and(|list| list.remains().next().is_some())
    }

    /// Whether nothing is stored here, not even positions of removed items.
    pub(crate) fn is_blank(&self) -> bool {
        matches!(self, Self::Plain(Entries::Empty))
    }

    pub(crate) fn parts(&self) -> Option<&Parts> {
        match self {
            Self::Plain(_) => None,
            Self::Wide(wide) => Some(&wide.1),
        }
    }

    /// Lets `edit` change the parts, then drops the blank ones.
    pub(crate) fn edit_parts<R>(&mut self, edit: impl FnOnce(&mut Parts) -> R) -> R {
        let (register, parts) = self.widened();
        let result = edit(parts);
        parts.prune();
        if parts.is_blank() {
            *self = Self::Plain(mem::take(register));
        }
        result
    }

    fn widened(&mut self) -> &mut (Entries<Written>, Parts) {
        if let Self::Plain(register) = self {
            *self = Self::Wide(Box::new((mem::take(register), Parts::default())));
        }
        match self {
            Self::Wide(wide) => wide,
            Self::Plain(_) => unreachable!("it was made wide"),
        }
    }

    pub(crate) fn map(&self) -> Option<&Map> {
        self.parts()?.map.as_ref()
    }

    pub(crate) fn list(&self) -> Option<&List> {
        self.parts()?.list.as_deref()
    }

    pub(crate) fn text(&self) -> Option<&Text> {
        self.parts()?.text.as_deref()
    }

    /// Whether the text here is formatted.
    pub(crate) fn has_marks(&self) -> bool {
        self.rare().is_some_and(|rare| !rare.marks.is_blank())
    }

    pub(crate) fn rare(&self) -> Option<&RareParts> {
        self.parts()?.rare.as_deref()
    }

    pub(crate) fn tree(&self) -> Option<&Tree> {
        self.rare().map(|rare| &rare.tree).filter(|tree| !tree.is_blank())
    }

    /// Lets `edit` change the tree here, if there is one.
    pub(crate) fn edit_tree<R>(&mut self, edit: impl FnOnce(&mut Tree) -> R) -> Option<R> {
        self.tree()?;
        self.edit_parts(|parts| Some(edit(&mut parts.rare.as_mut()?.tree)))
    }

    /// Marks this place as an element that a hidden change inserted.
    pub(crate) fn hide(&mut self) {
        self.edit_parts(|parts| parts.rare.get_or_insert_default().is_hidden = true);
    }

    pub(crate) fn position(&self) -> Position {
        self.rare().map(|rare| rare.position).unwrap_or_default()
    }

    pub(crate) fn set_position(&mut self, position: Position) {
        if self.position() != position {
            self.edit_parts(|parts| parts.rare.get_or_insert_default().position = position);
        }
    }

    /// Whether this place exists as an element of a list (CRDT-17). Concurrent edits in a removed
    /// element do not bring part of it back.
    pub(crate) fn is_element(&self) -> bool {
        let is_hidden = || self.rare().is_some_and(|rare| rare.is_hidden) && self.is_live();
        !self.register().is_empty() || self.parts().is_some_and(Parts::is_made) || is_hidden()
    }

    /// Whether this place, as an item of a list, shows an element: its own or one that was moved
    /// here.
    #[inline]
    pub(crate) fn is_shown(&self) -> bool {
        if let Self::Plain(register) = self {
            return !register.is_empty();
        }
        match self.position() {
            Position::Home => self.is_element(),
            Position::Away => false,
            Position::Carrier { shown, .. } => shown,
        }
    }

    /// The place `hops` further down.
    pub(crate) fn at(&self, hops: &[Hop]) -> Option<&Self> {
        let mut slot = self;
        for hop in hops {
            slot = match hop {
                Hop::Key(key) => slot.map()?.child_at(key)?,
                Hop::Element(dot) => {
                    let element = slot.list().and_then(|list| list.element(*dot));
                    element.or_else(|| slot.tree()?.content(*dot))?
                }
            };
        }
        Some(slot)
    }

    /// The place `hops` further down, if it is live and not inside a removed record.
    pub(crate) fn live_at(&self, hops: &[Hop]) -> Option<&Self> {
        let slot = hops.iter().try_fold(self, |slot, hop| match hop {
            Hop::Key(key) => slot.map().filter(|map| map.is_live())?.child_at(key),
            Hop::Element(_) => slot.at(core::slice::from_ref(hop)),
        });
        slot.filter(|slot| slot.is_live())
    }

    /// Lets `edit` change the place `hops` further down. Creates missing maps on the way. Returns
    /// `None`, without an effect, if an element or node on the way does not exist. Recursion is
    /// bounded by the length of `hops`.
    pub(crate) fn edit_at<R>(
        &mut self,
        hops: &[impl Borrow<Hop>],
        edit: &mut dyn FnMut(&mut Self) -> R,
    ) -> Option<R> {
        let Some((hop, rest)) = hops.split_first() else {
            return Some(edit(self));
        };
        match hop.borrow() {
            Hop::Key(key) => self.edit_parts(|parts| {
                parts.map.get_or_insert_default().edit_child(key, |child| child.edit_at(rest, edit))
            }),
            Hop::Element(dot) => {
                if self.list().is_none_or(|list| list.element(*dot).is_none()) {
                    self.tree()?.content(*dot)?;
                    return self.edit_parts(|parts| {
                        let tree = &mut parts.rare.as_mut()?.tree;
                        tree.edit_content(*dot, |content| content.edit_at(rest, edit))?
                    });
                }
                self.edit_parts(|parts| {
                    let list = parts.list.as_mut()?;
                    let result = list.edit_element(*dot, |item| item.edit_at(rest, edit))?;
                    if let Some(rare) = &parts.rare {
                        rare.moves.refresh(list, *dot, 1);
                    }
                    result
                })
            }
        }
    }

    /// The place at the end of `keys`, if all places on the way are live maps. Use it only for
    /// edits that do not change whether the place is live, since the places above are not updated.
    pub(crate) fn below<'a>(&mut self, keys: impl Iterator<Item = Option<&'a str>>) -> Option<&mut Self> {
        let mut slot = self;
        for key in keys {
            let map = slot.parts_mut()?.map.as_mut()?;
            slot = map.is_live().then(|| map.child_mut(key?))??;
        }
        Some(slot)
    }

    /// Does the same as [`below`](Self::below) for steps, which compare faster than strings.
    pub(crate) fn below_hops(&mut self, hops: &[Hop]) -> Option<&mut Self> {
        hops.iter().try_fold(self, |slot, hop| match hop {
            Hop::Key(key) => slot.lasting_map()?.child_at_mut(key),
            Hop::Element(_) => None,
        })
    }

    /// Lets `edit` insert or remove items `hops` further down. Fastest for a text with its own
    /// mark: it stays live, so the places above it need no update.
    pub(crate) fn edit_items_at<R>(
        &mut self,
        hops: &[Hop],
        mut edit: impl FnMut(&mut Parts) -> R,
    ) -> Option<R> {
        if let Some(slot) = self.below_hops(hops)
            && slot.lasting_text().is_some()
        {
            let parts = slot.parts_mut()?;
            let result = edit(parts);
            parts.rare.take_if(|rare| rare.is_blank());
            return Some(result);
        }
        self.edit_at(hops, &mut |slot| slot.edit_parts(&mut edit))
    }

    /// Only for edits that do not change whether a part is live.
    pub(crate) fn parts_mut(&mut self) -> Option<&mut Parts> {
        match self {
            Self::Plain(_) => None,
            Self::Wide(wide) => Some(&mut wide.1),
        }
    }

    /// The map here, if it is live. It stays live when a key is added, so the places above need no
    /// update.
    pub(crate) fn lasting_map(&mut self) -> Option<&mut Map> {
        self.parts_mut()?.map.as_mut().filter(|map| map.is_live())
    }

    /// The list that is shown here, if it has its own mark. An insertion then changes nothing above.
    pub(crate) fn lasting_list(&mut self) -> Option<&mut List> {
        let parts = self.parts_mut()?;
        let is_shown = !parts.map.as_ref().is_some_and(Map::is_live);
        parts.list.as_deref_mut().filter(|list| is_shown && !list.presence.is_empty())
    }

    /// The text that is shown here, if it has its own mark. Such a text stays live even if all
    /// characters are removed.
    pub(crate) fn lasting_text(&mut self) -> Option<&mut Text> {
        let parts = self.parts_mut()?;
        let is_shown = parts.list.is_none() && !parts.map.as_ref().is_some_and(Map::is_live);
        parts.text.as_deref_mut().filter(|text| is_shown && !text.presence.is_empty())
    }

    /// As [`edit_at`](Self::edit_at), by keys alone.
    pub(crate) fn edit_keys<R>(&mut self, keys: &[&str], edit: &mut dyn FnMut(&mut Self) -> R) -> R {
        match keys.split_first() {
            None => edit(self),
            Some((key, rest)) => self.edit_parts(|parts| {
                let map = parts.map.get_or_insert_default();
                map.edit_child(&Key::from(*key), |child| child.edit_keys(rest, edit))
            }),
        }
    }

    pub(crate) fn put(&mut self, dot: Dot, unix_ms: u64, scalar: Scalar) {
        self.register_mut().insert(dot, Written { unix_ms, scalar });
    }

    /// Removes everything in this place that `seen` covers. Takes time in proportion to the
    /// content.
    pub(crate) fn clear(&mut self, seen: &Seen) {
        if seen.is_empty() {
            return;
        }
        self.register_mut().clear(seen);
        if self.is_wide() {
            self.edit_parts(|parts| {
                parts.map.iter_mut().for_each(|map| map.clear(seen));
                parts.list.iter_mut().for_each(|list| list.clear(seen));
                parts.text.iter_mut().for_each(|text| text.clear(seen));
                parts.set.filled().into_iter().for_each(|set| set.clear(seen));
                parts.counter.filled().into_iter().for_each(|counter| counter.clear(seen));
                parts.flag.filled().into_iter().for_each(|flag| flag.clear(seen));
                parts.rare.iter_mut().for_each(|rare| rare.clear(seen));
                parts.refresh_moves();
            });
        }
    }

    /// Forgets the positions of removed items, here and below (CRDT-20). Recursion is bounded by
    /// `MAX_DEPTH`.
    pub(crate) fn compact(&mut self, actors: &Actors) {
        if self.is_wide() {
            self.edit_parts(|parts| {
                parts.map.take_if(|map| map.is_obsolete());
                parts.map.iter_mut().for_each(|map| map.compact(actors));
                let mut rare = parts.rare.as_mut();
                if let Some(list) = &mut parts.list
                    && !rare.as_ref().is_some_and(|rare| rare.moves.are_tangled(list))
                {
                    list.compact(actors);
                    rare.iter_mut().for_each(|rare| rare.moves.compact(list));
                }
                if let Some(text) = &mut parts.text {
                    rare.iter_mut().for_each(|rare| rare.marks.compact(text, actors));
                    text.compact();
                    rare.iter_mut().for_each(|rare| rare.returned.compact(text));
                    // Marks from the start to the end of the text need no characters, so they are
                    // dropped with the text.
                    if text.is_blank() {
                        rare.iter_mut().for_each(|rare| drop(mem::take(&mut rare.marks)));
                    }
                }
                parts.counter.filled().into_iter().for_each(Counter::compact);
                rare.iter_mut().for_each(|rare| rare.tree.compact(actors));
            });
        }
    }

    /// Forgets removed list elements, here and below, except in trees (CRDT-26). Recursion is
    /// bounded by `MAX_DEPTH`.
    pub(crate) fn trim(&mut self) {
        if self.is_wide() {
            self.edit_parts(|parts| {
                parts.map.iter_mut().for_each(Map::trim);
                let Some(list) = &mut parts.list else { return };
                let needed = parts.rare.as_mut().map(|rare| rare.moves.trim(list));
                list.trim(&needed.unwrap_or_default());
            });
        }
    }

    /// Whether a clear of this place may have to walk through many others.
    pub(crate) fn is_wide(&self) -> bool {
        matches!(self, Self::Wide(_))
    }

    /// Adds all live dots here to `seen`.
    pub(crate) fn note(&self, seen: &mut Seen) {
        self.register().note(seen);
        if let Some(parts) = self.parts() {
            parts.map.iter().for_each(|map| map.note(seen));
            parts.list.iter().for_each(|list| list.note(seen));
            parts.text.iter().for_each(|text| text.note(seen));
            parts.set.note(seen);
            parts.counter.note(seen);
            parts.flag.note(seen);
            parts.rare.iter().for_each(|rare| rare.note(seen));
        }
    }

    pub(crate) fn seen(&self) -> Seen {
        let mut seen = Seen::default();
        self.note(&mut seen);
        seen
    }

    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        let is_plain = !self.is_wide() && !other.is_wide();
        let (register, others) = match other {
            Self::Plain(register) => (register, Parts::default()),
            Self::Wide(wide) => *wide,
        };
        self.register_mut().join(register, join);
        if is_plain {
            return;
        }
        self.edit_parts(|parts| {
            parts.map.get_or_insert_default().join(others.map.unwrap_or_default(), join);
            if parts.list.is_some() || others.list.is_some() {
                parts.list.get_or_insert_default().join(*others.list.unwrap_or_default(), join);
            }
            if parts.text.is_some() || others.text.is_some() {
                parts.text.get_or_insert_default().join(*others.text.unwrap_or_default(), join);
            }
            if !parts.set.is_empty() || !others.set.is_empty() {
                parts.set.join(others.set.into_inner(), join);
            }
            if !parts.counter.is_empty() || !others.counter.is_empty() {
                parts.counter.join(&others.counter, join);
            }
            if !parts.flag.is_empty() || !others.flag.is_empty() {
                parts.flag.join(others.flag.into_inner(), join);
            }
            if parts.rare.is_some() || others.rare.is_some() {
                let (list, text) = (parts.list.get_or_insert_default(), parts.text.get_or_insert_default());
                let rare = parts.rare.get_or_insert_default();
                let other = others.rare.map(|rare| *rare).unwrap_or_default();
                rare.join(list, text, other, join);
                parts.refresh_moves();
            }
        });
    }

    /// The write that is shown if there are several: the latest by its author's clock, then by
    /// author and dot. Every replica picks the same one.
    pub(crate) fn winner<'a>(&'a self, actors: &Actors) -> Option<(Dot, &'a Written)> {
        self.register()
            .iter()
            .max_by(|a, b| a.1.unix_ms.cmp(&b.1.unix_ms).then_with(|| actors.compare(a.0, b.0)))
    }
}

/// The parts that few places have, in a box, so that other places need no memory for them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RareParts {
    pub(crate) folds: Folds,
    /// The formatting of the place's text.
    pub(crate) marks: Marks,
    /// The characters of the place's text that an undo brought back.
    pub(crate) returned: Returned,
    /// The moved elements of the place's list.
    pub(crate) moves: Moves,
    pub(crate) tree: Tree,
    /// This place is a list's element that a hidden change inserted (CRDT-10).
    pub(crate) is_hidden: bool,
    /// What this place shows as an item of a list. Computed from the `moves` of that list.
    pub(crate) position: Position,
}

impl RareParts {
    pub(crate) fn is_live(&self) -> bool {
        !self.folds.is_blank() || self.tree.is_live()
    }

    /// See [`Slot::holds_any`](crate::state::slot::Slot::holds_any). Does not look into the nodes
    /// of a tree.
    pub(crate) fn holds_any(&self) -> bool {
        !self.folds.is_blank() || !self.marks.is_blank() || !self.tree.is_blank()
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.is_saved_blank() && self.position == Position::Home
    }

    /// Whether a snapshot has nothing to store for these parts.
    pub(crate) fn is_saved_blank(&self) -> bool {
        !self.is_hidden
            && self.folds.is_blank()
            && self.marks.is_blank()
            && self.returned.is_blank()
            && self.moves.is_blank()
            && self.tree.is_blank()
    }

    /// Keeps `moves` and `returned`, which belong to the positions of items.
    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.folds.clear(seen);
        self.marks.clear(seen);
        self.tree.clear(seen);
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.folds.note(seen);
        self.marks.note(seen);
        self.tree.note(seen);
    }

    /// `list` and `text` are the place's own, and must be joined first.
    pub(crate) fn join(&mut self, list: &mut List, text: &mut Text, other: Self, join: Join<'_>) {
        self.is_hidden |= other.is_hidden;
        self.folds.join(other.folds, join);
        self.marks.join(text, other.marks, join);
        self.returned.join(text, other.returned, join);
        self.moves.join(list, other.moves, join);
        self.tree.join(other.tree, join);
    }
}
