//! The ledger: everything that must not be lost. This is every content that a user wrote and no
//! user removed or replaced, and every confirmed change of a document.
//!
//! A file counts as soon as it is complete in a folder, even if no node has seen it. It stops
//! counting when a user deletes it, overwrites it or decides a conflict against it. The same is
//! true if a whole machine is restored and no other machine had the file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The BLAKE3 hash of a file's content.
pub(crate) type Hash = [u8; 32];

/// A content of a file.
#[derive(Debug, Clone)]
pub(crate) struct Written {
    pub(crate) size: u64,
    /// All paths in the folder where it was seen.
    pub(crate) paths: BTreeSet<PathBuf>,
    pub(crate) at: Duration,
    /// The machine whose user wrote it.
    pub(crate) by: usize,
    /// The folders where it was last seen, and when.
    pub(crate) seen: BTreeMap<usize, Duration>,
    /// Why it does not count any more.
    pub(crate) given_up: Option<&'static str>,
}

/// A confirmed change of a document: this key has this value.
#[derive(Debug, Clone)]
pub(crate) struct Noted {
    pub(crate) document: String,
    pub(crate) value: u32,
    /// The machines that show it, and since when.
    pub(crate) known: BTreeMap<usize, Duration>,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) files: BTreeMap<Hash, Written>,
    /// The changes by key. No two changes have the same key.
    pub(crate) notes: BTreeMap<String, Noted>,
}

impl Ledger {
    /// Adds a content that a user wrote and that is complete on the disk of machine `by`.
    pub(crate) fn wrote(&mut self, bytes: &[u8], path: &Path, at: Duration, by: usize) {
        let new = Written {
            size: bytes.len() as u64,
            paths: BTreeSet::from([path.to_owned()]),
            at,
            by,
            seen: BTreeMap::from([(by, at)]),
            given_up: None,
        };
        self.files.insert(hash(bytes), new);
    }

    /// Removes a content that does not count any more.
    pub(crate) fn give_up(&mut self, content: &Hash, why: &'static str) {
        if let Some(written) = self.files.get_mut(content) {
            written.given_up.get_or_insert(why);
        }
    }

    /// Notes the present files of a folder.
    pub(crate) fn look(&mut self, folder: &Path, at: Duration, machine: usize) {
        for (path, content) in contents(folder) {
            if let Some(written) = self.files.get_mut(&content) {
                written.seen.insert(machine, at);
                written.paths.insert(path);
            }
        }
    }

    pub(crate) fn demanded(&self) -> impl Iterator<Item = (&Hash, &Written)> {
        self.files.iter().filter(|(_, written)| written.given_up.is_none())
    }

    /// Records that a machine's state directory was restored from a copy made at `then`. Later
    /// changes that only this machine had are removed from the ledger.
    pub(crate) fn forget_notes(&mut self, machine: usize, then: Duration) {
        for noted in self.notes.values_mut() {
            noted.known.retain(|at, since| *at != machine || *since <= then);
        }
        self.notes.retain(|_, noted| !noted.known.is_empty());
    }
}

pub(crate) fn hash(bytes: &[u8]) -> Hash {
    *blake3::hash(bytes).as_bytes()
}

/// Returns all files below a directory by their path, without `.cosync`. Skips files that vanish
/// meanwhile.
pub(crate) fn files_below(root: &Path) -> Vec<PathBuf> {
    let (mut found, mut dirs) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(root.join(&dir)).into_iter().flatten().flatten() {
            let path = dir.join(entry.file_name());
            match entry.file_type() {
                Ok(kind) if kind.is_dir() && path != Path::new(".cosync") => dirs.push(path),
                Ok(kind) if kind.is_file() => found.push(path),
                _ => {}
            }
        }
    }
    found.sort();
    found
}

/// Returns the files below a directory with their contents.
pub(crate) fn contents(root: &Path) -> Vec<(PathBuf, Hash)> {
    let read = |path: PathBuf| fs::read(root.join(&path)).ok().map(|bytes| (path, hash(&bytes)));
    files_below(root).into_iter().filter_map(read).collect()
}

/// Returns everything that a folder has, with old versions.
pub(crate) fn held(folder: &Path) -> BTreeSet<Hash> {
    let kept = contents(&folder.join(".cosync/kept"));
    contents(folder).into_iter().chain(kept).map(|(_, content)| content).collect()
}
