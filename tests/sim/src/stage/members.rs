//! How machines enter spaces, and how they are put out.

use std::collections::BTreeSet;

use cs_proto::api::{Access, Call, InviteWith, LastCopiesQuery, Reply, Request, Response};
use cs_proto::build;

use super::{Stage, dir};
use crate::Means;
use crate::generator::{FLEETING, GUEST_DIR, GUEST_SPACE};
use crate::model::Mark;

/// What a machine is in a space.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Device,
    Keeper,
    /// It was revoked or destroyed.
    Former,
}

/// As what a machine is invited.
#[derive(Clone, Copy)]
pub(super) enum Newcomer {
    Device(Means),
    /// A device that cannot read older content.
    LateDevice,
    Keeper,
    /// A guest, with the number of the space that it gets.
    OfPart(usize),
}

/// What to do when an answer arrives.
pub(super) enum Then {
    Shared { space: usize },
    Join { node: usize, space: usize, newcomer: Newcomer },
    Joined { space: usize, role: Role },
    Nothing,
}

impl Stage {
    pub(super) fn share(&mut self, node: usize, space: usize) -> bool {
        if self.spaces.contains_key(&space)
            || self
                .pending
                .iter()
                .any(|(_, _, then)| matches!(then, Then::Shared { space: s } if *s == space))
        {
            return false;
        }
        self.world.edit(node, &dir(space), &[], |_| {});
        let request = Request::Share {
            folder: dir(space),
            name: None,
            access: Access::Manage,
            expires_s: 3_600,
            history: None,
        };
        let Some(id) = self.world.command(node, request) else { return false };
        self.pending.push((node, id, Then::Shared { space }));
        true
    }

    pub(super) fn invite(&mut self, inviter: usize, node: usize, space: usize, newcomer: Newcomer) -> bool {
        let Some(id) = self.space_of(inviter, space) else { return false };
        let entered = if let Newcomer::OfPart(part) = newcomer { part } else { space };
        if self.roles.contains_key(&(node, entered)) || inviter == node {
            return false;
        }
        let (space, expires_s) = (Some(id.clone()), 3_600);
        let request = match newcomer {
            Newcomer::Device(_) => {
                Request::Invite { space, access: Access::Manage, expires_s, history: None }
            }
            Newcomer::LateDevice => {
                self.world.ledger.late.insert((id, node));
                Request::Invite { space, access: Access::Write, expires_s, history: Some(false) }
            }
            Newcomer::Keeper => Request::InviteKeeper { space, expires_s },
            Newcomer::OfPart(_) => {
                let Some(path) = self.dir_of_guests(inviter) else { return false };
                self.model.note_guests(self.world.unix_ms(inviter));
                let past = &self.model.past | &self.just_deleted(inviter);
                self.model.past_of_guests.entry(node).or_insert(past);
                self.model.new_guests.insert(node, inviter);
                let (path, access) = (Some(path), Access::Write);
                Request::InviteWith(InviteWith { space, path, access, expires_s, ..InviteWith::default() })
            }
        };
        let Some(command) = self.world.command(inviter, request) else { return false };
        self.model.has_newcomer = true;
        self.pending.push((inviter, command, Then::Join { node, space: entered, newcomer }));
        true
    }

    /// Returns what a device has deleted just before its invitation, unless a fault has hidden that from it.
    fn just_deleted(&self, inviter: usize) -> BTreeSet<Mark> {
        let is_blind = self.unscanned.contains(&inviter)
            || ["FailFolders", "FillDisk", "Sleep"].iter().any(|action| self.done.contains(*action));
        let deleted = self.model.saves.iter().filter(|(_, it)| it.is_replaced && it.path.ends_with(FLEETING));
        deleted.filter(|_| !is_blind).map(|(mark, _)| mark.clone()).collect()
    }

    /// Returns the name that the directory of guests has on a device. `None` if it has guests, and is not there.
    fn dir_of_guests(&mut self, node: usize) -> Option<String> {
        let Some(part) = self.spaces.get(&GUEST_SPACE) else { return Some(GUEST_DIR.to_owned()) };
        let folder = self.world.spaces(node).into_iter().find(|it| it.id == *part)?.folder?;
        folder.strip_prefix(&format!("{}/", dir(0))).map(String::from)
    }

    /// Whether a device can shut out a member, so that the script still knows what must remain.
    pub(super) fn may_lose(&mut self, node: usize, space: usize, who: usize) -> bool {
        let Some(id) = self.space_of(node, space) else { return false };
        if node == who || self.roles.get(&(who, space)).is_none_or(|role| *role == Role::Former) {
            return false;
        }
        // Content that only revoked devices have is lost for all others. Swarms do not test this.
        if self.world.spaces(node).iter().any(|s| s.id == id && s.files_wanted + s.conflicts > 0) {
            return false;
        }
        let query = build!(LastCopiesQuery { space: Some(id), node: self.world.id(who).to_string() });
        let last = self.world.call_now(node, Call::LastCopies(query));
        if !matches!(last, Some(Ok(Response::LastCopies(last))) if last.warning.is_none()) {
            return false;
        }
        // The change would wait for room, or be lost in a crash. Then the script could not know who
        // is a member.
        !self.world.machines[node].disk_is_full
    }

    pub(super) fn revoke(&mut self, node: usize, space: usize, who: usize) -> bool {
        // A device that has not followed yet could revoke the new root.
        let is_root = self.successors.get(&space).is_some_and(|it| it.root == who);
        let Some(id) = self.space_of(node, space).filter(|_| !is_root && self.may_lose(node, space, who))
        else {
            return false;
        };
        let (named, member) = (Some(id.clone()), self.world.id(who).to_string());
        let done =
            matches!(self.world.ask_now(node, Request::Revoke { space: named, node: member }), Some(Ok(_)));
        if done {
            // Only the revocation of a reader ends invitations (NODE-154).
            if self.roles[&(who, space)] != Role::Keeper {
                self.team.note_revoked(who);
            }
            self.note_gone(&id, space, who);
            self.model.revocations.entry((node, space)).or_default().insert(who);
            // This machine's backup lacks the revocation, so it must not be restored.
            self.backups.remove(&node);
        }
        done
    }

    /// Gives up the guests whom a device has admitted while it was being revoked. They must know that themselves.
    pub(super) fn give_up_void_guests(&mut self) -> bool {
        let Some(part) = self.spaces.get(&GUEST_SPACE).cloned() else { return false };
        let mut has_any = false;
        for (guest, inviter) in self.model.new_guests.clone() {
            let is_told = self.world.spaces(guest).iter().any(|it| it.id == part && it.access == "none");
            if is_told && self.is_member(guest, GUEST_SPACE) && !self.is_member(inviter, 0) {
                self.note_gone(&part, GUEST_SPACE, guest);
                has_any = true;
            }
        }
        has_any
    }

    /// Handles the answers that have arrived.
    pub(super) fn collect(&mut self) {
        for (node, id, then) in std::mem::take(&mut self.pending) {
            match self.world.take_answer(node, id) {
                Some(Ok(reply)) => self.follow(node, then, reply),
                Some(Err(_)) => {}
                None if self.world.is_forgotten(node, id) => {}
                None => self.pending.push((node, id, then)),
            }
        }
    }

    fn follow(&mut self, node: usize, then: Then, reply: Reply) {
        match (then, reply) {
            (Then::Shared { space }, Reply::Invited(invited)) => {
                self.spaces.insert(space, invited.space);
                self.roles.insert((node, space), Role::Device);
            }
            (Then::Join { node, space, newcomer }, Reply::Invited(invited)) => {
                self.spaces.entry(space).or_insert(invited.space);
                let has_code = matches!(newcomer, Newcomer::Device(Means::Code));
                let (ticket, limit_s) = (if has_code { invited.code } else { invited.invitation }, None);
                let (request, role) = match newcomer {
                    Newcomer::Keeper => (
                        Request::Keep { ticket, room: 1 << 30, dir: None, place: None, limit_s },
                        Role::Keeper,
                    ),
                    _ => (Request::Join { ticket, folder: Some(dir(space)), limit_s }, Role::Device),
                };
                if let Some(id) = self.world.command(node, request) {
                    self.pending.push((node, id, Then::Joined { space, role }));
                }
            }
            (Then::Joined { space, role }, Reply::Joined { .. }) => {
                self.roles.entry((node, space)).or_insert(role);
            }
            _ => {}
        }
    }
}
