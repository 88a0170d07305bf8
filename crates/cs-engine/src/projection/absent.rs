//! Lists and renames the documents that have no file in this device's folder.

use cs_crdt::Path;

use crate::context::Context;
use crate::fault::Fault;
use crate::space::Space;
use cs_folder::RelPath;
use cs_proto::api::AbsentEntry;
use cs_proto::build;

impl Space {
    /// Returns the documents at and below a path that could have a file here, and have none.
    pub(crate) fn absent_documents<'a>(&'a self, path: &'a RelPath) -> impl Iterator<Item = &'a RelPath> {
        let present = self.documents.within(path).filter(|(_, entry)| !entry.is_gone());
        present.map(|(path, _)| path).filter(|path| self.is_absent(path))
    }

    fn is_absent(&self, document: &RelPath) -> bool {
        !self.projection.is_shown(document) && self.has_room(document)
    }

    /// Returns the children of a directory that are absent documents, or directories with some.
    /// `dir` is `None` for the top of the space.
    pub(crate) fn absent_children(&self, cx: &Context, dir: Option<&RelPath>) -> Vec<AbsentEntry> {
        let below: Vec<RelPath> = match dir {
            Some(dir) => self.absent_documents(dir).cloned().collect(),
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
                None => self.absent_document(cx, path),
            };
            entries.extend(entry.map(|entry| build!(AbsentEntry { name: name.to_owned(), ..entry })));
        }
        entries
    }

    fn absent_document(&self, cx: &Context, path: &RelPath) -> Option<AbsentEntry> {
        let (version, text) = self.documents.document_text(cx, &self.replica, path, None).ok()?;
        let readers = self.projection.readers.of.get(path).copied().unwrap_or_default();
        Some(build!(AbsentEntry {
            kind: "document".to_owned(),
            size: text.len() as u64,
            modified_unix_ns: self.documents.entry(path)?.mtime_ns(),
            mode: readers.apply(0o666, || 0o666),
            version: version.id
        }))
    }

    /// Gives a document another name, on all devices.
    pub(crate) fn rename_document(
        &mut self,
        cx: &mut Context,
        from: &RelPath,
        to: &RelPath,
    ) -> Result<(), Fault> {
        let Some(value) = self.documents.document(cx, &self.replica, from)?.value(Path::root()) else {
            return Ok(());
        };
        // The readers come first, so that no device shows a private document to everybody.
        if let Some(access) = self.projection.readers.of.get(from).copied() {
            self.state_readers(cx, to, access)?;
        }
        self.put(cx, to, &value)?;
        self.delete_document(cx, from).map(drop)
    }
}
