//! Real nodes, and a small internet for them.

// The manifest names these only for their features.
use cs_crdt as _;
use cs_erasure as _;

#[cfg(feature = "bench")]
pub mod bench;
pub mod internet;
pub mod real;
