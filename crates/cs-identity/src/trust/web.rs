//! [`WebOfTrust`]: stores attestations, turns them into a graph of people, and runs a policy on it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use thiserror::Error;

use super::attestation::{Attestation, Attested, Level};
use super::explanation::{Explanation, NotTrusted, Step};
use super::flow::{self, Accepted};
use super::introducers::{self, Introduced};
use super::net::{Net, Node};
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::person::{People, PersonFault, PersonInserted, PersonStatement};
use crate::signed::Signed;

/// Maximum number of attestations that are kept from one issuer. If there are more, those with the
/// lowest subject IDs stay, so that the order of arrival does not matter.
pub const MAX_ATTESTATIONS_OF_ISSUER: usize = 1024;

/// How trust is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Policy {
    /// Limits how many people are accepted through each attestation (rule ID-25).
    Flow {
        /// The approximate maximum number of accepted people. In a smaller community, the limit is
        /// lowered to fit its size.
        most: u64,
    },
    /// Accepts people by introduction (rule ID-26).
    Introducers {
        /// How many marginal introducers count as much as a full one; 0 is taken as 1.
        marginals: u8,
        /// The maximum distance of an accepted person from a root, in steps.
        depth: u8,
    },
}

impl Policy {
    /// [`Self::Flow`], which accepts at most about a million people.
    pub const fn flow() -> Self {
        Self::Flow { most: 1 << 20 }
    }

    /// The usual setting of PGP: three marginals, five steps.
    pub const fn introducers() -> Self {
        Self::Introducers { marginals: 3, depth: 5 }
    }
}

/// The result of [`WebOfTrust::insert`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttestInserted {
    /// It was stored, and replaces any earlier attestation of the same issuer, subject and claim.
    New,
    /// It was known already.
    Known,
    /// It was ignored: a known attestation of the same issuer, subject and claim takes precedence.
    Older,
    /// The issuer has made more than [`MAX_ATTESTATIONS_OF_ISSUER`] attestations, and this one is
    /// not among those kept.
    Crowded,
}

/// The limit of attestations is reached, and all stored attestations are from trusted people.
/// Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("no room for another attestation")]
pub struct WebFull;

/// A user's web of trust: attestations, people, and who of them is trusted.
///
/// An attestation counts between people, not keys (rule ID-24):
///
/// - Each key stands for the person that has it. A key of no known person stands for itself. A key
///   that was replaced, or that two people have, belongs to nobody.
/// - Of several attestations between two people, the strongest counts.
/// - Blocked people neither give nor receive trust.
///
/// The result depends only on the policy, the time, and the sets of attestations, person
/// statements, roots and blocked keys. The order of arrival does not matter, unless something was
/// refused for lack of room.
#[derive(Clone, Debug)]
pub struct WebOfTrust {
    policy: Policy,
    limit: usize,
    count: usize,
    unix_ms: u64,
    people: People,
    roots: BTreeSet<NodeId>,
    blocked: BTreeSet<NodeId>,
    /// By issuer, then by subject and claim.
    said: BTreeMap<NodeId, BTreeMap<(NodeId, Attested), Signed<Attestation>>>,
    /// The times at which attestations begin or end, each with issuer and subject.
    turns: BTreeSet<(u64, NodeId, NodeId)>,
    net: Net,
    /// The net must be computed again before it is used.
    is_stale: bool,
    outcome: Outcome,
    /// Everything kept belongs to trusted people, so another [`Self::prune`] would drop nothing.
    is_settled: bool,
}

#[derive(Clone, Debug)]
enum Outcome {
    Unknown,
    Flow(Accepted),
    Introducers(BTreeMap<Node, Introduced>),
}

impl WebOfTrust {
    /// Creates a web without roots, in which nobody is trusted. It keeps at most `people` people
    /// and `attestations` attestations, at about 500 bytes each.
    pub fn new(policy: Policy, people: usize, attestations: usize) -> Self {
        Self {
            policy,
            limit: attestations,
            count: 0,
            unix_ms: 0,
            people: People::new(people),
            roots: BTreeSet::new(),
            blocked: BTreeSet::new(),
            said: BTreeMap::new(),
            turns: BTreeSet::new(),
            net: Net::default(),
            is_stale: false,
            outcome: Outcome::Unknown,
            is_settled: false,
        }
    }

    /// Marks the result as outdated. If `is_stale` is true, the net is outdated too.
    fn reconsider(&mut self, is_stale: bool) {
        self.is_stale |= is_stale;
        self.outcome = Outcome::Unknown;
        self.is_settled = false;
    }

    /// Sets how trust is computed.
    pub fn set_policy(&mut self, policy: Policy) {
        self.policy = policy;
        self.reconsider(false);
    }

    /// Adds or removes a root: a key that the user trusts directly.
    pub fn set_root(&mut self, key: NodeId, is_root: bool) {
        let changed = if is_root { self.roots.insert(key) } else { self.roots.remove(&key) };
        if changed {
            self.reconsider(false);
        }
    }

    /// The roots, ascending.
    pub fn roots(&self) -> impl Iterator<Item = &NodeId> {
        self.roots.iter()
    }

    /// Blocks or unblocks a key. A blocked key is never trusted, and its attestations do not count,
    /// even if it is a root.
    pub fn set_blocked(&mut self, key: NodeId, is_blocked: bool) {
        let changed = if is_blocked { self.blocked.insert(key) } else { self.blocked.remove(&key) };
        if changed {
            self.reconsider(true);
        }
    }

    /// The blocked keys, ascending.
    pub fn blocked(&self) -> impl Iterator<Item = &NodeId> {
        self.blocked.iter()
    }

    /// The known people and their devices.
    pub const fn people(&self) -> &People {
        &self.people
    }

    /// Adds a person statement. If it changes anything, the next evaluation costs a pass over all
    /// attestations. If the limit of people is reached, untrusted people are dropped.
    ///
    /// # Errors
    /// [`PersonFault`]. Untrusted people may have been dropped, and nothing else changed.
    pub fn insert_person(
        &mut self,
        statement: Signed<PersonStatement>,
    ) -> Result<PersonInserted, PersonFault> {
        if self.people.is_full() && self.people.get(&statement.person).is_none() {
            self.prune();
        }
        let inserted = self.people.insert(statement)?;
        if inserted == PersonInserted::New {
            self.reconsider(true);
        }
        Ok(inserted)
    }

    /// Adds an attestation. Costs a few look-ups.
    ///
    /// # Errors
    /// [`WebFull`]. Untrusted people and their attestations may have been dropped, and nothing else
    /// changed.
    pub fn insert(&mut self, attestation: Signed<Attestation>) -> Result<AttestInserted, WebFull> {
        let (issuer, subject) = (attestation.issuer, attestation.subject);
        let key = (subject, attestation.claim);
        let known = self.said.get(&issuer).and_then(|row| row.get(&key));
        match known {
            Some(known) if known.id() == attestation.id() => return Ok(AttestInserted::Known),
            Some(known) if known.precedence() >= attestation.precedence() => {
                return Ok(AttestInserted::Older);
            }
            Some(_) => {}
            None if self.count >= self.limit => {
                self.prune();
                if self.count >= self.limit {
                    return Err(WebFull);
                }
            }
            None => {}
        }
        self.put(attestation);
        let row = self.said.entry(issuer).or_default();
        if row.len() > MAX_ATTESTATIONS_OF_ISSUER
            && let Some((_, dropped)) = row.pop_last()
        {
            self.count -= 1;
            self.forget_turns(&dropped);
            self.update(issuer, dropped.subject);
            if dropped.subject == subject && dropped.claim == key.1 {
                return Ok(AttestInserted::Crowded);
            }
        }
        self.update(issuer, subject);
        Ok(AttestInserted::New)
    }

    fn put(&mut self, attestation: Signed<Attestation>) {
        let (issuer, subject) = (attestation.issuer, attestation.subject);
        for turn in [attestation.unix_ms, attestation.until_ms] {
            if turn < u64::MAX {
                self.turns.insert((turn, issuer, subject));
            }
        }
        let row = self.said.entry(issuer).or_default();
        match row.insert((subject, attestation.claim), attestation) {
            Some(before) => self.forget_turns(&before),
            None => {
                self.count += 1;
                self.is_settled = false;
            }
        }
    }

    /// Removes the start and end of a deleted attestation from `turns`. A time stays if another
    /// attestation between the same keys has it too.
    fn forget_turns(&mut self, gone: &Attestation) {
        let row = self.said.get(&gone.issuer);
        let left = row.into_iter().flatten().filter(|((subject, _), _)| *subject == gone.subject);
        let kept: Vec<u64> = left.flat_map(|(_, one)| [one.unix_ms, one.until_ms]).collect();
        for turn in [gone.unix_ms, gone.until_ms] {
            if !kept.contains(&turn) {
                self.turns.remove(&(turn, gone.issuer, gone.subject));
            }
        }
    }

    /// Sets the time. Costs an update for each attestation that began or ended since the previous
    /// time. If a device's certificate began or ended, or if time went back, it costs a pass over
    /// all attestations.
    pub fn set_time(&mut self, unix_ms: u64) {
        let before = core::mem::replace(&mut self.unix_ms, unix_ms);
        let passed = |at: u64| before < at && at <= unix_ms;
        let certificates = self.people.people().flat_map(|state| state.certificates());
        let turned =
            certificates.flat_map(|(certificate, from_ms)| [from_ms, certificate.until_ms]).any(passed);
        if unix_ms < before || turned {
            return self.reconsider(true);
        }
        let lowest = NodeId::from_own_key([0; 32]);
        let due = self.turns.range((before.saturating_add(1), lowest, lowest)..);
        let due = due.take_while(|(at, ..)| *at <= unix_ms);
        let due: Vec<(NodeId, NodeId)> = due.map(|&(_, issuer, subject)| (issuer, subject)).collect();
        for (issuer, subject) in due {
            self.update(issuer, subject);
        }
    }

    /// Drops untrusted people, and all attestations by untrusted issuers, which have no effect.
    /// Returns how many attestations were dropped. Costs an evaluation, or nothing if the last call
    /// dropped nothing and nothing changed since.
    pub fn prune(&mut self) -> usize {
        if self.is_settled {
            return 0;
        }
        self.evaluate();
        let issuers: Vec<NodeId> = self.said.keys().copied().collect();
        let strangers: Vec<NodeId> = issuers.into_iter().filter(|issuer| !self.is_trusted(issuer)).collect();
        let people = self.people.people().map(|state| state.person);
        let unknown: Vec<NodeId> = people.filter(|person| !self.is_accepted(person)).collect();
        let before = self.count;
        for issuer in &strangers {
            for (_, gone) in self.said.remove(issuer).unwrap_or_default() {
                self.count -= 1;
                self.forget_turns(&gone);
            }
        }
        unknown.iter().for_each(|person| self.people.forget(person));
        if strangers.is_empty() && unknown.is_empty() {
            self.is_settled = true;
        } else {
            self.reconsider(true);
        }
        before - self.count
    }

    /// The number of attestations kept.
    pub const fn len(&self) -> usize {
        self.count
    }

    /// Whether no attestation is kept.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The attestations that a key made, ascending by subject.
    pub fn said_by(&self, issuer: &NodeId) -> impl Iterator<Item = &Signed<Attestation>> {
        self.said.get(issuer).into_iter().flat_map(BTreeMap::values)
    }

    /// The attestations about a key, ascending by issuer. Costs a look-up for each issuer.
    pub fn said_of(&self, subject: &NodeId) -> impl Iterator<Item = &Signed<Attestation>> {
        let key = (*subject, Attested::Person);
        self.said.values().filter_map(move |row| row.get(&key))
    }

    /// Whether a key is trusted: the person that has it is a root, or the policy accepts it.
    pub fn is_trusted(&mut self, key: &NodeId) -> bool {
        self.evaluate();
        let Some(principal) = self.people.speaks_for(key, self.unix_ms) else { return false };
        self.is_accepted(&principal)
    }

    /// All trusted people, ascending.
    pub fn trusted(&mut self) -> Vec<NodeId> {
        self.evaluate();
        let nodes: Vec<Node> = match &self.outcome {
            Outcome::Unknown => Vec::new(),
            Outcome::Flow(accepted) => accepted.through.keys().copied().collect(),
            Outcome::Introducers(accepted) => accepted.keys().copied().collect(),
        };
        let mut ids: Vec<NodeId> = nodes.into_iter().map(|node| self.net.id(node)).collect();
        ids.sort_unstable();
        ids
    }

    /// Computes who is trusted, if anything changed since the last time. The cost grows with the
    /// number of attestations that the roots reach.
    pub fn evaluate(&mut self) {
        if !matches!(self.outcome, Outcome::Unknown) {
            return;
        }
        if core::mem::take(&mut self.is_stale) {
            self.rebuild();
        }
        let principals: BTreeSet<NodeId> = self
            .roots
            .iter()
            .map(|root| self.people.principal(root, self.unix_ms))
            .filter(|root| !self.blocked.contains(root))
            .collect();
        let roots: Vec<Node> = principals.into_iter().map(|root| self.net.intern(root)).collect();
        self.outcome = match self.policy {
            Policy::Flow { most } => Outcome::Flow(flow::accept(&self.net, &roots, most)),
            Policy::Introducers { marginals, depth } => {
                Outcome::Introducers(introducers::introduce(&self.net, &roots, marginals.max(1), depth))
            }
        };
    }

    /// Why a key is trusted, or why not.
    pub fn explain(&mut self, key: &NodeId) -> Explanation {
        self.evaluate();
        let Some(principal) = self.people.speaks_for(key, self.unix_ms) else {
            return Explanation::Not(NotTrusted::SpeaksForNobody);
        };
        if self.blocked.contains(&principal) || self.blocked.contains(key) {
            return Explanation::Not(NotTrusted::Blocked);
        }
        let node = self.net.find(&principal);
        match (&self.outcome, node) {
            (Outcome::Flow(accepted), Some(node)) if accepted.through.contains_key(&node) => {
                self.explain_flow(accepted, node)
            }
            (Outcome::Introducers(accepted), Some(node)) if accepted.contains_key(&node) => {
                self.explain_introducers(accepted, node)
            }
            _ => Explanation::Not(self.explain_refusal(&principal)),
        }
    }

    fn explain_flow(&self, accepted: &Accepted, node: Node) -> Explanation {
        let mut steps = Vec::new();
        let mut at = node;
        while let Some(Some(through)) = accepted.through.get(&at) {
            steps.extend(self.step(*through, at));
            at = *through;
        }
        steps.reverse();
        if steps.is_empty() { Explanation::Root } else { Explanation::Flow { steps } }
    }

    fn explain_introducers(&self, accepted: &BTreeMap<Node, Introduced>, node: Node) -> Explanation {
        let Some(introduced) = accepted.get(&node).filter(|one| one.depth > 0) else {
            return Explanation::Root;
        };
        let by = introduced.by.iter().filter_map(|&by| self.step(by, node)).collect();
        Explanation::Introducers { by, depth: introduced.depth }
    }

    fn explain_refusal(&self, principal: &NodeId) -> NotTrusted {
        let mut attesting: Vec<NodeId> = self
            .keys_of(principal)
            .iter()
            .flat_map(|key| self.said_of(key))
            .filter(|one| one.holds_at(self.unix_ms))
            .filter_map(|one| self.people.speaks_for(&one.issuer, self.unix_ms))
            .collect();
        attesting.sort_unstable();
        attesting.dedup();
        if attesting.is_empty() {
            return NotTrusted::Unattested;
        }
        let trusted = attesting.iter().filter(|issuer| self.is_accepted(issuer)).count();
        match (trusted, self.policy) {
            (0, _) => NotTrusted::OutOfReach { attested_by: attesting.len() },
            (_, Policy::Flow { .. }) => NotTrusted::NoneLeft { attested_by: trusted },
            (_, Policy::Introducers { .. }) => NotTrusted::TooFew { attested_by: trusted },
        }
    }

    /// The attestation by which one person or key introduces another: the strongest, then the
    /// lowest ID.
    fn step(&self, from: Node, to: Node) -> Option<Step> {
        let (issuer, subject) = (self.net.id(from), self.net.id(to));
        let attestation = self.between(&issuer, &subject).max_by_key(|one| {
            let id: OpId = one.id();
            (one.level, core::cmp::Reverse(id))
        })?;
        let (level, name) = (attestation.level, attestation.name.clone());
        Some(Step { issuer, subject, attestation: attestation.id(), level, name })
    }

    fn is_accepted(&self, principal: &NodeId) -> bool {
        let Some(node) = self.net.find(principal) else { return false };
        match &self.outcome {
            Outcome::Unknown => false,
            Outcome::Flow(accepted) => accepted.through.contains_key(&node),
            Outcome::Introducers(accepted) => accepted.contains_key(&node),
        }
    }

    /// Computes the edge between two people again, after a change between two of their keys.
    fn update(&mut self, issuer: NodeId, subject: NodeId) {
        if self.is_stale {
            return;
        }
        let Some(from) = self.people.speaks_for(&issuer, self.unix_ms) else { return };
        let to = self.people.principal(&subject, self.unix_ms);
        let counts = !self.blocked.contains(&from) && !self.blocked.contains(&to);
        let level = if counts { self.between(&from, &to).map(|one| one.level).max() } else { None };
        if self.net.set(from, to, level) {
            self.reconsider(false);
        }
    }

    /// All valid attestations from one person's keys about another's.
    fn between<'a>(&'a self, from: &NodeId, to: &NodeId) -> impl Iterator<Item = &'a Signed<Attestation>> {
        // A key that was replaced, or whose certificate ended, no longer belongs to the person.
        let mut issuers = self.keys_of(from);
        issuers.retain(|key| {
            self.people.speaks_for(key, self.unix_ms) == Some(*from) && !self.blocked.contains(key)
        });
        let mut subjects = self.keys_of(to);
        subjects.retain(|key| self.people.principal(key, self.unix_ms) == *to);
        let rows = issuers.into_iter().filter_map(|issuer| self.said.get(&issuer));
        rows.flat_map(move |row| {
            subjects.clone().into_iter().filter_map(move |subject| row.get(&(subject, Attested::Person)))
        })
        .filter(|one| one.holds_at(self.unix_ms))
    }

    /// The keys that may stand for a person: the first key, and the keys in the person's log.
    fn keys_of(&self, principal: &NodeId) -> Vec<NodeId> {
        let mut keys = Vec::from([*principal]);
        if let Some(state) = self.people.get(principal) {
            keys.push(state.primary);
            keys.extend(state.certificates().map(|(certificate, _)| certificate.device));
            keys.sort_unstable();
            keys.dedup();
        }
        keys
    }

    /// Computes the whole net again.
    fn rebuild(&mut self) {
        self.net = Net::default();
        let mut edges: BTreeMap<(NodeId, NodeId), Level> = BTreeMap::new();
        for (issuer, row) in &self.said {
            let Some(from) = self.people.speaks_for(issuer, self.unix_ms) else { continue };
            if self.blocked.contains(&from) || self.blocked.contains(issuer) {
                continue;
            }
            for ((subject, claim), attestation) in row {
                let to = self.people.principal(subject, self.unix_ms);
                if *claim == Attested::Person
                    && attestation.holds_at(self.unix_ms)
                    && !self.blocked.contains(&to)
                {
                    let level = edges.entry((from, to)).or_insert(attestation.level);
                    *level = attestation.level.max(*level);
                }
            }
        }
        for ((from, to), level) in edges {
            self.net.set(from, to, Some(level));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::person::PersonDraft;
    use crate::secret_key::SecretKey;

    /// ID-24: many new statements cost one computation of the net, at the next query.
    #[test]
    fn trust_is_computed_once_for_all_attestations_since_the_last_question() {
        let mut web = WebOfTrust::new(Policy::flow(), 8, 8);
        for n in 0..4 {
            let founding =
                PersonStatement::sign(&SecretKey::from_bytes([n; 32]), PersonDraft::founding(None, 0));
            web.insert_person(founding.expect("it is well formed")).expect("there is room");
            assert!(web.is_stale);
        }
        web.evaluate();
        assert!(!web.is_stale);
        assert!(!web.is_settled);
        assert_eq!((web.prune(), web.people.people().count()), (0, 0), "nobody is trusted");
        assert_eq!(web.prune(), 0);
        assert!(web.is_settled, "and nothing is left to look for");
    }
}
