//! Which content is on this device: replies about freeing and fetching.

use serde::{Deserialize, Serialize};

/// The result of freeing content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Freed {
    /// Number of files and links whose content is no longer on this device.
    pub files: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// Files that were not freed.
    pub stays: Vec<Stays>,
}

impl Freed {
    /// Returns whether every file that was not freed had been changed meanwhile. Otherwise this
    /// device may have the last copy of a file.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        self.stays.iter().all(|one| one.changed)
    }
}

/// A file that was not freed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Stays {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// The reason, with the devices that it concerns.
    pub why: String,
    /// Whether the file was changed on this device meanwhile.
    pub changed: bool,
}

/// How much of a path has arrived in the folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Arrival {
    /// The number of files at and below the path.
    pub files: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// Unix time in milliseconds at which the newest of them was last modified.
    pub modified_unix_ms: u64,
    /// Files that are not in the folder yet.
    pub files_missing: u64,
    /// Their size in bytes.
    pub bytes_missing: u64,
    /// Missing files that no connected device has.
    pub files_unavailable: u64,
    /// Files that stay on other devices. They do not count as missing.
    pub files_elsewhere: u64,
    /// Why the first missing file cannot be written, and what to do.
    pub problem: Option<String>,
    /// Whether that problem is a full disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_disk_full: bool,
}
