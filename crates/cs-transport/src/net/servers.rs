//! TURN servers with URIs: keeps the addresses of their hosts up to date, and renews their
//! credentials (TP-53, TP-54).
//!
//! The provider of credentials is asked again after half of their lifetime, but after at least 10 s
//! and at most 12 h. If the lifetime is unknown, it is asked after an hour. The provider is also
//! asked if a server refuses the credentials (401, 441), at most once a minute. If the provider has
//! no answer, the old servers stay. The next request follows after 10 s, and then after growing
//! pauses of up to 10 minutes.
//!
//! An allocation can be refreshed only with the credentials that created it (RFC 8656 section 5).
//! So the allocation keeps its old credentials. When they expire, it is refreshed at once. If the
//! server refuses that, the node allocates again with the new credentials.

use core::future::Future;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::allocations;
use super::choice::{Known, Lease};
use super::endpoint::Shared;
use super::names::{Names, Resolved};
use super::report::{Relay, RelayCredentials, RelayTransport};
use crate::turn::{Carrier, Offer, Offered, TurnUri};

/// Relays that are taken from each source: addresses, URIs and the provider.
const RELAYS_MAX: usize = 12;
/// Time limit for an answer of the provider.
const ANSWER: Duration = Duration::from_secs(60);
/// Pause after the provider had no answer: the first one, which then doubles, and the longest.
const AGAIN: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));
/// Shortest time between two requests to the provider, even if servers refuse its credentials.
const PAUSE: Duration = Duration::from_secs(60);
/// When credentials of unknown lifetime are renewed.
const USUAL: Duration = Duration::from_secs(3600);
/// Credentials are renewed after half of their lifetime, within these bounds.
const RENEWAL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(12 * 3600));

/// A TURN server by its URI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TurnServer {
    /// Its URI. The addresses of its host name are kept up to date.
    pub uri: TurnUri,
    /// This node's credentials there.
    pub credentials: RelayCredentials,
}

impl From<Offered> for TurnServer {
    fn from(offered: Offered) -> Self {
        let Offered { uri, username, password } = offered;
        Self { uri, credentials: RelayCredentials::Password { username, password } }
    }
}

/// All known relays, by their source.
#[derive(Debug, Default)]
pub(crate) struct Servers {
    origins: Mutex<Origins>,
    authorities: Mutex<Vec<Vec<u8>>>,
    /// Notified when a server refuses credentials of the provider.
    refused: Arc<Notify>,
    provider: Mutex<Option<Asking>>,
}

#[derive(Debug, Default)]
struct Origins {
    /// Relays given by address.
    plain: Vec<Relay>,
    /// Servers given by URI.
    named: Group,
    /// Servers of the provider.
    leased: Group,
}

/// Servers that were set together.
#[derive(Debug, Default)]
struct Group {
    servers: Vec<TurnServer>,
    lease: Option<Lease>,
    hosts: Vec<Host>,
    /// The addresses of their hosts.
    found: BTreeMap<Host, Vec<SocketAddr>>,
    names: Option<Names>,
}

type Host = (String, u16);

/// The task that asks the provider. It ends with its endpoint.
#[derive(Debug)]
struct Asking(AbortHandle);

impl Drop for Asking {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Servers {
    /// Notes that a server refused credentials of the provider.
    pub(crate) fn refused(&self) {
        self.refused.notify_one();
    }

    /// Forgets all servers, which ends the lookups of their names.
    pub(crate) fn clear(&self) {
        *lock(&self.origins) = Origins::default();
    }

    /// Looks up all host names again.
    pub(crate) fn look_again(&self) {
        let origins = lock(&self.origins);
        [&origins.named, &origins.leased]
            .iter()
            .filter_map(|group| group.names.as_ref())
            .for_each(Names::look_again);
    }

    /// Returns the authorities for relays over TLS, in DER. If there are none, those of the system
    /// count.
    pub(crate) fn authorities(&self) -> Vec<Vec<u8>> {
        lock(&self.authorities).clone()
    }

    pub(crate) fn trust(&self, authorities: Vec<Vec<u8>>) {
        *lock(&self.authorities) = authorities;
    }
}

impl Origins {
    fn group(&mut self, is_leased: bool) -> &mut Group {
        if is_leased { &mut self.leased } else { &mut self.named }
    }

    /// Returns all relays without duplicates. Those given by URI come first.
    fn all(&self) -> Vec<Known> {
        let plain = self.plain.iter().map(|relay| Known { relay: relay.clone(), tls: None, lease: None });
        let mut all = Vec::<Known>::new();
        for known in self.named.known().chain(self.leased.known()).chain(plain) {
            if !all.iter().any(|other| other.key() == known.key()) {
                all.push(known);
            }
        }
        all
    }
}

impl Group {
    /// Returns the relays at the addresses of the servers. Every URI gets its first address before
    /// any gets a second one, and both families come before a second address of either (TP-53).
    fn known(&self) -> impl Iterator<Item = Known> {
        let mut ranked = Vec::new();
        for TurnServer { uri, credentials } in &self.servers {
            let transport =
                if uri.carrier == Carrier::Udp { RelayTransport::Udp } else { RelayTransport::Tcp };
            let tls = (uri.carrier == Carrier::Tls).then(|| uri.host.clone());
            let found = self.found.get(&(uri.host.clone(), uri.port)).map_or(&[][..], Vec::as_slice);
            for (at, addr) in found.iter().enumerate() {
                let in_family = found.iter().take(at).filter(|it| it.is_ipv4() == addr.is_ipv4()).count();
                let relay = Relay { addr: *addr, transport, credentials: credentials.clone() };
                ranked.push(((in_family, at > 0), Known { relay, tls: tls.clone(), lease: self.lease }));
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, known)| known).take(RELAYS_MAX)
    }

    /// Replaces the servers of this group. Known addresses of hosts stay until a lookup changes
    /// them. Returns the receiver of new addresses, by the index of the host, or `None` if the
    /// hosts are the same.
    fn set(&mut self, servers: Vec<TurnServer>) -> Option<mpsc::Receiver<Resolved>> {
        let hosts = servers.iter().map(|server| (server.uri.host.clone(), server.uri.port));
        let hosts = hosts.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
        self.servers = servers;
        if hosts == self.hosts {
            return None;
        }
        self.found.retain(|host, _| hosts.contains(host));
        for (host, port) in &hosts {
            if let Ok(ip) = host.parse::<IpAddr>() {
                self.found.insert((host.clone(), *port), vec![(ip, *port).into()]);
            }
        }
        let (names, resolved) = Names::start(hosts.clone());
        (self.names, self.hosts) = (Some(names), hosts);
        Some(resolved)
    }
}

/// Sets the relays that are given by address.
pub(crate) fn set_plain(shared: &Arc<Shared>, mut relays: Vec<Relay>) {
    relays.truncate(RELAYS_MAX);
    let mut origins = lock(&shared.servers.origins);
    origins.plain = relays;
    allocations::set(shared, origins.all());
}

/// Sets the servers that are given by URI. `lease` is their validity, if they come from a provider.
pub(crate) fn set(shared: &Arc<Shared>, mut servers: Vec<TurnServer>, lease: Option<Lease>) {
    if shared.tasks.is_stopped() {
        return;
    }
    // Without the feature, such a server would take the place of one that works.
    servers.retain(|server| cfg!(feature = "tls") || server.uri.carrier != Carrier::Tls);
    servers.truncate(RELAYS_MAX);
    let mut origins = lock(&shared.servers.origins);
    let group = origins.group(lease.is_some());
    group.lease = lease;
    if let Some(resolved) = group.set(servers) {
        shared.tasks.spawn(follow(Arc::downgrade(shared), lease.is_some(), group.hosts.clone(), resolved));
    }
    allocations::set(shared, origins.all());
}

/// Notes the addresses of the hosts, until the servers are replaced.
async fn follow(
    shared: Weak<Shared>,
    is_leased: bool,
    hosts: Vec<Host>,
    mut resolved: mpsc::Receiver<Resolved>,
) {
    while let Some(Resolved { index, addrs }) = resolved.recv().await {
        let Some(shared) = shared.upgrade() else { return };
        let Some(host) = hosts.get(index) else { continue };
        let mut origins = lock(&shared.servers.origins);
        origins.group(is_leased).found.insert(host.clone(), addrs);
        allocations::set(&shared, origins.all());
    }
}

/// Starts to ask the provider for servers whose credentials expire.
pub(crate) fn set_provider<F>(shared: &Arc<Shared>, ask: impl Fn() -> F + Send + Sync + 'static)
where
    F: Future<Output = Option<Offer>> + Send + 'static,
{
    let task = shared.tasks.spawn(ask_in_time(Arc::downgrade(shared), ask));
    *lock(&shared.servers.provider) = Some(Asking(task));
}

async fn ask_in_time<F>(shared: Weak<Shared>, ask: impl Fn() -> F)
where
    F: Future<Output = Option<Offer>>,
{
    let mut again = AGAIN.0;
    loop {
        let asked_at = Instant::now();
        let offer = timeout(ANSWER, ask()).await.ok().flatten();
        let Some(strong) = shared.upgrade() else { return };
        let (wait, pause) = match offer {
            Some(Offer { servers, lifetime }) => {
                let until = lifetime.and_then(|lifetime| asked_at.checked_add(lifetime));
                let servers = servers.into_iter().map(TurnServer::from).collect();
                set(&strong, servers, Some(Lease { until }));
                again = AGAIN.0;
                (renewal(lifetime), PAUSE)
            }
            None => {
                let wait = again;
                again = (again * 2).min(AGAIN.1);
                (wait, wait)
            }
        };
        let refused = strong.servers.refused.clone();
        // The endpoint may end while this waits.
        drop(strong);
        tokio::select! {
            () = sleep_until(asked_at + wait) => {}
            () = refused.notified() => sleep_until(asked_at + pause).await,
        }
    }
}

/// Returns when to renew credentials that were issued now.
fn renewal(lifetime: Option<Duration>) -> Duration {
    lifetime.map_or(USUAL, |lifetime| (lifetime / 2).clamp(RENEWAL.0, RENEWAL.1))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    //! TP-54.

    use cs_identity::SecretKey;

    use super::super::{Endpoint, EndpointConfig};
    use super::*;

    #[test]
    fn tp_53_every_uri_has_an_address_before_any_has_a_second_one() {
        let (mut group, ports) = (Group::default(), [1, 2, 3, 4, 5, 6]);
        for port in ports {
            let uri = format!("turn:turn.example:{port}").parse().expect("a URI");
            let credentials = RelayCredentials::Node(SecretKey::from_bytes([1; 32]).node_id());
            group.servers.push(TurnServer { uri, credentials });
            let hosts: [IpAddr; 3] = [[0x2a0e; 8].into(), [0x2a0f; 8].into(), [62, 0, 0, 1].into()];
            group.found.insert(("turn.example".to_owned(), port), hosts.map(|ip| (ip, port).into()).into());
        }
        let used: Vec<_> = group.known().map(|it| (it.relay.addr.is_ipv4(), it.relay.addr.port())).collect();
        assert_eq!(used, [ports.map(|port| (false, port)), ports.map(|port| (true, port))].concat());
    }

    #[tokio::test(start_paused = true)]
    async fn tp_54_a_provider_is_asked_in_time_and_again_when_a_server_refuses() {
        let listen = vec![SocketAddr::from(([127, 0, 0, 1], 0))];
        let config = EndpointConfig { listen, ..EndpointConfig::new(SecretKey::from_bytes([1; 32])) };
        let (endpoint, _events) = Endpoint::bind(config).await.expect("the loopback is there");
        // This server never answers.
        let server = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port is free");
        let uri = format!("turn:{}", server.local_addr().expect("it is bound"));
        let answer = format!(r#"{{"uris": ["{uri}"], "username": "u", "password": "p", "ttl": 1000}}"#);
        let (started, asked) = (Instant::now(), Arc::new(Mutex::new(Vec::new())));
        let times = asked.clone();
        endpoint.set_turn_provider(move || {
            lock(&times).push(started.elapsed().as_secs());
            let has_answer = lock(&times).len() > 2;
            let offer = has_answer.then(|| Offer::from_json(answer.as_bytes()).expect("it is an answer"));
            async { offer }
        });
        let until = async |count| {
            while lock(&asked).len() < count {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        until(4).await;
        assert!(endpoint.nat().relays.iter().any(|relay| uri.ends_with(&relay.addr.to_string())));
        endpoint.shared().servers.refused();
        until(5).await;
        // The provider twice had no answer. Then half of the lifetime passed, and then a minute.
        assert_eq!(*lock(&asked), [0, 10, 30, 530, 590]);
    }
}
