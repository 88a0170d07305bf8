//! Makes the edits of programs, undoes them, and reports changes as patches (NODE-147).

use std::collections::BTreeSet;

use cs_crdt::wire::Change;
use cs_crdt::{Document, EditError};
use cs_folder::RelPath;
use cs_identity::OpId;
use cs_merge::json::from_document;
use cs_proto::api::{Kinds, MAX_DOCUMENT, Patch, PatchedChange, Patches, Problem, ProblemCode};
use cs_proto::build;

use crate::base::answer::not_found;
use crate::base::context::Context;
use crate::base::fault::{Fault, Limit};
use crate::base::text::show;
use crate::documents::editing::{Author, Editing, Origin, Step};
use crate::documents::edits::MAX_CHANGE;
use crate::documents::{Documents, Unsigned, patches, whole};
use crate::replica::Replica;

/// With more newest changes than this, an edit of an old version names them all. An operation can name only 64.
const HEADS: usize = 16;

/// One document, as programs use it. It must have no draft that is only a value.
pub(crate) struct Editor<'a> {
    pub(crate) documents: &'a mut Documents,
    pub(crate) replica: &'a Replica,
    pub(crate) path: &'a RelPath,
}

/// [`Document::undo`] or [`Document::redo`].
pub(crate) type Turn = fn(&mut Document, u64) -> Result<Option<Vec<u8>>, EditError>;

impl Editor<'_> {
    /// Applies patches to the version `base`. Call [`Self::stored`] with the result of storing the edit.
    pub(crate) fn edit(
        &mut self,
        cx: &mut Context,
        base: &str,
        patches: &[Patch],
    ) -> Result<Unsigned, Problem> {
        if let Some(pointer) = patches.iter().find_map(patches::wrong_kind) {
            let what = format!("The kind of `{pointer}` does not fit its value.");
            return Err(Problem::new(
                ProblemCode::Usage,
                what,
                "Give a text a string, and a counter an integer.",
            ));
        }
        let unix_ms = cx.edit_ms();
        // A late change may end the author, which is then made anew.
        let reached = self.editing(cx)?.reach(base);
        let editing = self.with_author(cx)?;
        let (heads, changes) = match reached.or_else(|| editing.reach(base)) {
            Some(heads) => {
                let author = editing.author.as_mut().expect("it has advanced");
                let changes = patched(&mut author.document, unix_ms, patches);
                // After this error, it may have seeds that nobody stores.
                editing.author.take_if(|_| matches!(changes, Err((EditError::TooLarge, _))));
                (heads, changes.map_err(refusal)?)
            }
            None => self.edit_old(cx, unix_ms, base, patches)?,
        };
        self.check_size(cx, &changes)?;
        let now = self.documents.heads(self.path);
        Ok(Unsigned::of(changes, if now.len() > HEADS { now } else { heads }))
    }

    /// Edits a version that the author has passed. That takes time in proportion to the document.
    fn edit_old(
        &mut self,
        cx: &Context,
        unix_ms: u64,
        base: &str,
        patches: &[Patch],
    ) -> Result<(BTreeSet<OpId>, Vec<Vec<u8>>), Problem> {
        let Self { replica, path, .. } = *self;
        let unknown = || {
            not_found(
                format!("`{}` has no version `{base}`.", show(path)),
                "Read it again, and repeat the edit.",
            )
        };
        let version = self.documents.version_with_drafts(cx, replica, path, base).ok_or_else(unknown)?;
        let changes = patched(&mut self.documents.replica_at(cx, replica, path, &version)?, unix_ms, patches)
            .map_err(refusal)?;
        if self.present_author(cx)?.document.apply_own(&changes).is_err() {
            self.editing(cx)?.author = None;
        }
        Ok((version.heads, changes))
    }

    /// Undoes or redoes the last edit that still has an effect. Call [`Self::stored`] afterwards.
    pub(crate) fn turn(&mut self, cx: &mut Context, turn: Turn) -> Result<Unsigned, Fault> {
        let (unix_ms, heads) = (cx.edit_ms(), self.documents.heads(self.path));
        let document = &mut self.present_author(cx)?.document;
        loop {
            let before = document.undoable();
            if let Some(change) = turn(document, unix_ms)? {
                let parts = Change::from_bytes(&change).map_err(|_| Fault::Malformed)?.split(MAX_CHANGE);
                return Ok(Unsigned::of(parts.iter().map(Change::to_bytes).collect(), heads));
            } else if document.undoable() == before {
                return Ok(Unsigned::Nothing);
            }
        }
    }

    /// Returns the ID of the edit, if there was one.
    pub(crate) fn stored(&mut self, result: Result<bool, Fault>) -> Option<OpId> {
        let editing = self.documents.editings.all.get_mut(self.path)?;
        editing.author.take_if(|_| result.is_err());
        let own = result.ok()?.then(|| editing.note_stored())?;
        editing.author.iter_mut().for_each(|author| author.has_deleted = author.document.is_empty());
        own
    }

    /// Whether the last edit, undo or redo here has deleted the document. It can then be reversed.
    pub(crate) fn has_deleted(&self) -> bool {
        let author = self.documents.editings.all.get(self.path).and_then(|editing| editing.author.as_ref());
        author.is_some_and(|author| author.has_deleted) && self.documents.entry(self.path).is_none()
    }

    /// Returns the name of the present version, and keeps the changes from now on.
    pub(crate) fn version(&mut self, cx: &Context) -> Result<&str, Fault> {
        Ok(self.editing(cx)?.name())
    }

    /// Keeps the changes for a while, even if nobody edits here.
    pub(crate) fn watch(&mut self, cx: &Context) -> Result<(), Fault> {
        self.editing(cx)?;
        self.documents.editings.note_watched(cx.now, self.path);
        Ok(())
    }

    pub(crate) fn patches_after(&mut self, cx: &Context, version: &str) -> Result<Patches, Fault> {
        let Self { replica, path, .. } = *self;
        let editing = self.editing(cx)?;
        let (at, first) = (editing.name().to_owned(), editing.find(version));
        let steps =
            Vec::from_iter((first.unwrap_or(editing.last())..editing.last()).map(|it| editing.step(it + 1)));
        let has_all = first.is_some() && steps.iter().all(|step| step.patches.is_some());
        let describe = |step: &Step| {
            let Origin { id, device, .. } = step.origin.as_ref()?;
            let (version, author) = (id.to_string(), replica.members.device_of(device).to_string());
            let patches = step.patches.iter().flatten().filter(|_| has_all).cloned().collect();
            Some(build!(PatchedChange { version, author, patches }))
        };
        let mut changes = Vec::from_iter(steps.into_iter().filter_map(describe));
        if !has_all {
            let value = from_document(&self.documents.document(cx, replica, path)?.to_json());
            let patches = vec![Patch::Set { place: String::new(), value, kinds: Kinds::new() }];
            let last = changes.pop().unwrap_or_default();
            changes.push(build!(PatchedChange { patches, ..last }));
        }
        Ok(build!(Patches { at, changes }))
    }

    /// Fails if the last edit has made the document too large. Only near the limit does that take long.
    fn check_size(&mut self, cx: &Context, changes: &[Vec<u8>]) -> Result<(), Fault> {
        let added: usize = changes.iter().map(Vec::len).sum();
        let author = self.editing(cx)?.author.as_mut().filter(|author| author.size + added > MAX_DOCUMENT);
        let Some(author) = author else { return Ok(()) };
        let size = whole(&author.document).as_str().len();
        author.size = size;
        if size > MAX_DOCUMENT
            && size > whole(self.documents.document(cx, self.replica, self.path)?).as_str().len()
        {
            self.editing(cx)?.author = None;
            return Err(Fault::Limit(Limit::Size));
        }
        Ok(())
    }

    fn editing(&mut self, cx: &Context) -> Result<&mut Editing, Fault> {
        let Self { documents, replica, path } = self;
        if !documents.editings.all.contains_key(*path) {
            let document = documents.document(cx, replica, path)?;
            // It may still have the patches of an earlier program.
            document.stop_observing();
            document.observe();
            let version = documents.version_shown(replica, path);
            documents.editings.all.insert(path.clone(), Editing::new(version));
        }
        Ok(documents.editings.all.get_mut(*path).expect("it was added"))
    }

    fn with_author(&mut self, cx: &Context) -> Result<&mut Editing, Fault> {
        self.documents.editings.note_edited(cx.now, self.path);
        let has_author = self.editing(cx)?.author.is_some();
        // Only an open document makes patches.
        let document = self.documents.document(cx, self.replica, self.path)?;
        let copy = (!has_author).then(|| document.clone());
        let editing = self.editing(cx)?;
        copy.into_iter().for_each(|copy| editing.begin_author(copy));
        Ok(editing)
    }

    fn present_author(&mut self, cx: &Context) -> Result<&mut Author, Fault> {
        let editing = self.editing(cx)?;
        editing.advance(editing.last());
        Ok(self.with_author(cx)?.author.as_mut().expect("it was made"))
    }
}

/// Edits a document. An error comes with the number of its patch.
fn patched(
    document: &mut Document,
    unix_ms: u64,
    patches: &[Patch],
) -> Result<Vec<Vec<u8>>, (EditError, usize)> {
    let mut last = 0;
    let changes = document.edit_seeded(unix_ms, MAX_CHANGE, |tx| {
        patches.iter().zip(1..).try_for_each(|(patch, number)| {
            last = number;
            patches::apply(tx, patch)
        })
    });
    changes.map_err(|error| (error, last))
}

fn refusal((error, number): (EditError, usize)) -> Problem {
    let (code, why) = match error {
        EditError::NotFound => (ProblemCode::NotFound, "the document has no such place"),
        EditError::OutOfRange => (ProblemCode::Usage, "its index is past the end"),
        EditError::WrongKind => (ProblemCode::Usage, "another kind of value is at its place, or above it"),
        other => return Fault::from(other).into(),
    };
    let hint = "Nothing was changed. A place is a JSON pointer, such as `/todo/0/title`.";
    Problem::new(code, format!("Patch {number} does not fit: {why}."), hint)
}
