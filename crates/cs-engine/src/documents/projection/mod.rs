//! Shows each document as a JSON file in the folder (NODE-27).
//!
//! The file is a *projection* of the document. Each device writes its own, and no operation
//! describes the file. Changes flow in both directions:
//!
//! - **The document changed**: the old file is read. Only what differs is written again, so the
//!   user's layout stays. The folder then places the new file.
//! - **The user changed the file**: it is read. The user's changes since the file was written are
//!   applied to the document.
//!
//! [`Projection`] reads the rest of the space through a [`View`]. It changes nothing there itself,
//! but queues [`Action`]s. The space carries them out after each call.
//!
//! | Module | What it does |
//! |---|---|
//! | `actions` | lists what the space does for this module |
//! | `shown` | knows which value of a document the folder holds, also after a crash |
//! | `shown_files` | holds that for all documents, in little memory |
//! | `news` | takes the events of the folder that are about such files |
//! | `edits` | turns an edit of such a file into a change of the document |
//! | `found` | imports a text whose base version is unknown |
//! | `places` | finds documents that can have no file, because something else is at their path |
//! | `readers` | keeps private files private on all devices |
//! | `size` | refuses edits that make a document too large |
//! | `text` | writes and reads JSON values |
//! | `files` | lets `get`, `put` and `set` work on JSON files that are not documents |
//!
//! A new document gets no file in a part that this device does not keep (NODE-24). After a start,
//! new files wait until the device has caught up with another member (NODE-16). A text that is not
//! valid JSON changes nothing in the document until the text is corrected. Large deletions of
//! documents do not wait for a decision, since every device keeps the history of documents. Older
//! versions of cosync show a deleted document as empty.

mod actions;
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

pub(crate) use actions::{Action, Update};
pub(crate) use places::Places;
pub(crate) use readers::with_readers;
pub(crate) use shown::doubt_unsigned_texts;

use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use cs_crdt::Json;
use cs_folder::{Access, Content, LocalChange, RelPath, shows_document};
use cs_identity::{OpId, Rights};

use crate::base::context::{Context, at_the_latest};
use crate::base::watched::Watched;
use crate::base::work::Made;
use crate::documents::Documents;
use crate::documents::list::Entry;
use crate::documents::projection::files::Written;
use crate::documents::projection::shown::Shown;
use crate::documents::projection::shown_files::ShownFiles;
use crate::files::Files;
use crate::files::gate::ToPlace;
use crate::files::merging::Reading;
use crate::files::reasons::Intent;
use crate::files::tree::Tree;
use crate::replica::Replica;
use crate::replica::drafts::Edit;
use crate::replica::typed::Typed;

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
    shown: ShownFiles,
    /// Documents that could have no file when they were last checked, since something was in the
    /// way.
    blocked: BTreeSet<RelPath>,
    /// Documents whose file may have to change.
    due: BTreeSet<RelPath>,
    /// Documents whose file must be compared with their value, even if their version is the same.
    doubted: BTreeSet<RelPath>,
    /// Due documents whose file has an edit, a failure or an unknown text. They wait until that changes.
    parked: BTreeSet<RelPath>,
    jobs: Watched<Job>,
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
    /// The kinds of recently deleted documents, which may have been renamed.
    kinds_left: Vec<KindsLeft>,
    readers: readers::Readers,
    actions: Vec<Action>,
}

/// The parts of a space that the projection reads.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) tree: &'a Tree,
    pub(crate) files: &'a Files,
    /// Mutable only because reading a document opens it.
    pub(crate) documents: &'a mut Documents,
}

impl View<'_> {
    fn places(&self) -> Places<'_> {
        Places { tree: self.tree, documents: self.documents }
    }

    /// Returns the value that belongs in the file of a document. Returns `None` if the document is
    /// deleted, or if only a part of an edit has arrived. Also `None` if there are both drafts and
    /// newer changes: the file then changes once the drafts are signed.
    fn settled_value(&mut self, cx: &Context, path: &RelPath) -> Option<Json> {
        if self.documents.unfinished.contains_key(path) {
            return None;
        }
        let value = self.documents.value(cx, self.replica, path).ok()??;
        let is_last = match self.replica.drafts.last_of(path).map(|draft| &draft.edit) {
            Some(Edit::Document { value: last, .. }) => last.as_ref() == Some(&value),
            _ => true,
        };
        is_last.then_some(value)
    }

    /// Whether the folder holds a text whose row or changes are lost, as after a salvage or a restore.
    fn has_unknown_text(&self, path: &RelPath) -> bool {
        self.tree.node(path).is_some_and(|node| shows_document(&node.on_disk))
    }

    fn is_new(&self, change: &LocalChange) -> bool {
        change.base.is_empty() && !self.places().has_file(&change.path) && self.files.joining.ours().is_none()
    }
}

/// One round of writing files.
#[derive(Default)]
pub(crate) struct Round {
    /// Whether this device has caught up with another member since its start.
    is_caught_up: bool,
    is_leaving: bool,
    /// The documents of which a peer may still return a lost change.
    pub(crate) incomplete: Vec<RelPath>,
    /// The documents that must wait for a later round.
    skipped: Vec<RelPath>,
    texts: Vec<ToPlace>,
    bytes: u64,
}

impl Round {
    pub(crate) fn new(is_caught_up: bool, is_leaving: bool) -> Self {
        Self { is_caught_up, is_leaving, ..Self::default() }
    }
}

/// The deleted file of a document.
#[derive(Debug)]
struct Left {
    content: Content,
    value: Json,
    until: Duration,
}

/// The kinds of the values in a deleted document, with the hash of its last value.
#[derive(Debug)]
struct KindsLeft {
    value: blake3::Hash,
    kinds: Typed,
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

    /// Returns what the space must do now, in order.
    pub(crate) fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// Frees the memory that reading many paths has taken.
    pub(crate) fn limit_memory(&mut self) {
        self.shown.limit_memory();
    }

    /// Frees all memory that only speeds up the next reads.
    pub(crate) fn rest(&mut self) {
        self.shown.rest();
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

    /// Returns the paths for which [`Self::holds`] may have changed since the last call.
    pub(crate) fn take_claimed(&mut self) -> BTreeSet<RelPath> {
        self.jobs.take_changed()
    }

    /// Returns what is being placed at a path for a document or a command, with its ID.
    pub(crate) fn placing(&self, intent: Intent, path: &RelPath) -> Option<(&Content, &[OpId])> {
        match (intent, self.jobs.get(path)?) {
            (Intent::Document, Job::Placing { shown, .. }) => {
                Some((&shown.content, slice::from_ref(&shown.id)))
            }
            (Intent::Document, Job::Removing { .. }) => Some((&Content::Deleted, &[])),
            (Intent::Write, Job::Writing { written, .. }) => {
                Some((written.content(), slice::from_ref(&written.id)))
            }
            _ => None,
        }
    }

    /// Makes the parked documents among these paths due again, since their local state has changed.
    pub(crate) fn wake(&mut self, changed: &BTreeSet<RelPath>) {
        self.due.extend(changed.iter().filter_map(|path| self.parked.take(path)));
    }

    /// Whether the folder holds the file of a document at this path.
    pub(crate) fn is_shown(&self, path: &RelPath) -> bool {
        self.shown.get(path).is_some()
    }

    /// Returns who may read the file of a document that is being placed, if a user chose that.
    pub(crate) fn readers_of(&self, path: &RelPath) -> Option<Access> {
        self.chosen_readers(path).filter(|_| matches!(self.jobs.get(path), Some(Job::Placing { .. })))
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

    /// Notes that a document may have changed.
    pub(crate) fn note_changed(&mut self, cx: &Context, view: &mut View<'_>, path: RelPath) {
        if path == readers::document() {
            self.heed_readers(cx, view);
        }
        self.check_documents_above(view.documents, &path);
        self.due.insert(path);
    }

    /// Returns whether a round of writing files begins now. If it must wait, sets the timer.
    pub(crate) fn begins_round(&mut self, cx: &Context, is_allowed: bool) -> bool {
        let has_work = is_allowed && !self.due.is_empty();
        let is_full = self.jobs.is_empty() && self.due.len() >= MAX_JOBS;
        self.is_round_due = has_work && cx.now < self.round_at && !is_full;
        has_work && !self.is_round_due
    }

    /// Begins the work on the next document of a round, and returns its path. If there is none,
    /// ends the round and places its files.
    pub(crate) fn render_next(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        round: &mut Round,
    ) -> Option<RelPath> {
        while self.jobs.len() < MAX_JOBS
            && round.bytes < ROUND_BYTES
            && let Some(path) = self.due.pop_first()
        {
            if view.documents.unfinished.contains_key(&path) {
                // The rest of the edit makes the document due again.
                continue;
            }
            if self.jobs.contains_key(&path) {
                round.skipped.push(path);
                continue;
            }
            if view.files.foresee(view.tree, Intent::Document, &path).is_some() {
                self.parked.insert(path);
                continue;
            }
            let text = self.render(cx, view, round, &path);
            round.texts.extend(text);
            if let Some(job) = self.jobs.get(&path) {
                let shown = match job {
                    Job::Placing { shown, .. } => Some(&**shown),
                    _ => self.shown.get(&path),
                };
                round.bytes += shown.map_or(0, |shown| shown.content.size());
                self.round_at = cx.now + PAUSE;
            }
            return Some(path);
        }
        self.due.extend(round.skipped.drain(..));
        self.act(Action::Place(Intent::Document, std::mem::take(&mut round.texts)));
        None
    }

    /// Whether files of documents are still to be changed. Files that wait for the user do not
    /// count: those with invalid JSON, and those whose name another file has.
    pub(crate) fn is_busy(&self, files: &Files) -> bool {
        !self.jobs.is_empty() || !self.due.iter().all(|path| files.is_stuck(path))
    }

    /// Checks the files of all documents.
    pub(crate) fn render_all(&mut self, documents: &Documents) {
        let documents = documents.list.present().map(|(path, _)| path);
        self.due.extend(documents.chain(self.shown.paths()));
        self.due.append(&mut self.parked);
    }

    /// Checks the files of documents of which no change counts any more, as after a revocation.
    pub(crate) fn render_void(&mut self, cx: &Context, replica: &Replica, tree: &Tree) {
        let if_void = |path: &RelPath, shown: &Shown| is_void(cx, replica, tree, shown).then(|| path.clone());
        let mut paths = self.shown.pick(if_void);
        paths.extend(self.jobs.iter().filter_map(|(path, job)| match job {
            Job::Placing { shown, .. } => if_void(path, shown),
            _ => None,
        }));
        self.due.extend(paths);
    }

    /// Notes that the file at this path may differ from its document.
    pub(crate) fn render_again(&mut self, path: RelPath) {
        self.doubted.insert(path.clone());
        self.due.insert(path);
    }

    /// Begins the work that the file of a document needs. Returns the text of a new file, which the
    /// caller must place.
    fn render(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        round: &Round,
        path: &RelPath,
    ) -> Option<ToPlace> {
        // After a start, this device may not know the newest changes. So it makes no new file
        // before another member has sent them.
        let is_early = !round.is_caught_up && view.replica.drafts.last_of(path).is_none();
        let is_doubted = self.doubted.remove(path);
        let has_room = self.check_room(view, path);
        let shown = self.shown.get(path);
        // A file that exists stays in sync, unless this device leaves the space.
        let stays = shown.is_some() && !round.is_leaving;
        let is_kept = stays || view.tree.selection().keeps(path);
        let entry = view.documents.entry(path).filter(|_| is_kept && has_room);
        let (Some(_), Some(shown)) = (entry, shown) else {
            let is_deleted = view.documents.entry_ever(path).is_some_and(Entry::is_gone);
            let may_have_news = view.has_unknown_text(path)
                && !is_deleted
                && view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
            match (entry, shown) {
                (Some(_), _) if is_early => {}
                (_, None) if may_have_news && !view.places().has_file(path) => {
                    self.take_unknown_text(view, round, path);
                }
                (Some(_), _) => return self.make_text(cx, view, path, None),
                // If an ordinary file has this name, it replaces the document's file, and nothing
                // must be removed.
                (None, _) if view.places().has_file(path) => {}
                (None, Some(_)) => self.remove_text(cx, path),
                (None, None) if view.has_unknown_text(path) && is_deleted => self.remove_text(cx, path),
                _ => {}
            }
            return None;
        };
        let is_current = shown.says(&view.documents.version_now(view.replica, path))
            && view.replica.drafts.last_of(path).is_none();
        if !is_current || is_doubted {
            let content = shown.content.clone();
            self.read_text(cx, view, path, content, None);
        }
        None
    }

    /// Has the folder report a text as an edit, once no peer can send the changes that it shows.
    fn take_unknown_text(&mut self, view: &View<'_>, round: &Round, path: &RelPath) {
        if round.is_caught_up && !round.incomplete.contains(path) {
            self.forget_unknown_text(view, path);
            self.act(Action::Report(path.clone()));
        } else {
            self.parked.insert(path.clone());
        }
    }

    fn remove_text(&mut self, cx: &Context, path: &RelPath) {
        self.begin(path, Job::Removing { until: cx.now + PATIENCE });
        self.act(Action::Place(Intent::Document, vec![(path.clone(), Vec::new())]));
    }

    /// Returns the next text of a document, which the caller must place. `old` is its present text.
    /// Values that are the same keep their layout.
    fn make_text(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        path: &RelPath,
        old: Option<Vec<u8>>,
    ) -> Option<ToPlace> {
        let value = view.settled_value(cx, path)?;
        let text = text::of_document(old.as_deref().unwrap_or_default(), &value);
        let is_same = old.is_some_and(|old| old == text);
        let has_same_readers = !self.readers.changed.remove(path);
        let before = self.shown.get(path).map(|shown| &shown.content);
        if let (Some(content), true) = (before.cloned(), has_same_readers && is_same) {
            self.confirm_text(cx, view, path, content, &value);
            return None;
        }
        let exec = matches!(before, Some(Content::File { exec: true, .. }));
        let mtime_ns = view.documents.entry(path).map_or(0, Entry::mtime_ns);
        let made = Made::new(view.replica.keys.cutting()?, &text, exec, mtime_ns);
        drop(text);
        let shown = self.describe(cx, view, path, (&value, true), made.content);
        self.begin(path, Job::Placing { shown: Box::new(shown), until: cx.now + PATIENCE });
        Some((path.clone(), made.pieces))
    }

    /// Notes that the folder holds a text with the value `value` of a document.
    fn confirm_text(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        path: &RelPath,
        content: Content,
        value: &Json,
    ) {
        self.share_readers(view, path);
        let now = view.documents.value(cx, view.replica, path);
        let is_current = now.as_ref().is_ok_and(|now| now.as_ref() == Some(value));
        let shown = self.describe(cx, view, path, (value, is_current), content.clone());
        self.act(Action::Confirm(path.clone(), content, vec![shown.id]));
        self.note_shown(cx, view, path, shown);
        if now.is_ok() && !is_current {
            self.due.insert(path.clone());
        }
    }

    /// Ends the jobs that are late, and the wait for the other half of a rename.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        for path in self.take_late(cx.now) {
            self.end_rendering(cx, &path, "the folder did not answer");
        }
        if self.moved_until.is_some_and(|at| at <= cx.now) {
            self.take_copies();
        }
    }

    /// Ends the failed work on a file. The work begins again if it is still needed.
    fn end_rendering(&mut self, cx: &mut Context, path: &RelPath, why: &str) {
        match self.jobs.remove(path) {
            None => return,
            Some(Job::Reading { edit: Some(_), .. }) => self.act(Action::ReadAgain(path.clone())),
            Some(Job::Writing { written, .. }) => written.refuse(cx, why),
            Some(_) => {}
        }
        self.due.insert(path.clone());
    }
}

/// Whether a file shows only changes that do not count. A revoked device keeps its files.
fn is_void(cx: &Context, replica: &Replica, tree: &Tree, shown: &Shown) -> bool {
    !shown.seen().is_empty()
        && shown.seen().iter().all(|change| tree.is_void(change))
        && replica.members.rights_of(cx, &cx.me).contains(Rights::READ)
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
