//! What devices found when they last reached each backup (NODE-146).
//!
//! So a device can describe a disk that is away, or plugged into another one. No check passes by a report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::build;
use cs_proto::wire::{ABILITY_BACKUP_REPORTS, BackupReport, Frame, Key32, Storing};

use crate::backup::backups::BackupId;
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::replica::Replica;
use crate::replica::replication::{Links, Summary};

/// The key prefix of the reports. The ID of the space follows, and that of a store.
const REPORT: &[u8] = b"kept-report/";

/// A time that is further ahead comes from a wrong clock, and would hide all later reports.
const AHEAD_MS: u64 = 10 * 60 * 1000;

/// The shortest time between two looks at the backups.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Reports {
    all: BTreeMap<BackupId, BackupReport>,
    /// The sessions that have got the present report of a backup.
    sent: BTreeSet<(BackupId, SessionId)>,
    look_at: Duration,
}

impl Reports {
    pub(super) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let prefix = key(space, BackupId::Machines);
        for (key, row) in cx.store.local_prefix(&prefix) {
            let store = key[prefix.len()..].first_chunk().and_then(|id| NodeId::from_bytes(id).ok());
            let backup = store.map_or(BackupId::Machines, BackupId::Store);
            self.all.extend(minicbor::decode(&row).map(|report| (backup, report)));
        }
    }

    pub(crate) fn of(&self, backup: BackupId) -> BackupReport {
        self.all.get(&backup).cloned().unwrap_or_default()
    }

    /// Returns whether it is time to look at the backups in reach.
    pub(crate) fn take_look(&mut self, now: Duration) -> bool {
        let is_due = self.look_at <= now;
        if is_due {
            self.look_at = now + LOOK_INTERVAL;
        }
        is_due
    }

    pub(crate) fn set(&mut self, cx: &mut Context, space: &SpaceId, backup: BackupId, report: BackupReport) {
        let before = self.of(backup);
        if before == report {
            return;
        }
        let row = minicbor::to_vec(&report).expect("writing to a vector cannot fail");
        if (before.operations, &before.keys, before.verified, before.doubted_unix_ms)
            == (report.operations, &report.keys, report.verified, report.doubted_unix_ms)
        {
            cx.store.jot_local(&key(space, backup), &row);
        } else {
            cx.store.put_local(&key(space, backup), &row);
        }
        self.all.insert(backup, report);
        self.sent.retain(|(of, _)| *of != backup);
    }

    /// Notes that a store is at another place, where no check has read it.
    pub(crate) fn note_moved(&mut self, cx: &mut Context, space: &SpaceId, store: NodeId) {
        let mut report = self.of(BackupId::Store(store));
        report.doubted_unix_ms = Some(cx.unix_ms());
        self.set(cx, space, BackupId::Store(store), report);
    }

    /// Takes what is newer in the report of another device.
    pub(super) fn take(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        store: Option<Key32>,
        theirs: BackupReport,
    ) {
        let Some(backup) = BackupId::all(&replica.members).into_iter().find(|it| on_wire(*it) == store)
        else {
            return;
        };
        let mine = self.of(backup);
        let is_past = |unix_ms: &u64| *unix_ms <= cx.unix_ms() + AHEAD_MS;
        let checked = |it: &BackupReport| it.verified.filter(|(at, _)| is_past(at));
        let last_checked = if checked(&theirs) > checked(&mine) { &theirs } else { &mine };
        let verified = checked(last_checked);
        let BackupReport { lost, without, .. } = last_checked.clone();
        let complete_unix_ms =
            mine.complete_unix_ms.into_iter().chain(theirs.complete_unix_ms).filter(is_past).max();
        let doubted_unix_ms =
            mine.doubted_unix_ms.into_iter().chain(theirs.doubted_unix_ms).filter(is_past).max();
        let seen = |it: &BackupReport| Some(it.seen_unix_ms).filter(is_past);
        let newer = if seen(&theirs) > seen(&mine) { theirs } else { mine };
        self.set(
            cx,
            &replica.id,
            backup,
            build!(BackupReport { verified, lost, without, doubted_unix_ms, complete_unix_ms, ..newer }),
        );
    }

    /// Sends each connected device the reports that it has not got. It must know the same keepers.
    pub(crate) fn send(&mut self, cx: &mut Context, replica: &Replica, links: &Links, mine: &Summary) {
        self.sent.retain(|(_, session)| links.values().any(|link| link.session == *session));
        let able =
            links.iter().filter(|(_, it)| it.can(ABILITY_BACKUP_REPORTS) && it.rights.contains(Rights::READ));
        for (peer, link) in able.filter(|(_, link)| link.theirs.is_some_and(|it| it.control == mine.control))
        {
            for (backup, report) in
                self.all.iter().filter(|(backup, _)| self.sent.insert((**backup, link.session)))
            {
                let what = Storing::Report { store: on_wire(*backup), report: report.clone() };
                links.send_frame(cx, *peer, &Frame::Storing { space: replica.id.into(), what });
            }
        }
    }
}

fn on_wire(backup: BackupId) -> Option<Key32> {
    backup.store().map(|store| Key32(*store.as_bytes()))
}

fn key(space: &SpaceId, backup: BackupId) -> Vec<u8> {
    [REPORT, space.as_bytes(), on_wire(backup).as_ref().map_or(&[], |store| &store.0)].concat()
}
