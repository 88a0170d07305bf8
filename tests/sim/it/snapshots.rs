//! Documents with a long past, which a device opens from a snapshot (NODE-27).

use std::time::Duration;

use cs_crdt::Document;
use cs_proto::api::{Access, Request};
use cs_sim::World;
use cs_sim::scene::{put, world_of};
use cs_store::{OpenOptions, Store};
use serde_json::{Value, json};

use crate::rendering::{TODO, get, settled, write};

const SECOND: Duration = Duration::from_secs(1);

/// Enough writes for two snapshots, and some after them.
const WRITES: u64 = 600;

/// Replaces the elements of a list again and again, so that the document forgets the first ones.
fn write_often(world: &mut World, node: usize) -> Value {
    let value = |n: u64| json!({"list": [{"id": n}, {"id": n + WRITES}]});
    for n in 1..=WRITES {
        world.ask(node, Request::Put { space: None, path: TODO.into(), value: value(n) }).unwrap().unwrap();
        world.run_for(SECOND / 50).unwrap();
    }
    world.run_for(SECOND).unwrap();
    value(WRITES)
}

/// Restarts a device. While it is down, `change` gets the bytes of each of the `N` parts of its
/// only snapshot.
fn restart_with_parts<const N: usize>(
    world: &mut World,
    node: usize,
    change: impl FnOnce(&mut [Vec<u8>; N]),
) {
    world.run_for(5 * SECOND).unwrap();
    world.kill(node);
    let (mut store, _) = Store::open(world.disk(node), OpenOptions::default()).unwrap();
    let (keys, parts): (Vec<_>, Vec<_>) = store.local_prefix(b"snapshot/").unwrap().into_iter().unzip();
    assert_eq!(parts.len(), N, "parts of {:?} bytes", parts.iter().map(Vec::len).collect::<Vec<_>>());
    let mut parts = parts.try_into().unwrap();
    change(&mut parts);
    keys.iter().zip(parts).for_each(|(key, part)| store.put_local(key, &part).unwrap());
    store.commit().unwrap();
    store.close().unwrap();
    world.start_after(node, SECOND);
    world.run_for(5 * SECOND).unwrap();
}

/// Does the same for a snapshot of one part.
fn restart(world: &mut World, node: usize, change: impl FnOnce(&mut Vec<u8>)) {
    restart_with_parts(world, node, |[bytes]| change(bytes));
}

/// Replaces the document in a snapshot with one head, and leaves its hash as it is.
fn plant(bytes: &mut Vec<u8>) {
    let mut planted = Document::new([9; 32]);
    planted.edit(0, |tx| tx.set("planted", true)).unwrap();
    bytes.splice(32 + 4 + 32.., planted.save());
}

fn renew_hash(bytes: &mut [u8]) {
    let hash = blake3::hash(&bytes[32..]);
    bytes[..32].copy_from_slice(hash.as_bytes());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_document_is_opened_from_its_snapshot_unless_that_is_damaged() {
    let (mut world, _) = world_of(230, &[Access::Write]);
    let last = write_often(&mut world, 0);
    for node in 0..2 {
        restart(&mut world, node, |_| ());
        assert_eq!(get(&mut world, node, TODO), Ok(last.clone()));
    }
    restart(&mut world, 0, plant);
    assert_eq!(get(&mut world, 0, TODO), Ok(last));
    restart(&mut world, 1, |bytes| {
        plant(bytes);
        renew_hash(bytes);
    });
    assert_eq!(get(&mut world, 1, TODO), Ok(json!({"planted": true})), "earlier changes are not read");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_large_snapshot_is_read_from_its_parts_and_leaves_none_behind() {
    let (mut world, _) = world_of(234, &[]);
    // 2.6 MB of digits take 1.3 MB in a snapshot, and a part has 1 MiB.
    let text: String = (0..40_000u32).map(|n| blake3::hash(&n.to_le_bytes()).to_string()).collect();
    write(&mut world, 0, TODO, json!({"text": text}));
    for n in 0..WRITES / 2 {
        let set = Request::Set { space: None, path: TODO.into(), key: "n".into(), value: json!(n) };
        world.ask(0, set).unwrap().unwrap();
    }
    restart_with_parts(&mut world, 0, |[first, second]| {
        let mut bytes = [first.as_slice(), second].concat();
        assert_eq!(blake3::hash(&bytes[32..]), bytes[..32], "the parts are complete and in order");
        plant(&mut bytes);
        renew_hash(&mut bytes);
        *second = bytes.split_off(bytes.len() / 2);
        *first = bytes;
    });
    assert_eq!(get(&mut world, 0, TODO), Ok(json!({"planted": true})));

    write_often(&mut world, 0);
    restart_with_parts::<1>(&mut world, 0, |_| ());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_late_edit_next_to_an_element_that_the_snapshot_forgot_is_kept() {
    let (mut world, _) = world_of(231, &[Access::Write]);
    write(&mut world, 0, TODO, json!({"list": [{"id": "a"}, {"id": "b"}, {"id": "c"}]}));
    settled(&mut world);
    world.partition(|node| node == 0);
    write(&mut world, 1, TODO, json!({"list": [{"id": "a"}, {"id": "b"}, {"id": "late"}, {"id": "c"}]}));
    write(&mut world, 0, TODO, json!({"list": []}));
    write_often(&mut world, 0);
    restart(&mut world, 0, |_| ());
    settled(&mut world);
    let merged = get(&mut world, 1, TODO).unwrap();
    let list = merged["list"].as_array().unwrap();
    assert!(list.len() == 3 && list.contains(&json!({"id": "late"})), "{merged}");
    assert_eq!(get(&mut world, 0, TODO), Ok(merged.clone()));
    restart(&mut world, 0, |_| ());
    assert_eq!(get(&mut world, 0, TODO), Ok(merged));
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_of_the_file_merges_with_changes_after_the_snapshot() {
    let (mut world, _) = world_of(232, &[Access::Write]);
    let mut ours = write_often(&mut world, 0);
    restart(&mut world, 1, |_| ());
    // The other change arrives while the text is incomplete, so the file stays at its version.
    put(&mut world, 1, TODO, b"{");
    world.run_for(5 * SECOND).unwrap();
    let mut theirs = ours.clone();
    (ours["ours"], theirs["theirs"]) = (json!(1), json!(2));
    write(&mut world, 0, TODO, theirs);
    put(&mut world, 1, TODO, ours.to_string().as_bytes());
    settled(&mut world);
    ours["theirs"] = json!(2);
    for node in 0..2 {
        assert_eq!(get(&mut world, node, TODO), Ok(ours.clone()));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn changes_that_a_revocation_cuts_off_do_not_return_from_a_snapshot() {
    let (mut world, _) = world_of(233, &[Access::Write, Access::Write]);
    write(&mut world, 0, TODO, json!({"list": []}));
    settled(&mut world);
    world.partition(|node| node == 0);
    world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap().unwrap();
    let last = write_often(&mut world, 2);
    assert_eq!(get(&mut world, 1, TODO), Ok(last));
    world.kill(2);
    world.heal();
    world.run_for(120 * SECOND).unwrap();
    let counted = get(&mut world, 0, TODO);
    assert_eq!(counted, Ok(json!({"list": []})));
    restart(&mut world, 1, |_| ());
    assert_eq!(get(&mut world, 1, TODO), counted);
}
