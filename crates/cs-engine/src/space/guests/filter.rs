//! Gives guests only what the outer space has.
//!
//! A part has a folder of its own, which cannot know what the outer folder keeps private. So a new path or
//! content of the part waits until the outer space has it.

use std::collections::BTreeSet;

use cs_folder::{Concern, Content, Event, FileVersion, LocalChange, RelPath, Renamed};
use cs_identity::{OpId, SpaceId};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::paths::LeftOut;
use crate::files::tree::Head;
use crate::files::versions::lineage;
use crate::space::Space;
use crate::space::guests::directory;
use crate::space::spaces::Spaces;

/// The paths of a part that wait.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    withheld: BTreeSet<RelPath>,
    /// The new names of files that the part has.
    renamed: BTreeSet<RelPath>,
    /// Some counts of both spaces at the last comparison. It is repeated when one changes.
    compared: Option<[usize; 8]>,
}

/// Takes the changes that must wait out of an event of a folder.
pub(crate) fn withhold(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &mut Event) {
    pass_on_damage(cx, spaces, id, event);
    if spaces.get(&id).is_none_or(|it| it.guest_share.place().is_none()) {
        return;
    }
    directory::restore_for_guests(cx, spaces, id, event);
    pass_on_deletion(cx, spaces, id, event);
    let part = &spaces[&id];
    let is_damaged = |path: &RelPath| is_damaged_outside(spaces, part, path);
    let must_wait = |LocalChange { path, content, .. }: &mut LocalChange| {
        // A repository or database is shared whole.
        let is_of_group = part.files.groups.is_inner(path)
            && part.files.groups.whole(path).is_some_and(|it| part.tree.has(&it.anchor));
        let is_known = is_of_group
            || part.guest_share.filter.renamed.contains(path)
            || is_shared(spaces, part, path) && !is_unseen_outside(cx, spaces, part, (path, content));
        *content != Content::Deleted
            && (!is_known || is_damaged(path) || may_be_of_predecessor(cx, spaces, part, (path, content)))
    };
    let waiting = match event {
        Event::Changed { changes, .. } => {
            for change in changes.iter_mut().filter(|change| change.base.is_empty()) {
                change.base = base_by_outer(spaces, part, change).unwrap_or_default();
            }
            Vec::from_iter(changes.extract_if(.., must_wait))
        }
        _ => Vec::new(),
    };
    let renamed = match event {
        Event::Renamed { renames } => {
            // Other content than the part had may be private.
            let is_unchanged = |it: &&Renamed| {
                let mut held = it.versions.iter().filter_map(|id| part.replica.content_of(cx, id));
                held.any(|content| content.same_data(&it.content)) && !is_damaged(&it.from)
            };
            renames.iter().filter(is_unchanged).map(|it| it.to.clone()).collect()
        }
        _ => BTreeSet::new(),
    };
    let Some(Space { guest_share, files, .. }) = spaces.get_mut(&id) else { return };
    let filter = &mut guest_share.filter;
    match event {
        Event::Renamed { .. } => filter.renamed = renamed,
        Event::Changed { .. } => filter.renamed.clear(),
        Event::Concerns { .. } => filter.compared = None,
        _ => {}
    }
    for LocalChange { path, .. } in waiting {
        files.withhold(cx, &path);
        filter.withheld.insert(path);
    }
}

/// Has the other folders with the same files read those that one has found damaged. They would otherwise take
/// these bytes for an edit at the next `chmod` or rename, and their members may have the only good copy.
fn pass_on_damage(cx: &mut Context, spaces: &Spaces, id: SpaceId, event: &Event) {
    let (Event::Concerns { paths }, Some(finder)) = (event, spaces.get(&id)) else { return };
    let damaged = paths.iter().filter(|(_, concern)| matches!(concern, Concern::Damaged | Concern::Altered));
    for (path, _) in damaged.filter(|(path, _)| !finder.files.is_damaged(path)) {
        for other in spaces.values().filter(|other| other.files.is_open()) {
            let same = match (finder.guest_share.place(), other.guest_share.place()) {
                (Some(place), _) if place.outer == other.id => place.outside(path),
                (_, Some(place)) if place.outer == id => place.inside(path),
                _ => None,
            };
            same.into_iter().for_each(|path| other.files.send(cx, Instruction::suspect(path)));
        }
    }
}

/// Whether the outer folder knows that a file of a part is damaged.
fn is_damaged_outside(spaces: &Spaces, part: &Space, path: &RelPath) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    spaces
        .get(&place.outer)
        .zip(place.outside(path))
        .is_some_and(|(outer, there)| outer.files.is_damaged(&there))
}

/// Whether a file has new bytes, while the outer folder still lists the old ones. It may find them private.
fn is_unseen_outside(
    cx: &Context,
    spaces: &Spaces,
    part: &Space,
    (path, content): (&RelPath, &Content),
) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    let Some((outer, there)) = spaces.get(&place.outer).zip(place.outside(path)) else { return false };
    let Some(old @ Content::File { .. }) = part.file_view().content_on_disk(cx, path) else { return false };
    !old.same_bytes(content)
        && !is_alike(&old, content)
        && outer.file_view().content_on_disk(cx, &there).is_some_and(|it| is_alike(&it, &old))
}

/// Deletes a file that the outer space has deleted while the folder of the part ignored it. That folder reports
/// only that it no longer holds the file, and would fetch it again.
fn pass_on_deletion(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &Event) -> Option<()> {
    let Event::Applied { path, versions } = event else { return None };
    let part = spaces.get(&id).filter(|part| versions.is_empty() && !part.guest_share.stands_by())?;
    let place = part.guest_share.place()?;
    let outer = spaces.get(&place.outer)?;
    let there = place.outside(path)?;
    let node = part.tree.node(path).filter(|it| !it.is_gone() && !it.is_dir() && !it.in_conflict())?;
    let content = &node.winner()?.content;
    let is_deleted = outer.tree.node(&there)?.is_gone()
        && lineage(cx, &outer.replica, &outer.tree, &there).any(|it| is_alike(&it.content, content));
    let replaced = is_deleted.then(|| node.winning())?;
    spaces.get_mut(&id)?.write(cx, FileVersion::new(path.clone(), Content::Deleted), replaced).ok().map(drop)
}

/// Returns the versions that a change replaces, if the outer space has it as an undisputed edit.
///
/// A directory that has moved file by file looks like a restored copy, whose changes have no base.
fn base_by_outer(spaces: &Spaces, part: &Space, change: &LocalChange) -> Option<Vec<OpId>> {
    let place = part.guest_share.place()?;
    let path = RelPath::under(Some(place.dir()?), change.path.as_bytes()).ok()?;
    let outer =
        spaces.get(&place.outer)?.tree.node(&path).filter(|it| it.is_settled() && !it.in_conflict())?;
    let held = &part.tree.node(&change.path)?.on_disk;
    is_alike(&outer.winner()?.content, &change.content).then(|| held.to_vec())
}

/// Has the folder of a part report the paths that the outer space has got since.
pub(super) fn pass_on(cx: &mut Context, part: &mut Space, others: &mut Spaces) {
    let Some(outer) = part.guest_share.place().and_then(|place| others.get_mut(&place.outer)) else {
        part.files.paths.left_to_outer = None;
        return;
    };
    let changes = [
        outer.replica.operations.len(),
        outer.replica.drafts.len(),
        outer.tree.count_unsettled(),
        outer.files.left_out(&outer.tree).paths,
        part.tree.count_unsettled(),
        part.replica.operations.len(),
        part.files.paths.stranded().count(),
        part.guest_share.stands_by().into(),
    ];
    if part.guest_share.filter.compared.replace(changes) == Some(changes) {
        return;
    }
    let hosted = part.guest_share.place().filter(|_| !part.guest_share.hosts.is_empty());
    outer.guest_share.hosted.extend(hosted.map(|place| (part.id, place.clone())));
    take_back_overruled(cx, part, outer);
    supersede_outdated(cx, part, outer);
    part.files.paths.left_to_outer = part.guest_share.stands_by().then(|| done_by_outer(part, outer));
    for path in part.files.concerned(&[Concern::Private]) {
        if !part.tree.has(path) && is_shared(others, part, path) {
            part.files.send(cx, Instruction::report(path.clone()));
        }
    }
    for path in std::mem::take(&mut part.guest_share.filter.withheld) {
        if is_shared(others, part, &path) && !is_damaged_outside(others, part, &path) {
            part.files.send(cx, Instruction::scan(Some(path)));
        } else {
            part.guest_share.filter.withheld.insert(path);
        }
    }
}

/// Replaces the versions that another host has passed on, and that have lost in the outer space since. Their
/// content is only among the old versions of that space, where the part cannot get it.
fn take_back_overruled(cx: &mut Context, part: &mut Space, outer: &Space) {
    let dir = part.guest_share.place().and_then(|place| place.dir());
    let replacement = |path: &RelPath| {
        let node = part.tree.node(path)?;
        let passed =
            node.winner().filter(|it| it.author == cx.me || part.guest_share.hosts.contains(&it.author))?;
        let there = RelPath::under(dir, path.as_bytes()).ok()?;
        let here = part.file_view().content_on_disk(cx, path).unwrap_or(Content::Deleted);
        let has_lost = is_alike(&outer.tree.node(&there)?.winner()?.content, &here)
            && lineage(cx, &outer.replica, &outer.tree, &there)
                .any(|it| is_alike(&it.content, &passed.content));
        let replaced = BTreeSet::from_iter(node.winning().into_iter().chain(node.on_disk.iter().copied()));
        has_lost.then(|| (FileVersion::new(path.clone(), here), Vec::from_iter(replaced)))
    };
    let due = part.files.paths.stranded().filter(|path| !part.files.groups.is_inner(path));
    for (version, deps) in Vec::from_iter(due.filter_map(replacement)) {
        part.files.take_back(&version.path);
        if part.write(cx, version, deps).is_ok() {
            part.settle(cx);
        }
    }
}

/// Ends the conflicts in the outer space between successive edits of guests, which two hosts have passed on.
fn supersede_outdated(cx: &mut Context, part: &Space, outer: &mut Space) {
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
        let is_passed_on = |head: &Head| of_guests.iter().any(|it| is_alike(&it.content, &head.content));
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
fn done_by_outer(part: &Space, outer: &Space) -> LeftOut {
    let dir = part.guest_share.place().and_then(|place| place.dir());
    let mut count = LeftOut::default();
    for (path, node) in part.tree.unsettled() {
        let Some((outside, newest)) = RelPath::under(dir, path.as_bytes()).ok().zip(node.winner()) else {
            break;
        };
        let is_done = match outer.tree.node(&outside) {
            Some(there) if there.needs_change() => outer.files.leaves_out(&outside),
            // A deleted directory stays while it has files, and only one of the spaces may have restored it.
            Some(there) if there.is_dir() && node.is_gone() => {
                part.tree.walk(&path).any(|(_, it)| !it.is_gone())
            }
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

/// Whether the outer space has a path of a part, and its folder keeps no private file there.
fn is_shared(spaces: &Spaces, part: &Space, path: &RelPath) -> bool {
    let Some(place) = part.guest_share.place() else { return true };
    // A directory that the outer space has never had is shared by itself.
    let has_dir = |outer: &&Space| place.dir().is_none_or(|dir| outer.tree.node(dir).is_some());
    let Some(outer) = spaces.get(&place.outer).filter(has_dir) else { return true };
    // A file below a deleted directory may belong to a new one, whose own version has not arrived.
    if place.dir().is_some_and(|dir| !outer.tree.has(dir)) || part.guest_share.has_lost_dir {
        return false;
    }
    RelPath::under(place.dir(), path.as_bytes()).is_ok_and(|path| {
        outer
            .tree
            .walk(&path)
            .any(|(_, node)| !node.on_disk.is_empty() && (node.needs_change() || !node.is_gone()))
            && !outer.files.is_private(&path)
            || outer.documents.within(&path).next().is_some()
    })
}

/// Whether a content may belong to a directory whose place the part has taken, as in a swap. Its files leave
/// one by one, and a device that has not seen the rename may add more. So the outer space must have got that
/// very content since, for the directory of the part.
fn may_be_of_predecessor(
    cx: &Context,
    spaces: &Spaces,
    part: &Space,
    (path, content): (&RelPath, &Content),
) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    let Some((outer, dir)) = spaces.get(&place.outer).zip(place.dir()) else { return false };
    let Ok(there) = RelPath::under(Some(dir), path.as_bytes()) else { return false };
    let view = outer.file_view();
    let since = part.guest_share.dir_since;
    let held = || outer.tree.node(&there).into_iter().flat_map(|node| node.sides_on_disk());
    let is_left_over = view
        .predecessor_until(cx, dir, since)
        .is_some_and(|until| !held().any(|it| it.clock > until && is_alike(&it.content, content)));
    let newest = outer.tree.node(dir).and_then(|node| node.heads().iter().map(|head| head.clock).max());
    let is_saved_elsewhere = || {
        let mut dirs = held().flat_map(|head| view.outdated_dirs(cx, &there, head));
        dirs.any(|it| {
            // A file can overtake the versions that make its directory another one.
            let is_unknown = it.path == *dir && Some(it.seen) > newest;
            is_unknown || it.seen < since && dir.holds(&it.path) && view.is_replaced(cx, &it)
        })
    };
    (is_left_over || is_saved_elsewhere()) && !part.tree.node(path).is_some_and(|node| node.shows(content))
}

/// Compares contents of two spaces, whose chunks have different names.
fn is_alike(a: &Content, b: &Content) -> bool {
    match (a, b) {
        (Content::File { mtime_ns: x, .. }, Content::File { mtime_ns: y, .. }) => {
            (x, a.size()) == (y, b.size())
        }
        _ => a == b,
    }
}
