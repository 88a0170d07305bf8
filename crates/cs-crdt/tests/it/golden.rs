//! Bytes that older versions wrote.

use cs_crdt::{Document, Value, wire::Change};
use data_encoding::HEXLOWER;

fn bytes(hex: &str) -> Vec<u8> {
    HEXLOWER.decode(hex.as_bytes()).expect("hex")
}

/// The rest of each line of a golden file that begins with `name`.
fn all<'a>(text: &'a str, name: &str) -> Vec<&'a str> {
    text.lines().filter_map(|line| line.strip_prefix(name)).map(str::trim).collect()
}

/// CRDT-2, CRDT-9: documents of format 1 open, can be edited, and are saved in the same bytes until
/// they have newer parts.
#[test]
fn a_document_of_format_1_still_opens() {
    let golden = include_str!("../data/format-1.txt");
    let snapshot = bytes(all(golden, "snapshot ")[0]);
    let shown = Value::from_json(all(golden, "json ")[0]).unwrap();
    let mut by_changes = Document::new([9; 32]);
    for change in &all(golden, "change ").into_iter().map(bytes).collect::<Vec<_>>() {
        let decoded = Change::from_bytes(change).unwrap();
        let mut again = Vec::new();
        decoded.encode(&mut again);
        assert_eq!(&again, change);
        assert_eq!(by_changes.apply(change).unwrap().ineffective, 0);
    }
    let mut loaded = Document::load(&snapshot, [9; 32]).unwrap();
    assert_eq!(loaded.to_json(), shown);
    // One author removed this day while another edited it. The version that saved this showed a
    // part of the day.
    assert_eq!(loaded.quarantine()[0].value, Value::from_json(r#"{"by":"ship"}"#).unwrap());
    assert_eq!(by_changes, loaded);
    assert_eq!(loaded.pending(), 1);
    assert_eq!(loaded.conflicts().len(), 1);
    loaded.edit(9_000, |tx| tx.move_item("days", 0, 1)).unwrap();
    loaded.edit(9_000, |tx| tx.mark("notes", 0..4, "bold", true, cs_crdt::Expand::After)).unwrap();
    let again = Document::load(&loaded.save(), [9; 32]).unwrap();
    assert_eq!(again, loaded);
    assert_eq!(again.value(again.pointer("/days/1/to").unwrap()), Some("Bergen".into()));
}

/// CRDT-9: snapshots of the first release, in each of its formats, open and are saved in the
/// same bytes.
#[test]
fn snapshots_of_each_format_still_open() {
    let golden = include_str!("../data/snapshots.txt");
    let (snapshots, shown) = (all(golden, "snapshot "), all(golden, "json "));
    assert_eq!((snapshots.len(), shown.len()), (3, 3));
    for (version, (hex, json)) in (10..).zip(snapshots.into_iter().zip(shown)) {
        let snapshot = bytes(hex);
        assert_eq!(snapshot[0], version);
        let loaded = Document::load(&snapshot, [9; 32]).unwrap();
        assert_eq!(loaded.to_json(), Value::from_json(json).unwrap());
        assert_eq!(loaded.save(), snapshot);
    }
}

/// CRDT-9: a snapshot has the keys of a list of records only once.
#[test]
fn records_with_the_same_keys_store_them_once() {
    let size = |[a, b]: [&str; 2]| {
        let record = |n: i64| format!(r#"{{"{a}":{n},"{b}":false}}"#);
        let list = (0..500).map(record).collect::<Vec<_>>().join(",");
        let mut document = Document::new([1; 32]);
        document.edit(0, |tx| tx.set("records", Value::from_json(&format!("[{list}]")).unwrap())).unwrap();
        document.save().len()
    };
    let (short, long) = (size(["a", "b"]), size(["a_key_of_many_characters", "beside_one_of_even_more"]));
    assert!(long - short < 60, "{short} bytes became {long}");
}

/// CRDT-9: consecutive keys and numbers are saved as small differences.
#[test]
fn a_map_that_two_authors_fill_takes_three_bytes_an_edit() {
    let mut authors = [1, 2].map(|id| Document::new([id; 32]));
    for (author, first) in authors.iter_mut().zip([0, 1_000]) {
        for n in (first..first + 10_000).map(|n| n * 3 / 2) {
            author.set(0, &cs_crdt::Path::from(["map", &*format!("key{n}")]), n).unwrap();
        }
    }
    let [mut one, other] = authors;
    let alone = one.save().len();
    one.join(&other.save()).unwrap();
    let both = one.save().len();
    assert!(alone <= 30_000 && both <= 60_000, "{alone} bytes, and {both} of both");
}
