//! STORE-14: the runs are an ordered map, at each step of their merges and after each power cut.

use super::*;
use crate::MemDisk;
use std::collections::BTreeMap;

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

fn random(number: u64) -> [u8; 32] {
    *blake3::hash(&number.to_le_bytes()).as_bytes()
}

fn open(disk: &MemDisk) -> Index {
    let index = Index::open(disk, &OpenOptions::default()).unwrap();
    disk.sync_names().unwrap();
    index
}

/// Returns one of 512 keys. Half of them share their stem with others.
fn key(kind: u8, number: u8) -> Vec<u8> {
    let id = cs_identity::OpId::from_bytes(random(number.into()));
    if kind.is_multiple_of(2) { keys::record(&id) } else { keys::version(0, &[number % 8; 16], 0, &id) }
}

fn entries(mut scan: Scan<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
    core::iter::from_fn(|| scan.next_with(|key, value| (key.to_vec(), value.to_vec())))
        .map(Result::unwrap)
        .collect()
}

fn all(index: &Index) -> Model {
    Model::from_iter(entries(index.scan(&[], b"z").unwrap()))
}

fn change(index: &mut Index, model: &mut Model, round: u64) {
    for step in 0..u64::from(random(round)[0] % 64) {
        let [kind, number, action, length, ..] = random(round << 8 | step);
        let key = key(kind, number);
        if action < 80 {
            index.remove(&key);
            model.remove(&key);
        } else {
            let value = vec![action; usize::from(length) * if action == 255 { 40 } else { 1 }];
            index.put(&key, &value);
            model.insert(key, value);
        }
    }
    index.commit_staged();
}

fn check(index: &Index, model: &Model) {
    assert!(all(index) == *model);
    for key in (0..=255).flat_map(|number| [key(0, number), key(1, number)]) {
        assert_eq!(index.read(&key, <[u8]>::to_vec).unwrap().as_ref(), model.get(&key));
    }
    for stem in (0..9).map(|number| keys::versions(0, &[number; 16])) {
        let wanted = model.iter().filter(|(key, _)| key.starts_with(&stem));
        let wanted = wanted.map(|(key, value)| (key.clone(), value.clone()));
        assert!(wanted.eq(entries(index.scan_stem(&stem).unwrap())));
    }
}

fn merges(index: &Index) -> usize {
    index.runs().unwrap().all.iter().filter(|run| run.inputs > 0).count()
}

#[test]
fn runs_are_an_ordered_map_at_each_step_of_their_merges() {
    let (mut index, mut model, mut most) = (open(&MemDisk::new()), Model::new(), 0);
    for round in 0..120 {
        // The first runs are long, so that later merges begin before theirs has ended.
        for step in (0..30).filter(|_| round < 10) {
            let key = keys::record(&cs_identity::OpId::from_bytes(random(1000 + 30 * round + step)));
            index.put(&key, &[7; 1000]);
            model.insert(key, vec![7; 1000]);
        }
        change(&mut index, &mut model, round);
        if round % 5 != 0 {
            index.checkpoint().unwrap();
        }
        check(&index, &model);
        most = most.max(merges(&index));
    }
    assert!(most >= 2, "merges must have overlapped");
}

#[test]
fn a_power_cut_in_a_merge_leaves_the_state_before_or_after() {
    let (mut disk, mut model, mut met) = (MemDisk::new(), Model::new(), [0; 2]);
    drop(open(&disk));
    for round in 0..300 {
        let (mut index, mut after) = (open(&disk), model.clone());
        let is_merging = merges(&index) > 0;
        change(&mut index, &mut after, round);
        disk.cut_power_after(u64::from(random(round)[1] % 48));
        let is_written = index.checkpoint().is_ok();
        disk = disk.crash(round);
        met[usize::from(is_written)] += usize::from(is_merging);
        match Index::open(&disk, &OpenOptions::default()) {
            Ok(index) => {
                if is_written || all(&index) != model {
                    model = after;
                }
                check(&index, &model);
            }
            // The header of redb was torn. The store rebuilds such an index.
            Err(_) => {
                assert!(!is_written);
                (disk, model) = Default::default();
            }
        }
    }
    assert!(met.iter().all(|count| *count >= 20), "{met:?}");
}

#[test]
fn random_keys_cause_few_writes_and_no_long_checkpoint() {
    const BYTES: u64 = 2000 * 32;
    let disk = MemDisk::new();
    let (mut index, mut longest) = (open(&disk), 0);
    for round in 0..100 {
        let before = disk.traffic().bytes;
        (0..2000).for_each(|step| index.put(&keys::local(&random(round << 16 | step)), &[]));
        index.commit_staged();
        index.checkpoint().unwrap();
        longest = longest.max(disk.traffic().bytes - before);
    }
    let (written, runs) = (disk.traffic().bytes, &index.runs().unwrap().all);
    assert!(written < 100 * 7 * BYTES && longest < 14 * BYTES && runs.len() < 30, "{written} {longest}");
    let absent = (0..2000).map(|number| keys::local(&random(u64::MAX - number)));
    let reads: usize = absent.map(|key| index.runs().unwrap().seek(&key, Some(&key)).count()).sum();
    assert!(reads < 100, "{reads} blocks were read for keys that are absent");
}
