//! Checks the copies before `safe` reports them (NODE-50).
//!
//! Keepers always look whether they still have their pieces. With a *share*, keepers and devices
//! also prove that much of the content. A command asks for the progress of its check again and again.
//! A check that nobody asks about ends.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{ChunkId, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_keeper::Findings;
use cs_proto::api::{Checked, CopiesQuery};
use cs_proto::build;
use cs_proto::wire::Message;

use crate::backup::{BackupId, CheckPlan};
use crate::base::context::Context;
use crate::base::text::{NAMED, show};
use crate::files::tree::Tree;
use crate::history::copies::View;
use crate::history::copies::account::{Account, Copies};
use crate::history::copies::items::Item;
use crate::history::copies::proving::{Channels, Prover, Proving, Wanted};

/// The key prefix of versions that a device has reported and could not prove. The IDs of the space,
/// the device and the version follow. The row has the path.
const DISPROVED: &[u8] = b"disproved/";

/// A check that nobody has asked about for this time ends.
const LAPSES_AFTER: Duration = Duration::from_secs(20);

/// The longest wait for a distant device that can confirm copies.
const DIALLING: Duration = Duration::from_secs(15);

/// The running checks of a space, and what earlier ones have disproved.
#[derive(Default)]
pub(crate) struct Checks {
    running: BTreeMap<u64, Check>,
    /// These copies do not count until a later check proves them.
    disproved: BTreeMap<(NodeId, OpId), RelPath>,
}

/// One run of `cosync safe`.
pub(crate) struct Check {
    pub(crate) query: CopiesQuery,
    /// `None` if no content is read.
    proving: Option<Proving>,
    /// How much of the content is read, from 0 to 1.
    share: f64,
    /// For each backup that was asked, the old versions that it should have, and lacks.
    pub(crate) owed: BTreeMap<BackupId, BTreeMap<OpId, RelPath>>,
    /// How many old versions no backup in reach has given.
    pub(crate) unread_versions: u64,
    /// What keepers have shown so far.
    keepers: Vec<(NodeId, Findings)>,
    began_at: Duration,
    asked_at: Duration,
}

impl View<'_> {
    /// Plans a check of the files at and below a path, or of all files. `share` is how much of the
    /// content is read, from 0 to 1.
    pub(crate) fn plan_check(
        &self,
        cx: &mut Context,
        query: CopiesQuery,
        only: Option<&RelPath>,
        share: f64,
    ) -> (Check, CheckPlan) {
        let chance = f64::from(cx.random()[0]) / 256.0;
        let (reads, cx) = (share > 0.0, &*cx);
        let with_content = || self.items(only).filter(|item| item.size > 0);
        let is_old = |item: Item| {
            let record = item.version.and_then(|version| self.keepers.record(&version));
            record.is_some_and(|record| !self.is_within(cx, record.unix_ms()))
        };
        let plan = CheckPlan { share, must_confirm: reads || with_content().any(is_old), top: only.cloned() };
        let proving = reads.then(|| {
            let account = Account::without(cx, self, Some(cx.me));
            let connected = |id: &NodeId| !query.keepers_only && self.links.contains_key(id);
            let wanted = |item: Item| {
                let Copies { devices, perhaps: unsure, disproved, .. } = account.copies(cx, self, &item);
                let mut devices = [&devices[..], &unsure, &disproved].concat();
                devices.retain(connected);
                let Item { path, version, size, is_here, .. } = item;
                (!devices.is_empty()).then_some(Wanted {
                    path,
                    version: version?,
                    size,
                    is_here,
                    devices,
                    unsure,
                })
            };
            let all = account.devices.iter().map(|device| device.id).filter(connected);
            Proving::new(all, sample(with_content().filter_map(wanted).collect(), share, chance))
        });
        (
            Check {
                query,
                proving,
                share,
                owed: BTreeMap::new(),
                unread_versions: 0,
                keepers: Vec::new(),
                began_at: cx.now,
                asked_at: cx.now,
            },
            plan,
        )
    }
}

/// Returns a share of the items, evenly spread, and at least one. `chance` is from 0 to below 1.
fn sample<T>(items: Vec<T>, share: f64, chance: f64) -> Vec<T> {
    let step = (1.0 / share).min(items.len() as f64);
    let mut next = chance * step;
    let is_chosen = |(at, _): &(usize, T)| {
        let is_chosen = next < (at + 1) as f64;
        next += if is_chosen { step } else { 0.0 };
        is_chosen
    };
    items.into_iter().enumerate().filter(is_chosen).map(|(_, item)| item).collect()
}

impl Checks {
    /// Loads what earlier runs have disproved.
    pub(crate) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let row = |(key, path): (Vec<u8>, Vec<u8>)| {
            let (rest, version) = key.split_last_chunk()?;
            let device = NodeId::from_bytes(rest.last_chunk()?).ok()?;
            Some(((device, OpId::from_bytes(*version)), RelPath::new(path.as_slice()).ok()?))
        };
        let rows = cx.store.local_prefix(&[DISPROVED, space.as_bytes()].concat());
        self.disproved = rows.into_iter().filter_map(row).collect();
    }

    /// Adds a check, and returns its number. A check that reads content replaces an earlier one.
    pub(crate) fn begin(&mut self, cx: &mut Context, check: Check) -> u64 {
        self.running.retain(|_, other| other.proving.is_none() || check.proving.is_none());
        // JSON readers keep 53 bits of a number.
        let number = u64::from_le_bytes(*cx.random().first_chunk().expect("32 bytes")) >> 11;
        self.running.insert(number, check);
        number
    }

    pub(crate) fn is_running(&self, number: u64) -> bool {
        self.running.contains_key(&number)
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.running.values().map(|check| check.asked_at + LAPSES_AFTER).min()
    }

    /// Ends the checks that nobody asks about.
    pub(crate) fn handle_timeout(&mut self, now: Duration) {
        self.running.retain(|_, check| now < check.asked_at + LAPSES_AFTER);
    }

    pub(crate) fn take_message(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        peer: NodeId,
        message: &Message,
    ) {
        self.provings().for_each(|proving| proving.take_message(cx, to, peer, message));
    }

    pub(crate) fn take_own_chunk(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        id: &ChunkId,
        data: Option<&[u8]>,
    ) {
        self.provings().for_each(|proving| proving.take_own_chunk(cx, to, id, data));
    }

    fn provings(&mut self) -> impl Iterator<Item = &mut Proving> {
        self.running.values_mut().filter_map(|check| check.proving.as_mut())
    }

    /// Continues a check, and notes what keepers have shown. Returns the check if it is running.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context,
        to: &Channels<'_>,
        number: u64,
        keepers: Vec<(NodeId, Findings)>,
    ) -> Option<&Check> {
        let check = self.running.get_mut(&number)?;
        (check.asked_at, check.keepers) = (cx.now, keepers);
        check.proving.iter_mut().for_each(|proving| proving.advance(cx, to));
        Some(check)
    }

    /// Ends a check, and stores which copies it has disproved. A file that has changed since is no
    /// failure.
    pub(crate) fn end(
        &mut self,
        cx: &mut Context,
        space: &SpaceId,
        tree: &Tree,
        number: u64,
    ) -> Option<Check> {
        let mut check = self.running.remove(&number)?;
        let Some(Proving { devices, .. }) = &mut check.proving else { return Some(check) };
        let key = |(device, version): &(NodeId, OpId)| {
            [DISPROVED, space.as_bytes(), device.as_bytes(), version.as_bytes()].concat()
        };
        self.disproved.retain(|copy @ (device, version), path| {
            let is_proved = devices.get(device).is_some_and(|it| it.proved.contains(version));
            let stays = !is_proved && is_newest(tree, path, version);
            if !stays {
                cx.store.remove_local(&key(copy));
            }
            stays
        });
        for (device, prover) in devices {
            prover.failed.retain(|version, path| is_newest(tree, path, version));
            for (version, path) in prover.failed.iter().filter(|_| *device != cx.me) {
                cx.store.put_local(&key(&(*device, *version)), path.as_bytes());
                self.disproved.insert((*device, *version), path.clone());
            }
        }
        Some(check)
    }

    pub(super) fn is_disproved(&self, device: NodeId, version: OpId) -> bool {
        self.disproved.contains_key(&(device, version))
    }

    pub(super) fn count_disproved(&self) -> usize {
        self.disproved.len()
    }

    /// Returns the present files that a device could not prove.
    pub(super) fn disproved_of(&self, tree: &Tree, device: NodeId) -> impl Iterator<Item = &RelPath> {
        let of_device = self.disproved.range((device, OpId::from_bytes([0; 32]))..);
        let of_device = of_device.take_while(move |((of, _), _)| *of == device);
        of_device.filter(|((_, version), path)| is_newest(tree, path, version)).map(|(_, path)| path)
    }
}

fn is_newest(tree: &Tree, path: &RelPath, version: &OpId) -> bool {
    tree.node(path).and_then(|node| node.winner()).is_some_and(|winner| winner.id == *version)
}

impl Check {
    /// Whether all devices have answered or were left out.
    pub(crate) fn has_all_proofs(&self) -> bool {
        self.proving.as_ref().is_none_or(Proving::is_over)
    }

    /// Whether it still waits for a device that is being dialled.
    pub(crate) fn is_young(&self, now: Duration) -> bool {
        now < self.began_at + DIALLING
    }

    /// Returns how old a report may be to count. It may always be as old as this check. With
    /// proofs, it may be no older.
    pub(crate) fn within(&self, now: Duration, chosen: Duration) -> Duration {
        // Confirmations have whole seconds.
        let own = now - self.began_at + Duration::from_secs(1);
        if self.proving.is_some() { own } else { own.max(chosen) }
    }

    /// Whether a member was asked for proofs, and has not given them all.
    pub(super) fn leaves_out(&self, member: &NodeId) -> bool {
        self.proving.as_ref().is_some_and(|proving| {
            proving.devices.get(member).is_none_or(|device| device.is_incomplete)
                && !self.keepers.iter().any(|(keeper, found)| keeper == member && !found.is_incomplete)
        })
    }

    /// Returns how many millionths it has read of some keepers, if they all had no fault.
    pub(super) fn found_intact(&self, keepers: &[NodeId]) -> Option<u32> {
        let is_intact =
            |keeper| self.keepers.iter().any(|(id, it)| id == keeper && !it.has_lost && !it.is_incomplete);
        (self.share > 0.0 && keepers.iter().all(is_intact)).then(|| (self.share * 1e6).round() as u32)
    }

    pub(super) fn found_loss(&self, keepers: &[NodeId]) -> bool {
        self.keepers.iter().any(|(id, it)| it.has_lost && keepers.contains(id))
    }

    pub(super) fn reads_all(&self) -> bool {
        self.share >= 1.0
    }

    pub(super) fn has_proved(&self, device: &NodeId, version: &OpId) -> bool {
        let prover = self.proving.as_ref().and_then(|proving| proving.devices.get(device));
        prover.is_some_and(|prover| prover.proved.contains(version))
    }

    /// Returns what each device and keeper has shown so far.
    pub(crate) fn members(&self, cx: &Context) -> Vec<Checked> {
        let named = |id: &NodeId| build!(Checked { node: id.to_string(), name: cx.name_of(id) });
        let device = |(id, prover): (&NodeId, &Prover)| {
            let mut checked = named(id);
            let percent = (prover.answered * 100).checked_div(prover.asked).filter(|_| !prover.is_incomplete);
            (checked.me, checked.percent) = (*id == cx.me, percent.unwrap_or(100) as u8);
            (checked.bytes, checked.incomplete) = (prover.bytes, prover.is_incomplete);
            (checked.damaged, checked.damaged_files) =
                (!prover.failed.is_empty(), prover.failed.len() as u64);
            checked.examples = prover.failed.values().take(NAMED).map(show).collect();
            checked
        };
        let keeper = |(id, found): &(NodeId, Findings)| {
            let mut checked = named(id);
            (checked.is_keeper, checked.percent, checked.bytes) = (true, found.percent, found.bytes);
            (checked.damaged, checked.incomplete) = (found.has_lost, found.is_incomplete);
            checked
        };
        let devices = self.proving.iter().flat_map(|proving| &proving.devices).map(device);
        devices.filter(|it| !it.me || it.damaged).chain(self.keepers.iter().map(keeper)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_has_its_share_of_the_files_and_at_least_one() {
        for chance in [0.0, 0.5, 255.0 / 256.0] {
            let count = |files, share| sample((0..files).collect(), share, chance).len();
            assert_eq!([count(1000, 0.05), count(3, 0.05), count(7, 1.0), count(0, 0.5)], [50, 1, 7, 0]);
        }
    }
}
