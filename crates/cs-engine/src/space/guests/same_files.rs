//! Tells a space what another one knows of a file that both have. Its own folder would draw a wrong conclusion.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Access, Concern, Content, Event, FileVersion, LocalChange, RelPath};
use cs_identity::{OpId, SpaceId};

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::files::is_alike;
use crate::files::tree::Head;
use crate::space::spaces::Spaces;
use crate::space::{Space, groups};

/// Looks at an event of a folder, before its space does.
pub(super) fn note(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &Event) {
    let Some(space) = spaces.get(&id) else { return };
    let is_nested = || {
        space.guest_share.place().is_some()
            || spaces.values().any(|it| it.guest_share.place().is_some_and(|place| place.outer == id))
    };
    match event {
        Event::Concerns { paths } => {
            let is_damage = |it: &Concern| matches!(it, Concern::Damaged | Concern::Altered);
            let found = paths.iter().filter(|(path, it)| is_damage(it) && !space.files.is_damaged(path));
            // The others would take these bytes for an edit at the next `chmod` or rename, and their members may
            // have the only good copy.
            for (other, there) in found.flat_map(|(path, _)| others_with(spaces, space, path)) {
                other.files.send(cx, Instruction::suspect(there));
            }
        }
        Event::Applied { path, versions } if is_nested() => {
            let heads = space.tree.node(path).into_iter().flat_map(|node| node.heads());
            let mut placed = heads.filter(|head| versions.contains(&head.id));
            let Some(placed) = placed.find(|it| it.content != Content::Deleted) else { return };
            let Content::File { size, mtime_ns, .. } = placed.content else { return };
            let mut writes = Vec::new();
            for (other, there) in others_with(spaces, space, path) {
                if !space.guest_share.stands_by() {
                    let write = with_mode_of((placed, space.tree.access(&placed.id)), other, &there);
                    writes.extend(write.map(|write| (other.id, write)));
                }
                if space.guest_share.place().is_some() {
                    other.files.send(cx, Instruction::placed_inside(there, size, mtime_ns));
                }
            }
            for (other, write) in writes {
                // If this fails, the next edit of the file passes the mode on.
                let _ = spaces.get_mut(&other).map(|other| groups::write_whole(other, cx, vec![write]));
            }
        }
        Event::Incomplete { changes, .. } if is_nested() => {
            let versions = |(other, there): (&Space, RelPath)| {
                let node = other.tree.node(&there);
                let ids = node.into_iter().flat_map(|it| it.winning().into_iter().chain(it.on_disk.clone()));
                Vec::from_iter(
                    ids.filter_map(|id| Some((other.replica.content_of(cx, &id)?, other.tree.access(&id)))),
                )
            };
            let beside =
                |path| (RelPath::clone(path), others_with(spaces, space, path).flat_map(versions).collect());
            let beside = changes.iter().map(|(change, _)| beside(&change.path)).collect();
            spaces.entry(id).and_modify(|space| space.files.carried.of_other_spaces = beside);
        }
        Event::Changed { changes, .. } => {
            let is_nested = is_nested();
            let repeated = changes.iter().filter(|change| is_nested && is_repeated(spaces, space, change));
            let repeated = BTreeSet::from_iter(repeated.map(|change| change.path.clone()));
            spaces.entry(id).and_modify(|space| space.guest_share.repeated = repeated);
        }
        _ => {}
    }
}

/// Returns the damaged files of a space at and below `top`. Each comes with all spaces that take it for damaged, and
/// its path there, since a user decides about a file only once.
pub(crate) fn damaged_files<'a>(
    spaces: &'a Spaces,
    id: SpaceId,
    top: Option<&RelPath>,
) -> BTreeMap<RelPath, Vec<(&'a Space, RelPath)>> {
    let mut files = BTreeMap::<_, Vec<_>>::new();
    for space in spaces.values() {
        for there in space.files.concerned(&[Concern::Damaged, Concern::Altered]) {
            let mut names = others_with(spaces, space, there).chain([(space, there.clone())]);
            let here = names.find(|(it, here)| it.id == id && top.is_none_or(|top| top.holds(here)));
            if let Some((_, here)) = here {
                files.entry(here).or_default().push((space, there.clone()));
            }
        }
    }
    files
}

/// Returns the version by which a space follows a `chmod` in another one. Not every disk shows that.
fn with_mode_of(
    (placed, access): (&Head, Access),
    space: &Space,
    path: &RelPath,
) -> Option<(FileVersion, Vec<OpId>)> {
    let node = space.tree.node(path).filter(|node| node.is_settled() && !space.guest_share.stands_by())?;
    let own = node.winner().filter(|it| it.clock < placed.clock && is_alike(&it.content, &placed.content))?;
    let mut content = own.content.clone();
    if let (Content::File { exec, .. }, Content::File { exec: bit, .. }) = (&mut content, &placed.content) {
        *exec = *bit;
    }
    if content == own.content && access == space.tree.access(&own.id) {
        return None;
    }
    let version = FileVersion::new(path.clone(), content).with_access(access);
    Some((if space.guest_share.place().is_some() { version.as_passed_on() } else { version }, node.winning()))
}

/// Whether a change only repeats an ordinary version of another space.
fn is_repeated(spaces: &Spaces, space: &Space, change: &LocalChange) -> bool {
    others_with(spaces, space, &change.path).any(|(other, there)| {
        let newest = other.tree.node(&there).and_then(|node| node.winner());
        newest.is_some_and(|it| is_alike(&it.content, &change.content)) && !other.tree.is_rollback(&there)
    })
}

/// Returns the other spaces whose open folders have a file, each with its path there.
pub(super) fn others_with<'a>(
    spaces: &'a Spaces,
    space: &'a Space,
    path: &'a RelPath,
) -> impl Iterator<Item = (&'a Space, RelPath)> {
    let open = spaces.values().filter(|other| other.files.is_open());
    open.filter_map(move |other| Some((other, path_in(other, space, path)?)))
}

/// Returns the path in `other` for one of `space`, if one of them is a part of the other, and has that file.
pub(super) fn path_in(other: &Space, space: &Space, path: &RelPath) -> Option<RelPath> {
    match (space.guest_share.place(), other.guest_share.place()) {
        (Some(place), _) if place.outer == other.id => place.outside(path),
        (_, Some(place)) if place.outer == space.id => place.inside(path),
        _ => None,
    }
}
