//! The program as a whole.

pub(crate) mod habits;
pub(crate) mod overview;
pub(crate) mod reference;
