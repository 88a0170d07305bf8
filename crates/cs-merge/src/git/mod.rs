//! Merges the refs of a git repository by name and value, whatever files hold them.
//!
//! Loose refs, `packed-refs` and reftables are read and written here, also those of submodules and
//! linked worktrees. Git itself is never run. The sources are gitrepository-layout(5),
//! git-pack-refs(1) and git's `technical/reftable`.
//!
//! ```
//! use cs_merge::git::{Files, Repository, Sides};
//!
//! let line = |digit: &str| format!("{}\n", digit.repeat(40));
//! let read = |files: &[(&str, String)]| {
//!     let files: Files = files.iter().map(|(path, text)| (Vec::from(*path), text.clone().into())).collect();
//!     Repository::read(files).expect("it has no reftable")
//! };
//! let base = read(&[("refs/heads/main", line("1"))]);
//! let committed = read(&[("refs/heads/main", line("2"))]);
//! let packed = read(&[("packed-refs", format!("{} refs/heads/main\n", "1".repeat(40)))]);
//! let sides = Sides::new(vec![committed, packed], |_, _| base.clone());
//! assert_eq!(sides.merge(false).unwrap().files[&b"refs/heads/main"[..]], line("2").as_bytes());
//! ```

mod merge;
mod reftable;
mod sides;
mod store;

use std::collections::BTreeMap;

pub use merge::Combined;
pub use sides::Sides;
use store::Store;

/// Files of a git directory, by their paths inside it.
pub type Files = BTreeMap<Vec<u8>, Vec<u8>>;

/// Directories whose entries are git directories of their own.
const NESTED: [&[u8]; 2] = [b"modules", b"worktrees"];

/// The other directories of a git directory. The name of a submodule ends before one of them.
const LAYOUT: [&[u8]; 12] = [
    b"branches",
    b"hooks",
    b"info",
    b"lfs",
    b"logs",
    b"objects",
    b"rebase-apply",
    b"rebase-merge",
    b"refs",
    b"reftable",
    b"rr-cache",
    b"sequencer",
];

/// Splits a path into the innermost git directory, with its last slash, and the rest. That directory
/// is empty unless the path belongs to a submodule or a linked worktree.
#[must_use]
pub fn locate(path: &[u8]) -> (&[u8], &[u8]) {
    let (mut start, mut is_name) = (0, false);
    for component in path.split_inclusive(|byte| *byte == b'/') {
        let Some(name) = component.strip_suffix(b"/") else { break };
        let is_nested = !is_name && NESTED.contains(&name);
        if !is_name && !is_nested && (start == 0 || LAYOUT.contains(&name)) {
            break;
        }
        (start, is_name) = (start + component.len(), is_nested);
    }
    path.split_at(start)
}

/// Whether a file of a git directory holds refs. Reflogs do not.
#[must_use]
pub fn holds_refs(path: &[u8]) -> bool {
    let (_, rest) = locate(path);
    matches!(rest, b"HEAD" | b"packed-refs") || rest.starts_with(b"refs/") || rest.starts_with(b"reftable/")
}

/// The refs and reflogs of one state of a repository.
#[derive(Clone, Debug, Default)]
pub struct Repository(BTreeMap<Vec<u8>, Store>);

impl Repository {
    /// Reads all files that [hold refs](holds_refs), and any reflogs. `None` if a reftable is missing
    /// or damaged, or has more than 64 MiB of records.
    #[must_use]
    pub fn read(files: Files) -> Option<Self> {
        let mut dirs: BTreeMap<Vec<u8>, Files> = BTreeMap::new();
        for (path, bytes) in files {
            let (dir, rest) = locate(&path);
            dirs.entry(dir.to_vec()).or_default().insert(rest.to_vec(), bytes);
        }
        dirs.into_iter().map(|(dir, files)| Some((dir, Store::read(files)?))).collect::<Option<_>>().map(Self)
    }

    /// Returns the value of a ref for people, such as `main at 1a2b3c4 (commit: Mend the roof)`. The
    /// note is from its reflog.
    #[must_use]
    pub fn describe(&self, path: &[u8]) -> String {
        let (dir, name) = locate(path);
        let Some(value) = self.value(dir, name) else { return "none".to_owned() };
        let branch = value.strip_prefix(b"ref: ");
        let object = branch.map_or(Some(value), |branch| self.value(common_dir(dir), branch));
        let object =
            object.map_or("no commit".into(), |it| String::from_utf8_lossy(it.get(..7).unwrap_or(it)));
        let branch = branch.map(|it| String::from_utf8_lossy(it.strip_prefix(b"refs/heads/").unwrap_or(it)));
        let note = self.0.get(dir).and_then(|store| store.last_note(name));
        let note = note.map(|it| format!(" ({it})")).unwrap_or_default();
        format!("{}{object}{note}", branch.map(|it| format!("{it} at ")).unwrap_or_default())
    }

    fn value(&self, dir: &[u8], name: &[u8]) -> Option<&[u8]> {
        self.0.get(dir)?.refs.get(name).map(Vec::as_slice)
    }
}

/// Returns the git directory that has the branches of another one. They differ for a linked worktree.
fn common_dir(dir: &[u8]) -> &[u8] {
    let name_at = dir.iter().rev().skip(1).position(|byte| *byte == b'/').map(|back| dir.len() - 1 - back);
    name_at.and_then(|at| dir.get(..at)?.strip_suffix(b"worktrees/")).unwrap_or(dir)
}
