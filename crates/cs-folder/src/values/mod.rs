//! Layer 1: plain data, and its encodings.

pub(crate) mod access;
pub(crate) mod advice;
pub(crate) mod content;
pub(crate) mod error;
pub(crate) mod limits;
pub(crate) mod lineage;
pub(crate) mod marks;
pub(crate) mod names;
pub(crate) mod path;
pub(crate) mod stat;
mod system;
pub mod text;
pub(crate) mod traits;
pub mod wire;

pub use access::Access;
pub use content::{ChunkId, ChunkList, ChunkRef, Content, Extension, FileVersion, LocalChange, Version, Why};
pub use content::{shows_document, version_of_document};
pub use error::{FolderError, IndexError, VfsError};
pub(crate) use limits::limit;
pub use lineage::{Departure, Origin};
pub use names::{IGNORE_FILE, LOCAL_IGNORE_FILE, RESERVED, SPACE_FILE, is_ignore_file, is_reserved};
pub(crate) use names::{KEPT, MARKER, TMP, kept_path, own};
pub use path::{RelPath, is_within};
pub(crate) use stat::to_ns;
pub use stat::{Kind, Stat};
pub use traits::{Forms, Names, Traits};
pub use wire::DecodeError;
