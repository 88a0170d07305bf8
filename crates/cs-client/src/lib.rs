#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod blobs;
mod changes;
mod content;
mod doc;
mod embedded;
mod error;
mod fields;
mod node;
mod presence;
mod queries;
mod schema;
mod space;
mod turns;
mod versions;

pub use blobs::BlobId;
pub use changes::{Change, Changes};
pub use content::Content;
pub use cs_proto::api::{Access, Cursor};
pub use doc::{Doc, Snapshot};
pub use embedded::Builder;
pub use error::Error;
pub use fields::{Counter, Text, Whole};
pub use node::Node;
pub use presence::{Participant, Presence};
#[doc(hidden)]
pub use queries::{Query, other_version};
pub use schema::schema_of;
pub use space::Space;
