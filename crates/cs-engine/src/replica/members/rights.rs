//! What each member may do, by the grants and policies of the control graph.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{Action, Policy, Statement};
use cs_identity::wire::whole;
use cs_identity::{Area, BlindPath, NodeId, OpId, Rights, Signed};
use cs_proto::api::{Access, Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::members::Members;

impl Members {
    /// Returns the rights of a device over the whole space, as far as this node knows.
    pub(crate) fn rights_of(&self, cx: &Context, who: &NodeId) -> Rights {
        self.graph.rights(who, &BlindPath::root(), cx.unix_ms())
    }

    /// Whether a device has any right in this space.
    pub(crate) fn is_member(&self, who: &NodeId) -> bool {
        self.graph.root() == Some(*who) || !self.graph.grants_of(who).is_empty()
    }

    /// Whether a member has these rights, or had them before a revocation.
    pub(crate) fn ever_had(&self, member: &NodeId, rights: Rights) -> bool {
        let mut grants = self.graph.statements().filter_map(|statement| statement.action.as_grant());
        self.graph.eras().any(|first| first.author == *member)
            || grants.any(|grant| grant.holder == *member && grant.rights.contains(rights))
    }

    /// Returns everybody who may read. A latecomer gets no key, even before it is revoked.
    pub(crate) fn readers(&self) -> Vec<NodeId> {
        let members = self.all().iter().copied().filter(|(who, _)| !self.is_latecomer(who));
        members.filter(|(_, rights)| rights.contains(Rights::READ)).map(|(who, _)| who).collect()
    }

    /// Returns the members that have left or whose access has ended, until a manager revokes them.
    pub(crate) fn outgoing(&self) -> impl Iterator<Item = NodeId> {
        let all = self.departed().iter().chain(&self.ending.ended).copied();
        all.filter(|who| *who != self.me && self.graph.root() != Some(*who) && self.is_member(who))
    }

    /// Returns the readers that get new keys.
    pub(crate) fn staying_readers(&self) -> Vec<NodeId> {
        let outgoing = Vec::from_iter(self.outgoing());
        self.readers().into_iter().filter(|who| !outgoing.contains(who)).collect()
    }

    /// Whether newcomers may read what was written before they came, by the policy of the space.
    pub(crate) fn gives_history(&self) -> bool {
        self.graph.policy_at(&BlindPath::root()).history_for_newcomers.unwrap_or(true)
    }

    /// Returns the policies by the path for which they were set. An unset value is inherited from
    /// the parent path.
    pub(crate) fn stated_policies(&self) -> BTreeMap<BlindPath, Policy> {
        let stated = self.graph.policies().filter_map(|(_, statement)| match &statement.action {
            Action::Policy { prefix, body } => Some((prefix.clone(), whole(body, Policy::decode).ok()?)),
            _ => None,
        });
        // If there are several for one path, the last one counts.
        stated.collect()
    }

    /// Returns the grant by which this device may grant and revoke. `None` for the creator of the
    /// space, who needs no grant.
    pub(crate) fn managing_grant(&self, cx: &Context) -> Result<Option<OpId>, Fault> {
        self.managing_grant_of(&cx.me).map(|(grant, _)| grant)
    }

    /// Returns the grant by which a member may grant and revoke, and how long a chain of delegated
    /// grants below it may be. The grant is `None` for the creator of the space.
    pub(crate) fn managing_grant_of(&self, who: &NodeId) -> Result<(Option<OpId>, u8), Fault> {
        if self.has_forked_statements(who) {
            return Err(Fault::Forbidden);
        }
        if self.graph.root() == Some(*who) {
            return Ok((None, u8::MAX));
        }
        let held = self.graph.grants_of(who).into_iter();
        let managing = held.filter(|(_, held)| held.rights.contains(Rights::MANAGE) && held.depth > 0);
        let best = managing.max_by_key(|(_, held)| held.depth).ok_or(Fault::Forbidden)?;
        Ok((Some(best.0), best.1.depth))
    }

    /// Returns how long a chain of grants below a manager may be. `None` for other members.
    pub(crate) fn depth_of(&self, who: &NodeId) -> Option<u8> {
        let held =
            self.graph.grants_of(who).into_iter().filter(|(_, held)| held.rights.contains(Rights::MANAGE));
        held.map(|(_, held)| held.depth).chain((self.graph.root() == Some(*who)).then_some(u8::MAX)).max()
    }

    /// Returns the grant by which one manager appoints another manager.
    pub(crate) fn grant_of_manager(&self, by: &NodeId, holder: NodeId) -> Result<Action, Fault> {
        let (parent, depth) = self.managing_grant_of(by)?;
        let (area, rights) = (Area::everything(), Access::Manage.rights());
        Ok(Action::Grant { parent, holder, area, rights, depth: depth - 1 })
    }

    /// Fails unless this device may invite others.
    pub(crate) fn may_invite(&self, cx: &Context) -> Result<(), Fault> {
        self.managing_grant(cx).map(drop)
    }

    /// Returns the grants of a key that no revocation names. Those that a fork made void are among
    /// them, since writers endorse what is signed under such a grant (NODE-19).
    pub(crate) fn unrevoked_grants_of(&self, key: &NodeId) -> BTreeSet<OpId> {
        let mut grants = BTreeSet::new();
        for statement in self.graph.statements() {
            match &statement.action {
                Action::Cut { grant, .. } => grants.remove(grant),
                action => {
                    action.as_grant().is_some_and(|it| it.holder == *key) && grants.insert(statement.id())
                }
            };
        }
        grants
    }

    /// Whether a device has lost its rights without a revocation of its own grant.
    pub(crate) fn has_void_grant(&self, who: &NodeId) -> bool {
        !self.is_member(who) && !self.unrevoked_grants_of(who).is_empty()
    }

    /// Returns the grants of a device that no revocation names, and those from which they were passed on.
    pub(crate) fn chains_of(&self, who: &NodeId) -> BTreeSet<OpId> {
        let parent = |grant: &OpId| self.graph.get(grant)?.action.as_grant()?.parent;
        let chain = |grant: OpId| std::iter::successors(Some(grant), parent);
        self.unrevoked_grants_of(who).into_iter().flat_map(chain).collect()
    }

    /// Whether a former member has lost all its grants by revocations.
    pub(crate) fn is_revoked(&self, who: &NodeId) -> bool {
        !self.is_member(who) && self.ever_had(who, Rights::RELAY) && !self.has_void_grant(who)
    }

    /// Whether a key signed two statements with one number. None of its later statements counts.
    pub(crate) fn has_forked_statements(&self, key: &NodeId) -> bool {
        self.graph.forks().any(|(author, _)| author == *key)
    }

    /// Returns the statements at which logs fork, after all those that they build on.
    pub(crate) fn proof_of_forks(&self) -> Vec<&Signed<Statement>> {
        let forks: BTreeSet<(NodeId, u64)> = self.graph.forks().collect();
        let twins = self.graph.statements().filter(|one| forks.contains(&(one.author, one.seq)));
        let twins: Vec<OpId> = twins.map(Signed::id).collect();
        let later: BTreeSet<OpId> = self.graph.since(&twins).map(Signed::id).collect();
        self.graph.statements().filter(|one| !later.contains(&one.id())).collect()
    }

    /// Whether a key may write, and its statements count.
    pub(crate) fn may_state(&self, cx: &Context, key: &NodeId) -> bool {
        !self.has_forked_statements(key) && self.rights_of(cx, key).contains(Rights::WRITE)
    }

    /// Returns the grant by which a manager may admit an issuer. `None` for the creator of the
    /// space.
    pub(crate) fn issuing_grant_of(&self, who: &NodeId) -> Result<Option<OpId>, Fault> {
        let (grant, depth) = self.managing_grant_of(who)?;
        if depth > 1 { Ok(grant) } else { Err(Fault::Forbidden) }
    }

    /// Says that the statements of all managers have forked. Nobody can then admit a key or begin
    /// an epoch, so the space may take no more edits.
    pub(crate) fn no_manager_notice(&self) -> Option<Condition> {
        let text = "All managers of this space were copied or restored from a backup, and can no longer \
                    manage it. New edits may stay on their device.";
        let remedy = "Run `cosync succeed` on one device, and `cosync follow` on the others.";
        let can_manage = |(who, _): (NodeId, Rights)| self.managing_grant_of(&who).is_ok();
        (self.graph.forks().next().is_some() && !self.members_without_spare_keys().any(can_manage))
            .then(|| Condition::new(ConditionKind::NoManager, text).with_remedy(remedy))
    }
}

/// Returns the word that users read for a set of rights.
pub(crate) fn access_name(rights: Rights) -> &'static str {
    if rights.contains(Rights::MANAGE) {
        "manage"
    } else if rights.contains(Rights::WRITE) {
        "write"
    } else if rights.contains(Rights::READ) {
        "read"
    } else if rights.contains(Rights::RELAY) {
        "relay"
    } else {
        "none"
    }
}
