#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

pub mod api;
mod compat;
pub mod ticket;
pub mod wire;
