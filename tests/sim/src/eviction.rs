//! Machines without room for old versions. They remove each one as early as the node allows.
//!
//! A real node waits for minutes or days first, so a mistake in what it protects is rarely seen.
//! Here the world checks every removal: a machine may only lose a content that a user has replaced.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{MemVfs, RelPath, Vfs, unpack_old_files};
use cs_identity::SpaceId;

use crate::Violation;
use crate::world::World;

/// Longer than any warning before a removal, in milliseconds.
const AFTER_NOTICE_MS: u64 = 2 * 24 * 3600 * 1000;

/// The first line of a file that a script wrote. Only a patch gives two contents the same.
type Stamp = String;

/// The contents that scripts wrote, and what users did to them.
#[derive(Debug, Default)]
pub(crate) struct Stamps {
    /// The contents that each path has had.
    written: BTreeMap<RelPath, BTreeSet<Stamp>>,
    /// The contents that a user has overwritten, deleted, renamed or decided against.
    replaced: BTreeSet<Stamp>,
    /// The renames by users, each as its new and its old path.
    renames: BTreeSet<(RelPath, RelPath)>,
    /// How far the time of removals is ahead of the clocks, in milliseconds. It grows with each.
    ahead_ms: u64,
}

impl Stamps {
    /// Runs an edit of a user, and notes the contents that it takes from their paths.
    pub(crate) fn watch(&mut self, vfs: &MemVfs, edit: impl FnOnce(&MemVfs)) {
        let (before, contents) = (in_folder(vfs), vfs.contents());
        edit(vfs);
        let after = in_folder(vfs);
        let is_patched = |(path, _): &&(RelPath, Stamp)| vfs.get(path).as_ref() != Some(&contents[path].2);
        self.replaced.extend(before.intersection(&after).filter(is_patched).map(|(_, stamp)| stamp.clone()));
        self.replaced.extend(before.difference(&after).map(|(_, stamp)| stamp.clone()));
        for (to, stamp) in after.difference(&before) {
            let old = before.difference(&after).filter(|(_, left)| left == stamp);
            self.renames.extend(old.map(|(from, _)| (to.clone(), from.clone())));
        }
        for (path, stamp) in after {
            self.written.entry(path).or_default().insert(stamp);
        }
    }

    /// Notes that a user decided a conflict. That may replace any content that the path has had,
    /// or that may have followed a rename of its file or directory.
    pub(crate) fn decided(&mut self, path: &str) {
        let (mut names, mut next) = (BTreeSet::new(), Vec::from_iter(RelPath::new(path).ok()));
        while let Some(name) = next.pop() {
            if names.insert(name.clone()) {
                next.extend(self.renames.iter().filter(|(to, _)| *to == name).map(|(_, from)| from.clone()));
                next.extend(self.written.keys().filter(|other| other.name() == name.name()).cloned());
            }
        }
        self.replaced.extend(names.iter().filter_map(|name| self.written.get(name)).flatten().cloned());
    }
}

impl World {
    /// Leaves the folders of all machines no room for old versions. Call this before any is opened.
    pub fn evict_at_once(&mut self) {
        self.ledger.stamps = Some(Stamps::default());
    }

    /// Removes all old versions that a folder may remove, if it has no room for them. Returns
    /// whether there were any.
    pub(crate) fn evict(&mut self, node: usize, space: SpaceId, unix_ms: u64) -> bool {
        let Some(stamps) = &mut self.ledger.stamps else { return false };
        let process = self.machines[node].process.as_mut();
        let Some(open) = process.and_then(|process| process.folders.get_mut(&space)) else { return false };
        let vfs = open.runner.vfs().clone();
        let before = in_kept(&vfs);
        if before.is_empty() {
            return false;
        }
        // The first call warns, and the second removes.
        for _ in 0..2 {
            stamps.ahead_ms += AFTER_NOTICE_MS;
            open.runner.expire(unix_ms + stamps.ahead_ms);
        }
        let after = in_kept(&vfs);
        let is_there = |stamp: &Stamp| in_folder(&vfs).iter().any(|(_, there)| there == stamp);
        let lost = before.difference(&after).find(|it| !stamps.replaced.contains(*it) && !is_there(it));
        if let Some(stamp) = lost.cloned() {
            self.blame(Violation::Evicted { node, stamp });
        }
        before != after
    }
}

fn stamp(bytes: &[u8]) -> Option<Stamp> {
    let line = bytes.split(|byte| *byte == b'\n').next()?;
    String::from_utf8(line.to_vec()).ok().filter(|line| line.starts_with("stamp "))
}

fn in_folder(vfs: &MemVfs) -> BTreeSet<(RelPath, Stamp)> {
    vfs.contents().into_iter().filter_map(|(path, (.., bytes))| Some((path, stamp(&bytes)?))).collect()
}

fn in_kept(vfs: &MemVfs) -> BTreeSet<Stamp> {
    let mut vfs = vfs.clone();
    if vfs.stat(&RelPath::new(".cosync/kept/packs").expect("a plain path")).is_ok() {
        vfs = vfs.copy();
        vfs.clear_faults();
        vfs.set_capacity(u64::MAX);
        unpack_old_files(&vfs).expect("the copy has room");
    }
    let kept = RelPath::new(".cosync/kept").expect("a plain path");
    let names = vfs.list(Some(&kept)).unwrap_or_default().into_iter();
    names.filter_map(|(name, _)| stamp(&vfs.get(&RelPath::under(Some(&kept), &name).ok()?)?)).collect()
}
