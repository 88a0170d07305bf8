//! Integration tests of cs-gossip.

#![cfg_attr(not(feature = "long-tests"), allow(unused, reason = "only long tests use some helpers"))]

#[cfg(feature = "broadcast")]
mod bench;
#[cfg(feature = "broadcast")]
mod honest;
mod laws;
#[cfg(feature = "broadcast")]
mod network;
#[cfg(feature = "broadcast")]
mod properties;
mod reconcile_laws;
mod reconciling;
#[cfg(feature = "broadcast")]
mod rules;
#[cfg(feature = "broadcast")]
mod scenarios;
#[cfg(feature = "broadcast")]
mod stagger;
#[cfg(feature = "broadcast")]
mod vectors;
