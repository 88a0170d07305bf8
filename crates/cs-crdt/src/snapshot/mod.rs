//! Snapshots: a document as bytes, in columns (CRDT-9).
//!
//! A column holds values of one kind: counters that follow each other, lengths that repeat, clocks
//! that barely move. Such values become runs of a few bytes. Parts that take much memory are never
//! written as runs, so that a small snapshot cannot take much memory.

mod column;
mod forms;
mod packing;
mod rare;
mod sink;
mod source;
pub(crate) mod update;
mod used;

use alloc::{borrow::Cow, vec, vec::Vec};

use crate::{
    actor::{Actor, Actors, Dot},
    change::Change,
    fault::{DecodeError, LoadError},
    snapshot::packing::{pack, unpack},
    state::State,
    state::context::Context,
    state::join::Update,
    state::slot::Slot,
    wire::{
        MAX_CHANGE_BYTES, MAX_COUNTER, MAX_PENDING, Reader, SNAPSHOT_VERSION, SNAPSHOT_VERSION_COMPACT,
        SNAPSHOT_VERSION_LATER, SNAPSHOT_VERSION_LATEST, SNAPSHOT_VERSION_LATEST_COMPACT, UPDATE_VERSION,
        put_u64,
    },
};
use sink::Sink;
use source::Source;

/// Number of columns of a snapshot.
const COLUMNS: usize = 11;

/// The formats of snapshots. Each has all parts of those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Format {
    #[default]
    First,
    /// Moves, marks, folds and trees.
    Later,
    /// Hidden elements, and characters that came back.
    Latest,
}

/// How many runs of a counter have one byte in the shape column.
const RUNS_PER_BYTE: usize = 4;

/// A run's byte in the shape column: where its first item was inserted.
pub(crate) mod origin {
    use crate::actor::Dot;

    /// Inserted after an item. Without this bit, at the start.
    pub(crate) const LEFT: u8 = 1;
    /// Inserted before an item. Without this bit and `NEXT`, at the end.
    pub(crate) const RIGHT: u8 = 2;
    /// Inserted before the item whose dot follows the left neighbour's.
    pub(crate) const NEXT: u8 = 4;

    pub(crate) fn of(left: Option<Dot>, right: Option<Dot>) -> u8 {
        match (left, right) {
            (None, None) => 0,
            (None, Some(_)) => RIGHT,
            (Some(_), None) => LEFT,
            (Some(left), Some(right)) if right == left.plus(1) => LEFT | NEXT,
            (Some(_), Some(_)) => LEFT | RIGHT,
        }
    }
}

/// A place's byte in the shape column: which parts follow.
pub(crate) mod part {
    use crate::state::slot::Slot;

    pub(crate) const ONE: u8 = 1;
    pub(crate) const MANY: u8 = 2;
    pub(crate) const MAP: u8 = 4;
    pub(crate) const LIST: u8 = 8;
    pub(crate) const TEXT: u8 = 16;
    pub(crate) const SET: u8 = 32;
    pub(crate) const COUNTER: u8 = 64;
    pub(crate) const FLAG: u8 = 128;
    /// An extra byte before the place's own: parts of format 2 follow the others.
    pub(crate) const EXTRA: u8 = ONE | MANY;

    pub(crate) fn of(slot: &Slot) -> u8 {
        let mut tag = match slot.register().len() {
            0 => 0,
            1 => ONE,
            _ => MANY,
        };
        if let Some(parts) = slot.parts() {
            let mut add = |present: bool, bit: u8| tag |= if present { bit } else { 0 };
            add(parts.map.is_some(), MAP);
            add(parts.list.is_some(), LIST);
            add(parts.text.is_some(), TEXT);
            add(!parts.set.is_empty(), SET);
            add(!parts.counter.is_empty(), COUNTER);
            add(!parts.flag.is_empty(), FLAG);
        }
        tag
    }
}

/// The content of a snapshot, with the reader's numbers of authors.
pub(crate) struct Snapshot {
    pub(crate) state: State,
    /// Set if the state holds only what is new since an earlier version.
    pub(crate) update: Option<Update>,
    /// Waiting changes, with their sizes.
    pub(crate) pending: Vec<(Change, usize)>,
}

/// Writes a snapshot. `pending` has the waiting changes, by author and first dot.
pub(crate) fn write(state: &State, pending: &[&Change]) -> Vec<u8> {
    let mut out = encode(&state.actors, &state.context, &state.floor, &state.root);
    write_pending(pending, &mut out);
    out
}

fn write_pending(pending: &[&Change], out: &mut Vec<u8>) {
    put_u64(pending.len() as u64, out);
    for change in pending {
        let mut bytes = Vec::new();
        change.encode(&mut bytes);
        put_u64(bytes.len() as u64, out);
        out.extend_from_slice(&bytes);
    }
}

fn encode(actors: &Actors, context: &Context, floor: &Context, root: &Slot) -> Vec<u8> {
    let earlier: &[&Context] = if floor.is_empty() { &[] } else { &[floor] };
    let mut out = vec![SNAPSHOT_VERSION];
    let mut sink = Sink::new(write_authors(actors, context, earlier, &mut out));
    sink.slot(root);
    if let Some(version) = out.first_mut() {
        *version = version_of(floor, sink.format);
    }
    sink.into_columns().iter().for_each(|column| pack(column, &mut out));
    out
}

/// The first byte of a snapshot.
fn version_of(floor: &Context, format: Format) -> u8 {
    match (floor.is_empty(), format) {
        (true, Format::First) => SNAPSHOT_VERSION,
        (true, Format::Later) => SNAPSHOT_VERSION_LATER,
        (false, Format::First | Format::Later) => SNAPSHOT_VERSION_COMPACT,
        (true, Format::Latest) => SNAPSHOT_VERSION_LATEST,
        (false, Format::Latest) => SNAPSHOT_VERSION_LATEST_COMPACT,
    }
}

/// Writes each author with its last counter, now and in earlier versions. Returns a table that maps
/// the local number of each author to its number in the snapshot.
fn write_authors(actors: &Actors, context: &Context, earlier: &[&Context], out: &mut Vec<u8>) -> Vec<u32> {
    let mut authors: Vec<(Actor, u32, u64)> =
        context.iter().map(|(actor, counter)| (actors.id(actor), actor, counter)).collect();
    authors.sort_unstable();
    let mut numbers = vec![u32::MAX; actors.len()];
    put_u64(authors.len() as u64, out);
    for (number, (id, local, counter)) in authors.iter().enumerate() {
        out.extend_from_slice(&id.0);
        put_u64(*counter, out);
        earlier.iter().for_each(|version| put_u64(version.last(*local), out));
        if let Some(entry) = numbers.get_mut(*local as usize) {
            *entry = number as u32;
        }
    }
    numbers
}

/// The authors of a snapshot.
struct Authors {
    /// Maps their numbers in the snapshot to local ones.
    table: Vec<u32>,
    context: Context,
    /// The version of the last compaction, and the one that an update begins at.
    earlier: [Context; 2],
}

fn read_authors(from: &mut Reader<'_>, actors: &mut Actors, earlier: usize) -> Result<Authors, LoadError> {
    let mut authors = Authors { table: Vec::new(), context: Context::default(), earlier: Default::default() };
    for _ in 0..from.count(33)? {
        let id: [u8; 32] = from.take(32)?.try_into().map_err(|_| DecodeError::Truncated)?;
        let counter = from.u64()?;
        if counter == 0 || counter > MAX_COUNTER {
            return Err(DecodeError::Invalid.into());
        }
        if authors.table.last().is_some_and(|last| actors.id(*last).0 >= id) {
            return Err(DecodeError::NotCanonical.into());
        }
        let local = actors.intern(Actor(id));
        authors.context.advance(local, counter);
        authors.table.push(local);
        for version in authors.earlier.iter_mut().take(earlier) {
            let seen = from.u64()?;
            if seen > counter {
                return Err(LoadError::Inconsistent);
            }
            version.advance(local, seen);
        }
    }
    Ok(authors)
}

/// Reads a snapshot. `known` is the reader's table of authors, which the table of the result
/// extends. Every dot must be within the context and used once, and the neighbours of every item
/// must exist. The bytes must be exactly those that writing the result gives. This is checked
/// during reading. For rare parts other than trees, the result is written again and compared.
pub(crate) fn read(bytes: &[u8], known: &Actors) -> Result<Snapshot, LoadError> {
    let mut from = Reader::new(bytes);
    let version = from.u8()?;
    if version == UPDATE_VERSION {
        return update::read(from, bytes, known);
    }
    if !(SNAPSHOT_VERSION..=SNAPSHOT_VERSION_LATEST_COMPACT).contains(&version) {
        return Err(DecodeError::Version.into());
    }
    let is_compact = matches!(version, SNAPSHOT_VERSION_COMPACT | SNAPSHOT_VERSION_LATEST_COMPACT);
    let mut actors = known.clone();
    let Authors { table, context, earlier: [floor, _] } =
        read_authors(&mut from, &mut actors, usize::from(is_compact))?;
    let columns = read_columns(&mut from)?;
    let mut source = Source::new(&columns, &table, [&context, &floor], &actors);
    let root = source.slot(0)?;
    let is_checked = source.is_checked && version == version_of(&floor, source.format);
    source.finish()?;
    let body = bytes.len() - from.rest().len();
    if !is_checked && bytes.get(..body) != Some(&*encode(&actors, &context, &floor, &root)) {
        return Err(DecodeError::NotCanonical.into());
    }
    let pending = read_pending(&mut from, &actors, &context)?;
    Ok(Snapshot { state: State { actors, context, floor, root }, update: None, pending })
}

fn read_columns<'a, const N: usize>(from: &mut Reader<'a>) -> Result<[Cow<'a, [u8]>; N], DecodeError> {
    let mut columns = core::array::from_fn(|_| Cow::default());
    for column in &mut columns {
        *column = unpack(from)?;
    }
    Ok(columns)
}

/// Reads the waiting changes. They must ascend by author and first dot, and none may have been
/// applied.
fn read_pending(
    from: &mut Reader<'_>,
    actors: &Actors,
    context: &Context,
) -> Result<Vec<(Change, usize)>, LoadError> {
    let count = from.count(1)?;
    if count > MAX_PENDING {
        return Err(DecodeError::TooLarge.into());
    }
    let mut pending = Vec::with_capacity(count);
    let mut last = None;
    for _ in 0..count {
        let size = from.count(1)?;
        if size > MAX_CHANGE_BYTES {
            return Err(DecodeError::TooLarge.into());
        }
        let change = Change::from_bytes(from.take(size)?)?;
        let key = (change.author(), change.first);
        if last.is_some_and(|last| last >= key) {
            return Err(DecodeError::NotCanonical.into());
        }
        let seen = actors.find(&key.0).map_or(0, |actor| context.last(actor));
        if change.first <= seen || ready(&change, actors, context) {
            return Err(LoadError::Inconsistent);
        }
        last = Some(key);
        pending.push((change, size));
    }
    if from.is_empty() { Ok(pending) } else { Err(DecodeError::Leftover.into()) }
}

/// Whether a change could be applied now. Then no replica would have saved it as waiting.
fn ready(change: &Change, actors: &Actors, context: &Context) -> bool {
    let last = |actor: &Actor| actors.find(actor).map_or(0, |actor| context.last(actor));
    let met = |dot: Dot| {
        dot.actor == 0
            || change.actors.get(dot.actor as usize).is_some_and(|actor| dot.counter <= last(actor))
    };
    change.first == last(&change.author()) + 1 && change.all_references(met)
}

#[cfg(test)]
mod tests;
