//! Finds documents that can have no file in the folder, because something else is at their path.
//!
//! The obstacle is a file, link or directory at the same path, anything below that path, or a file
//! above it. Documents below `.cosync` never have a file.

use crate::files::tree::Node;
use crate::space::{FolderState, Space};
use cs_folder::{RelPath, is_reserved, shows_document};

/// Shown by `status` and `doctor` for a document that has no file.
const HAS_FILE: &str = "a document and a file have this name, and the folder has the file; `cosync get` and `put` use the \
                        document. Rename the file, and the document appears in its place";
const HAS_DIRECTORY: &str = "a document and a directory have this name, and the folder has the directory; `cosync get` and \
                             `put` use the document. Rename the directory, and the document appears in its place";
const IS_BELOW_FILE: &str = "this document has no file, since a file is where its directory would be; `cosync get` and \
                             `put` use the document. Rename that file, and the document appears";
const IS_RESERVED: &str = "the name `.cosync` is reserved for cosync, so `ls` and the folder do not show it";

/// Shown for a document of which only a part of an edit is here.
const UNFINISHED: &str = "only a part of a large edit has arrived, so the folder has the version before it. \
     If its device does not come back, run `cosync restore` for this document";

impl Space {
    /// Whether the folder has, or is about to have, something at a path that is not the file of a
    /// document.
    pub(crate) fn has_file(&self, path: &RelPath) -> bool {
        self.tree.node(path).is_some_and(is_there)
    }

    pub(crate) fn has_room(&self, path: &RelPath) -> bool {
        !is_reserved(path) && self.obstacle(path).is_none()
    }

    /// Returns whether there is a document at a path that can have a file. If it cannot, notes that
    /// for [`Space::hidden_documents`].
    pub(crate) fn check_room(&mut self, path: &RelPath) -> bool {
        let is_of_user = self.documents.entry(path).is_some() && !is_reserved(path);
        if is_of_user && self.obstacle(path).is_some() {
            self.projection.blocked.insert(path.clone());
            return false;
        }
        self.projection.blocked.remove(path);
        is_of_user
    }

    /// Returns what keeps a document from having a file.
    fn obstacle(&self, path: &RelPath) -> Option<&'static str> {
        if let Some(node) = self.tree.node(path).filter(|node| is_there(node)) {
            return Some(if node.is_dir() { HAS_DIRECTORY } else { HAS_FILE });
        }
        let mut documents = self.documents.within(path).filter(|(below, _)| *below != path);
        if self.tree.below(path).any(|(_, node)| is_there(node))
            || documents.any(|(_, entry)| !entry.is_gone())
        {
            return Some(HAS_DIRECTORY);
        }
        let is_file =
            |above: &RelPath| self.tree.node(above).is_some_and(|node| is_there(node) && !node.is_dir());
        path.ancestors().any(|above| is_file(&above)).then_some(IS_BELOW_FILE)
    }

    /// Returns the documents that have no file, and why. Documents that cosync itself uses are left
    /// out.
    pub(crate) fn hidden_documents(&self) -> impl Iterator<Item = (&RelPath, &str)> {
        let is_hidden =
            |path: &&RelPath| self.documents.entry(path).is_some() && !self.projection.is_shown(path);
        let blocked = self.projection.blocked.iter().filter(|_| self.files.state != FolderState::None);
        let unfinished = self.documents.unfinished.keys().map(|path| (path, UNFINISHED));
        blocked.filter(is_hidden).filter_map(|path| Some((path, self.obstacle(path)?))).chain(unfinished)
    }

    /// Checks the documents near a path again, after a file appeared or disappeared there.
    pub(crate) fn make_room_for_file(&mut self, path: &RelPath) {
        if self.files.state != FolderState::Ready {
            // All documents are checked when the folder is ready.
            return;
        }
        self.check_documents_above(path);
        self.projection.due.extend(self.documents.within(path).map(|(path, _)| path.clone()));
    }

    /// Checks the documents that have the name of a directory of this path.
    pub(crate) fn check_documents_above(&mut self, path: &RelPath) {
        self.projection.due.extend(path.ancestors().filter(|above| self.documents.entry(above).is_some()));
    }

    /// Returns the document that would have no file if a document were at this path, and why.
    pub(crate) fn left_without_file(&self, path: &RelPath) -> Option<(RelPath, &'static str)> {
        let own = if is_reserved(path) { Some(IS_RESERVED) } else { self.obstacle(path) };
        let above = || path.ancestors().find(|above| self.documents.entry(above).is_some());
        own.map(|why| (path.clone(), why)).or_else(|| Some((above()?, HAS_DIRECTORY)))
    }
}

fn is_there(node: &Node) -> bool {
    !node.is_gone() || !node.is_settled() && !shows_document(&node.on_disk)
}
