//! Draws this device, its hubs, the other devices, and the links to them.
//!
//! A few devices get a row each. Many share a row for each kind of link, so the picture stays small.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use cs_proto::api::{DeviceHolding, Net, NetPath};
use maud::{Html, html};

use crate::text::words::{called, count};

/// With more devices than this, those with the same kind of link share a row.
const NAMED_MAX: usize = 12;

/// The horizontal places of this device, the hubs and the other devices, and the width of the picture.
const SELF_X: usize = 36;
const HUB_X: usize = 150;
const DEVICE_X: usize = 260;
const WIDTH: usize = 480;

/// The height of a row with one line of dots, the distance of dots, and their number in a line.
const ROW: usize = 48;
const DOT: usize = 16;
const DOTS: usize = 13;

/// The most characters of a name in the picture.
const NAME_MAX: usize = 22;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Link {
    /// With the place of the relay among the hubs, if it is one of them. These rows are first, next to the hubs.
    Relayed(Option<usize>),
    Direct,
    ThroughOthers,
    Away,
}

impl Link {
    /// Returns its class in the style sheet, and its description.
    fn shown(self) -> (&'static str, &'static str) {
        match self {
            Self::Direct => ("direct", "directly"),
            Self::Relayed(_) => ("relayed", "over a relay"),
            Self::ThroughOthers => ("others", "through others"),
            Self::Away => ("away", "not connected"),
        }
    }
}

struct Row<'a> {
    link: Link,
    devices: Vec<&'a DeviceHolding>,
    y: usize,
}

pub(super) fn drawn<'a>(net: &Net, devices: impl Iterator<Item = &'a DeviceHolding>) -> Html {
    let (rows, end) = rows(net, devices);
    let height = end.max(ROW * (net.hubs.len() + 1));
    // The hubs stand above this device, so that direct links pass below most of them.
    let hub_y = |at: usize| ROW / 2 + ROW * at;
    let self_y = hub_y(net.hubs.len()).max(height / 2);
    let route = |row: &Row<'_>| match row.link {
        Link::Relayed(Some(hub)) => format!("M{HUB_X} {} L{DEVICE_X} {}", hub_y(hub), row.y),
        _ => format!("M{SELF_X} {self_y} H{} L{DEVICE_X} {}", HUB_X + ROW, row.y),
    };
    html! {
        svg.map viewBox=(format!("0 0 {WIDTH} {height}")) role="img" aria-label="Map of the network" {
            @for row in rows.iter().filter(|row| row.link != Link::Away) {
                path class=(row.link.shown().0) d=(route(row)) {}
            }
            @for (at, hub) in net.hubs.iter().enumerate() {
                @let name = called(hub.name.as_deref(), &hub.node);
                @let link = link_to(net, &hub.node).unwrap_or(Link::Away).shown().0;
                path class=(link) d=(format!("M{SELF_X} {self_y} L{HUB_X} {}", hub_y(at))) {}
                rect class=(link) x=(HUB_X - 7) y=(hub_y(at) - 7) width="14" height="14" { title { (name) } }
                text x=(HUB_X) y=(hub_y(at) - 11) text-anchor="middle" { "hub " (short(&name)) }
            }
            circle.here cx=(SELF_X) cy=(self_y) r="9" {}
            text x=(SELF_X) y=(self_y + 22) text-anchor="middle" { "this device" }
            @for row in &rows { (drawn_row(row)) }
        }
        @if rows.iter().flat_map(|row| &row.devices).any(|device| device.needs_help) {
            p { "Red devices need a person. " a href="#/devices" { "Devices" } " says why." }
        }
    }
}

/// Returns the rows, and where they end. A device of several spaces is in one row, with its worst state.
fn rows<'a>(net: &Net, devices: impl Iterator<Item = &'a DeviceHolding>) -> (Vec<Row<'a>>, usize) {
    let mut devices = Vec::from_iter(devices);
    devices.sort_by_key(|it| (&it.name, &it.node, !it.needs_help, it.complete));
    devices.dedup_by_key(|it| &it.node);
    let is_named = devices.len() <= NAMED_MAX;
    let mut groups: BTreeMap<(Link, usize), Vec<&DeviceHolding>> = BTreeMap::new();
    for (at, device) in devices.into_iter().enumerate() {
        let far = if device.through_others { Link::ThroughOthers } else { Link::Away };
        let link = link_to(net, &device.node).unwrap_or(far);
        groups.entry((link, if is_named { at } else { 0 })).or_default().push(device);
    }
    let mut end = 0;
    let mut rows = Vec::new();
    for ((link, _), devices) in groups {
        let height = ROW + DOT * (devices.len().div_ceil(DOTS) - 1);
        rows.push(Row { link, devices, y: end + 2 * DOT });
        end += height;
    }
    (rows, end)
}

fn drawn_row(Row { link, devices, y }: &Row<'_>) -> Html {
    let name = |device: &DeviceHolding| called(device.name.as_deref(), &device.node);
    let (class, how) = link.shown();
    html! {
        text x=(DEVICE_X - 6) y=(y - 12) {
            @if let [device] = devices[..] { (short(&name(device))) }
            @else { (count(devices.len() as u64, "device", "devices")) }
            tspan { ", " (how) }
        }
        @for (at, device) in devices.iter().enumerate() {
            circle.(class).bad[device.needs_help] cx=(DEVICE_X + DOT * (at % DOTS)) cy=(y + DOT * (at / DOTS)) r="6" {
                title { (name(device)) @if let Some(trouble) = &device.trouble { ": " (trouble) } }
            }
        }
    }
}

fn link_to(net: &Net, node: &str) -> Option<Link> {
    let Some(relay) = &path_to(net, node)?.relay else { return Some(Link::Direct) };
    let ip = |addr: &str| addr.parse::<SocketAddr>().ok().map(|addr| addr.ip());
    let is_relay = |path: &NetPath| ip(relay).is_some() && ip(&path.address) == ip(relay);
    Some(Link::Relayed(net.hubs.iter().position(|hub| path_to(net, &hub.node).is_some_and(is_relay))))
}

fn path_to<'a>(net: &'a Net, node: &str) -> Option<&'a NetPath> {
    net.sessions.iter().find(|session| session.node == node)?.paths.first()
}

fn short(name: &str) -> String {
    name.chars().take(NAME_MAX).collect()
}

#[cfg(test)]
mod tests {
    use cs_proto::api::{NetHub, NetSession};
    use cs_proto::build;

    use super::*;

    /// Draws a hub and some devices. The first has a direct path, the second is relayed, and the third is away.
    fn picture(devices: usize) -> String {
        let session = |node: &str, address: &str, relay: Option<&str>| {
            let path = NetPath {
                address: address.to_owned(),
                relay: relay.map(str::to_owned),
                how: String::new(),
                rtt_us: 0,
                loss_permille: 0,
                in_use: true,
            };
            NetSession { node: node.to_owned(), name: None, paths: vec![path] }
        };
        let hub: NetHub = serde_json::from_str(r#"{"node": "hub", "connected": true}"#).unwrap();
        let sessions = vec![
            session("hub", "62.0.0.1:4040", None),
            session("0", "62.0.0.2:1", None),
            session("1", "62.0.0.3:1", Some("62.0.0.1:4040")),
        ];
        let device = |at: usize| {
            build!(DeviceHolding {
                node: at.to_string(),
                name: Some(format!("pc{at}")),
                through_others: at > 2
            })
        };
        let devices = Vec::from_iter((0..devices).map(device));
        drawn(&Net { hubs: vec![hub], sessions, ..Net::default() }, devices.iter().chain(&devices))
            .into_string()
    }

    #[test]
    fn few_devices_have_their_names_and_a_hundred_fit_into_a_square() {
        let few = picture(3);
        for text in ["pc0<tspan>, directly", "pc1<tspan>, over a relay", "pc2<tspan>, not connected"] {
            assert!(few.contains(text), "{few}");
        }
        assert!(few.contains(&format!("class=\"relayed\" d=\"M{HUB_X} ")), "{few}");
        let many = picture(100);
        assert!(many.contains("97 devices<tspan>, through others") && many.contains("0 0 480 304"), "{many}");
        assert_eq!(many.matches("<circle").count(), 101);
    }
}
