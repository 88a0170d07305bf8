#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod blobs;
mod changes;
mod content;
mod doc;
mod edit;
mod embedded;
mod error;
mod fields;
mod node;
mod place;
mod presence;
mod queries;
mod schema;
mod space;
mod text;
mod turns;

pub use blobs::BlobId;
pub use changes::{Change, Changes};
pub use content::Content;
pub use cs_proto::api::{Access, Cursor, Patch, Patches, Rivals};
pub use doc::Doc;
pub use embedded::Builder;
pub use error::Error;
pub use fields::{Counter, Whole};
pub use node::Node;
pub use place::{Place, Snapshot};
pub use presence::{Participant, Presence};
#[doc(hidden)]
pub use queries::{Query, other_version};
pub use schema::schema_of;
pub use space::Space;
pub use text::Text;
