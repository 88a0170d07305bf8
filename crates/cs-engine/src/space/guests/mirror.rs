//! Keeps a part and its outer space alike where their common files do not show a change.

use std::collections::BTreeSet;

use cs_folder::{Content, Event, FileVersion, LocalChange, RelPath, git_may_run};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::api::{Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::text::named;
use crate::files::paths::LeftOut;
use crate::files::tree::{Head, PathNode};
use crate::files::versions::{file_versions, first_saved, lineage};
use crate::files::{is_alike, renames};
use crate::replica::drafts::past_of;
use crate::replica::replication::summaries::for_link;
use crate::space::guests::overtaking::outlives_deletion;
use crate::space::guests::share::GuestShare;
use crate::space::guests::{directory, late};
use crate::space::spaces::Spaces;
use crate::space::{Space, groups};

/// Deletes a file that the outer space has deleted while the folder of the part ignored it, or moved. That folder
/// reports only that it no longer holds the file, and would fetch it again.
pub(super) fn pass_on_deletion(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    event: &Event,
) -> Option<()> {
    let Event::Applied { path, versions } = event else { return None };
    // A host that stands by only until it has caught up would fetch the file then.
    let may_write = |share: &GuestShare| share.stranger.is_none() && !share.is_in_doubt;
    let part = spaces.get(&id).filter(|part| versions.is_empty() && may_write(&part.guest_share))?;
    let place = part.guest_share.place()?;
    let outer = spaces.get(&place.outer)?;
    let there = place.outside(path)?;
    let node = part.tree.node(path)?;
    let newest = only_version(node)?;
    let is_deleted_after = |there: &RelPath, since: u64| {
        let is_it = |it: &Head| it.content == Content::Deleted && it.clock > since;
        outer.tree.node(there).and_then(|it| it.winner()).is_some_and(is_it)
            && lineage(cx, &outer.replica, &outer.tree, there)
                .any(|it| is_alike(&it.content, &newest.content))
    };
    // A file that is deleted or moved away while its directory is renamed never gets the new name.
    let has_ended_in = |dir: &RelPath| {
        let view = outer.file_view();
        let names = view.names(cx, dir, newest.clock);
        RelPath::under(Some(dir), path.as_bytes()).is_ok_and(|old| {
            let last = view.last_name(cx, &old, newest.clock).map(|it| it.path);
            let has_gone_along =
                names.iter().any(|name| last.is_some() && old.moved(dir, &name.path) == last);
            is_deleted_after(&old, newest.clock)
                && !has_gone_along
                && names.iter().any(|it| it.path == place.path)
        })
    };
    // An older deletion belongs to another directory that had this name.
    let is_deleted = is_deleted_after(&there, part.guest_share.dir_since)
        || !outer.tree.has(&there) && directory::former_names(cx, part, outer).iter().any(has_ended_in);
    let replaced = is_deleted.then(|| node.winning())?;
    spaces.get_mut(&id)?.write(cx, FileVersion::new(path.clone(), Content::Deleted), replaced).ok().map(drop)
}

/// Deletes the files that the outer space has deleted, and that the folder of the part has never had. Returns whether
/// none is left. A host that stands by leaves them to the active one.
pub(super) fn pass_on_missed(cx: &mut Context, spaces: &mut Spaces, id: SpaceId) -> bool {
    let part = &spaces[&id];
    let Some((place, outer)) = part.guest_share.place().and_then(|it| Some((it, spaces.get(&it.outer)?)))
    else {
        return true;
    };
    if directory::has_left_its_name(cx, part, outer) {
        return false;
    }
    let deletion = |(path, node): (RelPath, PathNode)| {
        let newest = only_version(&node).filter(|_| node.on_disk.is_empty())?;
        let there = place.outside(&path)?;
        let gone = outer.tree.node(&there).filter(|it| it.is_gone() && it.is_settled())?.winner()?;
        let is_same = gone.clock > newest.clock
            && lineage(cx, &outer.replica, &outer.tree, &there)
                .any(|it| is_alike(&it.content, &newest.content));
        is_same.then(|| (FileVersion::new(path, Content::Deleted), node.winning()))
    };
    let deletions = Vec::from_iter(part.tree.unsettled().filter_map(deletion));
    let times = late::deleted_at((part, outer), deletions.iter().map(|(version, _)| &version.path));
    let part = spaces.get_mut(&id).expect("it was just read");
    part.guest_share.deleted_at.extend(times);
    deletions.is_empty() || !part.guest_share.stands_by() && groups::write_whole(part, cx, deletions).is_ok()
}

/// Returns the version that a deletion in the outer space ends too. The hidden side of a conflict is none, also once a
/// deletion of the other side has laid it bare.
fn only_version(node: &PathNode) -> Option<&Head> {
    let is_shown = |head: &&Head| !outlives_deletion(node) || node.on_disk.contains(&head.id);
    node.winner().filter(|_| !node.is_gone() && !node.in_conflict()).filter(is_shown)
}

/// Returns the versions that a change replaces, if the outer space has it as its newest one. A new side of a
/// conflict there replaces nothing here either.
///
/// A directory that has moved file by file looks like a restored copy, whose changes have no base.
pub(super) fn base_by_outer(
    cx: &Context,
    spaces: &Spaces,
    part: &Space,
    change: &LocalChange,
) -> Option<Vec<OpId>> {
    let place = part.guest_share.place()?;
    let path = RelPath::under(Some(place.dir()?), change.path.as_bytes()).ok()?;
    // The part would take one of its earlier versions for outdated, and so decide the conflict.
    let was_here =
        || lineage(cx, &part.replica, &part.tree, &change.path).any(|it| it.content == change.content);
    let outer = spaces.get(&place.outer)?;
    let there = outer.tree.node(&path).filter(|it| it.is_settled() && (!it.in_conflict() || was_here()))?;
    let newest = there.winner().filter(|it| is_alike(&it.content, &change.content))?;
    let node = part.tree.node(&change.path)?;
    // A host takes the files that leave for deleted, until the rename of their directory arrives.
    let is_passed_on =
        |head: &Head| part.replica.stored_version(cx, &head.id).is_some_and(|it| it.is_passed_on());
    let is_undone = |head: &Head| {
        is_passed_on(head) || Some(head.clock) < has_name_since(cx, outer, newest, &change.path)
    };
    let has_returned = node.is_gone() && node.heads().iter().all(is_undone);
    let mut held = if has_returned { node.winning() } else { node.on_disk.to_vec() };
    if held.is_empty() && newest.author == cx.me && newest.unix_ms() >= part.files.opened_unix_ms {
        // The user has said that it is an edit, which kept the size and the time. The part must not ask again.
        let versions = file_versions(cx, &part.replica, &part.tree, &change.path).into_iter();
        held.extend(
            versions
                .rev()
                .find(|it| it.content.size() > 0 && is_alike(&it.content, &change.content))
                .map(|it| it.id),
        );
    }
    Some(held)
}

/// Returns the hybrid time since which a version has had this content and this path in the directory of guests.
/// That directory may have had other names.
fn has_name_since(cx: &Context, outer: &Space, version: &Head, path: &RelPath) -> Option<u64> {
    let ending = [b"/", path.as_bytes()].concat();
    let is_same = |id: &OpId| {
        let earlier = outer.replica.stored_version(cx, id);
        earlier.is_some_and(|it| it.content == version.content && it.path.as_bytes().ends_with(&ending))
    };
    let first = renames::lineage(cx, &outer.replica, version.id).take_while(is_same).last();
    outer.replica.latest(cx, &[first.unwrap_or(version.id)])
}

/// Repeats the losing side of a conflict if another host has passed it on, and the outer space has brought it here.
/// As an edit of the winner, it would decide a conflict that nobody has seen.
pub(super) fn repeat_loser(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    change: &LocalChange,
) -> Option<()> {
    let part = Some(&spaces[&id]).filter(|it| !it.guest_share.stands_by())?;
    let is_it = |head: &&Head| head.content.size() > 0 && is_alike(&head.content, &change.content);
    let loser = part.tree.node(&change.path)?.losers().find(is_it)?.id;
    let place = part.guest_share.place().filter(|_| !part.files.groups.is_inner(&change.path))?;
    let outside = spaces.get(&place.outer)?.tree.node(&place.outside(&change.path)?)?;
    outside.winner().filter(is_it).filter(|it| part.guest_share.hosts.contains(&it.author))?;
    let version = FileVersion::new(change.path.clone(), change.content.clone()).as_passed_on();
    spaces.get_mut(&id)?.write(cx, version, vec![loser]).ok().map(drop)
}

/// Bases a changed file on the versions by which other hosts have passed on earlier states of its path. A host that
/// stood by may never have read those.
pub(super) fn succeed_other_hosts(cx: &Context, spaces: &mut Spaces, id: SpaceId, change: &mut LocalChange) {
    let part = &spaces[&id];
    if part.guest_share.stands_by() || !matches!(change.content, Content::File { .. }) {
        return;
    }
    let heads = part.tree.node(&change.path).filter(|it| !it.shows(&change.content)).map(|it| it.heads());
    // After a start, the folder may not have noted a file that this device has passed on either.
    let is_own_file = |head: &Head| head.author == cx.me && head.content != Content::Deleted;
    let is_unread = |head: &&Head| {
        (part.guest_share.hosts.contains(&head.author) || is_own_file(head))
            && !change.base.contains(&head.id)
    };
    // If the deletion is a rename that the file must follow, it does so in the outer space.
    let is_content = |id: &OpId| part.replica.content_of(cx, id) != Some(Content::Deleted);
    let edits = Vec::from_iter(change.base.iter().copied().filter(is_content));
    let is_outdated = |head: &&Head| match head.content {
        Content::Deleted => !is_against_guests(cx, part, head, &edits),
        _ => {
            earlier_outside(cx, spaces, part, head, change).is_some()
                && !is_against_guests(cx, part, head, &change.base)
        }
    };
    let outdated =
        Vec::from_iter(heads.into_iter().flatten().filter(is_unread).filter(is_outdated).map(|it| it.id));
    if let Some(part) = spaces.get_mut(&id).filter(|_| !outdated.is_empty()) {
        change.base.extend(outdated);
        part.tree.set_on_disk(&change.path, change.base.clone());
    }
}

/// Whether a version is in conflict with an edit of guests at or before `base`. The outer space has both in a row.
pub(super) fn is_against_guests(cx: &Context, part: &Space, head: &Head, base: &[OpId]) -> bool {
    let Some(operation) = part.replica.stored_operation(cx, &head.id) else { return false };
    let stored = cx.store.document(&part.id, &operation.document);
    let unseen = &past_of(&stored, &part.replica.drafts.resolve(base)) - &past_of(&stored, &[head.id]);
    let is_guest = |who: NodeId| who != cx.me && !part.guest_share.hosts.contains(&who);
    stored.iter().any(|it| unseen.contains(&it.id()) && is_guest(part.replica.members.device_of(&it.author)))
}

/// Returns the version of the outer space that was passed on, if it is earlier than a change.
fn earlier_outside(
    cx: &Context,
    spaces: &Spaces,
    part: &Space,
    passed: &Head,
    change: &LocalChange,
) -> Option<Head> {
    let place = part.guest_share.place().filter(|_| !has_twin(cx, part, &change.path, passed))?;
    let outer = spaces.get(&place.outer)?;
    let there = place.outside(&change.path)?;
    outer.tree.node(&there).filter(|it| it.is_settled() && !it.in_conflict())?;
    let states = Vec::from_iter(lineage(cx, &outer.replica, &outer.tree, &there));
    // The loser of a conflict is written again when it follows a rename, so it can be both earlier and later.
    let last = states.iter().position(|it| is_alike(&it.content, &passed.content))?;
    let is_earlier = states[last..].iter().all(|it| !is_alike(&it.content, &change.content));
    is_earlier.then(|| states[last].clone())
}

/// Replaces the versions that a host has passed on, and that the folder does not get: no member of the part has their
/// content any more, or they wait for consent. So no scan shows that the outer space has replaced them.
pub(super) fn take_back_overruled(cx: &mut Context, part: &mut Space, outer: &Space) {
    let is_of_host = |it: &&Head| it.author == cx.me || part.guest_share.hosts.contains(&it.author);
    let is_overruled = |path: &&RelPath| {
        let Some(passed) = part.tree.node(path).and_then(|node| node.winner()).filter(is_of_host) else {
            return false;
        };
        // The outer space may have only the version from before an edit that kept the size and the time.
        let has_had = |there: RelPath| {
            lineage(cx, &outer.replica, &outer.tree, &there).any(|it| is_alike(&it.content, &passed.content))
                && (!has_twin(cx, part, path, passed)
                    || has_twin(cx, outer, &there, passed) && !outer.tree.is_unsettled(&there))
        };
        let saved = part.replica.stored_version(cx, &first_saved(cx, &part.replica, passed));
        let has_all_of_host = saved.is_some_and(|it| it.is_passed_on())
            && (passed.author == cx.me || is_level_with(part, outer, &passed.author));
        has_all_of_host || part.guest_share.place().and_then(|place| place.outside(path)).is_some_and(has_had)
    };
    let unplaced = part.files.paths.stranded().chain(part.files.programs());
    let paths = Vec::from_iter(unplaced.filter(is_overruled).cloned());
    delete_absent_groups(cx, part, outer, &paths);
    replace_by_outer(cx, part, outer, paths);
}

/// Whether a host is connected in a part, and the outer space has all its versions.
pub(super) fn is_level_with(part: &Space, outer: &Space, host: &NodeId) -> bool {
    part.links.contains_key(host) && has_all_of(outer, host)
}

/// Whether a space is in sync with a connected device.
pub(super) fn has_all_of(space: &Space, device: &NodeId) -> bool {
    space.links.get(device).is_some_and(|link| link.is_in_sync(&for_link(space.summary(), link)))
}

/// Deletes the repositories and databases of these paths that neither the folder nor the outer space has.
fn delete_absent_groups(cx: &mut Context, part: &mut Space, outer: &Space, paths: &[RelPath]) {
    let is_absent = |anchor: &RelPath| {
        let there = part.guest_share.place().and_then(|place| place.outside(anchor));
        there.is_some_and(|it| !outer.tree.has(&it))
            && part.file_view().content_on_disk(cx, anchor).is_none_or(|it| it == Content::Deleted)
    };
    let groups =
        paths.iter().filter_map(|path| part.files.groups.whole(path)).filter(|it| is_absent(&it.anchor));
    let tops = BTreeSet::from_iter(groups.flat_map(|it| it.tops));
    if !tops.is_empty() && part.may_sign(cx) {
        let paths = Vec::from_iter(tops.iter().flat_map(|top| part.tree.walk(top)).map(|(path, _)| path));
        late::note(part, outer, &paths);
        // If this fails, `status` names the files.
        let _ = part.delete(cx, &Vec::from_iter(tops));
    }
}

/// Replaces the newest versions of these paths by what the folder holds, if that is the newest in the outer space.
pub(super) fn replace_by_outer(cx: &mut Context, part: &mut Space, outer: &Space, paths: Vec<RelPath>) {
    for path in paths {
        let is_alone = part.files.groups.whole(&path).is_none();
        let together = if is_alone { vec![path] } else { overruled_with(cx, part, path) };
        let writes = together.into_iter().map(|path| replacement(cx, part, outer, path));
        let Some(writes) = writes.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty()) else { continue };
        writes.iter().for_each(|(version, _)| part.files.take_back(&version.path));
        late::note(part, outer, writes.iter().map(|(version, _)| &version.path));
        if groups::write_whole(part, cx, writes).is_ok() {
            part.settle(cx);
        }
    }
}

fn replacement(cx: &Context, part: &Space, outer: &Space, path: RelPath) -> Option<(FileVersion, Vec<OpId>)> {
    let node = part.tree.node(&path)?;
    let here = part.file_view().content_on_disk(cx, &path).unwrap_or(Content::Deleted);
    let newest = outer.tree.node(&part.guest_share.place()?.outside(&path)?).and_then(|it| it.winner());
    let replaced = BTreeSet::from_iter(node.winning().into_iter().chain(node.on_disk.iter().copied()));
    is_alike(newest.map_or(&Content::Deleted, |it| &it.content), &here)
        .then(|| (FileVersion::new(path, here).as_passed_on(), Vec::from_iter(replaced)))
}

/// Returns the members that must be replaced together with an object that the folder lacks, since refs may lead to
/// it. The commits of guests stay.
fn overruled_with(cx: &Context, part: &Space, object: RelPath) -> Vec<RelPath> {
    let groups = &part.files.groups;
    let is_lacking = groups.is_object(&object) && part.tree.is_unsettled(&object);
    let Some(whole) = groups.whole(&object).filter(|it| is_lacking && part.tree.has(&it.anchor)) else {
        return Vec::new();
    };
    let lacking =
        || part.tree.walk(&whole.root).filter(|(_, node)| node.needs_change() || node.in_conflict());
    let is_of_guest = |head: &Head| {
        head.author != part.replica.members.me && !part.guest_share.hosts.contains(&head.author)
    };
    if !lacking().any(|(path, _)| groups.is_state(&path)) {
        vec![object]
    } else if groups.conflict_at(&object).is_some() {
        Vec::new()
    } else if lacking().any(|(path, node)| groups.is_object(&path) && node.heads().iter().any(is_of_guest)) {
        // Nobody else has had the object. So only the refs that its author wrote can lead to it.
        let author = part.tree.node(&object).and_then(PathNode::winner).map(|it| it.author);
        let states = Vec::from_iter(lacking().filter(|(path, _)| groups.is_state(path)));
        let versions = states.iter().flat_map(|(path, _)| file_versions(cx, &part.replica, &part.tree, path));
        let theirs = Vec::from_iter(versions.filter(|it| Some(it.author) == author && it.content.size() > 0));
        let is_theirs = |head: &Head| theirs.iter().any(|it| it.content.same_bytes(&head.content));
        let refs = states.iter().filter(|(_, node)| node.winner().is_some_and(is_theirs));
        refs.map(|(path, _)| path.clone()).chain([object]).collect()
    } else {
        lacking().map(|(path, _)| path).collect()
    }
}

/// Ends the conflicts in the outer space between successive edits of guests, which two hosts have passed on.
pub(super) fn supersede_outdated(cx: &mut Context, part: &Space, outer: &mut Space) {
    let Some(place) = part.guest_share.place().filter(|_| !part.guest_share.stands_by()) else { return };
    let is_host = |head: &Head| head.author == cx.me || part.guest_share.hosts.contains(&head.author);
    let choice = |there: &RelPath| {
        let path = place.inside(there)?;
        let heads = outer.tree.node(there)?.heads();
        let [last] = part.tree.node(&path)?.heads() else { return None };
        let newest = heads.iter().find(|head| is_alike(&head.content, &last.content))?;
        // A host's version in between may only have shown the other side of a conflict.
        let of_guests = lineage(cx, &part.replica, &part.tree, &path).take_while(|it| !is_host(it));
        let of_guests = Vec::from_iter(of_guests);
        let is_passed_on = |head: &Head| {
            of_guests.iter().any(|it| is_alike(&it.content, &head.content))
                && !has_twin(cx, outer, there, head)
        };
        let version = FileVersion::new(there.clone(), newest.content.clone()).into_choice().as_merge();
        heads.iter().all(is_passed_on).then(|| (version, Vec::from_iter(heads.iter().map(|head| head.id))))
    };
    let conflicts = outer.tree.conflicts().iter().filter(|path| !outer.files.groups.is_inner(path));
    for (version, deps) in Vec::from_iter(conflicts.filter_map(choice)) {
        if outer.repeat(cx, version, deps).is_ok() {
            outer.settle(cx);
        }
    }
}

/// Counts the unsettled paths of a part, up to the first that the outer folder still has to change.
pub(super) fn done_by_outer(part: &Space, outer: &Space) -> LeftOut {
    let dir = part.guest_share.place().and_then(|place| place.dir());
    let mut count = LeftOut::default();
    for (path, node) in part.tree.unsettled() {
        let Some((outside, newest)) = RelPath::under(dir, path.as_bytes()).ok().zip(node.winner()) else {
            break;
        };
        let is_done = match outer.tree.node(&outside) {
            // The part ignores it.
            _ if node.is_stale() => true,
            Some(there) if there.needs_change() => outer.files.leaves_out(&outside),
            // The outer space has all from the host that has deleted it, and so ignores it there.
            Some(_) if node.is_gone() && is_level_with(part, outer, &newest.author) => true,
            // A deleted directory stays while it has files, and only one of the spaces may have restored it.
            Some(there) if there.is_dir() && node.is_gone() => {
                part.tree.walk(&path).any(|(_, it)| !it.is_gone())
            }
            // The active host may keep it for its ignored files, and then finds no deletion.
            Some(there) if there.is_gone() && node.is_dir() => true,
            Some(there) => there.winner().is_some_and(|it| is_alike(&it.content, &newest.content)),
            None => node.is_gone(),
        };
        if !is_done {
            break;
        }
        count.add(&node);
    }
    count
}

/// Names the hooks and settings of guests that the active host has not passed on. Only its user can allow them.
pub(super) fn programs_notice(spaces: &Spaces, part: &Space) -> Option<Condition> {
    let place = part.guest_share.place().filter(|_| part.guest_share.stands_by())?;
    let outer = spaces.get(&place.outer)?;
    let waits = |(path, node): &(RelPath, PathNode)| {
        let is_program =
            part.files.groups.root_of_setting(path).is_some_and(|root| git_may_run(root, path, None));
        let is_passed_on = |newest: &Head| {
            let there = place.outside(path).and_then(|it| outer.tree.node(&it)?.winner());
            there.is_some_and(|it| is_alike(&it.content, &newest.content))
        };
        is_program && node.winner().is_some_and(|it| it.content.size() > 0 && !is_passed_on(it))
    };
    let paths = Vec::from_iter(part.tree.unsettled().filter(waits).map(|(path, _)| path));
    let text = format!(
        "Another device passes on the changes of guests, and may wait for consent to these, since git runs them: {}.",
        named(&Vec::from_iter(&paths))
    );
    let remedy = "`cosync status` on the other managers shows which one.";
    (!paths.is_empty()).then(|| Condition::new(ConditionKind::PathWaits, text).with_remedy(remedy))
}

/// Whether several contents of a file have the size and time of a version, since an edit has kept these.
pub(super) fn has_twin(cx: &Context, space: &Space, path: &RelPath, head: &Head) -> bool {
    let mut alike =
        lineage(cx, &space.replica, &space.tree, path).filter(|it| is_alike(&it.content, &head.content));
    let Some(first) = alike.next().filter(|it| it.content.size() > 0) else { return false };
    alike.any(|it| !it.content.same_bytes(&first.content))
}
