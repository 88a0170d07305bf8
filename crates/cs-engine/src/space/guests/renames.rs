//! Passes the renames of files on to the other space that has them.
//!
//! A folder repeats a swap by writing both files anew. The folder of the other space then finds no rename, and the
//! edits of its members would merge into the wrong file. So the marks of the first space show the rename instead.

use std::collections::BTreeMap;

use cs_folder::{Content, Departure, Event, LocalChange, RelPath, Renamed};
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::files::is_alike;
use crate::files::renames::renamed_from;
use crate::files::versions::file_versions;
use crate::space::Space;
use crate::space::guests::same_files::{others_with, path_in};
use crate::space::local_edits::add_renames;
use crate::space::spaces::Spaces;

/// Tells a space of the renames among the changes of its folder, before it takes those.
pub(crate) fn pass_on(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &Event) {
    let Event::Changed { changes, .. } = event else { return };
    let Some(space) = spaces.get(&id).filter(|it| !it.guest_share.stands_by()) else { return };
    let renames = repeated(cx, spaces, space, changes);
    spaces.entry(id).and_modify(|space| add_renames(space, cx, renames));
}

/// Returns the renames of other spaces that the changes of a folder repeat, and that this folder has not found.
fn repeated(cx: &Context, spaces: &Spaces, space: &Space, changes: &[LocalChange]) -> Vec<Renamed> {
    let mut renames = BTreeMap::new();
    for change in changes {
        for (other, there) in others_with(spaces, space, &change.path) {
            let halves = halves(cx, (space, change), (other, &there));
            renames.extend(halves.into_iter().flatten().map(|it| (it.from.clone(), it)));
        }
    }
    // The files of a repository follow only with the whole.
    let is_single = |path: &RelPath| space.files.groups.anchor_above(path).is_none();
    renames.into_values().filter(|it| is_single(&it.from) && is_single(&it.to)).collect()
}

/// Returns the rename that has brought the new content of a change, and the one that has taken its old content.
fn halves(
    cx: &Context,
    (space, change): (&Space, &LocalChange),
    (other, there): (&Space, &RelPath),
) -> Vec<Option<Renamed>> {
    let placed = other.tree.node(there).and_then(|node| node.winner());
    let placed = placed.filter(|it| it.author != cx.me && is_alike(&it.content, &change.content));
    let Some(version) = placed.and_then(|it| other.replica.stored_version(cx, &it.id)) else {
        return Vec::new();
    };
    let before = space.file_view().content_on_disk(cx, &change.path).unwrap_or(Content::Deleted);
    if before.same_data(&change.content) {
        return Vec::new();
    }
    let known = &space.merging.renamed;
    let arrival = || {
        let (_, old) = renamed_from(cx, &other.replica, &version)?;
        let from = path_in(space, other, &old.path).filter(|_| known.source_of(change).is_none())?;
        // An earlier scan may have reported the old name.
        let mut last_two = file_versions(cx, &space.replica, &space.tree, &from).into_iter().rev().take(2);
        let source = last_two.find(|it| it.content.size() > 0 && it.content == change.content)?;
        Some(Renamed::of_file(from, vec![source.id], change.path.clone(), change.content.clone()))
    };
    let departure = || {
        let (Departure::File { .. }, to) = version.departure()? else { return None };
        let arrived = other.tree.node(&to)?.winner()?;
        let is_new = before.size() > 0 && is_alike(&arrived.content, &before) && !known.has_left(change);
        let to = path_in(space, other, &to).filter(|_| is_new)?;
        Some(Renamed::of_file(change.path.clone(), change.base.clone(), to, before.clone()))
    };
    vec![arrival(), departure()]
}
