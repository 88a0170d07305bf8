//! Searches the folder for the ignored paths that have vanished. They may have moved, as with their directory.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::index::Index;
use crate::values::{IndexError, Kind, RelPath, Stat, is_reserved};

/// An ignored path, with the name that the index has for it.
pub(super) struct Found {
    pub(super) from: RelPath,
    pub(super) to: RelPath,
    pub(super) is_dir: bool,
}

/// Finds all ignored directories, and those of the `lost` files that have kept their names.
pub(super) fn find_ignored(
    vfs: &impl Vfs,
    index: &mut Index,
    lost: &BTreeSet<RelPath>,
) -> Result<Vec<Found>, IndexError> {
    let names = BTreeSet::from_iter(lost.iter().map(RelPath::name));
    let (mut found, mut unlisted) = (Vec::new(), vec![None]);
    while let Some(dir) = unlisted.pop() {
        for (name, Stat { kind, inode, foreign, .. }) in vfs.list(dir.as_ref()).unwrap_or_default() {
            let Some(to) = RelPath::under(dir.as_ref(), &name).ok().filter(|it| !is_reserved(it)) else {
                continue;
            };
            let is_dir = kind == Kind::Dir;
            let seen = if is_dir || names.contains(&*name) { index.ignored(inode)? } else { None };
            match seen
                .filter(|it| (is_dir || lost.contains(&it.path)) && it.created_ns == vfs.created_ns(&to))
            {
                Some(seen) => found.push(Found { from: seen.path, to, is_dir }),
                None if is_dir && !foreign => unlisted.push(Some(to)),
                None => {}
            }
        }
    }
    Ok(found)
}
