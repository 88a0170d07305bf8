//! Users attach hubs and take them out, and managers invite several devices at once.
//!
//! The actions also check the third promise: a hub sees only the devices that a user or a manager has brought to it,
//! and no earlier invitation lets a revoked device in again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_proto::api::{
    Access, AttachQuery, Call, ConditionKind, Reply, Request, Response, ServeQuery, UsesQuery,
};
use cs_proto::build;

use super::{Stage, dir};
use crate::{Breach, Violation};

/// The time in which devices must have left a hub that was taken out, once all are in sync.
const LEFT_AFTER: Duration = Duration::from_secs(30);

/// What users have done with hubs, and with invitations for several devices.
#[derive(Default)]
pub(super) struct Team {
    /// For each server, the machines whose users have attached it.
    attached: BTreeMap<usize, BTreeSet<usize>>,
    /// The servers that a manager has attached.
    named: BTreeSet<usize>,
    invitations: Vec<String>,
    /// For each revoked machine, the invitations from before that.
    known: BTreeMap<usize, Vec<String>>,
}

impl Team {
    pub(super) fn note_revoked(&mut self, who: usize) {
        self.known.insert(who, self.invitations.clone());
    }
}

impl Stage {
    pub(super) fn attach_hub(&mut self, node: usize, server: usize) -> bool {
        if !self.has_role(node) || self.has_role(server) {
            return false;
        }
        let serve = Call::Serve(build!(ServeQuery { room: 1 << 20 }));
        let Some(Ok(Response::ServerLine(served))) = self.world.call_now(server, serve) else { return false };
        self.team.attached.entry(server).or_default().insert(node);
        if self.may_manage(node) {
            self.team.named.insert(server);
        }
        self.world.call_now(node, Call::Attach(build!(AttachQuery { line: served.line, limit_s: Some(10) })));
        true
    }

    pub(super) fn take_out_hub(&mut self, node: usize, server: usize) -> Result<bool, Violation> {
        if !self.team.named.contains(&server) || !self.is_member(node, 0) || !self.may_manage(node) {
            return Ok(false);
        }
        self.rest()?;
        // An `attach` that is still under way would name the hub again.
        self.world.run_for(LEFT_AFTER)?;
        let id = self.world.id(server).to_string();
        let manages =
            self.world.spaces(node).iter().any(|it| it.id == self.spaces[&0] && it.access == "manage");
        if !manages || !matches!(self.world.call_now(node, Call::ForgetServer { server: id }), Some(Ok(_))) {
            return Ok(false);
        }
        self.rest()?;
        self.world.run_for(LEFT_AFTER)?;
        for other in 0..self.world.len() {
            let has_chosen = other != node && self.team.attached[&server].contains(&other);
            let syncs =
                self.world.spaces(other).iter().any(|it| it.id == self.spaces[&0] && it.access != "none");
            if self.is_member(other, 0) && syncs && !has_chosen && self.uses(other, server) {
                return Err(Breach::StrangeHub.at(other, &format!("n{server}, which n{node} has taken out")));
            }
        }
        Ok(true)
    }

    /// Checks that the server of a guest, or of a member that may not manage, has a session with no other device.
    pub(super) fn observe_hubs(&mut self) -> Result<(), Violation> {
        for (server, users) in &self.team.attached {
            let is_stranger =
                |node: &usize| !users.contains(node) && self.world.network.between(*node, *server).is_some();
            if !self.team.named.contains(server)
                && !self.has_role(*server)
                && let Some(node) = (0..self.world.len()).filter(|node| node != server).find(is_stranger)
            {
                return Err(Breach::StrangeHub.at(node, &format!("n{server}")));
            }
        }
        Ok(())
    }

    pub(super) fn invite_team(&mut self, node: usize) -> bool {
        let Some(space) = self.space_of(node, 0).map(Some) else { return false };
        let invite = Request::Invite { space, access: Access::Write, expires_s: 86_400, history: None };
        let Some(Ok(Reply::Invited(invited))) = self.world.ask_now(node, invite) else { return false };
        let uses = Call::Uses(build!(UsesQuery { invitation: Some(invited.code), most: 50 }));
        let is_shared = matches!(self.world.call_now(node, uses), Some(Ok(_)));
        self.team.invitations.extend(is_shared.then_some(invited.invitation));
        is_shared
    }

    pub(super) fn withdraw_others(&mut self, node: usize) -> bool {
        let Some(Ok(Response::Uses(uses))) = self.world.call_now(node, Call::Uses(UsesQuery::default()))
        else {
            return false;
        };
        let Some(one) = uses.of_others.into_iter().find(|one| one.uses.1 > 1) else { return false };
        matches!(self.world.ask_now(node, Request::Withdraw { code: one.id }), Some(Ok(_)))
    }

    pub(super) fn come_back(&mut self, from: usize) -> Result<bool, Violation> {
        let mut revoked = self.team.known.range(from..).chain(&self.team.known).map(|(node, _)| *node);
        let Some(node) = revoked.next() else { return Ok(false) };
        let known = self.team.known.remove(&node).unwrap_or_default();
        self.rest()?;
        // Of two managers that revoke each other, one may stay.
        let Some(Ok(Response::Conditions(report))) = self.world.call_now(node, Call::Conditions) else {
            return Ok(false);
        };
        if report.conditions.iter().all(|it| it.kind != ConditionKind::NoAccess) {
            return Ok(false);
        }
        for ticket in known {
            let join = Request::Join { ticket, folder: Some(dir(0)), limit_s: Some(15) };
            if self.world.ask(node, join)?.is_ok() {
                return Err(Breach::RevokedReturned.at(node, &dir(0)));
            }
        }
        Ok(true)
    }

    fn has_role(&self, node: usize) -> bool {
        self.roles.keys().any(|(of, _)| *of == node)
    }

    /// Whether a machine was invited to manage the first space.
    fn may_manage(&self, node: usize) -> bool {
        let is_late =
            self.spaces.get(&0).is_some_and(|id| self.world.ledger.late.contains(&(id.clone(), node)));
        self.roles.contains_key(&(node, 0)) && !is_late
    }

    fn uses(&mut self, node: usize, server: usize) -> bool {
        let id = self.world.id(server).to_string();
        let net = self.world.ask_now(node, Request::Net);
        matches!(net, Some(Ok(Reply::Net(net))) if net.hubs.iter().any(|hub| hub.node == id))
    }
}
