//! Searches the folder for the ignored paths that have vanished, by their inodes.

use crate::disk::Vfs;
use crate::ignore::private::is_same_inode;
use crate::index::Index;
use crate::values::{IndexError, Kind, RelPath, is_reserved};

/// An ignored path, with the name that the index has for it.
pub(super) struct Found {
    pub(super) from: RelPath,
    pub(super) to: RelPath,
    pub(super) is_dir: bool,
}

pub(super) fn find_ignored(vfs: &impl Vfs, index: &mut Index) -> Result<Vec<Found>, IndexError> {
    let (mut found, mut unlisted) = (Vec::new(), vec![None]);
    while let Some(dir) = unlisted.pop() {
        for (name, stat) in vfs.list(dir.as_ref()).unwrap_or_default() {
            let Some(to) = RelPath::under(dir.as_ref(), &name).ok().filter(|it| !is_reserved(it)) else {
                continue;
            };
            let is_dir = stat.kind == Kind::Dir;
            match index.ignored(stat.inode)?.filter(|seen| is_same_inode(seen, &to, vfs.created_ns(&to))) {
                Some(seen) => found.push(Found { from: seen.path, to, is_dir }),
                None if is_dir && !stat.foreign => unlisted.push(Some(to)),
                None => {}
            }
        }
    }
    Ok(found)
}
