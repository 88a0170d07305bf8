//! Hubs, bootstrap nodes and relays that the user or a space gave by host name. The node looks the names up
//! again, since their addresses may change (NODE-12).

use std::net::SocketAddr;

use cs_dht::Contact;
use cs_engine::Moved;
use cs_identity::NodeId;
use cs_transport::net::{Names, NatReport, Relay, RelayCredentials, RelayState, RelayTransport, Resolved};
use tokio::sync::mpsc::Receiver;

/// A host name, and the node or relay at that host.
#[derive(Clone, Debug)]
pub struct Named {
    /// The host name. It may also be an IP address, which needs no lookup.
    pub host: String,
    /// The port that is used with each address of the host.
    pub port: u16,
    /// The node or relay at that host.
    pub what: NamedKind,
}

/// A node or relay at a host.
#[derive(Clone, Debug)]
pub enum NamedKind {
    /// A bootstrap node with this ID.
    Bootstrap(NodeId),
    /// A relay.
    Relay {
        /// The transport to it.
        transport: RelayTransport,
        /// How this node identifies itself there.
        credentials: RelayCredentials,
    },
}

/// The host names that the node looks up again.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    /// Those of the user come first.
    named: Vec<Named>,
    of_user: usize,
    lookups: Option<(Names, Receiver<Resolved>)>,
}

impl Followed {
    pub(crate) fn new(named: Vec<Named>) -> Self {
        let hosts: Vec<_> = named.iter().map(|named| (named.host.clone(), named.port)).collect();
        let lookups = (!hosts.is_empty()).then(|| Names::start(hosts));
        Self { of_user: named.len(), named, lookups }
    }

    /// Replaces the names that are not the user's.
    pub(crate) fn set_hubs(&mut self, hubs: Vec<(NodeId, String, u16)>) {
        let mut named = std::mem::take(&mut self.named);
        named.truncate(self.of_user);
        named.extend(hubs.into_iter().map(|(id, host, port)| Named {
            host,
            port,
            what: NamedKind::Bootstrap(id),
        }));
        *self = Self { of_user: self.of_user, ..Self::new(named) };
    }

    /// Waits until a name has new addresses. No result is lost if the future is dropped.
    pub(crate) async fn moved(&mut self) -> Moved {
        loop {
            let Some((_, resolved)) = &mut self.lookups else { return std::future::pending().await };
            match resolved.recv().await {
                Some(Resolved { index, addrs }) => {
                    if let Some(named) = self.named.get(index) {
                        return leads_to(named, addrs);
                    }
                }
                None => self.lookups = None,
            }
        }
    }

    /// Looks all names up soon, since the device is on another network.
    pub(crate) fn look_again(&self) {
        if let Some((names, _)) = &self.lookups {
            names.look_again();
        }
    }

    /// Looks up the name of a bootstrap node that was not reached.
    pub(crate) fn not_reached(&self, peer: &NodeId) {
        if self.named.iter().any(|named| matches!(&named.what, NamedKind::Bootstrap(id) if id == peer)) {
            self.look_again();
        }
    }

    /// Looks up the names of relays that were not reached.
    pub(crate) fn relays_are(&self, report: &NatReport) {
        let is_gone = report.relays.iter().any(|relay| relay.state == RelayState::Unreachable);
        if is_gone && self.named.iter().any(|named| matches!(named.what, NamedKind::Relay { .. })) {
            self.look_again();
        }
    }
}

fn leads_to(named: &Named, addrs: Vec<SocketAddr>) -> Moved {
    match &named.what {
        NamedKind::Bootstrap(id) => Moved::Bootstrap(Contact { id: *id, addrs }),
        NamedKind::Relay { transport, credentials } => {
            let relay = |addr| Relay { addr, transport: *transport, credentials: credentials.clone() };
            Moved::Relays(addrs.into_iter().map(relay).collect())
        }
    }
}
