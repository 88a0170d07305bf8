//! The commands, which a terminal and the page both run.
//!
//! `args` defines them, and `dispatch` gives each to its module. Most are one request, which
//! `request` makes. A command that does more has a module of its own, such as `restore`.

pub(crate) mod args;
pub(crate) mod comparison;
pub(crate) mod copies;
pub(crate) mod demo;
pub(crate) mod dispatch;
pub(crate) mod each;
pub(crate) mod ignoring;
pub(crate) mod internet;
pub(crate) mod invited;
pub(crate) mod keeping;
pub(crate) mod limits;
pub(crate) mod lost;
pub(crate) mod moving;
pub(crate) mod offers;
pub(crate) mod overwrites;
pub(crate) mod past;
pub(crate) mod pausing;
pub(crate) mod proposal;
pub(crate) mod purging;
pub(crate) mod recovery;
pub(crate) mod request;
pub(crate) mod resolving;
pub(crate) mod restore;
pub(crate) mod selection;
pub(crate) mod server;
pub(crate) mod service;
pub(crate) mod settings;
pub(crate) mod sides;
pub(crate) mod start;
pub(crate) mod succession;
pub(crate) mod versions;
pub(crate) mod watch;
pub(crate) mod who;
