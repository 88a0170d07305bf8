//! Whole values, and the kinds of new values (CRDT-30, CRDT-31).

use cs_crdt::{Document, EditError, Json, Kind, Path, Schema, Value};

fn json(text: &str) -> Value {
    Value::from_json(text).unwrap()
}

fn schema() -> Schema {
    let rules = r#"{"rules": [{"path": "/at", "kind": "whole"}, {"path": "/list/*", "kind": "whole"},
        {"path": "/map/*", "kind": "record"}, {"path": "/map/*/n", "kind": "counter"}, {"path": "/text", "kind": "text"}]}"#;
    Schema::from_json(&json(rules)).unwrap()
}

fn write(document: &mut Document, unix_ms: u64, schema: &Schema, value: &Value) {
    document.edit_in_parts(unix_ms, 1 << 16, |tx| tx.follow(schema).merge(Path::root(), value)).unwrap();
}

#[test]
fn a_whole_value_of_any_size_stays_whole_without_the_schema() {
    for length in [1, 100_000] {
        let at = |key: &str| json(&format!(r#"{{"at": {{"{key}": "{}"}}}}"#, "x".repeat(length)));
        let mut a = Document::new([1; 32]);
        write(&mut a, 0, &schema(), &at("first"));
        let mut b = Document::load(&a.save(), [2; 32]).unwrap();
        write(&mut a, 1, &Schema::default(), &at("a"));
        write(&mut b, 2, &Schema::default(), &at("b"));
        a.merge(&b).unwrap();
        assert!(a.json(Path::root()) == Some(Json::from(&at("b"))), "{length}");
        let loser = a.conflicts().remove(0).candidates.remove(1);
        a.edit_in_parts(3, 1 << 16, |tx| tx.resolve("at", &loser)).unwrap();
        assert!(a.to_json() == at("a") && a.conflicts().is_empty(), "{length}");
        assert_eq!(a.edit(4, |tx| tx.set(["at", "a"], 1)), Err(EditError::WrongKind));
    }
}

#[test]
fn a_string_that_looks_like_a_whole_value_reads_back_as_itself() {
    let (mut document, text) = (Document::new([1; 32]), "\0whole[1]");
    document.edit(0, |tx| tx.set("list", vec![text])).unwrap();
    document.set(0, &"plain".into(), text).unwrap();
    document.insert(0, &"list".into(), 0, text).unwrap();
    assert_eq!(
        document.to_json(),
        json(r#"{"list": ["\u0000whole[1]", "\u0000whole[1]"], "plain": "\u0000whole[1]"}"#)
    );
    assert_eq!(document.merge_json(1, &document.to_json()), Ok(None));
}

#[test]
fn a_copy_gets_the_kinds_of_its_original() {
    let (mut document, mut copy) = (Document::new([1; 32]), Document::new([2; 32]));
    let value =
        json(r#"{"at": [1], "list": [[2]], "map": {"a": {"n": 0}}, "text": "", "plain": {"b": "c"}}"#);
    write(&mut document, 0, &schema(), &value);
    write(&mut copy, 0, &document.kinds(), &value);
    let mut rules = copy.kinds().rules;
    rules.reverse();
    assert_eq!((copy.to_json(), rules), (value, schema().rules));
}

#[test]
fn only_an_empty_value_changes_its_kind() {
    for (before, kinds) in [
        (r#"{"map": {"a": {"n": 0}}, "text": ""}"#, [Kind::Counter, Kind::Text]),
        (r#"{"map": {"a": {"n": 1}}, "text": "a"}"#, [Kind::Register; 2]),
    ] {
        let mut document = Document::new([1; 32]);
        document.merge_json(0, &json(before)).unwrap();
        write(&mut document, 1, &schema(), &json(r#"{"map": {"a": {"n": 5}}, "text": "ab"}"#));
        assert_eq!([document.kind(["map", "a", "n"]), document.kind("text")], kinds.map(Some));
    }
}

#[test]
fn a_record_stays_whole_also_for_an_edit_without_the_schema() {
    let mut a = Document::new([1; 32]);
    write(&mut a, 0, &schema(), &json(r#"{"map": {"a": {"n": 1, "m": 1}}}"#));
    let (mut b, edited) = (a.fork([2; 32]), json(r#"{"map": {"a": {"n": 1, "m": 2}}}"#));
    write(&mut a, 1, &Schema::default(), &json(r#"{"map": {}}"#));
    write(&mut b, 1, &Schema::default(), &edited);
    a.merge(&b).unwrap();
    assert_eq!(a.to_json(), edited);
}
