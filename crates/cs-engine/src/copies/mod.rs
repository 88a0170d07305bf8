//! Finds the files that would be lost with this device, for `cosync safe`.
//!
//! A file is safe if another device had everything at some time after the file last changed, or if
//! keepers have confirmed all its chunks.
//! Documents and empty files are complete in their operations. They are safe if another member has
//! all operations.

mod risk;

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, IGNORE_FILE, RelPath};
use cs_identity::NodeId;
use cs_proto::api::{FileSafety, Keeper, Safety};
use cs_proto::build;

pub(crate) use risk::{Risk, RiskCache};

use crate::context::Context;
use crate::documents::Documents;
use crate::files::tree::{Totals, Tree};
use crate::keepers::{Keepers, MOST_PATIENCE_MS, Record};
use crate::members::Members;
use crate::replica::Replica;
use crate::replication::seen::Seen;
use crate::replication::{Links, Summary};
use crate::reports::show;

/// What the rules about copies read of a space.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) links: &'a Links,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) seen: &'a Seen,
    /// The devices that this one does not dial, since the space is large.
    pub(crate) distant: &'a BTreeSet<NodeId>,
    pub(crate) keepers: &'a Keepers,
    pub(crate) summary: Summary,
    /// Content in the folder that neither a valid operation nor a draft describes.
    pub(crate) unshared: Vec<(&'a RelPath, Totals)>,
}

/// A file or document.
struct Item {
    path: RelPath,
    /// Whether this device does not keep it.
    is_elsewhere: bool,
    /// Whether its newest content is on this device.
    is_here: bool,
    /// The bytes in its chunks.
    size: u64,
    /// The hybrid clock of its last change.
    clock: u64,
    /// What keepers have confirmed.
    record: Option<Record>,
}

impl View<'_> {
    /// Returns how safe the files at and below a path are, or all files. The caller adds
    /// `devices`, `unchecked` and `warning`.
    pub(crate) fn safety(&self, cx: &Context, only: Option<&RelPath>) -> Safety {
        let is_asked = |path: &RelPath| only.is_none_or(|only| only.holds(path));
        let mut safety = Safety::default();
        let mut own = self.own_changes();
        own.retain(|path, _| is_asked(path));
        (safety.files, safety.bytes) = (own.len() as u64, own.values().map(|size| size.bytes).sum());
        let keepers_count = has_recent_keeper(cx, &self.replica.members, self.links, self.seen);
        let (keepers_are_in_sync, lacking) =
            (keepers_count && !self.keepers_in_sync().is_empty(), self.least_lacking());
        safety.examples = own.keys().take(Safety::EXAMPLES).map(|path| show(path)).collect();
        let (mut alone, mut unkept) = (own.len() as u64, 0);
        let (held_until, mut newest) = (self.held_by_any_until(), 0);
        for Item { path, is_elsewhere, size, clock, record, .. } in
            self.contents().filter(|item| is_asked(&item.path) && !own.contains_key(&item.path))
        {
            newest = newest.max(clock);
            safety.files += 1;
            safety.bytes += size;
            match record.filter(|_| keepers_count) {
                Some(record) => safety.add_kept(size, record.margin.spare.into(), record.unix_ms()),
                None if size == 0 && keepers_are_in_sync => safety.files_kept += 1,
                None if Some(clock) <= held_until => {}
                None if lacking != Some(0) && is_elsewhere => {
                    safety.unaccounted += u64::from(lacking.is_none());
                }
                None if lacking.is_none() => {
                    alone += 1;
                    safety.examples.extend((safety.examples.len() < Safety::EXAMPLES).then(|| show(&path)));
                }
                None if size > 0 => unkept += 1,
                None => {}
            }
        }
        // If another device has only some of the files, this device knows how many but not which.
        safety.only_here = alone + lacking.unwrap_or(0).min(unkept);
        let has_all = |(_, until): &(NodeId, u64)| own.is_empty() && *until >= newest;
        safety.whole_on = self.held_until().filter(has_all).map(|(device, _)| device.to_string()).collect();
        safety.ignores = RelPath::new(IGNORE_FILE).is_ok_and(|path| self.tree.has(&path));
        safety.keepers = self.replica.members.all_keepers().iter().map(|id| self.keeper(id)).collect();
        safety.no_room = self.keepers.no_room_notice(self.tree);
        safety
    }

    /// Returns where each file at and below a path is, or each of all files.
    pub(crate) fn safety_of_each(&self, cx: &Context, only: Option<&RelPath>) -> Vec<FileSafety> {
        let is_asked = |path: &RelPath| only.is_none_or(|only| only.holds(path));
        let (own, devices) = (self.own_changes(), Vec::from_iter(self.held_until()));
        let (keepers_count, in_sync) =
            (has_recent_keeper(cx, &self.replica.members, self.links, self.seen), self.keepers_in_sync());
        let as_operation =
            in_sync.iter().min().map(|seen| (in_sync.len() as u64, in_sync.len() as u64 - 1, *seen));
        let shared = self.contents().filter(|item| is_asked(&item.path) && !own.contains_key(&item.path));
        let shared = shared.map(|item| {
            let as_shards =
                item.record.map(|it| (it.margin.keepers.into(), it.margin.spare.into(), it.unix_ms()));
            let kept = if item.size == 0 { as_operation } else { as_shards }.filter(|_| keepers_count);
            let whole_on = devices.iter().filter(|(_, until)| *until >= item.clock);
            build!(FileSafety {
                path: show(&item.path),
                here: item.is_here,
                whole_on: whole_on.map(|(device, _)| device.to_string()).collect(),
                keepers: kept.map_or(0, |(keepers, ..)| keepers),
                may_be_lost: kept.map(|(_, spare, _)| spare),
                confirmed_unix_ms: kept.map(|(.., unix_ms)| unix_ms),
            })
        });
        let alone = own.keys().filter(|path| is_asked(path));
        let alone = alone.map(|path| build!(FileSafety { path: show(path), here: true }));
        let mut each: Vec<FileSafety> = shared.chain(alone).collect();
        each.sort_by(|a, b| a.path.cmp(&b.path));
        each
    }

    /// Returns all files and documents.
    fn contents(&self) -> impl Iterator<Item = Item> {
        let files = self.tree.iter().filter_map(|(path, node)| {
            let Content::File { size, .. } = node.winner()?.content else { return None };
            let clock = node.heads().iter().map(|head| head.clock).max()?;
            Some(Item {
                path,
                is_elsewhere: node.is_elsewhere(),
                is_here: node.is_settled() && !node.is_elsewhere(),
                size,
                clock,
                record: self.keepers.confirmation(&node),
            })
        });
        files.chain(self.documents.list.of_users().map(|(path, entry)| Item {
            is_elsewhere: self.tree.is_elsewhere(&path),
            is_here: true,
            path,
            size: 0,
            clock: entry.clock,
            record: None,
        }))
    }

    /// Returns the other devices that are connected, or that this device dials.
    fn devices_in_sight(&self) -> impl Iterator<Item = NodeId> {
        let devices = self.replica.members.other_devices();
        devices.filter(|id| self.links.contains_key(id) || !self.distant.contains(id))
    }

    /// Returns for each other device the hybrid clock up to which it has everything.
    fn held_until(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.devices_in_sight().filter_map(|device| Some((device, self.seen.of(&device)?.has_until?)))
    }

    fn held_by_any_until(&self) -> Option<u64> {
        self.held_until().map(|(_, clock)| clock).max()
    }

    /// Returns when each keeper was last seen, if it had all operations then and passes its audits.
    fn keepers_in_sync(&self) -> Vec<u64> {
        let trusted = self.replica.members.all_keepers().into_iter().filter(|id| !self.keepers.distrusts(id));
        let seen = trusted.filter_map(|id| self.seen.of(&id));
        seen.filter(|seen| seen.summary().is_in_sync_with(&self.summary)).map(|seen| seen.unix_ms).collect()
    }

    /// Returns the paths whose content other members may lack although they have all operations:
    ///
    /// - Edits that are not signed yet, and edits that this device may not share or could not read.
    /// - Files that others deleted, and whose deletion is held back here.
    /// - Edits of a forked log that no writer has endorsed.
    /// - Versions that lost a conflict, if their author is this device or away. Others fetch only
    ///   the winner.
    fn own_changes(&self) -> BTreeMap<&RelPath, Totals> {
        let drafts = self.replica.drafts.iter().map(|(_, draft)| (draft.path(), draft.size()));
        let lost = self.tree.conflicts().iter().filter_map(|path| {
            let side = self.tree.node(path)?.losers().find(|side| {
                !self.links.contains_key(&side.author) && !self.distant.contains(&side.author)
            })?;
            Some((path, Totals::of(&side.content)))
        });
        let unshared = self.unshared.iter().copied();
        unshared.chain(drafts).chain(lost).filter(|(_, size)| size.files > 0).collect()
    }

    /// Returns how many files the other device with the most content lacks. `None` if no other
    /// device knew all changes when it was last seen.
    fn least_lacking(&self) -> Option<u64> {
        let seen = self.devices_in_sight().filter_map(|device| Some(self.seen.of(&device)?.summary()));
        let in_sync = seen.filter(|theirs| theirs.is_in_sync_with(&self.summary) && !theirs.scanning);
        in_sync.map(|theirs| theirs.lacking()).min()
    }

    fn keeper(&self, id: &NodeId) -> Keeper {
        let (room, free) = self.keepers.offer_of(id).map(|offer| (offer.room, offer.free)).unzip();
        let (connected, seen_unix_ms) =
            (self.links.contains_key(id), self.seen.of(id).map(|seen| seen.unix_ms));
        let distrusted = self.keepers.distrusts(id);
        build!(Keeper { node: id.to_string(), name: None, connected, room, free, seen_unix_ms, distrusted })
    }
}

/// Whether a keeper was connected in the last week. Otherwise their confirmations do not count.
pub(crate) fn has_recent_keeper(cx: &Context, members: &Members, links: &Links, seen: &Seen) -> bool {
    let is_recent = |id| seen.of(id).is_some_and(|seen| seen.unix_ms + MOST_PATIENCE_MS > cx.unix_ms());
    members.all_keepers().iter().any(|id| links.contains_key(id) || is_recent(id))
}
