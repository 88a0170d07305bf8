//! The default list: files that only make sense on the device that made them.

use std::sync::LazyLock;

use crate::disk::Vfs;
use crate::ignore::Patterns;
use crate::ignore::git_dirs::name_of;
use crate::values::{Kind, RelPath};

/// The default list, in the syntax of an ignore file. A pattern without `/` at its end matches only
/// files and links. SQLite's `NAME-shm` next to a file `NAME` belongs to the list too.
pub const DEFAULT_LIST: &str = concat!(
    include_str!("programs.txt"),
    include_str!("temporary.txt"),
    include_str!("git.txt"),
    include_str!("views.txt")
);

/// Why the list names a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Listed {
    /// A program or a disk keeps its own state there.
    Program,
    /// It is a lock or a temporary object of git.
    Git,
    /// It only describes other files, for a file manager or a NAS.
    View,
    /// It has the name of a temporary file. A user may have chosen that name too.
    Temporary,
}

/// The ending of SQLite's index of a write-ahead log. SQLite builds that again if it is missing.
pub(crate) const SHARED_MEMORY: &[u8] = b"-shm";

/// The patterns for files and for directories in each part. The first part that matches counts.
static PARTS: LazyLock<[(Listed, [Patterns; 2]); 4]> = LazyLock::new(|| {
    let parse = |text: &str| {
        [false, true].map(|is_dir| Patterns::parse(text.lines().filter(|it| it.ends_with('/') == is_dir)))
    };
    [
        (Listed::Git, parse(include_str!("git.txt"))),
        (Listed::Program, parse(include_str!("programs.txt"))),
        (Listed::View, parse(include_str!("views.txt"))),
        (Listed::Temporary, parse(include_str!("temporary.txt"))),
    ]
});

/// Returns why the list names a path. Does not check the directories above it.
pub(super) fn names(vfs: &impl Vfs, path: &[u8], is_dir: bool) -> Option<Listed> {
    // The ending alone would also match programs, such as `test-shm`.
    let is_shared_memory = || {
        let database = path.strip_suffix(SHARED_MEMORY).and_then(|path| RelPath::new(path).ok());
        // A database may have been renamed or removed without it.
        let is_named = |path: &RelPath| {
            [&b".db"[..], b".sqlite", b".sqlite3"].iter().any(|it| path.name().ends_with(it))
        };
        database
            .is_some_and(|path| is_named(&path) || vfs.stat(&path).is_ok_and(|stat| stat.kind == Kind::File))
    };
    by_pattern(path, is_dir).or_else(|| (!is_dir && is_shared_memory()).then_some(Listed::Program))
}

/// The same as [`names`], for a path in a git directory. There, users choose the names of refs and
/// submodules. But no ref begins with `.` or has a `~` (git-check-ref-format(1)).
pub(super) fn names_in_git_dir(path: &[u8], is_dir: bool) -> Option<Listed> {
    let may_be_ref = || !name_of(path).starts_with(b".") && !name_of(path).contains(&b'~');
    match by_pattern(path, is_dir)? {
        Listed::Git => Some(Listed::Git),
        listed if is_dir => (listed == Listed::View).then_some(listed),
        listed => (!may_be_ref()).then_some(listed),
    }
}

/// Returns whether [`names`] could name a path, whatever is on the disk.
pub(super) fn may_name(path: &[u8], is_dir: bool) -> bool {
    by_pattern(path, is_dir).is_some() || path.ends_with(SHARED_MEMORY)
}

fn by_pattern(path: &[u8], is_dir: bool) -> Option<Listed> {
    let matches =
        |[files, dirs]: &[Patterns; 2]| if is_dir { dirs } else { files }.verdict(path, is_dir).is_some();
    PARTS.iter().find(|(_, patterns)| matches(patterns)).map(|(listed, _)| *listed)
}
