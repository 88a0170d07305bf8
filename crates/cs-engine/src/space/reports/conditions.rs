//! Lists the conditions that a space knows by itself. `node/conditions.rs` adds the others.

use std::collections::BTreeSet;

use cs_folder::RelPath;
use cs_identity::{NodeId, Rights};
use cs_proto::api::{Condition, ConditionKind as Kind, DeviceHolding, Severity, SpaceState, Subject};
use cs_proto::build;

use crate::backup::{outdated_problems, recoverable};
use crate::base::context::Context;
use crate::base::text::{counted, named, show};
use crate::files::{self, FolderState};
use crate::replica::members::room;
use crate::replica::replication::summaries::{FOLDER_FAILED, FULL_DISK, HOLDS_DELETIONS};
use crate::space::reports::{MANY_CHANGES, Report};

/// The most paths that are named as failing.
const PATHS_MAX: usize = 100;

/// Shown for a change that this device had no right to make.
const REFUSED: &str = "this device may only read here, so your change stays on it until the next version comes; \
                       `cosync revert` drops it";

/// Shown after another version replaced a change that this device had no right to make.
const REPLACED: &str = "another device changed it, so your change, which this device had no right to share, was moved \
                        to the old versions: `.cosync/kept/list` of the folder names it; `cosync revert` ends this notice";

impl Report<'_> {
    /// Returns what is wrong or waits. The reason why a space has stopped comes first.
    pub(crate) fn conditions(&self, cx: &Context) -> Vec<Condition> {
        let folder = match &self.files.state {
            FolderState::Failed(why) => Some(Condition::new(Kind::FolderFailed, why)),
            _ => None,
        };
        let of_whole = [
            self.replica.eras.notice(cx, &self.replica.members),
            self.replica.removal_delay.notice(cx),
            self.lost_access(cx).map(|[why, remedy]| Condition::new(Kind::NoAccess, why).with_remedy(remedy)),
            folder,
            self.keepers.stop_notice().map(of(Kind::KeeperStopped)),
            cx.store.damage_notice(),
            self.holes.notice(),
            self.files.notice.clone().map(of(Kind::FolderSetup)),
            self.files.paths.cloud_notice().map(of(Kind::LeftOut)),
            self.early_changes(),
            self.question(),
            self.stranded_files(),
            self.copies.nowhere_notice().map(of(Kind::ContentLost)),
            self.signer.fork_notice(self.replica),
            self.replica.members.no_manager_notice(),
            room::notice(cx, self.replica),
            self.signer.restored_notice(cx, self.replica),
            files::View::new(self.tree, self.replica).rollback_notice(cx),
            self.files.overwrites.no_room_notice(&self.files.paths),
            self.left_behind(cx),
            self.purging.notice(),
            self.tight_old_versions(),
            Condition::held_deletions(self.count_held()),
            self.progress(cx),
        ];
        let mut all = Vec::from_iter(of_whole.into_iter().flatten());
        all.extend(self.files.concern_notices());
        all.extend(self.following.stuck_notices());
        all.extend(self.replica.members.latecomer_notices(cx));
        all.extend(self.of_backups(cx));
        all.extend(self.of_paths(cx));
        all.extend(self.replica.members.other_devices().filter_map(|device| self.of_device(cx, &device)));
        all
    }

    /// Counts the changes of long work on the folder. A rename or a deletion has no bytes to count.
    fn progress(&self, cx: &Context) -> Option<Condition> {
        let work =
            [(Kind::FindingChanges, self.files.found), (Kind::ApplyingChanges, self.count_unwritten())];
        let (kind, count) = work.into_iter().find(|(_, count)| *count >= MANY_CHANGES)?;
        let is_working =
            self.files.is_open() && matches!(self.state_now(cx), SpaceState::Scanning | SpaceState::Syncing);
        is_working.then(|| build!(Condition { count: count as u64, ..Condition::new(kind, kind.summary()) }))
    }

    fn of_backups(&self, cx: &Context) -> Vec<Condition> {
        let mut all = outdated_problems(cx, self.replica, self.copies.seen);
        if self.links.is_empty() {
            all.extend(self.keepers.disks.damage_notice().map(of(Kind::RecoveryIncomplete)));
        }
        all.extend(recoverable::partial_recovery_notice(self.replica).map(of(Kind::RecoveryIncomplete)));
        if !self.paused {
            all.extend(self.copies.backup_notices(cx, self.lag).into_iter().map(of(Kind::BackupAtRisk)));
        }
        all.extend(self.copies.lost_version_notices(cx));
        let lacks_key = recoverable::recovery_warning(cx, self.replica, self.keepers.is_keeper());
        all.extend(lacks_key.map(of(Kind::NoRecoveryKey)));
        all.extend(self.copies.disproved_notice(cx).map(of(Kind::CopyDisproved)));
        for keeper in self.replica.members.all_keepers().iter().filter(|it| self.keepers.distrusts(it)) {
            let text = format!(
                "{} is a keeper, and cannot show content that it claims to have. It does not count, and gets \
                 nothing new.",
                cx.called(keeper)
            );
            let remedy = "Check its disk. If this lasts, `cosync revoke` it, and add another keeper: \
                          `cosync invite --keeper`.";
            let subject = Subject::Device(keeper.to_string());
            all.push(Condition::new(Kind::CopyDisproved, text).with_remedy(remedy).about(subject));
        }
        if self.keepers.stop_notice().is_none()
            && let Some(text) = self.keepers.failure_notice()
        {
            let remedy = "Check that its disk works and has free space. A directory in the state directory is made \
                          again by `cosync down` and `cosync up`.";
            all.push(Condition::new(Kind::KeeperFailing, text).with_remedy(remedy));
        }
        all
    }

    fn of_paths(&self, cx: &Context) -> Vec<Condition> {
        let paths = &self.files.paths;
        let hidden = self.projection.hidden_documents(self.places, self.files);
        // Notices come last, so that many ignored files cannot hide a fault.
        let failures = paths
            .failures()
            .filter(|(kind, ..)| kind.severity() != Severity::Notice)
            .chain(paths.refused().map(|(path, _)| (Kind::ChangeRefused, path, REFUSED)))
            .chain(paths.replaced().map(|path| (Kind::ChangeRefused, path, REPLACED)))
            .chain(hidden.map(|(path, why)| (Kind::DocumentHidden, path, why)))
            .chain(paths.failures().filter(|(kind, ..)| kind.severity() == Severity::Notice));
        let mut all = Vec::from_iter(failures.take(PATHS_MAX).map(of_path));
        if !self.paused {
            all.extend(self.files.long_waits(cx.now, self.tree).map(of_path));
        }
        all
    }

    fn of_device(&self, cx: &Context, device: &NodeId) -> Option<Condition> {
        // The whole report about a device is costly, and few devices have a trouble.
        let seen = self.copies.seen.of(device).map(|seen| seen.summary());
        let told = self.copies.roster.state_of(cx, device).map(|(summary, _)| summary);
        let mut holdings = seen.into_iter().chain(told).filter_map(|summary| summary.holding);
        holdings.find(|it| matches!(it.trouble, FULL_DISK | FOLDER_FAILED | HOLDS_DELETIONS))?;
        let holding = build!(DeviceHolding { name: cx.name_of(device), ..self.copies.device(cx, device) });
        Condition::of_device(&holding, self.count_held())
    }

    /// Counts the deletions that are held back. Directories count only if there is nothing else.
    fn count_held(&self) -> u64 {
        let paths = self.files.deletions.count_held(self.tree);
        let files = self.files.deletions.count_held_files().min(paths);
        (if files > 0 { files } else { paths }) as u64
    }

    /// Names the changes that wait for a decision since their author was revoked.
    fn left_behind(&self, cx: &Context) -> Option<Condition> {
        let waiting = self.tree.left_behind.waiting(self.tree);
        let waiting =
            waiting.filter(|(path, left)| !self.purging.covers(&self.replica.prefix_of(path), left.clock));
        let (paths, authors): (Vec<&RelPath>, Vec<_>) =
            waiting.map(|(path, left)| (path, left.author)).unzip();
        let text = format!(
            "Changes of {} do not count, since it was revoked by a device that did not have them: {}.",
            cx.called(authors.first()?),
            named(&paths)
        );
        let remedy = "`cosync restore --revoked` shows them, and accepts or declines them.";
        let may_decide = self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        may_decide.then(|| Condition::new(Kind::ChangesUncounted, text).with_remedy(remedy))
    }

    /// Warns before the room for old versions shortens a retention that a person has set, if no keeper has them.
    fn tight_old_versions(&self) -> Option<Condition> {
        let text = "Old versions take nearly all their disk space on this device, so some will go before the retention ends.";
        let remedy = "Raise the setting `old-versions`, or add a keeper: `cosync invite --keeper`.";
        let members = &self.replica.members;
        let is_set = || members.stated_policies().values().any(|policy| policy.retention_days.is_some());
        (self.files.old_versions.is_tight && members.all_keepers().is_empty() && is_set())
            .then(|| Condition::new(Kind::OldVersionsAtRisk, text).with_remedy(remedy))
    }

    fn question(&self) -> Option<Condition> {
        let text = "`cosync join` asks what to do with files here that differ from the space's. After 10 minutes \
                    without an answer, both versions are kept.";
        (self.files.joining.is_asking() && self.files.state == FolderState::Ready)
            .then(|| Condition::new(Kind::JoinQuestion, text))
    }

    /// Names the files whose content no connected device has, or no member at all.
    fn stranded_files(&self) -> Option<Condition> {
        let is_last = self.listing.files_wanted() > 0
            && self.links.is_empty()
            && self.replica.members.other_devices().next().is_none()
            && self.replica.members.all_keepers().is_empty();
        let lacks_content = |path: &&RelPath| self.tree.is_unsettled(path);
        let (kind, stranded, place): (_, Vec<&RelPath>, _) = match is_last {
            true => (
                Kind::ContentLost,
                self.files.paths.applying().filter(lacks_content).collect(),
                "device that is left",
            ),
            false => (Kind::ContentAway, self.files.paths.stranded().collect(), "connected device"),
        };
        stranded.first()?;
        // The commands of the remedy take a repository or database only as a whole.
        let whole = |path: &RelPath| self.files.groups.whole(path).map_or_else(|| path.clone(), |it| it.root);
        let stranded = BTreeSet::from_iter(stranded.into_iter().map(whole));
        let stranded = Vec::from_iter(&stranded);
        let text = format!("The newest version of these files is on no {place}: {}.", named(&stranded));
        let remedy = "It comes when a device that has it is back. If none has it any more, `cosync restore PATH` \
                      brings back the version before, and `cosync rm PATH` deletes the file.";
        Some(Condition::new(kind, text).with_remedy(remedy))
    }

    fn early_changes(&self) -> Option<Condition> {
        let count = counted(self.replica.early.len() as u64, "change", "changes");
        let verb = match self.replica.early.len() {
            0 => return None,
            1 => "is",
            _ => "are",
        };
        let text = format!(
            "{count} by others {verb} dated more than a day ahead of this device's clock, and {verb} not in \
             the folder before that time."
        );
        let remedy = "If this device's clock is behind, correct it. They then count at once.";
        Some(Condition::new(Kind::Clock, text).with_remedy(remedy))
    }
}

/// Makes a condition of a text that includes its remedy.
fn of(kind: Kind) -> impl Fn(String) -> Condition {
    move |text| Condition::new(kind, text)
}

fn of_path((kind, path, text): (Kind, &RelPath, impl Into<String>)) -> Condition {
    Condition::new(kind, text).about(Subject::Path(show(path)))
}
