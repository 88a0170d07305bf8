//! Decides when a replaced file may be packed.
//!
//! A program that has the file open may still write to it, so it stays a plain file until it is
//! closed. The system may hide some programs, such as those of other users. Then the file also
//! waits for as long as it had been unchanged, up to a day.

use std::collections::BTreeSet;

use crate::index::SourceId;
use crate::record::Kept;
use crate::source::kept_path;
use crate::vfs::OpenNames;
use crate::{KEPT, Vfs, own};

/// Files are due at multiples of this many milliseconds. So many of them share one pack, and one
/// list of open files.
const ROUND_MS: u64 = 2_000;

/// The wait before an open file is checked again.
const AGAIN_MS: u64 = 60_000;

/// The longest wait for programs that the system hides.
const HIDDEN_MS: u64 = 24 * 3600 * 1000;

/// The plain files among the old versions that may be packed. Times are Unix milliseconds.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    due: BTreeSet<(u64, SourceId)>,
    /// The open files in `kept/`, and when they were listed.
    open: Option<(u64, OpenNames)>,
}

impl Queue {
    pub(crate) fn add(&mut self, source: SourceId, kept: &Kept) {
        self.due
            .insert(((kept.kept_unix_ms - kept.kept_unix_ms % ROUND_MS).saturating_add(ROUND_MS), source));
    }

    /// Tries a file again in a while.
    pub(crate) fn put_off(&mut self, source: SourceId, unix_ms: u64) {
        self.due.insert((unix_ms.saturating_add(AGAIN_MS), source));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.due.is_empty()
    }

    /// Takes the next file whose time has come.
    pub(crate) fn next(&mut self, unix_ms: u64) -> Option<SourceId> {
        let (due_ms, source) = self.due.first().copied().filter(|(due_ms, _)| *due_ms <= unix_ms)?;
        self.due.pop_first();
        // No program opens a file in `kept/`, so a list holds for all files that were there before.
        self.open.take_if(|(listed_ms, _)| !(due_ms..=unix_ms).contains(listed_ms));
        Some(source)
    }

    /// Whether no program can still write to the file that [`Self::next`] returned. Otherwise the
    /// file is queued again.
    pub(crate) fn is_closed(&mut self, vfs: &impl Vfs, source: SourceId, kept: &Kept, unix_ms: u64) -> bool {
        let (_, open) = self.open.get_or_insert_with(|| (unix_ms, vfs.open_names(&own(&[KEPT]))));
        let unchanged_ms = kept.kept_unix_ms.saturating_sub((kept.stat.mtime_ns / 1_000_000).max(0) as u64);
        let trusted_ms = kept.kept_unix_ms.saturating_add(unchanged_ms.min(HIDDEN_MS));
        if open.names.contains(kept_path(source).name()) {
            self.put_off(source, unix_ms);
        } else if !open.is_complete && unix_ms < trusted_ms {
            self.due.insert((trusted_ms, source));
        } else {
            return true;
        }
        false
    }
}
