//! Asks the router to map a port for IPv4, and to let IPv6 packets in on it.

use std::net::{IpAddr, SocketAddr};

use cs_transport::mapping::{Event, is_global};
use cs_transport::net::{MappingConfig, PortMapping};
use tokio::sync::mpsc;

/// Asks the router, if there may be one, and remembers the answer.
#[derive(Debug)]
pub(crate) struct Router {
    is_between: bool,
    v4: Asked,
    v6: Asked,
}

/// The request for IPv4 or IPv6, and the last answer. Empty if the router was not asked.
#[derive(Debug, Default)]
struct Asked {
    mapping: Option<PortMapping>,
    events: Option<mpsc::Receiver<Event>>,
    last: Option<Event>,
}

impl Asked {
    fn new(port: Option<u16>, ipv6: bool) -> Self {
        let started = port.map(|port| PortMapping::start(MappingConfig { ipv6, ..MappingConfig::new(port) }));
        let (mapping, events) = started.unzip();
        Self { mapping, events, last: None }
    }

    async fn changed(&mut self) {
        if let Some(events) = &mut self.events
            && let Some(event) = events.recv().await
        {
            self.last = Some(event);
            return;
        }
        self.events = None;
        std::future::pending().await
    }

    fn mapped(&self) -> Option<SocketAddr> {
        match self.last {
            Some(Event::Mapped { external, .. }) => Some(external),
            _ => None,
        }
    }

    async fn close(&mut self) {
        if let Some(mapping) = self.mapping.take() {
            mapping.close().await;
        }
    }
}

impl Router {
    /// Asks the router for a port, if there may be a router. `addrs` are the addresses at which
    /// others can reach this machine. `bound` are those on which the node listens; pass none to ask
    /// no router.
    pub(crate) fn of(addrs: &[SocketAddr], bound: &[SocketAddr]) -> Self {
        let is_local = |addr: &SocketAddr| addr.ip().is_loopback();
        // A global IPv6 address does not count as public, since most have a firewall in front.
        let is_public = |addr: &SocketAddr| addr.is_ipv4() && is_global(addr.ip());
        // There is no router if an address is public, or if all are loopback.
        let is_between = !addrs.iter().any(is_public) && !addrs.iter().all(is_local);
        let port = |is_wanted: fn(&SocketAddr) -> bool| {
            let mut bound = bound.iter().filter(|addr| is_between && !is_local(addr) && is_wanted(addr));
            bound.next().map(SocketAddr::port)
        };
        // A socket of IPv6 may also serve IPv4, but not the other way round.
        let (v4, v6) = (port(|_| true), port(SocketAddr::is_ipv6));
        Self { is_between, v4: Asked::new(v4, false), v6: Asked::new(v6, true) }
    }

    /// Returns whether there may be a router between this machine and the internet.
    pub(crate) fn is_between(&self) -> bool {
        self.is_between
    }

    /// Waits until the state of the port changes. No change is lost if the future is dropped.
    pub(crate) async fn changed(&mut self) {
        tokio::select! {
            () = self.v4.changed() => {}
            () = self.v6.changed() => {}
        }
    }

    /// Returns the state of the port, once it is known. IPv6 is left out: few routers answer, and
    /// peers connect by hole punching.
    pub(crate) fn mapping(&self) -> Option<Event> {
        self.v4.last
    }

    /// Returns the outside addresses that lead to this node.
    pub(crate) fn mapped(&self) -> Vec<SocketAddr> {
        self.v4.mapped().into_iter().chain(self.v6.mapped()).collect()
    }

    /// Records an address of this node as a peer sees it.
    pub(crate) fn observed(&self, address: IpAddr) {
        if let Some(mapping) = &self.v4.mapping {
            mapping.observed(address);
        }
    }

    /// Asks again, since the device is on another network or has slept, and a router may have
    /// forgotten the port.
    pub(crate) fn network_changed(&self) {
        [&self.v4, &self.v6]
            .into_iter()
            .flat_map(|asked| &asked.mapping)
            .for_each(PortMapping::network_changed);
    }

    /// Asks the router to remove the mapping.
    pub(crate) async fn close(&mut self) {
        tokio::join!(self.v4.close(), self.v6.close());
    }
}
