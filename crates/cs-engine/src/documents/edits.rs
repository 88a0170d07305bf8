//! Turns an edit of a document into the changes that this device must sign.

use std::collections::BTreeSet;

use cs_crdt::{Document, EditError, Json, Kind, Path, Schema, Transaction};
use cs_folder::RelPath;
use cs_identity::OpId;
use cs_store::MAX_SEALED;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::{Documents, whole};
use crate::replica::Replica;
use crate::replica::drafts::Edit;
use crate::replica::typed::Typed;

/// The most bytes of a change, so that an operation can hold it with the longest path. A larger
/// edit becomes several changes.
pub(super) const MAX_CHANGE: usize = MAX_SEALED - (8 << 10);

/// Marks a change whose edit continues in another change (NODE-27). The mark is this value in the
/// counter of the hybrid clock. Older nodes refuse any new field in an operation, but accept this
/// value as an ordinary time.
const GOES_ON: u64 = 0xffff;

/// An older node can reach that counter by chance. So the mark is recognised only on changes of at
/// least this many bytes.
const LEAST_PART: usize = 1 << 10;

/// An edit that is not stored yet, with the changes that it depends on.
#[must_use]
pub(crate) enum Unsigned {
    /// The edit changes nothing.
    Nothing,
    /// A chain: the first change depends on `deps`, and each other on the one before it.
    Changes { changes: Vec<Vec<u8>>, deps: Vec<OpId> },
    /// Only the values before and after the edit are stored.
    Draft { edit: Box<Edit>, deps: Vec<OpId> },
}

impl Unsigned {
    pub(crate) fn of(changes: Vec<Vec<u8>>, deps: BTreeSet<OpId>) -> Self {
        if changes.is_empty() {
            Self::Nothing
        } else {
            Self::Changes { changes, deps: deps.into_iter().collect() }
        }
    }
}

impl Documents {
    /// Edits the place of a document that a JSON pointer names. The open document has the edit
    /// at once, so a caller that cannot store it must [close](Self::close) the document. If the edit merges
    /// a plain `value` there, long strings store only what changes.
    pub(crate) fn edit(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        as_changes: bool,
        path: &RelPath,
        (pointer, value): (&str, Option<&Json>),
        edit: impl FnOnce(&mut Transaction<'_>, Path) -> Result<(), EditError>,
    ) -> Result<Unsigned, Fault> {
        let unix_ms = cx.edit_ms();
        let deps = match as_changes {
            true => self.heads(path).into_iter().collect(),
            false => self.entry_ever(path).map(|entry| entry.heads.clone()).unwrap_or_default(),
        };
        // Signing may settle other work, which must not find this document due for a snapshot.
        self.document(cx, replica, path)?;
        self.trim_documents(cx, replica);
        let document = self.document(cx, replica, path)?;
        let base = (!as_changes).then(|| whole(document));
        let place = document.pointer(pointer)?;
        let seeds = value.map_or(Ok(Vec::new()), |value| document.seed_texts(&place, value, MAX_CHANGE));
        let written = seeds.and_then(|seeds| {
            Ok(seeds.into_iter().chain(write(document, unix_ms, |tx| edit(tx, place))?).collect())
        });
        let changes: Vec<_> = match written {
            Ok(changes) => changes,
            Err(error) => {
                self.close(path);
                return Err(error.into());
            }
        };
        Ok(match base {
            _ if changes.is_empty() => Unsigned::Nothing,
            None => Unsigned::Changes { changes, deps },
            Some(base) => {
                let edit = Edit::Document {
                    path: path.clone(),
                    base,
                    value: document.json(Path::root()),
                    typed: None,
                };
                Unsigned::Draft { edit: Box::new(edit), deps }
            }
        })
    }

    /// Writes the first value of a document as a seed (CRDT-33). See [`Self::edit`] for the open document.
    pub(crate) fn copy(
        &mut self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        (schema, value): (&Schema, &Json),
    ) -> Result<Unsigned, Fault> {
        let changes = self.document(cx, replica, path)?.seed_copy(value, schema, MAX_CHANGE)?;
        Ok(Unsigned::of(changes, self.heads(path)))
    }
}

/// Returns the time for a change that follows one dated `before`. It shows whether the edit
/// continues in another change.
pub(crate) fn next_clock(cx: &mut Context, before: u64, goes_on: bool) -> u64 {
    let clock = cx.tick().max(before + 1);
    if goes_on { clock | GOES_ON } else { clock + u64::from(clock & GOES_ON == GOES_ON) }
}

/// Whether the edit of a change with this time continues in another change.
pub(super) fn goes_on(clock: u64, change: &[u8]) -> bool {
    clock & GOES_ON == GOES_ON && change.len() >= LEAST_PART
}

/// Edits a document. Returns the edit as changes that are small enough for one operation each.
/// After an error, the document is empty.
pub(crate) fn write(
    document: &mut Document,
    unix_ms: u64,
    edit: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
) -> Result<Vec<Vec<u8>>, EditError> {
    let taken = std::mem::replace(document, Document::new(document.actor()));
    let changes;
    (*document, changes) =
        taken.into_edited(unix_ms, MAX_CHANGE, |tx| edit(tx.follow(&Schema::default())))?;
    Ok(changes)
}

/// Makes the edit of a draft that is a value. Returns its changes.
pub(crate) fn write_draft(
    document: &mut Document,
    unix_ms: u64,
    draft: &Edit,
) -> Result<Vec<Vec<u8>>, EditError> {
    match draft {
        Edit::Document { base, value: Some(value), typed, .. } => {
            let schema = typed.as_ref().map(Typed::schema).unwrap_or_default();
            write_difference(document, unix_ms, &schema, base, value)
        }
        Edit::Document { value: None, .. } if !document.is_empty() => {
            write(document, unix_ms, |tx| tx.remove(Path::root()))
        }
        _ => Ok(Vec::new()),
    }
}

/// Makes the edit that turned `base` into `value`. Returns its changes.
pub(crate) fn write_difference(
    document: &mut Document,
    unix_ms: u64,
    schema: &Schema,
    base: &Json,
    value: &Json,
) -> Result<Vec<Vec<u8>>, EditError> {
    let value = merged_with(document, schema, base, value)?;
    write(document, unix_ms, |tx| tx.follow(schema).merge_from(Path::root(), &value))
}

/// Merges the value of a document with `mine`. Without a schema, its texts and counters merge as such.
fn merged_with(document: &Document, schema: &Schema, base: &Json, mine: &Json) -> Result<Json, EditError> {
    let theirs = whole(document);
    if !schema.rules.is_empty() || [base, mine].contains(&&theirs) {
        return merged(schema, base, &theirs, mine);
    }
    let mut kinds = document.kinds();
    kinds.rules.retain(|rule| matches!(rule.kind, Some(Kind::Text | Kind::Counter)));
    merged(&kinds, base, &theirs, mine)
}

/// Merges two values that were both made from `base`, as two replicas would. Where both changed the
/// same place, `mine` wins.
pub(crate) fn merged(schema: &Schema, base: &Json, theirs: &Json, mine: &Json) -> Result<Json, EditError> {
    if base == theirs {
        return Ok(mine.clone());
    }
    let apply = |document: &mut Document, changes: &[Vec<u8>]| {
        for change in changes {
            let _ = document.apply(change);
        }
    };
    let replica = |actor: u8, changes: &[Vec<u8>]| {
        let mut document = Document::new([actor; 32]);
        apply(&mut document, changes);
        document
    };
    let first = write(&mut Document::new([1; 32]), 0, |tx| tx.follow(schema).merge_from(Path::root(), base))?;
    let mine = write(&mut replica(2, &first), 2, |tx| tx.follow(schema).merge_from(Path::root(), mine))?;
    let mut document = replica(3, &first);
    write(&mut document, 1, |tx| tx.follow(schema).merge_from(Path::root(), theirs))?;
    apply(&mut document, &mine);
    Ok(whole(&document))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cs_crdt::{Scalar, Value};
    use proptest::prelude::*;

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            any::<bool>().prop_map(|b| Value::Scalar(Scalar::Bool(b))),
            (0..9i64).prop_map(|n| Value::Scalar(Scalar::Int(n))),
            "[ab]{0,3}".prop_map(|s| Value::Scalar(Scalar::String(s.as_str().into()))),
        ];
        leaf.prop_recursive(3, 24, 5, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::Array),
                proptest::collection::btree_map("[abc]", inner, 0..4).prop_map(Value::Object),
            ]
        })
    }

    fn object() -> impl Strategy<Value = Json> {
        proptest::collection::btree_map("[abcd]", value(), 0..5).prop_map(|it| Json::from(&Value::Object(it)))
    }

    proptest! {
        #[test]
        fn a_change_by_only_one_side_merges_to_exactly_that_change(base in object(), changed in object()) {
            prop_assert_eq!(merged(&Schema::default(), &base, &base, &changed), Ok(changed.clone()));
            prop_assert_eq!(merged(&Schema::default(), &base, &changed, &base), Ok(changed));
        }
    }
}
