//! People who edit documents. Each change adds a new key, so all keys must be there at the end.

use std::time::Duration;

use cs_proto::api::{Reply, Request};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use crate::World;
use crate::ledger::Noted;

/// Changes documents until the faults end.
pub(crate) fn edit(world: &World, mut rng: ChaCha8Rng) {
    let mut confirmed = 0_u64;
    while !world.is_over() {
        let at = rng.random_range(0..world.machines.len());
        let key = format!("{}-{}", world.machines[at].name, world.journal.now().as_micros());
        let value = rng.random::<u32>();
        let (document, change) = change(world, at, &key, value, &mut rng);
        if change.is_some_and(|change| world.machines[at].setup.ask(&change).is_ok()) {
            confirmed += 1;
            world.journal.note(format!("{}: {document} has {key}", world.machines[at].name));
            let known = [(at, world.journal.now())].into();
            world.ledger().notes.insert(key, Noted { document, value, known });
        }
        std::thread::sleep(Duration::from_millis(rng.random_range(0..1500)));
    }
    world.journal.note(format!("{confirmed} changes of documents were confirmed"));
}

/// Adds a key to a document in one of three ways. `None` if the document cannot be read first.
fn change(
    world: &World,
    at: usize,
    key: &str,
    value: u32,
    rng: &mut ChaCha8Rng,
) -> (String, Option<Request>) {
    let shared = format!("notes/{}", rng.random_range(0..4_u32));
    let (space, added) = (None, json!(value));
    let way = rng.random_range(0..3_u32);
    // A plain `put` removes keys that arrive meanwhile. So it is only for documents with one
    // author. If the author's machine was restored from a copy, it must first get all of its own
    // changes back.
    let path = if way == 0 { format!("notes/of-{}", world.machines[at].name) } else { shared };
    if way == 1 {
        let set = Request::Set { space, path: path.clone(), key: key.to_owned(), value: added };
        return (path, Some(set));
    }
    let change = read(world, at, &path).map(|(mut whole, base)| {
        let ledger = world.ledger();
        let mut earlier = ledger.notes.iter().filter(|(_, noted)| noted.document == path);
        let has_all = earlier.all(|(key, _)| whole.contains_key(key));
        whole.insert(key.to_owned(), added);
        let (path, value) = (path.clone(), Value::Object(whole));
        if way == 0 && has_all {
            Request::Put { space, path, value }
        } else {
            Request::Merge { space, path, base, value }
        }
    });
    (path, change)
}

/// Returns the names of all documents.
pub(crate) fn names(world: &World) -> impl Iterator<Item = String> {
    let own = world.machines.iter().map(|machine| machine.name.to_owned());
    (0..4)
        .map(|number| number.to_string())
        .chain(own.map(|name| format!("of-{name}")))
        .map(|name| format!("notes/{name}"))
}

/// Notes the changes that a machine shows.
pub(crate) fn look(world: &World, at: usize) {
    for document in names(world) {
        let Some((shown, _)) = read(world, at, &document) else { continue };
        let now = world.journal.now();
        for (key, noted) in &mut world.ledger().notes {
            if noted.document == document && shown.get(key) == Some(&json!(noted.value)) {
                noted.known.entry(at).or_insert(now);
            }
        }
    }
}

/// Returns the value of a document on a machine, and its version.
pub(crate) fn read(world: &World, at: usize, document: &str) -> Option<(Map<String, Value>, String)> {
    match world.machines[at].setup.ask(&Request::Read { space: None, path: document.to_owned() }) {
        Ok(Reply::Version { value: Value::Object(whole), at, .. }) => Some((whole, at)),
        _ => None,
    }
}
