//! Strings that do not fit into one change (CRDT-27).

use cs_crdt::{Document, Kind, Path, Value};

use crate::concurrent_edits::json;

const PART: usize = 1_000;

fn long(word: &str) -> Value {
    word.repeat(1_000).into()
}

fn with(picture: Value) -> Value {
    Value::Object([("picture".to_owned(), picture)].into())
}

fn put(document: &mut Document, unix_ms: u64, value: &Value) -> Vec<Vec<u8>> {
    document.edit_in_parts(unix_ms, PART, |tx| tx.merge(Path::root(), value)).unwrap()
}

fn apply(document: &mut Document, parts: &[Vec<u8>]) {
    for part in parts {
        assert_eq!(document.apply(part).unwrap().ineffective, 0);
    }
}

fn candidates(document: &Document) -> Vec<Value> {
    document.conflicts().into_iter().flat_map(|conflict| conflict.candidates).map(|one| one.value).collect()
}

/// Returns two replicas that have replaced one string at the same time, and have exchanged their
/// changes.
fn rivals(earlier: Value, later: Value) -> [Document; 2] {
    let mut one = Document::new([2; 32]);
    put(&mut one, 0, &with(long("old")));
    let mut other = one.fork([1; 32]);
    let (first, second) = (put(&mut one, 1, &with(earlier)), put(&mut other, 2, &with(later)));
    apply(&mut one, &second);
    apply(&mut other, &first);
    assert!(one == other);
    [one, other]
}

#[test]
#[cfg(feature = "long-tests")]
fn a_string_of_5_mib_arrives_in_a_map_in_a_list_and_at_the_root() {
    let picture = Value::from("aé€😀".repeat((5 << 20) / 10));
    for value in [with(picture.clone()), Value::Array(vec![1.into(), picture.clone(), 2.into()]), picture] {
        let (mut writer, mut reader) = (Document::new([1; 32]), Document::new([2; 32]));
        let parts = writer.edit_in_parts(0, 248 << 10, |tx| tx.merge(Path::root(), &value)).unwrap();
        assert!(parts.iter().all(|part| part.len() <= 248 << 10));
        assert!(parts.iter().map(Vec::len).sum::<usize>() < (5 << 20) + 10_000);
        apply(&mut reader, &parts);
        assert!(reader.to_json() == value && writer.to_json() == value);
        assert!(put(&mut reader, 1, &value).is_empty());
    }
}

#[test]
fn a_string_that_fits_is_a_register_again() {
    let mut document = Document::new([1; 32]);
    put(&mut document, 0, &with(long("old")));
    assert_eq!(document.kind("picture"), Some(Kind::Text));
    put(&mut document, 1, &json(r#"{"picture": "old"}"#));
    assert_eq!(
        (document.kind("picture"), document.value("picture")),
        (Some(Kind::Register), Some("old".into()))
    );
}

#[test]
fn of_two_concurrent_strings_the_later_is_shown_and_both_are_listed() {
    let [mut one, _] = rivals(long("old é"), long("öld"));
    let loaded = Document::load(&one.save(), [3; 32]).unwrap();
    let mut compacted = one.clone();
    compacted.compact(&one.version()).unwrap();
    for document in [&one, &loaded, &compacted] {
        assert_eq!(document.to_json(), with(long("öld")));
        assert_eq!(candidates(document), [long("öld"), long("old é")]);
    }
    assert!(put(&mut one, 3, &with(long("öld"))).is_empty(), "writing back resolves nothing");
}

#[test]
fn equal_strings_are_shown_once_and_can_be_resolved_for_the_first_release() {
    let [mut one, _] = rivals(long("new"), long("new"));
    assert_eq!(one.to_json(), with(long("new")));
    let winner = one.conflicts().remove(0).candidates.remove(0);
    one.edit_in_parts(3, PART, |tx| tx.resolve("picture", &winner)).unwrap();
    // The first release shows all characters of the text.
    assert_eq!(one.text("picture").map(Value::from), Some(long("new")));
}

#[test]
fn opposite_choices_at_the_same_time_lose_neither_string() {
    let mut replicas = rivals(long("a"), long("b"));
    let choices = [0, 1].map(|at| {
        let winner = replicas[at].conflicts().remove(0).candidates.remove(at);
        let parts = replicas[at].edit_in_parts(3 + at as u64, PART, |tx| tx.resolve("picture", &winner));
        assert_eq!((replicas[at].to_json(), candidates(&replicas[at])), (with(winner.value), vec![]));
        parts.unwrap()
    });
    apply(&mut replicas[0], &choices[1]);
    assert_eq!(candidates(&replicas[0]), [long("a"), long("b")]);
}

#[test]
fn a_short_string_is_in_conflict_with_a_concurrent_long_one() {
    let [one, _] = rivals(long("a"), "short".into());
    assert_eq!(candidates(&one), [long("a"), "short".into()]);
}

#[test]
fn patches_follow_the_string_that_is_shown() {
    let mut reader = Document::new([9; 32]);
    reader.observe();
    let mut shown = Value::NULL;
    let mut writers = [1, 2, 3].map(|name| Document::new([name; 32]));
    let mut parts: Vec<Vec<u8>> = Vec::new();
    for (writer, (unix_ms, word)) in writers.iter_mut().zip([(2, "a"), (3, "bb"), (1, "ccc")]) {
        parts.extend(put(writer, unix_ms, &with(long(word))));
    }
    parts.extend(put(&mut writers[1], 4, &with(long("d"))));
    for part in parts {
        reader.apply(&part).unwrap();
        while let Some(patch) = reader.poll_patch() {
            let _ = patch.apply(&mut shown);
        }
        assert_eq!(shown, reader.to_json());
    }
    assert_eq!(candidates(&reader), [long("d"), long("a"), long("ccc")]);
}

#[test]
fn a_string_still_merges_as_a_whole_after_undo_and_redo() {
    let mut one = Document::new([1; 32]);
    put(&mut one, 0, &with(long("old")));
    one.keep_undo();
    let mut other = one.fork([2; 32]);
    put(&mut one, 1, &with(long("new")));
    one.undo(2).unwrap();
    assert_eq!(one.to_json(), with(long("old")));
    one.redo(3).unwrap();
    apply(&mut one, &put(&mut other, 4, &with(long("other"))));
    assert_eq!(candidates(&one), [long("other"), long("new")]);
}
