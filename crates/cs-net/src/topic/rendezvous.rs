//! Lets a ticket lead to a topic after its node has left.
//!
//! Members leave their IDs in the DHT, at a *meeting point* that follows from the topic's name and
//! the absent node. The name alone would join all groups that happen to use it. PROTOCOL.md has the
//! format, and what the DHT learns.

use core::convert::Infallible;
use core::time::Duration;
use std::collections::BTreeMap;

use argon2::{Algorithm, Argon2, Params, Version};
use cs_crypto::{aead, kdf};
use cs_dht::ProviderRecord;
use cs_identity::{NodeId, SecretKey, Signed};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::directory::unix_ms;
use crate::driver::Command;
use crate::net::Shared;
use crate::wire::Opening;

/// The most seeds, and the most former neighbours, for which a member leaves its ID.
pub(super) const ABSENT_MAX: usize = 4;
/// The most members that are dialled after one lookup.
const DIALS_MAX: usize = 16;
/// How long a node may be absent before the DHT is used. It is also the first pause between lookups.
const GRACE: Duration = Duration::from_secs(2);
/// The longest pause between lookups without a neighbour, and the pause after a failed store.
const RETRY: Duration = Duration::from_secs(30);
/// Records are not withdrawn, so those of former members must expire soon.
const LIFETIME: Duration = Duration::from_secs(15 * 60);
/// The interval of stores, and the longest pause between lookups.
const RENEWAL: Duration = Duration::from_secs(10 * 60);
/// Lookups and stores of all topics of a node at a time, and the least time for one. Nodes of the DHT
/// limit the rate of requests, and lookups of peers must still pass.
pub(crate) const TURNS: usize = 4;
const PACE: Duration = Duration::from_millis(400);
/// The cost of a meeting point, and so of each guess of a name by a node of the DHT.
const MEMORY_KIB: u32 = 8 << 10;
const PASSES: u32 = 2;

pub(super) struct Rendezvous<'a> {
    pub(super) shared: &'a Shared,
    pub(super) opening: &'a Opening,
    /// Peers that the application named.
    pub(super) seeds: Vec<NodeId>,
    pub(super) neighbours: watch::Receiver<Vec<NodeId>>,
    /// The last neighbours that left or were lost.
    pub(super) gone: watch::Receiver<Vec<NodeId>>,
}

impl Rendezvous<'_> {
    /// Runs for ever, and reports the members that it finds.
    pub(super) async fn run(self, found: mpsc::Sender<NodeId>) -> Infallible {
        tokio::join!(self.advertise(), self.search(found)).0
    }

    async fn advertise(&self) -> Infallible {
        let mut neighbours = self.neighbours.clone();
        let mut due = BTreeMap::new();
        let mut points = BTreeMap::new();
        loop {
            let before = self.absent();
            neighbours.mark_unchanged();
            sleep(GRACE).await;
            due.retain(|_, at| *at > Instant::now());
            points.retain(|peer, _| before.contains(peer));
            for peer in self.absent() {
                if before.contains(&peer) && !due.contains_key(&peer) {
                    let Some(point) = self.point(&mut points, peer).await else { continue };
                    let store = |stored| Command::Provide(point.record(&self.shared.key).into(), stored);
                    let pause = if self.ask(store).await.is_some() { RENEWAL } else { RETRY };
                    due.insert(peer, Instant::now() + pause);
                }
            }
            let _ = timeout(RETRY, neighbours.changed()).await;
        }
    }

    /// Continues after the first neighbour, since that may be another node that seeks the rest.
    async fn search(&self, found: mpsc::Sender<NodeId>) -> Infallible {
        let mut neighbours = self.neighbours.clone();
        let mut pause = GRACE;
        let mut points = BTreeMap::new();
        loop {
            sleep(pause.min(RETRY)).await;
            let _ = timeout(pause.saturating_sub(RETRY), neighbours.wait_for(Vec::is_empty)).await;
            pause = (pause * 2).min(RENEWAL);
            for seed in self.seeds.iter().take_while(|_| self.may_be_apart()) {
                let Some(point) = self.point(&mut points, *seed).await else { continue };
                let records = self.ask(|records| Command::Providers(point.key, records)).await;
                let mut records = records.unwrap_or_default();
                // The newest are the most likely to name a node that is still there.
                records.sort_by_key(|record| core::cmp::Reverse(record.seq));
                let members = records.iter().filter_map(|record| point.member(record));
                for member in members.filter(|id| *id != self.shared.endpoint.node_id()).take(DIALS_MAX) {
                    let _ = found.send(member).await;
                }
            }
        }
    }

    /// Returns a meeting point from `known`, or computes it on another thread when it is this topic's
    /// turn. Returns `None` if memory is short, or the runtime shuts down.
    async fn point(
        &self,
        known: &mut BTreeMap<NodeId, MeetingPoint>,
        absent: NodeId,
    ) -> Option<MeetingPoint> {
        if let Some(point) = known.get(&absent) {
            return Some(*point);
        }
        let _turn = self.shared.rendezvous_turns.acquire().await.ok()?;
        let opening = self.opening.clone();
        let point = spawn_blocking(move || MeetingPoint::new(&opening, &absent)).await.ok()??;
        known.insert(absent, point);
        Some(point)
    }

    fn absent(&self) -> Vec<NodeId> {
        let all = [&self.seeds[..], &self.gone.borrow()].concat();
        all.into_iter().filter(|peer| !self.neighbours.borrow().contains(peer)).collect()
    }

    /// Returns whether this node lacks neighbours, and has reached no seed.
    fn may_be_apart(&self) -> bool {
        let neighbours = self.neighbours.borrow();
        neighbours.len() < cs_gossip::Config::default().active_min
            && !self.seeds.iter().any(|seed| neighbours.contains(seed))
    }

    /// Passes a command to the DHT when it is this topic's turn, and returns the answer.
    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let _turn = self.shared.rendezvous_turns.acquire().await.ok()?;
        let (sender, answer) = oneshot::channel();
        self.shared.commands.send(command(sender)).ok()?;
        tokio::join!(answer, sleep(PACE)).0.ok()
    }
}

/// The key in the DHT for a topic and an absent node, and the key that seals its records.
#[derive(Clone, Copy)]
struct MeetingPoint {
    key: [u8; 32],
    seal: [u8; 32],
}

impl MeetingPoint {
    fn new(opening: &Opening, absent: &NodeId) -> Option<Self> {
        let cost = Params::new(MEMORY_KIB, PASSES, 1, None).expect("the cost is in range");
        let mut secret = [0; 32];
        Argon2::new(Algorithm::Argon2id, Version::V0x13, cost)
            .hash_password_into(&opening.to_bytes(), absent.as_bytes(), &mut secret)
            .ok()?;
        Some(Self {
            key: *kdf::expand_key(&secret, &[b"cs-net meeting point v1"]),
            seal: *kdf::expand_key(&secret, &[b"cs-net meeting seal v1"]),
        })
    }

    /// Returns a member's record. Its publisher is a key that is used only at this point.
    fn record(&self, member: &SecretKey) -> Signed<ProviderRecord> {
        let alias = kdf::expand_key(&member.to_bytes(), &[b"cs-net meeting alias v1", &self.key]);
        let alias = SecretKey::from_bytes(*alias);
        let (publisher, seq) = (alias.node_id(), unix_ms());
        let mut payload = member.node_id().as_bytes().to_vec();
        aead::xseal_in_place(&self.seal, nonce(&publisher), &[], &mut payload);
        let (key, expires_unix_ms) = (self.key, seq + LIFETIME.as_millis() as u64);
        let extensions = Default::default();
        Signed::sign(&alias, ProviderRecord { key, publisher, seq, expires_unix_ms, payload, extensions })
    }

    /// Returns the member of a record, if its publisher knew the name. A stream to any other node
    /// would reveal the name.
    fn member(&self, record: &ProviderRecord) -> Option<NodeId> {
        let mut id = record.payload.clone();
        aead::xopen_in_place(&self.seal, nonce(&record.publisher), &[], &mut id).ok()?;
        NodeId::from_bytes(&id.try_into().ok()?).ok()
    }
}

/// A publisher always seals the same ID, so its key can be the nonce.
fn nonce(publisher: &NodeId) -> &[u8; 24] {
    publisher.as_bytes().first_chunk().expect("an ID has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value comes from the reference implementation of Argon2, with the cost of PROTOCOL.md.
    #[test]
    fn a_meeting_point_has_the_documented_cost() {
        let absent = SecretKey::from_bytes([1; 32]).node_id();
        let point = MeetingPoint::new(&Opening::topic("room").unwrap(), &absent).unwrap();
        let expected = "30fbf7346f1c56a3f0de3722e943872d7a9e77e46e3b566e066f8e4b67c5f783";
        assert_eq!(data_encoding::HEXLOWER.encode(&point.key), expected);
    }

    #[test]
    fn a_record_shows_its_member_only_with_the_name_and_the_absent_node() {
        let [member, absent, other] = [1, 2, 3].map(|seed| SecretKey::from_bytes([seed; 32]));
        let at = |name, node: &SecretKey| {
            MeetingPoint::new(&Opening::topic(name).unwrap(), &node.node_id()).unwrap()
        };
        let point = at("room", &absent);
        let record = point.record(&member);
        assert_eq!(point.member(&record), Some(member.node_id()));
        for hidden in [member.node_id().as_bytes(), absent.node_id().as_bytes(), &point.seal] {
            assert!(!record.bytes().windows(32).any(|bytes| bytes == hidden));
        }
        for foreign in [at("hall", &absent), at("room", &other)].map(|point| point.record(&member)) {
            assert!(foreign.key != record.key && foreign.publisher != record.publisher);
            assert_eq!(point.member(&foreign), None);
        }
        let copy = ProviderRecord { publisher: other.node_id(), ..record.into_value() };
        assert_eq!(point.member(&copy), None);
    }
}
