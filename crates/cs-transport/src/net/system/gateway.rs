//! Reads the gateways of this network from the kernel's routing tables.

use core::net::{Ipv4Addr, Ipv6Addr};

/// The tables of the calling thread, which can have a network namespace of its own. Before Linux
/// 3.17, as on many a NAS, only the second place exists.
const TABLES: [&str; 2] = ["/proc/thread-self/net", "/proc/self/net"];
/// The route is usable.
const UP: u16 = 1;
/// The route leads to a gateway.
const GATEWAY: u16 = 2;

/// Returns the next hop of the IPv4 default route with the lowest metric, or `None` without such a
/// route or table.
pub(crate) fn default_v4() -> Option<Ipv4Addr> {
    parse(&read("route")?)
}

fn read(table: &str) -> Option<String> {
    TABLES.iter().find_map(|dir| std::fs::read_to_string(format!("{dir}/{table}")).ok())
}

/// Parses the columns interface, destination, gateway, flags, references, uses, metric and mask.
/// Addresses are hexadecimal, in the byte order of the machine.
fn parse(table: &str) -> Option<Ipv4Addr> {
    let route = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let hex = |at: usize| u32::from_str_radix(fields.get(at)?, 16).ok();
        let flags = u16::try_from(hex(3)?).ok()?;
        let is_default = hex(1)? == 0 && hex(7)? == 0 && flags & (UP | GATEWAY) == UP | GATEWAY;
        let metric: u32 = fields.get(6)?.parse().ok()?;
        is_default.then_some((metric, Ipv4Addr::from(hex(2)?.to_ne_bytes())))
    };
    table.lines().skip(1).filter_map(route).min_by_key(|(metric, _)| *metric).map(|(_, gateway)| gateway)
}

/// Returns the same as [`default_v4`] for IPv6, with the name of the interface. The gateway's
/// address is usually link-local, so it is useless without that.
pub(crate) fn default_v6() -> Option<(Ipv6Addr, String)> {
    parse_v6(&read("ipv6_route")?)
}

/// Parses the columns destination, its prefix length, source, its prefix length, gateway, metric,
/// references, uses, flags and interface. All numbers are hexadecimal.
fn parse_v6(table: &str) -> Option<(Ipv6Addr, String)> {
    let route = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let hex = |at: usize| u128::from_str_radix(fields.get(at)?, 16).ok();
        let needed = u128::from(UP | GATEWAY);
        let is_default = hex(0)? == 0 && hex(1)? == 0 && hex(8)? & needed == needed;
        is_default.then_some((hex(5)?, Ipv6Addr::from_bits(hex(4)?), fields.get(9)?.to_string()))
    };
    let best = table.lines().filter_map(route).min_by_key(|(metric, ..)| *metric);
    best.map(|(_, gateway, interface)| (gateway, interface))
}

#[cfg(test)]
#[cfg(target_endian = "little")]
mod tests {
    use super::*;

    #[test]
    fn tp_46_the_default_route_of_the_lowest_metric_names_the_gateway_of_ipv6() {
        let (any, source) = ("0".repeat(32), format!("{} 00", "0".repeat(32)));
        let route = |to: &str, via: &str, metric: &str, flags: &str, interface: &str| {
            format!("{to} {source} {via} {metric} 00000001 00000000 {flags} {interface}\n")
        };
        let (wifi, cable) = ("fe800000000000000000000000000002", "fe800000000000000000000000000001");
        let table = [
            route(&format!("2a0e0001{} 40", "0".repeat(24)), &any, "00000100", "00000001", "eth0"),
            route(&format!("{any} 00"), wifi, "00000400", "00000003", "wlan0"),
            route(&format!("{any} 00"), cable, "00000100", "00000003", "eth0"),
            route(&format!("{any} 00"), &any, "00000001", "00200200", "lo"),
        ];
        let gateway = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);
        assert_eq!(parse_v6(&table.concat()), Some((gateway, "eth0".to_owned())));
        assert_eq!(parse_v6(&table[0]), None);
        assert_eq!(parse_v6("a\n\nb c"), None);
    }

    #[test]
    fn tp_44_the_default_route_of_the_lowest_metric_names_the_gateway() {
        let table = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT
wlan0 00000000 FE01A8C0 0003 0 0 600 00000000 0 0 0
eth0 00000000 0101A8C0 0003 0 0 100 00000000 0 0 0
eth0 0001A8C0 00000000 0001 0 0 100 00FFFFFF 0 0 0
tun0 00000000 00000000 0001 0 0 50 00000000 0 0 0
eth0 00000000 0201A8C0 0002 0 0 10 00000000 0 0 0";
        assert_eq!(parse(table), Some(Ipv4Addr::new(192, 168, 1, 1)));
    }

    #[test]
    fn tp_44_without_a_default_route_there_is_no_gateway() {
        for table in ["", "Iface", "Iface\neth0 0001A8C0 00000000 0001 0 0 100 00FFFFFF 0 0 0", "a\nb c d"] {
            assert_eq!(parse(table), None);
        }
    }
}
