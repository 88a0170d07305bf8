#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod driver;
pub mod events;
mod home;
pub mod http;
mod metrics;
mod names;

pub use driver::{Driver, Handle, InternetServers, Options, StartError, Starting};
pub use home::Home;
pub use names::{Named, NamedKind};
