//! Requests about a space on this device: its name, its folder, its invitations, and leaving it.
//!
//! A device that leaves first announces this in a control statement. A connected manager then
//! revokes its rights, so that no new keys are made for it.

use std::path::PathBuf;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Problem, ProblemCode};

use crate::backup::stores;
use crate::base::answer::{Answer, done};
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::space::spaces::Spaces;
use crate::space::{guests, settings};

/// Gives a space another name on this device, for `rename`.
pub(crate) fn rename_space(cx: &mut Context, spaces: &mut Spaces, named: Option<&str>, name: &str) -> Answer {
    let id = spaces.find(named)?;
    let name = own_name(spaces, name, Some(id))?;
    if let Some(space) = spaces.get_mut(&id) {
        space.name.clone_from(&name);
    }
    settings::keep_settings(cx, spaces, id);
    done(format!("The space is called `{name}` on this device."))
}

/// Returns the name that a user chose for a space, trimmed. Fails if it is empty, or if another
/// space here has it.
pub(crate) fn own_name(spaces: &Spaces, name: &str, own: Option<SpaceId>) -> Result<String, Problem> {
    let name: String = name.trim().chars().filter(|c| !c.is_control()).collect();
    if name.is_empty() || spaces.values().any(|space| Some(space.id) != own && space.name == name) {
        return Err(Problem::new(
            ProblemCode::Usage,
            format!("The space cannot be called `{name}` here."),
            "Choose a name that no other space of this device has: `cosync status` lists them.",
        ));
    }
    Ok(name)
}

/// Notes that the folder of a space is at another place now, for `move`.
pub(crate) fn move_folder(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    dir: PathBuf,
) -> Answer {
    let id = spaces.find(named)?;
    if let Some(problem) = guests::cannot_move(spaces, id, &dir).or_else(|| stores::inside(cx, &dir)) {
        return Err(problem);
    }
    let shown = dir.display().to_string();
    let former = spaces.folder_of(&id).cloned();
    guests::apart::note_move(cx, spaces, id, &dir);
    guests::put_folder(cx, spaces, id, dir.clone(), true);
    guests::directory::choose(cx, spaces, id);
    if let Some(former) = former {
        guests::move_inner_folders(cx, spaces, id, &former, &dir);
    }
    done(format!("The space is in {shown} now."))
}

/// Leaves a space, for `leave`. The files stay where they are. `None` means that the answer
/// follows when the space is removed.
pub(crate) fn leave_space(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<&str>,
) -> Option<Answer> {
    let begun = spaces.find(named).and_then(|id| {
        may_leave(cx, spaces, id)?;
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        space.say_goodbye(cx);
        space.leavers.push(command);
        Ok(())
    });
    begun.err().map(Err)
}

/// Returns a problem if the other devices still need this one.
pub(crate) fn may_leave(cx: &Context, spaces: &Spaces, id: SpaceId) -> Result<(), Problem> {
    let space = &spaces[&id];
    if let Some(device) = space.leases.any() {
        return Err(Problem::new(
            ProblemCode::Forbidden,
            format!("{} is removing files, and relies on the copies here.", cx.called(&device)),
            "Try again in a minute.",
        ));
    }
    let others: Vec<NodeId> = space.replica.members.other_devices().collect();
    let manages = |who: &NodeId| space.replica.members.managing_grant_of(who).is_ok();
    if !others.is_empty() && space.replica.members.may_invite(cx).is_ok() && !others.iter().any(manages) {
        return Err(Problem::new(
            ProblemCode::Forbidden,
            "This device is the only manager: without it, nobody could invite or remove devices.",
            "Make another device a manager first: `cosync invite --manage`, and `cosync join` there. Or end the \
             access of the others: `cosync revoke DEVICE`.",
        ));
    }
    Ok(())
}
