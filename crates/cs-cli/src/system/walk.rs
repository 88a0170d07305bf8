//! Lists what is below a directory. It opens no file, and follows no link.

use std::fs::{self, DirEntry};
use std::path::Path;

use cs_folder::{RESERVED, RelPath};

/// Returns each entry with its path from `top`, the upper levels first. Leaves out `.cosync`, and
/// directories that cannot be read.
pub(crate) fn below(top: &Path) -> impl Iterator<Item = (RelPath, DirEntry)> {
    let (mut waiting, mut entries) = (std::collections::VecDeque::new(), fs::read_dir(top).ok());
    std::iter::from_fn(move || {
        loop {
            let Some(Ok(entry)) = entries.as_mut().and_then(Iterator::next) else {
                entries = fs::read_dir(waiting.pop_front()?).ok();
                continue;
            };
            if let Some(path) = RelPath::inside(top, &entry.path()).filter(|_| entry.file_name() != RESERVED)
            {
                if is_dir(&entry) {
                    waiting.push_back(entry.path());
                }
                return Some((path, entry));
            }
        }
    })
}

pub(crate) fn is_dir(entry: &DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_dir())
}
