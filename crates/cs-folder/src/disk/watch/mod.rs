//! Watches the real directory. Reports changed paths shortly after their last change.

mod gathering;
mod pairing;
mod thread;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::disk::system::{EventSource, cause_event};
use crate::values::{MARKER, RelPath, own};
use gathering::Gathering;
pub(crate) use gathering::Seen;
use pairing::Pairing;
pub(crate) use pairing::Renames;
use thread::Served;

/// The paths to scan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Dirty {
    /// These paths and everything below them.
    Paths(BTreeSet<RelPath>),
    /// Everything, since events were lost, there were too many, or `.cosync/ignore` has changed.
    Everything,
}

/// Why a directory cannot be watched. Regular scans still find all changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WatchError {
    /// The system's limit of watches is reached (on Linux: sysctl `fs.inotify.max_user_watches`).
    #[error("too many directories to watch: raise fs.inotify.max_user_watches")]
    TooMany,
    /// The directory is missing.
    #[error("the directory to watch is not there")]
    RootMissing,
    /// The system cannot watch this directory.
    #[error("the system cannot watch this directory")]
    Unsupported,
}

/// How long events are collected before they are reported.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Debounce {
    /// Reports after this time without an event.
    pub quiet_interval: Duration,
    /// Reports at the latest this long after the first event.
    pub latest_after: Duration,
}

impl Default for Debounce {
    /// 50 ms and 500 ms.
    fn default() -> Self {
        Self { quiet_interval: Duration::from_millis(50), latest_after: Duration::from_millis(500) }
    }
}

/// Watches a directory until dropped. All watchers share one thread.
pub struct Watcher {
    _served: Served,
    watch: Arc<Mutex<Watch>>,
    marker: PathBuf,
    signs: Arc<Signs>,
}

impl std::fmt::Debug for Watcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watcher").field("marker", &self.marker).finish_non_exhaustive()
    }
}

/// Shows whether a watch works.
#[derive(Default)]
struct Signs {
    /// Whether the system has reported nothing since the last test.
    is_silent: AtomicBool,
    has_lost: AtomicBool,
}

impl Watcher {
    /// Starts to watch `root` and everything below it, without following links. Calls `tell` on the
    /// thread of all watchers, so it should return soon.
    ///
    /// Needs one watch for each directory. New directories are watched when they appear. Earlier
    /// changes in them are not lost, since the directory itself is reported as changed.
    pub fn start(
        root: &Path,
        debounce: Debounce,
        tell: impl FnMut(Dirty) + Send + 'static,
    ) -> Result<Self, WatchError> {
        let root = root.canonicalize().map_err(|_| WatchError::RootMissing)?;
        let (source, gathering, signs) = (EventSource::open(&root)?, Gathering::default(), Arc::default());
        let watch = Watch {
            source,
            gathering,
            pairing: Pairing::default(),
            debounce,
            signs: Arc::clone(&signs),
            tell: Box::new(tell),
        };
        let watch = Arc::new(Mutex::new(watch));
        let served = Served::new(&watch).map_err(|_| WatchError::Unsupported)?;
        Ok(Self { _served: served, watch, marker: own(&[MARKER]).place_in(&root), signs })
    }

    /// Returns the renames since the last call. They wait for no pause.
    pub(crate) fn take_renames(&self) -> Renames {
        lock(&self.watch).pairing.take()
    }

    /// Returns whether some directories may have no watch any more.
    pub(crate) fn has_lost(&self) -> bool {
        self.signs.has_lost.load(Ordering::Relaxed)
    }

    /// Returns whether the system missed the last test, and begins the next one. The test causes
    /// an event for the folder's marker.
    pub(crate) fn is_blind(&self) -> bool {
        let was_silent = self.signs.is_silent.swap(true, Ordering::Relaxed);
        if !cause_event(&self.marker) {
            self.signs.is_silent.store(false, Ordering::Relaxed);
        }
        was_silent
    }

    #[cfg(all(test, target_os = "linux"))]
    pub(crate) fn plant_blindness(&mut self) {
        lock(&self.watch).source.plant_blindness();
    }
}

/// The part of a watcher that the thread works with.
struct Watch {
    source: EventSource,
    gathering: Gathering,
    pairing: Pairing,
    debounce: Debounce,
    signs: Arc<Signs>,
    tell: Box<dyn FnMut(Dirty) + Send>,
}

impl Watch {
    /// Takes the system's events, and reports them if that is due. Returns whether some still wait.
    fn step(&mut self) -> bool {
        self.pairing.begin_reading();
        self.source.drain(&mut |seen| {
            self.signs.is_silent.store(false, Ordering::Relaxed);
            self.signs.has_lost.fetch_or(matches!(seen, Seen::Lost), Ordering::Relaxed);
            self.pairing.add(&seen);
            self.gathering.add(Instant::now(), seen);
        });
        self.gathering.take(Instant::now(), self.debounce).into_iter().for_each(&mut self.tell);
        !self.gathering.is_empty()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::mpsc;

    use super::*;

    /// Returns whether this process has a watch for a directory (proc_pid_fdinfo(5)).
    fn is_watched(dir: &Path) -> bool {
        use std::os::unix::fs::MetadataExt;
        let watch = format!(" ino:{:x} ", dir.metadata().expect("it exists").ino());
        let infos = fs::read_dir("/proc/self/fdinfo").expect("Linux has it").flatten();
        infos.filter_map(|info| fs::read_to_string(info.path()).ok()).any(|info| info.contains(&watch))
    }

    #[test]
    fn downloads_are_not_watched_and_directories_stay_watched_wherever_they_move() {
        let temp = tempfile::tempdir().expect("a temporary directory");
        let root = temp.path().join("root");
        for dir in ["root/.cosync/tmp", "root/a/deep", "outside/deep"] {
            fs::create_dir_all(temp.path().join(dir)).expect("a disk");
        }
        let (sender, seen) = mpsc::channel();
        let watcher = Watcher::start(&root, Debounce::default(), move |dirty| drop(sender.send(dirty)));
        assert_eq!([".cosync", ".cosync/tmp"].map(|dir| is_watched(&root.join(dir))), [true, false]);
        let wait_for = |path: &str| {
            let path = RelPath::new(path).expect("a path");
            let has_it = |dirty| matches!(dirty, Dirty::Paths(paths) if paths.contains(&path));
            while !has_it(seen.recv_timeout(Duration::from_secs(30)).expect("the change is reported")) {}
        };
        fs::create_dir(root.join("new")).expect("a disk");
        wait_for("new");
        for (from, to) in [("a", "b"), ("b", "new/c"), ("new/c", "a"), ("../outside", "b")] {
            fs::rename(root.join(from), root.join(to)).expect("a disk");
            wait_for(to);
            let file = format!("{to}/deep/file");
            fs::write(root.join(&file), from).expect("a disk");
            wait_for(&file);
        }
        let renames = watcher.iter().flat_map(|watcher| watcher.take_renames().names);
        let renames = renames.filter_map(|(from, to)| Some(format!("{from} {}", to?)));
        assert_eq!(Vec::from_iter(renames), ["a b", "b new/c", "new/c a"]);
        fs::remove_dir_all(root.join("a")).expect("a disk");
        fs::create_dir_all(root.join("a/deep")).expect("a disk");
        fs::write(root.join("done"), "").expect("a disk");
        wait_for("done");
        fs::write(root.join("a/deep/again"), "").expect("a disk");
        wait_for("a/deep/again");
        fs::rename(root.join("b"), temp.path().join("outside")).expect("a disk");
        fs::write(root.join("last"), "").expect("a disk");
        wait_for("last");
        assert!(!is_watched(&temp.path().join("outside/deep")));
    }
}
