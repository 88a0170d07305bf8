//! Real nodes, and a small internet for them.

#[cfg(feature = "bench")]
pub mod bench;
pub mod internet;
pub mod real;
