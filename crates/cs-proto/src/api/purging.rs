//! Purged paths: the reply to `purge`.

use serde::{Deserialize, Serialize};

/// A path whose content and history all devices and keepers remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Purge {
    /// The path. Empty if this device does not know it.
    pub path: String,
    /// Unix time in milliseconds at which the purge was ordered.
    pub unix_ms: u64,
    /// The members of the space, with what is known of each.
    pub members: Vec<PurgeMember>,
    /// Up to 20 other paths that have or had the same content, such as the name before a rename.
    /// They are not purged. Only the reply to the `Purge` request itself lists them.
    #[serde(default)]
    pub also_at: Vec<String>,
    /// The directories whose guests this device could not order to purge. Only the reply to the
    /// `Purge` request itself lists them.
    #[serde(default)]
    pub unreached: Vec<String>,
}

/// A device or keeper that must remove a path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PurgeMember {
    /// The node ID of the device or keeper.
    pub node: String,
    /// Its name: given by the user, else its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether it stores the space and cannot read it.
    pub is_keeper: bool,
    /// Whether this device has a session with it now.
    pub connected: bool,
    /// `confirmed`, `waiting`, or `unable` for a version of cosync that cannot purge. A keeper can
    /// also be `blocked`, while other files in its pieces cannot be stored again, or `partly` done, if this
    /// device no longer knew the pieces of all old versions. It is `holding` until its hold is over.
    pub state: String,
    /// For how many seconds a keeper delays removals, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_s: Option<u64>,
}
