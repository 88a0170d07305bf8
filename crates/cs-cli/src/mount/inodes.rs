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
    /// A directory stays the same when its content arrives.
    Directory,
    /// A file in the folder, by its inode number on that disk.
    Here(u64),
    /// A version whose content is on other devices.
    Absent(String),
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
        let top = Inode { path: Some(PathBuf::new()), identity: Identity::Directory, lookups: 1 };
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

    pub(crate) fn identity(&self, number: u64) -> Option<&Identity> {
        Some(&self.known.get(&number)?.identity)
    }

    /// Notes that the same file has another identity now, since its content has arrived.
    pub(crate) fn arrived(&mut self, number: u64, identity: Identity) {
        if let Some(inode) = self.known.get_mut(&number) {
            inode.identity = identity;
        }
    }

    /// Notes that nothing is at a path any more.
    pub(crate) fn detach(&mut self, path: &Path) {
        let inode = self.by_path.remove(path).and_then(|number| self.known.get_mut(&number));
        if let Some(inode) = inode {
            inode.path = None;
        }
    }

    /// Gives a file, and everything below a directory, its new path.
    pub(crate) fn rename(&mut self, from: &Path, to: &Path) {
        self.detach(to);
        let is_below = |(path, _): &(&PathBuf, &u64)| path.starts_with(from);
        let from_here = self
            .by_path
            .range::<Path, _>((std::ops::Bound::Included(from), std::ops::Bound::<&Path>::Unbounded));
        let moved: Vec<(PathBuf, u64)> =
            from_here.take_while(is_below).map(|(path, number)| (path.clone(), *number)).collect();
        for (old, number) in moved {
            self.by_path.remove(&old);
            let rest = old.strip_prefix(from).unwrap_or(Path::new(""));
            let new = if rest.as_os_str().is_empty() { to.to_owned() } else { to.join(rest) };
            if let Some(inode) = self.known.get_mut(&number) {
                inode.path = Some(new.clone());
            }
            self.by_path.insert(new, number);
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
        let replaced = inodes.look_up(Path::new("z"), Identity::Directory);
        inodes.rename(dir, Path::new("z"));
        let paths = numbers.map(|number| inodes.path(number).unwrap().to_str().unwrap());
        assert_eq!(paths, ["z", "z/b/c", "a-b"]);
        assert_eq!(inodes.path(replaced), None);
    }
}
