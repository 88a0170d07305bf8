//! Properties that a new file takes over from the one that it replaces: owner, group, extended
//! attributes and access list.

use rustix::fd::OwnedFd;
use rustix::fs;

use crate::system::copy_attributes;

/// Copies these properties from `old` to `new`, as far as the system allows. Returns whether the
/// group is now the same.
///
/// Set-ID bits and capabilities are not copied, since somebody else wrote the new bytes.
pub(crate) fn inherit(new: &OwnedFd, old: &OwnedFd) -> bool {
    let (Ok(is), Ok(was)) = (fs::fstat(new), fs::fstat(old)) else { return false };
    let (owner, group) = (fs::Uid::from_raw(was.st_uid), fs::Gid::from_raw(was.st_gid));
    let has_group = is.st_gid == was.st_gid || fs::fchown(new, None, Some(group)).is_ok();
    if is.st_uid != was.st_uid {
        // Only an administrator may change the owner. For others, the file stays their own.
        let _ = fs::fchown(new, Some(owner), None);
    }
    copy_attributes(new, old);
    has_group
}
