//! Replies of a running node.

use serde::{Deserialize, Serialize};

use super::{
    Absent, Arrival, Comparison, Conflict, Device, DhtFound, Difference, Entry, Event, FileContent, Finding,
    Freed, Health, HeldDeletion, Invitation, Invited, Layout, Limit, LogEntry, Logs, Member, Net, PathPolicy,
    Pause, Purge, Recoverable, Safety, SpaceHealth, Status,
};

/// The answer to a [`Request`](super::Request).
///
/// This type is frozen: new replies are variants of [`Response`](super::Response).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "kebab-case")]
#[allow(clippy::large_enum_variant, reason = "the type is frozen, so a reply cannot get a box")]
pub enum Reply {
    /// Answers `status`.
    Status(Status),
    /// Answers `share` and `invite`.
    Invited(Invited),
    /// Answers `join`: this device is now a member. The content arrives later.
    Joined {
        /// ID of the space.
        space: String,
        /// The name of the space on this device.
        name: String,
    },
    /// Answers `logs`.
    Logs(Logs),
    /// Answers `comparison`.
    Comparison(Comparison),
    /// Answers `ls`.
    Entries {
        /// Sorted by the bytes of their paths.
        entries: Vec<Entry>,
    },
    /// Answers `get`.
    Document {
        /// The path of the document or JSON file in the space.
        path: String,
        /// Its present value.
        value: serde_json::Value,
        /// Places where concurrent edits could not be merged, as JSON pointers.
        conflicts: Vec<String>,
    },
    /// Answers `read`.
    Version {
        /// The path of the document or JSON file in the space.
        path: String,
        /// Its present value.
        value: serde_json::Value,
        /// Places where concurrent edits could not be merged, as JSON pointers.
        conflicts: Vec<String>,
        /// The version of this value, for [`Request::Merge`](super::Request::Merge).
        at: String,
    },
    /// Answers `log`.
    Log {
        /// Newest first.
        entries: Vec<LogEntry>,
    },
    /// Answers `Changes`.
    Changes {
        /// The number of the newest change, for the next request.
        last: u64,
        /// The oldest first. The first event is `missed` if the node has dropped some of the
        /// changes.
        events: Vec<Event>,
    },
    /// Answers `conflicts`.
    Conflicts {
        /// Sorted by path.
        conflicts: Vec<Conflict>,
    },
    /// Answers `content`.
    Content(FileContent),
    /// Answers `difference`.
    Difference(Box<Difference>),
    /// Answers `deletions list`.
    Deletions {
        /// Sorted by path.
        deletions: Vec<HeldDeletion>,
    },
    /// Answers `who`.
    Members {
        /// Sorted by ID.
        members: Vec<Member>,
    },
    /// Answers `device`.
    Devices {
        /// The ID of the person: that of their first device.
        person: String,
        /// Whether the person's key has signed two conflicting histories. Only `device recover`
        /// ends this state.
        is_frozen: bool,
        /// The devices. The first one certifies the others.
        devices: Vec<Device>,
    },
    /// Answers `device consent`.
    Consent {
        /// The signed consent, in hexadecimal digits.
        consent: String,
    },
    /// Answers `device add` and `device recover`.
    Recovery {
        /// A sentence that says what was done.
        message: String,
        /// The new recovery key, if one was made. It is shown once and not stored.
        recovery: Option<String>,
    },
    /// Answers `invitations`.
    Invitations {
        /// The newest first.
        invitations: Vec<Invitation>,
    },
    /// Answers `policy`.
    Policies {
        /// Sorted by path.
        policies: Vec<PathPolicy>,
    },
    /// Answers `device recovery-key`.
    RecoveryKey {
        /// The number of spaces that it restores.
        spaces: u64,
        /// The key. It is shown once and not stored.
        key: String,
    },
    /// Answers [`Request::Recoverable`](super::Request::Recoverable).
    Recoverable {
        /// The spaces that the key names, and later ones that keepers have.
        spaces: Vec<Recoverable>,
    },
    /// Answers `limit`.
    Limits {
        /// Sorted by direction and device.
        limits: Vec<Limit>,
        /// Whether the system reports that the network is metered.
        is_metered: bool,
        /// Whether transfers of content are paused because the network is metered.
        waits: bool,
    },
    /// Answers `pause` with a time.
    Pauses {
        /// All pauses that end by themselves.
        pauses: Vec<Pause>,
    },
    /// Answers `safe`.
    Safe(Safety),
    /// Answers `doctor`.
    Findings {
        /// Worst first.
        findings: Vec<Finding>,
    },
    /// Answers `health`.
    Health(Health),
    /// Answers `health --all`.
    HealthOfAll {
        /// One for each space that is not paused. Then one for the user's own devices, if there are
        /// several.
        spaces: Vec<SpaceHealth>,
    },
    /// Answers `net`.
    Net(Box<Net>),
    /// Answers `dht`.
    Dht(DhtFound),
    /// Answers `Arrival`.
    Arrival(Arrival),
    /// Answers `free`.
    Freed(Freed),
    /// Answers `Absent`.
    Absent(Absent),
    /// Answers `Layout`.
    Layout(Layout),
    /// Answers `Chunk`.
    Chunk {
        /// Its bytes in Base64 (RFC 4648, section 4).
        base64: String,
    },
    /// Answers `purge`.
    Purges {
        /// The newest first.
        purges: Vec<Purge>,
    },
    /// Answers `ThisDevice`.
    ThisDevice {
        /// Its name: the one that the user gave it, or otherwise its own.
        name: Option<String>,
        /// Whether a new device can find this one by a short code. That needs a local network, a
        /// bootstrap node or a hub.
        is_found_by_code: bool,
    },

    /// Answers all requests that have no reply of their own.
    Done {
        /// A sentence that says what was done.
        message: String,
    },
}
