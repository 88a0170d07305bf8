//! Tests of the public interface: formats, the state machine, and whole networks in virtual time.

#![cfg_attr(not(feature = "long-tests"), allow(unused, reason = "only long tests use some helpers"))]

mod filled;
mod hostility;
mod laws;
mod load;
mod net;
mod publishing;
mod region;
mod scenarios;
mod upkeep;
mod wire;
