//! Agreement with peers on the statements and operations of a space.
//!
//! - `link` has the state of one connected peer, and `seen` the last state of each member.
//! - `credentials` proves rights when a link begins.
//! - In a large space, `neighbours` and `hierarchy` choose the peers. `census` collects the state of all
//!   devices, and `roster` has the result.
//! - `live` spreads new changes by gossip.
//! - `summaries` shows that two devices differ, `sync` finds what either side lacks, and `pulling`
//!   transfers it. `catch_up` records when that began.
//! - `names` passes on the names of members, and `delays` measures how long edits take.
//!
//! These modules only read the replica. Two devices are *in sync* if they have the same statements
//! and operations.

mod backlog;
mod catch_up;
pub(crate) mod census;
pub(crate) mod credentials;
pub(crate) mod delays;
pub(crate) mod hierarchy;
pub(crate) mod link;
pub(crate) mod live;
pub(crate) mod names;
pub(crate) mod neighbours;
pub(crate) mod pulling;
pub(crate) mod regions;
pub(crate) mod roster;
pub(crate) mod seen;
pub(crate) mod summaries;
pub(crate) mod sync;

pub(crate) use link::{Link, Links, Summary};
