//! Takes the folder's events about files of documents.

use cs_folder::{ChunkId, Event, RelPath, shows_document};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::documents::projection::{Action, Job, Projection, View};

impl Projection {
    /// Handles the part of an event that is about files of documents. Returns the rest of the
    /// event.
    pub(crate) fn take_event(&mut self, cx: &mut Context, view: &View<'_>, event: Event) -> Option<Event> {
        match &event {
            Event::Applied { path, versions } if self.has_shown(cx, view, path, versions) => {
                return None;
            }
            Event::Applied { path, .. } => {
                self.forget_shown(cx, view, path);
                self.make_room_for_file(view.documents, view.files, path);
            }
            // This device makes the file itself, and hands over its chunks without being asked.
            Event::Needs { path, .. } if self.jobs.contains_key(path) => {
                return None;
            }
            Event::Edited { path } => self.end_placing(cx, path, "it was changed at the same moment"),
            Event::Trouble { path, text: why, .. } => self.end_placing(cx, path, why),
            Event::Scanned => self.await_moves(cx),
            Event::Opened => self.render_all(view.documents),
            Event::Failed { why } => {
                let paths: Vec<RelPath> = self.jobs.keys().cloned().collect();
                paths.iter().for_each(|path| self.end_placing(cx, path, why));
                self.forget_folder();
            }
            _ => {}
        }
        match event {
            Event::Holds { paths } => {
                let rest =
                    paths.into_iter().filter(|(path, versions)| !self.holds_text(cx, view, path, versions));
                Some(Event::Holds { paths: rest.collect() })
            }
            other => Some(other),
        }
    }

    /// Takes a file that the folder holds when it opens. Returns `true` if it belongs to a document.
    fn holds_text(&mut self, cx: &Context, view: &View<'_>, path: &RelPath, versions: &[OpId]) -> bool {
        // The node stopped while it read the file of a draft as a text. The document replaces that
        // file, which then stays among the old versions.
        let was_draft =
            view.documents.entry(path).is_some() && view.replica.drafts.resolve(versions).is_empty();
        if was_draft {
            self.act(Action::NoteUnknown(versions.to_vec()));
        }
        let is_text = was_draft || self.find_shown(cx, view, path, versions);
        if !is_text && shows_document(versions) {
            // Its row is lost. All other texts are checked once the folder is open.
            self.due.insert(path.clone());
        }
        is_text
    }

    /// Takes the report that the folder has placed or removed a file. Returns `true` if that was
    /// done for a document or a command.
    fn has_shown(&mut self, cx: &mut Context, view: &View<'_>, path: &RelPath, versions: &[OpId]) -> bool {
        let is_done = match self.jobs.get(path) {
            Some(Job::Placing { shown, .. }) => versions == [shown.id],
            Some(Job::Writing { written, .. }) => versions == [written.id],
            Some(Job::Removing { .. }) => versions.is_empty(),
            _ => false,
        };
        if !is_done {
            // This device had stopped waiting, but the folder may have placed the file after all. Its document
            // may have changed since.
            self.due.extend(shows_document(versions).then(|| path.clone()));
            return self.find_shown(cx, view, path, versions);
        }
        match self.jobs.remove(path) {
            Some(Job::Placing { shown, .. }) => {
                self.act(Action::Placed(path.clone()));
                self.note_shown(cx, view, path, *shown);
                self.act(Action::Render);
            }
            Some(Job::Writing { written, .. }) => self.act(written.finish()),
            _ => {
                self.forget_shown(cx, view, path);
                self.make_room_for_file(view.documents, view.files, path);
                self.act(Action::Removed(path.clone()));
            }
        }
        true
    }

    /// Ends the work on a file that cannot be placed now.
    pub(crate) fn end_placing(&mut self, cx: &mut Context, path: &RelPath, why: &str) {
        if !matches!(self.jobs.get(path), Some(Job::Reading { .. })) {
            self.end_rendering(cx, path, why);
        }
    }

    /// Takes a chunk that was read for this device. `None` means that it was not found.
    /// Returns the paths that are ready for [`Self::finish_reading`].
    pub(crate) fn take_chunk(&mut self, id: &ChunkId, data: Option<&[u8]>) -> Vec<RelPath> {
        let mut read = Vec::new();
        for path in
            self.jobs.paths_with(|job| matches!(job, Job::Reading { reading, .. } if reading.waits_for(id)))
        {
            let Some(Job::Reading { reading, .. }) = self.jobs.get_mut(&path) else { continue };
            reading.take(id, data);
            if reading.is_complete() || !reading.take_absent().is_empty() {
                read.push(path);
            }
        }
        read
    }
}
