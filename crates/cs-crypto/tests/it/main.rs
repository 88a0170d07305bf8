//! Published vectors, exchanges with independent implementations, properties, and complete
//! scenarios.

mod epochs;
mod golden;
mod hpke_vectors;
mod interop;
mod noise_vectors;
mod prekeys;
mod properties;
mod ratchet;
#[cfg(feature = "recovery")]
mod recovery;
mod scenarios;
mod secrets;
mod storage;
mod vectors;
