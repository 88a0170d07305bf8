//! The cases that the benchmark measures.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use cs_tests::bench::{Failure, Metric, Syncthing};
use cs_tests::real::{Setup, Usage, fill};
use tempfile::TempDir;

use crate::cosync::Cosync;
use crate::inputs::Input;
use crate::keepers::{Group, Upload, restic};
use crate::pair::{Site, System, arrives, connect, edit};
use crate::{bucket, documents, growth, hub, scale, sources, transfers};

type Case = fn(&Bench) -> Result<(), Failure>;

/// All cases by name.
pub(crate) const CASES: [(&str, Case); 21] = [
    ("first-sync", begin),
    ("lossy", transfers::lossy),
    ("far", transfers::far),
    ("home", transfers::home),
    ("log", transfers::log),
    ("large", transfers::large),
    ("small", transfers::small),
    ("crates", transfers::crates),
    ("scale", scale::many_files),
    ("live", live),
    ("hub", hub::with_leaves),
    ("keepers", keepers),
    ("repair", repair),
    ("bucket", bucket::beside_restic),
    ("sources", sources::slow_and_fast),
    ("documents", documents::beside_files),
    ("tree", growth::tree),
    ("history", growth::history),
    ("repositories", growth::repositories),
    ("overtaking", growth::large_file),
    ("spaces", growth::idle_spaces),
];

/// Number of commands until the first sync: `cosync share` and `cosync join`.
const COMMANDS: f64 = 2.0;

/// The number for Syncthing, counted by hand.
const COMMANDS_OF_SYNCTHING: f64 = 13.0;

/// The directory of a run, and whether it uses full or quick sizes.
pub(crate) struct Bench {
    temp: TempDir,
    pub(crate) is_quick: bool,
    pub(crate) is_alone: bool,
    /// How often each transfer is repeated, if the user chose that.
    pub(crate) runs: Option<u64>,
    size: Option<u64>,
    /// The installed versions of Syncthing, the newest last.
    pub(crate) peers: Vec<Syncthing>,
}

impl Bench {
    pub(crate) fn new(
        is_quick: bool,
        is_alone: bool,
        runs: Option<u64>,
        size: Option<u64>,
    ) -> Result<Self, Failure> {
        // `/tmp` is often in memory, and this directory is not.
        let temp = tempfile::Builder::new().prefix("cosync").tempdir_in("/var/tmp")?;
        let peers = if is_alone { Vec::new() } else { Syncthing::find_all() };
        peers.iter().for_each(|peer| eprintln!("compared with {}", peer.name()));
        if peers.is_empty() && !is_alone {
            eprintln!("no `syncthing` is in PATH, so its column stays empty; conda-forge has version 2");
        }
        Ok(Self { temp, is_quick, is_alone, runs, size, peers })
    }

    pub(crate) fn pick(&self, full: u64, quick: u64) -> u64 {
        if self.is_quick { quick } else { full }
    }

    /// The same as [`Self::pick`], unless the user chose a size.
    pub(crate) fn size(&self, full: u64, quick: u64) -> u64 {
        self.size.unwrap_or(self.pick(full, quick))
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

    /// Uploads files to one and to six keepers, and prints the results next to those of restic.
    fn store(&self, input: Input, rows: [&'static str; 2]) -> Result<(), Failure> {
        let is_text = matches!(input, Input::Log(_));
        let theirs =
            if self.is_alone { None } else { restic(&self.fresh("work")?, &input.write(self)?.0, is_text)? };
        for ((keepers, share), row) in STORED.into_iter().zip(rows) {
            let (from, files) = input.write(self)?;
            let ours = Group::start(self.fresh("work")?, keepers)?.upload(&from, files)?;
            let print = |metric, unit, times: Option<f64>, ours, of: fn(&Upload) -> f64| {
                let peer = theirs.as_ref().map(|theirs| ("restic", of(theirs)));
                let goal = times.zip(peer).map(|(times, (_, theirs))| times * theirs);
                Metric { row, metric, unit, goal }.print(ours, peer);
            };
            let is_one = keepers == 1;
            print("CPU of all", "s", is_one.then_some(1.0), ours.cpu, |it| it.cpu);
            print("CPU of the device", "s", Some(1.0), ours.device_cpu, |it| it.cpu);
            print("CPU of the busiest keeper", "s", (!is_one).then_some(0.5), ours.keeper_cpu, |it| it.cpu);
            print("time", "s", None, ours.elapsed, |it| it.elapsed);
            print("stored for each byte", "", Some(1.02 * share), ours.stored, |it| it.stored);
            let sent = Metric { row, metric: "sent for each byte", unit: "", goal: None };
            sent.print(ours.sent.unwrap_or_default(), None);
        }
        Ok(())
    }
}

/// The bytes that 1 and 6 keepers store for each byte: one copy, and 4 data with 2 parity shards.
const STORED: [(usize, f64); 2] = [(1, 1.0), (6, 1.5)];

/// Time from the first command to the first file.
fn begin(bench: &Bench) -> Result<(), Failure> {
    let row = "first sync";
    let once = |system: &dyn System| {
        let sites = Site::pair_in(&bench.fresh("work")?)?;
        first_file(&sites, || system.start(&sites))
    };
    let ours = once(&Cosync)?;
    let theirs = bench.peers.last().map(|peer| once(peer)).transpose()?;
    let peer = |value: Option<f64>| bench.peers.last().map(System::name).zip(value);
    let commands = Metric { row, metric: "commands", unit: "", goal: Some(2.0) };
    commands.print(COMMANDS, peer(Some(COMMANDS_OF_SYNCTHING)));
    Metric { row, metric: "time from nothing", unit: "s", goal: Some(2.0) }.print(ours, peer(theirs));
    let with_nodes_up = begin_with_nodes_up(bench)?;
    Metric { row, metric: "time with nodes up", unit: "s", goal: Some(0.5) }.print(with_nodes_up, None);
    Ok(())
}

/// Returns the seconds until a file of the first folder is in the second.
fn first_file<T>(sites: &[Site; 2], start: impl FnOnce() -> Result<T, Failure>) -> Result<f64, Failure> {
    fs::write(sites[0].folder.join("hello.txt"), "hello")?;
    let begun = Instant::now();
    let _running = start()?;
    arrives(&sites[1].folder.join("hello.txt"), b"hello")?;
    let elapsed = begun.elapsed().as_secs_f64();
    eprintln!("  {elapsed:.2} s");
    Ok(elapsed)
}

fn begin_with_nodes_up(bench: &Bench) -> Result<f64, Failure> {
    let sites = Site::pair_in(&bench.fresh("work")?)?;
    let [from, to] = sites.each_ref().map(|site| site.folder.to_string_lossy());
    let setups = sites.each_ref().map(|site| Setup::new(&site.home));
    let _nodes = (setups[0].up()?, setups[1].up()?);
    let run = |setup: &Setup, arguments: &[&str]| -> Result<Vec<u8>, Failure> {
        let done = setup.command(arguments).output()?;
        let failed = || Failure::new(String::from_utf8_lossy(&done.stderr));
        if done.status.success() { Ok(done.stdout.clone()) } else { Err(failed()) }
    };
    first_file(&sites, || {
        let line = run(&setups[0], &["--json", "share", &from])?;
        let invited: serde_json::Value = serde_json::from_slice(&line).map_err(std::io::Error::from)?;
        let invitation = invited["invitation"].as_str().unwrap_or_default();
        run(&setups[1], &["--json", "join", invitation, &to])
    })
}

/// The first upload of the same folders to one and to six keepers.
fn keepers(bench: &Bench) -> Result<(), Failure> {
    let (large, files) = (bench.pick(1 << 30, 1 << 26), bench.pick(10_000, 1_000));
    bench.store(Input::Random(large), ["one large file, 1 keeper", "one large file, 6 keepers"])?;
    bench.store(Input::Log(large / 4), ["a log, 1 keeper", "a log, 6 keepers"])?;
    bench.store(Input::Small { files, bytes: 4096 }, ["small files, 1 keeper", "small files, 6 keepers"])?;
    // Empty files show the cost without content: the scan, and the signed operations.
    let (from, files) = Input::Small { files, bytes: 0 }.write(bench)?;
    let upload = Group::start(bench.fresh("work")?, 6)?.upload(&from, files)?;
    Metric { row: "empty files, 6 keepers", metric: "CPU of all", unit: "s", goal: None }
        .print(upload.cpu, None);
    Ok(())
}

/// Six keepers hold 2 GiB with a code of 4 data shards, and one of them is replaced.
fn repair(bench: &Bench) -> Result<(), Failure> {
    let (from, files) = (bench.fresh("from")?, bench.pick(8, 1));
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
    print("read for each byte rebuilt", "", Some(1.1 * 4.0), read);
    Ok(())
}

/// Single edits, and then idle nodes.
fn live(bench: &Bench) -> Result<(), Failure> {
    let ours = live_of(bench, &Cosync, bench.pick(50, 10))?;
    // Syncthing gets fewer edits, since each takes it a second.
    let theirs = bench.peers.last().map(|peer| live_of(bench, peer, bench.pick(10, 2))).transpose()?;
    let print = |row, metric, unit, goal, of: fn(&Life) -> f64| {
        let peer = bench.peers.last().map(System::name).zip(theirs.as_ref().map(of));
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
    let sites = Site::pair_in(&bench.fresh("work")?)?;
    let pair = connect(system, &sites)?;
    let mut taken = Vec::new();
    for number in 0..edits {
        taken.push(edit(&sites, "notes.txt", &format!("edit {number}\n").repeat(100))?);
        // A varying pause, so that the edits do not coincide with periodic work of the nodes.
        std::thread::sleep(Duration::from_millis(100 + 37 * number % 200));
    }
    taken.sort_by(f64::total_cmp);
    let (settle, idle) = (Duration::from_secs(bench.pick(5, 1)), Duration::from_secs(bench.pick(20, 3)));
    std::thread::sleep(settle);
    let before = pair.usages()?;
    std::thread::sleep(idle);
    let after = pair.usages()?;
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
