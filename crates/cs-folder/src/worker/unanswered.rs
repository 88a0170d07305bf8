//! Stores renames until the core has answered their changes.
//!
//! After a crash, these changes are reported again. Without their renames, edits and guests would stay with a
//! name that may belong to another directory by now.

use cs_identity::wire::{put_bytes, take_bytes};

use crate::folder::renames::Renamed;
use crate::index::Index;
use crate::index::record::{put_versions, take_versions};
use crate::values::{Content, IndexError, RelPath};

/// The keys of the lists in the index.
const RENAMED: &str = "unanswered renames of directories";
const RENAMED_FILES: &str = "unanswered renames of files";
const REPLACED: &str = "unanswered replacements of directories";

/// The most renames of files that are stored, since each step of a scan writes the whole list. So many files
/// mostly move with their directory, whose rename edits follow too.
const FILES_MAX: usize = 4096;

/// What has happened to names, as the core is told.
#[derive(Clone, Debug, Default)]
pub(super) struct Unanswered {
    pub(super) files: Vec<Renamed>,
    /// The renames of directories.
    pub(super) renames: Vec<Renamed>,
    /// See [`Event::Replaced`](crate::Event::Replaced).
    pub(super) replaced: Vec<RelPath>,
}

impl Unanswered {
    pub(super) fn load(index: &mut Index) -> Result<Self, IndexError> {
        let renamed = index.meta(RENAMED)?.unwrap_or_default();
        let replaced = index.meta(REPLACED)?.unwrap_or_default();
        let files = index.meta(RENAMED_FILES)?.unwrap_or_default();
        let (mut renamed, mut replaced, mut files) = (&renamed[..], &replaced[..], &files[..]);
        let file = || {
            let rename = take_rename(&mut files)?;
            Some(Renamed { content: Content::decode(&mut files).ok()?, ..rename })
        };
        let files = Vec::from_iter(std::iter::from_fn(file));
        Ok(Self {
            files,
            renames: std::iter::from_fn(|| take_rename(&mut renamed)).collect(),
            replaced: std::iter::from_fn(|| take_path(&mut replaced)).collect(),
        })
    }

    /// Adds what a step of a scan has found. The index commits it together with the changes.
    pub(super) fn add(
        &mut self,
        index: &mut Index,
        renames: &[Renamed],
        replaced: &[RelPath],
    ) -> Result<(), IndexError> {
        self.add_files(index, renames)?;
        let dirs = Vec::from_iter(renames.iter().filter(|it| it.content == Content::Dir).cloned());
        if dirs.is_empty() && replaced.is_empty() {
            return Ok(());
        }
        self.renames.extend(dirs);
        self.replaced.extend_from_slice(replaced);
        let (mut renamed, mut replaced) = (Vec::new(), Vec::new());
        self.renames.iter().for_each(|it| put_rename(&mut renamed, it));
        self.replaced.iter().for_each(|it| put_bytes(&mut replaced, it.as_bytes()));
        index.put_meta(RENAMED, &renamed)?;
        index.put_meta(REPLACED, &replaced)
    }

    fn add_files(&mut self, index: &mut Index, renames: &[Renamed]) -> Result<(), IndexError> {
        let before = self.files.len();
        let files = renames.iter().filter(|it| it.content != Content::Dir);
        self.files.extend(files.take(FILES_MAX.saturating_sub(before)).cloned());
        if self.files.len() == before {
            return Ok(());
        }
        let mut list = Vec::new();
        for file in &self.files {
            put_rename(&mut list, file);
            file.content.encode(&mut list);
        }
        index.put_meta(RENAMED_FILES, &list)
    }

    /// Call this when the core has answered all changes.
    pub(super) fn clear(&mut self, index: &mut Index) -> Result<(), IndexError> {
        if !self.files.is_empty() || !self.renames.is_empty() || !self.replaced.is_empty() {
            *self = Self::default();
            index.take_meta(RENAMED_FILES)?;
            index.take_meta(RENAMED)?;
            index.take_meta(REPLACED)?;
        }
        Ok(())
    }
}

fn put_rename(out: &mut Vec<u8>, rename: &Renamed) {
    put_bytes(out, rename.from.as_bytes());
    put_bytes(out, rename.to.as_bytes());
    put_versions(out, &rename.versions);
    out.push(rename.successor.is_some().into());
    rename.successor.iter().for_each(|versions| put_versions(out, versions));
}

fn take_rename(input: &mut &[u8]) -> Option<Renamed> {
    let from = take_path(input)?;
    let to = take_path(input)?;
    let versions = take_versions(input).ok()?;
    let successor = match input.split_off_first()? {
        0 => None,
        _ => Some(take_versions(input).ok()?),
    };
    Some(Renamed { from, versions, to, content: Content::Dir, successor })
}

fn take_path(input: &mut &[u8]) -> Option<RelPath> {
    RelPath::new(take_bytes(input, RelPath::MAX_BYTES).ok()?).ok()
}
