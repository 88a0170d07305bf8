//! Finds the versions that a host has passed on, and that were replaced while it was away.

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::is_alike;
use crate::files::tree::{Head, PathNode};
use crate::files::versions::{file_versions, lineage};
use crate::space::Space;
use crate::space::guests::late;
use crate::space::guests::mirror::{has_twin, is_against_guests};

/// Returns the path in the outer space, if that has had the content of a head of the part, and has replaced it.
pub(super) fn replacement<'a>(
    cx: &Context,
    (part, outer): (&Space, &'a Space),
    path: &RelPath,
    head: &Head,
) -> Option<&'a PathNode> {
    let there = part.guest_share.place()?.outside(path)?;
    let node = outer.tree.node(&there).filter(|_| head.content != Content::Deleted)?;
    let is_it = |it: &Head| is_alike(&it.content, &head.content);
    if node.heads().iter().any(is_it) {
        return None;
    }
    let is_passed_on = part.replica.stored_version(cx, &head.id)?.is_passed_on();
    let is_earlier = if node.is_gone() {
        // A guest may have restored it since.
        is_passed_on || head.clock < node.winner()?.clock
    } else {
        let sides = Vec::from_iter(part.tree.node(path)?.heads().iter().map(|it| it.id));
        is_of_outer(cx, part, head, &sides) && !has_twin(cx, part, path, head)
    };
    (is_earlier && lineage(cx, &outer.replica, &outer.tree, &there).any(|it| is_it(&it))).then_some(node)
}

/// Whether a host has passed a head on, and no edit of guests is against it. The outer space has both sides of such a
/// conflict in a row.
fn is_of_outer(cx: &Context, part: &Space, head: &Head, sides: &[OpId]) -> bool {
    part.replica.stored_version(cx, &head.id).is_some_and(|it| it.is_passed_on())
        && !is_against_guests(cx, part, head, sides)
}

/// Ends the conflicts in a part between successive states of the outer space, which two hosts have passed on. The
/// later one may be a deletion, which the earlier one would outlive.
pub(super) fn supersede(cx: &mut Context, part: &mut Space, outer: &Space) {
    let choice = |path: &RelPath| {
        let there = outer.tree.node(&part.guest_share.place()?.outside(path)?)?;
        let winner = there.winner().filter(|_| there.is_settled())?;
        let heads = part.tree.node(path)?.heads();
        let newest = heads.iter().find(|it| is_alike(&it.content, &winner.content))?;
        let ids = Vec::from_iter(heads.iter().map(|it| it.id));
        let is_done = |it: &Head| {
            it.content == newest.content
                || it.content != Content::Dir
                    && is_of_outer(cx, part, it, &ids)
                    && replacement(cx, (part, outer), path, it).is_some()
        };
        let version = FileVersion::new(path.clone(), newest.content.clone());
        let version = if there.is_gone() { version.as_passed_on() } else { version.into_choice().as_merge() };
        let is_open = heads.iter().any(|it| it.content != newest.content);
        (is_open && heads.iter().all(is_done)).then_some((version, ids))
    };
    let is_due = |path: &&RelPath| !part.guest_share.stands_by() && !part.files.groups.is_inner(path);
    let paths = part.tree.conflicts().union(&part.guest_share.outliving);
    for (version, deps) in Vec::from_iter(paths.filter(is_due).filter_map(choice)) {
        late::note(part, outer, [&version.path]);
        if part.repeat(cx, version, deps).is_ok() {
            part.settle(cx);
        }
    }
}

/// Deletes the files of the outer space that two hosts have passed on, if a deletion has known only one of these
/// versions. The other one would count as an edit, and bring the file back.
pub(super) fn delete_twins(cx: &mut Context, part: &Space, outer: &mut Space) {
    let Some(place) = part.guest_share.place() else { return };
    let is_host = |head: &Head| head.author == cx.me || part.guest_share.hosts.contains(&head.author);
    let paths = Vec::from_iter(outer.guest_share.revived.extract_if(.., |path| place.inside(path).is_some()));
    let deletion = |path: RelPath| {
        let (view, heads) = (outer.file_view(), outer.tree.node(&path)?.heads());
        let (deletions, files): (Vec<_>, Vec<_>) =
            heads.iter().partition(|it| it.content == Content::Deleted);
        let deleted = BTreeSet::from_iter(deletions.iter().flat_map(|it| view.past_of(cx, it.id)));
        let versions = file_versions(cx, &outer.replica, &outer.tree, &path);
        let has_deleted_twin = |head: &&Head| {
            let unknown = &deleted - &view.past_of(cx, head.id);
            let is_twin = |it: &Head| it.author != head.author && is_host(it) && it.content == head.content;
            head.content.size() > 0
                && is_host(head)
                && versions.iter().any(|it| unknown.contains(&it.id) && is_twin(it))
        };
        let is_due =
            !files.is_empty() && files.iter().all(has_deleted_twin) && !outer.files.groups.is_inner(&path);
        is_due
            .then(|| (FileVersion::new(path, Content::Deleted), Vec::from_iter(heads.iter().map(|it| it.id))))
    };
    for (version, deps) in Vec::from_iter(paths.into_iter().filter_map(deletion)) {
        if outer.repeat(cx, version, deps).is_ok() {
            outer.settle(cx);
        }
    }
}
