//! Copies and parts of the file system in memory.

use std::sync::{Arc, Mutex};

use super::MemVfs;
use crate::disk::Lodging;
use crate::values::RelPath;

impl MemVfs {
    /// Returns a copy of the directory that changes independently.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self { state: Arc::new(Mutex::new(self.lock().clone())), ..self.clone() }
    }

    /// Gives all files new inode numbers and the present ctime, as when they are copied back from a
    /// backup. The numbers begin above `first`. All changes become durable.
    pub fn renumber(&self, first: u64) {
        let mut state = self.lock();
        let tree = &mut state.now;
        tree.names.values_mut().for_each(|inode| *inode += first);
        tree.inodes = std::mem::take(&mut tree.inodes).into_iter().map(|(n, it)| (n + first, it)).collect();
        // This clock stands still while that of the machine is behind it, and copying takes time.
        tree.clock_ns += 1;
        tree.inodes.values_mut().for_each(|inode| inode.ctime_ns = tree.clock_ns);
        tree.next_inode += first;
        state.durable = state.now.clone();
        state.since.clear();
        state.must_last.clear();
        state.unsynced.clear();
    }

    /// Returns a directory in this one. Both share their files, faults and clock. Faults name paths
    /// of the whole file system. The directory may be a [`Lodging`].
    #[must_use]
    pub fn below(&self, dir: &RelPath) -> Self {
        match Lodging::at(dir) {
            None => Self { root: Some(self.whole(dir)), lodging: None, ..self.clone() },
            lodging => Self { lodging, ..self.clone() },
        }
    }

    /// Returns the nearest directory around this one that has an entry, with the place in it.
    pub(super) fn nearest_with(&self, name: &[u8]) -> Option<(Self, RelPath)> {
        let root = self.root.as_ref()?;
        let has = |top: &Option<RelPath>| {
            RelPath::under(top.as_ref(), name).is_ok_and(|entry| self.lock().find_local(&entry).is_ok())
        };
        let top = [None].into_iter().chain(root.ancestors().map(Some)).filter(has).last()?;
        let place = &root.as_bytes()[top.as_ref().map_or(0, |top| top.as_bytes().len() + 1)..];
        Some((Self { root: top, lodging: None, ..self.clone() }, RelPath::new(place).ok()?))
    }

    /// Returns the path in the whole file system.
    pub(crate) fn whole(&self, path: &RelPath) -> RelPath {
        let path = &*Lodging::real(self.lodging.as_ref(), path);
        match &self.root {
            Some(root) => {
                let whole = RelPath::new([root.as_bytes(), b"/", path.as_bytes()].concat());
                whole.expect("the directories of tests are not so deep")
            }
            None => path.clone(),
        }
    }
}
