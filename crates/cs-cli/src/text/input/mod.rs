//! Readers for everything that people type, paste and save.

pub(crate) mod credentials;
pub(crate) mod json;
pub(crate) mod moment;
pub(crate) mod question;
pub(crate) mod size;
pub(crate) mod ticket;
pub(crate) mod values;

pub(crate) use question::confirm;
