// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]

mod bookmark;
mod catalog;
mod compact;
mod disk;
mod fault;
mod format;
mod index;
mod journal;
mod keys;
mod location;
mod log;
mod mem_disk;
mod operation;
mod options;
mod recovery;
mod salvage;
mod scan;
pub mod segment;
mod store;
mod system;
pub mod vault;

pub use bookmark::Bookmark;
pub use catalog::{LocalFact, Staged};
pub use disk::{DirDisk, DirFile, DirLock, Disk, DiskFile};
pub use fault::{Damage, OpenError, Refused, StoreError};
pub use format::MAX_BATCH;
pub use journal::{Journal, JournalEntry, JournalError};
pub use location::Location;
pub use mem_disk::{MemDisk, MemFile, MemLock, Traffic};
pub use operation::{DocumentId, MAX_CONTROL_HEADS, MAX_DEPS, MAX_OPERATION, MAX_SEALED, Operation};
pub use options::{IndexState, OnDamage, OpenOptions, Recovery};
pub use store::{Ids, MAX_LOCAL_KEY, MAX_LOCAL_VALUE, Records, Store};

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
