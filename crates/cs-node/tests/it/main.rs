//! Tests of the `cosync` command: real processes on loopback, each with its own state directory.

mod background;
mod conditions;
mod demo;
mod dht;
mod documents;
mod editing;
mod embedded;
mod events;
mod guests;
mod harness;
mod help;
mod ignoring;
mod keepers;
mod limits;
mod lost;
mod manual;
mod mistakes;
#[cfg(feature = "mount")]
mod mount;
mod mount_calls;
mod names;
#[cfg(target_os = "linux")]
mod notifications;
mod offers;
mod own;
mod parts;
mod past;
mod questions;
mod recovery;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
mod released;
mod service;
mod session;
mod settings;
mod succession;
mod typed;
mod web;
