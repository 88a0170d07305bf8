//! Finds the devices that joined by an invitation which a revocation had ended (NODE-154).
//!
//! A revoked machine may know an invitation for several devices, and return by it with a new key. The maker of
//! the invitation cannot refuse that before it hears of the revocation. So it marks each such admission, and
//! every manager that knows both undoes it.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_proto::api::{Condition, ConditionKind, Subject};

use crate::base::context::Context;
use crate::replica::members::{LEFT, Members};

/// The kind of extension statement that comes before a grant by an invitation for several devices. The body is
/// the ID of the holder.
pub(crate) const BY_SHARED_INVITATION: u8 = 161;

/// For this long, managers are told of a latecomer.
const TOLD_FOR_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// Returns the statement that marks the next grant to a device.
pub(crate) fn mark(holder: NodeId) -> Action {
    Action::Extension { kind: BY_SHARED_INVITATION, body: holder.as_bytes().to_vec() }
}

impl Members {
    /// Returns each device whose last grant came too late, with the date of that grant. A device that has
    /// another valid grant is left out.
    pub(super) fn read_latecomers(&self) -> BTreeMap<NodeId, u64> {
        let marked = self.marked_grants();
        let revocations = if marked.is_empty() { Vec::new() } else { self.revocations() };
        // Clocks differ, so dates are compared only if the two statements are concurrent.
        let is_late = |grant: &Signed<Statement>| {
            let earlier = revocations.iter().filter(|cut| cut.unix_ms <= grant.unix_ms);
            let earlier = BTreeSet::from_iter(earlier.map(|cut| cut.id()));
            !earlier.is_empty()
                && self
                    .graph
                    .since(&[grant.id()])
                    .any(|it| earlier.contains(&it.id()) && !self.knows(it, grant))
        };
        let is_alone = |holder: &NodeId, grant: OpId| {
            self.graph.root() != Some(*holder)
                && self.graph.grants_of(holder).iter().all(|(id, _)| *id == grant)
        };
        let late =
            marked.into_iter().filter(|(holder, grant)| is_late(grant) && is_alone(holder, grant.id()));
        late.map(|(holder, grant)| (holder, grant.unix_ms)).collect()
    }

    /// Returns the last grant of each device, if it is marked.
    fn marked_grants(&self) -> BTreeMap<NodeId, &Signed<Statement>> {
        let mut marks = BTreeSet::new();
        let mut marked = BTreeMap::new();
        for statement in self.graph.statements() {
            if let Action::Extension { kind: BY_SHARED_INVITATION, body } = &statement.action {
                marks.insert((statement.author, body.clone()));
            } else if let Some(grant) = statement.action.as_grant() {
                marked.remove(&grant.holder);
                if marks.remove(&(statement.author, grant.holder.as_bytes().to_vec())) {
                    marked.insert(grant.holder, statement);
                }
            }
        }
        marked
    }

    /// Returns the valid cuts that shut out a reader: it had not left, and its time had not ended.
    fn revocations(&self) -> Vec<&Signed<Statement>> {
        let recovery_keys = BTreeSet::from_iter(self.read_marks().map(|(_, key)| key));
        let is_farewell = |it: &&Signed<Statement>| matches!(it.action, Action::Extension { kind: LEFT, .. });
        let farewells = Vec::from_iter(self.graph.statements().filter(is_farewell));
        let shuts_out = |cut: &&Signed<Statement>| {
            let Action::Cut { grant: id, .. } = &cut.action else { return false };
            let Some(grant) = self.graph.get(id) else { return false };
            let Action::Grant { holder, area, rights, .. } = &grant.action else { return false };
            let mut own = farewells.iter().filter(|it| it.author == *holder);
            rights.contains(Rights::READ)
                && cut.unix_ms < area.until_ms()
                && !recovery_keys.contains(holder)
                && self.graph.grants_of(holder).iter().all(|(held, _)| held != id)
                && !own.any(|farewell| self.knows(cut, farewell) && self.knows(farewell, grant))
        };
        self.graph.statements().filter(shuts_out).collect()
    }

    fn knows(&self, one: &Signed<Statement>, other: &Signed<Statement>) -> bool {
        self.graph.since(&[one.id()]).all(|unknown| unknown.id() != other.id())
    }

    pub(crate) fn is_latecomer(&self, who: &NodeId) -> bool {
        self.lists().latecomers.contains_key(who)
    }

    /// Tells a manager of each recent latecomer, since it may be a colleague.
    pub(crate) fn latecomer_notices(&self, cx: &Context) -> Vec<Condition> {
        let notice = |(who, _): (&NodeId, &u64)| {
            let name = cx.called(who);
            let text =
                format!("{name} joined by an invitation that a revocation had ended, so it has no access.");
            Condition::new(ConditionKind::JoinedTooLate, text)
                .with_remedy("If it belongs here, give it a new invitation.")
                .about(Subject::Device(who.to_string()))
        };
        let recent =
            self.lists().latecomers.iter().filter(|(_, at)| cx.unix_ms() < at.saturating_add(TOLD_FOR_MS));
        recent.filter(|_| self.may_invite(cx).is_ok()).map(notice).collect()
    }
}
