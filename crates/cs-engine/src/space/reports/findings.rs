//! Explains the state of a space for `doctor`. Whatever needs a person is a condition, and not here.

use cs_identity::Rights;
use cs_proto::api::{self, Condition, ConditionKind, Level};

use crate::backup::is_keeper;
use crate::base::context::Context;
use crate::base::text::counted;
use crate::replica::logs::FORKED;
use crate::replica::replication::summaries::NO_FOLDER;
use crate::replica::signer::WAITS_FOR_CLOCK;
use crate::space::reports::Report;

impl Report<'_> {
    /// Returns what `doctor` adds to the conditions of the space.
    pub(crate) fn findings(&self, cx: &Context, conditions: &[Condition]) -> Vec<api::Finding> {
        let mut findings = Findings { subject: self.name.to_owned(), said: Vec::new() };
        if self.paused {
            findings.say(
                Level::Waiting,
                "Syncing is paused.".into(),
                Some("`cosync resume` continues the sync."),
            );
        }
        // A short outage of a backup is not a condition yet.
        if conditions.iter().all(|it| it.kind != ConditionKind::BackupAtRisk) {
            for notice in self.copies.store_notices(cx).chain(self.copies.room().notice(cx)) {
                findings.say(Level::Waiting, notice, None);
            }
        }
        self.role_findings(cx, &mut findings);
        self.fork_findings(cx, &mut findings);
        self.sync_findings(cx, &mut findings);
        self.change_findings(cx, &mut findings);
        self.peer_findings(cx, &mut findings);
        if findings.said.is_empty() && conditions.is_empty() {
            findings.say(Level::Fine, "All is well.".into(), None);
        }
        findings.said
    }

    fn role_findings(&self, cx: &Context, findings: &mut Findings) {
        let mine = self.replica.members.rights_of(cx, &cx.me);
        if self.lost_access(cx).is_some() || self.keepers.stop_notice().is_some() {
            return;
        }
        if self.replica.members.gets_present(&cx.me) {
            let finding = "This device has no old versions from before it joined.";
            findings.say(Level::Fine, finding.into(), None);
        }
        if self.keepers.is_keeper() {
            let finding = "This device stores the space for others, and cannot read it.";
            findings.say(Level::Fine, finding.into(), None);
            if let spoiled @ 1.. = self.keepers.store().counters().spoiled {
                let pieces = counted(spoiled, "shard was", "shards were");
                let finding = format!("Since the start, {pieces} damaged or missing on its disk.");
                let advice = "Other keepers and devices replace them. Check that disk: it may be failing.";
                findings.say(Level::Waiting, finding, Some(advice));
            }
            let rebuilt = self.keepers.store().counters().rebuilt;
            if rebuilt > 0 {
                let finding =
                    format!("It has rebuilt {} that keepers had lost.", counted(rebuilt, "shard", "shards"));
                findings.say(Level::Fine, finding, None);
            }
        } else if !mine.contains(Rights::WRITE) {
            findings.say(Level::Fine, "This device may read only; its own edits stay here.".into(), None);
        }
    }

    /// A fork stays in the history for ever, so it is not a condition.
    fn fork_findings(&self, cx: &Context, findings: &mut Findings) {
        for who in self.replica.forked(cx) {
            let whose = if who == cx.me { "This device".to_owned() } else { cx.called(&who) };
            findings.say(
                Level::Waiting,
                format!("{whose}: {FORKED} What both sides wrote is kept, as conflicts where they differ."),
                Some("After a restored backup, do nothing. Otherwise `cosync revoke` it, and let its owner join again."),
            );
            if self.replica.members.has_forked_statements(&who)
                && self.replica.members.rights_of(cx, &who).contains(Rights::MANAGE)
            {
                findings.say(
                    Level::Waiting,
                    format!(
                        "{whose} can no longer invite or remove devices, since both of its copies did that."
                    ),
                    Some("Use another manager. Devices that it invited after its backup must join again."),
                );
            }
        }
    }

    fn sync_findings(&self, cx: &Context, findings: &mut Findings) {
        if self.links.members().next().is_none() && !self.paused {
            let others = self.replica.members.members_without_spare_keys().count().saturating_sub(1);
            let (finding, advice) = match others {
                0 => ("No other device has this space yet.", "`cosync invite` adds one."),
                _ => ("No other device is connected.", "Start cosync on another device of the space."),
            };
            findings.say(Level::Waiting, finding.into(), Some(advice));
        }
        let notices = [
            self.keepers.too_few_keepers_notice(&self.replica.members),
            self.keepers.crowded_place_notice(&self.replica.members, self.links),
            self.pruning.notice(cx),
        ];
        for notice in notices.into_iter().flatten() {
            findings.say(Level::Waiting, notice, None);
        }
    }

    /// Reports changes that wait.
    fn change_findings(&self, cx: &Context, findings: &mut Findings) {
        if self.replica.drafts.len() > 0 {
            let (why, advice) = if cx.is_ahead {
                (WAITS_FOR_CLOCK, "They are safe here, and shared once the wrong clock is corrected.")
            } else if self.links.members().next().is_some() {
                (
                    "this device is still comparing its changes with those of the others",
                    "They are safe here, and shared after that.",
                )
            } else {
                (
                    "this device has connected to no other one since it started",
                    "They are safe here, and shared as soon as one is connected.",
                )
            };
            let drafts = counted(self.replica.drafts.len() as u64, "change is", "changes are");
            let finding = format!("{drafts} not shared yet, since {why}.");
            findings.say(Level::Waiting, finding, Some(advice));
        }
        if self.replica.waiting.len() > 0 {
            findings.say(
                Level::Waiting,
                format!(
                    "{} for earlier ones, which are missing.",
                    counted(self.replica.waiting.len() as u64, "change waits", "changes wait")
                ),
                None,
            );
        }
        if self.replica.awaited_keys() > 0 {
            let text = "Files from before this device joined come once a manager is connected.";
            findings.say(Level::Waiting, text.to_owned(), None);
        } else if !self.replica.sealed.is_empty()
            && !self.keepers.is_keeper()
            && !self.replica.members.gets_present(&self.replica.members.me)
        {
            findings.say(
                Level::Waiting,
                format!(
                    "{} be read here: the key is missing.",
                    counted(self.replica.sealed.len() as u64, "change cannot", "changes cannot")
                ),
                None,
            );
        }
    }

    fn peer_findings(&self, cx: &Context, findings: &mut Findings) {
        let summary = self.copies.summary;
        for (peer, link) in self.links.iter() {
            let is_keeper = is_keeper(link.rights);
            if is_keeper && self.keepers.distrusts(peer) {
                continue;
            }
            if is_keeper && !self.keepers.connected(self.links).contains(peer) {
                let finding = format!("{} is a keeper, and offers no storage.", cx.called(peer));
                findings.say(Level::Waiting, finding, Some("`cosync doctor` on that machine says why."));
                continue;
            }
            let state = if is_keeper {
                "keeps the space for its devices".to_owned()
            } else if !link.rights.contains(Rights::READ) {
                "has no access, and is sent nothing".to_owned()
            } else if link.theirs.is_some_and(|theirs| theirs.scanning) {
                "is scanning its folder".to_owned()
            } else if self.copies.has_everything(cx, peer) {
                "has everything".to_owned()
            } else if link.is_in_sync(&summary) {
                "knows of every change".to_owned()
            } else if !self.replica.scope.is_within(link) {
                "keeps only a part of the space".to_owned()
            } else if link.is_owed() {
                "is sending what is missing here".to_owned()
            } else {
                "has other changes than this device".to_owned()
            };
            let with_folder = link.theirs.filter(|it| it.holding.is_none_or(|it| it.trouble != NO_FOLDER));
            let pending = with_folder.map_or(0, |theirs| theirs.lacking());
            let files = if pending > 0 {
                format!(", and waits for the content of {}", counted(pending, "file", "files"))
            } else {
                String::new()
            };
            let level = if self.copies.device(cx, peer).needs_help { Level::Waiting } else { Level::Fine };
            findings.say(level, format!("{} {state}{files}.", cx.called(peer)), None);
        }
    }
}

/// The findings of `doctor` about one space.
struct Findings {
    subject: String,
    said: Vec<api::Finding>,
}

impl Findings {
    fn say(&mut self, level: Level, finding: String, advice: Option<&str>) {
        let (subject, advice) = (self.subject.clone(), advice.map(str::to_owned));
        self.said.push(api::Finding { level, subject, finding, advice });
    }
}
