//! Carries out the steps by which devices meet through the BitTorrent DHT and STUN servers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use cs_engine::{InternetNews, InternetStep};
use cs_transport::net::Endpoint;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::bittorrent::Client;
use super::{Arrived, Driver};

/// Time limit for looking up the names of servers.
const NAMES_LIMIT: Duration = Duration::from_secs(3);

/// Time limit for a write or read in the DHT.
const LOOKUP_LIMIT: Duration = Duration::from_secs(30);

/// The servers through which devices meet, each as `HOST:PORT`. They are contacted only while a
/// device is sought for a space with `--internet`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InternetServers {
    /// The first nodes of the BitTorrent DHT. By default those of BitTorrent, Transmission,
    /// libtorrent and pkarr.
    pub bootstrap: Vec<String>,
    /// STUN servers, of which the first three with an address are asked. By default those of
    /// Cloudflare, Google and Nextcloud.
    pub stun: Vec<String>,
}

impl Default for InternetServers {
    fn default() -> Self {
        let bootstrap = [
            "router.bittorrent.com:6881",
            "dht.transmissionbt.com:6881",
            "dht.libtorrent.org:25401",
            "relay.pkarr.org:6881",
        ];
        let stun = ["stun.cloudflare.com:3478", "stun.l.google.com:19302", "stun.nextcloud.com:443"];
        Self { bootstrap: bootstrap.map(str::to_owned).into(), stun: stun.map(str::to_owned).into() }
    }
}

/// The servers, and the steps that are running. These end when it is dropped.
#[derive(Default)]
pub(super) struct Internet {
    servers: InternetServers,
    dht: Client,
    steps: JoinSet<()>,
}

impl Driver {
    /// Sets the servers through which devices meet. Call this before [`Driver::run`].
    pub fn set_internet_servers(&mut self, servers: InternetServers) {
        self.internet.servers = servers;
    }
}

impl Internet {
    pub(super) fn carry_out(
        &mut self,
        step: InternetStep,
        endpoint: &Endpoint,
        inbox: &UnboundedSender<Arrived>,
    ) {
        while self.steps.try_join_next().is_some() {}
        let (InternetServers { bootstrap, stun, .. }, dht) = (self.servers.clone(), self.dht.clone());
        // A node that listens on one address does not leave by another.
        let own = endpoint.local_addrs().into_iter().find_map(|addr| match addr.ip() {
            IpAddr::V4(ip) => Some(ip),
            IpAddr::V6(_) => None,
        });
        let entry = async move { (own.unwrap_or(Ipv4Addr::UNSPECIFIED), addresses(bootstrap).await) };
        let (endpoint, inbox) = (endpoint.clone(), inbox.clone());
        // There is no receiver when the node ends.
        let report = move |meeting, news| drop(inbox.send(Arrived::Internet(meeting, news)));
        match step {
            InternetStep::Gather { meeting } => drop(self.steps.spawn(async move {
                let gathered = endpoint.candidates(&addresses(stun).await).await;
                report(meeting, gathered.map_or(InternetNews::NotStored, InternetNews::Gathered));
            })),
            InternetStep::Put { meeting, key, seq, value } => drop(self.steps.spawn(async move {
                let put = timeout(LOOKUP_LIMIT, dht.put(entry, key, seq, &value)).await;
                report(meeting, if put == Ok(true) { InternetNews::Stored } else { InternetNews::NotStored });
            })),
            InternetStep::Get { meeting, key, after } => drop(self.steps.spawn(async move {
                let found = |seq, value| report(meeting, InternetNews::Read { seq, value });
                // The next read follows anyway.
                let _ = timeout(LOOKUP_LIMIT, dht.get(entry, key, after, found)).await;
            })),
            InternetStep::Punch { peer, mine, theirs } => endpoint.punch(peer, &mine, &theirs),
            InternetStep::Rest => (self.dht, self.steps) = Default::default(),
            _ => {}
        }
    }
}

/// Returns one IPv4 address of each server that has one, in their order.
async fn addresses(servers: Vec<String>) -> Vec<SocketAddr> {
    let look_up = |server: String| tokio::spawn(timeout(NAMES_LIMIT, tokio::net::lookup_host(server)));
    let mut found = Vec::new();
    for lookup in servers.into_iter().map(look_up).collect::<Vec<_>>() {
        if let Ok(Ok(Ok(mut addrs))) = lookup.await {
            found.extend(addrs.find(SocketAddr::is_ipv4));
        }
    }
    found
}
