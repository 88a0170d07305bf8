//! Detects a change of network: a new address, an unplugged cable, or a wake from sleep (TP-50).
//!
//! A sleep of more than 10 s also counts as a change. The kernel of Linux reports both at once, and
//! Windows a new address. Otherwise, the addresses and the clocks are compared every 2 s.
//!
//! QUIC lets only the dialler of a connection move to another address. So a node that accepted a
//! session, and lost its address, dials the peer. It uses the addresses of the session, and the
//! nodes that forwarded signals before (TP-7).

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use noq::{FourTuple, NetworkChangeHint, PathId};
use tokio::time::Instant;

use super::addresses::of_machine;
use super::connection::Link;
use super::dial;
use super::endpoint::Shared;
use super::event::Event;
use super::routes::is_route;
use super::system::{LONGEST_WAIT, News, time_with_sleep};

/// Interval at which the addresses are read although the kernel should report changes. In some
/// sandboxes it never does.
const LOOK_ANYWAY: Duration = Duration::from_secs(30);
/// A shorter sleep needs no action, because a NAT keeps a mapping for at least 30 s (RFC 4787,
/// REQ-5, and common devices).
pub(super) const SLEPT: Duration = Duration::from_secs(10);

/// Reports to QUIC which paths can continue: those through a relay, and those from an address that
/// the machine still has.
#[derive(Debug)]
struct Hint {
    here: BTreeSet<IpAddr>,
}

impl NetworkChangeHint for Hint {
    fn is_path_recoverable(&self, _: PathId, path: FourTuple) -> bool {
        let local = path.local_ip().map(|ip| ip.to_canonical());
        is_route(path.remote()) || local.is_none_or(|ip| ip.is_loopback() || self.here.contains(&ip))
    }
}

/// Validates every path again, asks every relay again, and sends the current addresses to every
/// peer.
pub(crate) fn changed(shared: &Arc<Shared>) {
    shared.tally.network_changes.add();
    let here = addresses();
    let has_moved = shared.reach.moved(here.clone());
    shared.outlets.renew();
    let sessions = shared.peers().all_sessions();
    // This must happen before QUIC forgets the local addresses of its paths.
    let is_stranded = |link: &&Arc<Link>| has_moved && is_stranded(link, &here);
    let stranded = sessions.iter().filter(is_stranded).cloned().collect::<Vec<_>>();
    let Some(quic) = shared.quic() else { return };
    quic.handle_network_change(Some(Arc::new(Hint { here })));
    shared.servers.look_again();
    shared.allocations.restart();
    shared.events.try_send(Event::NetworkChanged);
    // A handshake validates the new address, and reports it to both sides (TP-57).
    shared.peers().parking.wake_hubs();
    stranded.iter().for_each(|link| dial::again(shared, link));
    for link in sessions {
        link.renew.notify_one();
    }
}

/// Returns whether the peer dialled this session, and the session's local address is lost. An
/// address on a relay is also lost when the machine moves.
fn is_stranded(link: &Link, here: &BTreeSet<IpAddr>) -> bool {
    let path = link.ways.in_use().and_then(|path| link.connection.path(path)?.network_path().ok());
    let is_gone = |path: FourTuple| match path.local_ip().map(|ip| ip.to_canonical()) {
        Some(ip) => !ip.is_loopback() && !here.contains(&ip),
        None => is_route(path.remote()),
    };
    !link.dialled && path.is_some_and(is_gone)
}

/// Watches for changes of the network until the endpoint is dropped.
pub(crate) async fn watch(shared: Weak<Shared>) {
    let (mut slept, mut news, mut read_at) = (Slept::start(), News::listen(), Instant::now());
    let mut before = addresses();
    if let Some(shared) = shared.upgrade() {
        let _ = shared.reach.moved(before.clone());
    }
    loop {
        let has_news = news.next().await;
        let Some(shared) = shared.upgrade() else { return };
        let has_slept = slept.has_slept();
        if !has_news && !has_slept && read_at.elapsed() < LOOK_ANYWAY {
            continue;
        }
        read_at = Instant::now();
        let now = addresses();
        if now != before || has_slept {
            before = now;
            changed(&shared);
        }
    }
}

/// Detects a sleep by comparing two clocks, one of which stops during sleep.
struct Slept {
    all: Duration,
    awake: Instant,
}

impl Slept {
    fn start() -> Self {
        Self { all: time_with_sleep(), awake: Instant::now() }
    }

    fn has_slept(&mut self) -> bool {
        let last = core::mem::replace(self, Self::start());
        // A clock that was set back shows no sleep.
        self.all.saturating_sub(last.all) > self.awake.duration_since(last.awake).min(LONGEST_WAIT) + SLEPT
    }
}

/// Returns the addresses of all interfaces, except loopback and link-local IPv6 ones. Takes about
/// 20 µs.
#[must_use]
pub fn addresses() -> BTreeSet<IpAddr> {
    let ips = of_machine().into_iter().filter(|ip| !ip.is_loopback());
    ips.filter(|ip| !matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())).collect()
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::super::{Endpoint, EndpointConfig, Events, Lane};
    use super::*;

    #[test]
    fn a_sleep_is_detected_once() {
        let mut slept = Slept::start();
        assert!(!slept.has_slept());
        slept.all = slept.all.saturating_sub(Duration::from_secs(60));
        assert!(slept.has_slept());
        assert!(!slept.has_slept());
    }

    #[test]
    fn paths_from_a_lost_address_cannot_continue() {
        let here = IpAddr::from([192, 0, 2, 7]);
        let hint = Hint { here: BTreeSet::from([here]) };
        let from = |ip: Option<IpAddr>| FourTuple::new(([198, 51, 100, 1], 9).into(), ip);
        assert!(hint.is_path_recoverable(PathId::ZERO, from(Some(here))));
        assert!(!hint.is_path_recoverable(PathId::ZERO, from(Some(IpAddr::from([192, 0, 2, 8])))));
        assert!(hint.is_path_recoverable(PathId::ZERO, from(None)));
    }

    /// TP-50. This holds for either order of the IDs, although the peer does not know that the old
    /// session is broken.
    #[tokio::test]
    async fn the_side_that_accepted_a_session_and_moved_dials_it_again() {
        let patience = Duration::from_secs(20);
        for [dialler, moved] in [[1, 2], [2, 1]] {
            let bind = async |seed| {
                let secret = cs_identity::SecretKey::from_bytes([seed; 32]);
                let listen = vec![([127, 0, 0, 1], 0).into()];
                Endpoint::bind(EndpointConfig { listen, ..EndpointConfig::new(secret) }).await.unwrap()
            };
            let ((dialler, mut at_dialler), (moved, mut at_moved)) = (bind(dialler).await, bind(moved).await);
            let up = async |events: &mut Events| loop {
                if let Event::Up { session, .. } = timeout(patience, events.recv()).await.unwrap().unwrap() {
                    return session;
                }
            };
            dialler.dial(moved.node_id(), moved.local_addrs(), vec![]);
            let old = (up(&mut at_dialler).await, up(&mut at_moved).await);
            let link = moved.shared().peers().session(old.1).cloned().unwrap();
            dial::again(moved.shared(), &link);
            let new = (up(&mut at_dialler).await, up(&mut at_moved).await);
            assert_ne!(old, new);
            moved.send(new.1, Lane::Normal, "an edit".into()).unwrap();
            loop {
                match timeout(patience, at_dialler.recv()).await.unwrap().unwrap() {
                    Event::Message { session, bytes, .. } => {
                        assert_eq!((session, &bytes[..]), (new.0, &b"an edit"[..]));
                        break;
                    }
                    Event::Down { session, .. } => assert_eq!(session, old.0),
                    _ => {}
                }
            }
        }
    }
}
