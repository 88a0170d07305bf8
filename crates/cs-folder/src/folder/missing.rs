//! Decides why a path is missing. This is the only rule for deletions.
//!
//! The user of this device deleted a path only if all of this is true:
//! - The index shows that this folder held it.
//! - No ignore file names it, or named it during the last scan. All of them can be used.
//! - The folder could read the directory that had it.
//! - It is not a placeholder of a cloud, here or at another path.
//! - The folder is still the same directory, not a copy or a restored backup.
//!
//! Other missing paths stay on the other devices, also those that this disk cannot hold (NODE-105).

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::{Vfs, stubs};
use crate::folder::Folder;
use crate::folder::renames::renamed_last_at;
use crate::folder::scan::placeholders::NOT_LOCAL;
use crate::folder::scan::{Scan, Sink};
use crate::folder::spelling::composed;
use crate::index::Index;
use crate::index::record::Entry;
use crate::values::{Content, FolderError, Forms, Kind, RESERVED, RelPath, Stat, VfsError, Why, is_reserved};

/// Why a path of the index is missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Absence {
    /// It is not missing.
    Present,
    /// A user removed it, or gave it another name.
    Deleted,
    /// It was lost, but nobody deleted it. Other devices must send it again.
    Lost,
    /// The folder cannot see it, or does not sync it.
    Unseen(Why),
}

/// The paths that a scan has not found. Those below them are read from the index page by page.
#[derive(Debug, Default)]
pub(crate) struct Missing {
    /// Each path, with the path at or below it from which on all were returned.
    tops: BTreeMap<RelPath, Option<RelPath>>,
    /// The rest of a page.
    put_back: Vec<RelPath>,
    /// The paths that wait until the scan has read its large files.
    pub(crate) later: BTreeSet<RelPath>,
}

impl Missing {
    /// Adds a path and everything below it.
    pub(crate) fn add(&mut self, top: RelPath) {
        self.tops.insert(top, None);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tops.is_empty() && self.put_back.is_empty()
    }

    /// Takes the last paths, in order.
    fn next_page(&mut self, index: &mut Index) -> Result<Option<Vec<RelPath>>, FolderError> {
        const PAGE: usize = if cfg!(test) { 3 } else { 256 };
        let mut page = std::mem::take(&mut self.put_back);
        while page.len() < PAGE
            && let Some((top, end)) = self.tops.pop_last()
        {
            let paths = index.last_below(&top, end.as_ref(), PAGE)?;
            if paths.len() == PAGE {
                self.tops.insert(top, paths.first().cloned());
            }
            page.extend(paths);
        }
        page.sort();
        page.dedup();
        Ok(Some(page).filter(|page| !page.is_empty()))
    }
}

impl<F: Vfs> Folder<F> {
    /// Decides why `path` is missing, if it is. `entry` is its entry in the index.
    pub(crate) fn absence(&self, path: &RelPath, entry: &Entry) -> Absence {
        let is_dir = entry.content == Content::Dir;
        if is_reserved(path) {
            return Absence::Unseen(Why::Reserved);
        }
        if self.rules.ignores_at_any_depth(path, is_dir) {
            return Absence::Unseen(Why::Ignored);
        }
        if self.rules.is_stopped(path) {
            return Absence::Unseen(Why::UnusableRules);
        }
        match stubs::stat(&self.vfs, path) {
            Ok(_) if !self.folds_names || self.is_spelled(path) => return Absence::Present,
            // The disk finds it with another spelling, so it was renamed. The scan reports the new
            // name.
            Ok(_) => return Absence::Deleted,
            Err(VfsError::NotFound) => {}
            Err(VfsError::NotDirectory) if self.is_linked_away(path) => {
                return Absence::Unseen(Why::LinkedAway);
            }
            Err(VfsError::NotDirectory) => {}
            Err(error) => return Absence::Unseen(Why::Disk(error)),
        }
        let was_ignored = || self.rules.ignored_before(path, is_dir);
        if entry.is_present() && (self.is_replaced || self.has_missed_freeing || was_ignored()) {
            Absence::Lost
        } else {
            Absence::Deleted
        }
    }

    /// Returns whether each directory lists exactly the name that the path has.
    pub(crate) fn is_spelled(&self, path: &RelPath) -> bool {
        path.ancestors().all(|above| self.vfs.is_listed(&above)) && self.vfs.is_listed(path)
    }

    /// Returns whether a path that the disk finds, and the index lacks, is only another spelling of
    /// a different path.
    pub(crate) fn is_taken(&mut self, path: &RelPath) -> Result<bool, FolderError> {
        if !self.folds_names {
            return Ok(false);
        }
        // A disk may list a name in decomposed form, while the index has it as it was written.
        let composed = composed(path).map(|twin| self.index.entry(&twin)).transpose()?.flatten();
        let is_found = |entry: Entry| entry.is_present() && self.vfs.traits().forms != Forms::Distinct;
        Ok(composed.is_some_and(is_found) || !self.is_spelled(path))
    }

    /// Returns whether a directory has no entry except the `.cosync` of an inner shared folder.
    pub(crate) fn is_hollow(&self, dir: &RelPath) -> bool {
        let is_private = |(name, _): &(Vec<u8>, Stat)| name.eq_ignore_ascii_case(RESERVED.as_bytes());
        let has_private = RelPath::under(Some(dir), RESERVED.as_bytes())
            .is_ok_and(|private| self.vfs.stat(&private).is_ok());
        has_private && self.vfs.list(Some(dir)).is_ok_and(|found| found.iter().all(is_private))
    }

    /// Changes the entries of a deleted directory that stays. Its times then show only a later rename.
    pub(crate) fn mark_as_left_over(&self, dir: &RelPath) {
        if renamed_last_at(&self.vfs, dir).is_some()
            && let Ok(entry) = RelPath::under(Some(dir), b".cosync.tmp")
        {
            // If this fails, the empty directory comes back.
            let _ = self.vfs.make_dir(&entry).and_then(|()| self.vfs.remove_dir(&entry));
        }
    }

    /// Returns whether a directory stayed on the disk after it was deleted, because it contains the
    /// `.cosync` of an inner folder. A scan must not report it as new, unless a user has renamed it.
    pub(crate) fn is_left_over(&mut self, dir: &RelPath) -> Result<bool, FolderError> {
        let was_deleted = self.index.entry(dir)?.is_some_and(|entry| !entry.is_present());
        Ok(was_deleted && self.is_hollow(dir) && renamed_last_at(&self.vfs, dir).is_none())
    }

    /// Returns whether a link that leads out of the folder is in the place of a directory above the
    /// path.
    fn is_linked_away(&self, path: &RelPath) -> bool {
        let not_dir = |above: &RelPath| self.vfs.stat(above).is_ok_and(|stat| stat.kind != Kind::Dir);
        path.ancestors().find(not_dir).is_some_and(|above| self.leads_out(&above))
    }

    fn leads_out(&self, link: &RelPath) -> bool {
        match self.vfs.read_link(link) {
            Ok(target) => !stays_inside(link, &target),
            // The target of a junction is not read. It may be anywhere.
            Err(error) => error == VfsError::Unsupported,
        }
    }

    /// Returns whether a link that leads out of the folder is in the place of a directory that
    /// others have. For example, the user moved the directory to another disk. Its files are not
    /// deleted, and the link is not synced.
    pub(crate) fn links_away(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        stat: &Stat,
    ) -> Result<bool, FolderError> {
        let is_candidate = entry.content == Content::Dir && !entry.pending && stat.kind == Kind::Symlink;
        if !is_candidate || !self.leads_out(path) {
            return Ok(false);
        }
        Ok(!entry.versions.is_empty() || self.index.has_shared_below(path)?)
    }

    /// Reports deletions page by page, the innermost first. Returns false when none is left.
    pub(crate) fn report_missing(&mut self, scan: &mut Scan<F>, sink: Sink<'_>) -> Result<bool, FolderError> {
        let Some(mut page) = scan.missing.next_page(&mut self.index)? else {
            return Ok(false);
        };
        self.check_root()?;
        while let Some(path) = page.pop() {
            scan.summary.paths += 1;
            let entry = self.index.entry(&path)?.filter(|entry| entry.is_present() || entry.pending);
            let Some(entry) = entry else { continue };
            self.rules.find_git_dir(&self.vfs, &mut self.index, &path);
            match self.absence(&path, &entry) {
                Absence::Deleted if self.placeholders.has_moved(&self.vfs, &mut self.index, &path)? => {
                    scan.note(path, NOT_LOCAL)
                }
                Absence::Deleted if scan.may_find(&entry.content) => drop(scan.missing.later.insert(path)),
                Absence::Deleted if self.follow_missing(scan, &path, &entry)? => {
                    // The new path is reported first, as for any rename.
                    page.push(path);
                    scan.missing.put_back = page;
                    break;
                }
                Absence::Deleted => self.found_missing(scan, &path, entry, sink)?,
                Absence::Lost => self.found_lost(&path, &entry)?,
                Absence::Unseen(Why::Ignored) if entry.source.is_some() => {
                    self.stale.find(&self.vfs, &mut self.index, &self.withdrawn, &path)?
                }
                Absence::Unseen(why @ Why::UnusableRules)
                    if entry.is_present() && stubs::stat(&self.vfs, &path).is_err() =>
                {
                    scan.note(path, why)
                }
                Absence::Present | Absence::Unseen(_) => {}
            }
        }
        Ok(true)
    }

    pub(crate) fn found_missing(
        &mut self,
        scan: &mut Scan<F>,
        path: &RelPath,
        entry: Entry,
        sink: Sink<'_>,
    ) -> Result<(), FolderError> {
        // An earlier edit of the path still waits for its answer. A later scan reports the removal.
        if entry.is_present() && self.waits_for_answer(path) {
            return Ok(());
        }
        self.unsynced = true;
        self.vfs.must_last(path);
        self.renames.note(path, &entry, None, scan.unix_ms);
        self.keeping().take_from_inner(&mut scan.inner, path, &entry)?;
        self.keeping().forget_source(&entry)?;
        if entry.versions.is_empty() {
            self.index.remove_entry(path)?;
            // No other device knows the path. But if the core refused a change here, it lists the
            // path as a problem until this removal is reported.
            if self.withdrawn.remove(path) {
                self.report(scan, path, Entry::tombstone(Vec::new()), sink);
            }
            return Ok(());
        }
        let gone = Entry { pending: true, ..Entry::tombstone(entry.versions) };
        self.index.put_entry(path, &gone)?;
        self.report(scan, path, gone, sink);
        Ok(())
    }

    pub(super) fn found_lost(&mut self, path: &RelPath, entry: &Entry) -> Result<(), FolderError> {
        if self.waits_for_answer(path) {
            return Ok(());
        }
        self.unsynced = true;
        self.keeping().forget_source(entry)?;
        self.index.remove_entry(path)?;
        self.lost.insert(path.clone());
        Ok(())
    }

    /// Returns the paths that are missing although nobody deleted them, each once. Apply their
    /// versions again.
    pub fn take_lost(&mut self) -> impl Iterator<Item = RelPath> + use<F> {
        core::mem::take(&mut self.lost).into_iter()
    }

    pub(crate) fn has_lost(&self) -> bool {
        !self.lost.is_empty()
    }

    /// Notes that a full scan has ended. From now on, missing paths are judged by the present
    /// marker.
    pub(crate) fn looked_through(&mut self) -> Result<(), FolderError> {
        self.ran_until = None;
        if std::mem::take(&mut self.has_missed_freeing) {
            self.count_freeing()?;
        }
        if self.is_replaced {
            self.is_replaced = false;
            crate::index::marker::remember(&self.vfs, &mut self.index)?;
            self.unsynced = true;
        }
        Ok(())
    }
}

/// Returns whether the target of a link is inside the folder, going by its text only.
fn stays_inside(link: &RelPath, target: &[u8]) -> bool {
    if target.first() == Some(&b'/') {
        return false;
    }
    let mut depth = link.components().count() - 1;
    for component in target.split(|&byte| byte == b'/') {
        match component {
            b"" | b"." => {}
            b".." if depth == 0 => return false,
            b".." => depth -= 1,
            _ => depth += 1,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_leads_out_by_an_absolute_path_or_by_too_many_steps_up() {
        let link = RelPath::new("a/b/link").expect("a path");
        for inside in ["x", "../x", "../../x", "./x/../y", "../../x/../y"] {
            assert!(stays_inside(&link, inside.as_bytes()), "{inside}");
        }
        for outside in ["/x", "../../../x", "../../x/../../y"] {
            assert!(!stays_inside(&link, outside.as_bytes()), "{outside}");
        }
    }
}
