//! Replies of a running node.

use serde::{Deserialize, Serialize};

use super::{
    Absent, Arrival, Comparison, Conflict, Device, DhtFound, Difference, Entry, Event, FileContent, Finding,
    Freed, Health, HeldDeletion, Invitation, Invited, Layout, Limit, LogEntry, Logs, Member, Net, PathPolicy,
    Pause, Purge, Safety, SpaceHealth, Status,
};

/// The answer to a [`Request`](super::Request).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "kebab-case")]
pub enum Reply {
    /// To `status`.
    Status(Status),
    /// To `share` and `invite`.
    Invited(Invited),
    /// To `join`: this device is a member. The content follows.
    Joined {
        /// ID of the space.
        space: String,
        /// The name of the space on this device.
        name: String,
    },
    /// To `logs`.
    Logs(Logs),
    /// To `comparison`.
    Comparison(Comparison),
    /// To `ls`.
    Entries {
        /// In byte order of their paths.
        entries: Vec<Entry>,
    },
    /// To `get`.
    Document {
        /// The path of the document or JSON file in the space.
        path: String,
        /// Its present value.
        value: serde_json::Value,
        /// Places where concurrent edits could not be merged, as JSON pointers.
        conflicts: Vec<String>,
    },
    /// To `read`.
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
    /// To `log`.
    Log {
        /// Newest first.
        entries: Vec<LogEntry>,
    },
    /// To `Changes`.
    Changes {
        /// The number of the newest change, for the next request.
        last: u64,
        /// The oldest first. They begin with `missed` if older ones are not known any more.
        events: Vec<Event>,
    },
    /// To `conflicts`.
    Conflicts {
        /// By path.
        conflicts: Vec<Conflict>,
    },
    /// To `content`.
    Content(FileContent),
    /// To `difference`.
    Difference(Box<Difference>),
    /// To `deletions list`.
    Deletions {
        /// By path.
        deletions: Vec<HeldDeletion>,
    },
    /// To `who`.
    Members {
        /// By ID.
        members: Vec<Member>,
    },
    /// To `device`.
    Devices {
        /// The ID of the person: that of their first device.
        person: String,
        /// Whether two histories were signed with the person's key. Then only `device recover`
        /// helps.
        is_frozen: bool,
        /// The devices. The first one certifies the others.
        devices: Vec<Device>,
    },
    /// To `device consent`.
    Consent {
        /// The signed consent, in hexadecimal digits.
        consent: String,
    },
    /// To `device add` and `device recover`.
    Recovery {
        /// A sentence that says what was done.
        message: String,
        /// The new recovery key, if one was made. It is shown once and not stored.
        recovery: Option<String>,
    },
    /// To `invitations`.
    Invitations {
        /// The newest first.
        invitations: Vec<Invitation>,
    },
    /// To `policy`.
    Policies {
        /// By path.
        policies: Vec<PathPolicy>,
    },
    /// To `device recovery-key`.
    RecoveryKey {
        /// The number of spaces that it restores.
        spaces: u64,
        /// The key. It is shown once and not stored.
        key: String,
    },
    /// To `limit`.
    Limits {
        /// By direction and device.
        limits: Vec<Limit>,
        /// Whether the system reports that the network is metered.
        is_metered: bool,
        /// Whether content waits because of that.
        waits: bool,
    },
    /// To `pause` with a time.
    Pauses {
        /// All pauses that end by themselves.
        pauses: Vec<Pause>,
    },
    /// To `safe`.
    Safe(Safety),
    /// To `doctor`.
    Findings {
        /// Worst first.
        findings: Vec<Finding>,
    },
    /// To `health`.
    Health(Health),
    /// To `health --all`.
    HealthOfAll {
        /// One for each space that is not paused. Then one for the user's own devices, if there are
        /// several.
        spaces: Vec<SpaceHealth>,
    },
    /// To `net`.
    Net(Box<Net>),
    /// To `dht`.
    Dht(DhtFound),
    /// To `Arrival`.
    Arrival(Arrival),
    /// To `free`.
    Freed(Freed),
    /// To `Absent`.
    Absent(Absent),
    /// To `Layout`.
    Layout(Layout),
    /// To `Chunk`.
    Chunk {
        /// Its bytes in Base64 (RFC 4648, section 4).
        base64: String,
    },
    /// To `purge`.
    Purges {
        /// The newest first.
        purges: Vec<Purge>,
    },
    /// To `ThisDevice`.
    ThisDevice {
        /// Its name: the one that the user gave it, or otherwise its own.
        name: Option<String>,
        /// Whether a new device can find this one by a short code. That needs a local network, a
        /// bootstrap node or a hub.
        is_found_by_code: bool,
    },

    /// To requests without another reply.
    Done {
        /// A sentence that says what was done.
        message: String,
    },
}
