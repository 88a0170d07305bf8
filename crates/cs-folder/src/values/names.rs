//! The names in a folder that have a meaning for cosync.

use crate::values::RelPath;
use crate::values::traits::is_skipped;

/// The name of the ignore files. They are synced like any other file, so all members ignore the
/// same paths.
pub const IGNORE_FILE: &str = ".cosyncignore";

/// The path of the ignore file that applies only on this device.
pub const LOCAL_IGNORE_FILE: &str = ".cosync/ignore";

/// The private directory of a shared folder. It is never synced, wherever it is.
pub const RESERVED: &str = ".cosync";

/// Returns whether a path is an ignore file, in any directory.
pub fn is_ignore_file(path: &RelPath) -> bool {
    path.name() == IGNORE_FILE.as_bytes()
}

/// Returns whether a path is a `.cosync` directory, or inside one, at any depth. Another shared
/// folder may have been copied into this one.
pub fn is_reserved(path: &RelPath) -> bool {
    path.components().any(|name| match name.is_ascii() {
        true => name.eq_ignore_ascii_case(RESERVED.as_bytes()),
        // APFS also finds the name with a long s, and HFS+ with characters that it skips.
        false => std::str::from_utf8(name).is_ok_and(|name| {
            let letters = name.chars().filter(|it| !is_skipped(*it)).flat_map(char::to_uppercase);
            letters.eq(RESERVED.chars().map(|it| it.to_ascii_uppercase()))
        }),
    })
}

/// The file in [`RESERVED`] in which a node notes the IDs of the folder's space and device.
pub const SPACE_FILE: &str = "space";

pub(crate) const TMP: &[u8] = b"tmp";

pub(crate) const KEPT: &[u8] = b"kept";

pub(crate) const MARKER: &[u8] = b"folder";

/// Returns a path in `.cosync`. Panics if the names do not form a valid path.
pub(crate) fn own(names: &[&[u8]]) -> RelPath {
    let path = [&[RESERVED.as_bytes()], names].concat().join(&b'/');
    RelPath::new(path).expect("own names are short and plain")
}

/// Returns the path in `kept/` for a source.
pub(crate) fn kept_path(source: u64) -> RelPath {
    own(&[KEPT, format!("{source:016x}").as_bytes()])
}

/// Programs add these endings to the name of a file for its backup, or while they write it.
const SAVING_ENDINGS: [&str; 9] = ["~", ".bak", ".backup", ".orig", ".old", ".new", ".tmp", ".temp", ".part"];

pub(crate) fn has_saving_ending(path: &RelPath) -> bool {
    let name = path.name().to_ascii_lowercase();
    SAVING_ENDINGS.iter().any(|ending| name.ends_with(ending.as_bytes()))
}

/// What SQLite adds to the name of a database for its shared memory and its journals.
pub(crate) const JOURNAL_ENDINGS: [&[u8]; 3] = [b"-shm", b"-wal", b"-journal"];

/// Returns the database to which a journal or a shared memory belongs by its name.
pub(crate) fn database_of(path: &[u8]) -> Option<RelPath> {
    JOURNAL_ENDINGS.iter().find_map(|it| RelPath::new(path.strip_suffix(*it)?).ok())
}

/// The entries of a git directory that can name programs (gitrepository-layout(5), git-rebase(1)).
pub(crate) const GIT_CONTROLS: [&str; 5] =
    ["config", "config.worktree", "commondir", "hooks", "rebase-merge"];

/// Whether a path would be at or below one of [`GIT_CONTROLS`] in a git directory.
pub(crate) fn controls_git(path: &RelPath) -> bool {
    path.components().any(|name| GIT_CONTROLS.contains(&&*folded(name)))
}

/// Returns the one spelling of all names that some disk takes for the same.
pub(crate) fn folded(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name);
    if name.is_ascii() {
        return name.to_ascii_lowercase();
    }
    name.chars()
        .filter(|it| !is_skipped(*it))
        .flat_map(char::to_uppercase)
        .flat_map(char::to_lowercase)
        .collect()
}
