//! Stores sealed contents on a keeper, and answers the questions of members.
//!
//! The keeper trusts nobody. A member that may write must have signed the info of a segment. Each
//! shard must have the hash that the info names.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use cs_identity::{NodeId, Rights, Signed, SpaceId, Unverified};
use cs_shard::{Subnet, Zone};
use cs_store::segment::{BLOCK, MAX_SEGMENT, SegmentInfo, object_name, parse_name};
use cs_store::vault::VaultError;
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::fault::Fault;
use crate::keepers::inventory::{Row, Walk};
use crate::keepers::serving::Read;
use crate::keepers::{AnyVault, Keeps, Offer, Segment, code_of, info_name, shard_name, shards_in};
use crate::replication::Link;
use crate::space::Space;
use cs_proto::api::{Problem, ProblemCode};
use cs_proto::wire::{ABILITY_KEEPING, Keeping, MAX_NAMES, Outcome, RETENTION_DAYS, split_ids};

/// The key prefix of segments that were purged. Another keeper may still have one, but it is not
/// stored here again. The space's ID and the segment's name follow.
const PURGED: &[u8] = b"shelf/purged/";

/// The key prefix of the number of losses. The space's ID follows.
const LOSSES: &[u8] = b"shelf/losses/";

/// The key prefix of the number of offers to a member (NODE-38). The IDs of the space and the
/// member follow.
const OFFERS: &[u8] = b"shelf/offers/";

/// The key prefix of the bytes in the vault at the last offer. The space's ID follows.
const USED: &[u8] = b"shelf/used/";

/// The time from a change of the vault to the message that reports its free room and its losses.
const TELL_AFTER: Duration = Duration::from_millis(200);

/// The time after which members may try again if the disk was full.
const RETRY_AFTER: Duration = Duration::from_secs(120);

fn today(cx: &Context) -> u32 {
    u32::try_from(cx.unix_ms() / (24 * 60 * 60 * 1000)).unwrap_or(u32::MAX)
}

/// The contents that a keeper stores for the members of a space.
pub(crate) struct Shelf {
    vault: Box<dyn AnyVault>,
    place: u64,
    /// How often shards were lost here, or could not be rebuilt.
    losses: u64,
    /// Objects of which only some parts have arrived: at most one from each peer.
    arriving: BTreeMap<NodeId, Arriving>,
    /// When this keeper next reports its free room to members.
    offer_at: Option<Duration>,
    /// When it does so after the disk was full. Members send nothing until then.
    retry_at: Option<Duration>,
    /// Why the disk refused the last object.
    failure: Option<VaultError>,
}

struct Arriving {
    object: [u8; 32],
    length: usize,
    /// The parts by offset, since messages in the bulk lane may overtake each other.
    parts: BTreeMap<u32, Vec<u8>>,
}

impl Shelf {
    pub(crate) fn new(vault: Box<dyn AnyVault>, keeps: &Keeps, me: &NodeId) -> Self {
        // Without a name, a keeper is a place of its own until it knows its network.
        let place = Some(keeps.place.trim().to_lowercase()).filter(|place| !place.is_empty());
        let Zone(place) = Zone::named(&place.unwrap_or_else(|| me.to_string()));
        Self {
            vault,
            place,
            losses: 0,
            arriving: BTreeMap::new(),
            offer_at: None,
            retry_at: None,
            failure: None,
        }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.offer_at.into_iter().chain(self.retry_at).min()
    }

    pub(crate) fn own_offer(&self) -> Offer {
        let (used, room) = self.use_of_room();
        Offer { room, free: room.saturating_sub(used), place: self.place, losses: self.losses }
    }

    /// Returns the bytes that are used, and all bytes that may be used.
    pub(crate) fn use_of_room(&self) -> (u64, u64) {
        (self.vault.used(), self.vault.room())
    }

    /// Stores the size of the vault, so that the next start notices a change.
    fn note_used(&self, cx: &mut Context, space: &SpaceId) {
        cx.store.put_local(&[USED, space.as_bytes()].concat(), &self.vault.used().to_le_bytes());
    }

    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.arriving.remove(peer);
    }

    /// Takes a part of an object. Returns all its parts in order, once the last one has come.
    fn take_part(
        &mut self,
        peer: NodeId,
        object: [u8; 32],
        offset: u32,
        length: u32,
        data: Vec<u8>,
    ) -> Result<Option<Vec<Vec<u8>>>, Fault> {
        let length = length as usize;
        if length > 2 * MAX_SEGMENT {
            return Err(Fault::Flood);
        }
        let arriving =
            self.arriving.entry(peer).or_insert(Arriving { object, length, parts: BTreeMap::new() });
        if (arriving.object, arriving.length) != (object, length) {
            *arriving = Arriving { object, length, parts: BTreeMap::new() };
        }
        arriving.parts.insert(offset, data);
        // Millions of tiny parts would take gigabytes of memory, and hours to add up.
        if arriving.parts.len() > length.div_ceil(BLOCK) {
            return Err(Fault::Flood);
        }
        let arrived: usize = arriving.parts.values().map(Vec::len).sum();
        if arrived < length {
            return Ok(None);
        }
        let parts = self.arriving.remove(&peer).map(|arriving| arriving.parts).unwrap_or_default();
        // The offsets only give the order. The caller checks the bytes against their hashes.
        Ok(Some(parts.into_values().collect()))
    }
}

impl Space {
    /// Stores the space on these terms from now on. A directory or place that is not given stays as
    /// it was.
    pub(crate) fn begin_keeping(&mut self, cx: &mut Context, mut keeps: Keeps) -> Result<(), Problem> {
        if let Some(former) = self.keeps.take() {
            keeps.dir = if keeps.dir.is_empty() { former.dir } else { keeps.dir };
            keeps.place = if keeps.place.is_empty() { former.place } else { keeps.place };
        }
        (self.keeps, self.shelf) = (Some(keeps), None);
        self.open_shelf(cx);
        match self.files.notice.clone().filter(|_| self.shelf.is_none()) {
            Some(why) => Err(Problem::new(
                ProblemCode::Folder,
                why,
                "Run `cosync keep` again with another `--dir`. Each space needs a directory of its own.",
            )),
            None => Ok(()),
        }
    }

    /// Opens the vault of a space that this device stores for others. If that fails, `doctor` shows
    /// why.
    pub(crate) fn open_shelf(&mut self, cx: &mut Context) {
        let (None, Some(keeps)) = (&self.shelf, &self.keeps) else { return };
        let Some(open) = &mut cx.open_vault else { return };
        match open(&self.id, keeps.path().as_deref(), keeps.room) {
            Ok(vault) => {
                let mut shelf = Shelf::new(vault, keeps, &cx.me);
                shelf.losses = cx.store.count(&[LOSSES, self.id.as_bytes()].concat());
                let (used, before) =
                    (shelf.vault.used(), cx.store.count(&[USED, self.id.as_bytes()].concat()));
                // With less, the vault is an older copy, or somebody removed files. With more, a disk
                // that was missing may be back.
                if used < before || used > before && shelf.losses > 0 {
                    self.scrub(cx);
                }
                self.shelf = Some(shelf);
                self.compare_soon(cx.now);
                self.keepers.scrubbing.patrol_soon(cx.now);
                self.files.notice = None;
                self.offer(cx);
            }
            Err(error) => {
                self.files.notice = Some(format!("The storage for others cannot be opened: {error}."));
            }
        }
    }

    /// Takes the public network of this machine as its place, unless the user has named one.
    pub(crate) fn keep_in_network(&mut self, now: Duration, network: impl FnOnce() -> Option<Subnet>) {
        if let (Some(shelf), Some(keeps)) = (&mut self.shelf, &self.keeps)
            && keeps.place.trim().is_empty()
            && let Some(Subnet(place)) = network()
            && std::mem::replace(&mut shelf.place, place) != place
        {
            shelf.offer_at.get_or_insert(now + TELL_AFTER);
        }
    }

    /// Notes that shards were lost here. Members get the new number of losses, and then look
    /// for missing contents.
    pub(crate) fn report_loss(&mut self, cx: &mut Context) {
        let losses = cx.store.count(&[LOSSES, self.id.as_bytes()].concat()) + 1;
        cx.store.put_local(&[LOSSES, self.id.as_bytes()].concat(), &losses.to_le_bytes());
        if let Some(shelf) = &mut self.shelf {
            shelf.note_used(cx, &self.id);
            shelf.losses = losses;
            shelf.offer_at.get_or_insert(cx.now + TELL_AFTER);
        }
    }

    /// Reports to all members how much room is free here.
    pub(crate) fn offer(&mut self, cx: &mut Context) {
        let peers: Vec<NodeId> = self.links.keys().copied().collect();
        peers.into_iter().for_each(|peer| self.offer_to(cx, peer));
    }

    /// Reports to one member how much room is free here, if it understands the message.
    pub(crate) fn offer_to(&mut self, cx: &mut Context, peer: NodeId) {
        let is_member = |link: &Link| link.can(ABILITY_KEEPING) && link.theirs.is_some();
        let (Some(shelf), true) = (&self.shelf, self.links.get(&peer).is_some_and(is_member)) else { return };
        let key = [OFFERS, self.id.as_bytes(), peer.as_bytes()].concat();
        let number = cx.store.count(&key) + 1;
        cx.store.put_local(&key, &number.to_le_bytes());
        shelf.note_used(cx, &self.id);
        let Offer { room, free, place, losses } = shelf.own_offer();
        let what = Keeping::Offer { room, free, place, losses, number: Some(number) };
        self.say_keeping(cx, peer, Lane::Control, what);
    }

    pub(crate) fn on_shelf_timeout(&mut self, cx: &mut Context) {
        let Some(shelf) = &mut self.shelf else { return };
        let due = [&mut shelf.offer_at, &mut shelf.retry_at].map(|at| at.take_if(|at| *at <= cx.now));
        if due.iter().any(Option::is_some) {
            self.offer(cx);
        }
    }

    /// Answers a question of a member, or stores what it sent.
    pub(crate) fn serve_member(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        what: Keeping,
    ) -> Result<(), Fault> {
        let may_ask = self.links.get(&peer).is_some_and(|link| link.rights.contains(Rights::RELAY));
        if !may_ask || self.shelf.is_none() {
            return Ok(());
        }
        match what {
            Keeping::Find { number, names, doubted } => {
                self.check_own_some(cx, doubted.map(|segment| segment.0).as_slice());
                // Sends a pending offer first. The member needs an offer that is newer than
                // everything in this answer, to detect a restored backup later.
                if self.shelf.as_ref().is_some_and(|shelf| shelf.offer_at.is_some()) {
                    self.offer_to(cx, peer);
                }
                let chunks = split_ids(&names).flat_map(|name| self.find(cx, name)).take(MAX_NAMES).collect();
                self.say_keeping(cx, peer, Lane::Normal, Keeping::Found { number, chunks });
            }
            Keeping::Read { number, object, offset, length, has_others } => {
                let read = Read { number, object: object.0, offset, length };
                self.admit_read(cx, peer, read, has_others == Some(true));
            }
            Keeping::Store { object, offset, length, data } => {
                let shelf = self.shelf.as_mut().expect("looked at above");
                if let Some(parts) = shelf.take_part(peer, object.0, offset, length, data.into())? {
                    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
                    let outcome = self.keep_object(cx, object.0, &parts);
                    self.say_keeping(cx, peer, Lane::Normal, Keeping::Stored { object, outcome });
                }
            }
            // The right to write is enough, since such a member could also delete the files.
            Keeping::Renew { segments, is_last }
                if self.links.get(&peer).is_some_and(|link| link.rights.contains(Rights::WRITE)) =>
            {
                self.renew(cx, &segments, is_last);
            }
            // The sender has already stored the chunks in use in new segments.
            Keeping::Purge { segments }
                if self.links.get(&peer).is_some_and(|link| link.rights.contains(Rights::MANAGE)) =>
            {
                for segment in split_ids(&segments) {
                    cx.store.put_local(&[PURGED, self.id.as_bytes(), &segment[..31]].concat(), &[]);
                    self.remove_segment(cx, &segment);
                }
                self.offer(cx);
            }
            _ => {}
        }
        Ok(())
    }

    /// Takes the list of segments in use. After its last part, the others are marked as unused, and
    /// removed if they were marked 30 days ago. The time since the last list does not count: a
    /// conflict stops the lists for months, and a file may have been deleted only yesterday.
    fn renew(&mut self, cx: &mut Context, segments: &[u8], is_last: bool) {
        let today = today(cx);
        for segment in split_ids(segments) {
            if let Some(row) = self.shards_here(cx, &segment).filter(|row| row.is_unused || row.day != today)
            {
                self.note_shards(cx, &segment, Row { is_unused: false, day: today, ..row });
            }
        }
        if !is_last {
            return;
        }
        let mut walk = Walk::default();
        while let Some(segment) = self.next_segments(cx, &mut walk, 1).pop() {
            let Some(row) = self.shards_here(cx, &segment).filter(|row| row.day != today) else { continue };
            if !row.is_unused || row.day > today {
                self.note_shards(cx, &segment, Row { is_unused: true, day: today, ..row });
            } else if row.day + RETENTION_DAYS < today {
                self.remove_segment(cx, &segment);
            }
        }
        self.offer(cx);
    }

    fn remove_segment(&mut self, cx: &mut Context, segment: &Segment) {
        let row = self.shards_here(cx, segment).unwrap_or_default();
        self.unlist_chunks(cx, segment);
        let Some(shelf) = &mut self.shelf else { return };
        // A shard that could not be read is on the disk, and not in the row.
        let shards = (0..row.total.into()).map(|shard| shard_name(segment, shard));
        let is_gone = shards.chain([info_name(segment)]).all(|object| shelf.vault.remove(&object).is_ok());
        if is_gone {
            // If the disk refuses, the next renewal tries again.
            self.unlist_segment(cx, segment);
        }
    }

    pub(crate) fn read_object(&self, object: [u8; 32], offset: u32, length: u32) -> Option<Vec<u8>> {
        let vault = &self.shelf.as_ref()?.vault;
        // A damaged object counts as missing. The device that asks then tries another keeper.
        let found = if length == 0 { vault.get(&object) } else { vault.read(&object, offset, length) };
        found.ok().flatten()
    }

    /// Checks that an object matches its name, and stores it.
    pub(crate) fn keep_object(&mut self, cx: &mut Context, object: [u8; 32], parts: &[&[u8]]) -> Outcome {
        let stored = match parse_name(&object) {
            Some((_, None)) => self.keep_info(cx, object, &parts.concat()),
            Some((_, Some(shard))) => self.keep_shard(cx, object, shard, parts),
            None => Err(Outcome::Refused),
        };
        match stored {
            Ok(()) => {
                if let Some(shelf) = &mut self.shelf {
                    shelf.offer_at.get_or_insert(cx.now + TELL_AFTER);
                }
                Outcome::Kept
            }
            Err(outcome) => outcome,
        }
    }

    fn keep_info(&mut self, cx: &mut Context, object: [u8; 32], bytes: &[u8]) -> Result<(), Outcome> {
        let info = Signed::<SegmentInfo>::from_bytes(bytes).map_err(|_| Outcome::Refused)?;

        let is_purged = cx.store.local(&[PURGED, self.id.as_bytes(), &object[..31]].concat()).is_some();
        // The segments of a revoked member stay in use, and must be repaired like all others.
        if object_name(&info.id(), None) != object
            || info.space != self.id
            || !self.replica.members.ever_had(&info.maker, Rights::WRITE)
            || is_purged
        {
            return Err(Outcome::Refused);
        }
        self.put_object(cx, &object, &[bytes])?;
        let segment = object_name(&info.id(), Some(0));
        self.keepers.scrubbing.witness = Some(segment);
        if self.shards_here(cx, &segment).is_none() {
            let total = info.coding.total() as u8;
            let enough = total - code_of(info.coding).map_or(0, |code| code.losses_survived() as u8);
            self.note_shards(cx, &segment, Row { enough, total, day: today(cx), ..Row::default() });
        }
        self.list_chunks(cx, segment, &info);
        Ok(())
    }

    fn keep_shard(
        &mut self,
        cx: &mut Context,
        object: [u8; 32],
        shard: usize,
        parts: &[&[u8]],
    ) -> Result<(), Outcome> {
        let segment = shard_name(&object, 0);
        let row = self.shards_here(cx, &segment).ok_or(Outcome::Refused)?;
        let info = self.info_here(&segment).ok_or(Outcome::Failed)?;
        let check = |at, part: &&[u8]| info.is_intact(shard, at, part).then(|| at + part.len() as u32);
        if parts.iter().try_fold(0, check) != Some(info.shard_length()) {
            return Err(Outcome::Refused);
        }
        self.put_object(cx, &object, parts)?;
        let (shards, damaged) = (row.shards | 1 << shard, row.damaged & !(1 << shard));
        self.note_shards(cx, &segment, Row { shards, damaged, ..row });
        Ok(())
    }

    /// Returns the info of a segment. It was verified before it was stored, and the vault checks
    /// its bytes at each reading.
    pub(crate) fn info_here(&self, segment: &Segment) -> Option<Signed<SegmentInfo>> {
        let bytes = self.read_object(info_name(segment), 0, 0)?;
        Some(Unverified::<SegmentInfo>::from_bytes(&bytes).ok()?.assume_verified())
    }

    /// Reads a shard, and returns whether it is intact. `None` if it is missing, or if the disk
    /// refuses to open it. Without its info, a shard counts as damaged.
    pub(crate) fn is_intact(
        &self,
        segment: &Segment,
        shard: usize,
        info: Option<&SegmentInfo>,
    ) -> Option<bool> {
        let length = info.map_or(0, SegmentInfo::shard_length);
        match self.shelf.as_ref()?.vault.read(&shard_name(segment, shard), 0, length) {
            Ok(data) => data.map(|data| info.is_some_and(|info| info.is_intact(shard, 0, &data))),
            Err(VaultError::Failed(_)) => None,
            Err(_) => Some(false),
        }
    }

    /// Removes the damaged shards of a segment, which the intact shards of keepers can replace.
    pub(crate) fn remove_damaged(&mut self, cx: &mut Context, segment: &Segment, row: Row) {
        let Some(shelf) = &mut self.shelf else { return };
        if shards_in(row.damaged).all(|shard| shelf.vault.remove(&shard_name(segment, shard)).is_ok()) {
            shelf.offer_at.get_or_insert(cx.now + TELL_AFTER);
            self.note_shards(cx, segment, Row { damaged: 0, ..row });
        }
    }

    fn put_object(&mut self, cx: &Context, object: &[u8; 32], parts: &[&[u8]]) -> Result<(), Outcome> {
        let shelf = self.shelf.as_mut().ok_or(Outcome::Failed)?;
        let stored = shelf.vault.put(object, parts);
        shelf.failure = stored.err().filter(|it| matches!(it, VaultError::DiskFull | VaultError::Failed(_)));
        if stored == Err(VaultError::DiskFull) {
            shelf.retry_at.get_or_insert(cx.now + RETRY_AFTER);
        }
        stored.map_err(|error| match error {
            VaultError::Full { .. } | VaultError::DiskFull => Outcome::Full,
            _ => Outcome::Failed,
        })
    }

    /// Says why this keeper could not store the last object that it was sent.
    pub(crate) fn shelf_failure(&self) -> Option<String> {
        let why = match self.shelf.as_ref()?.failure? {
            VaultError::Failed(ErrorKind::NotFound) => "the directory is gone".to_owned(),
            VaultError::Failed(kind) => kind.to_string(),
            _ => "the disk is full".to_owned(),
        };
        let dir = self.keeps.as_ref()?.path().map(|dir| format!(" in {}", dir.display()));
        Some(format!("It cannot store what it is sent{}: {why}.", dir.unwrap_or_default()))
    }
}
