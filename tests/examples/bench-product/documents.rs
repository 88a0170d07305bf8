//! Compares syncing many small documents with syncing the same JSON as plain files.

use std::fs;
use std::time::Duration;

use cs_node::api::{Access, Request, SpaceState};
use cs_tests::real::{Node, Setup, until_every};
use serde_json::json;

use crate::cases::Bench;
use crate::keepers::{cpu, room};
use crate::rows::{Failure, Metric};

/// How many programs write at once.
const WRITERS: usize = 16;

pub(crate) fn beside_files(bench: &Bench) -> Result<(), Failure> {
    let (files, documents) = (costs(bench, false)?, costs(bench, true)?);
    let metrics = [("CPU of both", "s"), ("peak RSS", "MiB"), ("state on disk", "MB")];
    for ((metric, unit), (ours, of_files)) in metrics.into_iter().zip(documents.into_iter().zip(files)) {
        Metric { row: "documents", metric, unit, goal: Some(of_files) }
            .print(ours, Some(("files", of_files)));
    }
    Ok(())
}

/// Writes the values on one of two connected devices, and measures until both folders have all.
fn costs(bench: &Bench, as_documents: bool) -> Result<[f64; 3], Failure> {
    let (work, from, to) = (bench.fresh("work")?, bench.fresh("from")?, bench.fresh("to")?);
    let setups = [Setup::new(work.join("a")), Setup::new(work.join("b"))];
    let nodes = [setups[0].up()?, setups[1].up()?];
    (0..100).try_for_each(|dir| fs::create_dir(from.join(dir.to_string())))?;
    nodes[1].join(&nodes[0].share(&from, Access::Write)?.invitation, &to)?;
    let count = bench.pick(20_000, 2_000);
    let write = |number: u64| -> Result<(), Failure> {
        let path = format!("{}/{number}.json", number * 100 / count);
        let value = json!({ "title": format!("Note {number}"), "done": false, "tags": ["home", "soon"] });
        if as_documents {
            setups[0].ask(&Request::Put { space: None, path, value })?;
        } else {
            fs::write(from.join(path), format!("{value:#}\n"))?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let writer = |first| scope.spawn(move || (first..count).step_by(WRITERS).try_for_each(write));
        let writers: Vec<_> = (0..WRITERS as u64).map(writer).collect();
        writers.into_iter().try_for_each(|writer| writer.join().expect("a writer does not panic"))
    })?;
    let has_all = |node: &Node| {
        node.space().is_some_and(|space| {
            space.state == SpaceState::UpToDate && space.files + space.documents == count
        })
    };
    // Work that follows the sync counts too, so wait until the nodes are idle.
    let mut used = 0.0;
    let rests = || {
        let before = std::mem::replace(&mut used, cpu(&nodes).ok()?);
        (used - before < 0.1 && nodes.iter().all(has_all)).then_some(used)
    };
    let used = until_every(Duration::from_secs(2), Duration::from_secs(900), rests);
    let used = used.ok_or_else(|| Failure::new("not everything arrives"))?;
    let peak = nodes.iter().filter_map(|node| Some(node.usage()?.peak)).max().unwrap_or(0);
    // Lengths would mislead: an index ends in a hole, and each copy of a small file takes a block.
    let state = room(setups[1].home())? + room(&to.join(".cosync"))?;
    Ok([used, peak as f64 / f64::from(1 << 20), state as f64 / 1e6])
}
