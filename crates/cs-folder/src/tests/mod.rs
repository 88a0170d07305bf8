//! Tests of the whole folder, in memory and on a real directory, and of two folders that stay in
//! sync through crashes.

mod absent;
mod bases;
mod damage;
mod desk;
mod freed;
mod harness;
mod ignoring;
mod large;
mod like_git;
mod names;
mod old_versions;
mod pacing;
mod packs;
mod placeholders;
mod private;
mod programs;
mod real;
mod releases;
mod renames;
mod restarts;
mod stories;
mod sync;
mod systems;
