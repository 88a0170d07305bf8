//! Finds the git directory around a path. Ignore rules take such a directory whole or not at all.
//!
//! It is a directory `.git`, or a bare repository: a directory `NAME.git` with a file `HEAD`.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::ignore::patterns::steps;
use crate::index::Index;
use crate::values::{Kind, RelPath};

pub(super) const DOT_GIT: &[u8] = b".git";
pub(super) const HEAD: &[u8] = b"HEAD";

/// The entries of a bare repository (gitrepository-layout(5)). The rules apply to all others. So a
/// peer that adds a `HEAD` to a directory cannot make this device send its other ignored files.
const LAYOUT: [&str; 16] = [
    "HEAD",
    "branches",
    "config",
    "description",
    "hooks",
    "index",
    "info",
    "lfs",
    "logs",
    "modules",
    "objects",
    "packed-refs",
    "refs",
    "reftable",
    "shallow",
    "worktrees",
];

/// The digits of SHA-1, without the two that name the directory of a loose object.
const LOOSE_NAME_MIN: usize = 38;

/// The bare repositories that the folder has met since it was opened.
#[derive(Debug, Default)]
pub(super) struct GitDirs(BTreeSet<Vec<u8>>);

impl GitDirs {
    /// Returns whether a directory is a git directory.
    pub(super) fn has(&self, dir: &[u8]) -> bool {
        dir.ends_with(DOT_GIT) && (name_of(dir) == DOT_GIT || self.0.contains(dir))
    }

    /// Returns the outermost git directory of which a path is a part. That is never the path itself.
    pub(super) fn around<'a>(&self, path: &'a [u8]) -> Option<&'a [u8]> {
        let is_part = |dir: &[u8]| {
            let entry = path.get(dir.len() + 1..).and_then(|rest| rest.split(|byte| *byte == b'/').next());
            name_of(dir) == DOT_GIT || LAYOUT.iter().any(|known| Some(known.as_bytes()) == entry)
        };
        above(path).find(|dir| self.has(dir) && is_part(dir))
    }

    /// Checks whether a directory is a bare repository. It stays one until the deletion of its
    /// `HEAD` is confirmed, so that a deletion is whole too. Returns true if it is a new one.
    pub(super) fn check(&mut self, vfs: &impl Vfs, index: Option<&mut Index>, dir: &[u8]) -> bool {
        let Some(head) = head_of(dir) else { return false };
        // The next step of the folder reports an error of the index.
        let entry = index.and_then(|index| index.entry(&head).ok().flatten());
        if entry.is_some_and(|it| it.source.is_some() || it.pending && !it.is_present())
            || vfs.stat(&head).is_ok_and(|stat| stat.kind == Kind::File)
        {
            return self.0.insert(dir.to_vec());
        }
        self.0.remove(dir);
        false
    }

    /// Adds the bare repositories at and above a path. Returns true if there is a new one.
    pub(super) fn find_up_to(&mut self, vfs: &impl Vfs, mut index: Option<&mut Index>, path: &[u8]) -> bool {
        above(path).chain([path]).any(|dir| !self.has(dir) && self.check(vfs, index.as_deref_mut(), dir))
    }

    /// Notes a file that is about to be written. It may be the `HEAD` of a new bare repository.
    pub(super) fn expect(&mut self, file: &RelPath) {
        let dir = file.as_bytes().strip_suffix(b"/HEAD");
        self.0.extend(dir.filter(|dir| head_of(dir).is_some()).map(<[u8]>::to_vec));
    }
}

/// Returns the directories above a path, the outermost first.
pub(super) fn above(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    steps(path, false).filter(|(_, is_above)| *is_above).map(|(dir, _)| dir)
}

pub(super) fn name_of(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

/// Whether a path in a git directory has the name of a loose object, or of a pack and its lists.
pub(super) fn is_object(path: &RelPath) -> bool {
    let name = path.name().strip_prefix(b"pack-").unwrap_or(path.name());
    let digits = name.iter().take_while(|it| it.is_ascii_hexdigit()).count();
    digits >= LOOSE_NAME_MIN && path.components().any(|it| it == b"objects")
}

/// Returns the path of `HEAD`, if a directory has the name of a bare repository.
fn head_of(dir: &[u8]) -> Option<RelPath> {
    (dir.ends_with(DOT_GIT) && name_of(dir) != DOT_GIT)
        .then(|| RelPath::new([dir, b"/", HEAD].concat()).ok())?
}
