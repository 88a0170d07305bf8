//! Routes: through which socket or relay a datagram leaves or arrives (TP-30).
//!
//! noq knows only addresses. So a route through a relay or an extra socket gets an address with a
//! private prefix. Its lower half is the number of the route.

use core::net::{Ipv6Addr, SocketAddr, SocketAddrV6};
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use tokio::sync::{Notify, mpsc};

use super::addresses::canonical;
use super::jumbo::ORDINARY_BYTES;
use super::tail::Tails;
use crate::quic::Answers;

/// The upper half of all addresses that stand for a route. It is unique local (RFC 4193), and the
/// bytes after the first one spell "cosync".
const PREFIX: u64 = 0xfd63_6f73_796e_6300;
/// Routes that are remembered. A new one replaces the one unused for longest.
const ROUTES_MAX: usize = 4096;
/// Maximum number of paths that are notified of packets to one address. Usually there are few.
/// Without the limit, an attacker could open thousands, and each packet would wake them all.
const WATCHERS_MAX: usize = 16;
/// Most datagrams that may wait for one `Exit`.
const EXIT_QUEUE: usize = 512;
/// Datagrams from exits that may wait for noq.
const ARRIVALS: usize = 1024;
/// Most bytes of a datagram that may be only an acknowledgement. When a peer moves, QUIC sends a
/// longer one to its old address (RFC 9000 section 9.3.3), which the monitor must notice.
const ACKNOWLEDGEMENT_MAX: usize = 100;

/// A way to send in addition to the bound sockets: an allocation on a relay, or a socket of the
/// birthday method.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Exit(u32);

/// A datagram that leaves through an exit, with its destination.
pub(crate) type Leaving = (SocketAddr, Vec<u8>);
/// A datagram that arrived through an exit, with the address that stands for its route.
pub(crate) type Arrived = (SocketAddr, Bytes);

/// The routes that the socket, its senders and the exits share.
#[derive(Debug)]
pub(crate) struct Routes {
    table: Mutex<Table>,
    arrivals: mpsc::Sender<Arrived>,
    alerts: RwLock<BTreeMap<SocketAddr, Vec<Arc<SendAlert>>>>,
    alerts_len: AtomicUsize,
}

#[derive(Debug, Default)]
struct Table {
    exits: BTreeMap<Exit, Way>,
    by_number: BTreeMap<u64, (Exit, SocketAddr, u64)>,
    by_route: BTreeMap<(Exit, SocketAddr), u64>,
    next_exit: u32,
    next_number: u64,
    /// Counts uses, to find the route unused for longest.
    uses: u64,
}

#[derive(Debug)]
struct Way {
    sender: mpsc::Sender<Leaving>,
    /// The relay, if the exit is an allocation.
    relay: Option<SocketAddr>,
}

/// Notifies the monitor of a path that something was sent on it, once after each
/// [`SendAlert::arm`].
#[derive(Debug, Default)]
pub(crate) struct SendAlert {
    is_armed: AtomicBool,
    /// The counters of the only path, and its count of packets that need an answer.
    only_path: Mutex<Option<(Answers, u64)>>,
    notify: Notify,
    pub(crate) tails: Tails,
}

impl SendAlert {
    pub(crate) fn arm(&self) {
        self.is_armed.store(true, Ordering::Release);
    }

    pub(crate) async fn sent(&self) {
        self.notify.notified().await;
    }

    /// Ignores acknowledgements on the path with these counters. `None` ignores nothing.
    pub(crate) fn ignore_acknowledgements(&self, on: Option<&Answers>) {
        *self.only_path() = on.map(|answers| (answers.clone(), answers.awaited()));
    }

    fn only_path(&self) -> MutexGuard<'_, Option<(Answers, u64)>> {
        self.only_path.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn trigger(&self, last: &[u8]) {
        let is_acknowledgement = last.len() <= ACKNOWLEDGEMENT_MAX
            && self.only_path().as_ref().is_some_and(|(answers, before)| answers.awaited() == *before);
        if !is_acknowledgement && self.is_armed.swap(false, Ordering::AcqRel) {
            self.notify.notify_one();
        }
    }
}

impl Routes {
    pub(crate) fn new() -> (Arc<Self>, mpsc::Receiver<Arrived>) {
        let (arrivals, receiver) = mpsc::channel(ARRIVALS);
        let (table, alerts) = (Mutex::default(), RwLock::default());
        (Arc::new(Self { table, arrivals, alerts, alerts_len: AtomicUsize::new(0) }), receiver)
    }

    /// Adds an exit. The caller sends the datagrams of the receiver, and reports incoming ones by
    /// [`Self::arrived`].
    pub(crate) fn open_exit(&self, relay: Option<SocketAddr>) -> (Exit, mpsc::Receiver<Leaving>) {
        let (sender, receiver) = mpsc::channel(EXIT_QUEUE);
        let mut table = self.lock();
        table.next_exit += 1;
        let exit = Exit(table.next_exit);
        table.exits.insert(exit, Way { sender, relay });
        (exit, receiver)
    }

    /// Removes an exit and its routes. Datagrams to them are lost from now on.
    pub(crate) fn close_exit(&self, exit: Exit) {
        let mut table = self.lock();
        table.exits.remove(&exit);
        table.by_route.retain(|(of, _), _| *of != exit);
        table.by_number.retain(|_, (of, ..)| *of != exit);
    }

    /// Returns the address that stands for the route to `peer` through `exit`.
    pub(crate) fn show(&self, exit: Exit, peer: SocketAddr) -> SocketAddr {
        let peer = canonical(peer);
        let mut table = self.lock();
        table.uses += 1;
        let uses = table.uses;
        if let Some(number) = table.by_route.get(&(exit, peer)).copied() {
            if let Some((.., used)) = table.by_number.get_mut(&number) {
                *used = uses;
            }
            return address(number);
        }
        if table.by_number.len() >= ROUTES_MAX {
            table.forget_oldest();
        }
        table.next_number += 1;
        let number = table.next_number;
        table.by_number.insert(number, (exit, peer, uses));
        table.by_route.insert((exit, peer), number);
        address(number)
    }

    /// Returns the relay of a route, if it has one, and the peer's address. Returns `None` for an
    /// ordinary address.
    pub(crate) fn behind(&self, addr: SocketAddr) -> Option<(Option<SocketAddr>, SocketAddr)> {
        let number = number(addr)?;
        let table = self.lock();
        let (exit, peer, _) = table.by_number.get(&number)?;
        Some((table.exits.get(exit)?.relay, *peer))
    }

    /// Sends datagrams to a route, one by one. If the queue is full, they are dropped, as in a
    /// network.
    pub(crate) fn send(&self, to: SocketAddr, contents: &[u8], segment: Option<usize>) {
        let Some(number) = number(to) else { return };
        let mut table = self.lock();
        table.uses += 1;
        let uses = table.uses;
        let Some((exit, peer, used)) = table.by_number.get_mut(&number) else { return };
        *used = uses;
        let (exit, peer) = (*exit, *peer);
        let Some(way) = table.exits.get(&exit) else { return };
        // A session that began on a wide link probes its other paths for large datagrams too.
        let fits = |datagram: &&[u8]| datagram.len() <= usize::from(ORDINARY_BYTES);
        for datagram in contents.chunks(segment.unwrap_or(contents.len()).max(1)).filter(fits) {
            let _ = way.sender.try_send((peer, datagram.to_vec()));
        }
    }

    /// Delivers a datagram that arrived through `exit`.
    pub(crate) fn arrived(&self, exit: Exit, peer: SocketAddr, datagram: Bytes) {
        self.deliver(self.show(exit, peer), datagram);
    }

    /// Delivers a datagram as if the socket had received it from this address.
    pub(crate) fn deliver(&self, from: SocketAddr, datagram: Bytes) {
        let _ = self.arrivals.try_send((from, datagram));
    }

    /// Notifies `alert` when something is sent to `addr`, until [`Self::unwatch`]. Does nothing if
    /// too many watch that address already.
    pub(crate) fn watch(&self, addr: SocketAddr, alert: &Arc<SendAlert>) {
        let mut alerts = self.alerts.write().unwrap_or_else(PoisonError::into_inner);
        let watchers = alerts.entry(canonical(addr)).or_default();
        if watchers.len() < WATCHERS_MAX {
            watchers.push(alert.clone());
        }
        self.alerts_len.store(alerts.len(), Ordering::Release);
    }

    /// Ends the notifications of `alert` for `addr`.
    pub(crate) fn unwatch(&self, addr: SocketAddr, alert: &Arc<SendAlert>) {
        let mut alerts = self.alerts.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(watchers) = alerts.get_mut(&canonical(addr)) {
            let index = watchers.iter().position(|watcher| Arc::ptr_eq(watcher, alert));
            index.map(|index| watchers.swap_remove(index));
            if watchers.is_empty() {
                alerts.remove(&canonical(addr));
            }
        }
        self.alerts_len.store(alerts.len(), Ordering::Release);
    }

    /// Notifies all that watch this address. `last`: the last datagram of the batch.
    pub(crate) fn note_sent(&self, to: SocketAddr, last: &[u8]) {
        if self.alerts_len.load(Ordering::Acquire) == 0 {
            return;
        }
        let alerts = self.alerts.read().unwrap_or_else(PoisonError::into_inner);
        let Some(watchers) = alerts.get(&canonical(to)) else { return };
        watchers.iter().for_each(|alert| alert.trigger(last));
        // A peer that claims the address of another session must not get its packets (TP-59).
        if let [only] = &watchers[..] {
            only.tails.sent(canonical(to), last);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn forget_oldest(&mut self) {
        let oldest = self.by_number.iter().min_by_key(|(_, (.., used))| *used).map(|(number, _)| *number);
        if let Some((exit, peer, _)) = oldest.and_then(|number| self.by_number.remove(&number)) {
            self.by_route.remove(&(exit, peer));
        }
    }
}

/// Returns whether this address stands for a route. No host has such an address.
pub(crate) fn is_route(addr: SocketAddr) -> bool {
    number(addr).is_some()
}

fn address(number: u64) -> SocketAddr {
    let ip = Ipv6Addr::from_bits(u128::from(PREFIX) << 64 | u128::from(number));
    SocketAddr::V6(SocketAddrV6::new(ip, 1, 0, 0))
}

fn number(addr: SocketAddr) -> Option<u64> {
    let SocketAddr::V6(v6) = addr else { return None };
    let [upper, lower] = [v6.ip().to_bits() >> 64, v6.ip().to_bits() & u128::from(u64::MAX)];
    (upper == u128::from(PREFIX)).then(|| u64::try_from(lower).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    // TP-30
    #[test]
    fn tp_30_a_route_has_one_address_which_leads_back_to_the_peer() {
        let (routes, mut arrivals) = Routes::new();
        let relay = SocketAddr::from(([203, 0, 113, 1], 3478));
        let (exit, mut leaving) = routes.open_exit(Some(relay));
        routes.arrived(exit, peer(7), Bytes::from_static(b"in"));
        let (from, bytes) = arrivals.try_recv().expect("it arrived");
        assert_eq!((from, &bytes[..]), (routes.show(exit, peer(7)), &b"in"[..]));
        assert_eq!(routes.behind(from), Some((Some(relay), peer(7))));
        assert_ne!(routes.show(exit, peer(8)), from);
        routes.send(from, &[0; ORDINARY_BYTES as usize + 1], None);
        routes.send(from, b"onetwo3", Some(3));
        let sent = core::iter::from_fn(|| leaving.try_recv().ok()).collect::<Vec<_>>();
        assert_eq!(sent, [b"one".to_vec(), b"two".to_vec(), b"3".to_vec()].map(|bytes| (peer(7), bytes)));
        routes.close_exit(exit);
        assert_eq!(routes.behind(from), None);
        assert!(is_route(from) && !is_route(peer(7)));
    }

    #[test]
    fn tp_30_routes_are_bounded_and_those_in_use_stay() {
        let (routes, _arrivals) = Routes::new();
        let (exit, _leaving) = routes.open_exit(None);
        let kept = routes.show(exit, peer(1));
        let oldest = routes.show(exit, peer(2));
        for index in 0..ROUTES_MAX as u32 {
            routes.show(exit, SocketAddr::from((index.to_be_bytes(), 1)));
            routes.send(kept, b"x", None);
        }
        assert_eq!(routes.lock().by_number.len(), ROUTES_MAX);
        assert_eq!(routes.lock().by_route.len(), ROUTES_MAX);
        assert_eq!(routes.behind(oldest), None);
        assert_eq!(routes.behind(kept), Some((None, peer(1))));
    }

    #[tokio::test]
    async fn tp_38_an_alert_notifies_once_after_it_is_armed() {
        let (routes, _arrivals) = Routes::new();
        let alert = Arc::new(SendAlert::default());
        routes.watch(peer(1), &alert);
        routes.note_sent(peer(1), &[]);
        assert!(futures::FutureExt::now_or_never(alert.sent()).is_none(), "not armed");
        alert.arm();
        routes.note_sent(peer(2), &[]);
        routes.note_sent(peer(1), &[]);
        routes.note_sent(peer(1), &[]);
        alert.sent().await;
        assert!(futures::FutureExt::now_or_never(alert.sent()).is_none(), "once");
        routes.unwatch(peer(1), &alert);
        assert_eq!(routes.alerts_len.load(Ordering::Acquire), 0);
    }

    #[test]
    fn tp_38_a_packet_notifies_a_bounded_number_of_watchers() {
        let (routes, _arrivals) = Routes::new();
        let alerts: Vec<_> = (0..1000).map(|_| Arc::new(SendAlert::default())).collect();
        for alert in &alerts {
            alert.arm();
            routes.watch(peer(1), alert);
        }
        routes.note_sent(peer(1), &[]);
        let woken = alerts.iter().filter(|alert| !alert.is_armed.load(Ordering::Acquire)).count();
        assert_eq!(woken, WATCHERS_MAX);
        alerts.iter().for_each(|alert| routes.unwatch(peer(1), alert));
        assert_eq!(routes.alerts_len.load(Ordering::Acquire), 0);
    }

    #[test]
    fn tp_59_the_last_packets_are_kept_unless_two_sessions_share_the_address() {
        let (routes, _arrivals) = Routes::new();
        let alert = Arc::new(SendAlert::default());
        routes.watch(peer(1), &alert);
        alert.tails.keep(peer(1));
        for first in [0x41, 0x42, 0x43, 0x44, 0x80, 0xc0] {
            routes.note_sent(peer(1), &[first; 9]);
        }
        routes.watch(peer(1), &Arc::default());
        routes.note_sent(peer(1), &[0x45; 9]);
        assert_eq!(alert.tails.take(peer(1)), [[0x42; 9], [0x43; 9], [0x44; 9]]);
    }
}
