//! The segments in a store: which has which chunk, which of them count, and when one is removed.
//!
//! No program sees all writers. So a segment leaves in two steps (NODE-142). A manager first lists it as
//! *condemned* in the log. From then on it counts for nobody, and can still be read. The manager removes it
//! at a later renewal, by which it has the operations of all who relied on the segment before.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, Signed, Unverified};
use cs_proto::wire::{FoundChunk, Key32, MAX_NAMES, RETENTION_DAYS, split_ids};
use cs_store::segment::{SegmentInfo, object_name};
use minicbor::{Decode, Encode};

use super::Device;
use super::layout::{MAX_ENTRIES, ShardName, segment_prefix};
use super::ports::DAY_MS;
use super::site::{Site, Table};
use crate::segments::code_of;
use crate::{SEGMENTS_OF_CHUNK, Segment, inventory};

/// The fact how often the store has lost something.
const LOSSES: &[u8] = b"losses";

#[derive(Clone, Copy, Debug, Encode, Decode)]
struct Row {
    #[n(0)]
    total: u8,
    #[n(1)]
    enough: u8,
    #[n(2)]
    is_copies: bool,
    #[n(3)]
    shard_length: u32,
    /// Since when the renewals of this device have left it out, in Unix milliseconds.
    #[n(4)]
    unused_ms: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Shelf {
    rows: BTreeMap<Segment, Row>,
    pub(super) condemned: BTreeSet<Segment>,
    /// Each purged segment, with the manager that has ordered that.
    purged: BTreeMap<Segment, NodeId>,
    pub(super) losses: u64,
    /// The segments in use that were behind delete markers at the last survey.
    hidden: Vec<Segment>,
}

impl Shelf {
    pub(super) fn load(&mut self, device: &mut dyn Device, site: &mut Site) {
        site.each_row(device, Table::Segments, |_, segment, row| {
            self.rows.extend(Segment::try_from(segment).ok().zip(minicbor::decode(row).ok()));
        });
        site.each_row(device, Table::Purged, |_, segment, by| {
            let by = by.try_into().ok().and_then(|by| NodeId::from_bytes(by).ok());
            self.purged.extend(Segment::try_from(segment).ok().zip(by));
        });
        self.losses = site.row(device, Table::Facts, LOSSES).unwrap_or(0);
    }

    pub(super) fn has(&self, segment: &Segment) -> bool {
        self.rows.contains_key(segment)
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = Segment> {
        self.rows.keys().copied()
    }

    /// Counts a loss. The device then asks about all its files again.
    pub(super) fn note_loss(&mut self, device: &mut dyn Device, site: &Site) {
        self.losses += 1;
        site.save(device, Table::Facts, LOSSES, &self.losses);
    }

    /// Returns the device that purged a segment, if that device still manages the space.
    fn purger(&self, device: &dyn Device, segment: &Segment) -> Option<NodeId> {
        self.purged.get(segment).copied().filter(|by| device.manages(by))
    }

    pub(super) fn is_leaving(&self, device: &dyn Device, segment: &Segment) -> bool {
        self.condemned.contains(segment) || self.purger(device, segment).is_some()
    }

    pub(super) fn note_hidden(&mut self, device: &dyn Device, site: &Site) {
        let is_hidden = |segment: &Segment| site.under(segment_prefix(segment)).all(|(_, it)| it.is_hidden);
        self.hidden = self.rows.keys().filter(|it| is_hidden(it) && device.relies_on(it)).copied().collect();
    }

    /// Whether content was deleted that no member has given up.
    pub(super) fn has_foreign_deletions(&self) -> bool {
        self.hidden.iter().any(|it| !self.condemned.contains(it) && !self.purged.contains_key(it))
    }

    /// Lists a segment and its chunks.
    pub(super) fn add(&mut self, device: &mut dyn Device, site: &Site, info: &Signed<SegmentInfo>) {
        let (segment, total) = (object_name(&info.id(), Some(0)), info.coding.total() as u8);
        let enough = total - code_of(info.coding).map_or(0, |code| code.losses_survived() as u8);
        let row = Row {
            total,
            enough,
            is_copies: info.coding.is_copies(),
            shard_length: info.shard_length(),
            unused_ms: None,
        };
        device.records().put(&site.key(Table::Infos, &segment), info.bytes());
        list_chunks(device, site, &segment, info, true);
        site.save(device, Table::Segments, &segment, &row);
        self.rows.insert(segment, row);
    }

    /// Forgets a segment if the store has no object of it.
    pub(super) fn forget_if_gone(&mut self, device: &mut dyn Device, site: &Site, segment: &Segment) {
        if site.under(segment_prefix(segment)).next().is_none() && self.rows.remove(segment).is_some() {
            device.records().remove(&site.key(Table::Segments, segment));
            info_here(device, site, segment)
                .iter()
                .for_each(|info| list_chunks(device, site, segment, info, false));
            device.records().remove(&site.key(Table::Infos, segment));
        }
    }

    /// Returns the objects of a segment, each with the shards that it has, and whether it seems intact.
    /// All copies have the same bytes, so one object stands for any of them.
    pub(super) fn objects<'a>(&self, site: &'a Site, segment: &Segment) -> Vec<(&'a String, u64, bool)> {
        let Some(row) = self.rows.get(segment) else { return Vec::new() };
        let all = u64::MAX >> (64 - row.total);
        let named = site
            .under(segment_prefix(segment))
            .filter_map(|(name, it)| Some((name, ShardName::parse(name)?, it)));
        let described = named.map(|(name, ShardName { shard, info_length, .. }, object)| {
            let is_intact = !object.is_damaged && object.size == info_length + u64::from(row.shard_length);
            (name, if row.is_copies { all } else { all & 1 << shard }, is_intact)
        });
        described.collect()
    }

    /// Answers [`Keeping::Find`](cs_proto::wire::Keeping::Find).
    pub(super) fn find(&self, device: &mut dyn Device, site: &Site, names: &[u8]) -> Vec<FoundChunk> {
        let (mut claims, mut all) = (BTreeMap::new(), Vec::new());
        for name in split_ids(names) {
            let segments = device.records().get(&chunk_key(site, &name)).unwrap_or_else(|| name.to_vec());
            let found = |segment| {
                let claim = claims.entry(segment).or_insert_with(|| self.claim(device, site, &segment));
                claim.map(|claim| claim.found(name, segment))
            };
            let mut found = Vec::from_iter(split_ids(&segments).filter_map(found));
            found.sort_by_key(|it| it.shards == 0);
            all.extend(found.into_iter().take(SEGMENTS_OF_CHUNK));
        }
        all.truncate(MAX_NAMES);
        all
    }

    fn claim(&self, device: &dyn Device, site: &Site, segment: &Segment) -> Option<inventory::Row> {
        let Row { total, enough, .. } = *self.rows.get(segment)?;
        // A device that found what it has purged would purge it again (NODE-77).
        let is_held = || {
            !site.settings.hold.is_zero() && site.under(segment_prefix(segment)).all(|(_, it)| it.is_hidden)
        };
        if self.purger(device, segment) == Some(device.me()) && is_held() {
            return None;
        }
        let mut claim = inventory::Row { total, enough, ..Default::default() };
        for (_, shards, is_intact) in self.objects(site, segment) {
            *if is_intact && !self.is_leaving(device, segment) {
                &mut claim.shards
            } else {
                &mut claim.damaged
            } |= shards;
        }
        Some(inventory::Row { damaged: claim.damaged & !claim.shards, ..claim })
    }

    /// Notes the order of a manager to remove segments. Returns whether any was new.
    pub(super) fn purge(
        &mut self,
        device: &mut dyn Device,
        site: &Site,
        by: NodeId,
        segments: &[Segment],
    ) -> bool {
        let new = Vec::from_iter(segments.iter().filter(|it| self.purger(device, it).is_none()));
        if new.iter().any(|segment| self.has(segment) && device.relies_on(segment)) {
            self.note_loss(device, site);
        }
        for segment in &new {
            self.purged.insert(**segment, by);
            device.records().put(&site.key(Table::Purged, *segment), by.as_bytes());
        }
        !new.is_empty()
    }

    /// Takes the segments in use. Removes those that are still unused and were `announced` long enough
    /// ago. Returns the new list of the segments that this device condemns.
    pub(super) fn renew(
        &mut self,
        device: &mut dyn Device,
        site: &mut Site,
        in_use: &BTreeSet<Segment>,
        announced: &BTreeSet<Segment>,
    ) -> Vec<Key32> {
        let (now_ms, mut going, mut next) = (device.unix_ms(), Vec::new(), Vec::new());
        for (segment, row) in &mut self.rows {
            let unused_ms = (!in_use.contains(segment)).then(|| row.unused_ms.unwrap_or(now_ms).min(now_ms));
            if std::mem::replace(&mut row.unused_ms, unused_ms) != unused_ms {
                site.save(device, Table::Segments, segment, row);
            }
            let is_expired =
                unused_ms.is_some_and(|since| now_ms - since > u64::from(RETENTION_DAYS) * DAY_MS);
            if is_expired && announced.contains(segment) {
                site.remove(device, &segment_prefix(segment));
            }
            if self.condemned.contains(segment) && site.is_removing(&segment_prefix(segment)) {
                going.push(Key32(*segment));
            } else if is_expired {
                next.push(Key32(*segment));
            }
        }
        going.extend(next);
        going.truncate(MAX_ENTRIES);
        going.sort_unstable();
        going
    }

    /// Removes purged segments, and prolongs the locks of those that stay.
    pub(super) fn plan_chores(&self, device: &dyn Device, site: &mut Site) {
        for segment in self.rows.keys() {
            if self.purger(device, segment).is_some() {
                site.remove(device, &segment_prefix(segment));
            } else if !self.condemned.contains(segment) {
                site.lock(device, &segment_prefix(segment));
            }
        }
    }
}

/// Returns the info in some bytes, if a writer has signed it for this segment.
pub(super) fn accepted_info(
    device: &dyn Device,
    site: &Site,
    segment: &Segment,
    bytes: &[u8],
) -> Option<Signed<SegmentInfo>> {
    let info = Signed::<SegmentInfo>::from_bytes(bytes).ok()?;
    let is_it = object_name(&info.id(), Some(0)) == *segment && info.space == site.area.space;
    (is_it && device.was_ever_writer(&info.maker)).then_some(info)
}

pub(super) fn info_here(
    device: &mut dyn Device,
    site: &Site,
    segment: &Segment,
) -> Option<Signed<SegmentInfo>> {
    let bytes = device.records().get(&site.key(Table::Infos, segment))?;
    Some(Unverified::from_bytes(&bytes).ok()?.assume_verified())
}

fn chunk_key(site: &Site, name: &[u8; 32]) -> Vec<u8> {
    site.key(Table::Chunks, &name[..16])
}

/// Adds a segment to the records of its chunks, or takes it out of them.
fn list_chunks(device: &mut dyn Device, site: &Site, segment: &Segment, info: &SegmentInfo, is_there: bool) {
    /// Bounds a record if a writer stores one chunk again and again. The oldest segments stay.
    const MOST: usize = 256;
    for key in info.chunks.iter().map(|chunk| chunk_key(site, &chunk.name)) {
        let known = device.records().get(&key).unwrap_or_default();
        let others = Vec::from_iter(split_ids(&known).filter(|other| other != segment));
        match [is_there.then_some(*segment).as_slice(), &others[others.len().saturating_sub(MOST)..]].concat()
        {
            none if none.is_empty() => device.records().remove(&key),
            segments => device.records().put(&key, segments.as_flattened()),
        }
    }
}
