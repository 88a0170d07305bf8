//! The read permissions of a file. They are synced with the file, so that a private file is private
//! on all devices.
//!
//! They are stored in an extension of the [`FileVersion`]. Older nodes do not write it. Their
//! versions leave the access of the path as it was. Finer permissions than [`Access`] are not
//! synced.

use super::content::{FileVersion, LocalChange};
use super::record::Entry;
use super::vfs::{Kind, Stat, Vfs};
use super::{Folder, FolderError, RelPath, TMP, own};

/// The users who may read a file or enter a directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Default)]
#[non_exhaustive]
pub enum Access {
    /// Everybody, as far as the system's defaults for new files allow that.
    #[default]
    Everybody,
    /// Its owner and its group.
    Group,
    /// Only the owner of the file.
    Owner,
}

/// The extension that holds an [`Access`].
const KIND: u16 = 1;

impl Access {
    /// Returns the access that permission bits give.
    pub(crate) fn of(stat: &Stat) -> Self {
        match (stat.mode & 0o007, stat.mode & 0o070) {
            // The disk has no permissions.
            _ if stat.mode == 0 => Self::Everybody,
            (0, 0) => Self::Owner,
            (0, _) => Self::Group,
            _ => Self::Everybody,
        }
    }

    /// Returns `mode`, changed to give this access. `default` returns the bits of a new file. Only
    /// bits among those are added.
    pub fn apply(self, mode: u32, default: impl Fn() -> u32) -> u32 {
        match self {
            Self::Owner => mode & !0o077,
            Self::Group if mode & 0o070 == 0 => (mode | default() & 0o070) & !0o007,
            Self::Group => mode & !0o007,
            Self::Everybody if mode & 0o007 == 0 => mode | default() & 0o077,
            Self::Everybody => mode,
        }
    }
}

/// Returns the mode for a file that takes over `mode`. If it could not take over the group too, its
/// own group gets no more rights than other users.
pub(crate) fn inherited_mode(mode: u32, has_group: bool) -> u32 {
    if has_group { mode } else { mode & (!0o070 | (mode & 0o007) << 3) }
}

impl FileVersion {
    /// Adds the access to the version.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        let byte = match access {
            Access::Everybody => 0,
            Access::Group => 1,
            Access::Owner => 2,
        };
        self.with_extension(KIND, vec![byte])
    }

    /// Returns the access. `None` if the extension is missing, or has a value that only newer
    /// software knows.
    #[must_use]
    pub fn access(&self) -> Option<Access> {
        match self.extension(KIND)? {
            [0] => Some(Access::Everybody),
            [1] => Some(Access::Group),
            [2] => Some(Access::Owner),
            _ => None,
        }
    }
}

impl Entry {
    /// Returns whether a user chose the access of this file. That is so if the file is new, or if
    /// its access has changed. Access that came from the defaults of a device does not count.
    pub(crate) fn is_chosen_by(&self, stat: &Stat) -> bool {
        let is_other =
            |was: Stat| was.kind != stat.kind || was.mode != 0 && Access::of(&was) != Access::of(stat);
        !self.is_present() || self.stat.is_some_and(is_other)
    }
}

impl<F: Vfs> Folder<F> {
    /// Sets the access for the next content that is applied to this path.
    pub fn expect_access(&mut self, path: &RelPath, access: Access) {
        self.expected.insert(path.clone(), access);
    }

    /// Returns the access of a local change, if a user chose it. Call this before the change is
    /// confirmed.
    pub fn chosen_access(&mut self, change: &LocalChange) -> Result<Option<Access>, FolderError> {
        let entry = self.index.entry(&change.path)?.filter(|entry| entry.pending && entry.is_chosen);
        let entry = entry.filter(|_| self.vfs.traits().has_modes);
        let stat =
            entry.and_then(|entry| entry.stat).filter(|stat| matches!(stat.kind, Kind::File | Kind::Dir));
        Ok(stat.map(|stat| Access::of(&stat)))
    }

    /// Returns the permission bits that a new file at this path would get.
    pub(crate) fn default_mode(&self, path: &RelPath) -> u32 {
        let new = own(&[TMP, b"mode"]);
        let stat = self.vfs.open_or_create(&new).and_then(|_| {
            // If the directory is still missing, the file gets its defaults when it is placed.
            let _ = self.vfs.take_defaults(&new, path.parent().as_ref());
            self.vfs.stat(&new)
        });
        let _ = self.vfs.remove_file(&new);
        stat.map_or(0, |stat| stat.mode)
    }

    /// Gives a directory its expected access.
    pub(crate) fn set_dir_access(&self, path: &RelPath) {
        if let (Some(access), Ok(stat)) = (self.expected.get(path), self.vfs.stat(path)) {
            let enter = |mode: u32| mode | (mode & 0o444) >> 2;
            let mode = access.apply(stat.mode, || enter(self.default_mode(path)));
            if stat.mode != 0 && mode != stat.mode {
                // Fails on a disk without permissions, or if the directory has another owner. Then
                // it stays as it is.
                let _ = self.vfs.set_dir_mode(path, mode);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Content;

    #[test]
    fn a_version_has_an_access_only_if_one_was_set() {
        let plain = FileVersion::new(RelPath::new("x").expect("a path"), Content::Dir);
        assert_eq!(plain.access(), None);
        for access in [Access::Everybody, Access::Group, Access::Owner] {
            let mut bytes = Vec::new();
            plain.clone().with_access(Access::Owner).with_access(access).encode(&mut bytes);
            assert_eq!(FileVersion::from_bytes(&bytes).map(|version| version.access()), Ok(Some(access)));
        }
    }

    #[test]
    fn an_access_is_read_back_from_the_permissions_that_it_sets() {
        for mode in [0o600, 0o640, 0o644, 0o700, 0o750, 0o755, 0o664] {
            for access in [Access::Everybody, Access::Group, Access::Owner] {
                let default = if mode & 0o100 == 0 { 0o644 } else { 0o755 };
                let given = access.apply(mode, || default);
                let stat = Stat {
                    kind: Kind::File,
                    size: 0,
                    mtime_ns: 0,
                    ctime_ns: 0,
                    inode: 0,
                    foreign: false,
                    mode: given,
                };
                assert_eq!(Access::of(&stat), access, "{mode:o} {given:o}");
                assert_eq!(given & 0o700, mode & 0o700);
            }
        }
    }
}
