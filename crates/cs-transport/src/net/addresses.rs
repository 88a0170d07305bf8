//! Converts addresses to one form, and lists the addresses that a wildcard stands for.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};

use socket2::{Domain, Socket, Type};

/// Converts an IPv4-mapped IPv6 address to IPv4. All others stay, and a link-local one keeps its
/// scope.
pub(crate) fn canonical(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        IpAddr::V4(v4) => SocketAddr::new(v4.into(), address.port()),
        IpAddr::V6(_) => address,
    }
}

/// Returns the form in which an IPv6 socket names an IPv4 peer.
pub(crate) fn mapped(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(v4) => SocketAddr::V6(SocketAddrV6::new(v4.ip().to_ipv6_mapped(), v4.port(), 0, 0)),
        v6 @ SocketAddr::V6(_) => v6,
    }
}

/// Does the same as `mapped` for an address without a port.
pub(crate) fn mapped_ip(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(v4) => IpAddr::V6(v4.to_ipv6_mapped()),
        v6 @ IpAddr::V6(_) => v6,
    }
}

/// Returns a source and a destination in the forms that the socket at `local` takes.
///
/// An IPv4 source is never mapped. Windows needs `IP_PKTINFO` for it, also on an IPv6 socket
/// (Microsoft's "Dual-Stack Sockets for IPv6 Winsock Applications").
pub(crate) fn for_socket(
    local: SocketAddr,
    from: Option<IpAddr>,
    to: SocketAddr,
) -> (Option<IpAddr>, SocketAddr) {
    let to = canonical(to);
    let from = from.map(|ip| ip.to_canonical()).filter(|ip| ip.is_ipv4() == to.is_ipv4());
    (from, if local.is_ipv4() { to } else { mapped(to) })
}

/// Returns the addresses of all interfaces. Android refuses to list them. Then returns the sources
/// of the default routes, and loopback.
pub(crate) fn of_machine() -> Vec<IpAddr> {
    if let Ok(interfaces) = if_addrs::get_if_addrs() {
        return interfaces.iter().map(if_addrs::Interface::ip).collect();
    }
    default_sources().chain([Ipv4Addr::LOCALHOST.into()]).collect()
}

/// Returns the sources of the default routes.
fn default_sources() -> impl Iterator<Item = IpAddr> {
    // No network has the addresses for documentation (RFC 5737, RFC 3849).
    let distant = [Ipv4Addr::new(192, 0, 2, 1).into(), Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into()];
    distant.into_iter().filter_map(source_toward)
}

/// Returns the address from which the system would send to `ip`. Sends nothing.
fn source_toward(ip: IpAddr) -> Option<IpAddr> {
    let to = SocketAddr::new(ip, 9);
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM, None).ok()?;
    socket.connect(&to.into()).ok()?;
    Some(socket.local_addr().ok()?.as_socket()?.ip())
}

/// Returns the addresses at which others on the network can reach this one. For a wildcard, these
/// are the addresses of all interfaces. Those of the default routes are first, since users of the list cut it,
/// and loopback is last. Link-local IPv6 is left out, because others do not know its scope.
pub(crate) fn reachable(bound: SocketAddr) -> Vec<SocketAddr> {
    if !bound.ip().is_unspecified() {
        return vec![bound];
    }
    let mut found = of_machine()
        .into_iter()
        .filter(|ip| match ip {
            IpAddr::V4(_) => true,
            IpAddr::V6(v6) => bound.is_ipv6() && !v6.is_unicast_link_local(),
        })
        .map(|ip| SocketAddr::new(ip, bound.port()))
        .collect::<Vec<_>>();
    let first = Vec::from_iter(default_sources());
    found.sort_by_key(|address| (address.ip().is_loopback(), !first.contains(&address.ip()), *address));
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_one_form_and_keeps_its_scope() {
        let v4 = SocketAddr::from(([192, 0, 2, 1], 7));
        assert_eq!(canonical(mapped(v4)), v4);
        let scoped = SocketAddr::V6(SocketAddrV6::new("fe80::1".parse().expect("an address"), 7, 0, 3));
        assert_eq!(canonical(scoped), scoped);
    }

    #[test]
    fn a_wildcard_stands_for_addresses_that_can_be_dialled() {
        let found = reachable(([0; 4], 7).into());
        assert!(
            found
                .iter()
                .all(|address| address.is_ipv4() && address.port() == 7 && !address.ip().is_unspecified())
        );
        assert!(found.contains(&([127, 0, 0, 1], 7).into()), "{found:?}");
        assert_eq!(reachable(([192, 0, 2, 1], 7).into()), [([192, 0, 2, 1], 7).into()]);
    }

    #[test]
    fn tp_1_an_ipv4_source_is_plain_on_each_socket() {
        let (from, to) = (IpAddr::from([192, 0, 2, 1]), SocketAddr::from(([192, 0, 2, 2], 7)));
        let (v4, dual) = (([0; 4], 7).into(), ([0u16; 8], 7).into());
        assert_eq!(for_socket(v4, Some(mapped_ip(from)), mapped(to)), (Some(from), to));
        assert_eq!(for_socket(dual, Some(mapped_ip(from)), to), (Some(from), mapped(to)));
        assert_eq!(for_socket(dual, Some(Ipv6Addr::LOCALHOST.into()), to), (None, mapped(to)));
    }
}
