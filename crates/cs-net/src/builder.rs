//! The settings of a node, and its start.

use core::net::SocketAddr;
use std::io;

use cs_identity::SecretKey;
use cs_transport::net::{
    BindError, Endpoint, EndpointConfig, Relay, RelayConfig, RelayCredentials, RelayTransport,
};

use crate::{Error, Net, Ticket, driver};

/// Addresses of a bootstrap node that are tried as a relay: usually one of each family.
const RELAY_ADDRS: usize = 2;

/// Makes a new secret key. To keep a node's ID, store [`SecretKey::to_bytes`], and pass
/// [`SecretKey::from_bytes`] to [`Builder::key`] at the next start.
///
/// # Errors
/// [`Error::Io`] if the operating system gives no random bytes.
pub fn generate_key() -> Result<SecretKey, Error> {
    random().map(SecretKey::from_bytes)
}

/// The settings of a [`Net`]. All are optional.
#[derive(Debug, Default)]
#[must_use]
pub struct Builder {
    key: Option<SecretKey>,
    addrs: Vec<SocketAddr>,
    bootstrap: Vec<Ticket>,
    is_relay: bool,
}

impl Builder {
    /// Sets the node's key. Two running nodes must not have the same one. Default: a new key.
    pub fn key(mut self, key: SecretKey) -> Self {
        self.key = Some(key);
        self
    }

    /// Adds a UDP address to listen on. Default: a free port on all interfaces, IPv4 and IPv6.
    pub fn address(mut self, addr: SocketAddr) -> Self {
        self.addrs.push(addr);
        self
    }

    /// Adds a node that everybody can reach. This node joins the DHT through it, and keeps a
    /// session with it, so that peers can connect through NATs. It also uses the node's
    /// [relay](Self::relay). The first three appear in this node's ticket. Default: none.
    pub fn bootstrap(mut self, node: Ticket) -> Self {
        self.bootstrap.push(node);
        self
    }

    /// Lets any node send its encrypted traffic through this one, if no direct path works. Use it
    /// on a bootstrap node. The relay needs the UDP ports 49152 to 65535 too. Default: no relay.
    pub fn relay(mut self) -> Self {
        self.is_relay = true;
        self
    }

    /// Binds the sockets, and starts the node. It contacts its bootstrap nodes in the background.
    /// Must run inside a tokio runtime with time and I/O drivers.
    ///
    /// # Errors
    /// [`Error::Io`], for example if an address is in use. Nothing keeps running then.
    pub async fn bind(self) -> Result<Net, Error> {
        let (key, seed) = (self.key.map_or_else(generate_key, Ok)?, random()?);
        let mut config = EndpointConfig::new(key.clone());
        config.relay = self.is_relay.then(RelayConfig::default);
        if !self.addrs.is_empty() {
            config.listen = self.addrs;
        }
        let (endpoint, events) = Endpoint::bind(config).await.map_err(bind_error)?;
        endpoint.accept_streams();
        // All nodes of a network can have the same list, also those that are on it.
        let homes =
            self.bootstrap.into_iter().map(|ticket| ticket.node).filter(|home| home.node != key.node_id());
        let homes = homes.collect::<Vec<_>>();
        let relays = homes.iter().flat_map(|home| {
            let credentials = || RelayCredentials::Node(home.node);
            let relay =
                move |&addr| Relay { addr, transport: RelayTransport::Udp, credentials: credentials() };
            home.addrs.iter().take(RELAY_ADDRS).map(relay)
        });
        endpoint.set_relays(relays.collect());
        let is_public = self.is_relay || homes.is_empty();
        Ok(driver::start(endpoint, events, key, homes, is_public, seed))
    }
}

fn bind_error(error: BindError) -> Error {
    Error::Io(match &error {
        BindError::Socket { source, .. } => io::Error::new(source.kind(), format!("{error}: {source}")),
        _ => io::Error::other(error),
    })
}

/// Returns random bytes from the operating system.
pub(crate) fn random<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| Error::Io(io::Error::other(error.to_string())))?;
    Ok(bytes)
}
