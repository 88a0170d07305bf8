//! Tests of the public interface: typical uses, properties and simulated power cuts.

mod compaction;
mod crashes;
mod damage;
mod make;
mod properties;
mod scenarios;
mod segments;
mod upgrade;
mod vaults;
