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
mod git_refs;
mod handover;
mod holes;
mod ignore;
mod index;
mod inherit;
mod kept;
mod kept_list;
mod kept_walk;
mod lineage;
mod marker;
mod marks;
mod mem;
mod mem_index;
mod messages;
mod missing;
mod path;
mod place;
mod recent;
mod record;
mod recover;
mod releases;
mod renames;
mod retention;
mod reuse;
mod scan;
mod source;
mod spelling;
#[doc(hidden)]
pub mod system;
mod tables;
#[cfg(test)]
mod tests;
pub mod text;
mod together;
mod unsynced;
mod vfs;
mod watch;
pub mod wire;
mod worker;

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
use folder::{KEPT, MARKER, TMP, make_dir_if_missing, own};
use ignore::IgnoreRules;
pub use ignore::{
    DEFAULT_LIST, IGNORE_FILE, LOCAL_IGNORE_FILE, Patterns, RESERVED, StignoreError, is_ignore_file,
    is_reserved, outer_rules, take_over_stignore,
};
pub use index::{Index, IndexError, Materialised};
pub use kept::KeptVersion;
pub use kept_list::count_old_files;
pub use lineage::{Departure, Origin};
pub use mem::{Fault, MemFile, MemVfs};
pub use mem_index::MemIndexFile;
pub use messages::{Command, Event, Update};
pub use path::{RelPath, is_within};
pub use releases::KeptId;
pub use renames::Renamed;
pub use retention::KeptLimit;
pub use scan::{Budget, Scan, Scope, Step, Summary};
pub use together::Terms;
pub use vfs::{Kind, Rename, Stat, Vfs, VfsError, VfsFile};
pub use watch::{Debounce, Dirty, WatchError, Watcher};
pub use wire::DecodeError;
pub use worker::Worker;
