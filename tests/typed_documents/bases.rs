//! An edit of a whole value is concurrent with all that its base lacks, also on its own device (NODE-147).

use std::collections::{BTreeMap, BTreeSet};

use cs_proto::api::{Reply, Request};
use cs_sim::scene::put;
use cs_sim::{Chance, seeds};
use serde_json::{Value, json};

use crate::devices::Devices;
use crate::laws::{mark, marks, patch};
use crate::{SECOND, restart};

/// Returns the value and the version, as `cosync get --json` does.
fn get(devices: &mut Devices, node: usize) -> (Value, String) {
    let read = Request::Read { space: None, path: devices.path.clone() };
    let Some(Ok(Reply::Version { value, at, .. })) = devices.world.ask_now(node, read) else {
        panic!("no value")
    };
    (value, at)
}

fn ask(devices: &mut Devices, node: usize, request: Request) {
    println!("n{node}: {request:?}");
    devices.world.ask_now(node, request).expect("an answer").expect("it is written");
}

fn with_board(seed: u64) -> Devices {
    let mut devices = Devices::new(seed);
    let value = json!({ "a": "", "b": "", "body": "", "likes": 0, "list": [] });
    let kinds = json!({ "/body": "text", "/likes": "counter" });
    devices.apply(0, None, patch(json!({ "op": "set", "place": "", "value": value, "kinds": kinds })));
    devices.meet();
    devices
}

#[test]
fn a_put_with_a_base_counts_once_and_replaces_only_what_it_has_seen() {
    for seed in seeds(2, 6) {
        let (mut devices, mut chance) = (with_board(seed), Chance::new(seed, "edits"));
        // Without a program, drafts are values.
        (0..3).for_each(|node| restart(&mut devices.world, node));
        let (mut written, mut replaced) = (BTreeSet::new(), BTreeSet::new());
        // What a second script on each device has read, with the marks that were in conflicts then.
        let mut held = BTreeMap::new();
        for step in 0..40 {
            let node = chance.index(3);
            if devices.disturb(&mut chance, node) {
                held.remove(&node);
            }
            let mut read = (get(&mut devices, node), devices.conflicts(node));
            if chance.index(2) == 0 {
                read = held.insert(node, read.clone()).unwrap_or(read);
                held.retain(|_, other| *other != read);
            }
            let ((mut value, base), conflicts) = read;
            let key = ["a", "b"][chance.index(2)];
            replaced.extend(marks(&value[key]));
            replaced.extend(conflicts.iter().filter(|it| it.place.ends_with(key)).flat_map(marks));
            written.extend(marks(&mark(step)));

            value[key] = mark(step).into();
            value["body"] = format!("{}x", value["body"].as_str().unwrap()).into();
            value["likes"] = (value["likes"].as_u64().unwrap() + 1).into();
            value["list"].as_array_mut().unwrap().push(step.into());
            let path = devices.path.clone();
            ask(&mut devices, node, Request::Merge { space: None, path, base, value });
        }
        devices.meet();
        let value = devices.stored(0).value;
        assert_eq!(&marks(&value) | &marks(&devices.conflicts(0)), &written - &replaced);
        assert_eq!((&value["body"], &value["likes"]), (&"x".repeat(40).into(), &40.into()));
        assert_eq!(value["list"].as_array().unwrap().len(), 40);
    }
}

#[test]
fn a_file_that_is_saved_beside_a_set_of_an_offline_device_is_a_conflict() {
    let mut devices = with_board(1);
    devices.world.partition(|node| node == 0);
    restart(&mut devices.world, 0);
    let set = |key: &str, value| Request::Set { space: None, path: "doc".into(), key: key.into(), value };
    ask(&mut devices, 0, set("b", json!("shown")));
    devices.world.run_for(5 * SECOND).unwrap();
    let saved = json!({ "a": "saved", "b": "shown", "body": "", "likes": 0, "list": [] });
    put(&mut devices.world, 0, "doc", saved.to_string().as_bytes());
    ask(&mut devices, 0, set("a", json!("set")));
    devices.world.run_for(5 * SECOND).unwrap();
    devices.meet();
    let conflicts = Vec::from_iter(devices.conflicts(1).into_iter().map(|it| (it.place, it.values)));
    assert_eq!(conflicts, [("/a".to_owned(), vec![json!("saved"), json!("set")])]);
}

#[test]
fn a_put_on_a_version_that_its_own_device_has_deleted_brings_back_the_whole_value() {
    let mut devices = with_board(1);
    let (mut value, base) = get(&mut devices, 0);
    devices.world.ask(0, Request::Delete { space: None, paths: vec!["doc".into()] }).unwrap().unwrap();
    value["body"] = "typed".into();
    ask(&mut devices, 0, Request::Merge { space: None, path: "doc".into(), base, value: value.clone() });
    devices.meet();
    assert_eq!(devices.stored(1).value, value);
}
