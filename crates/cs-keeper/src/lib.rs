#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod arrivals;
mod audits;
mod census;
mod context;
mod handover;
mod hold;
mod inspection;
mod inventory;
mod machine;
mod questions;
mod reads;
mod rebuild;
mod refusal;
mod repair;
mod roster;
mod scrub;
mod segments;
pub mod stand_in;
mod storage;
mod vault;

pub use census::{Claims, union};
pub use context::{Context, Links, Members, Output, Records};
pub use inspection::{Findings, Inspection};
pub use inventory::SEGMENTS_OF_CHUNK;
pub use machine::{Counters, PeerFault, ShardStore};
pub use questions::{Answer, Query};
pub use roster::{Event, Offer, Roster, is_keeper, place_shards};
pub use segments::{Segment, info_of, repair_from, shards_in, stored_info, time_to_send};
pub use vault::AnyVault;
