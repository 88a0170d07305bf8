//! Finds the files that would be lost with this device, for `cosync safe`.
//!
//! A file is safe if another device had everything at some time after the file last changed, or if
//! keepers have confirmed all its chunks.
//! Documents and empty files are complete in their operations. They are safe if another member has
//! all operations.

use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::context::Context;
use crate::files::tree::{Head, Node, Totals};
use crate::keepers::confirmed::Record;
use crate::replication::Summary;
use crate::space::Space;
use crate::space::report::show;
use cs_folder::{Content, IGNORE_FILE, RelPath};
use cs_proto::api::{FileSafety, Keeper, Safety};
use cs_proto::build;

const HOUR_MS: u64 = 60 * 60 * 1000;

/// The content of a space that has too few copies.
#[derive(Clone, Copy)]
pub(crate) struct Risk {
    pub(crate) files_only_here: u64,
    /// The bytes of the files that are older than an hour, and that keepers lack. With several
    /// keepers, this includes files that would not survive the loss of one keeper.
    pub(crate) bytes_to_repair: u64,
}

/// Everything that a [`Risk`] depends on.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct State {
    summary: Summary,
    has_recent_keeper: bool,
    others: (bool, Option<u64>, Option<u64>),
    own_changes: usize,
    answers: u64,
    hour: u64,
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

impl Space {
    /// Returns how safe the files at and below a path are, or all files.
    pub(crate) fn safety(&self, cx: &Context, only: Option<&RelPath>) -> Safety {
        let is_asked = |path: &RelPath| only.is_none_or(|only| only.holds(path));
        let mut safety = build!(Safety { devices: self.devices_with_everything().len() as u64 });
        let mut own = self.own_changes();
        own.retain(|path, _| is_asked(path));
        (safety.files, safety.bytes) = (own.len() as u64, own.values().map(|size| size.bytes).sum());
        let keepers_count =
            crate::copies::has_recent_keeper(cx, &self.replica.members, &self.links, &self.seen);
        let (keepers_are_level, lacking) =
            (keepers_count && !self.level_keepers().is_empty(), self.least_lacking());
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
                None if size == 0 && keepers_are_level => safety.files_kept += 1,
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
        safety.unchecked =
            self.folder_is_ready().err().filter(|_| self.files.dir.is_some()).map(|problem| problem.message);
        safety.ignores = RelPath::new(IGNORE_FILE).is_ok_and(|path| self.tree.has(&path));
        safety.keepers = self.replica.members.all_keepers().iter().map(|id| self.keeper(id)).collect();
        safety.no_room = self.no_room_notice();
        safety.warning = self.recovery_warning(cx);
        safety
    }

    /// Returns where each file at and below a path is, or each of all files.
    pub(crate) fn safety_of_each(&self, cx: &Context, only: Option<&RelPath>) -> Vec<FileSafety> {
        let is_asked = |path: &RelPath| only.is_none_or(|only| only.holds(path));
        let (own, devices) = (self.own_changes(), Vec::from_iter(self.held_until()));
        let (keepers_count, level) = (
            crate::copies::has_recent_keeper(cx, &self.replica.members, &self.links, &self.seen),
            self.level_keepers(),
        );
        let as_operation = level.iter().min().map(|seen| (level.len() as u64, level.len() as u64 - 1, *seen));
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

    /// Returns for each other device the hybrid clock up to which it has everything.
    fn held_until(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.devices_in_sight().filter_map(|device| Some((device, self.seen.of(&device)?.has_until?)))
    }

    fn held_by_any_until(&self) -> Option<u64> {
        self.held_until().map(|(_, clock)| clock).max()
    }

    /// Returns when each keeper was last seen, if it had all operations then and passes its audits.
    fn level_keepers(&self) -> Vec<u64> {
        let mine = self.summary();
        let trusted = self.replica.members.all_keepers().into_iter().filter(|id| !self.keepers.distrusts(id));
        let seen = trusted.filter_map(|id| self.seen.of(&id));
        seen.filter(|seen| seen.summary().is_in_sync_with(&mine)).map(|seen| seen.unix_ms).collect()
    }

    /// Returns how much is at risk. Goes through all files only if the result may have changed.
    pub(crate) fn risk(&self, cx: &Context) -> Risk {
        let state = State {
            summary: self.summary(),
            has_recent_keeper: crate::copies::has_recent_keeper(
                cx,
                &self.replica.members,
                &self.links,
                &self.seen,
            ),
            others: (!self.level_keepers().is_empty(), self.least_lacking(), self.held_by_any_until()),
            own_changes: self.own_changes().len(),
            answers: self.keepers.confirmed.changes,
            hour: cx.unix_ms() / HOUR_MS,
        };
        let known = self.keepers.risk.get().filter(|(then, _)| *then == state).map(|(_, risk)| risk);
        let risk = known.unwrap_or_else(|| Risk {
            files_only_here: self.safety(cx, None).only_here,
            bytes_to_repair: self.bytes_to_repair(cx),
        });
        self.keepers.risk.set(Some((state, risk)));
        risk
    }

    fn bytes_to_repair(&self, cx: &Context) -> u64 {
        let Some(others) = self.replica.members.all_keepers().len().checked_sub(1) else { return 0 };
        let is_weak = |node: &Node| {
            self.keepers.confirmation(node).is_none_or(|record| others > 0 && record.margin.spare == 0)
        };
        let weak = self.tree.iter().map(|(_, node)| node).filter(is_weak).filter(|node| node.is_settled());
        let is_old = |head: &&Head| head.unix_ms() + HOUR_MS < cx.unix_ms();
        weak.filter_map(|node| Some(node.winner().filter(is_old)?.content.size())).sum()
    }

    /// Returns the paths whose content other members may lack although they have all operations:
    ///
    /// - Edits that are not signed yet, and edits that this device may not share or could not read.
    /// - Files that others deleted, and whose deletion is held back here.
    /// - Edits of a forked log that no writer has endorsed.
    /// - Versions that lost a conflict, if their author is this device or away. Others fetch only
    ///   the winner.
    fn own_changes(&self) -> BTreeMap<&RelPath, Totals> {
        let refused = self.files.refused.iter().map(|(path, size)| (path, *size));
        let drafts = self.replica.drafts.iter().map(|(_, draft)| (draft.path(), draft.size()));
        let lost = self.tree.conflicts().iter().filter_map(|path| {
            let side =
                self.tree.node(path)?.losers().find(|side| {
                    !self.links.contains_key(&side.author) && !self.is_out_of_sight(&side.author)
                })?;
            Some((path, Totals::of(&side.content)))
        });
        let without_size = self.unread_paths().chain(&self.vouching.waiting);
        without_size
            .map(|path| (path, Totals { files: 1, bytes: 0 }))
            .chain(self.held_contents())
            .chain(refused)
            .chain(drafts)
            .chain(lost)
            .filter(|(_, size)| size.files > 0)
            .collect()
    }

    /// Returns how many files the other device with the most content lacks. `None` if no other
    /// device knew all changes when it was last seen.
    fn least_lacking(&self) -> Option<u64> {
        let mine = self.summary();
        let seen = self.devices_in_sight().filter_map(|device| Some(self.seen.of(&device)?.summary()));
        let level = seen.filter(|theirs| theirs.is_in_sync_with(&mine) && !theirs.scanning);
        level.map(|theirs| theirs.lacking()).min()
    }

    /// Returns how many shards this keeper has rebuilt since it started.
    pub(crate) fn rebuilt_shards(&self) -> u64 {
        self.keepers.mending.rebuilt
    }

    /// Returns how many of its shards this keeper has found damaged or missing since it started.
    pub(crate) fn spoiled_shards(&self) -> u64 {
        self.keepers.scrubbing.spoiled
    }

    fn keeper(&self, id: &NodeId) -> Keeper {
        let (room, free) = self.keepers.offers.get(id).map(|offer| (offer.room, offer.free)).unzip();
        let (connected, seen_unix_ms) =
            (self.links.contains_key(id), self.seen.of(id).map(|seen| seen.unix_ms));
        let distrusted = self.keepers.distrusts(id);
        build!(Keeper { node: id.to_string(), name: None, connected, room, free, seen_unix_ms, distrusted })
    }
}
