//! Journals of several devices.

use cs_identity::{SecretKey, Signed};
use cs_store::{Journal, JournalEntry, JournalError, MAX_DEPS, MAX_SEALED, MemDisk, Operation, StoreError};
use proptest::{collection::vec, prelude::*};

fn key(seed: u8) -> SecretKey {
    SecretKey::from_bytes([seed; 32])
}

fn open(disk: &MemDisk, seed: u8) -> Journal<MemDisk> {
    Journal::open(disk.clone(), "log", key(seed)).unwrap()
}

fn entries(journal: &Journal<MemDisk>) -> Vec<JournalEntry> {
    journal.entries().unwrap().map(Result::unwrap).collect()
}

/// Returns an entry with other fields, signed by this key.
fn altered(entry: &JournalEntry, seed: u8, alter: impl FnOnce(&mut Operation)) -> Vec<u8> {
    let mut operation = Signed::<Operation>::from_bytes(&entry.signed).unwrap().into_value();
    operation.author = key(seed).node_id();
    alter(&mut operation);
    operation.sign(&key(seed)).unwrap().bytes().to_vec()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn devices_with_power_cuts_reach_one_order(steps in vec((0..3_usize, 0..3_usize, any::<Option<u64>>()), 1..20)) {
        let mut disks = [(); 3].map(|()| MemDisk::new());
        let mut journals = [0, 1, 2].map(|at| open(&disks[at], at as u8));
        let mut count = 0;
        for (from, to, cut) in steps.into_iter().chain([(0, 1, None), (1, 2, None), (2, 0, None), (2, 1, None)]) {
            if from == to {
                let entry = journals[to].append("same").unwrap();
                prop_assert_eq!(entries(&journals[to]).pop(), Some(entry));
                count += 1;
            }
            for entry in entries(&journals[from]) {
                let is_new = journals[to].entry(&entry.id).unwrap().is_none();
                prop_assert_eq!(journals[to].import(&entry.signed, |_| true), Ok(is_new.then_some(entry)));
            }
            if let Some(seed) = cut {
                disks[to] = disks[to].crash(seed);
                journals[to] = open(&disks[to], to as u8);
            }
        }
        let [a, b, c] = journals.map(|journal| (entries(&journal), journal.heads()));
        prop_assert!(a == b && b == c && a.0.len() == count);
    }
}

#[test]
fn wrong_entries_are_refused_and_leave_nothing() {
    let [mut here, mut there] = [1, 2].map(|seed| open(&MemDisk::new(), seed));
    let [first, second] = ["a", "b"].map(|text| there.append(text).unwrap());
    assert_eq!(here.import(&second.signed, |_| true), Err(JournalError::Missing(first.id)));
    assert_eq!(here.import(&first.signed, |_| false), Err(JournalError::NotAllowed(first.author)));
    let foreign = Journal::open(MemDisk::new(), "other", key(2)).unwrap().append("a").unwrap();
    let mut forged = first.signed.clone();
    forged[first.signed.len() - 65] ^= 1;
    for invalid in [vec![], foreign.signed, forged, altered(&first, 2, |it| it.clock = u64::MAX)] {
        assert_eq!(here.import(&invalid, |_| true), Err(JournalError::Invalid));
    }
    assert_eq!(here.append(vec![0; MAX_SEALED + 1]), Err(JournalError::TooLong));
    assert_eq!(entries(&here), []);
}

#[test]
fn an_append_that_fails_is_not_stored_later() {
    let disk = MemDisk::new();
    let mut journal = open(&disk, 1);
    disk.set_capacity(Some(0));
    assert_eq!(journal.append(vec![1; MAX_SEALED]).err(), Some(StoreError::DiskFull.into()));
    disk.set_capacity(None);
    let kept = journal.append("kept").unwrap();
    assert!(entries(&journal) == [kept]);
}

#[test]
fn an_append_after_too_many_heads_is_last() {
    let mut journal = open(&MemDisk::new(), 0);
    let [first, ..] = ["a", "b", "c"].map(|text| journal.append(text).unwrap());
    for seed in 1..=MAX_DEPS as u8 {
        journal.import(&altered(&first, seed, |_| ()), |_| true).unwrap();
    }
    let last = journal.append("last").unwrap();
    assert_eq!(entries(&journal).pop(), Some(last));
}
