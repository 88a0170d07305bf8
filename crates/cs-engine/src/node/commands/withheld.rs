//! Lists what a folder holds back, and lets it pass.

use cs_folder::{Concern, RelPath};
use cs_identity::SpaceId;
use cs_proto::api::{Problem, Withheld, WithheldAction, WithheldQuery};
use cs_proto::build;

use crate::base::context::Context;
use crate::base::text::show;
use crate::files::gate::Instruction;
use crate::node::people::devices::own_devices;
use crate::space::Space;
use crate::space::guests::same_files::damaged_files;
use crate::space::guests::with_parts;
use crate::space::spaces::Spaces;

pub(crate) fn answer(
    cx: &mut Context,
    spaces: &mut Spaces,
    query: WithheldQuery,
) -> Result<Withheld, Problem> {
    let (id, top) = match query.path {
        Some(path) => spaces.locate(query.space.as_deref(), path).map(|(id, top)| (id, Some(top)))?,
        None => (spaces.find(query.space.as_deref())?, None),
    };
    let space = &spaces[&id];
    let chosen = |paths: Vec<&RelPath>| {
        Vec::from_iter(
            paths.into_iter().filter(|path| top.as_ref().is_none_or(|top| top.holds(path))).cloned(),
        )
    };
    let private = chosen(space.files.concerned(&[Concern::Private]));
    let damaged = damaged_files(spaces, id, top.as_ref());
    match query.action {
        WithheldAction::Release => {
            private.iter().for_each(|path| space.files.send(cx, Instruction::allow(path.clone())))
        }
        WithheldAction::Allow | WithheldAction::AllowDevice => {
            // Allowing the hooks of a directory must not share a damaged file next to them.
            for (space, there) in top.iter().filter_map(|path| damaged.get(path)).flatten() {
                space.files.send(cx, Instruction::allow(there.clone()));
            }
        }
        _ => {}
    }
    let altered = Vec::from_iter(damaged.into_keys());
    if query.action == WithheldAction::Release {
        release_outside(cx, spaces, id, &private);
    }
    let mut programs = Vec::new();
    for (id, dir) in spaces_at(spaces, id, top.as_ref()) {
        let outside = |path: &RelPath| RelPath::under(dir.as_ref(), path.as_bytes()).ok();
        let is_chosen =
            |path: &RelPath| top.as_ref().is_none_or(|top| outside(path).is_some_and(|it| top.holds(&it)));
        let paths = Vec::from_iter(spaces[&id].files.programs().filter(|it| is_chosen(it)).cloned());
        if matches!(query.action, WithheldAction::Allow | WithheldAction::AllowDevice) {
            allow(cx, spaces, id, &paths, query.action);
        }
        programs.extend(paths.iter().filter_map(outside));
    }
    let [private, altered, programs] =
        [private, altered, programs].map(|paths| paths.iter().map(show).collect());
    Ok(build!(Withheld { private, altered, programs }))
}

/// Releases paths of a part in its outer space too, since guests get only what that has.
fn release_outside(cx: &mut Context, spaces: &Spaces, part: SpaceId, paths: &[RelPath]) {
    let Some(place) = spaces[&part].guest_share.place() else { return };
    let Some(outer) = spaces.get(&place.outer) else { return };
    let private = outer.files.concerned(&[Concern::Private]);
    for path in paths.iter().filter_map(|path| place.outside(path)).filter(|path| private.contains(&path)) {
        outer.files.send(cx, Instruction::allow(path));
    }
}

/// Returns a space, and those of the guests that get a path of it, each with its directory.
fn spaces_at(spaces: &Spaces, id: SpaceId, path: Option<&RelPath>) -> Vec<(SpaceId, Option<RelPath>)> {
    let part = |part: &Space| {
        let dir = RelPath::inside(spaces.folder_of(&id)?, part.files.dir.as_deref()?)?;
        dir.holds(path?).then_some((part.id, Some(dir)))
    };
    std::iter::once((id, None)).chain(with_parts(spaces, id).into_iter().skip(1).filter_map(part)).collect()
}

fn allow(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, programs: &[RelPath], action: WithheldAction) {
    let Some(space) = spaces.get_mut(&id) else { return };
    for path in programs {
        if action == WithheldAction::AllowDevice {
            space.file_view().trust_authors(cx, path);
        }
        space.file_view().note_allowed(cx, path);
        space.files.allow_program(cx.now, &mut space.tree, path);
    }
    allow_trusted(cx, spaces, id);
}

/// Allows the programs that come from the user's own devices, and from those that the user trusts. The others
/// may get a stand-in.
pub(crate) fn allow_trusted(cx: &mut Context, spaces: &mut Spaces, id: SpaceId) {
    let (_, own) = own_devices(cx, spaces);
    let Some(space) = spaces.get_mut(&id) else { return };
    for path in Vec::from_iter(space.files.programs().cloned()) {
        if space.tree.has(&path) && space.file_view().is_trusted(cx, &space.files, &own, &path) {
            space.files.allow_program(cx.now, &mut space.tree, &path);
        }
    }
    space.files.place_stand_ins(cx, &mut space.tree, &space.replica);
    space.settle(cx);
}
