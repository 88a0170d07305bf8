//! Decisions of conflicts between values of different kinds (CRDT-35).

use cs_crdt::{Document, Kind, Path, Shape, Shapes, Value};

use crate::concurrent_edits::{json, pair};

/// A value of each kind that JSON can be written in.
pub(crate) fn values() -> [(Value, Shapes); 6] {
    let shaped = |text, pointer: &str, shape| (json(text), Shapes::from([(pointer.to_owned(), shape)]));
    [
        shaped(r#"{"a": [1], "b": "text"}"#, "/b", Shape::Text),
        shaped(r#"[1, {"a": 2}, "text"]"#, "/2", Shape::Text),
        shaped(r#""some text""#, "", Shape::Text),
        shaped("7", "", Shape::Counter),
        shaped("[3]", "", Shape::Whole),
        (Value::NULL, Shapes::new()),
    ]
}

/// Two replicas that have written these values at the same time, and have met.
fn in_conflict(place: &Path, values: [&(Value, Shapes); 2]) -> [Document; 2] {
    let mut both: [Document; 2] = pair(r#"{"k": 0, "l": [0]}"#).into();
    for (document, (value, shapes)) in both.iter_mut().zip(values) {
        document.edit(1, |tx| tx.set_shaped(place, value, shapes)).unwrap();
    }
    let [a, b] = &mut both;
    a.merge(b).unwrap();
    b.merge(a).unwrap();
    both
}

/// Decides the first conflict for a value, and returns the change.
fn decide(document: &mut Document, value: &Value) -> Vec<u8> {
    let conflict = document.conflicts().remove(0);
    let winner = conflict.candidates.iter().find(|it| it.value == *value).unwrap();
    let change = document.edit(2, |tx| tx.resolve(&conflict.path, winner)).unwrap();
    assert_eq!(document.value(&conflict.path).as_ref(), Some(value));
    assert_eq!(document.kind(&conflict.path), Some(winner.kind));
    change.unwrap()
}

#[test]
fn concurrent_decisions_leave_a_chosen_value_once_or_a_conflict_of_both() {
    let values = values();
    let pairs = values.iter().enumerate().flat_map(|(at, one)| values[..at].iter().map(move |it| [one, it]));
    for sides in pairs {
        for place in [Path::from("k"), Path::from("l").index(0)] {
            for choices in [[0, 0], [0, 1], [1, 0], [1, 1]] {
                let chosen = choices.map(|side| &sides[side].0);
                let [mut a, mut b] = in_conflict(&place, sides);
                let changes = [decide(&mut a, chosen[0]), decide(&mut b, chosen[1])];
                let versions = [a.clone(), b.clone()];
                a.apply(&changes[1]).unwrap();
                b.apply(&changes[0]).unwrap();
                assert_eq!(a, b);
                for emptied in a.emptied_by(&changes[1]) {
                    a.edit(3, |tx| tx.separate(&emptied, &versions)).unwrap();
                    let listed =
                        Vec::from_iter(a.conflicts().remove(0).candidates.into_iter().map(|it| it.value));
                    assert_eq!([&listed[1], &listed[0]], chosen);
                }
                let left = a.value(&place);
                assert!(left.as_ref().is_some_and(|it| chosen.contains(&it)), "{chosen:?} left {left:?}");
                assert!(chosen[0] != chosen[1] || a.conflicts().is_empty(), "{chosen:?}");
                assert_eq!((a.mixed(), a.fragments()), (vec![], vec![]), "{chosen:?}");
            }
        }
    }
}

#[test]
fn a_decision_keeps_what_is_typed_at_the_same_time() {
    let [map, _, text, _, _, null] = values();
    for rival in [map, null] {
        let mut typist = Document::new([1; 32]);
        typist.edit(1, |tx| tx.set_shaped(&"k".into(), &text.0, &text.1)).unwrap();
        let mut decider = Document::new([2; 32]);
        decider.edit(1, |tx| tx.set("k", rival.0)).unwrap();
        decider.merge(&typist).unwrap();
        typist.edit(2, |tx| tx.splice("k", 4..4, " more")).unwrap();
        decide(&mut decider, &text.0);
        decider.merge(&typist).unwrap();
        assert_eq!(decider.text("k").unwrap(), "some more text");
    }
}

#[test]
fn a_decision_keeps_what_is_removed_at_the_same_time_removed() {
    for (removed, left) in [(Path::from("k").index(0), Some(json("[2]"))), (Path::from("k"), None)] {
        let (mut remover, mut decider) = pair("{}");
        remover.edit(1, |tx| tx.set("k", json("[1, 2]"))).unwrap();
        decider.edit(1, |tx| tx.set("k", json(r#"{"a": 1}"#))).unwrap();
        decider.merge(&remover).unwrap();
        remover.edit(2, |tx| tx.remove(&removed)).unwrap();
        let decision = decide(&mut decider, &json("[1, 2]"));
        let versions = [remover.clone(), decider.clone()];
        decider.merge(&remover).unwrap();
        for emptied in decider.emptied_by(&decision) {
            decider.edit(3, |tx| tx.separate(&emptied, &versions)).unwrap();
        }
        assert_eq!(decider.value("k"), left);
    }
}

#[test]
fn a_decision_leaves_the_conflicts_inside_its_value() {
    let (mut a, mut b) = pair("{}");
    a.edit(1, |tx| tx.set("k", json("[0]"))).unwrap();
    let mut c = a.fork([3; 32]);
    let item = Path::from("k").index(0);
    a.edit(1, |tx| tx.set(&item, 1)).unwrap();
    c.edit(2, |tx| tx.set(&item, 2)).unwrap();
    b.edit(1, |tx| tx.set("k", json("{}"))).unwrap();
    a.merge(&b).unwrap();
    a.merge(&c).unwrap();
    let inner = a.conflicts().remove(1);
    decide(&mut a, &json("[2]"));
    a.edit(3, |tx| tx.resolve(&inner.path, &inner.candidates[1])).unwrap();
    assert_eq!((a.value("k"), a.conflicts()), (Some(json("[1]")), vec![]));
}

#[test]
fn two_equal_decisions_do_not_double_a_counter() {
    let list = (json("[7]"), [("/0".to_owned(), Shape::Counter)].into());
    let [mut a, mut b] = in_conflict(&"k".into(), [&list, &values()[0]]);
    decide(&mut a, &list.0);
    decide(&mut b, &list.0);
    a.merge(&b).unwrap();
    assert_eq!((a.value("k"), a.conflicts(), a.mixed()), (Some(list.0), vec![], vec![]));
}

#[test]
fn an_undo_of_a_decision_shows_the_value_from_before() {
    let values = values();
    for hidden in &values[1..] {
        let [mut a, _] = in_conflict(&"k".into(), [&values[0], hidden]);
        a.keep_undo();
        decide(&mut a, &hidden.0);
        a.undo(3).unwrap();
        let listed = Vec::from_iter(a.conflicts().remove(0).candidates.into_iter().map(|it| it.value));
        assert_eq!(listed, [values[0].0.clone(), hidden.0.clone()]);
    }
}

#[test]
fn a_fragment_behind_another_kind_is_completed() {
    let [map, list, text, counter, ..] = values();
    let place = Path::from("k");
    for (before, after, rival) in [
        (&list, r#"[1, {"a": 2}, "text", 4]"#, &map),
        (&text, r#""some text!""#, &map),
        (&text, r#""some text!""#, &list),
        (&counter, "8", &text),
    ] {
        let mut editor = Document::new([1; 32]);
        editor.edit(0, |tx| tx.set_shaped(&place, &before.0, &before.1)).unwrap();
        let mut other = editor.fork([2; 32]);
        other.edit(1, |tx| tx.set_shaped(&place, &rival.0, &rival.1)).unwrap();
        editor.edit(1, |tx| tx.merge(&place, &json(after))).unwrap();
        let whole = editor.json(&place).unwrap();
        editor.merge(&other).unwrap();
        other.merge(&editor).unwrap();
        assert_eq!(Vec::from_iter(editor.fragments().into_iter().map(|it| it.0)), [Path::from("k")]);

        for document in [&mut editor, &mut other] {
            document.edit(2, |tx| tx.complete(&place, &whole)).unwrap();
        }
        let listed = Vec::from_iter(editor.conflicts().remove(0).candidates.into_iter().map(|it| it.value));
        assert_eq!((listed, editor.fragments()), (vec![rival.0.clone(), json(after)], vec![]));
        editor.merge(&other).unwrap();
        assert_eq!(editor.mixed(), [Path::from("k")]);
    }
}

#[test]
fn a_fragment_that_was_chosen_can_still_be_completed() {
    let (mut a, mut b) = pair(r#"{"k": [1]}"#);
    a.merge_json(1, &json(r#"{"k": {}}"#)).unwrap();
    b.merge_json(1, &json(r#"{"k": [1, 2]}"#)).unwrap();
    a.merge(&b).unwrap();
    decide(&mut a, &json("[2]"));
    a.edit(3, |tx| tx.complete("k", &b.json("k").unwrap())).unwrap();
    assert_eq!((a.value("k"), a.kind("k")), (Some(json("[1, 2]")), Some(Kind::List)));
}

/// Gives a replica all changes of the others, and separates what the `decisions` or edits have broken.
fn repaired(sides: &[Document], decisions: &[Vec<u8>]) -> Document {
    let mut merged = sides[0].clone();
    sides.iter().for_each(|side| merged.merge(side).unwrap());
    let mut places =
        Vec::from_iter(decisions.iter().flat_map(|it| merged.emptied_by(it)).chain(merged.mixed()));
    places.dedup();
    merged.edit(9, |tx| places.iter().try_for_each(|place| tx.separate(place, sides))).unwrap();
    merged
}

fn rivals(document: &Document) -> Vec<Value> {
    document.conflicts().into_iter().flat_map(|it| it.candidates).map(|it| it.value).collect()
}

#[test]
fn opposite_decisions_keep_the_edits_that_follow_them() {
    let values = values();
    let edited =
        [r#"{"a": [1], "b": "text", "c": 1}"#, r#"[1, {"a": 2}, "text", 4]"#, r#""some text!""#, "705"]
            .map(json);
    for (one, other) in (0..4).flat_map(|one| (0..one).map(move |other| (one, other))) {
        for place in [Path::from("k"), Path::from("l").index(0)] {
            for edits in [[true, true], [true, false], [false, true]] {
                let mut sides = in_conflict(&place, [&values[one], &values[other]]);
                let (mut decisions, mut expected) = (Vec::new(), Vec::new());
                for ((side, chosen), edits) in sides.iter_mut().zip([one, other]).zip(edits) {
                    decisions.push(decide(side, &values[chosen].0));
                    let value = if edits { &edited[chosen] } else { &values[chosen].0 };
                    side.edit(3, |tx| tx.merge(&place, value)).unwrap();
                    expected.insert(0, value.clone());
                }
                assert_eq!(rivals(&repaired(&sides, &decisions)), expected, "{place}");
            }
        }
    }
}

#[test]
fn a_chosen_value_outlives_an_edit_of_the_one_that_hid_it() {
    let [mut decider, mut editor] = in_conflict(&Path::root(), [&values()[0], &values()[1]]);
    let decision = decide(&mut decider, &values()[1].0);
    editor.edit(3, |tx| tx.set("c", 1)).unwrap();
    let expected = [editor.to_json(), decider.to_json()];
    assert_eq!(rivals(&repaired(&[decider, editor], &[decision])), expected);
}

#[test]
fn an_edit_inside_a_whole_value_decides_nothing() {
    let (mut merging, _) = pair("{}");
    merging
        .edit(1, |tx| ["[1]", "[2]"].into_iter().try_for_each(|it| tx.dispute(&"k".into(), &json(it))))
        .unwrap();
    let mut patching = merging.fork([3; 32]);
    let [shown, hidden] = <[Value; 2]>::try_from(rivals(&merging)).unwrap();
    let longer = json(&shown.to_string().replace(']', ", 3]"));
    merging.edit(2, |tx| tx.merge("k", &longer)).unwrap();
    let append = |tx: &mut cs_crdt::Transaction<'_>| {
        let list = tx.reach("/k", Some(Kind::List))?;
        tx.insert(list, 1, 3)
    };
    patching.edit_seeded(2, 1 << 20, append).unwrap();
    assert_eq!([rivals(&merging), rivals(&patching)], [[longer.clone(), hidden.clone()], [longer, hidden]]);
}

#[test]
fn an_undo_takes_the_own_value_out_of_a_conflict() {
    let values = values();
    for (own, other) in (0..6).flat_map(|own| (0..4).map(move |other| (own, other))).filter(|it| it.0 != it.1)
    {
        let (mut a, mut b) = pair(r#"{"k": 0}"#);
        a.keep_intact_undo();
        for (document, (value, shapes)) in [(&mut a, &values[own]), (&mut b, &values[other])] {
            document.edit(1, |tx| tx.set_shaped(&"k".into(), value, shapes)).unwrap();
        }
        a.merge(&b).unwrap();
        a.undo(2).unwrap();
        assert_eq!(
            (a.value("k").as_ref(), a.conflicts()),
            (Some(&values[other].0), vec![]),
            "{own}, {other}"
        );
    }
}

#[test]
fn an_undo_does_not_count_in_a_counter_that_is_gone() {
    let (mut a, mut b) = pair("{}");
    a.keep_intact_undo();
    a.edit(1, |tx| tx.increment("k", 5)).unwrap();
    a.edit(1, |tx| tx.increment("k", 4)).unwrap();
    b.merge(&a).unwrap();
    b.edit(2, |tx| tx.set("k", "text")).unwrap();
    a.merge(&b).unwrap();
    assert_eq!((a.undo(3), a.conflicts()), (Ok(None), vec![]));
}
