//! A device with its disks, clock and node, and with earlier copies of them.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cs_tests::real::{Node, Setup, SmallDisk};

/// Size of the disks for the folder and the state, in MiB each.
const DISK_MIB: u64 = 256;

/// Number of copies that are kept of a machine.
const COPIES: usize = 4;

/// Usual paths of libfaketime, which shows a process another time.
const FAKETIME: [&str; 4] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib64/faketime/libfaketimeMT.so.1",
    "/usr/lib/faketime/libfaketimeMT.so.1",
];

pub(crate) struct Machine {
    pub(crate) name: &'static str,
    pub(crate) setup: Setup,
    dir: PathBuf,
    disks: Vec<SmallDisk>,
    has_clock: bool,
    node: Mutex<Option<Node>>,
    hands: Mutex<()>,
    copies: Mutex<VecDeque<Copy>>,
}

/// An earlier copy of a machine.
#[derive(Debug, Clone)]
pub(crate) struct Copy {
    dir: PathBuf,
    pub(crate) at: Duration,
}

impl Copy {
    pub(crate) fn folder(&self) -> PathBuf {
        self.dir.join("files/folder")
    }
}

/// One of the disks of a machine.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Disk {
    Files,
    State,
}

impl Disk {
    fn name(self) -> &'static str {
        match self {
            Self::Files => "files",
            Self::State => "state",
        }
    }
}

impl Machine {
    /// Creates a machine. `contact` is the bootstrap node by which it finds the others.
    pub(crate) fn new(dir: PathBuf, name: &'static str, contact: &str) -> io::Result<Self> {
        let mut disks = Vec::new();
        for disk in [Disk::Files, Disk::State] {
            disks.extend(SmallDisk::new(dir.join(disk.name()), DISK_MIB)?);
        }
        for made in ["files/folder", "files/aside", "state/home", "copies"] {
            std::fs::create_dir_all(dir.join(made))?;
        }
        // The log is outside of the state, so that restoring the state does not remove it.
        std::os::unix::fs::symlink(dir.join("log"), dir.join("state/home/stderr.log"))?;
        let clock = dir.join("clock");
        std::fs::write(&clock, "+0")?;
        let mut setup = Setup::new(dir.join("state/home")).with(&["--bootstrap", contact]);
        let library = FAKETIME.into_iter().find(|path| Path::new(path).exists());
        if let Some(library) = library {
            setup = setup
                .with_variable("LD_PRELOAD", library)
                .with_variable("FAKETIME_TIMESTAMP_FILE", clock.to_string_lossy())
                .with_variable("FAKETIME_CACHE_DURATION", "1")
                .with_variable("FAKETIME_DONT_FAKE_MONOTONIC", "1")
                .with_variable("NO_FAKE_STAT", "1");
        }
        Ok(Self {
            name,
            setup,
            dir,
            disks,
            has_clock: library.is_some(),
            node: Mutex::default(),
            hands: Mutex::default(),
            copies: Mutex::default(),
        })
    }

    pub(crate) fn folder(&self) -> PathBuf {
        self.dir.join("files/folder")
    }

    /// A directory on the disk of the folder, outside of the folder.
    pub(crate) fn aside(&self) -> PathBuf {
        self.dir.join("files/aside")
    }

    /// Locks the folder for the edits of one user. No user edits while the machine is copied or
    /// restored.
    pub(crate) fn hands(&self) -> MutexGuard<'_, ()> {
        self.hands.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn node(&self) -> MutexGuard<'_, Option<Node>> {
        self.node.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether its disks can be filled and its clock changed.
    pub(crate) fn abilities(&self) -> (bool, bool) {
        (self.disks.len() == 2, self.has_clock)
    }

    pub(crate) fn start(&self) -> io::Result<()> {
        *self.node() = Some(self.setup.up()?);
        Ok(())
    }

    /// Sets the error of its wall clock in seconds.
    pub(crate) fn set_clock(&self, off_s: i64) -> io::Result<()> {
        std::fs::write(self.dir.join("clock"), format!("{off_s:+}"))
    }

    /// Fills a disk almost completely until [`Machine::make_room`].
    pub(crate) fn fill(&self, disk: Disk) -> io::Result<()> {
        let place = self.dir.join(disk.name());
        match self.disks.iter().find(|mounted| mounted.path() == place) {
            Some(mounted) => mounted.fill("filler", 16 << 10).map(drop),
            None => Ok(()),
        }
    }

    pub(crate) fn make_room(&self) {
        for disk in [Disk::Files, Disk::State] {
            // Usually there is no such file.
            let _ = std::fs::remove_file(self.dir.join(disk.name()).join("filler"));
        }
    }

    /// Copies folder and state at the same moment, like a snapshot of a virtual machine.
    pub(crate) fn copy(&self, at: Duration) -> io::Result<()> {
        let (_hands, node) = (self.hands(), self.node());
        let signal = |name: &str| match &*node {
            Some(node) => run(Command::new("kill").args([name, &node.pid().to_string()])),
            None => Ok(()),
        };
        let dir = self.dir.join("copies").join(at.as_millis().to_string());
        signal("-STOP")?;
        let copied = copy_dir(&self.dir.join("files/folder"), &dir.join("files/folder"))
            .and_then(|()| copy_dir(&self.dir.join("state/home"), &dir.join("state/home")));
        signal("-CONT")?;
        copied?;
        let mut copies = self.copies.lock().unwrap_or_else(PoisonError::into_inner);
        copies.push_back(Copy { dir, at });
        if copies.len() > COPIES
            && let Some(oldest) = copies.pop_front()
        {
            std::fs::remove_dir_all(oldest.dir)?;
        }
        Ok(())
    }

    pub(crate) fn copies(&self) -> Vec<Copy> {
        self.copies.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    /// Restores its state, or the whole machine. The node must not run.
    pub(crate) fn put_back(&self, copy: &Copy, with_files: bool) -> io::Result<()> {
        let places = if with_files { &["state/home", "files/folder"][..] } else { &["state/home"] };
        for place in places {
            std::fs::remove_dir_all(self.dir.join(place))?;
            copy_dir(&copy.dir.join(place), &self.dir.join(place))?;
        }
        Ok(())
    }

    /// Ends its node, and copies the content of its small disks to `to`, for a later analysis.
    pub(crate) fn preserve(&self, to: &Path) -> io::Result<()> {
        self.node().take().map(Node::kill).transpose()?;
        for place in ["state/home", "files/folder"] {
            copy_dir(&self.dir.join(place), &to.join(self.name).join(place))?;
        }
        Ok(())
    }
}

/// Copies files with their times, modes and all other properties.
fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to.parent().unwrap_or(to))?;
    run(Command::new("cp").args(["-a", "--"]).args([from, to]))
}

fn run(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    let is_done = output.status.success();
    if is_done { Ok(()) } else { Err(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned())) }
}
