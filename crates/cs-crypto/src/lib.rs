// The first definition of a link counts, so this one replaces that of the README.
#![doc = "[PROTOCOL.md]: protocol"]
#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic))]

extern crate alloc;

#[cfg(any(test, feature = "graviola"))]
extern crate std;

pub mod aead;
pub mod dh;
pub mod epoch;
pub mod holding;
pub mod hpke;
pub mod invite;
pub mod kdf;
pub mod noise;
pub mod ratchet;
#[cfg(feature = "recovery")]
pub mod recovery;
pub mod sealed;
pub mod secret_file;

pub use aead::Forged;
pub use dh::LowOrderPoint;

#[cfg(doc)]
#[doc = include_str!("../PROTOCOL.md")]
pub mod protocol {}
