//! The failures (*troubles*) that this device repairs (*heals*) by itself, and what it improves.
//!
//! [`LIST`] describes how each trouble is found, what is done about it, how the result is checked,
//! and how often the remedy may run. The code that finds a trouble calls `Context::trouble`. The
//! code that checks the remedy calls `Context::healed`. Repeated calls of either are harmless.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};

use crate::base::event::Event;

/// A kind of trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    Watcher,
    Folder,
    Index,
    Disk,
    Clock,
    Address,
    Relay,
    SlowRelay,
    Table,
    Answers,
    Shards,
    Copies,
    Store,
    Garbage,
}

impl Trouble {
    pub(crate) fn healing(self) -> &'static Healing {
        LIST.iter().find(|healing| healing.trouble == self).expect("the list has every trouble")
    }
}

/// How a trouble is healed.
pub(crate) struct Healing {
    pub(crate) trouble: Trouble,
    /// Describes the trouble to the user, in a sentence without a full stop.
    pub(crate) found: &'static str,
    pub(crate) detector: &'static str,
    pub(crate) remedy: &'static str,
    pub(crate) check: &'static str,
    pub(crate) limit: &'static str,
}

pub(crate) static LIST: [Healing; 14] = [
    // cs-folder/src/worker/detector/mod.rs
    Healing {
        trouble: Trouble::Watcher,
        found: "The system did not report changes in the folder",
        detector: "the system refuses to watch a directory, or does not report a test access within 20 s",
        remedy: "the folder is scanned, and watched again",
        check: "the system watches it",
        limit: "every 20 s, but scans take at most a tenth of the time",
    },
    // files/mod.rs, driver/folders.rs
    Healing {
        trouble: Trouble::Folder,
        found: "The folder could not be used",
        detector: "its thread ends with an error or a panic",
        remedy: "it is opened again, with a new index if that was damaged",
        check: "it was scanned",
        limit: "every 5 s",
    },
    // archive.rs
    Healing {
        trouble: Trouble::Index,
        found: "The index of the store could not be used",
        detector: "the start or a read finds damage",
        remedy: "the index is rebuilt from the records of the store",
        check: "the store can be read",
        limit: "3 times until the next start",
    },
    // full_disk.rs
    Healing {
        trouble: Trouble::Disk,
        found: "cosync could not write to the state directory",
        detector: "a write fails",
        remedy: "changes wait in memory",
        check: "they are written",
        limit: "every second",
    },
    // clocks.rs
    Healing {
        trouble: Trouble::Clock,
        found: "This device's clock was 12 hours or more ahead",
        detector: "it is compared with the clocks of connected devices",
        remedy: "edits wait, and are dated when the clock is right",
        check: "the clocks are compared again",
        limit: "every minute",
    },
    // network/discovery.rs
    Healing {
        trouble: Trouble::Address,
        found: "The device was not at its known address",
        detector: "all attempts to connect fail",
        remedy: "other devices are asked for a new address",
        check: "the device is connected at another address",
        limit: "after 1 s, and later every minute",
    },
    // cs-transport
    Healing {
        trouble: Trouble::Relay,
        found: "A relay did not answer",
        detector: "a request gets no answer; an idle relay is asked every 20 s, or every 30 s over TCP",
        remedy: "other relays are used",
        check: "all relays answer",
        limit: "after 2 s, and later every 2 minutes",
    },
    // cs-transport, TP-60
    Healing {
        trouble: Trouble::SlowRelay,
        found: "A relay was slow",
        detector: "it takes more than a second to answer",
        remedy: "a faster relay is used, if there is one",
        check: "all relays answer within a second",
        limit: "every 2 s while requests go through relays, and otherwise when the relay is asked next",
    },
    // cs-dht, DHT-16
    Healing {
        trouble: Trouble::Table,
        found: "No device answered a search for addresses",
        detector: "8 requests in a row get no answer",
        remedy: "this device joins the DHT again",
        check: "the nearest devices answer",
        limit: "after 2 s, and later every minute",
    },
    // replication/sync.rs, NODE-8
    Healing {
        trouble: Trouble::Answers,
        found: "The device did not send its changes",
        detector: "it has sent nothing for 15 s, although it has other changes",
        remedy: "all changes are compared again",
        check: "both devices have the same changes",
        limit: "every 15 s",
    },
    // scrub.rs, audits.rs and repair.rs of cs-keeper, NODE-21
    Healing {
        trouble: Trouble::Shards,
        found: "Keepers lacked a part of what they should store",
        detector: "a keeper reads all that it stores once in 30 days, and asks the other keepers \
                   for a sample each hour",
        remedy: "each missing shard is computed from the other shards",
        check: "a keeper has stored it",
        limit: "every hour, or less often for a large backup, at 8 MB/s at most",
    },
    // backup/confirmed.rs, NODE-38
    Healing {
        trouble: Trouble::Copies,
        found: "A keeper may have lost files",
        detector: "it reports a loss, cannot return samples, was restored from a backup, was revoked, or stays away",
        remedy: "keepers are asked about every file, and get what they lack",
        check: "they confirm every file",
        limit: "within 10 minutes of a loss, and then less and less often",
    },
    // node/stores/mod.rs, NODE-140
    Healing {
        trouble: Trouble::Store,
        found: "A disk or a bucket could not be used",
        detector: "a request to it fails, after four attempts if that may help",
        remedy: "it is listed again, and gets what it lacks",
        check: "it can be read and written",
        limit: "after 5 s, and later every few minutes",
    },
    // health/upkeep.rs
    Healing {
        trouble: Trouble::Garbage,
        found: "Most of the store was outdated",
        detector: "the store is read when its size has doubled and no folder is busy",
        remedy: "the store is written again without the outdated records",
        check: "the index is rebuilt from the new store",
        limit: "each time that the size has doubled",
    },
];

/// What a trouble concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Of {
    /// This device.
    Me,
    Space(SpaceId),
    Peer(NodeId),
    Member(SpaceId, NodeId),
}

/// The last occurrence of a trouble.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Case {
    pub(crate) since: Duration,
    pub(crate) healed_at: Option<Duration>,
    /// How often the trouble has occurred since the start.
    pub(crate) times: u32,
}

/// The troubles since the start. They concern only this device, its spaces and their members, so
/// the map stays small.
#[derive(Debug, Default)]
pub(crate) struct Troubles(BTreeMap<(Trouble, Of), Case>);

impl Troubles {
    /// Notes a trouble that began at `since`, unless it is known and not healed.
    pub(crate) fn begin(&mut self, since: Duration, trouble: Trouble, of: Of) {
        let new = Case { since, healed_at: None, times: 0 };
        let case = self.0.entry((trouble, of)).or_insert(new);
        if case.times == 0 || case.healed_at.is_some() {
            *case = Case { times: case.times.saturating_add(1), ..new };
        }
    }

    pub(crate) fn has(&self, trouble: Trouble, of: Of) -> bool {
        self.0.get(&(trouble, of)).is_some_and(|case| case.healed_at.is_none())
    }

    /// Notes that a trouble is over. Returns the event to log, if the trouble was there.
    pub(crate) fn end(&mut self, now: Duration, trouble: Trouble, of: Of) -> Option<Event> {
        let case = self.0.get_mut(&(trouble, of)).filter(|case| case.healed_at.is_none())?;
        case.healed_at = Some(now);
        let space = match of {
            Of::Space(space) | Of::Member(space, _) => Some(space),
            Of::Me | Of::Peer(_) => None,
        };
        Some(Event::Healed { space, what: trouble.healing().found, took: now.saturating_sub(case.since) })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&(Trouble, Of), &Case)> {
        self.0.iter()
    }
}

/// What was improved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Improved {
    /// The round trip to the nearest hub, in milliseconds.
    Hub,
    /// The round trip to a neighbour in a large space, in milliseconds.
    Neighbour,
    /// The same, for a neighbour that was tried and dropped again.
    NeighbourUndone,
    /// The bytes of half-empty segments at keepers.
    Segments,
    /// The bytes of the store's log.
    Store,
}

/// The last improvement of each kind: its time, and the values before and after.
pub(crate) type Improvements = BTreeMap<Improved, (Duration, [u64; 2])>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_has_each_trouble_once() {
        assert!(LIST.windows(2).all(|two| two[0].trouble < two[1].trouble));
    }
}
