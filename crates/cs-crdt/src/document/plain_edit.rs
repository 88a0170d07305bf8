//! The fast path for transactions of one simple edit. It writes the same bytes as
//! [`Document::edit`].

use alloc::vec::Vec;
use core::mem;

use crate::{
    actor::{Actors, Dot},
    change::Kind,
    document::Document,
    document::plain::ACTORS_MAX,
    document::typing::TextEdit,
    fault::EditError,
    path::{Path, Step},
    state::context::{Context, Seen},
    state::entries::Entries,
    state::sequence::Gap,
    state::slot::{Slot, Written},
    value::Scalar,
    wire::{CHANGE_VERSION, MAX_COUNTER, MAX_DEPTH, MAX_KEY_BYTES, put_i64, put_u64, write_scalar},
};

/// Maximum bytes of a string here. For a longer one, the general path checks the size of the
/// change.
const TEXT_MAX: usize = 1 << 20;

impl Document {
    /// Puts a scalar at `path`, as a transaction of its own. The same as [`edit`](Self::edit) with
    /// [`set`](crate::Transaction::set), and several times faster.
    ///
    /// # Errors
    /// Those of [`Transaction::set`](crate::Transaction::set).
    pub fn set(
        &mut self,
        unix_ms: u64,
        path: &Path,
        value: impl Into<Scalar>,
    ) -> Result<Option<Vec<u8>>, EditError> {
        let mut scalar = value.into();
        match self.plain_set(unix_ms, path, &mut scalar) {
            Some(change) => Ok(Some(change)),
            None => self.edit(unix_ms, |tx| tx.set(path, scalar)),
        }
    }

    /// Inserts a scalar before the element `index` of the list at `path`, as a transaction of its
    /// own. The same as [`edit`](Self::edit) with [`insert`](crate::Transaction::insert), and
    /// several times faster.
    ///
    /// # Errors
    /// Those of [`Transaction::insert`](crate::Transaction::insert).
    pub fn insert(
        &mut self,
        unix_ms: u64,
        path: &Path,
        index: usize,
        value: impl Into<Scalar>,
    ) -> Result<Option<Vec<u8>>, EditError> {
        let mut scalar = value.into();
        match self.plain_insert(unix_ms, path, index, &mut scalar) {
            Some(change) => Ok(Some(change)),
            None => self.edit(unix_ms, |tx| tx.insert(path, index, scalar)),
        }
    }

    /// Adds `by` to the counter at `path`, as a transaction of its own. The same as
    /// [`edit`](Self::edit) with [`increment`](crate::Transaction::increment), and several times
    /// faster.
    ///
    /// # Errors
    /// Those of [`Transaction::increment`](crate::Transaction::increment).
    pub fn increment(&mut self, unix_ms: u64, path: &Path, by: i64) -> Result<Option<Vec<u8>>, EditError> {
        match self.plain_increment(unix_ms, path, by) {
            Some(change) => Ok(Some(change)),
            None => self.edit(unix_ms, |tx| tx.increment(path, by)),
        }
    }

    /// Adds a member to the set at `path`, as a transaction of its own. The same as
    /// [`edit`](Self::edit) with [`add`](crate::Transaction::add), and several times faster.
    ///
    /// # Errors
    /// Those of [`Transaction::add`](crate::Transaction::add).
    pub fn add(
        &mut self,
        unix_ms: u64,
        path: &Path,
        member: impl Into<Scalar>,
    ) -> Result<Option<Vec<u8>>, EditError> {
        let member = member.into();
        match self.plain_member(unix_ms, path, &member, true) {
            Some(change) => Ok(change),
            None => self.edit(unix_ms, |tx| tx.add(path, member)),
        }
    }

    /// Takes a member out of the set at `path`, as a transaction of its own. The same as
    /// [`edit`](Self::edit) with [`discard`](crate::Transaction::discard), and several times
    /// faster.
    ///
    /// # Errors
    /// Those of [`Transaction::discard`](crate::Transaction::discard).
    pub fn discard(
        &mut self,
        unix_ms: u64,
        path: &Path,
        member: impl Into<Scalar>,
    ) -> Result<Option<Vec<u8>>, EditError> {
        let member = member.into();
        match self.plain_member(unix_ms, path, &member, false) {
            Some(change) => Ok(change),
            None => self.edit(unix_ms, |tx| tx.discard(path, member)),
        }
    }

    fn plain_set(&mut self, unix_ms: u64, path: &Path, scalar: &mut Scalar) -> Option<Vec<u8>> {
        let (Step::Key(key), above) = path.0.split_last()? else { return None };
        let author = self.plain_author()?;
        let first = self.next_dot(author)?;
        if key.len() > MAX_KEY_BYTES || above.len() >= MAX_DEPTH || !is_small(scalar) {
            return None;
        }
        let mut heading = Heading::new(&self.state.actors, &self.state.context, &self.told, author)?;
        let map = self.state.root.below(above.iter().map(key_of))?.lasting_map()?;
        let change = map.write(key, |register| {
            let seen = register.dots().collect();
            heading.mention(&seen)?;
            let change = heading.single(first, unix_ms, path, &seen, |out| {
                out.push(0);
                write_scalar(scalar, out);
            });
            *register = Entries::one(first, Written { unix_ms, scalar: mem::take(scalar) });
            Some(change)
        })?;
        self.advance_own(author, first.counter);
        Some(change)
    }

    fn plain_insert(
        &mut self,
        unix_ms: u64,
        path: &Path,
        index: usize,
        scalar: &mut Scalar,
    ) -> Option<Vec<u8>> {
        let author = self.plain_author()?;
        let first = self.next_dot(author).filter(|_| is_small(scalar) && path.0.len() < MAX_DEPTH)?;
        let actors = &self.state.actors;
        let mut heading = Heading::new(actors, &self.state.context, &self.told, author)?;
        let list = self.state.root.below(path.0.iter().map(key_of))?.lasting_list()?;
        list.runs.seek(index.saturating_sub(1));
        let (left, right) = list.runs.gap(index)?;
        left.iter().chain(&right).try_for_each(|dot| heading.table.mention(dot.actor, actors))?;
        let change = heading.single(first, unix_ms, path, &Seen::default(), |out| {
            out.push(9);
            heading.table.gap(Gap::new(left, right), first.counter, out);
            out.push(1);
            write_scalar(scalar, out);
        });
        list.insert(first, left, right, [Slot::of(first, unix_ms, mem::take(scalar))], actors);
        self.advance_own(author, first.counter);
        Some(change)
    }

    fn plain_increment(&mut self, unix_ms: u64, path: &Path, by: i64) -> Option<Vec<u8>> {
        let author = self.plain_author()?;
        let first = self.next_dot(author)?;
        let heading = Heading::new(&self.state.actors, &self.state.context, &self.told, author)?;
        let slot = self.state.root.below(path.0.iter().map(key_of))?;
        let parts = if slot.kind() == Some(Kind::Counter) { slot.parts_mut()? } else { return None };
        parts.counter.add(first, 1, by);
        let change = heading.single(first, unix_ms, path, &Seen::default(), |out| {
            out.push(5);
            put_i64(by, out);
        });
        self.advance_own(author, first.counter);
        Some(change)
    }

    #[allow(clippy::option_option, reason = "outer: the general path decides; inner: no change")]
    fn plain_member(
        &mut self,
        unix_ms: u64,
        path: &Path,
        member: &Scalar,
        is_in: bool,
    ) -> Option<Option<Vec<u8>>> {
        let author = self.plain_author()?;
        let first = self.next_dot(author).filter(|_| is_small(member))?;
        let mut heading = Heading::new(&self.state.actors, &self.state.context, &self.told, author)?;
        let slot = self.state.root.below(path.0.iter().map(key_of))?;
        let set = if slot.kind() == Some(Kind::Set) { &mut *slot.parts_mut()?.set } else { return None };
        let seen = set.seen(member);
        heading.mention(&seen)?;
        match is_in {
            true => set.add(member.clone(), first, &seen),
            false if seen.is_empty() => return Some(None),
            false if set.len() == 1 => return None,
            false => set.discard(member, &seen),
        }
        let change = heading.single(first, unix_ms, path, &seen, |out| {
            out.push(if is_in { 7 } else { 8 });
            write_scalar(member, out);
        });
        self.advance_own(author, first.counter);
        Some(Some(change))
    }

    /// Returns the number of this replica's actor if its edits may take the fast path. First turns
    /// the recorded keystrokes into a change.
    pub(crate) fn plain_author(&mut self) -> Option<u32> {
        self.close_typing();
        let is_plain = !self.is_attended() && !self.writer.is_shared();
        is_plain.then(|| self.state.actors.find(&self.writer.current))?
    }

    /// Records that own dots up to `last` are used, and that the change named all new dots of
    /// others.
    pub(crate) fn advance_own(&mut self, author: u32, last: u64) {
        if self.state.context.has_news(&self.told, author) {
            self.told.clone_from(&self.state.context);
        }
        self.state.context.advance(author, last);
        self.told.advance(author, last);
    }

    fn next_dot(&self, author: u32) -> Option<Dot> {
        let next = Dot::new(author, self.state.context.last(author) + 1);
        (next.counter < MAX_COUNTER).then_some(next)
    }
}

/// Whether a change with this scalar is surely within the size limit.
fn is_small(scalar: &Scalar) -> bool {
    scalar.whole_json().is_none() && !matches!(scalar, Scalar::String(text) if text.len() > TEXT_MAX)
}

/// The fields of a change before its places.
pub(crate) struct Heading<'a> {
    actors: &'a Actors,
    context: &'a Context,
    told: &'a Context,
    table: Table,
    has_news: bool,
}

impl<'a> Heading<'a> {
    /// Adds to the table the authors of the dots that are new since this replica's last change.
    /// `None` if there are too many.
    pub(crate) fn new(
        actors: &'a Actors,
        context: &'a Context,
        told: &'a Context,
        author: u32,
    ) -> Option<Self> {
        let has_news = context.has_news(told, author);
        let mut heading = Self { actors, context, told, table: Table::new(author), has_news };
        if has_news {
            let mut table = heading.table;
            heading.news().try_for_each(|(actor, _)| table.mention(actor, actors))?;
            heading.table = table;
        }
        Some(heading)
    }

    /// The dots of others that are new since this replica's last change.
    fn news(&self) -> impl Iterator<Item = (u32, u64)> + '_ {
        let author = self.table.author();
        let news = self.has_news.then(|| self.context.iter());
        news.into_iter().flatten().filter(move |(actor, c)| *actor != author && *c > self.told.last(*actor))
    }

    /// Adds to the table the authors of the dots that an edit replaces. `None` if there are too
    /// many.
    fn mention(&mut self, seen: &Seen) -> Option<()> {
        seen.iter().try_for_each(|(actor, _)| self.table.mention(actor, self.actors))
    }

    /// Writes a whole change of one edit. `write` appends the tag and body of the edit.
    fn single(
        &self,
        first: Dot,
        unix_ms: u64,
        path: &Path,
        seen: &Seen,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(64 + 32 * self.table.len);
        self.write(first, unix_ms, &mut out);
        let place = write_places(path.0.iter().map(|step| key_of(step).unwrap_or_default()), &mut out);
        put_u64(1, &mut out);
        put_u64(place, &mut out);
        put_u64(seen.iter().len() as u64, &mut out);
        for local in self.table.locals.iter().take(self.table.len) {
            if let limit @ 1.. = seen.limit(*local) {
                self.table.dot(Dot::new(*local, limit), first.counter, &mut out);
            }
        }
        write(&mut out);
        out
    }

    /// Writes a whole change of what was typed in one text: `count` edits of about `size` bytes.
    /// `None` if it mentions too many authors.
    pub(crate) fn typed<'b>(
        mut self,
        first: Dot,
        unix_ms: u64,
        path: &Path,
        edits: impl Iterator<Item = (Dot, TextEdit<'b>)> + Clone,
        (count, size): (usize, usize),
    ) -> Option<Vec<u8>> {
        for (_, edit) in edits.clone() {
            let named = match edit {
                TextEdit::Splice { gap, .. } => [gap.left(), gap.right()],
                TextEdit::Remove { first, .. } => [Some(first), None],
            };
            named.into_iter().flatten().try_for_each(|dot| self.table.mention(dot.actor, self.actors))?;
        }
        let mut out = Vec::with_capacity(48 + 32 * self.table.len + size);
        self.write(first, unix_ms, &mut out);
        let place = write_places(path.0.iter().map(|step| key_of(step).unwrap_or_default()), &mut out);
        put_u64(count as u64, &mut out);
        for (dot, edit) in edits {
            put_u64(place, &mut out);
            match edit {
                TextEdit::Splice { gap, text } => self.table.splice(gap, text, dot.counter, &mut out),
                TextEdit::Remove { first, count } => self.table.remove(first, count, dot.counter, &mut out),
            }
        }
        Some(out)
    }

    fn write(&self, first: Dot, unix_ms: u64, out: &mut Vec<u8>) {
        let locals = self.table.locals.get(..self.table.len).unwrap_or_default();
        out.push(CHANGE_VERSION);
        put_u64(locals.len() as u64, out);
        locals.iter().for_each(|actor| out.extend_from_slice(&self.actors.id(*actor).0));
        put_u64(first.counter, out);
        put_u64(unix_ms, out);
        put_u64(self.news().count() as u64, out);
        // In the order of the table, which differs from that of the document.
        for local in locals.iter().skip(1) {
            if let Some((actor, counter)) = self.news().find(|(actor, _)| actor == local) {
                self.table.dot(Dot::new(actor, counter), 0, out);
            }
        }
    }
}

pub(crate) fn key_of(step: &Step) -> Option<&str> {
    if let Step::Key(key) = step { Some(key) } else { None }
}

/// Writes keys, each below the one before, and returns the number of the last place.
fn write_places<'a>(keys: impl ExactSizeIterator<Item = &'a str>, out: &mut Vec<u8>) -> u64 {
    let depth = keys.len() as u64;
    put_u64(depth, out);
    for (at, key) in keys.enumerate() {
        put_u64(at as u64, out);
        out.push(0);
        put_u64(key.len() as u64, out);
        out.extend_from_slice(key.as_bytes());
    }
    depth
}

/// A change's table of authors: its author, then the others in the order of their bytes. Each is a
/// number in the document's table.
#[derive(Clone, Copy)]
struct Table {
    locals: [u32; ACTORS_MAX],
    len: usize,
}

impl Table {
    fn new(author: u32) -> Self {
        Self { locals: [author; ACTORS_MAX], len: 1 }
    }

    fn author(&self) -> u32 {
        self.locals[0]
    }

    fn mention(&mut self, actor: u32, actors: &Actors) -> Option<()> {
        let used = self.locals.get(..self.len)?;
        if used.contains(&actor) {
            return Some(());
        }
        let id = actors.id(actor);
        let before = used.iter().skip(1).take_while(|local| actors.id(**local) < id).count();
        *self.locals.get_mut(self.len)? = actor;
        self.len += 1;
        self.locals.get_mut(before + 1..self.len)?.rotate_right(1);
        Some(())
    }

    fn index(&self, actor: u32) -> u64 {
        self.locals.iter().position(|local| *local == actor).unwrap_or(0) as u64
    }

    /// Writes a dot. A dot of the change's own author is written as the distance back from `base`.
    fn dot(&self, dot: Dot, base: u64, out: &mut Vec<u8>) {
        let index = self.index(dot.actor);
        put_u64(index, out);
        put_u64(if index == 0 { base - dot.counter } else { dot.counter }, out);
    }

    fn splice(&self, gap: Gap, text: &str, base: u64, out: &mut Vec<u8>) {
        out.extend_from_slice(&[0, 10]);
        self.gap(gap, base, out);
        put_u64(text.len() as u64, out);
        out.extend_from_slice(text.as_bytes());
    }

    fn gap(&self, gap: Gap, base: u64, out: &mut Vec<u8>) {
        for dot in [gap.left(), gap.right()] {
            let Some(dot) = dot else {
                out.push(0);
                continue;
            };
            match self.index(dot.actor) {
                0 => {
                    out.push(1);
                    put_u64(base - dot.counter, out);
                }
                index => {
                    put_u64(index + 1, out);
                    put_u64(dot.counter, out);
                }
            }
        }
    }

    fn remove(&self, first: Dot, count: u64, base: u64, out: &mut Vec<u8>) {
        out.extend_from_slice(&[0, 11]);
        self.dot(first, base, out);
        put_u64(count, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// CRDT-2: the same edits, and the same bytes, as transactions make.
        #[test]
        fn plain_edits_make_the_same_bytes_as_transactions(
            steps in some((0u8..3, 0u8..20, 0u8..20, 0u8..5, any::<bool>()), 1..60),
        ) {
            let authors = [[5; 32], [3; 32], [8; 32]];
            let mut plainly = authors.map(Document::new);
            let mut generally = authors.map(Document::new);
            let mut said: Vec<Vec<u8>> = Vec::new();
            let (text, key) = (Path::from("t"), Path::from(["m", "k"]));
            for (who, what, at, width, hears) in steps {
                let (one, other) = (&mut plainly[usize::from(who)], &mut generally[usize::from(who)]);
                if hears {
                    for change in &said {
                        one.apply(change).unwrap();
                        other.apply_any(change).unwrap();
                    }
                }
                let range = usize::from(at)..usize::from(at + width);
                let typed = ["", "a", "é!"][usize::from(what % 3)];
                let number = i64::from(at);
                let (a, b) = match what {
                    0..7 => (
                        one.splice(1, &text, range.clone(), typed).map(|()| one.take_typed()),
                        other.edit(1, |tx| tx.splice(&text, range, typed)),
                    ),
                    7..9 => (one.set(1, &key, number), other.edit(1, |tx| tx.set(&key, number))),
                    9 => (one.set(1, &text, "x"), other.edit(1, |tx| tx.set(&text, "x"))),
                    10 => {
                        let key = Path::from("n");
                        (one.increment(1, &key, number), other.edit(1, |tx| tx.increment(&key, number)))
                    }
                    11 | 12 => {
                        let key = Path::from("s");
                        (one.add(1, &key, number % 4), other.edit(1, |tx| tx.add(&key, number % 4)))
                    }
                    13..17 => {
                        let (key, index) = (Path::from("l"), usize::from(width));
                        (one.insert(1, &key, index, number), other.edit(1, |tx| tx.insert(&key, index, number)))
                    }
                    17 => {
                        let key = if width == 0 { Path::from("l") } else { Path::from("l").index(0) };
                        (one.edit(1, |tx| tx.remove(&key)), other.edit(1, |tx| tx.remove(&key)))
                    }
                    _ => {
                        let key = Path::from("s");
                        (one.discard(1, &key, number % 4), other.edit(1, |tx| tx.discard(&key, number % 4)))
                    }
                };
                prop_assert_eq!(&a, &b);
                said.extend(a.ok().flatten());
                prop_assert_eq!(one.save(), other.save());
            }
        }
    }
}
