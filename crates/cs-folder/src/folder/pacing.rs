//! Makes versions of a file less often while it changes all the time, as a log does.
//!
//! A *streak* is a series of changes with only short gaps. Its first changes are read at once, so a
//! person's saves never wait. After these, the time between two reads grows with the age of the
//! streak. The last change is read as soon as the streak has ended.

use std::collections::BTreeMap;

use crate::values::{RelPath, Stat};

/// A gap of this many milliseconds ends a streak.
const GAP_MS: u64 = 1_500;

/// The number of changes in a streak that are read at once.
const AT_ONCE: u32 = 20;

/// The time between two reads is this share of the age of the streak, up to `PAUSE_MAX_MS`.
const AGE_SHARE: u64 = 4;
const PAUSE_MAX_MS: u64 = 20_000;

/// The most streaks that are followed. Changes of further files are read at once.
const STREAKS_MAX: usize = 1024;

/// The files that have just changed. Times are Unix milliseconds.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    /// Only a driver with a timer can read a file later.
    pub(crate) is_on: bool,
    streaks: BTreeMap<RelPath, Streak>,
}

#[derive(Debug)]
struct Streak {
    began_ms: u64,
    changes: u32,
    /// The file after its last change, and when that was seen.
    stat: Stat,
    changed_ms: u64,
    read_ms: u64,
    /// Whether a change waits, and no scan for it is planned.
    is_waiting: bool,
}

impl Streak {
    /// Also false if the clock was set back.
    fn goes_on(&self, now: u64) -> bool {
        (self.changed_ms..self.changed_ms + GAP_MS).contains(&now)
    }

    fn due_ms(&self) -> u64 {
        let pause = (self.read_ms.saturating_sub(self.began_ms) / AGE_SHARE).min(PAUSE_MAX_MS);
        (self.read_ms + pause).min(self.changed_ms + GAP_MS)
    }
}

impl Pacing {
    /// Notes that a file differs from its last version. Returns whether it must not be read yet.
    pub(crate) fn puts_off(&mut self, path: &RelPath, stat: &Stat, now: u64) -> bool {
        let has_room = self.streaks.len() < STREAKS_MAX;
        let Some(streak) = self.streaks.get_mut(path).filter(|streak| streak.goes_on(now)) else {
            self.streaks.remove(path);
            if self.is_on && has_room {
                let new = Streak {
                    began_ms: now,
                    changes: 1,
                    stat: *stat,
                    changed_ms: now,
                    read_ms: now,
                    is_waiting: false,
                };
                self.streaks.insert(path.clone(), new);
            }
            return false;
        };
        if streak.stat != *stat {
            (streak.stat, streak.changed_ms, streak.changes) = (*stat, now, streak.changes.saturating_add(1));
        }
        streak.is_waiting = streak.changes > AT_ONCE && now < streak.due_ms();
        if !streak.is_waiting {
            streak.read_ms = now;
        }
        streak.is_waiting
    }

    /// Lets the next scan read the files at and below a path, or all. Something waits for them.
    pub(crate) fn hurry(&mut self, top: Option<&RelPath>) {
        let meant = self.streaks.iter_mut().filter(|(path, _)| top.is_none_or(|top| top.holds(path)));
        meant.for_each(|(_, streak)| streak.read_ms = streak.began_ms);
    }

    /// Returns when the next file must be read.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.streaks.values().filter(|streak| streak.is_waiting).map(Streak::due_ms).min()
    }

    /// Forgets the streaks that have ended. Returns whether a scan must now read a file.
    pub(crate) fn take_due(&mut self, now: u64) -> bool {
        let mut is_due = false;
        self.streaks.retain(|_, streak| {
            if streak.due_ms() <= now || !streak.goes_on(now) {
                is_due |= std::mem::take(&mut streak.is_waiting);
            }
            streak.goes_on(now)
        });
        is_due
    }
}
