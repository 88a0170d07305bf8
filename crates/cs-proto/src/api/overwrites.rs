//! Mass overwrites: one device has replaced the content of many files within minutes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The options of [`Call::Overwrites`](crate::api::Call::Overwrites).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct OverwritesQuery {
    /// The name or ID of the space. Without it, the list covers all spaces.
    pub space: Option<String>,
    /// Whether to give up the old versions of the listed overwrites, in one space. They are then
    /// removed like other old versions, when their room is needed.
    pub accept: bool,
}

/// The mass overwrites whose old versions this device keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MassOverwrites {
    /// For each space, the oldest first.
    pub overwrites: Vec<MassOverwrite>,
}

/// One mass overwrite. `Display` describes it for people.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MassOverwrite {
    /// The ID of its space.
    pub space: String,
    /// The ID of the device that overwrote the files.
    pub author: String,
    /// That device, for people.
    pub by: String,
    /// The number of overwritten files.
    pub files: u64,
    /// The first few of them.
    pub paths: Vec<String>,
    /// The last moment before it, in Unix milliseconds.
    pub before_unix_ms: u64,
    /// Until when this device keeps the old versions, in Unix milliseconds.
    pub kept_until_unix_ms: u64,
    /// The command that undoes it.
    pub undo: String,
    /// Whether `status` names it: it is less than a week old, and was not undone.
    pub is_news: bool,
}

impl fmt::Display for MassOverwrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { by, files, undo, .. } = self;
        write!(f, "{by} has overwritten {files} files. If that was a mistake, `{undo}` undoes it.")
    }
}
