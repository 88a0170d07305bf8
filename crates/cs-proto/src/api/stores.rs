//! Stores: disks and buckets that keep a space, and run no program.

use serde::{Deserialize, Serialize};

use super::Place;

/// The fields of [`Call::AttachStore`](super::Call::AttachStore). On a manager, the call adds a store or
/// changes it for all devices. On any device, it agrees to use a store that the space has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AttachStore {
    /// The name or ID of the space. It may be left out if there is only one.
    pub space: Option<String>,
    /// Where the store is. For a known address, what is left out stays as it is.
    pub place: Place,
    /// For how many seconds a bucket locks what is in use. Without it, a store keeps the hold that it has.
    pub hold_s: Option<u64>,
    /// Whether this is a further store: at the path of a disk that is away, or with a copy of another store.
    pub is_new: bool,
    /// Whether the place has a copy of a store, and replaces that store.
    pub is_move: bool,
    /// Whether `cosync share` gives it later folders too.
    pub is_for_all: bool,
    /// The ID of a store of another space, instead of all that describes a place. A disk may be away.
    pub same_as: Option<String>,
}

/// A store of a space, as this device knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Store {
    /// The ID of the space.
    pub space: String,
    /// Its ID among the keepers.
    pub node: String,
    /// Where it is. It never has the credentials.
    pub place: Place,
    /// Whether this device has credentials for it.
    pub has_credentials: bool,
    /// Whether the user of this device has agreed to use it.
    pub is_agreed: bool,
    /// For how many seconds it locks what is in use.
    pub hold_s: u64,
    /// Whether `cosync share` gives it later folders too.
    #[serde(default)]
    pub is_for_all: bool,
    /// What its owner should know, as whole sentences. Only the answer to an attachment has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
