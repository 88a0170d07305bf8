//! Connects the files of documents with the rest of the space, and carries out the actions of
//! [`Projection`].

use std::time::Duration;

use cs_folder::{Access, Content, Event, FileVersion, LocalChange, RelPath};
use cs_identity::OpId;
use cs_proto::api::Problem;

use crate::base::answer::written;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::base::text::show;
use crate::documents::projection::{Action, Places, Projection, Round, Update, View, with_readers};
use crate::files::gate::Instruction;
use crate::files::reasons::Intent;
use crate::space::Space;

/// The wait before a file is read again, if it changed while it was read.
const READ_AGAIN: Duration = Duration::from_secs(1);

impl Space {
    /// Makes one call of the projection, and carries out its actions.
    pub(crate) fn project<T>(
        &mut self,
        cx: &mut Context,
        call: impl FnOnce(&mut Projection, &mut Context, &mut View<'_>) -> T,
    ) -> T {
        let Self { projection, replica, tree, files, documents, .. } = self;
        let result = call(projection, cx, &mut View { replica, tree, files, documents });
        for action in projection.take_actions() {
            self.act_for_projection(cx, action);
        }
        result
    }

    /// Returns the paths that files and documents have taken.
    pub(crate) fn document_places(&self) -> Places<'_> {
        Places { tree: &self.tree, documents: &self.documents }
    }

    /// Updates the files of documents that have changed.
    pub(crate) fn render_documents(&mut self, cx: &mut Context) {
        self.decide_by_rules(cx);
        for (path, may_be_disputed) in self.documents.take_changed() {
            if may_be_disputed {
                // If these fail, the edits are still in the log.
                if super::programs::follow_rename(self, cx, &path) != Ok(true) {
                    let _ = super::programs::separate_mixed(self, cx, &path);
                }
                let _ = self.outlive_removals(cx, &path);
                self.documents.note_conflict(cx, &self.replica, &path);
                // If that fails, the conflict stays for a person.
                let _ = self.merge_strings(cx, &path);
            }
            self.project(cx, |it, cx, view| it.note_changed(cx, view, path));
        }
        self.documents.trim_documents(cx, &self.replica);
        self.project(cx, |it, cx, _| it.handle_timeout(cx));
        if self.projection.edits().next().is_none() {
            self.files.joining.documents_read();
        }
        self.wake_parked(cx);
        let is_allowed = self.allows(cx, Intent::Document);
        if !self.projection.begins_round(cx, is_allowed) {
            return;
        }
        let mut round = Round::new(self.signer.has_caught_up(), self.freeing.is_leaving());
        round.incomplete.extend(self.holes.documents().into_iter().cloned());
        while let Some(path) = self.project(cx, |it, cx, view| it.render_next(cx, view, &mut round)) {
            self.documents.forget_first(&path);
            self.documents.trim_documents(cx, &self.replica);
            self.limit_memory();
        }
    }

    /// Checks the files of all documents.
    pub(crate) fn render_all(&mut self) {
        self.projection.render_all(&self.documents);
    }

    /// Handles the part of an event that is about files of documents. Returns the rest of the
    /// event.
    pub(crate) fn take_document_news(&mut self, cx: &mut Context, event: Event) -> Option<Event> {
        match event {
            // This device hands over the chunks of a merged file without being asked.
            Event::Needs { path, .. } if self.merging.placing(&path).is_some() => None,
            Event::ChunkRead { peer, ref id, ref data } if peer == cx.me => {
                let read = self.projection.take_chunk(id, data.as_deref());
                for path in &read {
                    self.project(cx, |it, cx, view| it.finish_reading(cx, view, path));
                }
                if !read.is_empty() {
                    self.render_documents(cx);
                }
                Some(event)
            }
            Event::Changed { mut changes, access } => {
                self.hold_unknown(cx, &mut changes);
                let texts = self.projection.shown_among(&changes);
                let others = changes.into_iter().filter_map(|change| {
                    self.project(cx, |it, cx, view| it.find_base(cx, view, &change));
                    self.project(cx, |it, cx, view| it.take_change(cx, view, &texts, change))
                });
                Some(Event::Changed { access, changes: others.collect() })
            }
            event => self.project(cx, |it, cx, view| it.take_event(cx, view, event)),
        }
    }

    /// Reads the file of a draft as the text of a document, if a document has arrived at its path.
    /// Returns whether it did so.
    pub(crate) fn take_as_text(&mut self, cx: &mut Context, draft: OpId, file: &FileVersion) -> bool {
        let path = &file.path;
        let is_here =
            self.files.is_open() && self.tree.node(path).is_some_and(|node| node.on_disk == [draft]);
        if !is_here || self.documents.entry_ever(path).is_none() {
            return false;
        }
        self.tree.set_on_disk(path, Vec::new());
        let is_text = self.project(cx, |it, cx, view| it.take_draft(cx, view, file));
        if !is_text {
            self.tree.set_on_disk(path, vec![draft]);
        }
        is_text
    }

    fn act_for_projection(&mut self, cx: &mut Context, action: Action) {
        match action {
            Action::Update(update, change, then) => {
                let result = self.update_document(cx, &change.path, update);
                self.project(cx, |it, cx, view| it.updated(cx, view, change, *then, result));
            }
            // This fails on a device that may only read. The choice then applies only there.
            Action::ShareReaders(path, access) => _ = self.state_readers(cx, &path, access),
            // A fault of an edit shows as trouble of its path.
            Action::TakeAsFiles(changes) => _ = self.take_local_changes(cx, changes),
            Action::FinishWriting(command, change) => self.finish_writing(cx, command, change),
            Action::AskUser(change, value) => self.files.joining.defer_document(change, value),
            Action::Read(id) => self.tell_folder(cx, Instruction::read(cx.me, id)),
            Action::Place(intent, texts) => self.place(cx, intent, texts),
            Action::Confirm(path, content, versions) => self.confirm(cx, &path, content, versions),
            Action::Withdraw(change, fault) => self.files.withdraw(cx, change.path, &change.content, fault),
            Action::Leave(path, why) => self.files.leave_edit(cx, path, why),
            Action::ReadAgain(path) => self.read_again(cx, &path),
            Action::Report(path) => {
                self.files.edited(&path);
                self.files.send(cx, Instruction::report(path));
            }
            Action::Edited(path) => {
                self.files.take_back(&path);
                self.files.paths.clear_unwritten(&path);
            }
            Action::Placed(path) => {
                self.files.paths.clear_failure(&path);
                self.files.paths.clear_refused(&path);
            }
            Action::Removed(path) => {
                self.files.paths.retry_below(&path);
                self.settle(cx);
            }
            Action::ClearOnDisk(path) => self.tree.set_on_disk(&path, Vec::new()),
            Action::NoteUnknown(versions) => self.replica.drafts.note_held(&versions),
            Action::Render => self.render_documents(cx),
        }
    }

    fn update_document(&mut self, cx: &mut Context, path: &RelPath, update: Update) -> Result<(), Fault> {
        match update {
            Update::Put(value) => {
                let kinds = self.projection.kinds_for(cx.now, &value);
                self.put_as(cx, path, kinds.as_ref(), &value).map(drop)
            }
            Update::PutCopy(value) => super::documents::put_again(self, cx, path, &value).map(drop),
            Update::PutSince { since, base, value } => {
                self.put_since(cx, path, &since, (None, &base, &value)).map(drop)
            }
            Update::DeleteIf(seen) => {
                let now = self.documents.value(cx, &self.replica, path)?;
                // The file has shown only one side of a conflict.
                let is_seen = now.as_ref() == Some(&*seen) && !self.documents.in_conflict.contains(path);
                if is_seen { self.delete_document(cx, path).map(drop) } else { Ok(()) }
            }
            Update::KeepBeside(name, content) => self.keep_beside(cx, path, &name, content).map(drop),
        }
    }

    /// Writes to `.cosync/readers` who may read the file of a document.
    pub(super) fn state_readers(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        access: Access,
    ) -> Result<(), Fault> {
        if let Some((list, value)) = with_readers(cx, &self.replica, &mut self.documents, path, access) {
            self.put(cx, &list, &value)?;
            self.projection.note_readers(path, access);
        }
        Ok(())
    }

    fn confirm(&mut self, cx: &mut Context, path: &RelPath, content: Content, versions: Vec<OpId>) {
        self.files.paths.clear_failure(path);
        self.files.paths.clear_refused(path);
        self.files.paths.set_access(path, None);
        self.tell_folder(cx, Instruction::confirm(vec![(path.clone(), content, versions)]));
    }

    /// Schedules reading an edited file again, because it changed while it was read.
    pub(crate) fn read_again(&mut self, cx: &mut Context, path: &RelPath) {
        self.files.read_again(cx, path, READ_AGAIN);
    }

    /// Makes a version of the file that a command has changed, now that the folder holds it.
    fn finish_writing(&mut self, cx: &mut Context, command: CommandId, change: LocalChange) {
        let result = self.write_edit(cx, &change).map_err(Problem::from).and_then(|id| {
            self.tree.set_on_disk(&change.path, vec![id]);
            self.confirm(cx, &change.path, change.content, vec![id]);
            written(&show(&change.path), true)
        });
        cx.outbox.answer(command, result);
        self.settle(cx);
    }
}
