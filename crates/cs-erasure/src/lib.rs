// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]
#![cfg_attr(not(feature = "std"), no_std)]
#![deny(unsafe_code)]

extern crate alloc;

mod any;
#[cfg(feature = "checksum")]
mod checksum;
mod code;
mod columns;
mod comparison;
mod decode;
mod fault;
mod gf16;
mod gf8;
mod kernel;
mod linear;
mod lrc;
mod matrix;
#[cfg(feature = "rayon")]
mod parallel;
mod plans;
mod repair;
mod solve;
mod stripe;
mod transform;

pub use any::AnyCode;
#[cfg(feature = "checksum")]
pub use checksum::{Checksum, ShardKey};
pub use code::Code;
pub use comparison::compare_kernels;
pub use fault::{ConfigError, Refused};
pub use lrc::Lrc;
pub use plans::Plans;
pub use repair::Repair;
pub use stripe::{Stripe, StripeReader, StripeWriter};

/// Maximum number of shards in a code. Each shard needs one of the 65,536 elements of GF(2^16). The
/// limit is half of them, because the code rounds the smaller of `k` and `m` up to a power of two,
/// and also needs elements to rebuild shards.
pub const MAX_SHARDS: usize = 32_768;

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
