//! Watches the real directory. Reports changed paths shortly after their last change.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use notify::event::{CreateKind, ModifyKind, RenameMode};
use notify::{Config, Event, EventKind, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher as _};

use super::ignore::{LOCAL_IGNORE_FILE, is_reserved};
use super::system::{WATCHES_EACH_DIR, cause_event, is_echo};
use super::{MARKER, RESERVED, RelPath, own};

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

/// With more changed paths than this, [`Dirty::Everything`] is reported.
const MAX_PATHS: usize = 4096;

/// While events arrive, the watcher takes them in groups, after pauses of this length.
const GATHER: Duration = Duration::from_millis(5);

/// Watches a directory until dropped. It has a thread of its own.
#[derive(Debug)]
pub struct Watcher {
    _watches: Arc<Mutex<Watches>>,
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
        let system = RecommendedWatcher::new(forward(sender), config).map_err(|error| fault(&error))?;
        let watches = Arc::new(Mutex::new(Watches::of(&root, system)?));
        let marker = own(&[MARKER]).place_in(&root);
        let is_heard = Arc::new(AtomicBool::new(true));
        // The thread ends when the watches are dropped, so it must not own them.
        let (heard, shared) = (Arc::clone(&is_heard), Arc::downgrade(&watches));
        let follow = move |event: notify::Result<Event>| {
            if let (Ok(event), Some(watches)) = (&event, shared.upgrade()) {
                watches.lock().unwrap_or_else(PoisonError::into_inner).follow(event)?;
            }
            event
        };
        std::thread::Builder::new()
            .name("cosync-watch".into())
            .spawn(move || collect(&root, debounce, (&receiver, &heard), follow, tell))
            .map_err(|_| WatchError::Unsupported)?;
        Ok(Self { _watches: watches, marker, is_heard })
    }

    /// Returns whether the system missed the last test, and begins the next one. The test causes
    /// an event for the folder's marker.
    pub(crate) fn is_blind(&self) -> bool {
        let was_heard = self.is_heard.swap(false, Ordering::Relaxed);
        if !cause_event(&self.marker) {
            self.is_heard.store(true, Ordering::Relaxed);
        }
        !was_heard
    }

    /// Replaces the system's watcher by one that watches nothing.
    #[cfg(all(test, target_os = "linux"))]
    pub(crate) fn plant_blindness(&mut self) {
        let blind = RecommendedWatcher::new(|_| {}, Config::default()).expect("the system has watchers");
        self._watches.lock().expect("nothing has panicked").system = blind;
        self.is_heard = Arc::new(AtomicBool::new(true));
    }
}

/// The system's watches for a folder.
///
/// Each download causes several events in the directories of `.cosync`. Linux wakes a thread for
/// each of them. A recursive watch cannot leave directories out. So on Linux, each directory in the
/// root has a recursive watch of its own.
#[derive(Debug)]
struct Watches {
    root: PathBuf,
    system: RecommendedWatcher,
}

impl Watches {
    fn of(root: &Path, mut system: RecommendedWatcher) -> Result<Self, WatchError> {
        let mode = if WATCHES_EACH_DIR { RecursiveMode::NonRecursive } else { RecursiveMode::Recursive };
        system.watch(root, mode).map_err(|error| fault(&error))?;
        let mut watches = Self { root: root.to_owned(), system };
        for entry in root.read_dir().map_err(|_| WatchError::Unsupported)?.flatten() {
            if !entry.file_type().is_ok_and(|kind| kind.is_file()) {
                watches.add(&entry.path()).map_err(|error| fault(&error))?;
            }
        }
        Ok(watches)
    }

    /// Watches a directory that was created in the root, or moved there.
    fn follow(&mut self, event: &Event) -> notify::Result<()> {
        use {EventKind::*, ModifyKind::Name};
        let is_new = matches!(event.kind, Create(CreateKind::Folder) | Modify(Name(RenameMode::To)));
        event.paths.iter().filter(|_| is_new).try_for_each(|path| self.add(path))
    }

    fn add(&mut self, path: &Path) -> notify::Result<()> {
        let is_dir = || path.symlink_metadata().is_ok_and(|found| found.is_dir());
        if !WATCHES_EACH_DIR || path.parent() != Some(&self.root) || !is_dir() {
            return Ok(());
        }
        let mode =
            if path.ends_with(RESERVED) { RecursiveMode::NonRecursive } else { RecursiveMode::Recursive };
        match self.system.watch(path, mode) {
            // The directory is gone again, or cannot be read. A scan finds that out too.
            Err(error) if fault(&error) != WatchError::TooMany => Ok(()),
            done => done,
        }
    }
}

/// Returns the function that receives the system's events.
///
/// Each file that a download puts in place causes an event, and waking a thread costs a third as
/// much as the rename. So this function pauses between such events, and the system queues them.
fn forward(sender: Sender<notify::Result<Event>>) -> impl FnMut(notify::Result<Event>) {
    let mut awake_since = Instant::now();
    move |event| {
        let is_arrival = |event: &Event| event.kind == EventKind::Modify(ModifyKind::Name(RenameMode::To));
        let may_pause = event.as_ref().is_ok_and(is_arrival) && awake_since.elapsed() > GATHER / 5;
        // There is no receiver while the watcher is dropped.
        let _ = sender.send(event);
        if may_pause {
            std::thread::sleep(GATHER);
            awake_since = Instant::now();
        }
    }
}

fn collect(
    root: &Path,
    debounce: Debounce,
    (events, is_heard): (&Receiver<notify::Result<Event>>, &AtomicBool),
    follow: impl Fn(notify::Result<Event>) -> notify::Result<Event>,
    mut tell: impl FnMut(Dirty),
) {
    let add = |dirty: &mut Dirty, event| add(dirty, root, follow(event));
    while let Ok(first) = events.recv() {
        let mut dirty = Dirty::Paths(BTreeSet::new());
        let mut unpaired = departures(&first);
        add(&mut dirty, first);
        is_heard.store(true, Ordering::Relaxed);
        if WATCHES_EACH_DIR && dirty == Dirty::Paths(BTreeSet::new()) {
            // Such events are rare where downloads are not watched. Waiting for more would only
            // wake this thread again and again.
            continue;
        }
        let latest = Instant::now() + debounce.latest_after;
        let mut quiet = Instant::now() + debounce.quiet_interval;
        // One scan must see both names of a rename, or it reports a deletion. On a busy machine, the
        // new name may come late.
        let end = |quiet: Instant, unpaired| if unpaired > 0 { latest } else { quiet.min(latest) };
        while let Some(wait) = end(quiet, unpaired).checked_duration_since(Instant::now()) {
            // Waiting on the channel instead would wake this thread for each event.
            std::thread::sleep(wait.min(GATHER));
            for event in events.try_iter() {
                unpaired += departures(&event);
                add(&mut dirty, event);
                quiet = Instant::now() + debounce.quiet_interval;
                if Instant::now() >= latest {
                    break;
                }
            }
        }
        is_heard.store(true, Ordering::Relaxed);
        if dirty != Dirty::Paths(BTreeSet::new()) {
            tell(dirty);
        }
    }
}

/// Returns 1 for the old name of a rename, and -1 for its new name.
fn departures(event: &notify::Result<Event>) -> i32 {
    match event.as_ref().map(|event| event.kind) {
        Ok(EventKind::Modify(ModifyKind::Name(RenameMode::From))) => 1,
        Ok(EventKind::Modify(ModifyKind::Name(RenameMode::To))) => -1,
        _ => 0,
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
        match RelPath::inside(root, &path) {
            Some(_) if is_echo(event.kind, &path) => {}
            Some(inner) if !is_reserved(&inner) => drop(paths.insert(inner)),
            Some(inner) if inner.as_bytes() != LOCAL_IGNORE_FILE.as_bytes() => {}
            // The ignore rules of this device, or an unknown path: any file may be concerned.
            _ => {
                *dirty = Dirty::Everything;
                return;
            }
        }
    }
    if paths.len() > MAX_PATHS {
        *dirty = Dirty::Everything;
    }
}

fn fault(error: &notify::Error) -> WatchError {
    match &error.kind {
        notify::ErrorKind::MaxFilesWatch => WatchError::TooMany,
        notify::ErrorKind::PathNotFound => WatchError::RootMissing,
        notify::ErrorKind::Io(error) if error.raw_os_error() == Some(28) => WatchError::TooMany,
        _ => WatchError::Unsupported,
    }
}

#[cfg(test)]
mod tests {
    use notify::event::Flag;

    use super::*;

    /// An overflow of inotify or of `ReadDirectoryChangesW` arrives so, as does FSEvents'
    /// `kFSEventStreamEventFlagMustScanSubDirs`.
    #[test]
    fn lost_events_lead_to_a_scan_of_everything() {
        let (root, mut dirty) = (Path::new("root"), Dirty::Paths(BTreeSet::new()));
        let created = |path| Ok(Event::new(EventKind::Create(CreateKind::File)).add_path(path));
        add(&mut dirty, root, created(root.join("dir").join("file")));
        assert_eq!(dirty, Dirty::Paths([RelPath::new("dir/file").expect("a path")].into()));
        add(&mut dirty, root, Ok(Event::new(EventKind::Other).set_flag(Flag::Rescan)));
        add(&mut dirty, root, created(root.join("later")));
        assert_eq!(dirty, Dirty::Everything);
    }

    #[test]
    fn the_old_name_of_a_rename_waits_for_the_new_one() {
        let (root, (sender, events), mut told) = (Path::new("root"), mpsc::channel(), Vec::new());
        for (half, name) in [(RenameMode::From, "a"), (RenameMode::To, "b")] {
            let event = Event::new(EventKind::Modify(ModifyKind::Name(half))).add_path(root.join(name));
            sender.send(Ok(event)).expect("the receiver exists");
        }
        drop(sender);
        let debounce = Debounce { quiet_interval: Duration::ZERO, latest_after: Duration::from_secs(3600) };
        collect(root, debounce, (&events, &AtomicBool::new(true)), |event| event, |dirty| told.push(dirty));
        assert_eq!(told, [Dirty::Paths(["a", "b"].map(|name| RelPath::new(name).expect("a path")).into())]);
    }

    #[test]
    fn of_the_own_files_only_the_ignore_rules_lead_to_a_scan() {
        let dirty_after = |name| {
            let (root, mut dirty) = (Path::new("root"), Dirty::Paths(BTreeSet::new()));
            let event = Event::new(EventKind::Create(CreateKind::File));
            add(&mut dirty, root, Ok(event.add_path(root.join(RESERVED).join(name))));
            dirty
        };
        assert_eq!(["folder", "ignore"].map(dirty_after), [Dirty::Paths(BTreeSet::new()), Dirty::Everything]);
    }

    /// Returns whether this process has a watch for a directory (proc_pid_fdinfo(5)).
    #[cfg(target_os = "linux")]
    fn is_watched(dir: &Path) -> bool {
        use std::fs;
        use std::os::unix::fs::MetadataExt;
        let watch = format!(" ino:{:x} ", dir.metadata().expect("it exists").ino());
        let infos = fs::read_dir("/proc/self/fdinfo").expect("Linux has it").flatten();
        infos.filter_map(|info| fs::read_to_string(info.path()).ok()).any(|info| info.contains(&watch))
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn downloads_are_not_watched_and_directories_stay_watched_wherever_they_move() {
        use std::fs;
        let temp = tempfile::tempdir().expect("a temporary directory");
        let root = temp.path().join("root");
        for dir in ["root/.cosync/tmp", "root/a/deep", "outside/deep"] {
            fs::create_dir_all(temp.path().join(dir)).expect("a disk");
        }
        let (sender, seen) = mpsc::channel();
        let _watcher = Watcher::start(&root, Debounce::default(), move |dirty| drop(sender.send(dirty)));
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
        fs::remove_dir_all(root.join("a")).expect("a disk");
        fs::create_dir_all(root.join("a/deep")).expect("a disk");
        fs::write(root.join("done"), "").expect("a disk");
        wait_for("done");
        fs::write(root.join("a/deep/again"), "").expect("a disk");
        wait_for("a/deep/again");
    }
}
