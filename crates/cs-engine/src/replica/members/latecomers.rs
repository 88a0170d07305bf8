//! Finds the devices that joined by an invitation which a revocation had ended (NODE-154).
//!
//! A revoked machine may know an invitation for several devices, and return by it with a new key. The maker of
//! the invitation cannot refuse that before it hears of the revocation. So it marks each such admission, and
//! every manager that knows both undoes it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, Rights, Signed};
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
    /// Returns each member whose last grant and all valid ones came too late, with the date of the last. A grant
    /// that rests on a late one is late too.
    pub(super) fn read_latecomers(&self) -> BTreeMap<NodeId, u64> {
        let revocations = LazyCell::new(|| self.revocations());
        // Clocks differ, so dates are compared only if the two statements are concurrent.
        let is_after_revocation = |grant: &Signed<Statement>| {
            let mut earlier = revocations.iter().filter(|cut| cut.unix_ms <= grant.unix_ms);
            earlier.any(|cut| !self.knows(grant, cut) && !self.knows(cut, grant))
        };
        let mut marks = BTreeSet::new();
        let mut late_grants = BTreeSet::new();
        let mut late = BTreeMap::new();
        for statement in self.graph.statements() {
            if let Action::Extension { kind: BY_SHARED_INVITATION, body } = &statement.action {
                marks.insert((statement.author, &body[..]));
            } else if let Action::Grant { holder, parent, .. } = &statement.action {
                let is_marked = marks.remove(&(statement.author, &holder.as_bytes()[..]));
                late.remove(holder);
                if is_marked && is_after_revocation(statement)
                    || parent.is_some_and(|it| late_grants.contains(&it))
                {
                    late_grants.insert(statement.id());
                    late.insert(*holder, statement.unix_ms);
                }
            }
        }
        let has_other_grant =
            |who: &NodeId| self.graph.grants_of(who).iter().any(|(id, _)| !late_grants.contains(id));
        late.retain(|who, _| self.graph.root() != Some(*who) && !has_other_grant(who));
        late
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

    /// Returns the devices that one has revoked, and that are still out. No revocation is ever undone.
    fn shut_out_by(&self, who: &NodeId) -> BTreeSet<NodeId> {
        let holder = |cut: &Signed<Statement>| match &cut.action {
            Action::Cut { grant, .. } => Some(self.graph.get(grant)?.action.as_grant()?.holder),
            _ => None,
        };
        let own = self.revocations().into_iter().filter(|cut| cut.author == *who);
        own.filter_map(holder).filter(|holder| !self.is_member(holder)).collect()
    }

    fn knows(&self, one: &Signed<Statement>, other: &Signed<Statement>) -> bool {
        self.graph.knows(&one.id(), &other.id())
    }

    pub(crate) fn is_latecomer(&self, who: &NodeId) -> bool {
        self.lists().latecomers.contains_key(who)
    }

    /// Tells a manager of each recent latecomer, since it may be a colleague.
    pub(crate) fn latecomer_notices(&self, cx: &Context) -> Vec<Condition> {
        let notice = |(who, _): (&NodeId, &u64)| {
            let name = cx.called(who);
            let mut text =
                format!("{name} joined by an invitation that a revocation had ended, so it has no access.");
            for revoked in self.shut_out_by(who) {
                text += &format!(" It has revoked {}, which needs a new invitation.", cx.called(&revoked));
            }
            Condition::new(ConditionKind::JoinedTooLate, text)
                .with_remedy("If it belongs here, give it a new invitation.")
                .about(Subject::Device(who.to_string()))
        };
        let recent =
            self.lists().latecomers.iter().filter(|(_, at)| cx.unix_ms() < at.saturating_add(TOLD_FOR_MS));
        recent.filter(|_| self.may_invite(cx).is_ok()).map(notice).collect()
    }
}
