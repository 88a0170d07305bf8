//! The local API: requests to a running node and its replies, one JSON object each way.
//!
//! The command line uses only this API, so programs can do everything that `cosync` can. With
//! `--json`, it prints each reply with [`API_VERSION`]. Within one version, fields are only added.

mod absent;
mod backup;
mod browsing;
mod build;
mod call;
mod checks;
mod choosing;
mod condition_kinds;
mod conditions;
mod content;
mod creating;
mod demands;
mod dht;
mod documents;
mod editing;
mod events;
mod finding;
mod health;
mod introductions;
mod joining;
mod keepers;
mod limits;
mod logs;
mod net;
mod overwrites;
mod parts;
mod past;
mod patch;
mod pausing;
mod people;
mod problem;
mod purging;
mod reply;
mod request;
mod retention;
mod revoking;
mod status;
mod stores;
mod succession;
mod text;
mod versions;
mod waiting;
mod withheld;

pub use absent::{Absent, AbsentEntry, Layout};
pub use backup::{Backup, BackupReach, Backups, BackupsQuery, NameMoment, SingleBackup};
pub use browsing::{
    BrowsePage, BrowseQuery, BrowseView, Known, KnownQuery, ListPage, ListQuery, Traffic, VersionQuery,
};
pub use call::{Call, Response};
pub use checks::{CheckProgress, CheckQuery, CheckTicket, Checked, HandOverProgress, HandOverQuery};
pub use choosing::{Candidate, choose_space};
pub use condition_kinds::{ConditionKind, Severity};
pub use conditions::{Condition, Conditions, Subject};
pub use content::{Conflict, Entry, HeldDeletion, HeldPage, HeldQuery, LogEntry, Version};
pub use creating::{Create, Upload, Uploaded, UserFile, is_private_folder, private_folder};
pub use cs_objects::{Credentials, Place};
#[doc(hidden)]
pub use demands::{Demands, Payload};
pub use dht::{DhtAsk, DhtFound, DhtLookup, DhtRecord, DhtStep, DhtView};
pub use documents::{Cursor, Present, Show, ShowStep, Write};
pub use editing::{
    Choose, Edit, PatchedChange, Patches, PatchesQuery, PlaceQuery, RenameDocument, Rivals, ValueAt,
};
pub use events::Event;
pub use finding::{Finding, Level};
pub use health::{Health, HealthHour, Indicator, SpaceHealth};
pub use introductions::{
    AttachQuery, Attached, InternetQuery, InternetUse, Offer, OfferQuery, Offers, OwnDevices, OwnQuery,
    Recipient, ServeQuery, ServerLine,
};
pub use joining::{Comparison, Ours, RecoverWith};
pub use keepers::{CopiesQuery, FileSafety, KeepWith, Keeper, LastCopies, LastCopiesQuery, Safety};
pub use limits::DAY;
pub use limits::{Direction, Limit, NoTimes, Times};
pub use logs::{LogLine, Logs};
pub use net::{Net, NetCount, NetHolder, NetHub, NetPath, NetRelay, NetSession, PortMapping};
pub use overwrites::{MassOverwrite, MassOverwrites, OverwritesQuery};
pub use parts::{Arrival, Freed, Stays};
pub use past::{Obstacle, PastEntry, PastPage, PastQuery, PastSelection, Rewind, RewindStep, Rewound};
pub use patch::{Kinds, Patch, ValueKind};
pub use pausing::Pause;
pub use people::{
    Access, Builds, Device, Invitation, InviteWith, Invited, Member, OthersInvitation, PathPolicy,
    RECOVERY_KEY, Recoverable, Trust, Uses, UsesQuery,
};
pub use problem::{Problem, ProblemCode};
pub use purging::{Purge, PurgeMember};
pub use reply::Reply;
pub use request::Request;
pub use retention::{NoRetention, Retention};
pub use revoking::{AccessQuery, AccessReport, Admitted, AdmittedKind, SpaceAccess};
pub use status::{DeviceHolding, Keeps, PathProblem, Peer, Space, SpaceState, Status};
pub use stores::{AttachStore, Store};
pub use succession::{Follow, Succeed, Successor, SuccessorMember, SuccessorState, Successors};
pub use text::WithText;
pub use versions::{COMMON_VERSION, Difference, DifferentPlace, FileContent};
pub use waiting::{Until, Wait, Watch};
pub use withheld::{Withheld, WithheldAction, WithheldQuery};

/// Version of requests and replies. It is raised if a field changes its meaning or is removed.
pub const API_VERSION: u32 = 1;

/// The most documents in one [`Request::PutEach`]. The node does nothing else while it writes them.
pub const MAX_PUT_EACH: usize = 1000;

/// The largest value of a document, in bytes of JSON without white space.
pub const MAX_DOCUMENT: usize = 16 << 20;
