//! Starts and stops a node.

pub(crate) mod background;
pub(crate) mod foreground;
pub(crate) mod relays;
pub(crate) mod restart;
pub(crate) mod trace;
