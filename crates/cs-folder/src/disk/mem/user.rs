//! What users and their programs do with the file system in memory.

use std::collections::BTreeMap;

use super::{MemVfs, Op};
use crate::disk::{Vfs, VfsFile};
use crate::values::{Kind, RelPath};

impl MemVfs {
    /// Gives a file a second name, as a user. Returns false if that is not possible.
    pub fn link(&self, from: &RelPath, to: &RelPath) -> bool {
        let (from, to) = (&self.whole(from), &self.whole(to));
        let mut state = self.lock();
        let is_file = state.find(from).is_ok_and(|(_, inode)| inode.kind == Kind::File);
        let (Some(from), Ok(to)) = (state.resolve(from), state.room(to)) else { return false };
        let is_linked = is_file && state.resolve(&to).is_none();
        if is_linked {
            state.has_links = true;
            state.perform(Op::Link(from, to));
        }
        is_linked
    }

    /// Writes a whole file and its missing directories, as a user. Returns false if something else
    /// is in the way.
    pub fn put(&self, path: &RelPath, bytes: &[u8]) -> bool {
        self.lock().is_user = true;
        let put = || {
            for dir in path.ancestors() {
                let _ = self.make_dir(&dir);
            }
            let file = self.open_or_create(path)?;
            file.set_len(0)?;
            file.write_at(0, bytes)
        };
        let done = put().is_ok();
        self.lock().is_user = false;
        done
    }

    /// Returns the bytes of a file, as a user reads them.
    pub fn get(&self, path: &RelPath) -> Option<Vec<u8>> {
        let state = self.lock();
        let inode = state.now.inodes.get(state.now.names.get(&state.resolve(&self.whole(path))?)?)?;
        (inode.kind == Kind::File).then(|| inode.data.to_vec())
    }

    /// Removes a path and everything below it, as a user.
    pub fn remove_all(&self, path: &RelPath) {
        let (path, mut state) = (self.whole(path), self.lock());
        let path = &state.resolve(&path).unwrap_or(path);
        state.is_user = true;
        for below in state.below(path).into_iter().rev() {
            state.perform(Op::Remove(below));
        }
        state.perform(Op::Remove(path.clone()));
        state.is_user = false;
    }

    /// Lets a user move `other` over `path` in the moment after the next rename to that.
    #[cfg(test)]
    pub(crate) fn usurp(&self, path: RelPath, other: RelPath) {
        self.lock().usurper = Some((path, other));
    }

    /// Creates a pipe, as a user.
    pub fn make_special(&self, path: &RelPath) {
        self.lock().perform(Op::Make { path: self.whole(path), kind: Kind::Special, target: Vec::new() });
    }

    /// Returns everything except `.cosync`, in order: the kind, the executable bit, and the bytes
    /// of a file or the target of a link.
    pub fn contents(&self) -> BTreeMap<RelPath, (Kind, bool, Vec<u8>)> {
        let state = self.lock();
        let paths = state.now.names.iter().filter(|(path, _)| !crate::values::is_reserved(path));
        let start = self.root.as_ref().map(|root| [root.as_bytes(), b"/"].concat()).unwrap_or_default();
        paths
            .filter_map(|(path, inode)| {
                let path = RelPath::new(path.as_bytes().strip_prefix(start.as_slice())?).ok()?;
                let inode = state.now.inodes.get(inode)?;
                Some((path, (inode.kind, state.stat_of(0, inode).exec(), inode.data.to_vec())))
            })
            .collect()
    }

    /// Keeps a file open until [`MemVfs::clear_faults`], as a program on Windows does. Meanwhile it
    /// cannot be renamed or removed, nor opened unless `is_shared`. Returns false if it is missing.
    pub fn hold_open(&self, path: &RelPath, is_shared: bool) -> bool {
        let Some(stat) = self.stat(path).ok().filter(|stat| stat.kind == Kind::File) else { return false };
        self.lock().held.insert(stat.inode, is_shared);
        true
    }

    /// Makes a file or directory a placeholder until [`MemVfs::clear_faults`], as a cloud does to free
    /// room. Returns false if it is missing.
    pub fn evict(&self, path: &RelPath) -> bool {
        self.stat(path).is_ok_and(|stat| self.lock().placeholders.insert(stat.inode))
    }

    /// Creates a link to a directory outside, as a user of Windows can.
    pub fn make_junction(&self, path: &RelPath) {
        let target = b"/elsewhere".to_vec();
        self.lock().perform(Op::Make { path: self.whole(path), kind: Kind::Symlink, target });
    }
}
