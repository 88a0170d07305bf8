//! Decides which copies of one item count.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_identity::{NodeId, OpId};

use crate::backup::{BackupId, recoverable};
use crate::base::context::Context;
use crate::history::copies::View;
use crate::history::copies::checks::Check;
use crate::history::copies::items::Item;

/// The members whose reports count.
#[derive(Clone, PartialEq)]
pub(super) struct Account {
    /// The other devices that were connected recently.
    pub(super) devices: Vec<Member>,
    /// The keepers that are connected, offer their storage, and pass their audits.
    keepers: Vec<Member>,
    /// All other keepers.
    unreachable: Vec<NodeId>,
    /// For each device or recovery key that could ask the keepers, the epochs that it lacks.
    readers: Vec<BTreeSet<u64>>,
    /// Whether all readers can read all that this device can. Then no operation is looked up.
    has_common_keys: bool,
}

/// What is known of a device or keeper.
#[derive(Clone, PartialEq)]
pub(super) struct Member {
    pub(super) id: NodeId,
    /// The hybrid clock up to which it has everything that it can read.
    until: Option<u64>,
    /// How many files it lacks, if it has all operations. It does not report which ones.
    pub(super) lacking: Option<u64>,
    /// Whether it may still fetch content.
    may_fetch: bool,
    pub(super) missing_epochs: BTreeSet<u64>,
    /// Whether it gets the keys of the present versions in those epochs.
    gets_present: bool,
}

impl Member {
    /// Whether it gets a present version whose operations have these epochs.
    fn can_open(&self, epochs: &BTreeSet<u64>) -> bool {
        self.gets_present || self.missing_epochs.is_disjoint(epochs)
    }

    fn has(&self, clock: u64, size: u64) -> bool {
        self.until >= Some(clock) || self.lacking.is_some_and(|files| files == 0 || size == 0)
    }
}

/// The copies of an item.
#[derive(Default)]
pub(super) struct Copies {
    /// The devices that have it.
    pub(super) devices: Vec<NodeId>,
    /// The devices that have it unless it is among the files that they lack.
    pub(super) perhaps: Vec<NodeId>,
    /// The devices that have reported it, and could not prove it.
    pub(super) disproved: Vec<NodeId>,
    pub(super) kept: Option<Kept>,
    /// The author of a losing version, if no other device is known to have that version.
    pub(super) lone_author: Option<NodeId>,
}

impl Copies {
    /// Whether any copy counts.
    pub(super) fn exist(&self) -> bool {
        !self.devices.is_empty() || self.kept.is_some_and(|kept| kept.doubt.is_none())
    }
}

/// What keepers have confirmed of an item.
#[derive(Clone, Copy)]
pub(super) struct Kept {
    pub(super) keepers: u64,
    /// How many of them may be lost.
    pub(super) spare: u64,
    pub(super) unix_ms: u64,
    pub(super) doubt: Option<Doubt>,
}

/// Why content on keepers does not count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    TooFewPieces,
    TooOld,
    NoOperation,
    NoReader,
}

impl Account {
    /// Returns the account for the case that the member `lost` is gone. That may be this device.
    pub(super) fn without(cx: &Context, view: &View<'_>, lost: Option<NodeId>) -> Self {
        Self::new(cx, view, lost, true, &[])
    }

    /// Returns the account for the case that all devices are gone, and some disks are `back`.
    pub(super) fn of_keepers(cx: &Context, view: &View<'_>, back: &[NodeId]) -> Self {
        Self::new(cx, view, Some(cx.me), false, back)
    }

    fn new(cx: &Context, view: &View<'_>, lost: Option<NodeId>, has_devices: bool, back: &[NodeId]) -> Self {
        let View { replica, links, .. } = view;
        let is_left = |id: &NodeId| Some(*id) != lost;
        let has_answered = |id: &NodeId| is_left(id) && !view.check.is_some_and(|check| check.leaves_out(id));
        let in_sight = view.neighbours.devices_in_sight(replica, links);
        let devices: Vec<NodeId> =
            in_sight.filter(|id| has_devices && has_answered(id) && view.is_recent(cx, id)).collect();
        let connected = view.keepers.connected(links);
        let counts = |id: &NodeId| {
            has_answered(id) && (connected.contains(id) || back.contains(id)) && !view.keepers.distrusts(id)
        };
        let (keepers, unreachable): (Vec<_>, _) = replica.members.all_keepers().into_iter().partition(counts);

        let mut readers = [&devices[..], &[cx.me]].concat();
        if recoverable::why_unusable(cx, replica, &keepers).is_none() {
            readers.extend(replica.members.valid_recovery_keys());
        }
        readers.retain(is_left);
        let missing = replica.missing_epochs(&readers);
        let missing_of = |id: &NodeId| missing.get(id).cloned().unwrap_or_default();
        let member = |id: NodeId| {
            let seen = view.seen.of(&id);
            let summary = seen.map(|seen| seen.summary());
            let in_sync = summary.filter(|it| it.is_in_sync_with(&view.summary) && !it.scanning);
            Member {
                id,
                until: seen.and_then(|seen| seen.has_until),
                lacking: in_sync.map(|it| it.lacking().max(it.pending)),
                may_fetch: in_sync.is_none_or(|it| it.pending > 0),
                missing_epochs: missing_of(&id),
                gets_present: replica.members.gets_present(&id),
            }
        };
        Self {
            devices: devices.into_iter().map(member).collect(),
            keepers: keepers.into_iter().map(member).collect(),
            unreachable,
            readers: readers.iter().map(missing_of).collect(),
            has_common_keys: missing.is_empty() && replica.keys.storage_epochs(u64::MAX).is_some(),
        }
    }

    /// Whether the same keepers and readers count as in an earlier account, and no keeper has less.
    pub(super) fn upholds(&self, earlier: &Self) -> bool {
        let has_no_less = |(now, then): (&Member, &Member)| now.id == then.id && now.until >= then.until;
        self.keepers.len() == earlier.keepers.len()
            && self.keepers.iter().zip(&earlier.keepers).all(has_no_less)
            && (&self.unreachable, &self.readers, self.has_common_keys)
                == (&earlier.unreachable, &earlier.readers, earlier.has_common_keys)
    }

    /// Whether a keeper counts as having an item at most while it stays in sync.
    pub(super) fn is_provisional(&self, item: &Item) -> bool {
        self.keepers.iter().any(|keeper| keeper.until < Some(item.clock))
    }

    pub(super) fn copies(&self, cx: &Context, view: &View<'_>, item: &Item) -> Copies {
        let epochs = if self.has_common_keys { Some(BTreeSet::new()) } else { item.epochs(cx, view.replica) };
        let Some((epochs, version)) = epochs.zip(item.version) else { return Copies::default() };
        let has_own =
            |author: &NodeId| self.devices.iter().any(|it| it.id == *author && it.has(item.clock, 1));
        let is_kept = |side: &OpId| {
            let side =
                Item { path: item.path.clone(), version: Some(*side), size: 1, losers: Vec::new(), ..*item };
            self.kept(cx, view, &side, &epochs).is_some_and(|kept| kept.doubt.is_none())
        };
        let lone = item
            .losers
            .iter()
            .filter(|(author, side)| !has_own(author) && !is_kept(side))
            .map(|(author, _)| *author);
        if let Some(author) = lone.max_by_key(|author| *author == cx.me) {
            return Copies { lone_author: Some(author), ..Copies::default() };
        }
        let mut copies = Copies { kept: self.kept(cx, view, item, &epochs), ..Copies::default() };
        for device in self.devices.iter().filter(|device| device.can_open(&epochs)) {
            // An empty file is its operation, whose key may not have come yet.
            let size = item.size.max(u64::from(!device.missing_epochs.is_disjoint(&epochs)));
            if view.checks.is_disproved(device.id, version) {
                copies.disproved.push(device.id);
            } else if view.check.is_some_and(|it| it.has_proved(&device.id, &version)) {
                copies.devices.push(device.id);
            } else if device.has(item.clock, size) {
                // A copy that has arrived during the check was not asked for.
                let needs_proof =
                    item.size > 0 && device.id != cx.me && view.check.is_some_and(Check::reads_all);
                copies.devices.extend((!needs_proof).then_some(device.id));
            } else if device.lacking.is_some() {
                copies.perhaps.push(device.id);
            }
        }
        copies
    }

    fn kept(&self, cx: &Context, view: &View<'_>, item: &Item, epochs: &BTreeSet<u64>) -> Option<Kept> {
        let with_operation = self.keepers.iter().filter(|keeper| keeper.has(item.clock, 0)).count() as u64;
        let unreadable = (!self.has_reader(view, item, epochs)).then_some(Doubt::NoReader);
        if item.size == 0 {
            let spare = with_operation.checked_sub(1)?;
            return Some(Kept { keepers: with_operation, spare, unix_ms: cx.unix_ms(), doubt: unreadable });
        }
        let record = view.keepers.record(&item.version?)?;
        let (keepers, spare) = (u64::from(record.margin.keepers), u64::from(record.margin.spare));
        let away = self.unreachable.iter().filter(|keeper| record.holders.may_contain(keeper)).count() as u64;
        let doubt = if away > spare || self.keepers.len() as u64 + spare < keepers {
            Some(Doubt::TooFewPieces)
        } else if !view.is_within(cx, record.unix_ms()) {
            Some(Doubt::TooOld)
        } else {
            unreadable.or((with_operation == 0).then_some(Doubt::NoOperation))
        };
        Some(Kept { keepers, spare, unix_ms: record.unix_ms(), doubt })
    }

    /// Returns the backups that have a keeper which counts.
    pub(super) fn backups(&self, view: &View<'_>) -> Vec<BackupId> {
        BackupId::among(&view.replica.members, &Vec::from_iter(self.keepers.iter().map(|keeper| keeper.id)))
    }

    /// Whether one backup has the operation of an item, and the content of all its sides.
    pub(super) fn is_complete_in(&self, view: &View<'_>, item: &Item, backup: BackupId) -> bool {
        let mut sides =
            item.version.iter().filter(|_| item.size > 0).chain(item.losers.iter().map(|(_, side)| side));
        let mut keepers =
            self.keepers.iter().filter(|it| BackupId::of(&view.replica.members, &it.id) == backup);
        keepers.any(|keeper| keeper.has(item.clock, 0))
            && sides.all(|side| view.keepers.is_complete_in(side, backup))
    }

    /// Whether one reader can open both the operations of an item and its chunks on keepers.
    fn has_reader(&self, view: &View<'_>, item: &Item, epochs: &BTreeSet<u64>) -> bool {
        epochs_of_chunks(view, item, epochs).is_some_and(|of_chunks| {
            self.readers.iter().any(|missing| missing.is_disjoint(epochs) && missing.is_disjoint(&of_chunks))
        })
    }

    /// Whether a device may still want an item, and cannot open its chunks on keepers.
    pub(super) fn is_needed_from_devices(&self, cx: &Context, view: &View<'_>, item: &Item) -> bool {
        let epochs = item.epochs(cx, view.replica).unwrap_or_default();
        let of_chunks = epochs_of_chunks(view, item, &epochs).unwrap_or_default();
        self.devices
            .iter()
            .filter(|it| it.may_fetch && !it.has(item.clock, item.size))
            .any(|device| device.can_open(&epochs) && !device.missing_epochs.is_disjoint(&of_chunks))
    }
}

/// Returns the epochs that a reader needs for the chunks of an item whose operations have `epochs`.
fn epochs_of_chunks(view: &View<'_>, item: &Item, epochs: &BTreeSet<u64>) -> Option<BTreeSet<u64>> {
    match epochs.first() {
        Some(epoch) if item.size > 0 => view.replica.keys.storage_epochs(*epoch),
        _ => Some(BTreeSet::new()),
    }
}

impl View<'_> {
    /// Whether the last report of a member is new enough to count.
    pub(super) fn is_recent(&self, cx: &Context, member: &NodeId) -> bool {
        self.seen
            .of(member)
            .is_some_and(|seen| self.links.contains_key(member) || self.is_within(cx, seen.unix_ms))
    }

    pub(super) fn is_within(&self, cx: &Context, unix_ms: u64) -> bool {
        Duration::from_millis(cx.unix_ms().abs_diff(unix_ms)) < self.within
    }
}
