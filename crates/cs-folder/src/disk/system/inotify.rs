//! The events of a folder on Linux, which needs a watch for each directory (inotify(7)).
//!
//! The `notify` crate, which serves the other systems, takes a thread for each folder here, and
//! 600 bytes for each directory. It also cannot leave out the directories of downloads.

use std::collections::BTreeMap;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token, Waker};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
use rustix::io::{Errno, Result};

use crate::disk::WatchError;
use crate::disk::watch::Seen;
use crate::values::{RESERVED, RelPath, is_reserved};

/// Reads, including our own scans, must not trigger a scan. Closing a file after writing must, since
/// there is no other event for changes through a memory map.
const WATCHED: WatchFlags = WatchFlags::ALL_EVENTS
    .difference(WatchFlags::ACCESS.union(WatchFlags::OPEN).union(WatchFlags::CLOSE_NOWRITE))
    .union(WatchFlags::ONLYDIR.union(WatchFlags::DONT_FOLLOW));

/// A directory of the folder. `None` is the root.
type Dir = Option<RelPath>;

pub(crate) struct EventSource {
    root: PathBuf,
    queue: Arc<OwnedFd>,
    /// The directory of each watch. A directory that moves keeps the number of its watch.
    dirs: BTreeMap<i32, Dir>,
}

impl EventSource {
    /// Whether each rename is reported with both of its names.
    pub(crate) const PAIRS_RENAMES: bool = true;

    pub(crate) fn open(root: &Path) -> std::result::Result<Self, WatchError> {
        let open = || {
            let queue = Arc::new(inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?);
            let mut source = Self { root: root.to_owned(), queue, dirs: BTreeMap::new() };
            source.watch_below(None).map(|()| source)
        };
        open().map_err(|errno| match errno {
            Errno::NOSPC => WatchError::TooMany,
            Errno::NOENT => WatchError::RootMissing,
            _ => WatchError::Unsupported,
        })
    }

    pub(crate) fn register(&self, registry: &Registry, token: Token, _: &Arc<Waker>) -> std::io::Result<()> {
        registry.register(&mut SourceFd(&self.queue.as_raw_fd()), token, Interest::READABLE)
    }

    /// Passes on all events that wait.
    pub(crate) fn drain(&mut self, see: &mut dyn FnMut(Seen)) {
        let mut buffer = [MaybeUninit::uninit(); 16 << 10];
        let mut reader = Reader::new(Arc::clone(&self.queue), &mut buffer);
        loop {
            match reader.next() {
                Ok(event) => self.follow(&event).unwrap_or(Some(Seen::Lost)).into_iter().for_each(&mut *see),
                Err(Errno::AGAIN) => return,
                Err(_) => return see(Seen::Lost),
            }
        }
    }

    /// Updates the watches after an event, and returns its meaning.
    fn follow(&mut self, event: &inotify::Event<'_>) -> Result<Option<Seen>> {
        let has = |flags| event.events().intersects(flags);
        let Some(dir) = self.dirs.get(&event.wd()) else {
            return Ok(has(ReadFlags::QUEUE_OVERFLOW).then_some(Seen::Lost));
        };
        let Some(name) = event.file_name() else {
            return match dir.clone() {
                _ if !has(ReadFlags::IGNORED | ReadFlags::MOVE_SELF) => Ok(None),
                // The root was renamed, removed or unmounted. Another directory may be there.
                None => Ok(Some(Seen::Lost)),
                Some(dir) if has(ReadFlags::MOVE_SELF) => self.check_moved(event.wd(), dir).map(|()| None),
                Some(dir) => {
                    self.dirs.remove(&event.wd());
                    // After an unmount, the directory below the mount is there.
                    self.watch_below(Some(dir.clone())).map(|()| Some(Seen::Changed(dir)))
                }
            };
        };
        // A scan of the directory reports a path that is too long.
        let Ok(path) = RelPath::under(dir.as_ref(), name.to_bytes()) else {
            return Ok(dir.clone().map(Seen::Changed));
        };
        let path_if_new = has(ReadFlags::ISDIR).then(|| Some(path.clone())).filter(|dir| {
            // New permissions may have made a directory readable.
            has(ReadFlags::CREATE | ReadFlags::MOVED_TO)
                || has(ReadFlags::ATTRIB) && self.watch(dir).is_ok_and(|it| !self.dirs.contains_key(&it))
        });
        path_if_new.into_iter().try_for_each(|dir| self.watch_below(dir))?;
        Ok(Some(match (has(ReadFlags::MOVED_FROM), has(ReadFlags::MOVED_TO)) {
            (true, _) => Seen::Left(path, event.cookie() as usize),
            (_, true) => Seen::Came(path, event.cookie() as usize),
            _ => Seen::Changed(path),
        }))
    }

    /// Ends the watches in a directory that has left the folder. If it has moved inside the folder,
    /// an earlier event has given it its new name, or a later one watches it again.
    fn check_moved(&mut self, watch: i32, top: RelPath) -> Result<()> {
        if self.watch(&Some(top.clone())) == Ok(watch) {
            return Ok(());
        }
        for (watch, _) in self.dirs.extract_if(.., |_, dir| dir.as_ref().is_some_and(|dir| top.holds(dir))) {
            // The watch has ended if the directory was removed meanwhile.
            let _ = inotify::remove_watch(&self.queue, watch);
        }
        self.watch_below(Some(top))
    }

    /// Watches a directory and those below it, each before it is listed.
    fn watch_below(&mut self, top: Dir) -> Result<()> {
        let mut left = vec![top];
        while let Some(dir) = left.pop() {
            if dir.as_ref().is_some_and(|dir| is_reserved(dir) && dir.as_bytes() != RESERVED.as_bytes()) {
                continue;
            }
            match self.watch(&dir) {
                Ok(watch) => drop(self.dirs.insert(watch, dir.clone())),
                Err(errno) if errno == Errno::NOSPC || dir.is_none() => return Err(errno),
                // The directory is gone again, or cannot be read. A scan finds that out too.
                Err(_) => continue,
            }
            let entries = self.place(&dir).read_dir().into_iter().flatten().map_while(|entry| entry.ok());
            for entry in entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
                left.extend(RelPath::under(dir.as_ref(), entry.file_name().as_encoded_bytes()).map(Some));
            }
        }
        Ok(())
    }

    fn watch(&self, dir: &Dir) -> Result<i32> {
        // Without `MASK_ADD`, a watch that exists loses the events that come during this call.
        inotify::add_watch(&self.queue, self.place(dir), WATCHED | WatchFlags::MASK_ADD)
    }

    fn place(&self, dir: &Dir) -> PathBuf {
        dir.as_ref().map_or_else(|| self.root.clone(), |dir| dir.place_in(&self.root))
    }

    /// Makes this source report nothing any more.
    #[cfg(test)]
    pub(crate) fn plant_blindness(&mut self) {
        self.dirs.clear();
    }
}
