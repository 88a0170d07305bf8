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
