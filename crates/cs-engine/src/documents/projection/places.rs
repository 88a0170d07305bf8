//! Finds documents that can have no file in the folder, because something else is at their path.
//!
//! The obstacle is a file, link or directory at the same path, anything below that path, or a file
//! above it. Documents below `.cosync` never have a file.

use cs_folder::{RelPath, is_reserved, shows_document};

use crate::documents::Documents;
use crate::documents::projection::{Projection, View};
use crate::files::tree::{PathNode, Tree};
use crate::files::{Files, FolderState};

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

/// The paths that files and documents have taken.
#[derive(Clone, Copy)]
pub(crate) struct Places<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
}

impl Places<'_> {
    /// Whether the folder has, or is about to have, something at a path that is not the file of a
    /// document.
    pub(super) fn has_file(&self, path: &RelPath) -> bool {
        self.tree.node(path).is_some_and(is_there)
    }

    pub(crate) fn has_room(&self, path: &RelPath) -> bool {
        !is_reserved(path) && self.obstacle(path).is_none()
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

    /// Returns the document that would have no file if a document were at this path, and why.
    pub(crate) fn left_without_file(&self, path: &RelPath) -> Option<(RelPath, &'static str)> {
        let own = if is_reserved(path) { Some(IS_RESERVED) } else { self.obstacle(path) };
        let above = || path.ancestors().find(|above| self.documents.entry(above).is_some());
        own.map(|why| (path.clone(), why)).or_else(|| Some((above()?, HAS_DIRECTORY)))
    }
}

impl Projection {
    /// Returns whether there is a document at a path that can have a file. If it cannot, notes that
    /// for [`Self::hidden_documents`].
    pub(super) fn check_room(&mut self, view: &View<'_>, path: &RelPath) -> bool {
        let is_of_user = view.documents.entry(path).is_some() && !is_reserved(path);
        if is_of_user && view.places().obstacle(path).is_some() {
            self.blocked.insert(path.clone());
            return false;
        }
        self.blocked.remove(path);
        is_of_user
    }

    /// Returns the documents that have no file, and why. Documents that cosync itself uses are left
    /// out.
    pub(crate) fn hidden_documents<'a>(
        &'a self,
        places: Places<'a>,
        files: &Files,
    ) -> impl Iterator<Item = (&'a RelPath, &'a str)> {
        let is_hidden = move |path: &&RelPath| places.documents.entry(path).is_some() && !self.is_shown(path);
        let blocked = self.blocked.iter().filter(|_| files.state != FolderState::None);
        let unfinished = places.documents.unfinished.keys().map(|path| (path, UNFINISHED));
        blocked
            .filter(is_hidden)
            .filter_map(move |path| Some((path, places.obstacle(path)?)))
            .chain(unfinished)
    }

    /// Checks the documents near a path again, after a file appeared or disappeared there.
    pub(crate) fn make_room_for_file(&mut self, documents: &Documents, files: &Files, path: &RelPath) {
        if files.state != FolderState::Ready {
            // All documents are checked when the folder is ready.
            return;
        }
        self.check_documents_above(documents, path);
        self.due.extend(documents.within(path).map(|(path, _)| path.clone()));
    }

    /// Checks the documents that have the name of a directory of this path.
    pub(super) fn check_documents_above(&mut self, documents: &Documents, path: &RelPath) {
        self.due.extend(path.ancestors().filter(|above| documents.entry(above).is_some()));
    }
}

fn is_there(node: &PathNode) -> bool {
    !node.is_gone() || !node.is_settled() && !shows_document(&node.on_disk)
}
