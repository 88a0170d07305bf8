//! The parts that the benchmarks of real nodes share: rows of the table, and other programs.

mod process;
mod rows;
mod syncthing;

pub use process::Process;
pub use rows::{Failure, Metric, median};
pub use syncthing::{Syncthing, SyncthingConfig};
