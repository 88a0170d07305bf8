//! Lists and renames files that are only on other devices.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::fault::Fault;
use crate::files::tree::{Head, Node};
use crate::space::Space;
use cs_folder::{Content, FileVersion, RelPath};
use cs_proto::api::AbsentEntry;
use cs_proto::build;

impl Space {
    /// Returns the direct children of a directory that are missing from this device's folder. `dir`
    /// is `None` for the top of the space. The cost grows with the number of direct children, and of
    /// all documents below.
    pub(crate) fn absent(&self, cx: &Context, dir: Option<&RelPath>) -> Vec<AbsentEntry> {
        let all = self.absent_children(cx, dir).into_iter().chain(self.absent_files(dir));
        let by_name: BTreeMap<String, AbsentEntry> = all.map(|entry| (entry.name.clone(), entry)).collect();
        by_name.into_values().collect()
    }

    fn absent_files(&self, dir: Option<&RelPath>) -> Vec<AbsentEntry> {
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
                let own = if child == *path { self.absent_entry(node) } else { None };
                let is_here = child == *path && !node.on_disk.is_empty() && !node.is_gone();
                let entry = own.or_else(|| (!is_here).then(|| self.implied(&child)).flatten());
                entries.extend(entry.map(|entry| build!(AbsentEntry { name: name.to_owned(), ..entry })));
            }
            next = self.tree.beyond(&child);
        }
        entries
    }

    /// Renames the entries at and below `from` that this folder lacks, on all devices. Returns the
    /// number of renamed files, documents and directories. No content moves.
    pub(crate) fn relocate(
        &mut self,
        cx: &mut Context,
        from: &RelPath,
        to: &RelPath,
    ) -> Result<usize, Fault> {
        let absent = self.tree.below(from).filter(|(_, node)| node.on_disk.is_empty() && !node.is_gone());
        let absent = absent.filter_map(|(path, node)| Some((path.clone(), node.winner()?.clone())));
        let moved: Vec<(RelPath, Head)> = absent.collect();
        let documents: Vec<RelPath> = self.absent_documents(from).cloned().collect();
        let renamed = |path: &RelPath| path.moved(from, to).ok_or(Fault::TooLarge);
        for path in &documents {
            self.rename_document(cx, path, &renamed(path)?)?;
        }
        for (path, head) in &moved {
            let new = renamed(path)?;
            let former = self.tree.node(&new).map(Node::winning).unwrap_or_default();
            let version = FileVersion::new(new, head.content.clone());
            self.write(cx, version.with_access(self.tree.access(&head.id)), former)?;
        }
        for (path, _) in moved.iter().rev() {
            let heads = self.tree.node(path).map(Node::winning).unwrap_or_default();
            self.write(cx, FileVersion::new(path.clone(), Content::Deleted), heads)?;
        }
        self.settle(cx);
        Ok(moved.len() + documents.len())
    }

    /// Whether a file or document at or below a path is in conflict.
    pub(crate) fn has_conflict_in(&self, dir: &RelPath) -> bool {
        self.tree.conflicts().iter().chain(&self.documents.in_conflict).any(|path| dir.holds(path))
    }

    /// Whether the content at and below a path would still be stored after a rename. A device that
    /// keeps only some paths removes a file that leaves them, even if it has the last copy.
    pub(crate) fn survives_rename(&self, cx: &Context, path: &RelPath) -> bool {
        let keeps_all = |device| {
            let summary = self.seen.of(&device).map(|seen| seen.summary());
            summary
                .is_some_and(|it| it.lacking() == 0 && it.holding.is_none_or(|holding| holding.trouble == 0))
        };
        let keepers_count =
            crate::copies::has_recent_keeper(cx, &self.replica.members, &self.links, &self.seen);
        let is_stored = |node: &Node| {
            let is_empty = node.winner().is_none_or(|head| head.content.size() == 0);
            is_empty || !node.on_disk.is_empty() || keepers_count && self.keepers.confirmation(node).is_some()
        };
        self.replica.members.other_devices().any(keeps_all)
            || self.tree.below(path).all(|(_, node)| is_stored(node))
    }

    fn absent_entry(&self, node: &Node) -> Option<AbsentEntry> {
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
        let is_absent = |node: &Node| node.on_disk.is_empty() && !node.is_gone();
        let has_any = self.tree.below(dir).any(|(path, node)| path != dir && is_absent(node));
        has_any.then(|| build!(AbsentEntry { kind: "directory".to_owned(), mode: 0o777 }))
    }
}
