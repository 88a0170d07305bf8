//! Lets a purge reach all spaces that have the same files (NODE-85).

use std::collections::BTreeSet;

use cs_folder::{Lodging, RelPath};
use cs_identity::SpaceId;
use cs_proto::api::Purge;

use crate::base::context::Context;
use crate::base::text::show;
use crate::files::guest_dirs;
use crate::space::Space;
use crate::space::guests::{outer_of, with_parts};
use crate::space::spaces::Spaces;

/// Purges a path in the other spaces that have it too. Returns the directories whose guests this
/// device could not reach.
pub(crate) fn purge_elsewhere(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    path: &RelPath,
) -> Vec<String> {
    let mut unreached = BTreeSet::new();
    for (other, paths) in same_files(spaces, id, path) {
        let Some(space) = spaces.get_mut(&other) else { continue };
        let may_lack_files =
            paths.iter().all(|path| space.tree.below(path).next().is_none()) && !space.signer.has_caught_up();
        let failed = paths.iter().filter(|path| {
            space.order_purge(cx, path).is_err() || space.documents.within(path).next().is_some()
        });
        if failed.count() > 0 || may_lack_files {
            unreached.insert(
                space.guest_share.place().map_or_else(|| space.name.clone(), |place| show(&place.path)),
            );
        }
    }
    let overlaps = |top: &RelPath| Lodging::at(top).is_some() || top.holds(path) || path.holds(top);
    for (part, named) in guest_dirs::parts_in(&spaces[&id].replica) {
        if !spaces.contains_key(&part) && overlaps(&named.path) {
            unreached.insert(show(&named.path));
        }
    }
    unreached.into_iter().collect()
}

/// Lists the purges of a space, each with the members of all spaces that have the same files.
pub(crate) fn list_purges(cx: &Context, spaces: &Spaces, id: SpaceId) -> Vec<Purge> {
    let mut purges = spaces[&id].list_purges(cx);
    let others = family(spaces, id).into_iter().filter(|(space, _)| space.id != id);
    for (other, theirs) in others.map(|(space, _)| (space.id, space.list_purges(cx))) {
        for purge in &mut purges {
            let Ok(path) = RelPath::new(purge.path.as_bytes()) else { continue };
            let same = same_files(spaces, id, &path).into_iter().filter(|(space, _)| *space == other);
            let paths: Vec<String> = same.flat_map(|(_, paths)| paths).map(|path| show(&path)).collect();
            for member in theirs.iter().filter(|it| paths.contains(&it.path)).flat_map(|it| &it.members) {
                match purge.members.iter_mut().find(|known| known.node == member.node) {
                    // A host that runs an older version never takes part, and has nothing there.
                    Some(known) if member.connected && member.state != "confirmed" => {
                        known.clone_from(member)
                    }
                    Some(_) => {}
                    None => purge.members.push(member.clone()),
                }
            }
        }
    }
    purges
}

/// Returns the outermost space around one and all its parts, each with its place in the outermost.
fn family(spaces: &Spaces, id: SpaceId) -> Vec<(&Space, Option<RelPath>)> {
    fn place(spaces: &Spaces, space: &Space) -> Option<RelPath> {
        let top = place(spaces, outer_of(spaces, space)?);
        space.guest_share.place()?.dir().map_or(top.clone(), |dir| joined(top.as_ref(), dir))
    }
    let top = std::iter::successors(spaces.get(&id), |space| outer_of(spaces, space)).last();
    let all = top.into_iter().flat_map(|top| with_parts(spaces, top.id));
    all.map(|space| (space, place(spaces, space))).collect()
}

/// Returns the other spaces with files at or below a path, and their own paths for these.
fn same_files(spaces: &Spaces, id: SpaceId, path: &RelPath) -> Vec<(SpaceId, Vec<RelPath>)> {
    let family = family(spaces, id);
    let own = family.iter().find(|(space, _)| space.id == id).and_then(|(_, top)| joined(top.as_ref(), path));
    let Some(path) = own else { return Vec::new() };
    let paths = |space: &Space, top: &Option<RelPath>| match top {
        None => Some(vec![path.clone()]),
        Some(top) if path.holds(top) => {
            Some(space.tree.iter().map(|(path, _)| path).filter(|it| it.parent().is_none()).collect())
        }
        Some(top) if top.holds(&path) => {
            Some(vec![RelPath::new(&path.as_bytes()[top.as_bytes().len() + 1..]).ok()?])
        }
        Some(_) => None,
    };
    let others = family.iter().filter(|(space, _)| space.id != id);
    others.filter_map(|(space, top)| Some((space.id, paths(space, top)?))).collect()
}

fn joined(top: Option<&RelPath>, path: &RelPath) -> Option<RelPath> {
    top.map_or(Some(path.clone()), |top| RelPath::new([top.as_bytes(), b"/", path.as_bytes()].concat()).ok())
}
