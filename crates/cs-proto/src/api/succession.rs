//! Successors: how a space continues when its creator is lost, or when it is full.

use serde::{Deserialize, Serialize};

/// Makes this device the root of a space, or shows what that would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Succeed {
    /// The name or ID of the space. It may be left out if there is only one.
    pub space: Option<String>,
    /// The devices to shut out, by their names or IDs.
    pub without: Vec<String>,
    /// Whether to do it. Otherwise nothing changes, and the answer is [`SuccessorState::Planned`].
    pub confirmed: bool,
}

/// Lists the successors that other devices have announced, or decides about one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Follow {
    /// The name or ID of a space. Without it, all spaces are meant.
    pub space: Option<String>,
    /// The [`Successor::code`] of the successor to decide about. Without it, nothing changes.
    pub code: Option<String>,
    /// Whether to decline that successor, instead of following it.
    pub decline: bool,
}

/// The successors that a device follows, or was asked to follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Successors {
    /// By space, and then in the order of their arrival.
    pub successors: Vec<Successor>,
}

/// The continuation of a space under a new root.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Successor {
    /// The name of the space on this device.
    pub space: String,
    /// The code that people compare between two devices. Empty while it is only planned.
    pub code: String,
    /// The new root.
    pub by: SuccessorMember,
    /// The member whose right the new root uses, if this device does not know the new root itself.
    pub through: Option<SuccessorMember>,
    /// Whether this device knows that member, or else the new root, as revoked.
    pub is_by_revoked: bool,
    /// When it was made, by the clock of the new root, as Unix time in milliseconds.
    pub unix_ms: u64,
    /// What this device does about it.
    pub state: SuccessorState,
    /// The members that lose their access.
    pub loses: Vec<SuccessorMember>,
    /// The members that have no access now, and get it.
    pub gains: Vec<SuccessorMember>,
    /// The other members, which keep their access.
    pub stays: Vec<SuccessorMember>,
    /// How many changes of other devices no longer count.
    pub undone: u64,
    /// For a succession that this device follows, the former members that it has left without access.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shut_out: Vec<SuccessorMember>,
    /// For a succession of this device, the directories whose guests sync only with members that lose their access.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guests_left_behind: Vec<String>,
}

/// A member of a space, as a [`Successor`] names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SuccessorMember {
    /// Its node ID.
    pub node: String,
    /// Its name, if this device knows one.
    pub name: Option<String>,
    /// Whether it is a keeper.
    pub is_keeper: bool,
    /// Whether it is a key on paper.
    pub is_recovery_key: bool,
    /// Whether it ran a version that cannot follow, when it was last connected. Only the device that
    /// takes over reports this.
    pub is_older: bool,
}

/// What a device does about a [`Successor`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SuccessorState {
    /// This device would make it.
    #[default]
    Planned,
    /// The user has not decided yet.
    Open,
    /// The user has declined it, and may still follow it.
    Declined,
    /// The user follows it. This device waits for a member that does so too.
    Accepted,
    /// The space continues under this root.
    Followed,
}
