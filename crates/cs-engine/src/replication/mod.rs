//! Agreement with peers on the statements and operations of a space.

pub(crate) mod link;
mod live;
pub(crate) mod neighbours;
mod pulling;
pub(crate) mod seen;
mod sync;

pub(crate) use link::{Link, Links, Summary};
