//! Changes that are cut into smaller ones (CRDT-2, CRDT-3).

use cs_crdt::wire::Change;
use cs_crdt::{Document, EditError, Path, Value};
use proptest::prelude::*;

use crate::concurrent_edits::json;
use crate::histories::{events, play};

fn parts(change: &[u8], bytes_max: usize) -> Vec<Vec<u8>> {
    Change::from_bytes(change).unwrap().split(bytes_max).iter().map(Change::to_bytes).collect()
}

/// The snapshot of a new replica after these changes.
fn replayed(changes: &[Vec<u8>]) -> Vec<u8> {
    let mut document = Document::new([9; 32]);
    for change in changes {
        assert_eq!(document.apply(change).unwrap().ineffective, 0);
    }
    document.save()
}

proptest! {
    #[test]
    fn the_parts_of_a_change_have_the_same_effect_as_the_whole(events in events(12), bytes_max in 0usize..300) {
        let changes = play(&events).changes;
        let in_parts: Vec<Vec<u8>> =
            changes.iter().flat_map(|change| parts(change, bytes_max)).collect();
        prop_assert_eq!(replayed(&in_parts), replayed(&changes));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_value_beyond_the_limit_of_a_change_is_written_in_parts() {
    let row = json(r#"{"name": "a row of a table", "size": 17, "tags": ["a", "b"]}"#);
    let value = Value::Array(vec![row; 60_000]);
    let mut writer = Document::new([1; 32]);
    assert_eq!(writer.merge_json(0, &value), Err(EditError::TooLarge));
    assert_eq!(writer.to_json(), Value::NULL);
    let parts = writer.edit_in_parts(0, 200 << 10, |tx| tx.merge(Path::root(), &value)).unwrap();
    assert!(parts.len() > 10 && parts.iter().all(|part| part.len() <= 200 << 10), "{}", parts.len());
    let mut reader = Document::new([2; 32]);
    for part in &parts {
        reader.apply(part).unwrap();
    }
    assert_eq!((reader.to_json(), writer.to_json()), (value.clone(), value));

    // A member of a set cannot be cut.
    let long = "x".repeat(1_000);
    let mut notes = Document::new([3; 32]);
    assert_eq!(notes.edit_in_parts(0, 900, |tx| tx.add("notes", &*long)), Err(EditError::TooLarge));
    assert_eq!(notes.to_json(), Value::NULL);
}

/// The refused change numbers the two authors in another order than the document does.
#[test]
fn a_value_that_is_too_long_leaves_no_trace_in_a_record_of_another_author() {
    let mut first = Document::new([1; 32]);
    first.merge_json(0, &json(r#"[{"note": "short", "id": 1}]"#)).unwrap();
    let mut second = first.fork([2; 32]);
    let (note, long) = (Path::root().index(0).key("note"), "x".repeat(5 << 20));
    assert_eq!(second.edit(1, |tx| tx.set(&note, &*long)), Err(EditError::TooLarge));
    let tags = Path::root().index(0).key("tags");
    assert_eq!(second.edit_in_parts(1, 900, |tx| tx.add(&tags, &*long)), Err(EditError::TooLarge));
    assert!(second == first);
}

/// cs-node relies on this: it treats a change of less than 1 KiB as the last part of an edit.
#[test]
fn small_edits_next_to_long_strings_do_not_become_a_change_of_their_own() {
    for length in [235 << 10, 240 << 10, (240 << 10) + 1, 248 << 10, 600 << 10] {
        let long = Value::from("x".repeat(length));
        let list = Value::Array(vec![1.into(), long.clone(), 2.into(), 3.into(), long.clone(), 4.into()]);
        let map = Value::Object(["a", "b", "c", "d", "e", "f"].map(|key| (key.into(), 1.into())).into());
        let parts = Document::new([1; 32]).edit_in_parts(0, 248 << 10, |tx| {
            [("a", &map), ("b", &long), ("c", &map), ("d", &list)]
                .into_iter()
                .try_for_each(|(key, value)| tx.merge(key, value))
        });
        let sizes: Vec<usize> = parts.unwrap().iter().map(Vec::len).collect();
        assert!(sizes.iter().all(|size| (1 << 10..=248 << 10).contains(size)), "{length}: {sizes:?}");
    }
}
