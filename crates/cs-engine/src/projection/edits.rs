//! Turns what a user did to the file of a document into a change of the document.
//!
//! The edit is compared with the value that the file had when it was written ([`Shown`]). It is not
//! compared with the present value, which may be newer. So changes that others made in the meantime
//! stay. A file that is deleted deletes its document. If a new file has the same content, the
//! document was renamed.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_crdt::{Path, Value};
use cs_identity::OpId;

use crate::context::{Context, at_the_latest};
use crate::fault::Fault;
use crate::merging::Reading;
use crate::projection::shown::Shown;
use crate::projection::{Job, Left, text};
use crate::space::Space;
use cs_folder::{ChunkRef, Content, FileVersion, FolderCommand, LocalChange, RelPath};

/// The wait before a file is read again, if it changed while it was read.
const READ_AGAIN: Duration = Duration::from_secs(1);

/// A rename appears as a deleted file and a new one, and a scan may find only one of them. This is
/// how long this device waits for the second half after the scan.
const MOVE_AFTER: Duration = Duration::from_secs(1);

/// The longest wait for the other half of a rename.
const MOVE_LIMIT: Duration = Duration::from_secs(30);

/// Shown for an edit that no document can hold.
const TOO_LARGE: &str =
    "this edit stays here: a document has at most 16 MiB. Under another name it is a file, and may be larger";

/// The longest file that is read as a document, in bytes. It is above the limit for a document,
/// since most of such a file may be indentation.
const MAX_TEXT: u64 = 64 << 20;

/// The most deleted files that are remembered, in case they were renamed.
const MAX_LEFT: usize = 1_000;

impl Space {
    /// Takes the changes that are about files of documents, and returns the others.
    pub(crate) fn take_document_changes(
        &mut self,
        cx: &mut Context,
        changes: Vec<LocalChange>,
    ) -> Vec<LocalChange> {
        let (mut others, texts) = (Vec::new(), self.shown_among(&changes));
        for change in changes {
            let path = &change.path;
            if change.base.is_empty() {
                // The folder is an old copy. So this edit is not based on the last text that was
                // written there.
                self.forget_shown(cx, path);
            } else if !self.projection.is_shown(path) {
                // If the folder's index is from a backup, this edit may be its first report of the
                // file.
                self.find_shown(cx, path, &change.base);
            }
            if !self.is_of_document(&change) {
                if let Some(value) = self.take_left(cx, &change) {
                    let LocalChange { path, content, .. } = change;
                    match self.put(cx, &path, &value) {
                        Ok(_) => self.confirm_text(cx, &path, content, &value),
                        Err(fault) => self.withdraw(cx, path, &content, fault),
                    }
                } else if texts.contains(change.content.refs()) && self.is_new(&change) {
                    // The file may be a document that was renamed.
                    self.projection.moved.push(change);
                    self.projection.moved_until.get_or_insert(cx.now + MOVE_LIMIT);
                } else {
                    self.make_room_for_file(path);
                    others.push(change);
                }
                continue;
            }
            self.files.take_back(path);
            self.files.unwritten.remove(path);
            match &change.content {
                Content::File { size: ..=MAX_TEXT, .. } => {
                    let (path, content) = (path.clone(), change.content.clone());
                    self.read_text(cx, &path, content, Some(change));
                }
                Content::File { .. } => {
                    self.leave_edit(cx, path.clone(), TOO_LARGE.to_owned());
                }
                Content::Deleted => self.take_deletion(cx, change),
                Content::Dir | Content::Symlink { .. } => {
                    // The document is deleted. The directory or link becomes a version.
                    if self.delete_with_file(cx, path).is_ok() {
                        self.forget_shown(cx, path);
                    }
                    others.push(change);
                }
            }
        }
        others
    }

    /// Reads the file of a draft as the text of a document, if a document has arrived at its path.
    /// Returns whether it did so.
    pub(crate) fn take_as_text(&mut self, cx: &mut Context, draft: OpId, file: &FileVersion) -> bool {
        let FileVersion { path, content, .. } = file;
        let is_here =
            self.files.is_open() && self.tree.node(path).is_some_and(|node| node.on_disk == [draft]);
        if !is_here || self.documents.entry_ever(path).is_none() || content.size() > MAX_TEXT {
            return false;
        }
        self.tree.set_on_disk(path, Vec::new());
        let change = LocalChange { path: path.clone(), base: Vec::new(), content: content.clone() };
        if !self.is_of_document(&change) {
            self.tree.set_on_disk(path, vec![draft]);
            return false;
        }
        self.read_text(cx, path, content.clone(), Some(change));
        true
    }

    fn is_of_document(&self, change: &LocalChange) -> bool {
        let is_file = || matches!(change.content, Content::File { .. });
        let was_no_file = || self.tree.node(&change.path).is_none_or(|node| node.heads().is_empty());
        self.projection.is_shown(&change.path)
            || is_file() && self.has_room(&change.path) && {
                let entry = self.documents.entry_ever(&change.path);
                entry.is_some_and(|entry| !entry.is_gone() || was_no_file())
            }
    }

    /// Returns the chunks of each new file that has the same bytes as the file of a document.
    fn shown_among(&self, changes: &[LocalChange]) -> BTreeSet<Vec<ChunkRef>> {
        let new = changes.iter().filter(|change| change.base.is_empty()).map(|change| change.content.refs());
        let new: BTreeSet<&[ChunkRef]> = new.filter(|chunks| !chunks.is_empty()).collect();
        if new.is_empty() {
            return BTreeSet::new();
        }
        let is_new = |chunks: &&[ChunkRef]| new.contains(chunks);
        let shown =
            self.projection.shown.pick(|_, shown| Some(shown.content.refs()).filter(is_new).map(Vec::from));
        shown.into_iter().collect()
    }

    fn is_new(&self, change: &LocalChange) -> bool {
        change.base.is_empty() && !self.has_file(&change.path) && self.files.joining.ours.is_none()
    }

    /// Returns the value of a document that was renamed: its old file was found missing before the
    /// new one was found.
    fn take_left(&mut self, cx: &Context, change: &LocalChange) -> Option<Value> {
        self.projection.left.retain(|left| left.until > cx.now);
        let is_it = |left: &Left| left.content.same_bytes(&change.content);
        let at = self.projection.left.iter().position(is_it).filter(|_| self.is_new(change))?;
        Some(self.projection.left.remove(at).value)
    }

    /// Handles the end of a scan. The next scan may find the other half of a rename.
    pub(crate) fn await_moves(&mut self, cx: &Context) {
        let at = cx.now + MOVE_AFTER;
        self.projection.moved_until = self.projection.moved_until.map(|planned| planned.min(at));
    }

    /// Treats new files that turned out not to be renamed documents as ordinary files.
    pub(crate) fn take_copies(&mut self, cx: &mut Context) -> Result<(), Fault> {
        self.projection.moved_until = None;
        let copies = std::mem::take(&mut self.projection.moved);
        if copies.is_empty() { Ok(()) } else { self.take_local_changes(cx, copies) }
    }

    /// Asks the folder to read the text of a file, for an edit or before the file is written again.
    pub(crate) fn read_text(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        content: Content,
        edit: Option<LocalChange>,
    ) {
        let reading = Reading::new(cx.now, vec![(OpId::from_bytes([0; 32]), content)]);
        self.read_own_chunks(cx, reading.ids().collect());
        let is_complete = reading.is_complete();
        self.projection.begin(path, Job::Reading { reading, edit });
        if is_complete {
            self.finish_reading(cx, path);
        }
    }

    /// Continues after a text was read, or could not be read.
    pub(crate) fn finish_reading(&mut self, cx: &mut Context, path: &RelPath) {
        let Some(Job::Reading { reading, edit }) = self.projection.jobs.remove(path) else { return };
        if let Some(content) = reading.listed() {
            return self.read_text(cx, path, content, edit);
        }
        let text = reading.is_complete().then(|| reading.contents().concat());
        match (edit, text) {
            (None, old) => {
                let text = self.make_text(cx, path, old.as_deref());
                self.place(cx, text);
            }
            (Some(edit), Some(text)) => self.take_edit(cx, edit, &text),
            (Some(_), None) => self.read_again(cx, path),
        }
    }

    /// Schedules reading an edited file again, because it changed while it was read.
    pub(crate) fn read_again(&mut self, cx: &mut Context, path: &RelPath) {
        self.tell_folder(cx, FolderCommand::Withdraw { path: path.clone() });
        self.files.unwritten.insert(path.clone());
        let at = cx.now + READ_AGAIN;
        at_the_latest(&mut self.files.retry_at, at);
    }

    fn take_edit(&mut self, cx: &mut Context, change: LocalChange, text: &[u8]) {
        if let Some(shown) = self.shown_before_crash(cx, &change) {
            self.confirm(cx, &change.path, change.content, vec![shown.id]);
            self.note_shown(cx, &change.path, shown);
            self.projection.due.insert(change.path);
            return;
        }
        let Some(shown) = self.projection.shown.get(&change.path).cloned() else {
            return self.take_found_text(cx, change, text::read(text).ok());
        };
        let LocalChange { path, content, .. } = change;
        let value = match text::read(text) {
            Ok(value) => value,
            Err(why) => {
                let why = format!("{why}; until that is corrected, this edit stays here");
                return self.leave_edit(cx, path, why);
            }
        };
        match self.edit_with_file(cx, &path, &shown, &value) {
            Ok(()) => self.confirm_text(cx, &path, content, &value),
            Err(Fault::TooLarge) => self.leave_edit(cx, path, TOO_LARGE.to_owned()),
            Err(fault) => self.withdraw(cx, path, &content, fault),
        }
    }

    /// Applies what a user changed in a file to the present value of the document.
    fn edit_with_file(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        shown: &Shown,
        value: &Value,
    ) -> Result<(), Fault> {
        self.check_size(cx, path, "", value)?;
        let now = self.documents.document(cx, &self.replica, path)?.value(Path::root());
        match self.shown_value(cx, path, shown) {
            Some(base) if now.as_ref().is_some_and(|now| *now != base) => {
                self.put_since(cx, path, &shown.seen().iter().copied().collect(), (&base, value))?
            }
            // An edit restores a document that was deleted at the same time.
            _ => self.put(cx, path, value)?,
        };
        Ok(())
    }

    fn take_deletion(&mut self, cx: &mut Context, change: LocalChange) {
        let LocalChange { path, content, .. } = change;
        match self.delete_with_file(cx, &path) {
            Ok(()) => {
                self.confirm(cx, &path, content, Vec::new());
                self.forget_shown(cx, &path);
                self.projection.due.insert(path);
            }
            Err(fault) => self.withdraw(cx, path, &content, fault),
        }
    }

    /// Deletes a document whose file was deleted or renamed. The document stays if it has changes
    /// that the user had not seen.
    fn delete_with_file(&mut self, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
        let Some(shown) = self.projection.shown.get(path).cloned() else { return Ok(()) };
        let Some(seen) = self.shown_value(cx, path, &shown) else { return Ok(()) };
        let is_it = |moved: &LocalChange| moved.content.same_bytes(&shown.content);
        if let Some(at) = self.projection.moved.iter().position(is_it) {
            self.put(cx, &self.projection.moved[at].path.clone(), &seen)?;
            let LocalChange { path, content, .. } = self.projection.moved.remove(at);
            self.confirm_text(cx, &path, content, &seen);
        } else if self.projection.left.len() < MAX_LEFT {
            let left = Left { content: shown.content, value: seen.clone(), until: cx.now + MOVE_LIMIT };
            self.projection.left.push(left);
        }
        if self.documents.document(cx, &self.replica, path)?.value(Path::root()) == Some(seen) {
            self.delete_document(cx, path)?;
        }
        Ok(())
    }

    /// Signs the edit of a draft: the change from `base` to `value`, or a deletion. `since` are the
    /// changes that the edit had seen.
    pub(crate) fn edit_since(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        since: &[OpId],
        (base, value): (&Value, Option<&Value>),
    ) -> Result<bool, Fault> {
        let is_new = *base == Value::NULL;
        let is_gone = self.documents.entry(path).is_none();
        match value {
            // The document already had this value: this device had forgotten that, and then found
            // the value in its folder. So it is not an edit.
            Some(value) if (is_new || !since.is_empty()) && self.has_had(cx, path, since, value) => Ok(false),
            Some(value) if is_gone => self.put(cx, path, value),
            Some(value) => self.put_since(cx, path, &since.iter().copied().collect(), (base, value)),
            None if self.documents.document(cx, &self.replica, path)?.to_json() == *base => {
                self.delete_document(cx, path)
            }
            None => Ok(false),
        }
    }
}
