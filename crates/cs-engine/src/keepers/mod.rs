//! Keepers: machines that store a space for its members and cannot read it (NODE-20).
//!
//! A keeper is a member with the right to relay, and without any key. It takes part in the sync of
//! operations like every member. So two devices that are never online together can still exchange
//! their changes.
//!
//! File contents are stored as follows. A device seals each chunk. The key is derived from a secret
//! of the members and the chunk's ID. So equal chunks give equal sealed bytes. The device packs the
//! sealed chunks into *segments*, and cuts each segment into *shards* by an erasure code. A signed
//! *info* lists the chunks and the hashes of the shards ([`cs_store::segment`]). Each keeper stores
//! infos and some shards in its *vault* ([`cs_store::vault`]).
//!
//! | Module | Runs on | What it does |
//! |---|---|---|
//! | `shelf` | the keeper | checks and stores objects, and answers the questions of members |
//! | `inventory` | the keeper | lists its shards, and which segment has which chunk |
//! | `serving` | the keeper | reads objects for members in turn, and refuses them if it is busy |
//! | `mending` | the keeper | asks other keepers for their shards, and plans repairs |
//! | `census` | the keeper | decides which keeper counts for which shard |
//! | `rebuilding` | the keeper | computes one lost shard, and sends it to its new keeper |
//! | `scrubbing` | the keeper | reads its objects: slowly all the time, and quickly after one was damaged |
//! | `renewal` | a device | reports weekly what is in use, so that keepers can remove the rest |
//! | `packing` | a device | finds what is in use, and packs half-empty segments again |
//! | `clearing` | a device | removes the chunks of a purged path from keepers |
//! | `storing` | a device | finds the contents that keepers lack |
//! | `answers` | a device | chooses the segment that it relies on for a chunk |
//! | `sending` | a device | packs chunks into segments, and sends their shards |
//! | `confirmed` | a device | knows which versions the keepers have confirmed |
//! | `reading` | a device | fetches chunks from keepers |
//! | `sources` | a device | chooses the shards to read, and computes missing bytes from others |
//! | `flow` | a device | measures how fast a keeper sends |
//! | `report` | a device | finds what would be lost with this device |
//! | `advice` | a device | warns if there are too few keepers, or too many in one place |
//! | `auditing` | both | checks that keepers have what they claim, and distrusts those that do not |
//! | `questions` | both | matches answers with questions, and disconnects silent keepers |

mod advice;
mod answers;
mod auditing;
mod census;
mod clearing;
mod confirmed;
mod flow;
mod inventory;
mod mending;
mod packing;
mod questions;
mod reading;
mod rebuilding;
mod renewal;
mod report;
mod scrubbing;
mod sending;
mod serving;
mod shelf;
mod sources;
mod storing;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_erasure::{AnyCode, Repair};
use cs_identity::{NodeId, Rights, Signed, SpaceId};
use cs_shard::{Config, Member, PartitionMap, Subnet, Weight, Zone};
use cs_store::segment::{Coding, Piece, SegmentInfo, object_name};
use cs_store::vault::{Vault, VaultError};
use cs_store::{Disk, vault};
use cs_transport::wire::Lane;
use minicbor::{Decode, Encode};

pub(crate) use reading::KEEPERS;
pub(crate) use shelf::Shelf;

use crate::context::Context;
use crate::fault::Fault;
use crate::replica::Replica;
use crate::replication::Links;
use crate::space::Space;
use auditing::Auditing;
use clearing::Clearing;
use confirmed::Confirmed;
use cs_proto::wire::{Keeping, MAX_PART, Message};
use mending::Mending;
use questions::{Question, Questions};
use reading::Reading;
use scrubbing::Scrubbing;
use sending::Sending;
use serving::Serving;
use storing::Storing;

/// How long a device that has just reached a keeper waits for the other keepers, before it sends
/// content.
const OTHERS_LIMIT: Duration = Duration::from_secs(5);

/// A keeper counts as lost after twice its usual absence, but within these limits.
const LEAST_PATIENCE_MS: u64 = 60 * 60 * 1000;
pub(crate) const MOST_PATIENCE_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// What a keeper offers to a space.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Keeps {
    /// The bytes that the space may take.
    #[n(0)]
    pub(crate) room: u64,
    /// The bytes of the directory's path. Empty for the default place in the state directory.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) dir: Vec<u8>,
    /// The user's name for the place where the device is, such as "home". Others only get a hash of
    /// it.
    #[n(2)]
    pub(crate) place: String,
}

impl Keeps {
    pub(crate) fn path(&self) -> Option<PathBuf> {
        (!self.dir.is_empty()).then(|| PathBuf::from(String::from_utf8_lossy(&self.dir).into_owned()))
    }
}

/// A vault on a disk of any type.
pub(crate) trait AnyVault: Send {
    fn put(&mut self, name: &[u8; 32], parts: &[&[u8]]) -> Result<(), VaultError>;
    fn get(&self, name: &[u8; 32]) -> Result<Option<Vec<u8>>, VaultError>;
    fn read(&self, name: &[u8; 32], offset: u32, length: u32) -> Result<Option<Vec<u8>>, VaultError>;
    fn remove(&mut self, name: &[u8; 32]) -> Result<bool, VaultError>;
    fn room(&self) -> u64;
    fn used(&self) -> u64;
}

impl<D: Disk> AnyVault for Vault<D> {
    fn put(&mut self, name: &[u8; 32], parts: &[&[u8]]) -> Result<(), VaultError> {
        Self::put_parts(self, name, parts)
    }

    fn get(&self, name: &[u8; 32]) -> Result<Option<Vec<u8>>, VaultError> {
        Self::get(self, name)
    }

    fn read(&self, name: &[u8; 32], offset: u32, length: u32) -> Result<Option<Vec<u8>>, VaultError> {
        Self::read(self, name, offset, length)
    }

    fn remove(&mut self, name: &[u8; 32]) -> Result<bool, VaultError> {
        Self::remove(self, name)
    }

    fn room(&self) -> u64 {
        Self::room(self)
    }

    fn used(&self) -> u64 {
        Self::used(self)
    }
}

/// Opens the vault of a space with this many bytes of room. A path of `None` means the default
/// directory of the space.
pub(crate) type OpenVault =
    Box<dyn FnMut(&SpaceId, Option<&Path>, u64) -> Result<Box<dyn AnyVault>, vault::VaultError> + Send>;

/// The state of a connected keeper, as it reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offer {
    room: u64,
    free: u64,
    place: u64,
    losses: u64,
}

/// The name of a segment. It equals the name of its first shard.
type Segment = [u8; 32];

/// Returns the name of a segment's info.
fn info_name(segment: &Segment) -> [u8; 32] {
    shard_name(segment, usize::from(u8::MAX))
}

/// Returns the numbers of the shards in a set, which has one bit for each.
fn shards_in(set: u64) -> impl Iterator<Item = usize> {
    (0..64).filter(move |shard| set & 1 << shard != 0)
}

fn shard_name(segment: &Segment, shard: usize) -> [u8; 32] {
    let mut name = *segment;
    name[31] = shard as u8;
    name
}

/// Returns the segment that a key of a list in the store names.
fn listed_segment(list: &[u8], key: &[u8]) -> Option<Segment> {
    Segment::try_from([key.get(list.len()..)?.get(..31)?, &[0]].concat()).ok()
}

/// Returns up to `most` segments of a list in the store, from `start` on. After the end of the list
/// comes its beginning.
fn segments_from(cx: &Context, list: &[u8], start: &Segment, most: usize) -> Vec<Segment> {
    let from = [list, start].concat();
    let earlier = cx.store.local_page(list, list, most).into_iter().filter(|(key, _)| *key < from);
    let rows = cx.store.local_page(list, &from, most).into_iter().chain(earlier).take(most);
    rows.filter_map(|(key, _)| listed_segment(list, &key)).collect()
}

/// Returns the info that a keeper has sent, if it is the info of this segment.
fn info_of(segment: &Segment, bytes: Option<Vec<u8>>) -> Option<SegmentInfo> {
    let info = Signed::<SegmentInfo>::from_bytes(&bytes?).ok()?;
    (object_name(&info.id(), None) == info_name(segment)).then(|| info.into_value())
}

/// Whether an info proves that these are the bytes of a piece, which consists of whole blocks.
fn proves(info: &SegmentInfo, piece: Piece, bytes: &[u8]) -> bool {
    bytes.len() == piece.length as usize && info.is_intact(piece.shard, piece.offset, bytes)
}

/// A member's knowledge of the keepers of a space, and its work with them.
#[derive(Default)]
pub(crate) struct Keepers {
    offers: BTreeMap<NodeId, Offer>,
    questions: Questions,
    pub(crate) confirmed: Confirmed,
    sending: Sending,
    /// The last result of [`Space::risk`].
    risk: Cell<Option<(report::State, report::Risk)>>,
    /// When this device next checks whether a keeper is lost, or a renewal is due.
    renew_at: Option<Duration>,
    pub(crate) storing: Storing,
    reading: Reading,
    auditing: Auditing,
    serving: Serving,
    mending: Mending,
    scrubbing: Scrubbing,
    clearing: Clearing,
}

impl Keepers {
    /// Returns the connected members that store the space, and whose vault is open.
    pub(crate) fn connected(&self, links: &Links) -> Vec<NodeId> {
        self.offers
            .keys()
            .copied()
            .filter(|peer| links.get(peer).is_some_and(|link| is_keeper(link.rights)))
            .collect()
    }

    /// Returns [`KEEPERS`] if a keeper is connected.
    pub(crate) fn as_peer(&self, replica: &Replica, links: &Links) -> Option<NodeId> {
        (!self.connected(links).is_empty() && replica.keys.storage().is_some()).then_some(*KEEPERS)
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        let Self { questions, storing, sending, reading, auditing, mending, scrubbing, .. } = self;
        let waits = [
            questions.timeout(),
            storing.timeout(),
            sending.timeout(),
            reading.timeout(),
            auditing.timeout(),
            mending.timeout(),
            scrubbing.timeout(),
        ];
        let Confirmed { doubt_at, quiet_at, .. } = self.confirmed;
        let plans = [doubt_at, quiet_at, self.renew_at, self.clearing.at, self.serving.at];
        waits.into_iter().chain(plans).flatten().min()
    }
}

impl Space {
    /// Runs the due timers of both roles: a device that uses keepers, and a keeper.
    pub(crate) fn on_keepers_timeout(&mut self, cx: &mut Context) {
        self.on_questions_timeout(cx);
        self.on_confirmed_timeout(cx);
        self.on_renewal_timeout(cx);
        self.store_more(cx);
        self.on_reading_timeout(cx);
        self.on_shelf_timeout(cx);
        self.on_serving_timeout(cx);
        self.on_auditing_timeout(cx);
        self.on_mending_timeout(cx);
        self.check_witness(cx);
        self.on_scrubbing_timeout(cx);
    }

    fn is_linked_keeper(&self, peer: &NodeId) -> bool {
        self.links.get(peer).is_some_and(|link| is_keeper(link.rights))
    }

    /// Returns the offers of the connected keepers that this member trusts.
    fn offers(&self) -> impl Iterator<Item = (NodeId, Offer)> {
        let offers = self.keepers.offers.iter().map(|(peer, offer)| (*peer, *offer));
        offers.filter(|(peer, _)| self.is_linked_keeper(peer) && !self.keepers.distrusts(peer))
    }

    /// Returns the same, and the offer of this member if it is a keeper.
    fn offers_with_own(&self) -> impl Iterator<Item = (NodeId, Offer)> {
        self.offers().chain(self.shelf.as_ref().map(|shelf| (self.replica.members.me, shelf.own_offer())))
    }

    /// Returns the connected keepers whose shards count.
    fn trusted_keepers(&self) -> Vec<NodeId> {
        self.offers().map(|(peer, _)| peer).collect()
    }

    /// Returns the keepers that are away and expected back.
    fn expected_back(&self, cx: &Context) -> Vec<NodeId> {
        let away = self
            .replica
            .members
            .all_keepers()
            .into_iter()
            .filter(|id| *id != cx.me && !self.links.contains_key(id));
        let is_expected = |id: &NodeId| {
            self.seen.of(id).is_some_and(|seen| {
                let usual = seen.usual_absence_ms();
                let patience = usual.saturating_mul(2).clamp(LEAST_PATIENCE_MS, MOST_PATIENCE_MS);
                cx.unix_ms().saturating_sub(seen.unix_ms) < patience
            })
        };
        away.filter(|id| is_expected(id) && !self.keepers.distrusts(id)).collect()
    }

    fn say_keeping(&self, cx: &mut Context, peer: NodeId, lane: Lane, what: Keeping) {
        self.links.send(cx, peer, lane, &Message::Keeping { space: self.id.into(), what });
    }

    pub(crate) fn on_keeping(&mut self, cx: &mut Context, peer: NodeId, what: Keeping) -> Result<(), Fault> {
        match what {
            Keeping::Offer { room, free, place, losses, number } => {
                self.on_offer(cx, peer, Offer { room, free, place, losses }, number);
            }
            Keeping::Found { number, chunks } => self.on_keeper_answer(cx, peer, number, &chunks, None),
            Keeping::Part { number, data, is_busy } => {
                self.keepers.reading.note_part(cx.now, peer, number, data.as_ref().map_or(0, |it| it.len()));
                match is_busy {
                    Some(true) => self.on_keeper_busy(cx, peer, number),
                    _ => self.on_keeper_answer(cx, peer, number, &[], data.map(Vec::from)),
                }
                self.read_more(cx);
            }
            Keeping::Stored { object, outcome } if self.shelf.is_some() => {
                self.rebuilt_is_stored(cx, peer, object.0, outcome);
            }
            Keeping::Stored { object, outcome } => self.on_stored(cx, peer, object.0, outcome),
            Keeping::Find { .. }
            | Keeping::Read { .. }
            | Keeping::Store { .. }
            | Keeping::Renew { .. }
            | Keeping::Purge { .. } => {
                return self.serve_member(cx, peer, what);
            }
        }
        Ok(())
    }

    fn on_offer(&mut self, cx: &mut Context, peer: NodeId, offer: Offer, number: Option<u64>) {
        if !self.is_linked_keeper(&peer) {
            return;
        }
        let before = self.keepers.offers.insert(peer, offer);
        if before.is_none() {
            self.keepers.auditing.keeper_connected(cx.now, peer);
        }
        // A keeper also sends an offer after each new segment. That is no reason to compare them all.
        if before.is_none_or(|before| offer.losses != before.losses || offer.free > before.free) {
            self.keepers.mending.avoided.remove(&peer);
            self.compare_soon(cx.now);
        }
        if self.keeps.is_some() {
            return;
        }
        if before.is_some_and(|before| offer.free < before.free) {
            self.keepers.confirmed.keeper_has_more(cx.now);
        }
        if before.is_none() {
            // A sample may have failed only because this keeper was away.
            self.keepers.storing.unsound.clear();
            let are_all_here = self.keepers.offers.len() >= self.replica.members.all_keepers().len();
            self.keepers.storing.rest(if are_all_here { cx.now } else { cx.now + OTHERS_LIMIT });
            self.keepers.confirmed.doubt_soon(cx.now);
            self.renew_later(cx.now);
        }
        self.heed_offer(cx, &peer, offer.losses, number);
        // The keeper may have chunks that no connected device had.
        self.fetch_again(cx);
        self.store_soon(cx.now);
        self.keepers.clearing.at.get_or_insert(cx.now);
    }

    /// Handles the end of a connection with a member, which may be a keeper.
    pub(crate) fn keeper_gone(&mut self, cx: &mut Context, peer: NodeId) {
        if let Some(shelf) = &mut self.shelf {
            shelf.peer_gone(&peer);
        }
        self.keepers.serving.peer_gone(&peer);
        if self.keepers.offers.remove(&peer).is_none() {
            return;
        }
        // Without this keeper, a sweep would miss segments.
        self.keepers.storing.sweep = None;
        self.keepers.auditing.keeper_gone(&peer);
        self.forget_holder(&peer);
        self.end_questions(cx, peer);
        self.read_more(cx);
        self.stop_sending_to(cx, &peer);
        if self.keepers.mending.job().is_some_and(|job| job.to == peer) {
            self.fail_repair(cx, None);
        }
        self.compare_soon(cx.now);
    }

    /// Returns which keeper should get which missing shard of a segment. It chooses among the
    /// trusted keepers, and this device if it is one. `held` lists the keepers that have each
    /// shard.
    fn places(
        &self,
        info: &SegmentInfo,
        segment: &Segment,
        held: &[Vec<NodeId>],
        may_take: impl Fn(&NodeId) -> bool,
    ) -> Vec<(usize, NodeId)> {
        let offers: BTreeMap<NodeId, Offer> = self.offers_with_own().collect();
        let member = |(id, offer): (&NodeId, &Offer)| {
            // The weight is the room in GB, within the range of weights.
            let hundredths = (offer.room / 1_000_000_000).clamp(1, 10_000) as u16;
            let weight = Weight::from_hundredths(hundredths).unwrap_or_default();
            Member { id: *id, weight, zone: Zone(offer.place), subnet: Subnet::default() }
        };
        let members: Vec<Member> = offers.iter().map(member).collect();
        let config =
            Config { partitions: 256, replicas: info.coding.total().min(16) as u8, ..Config::default() };
        let Ok(map) = PartitionMap::new(config, &members) else { return Vec::new() };
        let needed = u64::from(info.shard_length());
        map.place_shards(segment, held, |id| may_take(id) && offers[id].free > needed)
    }

    /// Sends an object to a keeper, in parts of [`MAX_PART`] bytes.
    fn send_object(&self, cx: &mut Context, keeper: NodeId, lane: Lane, object: [u8; 32], bytes: &[u8]) {
        for (part, data) in bytes.chunks(MAX_PART).enumerate() {
            let what = Keeping::Store {
                object: object.into(),
                offset: (part * MAX_PART) as u32,
                length: bytes.len() as u32,
                data: data.to_vec().into(),
            };
            self.say_keeping(cx, keeper, lane, what);
        }
    }
}

/// Returns the longest time that an upload may take. It assumes 64 kbit/s, which is a quarter of the
/// lowest rate limit.
fn time_to_send(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / 8_000)
}

/// Returns the erasure code that an info names. `None` for a code that cs-erasure does not know.
fn code_of(coding: Coding) -> Option<AnyCode> {
    AnyCode::new(coding.data(), coding.locals(), coding.globals()).ok()
}

/// Plans to compute a shard from some of `others`, the best first. Any k shards of a plain code will
/// do. A local code finds the fewest by itself.
fn repair_from(coding: Coding, others: &[usize], shard: usize) -> Option<Repair> {
    let others = if coding.locals() == 0 { others.get(..coding.data())? } else { others };
    code_of(coding)?.repair(others, &[shard]).ok()
}

pub(crate) fn is_keeper(rights: Rights) -> bool {
    rights.contains(Rights::RELAY) && !rights.contains(Rights::READ)
}
