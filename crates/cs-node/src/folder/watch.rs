//! Watches the real directory. Reports changed paths shortly after their last change.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use notify::event::ModifyKind;
use notify::{Config, Event, EventKind, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher as _};

use super::dir::relative;
use super::ignore::is_reserved;
use super::{KEPT, MARKER, RESERVED, RelPath, TMP};

/// The paths to scan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Dirty {
    /// These paths and everything below them.
    Paths(BTreeSet<RelPath>),
    /// Everything, since events were lost or there were too many.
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

/// With more changed paths than this, [`Dirty::Everything`] is reported.
const MAX_PATHS: usize = 4096;

/// Watches a directory until dropped. It has a thread of its own.
#[derive(Debug)]
pub struct Watcher {
    _watcher: RecommendedWatcher,
    marker: PathBuf,
    /// Whether the system has reported anything since the last test.
    is_heard: Arc<AtomicBool>,
}

impl Watcher {
    /// Starts to watch `root` and everything below it, without following links. Calls `tell` on the
    /// watcher's thread.
    ///
    /// Needs one watch for each directory. New directories are watched when they appear. Earlier
    /// changes in them are not lost, since the directory itself is reported as changed.
    pub fn start(
        root: &Path,
        debounce: Debounce,
        tell: impl FnMut(Dirty) + Send + 'static,
    ) -> Result<Self, WatchError> {
        let root = root.canonicalize().map_err(|_| WatchError::RootMissing)?;
        let (sender, receiver) = mpsc::channel();
        // Reads, including our own scans, must not trigger a scan. Closing a file after writing
        // must, since there is no other event for changes through a memory map.
        let kinds = EventKindMask::CORE | EventKindMask::ACCESS_CLOSE;
        let config = Config::default().with_follow_symlinks(false).with_event_kinds(kinds);
        let mut watcher = RecommendedWatcher::new(sender, config).map_err(fault)?;
        watcher.watch(&root, RecursiveMode::Recursive).map_err(fault)?;
        // Each download causes several events in these directories. Where the system cannot leave
        // them out, `add` drops the events.
        let own = |name: &[u8]| root.join(RESERVED).join(OsStr::from_bytes(name));
        [TMP, KEPT].into_iter().for_each(|dir| _ = watcher.unwatch(&own(dir)));
        let (marker, is_heard) = (own(MARKER), Arc::new(AtomicBool::new(true)));
        let heard = Arc::clone(&is_heard);
        std::thread::Builder::new()
            .name("cosync-watch".into())
            .spawn(move || collect(&root, debounce, (&receiver, &heard), tell))
            .map_err(|_| WatchError::Unsupported)?;
        Ok(Self { _watcher: watcher, marker, is_heard })
    }

    /// Returns whether the system missed the last test, and begins the next one. The test opens the
    /// folder's marker for writing. That writes nothing, but Linux reports it.
    pub(crate) fn is_blind(&self) -> bool {
        let was_heard = self.is_heard.swap(false, Ordering::Relaxed);
        if !cfg!(target_os = "linux") || File::options().write(true).open(&self.marker).is_err() {
            self.is_heard.store(true, Ordering::Relaxed);
        }
        !was_heard
    }

    /// Replaces the system's watcher by one that watches nothing.
    #[cfg(test)]
    pub(crate) fn plant_blindness(&mut self) {
        self._watcher = RecommendedWatcher::new(|_| {}, Config::default()).expect("the system has watchers");
        self.is_heard = Arc::new(AtomicBool::new(true));
    }
}

fn collect(
    root: &Path,
    debounce: Debounce,
    (events, is_heard): (&Receiver<notify::Result<Event>>, &AtomicBool),
    mut tell: impl FnMut(Dirty),
) {
    while let Ok(first) = events.recv() {
        let mut dirty = Dirty::Paths(BTreeSet::new());
        add(&mut dirty, root, first);
        let latest = Instant::now() + debounce.latest_after;
        loop {
            let wait = debounce.quiet_interval.min(latest.saturating_duration_since(Instant::now()));
            match events.recv_timeout(wait) {
                Ok(event) if !wait.is_zero() => add(&mut dirty, root, event),
                Ok(event) => {
                    add(&mut dirty, root, event);
                    break;
                }
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
            }
        }
        is_heard.store(true, Ordering::Relaxed);
        if dirty != Dirty::Paths(BTreeSet::new()) {
            tell(dirty);
        }
    }
}

fn add(dirty: &mut Dirty, root: &Path, event: notify::Result<Event>) {
    let Ok(event) = event else {
        *dirty = Dirty::Everything;
        return;
    };
    if event.need_rescan() {
        *dirty = Dirty::Everything;
    }
    let Dirty::Paths(paths) = dirty else { return };
    for path in event.paths {
        if path == root {
            // The root itself was renamed, removed or unmounted. Another directory may be there.
            if matches!(event.kind, EventKind::Remove(_) | EventKind::Modify(ModifyKind::Name(_))) {
                *dirty = Dirty::Everything;
                return;
            }
            continue;
        }
        match relative(root, &path) {
            Some(path) if is_reserved(&path) => {}
            Some(path) => drop(paths.insert(path)),
            None => {
                *dirty = Dirty::Everything;
                return;
            }
        }
    }
    if paths.len() > MAX_PATHS {
        *dirty = Dirty::Everything;
    }
}

fn fault(error: notify::Error) -> WatchError {
    match error.kind {
        notify::ErrorKind::MaxFilesWatch => WatchError::TooMany,
        notify::ErrorKind::PathNotFound => WatchError::RootMissing,
        notify::ErrorKind::Io(error) if error.raw_os_error() == Some(28) => WatchError::TooMany,
        _ => WatchError::Unsupported,
    }
}
