//! Keeps the file of a private document private on all devices (NODE-27).
//!
//! A version of a file carries its [`Access`]. A change of a document has no field for that. So the
//! document `.cosync/readers` maps paths to `owner`, `group` or `everybody`.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::Value;

use crate::context::Context;
use crate::fault::Fault;
use crate::space::Space;
use crate::space::report::show;
use cs_folder::{Access, RESERVED, RelPath};

const WORDS: [(&str, Access); 3] =
    [("owner", Access::Owner), ("group", Access::Group), ("everybody", Access::Everybody)];

/// The users of a machine who may read the files of documents.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    pub(crate) of: BTreeMap<RelPath, Access>,
    /// Files that must be placed again to change their permissions, even if the text is the same.
    pub(crate) changed: BTreeSet<RelPath>,
}

pub(crate) fn document() -> RelPath {
    RelPath::new(format!("{RESERVED}/readers").as_bytes()).expect("both names are valid")
}

impl Space {
    fn stated_readers(&mut self, cx: &Context) -> BTreeMap<String, Value> {
        match self.documents.document(cx, &self.replica, &document()).map(|document| document.to_json()) {
            Ok(Value::Object(members)) => members,
            _ => BTreeMap::new(),
        }
    }

    /// Reads `.cosync/readers` after it has changed.
    pub(crate) fn heed_readers(&mut self, cx: &Context) {
        for (path, word) in self.stated_readers(cx) {
            let known = WORDS.iter().find(|(known, _)| word == Value::from(*known));
            let (Ok(path), Some((_, access))) = (RelPath::new(path.as_bytes()), known) else { continue };
            if self.projection.readers.of.insert(path.clone(), *access) != Some(*access) {
                self.projection.readers.changed.insert(path.clone());
                self.render_again(path);
            }
        }
    }

    /// Shares who may read a file, if the user of this device has just changed that.
    pub(crate) fn share_readers(&mut self, cx: &mut Context, path: &RelPath) {
        let Some(access) = self.files.chosen.get(path).copied() else { return };
        let before = self.projection.readers.of.get(path).copied().unwrap_or_default();
        // A copy from elsewhere, such as a memory stick, does not make a private file public.
        if access == before || access < before && !self.projection.is_shown(path) {
            return;
        }
        // On a device that may only read, this fails, and the choice applies only to its own file.
        let _ = self.state_readers(cx, path, access);
    }

    /// Writes to `.cosync/readers` who may read the file of a document.
    pub(crate) fn state_readers(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        access: Access,
    ) -> Result<(), Fault> {
        let Some((word, _)) = WORDS.iter().find(|(_, it)| *it == access) else { return Ok(()) };
        let mut stated = self.stated_readers(cx);
        stated.insert(show(path), Value::from(*word));
        self.put(cx, &document(), &Value::Object(stated))?;
        self.projection.readers.of.insert(path.clone(), access);
        Ok(())
    }
}
