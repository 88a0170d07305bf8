//! Reads the counters of a network interface from `/proc`.

use std::fmt::Display;

/// Bytes on an interface, with all headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes that came in.
    pub received: u64,
    /// Bytes that went out.
    pub sent: u64,
}

/// Returns the traffic so far in the network namespace of a process, which is an ID or another name
/// in `/proc`. Returns `None` if the process has ended, or has no such interface.
pub fn traffic(process: impl Display, interface: &str) -> Option<Traffic> {
    let table = std::fs::read_to_string(format!("/proc/{process}/net/dev")).ok()?;
    let row = table.lines().find_map(|line| line.trim_start().strip_prefix(interface)?.strip_prefix(':'))?;
    let column = |at: usize| row.split_whitespace().nth(at)?.parse().ok();
    Some(Traffic { received: column(0)?, sent: column(8)? })
}
