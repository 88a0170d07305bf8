//! Unpacks a state of `tests/released`, and runs its machines with today's program.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;

use crate::harness::{Done, Foreground, LOCAL, Lab, object, until};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released");

/// Fields of replies that are not stored. They describe the running devices, or are prose.
const NOT_STORED: [&str; 7] = ["connected", "in_sync", "pending", "has", "differences", "build", "why"];

/// The state directories and folders of several machines, as a release left them.
pub(super) struct State {
    lab: Lab,
    stored_unix_s: u64,
    /// Sets the clock of the machines to a minute after that time. Otherwise the tests would end
    /// with the 30 days of the old versions.
    clock_shift_s: i64,
}

impl State {
    pub(super) fn unpack(name: &str) -> Self {
        let lab = Lab::new();
        unpack(File::open(format!("{RELEASED}/{name}.tar.zst")).unwrap(), &lab.path(""));
        let (source, library) = (format!("{RELEASED}/clock.c"), lab.path("clock.so"));
        let compiled = Done::run(Command::new("cc").args(["-shared", "-fPIC", &source, "-o"]).arg(library));
        assert_eq!(compiled.code, 0, "{}", compiled.err);
        let stored_unix_s = fs::read_to_string(lab.path("stored-at")).unwrap().trim().parse().unwrap();
        let now_unix_s = UNIX_EPOCH.elapsed().unwrap().as_secs();
        Self { lab, stored_unix_s, clock_shift_s: stored_unix_s as i64 + 60 - now_unix_s as i64 }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.lab.path(name)
    }

    pub(super) fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap().trim().to_owned()
    }

    /// Starts one machine without the others, and checks that it knows all that it knew.
    pub(super) fn open_alone(&self, name: &'static str) -> Machine<'_> {
        let machine = self.start(name, None);
        let printed = self.text("printed.jsonl");
        let lines = printed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let lines: Vec<Value> = lines.filter(|line| line["machine"] == name).collect();
        assert!(!lines.is_empty(), "nothing is recorded of {name}");
        for line in lines {
            let command = line["command"].as_str().unwrap();
            let mut now = machine.json(&command.split(' ').collect::<Vec<_>>());
            // The second release did not list guests among the members.
            if let Some(Value::Array(members)) = now.get_mut("members")
                && !printed.contains(r#""access":"guest""#)
            {
                members.retain(|member| member["access"] != "guest");
            }
            assert_contains(&now, &line["reply"], &format!("{name}: {command}: "));
        }
        machine
    }

    /// Starts machines that find each other through the first one, since all have new ports.
    pub(super) fn start_together<const N: usize>(&self, names: [&'static str; N]) -> [Machine<'_>; N] {
        let mut first = None;
        names.map(|name| {
            let machine = self.start(name, first.as_deref());
            first.get_or_insert_with(|| machine.contact());
            machine
        })
    }

    fn start(&self, name: &'static str, bootstrap: Option<&str>) -> Machine<'_> {
        let mut up = self.command(name, &[&["up", "--json"][..], &LOCAL].concat());
        up.args(bootstrap.iter().flat_map(|contact| ["--bootstrap", contact]));
        let machine = Machine { state: self, name, _process: Foreground::start(&mut up).0 };
        until(&format!("{name} has read its folder"), || {
            let status = machine.json(&["status"]);
            status["spaces"].as_array()?.iter().all(|space| space["state"] != "scanning").then_some(())
        });
        machine
    }

    /// The stored paths of folders are below `/proc/self/cwd`.
    fn command(&self, name: &str, args: &[&str]) -> Command {
        let mut command = self.lab.node(&format!("{name}-state")).command(args);
        command.current_dir(self.path("")).env("LD_PRELOAD", "./clock.so");
        command.env("CLOCK_SHIFT_S", self.clock_shift_s.to_string());
        command
    }

    /// Reads all that a folder has, except the private directories of cosync.
    pub(super) fn folder(&self, name: &str) -> Folder {
        let (root, mut entries) = (self.path(name), BTreeMap::new());
        let mut dirs = vec![root.clone()];
        while let Some(dir) = dirs.pop() {
            let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
            for path in paths.filter(|path| !path.ends_with(".cosync")) {
                let Some(entry) = Entry::read(&path) else { continue };
                entries.insert(path.strip_prefix(&root).unwrap().to_str().unwrap().to_owned(), entry);
                dirs.extend(path.is_dir().then_some(path));
            }
        }
        Folder(entries)
    }
}

/// A running node of a state.
pub(super) struct Machine<'a> {
    state: &'a State,
    name: &'static str,
    _process: Foreground,
}

impl Machine<'_> {
    pub(super) fn run(&self, args: &[&str]) -> Done {
        Done::run(&mut self.state.command(self.name, args))
    }

    pub(super) fn json(&self, args: &[&str]) -> Value {
        let done = self.run(&[args, &["--json"]].concat());
        assert_eq!(done.code, 0, "{}: {args:?}: {}", self.name, done.err);
        object(&done.out)
    }

    /// Repeats a command until it succeeds.
    pub(super) fn until_done(&self, args: &[&str]) {
        until(&format!("{}: {args:?}", self.name), || (self.run(args).code == 0).then_some(()));
    }

    /// Returns the texts that were written to a file, in alphabetical order.
    pub(super) fn versions(&self, path: &str) -> Vec<String> {
        let log = self.json(&["log", "-s", "all", path]);
        let written = log["entries"].as_array().unwrap().iter().filter(|entry| entry["what"] == "wrote");
        let texts = written.map(|entry| {
            let done = self.run(&["cat", "-s", "all", &format!("{path}@{}", entry["id"].as_str().unwrap())]);
            assert_eq!(done.code, 0, "{}: {entry}: {}", self.name, done.err);
            done.out
        });
        texts.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the paths that have got a version since the state was stored, in alphabetical order.
    pub(super) fn changed_paths(&self) -> Vec<String> {
        let log = self.json(&["log", "-s", "all"]);
        let mut paths = BTreeSet::new();
        for entry in log["entries"].as_array().unwrap() {
            let unix_s = entry["unix_ms"].as_u64().unwrap() / 1000;
            if let Some(after_s) = unix_s.checked_sub(self.state.stored_unix_s) {
                assert!((60..1800).contains(&after_s), "the clock was not set: {entry}");
                paths.insert(entry["path"].as_str().unwrap().to_owned());
            }
        }
        paths.into_iter().collect()
    }

    pub(super) fn stop(self) {
        self.json(&["down"]);
    }

    fn contact(&self) -> String {
        let status = self.json(&["status"]);
        format!("{}@{}", status["node"].as_str().unwrap(), status["listen"][0].as_str().unwrap())
    }
}

/// The entries of a folder by their paths.
pub(super) struct Folder(BTreeMap<String, Entry>);

impl Folder {
    /// Returns the paths that differ, or that only one of the folders has.
    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let paths: BTreeSet<&str> = self.0.keys().chain(other.0.keys()).map(String::as_str).collect();
        paths.into_iter().filter(|path| self.0.get(*path) != other.0.get(*path)).collect()
    }
}

#[derive(PartialEq)]
enum Entry {
    Directory,
    Link(PathBuf),
    File { bytes: Vec<u8>, is_executable: bool },
}

impl Entry {
    /// Returns `None` if the node has just removed the path.
    fn read(path: &Path) -> Option<Self> {
        let metadata = path.symlink_metadata().ok()?;
        Some(match metadata.file_type() {
            kind if kind.is_dir() => Self::Directory,
            kind if kind.is_symlink() => Self::Link(fs::read_link(path).ok()?),
            _ => {
                let is_executable = metadata.permissions().mode() & 0o100 != 0;
                Self::File { bytes: fs::read(path).ok()?, is_executable }
            }
        })
    }
}

/// Unpacks an archive with the exact times of its files, of which `tar` sets only the seconds.
fn unpack(archive: File, to: &Path) {
    let mut archive = tar::Archive::new(zstd::Decoder::new(archive).unwrap());
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let mut extensions = entry.pax_extensions().unwrap().into_iter().flatten().flatten();
        let exact = extensions.find(|extension| extension.key() == Ok("mtime")).and_then(|time| {
            let (seconds, fraction) = time.value().ok()?.split_once('.')?;
            Some(Duration::new(seconds.parse().ok()?, format!("{fraction:0<9}").parse().ok()?))
        });
        assert!(entry.unpack_in(to).unwrap());
        if let Some(time) = exact.filter(|_| entry.header().entry_type().is_file()) {
            File::open(to.join(entry.path().unwrap())).unwrap().set_modified(UNIX_EPOCH + time).unwrap();
        }
    }
}

/// Checks that a reply has all values of an earlier one. Its objects may have gained fields.
fn assert_contains(now: &Value, then: &Value, place: &str) {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            for (key, value) in then.iter().filter(|(key, _)| !NOT_STORED.contains(&key.as_str())) {
                assert!(now.contains_key(key), "{place}/{key} is gone");
                // A device names itself after the host on which it runs now.
                if now[key] != cs_daemon::host_name() {
                    assert_contains(&now[key], value, &format!("{place}/{key}"));
                }
            }
        }
        (Value::Array(now), Value::Array(then)) if now.len() == then.len() => {
            for (index, (now, then)) in now.iter().zip(then).enumerate() {
                assert_contains(now, then, &format!("{place}/{index}"));
            }
        }
        _ => assert_eq!(now, then, "{place}"),
    }
}
