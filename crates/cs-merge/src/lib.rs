#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![cfg_attr(not(test), warn(clippy::unwrap_used))]

mod blocks;
mod commented;
mod conflict;
mod created;
pub mod git;
pub mod json;
mod kind;
mod method;
mod syntax;

pub use commented::Commented;
pub use conflict::Conflict;
pub use created::fuller;
pub use cs_crdt::three_way::{Keep, MAX_SIZE, Merged};
pub use method::{Method, merge, propose};
pub use syntax::Format;
