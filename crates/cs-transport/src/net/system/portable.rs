//! What works on every system. `linux.rs` describes what each item is for.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use super::LOOK;

/// On Windows, the monotonic clock continues during sleep. So a wait that takes far longer than
/// planned counts as a sleep.
pub(in crate::net) const LONGEST_WAIT: Duration = LOOK;

/// Returns the wall clock. If it is set forward, that counts as a sleep, which costs a few datagrams.
pub(in crate::net) fn time_with_sleep() -> Duration {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
}

pub(in crate::net) async fn look_up_directly(_: &str) -> Option<std::io::Result<Vec<IpAddr>>> {
    None
}

pub(in crate::net) fn route_mtu(_: SocketAddr) -> Option<u32> {
    None
}

#[cfg(not(windows))]
pub(in crate::net) struct News;

#[cfg(not(windows))]
impl News {
    pub(in crate::net) fn listen() -> Self {
        Self
    }

    pub(in crate::net) async fn next(&mut self) -> bool {
        tokio::time::sleep(LOOK).await;
        true
    }
}

#[cfg(not(windows))]
pub(in crate::net) fn gateway_v4() -> Option<core::net::Ipv4Addr> {
    None
}

#[cfg(not(windows))]
pub(in crate::net) fn gateway_v6() -> Option<(core::net::Ipv6Addr, u32)> {
    None
}
