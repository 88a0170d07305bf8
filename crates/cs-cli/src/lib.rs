#![doc = include_str!("../README.md")]

mod client;
mod commands;
#[cfg(all(feature = "mount", target_os = "linux"))]
mod mount;
mod program;
mod system;
mod text;
mod web;

pub use commands::dispatch::run;
pub use text::input::moment::moment_twice;
pub use web::route::link_twice;

/// The version of this program, with its commit.
const BUILD: &str = env!("COSYNC_VERSION");
