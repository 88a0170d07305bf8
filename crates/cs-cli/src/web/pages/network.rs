//! The page of the network: how this device is reached, and its paths to others.

use cs_proto::api::{Net, Problem, Reply, Request};
use maud::{Html, html};

use crate::text::words;
use crate::web::Shared;
use crate::web::pages::{health, map};

pub(super) async fn page(node: &Shared) -> Result<Html, Problem> {
    let Reply::Net(net) = node.ask(Request::Net).await? else { return Ok(html! {}) };
    let Reply::Status(status) = node.ask(Request::Status).await? else { return Ok(html! {}) };
    let map = map::drawn(&net, status.spaces.iter().flat_map(|space| &space.devices));
    let Net { reachable, addresses, sessions, relays, hubs, role, .. } = *net;
    Ok(html! {
        h1 { "Network" }
        (health::tabs("network"))
        p {
            @if reachable { "Any device can reach this one." }
            @else { "Only devices that this one has contacted can reach it." }
        }
        @if role != "member" {
            p { "This device is a hub: it helps others to connect, and relays if there is no direct path." }
        }
        (map)
        h2 { "Connections" }
        table.card {
            tr { th { "Device" } th { "Path" } th.number { "Round trip" } th.number.wide { "Lost" } }
            @for session in &sessions { @for path in session.paths.iter().filter(|path| path.in_use) {
                tr {
                    td { (words::called(session.name.as_deref(), &session.node)) }
                    td { @if path.relay.is_some() { "over a relay" } @else { "directly, " (path.address) } }
                    td.number { (path.rtt_us / 1000) " ms" }
                    td.number.wide { (path.loss_permille / 10) " %" }
                }
            } }
        }
        @if !hubs.is_empty() {
            h2 { "Hubs" }
            ul { @for hub in &hubs {
                li { (words::called(hub.name.as_deref(), &hub.node)) @if !hub.connected { " (not connected)" } }
            } }
        }
        @if !relays.is_empty() {
            h2 { "Relays" }
            ul { @for relay in &relays { li { (relay.address) ", " (relay.transport) ", " (relay.state) } } }
        }
        h2 { "Addresses of this device" }
        ul { @for address in &addresses { li { (address) } } }
    })
}
