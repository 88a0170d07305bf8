//! Finds the group of a path.

use std::collections::BTreeMap;

use cs_folder::RelPath;

use crate::files::groups::kinds::{self, Kind, Part, WORKING};

/// The groups of a space, by their roots.
#[derive(Debug, Default)]
pub(super) struct Roots {
    kinds: BTreeMap<RelPath, Kind>,
    /// The `.git` file of each linked worktree, with the git directory that it names.
    links: BTreeMap<RelPath, Link>,
}

#[derive(Debug)]
struct Link {
    /// The names on the way to the worktree's entry. They may begin above the folder.
    target: Vec<Vec<u8>>,
    /// The root of the repository, if it is in the folder.
    root: Option<RelPath>,
}

impl Roots {
    pub(super) fn get(&self, root: &RelPath) -> Option<(&RelPath, Kind)> {
        self.kinds.get_key_value(root).map(|(root, kind)| (root, *kind))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&RelPath, Kind)> {
        self.kinds.iter().map(|(root, kind)| (root, *kind))
    }

    pub(super) fn add(&mut self, root: RelPath, kind: Kind) {
        self.kinds.insert(root, kind);
        self.links.values_mut().for_each(|link| link.resolve(&self.kinds));
    }

    /// Notes the text of a `.git` file (gitrepository-layout(5)). Returns the root that it leads to.
    pub(super) fn link(&mut self, file: RelPath, text: &[u8]) -> Option<RelPath> {
        self.links.remove(&file);
        let named = text.strip_prefix(b"gitdir: ")?.trim_ascii_end();
        let is_relative = named.starts_with(b".");
        let above = file.components().rev().skip(1).filter(|_| is_relative);
        let mut target: Vec<Vec<u8>> = above.map(Vec::from).collect();
        target.reverse();
        for name in named.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." => _ = target.pop()?,
                _ => target.push(name.into()),
            }
        }
        let mut link = Link { target, root: None };
        link.resolve(&self.kinds);
        self.links.entry(file).or_insert(link).root.clone()
    }

    /// Returns the innermost group that has a path as a member.
    pub(super) fn find(&self, path: &RelPath) -> Option<(&RelPath, Kind, Part)> {
        if self.kinds.is_empty() {
            return None;
        }
        for near in kinds::possible_roots(path) {
            if let Some((root, kind)) = self.get(&near) {
                let part = kind.part(root, path);
                // A lock file in a git directory is not a working file of an outer repository.
                if part.is_some() || kind == Kind::Git && root.holds(path) {
                    return Some((root, kind, part?));
                }
            } else if let Some(root) = self.links.get(&near).and_then(|link| link.root.as_ref())
                && Kind::Git.part(&near, path).is_some()
            {
                return Some((root, Kind::Git, WORKING));
            }
        }
        None
    }

    /// Returns the paths at and below which all members of a group are. `None` is the whole folder.
    pub(super) fn whole(&self, root: &RelPath) -> Vec<Option<RelPath>> {
        let mut tops = self.kinds.get(root).map(|kind| kind.whole(root)).unwrap_or_default();
        for (file, _) in self.links.iter().filter(|(_, link)| link.root.as_ref() == Some(root)) {
            let is_inside = tops.iter().any(|top| top.as_ref().is_none_or(|top| top.holds(file)));
            tops.extend(file.parent().filter(|_| !is_inside).map(Some));
        }
        tops
    }

    /// Returns the `.git` files that name the entry of a worktree.
    pub(super) fn links_to(&self, root: &RelPath, entry: &RelPath) -> impl Iterator<Item = &RelPath> {
        let names = move |link: &Link| {
            link.root.as_ref() == Some(root) && link.target.last().is_some_and(|name| name == entry.name())
        };
        self.links.iter().filter(move |(_, link)| names(link)).map(|(file, _)| file)
    }
}

impl Link {
    /// The folder has another place on each device. So the longest end of the target counts that is a root.
    fn resolve(&mut self, kinds: &BTreeMap<RelPath, Kind>) {
        let [root @ .., dir, _] = &self.target[..] else { return };
        let mut ends = (0..root.len()).filter_map(|at| RelPath::new(root.get(at..)?.join(&b'/')).ok());
        self.root = ends.find(|end| dir == b"worktrees" && kinds.get(end) == Some(&Kind::Git));
    }
}
