//! Releases private files when a user of this device takes their pattern out.
//!
//! Much else changes an ignore file: cosync itself, a checkout, a backup, or an editor that empties it
//! while it saves. In any doubt the files stay private, and a command releases them.

use std::collections::BTreeSet;

use crate::disk::{Lodging, Vfs};
use crate::ignore::file::File;
use crate::ignore::git_dirs::HEAD;
use crate::ignore::patterns::steps;
use crate::ignore::private::is_dir;
use crate::ignore::tracked::is_checked_out;
use crate::ignore::{IgnoreRules, file_in};
use crate::index::Index;
use crate::values::{Content, IndexError, RESERVED, RelPath, Stat, is_ignore_file, is_reserved, own};

/// An ignore file counts as saved when it has not changed for this many milliseconds.
const SAVED_MS: u64 = 1_000;

/// An editor makes its new file within this many nanoseconds of its rename.
const SAVING_NS: u64 = 200_000_000;

/// Some disks round times to this many nanoseconds.
pub(crate) const COARSE_NS: u64 = 2_000_000_000;

/// A change of an ignore file that may be a user's.
#[derive(Debug)]
pub(super) struct Edit {
    before: File,
    /// When that was saved, in Unix nanoseconds, or 0.
    saved_ns: i64,
    /// When it is judged, in Unix milliseconds, if the file still has this stat.
    due: Option<(u64, Option<Stat>)>,
    /// The private paths that a rename has brought since. The ignore file may have come with them.
    pub(super) arrived: BTreeSet<RelPath>,
}

impl Edit {
    /// Begins the edit of the ignore file in `dir`, which has the stat `now`.
    pub(super) fn new(index: &mut Index, dir: &[u8], before: File, now: Option<Stat>) -> Self {
        // The rules of the last run have no stat. A crash can leave the index ahead of them.
        let indexed = || index.entry(&file_in(dir)?).ok()??.stat.filter(|it| Some(*it) != now);
        let saved_ns = before.read_from.or_else(indexed).map_or(0, |stat| match stat.ctime_ns {
            0 => stat.mtime_ns,
            ctime_ns => ctime_ns.min(stat.mtime_ns),
        });
        Self { before, saved_ns, due: None, arrived: BTreeSet::new() }
    }
}

impl IgnoreRules {
    /// Returns when the next edit must be judged.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.edits.values().filter_map(|edit| Some(edit.due?.0)).min()
    }

    /// Notes that any ignore file may have come from a backup.
    pub(crate) fn doubt_edits(&mut self) {
        self.edits.clear();
    }

    /// Judges the edits that are complete. Returns the paths that they have released.
    pub(crate) fn release_by_edits(&mut self, vfs: &impl Vfs, unix_ms: u64) -> Vec<RelPath> {
        let mut released = Vec::new();
        for (dir, mut edit) in std::mem::take(&mut self.edits) {
            let Some(path) = file_in(&dir) else { continue };
            let stat = vfs.stat(&path).ok();
            let changed_ms =
                stat.map_or(unix_ms, |stat| unix_ms.min((stat.mtime_ns / 1_000_000).unsigned_abs()));
            let due_ms = edit.due.filter(|(_, was)| *was == stat).map_or(changed_ms + SAVED_MS, |(at, _)| at);
            if unix_ms < due_ms && !self.private.below(None).is_empty() {
                edit.due = Some((due_ms, stat));
                self.edits.insert(dir, edit);
                continue;
            }
            let Some(now) = self.now.inner.get(&dir).filter(|it| it.read_from == stat && it.fault.is_none())
            else {
                continue;
            };
            let top = path.parent().filter(|_| !is_reserved(&path));
            let is_taken_out = |private: &RelPath| {
                let rest =
                    private.as_bytes().get(top.as_ref().map_or(0, |_| dir.len() + 1)..).unwrap_or_default();
                let inner = [rest, b"/", HEAD].concat();
                let is_dir = is_dir(vfs, private);
                let head = self.git_dirs.has(private.as_bytes()).then_some((&inner[..], false));
                steps(rest, is_dir).chain(head).any(|(step, is_dir)| {
                    let verdicts = [&edit.before, now].map(|file| file.patterns.verdict(step, is_dir));
                    matches!(verdicts, [Some(true), None] | [Some(true) | None, Some(false)])
                })
            };
            let mut paths = self.private.below(top.as_ref());
            paths.retain(|private| is_taken_out(private) && !edit.arrived.contains(private));
            let may_be_foreign = || {
                stat.is_some_and(is_brought_back)
                    || self.has_other_writer(vfs, &path)
                    || is_checked_out(vfs, &path, edit.saved_ns, self.is_by_editor(vfs, &path, &edit))
            };
            if !paths.is_empty() && (is_reserved(&path) || !may_be_foreign()) {
                released.extend(paths);
            }
        }
        released.iter().for_each(|path| self.private.release(path));
        released
    }

    /// Whether a file was written in place, or saved by a rename. git deletes a file, and makes a new one.
    fn is_by_editor(&self, vfs: &impl Vfs, path: &RelPath, edit: &Edit) -> bool {
        let Some((is, created_ns)) = vfs.stat(path).ok().zip(vfs.created_ns(path)) else { return false };
        edit.before.read_from.is_some_and(|was| was.inode == is.inode && created_ns <= was.ctime_ns)
            || self.saved_ns.get(path).is_some_and(|at| at.abs_diff(created_ns) <= SAVING_NS)
    }

    /// Whether a file also belongs to another shared folder, such as that of guests.
    pub(crate) fn has_other_writer(&self, vfs: &impl Vfs, path: &RelPath) -> bool {
        let is_shared =
            |dir| RelPath::under(Some(&dir), RESERVED.as_bytes()).is_ok_and(|it| vfs.stat(&it).is_ok());
        let mut own_files = vfs.list(Some(&own(&[]))).into_iter().flatten();
        !self.now.outer.is_empty()
            || path.ancestors().any(is_shared)
            || own_files.any(|(name, _)| Lodging::at(&own(&[&name])).is_some())
    }
}

/// Whether a file got its place long after it was written: by a rename, or from a backup.
fn is_brought_back(stat: Stat) -> bool {
    stat.ctime_ns > stat.mtime_ns && stat.ctime_ns.abs_diff(stat.mtime_ns) > COARSE_NS
}

/// Records an ignore file that cosync is about to write. The index is committed before the file is placed.
pub(crate) fn note_coming(index: &mut Index, path: &RelPath, content: &Content) -> Result<(), IndexError> {
    match content {
        Content::File { size, mtime_ns, .. } if is_ignore_file(path) => {
            index.put_meta(&key(path), [size.to_le_bytes(), mtime_ns.to_le_bytes()].as_flattened())
        }
        _ => Ok(()),
    }
}

/// Whether an ignore file may be the one of [`note_coming`].
pub(super) fn is_placed(index: &mut Index, path: &RelPath, stat: &Stat) -> bool {
    let Ok(noted) = index.meta(&key(path)) else { return true };
    let [size, mtime_ns] = noted.as_deref().unwrap_or_default().as_chunks().0 else { return false };
    u64::from_le_bytes(*size) == stat.size
        && i64::from_le_bytes(*mtime_ns).abs_diff(stat.mtime_ns) <= COARSE_NS
}

fn key(path: &RelPath) -> String {
    format!("placed {path}")
}
