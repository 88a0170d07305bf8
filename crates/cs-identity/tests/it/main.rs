//! The integration tests of cs-identity.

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
