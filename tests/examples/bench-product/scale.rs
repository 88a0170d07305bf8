//! Measures a space with very many small files: the first sync, the memory, and a restart.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use cs_proto::api::{Access, Request, SpaceState};
use cs_tests::bench::{Failure, Metric};
use cs_tests::real::{Node, Setup, Usage, until_every};

use crate::cases::Bench;
use crate::keepers::{cpu, ended_children, room};

const FILES_IN_A_DIRECTORY: u64 = 1_000;

const LIMIT: Duration = Duration::from_secs(1_800);

/// Measures binary files, and then text files. Each device keeps a copy of those, for merges.
pub(crate) fn many_files(bench: &Bench) -> Result<(), Failure> {
    let [binary, text] = match bench.is_quick {
        true => ["10,000 files", "10,000 text files"],
        false => ["100,000 files", "100,000 text files"],
    };
    measure(bench, binary, |number| number.to_le_bytes().repeat(8))?;
    measure(bench, text, |number| format!("{number:063}\n").into_bytes())
}

fn measure(bench: &Bench, row: &'static str, content: fn(u64) -> Vec<u8>) -> Result<(), Failure> {
    let (work, from, to) = (bench.fresh("work")?, bench.fresh("from")?, bench.fresh("to")?);
    let files = bench.pick(100_000, 10_000);
    let metric = |metric, unit, goal| Metric { row, metric, unit, goal: bench.goal(goal) };
    let print = |name, unit, goal, ours| metric(name, unit, goal).print(ours, None);
    for number in 0..files {
        let dir = from.join(format!("folder-{}", number / FILES_IN_A_DIRECTORY));
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(format!("file-{number}.bin")), content(number))?;
    }
    let copied = copy(&from, &work.join("copy"))?;
    let setups = [Setup::new(work.join("a")), Setup::new(work.join("b"))];
    let nodes = [setups[0].up()?, setups[1].up()?];
    let idle = usage(&nodes[1])?.resident;
    let for_each_file = |bytes: u64| bytes.saturating_sub(idle) as f64 / files as f64;
    nodes[1].join(&nodes[0].share(&from, Access::Write)?.invitation, &to)?;
    metric("CPU of both", "s", 4.0 * copied).print(settle(&nodes, files)?, Some(("cp -a", copied)));
    let used = [usage(&nodes[0])?, usage(&nodes[1])?];
    print("peak RSS for each file", "B", 250.0, for_each_file(used[0].peak.max(used[1].peak)));
    let written = used[0].written as f64 / room(setups[0].home())? as f64;
    print("written by the scan for each byte of state", "", 4.0, written);

    let [_first, second] = nodes;
    second.stop()?;
    let (second, answered) = restart(&setups[1])?;
    print("status after a start", "s", 1.0, answered);
    settle(std::slice::from_ref(&second), files)?;
    print("RSS for each file after a start", "B", 250.0, for_each_file(usage(&second)?.resident));
    let begun = Instant::now();
    second.ask(&Request::Log { space: None, path: None, limit: 20 })?;
    print("log -n 20", "ms", 10.0, begun.elapsed().as_secs_f64() * 1e3);
    Ok(())
}

/// Returns the seconds of processor time that a plain copy takes. No sync can take less.
fn copy(from: &Path, to: &Path) -> Result<f64, Failure> {
    let before = ended_children()?;
    match Command::new("cp").arg("-a").args([from, to]).status()?.success() {
        true => Ok(ended_children()? - before),
        false => Err(Failure::new("cp has failed")),
    }
}

fn usage(node: &Node) -> Result<Usage, Failure> {
    node.usage().ok_or_else(|| Failure::new("a node has ended"))
}

/// Waits until the nodes have this many files and documents, and are idle, since work that follows
/// a sync counts too. Returns their processor time.
pub(crate) fn settle(nodes: &[Node], files: u64) -> Result<f64, Failure> {
    let has_all = |node: &Node| {
        node.space().is_some_and(|space| {
            space.state == SpaceState::UpToDate && space.files + space.documents == files
        })
    };
    let mut used = 0.0;
    let rests = || {
        let before = std::mem::replace(&mut used, cpu(nodes).ok()?);
        (used - before < 0.1 && nodes.iter().all(has_all)).then_some(used)
    };
    until_every(Duration::from_secs(2), LIMIT, rests).ok_or_else(|| Failure::new("not everything arrives"))
}

/// Starts a node. Returns it, and the seconds until it first answered `status`.
fn restart(setup: &Setup) -> Result<(Node, f64), Failure> {
    let begun = Instant::now();
    std::thread::scope(|scope| {
        let starting = scope.spawn(|| setup.up());
        until_every(Duration::from_millis(5), LIMIT, || setup.ask(&Request::Status).ok());
        let answered = begun.elapsed().as_secs_f64();
        Ok((starting.join().expect("a start does not panic")?, answered))
    })
}
