//! Paths inside a shared folder. They are bytes, not text, and never lead out of the folder.

use core::fmt;
use std::path::{Path, PathBuf};

use crate::values::{DecodeError, system};

/// A path relative to the top of the folder: one or more components joined by `/`, as bytes.
///
/// No component is empty, `.` or `..`, has a NUL, or is longer than [`RelPath::MAX_COMPONENT`]
/// bytes. There are at most [`RelPath::MAX_DEPTH`] components. Bytes need not be UTF-8. Paths are
/// ordered depth first: the entries of a directory come directly after it. Byte order would not do
/// that, since `a-b` sorts before `a/b`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct RelPath(Vec<u8>);

impl RelPath {
    /// Maximum number of components. The path in an operation may have up to 255, so 15 are left
    /// for the place of a folder in its space.
    pub const MAX_DEPTH: usize = 240;
    /// Longest component in bytes. All common file systems allow this length.
    pub const MAX_COMPONENT: usize = 255;
    /// Longest path in bytes. It is longer than the kernel's `PATH_MAX` (4,096), which the folder
    /// does not depend on.
    pub const MAX_BYTES: usize = Self::MAX_DEPTH * (Self::MAX_COMPONENT + 1) - 1;

    /// Creates a path from bytes. Fails if they break the rules of [`RelPath`].
    pub fn new(bytes: impl Into<Vec<u8>>) -> Result<Self, DecodeError> {
        let bytes = bytes.into();
        let mut depth = 0;
        for component in bytes.split(|&byte| byte == b'/') {
            depth += 1;
            if !is_component(component) || depth > Self::MAX_DEPTH {
                return Err(DecodeError::Path);
            }
        }
        Ok(Self(bytes))
    }

    /// Returns the path of `name` directly below `parent`; `None` is the root.
    pub fn under(parent: Option<&Self>, name: &[u8]) -> Result<Self, DecodeError> {
        match parent {
            Some(parent) => Self::new([parent.as_bytes(), b"/", name].concat()),
            None => Self::new(name),
        }
    }

    /// Returns the path of `place` relative to the directory `top`, if it is below that. Only the
    /// text of both is compared.
    pub fn inside(top: &Path, place: &Path) -> Option<Self> {
        let names = place.strip_prefix(top).ok()?.iter().map(|name| name.as_encoded_bytes());
        Self::new(names.collect::<Vec<_>>().join(&b'/')).ok()
    }

    /// Returns the place of this path in the directory `top`. The result is always below `top`. So
    /// a name that Windows does not allow, such as `..\x`, gets replacement characters there.
    pub fn place_in(&self, top: &Path) -> PathBuf {
        let mut place = top.to_owned();
        place.extend(self.components().map(system::os_name));
        place
    }

    /// Returns the bytes of the path.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the components, the outermost first.
    pub fn components(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.0.split(|&byte| byte == b'/')
    }

    /// Returns the directory of the path; `None` is the root.
    pub fn parent(&self) -> Option<Self> {
        let slash = self.0.iter().rposition(|&byte| byte == b'/')?;
        Some(Self(self.0.get(..slash)?.to_vec()))
    }

    /// Returns the last component.
    pub fn name(&self) -> &[u8] {
        self.components().next_back().unwrap_or_default()
    }

    /// Returns the path with a label before its extension: `notes/plan (label).md`. A name that has no room for
    /// it is shortened.
    pub fn labelled(&self, label: &str) -> Result<Self, DecodeError> {
        let (name, label) = (self.name(), format!(" ({label})"));
        let room = Self::MAX_COMPONENT.saturating_sub(label.len());
        let dot = name.iter().rposition(|byte| *byte == b'.').filter(|at| *at > 0 && name.len() - at < room);
        let (stem, ending) = name.split_at(dot.unwrap_or(name.len()));
        let is_boundary = |at: &usize| stem.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
        let end = (0..=stem.len().min(room - ending.len())).rfind(is_boundary).unwrap_or(0);
        let stem = stem.get(..end).unwrap_or_default();
        Self::under(self.parent().as_ref(), &[stem, label.as_bytes(), ending].concat())
    }

    /// Returns all directories above the path, the outermost first. The root is left out.
    pub fn ancestors(&self) -> impl Iterator<Item = Self> + '_ {
        let slashes = self.0.iter().enumerate().filter(|(_, byte)| **byte == b'/');
        slashes.filter_map(|(at, _)| Some(Self(self.0.get(..at)?.to_vec())))
    }

    /// Returns whether this path is `other` or a directory above it.
    pub fn holds(&self, other: &Self) -> bool {
        is_within(&other.0, &self.0)
    }

    /// Returns this path after `from`, which holds it, was renamed to `to`. `None` if that is too
    /// long.
    pub fn moved(&self, from: &Self, to: &Self) -> Option<Self> {
        Self::new([to.as_bytes(), self.as_bytes().strip_prefix(from.as_bytes())?].concat()).ok()
    }

    /// Returns the key of the path in the index. It has NUL in place of `/`, so that byte order is
    /// depth first.
    pub(crate) fn key(&self) -> Vec<u8> {
        self.0.iter().map(|&byte| if byte == b'/' { 0 } else { byte }).collect()
    }

    /// Returns the path of a key in the index.
    pub(crate) fn from_key(key: &[u8]) -> Result<Self, DecodeError> {
        Self::new(key.iter().map(|&byte| if byte == 0 { b'/' } else { byte }).collect::<Vec<_>>())
    }
}

/// Returns whether `path` is `above` or below it. An empty `above` is the root.
pub fn is_within(path: &[u8], above: &[u8]) -> bool {
    above.is_empty()
        || path.strip_prefix(above).is_some_and(|rest| rest.first().is_none_or(|&byte| byte == b'/'))
}

fn is_component(component: &[u8]) -> bool {
    !matches!(component, b"" | b"." | b"..")
        && component.len() <= RelPath::MAX_COMPONENT
        && !component.contains(&0)
}

impl Ord for RelPath {
    fn cmp(&self, other: &Self) -> core::cmp::Ordering {
        // Compares components without splitting. The separator sorts before every byte of a name.
        let same = common_prefix(&self.0, &other.0);
        let next = |path: &Self| path.0.get(same).map(|&byte| if byte == b'/' { 0 } else { byte });
        next(self).cmp(&next(other))
    }
}

/// Returns how many bytes at the start are equal. Compares eight bytes at a time.
fn common_prefix(mut one: &[u8], mut other: &[u8]) -> usize {
    let mut same = 0;
    while let (Some((a, rest)), Some((b, other_rest))) = (one.split_first_chunk(), other.split_first_chunk())
    {
        let difference = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if difference != 0 {
            return same + difference.trailing_zeros() as usize / 8;
        }
        (same, one, other) = (same + 8, rest, other_rest);
    }
    same + one.iter().zip(other).take_while(|(a, b)| a == b).count()
}

impl PartialOrd for RelPath {
    fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// Formats the path for people. Control characters and bytes that are not UTF-8 are escaped, so the
/// text cannot always be turned back into the path.
impl fmt::Display for RelPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for chunk in self.0.utf8_chunks() {
            for character in chunk.valid().chars() {
                if character.is_control() {
                    write!(f, "{}", character.escape_default())?;
                } else {
                    write!(f, "{character}")?;
                }
            }
            for byte in chunk.invalid() {
                write!(f, "\\x{byte:02x}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for RelPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{self}`")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn path(text: &str) -> RelPath {
        RelPath::new(text).expect(text)
    }

    #[test]
    fn a_path_that_could_lead_out_or_name_two_files_is_refused() {
        for bad in ["", "/", "/a", "a/", "a//b", ".", "..", "a/../b", "a/./b", "a\0b"] {
            assert_eq!(RelPath::new(bad), Err(DecodeError::Path), "{bad:?}");
        }
        assert_eq!(RelPath::new(vec![b'a'; 256]), Err(DecodeError::Path));
        assert!(RelPath::new(vec![b'a'; 255]).is_ok());
        assert_eq!(RelPath::new(["a"; 241].join("/")), Err(DecodeError::Path));
        assert!(RelPath::new(["a"; 240].join("/")).is_ok());
        assert!(RelPath::new(b"\xff\xfe/...".to_vec()).is_ok());
    }

    #[test]
    fn a_directory_sorts_directly_before_what_it_holds() {
        let mut paths = vec![path("a-b"), path("a/b"), path("b"), path("a"), path("a/b/c")];
        paths.sort();
        assert_eq!(paths, vec![path("a"), path("a/b"), path("a/b/c"), path("a-b"), path("b")]);
    }

    #[test]
    fn a_path_contains_itself_and_paths_below_but_not_longer_names() {
        assert!(path("a").holds(&path("a")));
        assert!(path("a").holds(&path("a/b")));
        assert!(!path("a").holds(&path("ab")));
        assert!(!path("a/b").holds(&path("a")));
        assert!(is_within(b"a", b""));
        assert_eq!(path("a/b/c").parent(), Some(path("a/b")));
        assert_eq!(path("a").parent(), None);
        assert_eq!(path("a/b/c").ancestors().collect::<Vec<_>>(), vec![path("a"), path("a/b")]);
    }

    proptest! {
        #[test]
        fn the_order_of_keys_is_the_order_of_paths(
            common in "[ab]{0,20}",
            a in "[ab\x01-]{1,6}(/[ab\x01-]{1,6}){0,3}",
            b in "[ab\x01-]{1,6}(/[ab\x01-]{1,6}){0,3}",
        ) {
            let (a, b) = (path(&format!("{common}{a}")), path(&format!("{common}{b}")));
            prop_assert_eq!(a.cmp(&b), a.key().cmp(&b.key()));
            prop_assert_eq!(RelPath::from_key(&a.key()), Ok(a));
        }
    }
}
