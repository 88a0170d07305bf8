//! Keeps the file of a private document private on all devices (NODE-27).
//!
//! A version of a file carries its [`Access`]. A change of a document has no field for that. So the
//! document `.cosync/readers` maps paths to `owner`, `group` or `everybody`.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::{Json, Value};
use cs_folder::{Access, RESERVED, RelPath};

use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::Documents;
use crate::documents::projection::{Action, Projection, View};
use crate::replica::Replica;

const WORDS: [(&str, Access); 3] =
    [("owner", Access::Owner), ("group", Access::Group), ("everybody", Access::Everybody)];

/// The users of a machine who may read the files of documents.
#[derive(Debug, Default)]
pub(super) struct Readers {
    of: BTreeMap<RelPath, Access>,
    /// Files that must be placed again to change their permissions, even if the text is the same.
    pub(super) changed: BTreeSet<RelPath>,
}

pub(super) fn document() -> RelPath {
    RelPath::new(format!("{RESERVED}/readers").as_bytes()).expect("both names are valid")
}

fn stated(cx: &Context, replica: &Replica, documents: &mut Documents) -> BTreeMap<String, Value> {
    match documents.document(cx, replica, &document()).map(|document| document.to_json()) {
        Ok(Value::Object(members)) => members,
        _ => BTreeMap::new(),
    }
}

/// Returns the path of `.cosync/readers`, and its value with this choice for a document's file.
pub(crate) fn with_readers(
    cx: &Context,
    replica: &Replica,
    documents: &mut Documents,
    path: &RelPath,
    access: Access,
) -> Option<(RelPath, Json)> {
    let (word, _) = WORDS.iter().find(|(_, it)| *it == access)?;
    let mut stated = stated(cx, replica, documents);
    stated.insert(show(path), Value::from(*word));
    Some((document(), Json::from(&Value::Object(stated))))
}

impl Projection {
    /// Returns who may read the file of a document, if a user chose that.
    pub(crate) fn chosen_readers(&self, path: &RelPath) -> Option<Access> {
        self.readers.of.get(path).copied()
    }

    /// Notes a choice that this device has written to `.cosync/readers`.
    pub(crate) fn note_readers(&mut self, path: &RelPath, access: Access) {
        self.readers.of.insert(path.clone(), access);
    }

    /// Reads `.cosync/readers` after it has changed.
    pub(super) fn heed_readers(&mut self, cx: &Context, view: &mut View<'_>) {
        for (path, word) in stated(cx, view.replica, view.documents) {
            let known = WORDS.iter().find(|(known, _)| word == Value::from(*known));
            let (Ok(path), Some((_, access))) = (RelPath::new(path.as_bytes()), known) else { continue };
            if self.readers.of.insert(path.clone(), *access) != Some(*access) {
                self.readers.changed.insert(path.clone());
                self.render_again(path);
            }
        }
    }

    /// Shares who may read a file, if the user of this device has just changed that.
    pub(super) fn share_readers(&mut self, view: &View<'_>, path: &RelPath) {
        let Some(access) = view.files.paths.access(path) else { return };
        let before = self.readers.of.get(path).copied().unwrap_or_default();
        // A copy from elsewhere, such as a memory stick, does not make a private file public.
        if access == before || access < before && !self.is_shown(path) {
            return;
        }
        self.act(Action::ShareReaders(path.clone(), access));
    }
}
