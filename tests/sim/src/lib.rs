//! A deterministic network of whole nodes in virtual time. The nodes run the same code as the
//! product.
//!
//! A [`World`] has nodes and the network between them. A node is a `NodeCore` on a `MemDisk`, with
//! a `Worker` on a `MemVfs` for each shared folder. One seed decides everything: keys, delays,
//! losses, the order of simultaneous events, and what a crash leaves on the disks. Nothing reads a
//! clock, so a seed repeats a failure exactly.
//!
//! A [`Script`] is a list of timed [`Action`]s. An action that is not possible is skipped. So any
//! part of a script is also a script, and a failing one can be shortened by leaving out steps.
//!
//! After every event, the world checks the conditions in [`Violation`]. [`World::converge`] ends
//! all faults, and checks that all members of a space become equal within bounded virtual time.

mod action;
mod advice;
mod chance;
mod check;
mod compat;
mod content;
mod eviction;
mod faults;
mod folders;
mod generator;
mod happening;
pub mod laws;
mod links;
mod model;
mod network;
mod node;
mod picture;
pub mod programs;
mod reading;
mod rewind;
mod sample;
pub mod scene;
mod script;
mod spinning;
mod stage;
mod stores;
mod violation;
mod world;

pub use action::{Action, Change, Means, Onto, System};
pub use chance::Chance;
pub use faults::Backup;
pub use generator::{Feature, Generator, PRESETS};
pub use network::Weather;
pub use rewind::Preview;
pub use sample::{sample_or_full, seeds};
pub use script::{Outcome, Script, Step, run, run_with_plant, shrink};
pub use stage::{LINES, blank_text};
pub use stores::{BUCKET, DISK, ObjectStore, StoreFault, StoredObject};
pub use violation::{Breach, Violation};
pub use world::{Summary, World};
