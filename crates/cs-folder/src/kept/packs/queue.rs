//! Decides when a replaced file may be packed.
//!
//! A program that has the file open may still write to it, so it stays a plain file until it is
//! closed. The system may hide some programs, such as those of other users. Then the file also
//! waits for as long as it had been unchanged, up to a day.

use std::collections::BTreeSet;

use crate::disk::{OpenNames, Vfs};
use crate::index::SourceId;
use crate::index::record::Kept;
use crate::values::{KEPT, kept_path, own};

/// Files are due at multiples of this many milliseconds. So many of them share one pack, and one
/// list of open files.
const ROUND_MS: u64 = 2_000;

/// The wait before an open file is checked again.
const AGAIN_MS: u64 = 60_000;

/// In a folder inside another one, files are due this much later. The outer folder must copy them first.
const OUTER_MS: u64 = 60_000;

/// The longest wait for programs that the system hides.
const HIDDEN_MS: u64 = 24 * 3600 * 1000;

/// The plain files among the old versions that may be packed. Times are Unix milliseconds.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    due: BTreeSet<(u64, Waiting)>,
    /// The open files in `kept/`, and when they were listed.
    open: Option<(u64, OpenNames)>,
    /// When the driver last woke the folder. Earlier times need no timer.
    pub(crate) woken_ms: u64,
    pub(crate) has_outer: bool,
}

/// A file in the queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Waiting {
    pub(crate) source: SourceId,
    /// From this time on, hidden programs are taken to have closed it.
    trusted_ms: u64,
}

impl Queue {
    /// Adds a file that had not changed since `changed_ns` when it was replaced.
    pub(crate) fn add(&mut self, source: SourceId, kept: &Kept, changed_ns: i64) {
        let kept_ms = kept.kept_unix_ms;
        let unchanged_ms = kept_ms.saturating_sub(u64::try_from(changed_ns / 1_000_000).unwrap_or(0));
        let trusted_ms = kept_ms.saturating_add(unchanged_ms.min(HIDDEN_MS));
        self.add_after(kept_ms, Waiting { source, trusted_ms });
        self.open = None;
    }

    fn add_after(&mut self, unix_ms: u64, file: Waiting) {
        self.due.insert(((unix_ms - unix_ms % ROUND_MS).saturating_add(ROUND_MS), file));
    }

    /// Tries a file again in a while.
    pub(crate) fn put_off(&mut self, file: Waiting, unix_ms: u64) {
        self.add_after(unix_ms.saturating_add(AGAIN_MS), file);
    }

    /// Tries a file again when it is twice as old. So one that must stay lets the disk sleep.
    pub(crate) fn back_off(&mut self, file: Waiting, kept: &Kept, unix_ms: u64) {
        self.add_after(unix_ms.saturating_add(unix_ms.saturating_sub(kept.kept_unix_ms)), file);
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = Waiting> {
        self.due.iter().map(|(_, file)| *file)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.due.is_empty()
    }

    /// Returns when the driver should wake the folder for the next file.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.first().map(|(due_ms, _)| due_ms).filter(|due_ms| *due_ms > self.woken_ms)
    }

    fn first(&self) -> Option<(u64, Waiting)> {
        let later_ms = if self.has_outer { OUTER_MS } else { 0 };
        self.due.first().map(|(due_ms, file)| (due_ms.saturating_add(later_ms), *file))
    }

    /// Takes the next file whose time has come.
    pub(crate) fn next(&mut self, unix_ms: u64) -> Option<Waiting> {
        let (due_ms, file) = self.first().filter(|(due_ms, _)| *due_ms <= unix_ms)?;
        self.due.pop_first();
        // No program opens a file in `kept/`, so a list holds for all files that were there before.
        self.open.take_if(|(listed_ms, _)| !(due_ms..=unix_ms).contains(listed_ms));
        Some(file)
    }

    /// Whether no hidden program can still write to the file that [`Self::next`] returned. Otherwise the
    /// file is queued again.
    pub(crate) fn is_closed(&mut self, vfs: &impl Vfs, file: Waiting, unix_ms: u64) -> bool {
        let may_hide = !self.open_names(vfs, unix_ms).is_complete && unix_ms < file.trusted_ms;
        if may_hide {
            self.add_after(file.trusted_ms, file);
        }
        !may_hide
    }

    /// Whether a program is seen to have that file open. It is then queued again.
    pub(crate) fn is_open(&mut self, vfs: &impl Vfs, file: Waiting, unix_ms: u64) -> bool {
        let is_open = self.open_names(vfs, unix_ms).names.contains(kept_path(file.source).name());
        if is_open {
            self.put_off(file, unix_ms);
        }
        is_open
    }

    fn open_names(&mut self, vfs: &impl Vfs, unix_ms: u64) -> &OpenNames {
        &self.open.get_or_insert_with(|| (unix_ms, vfs.open_names(&own(&[KEPT])))).1
    }
}
