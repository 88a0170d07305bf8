//! The commands, which a terminal and the page both run.
//!
//! `args` defines them, and `dispatch` gives each to its module. Most are one request, which
//! `request` makes. A command that does more has a module of its own, such as `restore`.

pub(crate) mod args;
mod comparison;
mod copies;
mod demo;
mod dht;
pub(crate) mod dispatch;
mod documents;
mod each;
pub(crate) mod every_space;
mod ignoring;
pub(crate) mod internet;
pub(crate) mod invited;
mod keeping;
mod later_folders;
mod limits;
mod listing;
mod lost;
mod moving;
pub(crate) mod offers;
mod overwrites;
pub(crate) mod own;
mod own_files;
pub(crate) mod past;
mod pausing;
pub(crate) mod proposal;
mod purging;
pub(crate) mod recovery;
mod request;
mod resolving;
mod restore;
mod selection;
mod server;
pub(crate) mod service;
mod settings;
pub(crate) mod sides;
mod start;
mod status;
mod stores;
mod succession;
pub(crate) mod versions;
mod watch;
mod who;
mod withheld;
