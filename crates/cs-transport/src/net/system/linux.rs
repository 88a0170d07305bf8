//! Asks the kernel of Linux.

use core::net::{Ipv6Addr, SocketAddr};
use core::time::Duration;

use rustix::net::sockopt::{ip_mtu, ipv6_mtu};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, netlink, socket_with};
use rustix::time::{
    ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, clock_gettime, timerfd_create,
    timerfd_settime,
};
use socket2::{Domain, Socket, Type};
use tokio::io::AsyncReadExt;
use tokio::net::{UdpSocket, unix::pipe};
use tokio::time::sleep;

pub(in crate::net) use super::gateway::default_v4 as gateway_v4;
pub(in crate::net) use super::termux::look_up_directly;
use super::{LOOK, SETTLE, gateway};
use crate::net::change::SLEPT;

/// The longest time in [`News::next`] that counts as awake. Here the monotonic clock stops during
/// sleep, so no limit is needed.
pub(in crate::net) const LONGEST_WAIT: Duration = Duration::MAX;

/// What the kernel reports. Nothing without netlink or timers.
pub(in crate::net) struct News(Option<Kernel>);

struct Kernel {
    /// Notices of changed addresses. They are datagrams, so a UDP socket can read them.
    notices: UdpSocket,
    /// Expires every [`SLEPT`] by a clock that continues during sleep. So it has expired when the
    /// machine wakes from a longer sleep (timerfd_create(2)). It is read like a pipe.
    timer: pipe::Receiver,
}

impl Kernel {
    fn listen() -> std::io::Result<Self> {
        /// Changes of links, and of IPv4 and IPv6 addresses (RTMGRP_LINK, _IPV4_IFADDR and
        /// _IPV6_IFADDR of rtnetlink(7)).
        const GROUPS: u32 = 0x1 | 0x10 | 0x100;
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        // Without a protocol, it is NETLINK_ROUTE.
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
        bind(&socket, &netlink::SocketAddrNetlink::new(0, GROUPS))?;
        let timer = timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        let interval = SLEPT.try_into().map_err(std::io::Error::other)?;
        let times = Itimerspec { it_interval: interval, it_value: interval };
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &times)?;
        let timer = pipe::Receiver::from_owned_fd_unchecked(timer)?;
        Ok(Self { notices: UdpSocket::from_std(socket.into())?, timer })
    }
}

impl News {
    pub(in crate::net) fn listen() -> Self {
        Self(Kernel::listen().ok())
    }

    /// Waits until it is time to compare the clocks. Returns `true` if the addresses may have
    /// changed too. The content of notices is ignored, because the addresses are read again.
    pub(in crate::net) async fn next(&mut self) -> bool {
        let Some(Kernel { notices, timer }) = &mut self.0 else {
            sleep(LOOK).await;
            return true;
        };
        let (mut buffer, mut count) = ([0; 8192], [0; 8]);
        tokio::select! {
            // An error means that the socket's buffer overflowed.
            _ = notices.recv(&mut buffer) => {}
            Ok(_) = timer.read(&mut count) => return false,
        }
        sleep(SETTLE).await;
        while notices.try_recv(&mut buffer).is_ok() {}
        true
    }
}

/// Returns a clock that continues during sleep.
pub(in crate::net) fn time_with_sleep() -> Duration {
    let now = clock_gettime(ClockId::Boottime);
    Duration::from_secs(now.tv_sec.try_into().unwrap_or_default())
}

/// Returns the default gateway for IPv6, and the index of its interface.
pub(in crate::net) fn gateway_v6() -> Option<(Ipv6Addr, u32)> {
    let (gateway, interface) = gateway::default_v6()?;
    let interfaces = if_addrs::get_if_addrs().ok()?;
    Some((gateway, interfaces.into_iter().find(|known| known.name == interface)?.index?))
}

/// Asks the system for the MTU of its route to a peer (ip(7), `IP_MTU`). Sends nothing.
pub(in crate::net) fn route_mtu(peer: SocketAddr) -> Option<u32> {
    let socket = Socket::new(Domain::for_address(peer), Type::DGRAM, None).ok()?;
    socket.connect(&peer.into()).ok()?;
    if peer.is_ipv4() { ip_mtu(&socket) } else { ipv6_mtu(&socket) }.ok()
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    /// The test runs itself again in a network namespace, where it may add an address.
    #[tokio::test]
    async fn the_kernel_reports_a_new_address() {
        use std::io::Write;
        use std::process::Command;
        const INSIDE: &str = "CS_TRANSPORT_TEST_IN_NAMESPACE";
        if std::env::var_os(INSIDE).is_some() {
            let mut news = News::listen();
            assert!(news.0.is_some(), "without netlink, the addresses are read at intervals");
            let added = Command::new("ip").args(["address", "add", "192.0.2.1/32", "dev", "lo"]).status();
            assert!(added.unwrap().success());
            assert!(news.next().await);
            assert_eq!(timeout(3 * SLEPT, news.next()).await, Ok(false), "the timer expires");
            return;
        }
        let can_run = Command::new("unshare").args(["-rn", "ip", "link", "set", "lo", "up"]).output();
        if !can_run.is_ok_and(|run| run.status.success()) {
            // The harness would hide a `println!`.
            let _ = writeln!(std::io::stdout(), "\nskipped: no network namespaces on this machine");
            return;
        }
        let mut again = Command::new("unshare");
        again.arg("-rn").arg(std::env::current_exe().unwrap()).arg("the_kernel_reports_a_new_address");
        let report = String::from_utf8(again.env(INSIDE, "1").output().unwrap().stdout).unwrap();
        assert!(report.contains("ok. 1 passed"), "{report}");
    }
}
