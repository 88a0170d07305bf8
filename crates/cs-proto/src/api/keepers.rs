//! Keepers: machines that store a space and cannot read it. Also which files would be lost with
//! this device.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::api::{BackupReach, Checked, DeviceHolding, SingleBackup};

/// The options of [`Call::Copies`](crate::api::Call::Copies).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CopiesQuery {
    /// The name or ID of the space. It may be left out if there is only one.
    pub space: Option<String>,
    /// Only this file or directory.
    pub path: Option<String>,
    /// Whether to fill [`Safety::each`].
    #[serde(default)]
    pub each: bool,
    /// A confirmation counts if it is at most this many seconds old. The default is 7 days.
    pub within_s: Option<u64>,
    /// Whether a check asks only the keepers, and no device.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keepers_only: bool,
}

/// The options of [`Call::LastCopies`](crate::api::Call::LastCopies).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LastCopiesQuery {
    /// The name or ID of the space. It may be left out if there is only one.
    pub space: Option<String>,
    /// The name of a device or keeper, or the beginning of its ID.
    pub node: String,
}

/// What a space may lose with one of its members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LastCopies {
    /// Names the files that no other member is known to have. `None` if there are none.
    pub warning: Option<String>,
}

/// Which files of a space other devices and keepers have, as far as this device knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Safety {
    /// Number of files and documents that the request is about.
    pub files: u64,
    /// Size of these files in bytes.
    pub bytes: u64,
    /// Files whose newest content keepers have confirmed. `warning` says if they do not count.
    pub files_kept: u64,
    /// Size of these files in bytes.
    pub bytes_kept: u64,
    /// How many keepers may be lost, in any combination, before one of these files is lost.
    pub may_be_lost: Option<u64>,
    /// The time of the oldest confirmation of these files by keepers, in Unix milliseconds.
    #[serde(default)]
    pub confirmed_unix_ms: Option<u64>,
    /// The number of other devices that had everything when they were last seen.
    pub devices: u64,
    /// What each other device has, as it last reported.
    #[serde(default)]
    pub holdings: Vec<DeviceHolding>,
    /// The IDs of the devices in `holdings` that had all of these files when they were last seen.
    #[serde(default)]
    pub whole_on: Vec<String>,
    /// Keepers of the space.
    pub keepers: Vec<Keeper>,
    /// An upper bound for the number of files that are only on this device, and would be lost with
    /// it.
    #[serde(default)]
    pub only_here: u64,
    /// The number of files that are not on this device, and that no other is known to have.
    #[serde(default)]
    pub unaccounted: u64,
    /// Some of the files that neither a keeper nor another device has, at most
    /// [`Safety::EXAMPLES`]. Empty if another device has some of the files, since devices do not
    /// report which files they have.
    pub examples: Vec<String>,
    /// Why the folder could not be checked. It may then have files that are not counted here.
    #[serde(default)]
    pub unchecked: Option<String>,
    /// Whether files are ignored here. Those are not checked.
    #[serde(default)]
    pub ignores: bool,
    /// Why the content on keepers or on another device does not count, and what to do.
    #[serde(default)]
    pub warning: Option<String>,
    /// Names the keepers that are full or too small, and says what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_room: Option<String>,
    /// Each file and document, by path. Empty unless the request was
    /// [`SafeEach`](crate::api::Request::SafeEach).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each: Vec<FileSafety>,
    /// What a [`Check`](crate::api::Call::Check) has found on each device and keeper.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checked: Vec<Checked>,
    /// The number of files that the keepers and a recovery key would not bring back now. `None`
    /// without keepers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_backed_up: Option<u64>,
    /// How many of these were on a disk when it was last plugged in, within the last week.
    #[serde(default)]
    pub on_unplugged_disk: u64,
    /// How many more of these may be in a backup that this device does not reach.
    #[serde(default)]
    pub backup_unknown: u64,
    /// Each disk, each bucket, and the keeper machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<SingleBackup>,
    /// Why not, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why_not_backed_up: Option<String>,
    /// The number of old versions that the retention keeps, and that a check could not read from keepers.
    #[serde(default)]
    pub old_versions_lacking: u64,
    /// The named moments that need such a version, each with one of these paths.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub incomplete_moments: BTreeMap<String, String>,
}

/// Where the newest content of one file or document is, as far as this device knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileSafety {
    /// Its path in the space.
    pub path: String,
    /// Whether this device has it.
    pub here: bool,
    /// The IDs of other devices that had all files at some time after it last changed. Devices that
    /// keep only some files do not report which ones, and are not listed.
    pub whole_on: Vec<String>,
    /// How many keepers store its least protected part. 0 until they have confirmed all parts.
    pub keepers: u64,
    /// How many keepers may be lost, in any combination, before it is lost.
    pub may_be_lost: Option<u64>,
    /// When the keepers confirmed it, in Unix milliseconds.
    pub confirmed_unix_ms: Option<u64>,
}

impl Safety {
    /// Most paths in [`Safety::examples`].
    pub const EXAMPLES: usize = 10;

    /// Returns whether every file is known to be on another device or at keepers.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        self.only_here == 0 && self.unaccounted == 0 && self.unchecked.is_none()
    }

    /// Returns whether every file would come back after the loss of all devices, from each backup that
    /// should be in reach.
    #[must_use]
    pub fn is_backed_up(&self) -> bool {
        self.not_backed_up == Some(0)
            && self.unchecked.is_none()
            && self.backups.iter().all(|it| it.reach != BackupReach::Unusable)
    }

    /// Returns the number of files that a backup is known to lack.
    #[must_use]
    pub fn lacking_in_backup(&self) -> u64 {
        self.not_backed_up.unwrap_or(0).saturating_sub(self.on_unplugged_disk + self.backup_unknown)
    }

    /// Counts a file that keepers have confirmed. `spare` keepers may be lost without losing it.
    pub fn add_kept(&mut self, bytes: u64, spare: u64, unix_ms: u64) {
        self.files_kept += 1;
        self.bytes_kept += bytes;
        self.may_be_lost = Some(self.may_be_lost.unwrap_or(spare).min(spare));
        self.confirmed_unix_ms = Some(self.confirmed_unix_ms.unwrap_or(unix_ms).min(unix_ms));
    }
}

/// A keeper of the space.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Keeper {
    /// The ID of the keeper.
    pub node: String,
    /// The name that the user gave it.
    pub name: Option<String>,
    /// Whether the keeper is connected.
    pub connected: bool,
    /// Bytes that the keeper may use for the space. Known only while it is connected.
    pub room: Option<u64>,
    /// Bytes of `room` that are still free.
    pub free: Option<u64>,
    /// When it was last connected, as Unix time in milliseconds.
    #[serde(default)]
    pub seen_unix_ms: Option<u64>,
    /// Whether it could not show content that it claims to have. Its content then does not count.
    #[serde(default)]
    pub distrusted: bool,
    /// Whether it is connected, and has too little room for what it should store.
    #[serde(default)]
    pub full: bool,
    /// Whether it is a disk or a bucket. A bucket has no `room` and no `free`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_store: bool,
}

/// The options of [`Call::KeepWith`](crate::api::Call::KeepWith).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct KeepWith {
    /// A code or an invitation for a keeper.
    pub ticket: String,
    /// The bytes that the space may take.
    pub room: u64,
    /// Where to store the space. The default is in the state directory.
    pub dir: Option<String>,
    /// The user's name for where this machine is.
    pub place: Option<String>,
    /// For how many seconds removals are delayed, at most [`Self::MAX_HOLD_S`]. Without it, a keeper
    /// keeps the hold that it has.
    pub hold_s: Option<u64>,
    /// The seconds after which the search for the inviter fails.
    pub limit_s: Option<u64>,
}

impl KeepWith {
    /// The longest hold: 366 days. A stolen recovery key works for that long after its revocation.
    pub const MAX_HOLD_S: u64 = 366 * 24 * 60 * 60;
}
