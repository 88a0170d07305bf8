//! Nodes as processes, which end with the test, and functions that wait for a condition.

use std::fmt::Display;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

/// A test that waits this long fails, and reports what it waited for.
const DEADLINE: Duration = Duration::from_secs(50);

/// Options for nodes in tests: no packet leaves this machine.
pub(crate) const LOCAL: [&str; 4] = ["--no-lan", "--no-port-mapping", "--listen", "127.0.0.1:0"];

/// A directory for one test and its nodes.
pub(crate) struct Lab {
    root: PathBuf,
    _temp: TempDir,
}

impl Lab {
    pub(crate) fn new() -> Self {
        let temp = tempfile::Builder::new().prefix("cosync").tempdir().unwrap();
        Self { root: temp.path().canonicalize().unwrap(), _temp: temp }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Creates a directory with these files.
    pub(crate) fn folder(&self, name: &str, files: &[(&str, &str)]) -> PathBuf {
        let dir = self.path(name);
        fs::create_dir_all(&dir).unwrap();
        for (file, text) in files {
            fs::write(dir.join(file), text).unwrap();
        }
        dir
    }

    pub(crate) fn node(&self, name: &str) -> Node {
        Node { home: self.path(name) }
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        for entry in fs::read_dir(&self.root).into_iter().flatten().flatten() {
            if entry.path().join("api.sock").exists() {
                let _ = Node { home: entry.path() }.run(&["down"]);
            }
        }
    }
}

/// A state directory, on which commands can be run.
pub(crate) struct Node {
    pub(crate) home: PathBuf,
}

impl Node {
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = bare(args);
        command.arg("--home").arg(&self.home);
        command
    }

    pub(crate) fn run(&self, args: &[&str]) -> Done {
        Done::run(&mut self.command(args))
    }

    /// Runs a command that must succeed, and returns the object that it prints.
    pub(crate) fn json(&self, args: &[&str]) -> Value {
        let done = self.run(&[args, &["--json"]].concat());
        assert_eq!(done.code, 0, "{args:?}: {}", done.err);
        object(&done.out)
    }

    /// Runs a command that must fail, and returns its problem.
    pub(crate) fn problem(&self, args: &[&str]) -> Value {
        let done = self.run(&[args, &["--json"]].concat());
        assert_eq!(done.out, "", "a failure prints no reply: {args:?}");
        let problem = object(&done.err);
        assert_eq!(problem["exit_code"], done.code, "{args:?}");
        assert!(problem["hint"].as_str().is_some_and(|h| !h.is_empty()), "{args:?}: {problem}");
        problem
    }

    /// Starts a node in the background.
    pub(crate) fn up(&self, args: &[&str]) -> Value {
        self.json(&[&["up", "--detach"], args, &LOCAL].concat())
    }

    /// Shares a folder with the node in the background, and returns the invitation.
    pub(crate) fn share(&self, folder: &Path, args: &[&str]) -> Value {
        self.json(&[&["share", folder.to_str().unwrap(), "--no-wait"], args, &LOCAL].concat())
    }

    /// Joins a space with the node in the background.
    pub(crate) fn join(&self, ticket: &Value, folder: &Path) -> Value {
        let ticket = ticket.as_str().unwrap();
        self.json(&[&["join", ticket, folder.to_str().unwrap(), "--no-wait"], LOCAL.as_slice()].concat())
    }

    /// Starts a node that stays in the foreground and prints one object.
    pub(crate) fn foreground(&self, args: &[&str]) -> (Foreground, Value) {
        self.serve(&[args, &LOCAL].concat())
    }

    /// Starts another command that runs until it is ended, and prints one object.
    pub(crate) fn serve(&self, args: &[&str]) -> (Foreground, Value) {
        let command = self.command(&[args, &["--json"]].concat());
        // If the tests run under `nohup`, the command would inherit that it ignores signals.
        Foreground::start(
            Command::new("env")
                .args(["--default-signal=HUP,INT", "--unset=COSYNC_HOME", "--unset=COSYNC_LOG"])
                .arg(command.get_program())
                .args(command.get_args()),
        )
    }

    /// Returns the first space of the node.
    pub(crate) fn space(&self) -> Value {
        self.json(&["status"])["spaces"][0].clone()
    }
}

/// Returns the `cosync` command with these arguments, without variables that would change what it
/// does.
pub(crate) fn bare(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cosync"));
    command.args(args).env_remove("COSYNC_HOME").env_remove("COSYNC_LOG");
    command
}

fn spawn(command: &mut Command) -> Child {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Sends a signal by its name. Returns whether the process exists. Uses the shell's own `kill`,
/// since small systems lack the program.
pub(crate) fn signal(name: &str, pid: impl Display) -> bool {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("kill -{name} {pid}")]).stderr(Stdio::null()).status().unwrap().success()
}

/// Reports that the calling test is skipped, and why. Bypasses the output capture of the tests, so
/// that a skip does not look like a success.
pub(crate) fn skipped(why: &str) {
    let _ = writeln!(std::io::stdout(), "\nskipped: {why}");
}

/// A process in the foreground. It is killed if the test ends early.
pub(crate) struct Foreground(Child);

impl Foreground {
    /// Starts a command, and returns the object that it prints first.
    pub(crate) fn start(command: &mut Command) -> (Self, Value) {
        let mut running = Self(spawn(command));
        let mut line = String::new();
        BufReader::new(running.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
        (running, object(&line))
    }

    /// Sends a signal by its name.
    pub(crate) fn signal(&self, name: &str) {
        assert!(signal(name, self.0.id()));
    }

    /// Waits for its end, and returns its exit code and standard error.
    pub(crate) fn end(mut self) -> (Option<i32>, String) {
        let (stderr, (sender, text)) = (self.0.stderr.take().unwrap(), channel());
        std::thread::spawn(move || sender.send(std::io::read_to_string(stderr).unwrap()));
        let err = text.recv_timeout(DEADLINE).expect("the process ends");
        (self.0.wait().unwrap().code(), err)
    }
}

impl Drop for Foreground {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Done {
    /// Runs a command, which must end in time.
    pub(crate) fn run(command: &mut Command) -> Self {
        let child = spawn(command);
        let (pid, (sender, output)) = (child.id(), channel());
        std::thread::spawn(move || sender.send(child.wait_with_output()));
        if let Ok(output) = output.recv_timeout(DEADLINE) {
            return Self::of(output.unwrap());
        }
        signal("KILL", pid);
        panic!("it does not end: {command:?}");
    }

    pub(crate) fn of(output: Output) -> Self {
        let done = Self {
            code: output.status.code().expect("not killed"),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        };
        assert!(!done.err.contains("panicked"), "{}", done.err);
        done
    }
}

/// Parses a text that must be one line with one object.
pub(crate) fn object(text: &str) -> Value {
    assert_eq!(text.lines().count(), 1, "exactly one object: {text:?}");
    let object: Value = serde_json::from_str(text).unwrap();
    assert_eq!(object["version"], 1, "{object}");
    object
}

/// Calls `look` until it returns a value.
pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(begun.elapsed() < DEADLINE, "never came: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until a file has this text.
pub(crate) fn until_file(path: &Path, text: &str) {
    until(&format!("{text:?} in {}", path.display()), || {
        fs::read_to_string(path).is_ok_and(|t| t == text).then_some(())
    });
}
