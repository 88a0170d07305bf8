//! Devices write values of different kinds to one place (CRDT-33, CRDT-35).

use cs_proto::api::Request;
use serde_json::{Value, json};

use crate::devices::Devices;
use crate::laws::patch;

fn edit(devices: &mut Devices, node: usize, edit: Value) {
    devices.apply(node, None, patch(edit));
}

#[test]
fn a_default_of_any_kind_gives_way_to_a_plain_value() {
    let mut devices = Devices::new(1);
    devices.begin(json!({}));
    devices.world.partition(|node| node == 0);
    let value = json!({ "t": "", "c": 0, "l": [], "m": { "a": 1 } });
    let kinds = json!({ "/t": "text", "/c": "counter" });
    edit(&mut devices, 0, json!({ "op": "default", "place": "/k", "value": value, "kinds": kinds }));
    let plain = json!({ "t": "mine", "c": 7, "l": null, "m": 5 });
    edit(&mut devices, 1, json!({ "op": "set", "place": "/k", "value": plain }));
    devices.meet();
    assert_eq!((&devices.stored(2).value["k"], devices.conflicts(2).len()), (&plain, 0));
}

#[test]
fn a_list_behind_a_map_is_whole_and_outlives_any_two_decisions() {
    let mut devices = Devices::new(2);
    for (choices, left) in [(["mine", "mine"], 1), (["theirs", "mine"], 0)] {
        devices.begin(json!({ "l": [1] }));
        devices.world.partition(|node| node == 0);
        edit(&mut devices, 0, json!({ "op": "set", "place": "/l", "value": { "a": 7 } }));
        edit(&mut devices, 1, json!({ "op": "insert", "place": "/l", "index": 1, "values": [2] }));
        devices.meet();
        assert_eq!(devices.conflicts(2)[0].values, [json!({ "a": 7 }), json!([1, 2])]);

        devices.world.partition(|node| node == 0);
        for (node, keep) in choices.into_iter().enumerate() {
            let decision = Request::Resolve { space: None, path: devices.path.clone(), keep: keep.into() };
            devices.world.ask_now(node, decision).expect("an answer").expect("it is decided");
        }
        devices.meet();
        let conflicts = devices.conflicts(2);
        assert_eq!(conflicts.len(), left, "{choices:?}");
        if let [again] = conflicts.as_slice() {
            assert_eq!(again.values.len(), 2);
            assert!(again.values.contains(&json!({ "a": 7 })) && again.values.contains(&json!([1, 2])));
            let decision =
                Request::Resolve { space: None, path: devices.path.clone(), keep: "newest".into() };
            devices.world.ask_now(2, decision).expect("an answer").expect("it is decided");
            devices.meet();
            assert!(devices.conflicts(0).is_empty() && again.values.contains(&devices.stored(0).value["l"]));
        } else {
            assert_eq!(devices.stored(2).value, json!({ "l": [1, 2] }));
        }
    }
}
