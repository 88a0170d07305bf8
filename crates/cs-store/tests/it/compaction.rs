//! Compaction frees room and changes no content, even if it is interrupted (STORE-13).

use cs_store::{Disk, LocalFact, Location, MemDisk, OpenOptions, Store, StoreError};
use proptest::prelude::*;

use crate::make::{open, operation, space};

/// Sets the fact with this number to a value, or removes it.
type Step = (u8, Option<u8>);

fn disk_after(steps: &[Step]) -> MemDisk {
    let disk = MemDisk::new();
    let (mut store, _) = open(&disk);
    for (clock, (key, value)) in (0..).zip(steps) {
        match value {
            Some(value) => store.put_local(&[*key], &[*value; 300]).unwrap(),
            None => store.remove_local(&[*key]).unwrap(),
        }
        if clock % 20 == 0 {
            store.stage_operation(&operation(1, &[1], 1, clock)).unwrap();
        }
        store.commit().unwrap();
    }
    store.close().unwrap();
    disk
}

/// Returns a disk on which facts change often. Fact 9 is set in the first segment and removed in
/// the last one.
fn worn_disk() -> MemDisk {
    let changes = (0..60).map(|n| (n % 2, Some(n % 3)));
    disk_after(&[(9, Some(9))].into_iter().chain(changes).chain([(9, None)]).collect::<Vec<_>>())
}

fn content(store: &Store<MemDisk>) -> (Vec<LocalFact>, Vec<Vec<u8>>) {
    let operations = store.document_operations(&space(1), &[1; 16]).unwrap();
    (store.local_prefix(&[]).unwrap(), operations.map(|record| record.unwrap().1).collect())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    #[cfg(feature = "long-tests")]
    fn compaction_keeps_the_content_and_little_else(
        steps in proptest::collection::vec((0..6u8, proptest::option::of(0..3u8)), 0..120),
    ) {
        let disk = disk_after(&steps);
        let (mut store, _) = open(&disk);
        let (before, live) = (content(&store), store.live_bytes().unwrap());
        store.compact().unwrap();
        prop_assert_eq!(content(&store), before);
        prop_assert!(live <= 6 * 310 + 6 * 250 && store.log_bytes() <= live + 1_200);
        store.put_local(b"later", b"value").unwrap();
        store.commit().unwrap();
        prop_assert_eq!(content(&open(&disk.crash(1)).0), content(&store));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn more_facts_than_a_compaction_remembers_are_all_measured_and_kept() {
    let (mut store, _) = open(&MemDisk::new());
    for value in [b"old", b"new"] {
        for key in 0..70_000_u32 {
            store.put_local(&key.to_be_bytes(), value).unwrap();
            if key % 10_000 == 0 {
                store.commit().unwrap();
            }
        }
    }
    let (before, live) = (content(&store), store.live_bytes().unwrap());
    store.compact().unwrap();
    assert!(content(&store) == before);
    assert!((live..live + 2_000).contains(&store.log_bytes()), "{live}, {}", store.log_bytes());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_power_cut_at_any_step_of_a_compaction_changes_no_content() {
    let worn = worn_disk();
    for calls in 0.. {
        let disk = worn.crash(0);
        let (mut store, _) = open(&disk);
        let before = content(&store);
        disk.cut_power_after(calls);
        let result = store.compact();
        for seed in 0..4 {
            assert_eq!(content(&open(&disk.crash(seed)).0), before, "after {calls} calls");
        }
        if result.is_ok() {
            return assert!(calls > 20, "there are several segments");
        }
    }
}

#[test]
fn a_compaction_that_meets_a_full_disk_or_damage_leaves_nothing_behind() {
    let disk = worn_disk();
    let (mut store, _) = open(&disk);
    let (before, names) = (content(&store), disk.names().unwrap());
    disk.set_capacity(Some(0));
    assert_eq!(store.compact(), Err(StoreError::DiskFull));
    disk.set_capacity(None);
    assert!(disk.flip_bit("log-00000001", 70 * 8));
    assert_eq!(store.compact(), Err(StoreError::Corrupt { segment: 1, offset: 64 }));
    assert_eq!((content(&store), disk.names().unwrap()), (before, names));
}

#[test]
fn a_page_of_local_facts_stays_within_its_prefix() {
    let (mut store, _) = Store::open(MemDisk::new(), OpenOptions::default()).unwrap();
    for key in ["a", "b1", "b2", "b3", "c"] {
        store.put_local(key.as_bytes(), b"").unwrap();
        if key == "b2" {
            store.checkpoint().unwrap();
        }
    }
    let page = |from: &str| -> Vec<Vec<u8>> {
        store.local_page(b"b", from.as_bytes(), 2).unwrap().into_iter().map(|(key, _)| key).collect()
    };
    assert_eq!(page(""), [b"b1", b"b2"]);
    assert_eq!(page("b2"), [b"b2", b"b3"]);
    assert_eq!(page("b3"), [b"b3"]);
    assert!(page("b4").is_empty() && page("d").is_empty());
}

#[test]
fn a_compaction_removes_the_obsolete_operations_and_no_others() {
    let disk = worn_disk();
    let (mut store, _) = open(&disk);
    let (facts, operations) = content(&store);
    let obsolete = [20, 40].map(|clock| operation(1, &[1], 1, clock).id());
    let is_obsolete = |of: &_, id: &_| *of == space(1) && obsolete.contains(id);
    assert!(store.live_bytes_without(is_obsolete).unwrap() < store.live_bytes().unwrap());
    store.compact_without(is_obsolete).unwrap();
    let expected = (facts, vec![operations[0].clone(), operations[3].clone()]);
    assert_eq!(content(&store), expected);
    assert_eq!(content(&open(&disk.crash(1)).0), expected);
    assert_eq!(store.contains(&obsolete[0]), Ok(false));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_power_cut_while_operations_are_removed_loses_no_other_one() {
    let worn = worn_disk();
    let obsolete = [20, 40].map(|clock| operation(1, &[1], 1, clock));
    let is_obsolete = |_: &_, id: &_| obsolete.iter().any(|it| it.id() == *id);
    for calls in 0.. {
        let disk = worn.crash(0);
        let (mut store, _) = open(&disk);
        let (facts, mut staying) = content(&store);
        staying.retain(|bytes| obsolete.iter().all(|it| it.bytes() != bytes));
        disk.cut_power_after(calls);
        let result = store.compact_without(is_obsolete);
        for seed in 0..4 {
            // The obsolete ones may still be there. The next compaction removes them.
            let (mut again, _) = open(&disk.crash(seed));
            assert_eq!(content(&again).0, facts, "after {calls} calls");
            again.compact_without(is_obsolete).unwrap();
            assert_eq!(content(&again).1, staying, "after {calls} calls");
        }
        if result.is_ok() {
            return assert!(calls > 20, "there are several segments");
        }
    }
}

/// STORE-15.
#[test]
fn a_bookmark_finds_the_later_operations_until_the_log_is_rewritten() {
    let disk = MemDisk::new();
    let (mut store, _) = open(&disk);
    let all: Vec<_> = (0..60).map(|at| operation(1 + at % 2, &[60 - at], at, 0)).collect();
    let mut bookmarks = Vec::new();
    for operation in &all {
        store.stage_operation(operation).unwrap();
        bookmarks.push(store.bookmark().unwrap());
        store.commit().unwrap();
    }
    let (mut store, _) = open(&disk.crash(1));
    for (at, bookmark) in bookmarks.iter().enumerate() {
        let found = store.locations_since(&space(1), bookmark).unwrap();
        let wanted = all[at..].iter().filter(|it| it.space == space(1)).map(|it| it.bytes());
        assert!(found.iter().map(|it| store.operation_at(it).unwrap()).eq(wanted));
    }
    store.compact().unwrap();
    assert!(bookmarks.iter().all(|it| store.locations_since(&space(1), it).is_none()));
}

#[test]
fn locations_come_by_document_and_keep_the_order_of_the_log_through_a_compaction() {
    let (mut store, _) = open(&MemDisk::new());
    let all = Vec::from_iter((0..60).map(|at| operation(1, &[at % 3], at % 6, (60 - at).into())));
    for operation in &all {
        store.put_local(b"outdated", operation.bytes()).unwrap();
        store.stage_operation(operation).unwrap();
        store.commit().unwrap();
    }
    let before = store.location(&all[0].id()).unwrap().unwrap();
    assert_eq!(store.operation_at(&Location::from_bytes(&before.to_bytes())).unwrap(), all[0].bytes());
    store.compact().unwrap();
    assert!(store.operation_at(&before).is_err());

    let mut documents = Vec::new();
    store.visit_documents(&space(1), |document| documents.push(document.to_vec())).unwrap();
    assert_eq!(Vec::from_iter(documents.iter().map(Vec::len)), [10; 6]);
    let mut found = documents.concat();
    found.sort_by_key(Location::position);
    assert!(found.iter().map(Location::id).eq(all.iter().map(|it| it.id())));
}
