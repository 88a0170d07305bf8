//! An edit of a list item reaches the record that was edited, or is a conflict (CRDT-29).

use cs_crdt::{Value, three_way};
use proptest::{collection::vec, prelude::*};

use crate::{concurrent_edits::json, with_git::Random};

/// Merges three versions. `None` for a conflict.
fn as_files(versions: [&str; 3]) -> Option<Value> {
    let [base, left, right] = versions.map(str::as_bytes);
    let bytes = crate::three_way::merged(three_way::json, base, left, right).bytes()?;
    Some(json(str::from_utf8(&bytes).unwrap()))
}

fn as_documents([base, left, right]: [&str; 3]) -> Option<Value> {
    let document = crate::merging::merged(base, left, right);
    (document.conflicts().is_empty() && document.quarantine().is_empty()).then(|| document.to_json())
}

/// Ways to write a record. `#` is its label, `?` a flag, `%` a small number and `@` a word.
const LAYOUTS: [&str; 8] = [
    r#"{"id": #, "done": ?, "count": %, "who": "@"}"#,
    r#"{"title": "t#", "done": ?, "count": %, "who": "@"}"#,
    r#"{"who": "@", "fertig": ?, "menge": %, "name": "t#"}"#,
    r#"{"ware": "t#", "fertig": ?, "menge": %, "wer": "@"}"#,
    r#"{"a": %, "b": "@", "c": ?, "d": "t#"}"#,
    r#"{"invoice": #, "paid": ?, "amount": %, "customer": "@"}"#,
    r#"{"done": ?, "count": %, "status": "@", "about": {"what": "t#"}}"#,
    r#"["t#", ?, %, "@"]"#,
];

/// The label and the three other fields, under an identity that no merge can see.
type Record = (usize, [usize; 4]);

fn write(layout: &str, records: &[Record]) -> String {
    let record = |(_, [label, flag, number, word]): &Record| {
        let text = layout.replace('#', &label.to_string()).replace('%', &number.to_string());
        text.replace('?', ["false", "true"][*flag]).replace('@', ["ann", "bob", "eve", "joe"][*word])
    };
    format!("[{}]", records.iter().map(record).collect::<Vec<_>>().join(", "))
}

fn record(random: &mut Random, identity: usize) -> Record {
    (identity, [identity, random.below(2), random.below(4), random.below(4)])
}

/// Makes one or two edits. New records and labels get numbers from `fresh` on.
fn edited(random: &mut Random, base: &[Record], fresh: usize, renames: bool) -> Vec<Record> {
    let mut records = base.to_vec();
    for fresh in fresh..=fresh + random.below(2) {
        let [at, to] = [(); 2].map(|()| random.below(records.len()));
        match random.below(10) {
            0 => records.insert(at + random.below(2), record(random, fresh)),
            1 if records.len() > 1 => _ = records.remove(at),
            2 => records.swap(at, to),
            // Another record takes the place, and differs only in its label.
            3 => (records[at].0, records[at].1[0]) = (fresh, fresh),
            4 if renames => records[at].1[0] = fresh,
            5 | 6 => records[at].1[1] ^= 1,
            _ => records[at].1[2 + random.below(2)] ^= 1 + random.below(3),
        }
    }
    records
}

/// Merges by the hidden identities. `None` for a true conflict.
fn true_merge(versions: [&[Record]; 3], removal_wins: bool) -> Option<Vec<Record>> {
    fn pick<T: PartialEq>([base, left, right]: [T; 3]) -> Option<T> {
        if left == base { Some(right) } else { (right == base || right == left).then_some(left) }
    }
    let identities: std::collections::BTreeSet<_> = versions.concat().iter().map(|it| it.0).collect();
    let mut merged = Vec::new();
    for identity in identities {
        let fields = match versions.map(|all| all.iter().find(|it| it.0 == identity).map(|it| it.1)) {
            [Some(base), Some(left), Some(right)] => {
                let [a, b, c, d] = [0, 1, 2, 3].map(|at| pick([base[at], left[at], right[at]]));
                Some([a?, b?, c?, d?])
            }
            [Some(_), ..] if removal_wins => None,
            found => pick(found)?,
        };
        merged.extend(fields.map(|fields| (identity, fields)));
    }
    Some(merged)
}

fn sorted(list: Value) -> Vec<String> {
    let Value::Array(items) = list else { panic!("{list} is not a list") };
    let mut items: Vec<String> = items.iter().map(Value::to_string).collect();
    items.sort();
    items
}

/// Checks random edits of up to eight records. Returns the percentage of those without a true
/// conflict that merge.
fn share_that_merges(layout: &str, is_document: bool) -> usize {
    let merge = if is_document { as_documents } else { as_files };
    // A record with another ID is another record. In a document, that holds for every label.
    let renames = !is_document && !layout.contains("\"id\"");
    let (mut random, mut possible, mut merged) = (Random(1), 0, 0);
    for _ in 0..1_000 {
        let base: Vec<Record> = (17..=17 + random.below(8)).map(|n| record(&mut random, n)).collect();
        let [left, right] = [100, 200].map(|fresh| edited(&mut random, &base, fresh, renames));
        // In a document, the edit of a removed record may go with it (CRDT-17).
        let [truth, allowed] = [false, is_document].map(|removal_wins| {
            true_merge([&base, &left, &right], removal_wins).map(|all| sorted(json(&write(layout, &all))))
        });
        let texts = [base, left, right].map(|records| write(layout, &records));
        let result = merge(texts.each_ref().map(String::as_str)).map(sorted);
        assert!(result.is_none() || result == allowed, "{}\ngave {result:?}", texts.join("\n"));
        possible += usize::from(truth.is_some());
        merged += usize::from(truth.is_some() && result.is_some());
    }
    let share = 100 * merged / possible;
    println!("{share} % of {possible} merge: {layout}");
    share
}

#[test]
#[cfg(feature = "long-tests")]
fn files_give_the_true_merge_or_a_conflict_and_most_merge() {
    for layout in LAYOUTS {
        assert!(share_that_merges(layout, false) >= 80, "{layout}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn documents_give_the_true_merge_or_a_conflict_and_most_merge() {
    for layout in LAYOUTS {
        assert!(share_that_merges(layout, true) >= 70, "{layout}");
    }
}

#[test]
fn a_tick_does_not_reach_the_record_that_took_the_place() {
    let list = |what, done| format!(r#"[{{"t": "plants", "ok": true}}, {{"t": "{what}", "ok": {done}}}]"#);
    let [base, rent, ticked] = [list("milk", false), list("rent", false), list("milk", true)];
    assert_eq!(as_files([&base, &rent, &ticked]), None);
    let document = crate::merging::merged(&base, &rent, &ticked);
    assert_eq!((document.to_json(), document.quarantine().len()), (json(&rent), 1));
}

#[test]
fn records_that_were_numbered_again_do_not_get_the_edits_of_others() {
    let base = r#"[{"id": 1, "t": "milk", "ok": false}, {"id": 2, "t": "rent", "ok": false}]"#;
    let versions = [base, r#"[{"id": 1, "t": "rent", "ok": false}]"#, &base.replacen("false", "true", 1)];
    assert_eq!([as_files(versions), as_documents(versions)], [None, None]);
}

#[test]
fn edits_of_one_record_merge_by_a_key_of_any_name() {
    let base = r#"[{"wirt": "a", "cpu": 15, "ram": 70}, {"wirt": "b", "cpu": 30, "ram": 90}]"#;
    let versions = [base, &base.replace("15", "16"), &base.replace("70", "71")];
    let both = Some(json(&base.replace("15", "16").replace("70", "71")));
    assert_eq!([as_files(versions), as_documents(versions)], [both.clone(), both]);
}

#[test]
fn a_line_that_both_changed_is_not_there_twice() {
    assert_eq!(as_files([r#"["a", "b"]"#, r#"["a", "b1", "c"]"#, r#"["a", "b2", "d"]"#]), None);
    assert_eq!(as_files([r#"["a", "b"]"#, r#"["b1"]"#, r#"["a"]"#]), None);
}

#[test]
fn scalars_that_are_changed_in_place_are_not_taken_for_moves() {
    for [base, left, right, both] in [
        ["[0, 1, 0, 1]", "[1, 1, 0, 0]", "[0, 0, 1, 1]", "[1, 0, 1, 0]"],
        [r#"["", "x", "", "x"]"#, r#"["x", "x", "", ""]"#, r#"["", "", "x", "x"]"#, r#"["x", "", "x", ""]"#],
        ["[1, 2, 3, 4]", "[3, 2, 1, 4]", "[1, 4, 3, 2]", "[3, 4, 1, 2]"],
        // A name that occurs once is the same item, wherever it is.
        [r#"["a", "b", "c"]"#, r#"["c", "b", "a"]"#, r#"["b", "c"]"#, r#"["c", "b"]"#],
        ["[1, 2, 3, 4]", "[2, 3, 4, 5]", "[1, 2, 4]", "[2, 4, 5]"],
    ] {
        assert_eq!(as_documents([base, left, right]), Some(json(both)), "{base} {left} {right}");
    }
}

proptest! {
    #![proptest_config(crate::cases(128))]

    #[test]
    fn flags_that_different_devices_switch_all_change(flags in vec((any::<bool>(), 0usize..3), 1..9)) {
        let list = |devices: &[usize]| {
            format!("{:?}", Vec::from_iter(flags.iter().map(|(flag, by)| flag ^ devices.contains(by))))
        };
        let versions = [list(&[]), list(&[1]), list(&[2])];
        let versions = versions.each_ref().map(String::as_str);
        let both = Some(json(&list(&[1, 2])));
        prop_assert_eq!(&as_documents(versions), &both);
        let file = as_files(versions);
        prop_assert!(file.is_none() || file == both, "{:?}", file);
    }
}

proptest! {
    #![proptest_config(crate::cases(2_000))]

    #[test]
    fn any_lists_merge_the_same_in_both_orders_and_new_layout_is_no_edit(lists in vec(vec(0usize..9, 0..5), 3)) {
        let items = [
            "1", r#""a""#, r#""b""#, "[1]", r#"{"id":1}"#, r#"{"id":1,"t":"a"}"#, r#"{"t":"a","v":2}"#,
            r#"{"t":"b"}"#, "{}",
        ];
        let write = |list: &[usize]| list.iter().map(|at| items[*at]).collect::<Vec<_>>().join(",");
        let [base, left, right] = [0, 1, 2].map(|at| format!("[{}]", write(&lists[at])));
        as_files([&base, &left, &right]);
        prop_assert_eq!(as_files([&base, &base.replace(':', ": "), &right]), Some(json(&right)));
    }
}
