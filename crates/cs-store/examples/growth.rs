//! Measures how the cost of an operation changes while a store grows.
//!
//! Each operation is the first version of a file, five levels deep. A line is printed for each
//! tenth of them. The bytes and the CPU time come from `/proc`, and are 0 without it.
//!
//! Run with `cargo run --release -p cs-store --example growth DIRECTORY [OPERATIONS]`.

use cs_identity::{BlindPath, SecretKey, Signed, SpaceId, Tag};
use cs_store::{DirDisk, OpenOptions, Operation, Store};
use std::error::Error;

const BATCH: u64 = 500;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let directory = arguments.next().ok_or("name a new directory for the store")?;
    let count: u64 = arguments.next().map_or(Ok(1_000_000), |count| count.parse())?;
    std::fs::create_dir(&directory)?;
    let (mut store, _) = Store::open(DirDisk::new(&directory)?, OpenOptions::default())?;
    let (key, batches) = (SecretKey::from_bytes([1; 32]), count.div_ceil(10 * BATCH));
    let counters = || [counter("io", "rchar:"), counter("io", "wchar:"), counter("schedstat", "")];
    for tenth in 0..10 {
        let (mut sums, mut longest_ns) = ([0; 3], 0);
        for batch in tenth * batches..(tenth + 1) * batches {
            let operations: Vec<_> = (0..BATCH).map(|at| operation(&key, batch * BATCH + at)).collect();
            let before = counters();
            operations.iter().try_for_each(|operation| store.stage_operation(operation).map(drop))?;
            store.commit()?;
            let after = counters();
            (0..3).for_each(|at| sums[at] += after[at] - before[at]);
            longest_ns = longest_ns.max(after[2] - before[2]);
        }
        let [read, written, cpu_ns] = sums.map(|sum| sum / (batches * BATCH));
        println!(
            "up to {:>8}: each read {read} B, wrote {written} B, took {cpu_ns} ns; longest batch {} ms; peak {} MB",
            (tenth + 1) * batches * BATCH,
            longest_ns / 1_000_000,
            counter("status", "VmHWM:") / 1000,
        );
    }
    Ok(store.close()?)
}

fn operation(key: &SecretKey, number: u64) -> Signed<Operation> {
    let space = SpaceId::from_bytes([2; 32]);
    let name = |files: u64| {
        let hash = blake3::hash([files, number / files].map(u64::to_le_bytes).as_flattened());
        *hash.as_bytes().first_chunk().expect("a hash has 32 bytes")
    };
    let tags = [12_000, 1_200, 120, 12, 1].map(name).map(Tag::from_bytes);
    let operation = Operation {
        space,
        path: BlindPath::new(tags.to_vec()).expect("five levels are allowed"),
        document: name(1),
        author: key.node_id(),
        seq: 0,
        backlink: None,
        deps: Vec::new(),
        clock: (1_760_000_000_000 + number) << 16,
        grant: space.genesis(),
        control_heads: vec![space.genesis()],
        epoch: 1,
        sealed: vec![0; 200],
    };
    operation.sign(key).expect("within every bound")
}

fn counter(file: &str, name: &str) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/self/{file}")).unwrap_or_default();
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
        .unwrap_or(0)
}
