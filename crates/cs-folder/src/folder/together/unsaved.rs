//! Finds the working files that git could not give back.
//!
//! Only the index is read. A file counts as committed if it has the bytes of its entry, and nothing is staged.
//! In doubt it does not: after a filter such as LFS, with other line ends, or with a split index.

use std::collections::{BTreeMap, BTreeSet};

use sha1::{Digest, Sha1};
use sha2::Sha256;

use super::Terms;
use crate::disk::{Vfs, VfsFile};
use crate::folder::Folder;
use crate::ignore::{GitEntry, index_of, visit_index};
use crate::values::{Content, FolderError, RelPath};

/// Returns the files and links among the paths of the terms that git does not hold as they demand.
pub(super) fn unsaved<F: Vfs>(folder: &mut Folder<F>, terms: &Terms) -> Result<Vec<RelPath>, FolderError> {
    let all = terms.unless_untracked.iter().map(|path| (path, false));
    let mut by_dir: BTreeMap<Option<RelPath>, Vec<Asked<'_>>> = BTreeMap::new();
    for (path, must_match) in all.chain(terms.unless_uncommitted.iter().map(|path| (path, true))) {
        if let Some(content @ (Content::File { .. } | Content::Symlink { .. })) =
            folder.index.entry(path)?.map(|entry| entry.content)
        {
            by_dir.entry(path.parent()).or_default().push(Asked { path, content, must_match });
        }
    }
    let mut by_tree: BTreeMap<_, Vec<Asked<'_>>> = BTreeMap::new();
    for (dir, asked) in by_dir {
        let mut tops = std::iter::successors(Some(dir), |dir| Some(dir.as_ref()?.parent()));
        let tree = tops.find_map(|top| Some((index_of(&folder.vfs, top.as_ref())?, top)));
        by_tree.entry(tree).or_default().extend(asked);
    }
    let mut unsaved = Vec::new();
    for (tree, asked) in by_tree {
        let held =
            tree.map(|(index, top)| held(&folder.vfs, &index, top.as_ref(), &asked)).unwrap_or_default();
        unsaved.extend(asked.iter().map(|it| it.path).filter(|path| !held.contains(path)).cloned());
    }
    Ok(unsaved)
}

struct Asked<'a> {
    path: &'a RelPath,
    content: Content,
    /// Whether git must have these very bytes, and not just the path.
    must_match: bool,
}

/// Returns the paths that one index holds.
fn held<'a>(
    vfs: &impl Vfs,
    index: &RelPath,
    top: Option<&RelPath>,
    asked: &[Asked<'a>],
) -> BTreeSet<&'a RelPath> {
    let mut objects: BTreeMap<&RelPath, Option<Vec<u8>>> = asked.iter().map(|it| (it.path, None)).collect();
    let mut note = |GitEntry { path, object, .. }: GitEntry<'_>| {
        if let Some(found) = RelPath::under(top, path).ok().and_then(|path| objects.get_mut(&path)) {
            *found = Some(object.to_vec());
        }
    };
    let is_tree = visit_index(vfs, index, &mut note) == Some(true);
    let is_held = |it: &&Asked<'a>| match &objects[it.path] {
        Some(_) if !it.must_match => true,
        Some(object) if is_tree && object.len() == Sha1::output_size() => is_blob::<Sha1>(vfs, it, object),
        Some(object) if is_tree => is_blob::<Sha256>(vfs, it, object),
        _ => false,
    };
    asked.iter().filter(is_held).map(|it| it.path).collect()
}

/// Whether a file or link has this object name (gitformat-loose(5)).
fn is_blob<H: Digest>(vfs: &impl Vfs, asked: &Asked<'_>, object: &[u8]) -> bool {
    let begun = |size: u64| H::new_with_prefix(format!("blob {size}\0"));
    if let Content::Symlink { target } = &asked.content {
        return begun(target.len() as u64).chain_update(target).finalize()[..] == *object;
    }
    let Ok(file) = vfs.open(asked.path) else { return false };
    let (mut hasher, mut buffer, mut at) = (begun(asked.content.size()), vec![0; 1 << 16], 0);
    while let Ok(len @ 1..) = file.read_at(at, &mut buffer) {
        hasher.update(&buffer[..len]);
        at += len as u64;
    }
    hasher.finalize()[..] == *object
}
