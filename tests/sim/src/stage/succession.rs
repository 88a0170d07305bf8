//! One device takes over a space, and the users of the others follow it sooner or later.

use std::time::Duration;

use cs_proto::api::{Call, Follow, Reply, Request, Response, Succeed, SuccessorState};
use cs_proto::build;

use super::members::Role;
use super::{Stage, dir};
use crate::Violation;
use crate::generator::GUEST_SPACE;

/// The time in which each member must get the successor, once the faults have ended.
const LIMIT: Duration = Duration::from_secs(300);

/// The last succession of a space.
#[derive(Clone, Debug)]
pub(super) struct Succession {
    pub(super) root: usize,
    code: String,
    without: Option<usize>,
    /// Whether the log of the root was damaged since. That may have taken the only copy.
    pub(super) may_be_lost: bool,
}

impl Stage {
    pub(super) fn succeed(&mut self, node: usize, space: usize, without: Option<usize>) -> bool {
        let Some(id) = self.space_of(node, space) else { return false };
        // With rival successors, the script could not know which one the users choose.
        let is_rival = self.successors.contains_key(&space) && !self.follow_successor(node, space);
        if is_rival || self.world.machines[node].disk_is_full {
            return false;
        }
        if without.is_some_and(|who| !self.may_lose(node, space, who)) {
            return false;
        }
        self.take_over(node, (space, &id), without)
    }

    /// Takes over the space of guests on a host whose `status` advises that.
    pub(super) fn take_over_for_guests(&mut self) -> Result<bool, Violation> {
        let Some(id) = self.spaces.get(&GUEST_SPACE).cloned() else { return Ok(false) };
        for (node, space) in self.world.members().remove(&id).unwrap_or_default() {
            let is_named = |who: &usize| {
                let advice = format!("--without {}", self.world.id(*who).short());
                space.problems.iter().any(|it| it.why.contains(&advice))
            };
            let lost = (0..self.world.len()).find(is_named);
            if lost.is_some() && self.take_over(node, (GUEST_SPACE, &id), lost) {
                return self.follow_everywhere().map(|()| true);
            }
        }
        Ok(false)
    }

    /// Lets the last device of a space shut out a destroyed one. Until then, it waits for what that one may have.
    pub(super) fn shut_out_the_lost(&mut self) -> Result<bool, Violation> {
        let Some(id) = self.spaces.get(&0).cloned() else { return Ok(false) };
        let [(last, _)] = self.world.members().remove(&id).unwrap_or_default()[..] else { return Ok(false) };
        // A machine that has recovered the space must manage without that.
        if !self.paper_keys.is_empty() {
            return Ok(false);
        }
        let mut has_shut_out = false;
        for lost in Vec::from_iter((0..self.world.len()).filter(|it| self.world.machines[*it].is_destroyed)) {
            let revoke = Request::Revoke { space: Some(id.clone()), node: self.world.id(lost).to_string() };
            has_shut_out |= matches!(self.world.ask_now(last, revoke), Some(Ok(_)))
                || self.take_over(last, (0, &id), Some(lost));
        }
        self.follow_everywhere().map(|()| has_shut_out)
    }

    /// Declines the successions that a salvage has lost, and that a store or a member still has.
    pub(super) fn decline_lost_successions(&mut self) -> bool {
        let mut has_any = false;
        for node in (0..self.world.len()).filter(|_| self.world.ledger.has_dropped_era).collect::<Vec<_>>() {
            let listed = self.world.call_now(node, Call::Follow(Follow::default()));
            let Some(Ok(Response::Successors(all))) = listed else { continue };
            for asking in all.successors.into_iter().filter(|it| it.state == SuccessorState::Open) {
                if self.successors.values().all(|last| last.code != asking.code) {
                    let declined = build!(Follow { code: Some(asking.code), decline: true });
                    has_any |= matches!(self.world.call_now(node, Call::Follow(declined)), Some(Ok(_)));
                }
            }
        }
        has_any
    }

    fn take_over(&mut self, node: usize, (space, id): (usize, &str), without: Option<usize>) -> bool {
        let named = without.map(|who| self.world.id(who).to_string());
        let asked =
            build!(Succeed { space: Some(id.to_owned()), without: Vec::from_iter(named), confirmed: true });
        let Some(Ok(Response::Successor(done))) = self.world.call_now(node, Call::Succeed(asked)) else {
            return false;
        };
        // If damage takes all its successions, the root must name the device of an earlier one again.
        let shut_out = without.or(self.successors.get(&space).and_then(|earlier| earlier.without));
        let succession = Succession { root: node, code: done.code, without: shut_out, may_be_lost: false };
        self.successors.insert(space, succession);
        without.into_iter().for_each(|who| self.note_gone(id, space, who));
        if !done.guests_left_behind.is_empty() {
            self.dismiss_guests_without_host();
        }
        self.backups.remove(&node);
        true
    }

    /// Gives up the space of guests, as `succeed` advises, unless it still has a host.
    fn dismiss_guests_without_host(&mut self) {
        let Some(part) = self.spaces.get(&GUEST_SPACE) else { return };
        let members = self.world.members().remove(part).unwrap_or_default();
        if members.iter().all(|(_, it)| it.access != "manage") {
            (0..self.world.len()).for_each(|guest| self.world.expel(part, guest));
        }
    }

    /// Confirms the last successor of a space on a machine. Returns whether it follows that now.
    pub(super) fn follow_successor(&mut self, node: usize, space: usize) -> bool {
        let Some(Succession { code, .. }) = self.successors.get(&space).cloned() else { return false };
        let asked = build!(Follow { space: self.spaces.get(&space).cloned(), code: Some(code.clone()) });
        let Some(Ok(Response::Successors(all))) = self.world.call_now(node, Call::Follow(asked)) else {
            return false;
        };
        all.successors.iter().any(|it| it.code == code && it.state == SuccessorState::Followed)
    }

    /// Lets all members follow the last successors. Machines that its root does not know as members
    /// were admitted in a former era, and have no access.
    pub(super) fn follow_everywhere(&mut self) -> Result<(), Violation> {
        let end = self.world.now() + LIMIT;
        for (space, Succession { root, without, .. }) in self.successors.clone() {
            let id = self.spaces[&space].clone();
            while let Some(node) = self.last_to_follow(&id, space, root) {
                if self.world.now() > end {
                    return Err(Violation::Diverged(format!("n{node} cannot follow n{root}")));
                }
                if self.successors[&space].may_be_lost && self.world.now() > end - LIMIT / 2 {
                    // After a salvage, it waits for a member, and all have stopped at the succession that it has lost.
                    self.world.ask_now(root, Request::TakeOver);
                    self.world.ledger.has_dropped_era |= self.take_over(root, (space, &id), without)
                        || self.take_over(root, (space, &id), None);
                }
                self.world.run_for(Duration::from_secs(2))?;
            }
            if !self.paper_keys.is_empty() {
                self.make_paper_key(root);
            }
        }
        Ok(())
    }

    fn last_to_follow(&mut self, id: &str, space: usize, root: usize) -> Option<usize> {
        let who = self.world.ask_now(root, Request::Who { space: Some(id.to_owned()) });
        let Some(Ok(Reply::Members { members })) = who else { return Some(root) };
        let problems =
            self.world.spaces(root).into_iter().filter(|it| it.id == id).flat_map(|it| it.problems);
        if problems.into_iter().any(|it| it.why.contains("run `cosync succeed` again")) {
            return Some(root);
        }
        let mut last = (0..self.world.len())
            .find(|node| !self.world.is_up(*node) && !self.world.machines[*node].is_destroyed);
        for (node, _) in self.world.members().remove(id).unwrap_or_default() {
            let own = self.world.id(node).to_string();
            self.world.ask_now(node, Request::Resume { space: Some(id.to_owned()) });
            if !self.follow_successor(node, space) {
                match members.iter().find(|member| member.node == own).map(|member| &*member.access) {
                    None | Some("none") => self.note_gone(id, space, node),
                    // As a manager of the former era, it has become a member of the guests' space.
                    Some("guest") => {
                        self.world.ask_now(root, Request::Revoke { space: Some(id.to_owned()), node: own });
                        self.note_gone(id, space, node);
                    }
                    Some(_) => last = Some(node),
                }
            }
        }
        last
    }

    pub(super) fn note_gone(&mut self, id: &str, space: usize, who: usize) {
        self.world.expel(id, who);
        // A manager loses the parts of the space with it.
        let top = dir(space) + "/";
        let is_stopped_device = space == 0 && !self.world.is_up(who) && self.is_member(who, space);
        if let Some(part) = self.spaces.get(&GUEST_SPACE).filter(|_| is_stopped_device) {
            self.world.expel(part, who);
        }
        for part in self.world.spaces(who).into_iter().filter(|it| it.access == "manage") {
            if part.folder.as_ref().is_none_or(|at| at.starts_with(&top)) {
                self.world.expel(&part.id, who);
            }
        }
        self.roles.insert((who, space), Role::Former);
    }
}
