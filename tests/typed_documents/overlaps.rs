//! An edit is not lost when its place is removed, replaced or renamed at the same time (NODE-147).

use cs_client::Text;
use cs_folder::{Rename, Vfs};
use cs_proto::api::{Call, Choose, Edit, RenameDocument, Request, Rivals};
use cs_proto::build;
use cs_sim::scene::{conflicts, path, put};
use cs_sim::{Chance, seeds};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::devices::Devices;
use crate::laws::{mark, marks, patch};
use crate::{LIMIT, SECOND, restart};

fn set(place: &str, value: &Value, kinds: &Value) -> Value {
    json!({ "op": "set", "place": place, "value": value, "kinds": kinds })
}

fn splice(place: &str, index: usize, text: &str) -> Value {
    json!({ "op": "splice", "place": place, "index": index, "text": text })
}

/// Returns the patch for a note inside lists, maps, records and variants, and the places on the way to the note.
fn nested_note(chance: &mut Chance) -> (Value, Vec<String>) {
    let mut value = json!({ "body": "hello", "tag": "", "list": ["item"], "rest": "untouched" });
    let layers = Vec::from_iter((0..=chance.index(4)).map(|_| chance.index(5)));
    let mut places = vec!["/top".to_owned()];
    let mut kinds = Map::new();
    for layer in &layers {
        let place = places[places.len() - 1].clone();
        kinds.extend(["record", "variant"].get(*layer).map(|kind| (place.clone(), json!(kind))));
        places.push(format!("{place}/{}", if *layer > 2 { "0" } else { "in" }));
    }
    for layer in layers.into_iter().rev() {
        value = if layer > 2 { json!([value]) } else { json!({ "in": value, "id": 1 }) };
    }
    let note = &places[places.len() - 1];
    kinds.extend((chance.index(2) == 0).then(|| (format!("{note}/body"), json!("text"))));
    kinds.extend((chance.index(3) == 0).then(|| (note.clone(), json!("record"))));
    (set("", &json!({ "top": value }), &kinds.into()), places)
}

/// Removes a place above the note, and edits the note as it was before. Returns the marks that it has written.
fn remove_and_edit(devices: &mut Devices, chance: &mut Chance, places: &[String]) -> Vec<String> {
    let base = devices.stored(0).at;
    let above = &places[chance.index(places.len())];
    let removals = [json!({ "op": "remove", "place": above }), set(above, &Value::Null, &json!({}))];
    devices.apply(0, None, patch(removals[chance.index(2)].clone()));

    let editors = [&[0][..], &[1], &[1, 2], &[0, 0]][chance.index(4)];
    let written = Vec::from_iter((0..2).take(editors.len()).map(mark));
    let note = &places[places.len() - 1];
    for (at, (node, mark)) in editors.iter().zip(&written).enumerate() {
        let edits = [
            splice(&format!("{note}/body"), 5, mark),
            set(&format!("{note}/new{at}"), &json!(mark), &json!({})),
            json!({ "op": "insert", "place": format!("{note}/list"), "index": 0, "values": [mark] }),
        ];
        devices.apply(*node, Some(&base), patch(edits[chance.index(3)].clone()));
    }
    written
}

#[test]
fn an_edit_at_any_depth_outlasts_a_removal_above_it_and_comes_back_whole_and_once() {
    for seed in seeds(1, 2) {
        let mut devices = Devices::new(seed);
        let mut chance = Chance::new(seed, "edits");
        let mut documents = Vec::new();
        for number in 0..40 {
            let (first, places) = nested_note(&mut chance);
            devices.path = format!("doc{number}");
            devices.apply(0, None, patch(first));
            documents.push((devices.path.clone(), places, Vec::new()));
        }
        devices.meet();
        devices.world.partition(|node| node == 0);
        for (path, places, written) in &mut documents {
            devices.path.clone_from(path);
            println!("{path}");
            *written = remove_and_edit(&mut devices, &mut chance, places);
        }
        devices.meet();
        devices.world.partition(|node| node == 0);
        for (path, _, written) in &documents {
            devices.path.clone_from(path);
            assert_eq!(marks(&(devices.stored(2).value, devices.conflicts(2))), marks(written), "{path}");
            for node in [0, 1].repeat(4) {
                let Some(Rivals { place, values, .. }) = devices.conflicts(node).pop() else { continue };
                let value = values.into_iter().max_by_key(|it| marks(it).len()).unwrap();
                devices.call(node, Call::Choose(build!(Choose { path: path.clone(), place, value })));
            }
        }
        devices.meet();
        for (path, ..) in &documents {
            devices.path.clone_from(path);
            let value = devices.stored(2).value.to_string();
            let counts = ["hello", "item", "untouched"].map(|it| value.matches(it).count());
            assert_eq!((counts, devices.conflicts(2)), ([1; 3], vec![]), "{path}: {value}");
            assert!(!marks(&value).is_empty(), "{path}: {value}");
        }
    }
}

#[test]
fn a_file_that_is_saved_beside_an_edit_of_the_same_device_merges_with_it() {
    let mut devices = Devices::new(1);
    for is_offline in [false, true] {
        devices.path.push('+');
        let first = json!({ "body": "hello world", "n": 0 });
        devices.apply(0, None, patch(set("", &first, &json!({ "/body": "text" }))));
        devices.meet();
        if is_offline {
            devices.world.partition(|node| node == 0);
            restart(&mut devices.world, 0);
            devices.apply(0, None, patch(set("/n", &json!(1), &json!({}))));
            devices.world.run_for(5 * SECOND).unwrap();
        }
        put(&mut devices.world, 0, &devices.path, br#"{"body": "hello big world", "n": 2}"#);
        devices.apply(0, None, patch(splice("/body", 0, "TYPED ")));
        devices.apply(0, None, patch(set("/n", &json!(3), &json!({}))));
        devices.world.run_for(5 * SECOND).unwrap();
        devices.meet();
        assert_eq!(devices.stored(1).value["body"], "TYPED hello big world");
        assert_eq!(devices.conflicts(1)[0].values, [2, 3]);
    }
}

#[derive(Serialize, Deserialize)]
enum Outside {
    Line(Text),
    Card { body: Text, size: u8 },
    Rule(u8),
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "is")]
enum Inside {
    Card { body: Text },
    Quote { quote: Text },
    Rule { size: u8 },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "is", content = "with")]
enum Beside {
    Line(Text),
    Count(cs_client::Counter),
}

#[derive(Serialize, Deserialize)]
struct Flat {
    id: u8,
    #[serde(flatten)]
    rest: Inside,
}

#[derive(Serialize, Deserialize)]
struct Below {
    block: Inside,
}

/// One device writes another variant, while another types at `text` in the first one.
fn switches<T: Serialize + DeserializeOwned>(
    devices: &mut Devices,
    first: &Value,
    text: &str,
    second: &Value,
) {
    let typed = |value: &Value| T::deserialize(value).unwrap();
    for (was_typed, by_put) in [(false, false), (true, false), (true, true)] {
        if was_typed {
            devices.begin(second.clone());
            devices.edit(0, |it: &mut T| *it = typed(first));
            devices.apply(0, None, patch(splice(text, 0, "!")));
            devices.meet();
        } else {
            devices.begin(first.clone());
        }
        devices.world.partition(|node| node == 0);
        if by_put {
            let put = Request::Put { space: None, path: devices.path.clone(), value: second.clone() };
            devices.world.ask(0, put).unwrap().unwrap();
        } else {
            devices.edit(0, |it: &mut T| *it = typed(second));
        }
        devices.apply(1, None, patch(splice(text, 0, "typed ")));
        let sides = [0, 1].map(|node| devices.stored(node).value);
        devices.meet();
        assert!(sides.contains(&json!(*devices.read::<T>(2))));
        let conflict = devices.conflicts(2).pop().expect("a conflict");
        for side in &sides {
            assert!(conflict.values.contains(side.pointer(&conflict.place).unwrap()), "{conflict:?}");
        }
    }
}

#[test]
fn two_variants_never_mix_whoever_has_written_them() {
    let devices = &mut Devices::new(1);
    switches::<Outside>(devices, &json!({ "Line": "a" }), "/Line", &json!({ "Rule": 1 }));
    let card = json!({ "Card": { "body": "a", "size": 1 } });
    switches::<Outside>(devices, &card, "/Card/body", &json!({ "Line": "b" }));
    let line = json!({ "is": "Line", "with": "a" });
    switches::<Beside>(devices, &line, "/with", &json!({ "is": "Count", "with": 3 }));
    let card = json!({ "is": "Card", "body": "a" });
    let quote = json!({ "is": "Quote", "quote": "b" });
    switches::<Below>(devices, &json!({ "block": card }), "/block/body", &json!({ "block": quote }));
    let flat = json!({ "id": 1, "is": "Card", "body": "a" });
    switches::<Flat>(devices, &flat, "/body", &json!({ "id": 1, "is": "Rule", "size": 1 }));
}

fn rename(devices: &mut Devices, from: &str, to: &str) {
    devices.call(0, Call::RenameDocument(build!(RenameDocument { path: from.into(), to: to.into() })));
}

#[test]
fn an_edit_follows_a_rename_and_stays_out_of_the_next_document_at_its_path() {
    let kinds = json!({ "/body": "text", "/likes": "counter" });
    let first = json!({ "body": "hello", "likes": 5, "list": [{ "done": false }], "n": 1 });
    let next = json!({ "body": "fresh", "likes": 0, "n": 2 });
    for seed in seeds(1, 2) {
        let mut devices = Devices::new(seed);
        let mut chance = Chance::new(seed, "faults");
        for round in 0..4 {
            let [old, new, other] = ["old", "new", "other"].map(|name| format!("{name}{round}"));
            for (path, value) in [(&other, &next), (&old, &first)] {
                devices.path.clone_from(path);
                devices.apply(0, None, patch(set("", value, &kinds)));
            }
            devices.meet();
            devices.world.partition(|node| node == 1);
            if chance.index(2) == 0 {
                restart(&mut devices.world, chance.index(2));
            }
            devices.apply(1, None, patch(splice("/body", 0, "B")));
            devices.apply(1, None, patch(json!({ "op": "increment", "place": "/likes", "by": 100 })));
            devices.apply(1, None, patch(set("/list/0/done", &json!(true), &json!({}))));
            devices.apply(1, None, patch(set("/n", &json!(3), &json!({}))));
            let edited = devices.stored(1).value;
            rename(&mut devices, &old, &new);
            if round % 2 == 0 {
                rename(&mut devices, &other, &old);
            } else {
                devices.apply(0, None, patch(set("", &next, &kinds)));
            }
            devices.world.converge(LIMIT).unwrap();
            assert_eq!((devices.stored(2).value, devices.conflicts(2)), (next.clone(), vec![]));
            devices.path = new;
            assert_eq!(devices.conflicts(2)[0].values, [first.clone(), edited]);
            assert!(conflicts(&mut devices.world, 2).iter().any(|it| it.path == devices.path));
        }
    }
}

#[test]
fn an_edit_beside_a_rename_that_one_or_two_devices_choose_is_there_once_and_merges() {
    let mut devices = Devices::new(1);
    for choosers in [&[0][..], &[0, 1]] {
        devices.begin(json!({}));
        let first = json!({ "body": "milk", "likes": 5, "list": [1] });
        devices.apply(0, None, patch(set("", &first, &json!({ "/body": "text", "/likes": "counter" }))));
        devices.meet();
        devices.world.partition(|node| node == 0);
        let edited = json!({ "body": "milk!", "likes": 6, "list": [1, 2] });
        devices.apply(1, None, patch(set("", &edited, &json!({}))));
        let (old, new) = (devices.path.clone(), format!("{}-", devices.path));
        rename(&mut devices, &old, &new);
        devices.path.clone_from(&new);
        devices.meet();

        devices.world.partition(|node| node == 0);
        for node in choosers {
            devices.call(*node, Call::Choose(build!(Choose { path: new.clone(), value: edited.clone() })));
        }
        devices.meet();
        assert_eq!((devices.stored(2).value, devices.conflicts(2)), (edited, vec![]));

        devices.world.partition(|node| node == 0);
        devices.apply(0, None, patch(splice("/body", 0, "oat ")));
        devices.apply(1, None, patch(splice("/body", 5, "?")));
        devices.meet();
        assert_eq!(devices.stored(2).value["body"], "oat milk!?");
    }
}

#[test]
fn edits_follow_documents_that_swap_their_names_and_outlast_a_rename_of_the_file() {
    let mut devices = Devices::new(1);
    for name in ["d", "e"] {
        devices.path = name.into();
        devices.apply(0, None, patch(set("", &json!([name]), &json!({}))));
    }
    devices.meet();
    devices.world.partition(|node| node == 0);
    for (from, to) in [("d", "t"), ("e", "d"), ("t", "e")] {
        rename(&mut devices, from, to);
    }
    for name in ["d", "e"] {
        devices.path = name.into();
        devices.apply(1, None, patch(set("", &json!([name, "edited"]), &json!({}))));
    }
    devices.meet();
    devices
        .world
        .edit(2, "/d", &["d", "f"], |vfs| vfs.rename(&path("d"), &path("f"), Rename::NoReplace).unwrap());
    devices.world.run_for(10 * SECOND).unwrap();
    devices.meet();
    for (now, former) in [("d", "e"), ("e", "d")] {
        devices.path = now.into();
        assert_eq!(devices.conflicts(0)[0].values, [json!([former]), json!([former, "edited"])]);
    }
}

#[test]
fn a_file_that_is_saved_just_before_a_rename_follows_it() {
    let mut devices = Devices::new(1);
    devices.begin(json!([1]));
    let old = std::mem::replace(&mut devices.path, "new".into());
    put(&mut devices.world, 0, &old, b"[1, 2]");
    rename(&mut devices, &old, "new");
    devices.world.run_for(5 * SECOND).unwrap();
    devices.meet();
    assert_eq!(devices.conflicts(1)[0].values, [json!([1]), json!([1, 2])]);
}

#[test]
fn each_device_can_keep_its_own_side_of_values_that_were_separated() {
    let mut devices = Devices::new(1);
    let sides = [json!({ "a": 1 }), json!([1, 2])];
    for node in [0, 1] {
        devices.begin(json!([1]));
        devices.world.partition(|node| node == 0);
        for (node, value) in sides.iter().cloned().enumerate() {
            devices
                .world
                .ask(node, Request::Put { space: None, path: devices.path.clone(), value })
                .unwrap()
                .unwrap();
        }
        devices.meet();
        let mine = Request::Resolve { space: None, path: devices.path.clone(), keep: "mine".into() };
        devices.world.ask(node, mine).unwrap().unwrap();
        devices.meet();
        assert_eq!((&devices.stored(2).value, devices.conflicts(2)), (&sides[node], vec![]));
    }
}

#[test]
fn edits_after_the_same_rename_on_two_devices_merge() {
    let mut devices = Devices::new(1);
    for is_offline in [false, true] {
        devices.begin(json!({}));
        let first = json!({ "body": "hello", "list": [1], "n": 1 });
        devices.apply(0, None, patch(set("", &first, &json!({ "/body": "text" }))));
        devices.meet();
        devices.world.partition(|node| node == 0);
        if is_offline {
            restart(&mut devices.world, 0);
        }
        let from = devices.path.clone();
        devices.path.push('-');
        for node in [0, 1] {
            let rename = build!(RenameDocument { path: from.clone(), to: devices.path.clone() });
            devices.call(node, Call::RenameDocument(rename));
            devices.apply(node, None, patch(splice("/body", 5 * node, "!")));
        }
        devices.apply(1, None, patch(set("/n", &json!(7), &json!({}))));
        devices.meet();
        assert_eq!(devices.stored(2).value, json!({ "body": "!hello!", "list": [1], "n": 7 }));
        assert_eq!(devices.conflicts(2), []);
    }
}

#[test]
fn a_renamed_document_is_a_side_of_its_conflict_with_a_new_one() {
    let mut devices = Devices::new(1);
    devices.begin(json!({ "n": 1 }));
    devices.world.partition(|node| node == 0);
    let from = std::mem::replace(&mut devices.path, "new".into());
    rename(&mut devices, &from, "new");
    devices.apply(1, None, patch(set("", &json!({ "n": 2 }), &json!({}))));
    devices.meet();
    let versions = conflicts(&mut devices.world, 0).remove(0).versions;
    let sides = Vec::from_iter(versions.iter().map(|it| (it.what.as_str(), it.mine)));
    assert_eq!(sides, [(r#"{"n":2}"#, false), (r#"{"n":1}"#, true)]);
}

#[test]
fn an_undo_takes_the_own_value_out_of_a_conflict_and_nothing_else() {
    let mut devices = Devices::new(1);
    for own in [json!(3), json!({ "in": 3 })] {
        devices.begin(json!({ "x": 1, "y": 1 }));
        devices.world.partition(|node| node == 0);
        devices.apply(0, None, patch(set("/x", &json!(2), &json!({}))));
        devices.world.run_for(SECOND).unwrap();
        devices.apply(1, None, patch(set("/y", &json!(7), &json!({}))));
        devices.apply(1, None, patch(set("/x", &own, &json!({}))));
        devices.meet();
        devices.turn(1, Call::Undo);
        assert_eq!((devices.stored(1).value, devices.conflicts(1)), (json!({ "x": 2, "y": 7 }), vec![]));
        devices.turn(1, Call::Redo);
        assert_eq!(devices.stored(1).value, json!({ "x": own, "y": 7 }));
    }
}

#[test]
fn the_creation_of_a_document_is_undone_and_redone() {
    let mut devices = Devices::new(1);
    devices.begin(json!({ "x": 1 }));
    devices.turn(0, Call::Undo);
    devices.world.converge(LIMIT).unwrap();
    devices.turn(0, Call::Redo);
    devices.meet();
    assert_eq!(devices.stored(1).value, json!({ "x": 1 }));
}

#[test]
fn an_edit_creates_no_document_that_the_folder_could_not_show() {
    let mut devices = Devices::new(1);
    devices.begin(json!(1));
    for path in [".cosync/x".to_owned(), format!("{}/x", devices.path)] {
        let patches = patch(set("", &json!(1), &json!({})));
        let answer = devices.world.call_now(0, Call::Edit(build!(Edit { path, patches })));
        assert!(answer.unwrap().unwrap_err().message.contains("the folder could not show"));
    }
}
