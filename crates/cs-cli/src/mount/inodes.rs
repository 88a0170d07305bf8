//! The inode numbers of the files in the mount.
//!
//! A file that takes the place of another one gets a number of its own. So a program that still
//! reads the former file never sees bytes of the new one. Numbers come from the path and the
//! identity of the file, so they are the same in a later mount. Otherwise `git` would read all
//! files again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

/// The number of the top of the mount.
const TOP: u64 = 1;

/// Distinguishes a file from the one that was at the same path before.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Identity {
    /// A directory, with its inode number in the folder if it is there.
    Directory(Option<u64>),
    /// A file in the folder, by its inode number on that disk.
    Here(u64),
    /// A file whose content is on other devices. The version is not known after a rename.
    Absent(Option<String>, Stamp),
}

/// The size of a file, and the time of its last change in Unix nanoseconds.
pub(crate) type Stamp = (u64, i64);

impl Identity {
    /// Whether `now` may be the same file. Its content may have arrived in the folder meanwhile.
    fn is_still(&self, now: &Self, stamp: Stamp) -> bool {
        match (self, now) {
            (Self::Directory(None), Self::Directory(_)) | (Self::Directory(_), Self::Directory(None)) => true,
            (Self::Absent(None, before), Self::Absent(..)) | (Self::Absent(_, before), Self::Here(_)) => {
                *before == stamp
            }
            _ => self == now,
        }
    }
}

#[derive(Debug)]
struct Inode {
    /// `None` once something else is at its path.
    path: Option<PathBuf>,
    identity: Identity,
    /// The kernel's reference count: its lookups of this inode, minus those that it has released.
    lookups: u64,
}

#[derive(Debug)]
pub(crate) struct Inodes {
    known: BTreeMap<u64, Inode>,
    by_path: BTreeMap<PathBuf, u64>,
}

impl Inodes {
    pub(crate) fn new() -> Self {
        let top = Inode { path: Some(PathBuf::new()), identity: Identity::Directory(None), lookups: 1 };
        Self { known: BTreeMap::from([(TOP, top)]), by_path: BTreeMap::from([(PathBuf::new(), TOP)]) }
    }

    /// Returns the inode number of a file, and counts one reference by the kernel.
    pub(crate) fn look_up(&mut self, path: &Path, identity: Identity) -> u64 {
        let number = self.number(path, &identity);
        if self.by_path.get(path) != Some(&number) {
            self.detach(path);
            self.by_path.insert(path.to_owned(), number);
        }
        let path = Some(path.to_owned());
        self.known.entry(number).or_insert(Inode { path, identity, lookups: 0 }).lookups += 1;
        number
    }

    /// Returns the number that a file has, or would get.
    pub(crate) fn number(&self, path: &Path, identity: &Identity) -> u64 {
        if let Some(number) = self.by_path.get(path)
            && self.known.get(number).is_some_and(|inode| inode.identity == *identity)
        {
            return *number;
        }
        // `DefaultHasher::new` has fixed keys, so the result is the same in each process.
        let mut hasher = DefaultHasher::new();
        (path, identity).hash(&mut hasher);
        let mut number = hasher.finish();
        while number <= TOP || self.known.contains_key(&number) {
            number = number.wrapping_add(1);
        }
        number
    }

    /// Releases `lookups` references to an inode.
    pub(crate) fn forget(&mut self, number: u64, lookups: u64) {
        let Some(inode) = self.known.get_mut(&number).filter(|_| number != TOP) else { return };
        inode.lookups = inode.lookups.saturating_sub(lookups);
        if inode.lookups == 0
            && let Some(path) = self.known.remove(&number).and_then(|inode| inode.path)
        {
            self.by_path.remove(&path);
        }
    }

    /// Returns the path of a file, unless something else is there now.
    pub(crate) fn path(&self, number: u64) -> Option<&Path> {
        self.known.get(&number)?.path.as_deref()
    }

    /// Returns the number of the file that was last seen at a path.
    pub(crate) fn at(&self, path: &Path) -> Option<u64> {
        self.by_path.get(path).copied()
    }

    /// Returns whether an inode is the file that is at its path now. If so, notes its new identity.
    pub(crate) fn recognise(&mut self, number: u64, now: Identity, stamp: Stamp) -> bool {
        let is_same = |inode: &&mut Inode| number == TOP || inode.identity.is_still(&now, stamp);
        self.known.get_mut(&number).filter(is_same).map(|inode| inode.identity = now).is_some()
    }

    /// Lets an inode stand for the next version of its file. No program may have it open.
    pub(crate) fn renew(&mut self, number: u64, identity: Identity) {
        self.known.entry(number).and_modify(|inode| inode.identity = identity);
    }

    /// Notes that nothing is at a path any more, or below it. Returns the inodes that were there,
    /// each with the rest of its path.
    pub(crate) fn detach(&mut self, top: &Path) -> Vec<(PathBuf, u64)> {
        let from_here = self.by_path.range(top.to_owned()..);
        let below: Vec<(PathBuf, u64)> = from_here
            .map_while(|(path, number)| Some((path.strip_prefix(top).ok()?.to_owned(), *number)))
            .collect();
        for (_, number) in &below {
            if let Some(path) = self.known.get_mut(number).and_then(|inode| inode.path.take()) {
                self.by_path.remove(&path);
            }
        }
        below
    }

    /// Gives a file, and everything below a directory, its new path. In an exchange, the inodes at
    /// `to` get the other path.
    pub(crate) fn rename(&mut self, from: &Path, to: &Path, is_exchange: bool) {
        let (moved, replaced) = (self.detach(from), self.detach(to));
        let back = replaced.into_iter().filter(|_| is_exchange).map(|inode| (from, inode));
        for (top, (rest, number)) in moved.into_iter().map(|inode| (to, inode)).chain(back) {
            let Some(inode) = self.known.get_mut(&number) else { continue };
            let path: PathBuf = top.components().chain(rest.components()).collect();
            if let Identity::Absent(version, _) = &mut inode.identity {
                *version = None;
            }
            inode.path = Some(path.clone());
            self.by_path.insert(path, number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_number_until_another_one_takes_its_place() {
        let mut inodes = Inodes::new();
        let path = Path::new("a/x");
        let first = inodes.look_up(path, Identity::Here(7));
        assert_eq!(inodes.look_up(path, Identity::Here(7)), first);
        let second = inodes.look_up(path, Identity::Here(8));
        assert_ne!(second, first);
        assert_eq!((inodes.path(first), inodes.path(second)), (None, Some(path)));
        inodes.forget(first, 2);
        assert_eq!(inodes.path(second), Some(path), "the old number has no path to forget");
        inodes.forget(second, 1);
        assert_eq!((inodes.known.len(), inodes.by_path.len()), (1, 1), "only the top is left");
        assert_eq!(inodes.look_up(path, Identity::Here(7)), first, "a later mount gives the same number");
    }

    #[test]
    fn files_keep_their_numbers_when_their_directory_is_renamed() {
        let mut inodes = Inodes::new();
        let [dir, below, beside] = ["a", "a/b/c", "a-b"].map(Path::new);
        let numbers = [dir, below, beside].map(|path| inodes.look_up(path, Identity::Here(1)));
        let replaced = inodes.look_up(Path::new("z"), Identity::Directory(None));
        inodes.rename(dir, Path::new("z"), false);
        let paths = numbers.map(|number| inodes.path(number).unwrap().to_str().unwrap());
        assert_eq!(paths, ["z", "z/b/c", "a-b"]);
        assert_eq!(inodes.path(replaced), None);
        inodes.rename(beside, Path::new("z"), true);
        assert_eq!(
            numbers.map(|number| inodes.path(number).unwrap().to_str().unwrap()),
            ["a-b", "a-b/b/c", "z"]
        );
    }
}
