//! Syncs the same files with cosync, Syncthing and rsync over links with delay, loss and a rate limit.
//!
//! Two devices are connected and idle. The files are then moved into the folder of the first one.
//! The devices run in two network namespaces, with an MTU of 1500. That needs root.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cs_tests::bench::{Failure, Metric};
use cs_tests::internet::{Internet, Line, Quality};
use cs_tests::real::{compare, traffic, until_every};

use crate::cases::Bench;
use crate::cosync::Cosync;
use crate::inputs::{Input, files_below};
use crate::keepers::{room, size};
use crate::pair::{Pair, Site, System, connect, edit};
use crate::rsync::{self, Copied};

/// A sync that takes longer counts as failed.
const SYNC_LIMIT: Duration = Duration::from_secs(900);

/// How long the connection rests before the work, and how long work after the last file counts.
const REST: Duration = Duration::from_secs(2);

/// When a small file is saved during the transfer.
const EDIT_AFTER: Duration = Duration::from_secs(4);

/// A link between two devices.
#[derive(Clone, Copy)]
struct Link {
    round_trip_ms: u64,
    mbit_s: u64,
    loss_permille: u32,
}

const LOSSY: Link = Link { round_trip_ms: 60, mbit_s: 30, loss_permille: 10 };
const FAR: Link = Link { round_trip_ms: 200, mbit_s: 100, loss_permille: 0 };
const HOME: Link = Link { round_trip_ms: 40, mbit_s: 50, loss_permille: 0 };

/// The measurements of one run.
struct Run {
    /// Seconds until the last file is there.
    elapsed: f64,
    /// Seconds of processor time of both devices.
    cpu: f64,
    /// Seconds that a small file took during the transfer. Only with a [`Link`].
    edit: f64,
    /// MB in both directions, with all headers.
    wire: f64,
    /// MB on the second device besides the files.
    disk: f64,
    /// Peak memory of the device that needs more, in MiB.
    peak: f64,
}

pub(crate) fn lossy(bench: &Bench) -> Result<(), Failure> {
    random_bytes(bench, "60 ms, 30 Mbit/s, 1 % loss", LOSSY, 30)
}

pub(crate) fn far(bench: &Bench) -> Result<(), Failure> {
    random_bytes(bench, "200 ms, 100 Mbit/s", FAR, 100)
}

pub(crate) fn home(bench: &Bench) -> Result<(), Failure> {
    random_bytes(bench, "40 ms, 50 Mbit/s", HOME, 60)
}

/// Random bytes over a slow link, ten times.
fn random_bytes(bench: &Bench, row: &'static str, link: Link, mib: u64) -> Result<(), Failure> {
    let input = Input::Random(bench.pick(mib, mib / 2) << 20);
    let Some(runs) = Runs::measure(bench, row, input, Some(link), 10)? else { return Ok(()) };
    runs.print("time, median", "s", |run| run.elapsed, Goal::Peer(1.0));
    runs.print_worst("time, worst against the peer's median", |run| run.elapsed, Goal::Peer(1.0));
    runs.print_worst("an edit meanwhile, worst against the peer's median", |run| run.edit, Goal::Below(1.0));
    runs.print("CPU of both", "s", |run| run.cpu, Goal::Peer(1.0));
    runs.print_beside_rsync(None);
    Ok(())
}

/// A log of 60 MiB over the link of a home.
pub(crate) fn log(bench: &Bench) -> Result<(), Failure> {
    let input = Input::Log(bench.pick(60, 6) << 20);
    let Some(runs) = Runs::measure(bench, "a log; 40 ms, 50 Mbit/s", input, Some(HOME), 3)? else {
        return Ok(());
    };
    runs.print("on the wire", "MB", |run| run.wire, Goal::Peer(0.8));
    runs.print_costs(Goal::None, None);
    Ok(())
}

/// One file of 1 GiB on a LAN.
pub(crate) fn large(bench: &Bench) -> Result<(), Failure> {
    let input = Input::Random(bench.pick(1 << 30, 1 << 26));
    Runs::measure(bench, "one large file; LAN", input, None, 3)?
        .inspect(|it| it.print_costs(Goal::Peer(0.7), None));
    Ok(())
}

/// Ten thousand files of 4 KiB on a LAN.
pub(crate) fn small(bench: &Bench) -> Result<(), Failure> {
    let input = Input::Small { files: bench.pick(10_000, 1_000), bytes: 4096 };
    Runs::measure(bench, "small files; LAN", input, None, 3)?
        .inspect(|it| it.print_costs(Goal::Peer(1.0), None));
    Ok(())
}

/// Source code on a LAN.
pub(crate) fn crates(bench: &Bench) -> Result<(), Failure> {
    let input = Input::Crates { files: bench.pick(15_000, 1_000) };
    let Some(runs) = Runs::measure(bench, "source code; LAN", input, None, 1)? else { return Ok(()) };
    runs.print("on the wire", "MB", |run| run.wire, Goal::Peer(0.7));
    runs.print("disk beside the content", "MB", |run| run.disk, Goal::Below(runs.content / 3.0));
    runs.print_costs(Goal::None, Some(2.0));
    Ok(())
}

#[derive(Clone, Copy)]
enum Goal {
    None,
    Below(f64),
    /// At most this share of the peer's number.
    Peer(f64),
}

/// All runs of one row.
struct Runs<'a> {
    bench: &'a Bench,
    row: &'static str,
    /// MB in the files.
    content: f64,
    ours: Vec<Run>,
    /// The runs of each installed Syncthing.
    theirs: Vec<(&'a str, Vec<Run>)>,
    /// Empty unless it is installed.
    rsync: Vec<Copied>,
}

impl<'a> Runs<'a> {
    /// Lets the programs take turns, so that other load on the machine affects all. Returns `None`
    /// without root.
    fn measure(
        bench: &'a Bench,
        row: &'static str,
        input: Input,
        link: Option<Link>,
        count: u64,
    ) -> Result<Option<Self>, Failure> {
        let Some(internet) = Internet::new() else { return Ok(None) };
        let hosts = ["near", "far"].map(|name| internet.public(name, 1));
        let line = link.map(|link| internet.line(hosts.each_ref(), link.quality()));
        let (from, files) = input.write(bench)?;
        let content = size(&from)? as f64 / 1e6;
        eprintln!("  {row}: {files} files, {content:.0} MB");
        let addresses = if line.is_some() { Line::ENDS } else { hosts.each_ref().map(|host| host.v4()[0]) };
        let once = |system: &dyn System| {
            let mut sites = Site::pair_in(&bench.fresh("work")?)?;
            for ((site, host), address) in sites.iter_mut().zip(&hosts).zip(addresses) {
                site.namespace = Some(host.netns().name().to_owned());
                site.address = address;
            }
            let run = transfer(system, &sites, &from, line.is_some())?;
            let Run { elapsed, cpu, wire, edit, .. } = run;
            eprintln!("  {}: {elapsed:.1} s, CPU {cpu:.1} s, {wire:.1} MB, edit {edit:.2} s", system.name());
            Ok::<_, Failure>(run)
        };
        let theirs = bench.peers.iter().map(|peer| (peer.name(), Vec::new())).collect();
        let mut runs = Self { bench, row, content, ours: Vec::new(), theirs, rsync: Vec::new() };
        for round in 0..bench.runs.unwrap_or(bench.pick(count, 1)) {
            runs.ours.push(once(&Cosync)?);
            // Only the median of a peer counts, which needs fewer runs.
            if round % 2 == 1 {
                continue;
            }
            for (peer, (_, theirs)) in bench.peers.iter().zip(&mut runs.theirs) {
                theirs.push(once(peer)?);
            }
            if !bench.is_alone && rsync::is_installed() {
                let ends = hosts.each_ref().map(|host| host.netns());
                runs.rsync.push(rsync::copy(ends, addresses[1], &from, &bench.fresh("work")?)?);
            }
        }
        Ok(Some(runs))
    }

    fn print_costs(&self, goal_cpu: Goal, times_rsync: Option<f64>) {
        self.print("CPU of both", "s", |run| run.cpu, goal_cpu);
        self.print("time", "s", |run| run.elapsed, Goal::None);
        self.print("peak RSS", "MiB", |run| run.peak, Goal::Below(64.0));
        self.print_beside_rsync(times_rsync);
    }

    /// Prints our medians next to those of rsync. The goal for the CPU is a multiple of its time.
    fn print_beside_rsync(&self, goal_cpu: Option<f64>) {
        if self.rsync.is_empty() {
            return;
        }
        let print = |metric, ours: fn(&Run) -> f64, theirs: fn(&Copied) -> f64, times: Option<f64>| {
            let theirs = cs_tests::bench::median(self.rsync.iter().map(theirs));
            let goal = times.and_then(|times| self.bench.goal(times * theirs));
            Metric { row: self.row, metric, unit: "s", goal }
                .print(median(&self.ours, ours), Some(("rsync", theirs)));
        };
        print("CPU of both, against rsync", |run| run.cpu, |copy| copy.cpu, goal_cpu);
        print("time, against rsync", |run| run.elapsed, |copy| copy.elapsed, None);
    }

    /// Prints our median.
    fn print(&self, metric: &'static str, unit: &'static str, of: fn(&Run) -> f64, goal: Goal) {
        self.print_beside_peer(metric, unit, median(&self.ours, of), of, goal);
    }

    /// Prints our longest time.
    fn print_worst(&self, metric: &'static str, of: fn(&Run) -> f64, goal: Goal) {
        self.print_beside_peer(metric, "s", self.ours.iter().map(of).fold(0.0, f64::max), of, goal);
    }

    /// Prints a number next to the median of the Syncthing that is best in it.
    fn print_beside_peer(
        &self,
        metric: &'static str,
        unit: &'static str,
        ours: f64,
        of: fn(&Run) -> f64,
        goal: Goal,
    ) {
        let medians = self.theirs.iter().map(|(name, runs)| (*name, median(runs, of)));
        let peer = medians.min_by(|a, b| a.1.total_cmp(&b.1));
        let goal = match goal {
            Goal::None => None,
            Goal::Below(most) => Some(most),
            Goal::Peer(share) => peer.map(|(_, theirs)| share * theirs),
        };
        Metric { row: self.row, metric, unit, goal: goal.and_then(|it| self.bench.goal(it)) }
            .print(ours, peer);
    }
}

impl Link {
    fn quality(self) -> Quality {
        Quality {
            delay: Duration::from_millis(self.round_trip_ms / 2),
            rate: Some(self.mbit_s * 125_000),
            loss_permille: self.loss_permille,
            ..Quality::default()
        }
    }
}

fn median(runs: &[Run], of: fn(&Run) -> f64) -> f64 {
    cs_tests::bench::median(runs.iter().map(of))
}

/// Syncs the directory `from` once, and moves it back afterwards.
fn transfer(system: &dyn System, sites: &[Site; 2], from: &Path, is_slow: bool) -> Result<Run, Failure> {
    let [here, there] = sites.each_ref().map(|site| site.folder.join("content"));
    let mut missing: Vec<PathBuf> = files_below(from)?.iter().map(|file| there.join(file)).collect();
    let pair = connect(system, sites)?;
    std::thread::sleep(REST);
    let interface = if is_slow { "line" } else { "wan" };
    let (cpu_before, wire_before, begun) = (pair.cpu()?, wire_bytes(&pair, interface)?, Instant::now());
    fs::rename(from, &here)?;
    let (elapsed, edit) = std::thread::scope(|scope| {
        let editing = is_slow.then(|| {
            scope.spawn(|| {
                std::thread::sleep(EDIT_AFTER);
                edit(sites, "meanwhile", "meanwhile")
            })
        });
        let elapsed = until_every(Duration::from_millis(20), SYNC_LIMIT, || {
            while missing.pop_if(|file| file.exists()).is_some() {}
            missing.is_empty().then(|| begun.elapsed().as_secs_f64())
        });
        (elapsed, editing.map_or(Ok(0.0), |it| it.join().expect("an edit does not panic")))
    });
    let elapsed = elapsed.ok_or_else(|| Failure::new(format!("{} does not finish", system.name())))?;
    std::thread::sleep(REST);
    let [first, second] = pair.usages()?;
    let run = Run {
        elapsed,
        edit: edit?,
        cpu: pair.cpu()? - cpu_before,
        wire: (wire_bytes(&pair, interface)? - wire_before) as f64 / 1e6,
        disk: (room(&sites[1].home)? + room(&sites[1].folder.join(".cosync")).unwrap_or(0)) as f64 / 1e6,
        peak: first.peak.max(second.peak) as f64 / f64::from(1 << 20),
    };
    drop(pair);
    if let Some(difference) = compare(&here, &there)? {
        return Err(Failure::new(format!("after the sync by {}: {difference:?}", system.name())));
    }
    fs::rename(here, from)?;
    Ok(run)
}

/// Returns the bytes that the first device has received and sent on an interface.
fn wire_bytes(pair: &Pair, interface: &str) -> Result<u64, Failure> {
    let traffic = traffic(pair.pids[0], interface).ok_or_else(|| Failure::new("an interface is missing"))?;
    Ok(traffic.received + traffic.sent)
}
