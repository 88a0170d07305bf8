//! Reads the columns of a document. The bytes may come from an attacker.

use alloc::{borrow::Cow, vec::Vec};
use core::cmp::Ordering;

use crate::{
    actor::{Actors, Dot},
    fault::{DecodeError, LoadError},
    snapshot::{
        COLUMNS, Format, RUNS_PER_BYTE,
        column::Column,
        forms::{Form, Forms},
        origin, part,
        used::Used,
    },
    state::context::Context,
    state::counter::Counter,
    state::elements::{RUN_ITEMS_MAX, Run},
    state::entries::Entries,
    state::join::place_all,
    state::list::List,
    state::map::{Key, Map},
    state::sequence::{Gap, Items, Sequence, Span},
    state::set::Set,
    state::slot::{Slot, Written},
    state::text::{self, Text},
    value::Scalar,
    wire::{MAX_COUNTER, MAX_DEPTH, MAX_KEY_BYTES, Reader, read_scalar},
};

/// Room for at most this many members of a map is allocated before they are read.
const CHILDREN_AT_ONCE: usize = 64;

pub(crate) struct Source<'a> {
    table: &'a [u32],
    context: &'a Context,
    /// The version at which the document was compacted.
    pub(crate) floor: &'a Context,
    pub(crate) known: &'a Actors,
    /// In an update, old items may be missing. The replica that joins it must have them, and checks
    /// that.
    pub(crate) is_update: bool,
    /// The lowest format that has all that was read.
    pub(crate) format: Format,
    /// Whether reading has shown that the bytes so far are the only encoding of their content.
    pub(crate) is_checked: bool,
    last: Vec<u64>,
    time: u64,
    pub(crate) shape: Reader<'a>,
    text: Reader<'a>,
    actors: Column<'a>,
    counters: Column<'a>,
    times: Column<'a>,
    lengths: Column<'a>,
    origin_authors: Column<'a>,
    origins: Column<'a>,
    /// Differences from one integer to the next.
    integers: Column<'a>,
    /// For each key, how many bytes it shares with the one before it, and the length of the rest.
    shared: Column<'a>,
    rests: Column<'a>,
    integer: i64,
    forms: Forms,
    /// Dots of writes and marks, and items of sequences: each may occur once.
    used: Used,
    items: Used,
}

impl<'a> Source<'a> {
    /// `table` maps the snapshot's numbers of authors to local ones.
    pub(crate) fn new(
        columns: &'a [Cow<'_, [u8]>; COLUMNS],
        table: &'a [u32],
        [context, floor]: [&'a Context; 2],
        known: &'a Actors,
    ) -> Self {
        let [shape, text, actors, counters, times, lengths, origin_authors, origins, integers, shared, rests] =
            columns;
        Self {
            table,
            context,
            floor,
            known,
            is_update: false,
            format: Format::First,
            is_checked: true,
            last: alloc::vec![0; table.len()],
            time: 0,
            shape: Reader::new(shape),
            text: Reader::new(text),
            actors: Column::new(actors),
            counters: Column::new(counters),
            times: Column::new(times),
            lengths: Column::new(lengths),
            origin_authors: Column::new(origin_authors),
            origins: Column::new(origins),
            integers: Column::new(integers),
            shared: Column::new(shared),
            rests: Column::new(rests),
            integer: 0,
            forms: Forms::default(),
            used: Used::default(),
            items: Used::default(),
        }
    }

    /// Checks that every column was read to its end, and that no dot is used twice.
    pub(crate) fn finish(self) -> Result<(), LoadError> {
        let numbers = [&self.actors, &self.counters, &self.times, &self.lengths, &self.integers];
        let others = [&self.origin_authors, &self.origins, &self.shared, &self.rests];
        if !self.shape.is_empty()
            || !self.text.is_empty()
            || !numbers.iter().chain(&others).all(|column| column.is_done())
        {
            return Err(DecodeError::Leftover.into());
        }
        self.used.check(self.context)?;
        self.items.check(self.context)
    }

    /// Reads `count` consecutive dots, which must be within the context. The next dot of their
    /// author is read as a difference from the first dot plus `past`.
    #[inline(always)]
    pub(crate) fn dots(&mut self, count: u64, past: u64) -> Result<Dot, LoadError> {
        let number = usize::try_from(self.actors.next()?).map_err(|_| DecodeError::Invalid)?;
        let step = self.counters.next()?;
        let (local, last) =
            self.table.get(number).zip(self.last.get_mut(number)).ok_or(DecodeError::Invalid)?;
        let counter = last.checked_add_signed(step).filter(|c| (1..=MAX_COUNTER).contains(c));
        let dot = Dot::new(*local, counter.ok_or(DecodeError::Invalid)?);
        *last = dot.counter + past;
        if count == 0 || count > MAX_COUNTER || !self.context.contains(dot.plus(count - 1)) {
            return Err(LoadError::Inconsistent);
        }
        Ok(dot)
    }

    #[inline(always)]
    pub(crate) fn used_dots(&mut self, count: u64) -> Result<Dot, LoadError> {
        let dot = self.dots(count, 0)?;
        self.used.push(dot, count);
        Ok(dot)
    }

    /// Checks that the dots of a list ascend by their authors' bytes, then by counter. A snapshot
    /// numbers authors in this order.
    pub(crate) fn ascend(&self, last: &mut Option<Dot>, dot: Dot) -> Result<(), DecodeError> {
        let is_next = last.is_none_or(|last| self.known.compare(last, dot) == Ordering::Less);
        *last = Some(dot);
        if is_next { Ok(()) } else { Err(DecodeError::NotCanonical) }
    }

    fn length(&mut self) -> Result<usize, DecodeError> {
        to_length(self.lengths.next()?)
    }

    /// Recursion is bounded by `MAX_DEPTH`.
    #[inline(always)]
    pub(crate) fn slot(&mut self, depth: usize) -> Result<Slot, LoadError> {
        if depth > MAX_DEPTH {
            return Err(DecodeError::TooDeep.into());
        }
        match self.shape.u8()? {
            0 => Ok(Slot::BLANK),
            part::ONE => self.written().map(|(dot, written)| Slot::Plain(Entries::one(dot, written))),
            tag => self.other_slot(tag, depth),
        }
    }

    /// Reads a place that holds more than one scalar.
    #[inline(never)]
    fn other_slot(&mut self, mut tag: u8, depth: usize) -> Result<Slot, LoadError> {
        let has_extra = tag == part::EXTRA;
        if has_extra {
            tag = self.shape.u8()?;
        }
        let mut slot = Slot::Plain(self.register(tag)?);
        if tag & !(part::ONE | part::MANY) == 0 && !has_extra {
            return if part::of(&slot) == tag { Ok(slot) } else { Err(DecodeError::NotCanonical.into()) };
        }
        let map = if tag & part::MAP > 0 { Some(self.map(depth)?) } else { None };
        let list = if tag & part::LIST > 0 { Some(self.list(depth)?.into()) } else { None };
        let text = if tag & part::TEXT > 0 { Some(self.body()?.into()) } else { None };
        let set = if tag & part::SET > 0 { self.set()? } else { Set::default() };
        let counter = if tag & part::COUNTER > 0 { self.counter()? } else { Counter::default() };
        let flag = if tag & part::FLAG > 0 { self.marks()? } else { Entries::Empty };
        slot.edit_parts(|parts| {
            parts.map = map;
            parts.list = list;
            parts.text = text;
            parts.set = set.into();
            parts.counter = counter.into();
            parts.flag = flag.into();
        });
        if part::of(&slot) != tag {
            return Err(DecodeError::NotCanonical.into());
        }
        if has_extra {
            self.rare(&mut slot, depth)?;
        }
        Ok(slot)
    }

    fn register(&mut self, tag: u8) -> Result<Entries<Written>, LoadError> {
        let count = match tag & (part::ONE | part::MANY) {
            0 => 0,
            part::ONE => 1,
            part::MANY => self.shape.count(1)?,
            _ => return Err(DecodeError::NotCanonical.into()),
        };
        let mut register = Entries::Empty;
        let mut last = None;
        for _ in 0..count {
            let (dot, written) = self.written()?;
            self.ascend(&mut last, dot)?;
            register.insert(dot, written);
        }
        Ok(register)
    }

    #[inline(always)]
    fn written(&mut self) -> Result<(Dot, Written), LoadError> {
        Ok((self.used_dots(1)?, Written { unix_ms: self.clock()?, scalar: self.scalar()? }))
    }

    pub(crate) fn clock(&mut self) -> Result<u64, LoadError> {
        self.time = self.time.wrapping_add(self.times.next()? as u64);
        Ok(self.time)
    }

    #[inline(always)]
    pub(crate) fn scalar(&mut self) -> Result<Scalar, LoadError> {
        match self.shape.rest().first() {
            Some(5) => self.shape.u8()?,
            Some(3) => {
                self.shape.u8()?;
                return Ok(self.integer()?.into());
            }
            _ => return Ok(read_scalar(&mut self.shape)?),
        };
        let count = self.length()?;
        let bytes = self.text.take(count)?;
        Ok(core::str::from_utf8(bytes).map_err(|_| DecodeError::Invalid)?.into())
    }

    /// Reads an integer, which is written as the difference from the one before.
    fn integer(&mut self) -> Result<i64, DecodeError> {
        self.integer = self.integer.wrapping_add(self.integers.next()?);
        Ok(self.integer)
    }

    pub(crate) fn marks(&mut self) -> Result<Entries<()>, LoadError> {
        let mut marks = Entries::Empty;
        let mut last = None;
        for _ in 0..self.shape.count(1)? {
            if self.shape.u8()? != 0 {
                return Err(DecodeError::Invalid.into());
            }
            let dot = self.used_dots(1)?;
            self.ascend(&mut last, dot)?;
            marks.insert(dot, ());
        }
        Ok(marks)
    }

    fn map(&mut self, depth: usize) -> Result<Map, LoadError> {
        let presence = self.marks()?;
        let count = self.shape.count(1)?;
        let mut children: Vec<(Key, Slot)> = Vec::with_capacity(count.min(CHILDREN_AT_ONCE));
        let mut form = self.forms.open();
        for at in 0..count {
            let key = self.key(at, &mut form, children.last().map(|last| &last.0))?;
            let child = self.slot(depth + 1)?;
            if child.is_blank() {
                return Err(DecodeError::NotCanonical.into());
            }
            children.push((key, child));
        }
        self.forms.close(form);
        Ok(Map::of(presence, children))
    }

    /// Reads the key with the index `at`, which must be greater than the one `before` it.
    fn key(&mut self, at: usize, form: &mut Form, before: Option<&Key>) -> Result<Key, LoadError> {
        let shared = self.shared.next()?;
        if shared == -1 {
            let known = form.repeat(at).filter(|known| Some(*known) > before);
            return Ok(known.ok_or(DecodeError::NotCanonical)?.clone());
        }
        let (shared, rest) = (to_length(shared)?, to_length(self.rests.next()?)?);
        if rest > MAX_KEY_BYTES || shared + rest > MAX_KEY_BYTES {
            return Err(DecodeError::TooLarge.into());
        }
        let rest = self.text.take(rest)?;
        let bytes = before.map(Key::as_bytes).unwrap_or_default();
        // The key must be greater, and must share no further byte.
        let start = bytes.get(..shared).filter(|_| at == 0 || rest.first() > bytes.get(shared));
        let key = Key::of_parts(start.ok_or(DecodeError::NotCanonical)?, rest).ok_or(DecodeError::Invalid)?;
        if form.visit(at, &key) { Err(DecodeError::NotCanonical.into()) } else { Ok(key) }
    }

    fn set(&mut self) -> Result<Set, LoadError> {
        let mut members: Vec<(Scalar, Entries<()>)> = Vec::new();
        for _ in 0..self.shape.count(2)? {
            let member = self.scalar()?;
            let adds = self.marks()?;
            if adds.is_empty() || members.last().is_some_and(|last| last.0 >= member) {
                return Err(DecodeError::NotCanonical.into());
            }
            members.push((member, adds));
        }
        Ok(members.into_iter().collect())
    }

    fn counter(&mut self) -> Result<Counter, LoadError> {
        let count = self.counter_runs()?;
        let mut runs: Vec<(Dot, (u64, i64))> = Vec::new();
        let mut last = None;
        for _ in 0..count {
            let (count, each) = (self.length()? as u64, self.integer()?);
            let first = self.used_dots(count)?;
            self.ascend(&mut last, first)?;
            if runs.last().is_some_and(|(dot, run)| dot.plus(run.0) == first && run.1 == each) {
                return Err(DecodeError::NotCanonical.into());
            }
            runs.push((first, (count, each)));
        }
        Ok(runs.into_iter().collect())
    }

    /// Reads how many runs a counter has. Zero bytes follow, one for four runs, so that a small
    /// snapshot cannot claim many.
    fn counter_runs(&mut self) -> Result<usize, LoadError> {
        let count = usize::try_from(self.shape.u64()?).map_err(|_| DecodeError::TooLarge)?;
        let bytes = self.shape.take(count.div_ceil(RUNS_PER_BYTE))?;
        if bytes.iter().all(|byte| *byte == 0) { Ok(count) } else { Err(DecodeError::Invalid.into()) }
    }

    fn list(&mut self, depth: usize) -> Result<List, LoadError> {
        let presence = self.marks()?;
        let claims = self.claims()?;
        let mut missing = Vec::with_capacity(claims.len());
        for Claim { id, count, gap } in claims {
            let (mut left, right) = (gap.left(), gap.right());
            let mut at = 0;
            while at < count {
                let length = (count - at).min(RUN_ITEMS_MAX as u64);
                missing.push(Span::new(id.plus(at), left, right, self.run(length as usize, depth + 1)?));
                at += length;
                left = Some(id.plus(at - 1));
            }
        }
        Ok(List::of(presence, self.placed(missing)?))
    }

    /// Reads `count` elements of a list.
    fn run(&mut self, count: usize, depth: usize) -> Result<Run, LoadError> {
        if count == 1 {
            return self.slot(depth).map(Run::from);
        }
        let mut slots = Vec::with_capacity(count);
        for _ in 0..count {
            slots.push(self.slot(depth)?);
        }
        Ok(Run::new(slots))
    }

    fn body(&mut self) -> Result<Text, LoadError> {
        let presence = self.marks()?;
        let claims = self.claims()?;
        // Most runs are split into several spans, since some of their characters are removed.
        let mut missing = Vec::with_capacity(2 * claims.len());
        let (mut alive, mut left_alike) = (true, self.length()? as u64);
        for Claim { id, count, gap } in claims {
            let (mut left, right) = (gap.left(), gap.right());
            let mut at = 0;
            while at < count {
                if left_alike == 0 {
                    alive = !alive;
                    left_alike = self.length()? as u64;
                    if left_alike == 0 {
                        return Err(DecodeError::NotCanonical.into());
                    }
                }
                let dot = id.plus(at);
                let items = self.characters(alive, left_alike.min(count - at))?;
                let taken = u64::from(items.len());
                left_alike -= taken;
                at += taken;
                missing.push(Span::new(dot, left, right, items));
                left = Some(dot.plus(taken - 1));
            }
        }
        if left_alike > 0 {
            return Err(DecodeError::NotCanonical.into());
        }
        Ok(Text { presence, runs: self.placed(missing)? })
    }

    /// Reads at most `wanted` characters, and at least one.
    fn characters(&mut self, alive: bool, wanted: u64) -> Result<text::Slice<'a>, LoadError> {
        if !alive {
            return Ok(text::Slice::removed(u32::try_from(wanted).unwrap_or(u32::MAX)));
        }
        let wanted = wanted.min(text::RUN_CHARS_MAX.into()) as usize;
        let rest = self.text.rest();
        let bytes = match rest.get(..wanted) {
            Some(ascii) if ascii.is_ascii() => wanted,
            _ => bytes_of(rest, wanted).ok_or(DecodeError::Truncated)?,
        };
        let slice = core::str::from_utf8(self.text.take(bytes)?).map_err(|_| DecodeError::Invalid)?;
        Ok(text::Slice::live(slice, wanted as u32))
    }

    /// Reads the runs of a sequence, without their items. Each has its own byte, which bounds their
    /// number.
    pub(crate) fn claims(&mut self) -> Result<Vec<Claim>, LoadError> {
        let count = self.shape.count(1)?;
        let mut claims = Vec::with_capacity(count);
        let mut last = None;
        for _ in 0..count {
            let tag = self.shape.u8()?;
            if tag & !(origin::LEFT | origin::RIGHT | origin::NEXT) != 0 {
                return Err(DecodeError::Invalid.into());
            }
            let raw_left = if tag & origin::LEFT > 0 { Some(self.origin()?) } else { None };
            let raw_right = if tag & origin::RIGHT > 0 { Some(self.origin()?) } else { None };
            let count = u64::from(u32::try_from(self.length()?).map_err(|_| DecodeError::TooLarge)?);
            let id = self.dots(count, count)?;
            self.items.push(id, count);
            let left = raw_left.map(|(actor, step)| step_from(id, actor, step)).transpose()?;
            let base = left.unwrap_or(id);
            let right = match raw_right {
                Some((actor, step)) => Some(step_from(base, actor, step)?),
                None => left.filter(|_| tag & origin::NEXT > 0).map(|left| left.plus(1)),
            };
            let claim = Claim { id, count, gap: Gap::new(left, right) };
            if claim.tag() != tag || claims.last().is_some_and(|last: &Claim| last.continues(&claim)) {
                return Err(DecodeError::NotCanonical.into());
            }
            self.ascend(&mut last, id)?;
            claims.push(claim);
        }
        Ok(claims)
    }

    fn origin(&mut self) -> Result<(u32, i64), LoadError> {
        let number = usize::try_from(self.origin_authors.next()?).map_err(|_| DecodeError::Invalid)?;
        let actor = *self.table.get(number).ok_or(DecodeError::Invalid)?;
        Ok((actor, self.origins.next()?))
    }

    pub(crate) fn placed<S: Items, C: Items + From<S>>(
        &self,
        missing: Vec<Span<S>>,
    ) -> Result<Sequence<C>, LoadError> {
        if self.is_update {
            return Ok(Sequence::unordered(missing.into_iter().map(Span::into_kept).collect()));
        }
        let (mut sequence, rest) = Sequence::assemble(missing, self.known);
        let failed = place_all(&mut sequence, rest, self.known);
        if failed > 0 { Err(LoadError::Inconsistent) } else { Ok(sequence) }
    }
}

/// A run as the snapshot has it: its dots and its neighbours.
pub(crate) struct Claim {
    pub(crate) id: Dot,
    pub(crate) count: u64,
    pub(crate) gap: Gap,
}

impl Claim {
    /// Its byte in the shape column.
    fn tag(&self) -> u8 {
        origin::of(self.gap.left(), self.gap.right())
    }

    /// Whether a writer would have written both as one run.
    fn continues(&self, next: &Self) -> bool {
        let end = self.id.plus(self.count);
        end == next.id && next.gap.left() == Some(self.id.plus(self.count - 1)) && self.gap.ends_as(&next.gap)
    }
}

/// How many bytes the first `count` characters take, computed from the first byte of each.
fn bytes_of(text: &[u8], count: usize) -> Option<usize> {
    let mut bytes = 0;
    for _ in 0..count {
        bytes += match *text.get(bytes)? {
            0..0x80 => 1,
            0x80..0xe0 => 2,
            0xe0..0xf0 => 3,
            _ => 4,
        };
    }
    Some(bytes)
}

fn to_length(number: i64) -> Result<usize, DecodeError> {
    usize::try_from(number).map_err(|_| DecodeError::Invalid)
}

fn step_from(base: Dot, actor: u32, step: i64) -> Result<Dot, DecodeError> {
    let counter = base.counter.checked_add_signed(step).filter(|counter| (1..=MAX_COUNTER).contains(counter));
    Ok(Dot::new(actor, counter.ok_or(DecodeError::Invalid)?))
}
