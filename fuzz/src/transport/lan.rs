//! Announcements on the local network. mdns-sd decodes the packets, and cs-transport the records.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use cs_transport::net::{LanEvent, lan_event};
use mdns_sd::{ServiceEvent, ServiceInfo};

use crate::identity::node;
use crate::laws::{join, split};

const SERVICE: &str = "_cosync._udp.local.";

/// Reads an announcement. The input has its name, its port, its TXT record, and its addresses.
pub fn announcement(bytes: &[u8]) -> bool {
    let [name, &[high, low], txt, ref addrs @ ..] = split(bytes)[..] else { return false };
    let ip = |bytes: &&[u8]| {
        let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
        v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok()
    };
    let info = ServiceInfo::new(SERVICE, "name", "host.local.", "", u16::from_be_bytes([high, low]), None);
    let mut service = info.expect("the names are valid").as_resolved_service();
    service.fullname = String::from_utf8_lossy(name).into_owned();
    service.txt_properties = txt.into();
    service.addresses = addrs.iter().filter_map(ip).map(Into::into).collect();

    let me = node(1);
    let removed = lan_event(me, &ServiceEvent::ServiceRemoved(SERVICE.to_owned(), service.fullname.clone()));
    let found = lan_event(me, &ServiceEvent::ServiceResolved(Box::new(service)));
    let Some(LanEvent::Found { peer, addrs, txt }) = found else { return false };
    assert_eq!(removed, Some(LanEvent::Lost { peer }));
    assert_ne!(peer, me);
    assert!(addrs.len() <= 16 && addrs.iter().all(|addr| addr.port() != 0), "{addrs:?}");
    assert!(addrs.is_sorted_by_key(|addr| addr.ip().is_loopback()), "{addrs:?}");
    assert!(txt.len() <= 16 && txt.iter().all(|(key, value)| key.len().max(value.len()) <= 255), "{txt:?}");
    true
}

/// An announcement with a text, and with an address of each kind.
pub fn announcement_seeds() -> Vec<Vec<u8>> {
    let name = format!("{}.{SERVICE}", node(2));
    let (loopback, link_local) = (Ipv4Addr::LOCALHOST, Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1));
    let addrs: [&[u8]; 3] = [&[192, 0, 2, 1], &loopback.octets(), &link_local.octets()];
    vec![join([name.as_bytes(), &[17, 81], b"\x06c=0a1b\x04flag"].into_iter().chain(addrs))]
}
