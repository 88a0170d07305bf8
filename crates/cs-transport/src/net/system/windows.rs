//! Asks the IP Helper of Windows. `linux.rs` describes what each item is for.

#![allow(unsafe_code, reason = "the libraries that wrap these calls are far larger than this module")]

use core::ffi::c_void;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::ptr::{null, null_mut};
use std::sync::LazyLock;

use socket2::SockAddr;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use windows_sys::Win32::NetworkManagement::IpHelper::{
    FreeMibTable, GetBestInterfaceEx, GetIpForwardTable2, MIB_IPFORWARD_ROW2, MIB_NOTIFICATION_TYPE,
    MIB_UNICASTIPADDRESS_ROW, NotifyUnicastIpAddressChange,
};
use windows_sys::Win32::Networking::WinSock::{AF_INET, AF_UNSPEC};

use super::{LOOK, SETTLE};

static CHANGES: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// Whether Windows reports to [`CHANGES`]. All endpoints share one registration, which never ends.
static IS_REPORTED: LazyLock<bool> = LazyLock::new(|| {
    extern "system" fn changed(
        _: *const c_void,
        _: *const MIB_UNICASTIPADDRESS_ROW,
        _: MIB_NOTIFICATION_TYPE,
    ) {
        CHANGES.send_replace(());
    }
    let mut registration = null_mut();
    // SAFETY: the callback uses none of its arguments, and may run on any thread at any time.
    unsafe { NotifyUnicastIpAddressChange(AF_UNSPEC, Some(changed), null(), 0, &raw mut registration) == 0 }
});

pub(in crate::net) struct News {
    changes: watch::Receiver<()>,
    is_reported: bool,
}

impl News {
    pub(in crate::net) fn listen() -> Self {
        Self { changes: CHANGES.subscribe(), is_reported: *IS_REPORTED }
    }

    pub(in crate::net) async fn next(&mut self) -> bool {
        if timeout(LOOK, self.changes.changed()).await.is_err() {
            return !self.is_reported;
        }
        sleep(SETTLE).await;
        self.changes.mark_unchanged();
        true
    }
}

pub(in crate::net) fn gateway_v4() -> Option<Ipv4Addr> {
    match gateway(Ipv4Addr::new(192, 0, 2, 1).into())? {
        (IpAddr::V4(gateway), _) => Some(gateway),
        _ => None,
    }
}

pub(in crate::net) fn gateway_v6() -> Option<(Ipv6Addr, u32)> {
    match gateway(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into())? {
        (IpAddr::V6(gateway), interface) => Some((gateway, interface)),
        _ => None,
    }
}

/// Returns the default gateway and the index of the interface that leads to a distant address. Sends
/// nothing. The metrics of the routes alone do not show that interface.
fn gateway(distant: IpAddr) -> Option<(IpAddr, u32)> {
    let (distant, mut interface) = (SockAddr::from(SocketAddr::new(distant, 0)), 0);
    // SAFETY: both pointers are valid during the call.
    if unsafe { GetBestInterfaceEx(distant.as_ptr().cast(), &raw mut interface) } != 0 {
        return None;
    }
    let is_default = |route: &MIB_IPFORWARD_ROW2| {
        route.InterfaceIndex == interface && route.DestinationPrefix.PrefixLength == 0
    };
    let defaults = routes(distant.family()).into_iter().filter(is_default);
    let hops =
        defaults.map(|route| (route.Metric, next_hop(&route))).filter(|(_, hop)| !hop.is_unspecified());
    hops.min().map(|(_, hop)| (hop, interface))
}

fn routes(family: u16) -> Vec<MIB_IPFORWARD_ROW2> {
    let mut table = null_mut();
    // SAFETY: after a success, `table` has `NumEntries` rows. They are copied before it is freed.
    unsafe {
        if GetIpForwardTable2(family, &raw mut table) != 0 {
            return Vec::new();
        }
        let first = (&raw const (*table).Table).cast::<MIB_IPFORWARD_ROW2>();
        let rows = core::slice::from_raw_parts(first, (*table).NumEntries as usize).to_vec();
        FreeMibTable(table.cast());
        rows
    }
}

fn next_hop(route: &MIB_IPFORWARD_ROW2) -> IpAddr {
    // SAFETY: the family shows which part of the union is set, and all parts are plain numbers.
    unsafe {
        match route.NextHop.si_family {
            AF_INET => route.NextHop.Ipv4.sin_addr.S_un.S_addr.to_ne_bytes().into(),
            _ => route.NextHop.Ipv6.sin6_addr.u.Byte.into(),
        }
    }
}
