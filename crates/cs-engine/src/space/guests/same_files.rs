//! Tells a space what another one knows of a file that both have. Its own folder would draw a wrong conclusion.

use std::collections::BTreeSet;

use cs_folder::{Concern, Content, Event, LocalChange, RelPath};
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::space::Space;
use crate::space::guests::mirror::is_alike;
use crate::space::spaces::Spaces;

/// Looks at an event of a folder, before its space does.
pub(super) fn note(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &Event) {
    let Some(space) = spaces.get(&id) else { return };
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
        Event::Applied { path, versions } if space.guest_share.place().is_some() => {
            let heads = space.tree.node(path).into_iter().flat_map(|node| node.heads());
            let mut placed = heads.filter(|head| versions.contains(&head.id)).map(|head| &head.content);
            if let Some(&Content::File { size, mtime_ns, .. }) = placed.find(|it| **it != Content::Deleted) {
                for (other, there) in others_with(spaces, space, path) {
                    other.files.send(cx, Instruction::placed_inside(there, size, mtime_ns));
                }
            }
        }
        Event::Changed { changes, .. } => {
            let is_nested = space.guest_share.place().is_some()
                || spaces.values().any(|it| it.guest_share.place().is_some_and(|place| place.outer == id));
            let repeated = changes.iter().filter(|change| is_nested && is_repeated(spaces, space, change));
            let repeated = BTreeSet::from_iter(repeated.map(|change| change.path.clone()));
            spaces.entry(id).and_modify(|space| space.guest_share.repeated = repeated);
        }
        _ => {}
    }
}

/// Whether a change only repeats an ordinary version of another space.
fn is_repeated(spaces: &Spaces, space: &Space, change: &LocalChange) -> bool {
    others_with(spaces, space, &change.path).any(|(other, there)| {
        let newest = other.tree.node(&there).and_then(|node| node.winner());
        newest.is_some_and(|it| is_alike(&it.content, &change.content)) && !other.tree.is_rollback(&there)
    })
}

/// Returns the other spaces whose open folders have a file, each with its path there.
fn others_with<'a>(
    spaces: &'a Spaces,
    space: &'a Space,
    path: &'a RelPath,
) -> impl Iterator<Item = (&'a Space, RelPath)> {
    spaces.values().filter(|other| other.files.is_open()).filter_map(move |other| {
        let there = match (space.guest_share.place(), other.guest_share.place()) {
            (Some(place), _) if place.outer == other.id => place.outside(path),
            (_, Some(place)) if place.outer == space.id => place.inside(path),
            _ => None,
        };
        Some((other, there?))
    })
}
