//! The integration tests of cs-identity.

#![cfg_attr(not(feature = "long-tests"), allow(unused, reason = "only long tests use some helpers"))]

mod chains;
mod eras;
mod exhaustive;
mod guardians;
mod laws;
mod limits;
mod negative;
mod people;
mod policies;
mod properties;
mod published;
mod scenarios;
mod trust;
mod vectors;
mod world;
