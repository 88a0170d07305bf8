//! Real nodes: processes of the `cosync` binary on loopback. Tests ask them over their sockets and
//! read their resources from `/proc`.

mod binary;
mod http;
mod libtorrent;
mod node;
mod s3;
mod skip;
mod small_disk;
mod traffic;
mod tree;
mod usage;

pub use binary::cosync;
pub use http::{Answer, call};
pub use libtorrent::{PYTHON, libtorrent_version};
pub use node::{Node, Setup};
pub use s3::S3Server;
pub use skip::skipped;
pub use small_disk::SmallDisk;
pub use traffic::{Traffic, traffic};
pub use tree::{Difference, compare, fill};
pub use usage::{Usage, usage};

use std::time::{Duration, Instant};

/// How often a condition is checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// Checks until there is a value, at most for `limit`.
pub fn until<T>(limit: Duration, look: impl FnMut() -> Option<T>) -> Option<T> {
    until_every(LOOK_INTERVAL, limit, look)
}

/// The same as [`until`] with another interval, for checks that load the node.
pub fn until_every<T>(interval: Duration, limit: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = Instant::now();
    loop {
        let found = look();
        if found.is_some() || begun.elapsed() > limit {
            return found;
        }
        std::thread::sleep(interval);
    }
}
