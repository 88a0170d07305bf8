//! The synced files that have changed or left while they were ignored. The core must not count them as copies.
//!
//! Their entries stay in the index, as the base of an edit that is released later.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::folder::withdrawn::Withdrawn;
use crate::index::Index;
use crate::values::{IndexError, RelPath, Stat};

#[derive(Debug, Default)]
pub(crate) struct Stale {
    paths: BTreeSet<RelPath>,
    /// Those of them that the core does not know of yet.
    unreported: BTreeSet<RelPath>,
}

impl Stale {
    /// Finds those at and below an ignored path.
    pub(crate) fn find(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        withdrawn: &Withdrawn,
        top: &RelPath,
    ) -> Result<(), IndexError> {
        index.walk(&top.key(), |path, entry| {
            let is_changed = |was: Stat| {
                !vfs.stat(&path).is_ok_and(|is| is.may_be_copy(&was) && is.ctime_ns == was.ctime_ns)
            };
            let is_inside = top.holds(&path);
            let is_file = entry.source.is_some() && !self.paths.contains(&path);
            let differs = || match entry.pending {
                // The edit was read before the path was ignored.
                true => withdrawn.contains(&path) && !entry.versions.is_empty(),
                false => entry.stat.is_some_and(is_changed),
            };
            if is_inside && is_file && differs() {
                self.paths.insert(path.clone());
                self.unreported.insert(path);
            }
            is_inside
        })
    }

    /// Returns whether the path was stale.
    pub(crate) fn remove(&mut self, path: &RelPath) -> bool {
        self.unreported.remove(path);
        self.paths.remove(path)
    }

    pub(crate) fn take_unreported(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.unreported)
    }
}
