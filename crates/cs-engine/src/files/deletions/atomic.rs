//! Finds paths that must be kept or deleted together. A file belongs to its journals and locks, and
//! a repository to everything in it. If only some of them stayed, the data would be damaged.

use cs_folder::RelPath;

/// The endings that programs add to the name of a file for its journals and locks.
const COMPANIONS: [&[u8]; 4] = [b"-wal", b"-shm", b"-journal", b".lock"];

/// Directories whose files only make sense together.
const REPOSITORIES: [&[u8]; 5] = [b".git", b".hg", b".svn", b".jj", b".bzr"];

/// Returns the file that a journal or lock belongs to, by its name.
pub(crate) fn main_file(path: &RelPath) -> Option<RelPath> {
    let name = path.name();
    let office_lock = || name.strip_prefix(b".~lock.").and_then(|rest| rest.strip_suffix(b"#"));
    let main = COMPANIONS.iter().find_map(|suffix| name.strip_suffix(*suffix)).or_else(office_lock)?;
    RelPath::under(path.parent().as_ref(), main).ok()
}

/// Returns the repository that a path is in: a directory like `.git`, or one whose name ends in
/// `.git`.
pub(crate) fn repository(path: &RelPath) -> Option<RelPath> {
    let is_one = |name: &[u8]| REPOSITORIES.contains(&name) || name.ends_with(b".git");
    path.ancestors().find(|above| is_one(above.name()))
}

/// Returns the repository or main file that this path belongs to, or else the path itself. Paths
/// with the same result are kept or deleted together.
pub(crate) fn whole(path: &RelPath) -> RelPath {
    repository(path).or_else(|| main_file(path)).unwrap_or_else(|| path.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journals_and_locks_belong_to_their_file_and_files_to_their_repository() {
        let cases = [
            ("a/db-wal", "a/db"),
            ("db-journal", "db"),
            ("db", "db"),
            (".~lock.text.odt#", "text.odt"),
            ("p/.git/objects/ab/cd", "p/.git"),
            ("p/.git/index.lock", "p/.git"),
            ("bare.git/HEAD", "bare.git"),
            (".gitignore", ".gitignore"),
            ("-wal", "-wal"),
            ("a/.lock", "a/.lock"),
        ];
        for (path, expected) in cases {
            let path = RelPath::new(path).unwrap();
            assert_eq!(whole(&path), RelPath::new(expected).unwrap());
        }
    }
}
