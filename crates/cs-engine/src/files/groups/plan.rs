//! Decides what happens to a group (NODE-59). [`plan`] and [`order`] are pure: `review` gathers
//! their inputs, and carries out their results.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use cs_folder::{Content, RelPath};
use cs_identity::NodeId;

use crate::files::groups::kinds::{Kind, Step};
use crate::files::groups::ledger::{Ledger, Sealed};
use crate::files::groups::marks::{State, Weight};
use crate::files::plan::Permit;
use crate::files::reasons::Wait;

/// What this device knows beside the ledger of a group.
#[derive(Clone, Copy)]
pub(super) struct Facts<'a> {
    pub(super) me: NodeId,
    /// Whether operations are known to be on their way.
    pub(super) is_behind: &'a dyn Fn() -> bool,
    /// Whether a device can still finish a change. A revoked one cannot.
    pub(super) may_write: &'a dyn Fn(&NodeId) -> bool,
    /// Whether no more of the versions that a device counted will come.
    pub(super) has_all_from: &'a dyn Fn(&NodeId) -> bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Plan<'a> {
    /// The folder must get the newest versions of all members. They form this state, if any device
    /// has sealed one.
    Apply(Option<&'a Sealed>),
    /// Devices have changed the state without knowing of each other.
    Diverged(Vec<&'a Sealed>),
    Wait(GroupWait),
}

/// Why a group does not change now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupWait {
    /// A part of another device's change has not arrived.
    Rest,
    /// This device has not sealed its own change.
    OwnChange,
    /// One member cannot change.
    Member(Wait),
    Program(Kind),
    Decision,
}

/// Plans one group.
pub(super) fn plan<'a>(ledger: &'a Ledger, facts: Facts<'_>) -> Plan<'a> {
    let tips = ledger.tips();
    if ledger.incomplete(facts.may_write).any(|author| !(facts.has_all_from)(author)) {
        return Plan::Wait(GroupWait::Rest);
    }
    if tips.len() > 1 {
        return Plan::Diverged(tips);
    }
    match unfinished(ledger, facts) {
        Some(hold) => Plan::Wait(hold),
        None => Plan::Apply(tips.first().copied()),
    }
}

/// Returns a reason to wait if a change has begun, and its end is not known.
pub(super) fn unfinished(ledger: &Ledger, facts: Facts<'_>) -> Option<GroupWait> {
    let open = || ledger.open().map(|(author, _)| author).filter(|author| (facts.may_write)(author));
    if open().any(|author| *author != facts.me) || (facts.is_behind)() {
        return Some(GroupWait::Rest);
    }
    open().next().map(|_| GroupWait::OwnChange)
}

/// Whether the working files must stay as they are, since the state is about to change. `here` is
/// the state that the folder holds.
pub(super) fn holds_working_files(ledger: &Ledger, here: &State, facts: Facts<'_>) -> bool {
    let is_major = |(author, weight): (&NodeId, Weight)| {
        weight == Weight::Major && *author != facts.me && (facts.may_write)(author)
    };
    ledger.open().any(is_major)
        || ledger.tips().iter().any(|tip| !here.changes.includes(&tip.state().changes))
}

/// New content for one member.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) permit: Permit,
    pub(super) step: Step,
    /// Whether it is a journal, and the folder has one with other bytes.
    pub(super) replaces_journal: bool,
}

/// Returns the changes in an order in which the group is whole after each one.
pub(super) fn order(changes: Vec<Change>) -> Vec<Permit> {
    let (deleted, mut written): (Vec<Change>, Vec<Change>) =
        changes.into_iter().partition(|change| *change.permit.content() == Content::Deleted);
    written.sort_by(|a, b| (a.step, a.permit.path()).cmp(&(b.step, b.permit.path())));
    let files = written.iter().map(|change| &change.permit).filter(|it| *it.content() != Content::Dir);
    let files: BTreeSet<&RelPath> = files.map(Permit::path).collect();
    let is_in_the_way = |change: &Change| {
        change.step == Step::Journal || change.permit.path().ancestors().any(|above| files.contains(&above))
    };
    let (first, mut last): (Vec<Change>, Vec<Change>) = deleted.into_iter().partition(is_in_the_way);
    let mut first: Vec<Permit> = first.into_iter().map(|change| change.permit).collect();
    if written.iter().any(|change| change.step != Step::Journal) {
        first.extend(written.iter().filter(|it| it.replaces_journal).filter_map(|it| it.permit.removal()));
    }
    first.sort_by(|a, b| b.path().cmp(a.path()));
    // A directory can hold paths of several steps, and leaves after them.
    let dirs = BTreeSet::from_iter(last.iter().flat_map(|change| change.permit.path().ancestors()));
    let turn = |change: &Change| (!dirs.contains(change.permit.path())).then_some(change.step);
    last.sort_by_cached_key(|change| Reverse((turn(change), change.permit.path().clone())));
    first.into_iter().chain(written.into_iter().chain(last).map(|change| change.permit)).collect()
}

impl fmt::Display for GroupWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Self::Member(Wait::Refused) => {
                "`cosync revert`, which drops your branches and commits there; copy it first to keep them"
            }
            Self::Member(wait) => return write!(f, "its files change together, and for one of them {wait}"),
            Self::Rest => "the rest of a change; connect the device that made it",
            Self::OwnChange => "a pause in your changes, so that its files can be read together",
            Self::Program(Kind::Sqlite) => "the program that has this database open; close it there",
            Self::Program(Kind::Git) => "git to end; if git is not running, remove the `.lock` files there",
            Self::Decision => "your decision about its conflict",
        };
        write!(f, "it waits for {what}")
    }
}

#[cfg(test)]
mod tests;
