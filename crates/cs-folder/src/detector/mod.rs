//! Detects changes in a shared folder. Uses the system's notifications if it can, and regular
//! scans.

mod schedule;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::system::{identity, is_remote};
use crate::{Debounce, Dirty, Vfs, WatchError, Watcher, Worker};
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
pub struct ChangeDetector<'a> {
    dir: PathBuf,
    see: Arc<dyn Fn(Dirty) + Send + Sync>,
    notice: Box<dyn Fn(Option<String>) + 'a>,
    watcher: Result<Watcher, WatchError>,
    /// Device and inode of the directory that is watched.
    watched: Option<(u64, u64)>,
    started_at: Instant,
    schedule: Schedule,
    /// Without [`ChangeDetector::follow`], the folder never counts as unchanged.
    is_following: bool,
}

impl std::fmt::Debug for ChangeDetector<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChangeDetector").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl<'a> ChangeDetector<'a> {
    /// Starts to watch. Calls `see` with changes, on another thread. If changes cannot be seen at
    /// once, calls `notice` with the reason.
    pub fn over(
        dir: PathBuf,
        see: impl Fn(Dirty) + Send + Sync + 'static,
        notice: impl Fn(Option<String>) + 'a,
    ) -> Self {
        let mut detector = Self {
            dir,
            see: Arc::new(see),
            notice: Box::new(notice),
            watcher: Err(WatchError::RootMissing),
            watched: None,
            started_at: Instant::now(),
            schedule: Schedule::default(),
            is_following: false,
        };
        detector.renew();
        detector
    }

    /// Replaces the watcher, for the present directory and everything in it.
    pub fn renew(&mut self) {
        let before = self.watcher.as_ref().err().copied();
        // Dropping the old watcher frees its watches for the new one.
        self.watcher = Err(WatchError::RootMissing);
        self.watched = identity(&self.dir);
        let see = Arc::clone(&self.see);
        self.watcher = Watcher::start(&self.dir, Debounce::default(), move |dirty| see(dirty));
        let now = self.watcher.as_ref().err().copied();
        self.schedule.polls = now.is_some() || is_remote(&self.dir);
        if now != before {
            (self.notice)(now.and_then(notice));
        }
    }

    /// Notes that the folder has nothing to do, so the last scan has ended.
    pub fn is_idle(&mut self) {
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
        self.is_following = true;
        if std::mem::take(&mut worker.has_changed) {
            self.schedule.changed_at = self.started_at.elapsed();
        }
        if !worker.is_scanning() {
            self.is_idle();
        }
        self.schedule.has_unwatched = worker.has_unwatched;
    }

    /// Returns the time until the next [`ChangeDetector::check`].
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
        if !self.is_following {
            self.schedule.changed_at = now;
        }
        let is_moved = identity(&self.dir) != self.watched;
        let is_blind = !is_moved && self.watcher.as_ref().is_ok_and(Watcher::is_blind);
        if is_blind {
            self.watcher = Err(WatchError::Unsupported);
            (self.notice)(notice(WatchError::Unsupported));
        }
        let due = self.schedule.check(now, is_moved || is_blind);
        if is_moved || due == Due::Everything && self.watcher.is_err() {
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
        let mut detector = ChangeDetector::over(root.clone(), move |dirty| drop(sender.send(dirty)), |_| {});
        fs::rename(&root, dir.path().join("away")).expect("free");
        fs::create_dir(&root).expect("free");
        assert_eq!(seen.recv_timeout(Duration::from_secs(30)), Ok(Dirty::Everything));
        detector.renew();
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
        let ((sender, seen), notices) = (mpsc::channel(), std::cell::RefCell::new(Vec::new()));
        let see = move |dirty| drop(sender.send(dirty));
        let mut detector =
            ChangeDetector::over(dir.path().into(), see, |text| notices.borrow_mut().push(text.is_some()));
        detector.set_scan_interval(Some(Duration::MAX));
        let check = |detector: &mut ChangeDetector| detector.check_at(Duration::ZERO);
        assert_eq!(check(&mut detector), Due::Linked);
        fs::write(dir.path().join("x"), b"data").expect("a disk");
        seen.recv_timeout(Duration::from_secs(30)).expect("it is watched");
        detector.watcher.as_mut().expect("it is watched").plant_blindness();
        assert_eq!([check(&mut detector), check(&mut detector)], [Due::Linked, Due::Everything]);
        assert!(notices.borrow().ends_with(&[true, false]) && detector.watcher.is_ok());
    }

    #[test]
    fn the_limit_of_watches_is_named_with_its_remedy() {
        let text = notice(WatchError::TooMany).expect("something to be done");
        assert!(text.contains("sysctl fs.inotify.max_user_watches"), "{text}");
    }
}
