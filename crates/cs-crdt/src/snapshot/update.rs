//! Updates: snapshots of what is new since an earlier version (CRDT-25).

use alloc::{vec, vec::Vec};

use crate::{
    actor::{Actors, Dot},
    change::Change,
    fault::{DecodeError, LoadError},
    snapshot::{
        Authors, Snapshot, packing::pack, read_authors, read_columns, read_pending, sink::Sink,
        source::Source, write_authors, write_pending,
    },
    state::State,
    state::context::Context,
    state::dots::Dots,
    state::join::{Kept, Update},
    wire::{Reader, UPDATE_VERSION, put_u64},
};

/// Writes what `state` has and a replica at `base` lacks. `state` must have reached `base`.
pub(crate) fn write(state: &State, base: &Context, pending: &[&Change]) -> Vec<u8> {
    let new = State { root: state.root.since(base), ..state.clone_without_root() };
    let update = Update { base: base.clone(), kept: state.root.kept(base) };
    let mut out = encode(&new, &update);
    write_pending(pending, &mut out);
    out
}

fn encode(new: &State, update: &Update) -> Vec<u8> {
    let mut out = vec![UPDATE_VERSION];
    let earlier = [&new.floor, &update.base];
    let numbers = write_authors(&new.actors, &new.context, &earlier, &mut out);
    let mut sink = Sink::new(numbers.clone());
    sink.slot(&new.root);
    sink.into_columns().iter().for_each(|column| pack(column, &mut out));
    let mut authors: Vec<(u32, u32)> =
        new.context.iter().filter_map(|(actor, _)| Some((*numbers.get(actor as usize)?, actor))).collect();
    authors.sort_unstable();
    for dots in [&update.kept.alive, &update.kept.claims] {
        let mut column = Vec::new();
        if !dots.is_empty() {
            authors.iter().for_each(|(_, actor)| write_dots(dots, *actor, &update.base, &mut column));
        }
        pack(&column, &mut out);
    }
    out
}

/// Writes which dots of an author up to `base` are in `dots`: how many are, then how many are not,
/// and so on.
fn write_dots(dots: &Dots, actor: u32, base: &Context, out: &mut Vec<u8>) {
    let mut next = 1;
    for (first, count) in dots.of(actor) {
        if first.counter > next || next > 1 {
            if next == 1 {
                put_u64(0, out);
            }
            put_u64(first.counter - next, out);
        }
        put_u64(count, out);
        next = first.counter + count;
    }
    let rest = base.last(actor) + 1 - next;
    if rest > 0 {
        if next == 1 {
            put_u64(0, out);
        }
        put_u64(rest, out);
    }
}

fn read_dots(column: &[u8], table: &[u32], base: &Context) -> Result<Dots, LoadError> {
    let mut from = Reader::new(column);
    let mut stretches = Vec::new();
    for actor in table.iter().filter(|_| !column.is_empty()) {
        let (mut first, mut is_in) = (Dot::new(*actor, 1), true);
        while first.counter <= base.last(*actor) {
            let count = from.u64()?;
            if count > base.last(*actor) + 1 - first.counter || (count == 0 && first.counter > 1) {
                return Err(DecodeError::Invalid.into());
            }
            if is_in {
                stretches.push((first, count));
            }
            (first, is_in) = (first.plus(count), !is_in);
        }
    }
    if from.is_empty() { Ok(stretches.into_iter().collect()) } else { Err(DecodeError::Leftover.into()) }
}

/// Reads an update after its first byte. The join checks whether it fits the reader's state.
pub(crate) fn read(mut from: Reader<'_>, bytes: &[u8], known: &Actors) -> Result<Snapshot, LoadError> {
    let mut actors = known.clone();
    let Authors { table, context, earlier: [floor, base] } = read_authors(&mut from, &mut actors, 2)?;
    if base.is_empty() {
        return Err(DecodeError::NotCanonical.into());
    }
    let columns = read_columns(&mut from)?;
    // Two more columns have the old dots that are left.
    let [alive, claims] = read_columns(&mut from)?;
    let kept = Kept { alive: read_dots(&alive, &table, &base)?, claims: read_dots(&claims, &table, &base)? };
    let mut source = Source::new(&columns, &table, [&context, &floor], &actors);
    source.is_update = true;
    let root = source.slot(0)?;
    source.finish()?;
    let mut state = State { actors, context, floor, root };
    let mut update = Update { base, kept };
    state.root = state.root.since(&update.base);
    let body = bytes.len() - from.rest().len();
    if bytes.get(..body) != Some(&*encode(&state, &update)) {
        return Err(DecodeError::NotCanonical.into());
    }
    update.kept.add(state.root.kept(&state.context));
    let pending = read_pending(&mut from, &state.actors, &state.context)?;
    Ok(Snapshot { state, update: Some(update), pending })
}
