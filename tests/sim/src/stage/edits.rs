//! What users and programs do to files and documents.

use cs_folder::{RelPath, Rename, Vfs};
use serde_json::Value;

use super::systems::{PROGRAM, is_program};
use super::{Stage, dir};

/// Number of files that scripts write in a space. A third of them are in two directories, whose
/// numbers are `FILES` and `FILES + 1`.
pub(crate) const FILES: usize = 24;

/// The number of the first file in the directory `g`, which guests get. They see it as file 0.
pub(crate) const OF_GUESTS: usize = FILES + 2;

/// Lines of a text that scripts change. Between two of them is a line that never changes.
pub const LINES: usize = 40;

/// Returns a text before the first change.
#[must_use]
pub fn blank_text() -> String {
    (0..LINES).map(|line| format!("line {line}\nkept {line}\n")).collect()
}

pub(super) fn file(number: usize) -> String {
    match number {
        OF_GUESTS.. => format!("g/f{}", number - OF_GUESTS),
        FILES.. => format!("d{}", number % 2),
        _ if number.is_multiple_of(3) => format!("d{}/f{number}", number % 2),
        _ => format!("f{number}"),
    }
}

impl Stage {
    pub(super) fn write(&mut self, node: usize, space: usize, number: usize, len: usize) -> bool {
        if !self.is_member(node, space) {
            return false;
        }
        self.stamp += 1;
        let mut bytes = format!("stamp {} by n{node}\n", self.stamp).into_bytes();
        let name = file(number);
        let there = self.world.directory(node, &dir(space)).zip(RelPath::new(name.as_str()).ok());
        if there.and_then(|(vfs, path)| vfs.get(&path)).is_some_and(|old| is_program(&old)) {
            bytes.extend(PROGRAM);
        }
        bytes.extend(self.world.chance.noise(len));
        let mut written = false;
        self.world.edit(node, &dir(space), &[&name], |vfs| {
            written = RelPath::new(name.as_bytes()).is_ok_and(|path| vfs.put(&path, &bytes));
        });
        written
    }

    pub(super) fn type_line(&mut self, node: usize, space: usize, text: usize, line: usize) -> bool {
        let name = format!("t{text}.txt");
        let Ok(path) = RelPath::new(name.as_bytes()) else { return false };
        if !self.is_member(node, space) {
            return false;
        }
        self.stamp += 1;
        let typed = format!("stamp {} by n{node}", self.stamp);
        let there = self.world.directory(node, &dir(space)).and_then(|vfs| vfs.get(&path));
        let there = there.map_or_else(blank_text, |bytes| String::from_utf8_lossy(&bytes).into_owned());
        let lines = there.lines().enumerate();
        let lines = lines.map(|(at, old)| if at == 2 * line { typed.as_str() } else { old });
        let bytes = lines.flat_map(|line| [line, "\n"]).collect::<String>().into_bytes();
        let mut written = false;
        self.world.edit(node, &dir(space), &[&name], |vfs| written = vfs.put(&path, &bytes));
        written
    }

    pub(super) fn delete(&mut self, node: usize, space: usize, number: usize) -> bool {
        let name = file(number);
        let Ok(path) = RelPath::new(name.as_bytes()) else { return false };
        let there = self.world.directory(node, &dir(space)).is_some_and(|vfs| vfs.stat(&path).is_ok());
        if there {
            self.world.edit(node, &dir(space), &[&name], |vfs| vfs.remove_all(&path));
        }
        there
    }

    pub(super) fn rename(&mut self, node: usize, space: usize, from: usize, to: usize) -> bool {
        let (from, to) = (file(from), file(to));
        let (Ok(old), Ok(new)) = (RelPath::new(from.as_bytes()), RelPath::new(to.as_bytes())) else {
            return false;
        };
        let mut renamed = false;
        if self.is_member(node, space) {
            self.world.edit(node, &dir(space), &[&from, &to], |vfs| {
                renamed = vfs.rename(&old, &new, Rename::NoReplace).is_ok();
            });
        }
        renamed
    }

    pub(super) fn put(&mut self, node: usize, space: usize, document: usize) -> bool {
        let Some(id) = self.spaces.get(&space).cloned() else { return false };
        self.stamp += 1;
        let key = format!("k{}", self.stamp);
        self.is_member(node, space) && self.world.put_key(node, &id, &format!("doc{document}"), &key)
    }

    pub(super) fn edit_document(&mut self, node: usize, space: usize, document: usize) -> bool {
        let name = format!("doc{document}");
        let Ok(path) = RelPath::new(name.as_bytes()) else { return false };
        let there = self.world.directory(node, &dir(space)).and_then(|vfs| vfs.get(&path));
        let Some(Ok(Value::Object(mut keys))) = there.map(|text| serde_json::from_slice(&text)) else {
            return false;
        };
        self.stamp += 1;
        keys.insert(format!("typed{}", self.stamp), node.into());
        let (text, mut written) = (Value::Object(keys).to_string(), false);
        // A power cut could otherwise leave a text that only a person can correct.
        self.world.edit(node, &dir(space), &[&name], |vfs| {
            written = vfs.put(&path, text.as_bytes());
            vfs.must_last(&path);
            written &= vfs.sync().is_ok();
        });
        written
    }
}
