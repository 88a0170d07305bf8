//! Writes a document's columns.

use alloc::{vec, vec::Vec};

use crate::{
    actor::Dot,
    snapshot::{Format, RUNS_PER_BYTE, column, forms::Forms, origin, part},
    state::counter::Counter,
    state::entries::Entries,
    state::list::List,
    state::map::Map,
    state::sequence::{Items, Sequence, Span},
    state::set::Set,
    state::slot::{Slot, Written},
    state::text::Text,
    value::Scalar,
    wire::{put_u64, write_scalar},
};

pub(crate) struct Sink {
    /// Maps the local number of an author to its number in the snapshot.
    numbers: Vec<u32>,
    /// The lowest format that has all that was written.
    pub(crate) format: Format,
    /// For each author, the last counter that was written. Dots are written as differences from it.
    last: Vec<u64>,
    time: u64,
    integer: i64,
    key: Vec<u8>,
    forms: Forms,
    pub(crate) shape: Vec<u8>,
    text: Vec<u8>,
    actors: Vec<i64>,
    counters: Vec<i64>,
    times: Vec<i64>,
    lengths: Vec<i64>,
    origin_authors: Vec<i64>,
    origin_steps: Vec<i64>,
    integers: Vec<i64>,
    shared: Vec<i64>,
    rests: Vec<i64>,
}

impl Sink {
    pub(crate) fn new(numbers: Vec<u32>) -> Self {
        Self {
            last: vec![0; numbers.len()],
            numbers,
            format: Format::First,
            time: 0,
            integer: 0,
            key: Vec::new(),
            forms: Forms::default(),
            shape: Vec::new(),
            text: Vec::new(),
            actors: Vec::new(),
            counters: Vec::new(),
            times: Vec::new(),
            lengths: Vec::new(),
            origin_authors: Vec::new(),
            origin_steps: Vec::new(),
            integers: Vec::new(),
            shared: Vec::new(),
            rests: Vec::new(),
        }
    }

    pub(crate) fn into_columns(self) -> Vec<Vec<u8>> {
        let mut columns = Vec::from([self.shape, self.text]);
        columns.extend(
            [&self.actors, &self.counters, &self.times, &self.lengths].map(|column| column::write(column)),
        );
        columns.extend([&self.origin_authors, &self.origin_steps].map(|column| column::write(column)));
        columns.extend([&self.integers, &self.shared, &self.rests].map(|column| column::write(column)));
        columns
    }

    fn number(&self, actor: u32) -> u32 {
        self.numbers.get(actor as usize).copied().unwrap_or(u32::MAX)
    }

    /// Sorts items by the snapshot's numbers of authors, since local numbers differ between
    /// replicas.
    pub(crate) fn canonical<T>(&self, mut items: Vec<T>, dot: impl Fn(&T) -> Dot) -> Vec<T> {
        items.sort_by_key(|item| (self.number(dot(item).actor), dot(item).counter));
        items
    }

    /// Entries in the order of `canonical`. Usually there is only one, which needs no sorting.
    fn in_order<'a, V>(&self, entries: &'a Entries<V>) -> impl Iterator<Item = (Dot, &'a V)> + use<'a, V> {
        let (one, many) = match entries {
            Entries::Few(_) | Entries::Many(_) => {
                (None, self.canonical(entries.iter().collect(), |entry| entry.0))
            }
            few => (few.iter().next(), Vec::new()),
        };
        one.into_iter().chain(many)
    }

    /// Writes a dot as the difference from the last one of its author.
    pub(crate) fn dot(&mut self, dot: Dot) {
        let number = self.number(dot.actor);
        self.actors.push(number.into());
        if let Some(last) = self.last.get_mut(number as usize) {
            self.counters.push(dot.counter as i64 - *last as i64);
            *last = dot.counter;
        }
    }

    fn length(&mut self, length: usize) {
        self.lengths.push(length as i64);
    }

    /// Recursion is bounded by `MAX_DEPTH`, as the document is.
    pub(crate) fn slot(&mut self, slot: &Slot) {
        let rare = slot.rare().filter(|rare| !rare.is_saved_blank());
        if rare.is_some() {
            self.shape.push(part::EXTRA);
        }
        self.shape.push(part::of(slot));
        self.register(slot.register());
        let Some(parts) = slot.parts() else { return };
        parts.map.iter().for_each(|map| self.map(map));
        parts.list.iter().for_each(|list| self.list(list));
        parts.text.iter().for_each(|text| self.body(text));
        if !parts.set.is_empty() {
            self.set(&parts.set);
        }
        if !parts.counter.is_empty() {
            self.counter(&parts.counter);
        }
        if !parts.flag.is_empty() {
            self.marks(&parts.flag);
        }
        rare.iter().for_each(|rare| self.rare(rare));
    }

    fn register(&mut self, register: &Entries<Written>) {
        if register.len() > 1 {
            put_u64(register.len() as u64, &mut self.shape);
        }
        for (dot, written) in self.in_order(register) {
            self.dot(dot);
            self.clock(written.unix_ms);
            self.scalar(&written.scalar);
        }
    }

    /// Writes a time as the difference from the one before.
    pub(crate) fn clock(&mut self, unix_ms: u64) {
        self.times.push(unix_ms.wrapping_sub(self.time) as i64);
        self.time = unix_ms;
    }

    /// Writes a scalar: its tag to the shape column, a string to the text column, and an integer to
    /// the column of integers.
    pub(crate) fn scalar(&mut self, scalar: &Scalar) {
        match scalar {
            Scalar::Int(number) => {
                self.shape.push(3);
                self.integer(*number);
            }
            Scalar::String(text) => {
                self.shape.push(5);
                self.length(text.len());
                self.text.extend_from_slice(text.as_bytes());
            }
            other => write_scalar(other, &mut self.shape),
        }
    }

    /// Writes an integer as the difference from the one before.
    fn integer(&mut self, number: i64) {
        self.integers.push(number.wrapping_sub(self.integer));
        self.integer = number;
    }

    /// Writes dots without values, such as own marks: their number, one byte for each, and their
    /// dots.
    pub(crate) fn marks(&mut self, marks: &Entries<()>) {
        put_u64(marks.len() as u64, &mut self.shape);
        for (dot, ()) in self.in_order(marks) {
            self.shape.push(0);
            self.dot(dot);
        }
    }

    fn map(&mut self, map: &Map) {
        self.marks(&map.presence);
        put_u64(map.child_count() as u64, &mut self.shape);
        self.key.clear();
        let mut form = self.forms.open();
        for (at, (key, child)) in map.keyed_children().enumerate() {
            let is_known = form.visit(at, key);
            if is_known {
                self.shared.push(-1);
            } else {
                self.front_coded(key.as_bytes());
            }
            self.slot(child);
            self.key.clear();
            self.key.extend_from_slice(key.as_bytes());
        }
        self.forms.close(form);
    }

    /// Writes a key without the bytes that it shares with the one before.
    fn front_coded(&mut self, key: &[u8]) {
        let shared = self.key.iter().zip(key).take_while(|(a, b)| a == b).count();
        let lengths = [shared as i64, (key.len() - shared) as i64];
        self.shared.push(lengths[0]);
        self.rests.push(lengths[1]);
        self.text.extend_from_slice(key.get(shared..).unwrap_or_default());
    }

    fn set(&mut self, set: &Set) {
        put_u64(set.len() as u64, &mut self.shape);
        for (member, adds) in set.members() {
            self.scalar(member);
            self.marks(adds);
        }
    }

    fn counter(&mut self, counter: &Counter) {
        let runs = self.canonical(counter.runs().collect(), |run| run.0);
        put_u64(runs.len() as u64, &mut self.shape);
        self.shape.resize(self.shape.len() + runs.len().div_ceil(RUNS_PER_BYTE), 0);
        for (first, count, each) in runs {
            self.dot(first);
            self.length(count as usize);
            self.integer(each);
        }
    }

    fn list(&mut self, list: &List) {
        self.marks(&list.presence);
        for span in self.runs(&list.runs) {
            for slot in span.items.slots() {
                self.slot(slot);
            }
        }
    }

    /// Writes a text: its runs, the lengths of its visible and removed parts in turn, and its
    /// visible characters.
    fn body(&mut self, text: &Text) {
        self.marks(&text.presence);
        let mut alive = true;
        let mut count = 0;
        for part in self.runs(&text.runs) {
            if (part.items.visible() > 0) != alive {
                self.length(count);
                count = 0;
                alive = !alive;
            }
            count += part.items.len() as usize;
            self.text.extend_from_slice(part.items.bytes());
        }
        self.length(count);
    }

    /// Writes runs of items that are as long as possible, by dot. Returns the spans that hold them,
    /// in this order.
    pub(crate) fn runs<'a, C: Items>(&mut self, sequence: &'a Sequence<C>) -> Vec<&'a Span<C>> {
        let named = sequence.spans().map(|span| (self.number(span.id().actor), span.id().counter, span));
        let mut spans: Vec<(u32, u64, &Span<C>)> = named.collect();
        spans.sort_unstable_by_key(|span| (span.0, span.1));
        let spans: Vec<&Span<C>> = spans.into_iter().map(|span| span.2).collect();
        let runs = || spans.chunk_by(|span, next| span.continues(next));
        put_u64(runs().count() as u64, &mut self.shape);
        for run in runs() {
            let Some(first) = run.first() else { continue };
            let count: usize = run.iter().map(|part| part.items.len() as usize).sum();
            self.origins(first);
            self.dot(first.id());
            self.length(count);
            let number = self.number(first.id().actor) as usize;
            if let Some(last) = self.last.get_mut(number) {
                *last = first.id().counter + count as u64;
            }
        }
        spans
    }

    /// Writes the neighbours: the left one as a step back from the run, the right one as a step
    /// from the left.
    fn origins<C>(&mut self, span: &Span<C>) {
        let tag = origin::of(span.left(), span.right());
        self.shape.push(tag);
        let mut from = span.id();
        for dot in [span.left(), span.right().filter(|_| tag & origin::RIGHT > 0)].into_iter().flatten() {
            self.origin_authors.push(i64::from(self.number(dot.actor)));
            self.origin_steps.push(dot.counter as i64 - from.counter as i64);
            from = dot;
        }
    }
}
