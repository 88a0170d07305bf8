//! Translates between the patches of the local API and the edits of cs-crdt.

use cs_crdt::{EditError, Kind, Shape, Shapes, Transaction, Value};
use cs_merge::json::{from_document, to_document};
use cs_proto::api::{Kinds, Patch, ValueKind};

/// Makes the edit that a patch names.
pub(crate) fn apply(tx: &mut Transaction<'_>, patch: &Patch) -> Result<(), EditError> {
    match patch {
        Patch::Set { place, value, kinds } => {
            let path = tx.reach(place, None)?;
            tx.set_shaped(&path, &stored(value)?, &shapes(kinds))
        }
        Patch::Default { place, value, kinds } => {
            let path = tx.reach(place, None)?;
            tx.set_default(&path, &stored(value)?, &shapes(kinds))
        }
        Patch::Remove { place } => {
            let path = tx.reach(place, None)?;
            tx.remove(path)
        }
        Patch::Insert { place, index, values, kinds } => {
            let path = tx.reach(place, Some(Kind::List))?;
            let values: Vec<Value> = values.iter().map(stored).collect::<Result<_, _>>()?;
            tx.insert_shaped(&path, *index, &values, &shapes(kinds))
        }
        Patch::Delete { place, index, count } => {
            let item = tx.reach(place, Some(Kind::List))?.index(*index);
            (0..*count).try_for_each(|_| tx.remove(&item))
        }
        Patch::Move { place, from, to } => {
            let path = tx.reach(place, Some(Kind::List))?;
            tx.move_item(path, *from, *to)
        }
        Patch::Splice { place, index, count, text } => {
            let path = tx.reach(place, Some(Kind::Text))?;
            tx.splice(path, *index..index.saturating_add(*count), text)
        }
        Patch::Increment { place, by } => {
            let path = tx.reach(place, Some(Kind::Counter))?;
            // An increment by zero would be a mark (CRDT-34).
            if *by == 0 { Ok(()) } else { tx.increment(path, *by) }
        }
        _ => Err(EditError::WrongKind),
    }
}

/// Returns the new values in a patch.
pub(crate) fn values(patch: &Patch) -> &[serde_json::Value] {
    match patch {
        Patch::Set { value, .. } | Patch::Default { value, .. } => std::slice::from_ref(value),
        Patch::Insert { values, .. } => values,
        _ => &[],
    }
}

/// Returns the pointer of a text in a patch that is no string, or of a counter that is no integer.
pub(super) fn wrong_kind(patch: &Patch) -> Option<&str> {
    let (Patch::Set { kinds, .. } | Patch::Default { kinds, .. } | Patch::Insert { kinds, .. }) = patch
    else {
        return None;
    };
    let part = |pointer: &str| {
        let Patch::Insert { values, .. } = patch else { return values(patch).first()?.pointer(pointer) };
        let index = pointer.strip_prefix('/')?.split('/').next()?;
        values.get(index.parse::<usize>().ok()?)?.pointer(&pointer[1 + index.len()..])
    };
    let is_wrong = |(pointer, kind): &(&String, &ValueKind)| match kind {
        ValueKind::Text => part(pointer).is_some_and(|it| !it.is_string()),
        ValueKind::Counter => part(pointer).is_some_and(|it| !it.is_i64()),
        _ => false,
    };
    kinds.iter().find(is_wrong).map(|(pointer, _)| pointer.as_str())
}

/// Returns a patch of a document as programs get it. `None` if it changes no JSON.
pub(super) fn shown(patch: cs_crdt::Patch) -> Option<Patch> {
    use cs_crdt::Patch::*;
    let kinds = Kinds::new();
    Some(match patch {
        Put { path, value } => Patch::Set { place: path.to_string(), value: from_document(&value), kinds },
        Remove { path } => Patch::Remove { place: path.to_string() },
        Insert { path, index, values } => Patch::Insert {
            place: path.to_string(),
            index,
            values: values.iter().map(from_document).collect(),
            kinds,
        },
        Delete { path, range } => {
            Patch::Delete { place: path.to_string(), index: range.start, count: range.len() }
        }
        Move { path, from, to } => Patch::Move { place: path.to_string(), from, to },
        Splice { path, range, text } => {
            Patch::Splice { place: path.to_string(), index: range.start, count: range.len(), text }
        }
        _ => return None,
    })
}

fn stored(value: &serde_json::Value) -> Result<Value, EditError> {
    to_document(value).ok_or(EditError::WrongKind)
}

fn shapes(kinds: &Kinds) -> Shapes {
    let shape = |kind: &ValueKind| match kind {
        ValueKind::Text => Shape::Text,
        ValueKind::Counter => Shape::Counter,
        ValueKind::Record => Shape::Record,
        ValueKind::Variant => Shape::Variant,
        _ => Shape::Whole,
    };
    kinds.iter().map(|(pointer, kind)| (pointer.clone(), shape(kind))).collect()
}
