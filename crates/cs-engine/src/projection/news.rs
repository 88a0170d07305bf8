//! Takes the folder's events about files of documents.

use cs_identity::OpId;

use crate::context::Context;
use crate::fault::Fault;
use crate::projection::Job;
use crate::space::Space;
use cs_folder::{ChunkId, FolderEvent, RelPath, shows_document};

impl Space {
    /// Handles the part of an event that is about files of documents. Returns the rest of the
    /// event.
    pub(crate) fn take_document_news(
        &mut self,
        cx: &mut Context,
        event: FolderEvent,
    ) -> Result<Option<FolderEvent>, Fault> {
        match &event {
            FolderEvent::Applied { path, versions } if self.has_shown(cx, path, versions) => return Ok(None),
            FolderEvent::Applied { path, .. } => {
                self.forget_shown(cx, path);
                self.make_room_for_file(path);
            }
            // This device makes the file itself, and hands over its chunks without being asked.
            FolderEvent::Needs { path, .. }
                if self.projection.jobs.contains_key(path) || self.merging.placing(path).is_some() =>
            {
                return Ok(None);
            }
            FolderEvent::Edited { path } => self.end_placing(cx, path, "it was changed at the same moment"),
            FolderEvent::Trouble { path, why } => self.end_placing(cx, path, why),
            FolderEvent::ChunkRead { peer, id, data } if *peer == cx.me => {
                self.take_text_chunk(cx, id, data.as_deref());
            }
            FolderEvent::Scanned => self.await_moves(cx),
            FolderEvent::Opened => self.render_all(),
            FolderEvent::Failed { why } => {
                let paths: Vec<RelPath> = self.projection.jobs.keys().cloned().collect();
                paths.iter().for_each(|path| self.end_placing(cx, path, why));
                self.projection.forget_folder();
            }
            _ => {}
        }
        Ok(match event {
            FolderEvent::Holds { paths } => {
                let rest = paths.into_iter().filter(|(path, versions)| !self.holds_text(cx, path, versions));
                Some(FolderEvent::Holds { paths: rest.collect() })
            }
            FolderEvent::Changed { mut changes } => {
                self.hold_unknown(cx, &mut changes);
                Some(FolderEvent::Changed { changes: self.take_document_changes(cx, changes) })
            }
            other => Some(other),
        })
    }

    /// Takes a file that the folder holds when it opens. Returns `true` if it belongs to a document.
    fn holds_text(&mut self, cx: &Context, path: &RelPath, versions: &[OpId]) -> bool {
        // The node stopped while it read the file of a draft as a text. The document replaces that
        // file, which then stays among the old versions.
        let was_draft =
            self.documents.entry(path).is_some() && self.replica.drafts.resolve(versions).is_empty();
        if was_draft {
            self.note_unknown(versions);
        }
        let is_text = was_draft || self.find_shown(cx, path, versions);
        if !is_text && shows_document(versions) {
            // Its row is lost. All other texts are checked once the folder is open.
            self.projection.due.insert(path.clone());
        }
        is_text
    }

    /// Takes the report that the folder has placed or removed a file. Returns `true` if that was
    /// done for a document or a command.
    fn has_shown(&mut self, cx: &mut Context, path: &RelPath, versions: &[OpId]) -> bool {
        let is_done = match self.projection.jobs.get(path) {
            Some(Job::Placing { shown, .. }) => versions == [shown.id],
            Some(Job::Writing { written, .. }) => versions == [written.id],
            Some(Job::Removing { .. }) => versions.is_empty(),
            _ => false,
        };
        if !is_done {
            // This device had stopped waiting, but the folder may have placed the file after all.
            return self.find_shown(cx, path, versions);
        }
        match self.projection.jobs.remove(path) {
            Some(Job::Placing { shown, .. }) => {
                self.files.no_trouble(path);
                self.files.refused.remove(path);
                self.note_shown(cx, path, *shown);
                self.render_documents(cx);
            }
            Some(Job::Writing { written, .. }) => self.finish_writing(cx, path, *written),
            _ => {
                self.forget_shown(cx, path);
                self.make_room_for_file(path);
                // The removed file blocked the paths below it.
                self.files.stuck.retain(|below| !path.holds(below));
                self.settle(cx);
            }
        }
        true
    }

    /// Ends the work on a file that the folder could not place.
    fn end_placing(&mut self, cx: &mut Context, path: &RelPath, why: &str) {
        if !matches!(self.projection.jobs.get(path), Some(Job::Reading { .. })) {
            self.end_rendering(cx, path, why);
        }
    }

    /// Takes a chunk that was read for this device. `None` means that it was not found.
    fn take_text_chunk(&mut self, cx: &mut Context, id: &ChunkId, data: Option<&[u8]>) {
        let mut read = Vec::new();
        for (path, job) in &mut self.projection.jobs {
            let Job::Reading { reading, .. } = job else { continue };
            if reading.waits_for(id) {
                reading.take(id, data);
                if reading.is_complete() || !reading.take_absent().is_empty() {
                    read.push(path.clone());
                }
            }
        }
        if !read.is_empty() {
            read.iter().for_each(|path| self.finish_reading(cx, path));
            self.render_documents(cx);
        }
    }
}
