// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
// An example in the README needs the feature, so its examples are tested only with it.
#![cfg_attr(any(feature = "crdts", not(doctest)), doc = include_str!("../README.md"))]
#![no_std]
#![forbid(unsafe_code)]
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]
extern crate alloc;

mod actor;
mod bytes;
mod change;
#[cfg(feature = "crdts")]
pub mod convert;
mod diff;
mod document;
mod fault;
pub mod guess;
mod id;
mod identity;
mod json;
mod patch;
mod path;
mod places;
mod presence;
mod schema;
#[cfg(feature = "serde")]
mod serde_impls;
#[cfg(feature = "serde")]
mod serde_types;
mod snapshot;
mod state;
pub mod three_way;
mod value;
mod whole;
pub mod wire;

pub use actor::{Actor, Dot};
pub use change::Kind;
pub use document::conflict::{Candidate, Conflict};
pub use document::cursor::{Blame, Cursor};
pub use document::explain::Explanation;
pub use document::history::{Entry, Purpose};
pub use document::observe::MAX_PATCHES;
pub use document::obstacle::Obstacle;
pub use document::shapes::{Shape, Shapes};
pub use document::transaction::Transaction;
pub use document::undo::MAX_UNDO;
pub use document::view::{Mismatch, Quarantined};
pub use document::{Applied, Document, Version};
pub use fault::{
    ChangeFault, CompactError, DecodeError, EditError, HistoryError, JsonError, LoadError, SchemaError,
};
pub use id::Id;
pub use json::Json;
pub use patch::Patch;
pub use path::{Path, Step};
pub use presence::{MAX_PRESENCE_BYTES, MAX_PRESENT, PRESENCE_MS, Presence};
pub use schema::{MAX_RULES, Rule, Schema};
#[cfg(feature = "serde")]
pub use serde_types::{ValueError, from_value, to_value};
pub use state::fold::Fold;
pub use state::marks::{Expand, MarkSpan, RichRun};
pub use value::{Float, Scalar, Value};

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
