#![doc = include_str!("../README.md")]

mod args;
mod background;
mod client;
mod comparison;
mod complete;
mod config;
mod copies;
mod demo;
mod dht;
mod dialogue;
mod dispatch;
mod each;
mod foreground;
mod habits;
mod ignoring;
mod input;
mod internet;
mod invited;
mod keeping;
mod limits;
mod live;
mod locate;
mod lost;
#[cfg(all(feature = "mount", target_os = "linux"))]
mod mount;
mod moved;
mod moving;
mod net;
mod offers;
mod overview;
mod overwrites;
mod parts;
mod past;
mod pausing;
mod place;
mod proposal;
mod purging;
mod recovery;
mod reference;
mod relays;
mod request;
mod resolving;
mod restart;
mod restore;
mod server;
mod service;
mod settings;
mod show;
mod sides;
mod start;
mod succession;
mod system;
mod text;
mod trace;
mod versions;
mod watch;
mod web;
mod who;
mod words;

pub use dispatch::run;
pub use input::moment::moment_twice;
pub use web::route::link_twice;

/// The version of this program, with its commit.
const BUILD: &str = env!("COSYNC_VERSION");
