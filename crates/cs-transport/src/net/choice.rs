//! Chooses the relays on which this node holds an address (TP-39).
//!
//! - Two relays are used over each of UDP, TCP and TLS.
//! - TCP is used only if the node has had no address on any relay for 2 s, and TLS after 4 s.
//! - A relay that fails is left out for 2 s, and then for growing pauses of up to 2 minutes. After
//!   486 or 508, the pause is a minute. The next relays of the list replace it. Those that have not
//!   failed come first.
//! - A relay may send the node to another address (300). That address is used until it fails.

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};

use tokio::time::{Duration, Instant};

use super::addresses::canonical;
use super::report::{Relay, RelayTransport};
use crate::turn::Carrier;

/// Relays of each transport on which the node holds an address.
const HELD_MAX: usize = 2;
/// How long a relay is left out after a failure: the first pause, which then doubles, and the
/// longest.
const REST: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(120));
/// The pause after a relay refused because it is full (RFC 8656 section 7.4).
const FULL: Duration = Duration::from_secs(60);

/// Identifies a relay.
pub(crate) type Key = (SocketAddr, RelayTransport);

pub(crate) fn key(relay: &Relay) -> Key {
    (canonical(relay.addr), relay.transport)
}

/// A relay that may be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Known {
    pub(crate) relay: Relay,
    /// The name that its certificate must have, if the connection uses TLS.
    pub(crate) tls: Option<String>,
    /// The validity of its credentials, if a provider issued them.
    pub(crate) lease: Option<Lease>,
}

/// How long credentials are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    /// The end, if the provider stated it.
    pub(crate) until: Option<Instant>,
}

impl Known {
    pub(crate) fn key(&self) -> Key {
        key(&self.relay)
    }

    /// Returns how long the node must have had no address on any relay before it uses this one. UDP
    /// is best, and TLS costs most.
    pub(crate) fn patience(&self) -> Duration {
        match self.carrier() {
            Carrier::Udp => Duration::ZERO,
            Carrier::Tcp => Duration::from_secs(2),
            Carrier::Tls => Duration::from_secs(4),
        }
    }

    fn carrier(&self) -> Carrier {
        match self.relay.transport {
            RelayTransport::Udp => Carrier::Udp,
            RelayTransport::Tcp if self.tls.is_some() => Carrier::Tls,
            RelayTransport::Tcp => Carrier::Tcp,
        }
    }
}

/// The known relays, best first, and those that are left out for a while.
#[derive(Debug, Default)]
pub(crate) struct Choice {
    relays: Vec<Known>,
    resting: BTreeMap<Key, Rest>,
    /// Maps the address to which a relay redirected this node to the relay's own one.
    redirected: BTreeMap<Key, SocketAddr>,
}

#[derive(Clone, Copy, Debug)]
struct Rest {
    until: Instant,
    length: Duration,
}

impl Choice {
    /// Replaces the known relays, and returns them with their current addresses.
    pub(crate) fn set(&mut self, mut relays: Vec<Known>) -> Vec<Relay> {
        self.redirected.retain(|_, from| relays.iter().any(|known| canonical(known.relay.addr) == *from));
        for ((to, transport), from) in &self.redirected {
            let sent = relays.iter_mut().filter(|known| known.key() == (*from, *transport));
            sent.for_each(|known| known.relay.addr = *to);
        }
        // A relay that refused old credentials may accept new ones.
        let is_same = |old: &Known| relays.iter().any(|new| new.relay == old.relay);
        let same = self.relays.iter().filter(|old| is_same(old)).map(|old| old.key());
        let same = same.collect::<BTreeSet<_>>();
        self.resting.retain(|relay, _| same.contains(relay));
        self.relays = relays;
        self.all()
    }

    /// Returns every relay with its current address.
    pub(crate) fn all(&self) -> Vec<Relay> {
        self.relays.iter().map(|known| known.relay.clone()).collect()
    }

    /// Returns a relay with its current credentials.
    pub(crate) fn find(&self, relay: Key) -> Option<Known> {
        self.relays.iter().find(|known| known.key() == relay).cloned()
    }

    /// Returns the relays on which to hold an address. A relay on which the node has an address
    /// stays, even if a better one works again. A session may use that address. `speaks` returns
    /// whether this machine can reach an address.
    pub(crate) fn pick(
        &self,
        now: Instant,
        has_given: impl Fn(&Key) -> bool,
        speaks: impl Fn(SocketAddr) -> bool,
    ) -> Vec<Known> {
        let is_resting = |key: &Key| self.resting.get(key).is_some_and(|rest| rest.until > now);
        let of = |carrier| {
            let fits = |known: &&Known| known.carrier() == carrier && speaks(known.relay.addr);
            let mut relays = self.relays.iter().filter(fits).collect::<Vec<_>>();
            relays.retain(|known| !is_resting(&known.key()));
            // Otherwise the first relays would return from their pauses before the last is tried.
            relays.sort_by_key(|known| (!has_given(&known.key()), self.resting.contains_key(&known.key())));
            relays.into_iter().take(HELD_MAX).cloned()
        };
        [Carrier::Udp, Carrier::Tcp, Carrier::Tls].into_iter().flat_map(of).collect()
    }

    /// Notes that a relay gave no address, or withdrew it, with its error code if there was one.
    /// Returns how long the relay is left out.
    pub(crate) fn failed(&mut self, now: Instant, relay: Key, code: Option<u16>) -> Duration {
        let before = self.resting.get(&relay).map(|rest| rest.length * 2);
        let length = match code {
            Some(486 | 508) => FULL,
            _ => before.unwrap_or(REST.0).min(REST.1),
        };
        self.resting.insert(relay, Rest { until: now + length, length });
        if let Some(from) = self.redirected.remove(&relay) {
            // The relay that redirected this node may know another server by now.
            self.relays.iter_mut().filter(|known| known.key() == relay).for_each(|known| {
                known.relay.addr = from;
            });
        }
        length
    }

    /// Notes that a relay gave an address.
    pub(crate) fn gave(&mut self, relay: Key) {
        self.resting.remove(&relay);
    }

    /// Forgets all failures, because every relay may answer in another network.
    pub(crate) fn forget(&mut self) {
        self.resting.clear();
    }

    /// Notes that a relay redirects this node. Returns how long the target is left out, because two
    /// relays may redirect to each other.
    pub(crate) fn redirect(&mut self, now: Instant, relay: Key, to: SocketAddr) -> Duration {
        let target = (canonical(to), relay.1);
        let rest = self.failed(now, target, Some(300));
        let from = self.redirected.remove(&relay).unwrap_or(relay.0);
        self.relays.iter_mut().filter(|known| known.key() == relay).for_each(|known| {
            known.relay.addr = to;
        });
        self.redirected.insert(target, from);
        rest
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::super::report::RelayCredentials;
    use super::*;

    const UDP: RelayTransport = RelayTransport::Udp;

    fn known(host: u8, transport: RelayTransport) -> Known {
        let credentials = RelayCredentials::Node(SecretKey::from_bytes([host; 32]).node_id());
        let relay = Relay { addr: ([62, 0, 0, host], 3478).into(), transport, credentials };
        Known { relay, tls: None, lease: None }
    }

    fn of(host: u8) -> Key {
        key(&known(host, UDP).relay)
    }

    fn picked(choice: &Choice, now: Instant, given: &[u8]) -> Vec<u8> {
        let host = |addr: SocketAddr| if let SocketAddr::V4(v4) = addr { v4.ip().octets()[3] } else { 0 };
        let picked = choice.pick(now, |(addr, _)| given.contains(&host(*addr)), |addr| host(addr) != 9);
        picked.into_iter().map(|known| host(known.relay.addr)).collect()
    }

    #[test]
    fn tp_39_the_next_relays_are_used_if_the_first_fail() {
        let (mut choice, now) = (Choice::default(), Instant::now());
        let udp = [9, 1, 2, 3, 4].map(|host| known(host, UDP));
        choice.set(udp.into_iter().chain([known(5, RelayTransport::Tcp)]).collect());
        assert_eq!(picked(&choice, now, &[]), [1, 2, 5]);
        assert_eq!(choice.failed(now, of(1), None), Duration::from_secs(2));
        assert_eq!(choice.failed(now, of(2), Some(486)), Duration::from_secs(60));
        assert_eq!(picked(&choice, now, &[]), [3, 4, 5]);
        // A relay that has given an address stays. One that has not failed comes next.
        let later = now + Duration::from_secs(3);
        assert_eq!(picked(&choice, later, &[4]), [4, 3, 5]);
        assert_eq!(choice.failed(later, of(1), None), Duration::from_secs(4));
        choice.gave(of(1));
        assert_eq!(choice.failed(later, of(1), None), Duration::from_secs(2));
        choice.gave(of(1));
        assert_eq!(picked(&choice, now + FULL, &[]), [1, 3, 5]);
        assert_eq!(choice.failed(now, of(1), Some(508)), Duration::from_secs(60));
        choice.forget();
        assert_eq!(picked(&choice, now, &[]), [1, 2, 5]);
    }

    /// TP-53. Where only TLS passes, relays without TLS must not use up the limit.
    #[test]
    fn tp_39_each_transport_has_its_own_relays() {
        let mut choice = Choice::default();
        let tcp = |host| known(host, RelayTransport::Tcp);
        let tls = |host| Known { tls: Some("turn.example".to_owned()), ..tcp(host) };
        choice.set(vec![tcp(1), tcp(2), tcp(3), tls(4), tls(5), tls(6), known(7, UDP)]);
        assert_eq!(picked(&choice, Instant::now(), &[]), [7, 1, 2, 4, 5]);
    }

    #[test]
    fn tp_39_a_redirection_is_followed_until_its_target_fails() {
        let (mut choice, now) = (Choice::default(), Instant::now());
        let later = now + Duration::from_secs(60);
        choice.set(vec![known(1, UDP)]);
        choice.redirect(now, of(1), ([62, 0, 0, 7], 3478).into());
        assert_eq!((picked(&choice, now, &[]), picked(&choice, later, &[])), (vec![], vec![7]));
        // The same list is set again whenever another relay is found.
        choice.set(vec![known(1, UDP), known(2, UDP)]);
        assert_eq!(picked(&choice, later, &[]), [2, 7]);
        choice.redirect(later, of(7), ([62, 0, 0, 8], 3478).into());
        choice.failed(later, of(8), None);
        assert_eq!(picked(&choice, later, &[]), [1, 2]);
    }

    /// TP-54.
    #[test]
    fn a_relay_that_refused_is_asked_again_at_once_with_new_credentials() {
        let (mut choice, now) = (Choice::default(), Instant::now());
        choice.set(vec![known(1, UDP), known(2, UDP)]);
        choice.failed(now, of(1), Some(401));
        choice.failed(now, of(2), Some(401));
        let credentials = known(3, UDP).relay.credentials;
        let renewed = Relay { credentials, ..known(1, UDP).relay };
        choice.set(vec![Known { relay: renewed, ..known(1, UDP) }, known(2, UDP)]);
        assert_eq!(picked(&choice, now, &[]), [1]);
    }
}
