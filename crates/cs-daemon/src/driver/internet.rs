//! Carries out the steps by which devices meet through the BitTorrent DHT and STUN servers.

use std::net::SocketAddr;
use std::time::Duration;

use cs_engine::{InternetNews, InternetStep};
use cs_transport::net::Endpoint;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Arrived, Driver, bittorrent};

/// Time limit for looking up the names of servers.
const NAMES_LIMIT: Duration = Duration::from_secs(3);

/// The servers through which devices meet, each as `HOST:PORT`. They are contacted only while a
/// device is sought for a space with `--internet`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InternetServers {
    /// The first nodes of the BitTorrent DHT. By default those of Ouinet, Transmission,
    /// libtorrent and pkarr.
    pub bootstrap: Vec<String>,
    /// STUN servers, of which the first three with an address are asked. By default those of
    /// Cloudflare, Google and Nextcloud.
    pub stun: Vec<String>,
}

impl Default for InternetServers {
    fn default() -> Self {
        let bootstrap = [
            "router.bt.ouinet.work:6881",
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
    /// Leads to the task that uses the DHT. `None` until its first step.
    dht: Option<UnboundedSender<InternetStep>>,
    steps: JoinSet<()>,
}

impl Driver {
    /// Sets the servers through which devices meet. Call this before [`Driver::run`].
    pub fn set_internet_servers(&mut self, servers: InternetServers) {
        self.internet.servers = servers;
    }
}

impl Internet {
    /// Ends all steps.
    pub(super) async fn close(&mut self) {
        self.steps.shutdown().await;
    }

    pub(super) fn carry_out(
        &mut self,
        step: InternetStep,
        endpoint: &Endpoint,
        inbox: &UnboundedSender<Arrived>,
    ) {
        while self.steps.try_join_next().is_some() {}
        let InternetServers { bootstrap, stun } = self.servers.clone();
        let (endpoint, inbox) = (endpoint.clone(), inbox.clone());
        // There is no receiver when the node ends.
        let report = move |meeting, news| drop(inbox.send(Arrived::Internet(meeting, news)));
        match step {
            InternetStep::Gather { meeting } => drop(self.steps.spawn(async move {
                let gathered = endpoint.candidates(&addresses(stun, 1).await).await;
                report(meeting, gathered.map_or(InternetNews::NotStored, InternetNews::Gathered));
            })),
            InternetStep::Know { .. } | InternetStep::Put { .. } | InternetStep::Get { .. } => {
                let dht = self.dht.get_or_insert_with(|| {
                    let (dht, steps) = unbounded_channel();
                    self.steps.spawn(bittorrent::run(steps, endpoint.local_addrs(), bootstrap, report));
                    dht
                });
                // The task runs as long as this sender exists.
                let _ = dht.send(step);
            }
            InternetStep::Punch { peer, mine, theirs } => endpoint.punch(peer, &mine, &theirs),
            InternetStep::Rest => (self.dht, self.steps) = Default::default(),
            _ => {}
        }
    }
}

/// Returns up to `most` addresses of each family for each server, in their order.
pub(super) async fn addresses(servers: Vec<String>, most: usize) -> Vec<SocketAddr> {
    let look_up = |server: String| {
        tokio::spawn(timeout(NAMES_LIMIT, async move {
            let (host, port) = server.rsplit_once(':')?;
            cs_transport::net::look_up(host.trim_matches(['[', ']']), port.parse().ok()?).await.ok()
        }))
    };
    let mut found = Vec::new();
    for lookup in servers.into_iter().map(look_up).collect::<Vec<_>>() {
        if let Ok(Ok(Some(addrs))) = lookup.await {
            let (v4, v6): (Vec<_>, Vec<_>) = addrs.into_iter().partition(SocketAddr::is_ipv4);
            found.extend(v4.iter().take(most).chain(v6.iter().take(most)));
        }
    }
    found
}
