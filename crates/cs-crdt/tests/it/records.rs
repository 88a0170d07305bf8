//! Records: maps that are there whole or not at all (CRDT-28).

use std::collections::BTreeSet;

use cs_crdt::{Document, EditError, Mismatch, Path, Schema, Transaction, Value};
use proptest::{collection::vec, prelude::*};

use crate::concurrent_edits::{json, swap};
use crate::versions::follow;

fn record(id: i64) -> Value {
    json(&format!(r#"{{"id":{id},"done":false,"tags":[{{"n":1}}],"place":{{"x":1,"y":2}}}}"#))
}

/// A document with the records 0 to 2 in a list and in a map.
fn start(delete_wins: bool) -> Document {
    let rule = |path| format!(r#"{{"path":"{path}","kind":"record","delete_wins":{delete_wins}}}"#);
    let rules = json(&format!(r#"{{"rules":[{},{}]}}"#, rule("/list/*"), rule("/map/*")));
    let mut document = Document::new([1; 32]);
    document.set_schema(Some(Schema::from_json(&rules).unwrap()));
    for id in 0..3 {
        document.edit(0, |tx| tx.push("list", record(id))).unwrap();
        document.edit(0, |tx| tx.set(["map", &*id.to_string()], record(id))).unwrap();
    }
    document
}

/// The paths of record 0.
fn firsts() -> [Path; 2] {
    [Path::from("list").index(0), Path::from(["map", "0"])]
}

/// One replica removes the record at `path` while another one edits it. Returns the first replica.
fn race(mut a: Document, path: &Path) -> Document {
    let mut b = a.fork([2; 32]);
    let x = a.edit(2, |tx| tx.remove(path)).unwrap();
    assert_eq!(a.len("list") + a.len("map"), 5);
    let y = b.edit(1, |tx| tx.set(path.clone().key("done"), true)).unwrap();
    swap(&mut a, x, &mut b, y);
    a
}

#[test]
fn an_edit_keeps_a_removed_record_whole() {
    for path in firsts() {
        let document = race(start(false), &path);
        let whole = r#"{"id":0,"done":true,"tags":[{"n":1}],"place":{"x":1,"y":2}}"#;
        assert_eq!(document.value(&path), Some(json(whole)));
        assert_eq!((document.conflicts(), document.quarantine()), (vec![], vec![]));
    }
}

#[test]
fn with_delete_wins_a_removed_record_is_gone_and_the_edit_is_listed() {
    for path in firsts() {
        let mut document = race(start(true), &path);
        document.compact(&document.version()).unwrap();
        assert_eq!(document.len("list") + document.len("map"), 5);
        let listed: Vec<_> = document.quarantine().into_iter().map(|it| (it.value, it.why)).collect();
        assert_eq!(listed, [(json(r#"{"done":true}"#), Mismatch::Removed)]);
    }
}

/// The editor has no schema, and so writes no status.
#[test]
fn no_reader_finds_a_member_of_a_map_that_stays_removed() {
    for rule in [r#""delete_wins":true"#, r#""kind":"record""#] {
        let (mut a, mut b) = crate::concurrent_edits::pair(r#"{"card":{"title":"Milk","done":false}}"#);
        let x = a.edit(1, |tx| tx.remove("card")).unwrap();
        let y = b.edit(1, |tx| tx.set(["card", "done"], true)).unwrap();
        swap(&mut a, x, &mut b, y);
        let rules = json(&format!(r#"{{"rules":[{{"path":"/card",{rule}}}]}}"#));
        a.set_schema(Some(Schema::from_json(&rules).unwrap()));
        assert_eq!((a.value(["card", "done"]), a.kind("card"), a.len("card")), (None, None, 0), "{rule}");
    }
}

#[test]
fn a_member_of_a_removed_record_cannot_be_read_or_edited() {
    let mut document = start(false);
    document.edit(1, |tx| tx.remove(["map", "0"])).unwrap();
    let done = Path::from(["map", "0", "done"]);
    assert_eq!(document.value(&done), None);
    assert_eq!(document.edit(2, |tx| tx.set(&done, true)), Err(EditError::NotFound));
    assert_eq!(document.edit(2, |tx| tx.remove(&done)), Err(EditError::NotFound));
}

#[test]
fn the_key_of_the_status_is_refused() {
    let (mut document, _) = crate::concurrent_edits::pair(r#"{"a":1}"#);
    assert_eq!(document.set(1, &Path::from("\0record"), 1), Err(EditError::Reserved));
    assert_eq!(document.merge_json(1, &json(r#"{"\u0000record":1}"#)), Err(EditError::Reserved));
}

#[test]
fn a_compaction_drops_the_members_of_removed_records() {
    let [shelved, plain] = [false, true].map(|delete_wins| {
        let mut document = start(delete_wins);
        document.merge_json(1, &json(r#"{"list":[],"map":{}}"#)).unwrap();
        document.compact(&document.version()).unwrap();
        document.save().len()
    });
    assert_eq!(shelved, plain);
}

#[test]
fn undo_brings_back_a_record_that_was_removed_before_its_container() {
    for (path, container) in firsts().into_iter().zip(["list", "map"]) {
        let mut document = start(false);
        let before = document.to_json();
        document.keep_undo();
        document.edit(1, |tx| tx.remove(&path)).unwrap();
        let between = document.to_json();
        document.edit(2, |tx| tx.remove(container)).unwrap();
        document.undo(3).unwrap();
        assert_eq!(document.to_json(), between);
        document.undo(4).unwrap();
        assert_eq!(document.to_json(), before);
    }
}

#[test]
fn a_member_stays_if_two_concurrent_writes_are_both_undone() {
    let mut a = start(false);
    let mut b = a.fork([2; 32]);
    let done = Path::from(["map", "0", "done"]);
    let [x, y] = [&mut a, &mut b].map(|replica| {
        replica.keep_undo();
        replica.edit(1, |tx| tx.set(&done, true)).unwrap()
    });
    swap(&mut a, x, &mut b, y);
    let (x, y) = (a.undo(2).unwrap(), b.undo(2).unwrap());
    swap(&mut a, x, &mut b, y);
    assert!(a.value(&done).is_some());
}

#[test]
fn a_record_that_an_undo_brings_back_outlasts_a_concurrent_removal_whole() {
    let (mut a, path) = (start(true), Path::from(["map", "0"]));
    let (mut b, mut c) = (a.fork([2; 32]), a.fork([3; 32]));
    a.keep_undo();
    let x = a.edit(1, |tx| tx.remove(&path)).unwrap();
    let y = b.edit(1, |tx| tx.set(path.clone().key("done"), true)).unwrap();
    c.merge(&b).unwrap();
    swap(&mut a, x, &mut b, y);
    a.undo(2).unwrap();
    c.edit(2, |tx| tx.remove(&path)).unwrap();
    a.merge(&c).unwrap();
    assert!(is_whole(&a.value(&path).unwrap()));
}

#[test]
fn an_undo_in_a_record_that_is_removed_at_the_same_time_shows_nothing() {
    let (mut a, path) = (start(true), Path::from(["map", "0"]));
    let mut b = a.fork([2; 32]);
    a.keep_undo();
    let x = a.edit(1, |tx| tx.set(path.clone().key("done"), true)).unwrap();
    let y = b.edit(1, |tx| tx.set(path.clone().key("id"), 7)).unwrap();
    swap(&mut a, x, &mut b, y);
    let (x, y) = (a.undo(2).unwrap(), b.edit(2, |tx| tx.remove(&path)).unwrap());
    swap(&mut a, x, &mut b, y);
    assert_eq!(Document::load(&a.save(), [3; 32]).unwrap().value(&path), None);
}

/// The records that a value shows, each with its path.
fn records(shown: &Value) -> Vec<(Path, &Value)> {
    let mut found = Vec::new();
    if let Some(Value::Array(list)) = shown.member("list") {
        found.extend(list.iter().enumerate().map(|(at, record)| (Path::from("list").index(at), record)));
    }
    if let Some(Value::Object(map)) = shown.member("map") {
        found.extend(map.iter().map(|(key, record)| (Path::from(["map", &**key]), record)));
    }
    found
}

fn is_whole(record: &Value) -> bool {
    let place = |key| record.member("place").and_then(|place| place.member(key));
    matches!(record, Value::Object(members) if members.keys().eq(["done", "id", "place", "tags"]))
        && matches!(record.member("tags"), Some(Value::Array(tags)) if tags.contains(&json(r#"{"n":1}"#)))
        && place("x").is_some()
        && place("y").is_some()
}

/// Edits or removes the record at `path`. `what` is below 5.
fn change(tx: &mut Transaction<'_>, path: Path, what: u8, now: i64) -> Result<(), EditError> {
    match what {
        0 => tx.set(path.key("done"), now),
        1 => tx.set(path.key("place").key("x"), now),
        2 => tx.push(path.key("tags"), json(r#"{"n":2}"#)),
        3 => tx.remove(path),
        _ => {
            let (above, last) = (Path(path.0[..1].to_vec()), &path.0[1]);
            let mut rest = tx.value(&above).unwrap();
            match (&mut rest, last) {
                (Value::Array(list), cs_crdt::Step::Index(at)) => drop(list.remove(*at)),
                (Value::Object(map), cs_crdt::Step::Key(key)) => drop(map.remove(key)),
                _ => unreachable!("a record is in the list or in the map"),
            }
            tx.merge(above, &rest)
        }
    }
}

/// Makes one of all kinds of edits. `what` is below 11.
fn edit(document: &mut Document, what: u8, which: usize, now: i64) -> Option<Vec<u8>> {
    let shown = document.to_json();
    let (all, length) = (records(&shown), document.len("list"));
    let path = all.get(which % all.len().max(1)).map(|(path, _)| path.clone());
    let edited = document.edit(now as u64, |tx| match (what, path) {
        (..5, Some(path)) => change(tx, path, what, now),
        (5, Some(path)) => tx.set(path, record(now)),
        (6, Some(path)) => tx.remove(Path(path.0[..1].to_vec())),
        (7, _) if length > 0 => tx.move_item("list", which % length, 0),
        (8, Some(path)) => change(tx, path, 0, now).and(Err(EditError::Cycle)),
        (9, _) => tx.push("list", record(now)),
        _ => tx.set(["map", &*(which % 4).to_string()], record(now)),
    });
    if what == 8 { edited.ok().flatten() } else { edited.unwrap() }
}

proptest! {
    #![proptest_config(crate::cases(128))]

    /// Three replicas edit and undo, and exchange changes, snapshots and updates. Their observers
    /// and a reader without a schema see only whole records too.
    #[test]
    #[cfg(feature = "long-tests")]
    fn no_replica_ever_shows_half_a_record(
        delete_wins in any::<bool>(),
        steps in vec((0usize..3, 0u8..18, 0usize..60), 1..40),
    ) {
        let first = start(delete_wins);
        let mut replicas = [2, 3, 4].map(|name| first.fork([name; 32]));
        replicas.iter_mut().for_each(Document::observe);
        replicas.iter_mut().for_each(Document::keep_undo);
        let mut views = replicas.each_ref().map(Document::to_json);
        let mut changes: Vec<Vec<u8>> = Vec::new();
        for ((who, what, which), now) in steps.into_iter().zip(10..) {
            match what {
                ..11 => changes.extend(edit(&mut replicas[who], what, which, now)),
                11 => replicas[who].join(&replicas[which % 3].save()).unwrap(),
                12 => replicas[who].join(&replicas[which % 3].save_since(&replicas[who].version())).unwrap(),
                13 | 14 => changes.extend(replicas[who].undo(now as u64).unwrap()),
                15 => changes.extend(replicas[who].redo(now as u64).unwrap()),
                _ => changes.iter().take(which).for_each(|it| _ = replicas[who].apply(it).unwrap()),
            }
            follow(&mut replicas[who], &mut views[who]);
            prop_assert_eq!(&views[who], &replicas[who].to_json());
            prop_assert!(records(&views[who]).iter().all(|(_, record)| is_whole(record)), "{}", views[who]);
        }
        let mut reader = Document::load(&first.save(), [9; 32]).unwrap();
        for change in changes.iter().rev() {
            reader.apply(change).unwrap();
        }
        prop_assert!(records(&reader.to_json()).iter().all(|(_, record)| is_whole(record)));
        let mut compacted = reader.clone();
        compacted.compact(&reader.version()).unwrap();
        prop_assert_eq!(Document::load(&compacted.save(), [9; 32]).unwrap().to_json(), reader.to_json());
        for replica in &mut replicas {
            changes.iter().for_each(|change| _ = replica.apply(change).unwrap());
            prop_assert_eq!((replica.to_json(), replica.save()), (reader.to_json(), reader.save()));
        }
    }

    /// Three replicas edit and remove records without any exchange, and merge at the end.
    #[test]
    fn the_schema_decides_which_records_stay(
        delete_wins in any::<bool>(),
        steps in vec((0usize..3, 0u8..5, 0usize..60), 1..12),
    ) {
        let mut merged = start(delete_wins);
        let mut replicas = [2, 3, 4].map(|name| merged.fork([name; 32]));
        let name = |(path, record): &(Path, &Value)| format!("{:?} {}", path.0[0], record.member("id").unwrap());
        let names = |document: &Document| records(&document.to_json()).iter().map(name).collect::<BTreeSet<_>>();
        let mut edited = [(); 3].map(|()| BTreeSet::new());
        for ((who, what, which), now) in steps.into_iter().zip(10..) {
            let shown = replicas[who].to_json();
            let all = records(&shown);
            if let Some(record) = all.get(which % all.len().max(1)) {
                replicas[who].edit(0, |tx| change(tx, record.0.clone(), what, now)).unwrap();
                edited[who].insert(name(record));
            }
        }
        let kept = replicas.each_ref().map(names);
        let mut wanted = names(&merged);
        wanted.retain(|name| {
            let is_edited = (0..3).any(|who| kept[who].contains(name) && edited[who].contains(name));
            kept.iter().all(|kept| kept.contains(name)) || (is_edited && !delete_wins)
        });
        replicas.iter().for_each(|replica| merged.merge(replica).unwrap());
        prop_assert_eq!(names(&merged), wanted);
    }
}
