//! Laws, scenarios and regressions that need more than one crate.

mod byzantine;
mod catching_up;
mod clocks;
mod copying;
mod deletions;
mod documents;
mod epochs;
mod freeing;
mod guests;
mod healing;
mod health;
mod holders;
mod holdings;
mod hubs;
mod interests;
mod keeper_faults;
mod keeper_swarms;
mod keeping;

mod last_copies;
mod laws;
mod leaving;
mod logs;
mod machines;
mod merging;

mod neighbours;
mod parts;
mod pausing;
mod purging;
mod regressions;
mod rendering;
mod revoking;
mod sabotage;
mod segments;
mod set_back;
mod shard_machines;
mod stories;
mod swarms;
