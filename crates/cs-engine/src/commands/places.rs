//! Requests about a space on this device: its name, its folder, its invitations, and leaving it.
//!
//! A device that leaves first announces this in a control statement. A connected manager then
//! revokes its rights, so that no new keys are made for it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use cs_identity::control::Action;
use cs_identity::{NodeId, Rights, SpaceId};

use crate::commands::{Answer, counted, done, not_found};
use crate::context::Context;
use crate::joining::invitations::Invitation;
use crate::members::LEFT;
use crate::node::Node;
use crate::ports::{CommandId, Output};
use crate::space::{Space, access_name};
use cs_proto::api::{self, Access, Problem, ProblemCode, Reply};

/// The delay between `leave` and the removal of the space here. It lets the announcement reach the
/// other devices.
const FAREWELL: Duration = Duration::from_secs(1);

impl Node {
    /// Gives a space another name on this device, for `rename`.
    pub(crate) fn rename_space(&mut self, named: Option<&str>, name: &str) -> Answer {
        let id = self.find(named)?;
        let name = self.own_name(name, Some(id))?;
        if let Some(space) = self.spaces.get_mut(&id) {
            space.name.clone_from(&name);
        }
        self.keep_settings(id);
        done(format!("The space is called `{name}` on this device."))
    }

    /// Returns the name that a user chose for a space, trimmed. Fails if it is empty, or if another
    /// space here has it.
    pub(crate) fn own_name(&self, name: &str, own: Option<SpaceId>) -> Result<String, Problem> {
        let name: String = name.trim().chars().filter(|c| !c.is_control()).collect();
        if name.is_empty() || self.spaces.values().any(|space| Some(space.id) != own && space.name == name) {
            return Err(Problem::new(
                ProblemCode::Usage,
                format!("The space cannot be called `{name}` here."),
                "Choose a name that no other space of this device has: `cosync status` lists them.",
            ));
        }
        Ok(name)
    }

    /// Notes that the folder of a space is at another place now, for `move`.
    pub(crate) fn move_folder(&mut self, named: Option<&str>, dir: PathBuf) -> Answer {
        let id = self.find(named)?;
        if let Some(problem) = self.cannot_move(id, &dir) {
            return Err(problem);
        }
        let shown = dir.display().to_string();
        let former = self.folder_of(&id).cloned();
        self.put_folder(id, dir.clone(), true);
        if let Some(former) = former {
            self.move_inner_folders(id, &former, &dir);
        }
        done(format!("The space is in {shown} now."))
    }

    /// Returns the invitations that can still be used, for `invitations`.
    pub(crate) fn list_invitations(&self, named: Option<&str>) -> Answer {
        let only = named.map(|_| self.find(named)).transpose()?;
        let open = self.invitations.open(self.cx.unix_ms()).into_iter();
        let open = open.filter(|one| only.is_none_or(|only| only == one.space()));
        let shown = |one: &Invitation| {
            let space = self.spaces.get(&one.space())?;
            let rights = one.access().map_or(Rights::RELAY, Access::rights);
            Some(api::Invitation {
                space: space.name.clone(),
                code: one.code.clone(),
                access: access_name(rights).to_owned(),
                expires_unix_ms: one.expires_unix_ms,
            })
        };
        Ok(Reply::Invitations { invitations: open.filter_map(shown).collect() })
    }

    /// Withdraws an invitation, for `invitations --withdraw`.
    pub(crate) fn withdraw_invitation(&mut self, code: &str) -> Answer {
        if !self.invitations.withdraw(&mut self.cx, code.trim()) {
            let what = format!("No invitation that can still be used has the code `{code}`.");
            return Err(not_found(what, "`cosync invitations` lists those that can."));
        }
        self.announce_codes();
        done(format!("Nobody can use {code} any more."))
    }

    /// Leaves a space, for `leave`. The files stay where they are. `None` means that the answer
    /// follows when the space is removed.
    pub(crate) fn leave_space(&mut self, command: CommandId, named: Option<&str>) -> Option<Answer> {
        let begun = self.find(named).and_then(|id| {
            self.may_leave(id)?;
            let space = self.spaces.get_mut(&id).expect("find returns spaces that are here");
            space.say_goodbye(&mut self.cx);
            space.leavers.push(command);
            Ok(())
        });
        begun.err().map(Err)
    }

    /// Returns a problem if the other devices still need this one.
    pub(crate) fn may_leave(&self, id: SpaceId) -> Result<(), Problem> {
        let space = &self.spaces[&id];
        if let Some(device) = space.promises.any() {
            return Err(Problem::new(
                ProblemCode::Forbidden,
                format!("{} is removing files, and relies on the copies here.", self.cx.called(&device)),
                "Try again in a minute.",
            ));
        }
        let others: Vec<NodeId> = space.replica.members.other_devices().collect();
        let manages = |who: &NodeId| space.replica.members.managing_grant_of(who).is_ok();
        if !others.is_empty()
            && space.replica.members.may_invite(&self.cx).is_ok()
            && !others.iter().any(manages)
        {
            return Err(Problem::new(
                ProblemCode::Forbidden,
                "This device is the only manager: without it, nobody could invite or remove devices.",
                "Make another device a manager first: `cosync invite --manage`, and `cosync join` there. Or end the \
                 access of the others: `cosync revoke DEVICE`.",
            ));
        }
        Ok(())
    }

    /// Removes the spaces that this device has left.
    pub(crate) fn end_spaces(&mut self) {
        let is_over = |space: &&Space| space.ends_at.is_some_and(|at| at <= self.cx.now);
        let over: Vec<SpaceId> = self.spaces.values().filter(is_over).map(|space| space.id).collect();
        over.into_iter().for_each(|id| self.end_space(id));
    }

    /// Removes a space that this device has left, and answers the commands that wait for that.
    pub(crate) fn end_space(&mut self, id: SpaceId) {
        let Some(mut space) = self.spaces.remove(&id) else { return };
        space.retain_links(&mut self.cx, |_| false);
        self.cx.push(Output::CloseFolder { space: id });
        self.forget_settings(id);
        self.spaces_changed();
        // Makes `after` compute the wanted peers again.
        self.statements_seen = usize::MAX;
        let mut message = format!("This device has left `{}`. Its files stay where they are.", space.name);
        if space.only_here_at_goodbye > 0 {
            let files = counted(space.only_here_at_goodbye, "file", "files");
            message += &format!(" The other devices may lack {files}: do not delete this folder yet.");
        }
        for command in space.leavers {
            self.cx.push(Output::Answer { id: command, result: done(message.clone()) });
        }
    }
}

impl Space {
    pub(crate) fn say_goodbye(&mut self, cx: &mut Context) {
        if self.replica.members.other_devices().next().is_some() && self.ends_at.is_none() {
            self.only_here_at_goodbye = self.safety(cx, None).only_here;
        }
        // A device without any right cannot state that it leaves, but leaves anyway.
        let _ = self.state(cx, Action::Extension { kind: LEFT, body: Vec::new() });
        let farewell = if self.links.is_empty() { Duration::ZERO } else { FAREWELL };
        self.ends_at.get_or_insert(cx.now + farewell);
    }

    /// Returns the members that have left, or whose access has ended, and whose rights this device
    /// must revoke. Of the connected managers, the one with the lowest ID does that.
    pub(crate) fn to_see_off(&self, cx: &Context) -> Vec<NodeId> {
        let mut managers =
            self.links.keys().filter(|peer| self.replica.members.managing_grant_of(peer).is_ok());
        let is_first = managers.all(|other| cx.me < *other);
        if !is_first || self.replica.members.may_invite(cx).is_err() {
            return Vec::new();
        }
        let may_be_revoked = |who: &NodeId| *who != cx.me && self.replica.members.graph.root() != Some(*who);
        let over = self.replica.members.departed().into_iter().chain(self.ended_members(cx));
        let over: BTreeSet<NodeId> =
            over.filter(may_be_revoked).filter(|who| self.replica.members.is_member(who)).collect();
        over.into_iter().collect()
    }
}
