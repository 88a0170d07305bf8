//! The connected keepers as one member sees them: their offers, its questions and its trust.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::wire::Keeping;
use cs_shard::{Config, Member, PartitionMap, Subnet, Weight, Zone};
use cs_store::segment::{Piece, SegmentInfo};

use crate::audits::Audits;
use crate::questions::Questions;
use crate::{Answer, Context, Links, Members, Query, Records, Segment};

/// The other keepers of a space. Every member has a roster, whether it is a device or a keeper.
#[derive(Debug, Default)]
pub struct Roster {
    offers: BTreeMap<NodeId, Offer>,
    questions: Questions,
    audits: Audits,
}

/// The state of a connected keeper, as it reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Offer {
    /// The bytes that the space may take.
    pub room: u64,
    /// The bytes of that room that are not used.
    pub free: u64,
    /// Keepers with the same place may be lost together.
    pub place: u64,
    /// How often it has lost shards, or could not rebuild them.
    pub losses: u64,
}

/// What a [`Roster`] has learned about a keeper.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// It has reported its state.
    Offer {
        /// The keeper.
        from: NodeId,
        /// Its new state.
        offer: Offer,
        /// Its last state. `None` if it has just connected.
        before: Option<Offer>,
        /// Rises with each offer, unless the keeper was restored from a backup.
        number: Option<u64>,
    },
    /// It has answered a question of [`Roster::ask`].
    Answer(Answer),
    /// It has disconnected. The empty answers to its open questions come before this event.
    Gone(NodeId),
    /// It has failed audits, so its shards no longer count.
    Distrusted(NodeId),
    /// It has passed enough audits to count again.
    Trusted(NodeId),
}

impl Roster {
    /// Loads which of these keepers were distrusted in earlier runs.
    pub fn load(&mut self, records: &dyn Records, space: &SpaceId, keepers: Vec<NodeId>) {
        self.audits.load(records, space, keepers);
    }

    /// Sends a question, and returns the number that its [`Event::Answer`] will have.
    pub fn ask(&mut self, cx: &mut Context, keeper: NodeId, query: Query<'_>) -> u32 {
        self.questions.ask(cx, keeper, query)
    }

    /// Audits a keeper soon, since it could not show these bytes of a segment.
    pub fn suspect(&mut self, now: Duration, keeper: NodeId, segment: Segment, piece: Option<Piece>) {
        self.audits.suspect(now, keeper, segment, piece);
    }

    /// Distrusts a keeper that has checked these bytes, still claims them, and cannot show them.
    pub(crate) fn distrust(
        &mut self,
        cx: &mut Context,
        keeper: NodeId,
        segment: Segment,
        piece: Option<Piece>,
    ) {
        self.audits.distrust(cx, keeper, segment, piece);
    }

    /// Treats a keeper as full until its next offer.
    pub fn note_full(&mut self, keeper: NodeId) {
        self.offers.entry(keeper).and_modify(|offer| offer.free = 0);
    }

    /// Takes an offer or an answer. Ignores other messages, and answers that were not asked for.
    pub fn handle_input(&mut self, cx: &mut Context, from: NodeId, what: Keeping) {
        let empty = |number| Answer::empty(from, number);
        match what {
            Keeping::Offer { room, free, place, losses, number }
                if is_keeper(cx.links().rights_of(&from)) =>
            {
                let offer = Offer { room, free, place, losses };
                let before = self.offers.insert(from, offer);
                if before.is_none() {
                    self.audits.keeper_connected(cx.now, from);
                }
                cx.event(Event::Offer { from, offer, before, number });
            }
            Keeping::Found { number, chunks } => self.take(cx, Answer { found: chunks, ..empty(number) }),
            Keeping::Part { number, is_busy: Some(true), .. } => {
                self.take(cx, Answer { is_busy: true, ..empty(number) });
            }
            Keeping::Part { number, data, .. } => {
                self.take(cx, Answer { data: data.map(Vec::from), ..empty(number) });
            }
            _ => {}
        }
    }

    /// Handles the end of a connection. Returns whether the peer had made an offer.
    pub fn peer_gone(&mut self, cx: &mut Context, peer: NodeId) -> bool {
        let was_keeper = self.offers.remove(&peer).is_some();
        if was_keeper {
            self.audits.keeper_gone(&peer);
            self.end_questions(cx, peer);
            cx.event(Event::Gone(peer));
        }
        was_keeper
    }

    /// Stops waiting for a connected peer that is no longer a keeper. Its open questions get empty
    /// answers. An audit goes on: it delays nothing, and an empty answer would fail it.
    pub fn peer_revoked(&mut self, cx: &mut Context, peer: NodeId) {
        for number in self.questions.open_to(peer) {
            if !self.audits.has_asked(peer, number) {
                self.take(cx, Answer::empty(peer, number));
            }
        }
    }

    /// Runs what is due. Audits choose among the segments that this member knows. Each of them has
    /// a record whose key is `list`, followed by the segment's name.
    pub fn handle_timeout(&mut self, cx: &mut Context, list: &[u8]) {
        self.questions.on_timeout(cx);
        for keeper in self.audits.due(cx.now) {
            if self.audits.is_audited(keeper) {
                self.end_questions(cx, keeper);
            } else {
                self.audits.begin_audit(cx, &mut self.questions, keeper, list);
            }
        }
    }

    /// Returns when [`Self::handle_timeout`] must be called next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.questions.timeout().into_iter().chain(self.audits.timeout()).min()
    }

    /// Returns the last offer of each connected peer, even if it has lost trust or rights since.
    pub fn offers(&self) -> &BTreeMap<NodeId, Offer> {
        &self.offers
    }

    /// Returns the connected members that store the space, and whose vault is open.
    pub fn connected(&self, links: &dyn Links) -> Vec<NodeId> {
        self.offers.keys().copied().filter(|peer| is_keeper(links.rights_of(peer))).collect()
    }

    /// Returns the connected keepers whose shards count.
    pub fn trusted(&self, links: &dyn Links) -> Vec<NodeId> {
        self.trusted_offers(links).map(|(peer, _)| peer).collect()
    }

    /// Returns the same keepers with their offers.
    pub fn trusted_offers(&self, links: &dyn Links) -> impl Iterator<Item = (NodeId, Offer)> {
        let offers = self.offers.iter().map(|(peer, offer)| (*peer, *offer));
        offers.filter(|(peer, _)| is_keeper(links.rights_of(peer)) && !self.distrusts(peer))
    }

    /// Returns the trusted keepers that are away and expected back.
    pub fn expected_back(&self, members: &dyn Members, unix_ms: u64) -> Vec<NodeId> {
        members.briefly_away(unix_ms).into_iter().filter(|keeper| !self.distrusts(keeper)).collect()
    }

    /// Whether a keeper has failed audits, so that its shards do not count.
    pub fn distrusts(&self, keeper: &NodeId) -> bool {
        self.audits.distrusts(keeper)
    }

    fn take(&mut self, cx: &mut Context, answer: Answer) {
        if !self.questions.close(answer.from, answer.number) {
            return;
        }
        match self.audits.take_step(&answer) {
            Some(step) => self.audits.continue_audit(cx, &mut self.questions, step, answer),
            None => cx.event(Event::Answer(answer)),
        }
    }

    /// Answers the questions to a keeper that is gone or stays silent, as if it had nothing.
    fn end_questions(&mut self, cx: &mut Context, keeper: NodeId) {
        for number in self.questions.open_to(keeper) {
            self.take(cx, Answer::empty(keeper, number));
        }
    }
}

/// Returns which keeper should get which missing shard of a segment. It chooses among `offers`.
/// `held` lists the keepers that have each shard.
pub fn place_shards(
    offers: impl Iterator<Item = (NodeId, Offer)>,
    info: &SegmentInfo,
    segment: &Segment,
    held: &[Vec<NodeId>],
    may_take: impl Fn(&NodeId) -> bool,
) -> Vec<(usize, NodeId)> {
    let offers: BTreeMap<NodeId, Offer> = offers.collect();
    let member = |(id, offer): (&NodeId, &Offer)| {
        // The weight is the room in GB, within the range of weights.
        let hundredths = (offer.room / 1_000_000_000).clamp(1, 10_000) as u16;
        let weight = Weight::from_hundredths(hundredths).unwrap_or_default();
        Member { id: *id, weight, zone: Zone(offer.place), subnet: Subnet::default() }
    };
    let members: Vec<Member> = offers.iter().map(member).collect();
    let config = Config { partitions: 256, replicas: info.coding.total().min(16) as u8, ..Config::default() };
    let Ok(map) = PartitionMap::new(config, &members) else { return Vec::new() };
    let needed = u64::from(info.shard_length());
    map.place_shards(segment, held, |id| may_take(id) && offers[id].free > needed)
}

/// Whether a member with these rights is a keeper: it may relay, and may not read.
pub fn is_keeper(rights: Rights) -> bool {
    rights.contains(Rights::RELAY) && !rights.contains(Rights::READ)
}
