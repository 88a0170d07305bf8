//! Binds the sockets of a node, and configures its relay.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use cs_identity::{NodeId, SecretKey};
use cs_transport::mapping::is_global;
use cs_transport::net::{
    Alternate, BindError, Endpoint, EndpointConfig, Events, RelayConfig, TurnServer, local_addresses,
};
use cs_transport::turn::Offer;

use crate::driver::Driver;
use crate::driver::options::Options;

/// The UDP port that the manual names for firewalls.
pub(super) const PORT: u16 = 61_000;

/// The port of HTTPS. Hubs relay on it over TCP for networks that block everything else.
const RELAY_TCP_PORT: u16 = 443;

/// Hubs and bootstrap nodes park sessions that are idle this long (cs-transport, TP-55). A parked
/// session needs a handshake to resume. Members of a space exchange summaries more often, so their
/// edits never wait for that.
const PARK_AFTER: Duration = Duration::from_secs(45);

/// The time between two packets on an idle session. Each wakes both devices, and a hub gets them
/// from all its clients. So this is the longest time that the transport allows. Routers keep
/// a mapping for at least 30 s.
const KEEP_ALIVE: Duration = Duration::from_secs(24);

/// Binds the sockets. Hubs and bootstrap nodes relay for others. They also relay over TCP, if the
/// port is free and this user may use it. If the machine has two public addresses, it also helps
/// others to find out the kind of their NAT.
///
/// Without an address in the options, it tries `first_port`, then the port of this device, and then any.
pub(crate) async fn bind(
    secret: &SecretKey,
    options: &Options,
    first_port: Option<u16>,
) -> Result<(Endpoint, Events), BindError> {
    let ports = first_port.into_iter().chain([usual_port(&secret.node_id())]);
    let mut ports = ports.filter(|_| options.listen.is_empty());
    let usual_port = ports.next();
    let over_tcp = options.is_hub || options.is_bootstrap;
    let mut extras = Extras { usual_port, over_tcp, alternate: alternate(&options.listen) };
    loop {
        match Endpoint::bind(config(secret, options, extras)).await {
            Err(BindError::Socket { address, .. }) if extras.usual_port == Some(address.port()) => {
                extras.usual_port = ports.next();
            }
            // An extra socket that cannot be bound is left out.
            Err(BindError::Socket { address, .. }) if extras.over_tcp && address.port() == RELAY_TCP_PORT => {
                extras.over_tcp = false;
            }
            Err(_) if extras.alternate.is_some() => extras.alternate = None,
            bound => {
                let limit = (options.is_hub || options.is_bootstrap).then_some(PARK_AFTER);
                return bound.inspect(|(endpoint, _)| endpoint.park_idle(limit));
            }
        }
    }
}

/// Sockets besides the node's own port.
#[derive(Clone, Copy)]
struct Extras {
    /// The port to use if no address was given. `None` means any.
    usual_port: Option<u16>,
    over_tcp: bool,
    alternate: Option<Alternate>,
}

/// Returns the port of a device that does not have [`PORT`]. It is the same after each start. So two devices that were
/// both off find each other again, and a rule of the router stays valid. It is a dynamic port (RFC
/// 6335, section 6) above those that Linux gives to programs.
fn usual_port(me: &NodeId) -> u16 {
    const FIRST: u16 = 61_000;
    let hash = blake3::derive_key("cosync 2026 usual port", me.as_bytes());
    FIRST + u16::from_le_bytes([hash[0], hash[1]]) % (u16::MAX - FIRST)
}

/// Returns a second address and port for NAT tests. These are the machine's first two public IPv4
/// addresses, and the port after the node's own. `None` unless the node listens on all interfaces
/// with a fixed port.
fn alternate(listen: &[SocketAddr]) -> Option<Alternate> {
    let any = listen.iter().find(|listen| listen.ip().is_unspecified() && listen.port() != 0)?;
    let public = local_addresses().into_iter().filter(|ip| ip.is_ipv4() && is_global(*ip));
    let [first, second] = *public.take(2).collect::<Vec<IpAddr>>() else { return None };
    Some(Alternate { first, second, second_port: any.port().checked_add(1)? })
}

fn config(secret: &SecretKey, options: &Options, extras: Extras) -> EndpointConfig {
    let mut config = EndpointConfig::new(secret.clone());
    config.keep_alive = KEEP_ALIVE;
    if !options.listen.is_empty() {
        config.listen.clone_from(&options.listen);
    } else if let Some(port) = extras.usual_port {
        config.listen.iter_mut().for_each(|any| any.set_port(port));
    }
    if options.is_hub || options.is_bootstrap {
        let at = |listen: &SocketAddr| SocketAddr::new(listen.ip(), RELAY_TCP_PORT);
        let tcp = config.listen.iter().filter(|_| extras.over_tcp).map(at).collect();
        let alternate = extras.alternate;
        config.relay = Some(RelayConfig { tcp, alternate, ..RelayConfig::default() });
    } else {
        // The relay serves nobody at first. Members of this node's spaces are added once the node
        // is publicly reachable.
        config.relay = Some(RelayConfig { only: Some(BTreeSet::new()), ..RelayConfig::default() });
    }
    config
}

impl Driver {
    /// Sets TURN servers that are known by name. See [`Endpoint::set_turn_servers`].
    pub fn set_turn_servers(&self, servers: Vec<TurnServer>) {
        self.endpoint.set_turn_servers(servers);
    }

    /// Sets a function that returns TURN servers whose credentials expire. See
    /// [`Endpoint::set_turn_provider`].
    pub fn set_turn_provider<F>(&self, ask: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Option<Offer>> + Send + 'static,
    {
        self.endpoint.set_turn_provider(ask);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_loopback(is_hub: bool, is_bootstrap: bool) -> Options {
        Options { listen: vec![([127, 0, 0, 1], 0).into()], is_hub, is_bootstrap, ..Options::default() }
    }

    #[test]
    fn only_hubs_and_bootstrap_nodes_relay_from_the_start() {
        let secret = SecretKey::from_bytes([1; 32]);
        let extras = Extras { usual_port: None, over_tcp: false, alternate: None };
        for (is_hub, is_bootstrap) in [(false, false), (false, true), (true, false)] {
            let relay = config(&secret, &on_loopback(is_hub, is_bootstrap), extras).relay.unwrap();
            let nobody = Some(BTreeSet::new());
            assert_eq!(relay.only, if is_hub || is_bootstrap { None } else { nobody });
        }
    }

    #[test]
    fn a_device_without_a_port_has_the_same_one_after_each_start_if_it_is_free() {
        let secret = SecretKey::from_bytes([3; 32]);
        let port = async || bind(&secret, &Options::default(), None).await.unwrap().0.local_addrs()[0].port();
        // Dropping the runtime closes the sockets of a node.
        let start = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        for _ in 0..2 {
            assert_eq!(start().block_on(port()), usual_port(&secret.node_id()));
        }
        let _taken = std::net::UdpSocket::bind(("::", usual_port(&secret.node_id()))).unwrap();
        assert_ne!(start().block_on(port()), usual_port(&secret.node_id()));
    }

    #[tokio::test]
    async fn a_hub_that_cannot_have_the_port_for_tcp_relays_without_it() {
        let options = on_loopback(true, false);
        // The first node may or may not get the port. The second one cannot.
        let (_first, _events) = bind(&SecretKey::from_bytes([1; 32]), &options, None).await.unwrap();
        let (second, _events) = bind(&SecretKey::from_bytes([2; 32]), &options, None).await.unwrap();
        assert!(second.relay_tcp_addrs().is_empty());
        assert!(second.relay_counters().is_some());
    }
}
