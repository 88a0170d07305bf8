//! Moves of list elements (CRDT-12): each element has one register of positions ([Kleppmann
//! 2020](https://martin.kleppmann.com/papers/list-move-papoc20.pdf)).
//!
//! The dot that inserted an element is its name, also after moves. A move inserts an empty item,
//! the *carrier*, where the element goes, and writes the carrier into the element's register. The
//! latest write wins. So if two people move an element at the same time, it ends up in one place,
//! not in two. The element's own item and all other carriers show nothing. A carrier never shows a
//! value of its own.
//!
//! The latest carrier is chosen by clock, then by author and counter. It shows the element only
//! while the element is there. So a removal wins over a concurrent move.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use crate::{
    actor::{Actors, Dot},
    state::context::{Context, Seen},
    state::entries::Entries,
    state::join::Join,
    state::list::List,
    state::slot::Slot,
};

/// What an item of a list shows. Usually that is its own element: `Home`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Position {
    #[default]
    Home,
    /// Nothing: its element is shown elsewhere.
    Away,
    /// An element that was moved here, while that element is alive.
    Carrier { element: Dot, shown: bool },
}

/// One element's register of positions: carriers, and when each move was made by its author's
/// clock.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Claims {
    pub(crate) entries: Entries<u64>,
    winner: Option<Dot>,
}

impl Claims {
    fn settle(&mut self, actors: &Actors) {
        let latest = |a: &(Dot, &u64), b: &(Dot, &u64)| a.1.cmp(b.1).then_with(|| actors.compare(a.0, b.0));
        self.winner = self.entries.iter().max_by(latest).map(|entry| entry.0);
    }
}

/// The moved elements of a list.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Moves(BTreeMap<Dot, Claims>);

impl Moves {
    pub(crate) fn is_blank(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn claims(&self, element: Dot) -> Option<&Claims> {
        self.0.get(&element)
    }

    /// Elements and their registers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Dot, &Claims)> {
        self.0.iter().map(|(element, claims)| (*element, claims))
    }

    /// Moves that `base` does not cover.
    pub(crate) fn since(&self, base: &Context) -> Self {
        let claims = self.iter().map(|(element, claims)| (element, claims.entries.since(base)));
        let new = claims.filter(|(_, entries)| !entries.is_empty());
        Self(new.map(|(element, entries)| (element, Claims { entries, winner: None })).collect())
    }

    /// Adds a register that was read from an update. The update's list may lack the items that it
    /// names.
    pub(crate) fn note(&mut self, element: Dot, entries: Entries<u64>) {
        self.0.insert(element, Claims { entries, winner: None });
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The item that shows `element`.
    pub(crate) fn item_of(&self, element: Dot) -> Dot {
        self.0.get(&element).and_then(|claims| claims.winner).unwrap_or(element)
    }

    /// The earlier moves that a move of `element` replaces.
    pub(crate) fn seen(&self, element: Dot) -> Seen {
        self.0.get(&element).map(|claims| claims.entries.dots().collect()).unwrap_or_default()
    }

    /// Moves `element` to `carrier`, which must be an item of `list`.
    pub(crate) fn claim(
        &mut self,
        list: &mut List,
        element: Dot,
        carrier: Dot,
        seen: &Seen,
        unix_ms: u64,
        actors: &Actors,
    ) {
        let mut claims = self.0.get(&element).cloned().unwrap_or_default();
        claims.entries.clear(seen);
        claims.entries.insert(carrier, unix_ms);
        claims.settle(actors);
        self.put(list, element, Some(claims));
    }

    /// Sets an element's register, and updates the items that show or showed it.
    pub(crate) fn put(&mut self, list: &mut List, element: Dot, claims: Option<Claims>) {
        if let Some(carrier) = self.0.remove(&element).and_then(|claims| claims.winner) {
            let role = if self.0.contains_key(&carrier) { Position::Away } else { Position::Home };
            list.set_position(carrier, role);
        }
        if let Some(claims) = claims {
            self.0.insert(element, claims);
        }
        self.show(list, element);
    }

    fn show(&self, list: &mut List, element: Dot) {
        let carrier = self.0.get(&element).and_then(|claims| claims.winner);
        if !matches!(list.position(element), Position::Carrier { .. }) {
            let role = if carrier.is_some() { Position::Away } else { Position::Home };
            list.set_position(element, role);
        }
        if let Some(carrier) = carrier {
            let shown = list.is_alive(element);
            list.set_position(carrier, Position::Carrier { element, shown });
        }
    }

    /// Updates the items that show moved elements, after some of the `count` elements from `first`
    /// on may have been removed or brought back.
    pub(crate) fn refresh(&self, list: &mut List, first: Dot, count: u64) {
        for (element, claims) in self.0.range(first..first.plus(count)) {
            if let Some(carrier) = claims.winner {
                let shown = list.is_alive(*element);
                list.set_position(carrier, Position::Carrier { element: *element, shown });
            }
        }
    }

    pub(crate) fn refresh_all(&self, list: &mut List) {
        let elements: Vec<Dot> = self.0.keys().copied().collect();
        elements.into_iter().for_each(|element| self.refresh(list, element, 1));
    }

    /// Whether a carrier was itself moved, which no honest author does.
    pub(crate) fn are_tangled(&self, list: &List) -> bool {
        self.0.keys().any(|element| matches!(list.position(*element), Position::Carrier { .. }))
    }

    /// Keeps only the latest move of each element that is still in the list (CRDT-20).
    pub(crate) fn compact(&mut self, list: &List) {
        self.0.retain(|element, claims| {
            claims.entries.retain(|carrier| Some(carrier) == claims.winner);
            list.runs.contains(*element)
        });
    }

    /// Forgets the moves of removed elements (CRDT-26). Returns the items that other moves need.
    pub(crate) fn trim(&mut self, list: &mut List) -> BTreeSet<Dot> {
        let is_empty = |item: Dot| !list.element(item).is_some_and(Slot::holds_any);
        // Only a hostile author writes into a carrier or moves one. Then all moves stay.
        if self.carriers().all(|carrier| is_empty(carrier) && !self.0.contains_key(&carrier)) {
            let removed: Vec<Dot> = self.0.keys().copied().filter(|element| is_empty(*element)).collect();
            removed.into_iter().for_each(|element| self.put(list, element, None));
        }
        self.carriers().chain(self.0.keys().copied()).collect()
    }

    fn carriers(&self) -> impl Iterator<Item = Dot> {
        self.0.values().flat_map(|claims| claims.entries.dots())
    }

    /// Restores a register from a snapshot. The list's items have no positions yet.
    pub(crate) fn restore(&mut self, list: &mut List, element: Dot, entries: Entries<u64>, actors: &Actors) {
        let mut claims = Claims { entries, winner: None };
        claims.settle(actors);
        self.put(list, element, Some(claims));
    }

    /// Joins registers, once the lists themselves are joined.
    pub(crate) fn join(&mut self, list: &mut List, other: Self, join: Join<'_>) {
        for (element, claims) in &other.0 {
            let mut items = claims.entries.dots().chain([*element]);
            join.expect(|| items.all(|item| list.runs.contains(item)) && !claims.entries.contains(*element));
        }
        let mut joined = core::mem::take(&mut self.0);
        for (element, claims) in joined.iter().chain(&other.0) {
            for item in claims.entries.dots().chain([*element]) {
                list.set_position(item, Position::Home);
            }
        }
        let mut others = other.0;
        for (element, claims) in &mut joined {
            let theirs_too = others.remove(element).unwrap_or_default();
            claims.entries.join(theirs_too.entries, join);
        }
        for (element, claims) in others {
            let mut kept = Claims::default();
            kept.entries.join(claims.entries, join);
            joined.insert(element, kept);
        }
        joined.retain(|_, claims| {
            claims.settle(join.actors);
            claims.winner.is_some()
        });
        for (element, claims) in joined {
            self.put(list, element, Some(claims));
        }
    }
}
