//! The text of `cosync net`.

use cs_proto::api::{Net, NetCount, NetHolder, NetHub, NetPath, NetRelay, PortMapping};

use crate::text::show::dht;
use crate::text::words::{called, safe, table};

/// Returns the whole text, with its line breaks.
pub(crate) fn text(net: &Net) -> String {
    let reach = if net.reachable {
        "any device can reach this one"
    } else {
        "only devices that this one has contacted can reach it"
    };
    let mut text = format!("reach      {reach}, as far as it knows\n");
    match net.role.as_str() {
        "hub" => text.push_str("role       hub: helps others to connect, and relays their traffic\n"),
        "hub-for-members" => text.push_str(
            "role       hub for the devices of your spaces, since they reach this one from every network\n",
        ),
        _ => {}
    }
    if !net.serves.is_empty() {
        text.push_str(&format!("serves     {}\n", served(net)));
    }
    text.push_str(&format!("nat        {}\n", nat(net)));
    let line =
        |addresses: &[String]| if addresses.is_empty() { "none".to_owned() } else { addresses.join(", ") };
    text.push_str(&format!("addresses  {}\n", line(&net.addresses)));
    text.push_str(&format!("seen as    {}\n", line(&net.seen_as)));
    text.push_str(&format!(
        "router     {}\n",
        net.port_mapping.as_ref().map_or("not asked for a port".to_owned(), router)
    ));
    if !net.hubs.is_empty() {
        text.push_str(&format!("hubs       {}\n", net.hubs.iter().map(hub).collect::<Vec<_>>().join(", ")));
    }
    if let Some(NetCount { nodes, hubs, .. }) = net.network {
        text.push_str(&format!("network    {hubs} public hubs with {} devices\n", nodes - hubs));
    }
    text.push_str(&dht::view(&net.dht));
    if !net.relays.is_empty() {
        let mut rows = vec![["RELAY", "BY", "STATE", ">RTT", "ADDRESS THERE"].map(str::to_owned).to_vec()];
        rows.extend(net.relays.iter().map(relay));
        text.push_str(&format!("\n{}", table(&rows)));
    }
    if net.sessions.iter().any(|session| !session.paths.is_empty()) {
        let mut rows = vec![["DEVICE", "PATH", "BY", ">RTT", ">LOST", ""].map(str::to_owned).to_vec()];
        for session in &net.sessions {
            rows.extend(
                session.paths.iter().map(|path| way(called(session.name.as_deref(), &session.node), path)),
            );
        }
        text.push_str(&format!("\n{}", table(&rows)));
    }
    if !net.holders.is_empty() {
        let mut rows = vec![["CONTENT FROM", ">ANSWERS IN", ">OPEN REQUESTS"].map(str::to_owned).to_vec()];
        let row = |holder: &NetHolder| {
            vec![called(holder.name.as_deref(), &holder.node), ms(holder.latency_us), holder.open.to_string()]
        };
        rows.extend(net.holders.iter().map(row));
        text.push_str(&format!("\n{}", table(&rows)));
    }
    text
}

/// Names the devices for which this one is a hub, or counts them if they are many.
fn served(net: &Net) -> String {
    const NAMED: usize = 8;
    if net.serves.len() > NAMED {
        return format!("{} devices", net.serves.len());
    }
    let sessions = net.sessions.iter().filter(|session| net.serves.contains(&session.node));
    sessions.map(|session| called(session.name.as_deref(), &session.node)).collect::<Vec<_>>().join(", ")
}

/// Describes a hub, and why this device uses it.
fn hub(hub: &NetHub) -> String {
    let why = match hub.why.as_str() {
        "device" => "a device of your spaces",
        "nearest" => "one of the nearest",
        _ => "named by you, a space or the network",
    };
    let state = if hub.connected { "connected" } else { "away" };
    let time = hub.rtt_us.map_or_else(String::new, |rtt| format!(", {}", ms(rtt)));
    let load = hub.devices.map_or_else(String::new, |devices| format!(", used by {devices}"));
    format!("{} ({state}{time}{load}, {why})", called(hub.name.as_deref(), &hub.node))
}

fn nat(net: &Net) -> String {
    let mapping = match net.mapping.as_str() {
        "public" => return "none: this device has a public address".to_owned(),
        "endpoint-independent" => "the same outside port for every device",
        "port-independent" => "the same outside port for all ports of a hub; not known for other hubs",
        "address-dependent" => "another outside port for each address",
        "address-and-port-dependent" => "another outside port for each device",
        _ => return "not known yet".to_owned(),
    };
    let filtering = match net.filtering.as_str() {
        "endpoint-independent" => "lets in every device",
        "port-independent" => {
            "lets in addresses that this device contacted, from any port; perhaps others too"
        }
        "address-dependent" => "lets in addresses that this device contacted",
        "address-and-port-dependent" => "lets in only devices that this one contacted",
        _ => "what it lets in is not known",
    };
    let step = net.step.map_or_else(String::new, |step| format!(", which grows by {step} each time"));
    format!("{mapping}{step}; {filtering}")
}

fn router(mapping: &PortMapping) -> String {
    let by = mapping.method.as_deref().map_or_else(String::new, |method| format!(" by {method}"));
    match (mapping.state.as_str(), &mapping.external) {
        ("mapped", Some(external)) => format!("maps {external} to this device{by}"),
        ("carrier", Some(external)) => format!("maps {external}{by}, and is itself behind a carrier's NAT"),
        ("carrier", None) => "has no public address itself, since it is behind a carrier's NAT".to_owned(),
        _ => format!("maps nothing: {}", mapping.why.as_deref().map_or_else(String::new, safe)),
    }
}

fn relay(relay: &NetRelay) -> Vec<String> {
    vec![
        relay.address.clone(),
        relay.transport.clone(),
        relay.state.clone(),
        relay.rtt_us.map_or_else(|| "-".to_owned(), ms),
        relay.relayed.clone().unwrap_or_else(|| "-".to_owned()),
    ]
}

fn way(device: String, path: &NetPath) -> Vec<String> {
    let place = match &path.relay {
        Some(relay) => format!("relay {relay}"),
        None => path.address.clone(),
    };
    vec![
        device,
        place,
        how(&path.how).to_owned(),
        ms(path.rtt_us),
        format!("{} %", f64::from(path.loss_permille) / 10.0),
        if path.in_use { "in use".to_owned() } else { String::new() },
    ]
}

/// Describes how a path was opened.
fn how(name: &str) -> &str {
    match name {
        "dialled" => "outgoing",
        "accepted" => "incoming",
        "lan" => "local network",
        "mapped" => "router port",
        "punched" | "predicted" | "birthday" => "hole punching",
        "relayed" => "relay",
        other => other,
    }
}

fn ms(micros: u64) -> String {
    format!("{:.1} ms", micros as f64 / 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nat_is_described_in_words() {
        let net = |mapping: &str, filtering: &str, step| Net {
            mapping: mapping.into(),
            filtering: filtering.into(),
            step,
            ..Net::default()
        };
        assert_eq!(nat(&net("unknown", "unknown", None)), "not known yet");
        let told = nat(&net("address-and-port-dependent", "address-and-port-dependent", Some(1)));
        assert_eq!(
            told,
            "another outside port for each device, which grows by 1 each time; lets in only devices that this one contacted"
        );
    }

    #[test]
    fn the_result_of_port_mapping_is_shown() {
        let mapping = |state: &str, external: Option<&str>| PortMapping {
            state: state.into(),
            method: Some("pcp".into()),
            external: external.map(str::to_owned),
            why: Some("it refuses".into()),
        };
        assert_eq!(router(&mapping("mapped", Some("62.0.0.1:1"))), "maps 62.0.0.1:1 to this device by pcp");
        assert!(router(&mapping("carrier", None)).contains("carrier"));
        assert_eq!(router(&mapping("refused", None)), "maps nothing: it refuses");
    }
}
