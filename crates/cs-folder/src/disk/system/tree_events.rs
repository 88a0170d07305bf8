//! The events of a folder on the systems that watch a whole tree, through the `notify` crate.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, OnceLock};

use mio::{Registry, Token, Waker};
use notify::event::{ModifyKind, RenameMode};
use notify::{
    Config, ErrorKind, Event, EventKind, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher,
};

use crate::disk::WatchError;
use crate::disk::watch::Seen;
use crate::values::RelPath;

pub(crate) struct EventSource {
    root: PathBuf,
    _watcher: RecommendedWatcher,
    events: Receiver<notify::Result<Event>>,
    waker: Arc<OnceLock<Arc<Waker>>>,
}

impl EventSource {
    /// macOS does not say which two names belong together, and Windows does only within one directory.
    pub(crate) const PAIRS_RENAMES: bool = false;

    pub(crate) fn open(root: &Path) -> Result<Self, WatchError> {
        let ((sender, events), waker) = (channel(), Arc::<OnceLock<Arc<Waker>>>::default());
        let shared = Arc::clone(&waker);
        let forward = move |event| {
            // There is no receiver while the watcher is dropped.
            let _ = (sender.send(event), shared.get().map(|waker| waker.wake()));
        };
        let config = Config::default().with_follow_symlinks(false).with_event_kinds(EventKindMask::CORE);
        let fault = |error: notify::Error| match error.kind {
            ErrorKind::PathNotFound => WatchError::RootMissing,
            _ => WatchError::Unsupported,
        };
        let mut watcher = RecommendedWatcher::new(forward, config).map_err(fault)?;
        watcher.watch(root, RecursiveMode::Recursive).map_err(fault)?;
        Ok(Self { root: root.to_owned(), _watcher: watcher, events, waker })
    }

    pub(crate) fn register(&self, _: &Registry, _: Token, waker: &Arc<Waker>) -> std::io::Result<()> {
        self.waker.get_or_init(|| Arc::clone(waker)).wake()
    }

    /// Passes on all events that wait.
    pub(crate) fn drain(&mut self, see: &mut dyn FnMut(Seen)) {
        for event in self.events.try_iter() {
            match event {
                Ok(event) if !event.need_rescan() => {
                    event.paths.iter().filter_map(|path| self.meaning(&event, path)).for_each(&mut *see);
                }
                // On Windows, an error also ends the watch.
                _ => see(Seen::Lost),
            }
        }
    }

    fn meaning(&self, event: &Event, place: &Path) -> Option<Seen> {
        use {EventKind::Modify, ModifyKind::Name};
        if place == self.root {
            // The root was renamed, removed or unmounted. Another directory may be there.
            return matches!(event.kind, EventKind::Remove(_) | Modify(Name(_))).then_some(Seen::Lost);
        }
        let Some(path) = RelPath::inside(&self.root, place) else { return Some(Seen::Lost) };
        let is_dir = || place.symlink_metadata().is_ok_and(|found| found.is_dir());
        match event.kind {
            // Windows also reports the new time of a directory whose entry has changed. A scan of
            // it would include everything below it.
            Modify(ModifyKind::Any) if cfg!(windows) && is_dir() => None,
            Modify(Name(RenameMode::From)) => Some(Seen::Left(path, event.tracker().unwrap_or(0))),
            Modify(Name(RenameMode::To)) => Some(Seen::Came(path, event.tracker().unwrap_or(0))),
            _ => Some(Seen::Changed(path)),
        }
    }
}
