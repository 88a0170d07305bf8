//! The state of a node, its spaces and connected devices: the reply to `status`.

use serde::{Deserialize, Serialize};

/// The state of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// The version of the API: [`API_VERSION`](crate::api::API_VERSION).
    pub version: u32,
    /// This device's ID.
    pub node: String,
    /// Addresses it listens on.
    pub listen: Vec<String>,
    /// Connected devices.
    pub peers: Vec<Peer>,
    /// The spaces of this device, sorted by name.
    pub spaces: Vec<Space>,
    /// Nodes in the DHT's routing table.
    pub dht_contacts: usize,
    /// For each `join` that is under way, what it waits for.
    #[serde(default)]
    pub joining: Vec<String>,
}

/// A connected device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The node ID, which the session has proved.
    pub node: String,
    /// Its name: given by the user, else its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The address its packets come from.
    pub address: String,
    /// Names of the spaces shared with it.
    pub spaces: Vec<String>,
}

/// The state of a space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Space {
    /// The ID of the space, which is the same on all devices.
    pub id: String,
    /// Its name on this device.
    pub name: String,
    /// Its folder on this device, if it has one.
    pub folder: Option<String>,
    /// This device's rights: `read`, `write`, `manage`, `relay` (a keeper) or `none`.
    pub access: String,
    /// Its present activity.
    pub state: SpaceState,
    /// Files and links, not counting directories.
    pub files: u64,
    /// Their total size in bytes.
    pub bytes: u64,
    /// The number of JSON documents.
    pub documents: u64,
    /// The number of paths in conflict.
    pub conflicts: u64,
    /// Deletions held back until a person decides.
    pub held_deletions: u64,
    /// Files still to be received.
    pub files_wanted: u64,
    /// Bytes of chunks still to be received.
    pub bytes_wanted: u64,
    /// Bytes of chunks received since the node started.
    pub bytes_received: u64,
    /// Bytes of chunks sent since the node started.
    pub bytes_sent: u64,
    /// The number of operations that this device knows.
    pub operations: u64,
    /// The number of members that are connected now.
    pub connected: u64,
    /// Connected members that are known to have everything: the same operations, and the content of
    /// every file.
    pub in_sync_with: u64,
    /// Paths that cannot be synced, with the reason. Problems of the whole space have an empty
    /// path.
    pub problems: Vec<PathProblem>,
    /// Files of the space whose content this device does not keep.
    #[serde(default)]
    pub files_elsewhere: u64,
    /// The content that each other member has. Those that lack something are first.
    #[serde(default)]
    pub devices: Vec<DeviceHolding>,
    /// If this device is a keeper: how much it stores of the space.
    #[serde(default)]
    pub keeps: Option<Keeps>,
}

/// The disk usage of a space on a keeper, and its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Keeps {
    /// Bytes that the space may use.
    pub room: u64,
    /// Bytes that it uses.
    pub used: u64,
}

impl Keeps {
    /// Describes a vault by its used and its allowed bytes.
    pub fn new(used: u64, room: u64) -> Self {
        Self { room, used }
    }
}

/// The content of a space that another device has, as it last reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeviceHolding {
    /// The ID of the device.
    pub node: String,
    /// The name that the user gave it.
    #[serde(default)]
    pub name: Option<String>,
    /// Whether the device is connected.
    pub connected: bool,
    /// In a large space: whether it runs, and reaches this device only through others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub through_others: bool,
    /// Whether, when it was last seen, it had everything that this device knows now.
    pub complete: bool,
    /// Files whose content it has; `None` if it did not report that.
    #[serde(default)]
    pub files: Option<u64>,
    /// Files that it knows of.
    #[serde(default)]
    pub known: Option<u64>,
    /// Why it does not have the rest, in a few words.
    #[serde(default)]
    pub trouble: Option<String>,
    /// Whether a person must fix that trouble, as with a full disk.
    #[serde(default)]
    pub needs_help: bool,
    /// Whether it holds back deletions until a person decides there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub holds_deletions: bool,
    /// Unix time in milliseconds at which it was last connected, directly or through others; `None` if
    /// it never was.
    #[serde(default)]
    pub seen_unix_ms: Option<u64>,
    /// Unix time in milliseconds since which it has not had everything. This device looks once a minute, and
    /// forgets the time when it stops.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub behind_unix_ms: Option<u64>,
    /// In a status: a notice if it is a new member, and nobody whom the user trusts vouches for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unvouched: Option<String>,
}

/// The activity of a space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SpaceState {
    /// Scanning the folder.
    Scanning,
    /// Fetching or sending content, or comparing with other devices.
    Syncing,
    /// This device has everything that it knows of, except paths that `problems` names.
    UpToDate,
    /// No member is connected.
    Alone,
    /// Stopped by `pause`.
    Paused,
    /// The folder cannot be used, or this device was revoked; see `problems`.
    Stopped,
}

/// A path that cannot be synced, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathProblem {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// The reason, and what to do.
    pub why: String,
}
