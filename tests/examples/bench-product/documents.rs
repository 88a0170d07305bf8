//! Compares syncing many small documents with syncing the same JSON as plain files.

use std::fs;
use std::path::Path;

use cs_proto::api::{Access, Request};
use cs_tests::bench::{Failure, Metric};
use cs_tests::real::Setup;
use serde_json::{Map, Value, json};

use crate::cases::Bench;
use crate::keepers::room;
use crate::scale::settle;

/// How many programs write at once.
const WRITERS: usize = 16;

const DIRECTORIES: u64 = 100;

/// How the values are written.
#[derive(Clone, Copy)]
enum Way {
    Files,
    /// As documents, with one request for each directory, as `cosync put --each` does.
    Together,
    /// As documents, each with a connection, a request and a sync of the disk of its own.
    Singly,
}

pub(crate) fn beside_files(bench: &Bench) -> Result<(), Failure> {
    let files = costs(bench, Way::Files)?;
    let metrics = [("CPU of both", "s"), ("peak RSS", "MiB"), ("state on disk", "MB")];
    for (row, way) in [("documents", Way::Together), ("documents, one by one", Way::Singly)] {
        for ((metric, unit), (ours, of_files)) in
            metrics.into_iter().zip(costs(bench, way)?.into_iter().zip(files))
        {
            Metric { row, metric, unit, goal: Some(of_files) }.print(ours, Some(("files", of_files)));
        }
    }
    Ok(())
}

/// Writes the values on one of two connected devices, and measures until both folders have all.
fn costs(bench: &Bench, way: Way) -> Result<[f64; 3], Failure> {
    let (work, from, to) = (bench.fresh("work")?, bench.fresh("from")?, bench.fresh("to")?);
    let setups = [Setup::new(work.join("a")), Setup::new(work.join("b"))];
    let nodes = [setups[0].up()?, setups[1].up()?];
    (0..DIRECTORIES).try_for_each(|dir| fs::create_dir(from.join(dir.to_string())))?;
    nodes[1].join(&nodes[0].share(&from, Access::Write)?.invitation, &to)?;
    let count = bench.pick(20_000, 2_000);
    let write = |dir: u64| {
        let numbers = dir * count / DIRECTORIES..(dir + 1) * count / DIRECTORIES;
        let note =
            |number| json!({ "title": format!("Note {number}"), "done": false, "tags": ["home", "soon"] });
        let values = numbers.map(|number| (format!("{number}.json"), note(number))).collect();
        write(way, (&setups[0], &from), dir.to_string(), values)
    };
    std::thread::scope(|scope| {
        let writer = |first| scope.spawn(move || (first..DIRECTORIES).step_by(WRITERS).try_for_each(write));
        let writers: Vec<_> = (0..WRITERS as u64).map(writer).collect();
        writers.into_iter().try_for_each(|writer| writer.join().expect("a writer does not panic"))
    })?;
    let used = settle(&nodes, count)?;
    let peak = nodes.iter().filter_map(|node| Some(node.usage()?.peak)).max().unwrap_or(0);
    // Lengths would mislead: an index ends in a hole, and each copy of a small file takes a block.
    let state = room(setups[1].home())? + room(&to.join(".cosync"))?;
    Ok([used, peak as f64 / f64::from(1 << 20), state as f64 / 1e6])
}

/// Writes the values of one directory on a device with this folder.
fn write(
    way: Way,
    (device, folder): (&Setup, &Path),
    dir: String,
    values: Map<String, Value>,
) -> Result<(), Failure> {
    match way {
        Way::Files => {
            for (name, value) in values {
                fs::write(folder.join(&dir).join(name), format!("{value:#}\n"))?;
            }
        }
        Way::Together => drop(device.ask(&Request::PutEach { space: None, path: dir, values })?),
        Way::Singly => {
            for (name, value) in values {
                device.ask(&Request::Put { space: None, path: format!("{dir}/{name}"), value })?;
            }
        }
    }
    Ok(())
}
