//! Moves a space into another era (NODE-75).
//!
//! `plan` signs the statements of a succession. `redo` turns this device's edits that build on
//! another era into drafts.

pub(crate) mod plan;
mod redo;

use std::collections::BTreeSet;

use cs_folder::RelPath;
use cs_identity::control::{Action, ControlGraph};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::tree::PathNode;
use crate::replica::eras::dropped::Dropped;
use crate::replica::eras::{shut_out, without};
use crate::space::Space;
use crate::space::succession::redo::Redo;

/// Makes this device the root, with the graph of
/// [`plan::successor`](crate::space::succession::plan).
pub(crate) fn succeed(space: &mut Space, cx: &mut Context, graph: ControlGraph) -> Result<(), Fault> {
    space.signer.check_not_restored()?;
    Dropped::give_up_lost(cx, &graph);
    enter(space, cx, graph)?;
    if space.replica.keys.must_rotate() { space.rotate(cx) } else { Ok(()) }
}

/// Replaces the control graph by that of another era, and closes all links. The caller must send
/// new hellos.
pub(crate) fn enter(space: &mut Space, cx: &mut Context, graph: ControlGraph) -> Result<(), Fault> {
    let Space { replica, documents, .. } = &*space;
    let before = &replica.members.graph;
    let eras = graph.eras().filter(|it| before.get(&it.id()).is_none());
    let lost_devices: Vec<NodeId> = eras.flat_map(without).copied().collect();
    let dropped = Dropped::find(cx, &graph);
    // If this device was shut out and is back, its later edits may be those of a thief.
    let may_redo = !lost_devices.contains(&cx.me);
    let lost = dropped.lost(cx, before, &graph).filter(|it| may_redo && replica.members.is_own(&it.author));
    let redo = Redo::new(cx, replica, documents, &dropped, lost);
    let revoked = revoked_meanwhile(cx.me, before, &graph);

    // The choice is stored last. After a crash before that, the space is still in its old era.
    for statement in graph.statements().filter(|it| space.replica.members.graph.get(&it.id()).is_none()) {
        cx.store.stage_statement(statement)?;
        space.keepers.note_stored(cx.now, statement.id());
    }
    space.retain_links(cx, |_| false);
    let waiting = space.replica.drafts.take();
    redo.drafts.iter().for_each(|draft| space.replica.drafts.insert(draft.id(&space.id), draft.clone()));
    redo.drafts.iter().for_each(|draft| space.replica.store_draft(cx, draft.id(&space.id)));
    for (id, _) in waiting.into_iter().filter(|(id, _)| redo.became.get(id) != Some(id)) {
        space.replica.remove_draft(cx, id);
    }
    space.replica.enter_era(cx, graph, dropped);
    space.purging.forget_orders_of(cx, &space.id, &lost_devices);
    review(space, cx);
    rename_on_disk(space, cx, &redo);
    repeat_deletions(space, cx);
    for who in revoked.into_iter().filter(|who| space.replica.members.is_member(who)).collect::<Vec<_>>() {
        // This fails if this device no longer manages the space. The proposal has named the member.
        let _ = space.revoke(cx, who);
    }
    space.settle(cx);
    Ok(())
}

/// Lets operations count again whose statements had only lost their place, since damage had taken an earlier one.
pub(super) fn take_back_dropped(space: &mut Space, cx: &mut Context, new: &[OpId]) {
    let replica = &mut space.replica;
    if replica.eras.review_dropped(cx, &replica.members.graph, new) {
        replica.clear_index();
        review(space, cx);
    }
}

/// Repeats the deletions of this device in an era that damage has taken. The folder has its other edits, and reports
/// them again.
pub(super) fn repeat_deletions(space: &mut Space, cx: &mut Context) {
    if shut_out(&space.replica.members.graph).any(|it| *it == cx.me) {
        return;
    }
    let Space { files, tree, .. } = &*space;
    let is_missing = |path: &RelPath| {
        let is_known = files.is_open() && !files.lacks_index() && !files.is_damaged(path);
        is_known && tree.selection().keeps(path) && tree.node(path).is_some_and(|it| it.on_disk.is_empty())
    };
    for (deletion, deps) in redo::dropped_deletions(cx, &space.replica, is_missing) {
        let is_undone = |node: &PathNode| {
            !node.is_gone() && node.on_disk.is_empty() && node.heads().iter().all(|it| deps.contains(&it.id))
        };
        if space.tree.node(&deletion.path).is_some_and(is_undone) {
            // The file comes back to a device that may no longer write.
            let _ = space.write(cx, deletion, deps);
        }
    }
}

/// Updates everything that depends on the statements, and on which operations there are.
fn review(space: &mut Space, cx: &mut Context) {
    space.pruning.review(cx, &mut space.replica);
    space.note_all_stored(cx);
    space.rebuild(cx);
    space.seen.doubt_from(0, &space.id, cx);
    space.keepers.heed_revoked(cx, &space.replica);
    space.keepers.review_hold(cx, &mut space.replica);
    space.rotation.plan(cx, &space.replica, &space.links);
    space.signer.sign_soon(cx, &space.replica);
    space.changed(cx.now);
}

/// Lets the folder know its files by the IDs of the drafts that they became.
fn rename_on_disk(space: &mut Space, cx: &mut Context, redo: &Redo) {
    let renamed = || redo.became.iter().filter(|(old, new)| old != new);
    let paths: BTreeSet<RelPath> = redo.drafts.iter().map(|draft| draft.path().clone()).collect();
    renamed().for_each(|(old, new)| space.replica.drafts.became(*old, vec![*new]));
    space.confirm_signed(cx, paths);
    renamed().for_each(|(old, _)| space.replica.drafts.forget(old));
}

/// Returns the members that this device has revoked, by statements that `after` lacks.
fn revoked_meanwhile(me: NodeId, before: &ControlGraph, after: &ControlGraph) -> BTreeSet<NodeId> {
    let dropped = before.statements().filter(|it| it.author == me && after.get(&it.id()).is_none());
    let holders = dropped.filter_map(|it| match &it.action {
        Action::Cut { grant, .. } => Some(before.get(grant)?.action.as_grant()?.holder),
        _ => None,
    });
    let of_own_succession = shut_out(before).filter(|who| shut_out(after).all(|it| it != *who));
    holders.chain(of_own_succession.copied().filter(|_| before.root() == Some(me))).collect()
}
