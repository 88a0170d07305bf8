//! People: which devices belong to whom, who trusts whom, and whether two machines use one key.
//!
//! - `devices` manages the devices of one person.
//! - `losses` records which of them are lost.
//! - `trust` has the names that the user gave, and who vouches for whom.
//! - `vouching` has what follows from trust: suggested names, and notices of new members.
//! - `builds` has the version of cosync that each device runs.
//! - `claims` finds keys that two machines use.

pub(crate) mod builds;
pub(crate) mod claims;
pub(crate) mod devices;
pub(crate) mod losses;
pub(crate) mod trust;
pub(crate) mod vouching;
