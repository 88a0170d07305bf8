//! Turns what a user did to the file of a document into a change of the document.
//!
//! The edit is compared with the value that the file had when it was written ([`Shown`]). It is not
//! compared with the present value, which may be newer. So changes that others made in the meantime
//! stay. A file that is deleted deletes its document. If a new file has the same content, the
//! document was renamed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cs_crdt::Json;
use cs_folder::{ChunkRef, Content, FileVersion, LocalChange, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::fault::{Fault, Limit};
use crate::documents::projection::actions::Then;
use crate::documents::projection::shown::{Shown, shown_before_crash, shown_value};
use crate::documents::projection::{Action, Job, KindsLeft, Left, Projection, Update, View, text};
use crate::files::merging::Reading;
use crate::files::reasons::Intent;
use crate::replica::typed::Typed;

/// A rename appears as a deleted file and a new one, and a scan may find only one of them. This is
/// how long this device waits for the second half after the scan.
const MOVE_AFTER: Duration = Duration::from_secs(1);

/// The longest wait for the other half of a rename.
const MOVE_LIMIT: Duration = Duration::from_secs(30);

/// The longest file that is read as a document, in bytes. It is above the limit for a document,
/// since most of such a file may be indentation.
const MAX_TEXT: u64 = 64 << 20;

/// The most deleted files that are remembered, in case they were renamed.
const MAX_LEFT: usize = 1_000;

impl Projection {
    /// Finds out which text of a document, if any, a change of the folder is based on.
    pub(crate) fn find_base(&mut self, cx: &mut Context, view: &View<'_>, change: &LocalChange) {
        if change.base.is_empty() {
            // The folder is an old copy. So this edit is not based on the last text that was
            // written there.
            self.forget_shown(cx, view, &change.path);
        } else if !self.is_shown(&change.path) {
            // If the folder's index is from a backup, this edit may be its first report.
            self.find_shown(cx, view, &change.path, &change.base);
        }
    }

    /// Takes a change after [`Self::find_base`]. Returns it if it must become the version of a
    /// file. `texts` is from [`Self::shown_among`].
    pub(crate) fn take_change(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        texts: &BTreeSet<Vec<ChunkRef>>,
        change: LocalChange,
    ) -> Option<LocalChange> {
        if !self.is_of_document(view, &change) {
            if let Some(value) = self.take_left(cx, view, &change) {
                self.import(change, value);
            } else if texts.contains(change.content.refs()) && view.is_new(&change) {
                // The file may be a document that was renamed.
                self.moved.push(change);
                self.moved_until.get_or_insert(cx.now + MOVE_LIMIT);
            } else {
                self.make_room_for_file(view.documents, view.files, &change.path);
                return Some(change);
            }
            return None;
        }
        let path = change.path.clone();
        self.act(Action::Edited(path.clone()));
        match &change.content {
            Content::File { size: ..=MAX_TEXT, .. } => {
                self.read_text(cx, view, &path, change.content.clone(), Some(change));
            }
            Content::File { .. } => self.act(past_limit(path, Limit::Size)),
            Content::Deleted => self.delete_with_file(cx, view, change),
            Content::Dir | Content::Symlink { .. } => {
                // The document is deleted. The directory or link becomes a version.
                self.delete_with_file(cx, view, change.clone());
                return Some(change);
            }
        }
        None
    }

    /// Reads the file of a draft as the text of the document at its path, if it can be that.
    /// Returns whether it did so.
    pub(crate) fn take_draft(&mut self, cx: &mut Context, view: &mut View<'_>, file: &FileVersion) -> bool {
        let FileVersion { path, content, .. } = file;
        let change = LocalChange { path: path.clone(), base: Vec::new(), content: content.clone() };
        let is_text = content.size() <= MAX_TEXT && self.is_of_document(view, &change);
        if is_text {
            self.read_text(cx, view, path, content.clone(), Some(change));
        }
        is_text
    }

    fn is_of_document(&self, view: &View<'_>, change: &LocalChange) -> bool {
        let is_file = || matches!(change.content, Content::File { .. });
        let was_no_file = || view.tree.node(&change.path).is_none_or(|node| node.heads().is_empty());
        self.is_shown(&change.path)
            || is_file() && view.places().has_room(&change.path) && {
                let entry = view.documents.entry_ever(&change.path);
                entry.is_some_and(|entry| !entry.is_gone() || was_no_file())
            }
    }

    /// Returns the chunks of each new file that has the same bytes as the file of a document.
    pub(crate) fn shown_among(&self, changes: &[LocalChange]) -> BTreeSet<Vec<ChunkRef>> {
        let new = changes.iter().filter(|change| change.base.is_empty()).map(|change| change.content.refs());
        let new: BTreeSet<&[ChunkRef]> = new.filter(|chunks| !chunks.is_empty()).collect();
        if new.is_empty() {
            return BTreeSet::new();
        }
        let is_new = |chunks: &&[ChunkRef]| new.contains(chunks);
        let shown = self.shown.pick(|_, shown| Some(shown.content.refs()).filter(is_new).map(Vec::from));
        shown.into_iter().collect()
    }

    /// Returns the value of a document that was renamed: its old file was found missing before the
    /// new one was found.
    fn take_left(&mut self, cx: &Context, view: &View<'_>, change: &LocalChange) -> Option<Json> {
        self.left.retain(|left| left.until > cx.now);
        let is_it = |left: &Left| left.content.same_bytes(&change.content);
        let at = self.left.iter().position(is_it).filter(|_| view.is_new(change))?;
        Some(self.left.remove(at).value)
    }

    /// Returns the kinds for a new document, if one with its value has just lost its file.
    pub(crate) fn kinds_for(&self, now: Duration, value: &Json) -> Option<Typed> {
        let mut recent = self.kinds_left.iter().rev().filter(|left| left.until > now).peekable();
        let value = recent.peek().map(|_| hash(value))?;
        recent.find(|left| left.value == value).map(|left| left.kinds.clone())
    }

    /// Handles the end of a scan. The next scan may find the other half of a rename.
    pub(super) fn await_moves(&mut self, cx: &Context) {
        let at = cx.now + MOVE_AFTER;
        self.moved_until = self.moved_until.map(|planned| planned.min(at));
    }

    /// Treats new files that turned out not to be renamed documents as ordinary files.
    pub(super) fn take_copies(&mut self) {
        self.moved_until = None;
        if !self.moved.is_empty() {
            self.actions.push(Action::TakeAsFiles(std::mem::take(&mut self.moved)));
        }
    }

    /// Asks the folder to read the text of a file, for an edit or before the file is written again.
    pub(super) fn read_text(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        path: &RelPath,
        content: Content,
        edit: Option<LocalChange>,
    ) {
        view.documents.note_text(content.size());
        let reading = Reading::new(cx.now, vec![(OpId::from_bytes([0; 32]), content)]);
        self.actions.extend(reading.ids().map(Action::Read));
        let is_complete = reading.is_complete();
        self.begin(path, Job::Reading { reading, edit });
        if is_complete {
            self.finish_reading(cx, view, path);
        }
    }

    /// Continues after a text was read, or could not be read.
    pub(crate) fn finish_reading(&mut self, cx: &mut Context, view: &mut View<'_>, path: &RelPath) {
        let Some(Job::Reading { reading, edit }) = self.jobs.remove(path) else { return };
        if let Some(content) = reading.listed() {
            return self.read_text(cx, view, path, content, edit);
        }
        let text = reading.is_complete().then(|| reading.contents().swap_remove(0));
        drop(reading);
        match (edit, text) {
            (None, old) => {
                let text = self.make_text(cx, view, path, old);
                self.act(Action::Place(Intent::Document, Vec::from_iter(text)));
            }
            (Some(edit), Some(text)) => self.take_edit(cx, view, edit, text),
            (Some(_), None) => self.act(Action::ReadAgain(path.clone())),
        }
    }

    fn take_edit(&mut self, cx: &mut Context, view: &mut View<'_>, change: LocalChange, text: Vec<u8>) {
        if let Some(shown) = shown_before_crash(cx, view, &change) {
            self.act(Action::Confirm(change.path.clone(), change.content, vec![shown.id]));
            self.note_shown(cx, view, &change.path, shown);
            self.due.insert(change.path);
            return;
        }
        let value = text::read(&text);
        drop(text);
        let Some(shown) = self.shown.get(&change.path).cloned() else {
            return self.take_found_text(cx, view, change, value.ok());
        };
        let value = match value {
            Ok(value) => Arc::new(value),
            Err(why) => {
                let why = format!("{why}; until that is corrected, this edit stays here");
                return self.act(Action::Leave(change.path, why));
            }
        };
        let then = Then::ConfirmEdit(Arc::clone(&value));
        match self.update_for(cx, view, &change.path, &shown, value) {
            Ok(update) => self.update(update, change, then),
            Err(fault) => self.updated(cx, view, change, then, Err(fault)),
        }
    }

    /// Returns the update that applies what a user changed in a file to its document.
    fn update_for(
        &self,
        cx: &Context,
        view: &mut View<'_>,
        path: &RelPath,
        shown: &Shown,
        value: Arc<Json>,
    ) -> Result<Update, Fault> {
        self.check_size(cx, view.replica, view.documents, path, "", &value)?;
        let now = view.documents.value(cx, view.replica, path)?;
        // A program may have renamed the document. Only an edit that is concurrent with that follows it.
        let may_be_renamed = view.documents.is_in_use(path);
        Ok(match shown_value(cx, view, path, shown) {
            Some(base) if now.as_ref().map_or(may_be_renamed, |now| *now != base) => {
                Update::PutSince { since: shown.seen().iter().copied().collect(), base, value }
            }
            // An edit restores a document that was deleted at the same time.
            _ => Update::Put(value),
        })
    }

    /// Deletes a document whose file was deleted or renamed. The document stays if it has changes
    /// that the user had not seen.
    fn delete_with_file(&mut self, cx: &mut Context, view: &mut View<'_>, change: LocalChange) {
        let shown = self.shown.get(&change.path);
        let seen = shown.and_then(|shown| shown_value(cx, view, &change.path, shown));
        let (Some(shown), Some(seen)) = (shown, seen) else {
            return self.end_deletion(cx, view, change, Ok(()));
        };
        self.kinds_left.retain(|left| left.until > cx.now);
        let kinds = view.documents.document(cx, view.replica, &change.path).map(|it| it.kinds());
        if let Some(kinds) = kinds.ok().filter(|it| !it.rules.is_empty() && self.kinds_left.len() < MAX_LEFT)
        {
            let (value, kinds) = (hash(&seen), Typed::new(&kinds));
            self.kinds_left.push(KindsLeft { value, kinds, until: cx.now + MOVE_LIMIT });
        }
        if let Some(new) = self.moved.iter().find(|moved| moved.content.same_bytes(&shown.content)).cloned() {
            let seen = Arc::new(seen);
            return self.update(Update::Put(Arc::clone(&seen)), new, Then::DeleteOld(change, seen));
        }
        if self.left.len() < MAX_LEFT {
            let content = shown.content.clone();
            self.left.push(Left { content, value: seen.clone(), until: cx.now + MOVE_LIMIT });
        }
        self.update(Update::DeleteIf(Arc::new(seen)), change, Then::EndDeletion);
    }

    fn end_deletion(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        change: LocalChange,
        result: Result<(), Fault>,
    ) {
        if result.is_ok() {
            self.forget_shown(cx, view, &change.path);
        }
        match result {
            // A directory or link in the file's place is confirmed with its own version.
            _ if change.content != Content::Deleted => {}
            Ok(()) => {
                self.act(Action::Confirm(change.path.clone(), Content::Deleted, Vec::new()));
                self.due.insert(change.path);
            }
            Err(fault) => self.act(Action::Withdraw(change, fault)),
        }
    }

    /// Asks the space to update the document at the path of a change.
    pub(super) fn update(&mut self, update: Update, change: LocalChange, then: Then) {
        self.act(Action::Update(update, change, Box::new(then)));
    }

    /// Continues with the result of an [`Action::Update`].
    pub(crate) fn updated(
        &mut self,
        cx: &mut Context,
        view: &mut View<'_>,
        change: LocalChange,
        then: Then,
        result: Result<(), Fault>,
    ) {
        match (then, result) {
            (Then::EndDeletion, _) => self.end_deletion(cx, view, change, result),
            (Then::DeleteOld(old, value), Ok(())) => {
                if let Some(at) = self.moved.iter().position(|moved| *moved == change) {
                    self.moved.remove(at);
                }
                self.confirm_text(cx, view, &change.path, change.content, &value);
                self.update(Update::DeleteIf(value), old, Then::EndDeletion);
            }
            (Then::DeleteOld(old, _), Err(_)) => self.end_deletion(cx, view, old, result),
            (Then::ConfirmEdit(value) | Then::ConfirmImport(value), Ok(())) => {
                self.confirm_text(cx, view, &change.path, change.content, &value);
            }
            (Then::ConfirmEdit(_), Err(Fault::Limit(limit))) => self.act(past_limit(change.path, limit)),
            (_, Err(fault)) => self.act(Action::Withdraw(change, fault)),
        }
    }
}

fn hash(value: &Json) -> blake3::Hash {
    blake3::hash(value.as_str().as_bytes())
}

/// Leaves an edit that no document can hold.
fn past_limit(path: RelPath, limit: Limit) -> Action {
    Action::Leave(
        path,
        format!("this edit stays here, since {limit}. Under another name it is a file, without that limit"),
    )
}
