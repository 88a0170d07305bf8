//! Extensions of a version that connect the versions of one file across its names.
//!
//! ```text
//! kind 5, moved  = what(1 byte) number(8 bytes, little-endian) path      see `Departure`
//! kind 10, origin = has_rename(1 byte: 0 or 1) [id id] id+               see `Origin`
//! kind 14, directory = clock(8 bytes, little-endian)                      see `FileVersion::saved_in`
//! ```

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use crate::values::wire::MAX_EXTENSION_BYTES;
use crate::values::{FileVersion, RelPath, Version};

const MOVED: u16 = 5;
const ORIGIN: u16 = 10;
const DIRECTORY: u16 = 14;

/// What has left a path for another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Departure {
    /// A user renamed the file or link.
    File {
        /// The [`Content::fingerprint`](crate::Content::fingerprint) under its new name.
        fingerprint: u64,
    },
    /// A user renamed the directory.
    Dir {
        /// Versions in the directory up to this hybrid time stay under the old name.
        stays_until: u64,
    },
    /// A version has followed the rename of another device.
    Follower,
}

/// The past of a version that came from another path.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Origin {
    /// The versions of the same file that this one follows. The first is at the other path.
    pub parents: Vec<Version>,
    /// The rename that this version followed: the last version under the old name, and the first
    /// one under the new name.
    pub rename: Option<[Version; 2]>,
}

impl Origin {
    /// Creates an origin from its fields.
    pub fn new(parents: Vec<Version>, rename: Option<[Version; 2]>) -> Self {
        Self { parents, rename }
    }
}

impl FileVersion {
    /// Adds that the former content of the path is at `to` now. Does nothing if `to` is longer than
    /// an extension allows.
    #[must_use]
    pub fn with_departure(self, what: Departure, to: &RelPath) -> Self {
        let (tag, number) = match what {
            Departure::File { fingerprint } => (0, fingerprint),
            Departure::Dir { stays_until } => (1, stays_until),
            Departure::Follower => (2, 0),
        };
        self.with_fitting(MOVED, [&[tag][..], &number.to_le_bytes(), to.as_bytes()].concat())
    }

    /// Returns what has left the path with this version, and its new path.
    pub fn departure(&self) -> Option<(Departure, RelPath)> {
        let (tag, rest) = self.extension(MOVED)?.split_first()?;
        let (number, to) = rest.split_first_chunk()?;
        let what = match (tag, u64::from_le_bytes(*number)) {
            (0, fingerprint) => Departure::File { fingerprint },
            (1, stays_until) => Departure::Dir { stays_until },
            (2, 0) => Departure::Follower,
            _ => return None,
        };
        Some((what, RelPath::new(to).ok()?))
    }

    /// Adds the origin. Does nothing if it has more than 125 parents.
    #[must_use]
    pub fn with_origin(self, origin: &Origin) -> Self {
        let ids = origin.rename.iter().flatten().chain(&origin.parents).flat_map(|id| *id.as_bytes());
        self.with_fitting(ORIGIN, std::iter::once(origin.rename.is_some().into()).chain(ids).collect())
    }

    /// Returns the origin, if the version came from another path.
    pub fn origin(&self) -> Option<Origin> {
        let (tag, ids) = self.extension(ORIGIN)?.split_first()?;
        let (ids, []) = ids.as_chunks() else { return None };
        let ids: Vec<Version> = ids.iter().map(|id| Version::from_bytes(*id)).collect();
        match (tag, ids.as_slice()) {
            (0, [_, ..]) => Some(Origin::new(ids, None)),
            (1, [old, new, parents @ ..]) if !parents.is_empty() => {
                Some(Origin::new(parents.to_vec(), Some([*old, *new])))
            }
            _ => None,
        }
    }

    /// Adds which version of its directory the author's folder held, by the hybrid time of that.
    #[must_use]
    pub fn saved_in(self, clock: u64) -> Self {
        self.with_extension(DIRECTORY, clock.to_le_bytes().to_vec())
    }

    /// Returns the time of [`Self::saved_in`].
    pub fn directory_clock(&self) -> Option<u64> {
        Some(u64::from_le_bytes(self.extension(DIRECTORY)?.try_into().ok()?))
    }

    fn with_fitting(self, kind: u16, bytes: Vec<u8>) -> Self {
        if bytes.len() <= MAX_EXTENSION_BYTES { self.with_extension(kind, bytes) } else { self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::Content;

    fn sent(version: &FileVersion) -> FileVersion {
        let mut bytes = Vec::new();
        version.encode(&mut bytes);
        FileVersion::from_bytes(&bytes).expect("it was encoded")
    }

    #[test]
    fn a_departure_and_an_origin_read_back_equal() {
        let [from, to] = ["a", "b/c"].map(|path| RelPath::new(path).unwrap());
        let [a, b, c] = [1, 2, 3].map(|n| Version::from_bytes([n; 32]));
        for what in
            [Departure::File { fingerprint: 7 }, Departure::Dir { stays_until: 9 }, Departure::Follower]
        {
            for origin in [Origin::new(vec![a, b], None), Origin::new(vec![a], Some([b, c]))] {
                let plain = FileVersion::new(from.clone(), Content::Deleted);
                let read = sent(&plain.with_origin(&origin).with_departure(what, &to));
                assert_eq!((read.departure(), read.origin()), (Some((what, to.clone())), Some(origin)));
            }
        }
    }

    #[test]
    fn a_path_that_no_extension_holds_is_left_out() {
        let long = RelPath::new(vec!["n".repeat(255); 17].join("/")).unwrap();
        let version =
            FileVersion::new(long.clone(), Content::Deleted).with_departure(Departure::Follower, &long);
        assert_eq!(sent(&version).departure(), None);
    }
}
