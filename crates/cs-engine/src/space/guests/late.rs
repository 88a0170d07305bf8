//! Keeps a host that was away from showing deleted files to the guests that have come meanwhile (NODE-165).
//!
//! It passes no old file on until it has heard from their inviter. And it seals a deletion in the epoch in which that
//! happened, so a later guest gets its key only if it has the file.

use std::collections::BTreeMap;

use cs_folder::{Content, RelPath};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::files::groups::{is_seal, root_stated_by};
use crate::files::versions::lineage;
use crate::replica::Body;
use crate::replica::body::deletes;
use crate::replica::drafts::Edit;
use crate::space::Space;
use crate::space::guests::mirror::has_all_of;

/// The hybrid times at which the outer space has deleted the paths that a part still has.
pub(super) type DeletedAt = BTreeMap<RelPath, u64>;

/// Returns those times for some paths. A path that the outer space has never had under this name gets the earliest.
pub(super) fn deleted_at<'a>(
    (part, outer): (&Space, &Space),
    paths: impl IntoIterator<Item = &'a RelPath>,
) -> DeletedAt {
    let time = |path: &RelPath| {
        let place = part.guest_share.place().filter(|_| !part.guest_share.hosts.is_empty())?;
        let node = outer.tree.node(&place.outside(path)?);
        let clock = node.and_then(|it| it.winner()).map_or(0, |it| it.clock);
        node.is_none_or(|it| it.is_gone()).then(|| (path.clone(), clock))
    };
    paths.into_iter().filter_map(time).collect()
}

/// Notes the times of the paths that a part may be about to delete.
pub(super) fn note<'a>(part: &mut Space, outer: &Space, paths: impl IntoIterator<Item = &'a RelPath>) {
    let times = deleted_at((part, outer), paths);
    part.guest_share.deleted_at.extend(times);
}

/// Returns the host that may have deleted or replaced a content before it admitted a guest, if the outer space has yet to
/// catch up with that. `admissions` are those of the part.
pub(super) fn awaited_host(
    cx: &Context,
    (part, outer): (&Space, &Space),
    admissions: &BTreeMap<NodeId, u64>,
    path: &RelPath,
) -> Option<NodeId> {
    let mut others = admissions.iter().filter(|(host, _)| part.guest_share.hosts.contains(host)).peekable();
    others.peek()?;
    let there = part.guest_share.place()?.outside(path)?;
    let (node, held) = (outer.tree.node(&there)?, outer.file_view().content_on_disk(cx, &there)?);
    let names =
        [there].into_iter().chain(node.on_disk.iter().filter_map(|id| last_signed_name(cx, outer, *id)));
    let versions = names.flat_map(|name| Vec::from_iter(lineage(cx, &outer.replica, &outer.tree, &name)));
    let held_ms = versions.filter(|it| is_same_file(&it.content, &held)).map(|it| it.unix_ms()).min()?;
    let is_behind = |host| node.needs_change() || !has_all_of(outer, host);
    others.find(|(host, admitted_ms)| held_ms < **admitted_ms && is_behind(host)).map(|(host, _)| *host)
}

/// Whether two contents show a guest the same. A new time or mode does not make a new file.
pub(super) fn is_same_file(one: &Content, other: &Content) -> bool {
    one.same_bytes(other) || one == other
}

/// Returns the name that a file had before the drafts that lead to a version.
fn last_signed_name(cx: &Context, space: &Space, version: OpId) -> Option<RelPath> {
    let before = |id: &OpId| {
        let draft = space.replica.drafts.get(id)?;
        let Edit::File(file) = &draft.edit else { return None };
        file.origin().map_or(draft.deps.first().copied(), |it| it.parents.first().copied())
    };
    let signed = std::iter::successors(Some(version), before).last()?;
    Some(space.replica.stored_version(cx, &signed)?.path)
}

/// Returns the newest epoch that may seal an operation. `None` if that is the present one.
pub(crate) fn epoch_limit(
    cx: &Context,
    space: &Space,
    body: &Body,
    deps: &[OpId],
    clock: u64,
) -> Option<u64> {
    let replica = &space.replica;
    let epoch_of = |id: &OpId| Some(replica.stored_operation(cx, id)?.epoch);
    let is_deletion = match body {
        Body::File(file) => file.content == Content::Deleted && file.departure().is_none(),
        Body::Json { change, .. } => deletes(change),
    };
    if !is_deletion || !replica.members.has_readers_without_past() {
        return None;
    }
    if let Body::File(seal) = body
        && is_seal(seal)
    {
        // It names its repository or database.
        let root = space.tree.node(&root_stated_by(seal)?).filter(|it| it.is_gone())?;
        return epoch_of(&root.winner()?.id);
    }
    let clock = space.guest_share.deleted_at.get(body.path()).map_or(clock, |outside| clock.min(*outside));
    deps.iter().filter_map(epoch_of).chain([replica.keys.epoch_at(clock >> 16)]).max()
}
