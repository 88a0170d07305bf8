//! Gives each input of a keeper to the part that handles it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::wire::{FoundChunk, HandOver, Keeping, MAX_NAMES, split_ids};
use cs_shard::Subnet;
use cs_store::vault::VaultError;

use crate::reads::{Read, Reads};
use crate::repair::{Repairs, Site};
use crate::scrub::Scrubber;
use crate::storage::{Storage, is_purged};
use crate::{AnyVault, Context, Event, Roster, Segment, hold, inventory};

/// The role of a keeper in one space. It does nothing until [`Self::open`] gives it a vault.
#[derive(Default)]
pub struct ShardStore {
    storage: Storage,
    reads: Reads,
    scrubber: Scrubber,
    repairs: Repairs,
}

/// How a peer has broken the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// An object is too large, or has too many parts. It was not stored.
    #[error("an object is too large, or has too many parts")]
    Flood,
}

/// What a [`ShardStore`] has counted since it was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// The shards that it has rebuilt.
    pub rebuilt: u64,
    /// Its own shards that it has found damaged or missing.
    pub spoiled: u64,
}

impl ShardStore {
    /// Begins to use a vault, and offers its room to the members. `place` is the user's name for
    /// where this machine is, and may be empty.
    pub fn open(&mut self, cx: &mut Context, vault: Box<dyn AnyVault>, place: &str) {
        if self.storage.open(cx, vault, place) {
            self.scrubber.scrub(cx, &mut self.storage);
        }
        self.compare_soon(cx.now);
        self.scrubber.patrol_soon(cx.now);
        self.storage.offer(cx);
    }

    /// Delays each removal that a member orders by `length`, until the vault is closed (NODE-77).
    /// Call this again after a manager has lost its rights, since its orders are void then.
    pub fn hold(&mut self, now: Duration, length: Duration) {
        if self.is_open() {
            (self.storage.hold.length, self.storage.hold.review_at) = (length, Some(now));
        }
    }

    /// Releases the vault, so that it can be opened again with other settings.
    pub fn close(&mut self) {
        self.storage.close();
        // Without a vault, their work would find all shards lost.
        (self.reads, self.scrubber, self.repairs) = Default::default();
    }

    /// Returns the vault, so that the caller can store objects of its own. Their names must not be
    /// those of shards or infos.
    pub fn vault(&mut self) -> Option<&mut dyn AnyVault> {
        Some(self.storage.vault.as_mut()?.as_mut())
    }

    /// Takes the public network of this machine as its place.
    pub fn set_network(&mut self, now: Duration, network: Subnet) {
        self.storage.set_place(now, network.0);
    }

    /// Reports to one member how much room is free here.
    pub fn offer_to(&self, cx: &mut Context, peer: NodeId) {
        self.storage.offer_to(cx, |listener| *listener == peer);
    }

    /// Answers a question of a member, or stores what it sent. Ignores messages that the sender has
    /// no right to, and those for [`Roster::handle_input`].
    ///
    /// # Errors
    /// A [`PeerFault`] blames the sender, which should then be disconnected.
    pub fn handle_input(
        &mut self,
        cx: &mut Context,
        roster: &mut Roster,
        from: NodeId,
        what: Keeping,
    ) -> Result<(), PeerFault> {
        let rights = cx.links().rights_of(&from);
        match what {
            _ if !self.is_open() => {}
            Keeping::Stored { object, outcome } => {
                let (repairs, mut site) = self.repairs_with(roster);
                repairs.rebuilt_is_stored(cx, &mut site, from, object.0, outcome);
            }
            _ if !rights.contains(Rights::RELAY) => {}
            Keeping::Find { number, names, doubted } => {
                let mut chunks = self.find(cx, &names, doubted.map(|segment| segment.0));
                if self.storage.hold.review_at.is_some() {
                    chunks.extend(split_ids(&names).flat_map(|name| hold::find(cx, name, &from)));
                    chunks.truncate(MAX_NAMES);
                }
                // Sends a pending offer first. The member needs an offer that is newer than
                // everything in this answer, to learn of a loss, and to detect a restored backup later.
                if self.storage.is_offer_due() {
                    self.offer_to(cx, from);
                }
                cx.send(from, Keeping::Found { number, chunks });
            }
            Keeping::Read { number, object, offset, length, has_others } => {
                let read = Read { number, object: object.0, offset, length };
                self.reads.admit(cx, from, read, has_others == Some(true));
            }
            Keeping::Store { object, offset, length, data } => {
                if let Some(parts) =
                    self.storage.arrivals.take_part(from, object.0, offset, length, data.into())?
                {
                    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
                    let outcome = self.storage.keep_object(cx, object.0, &parts);
                    cx.send(from, Keeping::Stored { object, outcome });
                }
            }
            // The right to write is enough, since such a member could also delete the files.
            Keeping::Renew { segments, is_last } if rights.contains(Rights::WRITE) => {
                self.storage.renew(cx, &segments, is_last);
            }
            // The sender has already stored the chunks in use in new segments.
            Keeping::Purge { segments } if rights.contains(Rights::MANAGE) => {
                self.storage.purge(cx, from, &segments)
            }
            _ => {}
        }
        Ok(())
    }

    /// Removes a segment of which a manager has found all chunks in `better` ones. It stays if this
    /// keeper finds its own shards of those damaged.
    pub fn discard(&mut self, cx: &mut Context, by: NodeId, segment: &Segment, better: &[Segment]) {
        let spoiled = self.scrubber.spoiled;
        if self.is_open() && inventory::shards_here(cx, segment).is_some() {
            self.scrubber.check_own_some(cx, &mut self.storage, better);
        }
        if self.is_open() && self.scrubber.spoiled == spoiled {
            self.storage.discard(cx, by, segment, better);
        }
    }

    /// Copies shards to other keepers, since a manager is about to revoke this one (NODE-52). Takes
    /// the fields of [`HandOver::Ask`], and returns the answer.
    pub fn hand_over(&mut self, cx: &mut Context, roster: &mut Roster, number: u64, others: u32) -> HandOver {
        let (repairs, site) = self.repairs_with(roster);
        repairs.hand_over(cx, &site, number, others)
    }

    /// Removes segments that a manager has purged, and refuses them from now on (NODE-51).
    pub fn purge(&mut self, cx: &mut Context, by: NodeId, segments: &[Segment]) {
        let is_done = |it: &Segment| is_purged(cx, it) && inventory::shards_here(cx, it).is_none();
        if self.is_open() && !segments.iter().all(is_done) {
            self.storage.purge(cx, by, segments.as_flattened());
        }
    }

    /// Takes what the roster has learned about another keeper.
    pub fn handle_event(&mut self, cx: &mut Context, roster: &mut Roster, event: &Event) {
        match event {
            Event::Answer(answer) => {
                let (repairs, mut site) = self.repairs_with(roster);
                repairs.on_answer(cx, &mut site, answer);
            }
            Event::Offer { from, offer, before, .. } => {
                // A keeper also sends an offer after each new segment. That is no reason to compare
                // them all.
                if before.is_none_or(|before| offer.losses != before.losses || offer.free > before.free) {
                    self.repairs.avoided.remove(from);
                    self.compare_soon(cx.now);
                }
            }
            Event::Gone(keeper) => {
                if self.repairs.job().is_some_and(|job| job.to == *keeper) {
                    self.repairs.fail_repair(cx, None);
                }
                self.compare_soon(cx.now);
            }
            Event::Distrusted(_) | Event::Trusted(_) => self.compare_soon(cx.now),
        }
    }

    /// Drops the requests and the unfinished upload of a peer that has disconnected.
    pub fn peer_gone(&mut self, peer: &NodeId) {
        self.storage.peer_gone(peer);
        self.reads.peer_gone(peer);
    }

    /// Runs what is due. `rate` is the most bytes a second that this machine may send.
    pub fn handle_timeout(&mut self, cx: &mut Context, roster: &mut Roster, rate: Option<u64>) {
        self.storage.on_timeout(cx);
        if self.reads.on_timeout(cx, &self.storage, rate) {
            self.scrubber.scrub(cx, &mut self.storage);
        }
        let (repairs, mut site) = self.repairs_with(roster);
        repairs.on_timeout(cx, &mut site);
        if self.scrubber.on_timeout(cx, &mut self.storage) {
            self.report_loss(cx);
        }
    }

    /// Returns when [`Self::handle_timeout`] must be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        let all = [self.storage.timeout(), self.reads.at, self.repairs.timeout(), self.scrubber.timeout()];
        all.into_iter().flatten().min()
    }

    /// Whether it has a vault.
    pub fn is_open(&self) -> bool {
        self.use_of_room().is_some()
    }

    /// Returns the bytes that are used, and all bytes that may be used. `None` without a vault.
    pub fn use_of_room(&self) -> Option<(u64, u64)> {
        self.storage.use_of_room()
    }

    /// Returns why the disk has refused an object, until it takes one of that size again.
    pub fn failure(&self) -> Option<VaultError> {
        self.storage.refusal.map(|refusal| refusal.why)
    }

    /// Returns how many shards were lost and rebuilt here.
    pub fn counters(&self) -> Counters {
        Counters { rebuilt: self.repairs.rebuilt, spoiled: self.scrubber.spoiled }
    }

    /// Returns the key prefix of the list of a keeper's segments, for [`Roster::handle_timeout`].
    pub fn segment_list(space: &SpaceId) -> Vec<u8> {
        inventory::list(space)
    }

    /// Returns where these chunks or segments are. It names no shard whose file is gone (NODE-50).
    fn find(&mut self, cx: &mut Context, names: &[u8], doubted: Option<Segment>) -> Vec<FoundChunk> {
        let listed = |cx: &Context| -> Vec<FoundChunk> {
            split_ids(names).flat_map(|name| inventory::find(cx, name)).take(MAX_NAMES).collect()
        };
        let found = listed(cx);
        let claims: BTreeMap<Segment, u64> = found.iter().map(|it| (it.segment.0, it.shards)).collect();
        let missing =
            claims.into_iter().filter(|(segment, shards)| !self.storage.has_files(segment, *shards));
        let suspects: Vec<Segment> = missing.map(|(segment, _)| segment).chain(doubted).collect();
        if suspects.is_empty() {
            return found;
        }
        self.scrubber.check_own_some(cx, &mut self.storage, &suspects);
        if self.scrubber.take_first_loss() {
            self.report_loss(cx);
        }
        listed(cx)
    }

    /// Informs the members of a loss. The keepers then compare what they have, and rebuild it.
    fn report_loss(&mut self, cx: &mut Context) {
        self.compare_soon(cx.now);
        self.storage.report_loss(cx);
    }

    fn compare_soon(&mut self, now: Duration) {
        if self.is_open() {
            self.repairs.compare_soon(now);
        }
    }

    fn repairs_with<'a>(&'a mut self, roster: &'a mut Roster) -> (&'a mut Repairs, Site<'a>) {
        (&mut self.repairs, Site { storage: &mut self.storage, scrubber: &mut self.scrubber, roster })
    }
}

impl fmt::Debug for ShardStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardStore").field("offer", &self.storage.own_offer()).finish_non_exhaustive()
    }
}
