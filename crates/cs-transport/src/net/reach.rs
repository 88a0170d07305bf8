//! What an endpoint knows about the addresses of itself and its peers: settings, observations and
//! results.

use core::net::{IpAddr, SocketAddr};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use cs_identity::NodeId;
use tokio::time::{Duration, Instant};

use super::addresses::canonical;
use super::report::{
    CandidateKind, How, NatFiltering, NatMapping, NatReport, Outcome, Relay, RelayReport, RelayState, Tried,
    Via,
};
use super::routes::is_route;
use super::sightings::Sightings;
use crate::stun::{Behaviour, Dependence};
use crate::wire::{Connect, NatHint};

/// Peers whose attempts are remembered.
const PEERS_MAX: usize = 256;
/// Attempts remembered for one peer, from its last dial.
const TRIED_MAX: usize = 64;
/// Mapped addresses that are used.
const MAPPED_MAX: usize = 8;
/// Outside addresses that are remembered.
const REFLEXIVE_MAX: usize = 8;

/// Working addresses that are remembered, with how they were found.
const FOUND_MAX: usize = 1024;
/// How long a working address can be used to open a path.
const FRESH: Duration = Duration::from_secs(15);
/// Answers to Connect requests that are remembered, because a request can arrive through several
/// nodes.
const ANSWERED_MAX: usize = 64;
/// Relayed addresses that are remembered after the test of the NAT's filter.
const TESTED_MAX: usize = 32;

/// The state that all tasks of an endpoint share.
#[derive(Debug, Default)]
pub(crate) struct Reach(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    relays: Vec<Relay>,
    mapped: Vec<SocketAddr>,
    nat: NatReport,
    evidence: Evidence,
    sightings: Sightings,
    tried: BTreeMap<NodeId, Vec<Tried>>,
    /// The peers in `tried`, in the order of their last dial.
    order: VecDeque<NodeId>,
    found: BTreeMap<(NodeId, SocketAddr), (How, Instant)>,
    vias: BTreeMap<NodeId, Vec<Via>>,
    answered: VecDeque<(NodeId, [u8; 16], Connect)>,
}

/// The results from which the kind of NAT follows.
#[derive(Debug, Default)]
struct Evidence {
    /// This machine's addresses at that time.
    home: BTreeSet<IpAddr>,
    /// From the reports of several addresses.
    judged: NatMapping,
    /// From datagrams of new relayed addresses.
    tested: NatFiltering,
    /// From a server with two addresses.
    discovered: Behaviour,
    tested_from: VecDeque<SocketAddr>,
    /// Relayed addresses under test. Sending to one would open the NAT for it.
    testing: Vec<SocketAddr>,
}

impl Evidence {
    fn mapping(&self) -> NatMapping {
        use NatMapping::{AddressAndPortDependent, AddressDependent, EndpointIndependent, Public};
        match (self.judged, self.discovered.mapping) {
            (Public, _) => Public,
            // Two servers saw different addresses.
            (judged @ (AddressDependent | AddressAndPortDependent), Some(Dependence::None) | None) => judged,
            (_, Some(Dependence::None)) => EndpointIndependent,
            (_, Some(Dependence::Address)) => AddressDependent,
            (_, Some(Dependence::AddressAndPort)) => AddressAndPortDependent,
            (judged, None) => judged,
        }
    }

    fn filtering(&self) -> NatFiltering {
        match self.discovered.filtering {
            Some(Dependence::None) => NatFiltering::EndpointIndependent,
            Some(Dependence::Address) => NatFiltering::AddressDependent,
            Some(Dependence::AddressAndPort) => NatFiltering::AddressAndPortDependent,
            None => self.tested,
        }
    }
}

impl Reach {
    /// Replaces the known relays. Results for those that stay are kept.
    pub(crate) fn set_relays(&self, relays: Vec<Relay>) {
        let mut known = self.lock();
        let report = |relay: &Relay| {
            let Relay { addr, transport, .. } = *relay;
            let fresh = RelayReport { addr, transport, state: RelayState::Idle, rtt: None };
            let mut before = known.nat.relays.iter();
            before.find(|one| (one.addr, one.transport) == (addr, transport)).copied().unwrap_or(fresh)
        };
        let reports = relays.iter().map(report).collect();
        known.nat.relays = reports;
        known.relays = relays;
    }

    pub(crate) fn set_mapped(&self, mut mapped: Vec<SocketAddr>) {
        mapped.truncate(MAPPED_MAX);
        self.lock().mapped = mapped;
    }

    pub(crate) fn relays(&self) -> Vec<Relay> {
        self.lock().relays.clone()
    }

    pub(crate) fn mapped(&self) -> Vec<SocketAddr> {
        self.lock().mapped.clone()
    }

    /// Notes the state of a relay. Returns the report if it changed.
    pub(crate) fn relay_state(&self, relay: &Relay, state: RelayState) -> Option<NatReport> {
        let mut known = self.lock();
        let reports = &mut known.nat.relays;
        let report =
            reports.iter_mut().find(|one| (one.addr, one.transport) == (relay.addr, relay.transport))?;
        // A refusal stays in the report while the relay is asked again, because it is more useful.
        let is_repeated = matches!((report.state, state), (RelayState::Refused(_), RelayState::Connecting));
        if report.state == state || is_repeated {
            return None;
        }
        report.state = state;
        Some(known.nat.clone())
    }

    /// Notes the round trip to a relay. Returns the report if that changed by more than jitter does.
    pub(crate) fn relay_rtt(&self, relay: SocketAddr, rtt: Duration) -> Option<NatReport> {
        const JITTER: Duration = Duration::from_millis(100);
        let mut known = self.lock();
        let reports = known.nat.relays.iter_mut().filter(|one| canonical(one.addr) == relay);
        let change = reports.map(|one| one.rtt.replace(rtt).unwrap_or_default().abs_diff(rtt)).max()?;
        (change > JITTER).then(|| known.nat.clone())
    }

    /// Notes how the NAT maps addresses, and how it counts ports. Returns the report if it changed.
    pub(crate) fn judged(&self, mapping: NatMapping, hint: NatHint) -> Option<NatReport> {
        if mapping == NatMapping::Unknown {
            return None;
        }
        let step = match hint {
            NatHint::Sequential(step) => Some(i32::from(step)),
            _ => None,
        };
        let mut known = self.lock();
        known.evidence.judged = mapping;
        known.conclude(step)
    }

    /// Notes the results of a server with two addresses. Returns the report if it changed. `own`:
    /// the addresses of this machine.
    pub(crate) fn discovered(&self, own: &BTreeSet<IpAddr>, behaviour: Behaviour) -> Option<NatReport> {
        let mut known = self.lock();
        if behaviour.mapped.is_some_and(|mapped| own.contains(&mapped.ip())) {
            known.evidence.judged = NatMapping::Public;
        }
        if behaviour.mapping.is_some() || behaviour.filtering.is_some() {
            let before = known.evidence.discovered.filtering;
            // One datagram that arrives proves an open filter. A missing one may have been lost.
            let filtering = [before, behaviour.filtering].into_iter().flatten().min();
            known.evidence.discovered = Behaviour { filtering, ..behaviour };
        }
        let step = behaviour.port_step.map(i32::from).or(known.nat.step);
        known.conclude(step)
    }

    /// Notes the filter that datagrams from new relayed addresses showed, unless it is unknown. Returns the report
    /// if that has changed.
    pub(crate) fn tested(&self, filtering: NatFiltering) -> Option<NatReport> {
        let mut known = self.lock();
        if filtering != NatFiltering::Unknown {
            known.evidence.tested = filtering;
        }
        let step = known.nat.step;
        known.conclude(step)
    }

    /// Returns whether this relayed address is new, and nothing was sent to it. If so, its test
    /// runs until [`Self::end_test`].
    pub(crate) fn begin_test(&self, relayed: SocketAddr) -> bool {
        let evidence = &mut self.lock().evidence;
        let is_first = !evidence.tested_from.contains(&relayed);
        if is_first {
            evidence.tested_from.truncate(TESTED_MAX - 1);
            evidence.tested_from.push_front(relayed);
            evidence.testing.push(relayed);
        }
        is_first
    }

    pub(crate) fn end_test(&self, relayed: SocketAddr) {
        self.lock().evidence.testing.retain(|tested| *tested != relayed);
    }

    pub(crate) fn is_testing(&self, relayed: SocketAddr) -> bool {
        self.lock().evidence.testing.contains(&relayed)
    }

    /// Notes the addresses of this machine. If they differ, it is in another network, and old
    /// results are dropped. Returns whether they differ.
    pub(crate) fn moved(&self, home: BTreeSet<IpAddr>) -> bool {
        let mut known = self.lock();
        let has_moved = known.evidence.home != home;
        if has_moved {
            known.evidence = Evidence { home, ..Evidence::default() };
            known.nat.reflexive.clear();
            known.sightings = Sightings::default();
            let _ = known.conclude(None);
        }
        has_moved
    }

    /// Notes that a peer answers at an address, and how it was found.
    pub(crate) fn set_how(&self, peer: NodeId, addr: SocketAddr, how: How) {
        let mut known = self.lock();
        if known.found.len() >= FOUND_MAX {
            let oldest = known.found.iter().min_by_key(|(_, (_, at))| *at).map(|(key, _)| *key);
            oldest.map(|key| known.found.remove(&key));
        }
        known.found.insert((peer, canonical(addr)), (how, Instant::now()));
    }

    pub(crate) fn how(&self, peer: &NodeId, addr: SocketAddr) -> Option<How> {
        self.lock().found.get(&(*peer, canonical(addr))).map(|(how, _)| *how)
    }

    /// Returns where a peer has answered in the last seconds.
    pub(crate) fn found(&self, peer: &NodeId) -> Vec<SocketAddr> {
        let known = self.lock();
        let of_peer = known.found.iter().filter(|((of, _), (_, at))| of == peer && at.elapsed() < FRESH);
        of_peer.map(|((_, addr), _)| *addr).collect()
    }

    /// Notes which nodes can forward signals to a peer.
    pub(crate) fn set_vias(&self, peer: NodeId, vias: Vec<Via>) {
        let mut known = self.lock();
        if known.vias.len() >= PEERS_MAX && !known.vias.contains_key(&peer) {
            known.vias.pop_first();
        }
        known.vias.insert(peer, vias);
    }

    pub(crate) fn vias(&self, peer: &NodeId) -> Vec<Via> {
        self.lock().vias.get(peer).cloned().unwrap_or_default()
    }

    /// Returns the earlier answer to the same request.
    pub(crate) fn answered(&self, peer: &NodeId, nonce: &[u8; 16]) -> Option<Connect> {
        let known = self.lock();
        let before = known.answered.iter().find(|(of, to, _)| (of, to) == (peer, nonce));
        before.map(|(.., answer)| answer.clone())
    }

    /// Notes an answer, and returns the one to send. If another task was faster, this is the other
    /// task's answer.
    pub(crate) fn set_answered(&self, peer: NodeId, nonce: [u8; 16], answer: Connect) -> Connect {
        if let Some(before) = self.answered(&peer, &nonce) {
            return before;
        }
        let mut known = self.lock();
        if known.answered.len() >= ANSWERED_MAX {
            known.answered.pop_front();
        }
        known.answered.push_back((peer, nonce, answer.clone()));
        answer
    }

    pub(crate) fn nat(&self) -> NatReport {
        self.lock().nat.clone()
    }

    /// Returns whether an observed address is this node's own outside address, and not that of a
    /// route or a relay.
    pub(crate) fn is_outside(&self, addr: SocketAddr) -> bool {
        let gives =
            |relay: &RelayReport| matches!(relay.state, RelayState::Allocated { relayed } if relayed == addr);
        !is_route(addr) && !self.lock().nat.relays.iter().any(gives)
    }

    /// Notes that `by` sees this node at `seen` (TP-47).
    pub(crate) fn seen(&self, by: SocketAddr, seen: SocketAddr) {
        let mut known = self.lock();
        let is_relay = known.relays.iter().any(|relay| canonical(relay.addr).ip() == canonical(by).ip());
        known.sightings.note(by.ip(), seen.ip(), is_relay);
    }

    /// Returns this node's outside address, if it is certain.
    pub(crate) fn outside(&self, is_ipv4: bool) -> Option<IpAddr> {
        self.lock().sightings.certain(is_ipv4)
    }

    /// Returns this node's outside address, even if it is not certain.
    pub(crate) fn likely_outside(&self, is_ipv4: bool) -> Option<IpAddr> {
        self.lock().sightings.likely(is_ipv4)
    }

    /// Notes an outside address. Returns the report if it changed.
    pub(crate) fn observed(&self, addr: SocketAddr) -> Option<NatReport> {
        let addr = canonical(addr);
        let mut known = self.lock();
        let reflexive = &mut known.nat.reflexive;
        if reflexive.first() == Some(&addr) {
            return None;
        }
        let is_new = !reflexive.contains(&addr);
        reflexive.retain(|seen| *seen != addr);
        reflexive.insert(0, addr);
        reflexive.truncate(REFLEXIVE_MAX);
        is_new.then(|| known.nat.clone())
    }

    pub(crate) fn tried(&self, peer: &NodeId) -> Vec<Tried> {
        self.lock().tried.get(peer).cloned().unwrap_or_default()
    }

    /// Forgets earlier attempts, because a new dial begins.
    pub(crate) fn begin(&self, peer: NodeId) {
        let mut known = self.lock();
        known.order.retain(|seen| *seen != peer);
        if known.order.len() >= PEERS_MAX
            && let Some(oldest) = known.order.pop_front()
        {
            known.tried.remove(&oldest);
        }
        known.order.push_back(peer);
        known.tried.insert(peer, Vec::new());
    }

    /// Notes the result for one address of `peer`, in place of an earlier one.
    pub(crate) fn note(&self, peer: &NodeId, candidate: SocketAddr, kind: CandidateKind, outcome: Outcome) {
        let candidate = canonical(candidate);
        let mut known = self.lock();
        let Some(tried) = known.tried.get_mut(peer) else { return };
        if let Some(one) = tried.iter_mut().find(|one| (one.candidate, one.kind) == (candidate, kind)) {
            one.outcome = outcome;
        } else if tried.len() < TRIED_MAX {
            tried.push(Tried { candidate, kind, outcome });
        }
    }

    /// Gives `outcome` to all attempts that have no result yet.
    pub(crate) fn end(&self, peer: &NodeId, outcome: Outcome) {
        let mut known = self.lock();
        let tried = known.tried.get_mut(peer).into_iter().flatten();
        tried.filter(|one| one.outcome == Outcome::Trying).for_each(|one| one.outcome = outcome);
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    /// Derives the report from all results. Returns it if it changed.
    fn conclude(&mut self, step: Option<i32>) -> Option<NatReport> {
        let (mapping, filtering) = (self.evidence.mapping(), self.evidence.filtering());
        let varies = matches!(mapping, NatMapping::AddressDependent | NatMapping::AddressAndPortDependent);
        let verdict = (mapping, filtering, step.filter(|_| varies));
        if verdict == (self.nat.mapping, self.nat.filtering, self.nat.step) {
            return None;
        }
        (self.nat.mapping, self.nat.filtering, self.nat.step) = verdict;
        Some(self.nat.clone())
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::super::report::{RelayCredentials, RelayTransport};
    use super::super::routes::Routes;
    use super::*;

    fn peer(index: u16) -> NodeId {
        let mut seed = [0; 32];
        seed[..2].copy_from_slice(&index.to_be_bytes());
        SecretKey::from_bytes(seed).node_id()
    }

    #[test]
    fn the_memory_of_attempts_is_bounded() {
        let reach = Reach::default();
        let at = |port| SocketAddr::from(([192, 0, 2, 1], port));
        for index in 0..300 {
            reach.begin(peer(index));
        }
        let last = peer(299);
        for port in 0..100 {
            reach.note(&last, at(port), CandidateKind::Known, Outcome::Trying);
        }
        reach.note(&last, at(3), CandidateKind::Known, Outcome::NoSocket);
        reach.end(&last, Outcome::Superseded);
        let tried = reach.tried(&last);
        assert_eq!(tried.len(), TRIED_MAX);
        assert_eq!(tried[3].outcome, Outcome::NoSocket);
        assert_eq!(tried[4].outcome, Outcome::Superseded);
        reach.note(&peer(0), at(1), CandidateKind::Known, Outcome::Trying);
        assert!(reach.tried(&peer(0)).is_empty(), "the oldest peer is forgotten");
        assert_eq!(reach.lock().tried.len(), PEERS_MAX);
    }

    #[test]
    fn an_outside_address_is_reported_once() {
        let reach = Reach::default();
        let at = |port| SocketAddr::from(([192, 0, 2, 1], port));
        assert_eq!(reach.observed(at(1)).map(|report| report.reflexive), Some(vec![at(1)]));
        assert_eq!(reach.observed(at(1)), None);
        assert_eq!(reach.observed(at(2)).map(|report| report.reflexive), Some(vec![at(2), at(1)]));
        assert_eq!(reach.observed(at(1)), None, "known, and now the newest again");
        (3..20).for_each(|port| drop(reach.observed(at(port))));
        assert_eq!(reach.nat().reflexive.len(), REFLEXIVE_MAX);
    }

    #[test]
    fn tp_45_the_report_combines_all_results_of_one_network() {
        let reach = Reach::default();
        let verdict = || (reach.nat().mapping, reach.nat().filtering, reach.nat().step);
        let (own, mapped) = (BTreeSet::from([IpAddr::from([10, 0, 0, 1])]), ([192, 0, 2, 1], 7).into());
        reach.moved(own.clone());
        assert_eq!(reach.judged(NatMapping::Unknown, NatHint::Unknown), None);
        let report = reach.tested(NatFiltering::PortIndependent);
        assert_eq!(report.map(|it| it.filtering), Some(NatFiltering::PortIndependent));
        assert!(reach.judged(NatMapping::PortIndependent, NatHint::Cone).is_some());
        assert_eq!(verdict(), (NatMapping::PortIndependent, NatFiltering::PortIndependent, None));
        // A server with two addresses knows more. One datagram that arrived counts more than a
        // missing one.
        let seen = |mapping, filtering| {
            let behaviour = Behaviour { mapped: Some(mapped), mapping, filtering, ..Behaviour::default() };
            reach.discovered(&own, behaviour)
        };
        assert!(seen(Some(Dependence::None), Some(Dependence::Address)).is_some());
        assert_eq!(seen(Some(Dependence::None), Some(Dependence::AddressAndPort)), None);
        assert_eq!(verdict(), (NatMapping::EndpointIndependent, NatFiltering::AddressDependent, None));
        // Other servers have seen different ports after all.
        reach.judged(NatMapping::AddressAndPortDependent, NatHint::Sequential(2));
        assert_eq!(verdict().0, NatMapping::AddressAndPortDependent);
        assert_eq!(verdict().2, Some(2));
        reach.moved(own.clone());
        assert_eq!(verdict().2, Some(2), "the network is the same");
        reach.moved(BTreeSet::new());
        assert_eq!(verdict(), (NatMapping::Unknown, NatFiltering::Unknown, None));
    }

    #[test]
    fn tp_45_a_relayed_address_tests_the_filter_once() {
        let reach = Reach::default();
        let at = |port| SocketAddr::from(([192, 0, 2, 1], port));
        assert!(reach.begin_test(at(1)) && !reach.begin_test(at(1)));
        assert!(reach.is_testing(at(1)) && !reach.is_testing(at(2)));
        reach.end_test(at(1));
        assert!(!reach.is_testing(at(1)));
        (2..60).for_each(|port| assert!(reach.begin_test(at(port))));
        assert_eq!(reach.lock().evidence.tested_from.len(), TESTED_MAX);
    }

    /// TP-30. A relay is seen as the sender of relayed traffic, or the route to it is. Peers must
    /// never dial either of them.
    #[test]
    fn routes_and_relayed_addresses_are_not_outside_addresses() {
        let (reach, (routes, _arrivals)) = (Reach::default(), Routes::new());
        let [server, given, outside] = [1, 2, 3].map(|port| SocketAddr::from(([192, 0, 2, 1], port)));
        let (transport, node) = (RelayTransport::Udp, peer(0));
        let relay = Relay { addr: server, transport, credentials: RelayCredentials::Node(node) };
        reach.set_relays(vec![relay.clone()]);
        assert!(reach.is_outside(given), "no relay gave it yet");
        reach.relay_state(&relay, RelayState::Allocated { relayed: given }).unwrap();
        reach.set_relays(vec![relay]);
        let (exit, _leaving) = routes.open_exit(Some(server));
        // This also holds after the relays are set again, which happens whenever another one is
        // found.
        assert!(!reach.is_outside(given) && !reach.is_outside(routes.show(exit, outside)));
        assert!(reach.is_outside(outside));
    }

    #[test]
    fn tp_39_a_refusal_stays_in_the_report_while_the_relay_is_asked_again() {
        let (reach, credentials) = (Reach::default(), RelayCredentials::Node(peer(0)));
        let relay = Relay { addr: ([192, 0, 2, 1], 1).into(), transport: RelayTransport::Udp, credentials };
        reach.set_relays(vec![relay.clone()]);
        reach.relay_state(&relay, RelayState::Refused(401));
        reach.relay_state(&relay, RelayState::Connecting);
        assert_eq!(reach.nat().relays[0].state, RelayState::Refused(401));
    }
}
