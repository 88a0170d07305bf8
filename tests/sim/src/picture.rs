//! What one member has of a space, for comparison with another member or an earlier time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cs_folder::{Kind, RESERVED, Vfs};
use serde_json::Value;

use crate::scene;
use crate::world::World;

#[derive(Default)]
pub(crate) struct Picture {
    operations: u64,
    conflicts: u64,
    /// `None` for a member without a folder.
    files: Option<BTreeMap<String, String>>,
    /// The executable files. `None` if its disk does not have the bit.
    executable: Option<BTreeSet<String>>,
    /// The paths whose content the member does not keep. It need not have their directories.
    pub(crate) elsewhere: BTreeSet<String>,
    documents: BTreeMap<String, Option<Value>>,
}

impl World {
    pub(crate) fn picture(&mut self, node: usize, id: &str) -> Picture {
        let Some(space) = self.spaces(node).into_iter().find(|space| space.id == id) else {
            return Picture::default();
        };
        let mut picture =
            Picture { operations: space.operations, conflicts: space.conflicts, ..Picture::default() };
        let mut listed = BTreeSet::new();
        for entry in self.entries(node, id) {
            listed.insert(entry.path.clone());
            if entry.kind == "document" {
                picture.documents.insert(entry.path.clone(), self.document(node, id, &entry.path));
            }
            // A document outside of the kept parts has no file.
            let may_lack_file =
                entry.kind == "document" && self.ledger.freed.contains(&(node, entry.path.clone()));
            let places = Path::new(&entry.path)
                .ancestors()
                .filter(|_| entry.elsewhere || may_lack_file || self.ledger.may_differ(&entry.path));
            picture.elsewhere.extend(places.map(|place| place.display().to_string()));
        }
        let is_part = space.folder.as_ref().is_some_and(|dir| dir.starts_with("/s0/"));
        picture.files = space.folder.and_then(|dir| self.directory(node, &dir)).map(|vfs| {
            picture.executable = vfs.traits().has_modes.then(BTreeSet::new);
            let contents = vfs.contents().into_iter().map(|(path, (kind, exec, bytes))| {
                let path = path.to_string();
                picture.executable.iter_mut().filter(|_| exec).for_each(|all| _ = all.insert(path.clone()));
                if self.ledger.may_differ(&path) {
                    picture.elsewhere.extend(Path::new(&path).ancestors().map(|it| it.display().to_string()));
                }
                // After its deletion, the directory of guests stays on each host, for its own files.
                if !listed.contains(&path) && vfs.stat(&scene::path(&format!("{path}/{RESERVED}"))).is_ok() {
                    picture.elsewhere.insert(path.clone());
                }
                // The outer space may have ignored paths below it, and compares it too.
                if is_part && kind == Kind::Dir && !listed.contains(&path) && self.ledger.has_ignore_files {
                    picture.elsewhere.insert(path.clone());
                }
                // Each device keeps its own layout of a document.
                let is_document = picture.documents.contains_key(&path);
                let value = is_document.then(|| serde_json::from_slice::<Value>(&bytes).ok());
                (path, value.flatten().map_or_else(|| summary(kind, &bytes), sorted))
            });
            contents.collect()
        });
        picture
    }
}

impl Picture {
    /// Leaves out the objects and rescued refs of git that an earlier picture lacks. A rewind keeps those.
    pub(crate) fn without_objects_since(mut self, earlier: &Self) -> Self {
        if let Some((now, then)) = self.files.as_mut().zip(earlier.files.as_ref()) {
            let is_kept = |path: &str| path.contains(".git/objects/") || path.contains(".git/refs/cosync");
            now.retain(|path, _| !is_kept(path) || then.contains_key(path));
        }
        self
    }

    /// Returns the first difference from another member. A member that cannot read everything must
    /// still have all operations.
    pub(crate) fn unlike(&self, other: &Self, reads_all: bool) -> Option<String> {
        if self.operations != other.operations {
            return Some(format!("{} and {} operations", self.operations, other.operations));
        }
        if !reads_all {
            return None;
        }
        if self.conflicts != other.conflicts {
            return Some(format!("{} and {} conflicts", self.conflicts, other.conflicts));
        }
        self.unlike_in_content(other, &BTreeSet::new())
    }

    pub(crate) fn has(&self, path: &str) -> bool {
        self.files.as_ref().is_some_and(|files| files.contains_key(path)) || self.documents.contains_key(path)
    }

    /// Returns the first file or document that differs. `except` names paths that may, together with
    /// the directories above them.
    pub(crate) fn unlike_in_content(&self, other: &Self, except: &BTreeSet<String>) -> Option<String> {
        let is_excepted =
            |path: &str| except.iter().any(|it| cs_folder::is_within(it.as_bytes(), path.as_bytes()));
        let is_compared = |path: &str| {
            !self.elsewhere.contains(path) && !other.elsewhere.contains(path) && !is_excepted(path)
        };
        if let (Some(mine), Some(theirs)) = (&self.files, &other.files)
            && let Some(path) = first_unlike(mine, theirs, is_compared)
        {
            let brief = |text: Option<&String>| text.map(|t| t.chars().take(60).collect::<String>());
            return Some(format!("{path}: {:?} and {:?}", brief(mine.get(path)), brief(theirs.get(path))));
        }
        if let (Some(mine), Some(theirs)) = (&self.executable, &other.executable)
            && let Some(path) = mine.symmetric_difference(theirs).find(|path| is_compared(path))
        {
            return Some(format!("{path} is executable on only one"));
        }
        let path = first_unlike(&self.documents, &other.documents, |path| !is_excepted(path))?;
        Some(format!("document {path}: {:?} and {:?}", self.documents.get(path), other.documents.get(path)))
    }
}

/// Returns the beginning of a content, for people, and its hash.
fn summary(kind: Kind, bytes: &[u8]) -> String {
    format!("{kind:?} {} {}", bytes[..bytes.len().min(16)].escape_ascii(), blake3::hash(bytes))
}

/// Returns a value as a text that does not depend on the order of keys.
fn sorted(mut value: Value) -> String {
    value.sort_all_objects();
    value.to_string()
}

fn first_unlike<'a, V: PartialEq>(
    mine: &'a BTreeMap<String, V>,
    theirs: &'a BTreeMap<String, V>,
    is_compared: impl Fn(&str) -> bool,
) -> Option<&'a String> {
    mine.keys().chain(theirs.keys()).find(|path| mine.get(*path) != theirs.get(*path) && is_compared(path))
}
