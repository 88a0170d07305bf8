//! Copies that count once (CRDT-33), and values that concurrent edits have mixed (CRDT-34).

use cs_crdt::{Document, Json, Path, Schema, Shape, Shapes, Value};

fn json(text: &str) -> Value {
    Value::from_json(text).unwrap()
}

#[test]
fn equal_copies_are_one_change_and_different_ones_are_mixed() {
    let copy = |actor: u8, text: &str| {
        let mut document = Document::new([actor; 32]);
        let changes = document.seed_copy(&Json::parse(text).unwrap(), &Schema::default(), 1 << 20).unwrap();
        (document, changes)
    };
    let (mut first, changes) = copy(1, r#"{"list": [1]}"#);
    assert_eq!(copy(2, r#"{"list": [1]}"#).1, changes);
    assert_eq!(first.mixed(), []);
    first.merge(&copy(3, r#"{"list": [2]}"#).0).unwrap();
    assert_eq!(first.mixed(), [Path::from("list")]);
}

#[test]
fn a_variant_that_is_switched_without_a_new_stamp_is_separated_from_an_edit_in_it() {
    let mut old = Document::new([1; 32]);
    let shapes = [(String::new(), Shape::Variant), ("/Line".to_owned(), Shape::Text)].into();
    old.edit_seeded(0, 1 << 20, |tx| tx.set_shaped(&Path::root(), &json(r#"{"Line": "a"}"#), &shapes))
        .unwrap();
    let mut new = old.fork([2; 32]);
    old.edit(1, |tx| tx.remove("Line").and_then(|()| tx.set("Rule", 1))).unwrap();
    new.edit_seeded(2, 1 << 20, |tx| tx.splice("Line", 1..1, "b")).unwrap();
    let sides = [old.clone(), new.clone()];
    new.merge(&old).unwrap();
    assert_eq!(new.mixed(), [Path::root()]);

    new.edit(3, |tx| tx.separate(&Path::root(), &sides)).unwrap();
    let values = Vec::from_iter(new.conflicts().remove(0).candidates.into_iter().map(|it| it.value));
    assert_eq!(values, [json(r#"{"Line": "ab"}"#), json(r#"{"Rule": 1}"#)]);
}

/// Merges two replicas as a writer does.
fn separated(sides: [Document; 2]) -> Document {
    let mut merged = sides[0].fork([9; 32]);
    merged.merge(&sides[1]).unwrap();
    let places = merged.mixed();
    merged.edit(5, |tx| places.iter().try_for_each(|place| tx.separate(place, &sides))).unwrap();
    assert_eq!(merged.mixed(), []);
    merged
}

fn with_default(actor: u8, place: &Path, (value, shapes): &(Value, Shapes)) -> Document {
    let mut document = Document::new([actor; 32]);
    document.edit_seeded(2, 1 << 20, |tx| tx.set_default(place, value, shapes)).unwrap();
    document
}

#[test]
fn a_default_gives_way_to_a_value_of_any_other_kind() {
    let values = crate::decisions::values();
    for place in [Path::root(), Path::from("k"), Path::from(["k", "a/b"])] {
        for default in &values {
            for written in values.iter().filter(|it| *it != default) {
                let mut writer = Document::new([2; 32]);
                writer.edit(1, |tx| tx.set_shaped(&place, &written.0, &written.1)).unwrap();
                let merged = separated([with_default(1, &place, default), writer]);
                assert_eq!((merged.value(&place), merged.conflicts()), (Some(written.0.clone()), vec![]));

                let merged = separated([with_default(1, &place, default), with_default(2, &place, written)]);
                assert!(merged.value(&place).is_some_and(|it| it == default.0 || it == written.0));
                assert_eq!(merged.conflicts(), []);
            }
        }
    }
}

#[test]
fn a_default_that_was_edited_is_a_value() {
    let mut typist = with_default(1, &"k".into(), &("".into(), [(String::new(), Shape::Text)].into()));
    typist.edit(3, |tx| tx.splice("k", 0..0, "typed")).unwrap();
    let mut writer = Document::new([2; 32]);
    writer.edit(1, |tx| tx.set("k", "put")).unwrap();
    assert_eq!(separated([typist, writer]).conflicts()[0].candidates.len(), 2);
}

/// CRDT-17
#[test]
fn an_edit_in_a_list_of_a_removed_element_is_listed_until_it_is_removed() {
    let mut remover = Document::new([1; 32]);
    remover.merge_json(0, &json(r#"[{"id": 1, "subs": [{"id": 2, "done": false}]}]"#)).unwrap();
    let mut editor = remover.fork([2; 32]);
    remover.edit(1, |tx| tx.remove(Path::root().index(0))).unwrap();
    editor.edit(1, |tx| tx.set(Path::root().index(0).key("subs").index(0).key("done"), true)).unwrap();
    remover.merge(&editor).unwrap();
    let hidden = remover.quarantine().remove(0);
    assert_eq!(hidden.value, json(r#"{"subs": [{"done": true}]}"#));
    remover.edit(2, |tx| tx.remove(&hidden.path)).unwrap();
    assert_eq!(remover.quarantine(), []);
}
