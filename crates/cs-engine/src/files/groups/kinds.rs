//! The kinds of groups, as data: which paths belong to a group, what each one is for, and in which
//! order they change.
//!
//! The sources are gitrepository-layout(5), and "How To Corrupt An SQLite Database File".

use std::collections::BTreeSet;

use Role::{Note, Object, Setting, State};
use cs_folder::{Content, RelPath, is_within};
use minicbor::{Decode, Encode};

/// A kind of group. The *root* of a group is the path that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Kind {
    /// The root is the git directory. If its name is `.git`, the files around it are the working
    /// tree.
    #[n(0)]
    Git,
    /// The root is the database file.
    #[n(1)]
    Sqlite,
}

/// What a path is for in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Two devices that change such paths are in conflict.
    State,
    /// State refers to it. One more never harms, so a decision keeps those of all sides.
    Object,
    /// It describes the state, and is never a conflict of its own.
    Note,
    /// A person writes it. It can be a conflict of its own, like any file.
    Setting,
    /// It syncs and merges like any file, except while the state changes.
    Working,
}

/// When a path is written. Each step refers only to earlier ones. Deletions follow in reverse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Data,
    /// Git uses a pack as soon as its index is there.
    PackIndex,
    Lookup,
    WorkingTree,
    Refs,
    Head,
    Notes,
    /// A journal fits only one state of its database. So it leaves before the database changes.
    Journal,
}

/// The role of a path, and its place in the order.
pub(super) type Part = (Role, Step);

pub(super) const WORKING: Part = (Role::Working, Step::WorkingTree);

/// Where a repository keeps the refs that lost a conflict.
const RESCUED: &str = "refs/cosync";

/// The paths of a git directory. The first row that holds a path counts. A `*` stands for any
/// bytes. All other paths, such as the index and the reflogs, are notes.
const GIT: [(&str, Part); 29] = [
    ("objects/info", (Note, Step::Lookup)),
    ("objects/pack/multi-pack-index*", (Note, Step::Lookup)),
    ("objects/pack/*.idx", (Object, Step::PackIndex)),
    ("objects", (Object, Step::Data)),
    ("lfs", (Object, Step::Data)),
    ("sharedindex.*", (Object, Step::Data)),
    (RESCUED, (Object, Step::Refs)),
    ("logs/refs/cosync", (Object, Step::Notes)),
    // Editors fetch in the background, and the next fetch restores these.
    ("refs/remotes", (Note, Step::Refs)),
    ("refs/prefetch", (Note, Step::Refs)),
    ("refs", (State, Step::Refs)),
    ("packed-refs", (State, Step::Refs)),
    ("reftable/tables.list", (State, Step::Head)),
    ("reftable", (State, Step::Refs)),
    ("shallow", (State, Step::Lookup)),
    ("HEAD", (State, Step::Head)),
    ("MERGE_HEAD", (State, Step::Head)),
    ("CHERRY_PICK_HEAD", (State, Step::Head)),
    ("REVERT_HEAD", (State, Step::Head)),
    ("rebase-*", (State, Step::Head)),
    ("sequencer", (State, Step::Head)),
    ("config", (Setting, Step::Lookup)),
    ("config.worktree", (Setting, Step::Lookup)),
    ("commondir", (Setting, Step::Lookup)),
    ("description", (Setting, Step::Lookup)),
    ("hooks", (Setting, Step::Lookup)),
    ("info/refs", (Note, Step::Notes)),
    ("info", (Setting, Step::Lookup)),
    ("logs", (Note, Step::Notes)),
];

/// The files that git creates while it changes a repository.
const GIT_LOCKS: [&str; 4] = ["index.lock", "HEAD.lock", "packed-refs.lock", "reftable/tables.list.lock"];

/// The endings that SQLite adds to the name of a database. The `-shm` file is no member: the first
/// program that opens the database makes it again.
const JOURNALS: [&[u8]; 2] = [b"-wal", b"-journal"];

/// The size of a database is a multiple of its page size, which is a multiple of this.
const PAGE_MIN: u64 = 512;

pub(super) const DOT_GIT: &[u8] = b".git";

impl Kind {
    /// Returns the part that a path has in the group at `root`. `None` if it is no member.
    pub(super) fn part(self, root: &RelPath, path: &RelPath) -> Option<Part> {
        if cs_folder::is_reserved(path) {
            return None;
        }
        let rest = path.as_bytes().strip_prefix(root.as_bytes());
        match (self, rest) {
            (Self::Sqlite, Some([])) => Some((State, Step::Data)),
            (Self::Sqlite, rest) => JOURNALS.contains(&rest?).then_some((State, Step::Journal)),
            (Self::Git, Some([])) => Some((Object, Step::Data)),
            (Self::Git, Some([b'/', inner @ ..])) => (!inner.ends_with(b".lock")).then(|| git_part(inner)),
            (Self::Git, _) => {
                let is_around = root.parent().is_none_or(|top| top != *path && top.holds(path));
                (root.name() == DOT_GIT && is_around).then_some(WORKING)
            }
        }
    }

    /// Returns the file without which there is no group.
    pub(super) fn anchor(self, root: &RelPath) -> Option<RelPath> {
        match self {
            Self::Git => RelPath::under(Some(root), b"HEAD").ok(),
            Self::Sqlite => Some(root.clone()),
        }
    }

    /// Returns the paths at and below which the members are, without the working tree.
    pub(super) fn inner(self, root: &RelPath) -> Vec<Option<RelPath>> {
        let journals = JOURNALS.iter().filter(|_| self == Self::Sqlite);
        let journals = journals.filter_map(|ending| RelPath::new([root.as_bytes(), ending].concat()).ok());
        std::iter::once(root.clone()).chain(journals).map(Some).collect()
    }

    /// Returns the paths at and below which all members are. `None` is the whole folder.
    pub(super) fn whole(self, root: &RelPath) -> Vec<Option<RelPath>> {
        if self == Self::Git && root.name() == DOT_GIT { vec![root.parent()] } else { self.inner(root) }
    }

    /// Returns the directories with the refs that lost a conflict.
    pub(super) fn rescued(self, root: &RelPath) -> Vec<Option<RelPath>> {
        let dir = RelPath::under(Some(root), RESCUED.as_bytes()).ok().filter(|_| self == Self::Git);
        dir.into_iter().map(Some).collect()
    }

    /// Returns the files that show that a program uses the group: by being open, and by existing. A submodule
    /// or worktree has locks of its own, which count if it has one of the `changing` paths.
    pub(super) fn signs_of_use<'a>(
        self,
        root: &RelPath,
        changing: impl Iterator<Item = &'a RelPath>,
    ) -> (Vec<RelPath>, Vec<RelPath>) {
        if self == Self::Sqlite {
            return (vec![root.clone()], Vec::new());
        }
        let inside = changing.filter(|path| root.holds(path));
        let (mut dirs, mut locks) = (BTreeSet::from([&b""[..]]), Vec::new());
        for inner in inside.filter_map(|path| path.as_bytes().get(root.as_bytes().len() + 1..)) {
            dirs.insert(cs_merge::git::locate(inner).0);
            locks.extend(cs_merge::git::holds_refs(inner).then(|| [inner, b".lock"].concat()));
        }
        locks.extend(dirs.iter().flat_map(|dir| GIT_LOCKS.map(|name| [dir, name.as_bytes()].concat())));
        (Vec::new(), locks.iter().filter_map(|lock| RelPath::under(Some(root), lock).ok()).collect())
    }

    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::Git => "git repository",
            Self::Sqlite => "SQLite database",
        }
    }
}

/// Returns the git directory whose `HEAD` a path is.
pub(super) fn repository_of_head(path: &RelPath) -> Option<RelPath> {
    if path.name() != b"HEAD" {
        return None;
    }
    let root = path.parent().filter(|root| root.name().ends_with(DOT_GIT))?;
    // A submodule or a remote may have a name that ends in `.git`, and so may a working tree.
    let is_outer = |name: &[u8]| name == DOT_GIT || name.ends_with(DOT_GIT) && root.name() != DOT_GIT;
    let is_inside = root.components().rev().skip(1).any(is_outer);
    (!is_inside).then_some(root)
}

/// Returns the bare repository of any name whose refs a path holds. `has` tells whether a path exists.
pub(super) fn repository_of_ref(path: &RelPath, has: impl Fn(&RelPath) -> bool) -> Option<RelPath> {
    let is_store = |it: &RelPath| matches!(it.name(), b"refs" | b"packed-refs" | b"reftable");
    let root = path.ancestors().chain([path.clone()]).find(is_store)?.parent()?;
    let has_entry = |name: &&[u8]| RelPath::under(Some(&root), name).is_ok_and(|it| has(&it));
    let is_inside = root.components().any(|name| name.ends_with(DOT_GIT));
    (!is_inside && [&b"HEAD"[..], b"objects", b"config"].iter().all(has_entry)).then_some(root)
}

/// Returns the database whose journal a path would be, by its name.
pub(super) fn database_of_journal(path: &RelPath) -> Option<RelPath> {
    RelPath::new(JOURNALS.iter().find_map(|ending| path.as_bytes().strip_suffix(*ending))?).ok()
}

/// Whether a file consists of whole pages. An encrypted database has no other sign.
pub(super) fn has_pages(content: &Content) -> bool {
    content.size() > 0 && content.size().is_multiple_of(PAGE_MIN)
}

/// Returns the roots of the groups that may have a path as a member, the innermost first.
pub(super) fn possible_roots(path: &RelPath) -> impl Iterator<Item = RelPath> {
    let above = std::iter::successors(Some(path.parent()), |dir| Some(dir.as_ref()?.parent()));
    let above = above.flat_map(|dir| [dir.clone(), RelPath::under(dir.as_ref(), DOT_GIT).ok()]);
    [Some(path.clone()), database_of_journal(path)].into_iter().chain(above).flatten()
}

/// Whether git replaces a path in its ordinary work, as it does with refs, logs and the index. A directory with a name
/// such as `site.git` may be a working tree, so only the paths of the table count there.
pub(crate) fn is_upkeep(path: &RelPath) -> bool {
    path.ancestors().filter(|root| root.name().ends_with(DOT_GIT)).any(|root| {
        let inner = &path.as_bytes()[root.as_bytes().len() + 1..];
        let part = if root.name() == DOT_GIT { Some(git_part(inner)) } else { listed_part(inner) };
        matches!(part, Some((State | Note, _)))
    })
}

/// Returns the part of a path inside a git directory.
fn git_part(inner: &[u8]) -> Part {
    listed_part(inner).unwrap_or((Note, Step::Notes))
}

fn listed_part(inner: &[u8]) -> Option<Part> {
    let (_, rest) = cs_merge::git::locate(inner);
    GIT.iter().find(|(pattern, _)| fits(pattern, rest)).map(|(_, part)| *part)
}

fn fits(pattern: &str, inner: &[u8]) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => inner.starts_with(start.as_bytes()) && inner.ends_with(end.as_bytes()),
        None => is_within(inner, pattern.as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> RelPath {
        RelPath::new(text).unwrap()
    }

    #[test]
    fn each_path_of_a_repository_has_its_role() {
        let cases = [
            ("p/.git/HEAD", Some(State)),
            ("p/.git/refs/heads/objects", Some(State)),
            ("p/.git/refs/remotes/origin/HEAD", Some(Note)),
            ("p/.git/logs/HEAD", Some(Note)),
            ("p/.git/index", Some(Note)),
            ("p/.git/objects/ab/cdef", Some(Object)),
            ("p/.git/modules/lib/x/refs/heads/main", Some(State)),
            ("p/.git/modules/config/logs/HEAD", Some(Note)),
            ("p/.git/worktrees/fix/HEAD", Some(State)),
            ("p/.git/hooks/pre-commit", Some(Setting)),
            ("p/.gitignore", Some(Role::Working)),
            ("p/Cargo.lock", Some(Role::Working)),
            ("p/.git/refs/heads/main.lock", None),
            ("p/.git/.cosync", None),
            ("p", None),
            ("q/file", None),
        ];
        for (member, role) in cases {
            let part = Kind::Git.part(&path("p/.git"), &path(member));
            assert_eq!(part.map(|(role, _)| role), role, "{member}");
        }
        assert_eq!(Kind::Git.part(&path("bare.git"), &path("next-to-it")), None);
    }

    /// A note ends with its state, also if it has never been in the folder.
    #[test]
    fn no_file_that_can_wait_for_consent_is_a_note() {
        let names =
            ["config", "config.worktree", "commondir", "hooks/update", "rebase-merge/git-rebase-todo"];
        for dir in ["", "worktrees/fix/", "modules/lib/"] {
            for member in names.map(|name| path(&format!(".git/{dir}{name}"))) {
                assert!(cs_folder::git_may_run(&path(".git"), &member, None), "{member}");
                assert_ne!(Kind::Git.part(&path(".git"), &member).unwrap().0, Note, "{member}");
            }
        }
    }

    #[test]
    fn only_the_outermost_git_directory_is_a_group() {
        let root = |head| repository_of_head(&path(head));
        assert_eq!(root("name.git/.git/HEAD"), Some(path("name.git/.git")));
        assert_eq!(root("bare.git/HEAD"), Some(path("bare.git")));
        assert_eq!([root(".git/modules/x.git/HEAD"), root(".git/logs/HEAD")], [None, None]);
    }
}
