//! Devices write values of all kinds to one place, and cross their decisions with edits (CRDT-34, CRDT-35).

use std::collections::BTreeSet;

use cs_proto::api::{Call, Choose, Rivals};
use cs_proto::build;
use cs_sim::{Chance, seeds};
use serde_json::{Value, json};

use crate::devices::Devices;
use crate::laws::patch;

const DOCUMENTS: usize = 10;
const ROUNDS: usize = 3;

/// One document. Each edit has a number, which it writes as a word or adds to a counter as a bit.
struct Subject {
    path: String,
    place: &'static str,
    edits: u32,
    /// The edits that no device has replaced.
    due: BTreeSet<u32>,
    replaced: BTreeSet<u32>,
}

fn edits_in(value: &Value) -> BTreeSet<u32> {
    match value {
        Value::Object(members) => members.values().flat_map(edits_in).collect(),
        Value::Array(items) => items.iter().flat_map(edits_in).collect(),
        Value::String(text) => text.split('_').filter_map(|word| word.parse().ok()).collect(),
        Value::Number(bits) => (1..60).filter(|bit| bits.as_u64().unwrap_or(0) >> bit & 1 == 1).collect(),
        _ => BTreeSet::new(),
    }
}

/// Returns the edits that a device shows, or lists in a conflict.
fn visible(devices: &mut Devices, node: usize) -> BTreeSet<u32> {
    let rivals = devices.conflicts(node).into_iter().flat_map(|conflict| conflict.values);
    edits_in(&Value::from_iter(rivals.chain([devices.stored(node).value])))
}

impl Subject {
    fn set(&self, chance: &mut Chance) -> Value {
        let word = format!("{}_", self.edits);
        let (value, kinds) = match chance.index(5) {
            0 => (json!({ &word: word }), json!({})),
            1 => (json!([word]), json!({})),
            2 => (json!(word), json!({ "": "text" })),
            3 => (json!(1_u64 << self.edits), json!({ "": "counter" })),
            _ => (json!(word), json!({})),
        };
        json!({ "op": "set", "place": self.place, "value": value, "kinds": kinds })
    }

    fn edit_inside(&self, shown: &Value) -> Option<Value> {
        let (place, word) = (self.place, format!("{}_", self.edits));
        Some(match shown.pointer(place)? {
            Value::Object(_) => json!({ "op": "set", "place": format!("{place}/{word}"), "value": word }),
            Value::Array(_) => json!({ "op": "insert", "place": place, "index": 0, "values": [word] }),
            Value::String(_) => {
                json!({ "op": "splice", "place": place, "index": 0, "count": 0, "text": word })
            }
            Value::Number(_) => json!({ "op": "increment", "place": place, "by": 1_u64 << self.edits }),
            _ => return None,
        })
    }

    /// Lets a device decide a conflict, edit inside the value, or replace it.
    fn step(&mut self, devices: &mut Devices, chance: &mut Chance, node: usize, is_first: bool) {
        self.edits += 1;
        let before = visible(devices, node);
        let conflict = devices.conflicts(node).pop().filter(|_| chance.one_in(2));
        let inside = self.edit_inside(&devices.stored(node).value).filter(|_| !is_first && !chance.one_in(6));
        let mut kept = BTreeSet::new();
        match (conflict, inside) {
            (Some(Rivals { place, values, .. }), _) => {
                let value = chance.pick(&values);
                println!("n{node} chooses {value}");
                kept = edits_in(&value);
                devices.call(node, Call::Choose(build!(Choose { path: self.path.clone(), place, value })));
            }
            (None, Some(edit)) => {
                kept.clone_from(&before);
                devices.apply(node, None, patch(edit));
            }
            (None, None) => _ = devices.apply(node, None, patch(self.set(chance))),
        }
        let after = visible(devices, node);
        assert!(after.is_superset(&kept), "{}: {kept:?} became {after:?}", self.path);
        self.due.extend(&after - &before);
        self.replaced.extend(&before - &after);
    }
}

#[test]
fn an_edit_is_shown_or_listed_until_a_device_that_saw_it_replaces_it() {
    for seed in seeds(3, 12) {
        let (mut devices, mut chance) = (Devices::new(seed), Chance::new(seed, "decisions"));
        let mut subjects = Vec::new();
        for place in ["/x", "/l/0", ""].into_iter().cycle().take(DOCUMENTS) {
            devices.begin(json!({ "x": null, "l": [null] }));
            let path = devices.path.clone();
            subjects.push(Subject { path, place, edits: 0, due: BTreeSet::new(), replaced: BTreeSet::new() });
        }
        for round in 0..=ROUNDS {
            for node in 0..3 {
                devices.world.partition(|other| other == node);
                for subject in &mut subjects {
                    devices.path.clone_from(&subject.path);
                    for _ in 0..if round == 0 { 1 } else { chance.index(3) } {
                        subject.step(&mut devices, &mut chance, node, round == 0);
                    }
                }
            }
            devices.meet();
            for subject in &subjects {
                devices.path.clone_from(&subject.path);
                let lost = &(&subject.due - &subject.replaced) - &visible(&mut devices, round % 3);
                assert_eq!(lost, BTreeSet::new(), "{} in round {round}", subject.path);
            }
        }
    }
}
