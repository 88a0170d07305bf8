#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

#[cfg(feature = "client")]
mod bucket;
mod caution;
#[cfg(feature = "client")]
mod client;
#[cfg(feature = "client")]
mod directory;
mod failure;
#[cfg(feature = "client")]
mod http;
#[cfg(feature = "client")]
mod pace;
mod place;
mod request;
#[cfg(feature = "client")]
mod system;

#[cfg(feature = "client")]
#[doc(hidden)]
pub use bucket::xml::Document;
pub use caution::Caution;
#[cfg(feature = "client")]
pub use client::Client;
pub use failure::{Code, Failure};
#[cfg(feature = "client")]
pub use http::Resolver;
#[cfg(feature = "client")]
#[doc(hidden)]
pub use http::send_http;
#[cfg(feature = "client")]
pub use pace::Pace;
pub use place::{Credentials, Place};
pub use request::{Entry, Reply, Request};
