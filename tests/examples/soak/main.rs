//! Real nodes that run through random faults, with a ledger of everything that must not be lost:
//! `cargo xtask soak`.
//!
//! Three nodes share a folder. People edit files and documents on all of them. Meanwhile nodes are
//! killed, disks fill up, clocks are wrong, and machines are restored from copies. At the end the
//! folders must be equal. Everything in the ledger must be in the folder, in a conflict or among
//! the old versions. Otherwise the report shows what is lost and what happened to it, and the state
//! is kept.

mod documents;
mod faults;
mod files;
mod journal;
mod ledger;
mod machine;
mod verdict;

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_tests::real::{Node, Setup, cosync};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use journal::Journal;
use ledger::Ledger;
use machine::Machine;

/// How often all folders and documents are read. The times in the report of a loss have this
/// precision.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// A node that takes longer to answer counts as stuck.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// There are three, so that two can continue when one is down.
const NAMES: [&str; 3] = ["a", "b", "c"];

struct Args {
    minutes: f64,
    seed: u64,
    plant: bool,
}

/// The state that all threads share.
pub(crate) struct World {
    /// The bootstrap node, by which the machines find each other's new ports after each start. It
    /// has no faults.
    _meeting: Node,
    pub(crate) machines: Vec<Machine>,
    pub(crate) journal: Journal,
    ledger: Mutex<Ledger>,
    ends_at: Duration,
}

impl World {
    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.journal.now() >= self.ends_at
    }

    /// Waits for this time, or until the faults end.
    pub(crate) fn pass(&self, time: Duration) {
        std::thread::sleep(time.min(self.ends_at.saturating_sub(self.journal.now())));
    }
}

fn parse(mut args: impl Iterator<Item = String>) -> Option<Args> {
    let mut parsed = Args { minutes: 60.0, seed: rand::random(), plant: false };
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--minutes" => parsed.minutes = args.next()?.parse().ok().filter(|m| (0.0..1e6).contains(m))?,
            "--seed" => parsed.seed = args.next()?.parse().ok()?,
            "--plant" => parsed.plant = true,
            _ => return None,
        }
    }
    Some(parsed)
}

fn main() -> ExitCode {
    let Some(args) = parse(std::env::args().skip(1)) else {
        eprintln!("usage: soak [--minutes 60] [--seed N] [--plant]");
        eprintln!("  --plant   remove one file behind the ledger's back at the end, which must be reported");
        return ExitCode::from(2);
    };
    own_mounts();
    let dir = match tempfile::Builder::new().prefix("cosync-soak").tempdir() {
        Ok(dir) => dir,
        Err(error) => return fail(&format!("no directory can be made: {error}")),
    };
    println!("seed {}, {} minutes, {}", args.seed, args.minutes, dir.path().display());
    let found = World::new(dir.path(), args.minutes).and_then(|world| run(&world, &args, dir.path()));
    match found {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            let kept = dir.keep();
            fail(&format!("{why}\n\nkept: {}", kept.display()))
        }
    }
}

/// Starts this program again in its own mount namespace, if that is allowed. Then no mount is left
/// behind when it ends.
fn own_mounts() {
    const DONE: &str = "COSYNC_SOAK_OWN_MOUNTS";
    let unshare = || {
        let mut command = Command::new("unshare");
        command.arg("--mount");
        command
    };
    let is_allowed =
        || unshare().arg("true").stderr(Stdio::null()).status().is_ok_and(|status| status.success());
    if std::env::var_os(DONE).is_none()
        && let Ok(program) = std::env::current_exe()
        && is_allowed()
    {
        let error = unshare().arg(program).args(std::env::args_os().skip(1)).env(DONE, "yes").exec();
        eprintln!("mounts are left behind if this is interrupted: {error}");
    }
}

fn fail(why: &str) -> ExitCode {
    eprintln!("soak: {why}");
    ExitCode::FAILURE
}

impl World {
    /// Returns machines that share a folder.
    fn new(dir: &Path, minutes: f64) -> Result<Self, String> {
        println!("{}", cosync().display());
        let failed = |error: std::io::Error| error.to_string();
        let meeting = Setup::new(dir.join("meeting")).with(&["--role", "bootstrap"]);
        let meeting = meeting.up().map_err(failed)?;
        let status = meeting.status().map_err(|problem| problem.message)?;
        let contact =
            format!("{}@{}", status.node, status.listen.first().ok_or("the bootstrap node does not listen")?);
        let machines = NAMES.map(|name| Machine::new(dir.join(name), name, &contact));
        let machines = machines.into_iter().collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let (has_disks, has_clock) = machines[0].abilities();
        if !has_disks {
            println!("without full disks: only root can mount the small ones that they take");
        }
        if !has_clock {
            println!("without changes of the clock: they take libfaketime");
        }
        let journal = Journal::new(&dir.join("events")).map_err(failed)?;
        let ends_at = journal.now() + Duration::from_secs_f64(minutes * 60.0);
        let world = Self { _meeting: meeting, machines, journal, ledger: Mutex::default(), ends_at };
        world.share()?;
        Ok(world)
    }

    fn share(&self) -> Result<(), String> {
        for (at, machine) in self.machines.iter().enumerate() {
            machine.start().map_err(|error| format!("{} does not start: {error}", machine.name))?;
            let (first, folder) = (&self.machines[0], machine.folder().to_string_lossy().into_owned());
            let ask = |machine: &Machine, request| {
                machine
                    .setup
                    .ask(&request)
                    .map_err(|problem| format!("{}: {}", machine.name, problem.message))
            };
            let (name, access, expires_s, history) = (None, Access::Manage, 3600, None);
            let shared = first.folder().to_string_lossy().into_owned();
            let invited = ask(first, Request::Share { folder: shared, name, access, expires_s, history })?;
            if let (Reply::Invited(invited), 1..) = (invited, at) {
                let ticket = invited.invitation;
                ask(machine, Request::Join { ticket, folder: Some(folder), limit_s: None })?;
            }
        }
        for path in documents::names(self) {
            let value = serde_json::json!({});
            let put = Request::Put { space: None, path, value };
            self.machines[0].setup.ask(&put).map_err(|problem| problem.message)?;
        }
        verdict::meet(self, &mut ChaCha8Rng::seed_from_u64(0))
    }
}

fn run(world: &World, args: &Args, dir: &Path) -> Result<(), String> {
    let chance = |stream| {
        let mut rng = ChaCha8Rng::seed_from_u64(args.seed);
        rng.set_stream(stream);
        rng
    };
    std::thread::scope(|scope| {
        scope.spawn(|| files::edit(world, chance(1)));
        scope.spawn(|| documents::edit(world, chance(2)));
        scope.spawn(|| faults::make(world, chance(3)));
        while !world.is_over() {
            look(world);
            world.pass(LOOK_INTERVAL);
        }
    });
    verdict::heal(world);
    let met = verdict::meet(world, &mut chance(4));
    look(world);
    let planted = if args.plant { Some(verdict::plant(world)?) } else { None };
    let mut wrong = world.journal.complaints();
    wrong.extend(met.err().map(|why| format!("the nodes do not come to rest: {why}")));
    wrong.extend(verdict::losses(world).into_iter().map(|loss| format!("LOST {loss}")));
    if let Some(planted) = planted {
        println!("{} was removed on purpose", planted.display());
    }
    if wrong.is_empty() {
        return Ok(());
    }
    for machine in &world.machines {
        if let Err(error) = machine.preserve(&dir.join("found")) {
            wrong.push(format!("the state of {} cannot be kept: {error}", machine.name));
        }
    }
    Err(wrong.join("\n"))
}

/// Notes the contents of every machine, and checks that every running node answers.
fn look(world: &World) {
    for (at, machine) in world.machines.iter().enumerate() {
        world.ledger().look(&machine.folder(), world.journal.now(), at);
        let asked = world.journal.now();
        let answer = machine.setup.ask(&Request::Status);
        let took = world.journal.now().saturating_sub(asked);
        if took > ANSWER_LIMIT {
            world.journal.complain(format!("{}: no answer for {} s", machine.name, took.as_secs()));
        }
        if answer.is_ok() {
            documents::look(world, at);
        }
    }
}
