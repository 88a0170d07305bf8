//! A copy of the ignored paths and their identities in `.cosync/ignored`. It outlives a lost or restored index.
//!
//! Each row is a NUL, a letter and its values. A scan of some paths appends rows, and a full one writes them all.

use crate::disk::vfs::{read_whole, write_whole};
use crate::disk::{Vfs, VfsFile};
use crate::index::Index;
use crate::index::ignored::IgnoredInode;
use crate::values::{IndexError, MARKER, RelPath, own};

const FILE: &[u8] = b"ignored";

/// The key in the index of the hash that the file had at its last commit.
const HASH: &str = "hash of the ignored paths";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Row {
    /// The inode of the marker. In a copy of the folder, all other inodes mean nothing.
    Marker(u64),
    LeftOut(RelPath, bool),
    Identity(u64, IgnoredInode),
}

/// What the file has, and what it still lacks.
#[derive(Debug, Default)]
pub(super) struct IgnoredCopy {
    written: Box<blake3::Hasher>,
    new: Vec<u8>,
}

impl IgnoredCopy {
    /// Adds the rows to the index that it has missed. Returns the ignored paths that it did not know.
    pub(super) fn restore(&mut self, vfs: &impl Vfs, index: &mut Index) -> Result<Vec<RelPath>, IndexError> {
        let Some(bytes) = read_own(vfs, None, FILE) else { return Ok(Vec::new()) };
        let hash = self.written.update(&bytes).finalize();
        if index.meta(HASH)?.is_some_and(|known| known == hash.as_bytes()) {
            return Ok(Vec::new());
        }
        let (mut missed, mut is_same_folder) = (Vec::new(), false);
        for row in bytes.split(|byte| *byte == 0).filter_map(Row::decode) {
            match row {
                Row::Marker(inode) => is_same_folder = inode == marker_inode(vfs),
                Row::LeftOut(path, is_dir) => {
                    if !is_same_folder || index.put_left_out(&path, is_dir)? {
                        missed.push(path);
                    }
                }
                Row::Identity(number, seen) if is_same_folder => index.put_ignored(number, &seen)?,
                Row::Identity(..) => {}
            }
        }
        Ok(missed)
    }

    pub(super) fn add(&mut self, row: &Row) {
        row.encode(&mut self.new);
    }

    /// Writes the new rows, or all if some may have gone. Returns whether the index has changed.
    pub(super) fn save(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        is_whole: bool,
    ) -> Result<bool, IndexError> {
        let (file, new) = (own(&[FILE]), std::mem::take(&mut self.new));
        let is_whole = is_whole || self.written.count() == 0;
        let bytes = if is_whole { all_rows(vfs, index)? } else { new };
        let written = match is_whole {
            true if blake3::hash(&bytes) == self.written.finalize() => return Ok(false),
            true => {
                self.written.reset();
                write_whole(vfs, &file, &bytes)
            }
            false if bytes.is_empty() => return Ok(false),
            false => vfs.open_or_create(&file).and_then(|file| file.write_at(self.written.count(), &bytes)),
        };
        if written.is_err() {
            // The next scan writes all rows.
            self.written.reset();
            return Ok(false);
        }
        vfs.must_last(&file);
        index.put_meta(HASH, self.written.update(&bytes).finalize().as_bytes()).map(|()| true)
    }
}

/// Returns the paths that the shared folder at `dir` has left out.
pub(super) fn left_out_in(vfs: &impl Vfs, dir: Option<&RelPath>) -> Vec<RelPath> {
    let bytes = read_own(vfs, dir, FILE).unwrap_or_default();
    let rows = bytes.split(|byte| *byte == 0).filter_map(Row::decode);
    rows.filter_map(|row| if let Row::LeftOut(path, _) = row { Some(path) } else { None }).collect()
}

/// Returns their identities.
pub(super) fn identities_in(vfs: &impl Vfs, dir: Option<&RelPath>) -> Vec<(u64, IgnoredInode)> {
    let bytes = read_own(vfs, dir, FILE).unwrap_or_default();
    let rows = bytes.split(|byte| *byte == 0).filter_map(Row::decode);
    rows.filter_map(|row| if let Row::Identity(number, seen) = row { Some((number, seen)) } else { None })
        .collect()
}

/// Reads a file in the `.cosync` of a directory.
pub(super) fn read_own(vfs: &impl Vfs, dir: Option<&RelPath>, name: &[u8]) -> Option<Vec<u8>> {
    read_whole(vfs, &RelPath::under(dir, own(&[name]).as_bytes()).ok()?, u32::MAX.into())
}

fn all_rows(vfs: &impl Vfs, index: &mut Index) -> Result<Vec<u8>, IndexError> {
    let mut bytes = Vec::new();
    if index.has_left_out()? {
        Row::Marker(marker_inode(vfs)).encode(&mut bytes);
    }
    for (path, is_dir) in index.left_out(None)? {
        Row::LeftOut(path, is_dir).encode(&mut bytes);
    }
    for number in index.ignored_inodes()? {
        if let Some(seen) = index.ignored(number)? {
            Row::Identity(number, seen).encode(&mut bytes);
        }
    }
    Ok(bytes)
}

fn marker_inode(vfs: &impl Vfs) -> u64 {
    vfs.stat(&own(&[MARKER])).map_or(0, |stat| stat.inode)
}

impl Row {
    fn encode(&self, out: &mut Vec<u8>) {
        let (values, path) = match self {
            Self::Marker(inode) => (format!("m{inode}"), None),
            Self::LeftOut(path, is_dir) => (if *is_dir { "d" } else { "f" }.to_owned(), Some(path)),
            Self::Identity(number, IgnoredInode { path, created_ns }) => (
                format!("i{number} {} ", created_ns.map(|at| at.to_string()).unwrap_or_default()),
                Some(path),
            ),
        };
        out.extend([&[0][..], values.as_bytes(), path.map_or(&[], RelPath::as_bytes)].concat());
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(match bytes.split_first()? {
            (b'm', inode) => Self::Marker(number(inode)?),
            (letter @ (b'd' | b'f'), path) => Self::LeftOut(RelPath::new(path).ok()?, *letter == b'd'),
            (b'i', values) => {
                let mut values = values.splitn(3, |byte| *byte == b' ');
                let (identity, created_ns) = (number(values.next()?)?, number(values.next()?));
                Self::Identity(
                    identity,
                    IgnoredInode { path: RelPath::new(values.next()?).ok()?, created_ns },
                )
            }
            _ => return None,
        })
    }
}

fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rows_are_read_back_also_after_any_damaged_ones(
            damaged: Vec<u8>,
            name in "[a-z 0-9]{1,6}(/[ -.]{3})?",
            number: u64,
            created_ns: Option<i64>,
            is_dir: bool,
        ) {
            let path = RelPath::new(name).unwrap();
            let seen = IgnoredInode { path: path.clone(), created_ns };
            let rows = [Row::Marker(number), Row::LeftOut(path, is_dir), Row::Identity(number, seen)];
            let mut bytes = damaged;
            rows.iter().for_each(|row| row.encode(&mut bytes));
            let read = Vec::from_iter(bytes.split(|byte| *byte == 0).filter_map(Row::decode));
            prop_assert!(read.ends_with(&rows));
        }
    }
}
