//! Finds the paths of the default list that git tracks. They are synced, since a repository without
//! them shows them as deleted.
//!
//! Only the index files are read. git itself is never run: its hooks and settings may be a peer's.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};
use sha2::Sha256;

use crate::disk::Vfs;
use crate::disk::vfs::read_whole;
use crate::ignore::defaults::may_name;
use crate::ignore::git_dirs::{DOT_GIT, above};
use crate::ignore::git_index::{GitEntry, read_entries};
use crate::values::{Kind, RelPath, Stat};

/// The largest index that is read. It has room for about two million paths.
const INDEX_MAX: u64 = 256 << 20;

/// The largest `.git` file that is read. It has one path.
const LINK_MAX: u64 = 4096;

/// The most bytes of paths that are remembered for one working tree. It bounds the memory that an
/// index of a peer can take.
const PATHS_MAX: usize = 16 << 20;

/// The working trees in which the default list has named a path, by their top. `None` is the folder.
#[derive(Debug, Default)]
pub(super) struct Tracked(BTreeMap<Option<RelPath>, WorkingTree>);

#[derive(Debug)]
struct WorkingTree {
    index: RelPath,
    /// `None` if the index is missing, or must be read again.
    read_from: Option<Stat>,
    /// The tracked paths that the list may keep out, and the listed directories above them.
    paths: BTreeSet<Vec<u8>>,
}

impl Tracked {
    /// Returns whether a repository around a path tracks it, or something below it.
    pub(super) fn has(&mut self, vfs: &impl Vfs, path: &[u8]) -> bool {
        let tops = above(path).filter_map(|dir| RelPath::new(dir).ok()).map(Some);
        tops.chain([None]).any(|top| self.at(vfs, top).is_some_and(|tree| tree.paths.contains(path)))
    }

    /// Returns the tops of the working trees in which a change of this file may track other paths.
    pub(super) fn changed_by(&self, file: &RelPath) -> Vec<Option<RelPath>> {
        let dot_git = match file.name() {
            DOT_GIT => return vec![file.parent()],
            b"index" => file.parent().filter(|dir| dir.name() == DOT_GIT),
            _ => return Vec::new(),
        };
        let known = self.0.iter().filter(|(_, tree)| tree.index == *file).map(|(top, _)| top.clone());
        BTreeSet::from_iter(known.chain(dot_git.map(|dir| dir.parent()))).into_iter().collect()
    }

    /// Returns the working tree with this top, if there is one. Reads its index if that has changed.
    fn at(&mut self, vfs: &impl Vfs, top: Option<RelPath>) -> Option<&WorkingTree> {
        let Some(index) = index_of(vfs, top.as_ref()) else {
            self.0.remove(&top);
            return None;
        };
        let stat = vfs.stat(&index).ok();
        if self.0.get(&top).is_none_or(|tree| tree.index != index || tree.read_from != stat) {
            let paths = listed_paths(vfs, top.as_ref(), &index);
            let read_from = stat.filter(|_| paths.is_some());
            self.0.insert(top.clone(), WorkingTree { index, read_from, paths: paths.unwrap_or_default() });
        }
        self.0.get(&top)
    }
}

/// Returns the path of the index of a working tree. Submodules and linked worktrees have a file
/// `.git` that names their git directory (gitrepository-layout(5)).
pub(crate) fn index_of(vfs: &impl Vfs, top: Option<&RelPath>) -> Option<RelPath> {
    let dot_git = RelPath::under(top, DOT_GIT).ok()?;
    if vfs.stat(&dot_git).ok()?.kind == Kind::Dir {
        return RelPath::under(Some(&dot_git), b"index").ok();
    }
    let text = read_whole(vfs, &dot_git, LINK_MAX)?;
    let target = text.strip_prefix(b"gitdir: ")?.trim_ascii_end();
    let is_absolute = matches!(target, [b'/', ..] | [_, b':', b'/', ..]);
    let mut names: Vec<&[u8]> =
        top.filter(|_| !is_absolute).into_iter().flat_map(RelPath::components).collect();
    for name in target.split(|byte| *byte == b'/').chain([&b"index"[..]]) {
        match name {
            b"" | b"." => {}
            b".." => _ = names.pop()?,
            _ => names.push(name),
        }
    }
    // The folder has another place on each device. So only the end of an absolute path counts.
    let mut ends = (0..names.len()).filter_map(|at| RelPath::new(names.get(at..)?.join(&b'/')).ok());
    if is_absolute { ends.find(|end| end.parent().is_some() && vfs.stat(end).is_ok()) } else { ends.next() }
}

/// Returns [`WorkingTree::paths`]. `None` if the index cannot be read from the disk.
///
/// All paths of a shared index count, also those that the split index has removed since.
fn listed_paths(vfs: &impl Vfs, top: Option<&RelPath>, index: &RelPath) -> Option<BTreeSet<Vec<u8>>> {
    let (mut paths, mut room) = (BTreeSet::new(), PATHS_MAX);
    // The paths are sorted, so most have the directory of the one before.
    let (mut last_dir, mut listed_dirs) = (Vec::new(), Vec::new());
    let mut add = |entry: GitEntry<'_>| {
        let Ok(path) = RelPath::under(top, entry.path) else { return };
        let path = path.as_bytes();
        let dir = above(path).last().unwrap_or_default();
        if dir != last_dir {
            last_dir = dir.to_vec();
            listed_dirs = above(path).skip_while(|dir| !may_name(dir, true)).map(<[u8]>::len).collect();
        }
        // A submodule is an entry too, and a directory on the disk.
        if !listed_dirs.is_empty() || may_name(path, false) || may_name(path, true) {
            for kept in listed_dirs.iter().filter_map(|len| path.get(..*len)).chain([path]) {
                if kept.len() <= room && paths.insert(kept.to_vec()) {
                    room -= kept.len();
                }
            }
        }
    };
    visit_index(vfs, index, &mut add)?;
    Some(paths)
}

/// Calls `visit` with each entry, those of a shared index last. Returns
/// whether a tree object has exactly these entries. `None` if the index cannot be read from the disk.
pub(crate) fn visit_index(
    vfs: &impl Vfs,
    index: &RelPath,
    visit: &mut dyn FnMut(GitEntry<'_>),
) -> Option<bool> {
    let bytes = read_whole(vfs, index, INDEX_MAX)?;
    let stated = read_entries(&bytes, visit).unwrap_or_default();
    if stated.shared.iter().all(|byte| *byte == 0) {
        return Some(stated.is_tree);
    }
    let name = format!("sharedindex.{}", HEXLOWER.encode(stated.shared));
    let shared = RelPath::under(index.parent().as_ref(), name.as_bytes()).ok()?;
    read_entries(&read_whole(vfs, &shared, INDEX_MAX)?, visit);
    // The split index may have replaced any of these entries.
    Some(false)
}

/// Whether git may have written a small file since `known_ns`: it is at work, or its index has these bytes or another
/// state from after that time. An edit of that state does not undo what git has changed.
/// `git restore` and `git apply` note nothing. So any bytes that git has count, unless an editor has saved them.
pub(super) fn is_checked_out(vfs: &impl Vfs, path: &RelPath, known_ns: i64, is_by_editor: bool) -> bool {
    let Some(bytes) = read_whole(vfs, path, INDEX_MAX) else { return true };
    let blob = [format!("blob {}\0", bytes.len()).as_bytes(), &bytes].concat();
    let names = [Sha1::digest(&blob).to_vec(), Sha256::digest(&blob).to_vec()];
    let changed_ns = |file: &RelPath| vfs.stat(file).ok().map(|stat| stat.mtime_ns);
    path.ancestors().map(Some).chain([None]).any(|top| {
        let Some(index) = index_of(vfs, top.as_ref()) else { return false };
        let is_locked =
            RelPath::under(index.parent().as_ref(), b"index.lock").is_ok_and(|it| vfs.stat(&it).is_ok());
        let is_index_newer = changed_ns(&index) >= changed_ns(path);
        let mut is_noted = false;
        visit_index(vfs, &index, &mut |entry| {
            let has_these_bytes = is_index_newer && names.iter().any(|name| name == entry.object);
            is_noted |= (has_these_bytes || entry.mtime_ns > known_ns)
                && RelPath::under(top.as_ref(), entry.path).as_ref() == Ok(path);
        });
        is_locked || is_noted || !is_by_editor && has_object(vfs, &index, &names)
    })
}

/// Whether the repository of an index may have an object with one of these names (gitrepository-layout(5)).
fn has_object(vfs: &impl Vfs, index: &RelPath, names: &[Vec<u8>]) -> bool {
    let is_loose = |objects: &RelPath, name: &[u8]| {
        let file = format!("{}/{}", HEXLOWER.encode(&name[..1]), HEXLOWER.encode(&name[1..]));
        RelPath::under(Some(objects), file.as_bytes()).is_ok_and(|it| vfs.stat(&it).is_ok())
    };
    let is_packed = |objects: &RelPath| {
        let Ok(dir) = RelPath::under(Some(objects), b"pack") else { return false };
        let files = vfs.list(Some(&dir)).into_iter().flatten().map(|(name, _)| name);
        let lists =
            files.filter(|it| it.ends_with(b".idx")).filter_map(|it| RelPath::under(Some(&dir), &it).ok());
        let has_name = |list: Vec<u8>| names.iter().any(|name| list.windows(name.len()).any(|it| it == name));
        lists.map(|list| read_whole(vfs, &list, INDEX_MAX)).any(|list| list.is_none_or(has_name))
    };
    // The index of a linked working tree is two levels below the git directory.
    let git_dirs = std::iter::successors(index.parent(), |dir| dir.parent()?.parent()).take(2);
    git_dirs
        .filter_map(|dir| RelPath::under(Some(&dir), b"objects").ok())
        .any(|objects| names.iter().any(|name| is_loose(&objects, name)) || is_packed(&objects))
}
