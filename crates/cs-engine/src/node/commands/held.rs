//! Lists the deletions that are held back.

use cs_folder::RelPath;
use cs_proto::api::{HeldDeletion, HeldPage, HeldQuery, Problem};
use cs_proto::build;
use data_encoding::BASE64;

use crate::base::context::Context;
use crate::node::commands::past::decoded;
use crate::space::Space;
use crate::space::spaces::Spaces;

const PAGE: usize = 1000;

pub(crate) fn page(cx: &Context, spaces: &Spaces, query: &HeldQuery) -> Result<HeldPage, Problem> {
    let space = &spaces[&spaces.find(query.space.as_deref())?];
    let (mut all, mut name) = (from(space, query.after.as_deref().map(decoded).transpose()?), cx.namer());
    let mut deletions = Vec::from_iter(all.by_ref().take(PAGE).map(|(_, deletion)| deletion));
    deletions.iter_mut().for_each(|it| name(&it.author, &mut it.by));
    let next = all.next().map(|(path, _)| BASE64.encode(path.as_bytes()));
    Ok(build!(HeldPage { deletions, next, files: space.files.deletions.count_held_files() as u64 }))
}

/// Returns the deletions from a path on.
pub(super) fn from(space: &Space, first: Option<RelPath>) -> impl Iterator<Item = (RelPath, HeldDeletion)> {
    space.files.deletions.list_held(&space.tree, first, |version| space.keepers.record(version).is_some())
}
