//! The paths whose content this device keeps (NODE-24).

use std::collections::BTreeMap;
use std::ops::Bound;

use cs_folder::{IGNORE_FILE, RelPath, is_ignore_file, is_within};
use minicbor::bytes::{ByteSlice, ByteVec};
use minicbor::{Decode, Encode};

/// The most bytes of all paths together. They fit into one fact of the store, with room to spare.
const MAX_BYTES: usize = 512 << 10;

/// Which paths are kept. The longest prefix of a path decides, and a path that matches no prefix is
/// kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub(crate) struct Selection(#[n(0)] BTreeMap<ByteVec, bool>);

/// Whether a path is kept, and the prefixes below it, each without that path.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) is_kept: bool,
    inner: Vec<(Vec<u8>, bool)>,
}

impl Selection {
    /// Keeps no path except the ignore files.
    pub(crate) fn nothing() -> Self {
        Self(BTreeMap::from([(ByteVec::from(Vec::new()), false)]))
    }

    /// Keeps no path, not even the ignore file.
    pub(crate) fn leaving() -> Self {
        Self(["", IGNORE_FILE].map(|part| (part.as_bytes().to_vec().into(), false)).into())
    }

    /// Keeps only these paths.
    pub(crate) fn only(paths: &[RelPath]) -> Self {
        let mut parts = Self::nothing();
        paths.iter().for_each(|path| parts.set(path, true));
        parts
    }

    /// Sets whether a path and everything below it are kept.
    pub(crate) fn set(&mut self, path: &RelPath, is_kept: bool) {
        self.0.retain(|part, _| !is_within(part, path.as_bytes()));
        if self.rule(path).1 != is_kept {
            self.0.insert(path.as_bytes().to_vec().into(), is_kept);
        }
    }

    /// Whether a path is kept by a prefix of its own.
    pub(crate) fn names(&self, path: &RelPath) -> bool {
        self.rule(path) == (path.as_bytes(), true)
    }

    /// Whether a path is left out by a prefix of its own.
    pub(crate) fn is_gap(&self, path: &RelPath) -> bool {
        self.rule(path) == (path.as_bytes(), false)
    }

    /// Whether `path` lies below the prefix that decides about `other`.
    pub(crate) fn is_in_part_of(&self, path: &RelPath, other: &RelPath) -> bool {
        is_within(path.as_bytes(), self.rule(other).0)
    }

    pub(crate) fn part(&self, path: &RelPath) -> Part {
        let top = path.as_bytes();
        let inner = self.below(top).map(|(prefix, is_kept)| (prefix[top.len() + 1..].to_vec(), is_kept));
        Part { is_kept: self.rule(path).1, inner: inner.collect() }
    }

    /// Gives a path the prefixes that another one has had.
    pub(crate) fn put(&mut self, path: &RelPath, part: &Part) {
        self.set(path, part.is_kept);
        for (rest, is_kept) in &part.inner {
            if let Ok(inner) = RelPath::new([path.as_bytes(), b"/", rest].concat()) {
                self.set(&inner, *is_kept);
            }
        }
    }

    /// Whether this device keeps a path. It also keeps the directories above a kept path, and all
    /// ignore files. Without them, it would share the files that the space ignores.
    pub(crate) fn keeps(&self, path: &RelPath) -> bool {
        if is_ignore_file(path) {
            return *self != Self::leaving();
        }
        self.0.is_empty() || self.rule(path).1 || self.below(path.as_bytes()).any(|(_, is_kept)| is_kept)
    }

    /// Whether this device keeps a path and everything below it.
    pub(crate) fn keeps_all(&self, path: &RelPath) -> bool {
        self.rule(path).1 && self.below(path.as_bytes()).all(|(_, is_kept)| is_kept)
    }

    /// Whether the list of prefixes is small enough for the store.
    pub(crate) fn fits(&self) -> bool {
        self.0.keys().map(|part| part.len() + 8).sum::<usize>() <= MAX_BYTES
    }

    /// Whether `path` is kept, and its part has a *gap*: a prefix inside the part that is not kept.
    pub(crate) fn has_gaps_around(&self, path: &RelPath) -> bool {
        let (part, is_kept) = self.rule(path);
        is_kept && self.below(part).any(|(_, is_kept)| !is_kept)
    }

    /// Whether `gap`, which is not kept, lies within the part of `path`.
    pub(crate) fn has_gap(&self, path: &RelPath, gap: &RelPath) -> bool {
        is_within(self.rule(gap).0, self.rule(path).0)
    }

    /// Returns the part that `from` was in, and the new name of that part, assuming that renaming
    /// the part turned `from` into `path`.
    pub(crate) fn renamed(&self, path: &RelPath, from: &RelPath) -> Option<(RelPath, RelPath)> {
        let part = self.rule(from).0;
        let rest = from.as_bytes().strip_prefix(part)?;
        let new = path.as_bytes().strip_suffix(rest)?;
        Some((RelPath::new(part).ok()?, RelPath::new(new).ok()?))
    }

    /// Returns the prefix that decides about a path, and whether it is kept.
    fn rule(&self, path: &RelPath) -> (&[u8], bool) {
        let mut start = path.as_bytes();
        loop {
            if let Some((part, is_kept)) = self.0.get_key_value(<&ByteSlice>::from(start)) {
                return (part, *is_kept);
            }
            if start.is_empty() {
                return (&[], true);
            }
            let slash = start.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
            start = start.get(..slash).unwrap_or_default();
        }
    }

    /// Returns the prefixes below a path.
    fn below(&self, path: &[u8]) -> impl Iterator<Item = (&[u8], bool)> {
        let start = if path.is_empty() { Vec::new() } else { [path, b"/"].concat() };
        let from = ByteVec::from(start.clone());
        let parts = self.0.range::<ByteVec, _>((Bound::Included(from), Bound::Unbounded));
        let parts = parts.take_while(move |(part, _)| part.starts_with(&start));
        parts.filter(|(part, _)| !part.is_empty()).map(|(part, is_kept)| (part.as_slice(), *is_kept))
    }
}

#[cfg(test)]
mod tests {
    //! NODE-24.

    use super::*;

    fn path(text: &str) -> RelPath {
        RelPath::new(text).unwrap()
    }

    fn kept(parts: &Selection) -> Vec<&'static str> {
        let all = ["a", "a/b", "a/b/c", "a/bc", "d", "d/e"];
        all.into_iter().filter(|text| parts.keeps(&path(text))).collect()
    }

    #[test]
    fn the_longest_prefix_decides_and_parents_of_kept_paths_are_kept() {
        let mut parts = Selection::only(&[path("a/b")]);
        assert_eq!(kept(&parts), ["a", "a/b", "a/b/c"]);
        parts.set(&path("d"), true);
        assert_eq!(kept(&parts), ["a", "a/b", "a/b/c", "d", "d/e"]);
        parts.set(&path("a/b/c"), false);
        assert_eq!(kept(&parts), ["a", "a/b", "d", "d/e"]);
        parts.set(&path("a"), true);
        assert_eq!(kept(&parts).len(), 6, "what was said of places within is over");
        assert_eq!(kept(&Selection::nothing()).len(), 0);
    }

    #[test]
    fn a_skipped_part_follows_the_rename_of_its_directory() {
        let mut parts = Selection::default();
        parts.set(&path("a/b"), false);
        assert_eq!(parts.renamed(&path("x/y/c/d"), &path("a/b/c/d")), Some((path("a/b"), path("x/y"))));
        assert_eq!(parts.renamed(&path("x/d"), &path("a/b/c/d")), None, "one file went alone");
        assert!(parts.has_gaps_around(&path("x")) && parts.has_gap(&path("x"), &path("a/b/c")));
        let only = Selection::only(&[path("x")]);
        assert!(!only.has_gaps_around(&path("x/y")) && !only.has_gap(&path("x/y"), &path("a/b/c")));
    }

    #[test]
    fn redundant_prefixes_are_not_stored() {
        let mut parts = Selection::default();
        parts.set(&path("a"), true);
        parts.set(&path("a/b"), false);
        parts.set(&path("a/b"), true);
        assert_eq!(parts, Selection::default());
        assert_eq!(kept(&parts).len(), 6);
    }
}
