//! Layer 5: the backup. *Keepers* are machines that store a space for its members and cannot read
//! it (NODE-20).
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
//! The keeper's own role and the audits are in [`cs_keeper`]. This module runs them, and has the
//! jobs of a device:
//!
//! | Module | What it does |
//! |---|---|
//! | `dispatch` | gives each input to its job |
//! | `client` | sends the questions of all jobs, and passes results between them |
//! | `view` | has what the jobs read of the space |
//! | `terms` | makes this machine a keeper |
//! | `vault` | opens its vault, and stops while the disk is missing |
//! | `history` | copies statements and operations into the vault |
//! | `disks` | reads such vaults for a recovery |
//! | `stores` | knows where the disks and buckets are that count as keepers |
//! | `mending` | copies shards to and from them |
//! | `resealing` | makes such shards from the folder |
//! | `whole_shards` | reads shards for that, and for `repacking` |
//! | `search` | chooses the files about which keepers are asked next |
//! | `batch` | has these files, and their chunks page by page |
//! | `uploads` | finds the contents that keepers lack |
//! | `reservations` | lets only one device send a chunk |
//! | `duplicates` | frees segments whose chunks are all in better ones |
//! | `answers` | chooses the segment that this device relies on for a chunk |
//! | `packing` | compresses chunks before they are sealed |
//! | `sender` | packs chunks into segments, and sends their shards |
//! | `confirmed` | knows which versions the keepers have confirmed |
//! | `backups` | tells the disks, the buckets and the machines apart |
//! | `reports` | remembers what each of these had, and informs the other devices |
//! | `sweep` | finds what is in use, and packs half-empty segments again |
//! | `renewal` | reports weekly what is in use, so that keepers can remove the rest |
//! | `clearing` | removes the chunks of a purged path from keepers |
//! | `repacking` | stores the other chunks of their segments again |
//! | `purged_segments` | passes on which segments a purge has removed |
//! | `handover` | has a keeper copy its shards before it is revoked |
//! | `checks` | checks what keepers store now, for `cosync safe` |
//! | `inventory` | asks each backup for all kept versions, for such a check |
//! | `once_stored` | remembers which backups have ever had a version |
//! | `verifying` | reads all that a recovery would, for such a check |
//! | `lookup` | finds the chunks of versions, and their segments |
//! | `guesses` | chooses the names under which a chunk is looked for first |
//! | `downloads` | fetches chunks from keepers |
//! | `sources` | chooses the shards to read, and computes missing bytes from others |
//! | `flow` | measures how fast a keeper sends |
//! | `recoverable` | warns if no recovery key leads to the keepers |
//! | `advice` | warns if there are too few keepers, or too many in one place |

mod advice;
mod answers;
mod backups;
mod batch;
mod checks;
mod clearing;
mod client;
mod confirmed;
mod disks;
mod dispatch;
mod downloads;
mod duplicates;
mod flow;
mod guesses;
mod handover;
mod history;
mod inventory;
mod lookup;
mod mending;
mod once_stored;
mod packing;
pub(crate) mod purged_segments;
pub(crate) mod recoverable;
mod renewal;
mod repacking;
mod reports;
mod resealing;
mod reservations;
mod search;
mod sender;
mod sources;
pub(crate) mod stores;
mod sweep;
mod terms;
mod uploads;
mod vault;
mod verifying;
mod view;
mod whole_shards;

use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_keeper::{Offer, ShardStore};

use crate::base::context::Context;
use crate::files::tree::PathNode;
use crate::replica::Replica;
use crate::replica::replication::Links;
use checks::Checks;
use clearing::Clearing;
use client::Client;
use disks::Disks;
use downloads::Downloads;
use handover::Handover;
use renewal::Renewal;
use reservations::Reservations;
use uploads::Uploads;
use vault::VaultState;

pub(crate) use answers::is_sound;
pub(crate) use backups::BackupId;
pub(crate) use checks::CheckPlan;
pub(crate) use clearing::Order;
pub(crate) use confirmed::{RECENT, Record, possible_spare};
pub(crate) use cs_keeper::is_keeper;
pub(crate) use disks::KeeperDisk;
pub(crate) use downloads::KEEPERS;
pub(crate) use history::Items;
pub(crate) use packing::outdated_problems;
pub(crate) use sender::spreads_over_stores;
pub(crate) use terms::KeeperTerms;
pub(crate) use view::{OldVersion, View, patience_ms};

/// A member's knowledge of the keepers of a space, and its work with them. After each call that
/// takes a [`View`], the caller must call [`Keepers::finish`].
#[derive(Default)]
pub(crate) struct Keepers {
    client: Client,
    uploads: Uploads,
    downloads: Downloads,
    pub(crate) disks: Disks,
    pub(crate) stores: stores::StoreNews,
    pub(crate) reports: reports::Reports,
    mending: mending::Mending,
    renewal: Renewal,
    clearing: Clearing,
    checks: Checks,
    handover: Option<Handover>,
    /// What this machine offers if it stores the space for others.
    terms: Option<KeeperTerms>,
    store: ShardStore,
    vault: VaultState,
    reservations: Reservations,
    /// When a keeper last connected or left, or the space was opened.
    pub(crate) changed_at: Duration,
}

/// What the space must do for the work with keepers.
pub(crate) enum Action {
    /// Read a chunk from the folder, and give it to [`Keepers::take_own_chunk`].
    ReadChunk(ChunkId),
    /// Take a fetched chunk. `None` means that the connected keepers do not have it.
    Deliver { chunk: ChunkId, data: Option<Vec<u8>> },
    /// Ask again for chunks that nobody had. A keeper may have them now.
    FetchAgain,
    /// Take a chunk that was read back from keepers. `None` means that they do not have it.
    WasRead { chunk: ChunkId, data: Option<Vec<u8>> },
    /// Take statements and operations that the directory of this keeper has, and its store lacks.
    TakeHistory(Items),
    /// Send a new summary.
    Summarize,
}

impl Keepers {
    pub(crate) fn new(now: Duration) -> Self {
        Self { changed_at: now, ..Self::default() }
    }

    /// Loads the confirmations and the distrusted keepers of earlier runs.
    pub(crate) fn load(&mut self, cx: &Context, replica: &Replica) {
        self.uploads.confirmed.load(cx, &replica.id);
        self.reports.load(cx, &replica.id);
        self.uploads.broken = answers::broken_segments(cx, &replica.id);
        self.client.roster.load(&cx.store, &replica.id, replica.members.all_keepers());
    }

    /// Returns the connected members that store the space, and whose vault is open.
    pub(crate) fn connected(&self, links: &Links) -> Vec<NodeId> {
        self.client.roster.connected(links)
    }

    /// Whether one backup has confirmed all chunks of a version.
    pub(crate) fn is_complete_in(&self, version: &OpId, backup: BackupId) -> bool {
        self.record(version)
            .is_some_and(|it| it.complete_in & self.uploads.confirmed.numbering.bit(backup) != 0)
    }

    /// Returns [`KEEPERS`] and its window if a keeper is connected, or its disk is being read.
    pub(crate) fn as_peer(&self, replica: &Replica, links: &Links) -> Option<(NodeId, u64)> {
        let has_any = !self.connected(links).is_empty() || !self.disks.is_empty();
        (has_any && replica.keys.storage().is_some()).then(|| (*KEEPERS, self.downloads.window(links)))
    }

    /// Whether a keeper has failed audits, so that its shards do not count.
    pub(crate) fn distrusts(&self, keeper: &NodeId) -> bool {
        self.client.roster.distrusts(keeper)
    }

    pub(crate) fn offer_of(&self, keeper: &NodeId) -> Option<&Offer> {
        self.client.roster.offers().get(keeper)
    }

    /// Returns what this machine stores for others.
    pub(crate) fn store(&self) -> &ShardStore {
        &self.store
    }

    /// Returns the record of a file's newest content. `None` if keepers may not have all of it.
    pub(crate) fn confirmation(&self, node: &PathNode) -> Option<Record> {
        self.record(&node.winner()?.id)
    }

    pub(crate) fn record(&self, version: &OpId) -> Option<Record> {
        self.uploads.confirmed.record(version)
    }

    /// Whether keepers have confirmed a version since it was last doubted.
    pub(crate) fn is_confirmed(&self, version: &OpId) -> bool {
        !self.uploads.confirmed.is_open(version)
    }

    /// Returns how often confirmations have changed since the start.
    pub(crate) fn confirmation_changes(&self) -> u64 {
        self.uploads.confirmed.changes
    }

    /// Returns a number that grows whenever a confirmation is replaced or removed.
    pub(crate) fn retracted_confirmations(&self) -> u64 {
        self.uploads.confirmed.retractions
    }

    /// Whether the keepers have answered about all files of the last search.
    pub(crate) fn is_search_over(&self) -> bool {
        self.uploads.is_search_over()
    }

    /// Whether content is on its way to keepers.
    pub(crate) fn is_sending(&self) -> bool {
        !self.uploads.sender.is_idle() || self.mending.is_busy()
    }

    /// Plans a search after a change. There may be contents that keepers lack.
    pub(crate) fn store_soon(&mut self, now: Duration) {
        self.uploads.store_soon(now, &self.client);
    }

    /// Asks the keepers about all files again, without a delay.
    pub(crate) fn confirm_again(&mut self, cx: &mut Context, view: &View<'_>) {
        self.stores.wants_survey = true;
        self.uploads.confirm_again(cx, view, &mut self.client);
    }

    /// Makes a renewal due now, so that stored content gets the redundancy of a new policy.
    pub(crate) fn renew_now(&mut self, cx: &mut Context, space: &SpaceId) {
        self.renewal.renew_now(cx, space);
    }

    /// Notes that a path has a new version.
    pub(crate) fn note_changed(&mut self, path: &RelPath) {
        search::note_changed(&mut self.uploads.confirmed, path);
    }

    /// Returns the Unix time in milliseconds since which keepers lack no old version.
    pub(crate) fn complete_since(&self, cx: &Context, space: &SpaceId) -> u64 {
        renewal::complete_since(cx, space)
    }

    /// Forgets all confirmations if they rely on a keeper that was revoked.
    pub(crate) fn heed_revoked(&mut self, cx: &mut Context, replica: &Replica) {
        self.rely_only_on(cx, replica, &replica.members.all_keepers());
    }

    fn rely_only_on(&mut self, cx: &mut Context, replica: &Replica, keepers: &[NodeId]) {
        if confirmed::rely_only_on(cx, &replica.id, keepers) {
            self.uploads.forget_confirmed(cx, replica, &mut self.client);
        }
    }
}
