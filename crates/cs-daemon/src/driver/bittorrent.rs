//! Gives the client of the BitTorrent DHT its sockets and a clock.

use std::future::{pending, poll_fn};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::Poll;
use std::time::Duration;

use cs_engine::{InternetNews, InternetStep};
use cs_transport::bittorrent::{Client, Item, Output};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep_until};

use super::internet::addresses;
use super::random;

/// Whether this build may use the BitTorrent DHT.
pub(super) const IS_BUILT: bool = cfg!(feature = "internet");

/// The longest reply that is read. BEP 32 allows 1,024 bytes, and some nodes send more.
const REPLY_MAX: usize = 2048;

/// The most addresses of a bootstrap node that are asked, in each family. Some may be dead.
const ADDRS_MAX: usize = 4;

/// How many nodes are stored for the next use of the DHT.
const KEPT: usize = 100;

/// Carries out the reads and writes in `steps`. `listen` are the addresses of the node's own sockets.
pub(super) async fn run(
    mut steps: UnboundedReceiver<InternetStep>,
    listen: Vec<SocketAddr>,
    bootstrap: Vec<String>,
    report: impl Fn(u64, InternetNews),
) {
    let (mut client, began_at, mut buffer) = (Client::new(random()), Instant::now(), [0; REPLY_MAX]);
    let mut sockets = Sockets::default();
    // After a failure, the machine or the bootstrap nodes may have other addresses.
    let mut is_joined = false;
    loop {
        let due = client.poll_timeout();
        tokio::select! {
            step = steps.recv() => {
                let Some(step) = step else { return };
                if !std::mem::replace(&mut is_joined, true) {
                    sockets = Sockets::bind(&listen).await;
                    let mut nodes = addresses(bootstrap.clone(), ADDRS_MAX).await;
                    nodes.retain(|node| sockets.to(*node).is_some());
                    client.set_bootstrap(nodes);
                }
                begin(&mut client, began_at.elapsed(), step, &report);
            }
            (from, bytes) = sockets.receive(&mut buffer) => {
                // Late replies are usual, and so are queries of other nodes.
                let _ = client.handle_input(began_at.elapsed(), from, bytes);
            }
            () = wait_until(due.map(|due| began_at + due)) => client.handle_timeout(began_at.elapsed()),
        }
        while let Some(output) = client.poll_output() {
            match output {
                Output::Send { to, bytes } => sockets.send(to, &bytes).await,
                Output::Found { tag, seq, value } => report(tag, InternetNews::Read { seq, value }),
                Output::Written { tag } => {
                    report(tag, InternetNews::Known(client.known().take(KEPT).collect()));
                    report(tag, InternetNews::Stored);
                }
                Output::Outdated { tag, seq } => report(tag, InternetNews::Outdated { seq }),
                Output::NotWritten { tag } => {
                    is_joined = false;
                    report(tag, InternetNews::NotStored);
                }
                _ => {}
            }
        }
    }
}

fn begin(client: &mut Client, now: Duration, step: InternetStep, report: impl Fn(u64, InternetNews)) {
    match step {
        InternetStep::Put { meeting, key, seq, value } => match Item::sign(&key, seq, value) {
            Ok(item) => client.write(now, meeting, item),
            Err(_) => report(meeting, InternetNews::NotStored),
        },
        InternetStep::Know { nodes } => client.add_known(&nodes),
        InternetStep::Get { meeting, key, after } => client.read(now, meeting, &key, after),
        _ => {}
    }
}

async fn wait_until(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => pending().await,
    }
}

/// A socket for each family in which the node listens, with whether it is for IPv4.
#[derive(Default)]
struct Sockets(Vec<(bool, UdpSocket)>);

impl Sockets {
    /// A node that listens on one address does not leave by another.
    async fn bind(listen: &[SocketAddr]) -> Self {
        let ips = || listen.iter().map(SocketAddr::ip);
        let any_v4 = ips().any(|ip| ip.is_unspecified()).then_some(Ipv4Addr::UNSPECIFIED.into());
        let mut sockets = Vec::new();
        for ip in any_v4.or(ips().find(IpAddr::is_ipv4)).into_iter().chain(ips().find(IpAddr::is_ipv6)) {
            // A machine may lack a family.
            sockets.extend(UdpSocket::bind((ip, 0)).await.ok().map(|socket| (ip.is_ipv4(), socket)));
        }
        Self(sockets)
    }

    fn to(&self, node: SocketAddr) -> Option<&UdpSocket> {
        self.0.iter().find(|(is_ipv4, _)| *is_ipv4 == node.is_ipv4()).map(|(_, socket)| socket)
    }

    async fn send(&self, to: SocketAddr, bytes: &[u8]) {
        if let Some(socket) = self.to(to) {
            // An error concerns only this datagram, which then counts as lost.
            let _ = socket.send_to(bytes, to).await;
        }
    }

    /// Waits for a datagram on any socket.
    async fn receive<'a>(&self, buffer: &'a mut [u8]) -> (SocketAddr, &'a [u8]) {
        loop {
            let mut read = ReadBuf::new(buffer);
            let received = poll_fn(|cx| {
                let mut all = self.0.iter().map(|(_, socket)| socket.poll_recv_from(cx, &mut read));
                all.find(Poll::is_ready).unwrap_or(Poll::Pending)
            });
            // An error is an ICMP message about an earlier datagram.
            if let Ok(from) = received.await {
                let length = read.filled().len();
                return (SocketAddr::new(from.ip(), from.port()), &buffer[..length]);
            }
        }
    }
}
