//! Joining a space with a folder that already has files, or by a recovery key.

use serde::{Deserialize, Serialize};

/// The options of [`Call::RecoverWith`](super::Call::RecoverWith).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RecoverWith {
    /// The recovery key.
    pub key: String,
    /// The full ID of the space. If it is empty and `from` is not, a
    /// [`Reply::Recoverable`](super::Reply::Recoverable) lists the spaces.
    pub space: String,
    /// The absolute path of the folder. Without one, the device gets only the history.
    pub folder: Option<String>,
    /// The only paths whose content is fetched. Empty for all.
    pub only: Vec<String>,
    /// The absolute paths of directories of keepers, which are read instead of running keepers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<String>,
    /// Disks and buckets to read. They count like `from`, and a device that recovers goes on using them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stores: Vec<super::Place>,
    /// The time limit of the search for keepers, in seconds.
    pub limit_s: Option<u64>,
}

/// The choice for files of a joining folder that differ from those of the space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Ours {
    /// Keep both. The space's version is in the folder, and the local one is in conflict with it.
    #[default]
    Keep,
    /// Keep the space's version. The local one stays among the old versions of this device for a
    /// while.
    Theirs,
    /// Keep the local version. It replaces the space's version on all devices.
    Mine,
    /// Wait for a [`Request::SettleComparison`](super::Request::SettleComparison). After 10
    /// minutes, or after a restart of the node, the effect is that of `Keep`.
    Ask,
}

impl Ours {
    /// Returns the byte by which the choice is stored.
    pub fn to_byte(self) -> u8 {
        match self {
            Self::Keep => 0,
            Self::Theirs => 1,
            Self::Mine => 2,
            Self::Ask => 3,
        }
    }

    /// Reads what [`Self::to_byte`] returned.
    pub fn from_byte(byte: u8) -> Option<Self> {
        [Self::Keep, Self::Theirs, Self::Mine, Self::Ask].into_iter().find(|ours| ours.to_byte() == byte)
    }
}

/// How the files and links of a joining folder compare with the space.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    /// Whether the whole folder has been compared. Until then the numbers grow.
    pub is_complete: bool,
    /// Files that are equal to the space's.
    pub equal: u64,
    /// Files that are equal to an earlier version. They are updated.
    pub older: u64,
    /// Files that differ from every version of the space.
    pub differ: u64,
    /// Files that the space does not have. They are shared.
    pub only_here: u64,
    /// Some of the paths that differ, at most [`Comparison::EXAMPLES`].
    pub examples: Vec<String>,
}

impl Comparison {
    /// Most paths in [`Comparison::examples`].
    pub const EXAMPLES: usize = 10;
}
