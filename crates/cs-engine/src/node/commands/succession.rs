//! Answers `succeed` and `follow` (NODE-72, NODE-74).

use cs_identity::{NodeId, OpId, Rights, SpaceId};
use cs_proto::api::{
    Follow, Problem, ProblemCode, Succeed, Successor, SuccessorMember, SuccessorState, Successors,
};
use cs_proto::build;
use cs_proto::wire::ABILITY_SUCCESSION;

use crate::base::answer::not_found;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::files::guest_dirs;
use crate::node::Node;
use crate::node::people::trust;
use crate::replica::eras::proposal::{self, Decision, Proposal, code_of};
use crate::space::Space;
use crate::space::spaces::Spaces;
use crate::space::succession::{self, plan};

/// Makes this device the root of a space, or describes what that would do.
pub(super) fn succeed(node: &mut Node, asked: &Succeed) -> Result<Successor, Problem> {
    let Node { cx, spaces, .. } = node;
    let id = spaces.find(asked.space.as_deref())?;
    let find = |named: &String| trust::find_device(cx, spaces, Some(&id.to_string()), named, &cx.petnames());
    let lost: Vec<NodeId> = asked.without.iter().map(find).collect::<Result<_, _>>()?;
    let unhosted = unhosted_dirs(cx, spaces, &spaces[&id]);
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    check(cx, space, &lost)?;
    let graph = plan::successor(cx, &space.replica, &lost).map_err(refusal)?;
    let members = &space.replica.members;
    let mut planned =
        Proposal::own(cx, members, graph.clone()).ok_or(Fault::Forbidden)?.describe(cx, members, &space.name);
    for member in &mut planned.stays {
        let machine = member.node.parse().ok().filter(|node| !members.is_store(node));
        let seen = machine.and_then(|node| space.seen.of(&node));
        member.is_older = seen.is_some_and(|seen| !seen.can(ABILITY_SUCCESSION));
    }
    // Only managers are members of a space of guests, and can take that over too.
    let could_host = |member: &SuccessorMember| {
        let manages = |node: NodeId| members.rights_of(cx, &node).contains(Rights::MANAGE);
        !member.is_recovery_key && member.node.parse().is_ok_and(manages)
    };
    if !lost.is_empty() && !planned.stays.iter().any(could_host) {
        planned.guests_left_behind = unhosted;
    }
    if !asked.confirmed {
        return Ok(build!(Successor { code: String::new(), state: SuccessorState::Planned, ..planned }));
    }
    let done = succession::succeed(space, cx, graph);
    node.eras_changed();
    done?;
    Ok(build!(Successor { state: SuccessorState::Followed, ..planned }))
}

/// Returns the directories with guests whose spaces this device does not manage.
fn unhosted_dirs(cx: &Context, spaces: &Spaces, outer: &Space) -> Vec<String> {
    let is_host = |part: &Space| part.replica.members.rights_of(cx, &cx.me).contains(Rights::MANAGE);
    let mut parts = guest_dirs::parts_in(&outer.replica);
    parts.retain(|part, _| !spaces.get(part).is_some_and(is_host));
    parts.values().map(|it| show(&it.path)).collect()
}

/// Fails if a succession would shut out the wrong device, or drop what is still on its way.
fn check(cx: &Context, space: &mut Space, lost: &[NodeId]) -> Result<(), Problem> {
    space.signer.check_not_restored()?;
    if lost.contains(&cx.me) {
        let what = "This is the device itself, and it cannot shut itself out.";
        return Err(Problem::new(ProblemCode::Usage, what, "`cosync leave` leaves the space."));
    }
    if let Some(stranger) = lost.iter().find(|who| !space.replica.members.ever_had(who, Rights::NONE)) {
        let what = format!("{} is not known here as a member of `{}`.", cx.called(stranger), space.name);
        return Err(not_found(what, "`cosync who` lists the members."));
    }
    let is_owed = space.links.iter().any(|(peer, link)| !lost.contains(peer) && link.is_owed());
    let is_empty = space.replica.count_operations() == 0 && !space.links.is_empty();
    if is_owed || space.files.joining.ours().is_some() || is_empty && !space.signer.has_caught_up() {
        return Err(Problem::new(
            ProblemCode::Unreachable,
            "This device is still receiving the history of the space. What it lacks would be dropped.",
            "Run this again when `cosync status` shows that the space is up to date.",
        ));
    }
    Ok(())
}

fn refusal(fault: Fault) -> Problem {
    if fault != Fault::Forbidden {
        return fault.into();
    }
    Problem::new(
        ProblemCode::Forbidden,
        "Only a device that may write, and that lists all files, can take over a space.",
        "Run this on another device. `cosync want --listed` gets the whole list here.",
    )
}

/// Takes the user's decision about a successor, if there is one, and lists all successors.
pub(super) fn follow(node: &mut Node, asked: &Follow) -> Result<Successors, Problem> {
    let meant: Vec<SpaceId> = node.spaces.named_or_all(asked.space.as_deref())?;
    if let Some(typed) = &asked.code {
        let plain = |code: &str| code.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
        let is_meant = |id| plain(&code_of(id)) == plain(typed);
        let eras = |id: &SpaceId| &node.spaces[id].replica.eras;
        let mut all = meant.iter().flat_map(|id| eras(id).proposals().iter().map(|it| (*id, it.id())));
        match all.find(|(_, succession)| is_meant(*succession)) {
            Some((id, succession)) => decide(node, id, succession, asked.decline),
            None if !asked.decline && meant.iter().any(|id| eras(id).followed().is_some_and(is_meant)) => {}
            None => {
                return Err(not_found(
                    format!("No successor that waits for a decision here has the code `{typed}`."),
                    "`cosync follow` lists them. The device that took over must run, and reach this one.",
                ));
            }
        }
    }
    let mut successors = Vec::new();
    for Space { replica, name, .. } in meant.iter().map(|id| &node.spaces[id]) {
        let (cx, members) = (&node.cx, &replica.members);
        successors.extend(proposal::followed(cx, members, name));
        successors.extend(replica.eras.proposals().iter().map(|it| it.describe(cx, members, name)));
    }
    Ok(build!(Successors { successors }))
}

fn decide(node: &mut Node, id: SpaceId, succession: OpId, decline: bool) {
    let space = node.spaces.get_mut(&id).expect("it has a proposal");
    let decision = if decline { Decision::Declined } else { Decision::Accepted };
    space.replica.eras.decide(&mut node.cx, &id, succession, decision);
    node.exchange.ask_awaited(&mut node.cx, space, &node.peers);
    node.eras_changed();
}
