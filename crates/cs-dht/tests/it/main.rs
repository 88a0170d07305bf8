//! Tests of the public interface: formats, the state machine, and whole networks in virtual time.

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
