//! Detects changes in a shared folder. Uses the system's notifications if it can, and regular
//! scans.

pub(crate) mod schedule;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use crate::disk::system::{EventSource, identity, is_remote};
use crate::disk::{Debounce, Dirty, Vfs, WatchError, Watcher};
use crate::folder::Folder;
use crate::worker::Worker;
use schedule::Schedule;

/// What must be scanned now, whether or not changes were seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Due {
    /// No scan is due.
    Nothing,
    /// Files that may change without a report
    /// ([`Worker::scan_linked`](crate::Worker::scan_linked)).
    Linked,
    /// The whole folder.
    Everything,
    /// The same as `Linked`, and the old versions ([`Worker::expire`](crate::Worker::expire)).
    OldVersions,
}

/// Watches the directory of one folder.
#[non_exhaustive]
pub struct Detector {
    dir: PathBuf,
    see: Arc<dyn Fn(Dirty) + Send + Sync>,
    notices: Vec<Option<String>>,
    watcher: Result<Watcher, WatchError>,
    /// Device and inode of the directory that is watched.
    watched: Option<(u64, u64)>,
    started_at: Instant,
    schedule: Schedule,
}

impl std::fmt::Debug for Detector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Detector").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl Detector {
    /// Starts to watch. Calls `see` with changes, on another thread.
    pub fn over(dir: PathBuf, see: impl Fn(Dirty) + Send + Sync + 'static) -> Self {
        let mut detector = Self {
            dir,
            see: Arc::new(see),
            notices: Vec::new(),
            watcher: Err(WatchError::RootMissing),
            watched: None,
            started_at: Instant::now(),
            schedule: Schedule::starting_at(UNIX_EPOCH.elapsed().unwrap_or_default()),
        };
        detector.renew();
        detector
    }

    /// Replaces the watcher, for the present directory and everything in it.
    pub(crate) fn renew(&mut self) {
        let before = self.watcher.as_ref().err().copied();
        // Dropping the old watcher frees its watches for the new one.
        self.watcher = Err(WatchError::RootMissing);
        self.watched = identity(&self.dir);
        let see = Arc::clone(&self.see);
        self.watcher = Watcher::start(&self.dir, Debounce::default(), move |dirty| see(dirty));
        let now = self.watcher.as_ref().err().copied();
        self.schedule.polls = now.is_some() || is_remote(&self.dir);
        if now != before {
            self.notices.push(now.and_then(notice));
        }
    }

    /// Replaces the watcher if it has lost events or watches. Call this before the scan that
    /// [`Dirty::Everything`] asks for.
    pub fn repair(&mut self) {
        if self.watcher.as_ref().is_ok_and(Watcher::has_lost) {
            self.renew();
        }
    }

    /// Returns the new reasons why changes are not seen at once. `None` means that they are again.
    pub fn take_notices(&mut self) -> impl Iterator<Item = Option<String>> + use<> {
        std::mem::take(&mut self.notices).into_iter()
    }

    pub(crate) fn note_change(&mut self) {
        self.schedule.changed_at = self.started_at.elapsed();
    }

    pub(crate) fn end_scan(&mut self) {
        self.schedule.end_scan(self.started_at.elapsed());
    }

    /// Sets the interval of full scans. With `None`, the default, it grows with their cost and with
    /// the time since the last change, up to a day.
    pub fn set_scan_interval(&mut self, interval: Option<Duration>) {
        self.schedule.fixed = interval;
    }

    /// Learns whether the folder has changed, and whether its scan has ended. Call this after each
    /// step of its worker. Checks are then as frequent as the folder needs them.
    pub fn follow(&mut self, worker: &mut Worker<impl Vfs>) {
        self.schedule.follow(worker, self.started_at.elapsed());
    }

    /// Passes on the renames that the system has reported. Call this before each step of the worker, so
    /// that an ignored file stays private even if no scan has seen its inode.
    pub fn pass_renames(&self, worker: &mut Worker<impl Vfs>) {
        let Folder { rules, vfs, index, .. } = &mut worker.folder;
        rules.untraced.is_watched = EventSource::PAIRS_RENAMES && !self.schedule.polls;
        if let Ok(watcher) = &self.watcher {
            rules.note_renames(vfs, index, watcher.take_renames());
        }
    }

    /// Returns the time until the next [`Detector::check`].
    pub fn wait(&self) -> Duration {
        self.schedule.check_at().saturating_sub(self.started_at.elapsed())
    }

    /// Returns what must be scanned now. An early call returns `Due::Nothing`.
    pub fn check(&mut self) -> Due {
        if !self.wait().is_zero() {
            return Due::Nothing;
        }
        self.check_at(self.started_at.elapsed())
    }

    fn check_at(&mut self, now: Duration) -> Due {
        let is_stale =
            identity(&self.dir) != self.watched || self.watcher.as_ref().is_ok_and(Watcher::has_lost);
        let is_blind = !is_stale && self.watcher.as_ref().is_ok_and(Watcher::is_blind);
        if is_blind {
            self.watcher = Err(WatchError::Unsupported);
            self.notices.push(notice(WatchError::Unsupported));
        }
        let due = self.schedule.check(now, is_stale || is_blind);
        if is_stale || due == Due::Everything && self.watcher.is_err() {
            self.renew();
        }
        due
    }
}

/// Returns advice for a person, if there is any.
fn notice(error: WatchError) -> Option<String> {
    let why = match error {
        WatchError::TooMany => {
            "the system's limit of watched directories is reached. Raise it: \
             `sudo sysctl fs.inotify.max_user_watches=1048576`, and in /etc/sysctl.d/ to keep it."
        }
        WatchError::RootMissing => return None,
        _ => "the system cannot watch this directory.",
    };
    Some(format!("Changes made here are seen after 20 seconds or more, not at once: {why}"))
}

#[cfg(test)]
mod tests {
    #[cfg(unix)]
    use std::{fs, sync::mpsc};

    use super::*;

    /// Windows does not report this. There, the next check finds it.
    #[cfg(unix)]
    #[test]
    fn a_directory_that_takes_the_place_of_the_watched_one_is_watched_after_a_renewal() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let root = dir.path().join("shared");
        fs::create_dir(&root).expect("free");
        let (sender, seen) = mpsc::channel();
        let mut detector = Detector::over(root.clone(), move |dirty| drop(sender.send(dirty)));
        fs::rename(&root, dir.path().join("away")).expect("free");
        fs::create_dir(&root).expect("free");
        assert_eq!(seen.recv_timeout(Duration::from_secs(30)), Ok(Dirty::Everything));
        detector.repair();
        fs::write(root.join("x"), b"data").expect("a disk");
        let told = seen.recv_timeout(Duration::from_secs(30)).expect("it is watched");
        assert!(matches!(&told, Dirty::Paths(paths) if paths.len() == 1), "{told:?}");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_watcher_that_reports_nothing_is_replaced_within_two_checks() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let private = dir.path().join(".cosync");
        fs::create_dir(&private).expect("free");
        fs::write(private.join("folder"), b"marker").expect("a disk");
        let (sender, seen) = mpsc::channel();
        let mut detector = Detector::over(dir.path().into(), move |dirty| drop(sender.send(dirty)));
        detector.set_scan_interval(Some(Duration::MAX));
        let check = |detector: &mut Detector| detector.check_at(Duration::ZERO);
        assert_eq!(check(&mut detector), Due::Linked);
        fs::write(dir.path().join("x"), b"data").expect("a disk");
        seen.recv_timeout(Duration::from_secs(30)).expect("it is watched");
        detector.watcher.as_mut().expect("it is watched").plant_blindness();
        assert_eq!([check(&mut detector), check(&mut detector)], [Due::Linked, Due::Everything]);
        let notices = Vec::from_iter(detector.take_notices().map(|text| text.is_some()));
        assert!(notices.ends_with(&[true, false]) && detector.watcher.is_ok());
    }

    #[test]
    fn the_limit_of_watches_is_named_with_its_remedy() {
        let text = notice(WatchError::TooMany).expect("something to be done");
        assert!(text.contains("sysctl fs.inotify.max_user_watches"), "{text}");
    }
}
