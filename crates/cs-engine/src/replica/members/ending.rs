//! Time-limited access, such as that of a guest (NODE-37).
//!
//! The grant itself contains the end time, so each member applies it by its own clock, and no
//! manager needs to be connected. When a manager connects, it also revokes the member, whose keys
//! then decrypt nothing new.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::control::Action;
use cs_identity::{BlindPath, NodeId, OpId, Rights};

use crate::base::context::Context;
use crate::replica::members::Members;

/// The longest wait before the end times are checked again. The wait is limited because the wall
/// clock may jump.
const LOOK_AFTER: Duration = Duration::from_secs(60 * 60);

/// For this long, `who` lists a member whose access has ended.
const LISTED_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// The members whose access has ended, and when the next access ends.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    /// Members whose access has ended, and that nobody has revoked yet.
    pub(super) ended: BTreeSet<NodeId>,
    /// When the next access may end.
    look_at: Option<Duration>,
}

impl Ending {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.look_at
    }

    pub(crate) fn has_ended(&self, who: &NodeId) -> bool {
        self.ended.contains(who)
    }
}

impl Members {
    /// Finds out whose access has ended, and when the next one ends. Call this after each change of
    /// the statements or the wall clock. Returns whether the set of ended members has changed.
    pub(crate) fn look_at_ends(&mut self, cx: &Context) -> bool {
        let now = cx.unix_ms();
        let (mut ended, mut next) = (BTreeSet::new(), None::<u64>);
        for (who, _) in self.graph.members() {
            let grants = self.graph.grants_of(&who);
            let ends = || grants.iter().map(|(_, held)| held.area.until_ms());
            if self.graph.root() != Some(who) && ends().all(|end| end <= now) {
                ended.insert(who);
            }
            next = next.into_iter().chain(ends().filter(|end| (now + 1..u64::MAX).contains(end))).min();
        }
        let left = |end: u64| Duration::from_millis(end - now + 1).min(LOOK_AFTER);
        self.ending.look_at = next.map(|end| cx.now + left(end));
        std::mem::replace(&mut self.ending.ended, ended) != self.ending.ended
    }

    /// Returns the members whose access has ended, and who are still to be revoked. There are none
    /// while this device's clock is ahead, since access could then end early.
    pub(crate) fn ended_members(&self, cx: &Context) -> impl Iterator<Item = NodeId> {
        self.ending.ended.iter().copied().filter(|_| !cx.is_ahead)
    }

    /// Whether a device has these rights until `end`. If `end` is `None`, the rights must never
    /// expire.
    pub(crate) fn has_until(&self, who: &NodeId, rights: Rights, end: Option<u64>) -> bool {
        let last = end.unwrap_or(u64::MAX) - 1;
        self.graph.rights(who, &BlindPath::root(), last).contains(rights)
    }

    /// Returns when the access of a device ended. `None` if it has access, or if its grants had no
    /// end.
    pub(crate) fn ended_at(&self, cx: &Context, who: &NodeId) -> Option<u64> {
        self.ends().remove(who).filter(|end| *end <= cx.unix_ms())
    }

    /// Returns the devices whose access ended in the last 30 days, for `who`.
    pub(crate) fn ended_lately(&self, cx: &Context) -> Vec<NodeId> {
        let lately = |end: u64| end <= cx.unix_ms() && cx.unix_ms() - end < LISTED_MS;
        self.ends().into_iter().filter(|(_, end)| lately(*end)).map(|(who, _)| who).collect()
    }

    /// Returns the latest end time among the grants of each device. Grants that were revoked before
    /// their end are ignored.
    fn ends(&self) -> BTreeMap<NodeId, u64> {
        let mut grants: BTreeMap<OpId, (NodeId, u64)> = BTreeMap::new();
        for statement in self.graph.statements() {
            match &statement.action {
                Action::Grant { holder, area, .. } => {
                    grants.insert(statement.id(), (*holder, area.until_ms()));
                }
                Action::Cut { grant, .. }
                    if grants.get(grant).is_some_and(|(_, end)| statement.unix_ms < *end) =>
                {
                    grants.remove(grant);
                }
                _ => {}
            }
        }
        let mut ends: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (holder, end) in grants.into_values() {
            let last = ends.entry(holder).or_default();
            *last = (*last).max(end);
        }
        ends
    }
}
