//! Ties a part to its directory, and not to the name of that (NODE-83).
//!
//! A part follows each rename. If the directory is deleted, the part goes on only when that very directory is
//! restored, or when a manager chooses another one. It also stops if the directory is merged with another.

use std::collections::BTreeSet;

use cs_folder::{Content, Event, FileVersion, RelPath};
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::documents::State;
use crate::files::guest_dirs;
use crate::files::renames::{NewName, OutdatedDir};
use crate::files::tree::Head;
use crate::files::versions::file_versions;
use crate::space::Space;
use crate::space::guests::hosting::close_folder;
use crate::space::guests::share::Place;
use crate::space::guests::{filter, nested};
use crate::space::spaces::Spaces;

/// Names the part in the outer space, or follows it to the path that another host has named.
pub(super) fn agree_on_path(cx: &mut Context, part: &mut Space, outer: &mut Space) {
    let Some(place) = part.guest_share.place().cloned() else { return };
    let here = match (&outer.files.dir, &part.files.dir) {
        (Some(top), Some(dir)) => RelPath::inside(top, dir),
        _ => Some(place.path.clone()),
    };
    let Some(here) = here else { return part.guest_share.set_place(cx, &part.id, None) };
    part.guest_share.renamed_to = None;
    // A succession or damage can take a statement. To repeat that is no choice of a user.
    let chosen =
        NewName { since: if here == place.path { part.guest_share.dir_since } else { 0 }, path: here };
    // If damage has taken the statement with the present path, the last one that is left is out of date.
    let has_statement = || guest_dirs::names_of(&outer.replica, &part.id).any(|it| it.path == place.path);
    let last = guest_dirs::parts_in(&outer.replica).remove(&part.id);
    let is_named_elsewhere = last.as_ref().is_some_and(|it| it.path != chosen.path);
    let is_unmoved = is_named_elsewhere && chosen.path == place.path && has_statement();
    let NewName { path, since } = match last {
        Some(named) if named.path == chosen.path => named,
        // The statement can overtake its rename, and the path has another directory until then.
        Some(named) if is_unmoved && named.since > 0 && part.guest_share.dir_since > 0 => {
            part.guest_share.renamed_to = Some(named);
            return;
        }
        Some(named) if is_unmoved => {
            close_folder(cx, part);
            named
        }
        _ if name_part(cx, outer, part.id, &chosen) => chosen,
        _ => return,
    };
    let share = &mut part.guest_share;
    if path != place.path {
        share.set_place(cx, &part.id, Some(Place { path, ..place }));
        share.set_dir_since(cx, &part.id, since);
    } else if since > share.dir_since {
        share.set_dir_since(cx, &part.id, since);
    } else if since < share.dir_since && (since > 0 || share.has_lost_dir) {
        // Several directories have had this name. Only the time shows a later host which one is meant.
        name_part(cx, outer, part.id, &NewName { path, since: share.dir_since });
    }
}

/// Names a part again once this host has admitted a guest without the past. All members then know since when.
pub(super) fn date_admission(cx: &mut Context, part: &Space, outer: &mut Space) {
    let Some(admitted_ms) = part.replica.members.admissions_without_past().remove(&cx.me) else { return };
    let Some((named_ms, named)) = guest_dirs::parts_at(&outer.replica, u64::MAX).remove(&part.id) else {
        return;
    };
    let is_current =
        part.guest_share.place().is_some_and(|it| it.path == named.path) && !part.guest_share.has_lost_dir;
    if is_current && (named_ms + 1..=cx.unix_ms()).contains(&admitted_ms) {
        name_part(cx, outer, part.id, &named);
    }
}

fn name_part(cx: &mut Context, outer: &mut Space, part: SpaceId, named: &NewName) -> bool {
    let Some(actions) = guest_dirs::naming(&outer.replica, &part, named) else { return false };
    outer.signer.has_caught_up() && actions.into_iter().all(|it| outer.state(cx, it).is_ok())
}

/// Lets a part follow its directory. Returns whether its path has that directory, and closes its folder otherwise.
pub(super) fn follow(cx: &mut Context, part: &mut Space, others: &mut Spaces) -> bool {
    let Some(place) = part.guest_share.place().filter(|place| place.dir().is_some()).cloned() else {
        return true;
    };
    if nested::is_replaced(cx, part, others) {
        part.guest_share.has_lost_dir = true;
        close_folder(cx, part);
        return false;
    }
    let Some(outer) = others.get_mut(&place.outer) else { return true };
    let Some(node) = outer.tree.node(&place.path) else { return true };
    let Some(newest) = node.heads().iter().map(|head| head.clock).max() else { return true };
    let share = &mut part.guest_share;
    if share.dir_since == 0 && node.is_dir() {
        // A rename that has lost against this directory concerns an earlier one.
        share.set_dir_since(cx, &part.id, newest);
    }
    let view = outer.file_view();
    let dirs = &outer.merging.following.dirs;
    let mut last = NewName { path: place.path.clone(), since: share.dir_since };
    if last.since > 0 {
        let names = view.names(cx, &place.path, last.since);
        // The last name is judged once the part has it, so that `move` can answer the question there.
        let mut judged = names.iter().take(names.len().max(2) - 1);
        share.has_lost_dir = view.has_other_dir(cx, &place.path, last.since)
            || view.has_only_later_dirs(cx, &place.path, last.since) && !view.has_arrived(cx, dirs, &last)
            || judged.any(|name| view.is_merged(cx, dirs, name));
        last = names.last().cloned().unwrap_or(last);
    }
    let leads_here = |named: &NewName| {
        view.last_name(cx, &named.path, named.since).is_some_and(|it| it.path == place.path)
    };
    let named = share.renamed_to.clone().filter(|named| !leads_here(named));
    let is_at_end = last.path == place.path || share.has_lost_dir;
    // Until the rest of a rename is here, the new name may still have another directory.
    let is_whole = !dirs.has_new();
    if let Some(named) =
        named.clone().filter(|named| is_at_end && is_whole && view.has_arrived(cx, dirs, named))
    {
        // Devices that were apart have done different things to the directory. The last statement decides.
        close_folder(cx, part);
        part.guest_share.set_place(cx, &part.id, Some(Place { path: named.path, ..place }));
        part.guest_share.set_dir_since(cx, &part.id, named.since);
        return false;
    }
    let awaits_rename = named.is_some_and(|named| named.since > share.dir_since);
    if last.path == place.path && !awaits_rename && !share.has_lost_dir {
        return true;
    }
    close_folder(cx, part);
    let has_followed = last.path != place.path
        && !part.guest_share.has_lost_dir
        && is_whole
        && outer.signer.has_caught_up()
        && outer.files.move_inner(cx, &outer.tree, &place.path, &last.path)
        && name_part(cx, outer, part.id, &last);
    if has_followed {
        outer.files.moves.inner.remove(&last.path);
        part.guest_share.set_place(cx, &part.id, Some(Place { path: last.path, ..place }));
        part.guest_share.set_dir_since(cx, &part.id, last.since);
    }
    has_followed
}

/// Returns the last name of the directory of a part, if that is one of `outer`.
pub(super) fn last_path(cx: &Context, part: &Space, outer: &Space) -> Option<RelPath> {
    let dir = part.guest_share.place().filter(|place| place.outer == outer.id)?.dir()?;
    let renamed = outer.file_view().last_name(cx, dir, part.guest_share.dir_since);
    Some(renamed.map_or_else(|| dir.clone(), |name| name.path))
}

/// Whether the directory of a part has left the name at which the part still is. Each of its files then looks deleted,
/// and the mark of a rename may come later than those deletions.
pub(super) fn has_left_its_name(cx: &Context, part: &Space, outer: &Space) -> bool {
    part.guest_share.place().and_then(Place::dir).is_some_and(|dir| {
        outer.tree.node(dir).is_some_and(|node| node.is_gone())
            || filter::has_unsigned_rename(outer, dir)
            || last_path(cx, part, outer).as_ref() != Some(dir)
    })
}

/// Has the creator of a part fetch all of its directory, since a rename can bring freed content there.
pub(super) fn keep_whole(cx: &mut Context, part: &Space, others: &mut Spaces) {
    let place = part.guest_share.place().filter(|place| !place.is_adopted && part.ends_at.is_none());
    let Some((place, dir)) = place.and_then(|place| Some((place, place.dir()?))) else { return };
    let Some(outer) = others.get_mut(&place.outer).filter(|outer| outer.files.dir.is_some()) else { return };
    if outer.tree.has(dir) && !outer.tree.selection().keeps_all(dir) {
        let mut parts = outer.tree.selection().clone();
        parts.set(dir, true);
        outer.moved.want(dir);
        outer.select(cx, parts);
        outer.keep_settings(cx);
    }
}

/// Gives a part the directory that its path has now, since a manager has chosen that.
pub(crate) fn choose(cx: &mut Context, spaces: &mut Spaces, id: SpaceId) {
    let part = &spaces[&id];
    let Some(Place { outer, path, .. }) = part.guest_share.place().cloned() else { return };
    nested::forget(cx, part, spaces);
    let name = NewName { path, since: part.guest_share.dir_since };
    let is_renamed = part.guest_share.renamed_to.is_some();
    let dir = part.files.dir.clone();
    let Some(outer) = spaces.get_mut(&outer) else { return };
    let chosen = outer.files.dir.as_deref().zip(dir).and_then(|(top, dir)| RelPath::inside(top, &dir));
    if let Some(path) = &chosen
        && let Some(deletions) = outer.tree.node(path).filter(|it| it.is_gone()).map(|it| it.winning())
    {
        // A deleted directory stays in the folder while it has files. If this fails, `status` asks again.
        let _ = outer.write(cx, FileVersion::new(path.clone(), Content::Dir), deletions);
    }
    let is_same_path = chosen.as_ref() == Some(&name.path);
    if is_renamed && is_same_path {
        // The choice replaces the name that another host has followed.
        name_part(cx, outer, id, &NewName { since: 0, ..name.clone() });
    }
    if is_same_path && outer.file_view().is_merged(cx, &outer.merging.following.dirs, &name) {
        // The choice makes one directory of both. Other hosts take only a time after that of the rename.
        let both = outer.tree.node(&name.path).map(|node| node.winning()).unwrap_or_default();
        let access = outer.tree.inherited_access(&both);
        cx.tick_past(name.since);
        let _ = outer.write(cx, FileVersion::new(name.path.clone(), Content::Dir).with_access(access), both);
    }
    let heads = outer.tree.node(&name.path).into_iter().flat_map(|node| node.heads());
    let newest = heads.map(|head| head.clock).max();
    if let Some((part, clock)) = spaces.get_mut(&id).zip(newest) {
        part.guest_share.set_dir_since(cx, &id, clock);
    }
}

/// Whether a directory that has been replaced was that of a part until then. What was saved in it is for the guests.
pub(super) fn was_of_part(
    cx: &Context,
    outer: &Space,
    part: &SpaceId,
    OutdatedDir { path, seen, .. }: &OutdatedDir,
) -> bool {
    let view = outer.file_view();
    let mut ends = file_versions(cx, &outer.replica, &outer.tree, path);
    ends.retain(|it| it.content != Content::Dir || view.is_departure(cx, &it.id));
    let Some(end) = ends.iter().map(|it| it.clock).filter(|clock| clock > seen).min() else { return false };
    // A device without the history makes the directory again, and both versions are then one directory.
    let is_first = |name: &NewName| {
        ends.iter().all(|it| it.clock > *seen)
            && !view.was_merged(cx, &outer.merging.following.dirs, name, end)
    };
    let named = guest_dirs::parts_at(&outer.replica, (end >> 16).saturating_sub(1));
    named
        .get(part)
        .is_some_and(|(unix_ms, name)| name.path == *path && (*unix_ms >= seen >> 16 || is_first(name)))
}

/// Returns the other names that the directories of a part have had.
pub(super) fn former_names(cx: &Context, part: &Space, outer: &Space) -> BTreeSet<RelPath> {
    let Some(place) = part.guest_share.place().filter(|_| part.guest_share.renamed_to.is_none()) else {
        return BTreeSet::new();
    };
    let named = guest_dirs::names_of(&outer.replica, &part.id);
    let names = named.flat_map(|name| outer.file_view().names(cx, &name.path, name.since));
    names.map(|name| name.path).filter(|path| *path != place.path).collect()
}

/// Writes the deletion that no scan has seen, if one of these directories had guests.
pub(crate) fn note_replaced(cx: &mut Context, outer: &mut Space, dirs: &[RelPath]) {
    for NewName { path, .. } in guest_dirs::parts_in(&outer.replica).into_values() {
        if dirs.contains(&path) {
            write_replaced(cx, outer, &path);
        }
    }
}

/// Writes that a directory was deleted, and that another one has its name.
pub(super) fn write_replaced(cx: &mut Context, outer: &mut Space, path: &RelPath) {
    let held = match outer.tree.node(path).filter(|node| !node.heads().is_empty()) {
        Some(node) if outer.file_view().has_lost(&node.on_disk) => node.winning(),
        Some(node) => node.on_disk.to_vec(),
        // A device without the history knows a directory only by its entries.
        None if outer.tree.below(path).any(|(_, node)| !node.on_disk.is_empty()) => Vec::new(),
        None => return,
    };
    let new = FileVersion::new(path.clone(), Content::Dir).with_access(outer.tree.inherited_access(&held));
    // A device that cannot write this cannot share the new files either.
    let _ = outer
        .write(cx, FileVersion::new(path.clone(), Content::Deleted), held)
        .and_then(|deletion| outer.write(cx, new, vec![deletion]));
}

/// Returns the directories with guests that a rewind to the hybrid time `until` would fill with what was never for
/// them: their names belonged to other directories then, or they had no guests yet. Leaves out those that have
/// changed since the rewind `began`.
pub(crate) fn replaced_by_rewind(cx: &Context, outer: &Space, until: u64, began: u64) -> Vec<RelPath> {
    let (view, dirs) = (outer.file_view(), &outer.merging.following.dirs);
    let is_dir = |head: &Head| head.content == Content::Dir && head.clock <= began;
    let was_dir = |path: &RelPath| matches!(outer.past().state_at(cx, path, until), Ok(State::File(head)) if is_dir(&head));
    let name_now = |path: &RelPath, since| view.last_name(cx, path, since).map_or(path.clone(), |it| it.path);
    let was_another = |name @ NewName { path, .. }: &NewName| {
        was_dir(path)
            && (name_now(path, until) != *path
                || view.has_other_dir(cx, path, until)
                || view.was_merged(cx, dirs, name, until))
    };
    let named_then = guest_dirs::parts_at(&outer.replica, until >> 16);
    let had_no_guests = |part: &SpaceId, path: &RelPath| {
        let is_this_one = |(unix_ms, then): &(u64, NewName)| {
            let since = if then.since > 0 { then.since } else { unix_ms << 16 };
            name_now(&then.path, since) == *path && !view.has_other_dir(cx, &then.path, since)
        };
        let mut names = dirs.old_names().chain([path.clone()]);
        !named_then.get(part).is_some_and(is_this_one)
            && names.any(|old| was_dir(&old) && name_now(&old, until) == *path)
    };
    let is_replaced = |(part, name): &(SpaceId, NewName)| {
        outer.tree.node(&name.path).and_then(|node| node.winner()).is_some_and(is_dir)
            && (was_another(name) || had_no_guests(part, &name.path))
    };
    guest_dirs::parts_in(&outer.replica).into_iter().filter(is_replaced).map(|(_, it)| it.path).collect()
}

/// Returns the names that a directory with guests may have had. They follow a rewind also if it has no files.
pub(crate) fn possible_old_names(outer: &Space, dir: &RelPath) -> Vec<RelPath> {
    let has_guests = outer.tree.node(dir).is_some_and(|node| node.is_dir())
        && guest_dirs::parts_in(&outer.replica).values().any(|it| it.path == *dir);
    if has_guests { outer.merging.following.dirs.old_names().collect() } else { Vec::new() }
}

/// Restores the deleted directory of a part when a file of its guests arrives there.
pub(super) fn restore_for_guests(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &Event) {
    let Event::Applied { path, versions } = event else { return };
    let part = &spaces[&id];
    let has_arrived = part.files.is_open() && part.tree.has(path) && !versions.is_empty();
    let Some(Place { outer, path, .. }) = part.guest_share.place().cloned() else { return };
    if has_arrived
        && let Some(outer) = spaces.get_mut(&outer)
        && let Some(deletions) = outer.tree.node(&path).filter(|it| it.is_gone()).map(|it| it.winning())
    {
        // If this fails, the directory counts as a new one, and `status` asks.
        let _ = outer.write(cx, FileVersion::new(path, Content::Dir).as_restored(), deletions);
    }
}
