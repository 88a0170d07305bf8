//! The one list of what is wrong or waits on this device, and the replies and log lines made from it.

use std::collections::BTreeSet;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{
    self, Condition, ConditionKind as Kind, Conditions, Finding, Indicator, Level, PathProblem, Severity,
    Subject,
};
use cs_proto::build;

use crate::base::event::Event;
use crate::node::commands::overwrites;
use crate::node::people::vouching;
use crate::node::{Node, clocks, introductions, succession};
use crate::replica::replication::summaries::FULL_DISK;
use crate::space::{Space, guests};

/// The kinds that each space had when the log last looked.
pub(crate) type Logged = BTreeSet<(Option<SpaceId>, Kind)>;

fn all(node: &Node) -> Vec<Condition> {
    node.spaces.listed().flat_map(|space| of_space(node, space)).chain(of_device(node)).collect()
}

pub(crate) fn of_space(node: &Node, space: &Space) -> Vec<Condition> {
    let Node { cx, spaces, peers, .. } = node;
    let mut all = space.report().conditions(cx);
    let conflicts = space.listing().count_conflicts();
    let merging = space.merging.count_open().min(conflicts);
    all.extend(Condition::conflicts(conflicts - merging));
    all.extend(
        Condition::conflicts(merging)
            .map(|it| build!(Condition { kind: Kind::Merging, severity: Kind::Merging.severity(), ..it })),
    );
    all.extend(succession::too_old(cx, peers, &space.replica.members));
    all.extend(clocks::clock_problems(cx, peers, space));
    all.extend(guests::guest_problems(cx, spaces, space));
    all.extend(no_backup(node, space));
    all.extend(vouching::notices(cx, spaces, space));
    for mass in overwrites::list(cx, space, spaces.len() > 1).into_iter().filter(|mass| mass.is_news) {
        let text = format!("{} has overwritten {} files.", mass.by, mass.files);
        let remedy = format!("If that was a mistake, `{}` undoes it.", mass.undo);
        all.push(
            Condition::new(Kind::MassOverwrite, text).with_remedy(remedy).about(Subject::Device(mass.author)),
        );
    }
    all.into_iter().map(|it| it.in_space(&space.id, &space.name)).collect()
}

/// Reports an own folder without a backup, beside others that have one. A directory of guests is in its outer space.
fn no_backup(Node { cx, spaces, .. }: &Node, space: &Space) -> Option<Condition> {
    let is_own = |it: &Space| it.files.dir.is_some() && it.replica.members.may_invite(cx).is_ok();
    let has_backup = |it: &Space| !it.replica.members.all_keepers().is_empty();
    let is_left_out = !has_backup(space)
        && is_own(space)
        && space.guest_share.place().is_none()
        && spaces.values().any(|other| has_backup(other) && is_own(other));
    let remedy =
        "`cosync attach PLACE --space NAME` adds a disk or a bucket, and `cosync invite --keeper` a machine.";
    is_left_out.then(|| Condition::new(Kind::NoBackup, Kind::NoBackup.summary()).with_remedy(remedy))
}

/// Returns the conditions that belong to no single space.
pub(crate) fn of_device(node: &Node) -> Vec<Condition> {
    let mut all = succession::left_open(&node.cx, &node.spaces);
    let mut lost = introductions::shutting_out::conditions(&node.cx, &node.spaces);
    lost.retain(|it| all.iter().all(|other| other.subject != it.subject));
    all.extend(lost);
    all.extend(introductions::untold::conditions(&node.cx));
    if node.is_disk_full {
        let full = Condition::new(Kind::StateDiskFull, Kind::StateDiskFull.summary())
            .with_remedy("Free space on its disk. Changes wait until they can be written.");
        all.push(build!(Condition { name: "disk".to_owned(), ..full }));
    }
    for (device, warning) in node.claims.warnings() {
        let copied = Condition::new(Kind::KeyCopied, warning).about(Subject::Device(device.to_string()));
        let remedy =
            "Find out which machine belongs to its owner. The other one must join again, with its own key.";
        all.push(build!(Condition { name: node.cx.called(&device), ..copied.with_remedy(remedy) }));
    }
    for offer in introductions::list_offers(node).received {
        let offered = Condition::new(Kind::Offer, format!("{} offers this space.", offer.device))
            .with_remedy("See `cosync accept`.");
        all.push(build!(Condition { name: offer.name, ..offered.about(Subject::Device(offer.node)) }));
    }
    all
}

/// Returns the status and the list. The problems in the status are those of the list.
pub(crate) fn report(node: &Node) -> Conditions {
    let all = all(node);
    let mut status = node.status_without_problems();
    for space in &mut status.spaces {
        let own = Vec::from_iter(all.iter().filter(|it| it.is_in(space)));
        own.into_iter().for_each(|condition| add_to_status(space, condition));
    }
    Conditions::new(status, all)
}

fn add_to_status(space: &mut api::Space, condition: &Condition) {
    if condition.kind.is_in_problems() {
        let path = condition.path().unwrap_or_default().to_owned();
        space.problems.push(PathProblem { path, why: condition.to_string() });
    }
    if let (Kind::NewMember, Subject::Device(id)) = (condition.kind, &condition.subject)
        && let Some(device) = space.devices.iter_mut().find(|device| device.node == *id)
    {
        device.unvouched = Some(condition.to_string());
    }
}

/// Returns a condition as `doctor` shows it.
pub(crate) fn finding(condition: &Condition) -> Finding {
    let path = condition.path().map(|path| format!("{path}: ")).unwrap_or_default();
    Finding {
        level: if condition.severity == Severity::Fault { Level::Problem } else { Level::Waiting },
        subject: condition.name.clone(),
        finding: path + &condition.text,
        advice: condition.remedy.clone(),
    }
}

/// Returns the line of `health` that is missed whenever `status` says "Needs you".
pub(crate) fn indicator(node: &Node) -> Indicator {
    let count: u64 = all(node).iter().filter(|it| it.needs_you()).map(|it| it.count).sum();
    let text = "Things that need you".to_owned();
    build!(Indicator { name: "needs-you".to_owned(), text, value: Some(count), is_met: count == 0 })
}

/// Whether a line of the log is about a kind of [`of_device`]. Such a line names nothing of another space.
pub(crate) fn is_for_managers(line: &str) -> bool {
    let kinds = [Kind::LeftOpen, Kind::StateDiskFull, Kind::KeyCopied, Kind::Offer];
    kinds.iter().any(|kind| line.ends_with(kind.summary()))
}

/// Logs the kinds that have begun or ended. Managers may read the log, so it gets no names of files.
pub(crate) fn log(node: &mut Node) {
    let key = |it: Condition| (it.space.and_then(|id| id.parse().ok()), it.kind);
    let mut present = Logged::from_iter(all(node).into_iter().map(key));
    let full = node.spaces.listed().filter(|space| space.listing().holding().trouble == FULL_DISK);
    present.extend(full.map(|space| (Some(space.id), Kind::FolderDiskFull)));
    for &(space, kind) in present.symmetric_difference(&node.logged) {
        node.cx.event(Event::Condition { space, kind, is_over: !present.contains(&(space, kind)) });
    }
    node.logged = present;
}

impl Node {
    /// Brings the log up to date before a member reads it.
    pub(super) fn log_conditions_for(&mut self, asker: &NodeId) {
        if self.discovery.wanted().contains(asker) {
            log(self);
        }
    }
}
