//! Readers for everything that people type, paste and save.

pub(crate) mod json;
pub(crate) mod ticket;
pub(crate) mod values;
