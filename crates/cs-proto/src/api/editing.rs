//! The calls of an editor: it reads a place of a document, sends patches, and gets those of others.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Patch;

/// One place of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlaceQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// A JSON pointer. Empty for the whole document.
    #[serde(default)]
    pub place: String,
}

/// The value at a place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ValueAt {
    /// The value.
    pub value: Value,
    /// The version of the document, for [`Edit::base`] and [`PatchesQuery::after`].
    pub at: String,
    /// The place, with IDs for the items of lists. It stays valid when they move.
    pub place: String,
    /// The places of the document that are in conflict.
    pub conflicts: Vec<String>,
}

/// The options of [`Call::Edit`](super::Call::Edit).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Edit {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// The version to which the indexes in the patches refer. `None` is the present one.
    pub base: Option<String>,
    /// The edits, of which all or none are made. For a new document, the first must write its whole value.
    pub patches: Vec<Patch>,
}

/// The options of the calls that return [`Patches`], except [`Edit`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PatchesQuery {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// The version that the program has. `None` is the present one.
    pub after: Option<String>,
}

/// What has happened to a document since a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Patches {
    /// The present version.
    pub at: String,
    /// The changes, in order. If the node no longer has their patches, the last one sets the whole value.
    pub changes: Vec<PatchedChange>,
    /// After an edit, the version that has only its base and that edit. A program can type on with it, and show
    /// the changes of others later.
    pub own: Option<String>,
}

/// One change of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PatchedChange {
    /// Its ID. Empty if it stands for several that are not known.
    pub version: String,
    /// The ID of the device that made it.
    pub author: String,
    /// What it did to the value on this device.
    pub patches: Vec<Patch>,
}

/// The values that devices have given one place at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rivals {
    /// The place. It ends with an ID if one device has removed that item of a list, and another has edited it.
    pub place: String,
    /// The values. The first is shown, and is `null` for a removed item.
    pub values: Vec<Value>,
}

/// The options of [`Call::Choose`](super::Call::Choose).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Choose {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// The place of some [`Rivals`].
    pub place: String,
    /// The one of their values that stays.
    pub value: Value,
}

/// The options of [`Call::RenameDocument`](super::Call::RenameDocument).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RenameDocument {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// Its new path, at which nothing may be.
    pub to: String,
}
