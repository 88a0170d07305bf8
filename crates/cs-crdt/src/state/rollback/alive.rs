//! Copies the content of a place, shown or not, to restore it if a transaction fails. This takes as
//! much time and memory as the write that replaces the content.

use alloc::{boxed::Box, string::String, vec::Vec};

use crate::{
    actor::Dot,
    state::boxed::Boxed,
    state::counter::Counter,
    state::entries::Entries,
    state::list::List,
    state::map::{Key, Map},
    state::sequence::Items as _,
    state::set::Set,
    state::slot::RareParts,
    state::slot::{Parts, Slot, Written},
    state::text::{Run, Text},
};

#[derive(Debug, Default)]
pub(crate) struct Alive {
    register: Entries<Written>,
    parts: Option<Box<AliveParts>>,
}

/// A container's own marks and its live content.
type Filled<K, V> = Option<(Entries<()>, Vec<(K, V)>)>;

#[derive(Debug, Default)]
struct AliveParts {
    map: Filled<Key, Alive>,
    list: Filled<Dot, Alive>,
    text: Filled<Dot, String>,
    set: Boxed<Set>,
    counter: Boxed<Counter>,
    flag: Boxed<Entries<()>>,
    rare: Option<Box<RareParts>>,
}

impl Alive {
    /// Recursion is bounded by the document's depth.
    pub(crate) fn of(slot: &Slot) -> Self {
        Self { register: slot.register().clone(), parts: slot.parts().map(|parts| Box::new(parts_of(parts))) }
    }

    /// Restores the content. Undo later writes first.
    pub(crate) fn put_back(self, slot: &mut Slot) {
        *slot.register_mut() = self.register;
        if self.parts.is_none() && slot.parts().is_none() {
            return;
        }
        let old = self.parts.map(|parts| *parts).unwrap_or_default();
        slot.edit_parts(|parts| {
            put_back_map(&mut parts.map, old.map);
            put_back_list(&mut parts.list, old.list);
            put_back_text(&mut parts.text, old.text);
            (parts.set, parts.counter, parts.flag, parts.rare) = (old.set, old.counter, old.flag, old.rare);
            parts.refresh_moves();
        });
    }
}

fn parts_of(parts: &Parts) -> AliveParts {
    let of_map = |map: &Map| {
        let children = map.children().filter(|(_, child)| child.holds_any());
        let children = children.map(|(key, child)| (key.into(), Alive::of(child)));
        (map.presence.clone(), children.collect())
    };
    let of_list = |list: &List| {
        let elements = list.alive().map(|(dot, element)| (dot, Alive::of(element)));
        (list.presence.clone(), elements.collect())
    };
    let of_text = |text: &Text| {
        let spans = text.runs.shown_spans().map(|span| (span.id(), span.items.text().into()));
        (text.presence.clone(), spans.collect())
    };
    AliveParts {
        map: parts.map.as_ref().map(of_map),
        list: parts.list.as_deref().map(of_list),
        text: parts.text.as_deref().map(of_text),
        set: parts.set.clone(),
        counter: parts.counter.clone(),
        flag: parts.flag.clone(),
        rare: parts.rare.clone(),
    }
}

fn put_back_map(map: &mut Option<Map>, old: Filled<Key, Alive>) {
    if map.is_none() && old.is_none() {
        return;
    }
    let (map, (presence, children)) = (map.get_or_insert_default(), old.unwrap_or_default());
    map.presence = presence;
    children.into_iter().for_each(|(key, old)| map.edit_child(&key, |child| old.put_back(child)));
}

fn put_back_list(list: &mut Option<Box<List>>, old: Filled<Dot, Alive>) {
    if list.is_none() && old.is_none() {
        return;
    }
    let list = list.get_or_insert_default();
    let (presence, elements) = old.unwrap_or_default();
    list.presence = presence;
    for (dot, old) in elements {
        list.edit_element(dot, |element| old.put_back(element));
    }
}

fn put_back_text(text: &mut Option<Box<Text>>, old: Filled<Dot, String>) {
    if text.is_none() && old.is_none() {
        return;
    }
    let text = text.get_or_insert_default();
    let (presence, slices) = old.unwrap_or_default();
    text.presence = presence;
    slices.iter().for_each(|(first, slice)| type_again(text, *first, slice));
}

/// Brings removed characters back.
pub(crate) fn type_again(text: &mut Text, first: Dot, slice: &str) {
    let mut rest = slice.chars();
    text.runs.edit_range(first, slice.chars().count() as u64, |_, run| {
        let part: String = rest.by_ref().take(run.len() as usize).collect();
        *run = Run::live(&part);
    });
}
