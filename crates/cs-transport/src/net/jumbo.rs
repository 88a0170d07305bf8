//! Larger datagrams for networks with jumbo frames, and within one machine (TP-50).
//!
//! QUIC spends most of its time on each packet, not on each byte. But probes for large datagrams
//! would only be lost on most paths. So a session makes them only if the system's route to the peer
//! allows their size.

use core::net::SocketAddr;
use std::sync::Arc;

use noq::{ClientConfig, ServerConfig, TransportConfig};

use super::addresses::canonical;
use super::routes::is_route;
use super::settings::size_search;
use super::system::route_mtu;

/// The size with which every path begins (RFC 9000 section 14).
const FIRST_BYTES: u16 = 1200;

/// The largest datagram on Ethernet without jumbo frames, with the headers of IPv6.
pub(crate) const ORDINARY_BYTES: u16 = 1452;

/// The largest datagram. noq sends ten in a batch, and a batch must fit into 64 kB. Its search
/// halves the range. So the fourth size that it tries is that of Ethernet, for a path that has
/// jumbo frames only in part.
pub(crate) const JUMBO_BYTES: u16 = FIRST_BYTES + 16 * (ORDINARY_BYTES - FIRST_BYTES);

/// The headers of IPv6 and UDP.
const HEADERS: u32 = 48;

/// The settings of sessions that probe for large datagrams.
#[derive(Debug)]
pub(crate) struct Jumbo {
    client: ClientConfig,
    server: Arc<ServerConfig>,
}

impl Jumbo {
    /// Takes the ordinary settings of diallers and of acceptors. `dialling` is part of `client`.
    pub(crate) fn new(client: &ClientConfig, dialling: &TransportConfig, server: &ServerConfig) -> Self {
        let widened = |transport: &TransportConfig| {
            let (mut transport, mut search) = (transport.clone(), size_search());
            search.upper_bound(JUMBO_BYTES).minimum_change(ORDINARY_BYTES - FIRST_BYTES);
            transport.mtu_discovery_config(Some(search));
            Arc::new(transport)
        };
        let (mut client, mut server) = (client.clone(), server.clone());
        client.transport_config(widened(dialling));
        server.transport = widened(&server.transport);
        Self { client, server: Arc::new(server) }
    }

    /// Returns the settings for dialling an address, unless the ordinary ones apply.
    pub(crate) fn client(&self, to: SocketAddr) -> Option<ClientConfig> {
        is_wide(to).then(|| self.client.clone())
    }

    /// Returns the settings for accepting from an address, unless the ordinary ones apply.
    pub(crate) fn server(&self, from: SocketAddr) -> Option<Arc<ServerConfig>> {
        is_wide(from).then(|| self.server.clone())
    }
}

/// Whether the first link towards a peer takes the largest datagrams.
fn is_wide(peer: SocketAddr) -> bool {
    !is_route(peer) && route_mtu(canonical(peer)).is_some_and(|mtu| mtu >= u32::from(JUMBO_BYTES) + HEADERS)
}
