//! Stores sealed contents on a keeper, and reports its room and losses to members.
//!
//! The keeper trusts nobody. A member that may write must have signed the info of a segment. Each
//! shard must have the hash that the info names.

use std::time::Duration;

use cs_identity::{NodeId, Signed, Unverified};
use cs_proto::wire::{Keeping, Outcome, RETENTION_DAYS, split_ids};
use cs_shard::Zone;
use cs_store::segment::{SegmentInfo, object_name, parse_name};
use cs_store::vault::VaultError;

use crate::arrivals::Arrivals;
use crate::hold::{self, Hold, Release};
use crate::inventory::{self, Row, Walk};
use crate::refusal::Refusal;
use crate::segments::{code_of, info_name, info_names, shard_name, stored_info};
use crate::{AnyVault, Context, Offer, Segment, shards_in};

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

fn today(cx: &Context) -> u32 {
    u32::try_from(cx.unix_ms / (24 * 60 * 60 * 1000)).unwrap_or(u32::MAX)
}

/// The contents that a keeper stores for the members of a space.
#[derive(Default)]
pub(crate) struct Storage {
    /// `None` while the vault is closed.
    pub(crate) vault: Option<Box<dyn AnyVault>>,
    place: u64,
    /// How often shards were lost here, or could not be rebuilt.
    losses: u64,
    pub(crate) arrivals: Arrivals,
    /// When this keeper next reports its free room to members.
    offer_at: Option<Duration>,
    pub(crate) refusal: Option<Refusal>,
    pub(crate) hold: Hold,
    /// A segment whose info was here when it was last read or written. If that info disappears, the
    /// vault is probably gone.
    pub(crate) witness: Option<Segment>,
}

impl Storage {
    /// Takes a vault. Returns whether its size shows that it has changed while it was closed.
    pub(crate) fn open(&mut self, cx: &mut Context, vault: Box<dyn AnyVault>, place: &str) -> bool {
        // Without a name, a keeper is a place of its own until it knows its network.
        let place = Some(place.trim().to_lowercase()).filter(|place| !place.is_empty());
        Zone(self.place) = Zone::named(&place.unwrap_or_else(|| cx.me.to_string()));
        self.losses = cx.count(&[LOSSES, cx.space.as_bytes()].concat());
        let (used, before) = (vault.used(), cx.count(&[USED, cx.space.as_bytes()].concat()));
        self.vault = Some(vault);
        let has_adopted = used > before && self.adopt(cx);
        // With less, the vault is an older copy, or somebody removed files. With more, a disk that
        // was missing may be back.
        used < before || used > before && self.losses > 0 || has_adopted
    }

    /// Lists the segments that the vault has and the records lack, as after the disk has moved to
    /// another machine. Returns whether there were any.
    fn adopt(&self, cx: &mut Context) -> bool {
        let Some(vault) = &self.vault else { return false };
        let mut has_any = false;
        for name in vault.names(None).filter(|name| matches!(parse_name(name), Some((_, None)))) {
            let segment = shard_name(&name, 0);
            if inventory::shards_here(cx, &segment).is_none()
                && !hold::is_held(cx, &segment)
                && let Some(info) = self.read_object(name, 0, 0).and_then(|it| accepted_info(cx, &name, &it))
            {
                let held = (0..info.coding.total()).filter(|shard| self.has_files(&segment, 1 << shard));
                list_segment(cx, segment, &info, held.fold(0, |shards, shard| shards | 1 << shard));
                has_any = true;
            }
        }
        has_any
    }

    pub(crate) fn close(&mut self) {
        *self = Self { witness: self.witness, ..Self::default() };
    }

    pub(crate) fn set_place(&mut self, now: Duration, place: u64) {
        if std::mem::replace(&mut self.place, place) != place {
            self.offer_at.get_or_insert(now + TELL_AFTER);
        }
    }

    /// Returns the bytes that are used, and all bytes that may be used.
    pub(crate) fn use_of_room(&self) -> Option<(u64, u64)> {
        self.vault.as_ref().map(|vault| (vault.used(), vault.room()))
    }

    pub(crate) fn own_offer(&self) -> Option<Offer> {
        let (used, room) = self.use_of_room()?;
        let free = room.saturating_sub(used).min(self.refusal.map_or(u64::MAX, |refusal| refusal.free));
        Some(Offer { room, free, place: self.place, losses: self.losses })
    }

    /// Whether the vault has changed since the last offer.
    pub(crate) fn is_offer_due(&self) -> bool {
        self.offer_at.is_some()
    }

    /// Reports to all members how much room is free here.
    pub(crate) fn offer(&self, cx: &mut Context) {
        self.offer_to(cx, |_| true);
    }

    /// Does the same for some members.
    pub(crate) fn offer_to(&self, cx: &mut Context, is_chosen: impl Fn(&NodeId) -> bool) {
        let Some(Offer { room, free, place, losses }) = self.own_offer() else { return };
        for peer in cx.links().listeners().into_iter().filter(is_chosen) {
            let key = [OFFERS, cx.space.as_bytes(), peer.as_bytes()].concat();
            let number = cx.count(&key) + 1;
            cx.records.put(&key, &number.to_le_bytes());
            self.note_used(cx);
            cx.send(peer, Keeping::Offer { room, free, place, losses, number: Some(number) });
        }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        [self.offer_at, self.refusal.map(|refusal| refusal.retry_at), self.hold.review_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Stores the size of the vault, so that the next start notices a change.
    fn note_used(&self, cx: &mut Context) {
        if let Some(vault) = &self.vault {
            cx.records.put(&[USED, cx.space.as_bytes()].concat(), &vault.used().to_le_bytes());
        }
    }

    pub(crate) fn peer_gone(&mut self, peer: &NodeId) {
        self.arrivals.forget(peer);
    }

    /// Notes that shards were lost here. Members get the new number of losses, and then look
    /// for missing contents.
    pub(crate) fn report_loss(&mut self, cx: &mut Context) {
        let losses = cx.count(&[LOSSES, cx.space.as_bytes()].concat()) + 1;
        cx.records.put(&[LOSSES, cx.space.as_bytes()].concat(), &losses.to_le_bytes());
        self.note_used(cx);
        self.losses = losses;
        self.offer_at.get_or_insert(cx.now + TELL_AFTER);
    }

    pub(crate) fn on_timeout(&mut self, cx: &mut Context) {
        if let Some(refusal) = self.refusal.take_if(|refusal| refusal.retry_at <= cx.now) {
            self.refusal = self.vault.as_mut().and_then(|vault| refusal.retry(cx.now, vault.as_mut()));
            self.offer_at = Some(cx.now);
        }
        if self.hold.review_at.is_some_and(|at| at <= cx.now) {
            self.review_held(cx);
        }
        if self.offer_at.take_if(|at| *at <= cx.now).is_some() {
            self.offer(cx);
        }
    }

    /// Removes the held segments whose time is over, and keeps those whose order is void.
    fn review_held(&mut self, cx: &mut Context) {
        let mut hold = std::mem::take(&mut self.hold);
        hold.review(cx, |cx, segment, release| {
            match release {
                Release::Due => self.remove_segment(cx, &segment),
                Release::Void => cx.records.remove(&purged_key(cx, &segment)),
            }
            self.offer_at.get_or_insert(cx.now + TELL_AFTER);
        });
        self.hold = hold;
    }

    /// Takes the list of segments in use. After its last part, the others are marked as unused, and
    /// removed if they were marked 30 days ago, and the hold is over. The time since the last list
    /// does not count: a conflict stops the lists for months, and a file may have been deleted only
    /// yesterday.
    pub(crate) fn renew(&mut self, cx: &mut Context, segments: &[u8], is_last: bool) {
        let today = today(cx);
        for segment in split_ids(segments) {
            if let Some(row) =
                inventory::shards_here(cx, &segment).filter(|row| row.is_unused || row.day != today)
            {
                inventory::note_shards(cx, &segment, Row { is_unused: false, day: today, ..row });
            }
        }
        if !is_last {
            return;
        }
        let held_days = u32::try_from(self.hold.length.as_secs().div_ceil(24 * 60 * 60)).unwrap_or(u32::MAX);
        let mut walk = Walk::default();
        while let Some(segment) = inventory::next_segments(cx, &mut walk, 1).pop() {
            let Some(row) = inventory::shards_here(cx, &segment).filter(|row| row.day != today) else {
                continue;
            };
            if !row.is_unused || row.day > today {
                inventory::note_shards(cx, &segment, Row { is_unused: true, day: today, ..row });
            } else if RETENTION_DAYS.max(held_days) < today - row.day {
                self.remove_segment(cx, &segment);
            }
        }
        self.offer(cx);
    }

    /// Removes segments on the order of a manager, and refuses to store them again.
    pub(crate) fn purge(&mut self, cx: &mut Context, by: NodeId, segments: &[u8]) {
        for segment in split_ids(segments) {
            cx.records.put(&purged_key(cx, &segment), &[]);
            self.remove_ordered(cx, by, &segment);
        }
        self.offer(cx);
    }

    /// Removes a segment, since better ones have all its chunks. They count as in use.
    pub(crate) fn discard(&mut self, cx: &mut Context, by: NodeId, segment: &Segment, better: &[Segment]) {
        // An unused segment may be the half-empty one from which this one was repacked.
        let is_leaving = |it: &Segment| {
            is_purged(cx, it) || inventory::shards_here(cx, it).is_some_and(|row| row.is_unused)
        };
        if better.is_empty() || better.iter().any(|it| it[..31] == segment[..31] || is_leaving(it)) {
            return;
        }
        self.renew(cx, better.as_flattened(), false);
        if inventory::shards_here(cx, segment).is_some() {
            self.remove_ordered(cx, by, segment);
            self.offer_at.get_or_insert(cx.now + TELL_AFTER);
        }
    }

    fn remove_ordered(&mut self, cx: &mut Context, by: NodeId, segment: &Segment) {
        if !self.hold.delays(cx, segment, by) {
            self.remove_segment(cx, segment);
        }
    }

    fn remove_segment(&mut self, cx: &mut Context, segment: &Segment) {
        let row = inventory::shards_here(cx, segment).unwrap_or_default();
        if let Some(info) = self.info_here(segment) {
            inventory::unlist_chunks(cx, segment, &info);
        }
        let Some(vault) = &mut self.vault else { return };
        // A shard that could not be read is on the disk, and not in the row.
        let shards = (0..row.total.into()).map(|shard| shard_name(segment, shard));
        let is_gone = shards.chain(info_names(segment)).all(|object| vault.remove(&object).is_ok());
        if is_gone {
            // If the disk refuses, the next renewal tries again.
            inventory::unlist_segment(cx, segment);
        }
    }

    pub(crate) fn read_object(&self, object: [u8; 32], offset: u32, length: u32) -> Option<Vec<u8>> {
        let vault = self.vault.as_ref()?;
        if length == 0 && object == info_name(&object) {
            return stored_info(vault.as_ref(), &object);
        }
        // A damaged object counts as missing. The device that asks then tries another keeper.
        let found = if length == 0 { vault.get(&object) } else { vault.read(&object, offset, length) };
        found.ok().flatten()
    }

    /// Whether the files of these shards and of their info exist. It does not read them.
    pub(crate) fn has_files(&self, segment: &Segment, shards: u64) -> bool {
        let exists = |name| self.vault.as_ref().is_some_and(|it| matches!(it.read(&name, 0, 0), Ok(Some(_))));
        shards == 0
            || exists(info_name(segment)) && shards_in(shards).all(|it| exists(shard_name(segment, it)))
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
                self.offer_at.get_or_insert(cx.now + TELL_AFTER);
                Outcome::Kept
            }
            Err(outcome) => outcome,
        }
    }

    fn keep_info(&mut self, cx: &mut Context, object: [u8; 32], bytes: &[u8]) -> Result<(), Outcome> {
        let info = accepted_info(cx, &object, bytes).ok_or(Outcome::Refused)?;
        self.put_object(cx, &object, &[bytes])?;
        let segment = shard_name(&object, 0);
        self.witness = Some(segment);
        list_segment(cx, segment, &info, 0);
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
        let row = inventory::shards_here(cx, &segment).ok_or(Outcome::Refused)?;
        let info = self.info_here(&segment).ok_or(Outcome::Failed)?;
        let check = |at, part: &&[u8]| info.is_intact(shard, at, part).then(|| at + part.len() as u32);
        if parts.iter().try_fold(0, check) != Some(info.shard_length()) {
            return Err(Outcome::Refused);
        }
        self.put_object(cx, &object, parts)?;
        self.store_info_twice(&segment, &info);
        let (shards, damaged) = (row.shards | 1 << shard, row.damaged & !(1 << shard));
        inventory::note_shards(cx, &segment, Row { shards, damaged, ..row });
        Ok(())
    }

    /// Returns the info of a segment. It was verified before it was stored, and the vault checks
    /// its bytes at each reading.
    pub(crate) fn info_here(&self, segment: &Segment) -> Option<Signed<SegmentInfo>> {
        let bytes = self.read_object(info_name(segment), 0, 0)?;
        Some(Unverified::<SegmentInfo>::from_bytes(&bytes).ok()?.assume_verified())
    }

    /// Writes the copies of an info that are damaged or missing, if this disk alone can restore the segment.
    pub(crate) fn store_info_twice(&mut self, segment: &Segment, info: &Signed<SegmentInfo>) {
        let Some(vault) = self.vault.as_mut().filter(|_| info.coding.is_copies()) else { return };
        for name in info_names(segment) {
            if !matches!(vault.get(&name), Ok(Some(_))) {
                // If the disk refuses, the next patrol tries again.
                let _ = vault.put_beyond_room(&name, info.bytes());
            }
        }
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
        match self.vault.as_ref()?.read(&shard_name(segment, shard), 0, length) {
            Ok(data) => data.map(|data| info.is_some_and(|info| info.is_intact(shard, 0, &data))),
            Err(VaultError::Failed(_)) => None,
            Err(_) => Some(false),
        }
    }

    /// Removes the damaged shards of a segment, which the intact shards of keepers can replace.
    pub(crate) fn remove_damaged(&mut self, cx: &mut Context, segment: &Segment, row: Row) {
        let Some(vault) = &mut self.vault else { return };
        if shards_in(row.damaged).all(|shard| vault.remove(&shard_name(segment, shard)).is_ok()) {
            self.offer_at.get_or_insert(cx.now + TELL_AFTER);
            inventory::note_shards(cx, segment, Row { damaged: 0, ..row });
        }
    }

    fn put_object(&mut self, cx: &Context, object: &[u8; 32], parts: &[&[u8]]) -> Result<(), Outcome> {
        let vault = self.vault.as_mut().ok_or(Outcome::Failed)?;
        let stored = vault.put(object, parts);
        self.refusal =
            Refusal::after(self.refusal, cx.now, parts.iter().map(|part| part.len()).sum(), stored);
        if self.refusal.is_some() {
            self.offer_at.get_or_insert(cx.now + TELL_AFTER);
        }
        stored.map_err(|error| match error {
            VaultError::Full { .. } | VaultError::DiskFull => Outcome::Full,
            _ => Outcome::Failed,
        })
    }
}

/// Returns the info in an object, if this keeper may store it.
fn accepted_info(cx: &Context, object: &[u8; 32], bytes: &[u8]) -> Option<Signed<SegmentInfo>> {
    let info = Signed::<SegmentInfo>::from_bytes(bytes).ok()?;
    // The segments of a revoked member stay in use, and must be repaired like all others.
    let is_valid = object_name(&info.id(), None) == *object
        && info.space == cx.space
        && cx.members.was_ever_writer(&info.maker);
    (is_valid && !is_purged(cx, object)).then_some(info)
}

pub(crate) fn is_purged(cx: &Context, object: &[u8; 32]) -> bool {
    cx.records.get(&purged_key(cx, object)).is_some()
}

fn purged_key(cx: &Context, object: &[u8; 32]) -> Vec<u8> {
    [PURGED, cx.space.as_bytes(), &object[..31]].concat()
}

/// Lists a segment and its chunks. If it is new, it has these shards here.
fn list_segment(cx: &mut Context, segment: Segment, info: &SegmentInfo, shards: u64) {
    if inventory::shards_here(cx, &segment).is_none() {
        let total = info.coding.total() as u8;
        let enough = total - code_of(info.coding).map_or(0, |code| code.losses_survived() as u8);
        inventory::note_shards(cx, &segment, Row { shards, enough, total, day: today(cx), ..Row::default() });
    }
    inventory::list_chunks(cx, segment, info);
}
