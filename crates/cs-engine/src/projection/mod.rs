//! Shows each document as a JSON file in the folder (NODE-27).
//!
//! The file is a *rendering* of the document's value. Each device writes its own, and no operation
//! describes the file. Changes flow in both directions:
//!
//! - **The document changed**: the old file is read. Only what differs is written again, so the
//!   user's layout stays. The folder then places the new file.
//! - **The user changed the file**: it is read. The user's changes since the file was written are
//!   applied to the document.
//!
//! | Module | What it does |
//! |---|---|
//! | `shown` | knows which value of a document the folder holds, also after a crash |
//! | `shown_files` | holds that for all documents, in little memory |
//! | `news` | takes the events of the folder that are about such files |
//! | `edits` | turns an edit of such a file into a change of the document |
//! | `found` | imports a text whose base version is unknown |
//! | `places` | finds documents that can have no file, because something else is at their path |
//! | `absent` | lists and renames documents that have no file here, for the mount |
//! | `readers` | keeps private files private on all devices |
//! | `size` | refuses edits that make a document too large |
//! | `text` | writes and reads JSON values |
//! | `sides` | shows documents as versions, and decides conflicts in them |
//! | `files` | lets `get`, `put` and `set` work on JSON files that are not documents |
//!
//! A new document gets no file in a part that this device does not keep (NODE-24). After a start,
//! new files wait until the device has caught up with another member (NODE-16). A text that is not
//! valid JSON changes nothing in the document until the text is corrected. Large deletions of
//! documents do not wait for a decision, since every device keeps the history of documents. Older
//! versions of cosync show a deleted document as empty.

mod absent;
mod edits;
mod files;
mod found;
mod news;
mod places;
mod readers;
mod shown;
mod shown_files;
mod size;
pub(crate) mod text;

pub(crate) use files::{Ask, Asked, Change, document};

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_crdt::{Path, Value};
use cs_identity::{OpId, Rights};

use crate::context::{Context, at_the_latest};
use crate::documents::list::Entry;
use crate::files::made::{Made, ToPlace};
use crate::json;
use crate::merging::Reading;
use crate::projection::files::Written;
use crate::projection::shown::Shown;
use crate::projection::shown_files::ShownFiles;
use crate::replica::drafts::Edit;
use crate::space::{FolderState, Space};
use cs_folder::{Access, Content, FolderCommand, LocalChange, RelPath};

/// The most files that are read and written for documents at once. It bounds the memory for many
/// documents.
const MAX_JOBS: usize = 256;

/// The shortest time between two rounds of writing files. So one sync of the disk serves all
/// documents that a program changes in that time.
const PAUSE: Duration = Duration::from_millis(250);

/// A round ends after files of this many bytes.
const ROUND_BYTES: u64 = 16 << 20;

/// If the folder has not answered after this time, the step is tried again.
const PATIENCE: Duration = Duration::from_secs(60);

/// The files of a space's documents, and the work on them.
#[derive(Debug, Default)]
pub(crate) struct Projection {
    /// The documents that are in the folder, and the state of their files.
    pub(crate) shown: ShownFiles,
    /// Documents that could have no file when they were last checked, since something was in the
    /// way.
    blocked: BTreeSet<RelPath>,
    /// Documents whose file may have to change.
    due: BTreeSet<RelPath>,
    /// Documents whose file must be compared with their value, even if their version is the same.
    doubted: BTreeSet<RelPath>,
    jobs: BTreeMap<RelPath, Job>,
    /// No job is late before this time.
    late_at: Option<Duration>,
    /// The earliest time of the next round, and whether documents wait for it.
    round_at: Duration,
    is_round_due: bool,
    /// New files with the same content as a document's file. If that file is deleted, the document
    /// was renamed.
    moved: Vec<LocalChange>,
    /// Until when to wait for the deletion of the old file.
    moved_until: Option<Duration>,
    /// Files of documents that were deleted recently, with their values. If one appears under
    /// another name, the document was renamed.
    left: Vec<Left>,
    readers: readers::Readers,
}

/// The deleted file of a document.
#[derive(Debug)]
struct Left {
    content: Content,
    value: Value,
    until: Duration,
}

/// The work in progress on one file.
#[derive(Debug)]
enum Job {
    /// Its text is being read, for an edit or before it is written again.
    Reading { reading: Reading, edit: Option<LocalChange> },
    /// The folder is placing the text of a document.
    Placing { shown: Box<Shown>, until: Duration },
    /// The folder is removing the file of a document.
    Removing { until: Duration },
    /// The folder is placing a file that a command changed.
    Writing { written: Box<Written>, until: Duration },
}

impl Job {
    fn until(&self) -> Duration {
        match self {
            Self::Reading { reading, .. } => reading.until,
            Self::Placing { until, .. } | Self::Removing { until } | Self::Writing { until, .. } => *until,
        }
    }
}

impl Projection {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        let late_at = self.late_at.filter(|_| !self.jobs.is_empty());
        [late_at, self.moved_until, self.is_round_due.then_some(self.round_at)].into_iter().flatten().min()
    }

    fn begin(&mut self, path: &RelPath, job: Job) {
        at_the_latest(&mut self.late_at, job.until());
        self.jobs.insert(path.clone(), job);
    }

    /// Returns the paths whose job is late. The caller must end these jobs.
    fn take_late(&mut self, now: Duration) -> Vec<RelPath> {
        if self.late_at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.late_at = self.jobs.values().map(Job::until).filter(|until| now < *until).min();
        self.jobs.iter().filter(|(_, job)| job.until() <= now).map(|(path, _)| path.clone()).collect()
    }

    /// Returns the files whose edits are being read.
    pub(crate) fn edits(&self) -> impl Iterator<Item = &RelPath> {
        self.jobs
            .iter()
            .filter(|(_, job)| matches!(job, Job::Reading { edit: Some(_), .. }))
            .map(|(path, _)| path)
    }

    /// Whether the folder must leave a path as it is for now.
    pub(crate) fn holds(&self, path: &RelPath) -> bool {
        matches!(self.jobs.get(path), Some(Job::Writing { .. }))
    }

    /// Whether the folder holds the file of a document at this path.
    pub(crate) fn is_shown(&self, path: &RelPath) -> bool {
        self.shown.get(path).is_some()
    }

    /// Returns who may read the file of a document that is being placed, if a user chose that.
    pub(crate) fn readers_of(&self, path: &RelPath) -> Option<Access> {
        self.readers
            .of
            .get(path)
            .copied()
            .filter(|_| matches!(self.jobs.get(path), Some(Job::Placing { .. })))
    }

    /// Forgets what the folder holds. The folder reports that again when it is opened.
    fn forget_folder(&mut self) {
        self.shown = ShownFiles::default();
        self.moved.clear();
        self.moved_until = None;
    }

    /// Notes that changes of documents may no longer count, so that all their files are checked.
    pub(crate) fn doubt_all(&mut self) {
        self.doubted.extend(self.shown.paths());
    }
}

impl Space {
    /// Updates the files of documents that have changed.
    pub(crate) fn render_documents(&mut self, cx: &mut Context) {
        self.decide_by_rules(cx);
        for path in self.documents.take_changed() {
            // If that fails, the edits are still in the log.
            let _ = self.outlive_removals(cx, &path);
            self.documents.note_conflict(cx, &self.replica, &path);
            if path == readers::document() {
                self.heed_readers(cx);
            }
            self.check_documents_above(&path);
            self.projection.due.insert(path);
        }
        self.documents.trim_documents(cx, &self.replica);
        self.end_late_jobs(cx);
        self.files.joining.ours_before.take_if(|_| self.projection.edits().next().is_none());
        let rendering = &mut self.projection;
        let is_ready = self.files.state == FolderState::Ready && !self.files.joining.is_asking();
        let is_full = rendering.jobs.is_empty() && rendering.due.len() >= MAX_JOBS;
        rendering.is_round_due =
            is_ready && !rendering.due.is_empty() && cx.now < rendering.round_at && !is_full;
        if is_ready && !rendering.is_round_due {
            self.render_round(cx);
        }
    }

    fn render_round(&mut self, cx: &mut Context) {
        let (mut left, mut texts, mut bytes) = (Vec::new(), Vec::new(), 0);
        while self.projection.jobs.len() < MAX_JOBS
            && bytes < ROUND_BYTES
            && let Some(path) = self.projection.due.pop_first()
        {
            if self.documents.unfinished.contains_key(&path) {
                // The rest of the edit makes the document due again.
                continue;
            }
            if self.projection.jobs.contains_key(&path) || self.files.is_stuck(&path) {
                left.push(path);
                continue;
            }
            texts.extend(self.render(cx, &path));
            self.documents.forget_first(&path);
            self.documents.trim_documents(cx, &self.replica);
            self.limit_memory();
            let Some(job) = self.projection.jobs.get(&path) else { continue };
            let shown = if let Job::Placing { shown, .. } = job {
                Some(&**shown)
            } else {
                self.projection.shown.get(&path)
            };
            bytes += shown.map_or(0, |shown| shown.content.size());
            self.projection.round_at = cx.now + PAUSE;
        }
        self.projection.due.extend(left);
        self.place(cx, texts);
    }

    /// Whether files of documents are still to be changed. Files that wait for the user do not
    /// count: those with invalid JSON, and those whose name another file has.
    pub(crate) fn is_rendering(&self) -> bool {
        !self.projection.jobs.is_empty() || !self.projection.due.iter().all(|path| self.files.is_stuck(path))
    }

    /// Checks the files of all documents.
    pub(crate) fn render_all(&mut self) {
        let documents = self.documents.list.present().map(|(path, _)| path);
        self.projection.due.extend(documents.chain(self.projection.shown.paths()));
    }

    /// Checks the files of documents of which no change counts any more, as after a revocation.
    pub(crate) fn render_void(&mut self, cx: &Context) {
        let if_void = |path: &RelPath, shown: &Shown| self.is_void(cx, shown).then(|| path.clone());
        let mut paths = self.projection.shown.pick(if_void);
        paths.extend(self.projection.jobs.iter().filter_map(|(path, job)| match job {
            Job::Placing { shown, .. } => if_void(path, shown),
            _ => None,
        }));
        self.projection.due.extend(paths);
    }

    /// Whether a file shows only changes that do not count. A revoked device keeps its files.
    fn is_void(&self, cx: &Context, shown: &Shown) -> bool {
        !shown.seen().is_empty()
            && shown.seen().iter().all(|change| self.tree.is_void(change))
            && self.replica.members.rights_of(cx, &cx.me).contains(Rights::READ)
    }

    /// Notes that the file at this path may differ from its document.
    pub(crate) fn render_again(&mut self, path: RelPath) {
        self.projection.doubted.insert(path.clone());
        self.projection.due.insert(path);
    }

    /// Begins the work that the file of a document needs. Returns the text of a new file, which the
    /// caller must place.
    fn render(&mut self, cx: &mut Context, path: &RelPath) -> Option<ToPlace> {
        // After a start, this device may not know the newest changes. So it makes no new file
        // before another member has sent them.
        let is_early = !self.is_caught_up(cx) && self.replica.drafts.of(path).is_empty();
        let is_doubted = self.projection.doubted.remove(path);
        let has_room = self.check_room(path);
        let shown = self.projection.shown.get(path);
        // A file that exists stays in sync, unless this device leaves the space.
        let stays = shown.is_some() && !self.freeing.is_leaving();
        let is_kept = stays || self.tree.parts().keeps(path);
        let entry = self.documents.entry(path).filter(|_| is_kept && has_room);
        let (Some(_), Some(shown)) = (entry, shown) else {
            let is_deleted = self.documents.entry_ever(path).is_some_and(Entry::is_gone);
            match (entry, shown) {
                (Some(_), _) if is_early => {}
                (Some(_), _) => return self.make_text(cx, path, None),
                // If an ordinary file has this name, it replaces the document's file, and nothing
                // must be removed.
                (None, _) if self.has_file(path) => {}
                (None, Some(_)) => self.remove_text(cx, path),
                (None, None) if self.has_unknown_text(path) && is_deleted => self.remove_text(cx, path),
                _ => {}
            }
            return None;
        };
        let is_current = shown.says(&self.documents.version_now(&self.replica, path))
            && self.replica.drafts.of(path).is_empty();
        if !is_current || is_doubted {
            let content = shown.content.clone();
            self.read_text(cx, path, content, None);
        }
        None
    }

    fn remove_text(&mut self, cx: &mut Context, path: &RelPath) {
        self.projection.begin(path, Job::Removing { until: cx.now + PATIENCE });
        let versions = vec![(path.clone(), Content::Deleted, Vec::new())];
        self.tell_folder(cx, FolderCommand::Apply { versions });
    }

    /// Returns the next text of a document, which the caller must place. `old` is its present text.
    /// Values that are the same keep their layout.
    fn make_text(&mut self, cx: &mut Context, path: &RelPath, old: Option<&[u8]>) -> Option<ToPlace> {
        let value = self.settled_value(cx, path)?;
        let text = text::rewrite(old.unwrap_or_default(), &json::from_document(&value));
        let has_same_readers = !self.projection.readers.changed.remove(path);
        let before = self.projection.shown.get(path).map(|shown| &shown.content);
        if let (Some(content), true) = (before.cloned(), has_same_readers && old == Some(text.as_slice())) {
            self.confirm_text(cx, path, content, &value);
            return None;
        }
        let exec = matches!(before, Some(Content::File { exec: true, .. }));
        let mtime_ns = self.documents.entry(path).map_or(0, Entry::mtime_ns);
        let made = Made::new(self.replica.keys.cutting()?, &text, exec, mtime_ns);
        let shown = self.describe(cx, path, (&value, true), made.content.clone());
        let versions = vec![shown.id];
        self.projection.begin(path, Job::Placing { shown: Box::new(shown), until: cx.now + PATIENCE });
        Some((path.clone(), made, versions))
    }

    /// Returns the value that belongs in the file of a document. Returns `None` if the document is
    /// deleted, or if only a part of an edit has arrived. Also `None` if there are both drafts and
    /// newer changes: the file then changes once the drafts are signed.
    fn settled_value(&mut self, cx: &Context, path: &RelPath) -> Option<Value> {
        if self.documents.unfinished.contains_key(path) {
            return None;
        }
        let value = self.documents.document(cx, &self.replica, path).ok()?.value(Path::root())?;
        let is_last = match self.replica.drafts.of(path).last().map(|(_, draft)| &draft.edit) {
            Some(Edit::Document { value: last, .. }) => last.as_ref() == Some(&value),
            _ => true,
        };
        is_last.then_some(value)
    }

    /// Notes that the folder holds a text with the value `value` of a document.
    fn confirm_text(&mut self, cx: &mut Context, path: &RelPath, content: Content, value: &Value) {
        self.share_readers(cx, path);
        let now =
            self.documents.document(cx, &self.replica, path).map(|document| document.value(Path::root()));
        let is_current = now.as_ref().is_ok_and(|now| now.as_ref() == Some(value));
        let shown = self.describe(cx, path, (value, is_current), content.clone());
        self.confirm(cx, path, content, vec![shown.id]);
        self.note_shown(cx, path, shown);
        if now.is_ok() && !is_current {
            self.projection.due.insert(path.clone());
        }
    }

    fn confirm(&mut self, cx: &mut Context, path: &RelPath, content: Content, versions: Vec<OpId>) {
        self.files.no_trouble(path);
        self.files.refused.remove(path);
        self.files.chosen.remove(path);
        self.tell_folder(cx, FolderCommand::Confirm { changes: vec![(path.clone(), content, versions)] });
    }

    fn end_late_jobs(&mut self, cx: &mut Context) {
        for path in self.projection.take_late(cx.now) {
            self.end_rendering(cx, &path, "the folder did not answer");
        }
        if self.projection.moved_until.is_some_and(|at| at <= cx.now) {
            // Errors are already reported as problems of the paths.
            let _ = self.take_copies(cx);
        }
    }

    /// Ends the failed work on a file. The work begins again if it is still needed.
    fn end_rendering(&mut self, cx: &mut Context, path: &RelPath, why: &str) {
        match self.projection.jobs.remove(path) {
            None => return,
            Some(Job::Reading { edit: Some(_), .. }) => self.read_again(cx, path),
            Some(Job::Writing { written, .. }) => written.refuse(cx, why),
            Some(_) => {}
        }
        self.projection.due.insert(path.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_job_is_late_at_its_own_time() {
        let (mut rendering, at) = (Projection::default(), Duration::from_secs);
        let [done, early, late] = ["done", "early", "late"].map(|name| RelPath::new(name).unwrap());
        for (path, until) in [(&late, 60), (&done, 10), (&early, 30)] {
            rendering.begin(path, Job::Removing { until: at(until) });
        }
        rendering.jobs.remove(&done);
        assert_eq!(rendering.take_late(at(10)), []);
        assert_eq!(rendering.timeout(), Some(at(30)));
        assert_eq!(rendering.take_late(at(30)), [early]);
        assert_eq!(rendering.timeout(), Some(at(60)));
    }
}
