//! Finds nodes on the local network by mDNS (RFC 6762) and DNS service discovery (RFC 6763). Rule
//! TP-16.
//!
//! An announcement has the node ID, the port and a few texts, and everybody on the network can read
//! it. Anybody can also forge one. Only a session proves the node.

use core::net::{SocketAddr, SocketAddrV6};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use cs_identity::NodeId;
use mdns_sd::{ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo};
use thiserror::Error;
use tokio::time::{Instant, sleep_until, timeout};

/// The service name of the announcements.
const SERVICE: &str = "_cosync._udp.local.";
/// Time limit for withdrawing the announcement, and ending the thread.
const FAREWELL: Duration = Duration::from_millis(500);
/// How long listeners keep the addresses. Each one asks again before that, and all hear it. With the usual 120 s
/// (RFC 6762 section 10), that costs each of 20 nodes 50 MB a day. A node announces new addresses by itself.
const ADDRESS_TTL_S: u32 = 4500;
/// A search ends after this time, if it has found this many nodes. Each question lists all known nodes and reaches all
/// of them, so the cost grows with the square of their number. A later node announces itself, and searches too.
const SEARCH: Duration = Duration::from_secs(80);
const MANY: usize = 4;
/// Addresses taken from one announcement.
const ADDRESSES_MAX: usize = 16;
/// Texts taken from one announcement, and bytes of each.
const TEXTS_MAX: usize = 16;
const TEXT_BYTES_MAX: usize = 255;

/// Announces this node on every interface, and listens for others, until it is dropped. It has a
/// thread of its own.
pub struct LanDiscovery {
    daemon: ServiceDaemon,
    /// The announced port, and the full name of the announcement.
    announced: Option<(u16, String)>,
    events: mdns_sd::Receiver<ServiceEvent>,
    /// When the search under way may end.
    search_ends_at: Option<Instant>,
    /// The first nodes that it has found.
    found: BTreeSet<NodeId>,
    me: NodeId,
}

/// A node was found or lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LanEvent {
    /// An announcement states that `peer` is at `addrs`. The event is repeated when the
    /// announcement changes.
    Found {
        /// The announced node, unproven.
        peer: NodeId,
        /// At most 16 addresses. Those of other machines come first.
        addrs: Vec<SocketAddr>,
        /// At most 16 texts of up to 255 bytes.
        txt: BTreeMap<String, Vec<u8>>,
    },
    /// The announcement was withdrawn or has expired.
    Lost {
        /// The node ID of that announcement, unproven.
        peer: NodeId,
    },
}

/// Why discovery could not start. Nothing keeps running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LanError {
    /// The mDNS port or a thread was not available.
    #[error("mDNS is not available on this machine")]
    Unavailable,
    /// A text is too long, or has a key that DNS service discovery forbids.
    #[error("a text of the announcement is too long, or has an invalid key")]
    Malformed,
}

impl LanDiscovery {
    /// Announces `me` at `port` with `txt`, and listens for others. The addresses of all interfaces
    /// are announced, and updated when they change. Without a port, it only listens.
    ///
    /// # Errors
    /// [`LanError`].
    pub fn start(me: NodeId, port: Option<u16>, txt: &[(&str, &str)]) -> Result<Self, LanError> {
        check(txt)?;
        let daemon = ServiceDaemon::new().map_err(|_| LanError::Unavailable)?;
        let Ok(events) = daemon.browse(SERVICE) else {
            let _ = daemon.shutdown();
            return Err(LanError::Unavailable);
        };
        let search_ends_at = Some(Instant::now() + SEARCH);
        let mut discovery =
            Self { daemon, announced: None, events, search_ends_at, found: BTreeSet::new(), me };
        if let Some(port) = port {
            discovery.register(port, txt)?;
        }
        Ok(discovery)
    }

    /// Waits for the next event. Returns `None` when discovery has ended. It is safe to cancel.
    /// This keeps no list of peers, so the caller must limit its own.
    pub async fn recv(&mut self) -> Option<LanEvent> {
        loop {
            let has_many = self.found.len() == MANY;
            tokio::select! {
                biased;
                received = self.events.recv_async() => match received {
                    Ok(event) => {
                        if let Some(event) = lan_event(self.me, &event) {
                            self.note(&event);
                            return Some(event);
                        }
                    }
                    // The daemon drops a listener that is too slow. A new one gets all events again.
                    Err(_) => self.begin_search()?,
                },
                () = sleep_until(self.search_ends_at.unwrap_or_else(Instant::now)),
                    if has_many && self.search_ends_at.is_some() =>
                {
                    self.search_ends_at = None;
                    self.events = self.daemon.browse_cache(SERVICE).ok()?;
                }
            }
        }
    }

    fn note(&mut self, event: &LanEvent) {
        if let LanEvent::Found { peer, .. } = event
            && self.found.len() < MANY
        {
            self.found.insert(*peer);
        }
    }

    /// Asks the network at once, and reports all known nodes again. Otherwise the mDNS daemon asks
    /// less and less often, and finds a node late if its announcement was lost.
    pub fn search(&mut self) {
        // If the daemon has ended, `recv` reports that.
        let _ = self.begin_search();
    }

    fn begin_search(&mut self) -> Option<()> {
        self.events = self.daemon.browse(SERVICE).ok()?;
        self.search_ends_at = Some(Instant::now() + SEARCH);
        self.found.clear();
        Some(())
    }

    /// Changes the announced texts. Without an announced port, it does nothing.
    ///
    /// The announcement is replaced. A second one with the same name would count as a name conflict
    /// with another machine, and the first would stay.
    ///
    /// # Errors
    /// [`LanError`]. The old announcement stays.
    pub fn announce(&mut self, txt: &[(&str, &str)]) -> Result<(), LanError> {
        check(txt)?;
        match self.announced {
            Some((port, _)) => self.register(port, txt),
            None => Ok(()),
        }
    }

    /// Withdraws the announcement (RFC 6762 section 10.1), and waits until the thread reports its
    /// end, within half a second. A drop does the same without waiting.
    pub async fn close(mut self) {
        if let Some((_, full_name)) = self.announced.take() {
            let _ = self.daemon.unregister(&full_name);
        }
        // The thread takes its requests in order. It waits if nobody reads its events.
        if let Ok(ended) = self.daemon.shutdown() {
            drop(self);
            let _ = timeout(FAREWELL, ended.recv_async()).await;
        }
    }

    fn register(&mut self, port: u16, txt: &[(&str, &str)]) -> Result<(), LanError> {
        let name = self.me.to_string();
        // Each node has a host name of its own, so that several on one machine do not answer for
        // each other.
        let host = format!("{name}.local.");
        let info = ServiceInfo::new(SERVICE, &name, &host, "", port, txt).map_err(|_| LanError::Malformed)?;
        let mut info = info.enable_addr_auto();
        // No other node has this name. A probe would take this node's next texts for a conflict, and rename it.
        info.set_requires_probe(false);
        info.set_host_ttl(ADDRESS_TTL_S).map_err(|_| LanError::Malformed)?;
        let full_name = info.get_fullname().to_owned();
        self.daemon.register(info).map_err(|_| LanError::Unavailable)?;
        self.announced = Some((port, full_name));
        Ok(())
    }
}

impl Drop for LanDiscovery {
    fn drop(&mut self) {
        // Both are requests to the daemon's thread, which then ends. If they fail, there is nothing
        // left to do.
        if let Some((_, full_name)) = &self.announced {
            let _ = self.daemon.unregister(full_name);
        }
        let _ = self.daemon.shutdown();
    }
}

impl core::fmt::Debug for LanDiscovery {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("LanDiscovery").field("announced", &self.announced).finish_non_exhaustive()
    }
}

fn check(txt: &[(&str, &str)]) -> Result<(), LanError> {
    let is_short = |(key, value): &(&str, &str)| key.len() + value.len() < TEXT_BYTES_MAX;
    if txt.len() <= TEXTS_MAX && txt.iter().all(is_short) { Ok(()) } else { Err(LanError::Malformed) }
}

/// Reads what the mDNS daemon has received. Public for the fuzzer.
#[doc(hidden)]
#[must_use]
pub fn lan_event(me: NodeId, event: &ServiceEvent) -> Option<LanEvent> {
    match event {
        ServiceEvent::ServiceResolved(service) => {
            let peer = node_of(&service.fullname).filter(|peer| *peer != me)?;
            Some(LanEvent::Found { peer, addrs: addresses(service), txt: texts(service) })
        }
        ServiceEvent::ServiceRemoved(_, full_name) => {
            let peer = node_of(full_name).filter(|peer| *peer != me)?;
            Some(LanEvent::Lost { peer })
        }
        _ => None,
    }
}

fn node_of(full_name: &str) -> Option<NodeId> {
    full_name.strip_suffix(SERVICE)?.strip_suffix('.')?.parse().ok()
}

fn addresses(service: &ResolvedService) -> Vec<SocketAddr> {
    if service.port == 0 {
        return Vec::new();
    }
    let sorted = service
        .addresses
        .iter()
        .take(4 * ADDRESSES_MAX)
        .map(|address| match address {
            ScopedIp::V6(v6) if v6.addr().is_unicast_link_local() => {
                SocketAddr::V6(SocketAddrV6::new(*v6.addr(), service.port, 0, v6.scope_id().index))
            }
            other => SocketAddr::new(other.to_ip_addr(), service.port),
        })
        .map(|address| (address.ip().is_loopback(), address))
        .collect::<BTreeSet<_>>();
    sorted.into_iter().map(|(_, address)| address).take(ADDRESSES_MAX).collect()
}

fn texts(service: &ResolvedService) -> BTreeMap<String, Vec<u8>> {
    service
        .txt_properties
        .iter()
        .filter(|property| property.key().len() <= TEXT_BYTES_MAX)
        .filter_map(|property| Some((property.key().to_owned(), property.val()?.to_vec())))
        .filter(|(_, value)| value.len() <= TEXT_BYTES_MAX)
        .take(TEXTS_MAX)
        .collect()
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::*;

    fn node(seed: u8) -> NodeId {
        SecretKey::from_bytes([seed; 32]).node_id()
    }

    #[test]
    fn tp_16_only_a_node_id_under_our_service_names_a_peer() {
        let id = node(1);
        assert_eq!(node_of(&format!("{id}.{SERVICE}")), Some(id));
        assert_eq!(node_of(&format!("printer.{SERVICE}")), None);
        assert_eq!(node_of(&format!("{id}._http._tcp.local.")), None);
        assert_eq!(node_of(SERVICE), None);
    }

    #[test]
    fn tp_16_a_text_that_dns_cannot_carry_is_refused() {
        let long = "x".repeat(300);
        let started = LanDiscovery::start(node(1), Some(1), &[("k", &long)]);
        assert_eq!(started.err(), Some(LanError::Malformed));
    }
}
