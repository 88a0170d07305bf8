//! Connects [`groups`](crate::files::groups) with the folder, the peers and the history of a space.

use std::cell::LazyCell;

use cs_folder::RelPath;
use cs_identity::NodeId;
use cs_proto::api::{Problem, ProblemCode};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::View;
use crate::files::groups::{Action, Outside, Write, keep_made};
use crate::files::reasons::{Intent, Wait};
use crate::replica::replication::summaries::{FOLDER_FAILED, for_link};
use crate::space::Space;

/// Seals this device's changes of groups, and applies those of others.
pub(super) fn review(space: &mut Space, cx: &mut Context) {
    // A host that stands by changes no member, but must know which state its folder holds.
    let wait = space.with_planner(cx, |planner| planner.wait_of_all(Intent::Member));
    if wait.is_some_and(|wait| wait != Wait::Standby) {
        return;
    }
    let links = space.files.groups.read_links(cx.now, &space.tree);
    space.read_own_chunks(cx, links);
    space.files.groups.end_readings(cx.now, &space.links, &space.files.transfers.fetch);
    space.wake_parked(cx);
    let is_behind = space.links.values().any(|link| link.is_owed()) || space.replica.awaited_keys() > 0;
    if !space.files.groups.begin_review(&cx.me, &mut space.tree, is_behind, space.replica.drafts.len() > 0) {
        return;
    }
    let (may_sign, mine, is_freeing) = (space.may_sign(cx), space.summary(), space.freeing.has_jobs());
    let (files, tree, around) = space.planning(cx);
    let (replica, links) = (around.replica, around.links);
    // If versions were pruned or are left out here, their count can never be reached.
    let cannot_count = LazyCell::new(|| replica.prune_list.gone() > 0 || !replica.has_opened_all());
    let has_all_from = |author: &NodeId| {
        let mut in_sync = links.iter().filter(|(_, link)| link.is_in_sync(&mine));
        *author == replica.members.me || in_sync.any(|(peer, _)| peer == author || *cannot_count)
    };
    let can_count = &|| !*cannot_count;
    let outside =
        Outside { replica, is_behind, may_sign, is_freeing, can_count, has_all_from: &has_all_from };
    let actions = files.review_groups(cx, tree, &around, &outside);
    // A group whose version cannot be written is tried again later.
    let _ = act(space, cx, actions);
}

/// Takes back the own versions whose content nobody has.
pub(super) fn take_back_lost(space: &mut Space, cx: &mut Context) {
    if !space.files.paths.has_stranded() || !space.may_sign(cx) {
        return;
    }
    let (mine, members) = (space.summary(), &space.replica.members);
    let has_answered = |peer: NodeId| {
        let theirs = space
            .links
            .get(&peer)
            .filter(|link| link.is_in_sync(&for_link(mine, link)))
            .and_then(|link| link.theirs);
        theirs.is_some_and(|it| !it.scanning && it.holding.is_none_or(|it| it.trouble != FOLDER_FAILED))
    };
    let have_all_answered = members.other_devices().chain(members.all_keepers()).all(has_answered);
    let actions = space.files.take_back_lost(cx, View::new(&space.tree, &space.replica), have_all_answered);
    // If this fails, the next refusal leads here again.
    let _ = take_back(space, cx, actions);
}

/// The same for a content that the folder lacks, if the space has nobody to ask for it.
pub(super) fn take_back_if_alone(space: &mut Space, cx: &mut Context, path: &RelPath) {
    let members = &space.replica.members;
    if space.files.unplaced.has(&space.tree, path)
        && space.merging.placing(path).is_none()
        && members.other_devices().chain(members.all_keepers()).next().is_none()
    {
        let actions = space.files.take_back_unplaced(cx, space.file_view(), [path].into_iter());
        // If this fails, `status` names the file.
        let _ = take_back(space, cx, actions);
        space.settle(cx);
    }
}

/// Carries out actions that take versions back. The folder has had their contents, so these stay.
fn take_back(space: &mut Space, cx: &mut Context, actions: Vec<Action>) -> Result<(), Fault> {
    let mut paths = Vec::new();
    for action in &actions {
        if let Action::Write((version, _)) = action {
            paths.push(version.path.clone());
        }
    }
    act(space, cx, actions)?;
    paths.iter().for_each(|path| space.files.unplaced.forget(cx, &space.id, path));
    Ok(())
}

/// Carries out a person's decision about the conflict of a group, and returns a text for that
/// person.
pub(crate) fn decide(
    space: &mut Space,
    cx: &mut Context,
    root: &RelPath,
    choice: (&str, Option<&[String]>),
) -> Result<String, Problem> {
    if !space.may_sign(cx) || space.replica.drafts.len() > 0 {
        return Err(Problem::new(
            ProblemCode::Failed,
            "This device has not synced with another one since it started.",
            "Connect another device of the space, and decide again.",
        ));
    }
    let (actions, text) = space.files.groups.decide(cx, space.file_view(), root, choice)?;
    act(space, cx, actions)?;
    space.settle(cx);
    Ok(text)
}

/// Writes the versions of a command. Other devices get those of each group as one change.
pub(crate) fn write_whole(space: &mut Space, cx: &mut Context, writes: Vec<Write>) -> Result<(), Fault> {
    // Earlier trouble with these paths is settled by these edits.
    writes.iter().for_each(|(version, _)| space.files.paths.clear_failure(&version.path));
    let mut actions = space.files.groups.together(space.file_view(), writes);
    if !space.may_sign(cx) {
        // A seal cannot count drafts. The review writes it when they are signed.
        actions.retain(|action| {
            let Action::Seal(sealing) = action else { return true };
            space.files.groups.put_off(cx, &space.id, sealing);
            false
        });
    }
    act(space, cx, actions)
}

/// Carries out actions. No seal follows a version that could not be written.
fn act(space: &mut Space, cx: &mut Context, actions: Vec<Action>) -> Result<(), Fault> {
    let mut written = Ok(());
    for action in actions {
        match action {
            Action::Folder(instruction) => {
                space.files.retract_releases(cx, View::new(&space.tree, &space.replica));
                space.tell_folder(cx, instruction);
            }
            Action::StopMerges => space.merging.suspend(&mut space.tree),
            Action::Read(of, versions) => {
                let ids = space.files.groups.read(cx.now, of, versions);
                space.read_own_chunks(cx, ids);
            }
            Action::Keep(made) => keep_made(cx, &space.id, &made),
            Action::Want(tops) => {
                let mut parts = space.tree.selection().clone();
                tops.iter().for_each(|top| parts.set(top, true));
                space.tree.select(parts);
                space.keep_settings(cx);
                space.widen(cx, Vec::from_iter(tops.iter().map(|top| space.replica.prefix_of(top))));
            }
            Action::Write((version, deps)) => {
                let path = version.path.clone();
                written = written.and_then(|()| space.repeat(cx, version, deps).map(drop));
                space.files.groups.wrote(cx.now, &path, written.is_ok());
            }
            Action::Seal(mut sealing) => {
                if let Some((version, deps)) = space.files.groups.seal(cx, &mut sealing) {
                    written = written.and_then(|()| space.write(cx, version, deps).map(drop));
                }
                space.files.groups.sealed(cx, &space.id, sealing, written.is_ok());
            }
        }
    }
    written
}
