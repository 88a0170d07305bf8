//! The files that iCloud puts in the place of those that are only in the cloud (NODE-105).

use crate::disk::Vfs;
use crate::values::{RelPath, Stat, VfsError};

/// Does the same as [`Vfs::stat`], and also takes a stub for the placeholder of its path.
pub(crate) fn stat(vfs: &impl Vfs, path: &RelPath) -> Result<Stat, VfsError> {
    let is_stubbed = |at: RelPath| {
        let stub = RelPath::under(at.parent().as_ref(), &[b".", at.name(), b".icloud"].concat());
        stub.is_ok_and(|stub| vfs.stat(&stub).is_ok()) && vfs.stat(&at).is_err()
    };
    let has_stub = || path.ancestors().chain([path.clone()]).any(is_stubbed);
    match vfs.stat(path) {
        Err(VfsError::NotFound) if vfs.traits().has_cloud_stubs && has_stub() => Err(VfsError::NotLocal),
        stat => stat,
    }
}

/// Returns the path for which a name in `dir` stands, if it is that of a stub.
pub(crate) fn behind_stub(vfs: &impl Vfs, dir: Option<&RelPath>, name: &[u8]) -> Option<RelPath> {
    let name = name.strip_prefix(b".")?.strip_suffix(b".icloud")?;
    RelPath::under(dir, name).ok().filter(|_| vfs.traits().has_cloud_stubs)
}

/// Whether neither a path nor its stub exists.
pub(crate) fn is_gone(vfs: &impl Vfs, path: &RelPath) -> bool {
    matches!(stat(vfs, path), Err(VfsError::NotFound | VfsError::NotDirectory))
}
