//! Reports what the transport knows about the network and the paths to peers, for `net` and
//! `doctor`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::api::{Finding, Level, Net, NetHolder, NetHub, NetPath, NetRelay, NetSession, PortMapping};
use cs_proto::build;
use cs_transport::mapping::{self, Method};
use cs_transport::net::{
    CandidateKind, DialFault, How, NatFiltering, NatMapping, NatReport, Outcome, PathKind, PathReport,
    RelayState, RelayTransport, Tried,
};

use crate::base::text::counted;
use crate::node::Node;
use crate::space::Space;

impl Node {
    /// Returns the peers that are connected or wanted.
    pub(crate) fn peers_of_interest(&self) -> BTreeSet<NodeId> {
        self.peers.keys().copied().chain(self.discovery.of_interest()).collect()
    }

    /// Returns what `net` shows.
    pub(crate) fn net(&self) -> Net {
        let NatReport { mapping, filtering, step, reflexive, relays } = &self.network.nat;
        let sessions = self.peers.iter().map(|(peer, known)| NetSession {
            node: peer.to_string(),
            name: self.cx.name_of(peer),
            paths: self.network.paths.get(&known.session).into_iter().flatten().map(net_path).collect(),
        });
        let hubs = self.discovery.hubs.homes().map(|hub| NetHub {
            node: hub.id.to_string(),
            name: self.cx.name_of(&hub.id),
            connected: self.peers.contains_key(&hub.id),
            why: self.discovery.hubs.why(&hub.id).to_owned(),
            devices: self.discovery.public.load(&hub.id),
            rtt_us: self.round_trip(&hub.id).map(|rtt| rtt.as_micros() as u64),
        });
        let holders = self.peers.keys().filter_map(|peer| {
            let load = |space: &Space| space.files.transfers.fetch.holders.load(self.cx.now, peer);
            let loads: Vec<_> = self.spaces.values().filter_map(load).collect();
            Some(build!(NetHolder {
                node: peer.to_string(),
                name: self.cx.name_of(peer),
                latency_us: loads.iter().map(|load| load.latency).max()?.as_micros() as u64,
                open: loads.iter().map(|load| u64::from(load.open)).sum(),
            }))
        });
        Net {
            holders: holders.collect(),
            network: self.discovery.public.count(self.cx.now),
            serves: self
                .peers
                .keys()
                .filter(|peer| self.serving.serves(&self.discovery, peer))
                .map(ToString::to_string)
                .collect(),
            role: self.serving.role_name(&self.discovery).to_owned(),
            reachable: !self.discovery.hubs.hidden || self.network.is_open(),
            mapping: mapping_name(*mapping).to_owned(),
            filtering: filtering_name(*filtering).to_owned(),
            step: *step,
            addresses: self.discovery.addrs.iter().map(ToString::to_string).collect(),
            seen_as: reflexive.iter().map(ToString::to_string).collect(),
            port_mapping: self.network.mapping.as_ref().map(port_mapping),
            relays: relays
                .iter()
                .map(|relay| NetRelay {
                    address: relay.addr.to_string(),
                    transport: transport_name(relay.transport).to_owned(),
                    state: state_name(relay.state).to_owned(),
                    relayed: match relay.state {
                        RelayState::Allocated { relayed } => Some(relayed.to_string()),
                        _ => None,
                    },
                    rtt_us: relay.rtt.map(|rtt| rtt.as_micros() as u64),
                })
                .collect(),
            hubs: hubs.collect(),
            sessions: sessions.collect(),
            dht: self.discovery.dht_view(),
        }
    }

    pub(super) fn round_trip(&self, peer: &NodeId) -> Option<Duration> {
        let of_session = self.peers.get(peer).and_then(|known| self.network.round_trip(known.session));
        of_session.or_else(|| self.discovery.public.round_trip(peer))
    }

    /// Returns how a peer is connected and why, for `doctor`. With `all`, also lists the other open
    /// paths and all connection attempts.
    pub(crate) fn ways_to(&self, peer: &NodeId, all: bool) -> Vec<Finding> {
        let finding = |level, finding: String, advice: Option<&str>| Finding {
            level,
            subject: self.cx.called(peer),
            finding,
            advice: advice.map(str::to_owned),
        };
        let mut findings = Vec::new();
        match self.peers.get(peer) {
            Some(known) => {
                let paths = self.network.paths.get(&known.session).map_or(&[][..], Vec::as_slice);
                findings.push(finding(Level::Fine, self.path_in_use(known.addr, paths), None));
                let others = paths.iter().filter(|path| !path.in_use && all);
                findings.extend(
                    others.map(|path| finding(Level::Fine, format!("Also open: {}.", path_text(path)), None)),
                );
            }
            None if self.discovery.of_interest().contains(peer) => {
                let advice =
                    "Check that it runs and is online; `cosync net` shows this device's own network.";
                findings.push(finding(Level::Waiting, "Not connected.".to_owned(), Some(advice)));
            }
            None if self.spaces.values().any(|space| space.census.roster.is_running(peer)) => {
                let text = "It runs, and syncs with this device through others: a large space needs no session of the two.";
                return vec![finding(Level::Fine, text.to_owned(), None)];
            }
            None if self.discovery.distant().contains(peer) => {
                let (text, advice) =
                    ("No device reports that it runs.", "`cosync who` shows when it was last seen.");
                return vec![finding(Level::Waiting, text.to_owned(), Some(advice))];
            }
            None => return findings,
        }
        if all {
            let tried = self.network.tried.get(peer).into_iter().flatten();
            findings.extend(tried.map(|tried| finding(level_of(tried.outcome), tried_text(tried), None)));
        }
        findings
    }

    /// Returns what `doctor` reports about this node's own network.
    pub(crate) fn network_finding(&self) -> Finding {
        let is_reached = !self.discovery.hubs.hidden || self.network.is_open();
        let (hubs, relays) = (&self.discovery.hubs, &self.network.nat.relays);
        // Hubs of the first version answer no probe, but they relay.
        let relays_at = |addr: &SocketAddr| {
            relays.iter().any(|it| it.addr == *addr && matches!(it.state, RelayState::Allocated { .. }))
        };
        let connected = hubs.homes().filter(|hub| self.peers.contains_key(&hub.id));
        let (serving, others): (Vec<_>, Vec<_>) =
            connected.partition(|hub| hubs.is_serving(&hub.id) || hub.addrs.iter().any(relays_at));
        let (level, finding, advice) = if is_reached {
            (
                Level::Fine,
                "Devices in other networks can reach this one, as far as it knows.".to_owned(),
                None,
            )
        } else if !serving.is_empty() {
            let hubs = counted(serving.len() as u64, "hub", "hubs");
            (Level::Fine, format!("Devices in other networks reach this one through {hubs}."), None)
        } else if let Some(other) = others.first() {
            let text = format!("{} is connected, but does not serve as a hub.", self.cx.called(&other.id));
            (Level::Waiting, text, Some("Start it with `cosync serve` or `--role hub`.".to_owned()))
        } else if self.introductions.internet.is_used() {
            let text = "No hub is connected. Devices of spaces with `--internet` find this one through the BitTorrent DHT.";
            (Level::Fine, text.to_owned(), None)
        } else {
            let advice =
                "Run `cosync internet on` on the devices of a space, or use a server: `cosync help serve`.";
            let text = "Devices in other networks cannot reach this one, and no hub is connected that passes on their requests.";
            (Level::Waiting, text.to_owned(), Some(advice.to_owned()))
        };
        Finding { level, subject: "net".to_owned(), finding, advice }
    }

    /// Returns the place of this device in a large space.
    pub(crate) fn place_finding(&self, space: &Space) -> Option<Finding> {
        let hierarchy =
            &Some(&space.neighbours).filter(|it| it.is_large() && !space.keepers.is_keeper())?.hierarchy;
        let hubs = counted(space.census.roster.hubs(self.cx.now).count() as u64, "hub", "hubs");
        let own: Vec<String> = hierarchy
            .hubs()
            .filter(|hub| self.peers.contains_key(hub))
            .map(|hub| self.cx.called(&hub))
            .collect();
        let own = if own.is_empty() { String::new() } else { format!(" uses {}, and", own.join(" and ")) };
        let parent = hierarchy.parent.map(|parent| format!("reports to {}", self.cx.called(&parent)));
        let children = space.census.tree().filter(|peer| Some(*peer) != hierarchy.parent).count();
        let finding = format!(
            "`{}` has {} devices, with {hubs} among them. This one{own} {}. {} to it.",
            space.name,
            space.neighbours.devices.len(),
            parent.unwrap_or_else(|| "is the root of their tree".to_owned()),
            counted(children as u64, "device reports", "devices report"),
        );
        Some(Finding { level: Level::Fine, subject: "net".to_owned(), finding, advice: None })
    }

    pub(crate) fn parked_finding(&self) -> Option<Finding> {
        let sessions = counted(self.parked as u64, "idle session is", "idle sessions are");
        let finding =
            format!("{sessions} parked to save memory. A parked session continues when it is needed.");
        (self.parked > 0).then(|| Finding {
            level: Level::Fine,
            subject: "net".to_owned(),
            finding,
            advice: None,
        })
    }

    fn path_in_use(&self, addr: SocketAddr, paths: &[PathReport]) -> String {
        let Some(path) = paths.iter().find(|path| path.in_use) else {
            return format!("Connected at {addr}; everything is encrypted end to end.");
        };
        let why = match path.kind {
            PathKind::Direct => "a direct path is taken before any relay, the quickest one first".to_owned(),
            PathKind::Relayed { relay } => {
                let rtt = self.network.nat.relays.iter().find(|r| r.addr == relay).and_then(|r| r.rtt);
                let rtt = rtt.map_or_else(String::new, |rtt| format!(", which is {} ms away,", ms(rtt)));
                format!("no direct path has opened; the relay {relay}{rtt} passes on the packets")
            }
        };
        format!("Connected: {}, because {why}. Everything is encrypted end to end.", path_text(path))
    }
}

fn net_path(path: &PathReport) -> NetPath {
    NetPath {
        address: path.addr.to_string(),
        relay: match path.kind {
            PathKind::Direct => None,
            PathKind::Relayed { relay } => Some(relay.to_string()),
        },
        how: how_name(path.how).to_owned(),
        rtt_us: path.rtt.as_micros() as u64,
        loss_permille: path.loss_permille,
        in_use: path.in_use,
    }
}

fn path_text(path: &PathReport) -> String {
    let kind = match path.kind {
        PathKind::Direct => format!("directly at {}", path.addr),
        PathKind::Relayed { relay } => format!("over the relay {relay}"),
    };
    let loss = f64::from(path.loss_permille) / 10.0;
    format!("{kind}, round trip {} ms, {loss} % lost", ms(path.rtt))
}

fn tried_text(tried: &Tried) -> String {
    let kind = match tried.kind {
        CandidateKind::Known => "its known address",
        CandidateKind::Host => "an address of its own network",
        CandidateKind::Reflexive => "its address as others see it",
        CandidateKind::Mapped => "the port that its router maps",
        CandidateKind::Relayed => "its address on a relay",
        CandidateKind::PeerReflexive => "the address that its packets come from",
        CandidateKind::Predicted => "the port that its router is likely to use next",
        CandidateKind::Birthday => "many ports of its router at once",
        _ => "an address",
    };
    let outcome = match tried.outcome {
        Outcome::Trying => "being tried".to_owned(),
        Outcome::Open { rtt } => format!("it answers in {} ms", ms(rtt)),
        Outcome::Failed(fault) => fault_text(fault).to_owned(),
        Outcome::NoAnswer { sent } => {
            format!("no answer to {sent} datagrams: a router or firewall drops them")
        }
        Outcome::Superseded => "not needed: another one was quicker".to_owned(),
        Outcome::NoSocket => "this device has no socket for its kind of address".to_owned(),
        Outcome::RelayRefused(code) => format!("the relay refused with code {code}"),
        _ => "failed".to_owned(),
    };
    format!("Tried {} ({kind}): {outcome}.", tried.candidate)
}

fn fault_text(fault: DialFault) -> &'static str {
    match fault {
        DialFault::Timeout => "no answer: nobody listens there, or a router drops it",
        DialFault::WrongNode => "another device listens there",
        DialFault::Refused => "it refused",
        DialFault::NoAddress => "it cannot be reached from here",
        _ => "the attempt was cancelled",
    }
}

fn level_of(outcome: Outcome) -> Level {
    match outcome {
        Outcome::Trying => Level::Waiting,
        _ => Level::Fine,
    }
}

fn ms(time: std::time::Duration) -> f64 {
    (time.as_secs_f64() * 10_000.0).round() / 10.0
}

fn mapping_name(mapping: NatMapping) -> &'static str {
    match mapping {
        NatMapping::Unknown => "unknown",
        NatMapping::Public => "public",
        NatMapping::EndpointIndependent => "endpoint-independent",
        NatMapping::PortIndependent => "port-independent",
        NatMapping::AddressDependent => "address-dependent",
        NatMapping::AddressAndPortDependent => "address-and-port-dependent",
    }
}

fn filtering_name(filtering: NatFiltering) -> &'static str {
    match filtering {
        NatFiltering::Unknown => "unknown",
        NatFiltering::EndpointIndependent => "endpoint-independent",
        NatFiltering::PortIndependent => "port-independent",
        NatFiltering::AddressDependent => "address-dependent",
        NatFiltering::AddressAndPortDependent => "address-and-port-dependent",
    }
}

fn transport_name(transport: RelayTransport) -> &'static str {
    match transport {
        RelayTransport::Udp => "udp",
        RelayTransport::Tcp => "tcp",
    }
}

fn state_name(state: RelayState) -> &'static str {
    match state {
        RelayState::Idle => "idle",
        RelayState::Connecting => "connecting",
        RelayState::Allocated { .. } => "allocated",
        RelayState::Refused(_) => "refused",
        RelayState::Untrusted => "untrusted",
        _ => "unreachable",
    }
}

fn how_name(how: How) -> &'static str {
    match how {
        How::Dialled => "dialled",
        How::Accepted => "accepted",
        How::Lan => "lan",
        How::Mapped => "mapped",
        How::Punched => "punched",
        How::Predicted => "predicted",
        How::Birthday => "birthday",
        How::Relayed => "relayed",
        _ => "other",
    }
}

fn port_mapping(event: &mapping::Event) -> PortMapping {
    let of = |state: &str, external: SocketAddr, method: Method| PortMapping {
        state: state.to_owned(),
        method: Some(method_name(method).to_owned()),
        external: Some(external.to_string()),
        why: None,
    };
    match *event {
        mapping::Event::Mapped { external, method } => of("mapped", external, method),
        mapping::Event::Carrier { external, method } => PortMapping {
            why: Some("the router itself is behind a carrier's NAT".to_owned()),
            ..of("carrier", external, method)
        },
        mapping::Event::Refused(why) => PortMapping {
            state: if why.is_carriers() { "carrier" } else { "refused" }.to_owned(),
            method: None,
            external: None,
            why: Some(why.to_string()),
        },
        _ => PortMapping { state: "refused".to_owned(), method: None, external: None, why: None },
    }
}

fn method_name(method: Method) -> &'static str {
    match method {
        Method::Pcp => "pcp",
        Method::NatPmp => "nat-pmp",
        Method::Upnp => "upnp",
    }
}
