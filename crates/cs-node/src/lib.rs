// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

pub use cs_client::{
    Access, BlobId, Builder, Change, Changes, Content, Counter, Cursor, Doc, Error, Node, Participant, Patch,
    Patches, Place, Presence, Rivals, Snapshot, Space, Text, Whole, schema_of,
};
pub use cs_daemon::{Driver, Handle, Home, Named, NamedKind, Options, StartError, Starting, events, http};
pub use cs_engine as core;
pub use cs_folder as folder;
#[doc(hidden)]
pub use cs_folder::system::is_hangup_ignored;
pub use cs_folder::{Agent, text};
pub use cs_proto::{api, ticket, wire};

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
