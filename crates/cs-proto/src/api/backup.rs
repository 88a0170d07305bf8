//! Whether a space is backed up, how far back one can go, and moments that have a name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The options of [`Call::Backups`](crate::api::Call::Backups).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BackupsQuery {
    /// The name or ID of the space.
    pub space: Option<String>,
    /// Whether the list is for one space. `space` may then be left out if there is only one.
    pub is_for_one: bool,
    /// The path whose retention is meant. `None` is the top of the space.
    pub path: Option<String>,
}

/// The backups of the spaces that this device can read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Backups {
    /// One for each space.
    pub backups: Vec<Backup>,
}

/// The backup and the old versions of one space.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Backup {
    /// The ID of the space.
    pub space: String,
    /// The number of files that a recovery would not bring back now. `None` without keepers.
    pub not_backed_up: Option<u64>,
    /// How many of these were on a disk when it was last plugged in, within the last week.
    pub on_unplugged_disk: u64,
    /// How many more of these may be in a backup that this device does not reach.
    pub unknown: u64,
    /// Each disk, each bucket, and the keeper machines.
    pub each: Vec<SingleBackup>,
    /// Why not, and what to do.
    pub why: Option<String>,
    /// The policy, as the text of a [`Retention`](crate::api::Retention).
    pub retention: String,
    /// The time since which all versions that the policy keeps still exist, in Unix milliseconds. With
    /// keepers, that is about them. Otherwise it is about the old versions of this device.
    pub complete_since_unix_ms: u64,
    /// The number of changes that this node cannot decrypt, or whose earlier ones are missing.
    pub unread: u64,
    /// The moments that stay until they are released, in Unix milliseconds, by their names.
    pub moments: BTreeMap<String, u64>,
}

impl Backup {
    /// Returns the number of files that a backup is known to lack.
    #[must_use]
    pub fn lacking(&self) -> u64 {
        self.not_backed_up.unwrap_or(0).saturating_sub(self.on_unplugged_disk + self.unknown)
    }
}

/// One disk, one bucket, or all keeper machines of a space together. Times are in Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SingleBackup {
    /// The ID of the disk or bucket. `None` for the machines.
    pub store: Option<String>,
    /// Its address, or the names of the machines.
    pub name: String,
    /// Whether this device can use it now.
    pub reach: BackupReach,
    /// How many of the present files it would not bring back. `None` if that is not known.
    pub lacking: Option<u64>,
    /// Whether a policy gives it only some shards, so that it needs the other keepers.
    pub is_part: bool,
    /// When a device last reached it.
    pub seen_unix_ms: Option<u64>,
    /// When it was last known to have every file.
    pub complete_unix_ms: Option<u64>,
    /// The IDs of the recovery keys that are known to open it, the newest first.
    pub keys: Vec<String>,
    /// Whether the space has a newer key than these.
    pub lacks_newest_key: bool,
    /// Whether the last check could not read old versions that it should have.
    pub has_lost_versions: bool,
    /// In the report of a check that reads: how many old versions it lacks that it once had, or that another
    /// backup in reach has.
    pub lacking_versions: u64,
    /// The path of one of them.
    pub lacking_example: Option<String>,
    /// How many old versions it lacked in its last good check, and is not known to have had.
    pub verified_without: u64,
    /// When a check last read it and found no fault.
    pub verified_unix_ms: Option<u64>,
    /// How many millionths of it that check has read.
    pub verified_ppm: u32,
}

/// Whether this device can use a [`SingleBackup`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum BackupReach {
    /// It answers.
    Connected,
    /// It should work, and does not. That fails a check.
    Unusable,
    /// It is unplugged, or only other devices use it.
    #[default]
    #[serde(other)]
    Away,
}

/// The options of [`Call::NameMoment`](crate::api::Call::NameMoment).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NameMoment {
    /// The name or ID of the space. It may be left out if there is only one.
    pub space: Option<String>,
    /// The name of the moment.
    pub name: String,
    /// Its time in Unix milliseconds. A future one means now. `None` releases the moment.
    pub unix_ms: Option<u64>,
}
