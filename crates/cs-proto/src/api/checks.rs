//! Long work on the copies of a space: checks, and the handover of a keeper's pieces.

use serde::{Deserialize, Serialize};

use crate::api::{CopiesQuery, Safety};

/// The options of [`Call::Check`](crate::api::Call::Check).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckQuery {
    /// What the report at the end is about.
    #[serde(flatten)]
    pub copies: CopiesQuery,
    /// How much of the content devices and keepers must prove, in millionths. Then only those
    /// that have answered count. With 0, keepers only look whether their pieces exist.
    #[serde(default)]
    pub sample_ppm: u32,
}

impl CheckQuery {
    /// The value of [`CheckQuery::sample_ppm`] for all content.
    pub const ALL: u32 = 1_000_000;
}

/// Names a running check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckTicket {
    /// The ID of the space.
    pub space: String,
    /// The number that the node gave to the check.
    pub number: u64,
}

/// How far a check is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckProgress {
    /// For the next [`Call::ContinueCheck`](crate::api::Call::ContinueCheck). Without one, the
    /// check ends after 20 s.
    pub ticket: CheckTicket,
    /// What each device and keeper has shown so far.
    pub members: Vec<Checked>,
    /// The report, once the check is over.
    pub safety: Option<Box<Safety>>,
}

/// What a check has found on one device or keeper.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checked {
    /// Its ID.
    pub node: String,
    /// Its name: given by the user, else its own.
    pub name: Option<String>,
    /// Whether it is this device, which is listed only if its own copies are damaged.
    pub me: bool,
    /// Whether it is a keeper.
    pub is_keeper: bool,
    /// How much of its check is done, from 0 to 100.
    pub percent: u8,
    /// The bytes that it has proved: of files on a device, and of pieces on a keeper.
    pub bytes: u64,
    /// Whether something was damaged or missing there.
    pub damaged: bool,
    /// The number of such files on a device. A keeper does not know files.
    pub damaged_files: u64,
    /// The paths of some of them.
    pub examples: Vec<String>,
    /// Whether it disconnected, stayed silent or lost its trust before the end.
    pub incomplete: bool,
}

/// The options of [`Call::HandOver`](crate::api::Call::HandOver).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HandOverQuery {
    /// The name or ID of the space. It may be left out if there is only one.
    pub space: Option<String>,
    /// The name of a keeper, or the beginning of its ID.
    pub node: String,
    /// Names the handover. Repeat the call with the same number until it is over, at least every 20 s.
    pub number: u64,
}

/// How far a keeper is with copying its pieces to the other keepers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HandOverProgress {
    /// The bytes that other keepers have taken.
    pub bytes: u64,
    /// How many pieces it has compared with theirs. 0 if the member is not a running keeper.
    pub compared: u64,
    /// Whether nothing more will be copied.
    pub over: bool,
    /// Whether it is a running keeper whose version of cosync is too old for that.
    pub unable: bool,
}
