//! The rules that have applied since the last scan, and no longer do. A file that was made meanwhile was ignored
//! by them, although no scan has seen that.

use std::collections::BTreeMap;

use crate::ignore::Files;
use crate::ignore::file::File;
use crate::ignore::git_dirs::above;
use crate::values::{RESERVED, RelPath};

#[derive(Debug, Default)]
pub(super) struct Lapsed {
    /// The replaced ignore files by the keys of [`Files::inner`], each with the number of its change.
    files: BTreeMap<Vec<u8>, Vec<(usize, File)>>,
    changes: usize,
}

impl Lapsed {
    /// Notes that the ignore file of a directory has changed. `before` is empty if there was none.
    pub(super) fn note(&mut self, dir: &[u8], before: File) {
        self.files.entry(dir.to_vec()).or_default().push((self.changes, before));
        self.changes += 1;
    }

    /// Returns the rules for a path before each change, by undoing one after the other.
    pub(super) fn rules_for(&self, now: &Files, path: &RelPath) -> Vec<Files> {
        let dirs = || above(path.as_bytes()).chain([path.as_bytes(), &[], RESERVED.as_bytes()]);
        let mut changes = BTreeMap::new();
        for (dir, files) in dirs().filter_map(|dir| self.files.get_key_value(dir)) {
            changes.extend(files.iter().map(|(number, file)| (number, (dir, file))));
        }
        if changes.is_empty() {
            return Vec::new();
        }
        let inner = dirs().filter_map(|dir| Some((dir.to_vec(), now.inner.get(dir)?.clone()))).collect();
        let mut rules = Files { inner, outer: now.outer.clone() };
        let undo = |(dir, file): (&Vec<u8>, &File)| {
            rules.inner.insert(dir.clone(), file.clone());
            rules.clone()
        };
        changes.into_values().rev().map(undo).collect()
    }
}
