//! Programs read JSON, change it and write it back.

use cs_crdt::{Document, Float, Path, Value};
use proptest::{collection::vec, prelude::*};

use crate::concurrent_edits::{json, pair, swap};

/// Two people change a file and write it back. Returns the merged document.
pub(crate) fn merged(base: &str, one: &str, other: &str) -> Document {
    let (mut a, mut b) = pair(base);
    let x = a.merge_json(1, &json(one)).unwrap();
    let y = b.merge_json(2, &json(other)).unwrap();
    swap(&mut a, x, &mut b, y);
    assert_eq!(a, b);
    a
}

#[test]
fn an_element_that_both_move_is_there_once() {
    let list = merged(r#"["a","b","c"]"#, r#"["b","a","c"]"#, r#"["b","c","a"]"#);
    assert_eq!(list.to_json(), json(r#"["b","c","a"]"#));
}

#[test]
fn a_moved_record_is_matched_by_its_key() {
    for key in ["id", "key", "name"] {
        let text = |text: &str| text.replace("id", key);
        let list = merged(
            &text(r#"[{"id":1,"done":0},{"id":2,"done":0},{"id":3,"done":0}]"#),
            &text(r#"[{"id":3,"done":0},{"id":1,"done":0},{"id":2,"done":0}]"#),
            &text(r#"[{"id":1,"done":0},{"id":2,"done":0},{"id":3,"done":1}]"#),
        );
        assert_eq!(list.to_json(), json(&text(r#"[{"done":1,"id":3},{"done":0,"id":1},{"done":0,"id":2}]"#)));
    }
}

#[test]
fn a_record_that_takes_the_place_of_another_is_a_new_one() {
    let list = merged(r#"[{"id":1,"n":1}]"#, r#"[{"id":2,"n":1}]"#, r#"[{"id":1,"n":5}]"#);
    assert_eq!(list.to_json(), json(r#"[{"id":2,"n":1}]"#));
}

/// JavaScript reads `2.0` and writes `2`.
#[test]
fn a_number_in_another_notation_is_not_an_edit() {
    let mut document = Document::new([1; 32]);
    document
        .edit(0, |tx| {
            tx.set("price", Float::new(2.0).expect("finite"))?;
            tx.set("l", json("[1.0,2.5]"))?;
            tx.add("s", 3)?;
            tx.increment("n", 4)
        })
        .unwrap();
    let again = json(r#"{"l":[1,2.5],"n":4.0,"price":2,"s":[3.0]}"#);
    assert_eq!(document.merge_json(1, &again).unwrap(), None);
    assert!(document.merge_json(1, &json(r#"{"l":[1,2.5],"n":4,"price":2.5,"s":[3]}"#)).unwrap().is_some());
}

/// A list that was replaced 2,000 times shows only its last value, and a refused transaction
/// restores it.
#[test]
fn a_short_list_with_a_long_past_is_shown_and_replaced() {
    let (mut document, path) = (Document::new([1; 32]), Path::from("l"));
    for n in 0..2_000i64 {
        document.edit(0, |tx| tx.set(&path, Value::Array([n.into(), (n + 1).into()].into()))).unwrap();
    }
    assert_eq!(document.value(&path), Some(json("[1999,2000]")));
    let before = document.save();
    let failed = document.edit(0, |tx| {
        tx.set(&path, 1)?;
        tx.remove("nothing")
    });
    assert!(failed.is_err());
    assert_eq!(document.save(), before);
}

proptest! {
    #![proptest_config(crate::cases(128))]

    /// The document shows the JSON that was written back, for records and other items, in any
    /// order.
    #[test]
    fn a_document_shows_the_json_that_was_written_back(steps in vec((vec((0i64..6, 0i64..3), 0..9), any::<bool>()), 1..6)) {
        let mut document = Document::new([1; 32]);
        for (items, is_keyed) in steps {
            let item = |(id, n): (i64, i64)| match is_keyed {
                true => json(&format!(r#"{{"id":{id},"n":{n}}}"#)),
                false => id.into(),
            };
            let want = Value::Array(items.into_iter().map(item).collect());
            document.merge_json(1, &want).unwrap();
            prop_assert_eq!(document.to_json(), want.clone());
            prop_assert_eq!(document.merge_json(1, &want).unwrap(), None);
        }
    }
}

#[test]
fn records_are_matched_by_usual_keys_also_among_elements_without_one() {
    for key in ["id", "_id", "uuid", "ID", "Id"] {
        for between in ["", r#""-","#, r#"{"a":9},"#] {
            let list =
                |first: &str, last: &str| format!("[{{{first}}},{between}{{{last}}}]").replace('K', key);
            let document = merged(
                &list(r#""K":1,"a":0"#, r#""K":2,"a":0"#),
                &list(r#""K":2,"a":1"#, r#""K":1,"a":1"#),
                &list(r#""K":1,"a":0,"b":7"#, r#""K":2,"a":0"#),
            );
            assert_eq!(document.to_json(), json(&list(r#""K":2,"a":1"#, r#""K":1,"a":1,"b":7"#)));
        }
    }
}

#[test]
fn a_new_record_without_a_key_does_not_get_the_edits_of_a_removed_one() {
    let document = merged(r#"[{"id":1},{"id":2}]"#, r#"[{"a":5},{"id":2}]"#, r#"[{"id":1,"b":7},{"id":2}]"#);
    assert_eq!(document.to_json(), json(r#"[{"a":5},{"id":2}]"#));
}
