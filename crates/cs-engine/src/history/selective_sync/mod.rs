//! Lets a device keep only parts of a space (NODE-24), and remove content that others have
//! (NODE-26).
//!
//! A `Selection` maps path prefixes, called *parts*, to whether this device keeps their content.
//! Content that is not kept here is never fetched, and its absence is not a deletion. The device
//! still lists such files, if its `Interest` covers their operations.
//!
//! - `jobs` carries out `cosync free` and the freeing before `leave`.
//! - `freeing` removes a file once other devices have proved that they have it. `pass` reads a file
//!   for a proof, and `read_back` reads it from keepers.
//! - `leases` is the other side: it proves what this device has, and keeps it for a while.
//! - `evidence` finds who may have a file, and explains why it cannot be freed.
//! - `moved` keeps a renamed file from being fetched. `following` renames absent files with their
//!   directory. `renamed_parts` lets the parts follow the renames of others.
//!
//! A file that a user writes where content is absent conflicts with the existing version. Files
//! that are already in the folder stay in sync, even at paths that are not kept.

pub(crate) mod evidence;
mod following;
pub(crate) mod freeing;
pub(crate) mod jobs;
pub(crate) mod leases;
mod moved;
pub(crate) mod pass;
mod read_back;
mod renamed_parts;

pub(crate) use crate::history::selective_sync::freeing::Freeing;
pub(crate) use crate::history::selective_sync::leases::Leases;
pub(crate) use crate::history::selective_sync::moved::Moved;
