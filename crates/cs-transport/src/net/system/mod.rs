//! Everything in which the transport differs between systems. `linux.rs`, `windows.rs` and
//! `portable.rs` have the same items.

#[cfg(target_os = "linux")]
mod gateway;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(target_os = "linux"))]
mod portable;
#[cfg(target_os = "linux")]
mod termux;
#[cfg(windows)]
mod windows;
#[cfg(windows)]
mod windows_timers;

use core::net::SocketAddr;
use core::time::Duration;
use std::io;

use tokio::net::UdpSocket;

#[cfg(target_os = "linux")]
pub(super) use linux::*;
#[cfg(not(target_os = "linux"))]
pub(super) use portable::{LONGEST_WAIT, look_up_directly, route_mtu, time_with_sleep};
#[cfg(not(any(target_os = "linux", windows)))]
pub(super) use portable::{News, gateway_v4, gateway_v6};
#[cfg(windows)]
pub(super) use windows::*;
#[cfg(windows)]
pub(super) use windows_timers::want_fine_timers;

/// Interval at which the clocks and the addresses are compared, if the kernel does not report
/// changes.
const LOOK: Duration = Duration::from_secs(2);

/// Related changes are reported within this time, and handled together.
#[cfg(any(target_os = "linux", windows))]
const SETTLE: Duration = Duration::from_millis(20);

/// EAFNOSUPPORT of Linux, of Windows, and of Apple's systems and the BSDs. The standard library has
/// no error kind for it.
pub(super) const FAMILY_UNSUPPORTED: i32 = if cfg!(any(target_os = "linux", target_os = "android")) {
    97
} else if cfg!(windows) {
    10_047
} else {
    47
};

/// EMSGSIZE of the same systems.
pub(super) const MESSAGE_TOO_LONG: i32 = if cfg!(any(target_os = "linux", target_os = "android")) {
    90
} else if cfg!(windows) {
    10_040
} else {
    40
};

/// Whether timers are always exact to about 1 ms. Windows may ignore [`want_fine_timers`].
pub(super) const HAS_FINE_TIMERS: bool = !cfg!(windows);

/// Does nothing, since the timers of these systems are fine already.
#[cfg(not(windows))]
pub(super) fn want_fine_timers() {}

/// Whether a TCP listener needs `SO_REUSEADDR` to bind its port again at once. On Windows, it does
/// not, and the option would let it take the port of another program.
pub(super) const NEEDS_REUSE_ADDRESS: bool = cfg!(unix);

/// Receives a datagram. Windows reports here that an earlier datagram found a closed port
/// (`WSAECONNRESET`), also if the socket is not connected. Those reports are skipped.
pub(super) async fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
    loop {
        match socket.recv_from(buffer).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {}
            received => return received,
        }
    }
}
