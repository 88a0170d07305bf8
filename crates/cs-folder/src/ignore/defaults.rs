//! The default list: files that only make sense on the device that made them.

use std::sync::LazyLock;

use super::Patterns;
use crate::{Kind, RelPath, Vfs};

/// The default list, in the syntax of an ignore file. A pattern without `/` at its end matches only
/// files and links. SQLite's `NAME-shm` next to a file `NAME` belongs to the list too.
pub const DEFAULT_LIST: &str = include_str!("defaults.txt");

/// The patterns for files, and those for directories.
static PATTERNS: LazyLock<[Patterns; 2]> = LazyLock::new(|| {
    [false, true].map(|is_dir| Patterns::parse(DEFAULT_LIST.lines().filter(|it| it.ends_with('/') == is_dir)))
});

/// Returns whether the list names a path. Does not check the directories above it.
pub(super) fn names(vfs: &impl Vfs, path: &[u8], is_dir: bool) -> bool {
    let [files, dirs] = &*PATTERNS;
    if is_dir { dirs.verdict(path, true) } else { files.verdict(path, false) }.is_some()
        || !is_dir && is_shared_memory(vfs, path)
}

/// Returns whether a file is SQLite's index of a write-ahead log. SQLite builds it again if it is
/// missing. The name alone would also match programs, such as `test-shm`.
fn is_shared_memory(vfs: &impl Vfs, path: &[u8]) -> bool {
    let database = path.strip_suffix(b"-shm").and_then(|path| RelPath::new(path).ok());
    database.is_some_and(|path| vfs.stat(&path).is_ok_and(|stat| stat.kind == Kind::File))
}
