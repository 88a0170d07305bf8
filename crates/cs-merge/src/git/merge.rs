//! Chooses the value of each ref.
//!
//! A *checkout* is a `HEAD` together with the commit that it leads to. An index and a working tree fit only
//! one. So a checkout comes from one side, also if the sides have committed to different branches.

use std::collections::{BTreeMap, BTreeSet};

use crate::git::store::{Logs, Store};
use crate::git::{Files, Repository, Sides, common_dir, holds_refs};

const HEAD: &[u8] = b"HEAD";

/// Its reflog is a list of its own, which must match the ref.
const STASH: &[u8] = b"refs/stash";

/// Where the refs that lost a decision stay.
const RESCUED: &[u8] = b"refs/cosync/";

/// Refs whose value nobody has to choose: those that the next fetch restores, and rescued ones.
const REPLACEABLE: [&[u8]; 3] = [b"refs/remotes/", b"refs/prefetch/", RESCUED];

/// The result of a merge.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Combined {
    /// All files that hold refs, and the reflogs that the sides were read with.
    pub files: Files,
    /// For each git directory whose checkouts differ, the side that its index and working tree must
    /// come from. The keys are those of [`locate`](super::locate).
    pub checkouts: BTreeMap<Vec<u8>, usize>,
}

/// A git directory, and a ref in it.
type Name<'a> = (&'a [u8], &'a [u8]);

impl Sides<Repository> {
    /// Merges the refs. A changed ref survives its deletion. If the repository `is_bare`, its `HEAD` is a
    /// ref like any other.
    ///
    /// # Errors
    /// The paths of the refs that have two new values, or whose names exclude each other.
    pub fn merge(&self, is_bare: bool) -> Result<Combined, Vec<Vec<u8>>> {
        let choice = Choice::new(self, is_bare, None);
        if !choice.disputed.is_empty() {
            return Err(choice.disputed.iter().map(|(dir, name)| [*dir, name].concat()).collect());
        }
        choice.write(None).ok_or_else(|| vec![b"reftable".to_vec()])
    }

    /// Merges the refs, and takes all checkouts and disputed refs from the side `kept`. The refs that
    /// each other side loses stay below `refs/cosync/LABEL/`, with its label. `None` if a reftable would be
    /// too large.
    #[must_use]
    pub fn decide(&self, is_bare: bool, kept: usize, labels: &[String]) -> Option<Combined> {
        Choice::new(self, is_bare, Some(kept)).write(Some((kept, labels)))
    }
}

/// The side from which each ref comes.
struct Choice<'a> {
    all: &'a Sides<Repository>,
    refs: BTreeMap<Name<'a>, usize>,
    checkouts: BTreeMap<&'a [u8], usize>,
    disputed: BTreeSet<Name<'a>>,
}

impl<'a> Choice<'a> {
    fn new(all: &'a Sides<Repository>, is_bare: bool, kept: Option<usize>) -> Self {
        let mut choice =
            Self { all, refs: BTreeMap::new(), checkouts: BTreeMap::new(), disputed: BTreeSet::new() };
        let stores = all.sides().iter().flat_map(|side| &side.0);
        let names: BTreeSet<Name<'a>> =
            stores.flat_map(|(dir, store)| store.refs.keys().map(|name| (&dir[..], &name[..]))).collect();
        names.iter().for_each(|name| choice.choose_ref(*name, kept));
        for (dir, _) in names.iter().filter(|(dir, name)| *name == HEAD && !(is_bare && dir.is_empty())) {
            choice.choose_checkout(dir, kept);
        }
        for &(dir, name) in names.iter().filter(|(_, name)| *name != HEAD && !name.starts_with(b"refs/")) {
            choice.refs.extend(choice.checkouts.get(dir).map(|side| ((dir, name), *side)));
        }
        choice.refs.retain(|(dir, name), side| all.sides()[*side].value(dir, name).is_some());
        choice.part_names(kept);
        choice
    }

    fn value(&self, side: usize, (dir, name): Name<'_>) -> Option<&'a [u8]> {
        self.all.sides()[side].value(dir, name)
    }

    fn choose_ref(&mut self, at @ (dir, name): Name<'a>, kept: Option<usize>) {
        let mut current = self.all.current(|side| side.value(dir, name));
        current.retain(|side| self.value(*side, at).is_some());
        let needs_person = name == HEAD || name.starts_with(b"refs/") && !is_replaceable(name);
        if current.len() > 1 && needs_person {
            self.disputed.insert(at);
        }
        let kept =
            kept.filter(|kept| current.iter().any(|side| self.value(*side, at) == self.value(*kept, at)));
        self.refs.extend(kept.or(current.first().copied()).map(|side| (at, side)));
    }

    fn choose_checkout(&mut self, dir: &'a [u8], kept: Option<usize>) {
        let branch =
            |side: &'a Repository| Some((common_dir(dir), side.value(dir, HEAD)?.strip_prefix(b"ref: ")?));
        let checkout = |side: &'a Repository| {
            Some((side.value(dir, HEAD)?, branch(side).and_then(|(dir, name)| side.value(dir, name))))
        };
        let sides = self.all.sides();
        let mut current = self.all.current(checkout);
        if current.len() > 1 && common_dir(dir) != dir {
            // A device that lacks a worktree removes its entry.
            current.retain(|side| checkout(&sides[*side]).is_some());
        }
        let side = kept.filter(|kept| checkout(&sides[*kept]).is_some()).unwrap_or(current[0]);
        if sides.iter().any(|other| checkout(other) != checkout(&sides[side])) {
            self.checkouts.insert(dir, side);
        }
        if current.len() > 1 {
            self.disputed.insert((dir, HEAD));
        }
        self.refs.insert((dir, HEAD), side);
        if let Some(branch) = branch(&sides[side]) {
            let merged = self.refs.insert(branch, side).and_then(|other| self.value(other, branch));
            if merged != self.value(side, branch) {
                self.disputed.insert(branch);
            }
        }
    }

    /// Finds pairs such as `a` and `a/b`, which git does not allow, and drops one of them.
    fn part_names(&mut self, kept: Option<usize>) {
        for inner @ (dir, name) in self.refs.keys().copied().collect::<Vec<_>>() {
            let mut above = (0..name.len()).filter(|at| name[*at] == b'/').map(|at| (dir, &name[..at]));
            if let Some(outer) = above.find(|outer| self.refs.contains_key(outer)) {
                let has_inner = self.value(kept.unwrap_or(0), inner).is_some();
                self.refs.remove(if has_inner { &outer } else { &inner });
                self.disputed.extend([outer, inner].into_iter().filter(|_| !is_replaceable(name)));
            }
        }
    }

    fn write(&self, rescue: Option<(usize, &[String])>) -> Option<Combined> {
        let dirs: BTreeSet<&[u8]> = self.refs.keys().map(|(dir, _)| *dir).collect();
        let mut stores: BTreeMap<&[u8], Store> =
            dirs.into_iter().map(|dir| Some((dir, self.store(dir)?))).collect::<Option<_>>()?;
        if let Some((kept, labels)) = rescue {
            let others = self.all.sides().iter().zip(labels).enumerate().filter(|(side, _)| *side != kept);
            others.for_each(|(_, (side, label))| keep_lost(side, label, &mut stores));
        }
        let mut files = Files::new();
        for (dir, store) in stores {
            let own = || self.all.sides().iter().filter_map(|side| side.0.get(dir));
            let is_same =
                |it: &&Store| it.refs == store.refs && it.logs == store.logs && it.files == store.files;
            let written = match own().find(is_same) {
                Some(same) => same.files.clone(),
                None => store.write(|name| own().all(|it| it.files.contains_key(name)))?,
            };
            files.extend(written.into_iter().map(|(path, bytes)| ([dir, &path].concat(), bytes)));
        }
        Some(Combined {
            files,
            checkouts: self.checkouts.iter().map(|(dir, side)| (dir.to_vec(), *side)).collect(),
        })
    }

    /// Returns the merged store of a git directory, with the files of a side that has changed them.
    fn store(&self, dir: &'a [u8]) -> Option<Store> {
        let of = |side: &'a Repository| side.0.get(dir);
        // One side may have migrated to another format.
        let formats = self.all.current(|side| of(side).map(Store::is_reftable));
        let is_reftable = formats
            .into_iter()
            .chain(0..self.all.sides().len())
            .find_map(|side| of(&self.all.sides()[side]))?
            .is_reftable();
        let fits = |store: &&Store| store.is_reftable() == is_reftable;
        let stores = || self.all.sides().iter().filter_map(of).filter(fits);
        let bulk = |side| {
            let files = of(side).into_iter().flat_map(|store| &store.files);
            files
                .filter(|(path, _)| holds_refs(path) && !path.starts_with(b"refs/") && *path != HEAD)
                .collect::<Vec<_>>()
        };
        let first = self
            .all
            .current(bulk)
            .into_iter()
            .filter_map(|side| of(&self.all.sides()[side]))
            .chain(stores())
            .find(fits)?;
        let chosen = self.refs.range((dir, &[][..])..).take_while(|((of, _), _)| *of == dir);
        Some(Store {
            refs: chosen
                .filter_map(|(at, side)| Some((at.1.to_vec(), self.value(*side, *at)?.to_vec())))
                .collect(),
            logs: self.logs(dir, is_reftable),
            peeled: stores().flat_map(|store| store.peeled.clone()).collect(),
            header: stores().filter_map(|store| store.header).max_by_key(|header| header.newest),
            files: first.files.clone(),
        })
    }

    /// Returns the reflogs. One that several sides have changed gets the entries of all, and ends with those
    /// of the side that its ref comes from.
    fn logs(&self, dir: &'a [u8], is_reftable: bool) -> Logs {
        let mut logs = Logs::new();
        for (&(_, name), &last) in self.refs.range((dir, &[][..])..).take_while(|((of, _), _)| *of == dir) {
            let log = |side: &'a Repository| {
                side.0.get(dir).filter(|it| it.is_reftable() == is_reftable)?.logs.get(name)
            };
            let mut current = self.all.current(log);
            current.sort_by_key(|side| log(&self.all.sides()[*side]) == log(&self.all.sides()[last]));
            let current: Vec<_> =
                current.into_iter().filter_map(|side| log(&self.all.sides()[side])).collect();
            let Some((own, others)) = current.split_last() else { continue };
            let theirs: BTreeSet<&Vec<u8>> =
                others.iter().copied().flatten().filter(|_| name != STASH).collect();
            let (common, new) = own.split_at(own.iter().take_while(|entry| theirs.contains(entry)).count());
            let mut seen: BTreeSet<&Vec<u8>> = own.iter().collect();
            let added =
                others.iter().copied().flatten().filter(|entry| theirs.contains(entry) && seen.insert(entry));
            logs.insert(name.to_vec(), common.iter().chain(added).chain(new).cloned().collect());
        }
        logs
    }
}

fn is_replaceable(name: &[u8]) -> bool {
    REPLACEABLE.iter().any(|start| name.starts_with(start))
}

/// Copies the refs of a side that the merged stores lack, and its checkouts, with their reflogs.
fn keep_lost(side: &Repository, label: &str, merged: &mut BTreeMap<&[u8], Store>) {
    for (dir, store) in &side.0 {
        let common = common_dir(dir);
        for (name, value) in &store.refs {
            let stays = merged.get(&dir[..]).is_some_and(|it| it.refs.get(name) == Some(value));
            let is_lost = name == HEAD || !stays && name.starts_with(b"refs/") && !is_replaceable(name);
            let object =
                value.strip_prefix(b"ref: ").map_or(Some(&value[..]), |branch| side.value(common, branch));
            let (true, Some(object), Some(target)) = (is_lost, object, merged.get_mut(common)) else {
                continue;
            };
            let short = name.strip_prefix(b"refs/").unwrap_or(name);
            let copy = [RESCUED, label.as_bytes(), b"/", &dir[common.len()..], short].concat();
            let log = store.logs.get(name).filter(|_| store.is_reftable() == target.is_reftable());
            target.logs.extend(log.map(|log| (copy.clone(), log.clone())));
            target.refs.insert(copy, object.to_vec());
        }
    }
}
