//! Lists the files and documents that this device's folder lacks, and checks renames of them.

use std::collections::BTreeMap;

use cs_folder::{Content, RelPath};
use cs_proto::api::{self, AbsentEntry};
use cs_proto::build;

use crate::base::context::Context;
use crate::documents::Documents;
use crate::documents::projection::{Places, Projection};
use crate::files::tree::{Head, PathNode, Tree};
use crate::files::{Files, FolderState};
use crate::replica::Replica;

/// The entries of a space that are missing from this device's folder.
#[derive(Clone, Copy)]
pub(crate) struct Absent<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) projection: &'a Projection,
}

impl<'a> Absent<'a> {
    /// Returns the direct children of a directory that are missing from this device's folder. `dir`
    /// is `None` for the top of the space. The cost grows with the number of direct children, and of
    /// all documents below.
    pub(crate) fn children(&self, cx: &Context, dir: Option<&RelPath>) -> Vec<AbsentEntry> {
        let all = self.document_children(cx, dir).into_iter().chain(self.file_children(dir));
        let by_name: BTreeMap<String, AbsentEntry> = all.map(|entry| (entry.name.clone(), entry)).collect();
        by_name.into_values().collect()
    }

    fn file_children(&self, dir: Option<&RelPath>) -> Vec<AbsentEntry> {
        let depth = dir.map_or(0, |dir| dir.components().count());
        let mut entries = Vec::new();
        let mut next = self.tree.next(dir);
        while let Some((path, node)) = next {
            let Some(name) = path.components().nth(depth) else { break };
            let Ok(child) = RelPath::under(dir, name) else { break };
            if !child.holds(path) {
                break;
            }
            if let Ok(name) = std::str::from_utf8(name) {
                let own = if child == *path { self.file_entry(node) } else { None };
                let is_here = child == *path && !node.on_disk.is_empty() && !node.is_gone();
                let entry = own.or_else(|| (!is_here).then(|| self.implied(&child)).flatten());
                entries.extend(entry.map(|entry| build!(AbsentEntry { name: name.to_owned(), ..entry })));
            }
            next = self.tree.beyond(&child);
        }
        entries
    }

    /// Returns the absent files, links and directories at and below a path, with their versions.
    pub(crate) fn files_in(&self, path: &RelPath) -> Vec<(RelPath, Head)> {
        let absent = self.tree.below(path).filter(|(_, node)| node.on_disk.is_empty() && !node.is_gone());
        absent.filter_map(|(path, node)| Some((path.clone(), node.winner()?.clone()))).collect()
    }

    /// Whether a file or document at or below a path is in conflict.
    pub(crate) fn has_conflict_in(&self, dir: &RelPath) -> bool {
        self.tree.conflicts().iter().chain(&self.documents.in_conflict).any(|path| dir.holds(path))
    }

    fn file_entry(&self, node: &PathNode) -> Option<AbsentEntry> {
        let winner = node.winner().filter(|_| node.on_disk.is_empty())?;
        let entry = build!(AbsentEntry { version: winner.id.to_string() });
        let mode = |mode: u32| self.tree.access(&winner.id).apply(mode, || mode);
        Some(match &winner.content {
            Content::File { size, exec, mtime_ns, .. } => build!(AbsentEntry {
                kind: "file".to_owned(),
                size: *size,
                modified_unix_ns: *mtime_ns,
                mode: mode(if *exec { 0o777 } else { 0o666 }),
                ..entry
            }),
            Content::Symlink { target } => build!(AbsentEntry {
                kind: "link".to_owned(),
                mode: 0o777,
                target: String::from_utf8_lossy(target).into_owned(),
                ..entry
            }),
            Content::Dir => build!(AbsentEntry { kind: "directory".to_owned(), mode: mode(0o777), ..entry }),
            Content::Deleted => return None,
        })
    }

    /// Returns an entry for a directory that has no version of its own, if something below it is
    /// absent.
    fn implied(&self, dir: &RelPath) -> Option<AbsentEntry> {
        let is_absent = |node: &PathNode| node.on_disk.is_empty() && !node.is_gone();
        let has_any = self.tree.below(dir).any(|(path, node)| path != dir && is_absent(node));
        has_any.then(|| build!(AbsentEntry { kind: "directory".to_owned(), mode: 0o777 }))
    }

    /// Returns the documents at and below a path that could have a file here, and have none.
    pub(crate) fn documents_in(self, path: &'a RelPath) -> impl Iterator<Item = &'a RelPath> {
        let present = self.documents.within(path).filter(|(_, entry)| !entry.is_gone());
        present.map(|(path, _)| path).filter(move |path| self.is_absent(path))
    }

    fn is_absent(&self, document: &RelPath) -> bool {
        !self.projection.is_shown(document)
            && Places { tree: self.tree, documents: self.documents }.has_room(document)
    }

    /// Returns the children of a directory that are absent documents, or directories with some.
    /// `dir` is `None` for the top of the space.
    fn document_children(&self, cx: &Context, dir: Option<&RelPath>) -> Vec<AbsentEntry> {
        let below: Vec<RelPath> = match dir {
            Some(dir) => self.documents_in(dir).cloned().collect(),
            None => self
                .documents
                .list
                .present()
                .map(|(path, _)| path)
                .filter(|path| self.is_absent(path))
                .collect(),
        };
        let depth = dir.map_or(0, |dir| dir.components().count());
        let mut entries: Vec<AbsentEntry> = Vec::new();
        for path in &below {
            let Some(Ok(name)) = path.components().nth(depth).map(std::str::from_utf8) else { continue };
            if entries.last().is_some_and(|last| last.name == name) {
                continue;
            }
            let entry = match path.components().nth(depth + 1) {
                Some(_) => Some(build!(AbsentEntry { kind: "directory".to_owned(), mode: 0o777 })),
                None => self.document_entry(cx, path),
            };
            entries.extend(entry.map(|entry| build!(AbsentEntry { name: name.to_owned(), ..entry })));
        }
        entries
    }

    fn document_entry(&self, cx: &Context, path: &RelPath) -> Option<AbsentEntry> {
        let (version, text) = self.documents.document_text(cx, self.replica, path, None).ok()?;
        let readers = self.projection.chosen_readers(path).unwrap_or_default();
        Some(build!(AbsentEntry {
            kind: "document".to_owned(),
            size: text.len() as u64,
            modified_unix_ns: self.documents.entry(path)?.mtime_ns(),
            mode: readers.apply(0o666, || 0o666),
            version: version.id
        }))
    }
}

/// Returns how much of a path, and of everything below it, is in the folder. `has_source` is
/// whether a device or keeper is connected.
pub(crate) fn arrival(tree: &Tree, files: &Files, has_source: bool, path: &RelPath) -> api::Arrival {
    let mut arrival = api::Arrival::default();
    let tops = files.groups.widened(std::slice::from_ref(path));
    for (below, node) in tops.iter().flat_map(|top| tree.below(top)) {
        let Some(Content::File { size, mtime_ns, .. }) = node.winner().map(|winner| &winner.content) else {
            continue;
        };
        arrival.files += 1;
        arrival.bytes += size;
        let modified_ms = u64::try_from(mtime_ns / 1_000_000).unwrap_or(0);
        arrival.modified_unix_ms = arrival.modified_unix_ms.max(modified_ms);
        if tree.is_elsewhere(below) {
            arrival.files_elsewhere += 1;
            continue;
        }
        if node.is_settled() || files.state == FolderState::None {
            continue;
        }
        arrival.files_missing += 1;
        arrival.bytes_missing += size;
        if files.is_unavailable(below, has_source) {
            arrival.files_unavailable += 1;
        }
        if arrival.problem.is_none() {
            arrival.problem = files.paths.failure(below).cloned();
            arrival.is_disk_full = files.paths.lacks_room(below);
        }
    }
    arrival
}
