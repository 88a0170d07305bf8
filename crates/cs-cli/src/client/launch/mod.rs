//! Starts and stops a node: `foreground` in this process, and `background` in a new one.

pub(crate) mod background;
pub(crate) mod foreground;
pub(crate) mod options;
pub(crate) mod page;
pub(crate) mod problems;
pub(crate) mod reader;
mod relays;
pub(crate) mod restart;
pub(crate) mod serving;
pub(super) mod trace;
