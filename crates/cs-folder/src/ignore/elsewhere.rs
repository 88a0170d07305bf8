//! Knows the paths that other folders of this device have ignored, since a user may move them here.
//!
//! Those are the folders around this one, and all in the *register*: a directory with one file for each folder that a
//! node has ever had, which has its path. Their `.cosync/ignored` is read once in each scan that meets an old newcomer.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::disk::{DirVfs, Vfs};
use crate::ignore::copy::identities_in;
use crate::ignore::private::{DRAFT_NS, is_same_inode};
use crate::index::Index;
use crate::index::ignored::IgnoredInode;
use crate::values::{IndexError, RESERVED, RelPath, Stat, to_ns};

/// The key prefix in the index of an identity that a user has released here.
const RELEASED: &str = "released ";

#[derive(Debug, Default)]
pub(crate) struct Elsewhere {
    /// The register, and the path of this folder.
    register: Option<(PathBuf, PathBuf)>,
    /// By their identities. `None` until the scan under way needs them.
    ignored: Option<BTreeMap<u64, IgnoredInode>>,
    now_ns: i64,
}

impl Elsewhere {
    /// Enters the folder at `dir` in a register, as this file.
    pub(crate) fn register(&mut self, file: &Path, dir: &Path) -> io::Result<()> {
        let (register, text) = (file.parent().unwrap_or(file), dir.to_string_lossy());
        self.register = Some((register.to_owned(), dir.to_owned()));
        if fs::read_to_string(file).is_ok_and(|noted| noted == text) {
            return Ok(());
        }
        fs::create_dir_all(register).and_then(|()| fs::write(file, text.as_bytes()))
    }

    pub(crate) fn set_time(&mut self, unix_ms: u64) {
        self.now_ns = to_ns(unix_ms);
    }

    pub(super) fn end_scan(&mut self) {
        self.ignored = None;
    }

    /// Whether another folder has ignored a new or changed path, and no user has released it here.
    pub(super) fn holds(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        (path, stat): (&RelPath, &Stat),
        identities: &[(u64, RelPath)],
        is_released: bool,
    ) -> Result<bool, IndexError> {
        let is_old = || self.now_ns.saturating_sub(vfs.created_ns(path).unwrap_or(stat.mtime_ns)) >= DRAFT_NS;
        if self.ignored.is_none() && (is_released || is_old()) {
            self.ignored = Some(self.read(vfs));
        }
        let mut is_held = false;
        for (number, witness) in identities {
            let Some(seen) = self.ignored.as_ref().and_then(|all| all.get(number)) else { continue };
            // A disk without inodes has only paths, which mean nothing in another folder.
            let is_in_dir = *number == stat.inode || witness != path;
            let key = format!("{RELEASED}{number}");
            if is_released {
                index.put_meta(&key, &[])?;
            } else if is_in_dir && is_same_inode(seen, path, vfs.created_ns(witness)) {
                is_held |= index.meta(&key)?.is_none();
            }
        }
        Ok(is_held)
    }

    fn read<F: Vfs>(&self, vfs: &F) -> BTreeMap<u64, IgnoredInode> {
        let around = std::iter::successors(vfs.around_with(RESERVED), |(it, _)| it.around_with(RESERVED));
        let mut all = BTreeMap::from_iter(around.flat_map(|(outer, _)| identities_in(&outer, None)));
        let Some((register, own)) = &self.register else { return all };
        let files = fs::read_dir(register).into_iter().flatten().flatten();
        let dirs = files.filter_map(|file| fs::read_to_string(file.path()).ok()).map(PathBuf::from);
        // `inherited` takes over from inner folders. Those of guests may leave out more than this one.
        for other in dirs.filter(|dir| !dir.starts_with(own)).filter_map(|dir| DirVfs::open(&dir).ok()) {
            all.extend(identities_in(&other, None));
        }
        all
    }
}
