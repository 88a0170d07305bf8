//! Collects the events of one folder, and decides when they are reported.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::disk::{Debounce, Dirty};
use crate::values::{LOCAL_IGNORE_FILE, RelPath, is_reserved};

/// With more changed paths than this, [`Dirty::Everything`] is reported.
const MAX_PATHS: usize = 4096;

/// What the system reports.
#[derive(Debug)]
pub(crate) enum Seen {
    Changed(RelPath),
    /// The old name of a rename, and the number that the system has given to that rename.
    Left(RelPath, usize),
    /// Its new name.
    Came(RelPath, usize),
    /// Events were lost, a watch has ended, or the root has moved. The watcher must be replaced.
    Lost,
}

/// The events since the last report.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    paths: BTreeSet<RelPath>,
    is_all: bool,
    /// The times of the first and of the last event.
    span: Option<(Instant, Instant)>,
    /// The old names of renames, less the new names.
    unpaired: i64,
}

impl Gathering {
    pub(super) fn add(&mut self, now: Instant, seen: Seen) {
        let departures =
            i64::from(matches!(seen, Seen::Left(..))) - i64::from(matches!(seen, Seen::Came(..)));
        match seen {
            Seen::Lost => self.is_all = true,
            Seen::Changed(path) | Seen::Left(path, _) | Seen::Came(path, _) => match is_reserved(&path) {
                true if path.as_bytes() != LOCAL_IGNORE_FILE.as_bytes() => return,
                false if self.paths.len() < MAX_PATHS => drop(self.paths.insert(path)),
                _ => self.is_all = true,
            },
        }
        self.unpaired += departures;
        self.span.get_or_insert((now, now)).1 = now;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.span.is_none()
    }

    /// Returns the report if it is due.
    pub(super) fn take(&mut self, now: Instant, debounce: Debounce) -> Option<Dirty> {
        let (first, last) = self.span?;
        // One scan must see both names of a rename, or it reports a deletion. On a busy machine, the
        // new name may come late.
        let is_quiet = self.unpaired <= 0 && now - last >= debounce.quiet_interval;
        let due = (is_quiet || now - first >= debounce.latest_after).then(|| std::mem::take(self))?;
        Some(if due.is_all { Dirty::Everything } else { Dirty::Paths(due.paths) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> RelPath {
        RelPath::new(text).expect("a path")
    }

    /// Returns what is reported when these events are followed by a short pause.
    fn report(events: impl IntoIterator<Item = Seen>) -> Option<Dirty> {
        let (now, debounce, mut gathering) = (Instant::now(), Debounce::default(), Gathering::default());
        events.into_iter().for_each(|seen| gathering.add(now, seen));
        assert_eq!(gathering.take(now, debounce), None);
        gathering.take(now + debounce.quiet_interval, debounce)
    }

    #[test]
    fn lost_events_lead_to_a_scan_of_everything() {
        assert_eq!(report([Seen::Changed(path("a"))]), Some(Dirty::Paths([path("a")].into())));
        assert_eq!(report([Seen::Lost, Seen::Changed(path("a"))]), Some(Dirty::Everything));
    }

    #[test]
    fn the_old_name_of_a_rename_waits_for_the_new_one() {
        assert_eq!(report([Seen::Left(path("a"), 1)]), None);
        let both = Dirty::Paths(["a", "b"].map(path).into());
        assert_eq!(report([Seen::Left(path("a"), 1), Seen::Came(path("b"), 1)]), Some(both));
    }

    #[test]
    fn of_the_own_files_only_the_ignore_rules_lead_to_a_scan() {
        let reports = [".cosync/folder", ".cosync/ignore"].map(|own| report([Seen::Changed(path(own))]));
        assert_eq!(reports, [None, Some(Dirty::Everything)]);
    }
}
