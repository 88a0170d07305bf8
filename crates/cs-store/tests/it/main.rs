//! Tests of the public interface: typical uses, properties and simulated power cuts.

#![cfg_attr(not(feature = "long-tests"), allow(unused, reason = "only long tests use some helpers"))]

mod compaction;
mod crashes;
mod damage;
mod journals;
mod make;
mod properties;
mod scenarios;
mod segments;
mod upgrade;
mod vaults;
