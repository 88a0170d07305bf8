//! The cases that the benchmark measures.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cs_tests::real::{Setup, Usage, fill, until_every};
use tempfile::TempDir;

use crate::cosync::Cosync;
use crate::keepers::{Group, Upload, restic};
use crate::pair::{Cost, System, first_sync};
use crate::rows::{Failure, Metric};
use crate::syncthing::Syncthing;
use crate::{documents, hub, scale, sources};

type Case = fn(&Bench) -> Result<(), Failure>;

/// All cases by name.
pub(crate) const CASES: [(&str, Case); 11] = [
    ("first-sync", begin),
    ("large", large),
    ("small", small),
    ("crates", crates),
    ("scale", scale::many_files),
    ("live", live),
    ("hub", hub::with_leaves),
    ("keepers", keepers),
    ("repair", repair),
    ("sources", sources::slow_and_fast),
    ("documents", documents::beside_files),
];

/// Number of commands until the first sync: `cosync share` and `cosync join`.
const COMMANDS: f64 = 2.0;

/// The number for Syncthing, counted by hand.
const COMMANDS_OF_SYNCTHING: f64 = 13.0;

/// Maximum number of files that are taken from cargo's registry.
const CRATE_FILES: u64 = 20_000;

/// An edit that takes longer to arrive counts as lost.
const EDIT_LIMIT: Duration = Duration::from_secs(120);

/// How often the file on the other side is read. This does not load the nodes.
const LOOK_INTERVAL: Duration = Duration::from_millis(1);

/// The directory of a run, and whether it uses full or quick sizes.
pub(crate) struct Bench {
    temp: TempDir,
    pub(crate) is_quick: bool,
    is_alone: bool,
    peer: Option<Syncthing>,
}

impl Bench {
    pub(crate) fn new(is_quick: bool, is_alone: bool) -> Result<Self, Failure> {
        // `/tmp` is often in memory, and this directory is not.
        let temp = tempfile::Builder::new().prefix("cosync").tempdir_in("/var/tmp")?;
        let peer = if is_alone { None } else { Syncthing::find() };
        match &peer {
            Some(peer) => eprintln!("compared with {}", peer.name()),
            None if is_alone => eprintln!("alone"),
            None => {
                eprintln!("Syncthing is not installed: its column stays empty (apt-get install syncthing)")
            }
        }
        Ok(Self { temp, is_quick, is_alone, peer })
    }

    pub(crate) fn pick(&self, full: u64, quick: u64) -> u64 {
        if self.is_quick { quick } else { full }
    }

    /// Returns the goal, or `None` in a quick run, since goals apply to full sizes only.
    pub(crate) fn goal(&self, goal: f64) -> Option<f64> {
        (!self.is_quick).then_some(goal)
    }

    pub(crate) fn fresh(&self, name: &str) -> Result<PathBuf, Failure> {
        let dir = self.temp.path().join(name);
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        fs::create_dir_all(&dir)?;
        Ok(dir)
    }

    /// Syncs `from` with each program to a folder of its own, and prints the results. `goal_cpu`
    /// gets the peer's processor time.
    fn compare(
        &self,
        row: &'static str,
        from: &Path,
        files: u64,
        goal_cpu: impl FnOnce(Option<f64>) -> Option<f64>,
    ) -> Result<(), Failure> {
        let once = |system: &dyn System| -> Result<Cost, Failure> {
            let work = self.fresh("work")?;
            let (pair, cost) = first_sync(system, &work, from, files)?;
            drop(pair);
            for kept in [".cosync", ".stfolder"] {
                if from.join(kept).exists() {
                    fs::remove_dir_all(from.join(kept))?;
                }
            }
            fs::remove_dir_all(&work)?;
            Ok(cost)
        };
        let ours = once(&Cosync)?;
        let theirs = self.peer.as_ref().map(|peer| once(peer)).transpose()?;
        let print = |metric, unit, goal, of: fn(&Cost) -> f64| {
            let peer = self.peer.as_ref().map(System::name).zip(theirs.as_ref().map(of));
            Metric { row, metric, unit, goal }.print(of(&ours), peer);
        };
        let goal_cpu = goal_cpu(theirs.as_ref().map(|theirs| theirs.cpu)).and_then(|goal| self.goal(goal));
        print("CPU of both", "s", goal_cpu, |cost| cost.cpu);
        print("time", "s", None, |cost| cost.elapsed);
        print("peak RSS", "MiB", self.goal(64.0), |cost| cost.peak);
        print("RSS at the end", "MiB", None, |cost| cost.resident);
        Ok(())
    }
}

/// The bytes that 1 and 6 keepers store for each byte: one copy, and 4 data with 2 parity shards.
const STORED: [(usize, f64); 2] = [(1, 1.0), (6, 1.5)];

impl Bench {
    /// Uploads a folder to one and to six keepers, and prints the results next to those of restic.
    fn store(
        &self,
        make: impl Fn() -> Result<(PathBuf, u64), Failure>,
        rows: [&'static str; 2],
    ) -> Result<(), Failure> {
        let theirs = if self.is_alone { None } else { restic(&self.fresh("work")?, &make()?.0)? };
        for ((keepers, share), row) in STORED.into_iter().zip(rows) {
            let (from, files) = make()?;
            let ours = Group::start(self.fresh("work")?, keepers)?.upload(&from, files)?;
            let print = |metric, unit, goal, of: fn(&Upload) -> f64| {
                let peer = theirs.as_ref().map(|theirs| ("restic", of(theirs)));
                Metric { row, metric, unit, goal }.print(of(&ours), peer);
            };
            print("CPU of all", "s", theirs.map(|theirs| theirs.cpu), |upload| upload.cpu);
            print("time", "s", None, |upload| upload.elapsed);
            let most = theirs.map(|theirs| 1.02 * share * theirs.stored);
            print("stored for each byte", "", most, |upload| upload.stored);
            let sent = Metric { row, metric: "sent for each byte", unit: "", goal: None };
            sent.print(ours.sent.unwrap_or_default(), None);
        }
        Ok(())
    }
}

/// Time from the first command to the first file.
fn begin(bench: &Bench) -> Result<(), Failure> {
    let row = "first sync";
    let from = bench.fresh("from")?;
    fs::write(from.join("hello.txt"), "hello")?;
    let once = |system: &dyn System| {
        let work = bench.fresh("work")?;
        first_file(&work, || system.start(&work, &from, &work.join("to")))
    };
    let ours = once(&Cosync)?;
    let theirs = bench.peer.as_ref().map(|peer| once(peer)).transpose()?;
    let peer = |value: Option<f64>| bench.peer.as_ref().map(System::name).zip(value);
    let commands = Metric { row, metric: "commands", unit: "", goal: Some(2.0) };
    commands.print(COMMANDS, peer(Some(COMMANDS_OF_SYNCTHING)));
    Metric { row, metric: "time from nothing", unit: "s", goal: Some(2.0) }.print(ours, peer(theirs));
    let with_nodes_up = begin_with_nodes_up(bench)?;
    Metric { row, metric: "time with nodes up", unit: "s", goal: Some(0.5) }.print(with_nodes_up, None);
    Ok(())
}

/// Returns the seconds until a file of the first folder is in the second.
fn first_file<T>(work: &Path, start: impl FnOnce() -> Result<T, Failure>) -> Result<f64, Failure> {
    fs::create_dir_all(work.join("to"))?;
    let file = work.join("to/hello.txt");
    let begun = Instant::now();
    let _running = start()?;
    arrives(&file, b"hello")?;
    let elapsed = begun.elapsed().as_secs_f64();
    eprintln!("  {elapsed:.2} s");
    Ok(elapsed)
}

fn begin_with_nodes_up(bench: &Bench) -> Result<f64, Failure> {
    let work = bench.fresh("work")?;
    let from = bench.fresh("from")?;
    fs::write(from.join("hello.txt"), "hello")?;
    let setups = [Setup::new(work.join("a")), Setup::new(work.join("b"))];
    let _nodes = (setups[0].up()?, setups[1].up()?);
    let run = |setup: &Setup, arguments: &[&str]| -> Result<Vec<u8>, Failure> {
        let done = setup.command(arguments).output()?;
        let failed = || Failure::new(String::from_utf8_lossy(&done.stderr));
        if done.status.success() { Ok(done.stdout.clone()) } else { Err(failed()) }
    };
    first_file(&work, || {
        let line = run(&setups[0], &["--json", "share", &from.to_string_lossy()])?;
        let invited: serde_json::Value = serde_json::from_slice(&line).map_err(std::io::Error::from)?;
        let invitation = invited["invitation"].as_str().unwrap_or_default();
        run(&setups[1], &["--json", "join", invitation, &work.join("to").to_string_lossy()])
    })
}

/// One file of 1 GiB.
fn large(bench: &Bench) -> Result<(), Failure> {
    let from = one_file(bench)?;
    let row = if bench.is_quick { "64 MiB" } else { "1 GiB" };
    bench.compare(row, &from, 1, |theirs| Some(0.7 * theirs?))
}

fn one_file(bench: &Bench) -> Result<PathBuf, Failure> {
    let from = bench.fresh("from")?;
    fill(&from.join("large.bin"), bench.pick(1 << 30, 1 << 26), 1)?;
    Ok(from)
}

/// Ten thousand files of 4 KiB, in a hundred directories.
fn small(bench: &Bench) -> Result<(), Failure> {
    let (from, files) = many_files(bench, 4096)?;
    let row = if bench.is_quick { "1,000 x 4 KiB" } else { "10,000 x 4 KiB" };
    bench.compare(row, &from, files, |_| Some(10.0))
}

fn many_files(bench: &Bench, bytes: u64) -> Result<(PathBuf, u64), Failure> {
    let from = bench.fresh("from")?;
    let files = bench.pick(10_000, 1_000);
    for number in 0..files {
        let dir = from.join(format!("{:02}", number % 100));
        fs::create_dir_all(&dir)?;
        fill(&dir.join(format!("{number}.bin")), bytes, number)?;
    }
    Ok((from, files))
}

/// The first upload of the same folders to one and to six keepers.
fn keepers(bench: &Bench) -> Result<(), Failure> {
    bench.store(|| Ok((one_file(bench)?, 1)), ["one large file, 1 keeper", "one large file, 6 keepers"])?;
    bench.store(|| many_files(bench, 4096), ["small files, 1 keeper", "small files, 6 keepers"])?;
    // Empty files show the cost without content: the scan, and the signed operations.
    let (from, files) = many_files(bench, 0)?;
    let upload = Group::start(bench.fresh("work")?, 6)?.upload(&from, files)?;
    Metric { row: "empty files, 6 keepers", metric: "CPU of all", unit: "s", goal: None }
        .print(upload.cpu, None);
    Ok(())
}

/// Six keepers hold 10 GiB, and one of them is replaced.
fn repair(bench: &Bench) -> Result<(), Failure> {
    let (from, files) = (bench.fresh("from")?, bench.pick(40, 1));
    (0..files).try_for_each(|number| fill(&from.join(format!("{number}.bin")), 1 << 28, number))?;
    let group = Group::start(bench.fresh("work")?, 6)?;
    group.upload(&from, files)?;
    let print =
        |metric, unit, goal, value| Metric { row: "one keeper of 6", metric, unit, goal }.print(value, None);
    let (state, memory) = group.cost_of_keeper()?;
    print("state for each TB", "GB", None, state);
    print("peak RSS", "MB", Some(100.0), memory);
    let (elapsed, read) = group.repair()?;
    print("time to rebuild it", "s", None, elapsed);
    print("read for each byte rebuilt", "", None, read);
    Ok(())
}

/// The unpacked sources of the crates in the local registry.
fn crates(bench: &Bench) -> Result<(), Failure> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo")));
    let registry = home.unwrap_or_default().join("registry/src");
    let from = bench.fresh("from")?;
    let limit = bench.pick(CRATE_FILES, 1_000);
    let mut files = 0;
    for source in fs::read_dir(&registry).into_iter().flatten().flatten() {
        copy(&source.path(), &from, limit, &mut files)?;
    }
    if files == 0 {
        eprintln!("  no unpacked crates in {}: nothing to measure", registry.display());
        return Ok(());
    }
    eprintln!("  {files} files");
    bench.compare("crates of the registry", &from, files, |_| None)
}

fn copy(from: &Path, to: &Path, limit: u64, files: &mut u64) -> Result<(), Failure> {
    let mut entries = fs::read_dir(from)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if *files >= limit {
            return Ok(());
        }
        if entry.file_type()?.is_dir() {
            fs::create_dir_all(&target)?;
            copy(&source, &target, limit, files)?;
        } else if entry.file_type()?.is_file() {
            fs::copy(&source, &target)?;
            *files += 1;
        }
    }
    Ok(())
}

/// Single edits, and then idle nodes.
fn live(bench: &Bench) -> Result<(), Failure> {
    let ours = live_of(bench, &Cosync, bench.pick(50, 10))?;
    // Syncthing gets fewer edits, since each takes it about ten seconds.
    let theirs = bench.peer.as_ref().map(|peer| live_of(bench, peer, bench.pick(5, 2))).transpose()?;
    let print = |row, metric, unit, goal, of: fn(&Life) -> f64| {
        let peer = bench.peer.as_ref().map(System::name).zip(theirs.as_ref().map(of));
        Metric { row, metric, unit, goal }.print(of(&ours), peer);
    };
    print("edit to peer", "p50", "s", Some(0.5), |life| life.quantile(0.5));
    print("edit to peer", "p99", "s", None, |life| life.quantile(0.99));
    print("idle", "RSS", "MiB", Some(25.0), |life| life.resident);
    print("idle", "CPU", "% of a core", Some(0.05), |life| life.cpu);
    Ok(())
}

/// The measurements of a pair over some time.
struct Life {
    /// Seconds until each edit was on the other side, in ascending order.
    edits: Vec<f64>,
    /// Memory of the larger node when idle, in MiB.
    resident: f64,
    /// Processor use of the busier node when idle, in percent of a core.
    cpu: f64,
}

impl Life {
    fn quantile(&self, share: f64) -> f64 {
        let last = self.edits.len().saturating_sub(1);
        self.edits.get((last as f64 * share).round() as usize).copied().unwrap_or(f64::NAN)
    }
}

fn live_of(bench: &Bench, system: &dyn System, edits: u64) -> Result<Life, Failure> {
    let (work, from) = (bench.fresh("work")?, bench.fresh("from")?);
    fs::write(from.join("notes.txt"), "begun")?;
    let (pair, _) = first_sync(system, &work, &from, 1)?;
    let mut taken = Vec::new();
    for number in 0..edits {
        let text = format!("edit {number}\n").repeat(100);
        let begun = Instant::now();
        fs::write(from.join("notes.txt"), &text)?;
        arrives(&work.join("to/notes.txt"), text.as_bytes())?;
        taken.push(begun.elapsed().as_secs_f64());
        // A varying pause, so that the edits do not coincide with periodic work of the nodes.
        std::thread::sleep(Duration::from_millis(100 + 37 * number % 200));
    }
    taken.sort_by(f64::total_cmp);
    let (settle, idle) = (Duration::from_secs(bench.pick(5, 1)), Duration::from_secs(bench.pick(20, 3)));
    std::thread::sleep(settle);
    let ended = || Failure::new(format!("{} has ended", system.name()));
    let before = pair.usages().ok_or_else(ended)?;
    std::thread::sleep(idle);
    let after = pair.usages().ok_or_else(ended)?;
    let spent =
        |(before, after): (&Usage, &Usage)| after.threads.saturating_sub(before.threads).as_secs_f64();
    let life = Life {
        edits: taken,
        resident: after.iter().map(|u| u.resident as f64 / f64::from(1 << 20)).fold(0.0, f64::max),
        cpu: before.iter().zip(&after).map(spent).fold(0.0, f64::max) / idle.as_secs_f64() * 100.0,
    };
    let (p50, resident, cpu) = (life.quantile(0.5), life.resident, life.cpu);
    eprintln!("  {}: edits p50 {p50:.3} s; idle {resident:.0} MiB, {cpu:.2} % of a core", system.name());
    Ok(life)
}

fn arrives(file: &Path, content: &[u8]) -> Result<(), Failure> {
    let equal = || (fs::read(file).ok()? == content).then_some(());
    until_every(LOOK_INTERVAL, EDIT_LIMIT, equal)
        .ok_or_else(|| Failure::new(format!("{} does not arrive", file.display())))
}
