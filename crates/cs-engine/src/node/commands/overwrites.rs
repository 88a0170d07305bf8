//! Lists mass overwrites, and gives up the versions before them.

use cs_proto::api::{MassOverwrite, MassOverwrites, OverwritesQuery, Problem};
use cs_proto::build;

use crate::base::context::Context;
use crate::space::Space;
use crate::space::spaces::Spaces;

pub(crate) fn answer(
    cx: &mut Context,
    spaces: &mut Spaces,
    query: &OverwritesQuery,
) -> Result<MassOverwrites, Problem> {
    let is_for_all = query.space.is_none() && !query.accept;
    let only = if is_for_all { None } else { Some(spaces.find(query.space.as_deref())?) };
    let has_several = spaces.len() > 1;
    let mut overwrites = Vec::new();
    for space in spaces.values_mut().filter(|space| only.is_none_or(|id| id == space.id)) {
        overwrites.extend(list(cx, space, has_several));
        if query.accept {
            space.files.accept_overwrites(cx);
            space.settle(cx);
        }
    }
    Ok(build!(MassOverwrites { overwrites }))
}

/// Lists those of one space. Their commands name it if the device has several.
pub(crate) fn list(cx: &Context, space: &Space, has_several: bool) -> Vec<MassOverwrite> {
    let mut all = space.files.overwrites.list(cx, &space.id, &space.tree);
    if has_several {
        all.iter_mut().for_each(|mass| mass.undo.push_str(&format!(" -s {}", space.id.short())));
    }
    all
}
