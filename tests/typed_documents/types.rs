//! Texts and counters in each position of a type, and programs that know only a part of a document.

use std::collections::{BTreeMap, HashSet};

use cs_client::{Counter, Snapshot, Text, Whole};
use cs_proto::api::{Call, Patch, ValueAt, Write};
use cs_proto::build;
use cs_sim::{Chance, seeds};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::devices::Devices;

#[derive(Clone, Serialize, Deserialize)]
struct Both {
    text: Text,
    count: Counter,
}

#[derive(Clone, Serialize, Deserialize)]
enum Outside<T> {
    Is(T),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "version")]
enum Inside<T> {
    Is(T),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Nowhere<T> {
    Is(T),
}

#[derive(Clone, Serialize, Deserialize)]
struct Flat<T> {
    #[serde(flatten)]
    all: T,
}

type Parts<'a> = (&'a mut Text, &'a mut Counter);

fn parts(both: &mut Both) -> Parts<'_> {
    (&mut both.text, &mut both.count)
}

/// Checks a value that was plain JSON, one that `put` has written, and one that an edit has.
fn merges<T: Clone + Serialize + DeserializeOwned>(
    (devices, chance): &mut (Devices, Chance),
    value: &T,
    parts: fn(&mut T) -> Parts<'_>,
) {
    devices.begin(json!({ "plain": value }));
    let mut all = BTreeMap::from(["plain", "put"].map(|key| (key.to_owned(), value.clone())));
    let (path, schema) =
        (devices.path.clone(), cs_client::schema_of::<BTreeMap<String, T>>(&json!(all)).ok());
    devices.call(0, Call::Write(build!(Write { path, value: json!(all), schema }).into()));
    devices.edit(0, |all: &mut BTreeMap<String, T>| _ = all.insert("edited".into(), value.clone()));
    devices.meet();
    all = devices
        .concurrently(chance, |node, all: &mut BTreeMap<String, T>| {
            for (text, count) in all.values_mut().map(parts) {
                text.splice(node..node, &node.to_string());
                *count += 1;
            }
        })
        .into_inner();
    let merged =
        Vec::from_iter(all.values_mut().map(parts).map(|(text, count)| (text.as_str(), count.value())));
    assert_eq!((merged, devices.conflicts(0)), (vec![("0a1b2", 8); 3], vec![]));
}

#[test]
fn texts_and_counters_merge_wherever_they_stand() {
    for seed in seeds(1, 1) {
        let on = &mut (Devices::new(seed), Chance::new(seed, "faults"));
        let both = || Both { text: "ab".into(), count: 5.into() };
        merges(on, &both(), parts);
        merges(on, &Some(both()), |it| parts(it.as_mut().unwrap()));
        merges(on, &Outside::Is(both()), |Outside::Is(it)| parts(it));
        merges(on, &Inside::Is(both()), |Inside::Is(it)| parts(it));
        merges(on, &Nowhere::Is(both()), |Nowhere::Is(it)| parts(it));
        merges(on, &Flat { all: Outside::Is(vec![both()]) }, |Flat { all: Outside::Is(it) }| {
            parts(&mut it[0])
        });
        merges(on, &(Some(both().text), vec![both().count]), |(text, counts)| {
            (text.as_mut().unwrap(), &mut counts[0])
        });
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Item {
    id: usize,
    #[serde(alias = "name")]
    title: String,
    due: Option<usize>,
    size: Whole<BTreeMap<String, usize>>,
    state: Option<State>,
    #[serde(skip_serializing_if = "HashSet::is_empty")]
    tags: HashSet<usize>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Done { by: usize },
}

fn lists() -> Value {
    let state = |id| json!({ "Done": { "by": 0, "newer": id } });
    let item = |id| json!({ "id": id, "name": "old", "state": state(id), "tags": [3, 1, 2], "newer": id });
    json!({ "a": [item(0), item(1), item(2)], "b": [item(3), item(4), item(5)] })
}

fn change(item: &mut Item, number: usize) {
    match number % 6 {
        0 => item.title = number.to_string(),
        1 => item.due = Some(number),
        2 => item.state = Some(State::Done { by: number }),
        3 => _ = item.size.insert("width".into(), number),
        4 => item.tags.clear(),
        _ => item.tags.extend([number, number + 1]),
    }
}

#[test]
fn an_older_program_writes_only_what_it_changes_and_keeps_what_it_does_not_know() {
    for seed in seeds(1, 2) {
        let (mut devices, mut faults, mut chance) =
            (Devices::new(seed), Chance::new(seed, "faults"), Chance::new(seed, "edits"));
        devices.begin(lists());
        for _ in 0..6 {
            let mut expected = BTreeMap::new();
            // Each device has two items of its own.
            let merged =
                devices.concurrently(&mut faults, |node, lists: &mut BTreeMap<String, Vec<Item>>| {
                    for item in lists.values_mut().flatten().filter(|item| item.id % 3 == node) {
                        change(item, chance.index(99));
                        expected.insert(item.id, item.clone());
                    }
                    let [from, to] = [0; 2].map(|_| ["a", "b"][chance.index(2)]);
                    let moved =
                        Vec::from_iter(lists.get_mut(from).unwrap().extract_if(.., |item| item.id == node));
                    lists.get_mut(to).unwrap().extend(moved);
                });
            assert_eq!(
                BTreeMap::from_iter(merged.values().flatten().map(|item| (item.id, item.clone()))),
                expected
            );
            assert_eq!((merged.conflicts(), merged.patches().unwrap()), (&[][..], vec![]));
            for item in devices.read::<BTreeMap<String, Vec<Value>>>(0).values().flatten() {
                assert_eq!(
                    [&item["newer"], &item["state"]["Done"]["newer"], &item["title"]],
                    [&item["id"], &item["id"], &Value::Null]
                );
            }
        }
    }
}

#[test]
fn a_list_that_is_left_out_when_empty_loses_only_its_items() {
    let mut item = Snapshot::<Item>::new(build!(ValueAt { value: json!({ "tags": [1] }) })).unwrap();
    item.tags.clear();
    assert_eq!(item.patches().unwrap(), [Patch::Delete { place: "/tags".into(), index: 0, count: 1 }]);
}

#[derive(Clone, Serialize, Deserialize)]
struct Row {
    size: usize,
    /// Lets the test tell the rows apart, although the JSON does not.
    #[serde(skip)]
    origin: Option<usize>,
}

#[test]
fn an_unknown_member_stays_with_its_item_or_the_edit_is_refused() {
    let mut chance = Chance::new(1, "edits");
    for _ in 0..500 {
        let sizes = [[1, 2, 3], [1, 1, 2]][chance.index(2)];
        let mut value = Value::from_iter((0..3).map(|at| json!({ "size": sizes[at], "newer": at })));
        let mut rows = Snapshot::<Vec<Row>>::new(build!(ValueAt { value: value.clone() })).unwrap();
        rows.iter_mut().enumerate().for_each(|(at, row)| row.origin = Some(at));
        let choice = chance.index(6);
        let is_changed = choice < 3;
        if is_changed {
            rows[chance.index(3)].size = 10;
        }
        match choice % 3 {
            0 => rows.insert(chance.index(4), Row { size: 20, origin: None }),
            1 => _ = rows.remove(chance.index(3)),
            _ => {}
        }
        let Ok(patches) = rows.patches() else {
            assert!(choice < 2 || sizes[1] == 1 && choice == 4, "a clear edit is refused");
            continue;
        };
        assert!(patches.iter().all(|patch| patch.apply(&mut value)));
        let found = Vec::from_iter(value.as_array().unwrap().iter().map(|it| it["newer"].clone()));
        assert_eq!(found, Vec::from_iter(rows.iter().map(|row| json!(row.origin))), "{value}");
    }
}
