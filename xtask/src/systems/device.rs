//! A device of a trial: a `cosync` program with a state directory and a folder. It is used only by
//! its command line, which is the same on all systems.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::failure;
use crate::{Failure, process};

/// The limit of each wait. It is long, since an emulator runs code that is not optimised.
pub(super) const PATIENCE: Duration = Duration::from_secs(300);

/// The limit of the steps that move much data.
pub(super) const LONG_PATIENCE: Duration = Duration::from_secs(2 * 3600);

/// How often a condition is checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// Starts a node on loopback. Its later starts keep these settings.
pub(super) const UP: [&str; 5] = ["up", "--no-lan", "--no-port-mapping", "--listen", "127.0.0.1:0"];

/// A `cosync` program, and how this machine runs it.
#[derive(Debug)]
pub(super) struct Program {
    pub(super) path: PathBuf,
    pub(super) emulator: &'static [&'static str],
    pub(super) variables: Vec<(&'static str, OsString)>,
}

#[derive(Debug)]
pub(super) struct Device<'a> {
    program: &'a Program,
    /// All commands run here, so that relative paths work under Wine too.
    dir: PathBuf,
    node: Option<Process>,
}

/// A running command, which is killed when this is dropped.
#[derive(Debug)]
struct Process {
    child: Child,
    /// The file with its standard output. Wine's server would keep a pipe open.
    output: PathBuf,
}

impl<'a> Device<'a> {
    /// The name of the folder in commands.
    pub(super) const FOLDER: &'static str = "folder";

    pub(super) fn new(program: &'a Program, dir: PathBuf) -> Result<Self, Failure> {
        super::emptied(&dir.join(Self::FOLDER))?;
        Ok(Self { program, dir, node: None })
    }

    pub(super) fn folder(&self) -> PathBuf {
        self.dir.join(Self::FOLDER)
    }

    /// Starts the node on loopback, and waits until it answers.
    pub(super) fn start(&mut self) -> Result<(), Failure> {
        let mut node = self.spawn("node", &UP)?;
        let has_started = until(PATIENCE, || match node.child.try_wait() {
            Ok(None) if node.printed().ends_with('\n') => Ok(true),
            Ok(None) => Err("the node does not start".to_owned()),
            _ => Ok(false),
        })?;
        self.node = Some(node);
        if has_started { Ok(()) } else { Err(self.failed("up")) }
    }

    /// Kills the node, so that it writes nothing more.
    pub(super) fn kill(&mut self) {
        self.node = None;
    }

    /// Stops the node with `down`. It must end with success.
    pub(super) fn stop(&mut self) -> Result<(), Failure> {
        self.ask(&["down"])?;
        self.wait_for_end()
    }

    /// Stops the node with Ctrl-C. It must end with success.
    pub(super) fn interrupt(&mut self) -> Result<(), Failure> {
        let id = self.node.iter().map(|node| node.child.id().to_string());
        process::must(Command::new("sh").args(["-c", "kill -INT $0"]).args(id))?;
        self.wait_for_end()
    }

    fn wait_for_end(&mut self) -> Result<(), Failure> {
        let is_success = self.node.take().map_or(Ok(false), |mut node| node.wait(PATIENCE))?;
        if is_success { Ok(()) } else { Err(self.failed("up")) }
    }

    /// Runs a command that must succeed, and returns the last JSON object that it printed.
    pub(super) fn ask(&self, arguments: &[&str]) -> Result<Value, Failure> {
        self.ask_within(PATIENCE, arguments)
    }

    pub(super) fn ask_within(&self, limit: Duration, arguments: &[&str]) -> Result<Value, Failure> {
        let mut command = self.spawn("command", arguments)?;
        if !command.wait(limit)? {
            return Err(self.failed(&arguments.join(" ")));
        }
        let printed = command.printed();
        serde_json::from_str(printed.lines().last().unwrap_or_default())
            .map_err(|_| Failure::new(format!("`cosync {}` printed no JSON: {printed}", arguments.join(" "))))
    }

    /// Returns what `status` reports about the space.
    pub(super) fn space(&self) -> Result<Value, Failure> {
        Ok(self.ask(&["status"])?["spaces"][0].take())
    }

    fn spawn(&self, name: &str, arguments: &[&str]) -> Result<Process, Failure> {
        let (output, log) = (self.dir.join(format!("{name}.json")), self.log());
        let mut words = self.program.emulator.iter().map(Path::new).chain([self.program.path.as_path()]);
        let mut command = Command::new(words.next().expect("the last word is the program"));
        command.args(words).args(["--json", "--home", "state"]).args(arguments);
        command.current_dir(&self.dir).envs(self.program.variables.iter().cloned()).stdin(Stdio::null());
        command.stdout(File::create(&output).map_err(failure(&output))?);
        command.stderr(File::options().create(true).append(true).open(&log).map_err(failure(&log))?);
        Ok(Process { child: command.spawn().map_err(failure(&self.program.path))?, output })
    }

    fn log(&self) -> PathBuf {
        self.dir.join("errors.log")
    }

    fn failed(&self, command: &str) -> Failure {
        let errors = fs::read_to_string(self.log()).unwrap_or_default();
        Failure::new(format!("`{} {command}` failed:\n{errors}", self.program.path.display()))
    }
}

impl Process {
    fn printed(&self) -> String {
        fs::read_to_string(&self.output).unwrap_or_default()
    }

    /// Waits for the end, and returns whether it was a success.
    fn wait(&mut self, limit: Duration) -> Result<bool, Failure> {
        until(limit, || match self.child.try_wait() {
            Ok(Some(status)) => Ok(status.success()),
            _ => Err(format!("the command that writes {} does not end", self.output.display())),
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Checks until there is a value. After `limit`, fails with the last reason why there was none.
pub(super) fn until<T>(limit: Duration, mut look: impl FnMut() -> Result<T, String>) -> Result<T, Failure> {
    let began = Instant::now();
    loop {
        match look() {
            Ok(value) => return Ok(value),
            Err(why) if began.elapsed() > limit => {
                return Err(Failure::new(format!("after {} s, {why}", limit.as_secs())));
            }
            Err(_) => std::thread::sleep(LOOK_INTERVAL),
        }
    }
}
