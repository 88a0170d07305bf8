//! Layer 6: finds peers, and keeps this node reachable. It knows no space.
//!
//! - `discovery` finds the addresses of peers, and `dialling` connects them.
//! - `redialling` limits the dials of peers that do not answer.
//! - `announcing` publishes where this node is.
//! - `dht` runs the lookups of `cosync dht`.
//! - `hubs` chooses the hubs of this node. Hubs forward connection requests (*signals*) to it, and
//!   relay its traffic.
//! - `naming` keeps the list of the hubs that were named.
//! - `public_hubs` finds hubs that serve strangers, and measures which are near.
//! - `contacts` stores addresses for the next start.
//! - `reporting` makes the trees along which nodes add up numbers.
//! - `relays` finds relays that do not work.

mod announcing;
pub(crate) mod contacts;
pub(crate) mod dht;
mod dialling;
pub(crate) mod discovery;
pub(crate) mod hubs;
mod naming;
pub(crate) mod public_hubs;
mod redialling;
pub(crate) mod relays;
pub(crate) mod reporting;
mod visits;
