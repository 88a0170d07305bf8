//! Devices on the local network. Announces this node and its open invitation codes by mDNS, and
//! reports other nodes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cs_identity::NodeId;
use cs_transport::net::{Endpoint, LanDiscovery, LanEvent};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The most codes in one announcement.
const MAX_CODES: usize = 12;

/// How long the goodbye message may take.
const FAREWELL: Duration = Duration::from_secs(1);

/// Name of the text record with the codes, 16 hexadecimal digits each.
const TEXT: &str = "codes";

/// An announcement of a node. It is not proven: only a session shows which node is there.
pub(crate) struct Heard {
    pub(crate) peer: NodeId,
    pub(crate) addrs: Vec<SocketAddr>,
    pub(crate) codes: Vec<[u8; 8]>,
}

/// Returns the port that other machines can reach; `None` if the endpoint listens on loopback only.
pub(crate) fn port(endpoint: &Endpoint) -> Option<u16> {
    endpoint.local_addrs().iter().find(|a| !a.ip().is_loopback()).map(SocketAddr::port)
}

/// The connection to the task that [`spawn`] started. The task ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Link {
    codes: watch::Sender<Vec<[u8; 8]>>,
    requests: Arc<Requests>,
    task: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Requests {
    search: Notify,
    restart: Notify,
}

impl Link {
    /// Announces these codes from now on.
    pub(crate) fn announce(&self, codes: Vec<[u8; 8]>) {
        // Fails only if the task has ended.
        let _ = self.codes.send(codes);
    }

    /// Announces to the network that this node leaves.
    pub(crate) async fn close(self) {
        drop(self.codes);
        // Fails only if the task has ended already.
        let _ = timeout(FAREWELL, self.task).await;
    }

    /// Asks the network for other nodes.
    pub(crate) fn search(&self) {
        self.requests.search.notify_one();
    }

    /// Restarts mDNS with an empty cache, since other nodes may have new addresses too.
    ///
    /// A search would not be enough. Its query lists the cached nodes, and those do not answer
    /// (RFC 6762 section 7.1).
    pub(crate) fn network_changed(&self) {
        self.requests.restart.notify_one();
    }
}

/// Starts to announce this node and to listen for others. If this machine has no mDNS, the task
/// ends at once.
pub(crate) fn spawn(
    me: NodeId,
    port: Option<u16>,
    tell: impl Fn(Heard) -> bool + Send + Sync + 'static,
) -> Link {
    let (codes, announced) = watch::channel(Vec::new());
    let requests = Arc::<Requests>::default();
    let task = tokio::spawn(run(me, port, announced, Arc::clone(&requests), tell));
    Link { codes, requests, task }
}

/// Runs until `tell` returns false, which means that there is no receiver.
async fn run(
    me: NodeId,
    port: Option<u16>,
    mut codes: watch::Receiver<Vec<[u8; 8]>>,
    requests: Arc<Requests>,
    tell: impl Fn(Heard) -> bool + Send + Sync + 'static,
) {
    let text = |codes: &[[u8; 8]]| codes.iter().take(MAX_CODES).map(hex).collect::<String>();
    let start = |codes: &[[u8; 8]]| LanDiscovery::start(me, port, &[(TEXT, &text(codes))]);
    let Ok(mut lan) = start(&codes.borrow_and_update()) else { return };
    loop {
        tokio::select! {
            event = lan.recv() => match event {
                Some(LanEvent::Found { peer, addrs, txt }) => {
                    let codes = txt.get(TEXT).map(|text| unhex(text)).unwrap_or_default();
                    if !tell(Heard { peer, addrs, codes }) {
                        return;
                    }
                }
                Some(LanEvent::Lost { .. }) => {}
                None => return,
            },
            () = requests.search.notified() => lan.search(),
            () = requests.restart.notified() => {
                lan.close().await;
                let Ok(fresh) = start(&codes.borrow_and_update()) else { return };
                lan = fresh;
            }
            changed = codes.changed() => {
                if changed.is_err() {
                    return lan.close().await;
                }
                let text = text(&codes.borrow_and_update());
                if lan.announce(&[(TEXT, &text)]).is_err() {
                    return;
                }
            }
        }
    }
}

fn hex(code: &[u8; 8]) -> String {
    format!("{:016x}", u64::from_be_bytes(*code))
}

fn unhex(text: &[u8]) -> Vec<[u8; 8]> {
    let digits = text.as_chunks::<16>().0.iter().take(MAX_CODES);
    digits
        .filter_map(|d| u64::from_str_radix(std::str::from_utf8(d).ok()?, 16).ok())
        .map(u64::to_be_bytes)
        .collect()
}
