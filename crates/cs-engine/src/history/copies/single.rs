//! Judges each backup alone: by what it confirms if it is in reach, and else by the last report (NODE-146).

use cs_folder::RelPath;
use cs_identity::{NodeId, OpId};
use cs_proto::api::{BackupReach, Condition, ConditionKind, SingleBackup};
use cs_proto::build;
use cs_proto::wire::{BackupReport, Key32, Listed};

use crate::backup::{BackupId, spreads_over_stores};
use crate::base::context::Context;
use crate::base::text::show;
use crate::history::copies::View;
use crate::history::copies::backup::Lag;

impl View<'_> {
    pub(crate) fn single_backups(&self, cx: &Context, lag: &Lag) -> Vec<SingleBackup> {
        let members = &self.replica.members;
        let newest_key = members.valid_recovery_keys().pop().map(|key| Key32(*key.as_bytes()));
        let describe = |backup: BackupId| {
            let report = self.report_on(cx, backup, lag);
            let lacking = lag.each.get(&backup).copied();
            let is_current = report.operations == Some(self.summary.operations.into())
                && self.unshared().is_empty()
                && !self.files.deletions.are_undecided();
            let seen = backup.keepers(members).into_iter().filter_map(|it| Some(self.seen.of(&it)?.unix_ms));
            let keys = report.keys.iter().filter_map(|key| NodeId::from_bytes(&key.0).ok());
            let verified =
                report.verified.filter(|(unix_ms, ppm)| *ppm > 0 && Some(*unix_ms) > report.doubted_unix_ms);
            build!(SingleBackup {
                store: backup.store().map(|store| store.to_string()),
                name: self.name_of(cx, backup),
                reach: match (self.why_unusable(cx, backup), lacking) {
                    (Some(_), _) => BackupReach::Unusable,
                    (None, Some(_)) => BackupReach::Connected,
                    (None, None) => BackupReach::Away,
                },
                lacking: lacking.or(is_current.then_some(0)),
                is_part: spreads_over_stores(members),
                seen_unix_ms: seen.chain([report.seen_unix_ms]).max().filter(|unix_ms| *unix_ms > 0),
                complete_unix_ms: report.complete_unix_ms,
                keys: keys.map(|key| key.to_string()).collect(),
                lacks_newest_key: newest_key.is_some_and(|key| !report.keys.contains(&key)),
                has_lost_versions: report.has_lost_versions(),
                lacking_versions: self.owed_by(backup).count() as u64,
                lacking_example: self.owed_by(backup).map(|(_, path)| path).min().map(show),
                verified_without: verified.and(report.without).unwrap_or(0),
                verified_unix_ms: verified.map(|(unix_ms, _)| unix_ms),
                verified_ppm: verified.map_or(0, |(_, ppm)| ppm),
            })
        };
        BackupId::all(members).into_iter().map(describe).collect()
    }

    fn owed_by(&self, backup: BackupId) -> impl Iterator<Item = (&OpId, &RelPath)> {
        self.check.and_then(|check| check.owed.get(&backup)).into_iter().flatten()
    }

    /// Names the backups whose last check could not read old versions.
    pub(crate) fn lost_version_notices(&self, cx: &Context) -> Vec<Condition> {
        let notice = |backup| {
            let text =
                format!("The last check could not read some old versions from {}.", self.name_of(cx, backup));
            Condition::new(ConditionKind::CopyDisproved, text).with_remedy(
                "Connect the other backups and devices, and run `cosync safe --backup --verify` again.",
            )
        };
        let all = BackupId::all(&self.replica.members).into_iter();
        all.filter(|backup| self.keepers.reports.of(*backup).has_lost_versions()).map(notice).collect()
    }

    /// Returns new reports on the backups in reach.
    pub(crate) fn backup_reports(&self, cx: &Context, lag: &Lag) -> Vec<(BackupId, BackupReport)> {
        let is_news = |backup: &&BackupId| {
            // Otherwise two devices that reach a backup would replace each other's report for ever.
            let last_ms = self.keepers.reports.of(**backup).seen_unix_ms;
            last_ms <= lag.unix_ms || lag.unix_ms == cx.unix_ms()
        };
        lag.each.keys().filter(is_news).map(|backup| (*backup, self.report_on(cx, *backup, lag))).collect()
    }

    /// Returns the last report on a backup, with what this device sees of it now.
    fn report_on(&self, cx: &Context, backup: BackupId, lag: &Lag) -> BackupReport {
        let (members, mut report) = (&self.replica.members, self.keepers.reports.of(backup));
        let Some(lacking) = lag.each.get(&backup) else { return report };
        let keepers = backup.keepers(members);
        let mut summaries = keepers.iter().filter_map(|keeper| self.links.get(keeper)?.theirs);
        if summaries.any(|it| it.control == self.summary.control && !it.scanning) {
            let keys = members.valid_recovery_keys().into_iter().rev().take(BackupReport::MAX_KEYS);
            report.keys = keys.map(|key| Key32(*key.as_bytes())).collect();
        }
        if self.check.is_some_and(|check| check.found_loss(&keepers)) {
            report.doubted_unix_ms = Some(cx.unix_ms());
        }
        let Some(operations) = lag.operations else { return report };
        report.seen_unix_ms = lag.unix_ms;
        report.operations = (*lacking == 0).then(|| operations.into());
        if *lacking == 0 {
            report.complete_unix_ms = Some(lag.unix_ms);
            if let Some(check) = self.check.filter(|check| check.owed.contains_key(&backup))
                && let Some(ppm) = check.found_intact(&keepers)
            {
                report.verified = Some((cx.unix_ms(), ppm));
                report.lost = None;
                report.without = Some(check.unread_versions);
            }
        }
        let lost = self.owed_by(backup).map(|(version, _)| Listed::short(version));
        let lost = Vec::from_iter(lost.take(BackupReport::MAX_LOST));
        if !lost.is_empty() {
            report.verified = Some((cx.unix_ms(), 0));
            report.lost = Some(lost);
        }
        report
    }

    /// Returns why a backup that should be in reach cannot be used. A disk may be unplugged.
    pub(super) fn why_unusable(&self, cx: &Context, backup: BackupId) -> Option<String> {
        let (keepers, stores) = (backup.keepers(&self.replica.members), &self.keepers.stores);
        let says = |what: &str| Some(format!("The keeper {} {what}.", cx.called(keepers.first()?)));
        if let BackupId::Store(store) = backup {
            let state = stores.states.get(&store).filter(|state| state.offered.is_none())?;
            if let Some(complaint) = stores.complaint(&store) {
                return says(&complaint);
            } else if state.failure.is_some() || !state.is_opening && !self.links.contains_key(&store) {
                return None;
            }
        }
        let connected = self.keepers.connected(self.links);
        let fails =
            |it: &NodeId| self.keepers.distrusts(it) || self.check.is_some_and(|check| check.leaves_out(it));
        if keepers.iter().any(|it| connected.contains(it) && !fails(it)) {
            return None;
        }
        says(if connected.contains(keepers.first()?) { "fails checks" } else { "is not connected" })
    }

    pub(super) fn name_of(&self, cx: &Context, backup: BackupId) -> String {
        match &backup.keepers(&self.replica.members)[..] {
            [one] => cx.called(one),
            all => format!("the set of {} keepers", all.len()),
        }
    }

    /// Whether an unplugged disk lacks what was written at a time, and could get it only from this folder.
    pub(super) fn is_awaited_by_disk(&self, cx: &Context, unix_ms: u64) -> bool {
        let is_disk = |keeper: &NodeId| self.links[keeper].is_disk();
        let lacks = |disk| {
            self.keepers.reports.of(BackupId::Store(disk)).complete_unix_ms < Some(unix_ms.min(cx.unix_ms()))
        };
        self.keepers.connected(self.links).iter().all(is_disk) && self.keepers.stores.unplugged().any(lacks)
    }
}
