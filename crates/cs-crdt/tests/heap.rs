//! The memory of lists, counted at the allocator. This is a program of its own with one test, since
//! all threads share the count.

use cs_crdt::{Document, Json, Path, Value};
use peak_alloc::PeakAlloc;

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;

const COUNT: usize = 40_000;

/// Maximum bytes of a scalar, with its share of the document.
const LIMIT: usize = 100;

/// Maximum bytes of a record with three members.
const RECORD_LIMIT: usize = 450;

/// Returns the bytes that the result of `make` keeps in use.
fn held<T>(make: impl FnOnce() -> T) -> (T, usize) {
    let before = HEAP.current_usage();
    let made = make();
    (made, HEAP.current_usage() - before)
}

/// Makes the item with a number.
type Item = fn(usize) -> Value;

fn number(n: usize) -> Value {
    Value::from(n as i64)
}

fn string(n: usize) -> Value {
    Value::from(format!("item {n}"))
}

fn record(n: usize) -> Value {
    let members = [("id", number(n)), ("done", false.into()), ("what", string(n))];
    Value::Object(members.map(|(key, value)| (key.to_owned(), value)).into())
}

fn merged(item: Item) -> Document {
    let mut document = Document::new([1; 32]);
    let items = Value::Array((0..COUNT).map(item).collect());
    document.merge_json(0, &Value::Object([("l".to_owned(), items)].into())).unwrap();
    document
}

fn pushed(item: Item) -> Document {
    let mut document = Document::new([1; 32]);
    for n in 0..COUNT {
        document.edit(n as u64, |tx| tx.push("l", item(n))).unwrap();
    }
    document
}

/// Inserts each item at the index that `place` picks, given the length. No two items share a run.
fn inserted(item: Item, place: fn(usize) -> usize) -> Document {
    let mut document = Document::new([1; 32]);
    for n in 0..COUNT {
        document.edit(n as u64, |tx| tx.insert("l", place(n), item(n))).unwrap();
    }
    document
}

fn anywhere(length: usize) -> usize {
    ((length as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 33) as usize % (length + 1)
}

/// Two authors, who take turns. Of six edits, four append an item, one inserts an item at any place
/// and one removes an item at any place.
fn edited(item: Item) -> Document {
    let mut authors = [1, 2].map(|name| Document::new([name; 32]));
    let mut changes: Vec<Vec<u8>> = Vec::new();
    let (mut length, mut chance) = (0, 1u64);
    for n in 0.. {
        let [own, other] = &mut authors;
        if length == COUNT {
            return authors.into_iter().next().unwrap();
        }
        chance = chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let at = if n % 6 < 4 { length } else { (chance >> 33) as usize % length };
        let change = own.edit(n as u64, |tx| match n % 6 {
            5 => tx.remove(Path::from("l").index(at)),
            _ => tx.insert("l", at, item(n)),
        });
        changes.extend(change.unwrap());
        length = own.len("l");
        if n % 60 == 59 {
            for change in changes.drain(..) {
                other.apply(&change).unwrap();
            }
            authors.swap(0, 1);
        }
    }
    unreachable!("the list grows")
}

#[test]
fn a_list_takes_at_most_100_bytes_a_scalar_and_450_a_record() {
    for (what, item) in [("numbers", number as Item), ("strings", string)] {
        check(&format!("{what}, merged"), LIMIT, || merged(item));
        check(&format!("{what}, pushed"), LIMIT, || pushed(item));
        check(&format!("{what}, edited"), LIMIT, || edited(item));
    }
    check("numbers, at the front", LIMIT, || inserted(number, |_| 0));
    check("numbers, anywhere", LIMIT, || inserted(number, anywhere));
    check("records, merged", RECORD_LIMIT, || merged(record));
    check("records, pushed", RECORD_LIMIT, || pushed(record));
    check_large_edits();
}

/// Writes, changes and reads a large list and a large map. No step may take much more memory than
/// the document.
fn check_large_edits() {
    let records =
        |changed: usize| (0..4 * COUNT).map(move |n| record(if n == changed { 9 * COUNT } else { n }));
    let list = |changed| Value::Array(records(changed).collect());
    let map =
        |changed| Value::Object(records(changed).zip(0..).map(|(it, n)| (format!("{n}"), it)).collect());
    for versions in [[list(0), list(1)], [map(0), map(1)]].map(|both| both.each_ref().map(Json::from)) {
        let mut replica = Document::new([2; 32]);
        let (mut document, mut changes, before) = (replica.fork([1; 32]), Vec::new(), HEAP.current_usage());
        HEAP.reset_peak_usage();
        for json in &versions {
            let parts;
            (document, parts) =
                document.into_edited(0, 100_000, |tx| tx.merge_from(Path::root(), json)).unwrap();
            assert!(document.json(Path::root()).as_ref() == Some(json) && document.quarantine().is_empty());
            changes.extend(parts);
        }
        let times = (HEAP.peak_usage() - before) / versions[0].as_str().len();
        assert!(times < 16, "{times} times the JSON");
        for change in changes {
            assert!(change.len() <= 100_000);
            assert_eq!(replica.apply(&change).map(|applied| applied.changes), Ok(1));
        }
        assert!(replica == document);
    }
}

fn check(what: &str, limit: usize, make: impl FnOnce() -> Document) {
    let expect = |state: &str, bytes: usize| {
        let each = bytes.div_ceil(COUNT);
        assert!(each <= limit, "{each} bytes an item: {what}, {state}");
    };
    let (mut document, made) = held(make);
    assert_eq!(document.len("l"), COUNT);
    expect("as made", made);
    let saved = document.save();
    let (loaded, bytes) = held(|| Document::load(&saved, [3; 32]).unwrap());
    assert_eq!(loaded, document);
    expect("loaded", bytes);
    let before = HEAP.current_usage();
    let version = document.version();
    document.compact(&version).unwrap();
    drop(version);
    expect("compacted", made + HEAP.current_usage() - before);
}
