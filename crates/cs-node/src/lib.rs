#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

pub mod api;
mod commented;
pub mod core;
mod driver;
pub mod events;
pub mod folder;
mod home;
pub mod http;
mod json;
mod metrics;
mod names;
mod system;
pub mod text;
pub mod ticket;
pub mod wire;

pub use driver::{Driver, Handle, Options, StartError, Starting};
pub use folder::worker::Agent;
pub use home::Home;
pub use names::{Named, NamedKind};
#[doc(hidden)]
pub use system::is_hangup_ignored;
