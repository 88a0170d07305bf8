#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod access;
mod advice;
mod apply;
mod bases;
mod busy;
mod chunk_table;
mod chunker;
mod compat;
mod content;
mod crossing;
mod detector;
mod dir;
mod download;
mod folder;
mod freed;
mod holes;
mod ignore;
mod index;
mod inherit;
mod kept;
mod kept_list;
mod kept_walk;
mod marker;
mod marks;
mod mem;
mod mem_index;
mod messages;
mod missing;
mod path;
mod place;
mod record;
mod recover;
mod releases;
mod retention;
mod reuse;
mod scan;
mod source;
mod spelling;
#[doc(hidden)]
pub mod system;
mod tables;
pub mod text;
mod unsynced;
mod vfs;
mod watch;
pub mod wire;
mod worker;

#[cfg(test)]
mod tests;

pub use access::Access;
pub use apply::{Applied, Placed};
pub use bases::{shows_document, version_of_document};
pub use chunker::ChunkKey;
pub use compat::{Agent, FolderCommand, FolderEvent};
pub use content::{ChunkId, ChunkList, ChunkRef, Content, Extension, FileVersion, LocalChange, Version, Why};
pub use detector::{ChangeDetector, Due};
pub use dir::{DirFile, DirVfs};
pub use download::Written;
pub use folder::{Folder, FolderError, Options, Retention, SPACE_FILE, replace_index};
pub use ignore::{IGNORE_FILE, IgnoreRules, RESERVED, is_reserved};
pub use index::{Index, IndexError, Materialised};
pub use kept::KeptVersion;
pub use kept_list::count_old_files;
pub use mem::{Fault, MemFile, MemVfs};
pub use mem_index::MemIndexFile;
pub use messages::{Command, Event, Update};
pub use path::{RelPath, is_within};
pub use releases::KeptId;
pub use retention::KeptLimit;
pub use scan::{Budget, Scan, Scope, Step, Summary};
pub use vfs::{Kind, Rename, Stat, Vfs, VfsError, VfsFile};
pub use watch::{Debounce, Dirty, WatchError, Watcher};
pub use wire::DecodeError;
pub use worker::Worker;

use folder::{KEPT, MARKER, TMP, make_dir_if_missing, own};
