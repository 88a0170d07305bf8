//! Dates the edits that a user made while the node did not run (NODE-55).
//!
//! In a conflict, folders show the version with the latest time. So an edit must have the time at
//! which it was made, and not that of the scan that found it.

use cs_folder::{Content, FileVersion};
use cs_identity::OpId;

use crate::base::context::Context;

/// The time in which nothing watched the folder.
#[derive(Debug, Default)]
pub(crate) struct Unwatched {
    /// The hybrid time of the last version that was stored at the start. `None` if there was none.
    since: Option<u64>,
    /// Counts the edits, so that files with one modification time get different hybrid times.
    dated: u16,
}

impl Unwatched {
    /// Notes the time of a version that is stored when the node starts.
    pub(crate) fn note_stored(&mut self, clock: u64) {
        self.since = self.since.max(Some(clock));
    }

    /// Returns the hybrid time for a version that the first scan found, and that supersedes `deps`.
    /// `None` if its modification time does not show when it came to its path.
    pub(crate) fn clock_of(&mut self, cx: &Context, version: &FileVersion, deps: &[OpId]) -> Option<u64> {
        let Content::File { mtime_ns, .. } = version.content else { return None };
        // Renames and rollbacks belong to deletions, which have the time of the scan.
        let is_plain = !version.is_rollback() && version.departure().is_none() && version.origin().is_none();
        let earliest = self.since.filter(|_| is_plain)? + 1;
        let edited = u64::try_from(mtime_ns / 1_000_000).unwrap_or(0) << 16;
        self.dated = self.dated.wrapping_add(1);
        let clock = edited.max(earliest).saturating_add(self.dated.into());
        (clock >> 16 < cx.unix_ms() && (edited >= earliest || !deps.is_empty())).then_some(clock)
    }
}
