//! Records which versions the keepers have confirmed to store (NODE-38).
//!
//! `cosync safe` and `leave --delete-files` rely on these records. So a record comes only from the
//! keepers' answers about every chunk of a version, and never from what this device has sent.
//!
//! - All records are **forgotten** when a keeper may have lost something: it reports a loss, was
//!   restored from a backup, fails audits, was revoked, or stays away.
//! - Records are **doubted** when keepers may have more shards than before, for the weekly
//!   `renewal`, and before they are too old to count. The keepers are then asked again. A doubted
//!   record counts until they have answered.
//!
//! A keeper *stays away* if it is absent for twice its usual absence, while this device reaches
//! other keepers. That time is at least an hour, and at most a week.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::wire::Listed;

use crate::backup::answers::Margin;
use crate::backup::backups::{BackupId, Numbering};
use crate::backup::batch::File;
use crate::backup::client::Client;
use crate::backup::sender::default_code;
use crate::backup::{View, once_stored};
use crate::base::context::{Context, at_the_latest};
use crate::replica::Replica;

/// The key prefix of records, followed by the space's ID and the first 8 bytes of the version's ID.
const RECORD: &[u8] = b"kept/";

/// The key prefix of the keepers that the records rely on. The IDs of the space and the keeper
/// follow. The row has the keeper's number of losses, and the number of its last offer.
const RELIED_ON: &[u8] = b"kept-losses/";

/// The time that keepers have to spread their shards, after a keeper connected or was lost.
const DOUBT_AFTER: Duration = Duration::from_secs(10 * 60);

/// Keepers count as quiet if they have stored nothing for this time, plus [`QUIET_FOR_RECORD`] for
/// each record. So asking about all records takes only a small share of the time.
const QUIET_AFTER: Duration = Duration::from_secs(5);
const QUIET_FOR_RECORD: Duration = Duration::from_millis(2);

/// How many times the wait doubles, up to about two days. After that, only the weekly renewal asks
/// the keepers again.
const DOUBTS: u32 = 8;

/// Records are doubted at this age, a day before they stop counting.
const OLD_MS: u64 = RECENT.as_millis() as u64 - 24 * 60 * 60 * 1000;

/// Their age is checked this long after a keeper connected, and then at this interval.
const AGE_AFTER: Duration = Duration::from_secs(30);
const AGE_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

/// The records of a space.
#[derive(Default)]
pub(super) struct Confirmed {
    records: BTreeMap<u64, Record>,
    pub(super) numbering: Numbering,
    /// The versions whose records do not say which backup has them, as those of earlier releases.
    unattributed: Vec<u64>,
    /// All paths with an open version, and perhaps some more. `None` if they are many, or not known.
    pub(super) open_paths: Option<BTreeSet<RelPath>>,
    /// How often records have changed since the start.
    pub(super) changes: u64,
    /// How many of these changes have replaced or removed a record.
    pub(super) retractions: u64,
    /// When records with little redundancy are doubted.
    doubt_at: Option<Duration>,
    /// How many times records were doubted since the keepers last changed. The wait doubles each
    /// time.
    doubts: u32,
    /// When such records are doubted because keepers have stored something, and are quiet again.
    quiet_at: Option<Duration>,
    /// When old records are doubted.
    age_at: Option<Duration>,
}

/// The answer of the keepers about one version.
#[derive(Clone, Copy)]
pub(crate) struct Record {
    pub(crate) margin: Margin,
    pub(crate) holders: KeeperFilter,
    /// The backups that lack none of its chunks, as bits of the [`Numbering`].
    pub(super) complete_in: u64,
    /// When they answered, in seconds since 1970. The store has whole minutes.
    unix_s: u32,
    is_doubted: bool,
}

impl Record {
    pub(crate) fn unix_ms(&self) -> u64 {
        u64::from(self.unix_s) * 1000
    }
}

/// A Bloom filter of keepers. With one keeper in it, about one other in 70,000 matches falsely.
#[derive(Clone, Copy, Default)]
pub(crate) struct KeeperFilter(u64);

impl KeeperFilter {
    pub(super) fn insert(&mut self, keeper: &NodeId) {
        self.0 |= Self::bits(keeper);
    }

    pub(crate) fn may_contain(self, keeper: &NodeId) -> bool {
        Self::bits(keeper) & !self.0 == 0
    }

    fn bits(keeper: &NodeId) -> u64 {
        keeper.as_bytes().iter().take(4).fold(0, |bits, byte| bits | (1 << (byte % 64)))
    }
}

impl Confirmed {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.doubt_at.into_iter().chain(self.quiet_at).chain(self.age_at).min()
    }

    pub(super) fn record(&self, version: &OpId) -> Option<Record> {
        self.records.get(&Listed::short(version)).copied()
    }

    /// Returns the bits of the backups that have ever had a version.
    pub(super) fn once_in(&self, cx: &Context, space: &SpaceId, version: &OpId) -> u64 {
        once_stored::backups(cx, space, Listed::short(version))
            | self.record(version).map_or(0, |it| it.complete_in)
    }

    /// Whether the keepers must be asked about a version.
    pub(super) fn is_open(&self, version: &OpId) -> bool {
        self.records.get(&Listed::short(version)).is_none_or(|record| record.is_doubted)
    }

    pub(super) fn doubt_all(&mut self) {
        self.open_paths = None;
        self.records.values_mut().for_each(|record| record.is_doubted = true);
    }

    /// Notes that a keeper has stored something, which may be a rebuilt shard.
    pub(super) fn keeper_has_more(&mut self, now: Duration) {
        self.quiet_at = Some(now + QUIET_AFTER + QUIET_FOR_RECORD * self.records.len() as u32);
    }

    pub(super) fn doubt_soon(&mut self, now: Duration) {
        let at = now + DOUBT_AFTER;
        at_the_latest(&mut self.doubt_at, at);
        at_the_latest(&mut self.age_at, now + AGE_AFTER);
        self.doubts = 0;
    }

    /// Loads the records of earlier runs.
    pub(super) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let record = |(key, row): (Vec<u8>, Vec<u8>)| {
            let (&spare, rest) = row.split_first()?;
            let (minute, keepers) = rest.split_first_chunk()?;
            // A short row does not have the number of keepers, so they are asked again.
            let margin = Margin { spare, keepers: *keepers.first().unwrap_or(&spare.saturating_add(1)) };
            // Released versions read the holders from the end of the row. Without them, any keeper may be one.
            let mut words = keepers.as_rchunks().1.iter().rev().map(|it| u64::from_le_bytes(*it));
            let record = Record {
                margin,
                holders: KeeperFilter(words.next().unwrap_or(u64::MAX)),
                complete_in: words.next().unwrap_or(0),
                unix_s: u32::from_le_bytes(*minute).saturating_mul(60),
                is_doubted: keepers.is_empty(),
            };
            Some((u64::from_le_bytes(*key.last_chunk()?), record))
        };
        let rows = cx.store.local_prefix(&[RECORD, space.as_bytes()].concat());
        self.numbering = Numbering::load(cx, space);
        self.records = rows.into_iter().filter_map(record).collect();
        let unattributed = self.records.iter().filter(|(_, record)| record.complete_in == 0);
        self.unattributed = unattributed.map(|(version, _)| *version).collect();
    }

    /// Notes that the only backup of a space has had each version with a record.
    pub(super) fn attribute(&mut self, cx: &mut Context, replica: &Replica) {
        let versions = std::mem::take(&mut self.unattributed);
        if let [only] = BackupId::all(&replica.members)[..] {
            let bit = self.numbering.bit(only);
            versions.into_iter().for_each(|version| once_stored::add(cx, &replica.id, version, bit));
        }
    }

    /// Takes the answer of the keepers about a version.
    pub(super) fn note_answer(&mut self, cx: &mut Context, space: &SpaceId, file: &File) {
        let File { ref version, margin, holders, complete_in, .. } = *file;
        let key = record_key(space, Listed::short(version));
        self.changes += 1;
        self.retractions += u64::from(self.record(version).is_some());
        let before = self.record(version).map_or(0, |it| it.complete_in);
        once_stored::add(cx, space, Listed::short(version), before & !margin.map_or(0, |_| complete_in));
        let records = &mut self.records;
        if let Some(margin) = margin {
            let unix_s = u32::try_from(cx.unix_ms() / 1000).unwrap_or(u32::MAX);
            let (record, minute) =
                (Record { margin, holders, complete_in, unix_s, is_doubted: false }, unix_s / 60);
            if records.insert(Listed::short(version), record).is_none() {
                // A keeper that missed its shard gets it from the others later.
                self.doubt_at.get_or_insert(cx.now + DOUBT_AFTER);
            }
            cx.store.put_local(
                &key,
                &[
                    &[margin.spare][..],
                    &minute.to_le_bytes(),
                    &[margin.keepers],
                    &complete_in.to_le_bytes(),
                    &holders.0.to_le_bytes(),
                ]
                .concat(),
            );
        } else if records.remove(&Listed::short(version)).is_some() {
            self.open_paths = None;
            cx.store.remove_local(&key);
        }
    }

    /// Removes the records that the keepers have not confirmed again.
    pub(super) fn forget_doubted(&mut self, cx: &mut Context, space: &SpaceId) {
        let records = std::mem::take(&mut self.records).into_iter();
        let (doubted, others): (BTreeMap<_, _>, _) = records.partition(|(_, record)| record.is_doubted);
        self.records = others;
        self.changes += 1;
        self.retractions += 1;
        for (version, record) in doubted {
            once_stored::add(cx, space, version, record.complete_in);
            cx.store.remove_local(&record_key(space, version));
        }
    }

    /// Doubts the records that are due. Returns whether a search is needed.
    pub(super) fn on_timeout(&mut self, cx: &Context, view: &View<'_>, client: &Client) -> bool {
        self.doubt_old(cx) | self.doubt_weak(cx, view, client)
    }

    fn doubt_old(&mut self, cx: &Context) -> bool {
        if self.age_at.is_none_or(|at| at > cx.now) {
            return false;
        }
        self.age_at = Some(cx.now + AGE_INTERVAL);
        let old = self.records.values_mut().filter(|it| cx.unix_ms().abs_diff(it.unix_ms()) >= OLD_MS);
        let has_old = old.map(|record| record.is_doubted = true).count() > 0;
        self.open_paths.take_if(|_| has_old);
        has_old
    }

    /// Asks the keepers again about versions that have less redundancy than these keepers allow.
    /// That is done after keepers have stored something, and at growing intervals while there are
    /// such versions. Returns whether a search is needed.
    fn doubt_weak(&mut self, cx: &Context, view: &View<'_>, client: &Client) -> bool {
        let Self { doubt_at, quiet_at, .. } = self;
        let [is_due, is_quiet] = [doubt_at, quiet_at].map(|at| at.take_if(|at| *at <= cx.now).is_some());
        if !is_due && !is_quiet {
            return false;
        }
        let (possible, are_all_here) =
            (possible_spare(view.replica), client.roster.expected_back(view, cx.unix_ms()).is_empty());
        let Self { records, numbering, doubt_at, doubts, .. } = self;
        *doubts += u32::from(is_due);
        let mut has_weak = false;
        for record in records.values_mut().filter(|record| usize::from(record.margin.spare) < possible) {
            // Without the answer of a keeper, its shards would seem to be missing.
            record.is_doubted |= are_all_here;
            has_weak = true;
        }
        let members = &view.replica.members;
        let connected = BackupId::among(members, &client.roster.trusted(view.links));
        for bit in connected.into_iter().filter(|_| members.has_stores()).map(|it| numbering.bit(it)) {
            for record in records.values_mut().filter(|record| record.complete_in & bit == 0) {
                (record.is_doubted, has_weak) = (true, true);
            }
        }
        if is_due && has_weak {
            *doubt_at = (*doubts <= DOUBTS).then(|| cx.now + DOUBT_AFTER * (1 << *doubts));
        }
        self.open_paths.take_if(|_| has_weak);
        is_due || has_weak
    }
}

/// Notes an offer, and returns whether it shows a loss or a restored backup. An *offer* is a
/// keeper's report of its room and losses. The keeper sends a new offer, with a higher number,
/// after it has stored something. So a repeated number shows a restored backup.
pub(super) fn note_offer(
    cx: &mut Context,
    space: &SpaceId,
    keeper: &NodeId,
    losses: u64,
    number: Option<u64>,
) -> bool {
    let key = [RELIED_ON, space.as_bytes(), keeper.as_bytes()].concat();
    let row = cx.store.local(&key).unwrap_or_default();
    cx.store.put_local(&key, &[losses, number.unwrap_or(0)].map(u64::to_le_bytes).concat());
    let [known_losses, last] = row.as_chunks::<8>().0 else { return false };
    let is_restored = number.is_some_and(|number| number <= u64::from_le_bytes(*last));
    is_restored || losses != u64::from_le_bytes(*known_losses)
}

/// Stops relying on all keepers but these. Returns whether the records relied on another one.
pub(super) fn rely_only_on(cx: &mut Context, space: &SpaceId, keepers: &[NodeId]) -> bool {
    let mut others = cx.store.local_prefix(&[RELIED_ON, space.as_bytes()].concat());
    others.retain(|(key, _)| !keepers.iter().any(|keeper| key.ends_with(keeper.as_bytes())));
    others.iter().for_each(|(key, _)| cx.store.remove_local(key));
    !others.is_empty()
}

/// Returns how many keepers may fail without a loss, with the default code.
pub(crate) fn possible_spare(replica: &Replica) -> usize {
    let keepers = replica.members.all_keepers().len();
    default_code(&replica.members, keepers).losses_survived().min(keepers.saturating_sub(1))
}

fn record_key(space: &SpaceId, version: u64) -> Vec<u8> {
    [RECORD, space.as_bytes(), &version.to_le_bytes()].concat()
}

/// How long the report of a device or keeper counts, unless the user chooses another time.
pub(crate) const RECENT: Duration = Duration::from_secs(7 * 24 * 60 * 60);
