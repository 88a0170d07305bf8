//! Runs every stored input through its target. This works with stable Rust and without a fuzzer.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cs_fuzz::targets;

/// Maximum bytes of all stored inputs, so that a clone of the repository stays small.
const MAX_CORPUS: u64 = 1 << 20;

/// Targets that take 10 ms or more for an input without optimisation. They get fewer altered seeds,
/// unless `COSYNC_FULL` is set.
const SLOW: &[&str] = &[
    "crdt_history",
    "crdt_schedule",
    "crdt_update",
    "engine_machine",
    "engine_records",
    "erasure_kernels",
    "transport_conversation",
    "transport_punch",
];

fn here(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)
}

fn names(folder: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    entries.map(|entry| entry.expect("readable").file_name().to_string_lossy().into_owned()).collect()
}

#[test]
fn every_target_has_a_corpus_and_a_name_of_its_own() {
    let own: BTreeSet<String> = targets().map(|target| target.name.to_owned()).collect();
    assert_eq!(targets().count(), own.len(), "two targets have the same name");
    // The features may select only some crates.
    let mut stored = names(&here("corpus"));
    stored.retain(|name| own.iter().any(|target| target.split('_').next() == name.split('_').next()));
    assert_eq!(own, stored, "run the example `seeds`, as README.md says");
}

#[test]
fn every_seed_is_accepted_by_its_target() {
    for target in targets() {
        for (number, seed) in (target.seeds)().iter().enumerate() {
            assert!((target.run)(seed), "{} refuses its seed {number}", target.name);
        }
    }
}

#[test]
fn no_known_input_breaks_a_target() {
    let mut total = 0;
    for target in targets() {
        let folder = here("corpus").join(target.name);
        for name in names(&folder) {
            let bytes = fs::read(folder.join(&name)).expect("readable");
            total += bytes.len() as u64;
            (target.run)(&bytes);
        }
    }
    assert!(total <= MAX_CORPUS, "{total} bytes of corpus");
}

/// Does what a fuzzer tries first: cuts and changes the seeds, at places that are spread evenly.
#[test]
fn seeds_cut_and_altered_break_no_target() {
    for target in targets() {
        let seeds = (target.seeds)();
        let short = seeds.iter().filter(|seed| seed.len() < 2048);
        let places: Vec<_> = short.flat_map(|seed| (0..seed.len()).map(move |at| (seed, at))).collect();
        let most = match std::env::var_os("COSYNC_FULL") {
            Some(_) => 24 * seeds.len(),
            None if SLOW.contains(&target.name) => 4,
            None => 24,
        };
        for &(seed, at) in places.iter().rev().step_by(places.len() / most + 1) {
            (target.run)(&seed[..at]);
            for flip in [0x01, 0x80, 0xff] {
                let mut altered = seed.clone();
                altered[at] ^= flip;
                (target.run)(&altered);
            }
        }
        for seed in seeds.iter().take(most) {
            (target.run)(&[seed, &[0][..]].concat());
        }
    }
}
