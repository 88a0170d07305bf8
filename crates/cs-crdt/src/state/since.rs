//! Computes updates: the new content since an earlier version, and the old dots that are still
//! alive.
//!
//! An update is a delta state ([Almeida, Shoker, Baquero
//! 2018](https://doi.org/10.1016/j.jpdc.2017.08.003)). It is a state with only the new dots, and a
//! causal context that shows which of the old dots are gone. Yjs does the same with its state
//! vectors and delete sets. A document remembers nothing of removed values. So an update names the
//! old dots that *remain*, and its reader drops all other old dots.

use alloc::vec::Vec;

use crate::{
    actor::Dot,
    state::context::Context,
    state::counter::Counter,
    state::elements::Run,
    state::join::Kept,
    state::list::List,
    state::map::Map,
    state::sequence::{Items, Sequence, Span},
    state::set::Set,
    state::slot::{Parts, RareParts, Slot},
    state::text::Text,
    state::tree::Tree,
};

impl Slot {
    /// Returns the content that was written here after `base`. An old element of a list is
    /// included, without its neighbours, if it has new content. Recursion is bounded by the
    /// document's depth.
    pub(crate) fn since(&self, base: &Context) -> Self {
        let mut new = Self::Plain(self.register().since(base));
        if let Some(parts) = self.parts() {
            new.edit_parts(|to| *to = parts.since(base));
        }
        new
    }

    /// Adds the live dots of this place: of values, and of the spots of tree nodes.
    fn alive(&self, to: &mut [Vec<(Dot, u64)>; 2]) {
        let [alive, _] = to;
        alive.extend(self.register().dots().map(|dot| (dot, 1)));
        let Some(parts) = self.parts() else { return };
        alive.extend(parts.flag.dots().map(|dot| (dot, 1)));
        alive.extend(parts.set.members().flat_map(|(_, adds)| adds.dots()).map(|dot| (dot, 1)));
        alive.extend(parts.counter.runs().map(|(first, count, _)| (first, count)));
        if let Some(text) = &parts.text {
            alive.extend(text.presence.dots().map(|dot| (dot, 1)));
            alive.extend(text.runs.shown_spans().map(|span| (span.id(), u64::from(span.items.len()))));
        }
        if let Some(map) = &parts.map {
            alive.extend(map.presence.dots().map(|dot| (dot, 1)));
            map.children().for_each(|(_, child)| child.alive(to));
        }
        if let Some(list) = &parts.list {
            to[0].extend(list.presence.dots().map(|dot| (dot, 1)));
            list.runs.spans().flat_map(|span| span.items.slots()).for_each(|slot| slot.alive(to));
        }
        parts.rare.iter().for_each(|rare| rare.alive(to));
    }

    /// The live dots here and below that `base` covers.
    pub(crate) fn kept(&self, base: &Context) -> Kept {
        let mut dots = [Vec::new(), Vec::new()];
        self.alive(&mut dots);
        let old = |(first, count): (Dot, u64)| (first, count - new_among(first, count, base));
        let [alive, claims] = dots.map(|dots| dots.into_iter().map(old).collect());
        Kept { alive, claims }
    }
}

/// How many of `count` dots from `first` on `base` does not cover. These are the last ones.
fn new_among(first: Dot, count: u64, base: &Context) -> u64 {
    count.min((first.counter + count - 1).saturating_sub(base.last(first.actor)))
}

impl Parts {
    fn since(&self, base: &Context) -> Self {
        Self {
            map: self.map.as_ref().map(|map| map.since(base)),
            list: self.list.as_ref().map(|list| list.since(base).into()),
            text: self.text.as_ref().map(|text| {
                Text { presence: text.presence.since(base), runs: new_items(&text.runs, base) }.into()
            }),
            set: self.set.since(base).into(),
            counter: self.counter.since(base).into(),
            flag: self.flag.since(base).into(),
            rare: self.rare.as_ref().map(|rare| rare.since(base).into()),
        }
    }
}

impl Map {
    fn since(&self, base: &Context) -> Self {
        let children = self.children().map(|(key, child)| (key.into(), child.since(base)));
        Self::of(self.presence.since(base), children.filter(|(_, child)| !child.is_blank()).collect())
    }
}

impl List {
    fn since(&self, base: &Context) -> Self {
        let mut spans = Vec::new();
        for span in self.runs.spans() {
            let count = u64::from(span.items.len());
            let new = new_among(span.id(), count, base);
            for (at, slot) in span.items.slots().enumerate() {
                let (dot, mut slot_since) = (span.id().plus(at as u64), slot.since(base));
                if at as u64 >= count - new {
                    if slot.rare().is_some_and(|rare| rare.is_hidden) {
                        slot_since.hide();
                    }
                    let left = if at == 0 { span.left() } else { Some(span.id().plus(at as u64 - 1)) };
                    spans.push(Span::new(dot, left, span.right(), Run::new([slot_since].into())));
                } else if !slot_since.is_blank() {
                    spans.push(Span::new(dot, None, None, Run::new([slot_since].into())));
                }
            }
        }
        Self::of(self.presence.since(base), Sequence::unordered(spans))
    }
}

/// The items that `base` does not cover, with the neighbours that they were inserted between.
fn new_items<C: Items + Clone>(sequence: &Sequence<C>, base: &Context) -> Sequence<C> {
    let new = sequence.spans().filter_map(|span| {
        let count = span.items.len();
        match new_among(span.id(), count.into(), base) as u32 {
            0 => None,
            new if new == count => Some(span.clone()),
            new => Some(span.clone().split_off(count - new)),
        }
    });
    Sequence::unordered(new.collect())
}

impl Set {
    fn since(&self, base: &Context) -> Self {
        let members = self.members().map(|(member, adds)| (member.clone(), adds.since(base)));
        members.filter(|(_, adds)| !adds.is_empty()).collect()
    }
}

impl Counter {
    fn since(&self, base: &Context) -> Self {
        let runs = self.runs().map(|(first, count, each)| {
            let new = new_among(first, count, base);
            (first.plus(count - new), (new, each))
        });
        runs.filter(|(_, (count, _))| *count > 0).collect()
    }
}

impl RareParts {
    /// Includes all gone characters, since it is not known when they were removed.
    fn since(&self, base: &Context) -> Self {
        Self {
            folds: self.folds.since(base),
            marks: self.marks.since(base),
            returned: self.returned.since(base),
            moves: self.moves.since(base),
            tree: self.tree.since(base),
            ..Self::default()
        }
    }

    fn alive(&self, to: &mut [Vec<(Dot, u64)>; 2]) {
        let [alive, claims] = to;
        alive.extend(self.folds.dots().chain(self.marks.dots()).map(|dot| (dot, 1)));
        alive.extend(self.moves.iter().flat_map(|(_, claims)| claims.entries.dots()).map(|dot| (dot, 1)));
        alive.extend(self.tree.presence.dots().map(|dot| (dot, 1)));
        for node in self.tree.nodes.values() {
            alive.extend(node.alive.dots().map(|dot| (dot, 1)));
            claims.extend(node.claims.dots().map(|dot| (dot, 1)));
        }
        self.tree.nodes.values().for_each(|node| node.content.alive(to));
    }
}

impl Tree {
    fn since(&self, base: &Context) -> Self {
        let is_new = |dot: &Dot| !base.contains(*dot);
        let nodes = self.nodes.iter().map(|(id, node)| (id, node.since(base)));
        let rows = self.rows.iter().map(|(parent, row)| (*parent, new_items(row, base)));
        Self {
            presence: self.presence.since(base),
            nodes: nodes.filter(|(id, node)| is_new(id) || !node.is_blank()).collect(),
            spots: self.spots.iter().filter(|(dot, _)| is_new(dot)).map(|(dot, spot)| (dot, *spot)).collect(),
            rows: rows.filter(|(_, row)| !row.is_empty()).collect(),
            ..Self::default()
        }
    }
}
