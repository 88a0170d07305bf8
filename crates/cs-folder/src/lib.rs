#![doc = include_str!("../README.md")]

// The layers, the lowest first: values, disk, index, ignore, kept, folder, worker.
// `cargo xtask layers` checks that each imports only from below.
mod disk;
mod folder;
pub mod ignore;
mod index;
mod kept;
#[cfg(test)]
mod tests;
mod values;
mod worker;

pub use disk::mem::{Fault, MemFile, MemIndexFile, MemVfs};
#[doc(hidden)]
pub use disk::system;
pub use disk::{
    ChunkKey, Debounce, DirFile, DirVfs, Dirty, Lodging, OpenNames, Rename, Vfs, VfsFile, WatchError, Watcher,
};
pub use folder::apply::{Applied, Placed};
pub use folder::download::Written;
pub use folder::messages::{Command, Concern, Event, Update};
#[doc(hidden)]
pub use folder::programs::{
    config::{harmless_git_settings, risky_git_settings},
    git_may_run, is_in_dot_git,
};
pub use folder::renames::Renamed;
pub use folder::scan::{Budget, Scan, Scope, Step, Summary};
pub use folder::together::{Terms, packed_refs};
pub use folder::{Folder, Options, replace_index};
pub use index::{Index, Materialised};
pub use kept::KeptVersion;
pub use kept::list::count_old_files;
pub use kept::packs::{is_pack, unpack_old_files};
pub use kept::releases::KeptId;
pub use kept::retention::{KeptLimit, Retention};
pub use values::{
    Access, ChunkId, ChunkList, ChunkRef, Content, DecodeError, Departure, Extension, FileVersion,
    FolderError, Forms, IGNORE_FILE, IndexError, Kind, LocalChange, Names, Origin, RESERVED, RelPath,
    SPACE_FILE, Stat, Traits, Version, VfsError, Why, is_ignore_file, is_reserved, is_within, shows_document,
    text, version_of_document, wire,
};
#[cfg(test)]
use values::{KEPT, TMP, own};
pub use worker::Worker;
pub use worker::compat::{Agent, ChangeDetector, FolderCommand, FolderEvent};
pub use worker::detector::{Detector, Due};

/// What only a simulator needs. None of it is promised to stay.
#[doc(hidden)]
pub mod simulation {
    pub use crate::values::limits::{limit, set_small_limits};
    pub use crate::worker::detector::schedule::Schedule;
}
