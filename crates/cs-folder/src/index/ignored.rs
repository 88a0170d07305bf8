//! The ignored paths, and their inodes. What is inside an ignored directory is not here.

use std::collections::BTreeSet;

use redb::ReadableTable;

use crate::index::Index;
use crate::values::{IndexError, RelPath};

/// Where an ignored inode was last seen.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IgnoredInode {
    pub(crate) path: RelPath,
    pub(crate) created_ns: Option<i64>,
}

impl Index {
    pub(crate) fn ignored(&mut self, inode: u64) -> Result<Option<IgnoredInode>, IndexError> {
        self.with(|tables, _| {
            Ok(tables.ignored.get(inode)?.and_then(|row| {
                let (created_ns, path) = row.value();
                Some(IgnoredInode { path: RelPath::new(path).ok()?, created_ns })
            }))
        })
    }

    pub(crate) fn ignored_inodes(&mut self) -> Result<BTreeSet<u64>, IndexError> {
        self.with(|tables, _| tables.ignored.iter()?.map(|row| Ok(row?.0.value())).collect())
    }

    pub(crate) fn put_ignored(&mut self, inode: u64, seen: &IgnoredInode) -> Result<(), IndexError> {
        self.with(|tables, _| {
            Ok(tables.ignored.insert(inode, (seen.created_ns, seen.path.as_bytes())).map(drop)?)
        })
    }

    pub(crate) fn remove_ignored(&mut self, inode: u64) -> Result<(), IndexError> {
        self.with(|tables, _| Ok(tables.ignored.remove(inode).map(drop)?))
    }

    /// Returns the paths at and below `top` that the last scan has left out, each with whether it is a directory.
    pub(crate) fn left_out(&mut self, top: Option<&RelPath>) -> Result<Vec<(RelPath, bool)>, IndexError> {
        let start = top.map_or(&[][..], RelPath::as_bytes);
        self.with(|tables, _| {
            let mut paths = Vec::new();
            for row in tables.left_out.range(start..)? {
                let (path, is_dir) = row?;
                if !path.value().starts_with(start) {
                    break;
                }
                let path = RelPath::new(path.value()).ok().filter(|it| top.is_none_or(|top| top.holds(it)));
                paths.extend(path.map(|path| (path, is_dir.value())));
            }
            Ok(paths)
        })
    }

    pub(crate) fn has_left_out(&mut self) -> Result<bool, IndexError> {
        self.with(|tables, _| Ok(tables.left_out.first()?.is_some()))
    }

    /// Returns whether the path is new.
    pub(crate) fn put_left_out(&mut self, path: &RelPath, is_dir: bool) -> Result<bool, IndexError> {
        self.with(|tables, _| {
            let is_new = tables.left_out.get(path.as_bytes())?.is_none_or(|row| row.value() != is_dir);
            if is_new {
                tables.left_out.insert(path.as_bytes(), is_dir)?;
            }
            Ok(is_new)
        })
    }

    pub(crate) fn remove_left_out(&mut self, path: &RelPath) -> Result<(), IndexError> {
        self.with(|tables, _| Ok(tables.left_out.remove(path.as_bytes()).map(drop)?))
    }
}
