//! Signs edits of documents, restorations and renames.

use std::collections::BTreeSet;

use cs_crdt::{EditError, Path, Transaction, Value};
use cs_folder::RelPath;
use cs_identity::{OpId, Rights};
use cs_proto::api::{Problem, ProblemCode};

use crate::commands::no_such_side;
use crate::context::Context;
use crate::documents::sides::Side;
use crate::documents::version::Version;
use crate::documents::{GOES_ON, merged, write};
use crate::fault::Fault;
use crate::merging::beside::beside;
use crate::merging::rules::Rule;
use crate::projection::{document, text};
use crate::replica::Body;
use crate::replica::body::KIND_JSON;
use crate::replica::drafts::Edit;
use crate::replica::keys::document_id;
use crate::space::Space;
use crate::space::report::show;

impl Space {
    /// Changes the document at a path into `value` by the smallest edits. Returns `false` if it was
    /// equal.
    pub(crate) fn put(&mut self, cx: &mut Context, path: &RelPath, value: &Value) -> Result<bool, Fault> {
        self.edit(cx, path, "", |tx, root| match *value == Value::NULL && tx.value(&root).is_none() {
            // To `merge`, a document without a value is equal to `null`.
            true => tx.set(root, Value::NULL),
            false => tx.merge(root, value),
        })
    }

    /// Takes the edits that turned the version `base` into `value`, and applies them to the present
    /// document. Returns `false` if that changes nothing.
    pub(crate) fn merge(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        base: &Version,
        value: &Value,
    ) -> Result<bool, Fault> {
        let value_then = self.documents.value_at(cx, &self.replica, path, base)?;
        self.put_since(cx, path, &base.heads, (&value_then, value))
    }

    /// Applies an edit that turned the value `base` into `value`. The author of the edit had seen
    /// only the changes up to `since`. Returns `false` if that changes nothing.
    ///
    /// Changes that others have made since then are concurrent to it. If both changed the same
    /// place, the document keeps both values, and the place is in conflict.
    pub(crate) fn put_since(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        since: &BTreeSet<OpId>,
        (base, value): (&Value, &Value),
    ) -> Result<bool, Fault> {
        if base == value {
            return Ok(false);
        }
        if !self.may_sign(cx) {
            let edit = Edit::Document { path: path.clone(), base: base.clone(), value: Some(value.clone()) };
            return self.draft(cx, edit, since.iter().copied().collect()).map(|_| true);
        }
        let (mut document, deps) = self.documents.document_since(cx, &self.replica, path, since)?;
        let merged = merged(base, &document.to_json(), value).map_err(|_| Fault::TooLarge)?;
        let changes = write(&mut document, cx.edit_ms(), |tx| tx.merge(Path::root(), &merged))?;
        // The open document lacks these changes, so it is read again from the store.
        self.documents.close(path);
        let has_changed = !changes.is_empty();
        self.sign_changes(cx, path, changes, deps).map(|()| has_changed)
    }

    /// Changes one place of the document into `value`. `pointer` is a JSON pointer. Returns `false`
    /// if it was equal.
    pub(crate) fn put_at(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        pointer: &str,
        value: &Value,
    ) -> Result<bool, Fault> {
        self.edit(cx, path, pointer, |tx, place| tx.merge(place, value))
    }

    /// Deletes a document. A concurrent edit on another device keeps the document. Returns `false`
    /// if there is no document.
    pub(crate) fn delete_document(&mut self, cx: &mut Context, path: &RelPath) -> Result<bool, Fault> {
        if self.documents.entry(path).is_none() {
            return Ok(false);
        }
        self.edit(cx, path, "", |tx, root| tx.remove(root))
    }

    /// Edits the place of a document that a JSON pointer names. Returns `false` if that changed
    /// nothing.
    pub(crate) fn edit(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        pointer: &str,
        edit: impl FnOnce(&mut Transaction<'_>, Path) -> Result<(), EditError>,
    ) -> Result<bool, Fault> {
        let unix_ms = cx.edit_ms();
        let may_sign = self.may_sign(cx);
        let deps = self.documents.entry_ever(path).map(|e| e.heads.clone()).unwrap_or_default();
        // Signing may settle other work, which must not find this document due for a snapshot.
        self.documents.document(cx, &self.replica, path)?;
        self.documents.trim_documents(cx, &self.replica);
        let document = self.documents.document(cx, &self.replica, path)?;
        let base = (!may_sign).then(|| document.to_json());
        let place = document.pointer(pointer)?;
        let changes = write(document, unix_ms, |tx| edit(tx, place))?;
        if changes.is_empty() {
            return Ok(false);
        }
        let written = match base {
            None => self.sign_changes(cx, path, changes, deps),
            Some(base) => {
                let edit = Edit::Document { path: path.clone(), base, value: document.value(Path::root()) };
                self.draft(cx, edit, deps).map(drop)
            }
        };
        if written.is_err() {
            // The open document has the change, and the store does not.
            self.documents.close(path);
        }
        written.map(|()| true)
    }

    /// Signs and stores changes as a chain: the first depends on `deps`, and each other on the one
    /// before it.
    fn sign_changes(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        changes: Vec<Vec<u8>>,
        mut deps: Vec<OpId>,
    ) -> Result<(), Fault> {
        let blind = self.replica.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let own_end = self.own_end(cx, document_id(KIND_JSON, &blind)).map(|end| end.id);
        let mut clock = self.replica.latest(cx, &[&deps, own_end.as_slice()].concat()).unwrap_or(0);
        for (left, change) in (0..changes.len()).rev().zip(changes) {
            clock = cx.tick().max(clock + 1);
            clock = if left > 0 { clock | GOES_ON } else { clock + u64::from(clock & GOES_ON == GOES_ON) };
            deps = vec![self.sign_at(cx, Body::Json { path: path.clone(), change }, deps, clock)?];
        }
        Ok(())
    }

    /// Writes again what was removed from a document while this device edited it.
    pub(crate) fn outlive_removals(&mut self, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
        let Some(entry) = self.documents.entry(path).filter(|entry| entry.heads.len() > 1) else {
            return Ok(());
        };
        let edits: BTreeSet<OpId> = entry.edits().collect();
        let places = if edits.len() < entry.heads.len() {
            vec![Path::root()]
        } else {
            self.documents.document(cx, &self.replica, path)?.remnants()
        };
        if places.is_empty() {
            return Ok(());
        }
        if !self.may_sign(cx) {
            self.documents.note_changed(path);
            return Ok(());
        }
        let whole = self.documents.whole_values(cx, &self.replica, path, &edits, places)?;
        self.edit(cx, path, "", |tx, _| {
            whole.into_iter().try_for_each(|(place, value)| tx.merge(place, &value))
        })?;
        Ok(())
    }

    /// Decides all conflicts of a document. Returns the ID of the version that stays.
    pub(crate) fn choose_side(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        keep: &str,
    ) -> Result<String, Problem> {
        let sides = self.documents.sides(cx, &self.replica, path);
        let newest = |side: &&Side| side.version.unix_ms;
        let side = match keep {
            "mine" => sides.iter().find(|side| side.version.mine),
            "theirs" => sides.iter().filter(|side| !side.version.mine).max_by_key(newest),
            "newest" => sides.iter().max_by_key(newest),
            "both" => sides.first(),
            id => sides.iter().find(|side| !id.is_empty() && side.version.id.starts_with(id)),
        };
        let side = side.ok_or_else(|| no_such_side(path, keep))?;
        self.may_decide(cx)?;
        for other in sides.iter().skip(1).filter(|_| keep == "both") {
            self.put(cx, &beside(path, &other.id)?, &document(&other.value)?)?;
        }
        self.edit(cx, path, "", |tx, _| {
            side.chosen.iter().try_for_each(|(place, chosen)| tx.resolve(place.clone(), chosen))
        })?;
        Ok(side.version.id.clone())
    }

    /// Decides the conflicts for which people have set a rule. Only the author of the newest change
    /// does this.
    pub(crate) fn decide_by_rules(&mut self, cx: &mut Context) {
        let is_mine = |path: &&RelPath| {
            self.documents
                .entry(path)
                .and_then(|entry| entry.author)
                .is_some_and(|author| self.replica.members.is_own(&author))
        };
        let choice = |path: &RelPath| match self.merging.rule(path) {
            Rule::Newest => Some((path.clone(), "newest")),
            Rule::KeepBoth => Some((path.clone(), "both")),
            _ => None,
        };
        for (path, keep) in
            self.documents.in_conflict.iter().filter(is_mine).filter_map(choice).collect::<Vec<_>>()
        {
            if self.may_sign(cx) && self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
                // If this fails, the conflict stays for a person.
                let _ = self.choose_side(cx, &path, keep);
            }
        }
    }

    /// Ends all conflicts of a document with a text that the user wrote. Fails if the document has
    /// changed since the version in `seen`.
    pub(crate) fn settle_document(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        text: &[u8],
        seen: Option<&[String]>,
    ) -> Result<(), Problem> {
        let refused = |why: &str| {
            let message = format!("`{}` stays in conflict: {why}.", show(path));
            Problem::new(ProblemCode::Usage, message, "Decide it again.")
        };
        let value = text::read(text).map_err(|why| refused(&why))?;
        if seen.is_some_and(|seen| seen != [self.documents.version_now(&self.replica, path).to_string()]) {
            return Err(refused("it has changed in the meantime"));
        }
        self.may_decide(cx)?;
        let shown = self
            .documents
            .sides(cx, &self.replica, path)
            .into_iter()
            .next()
            .map(|side| side.chosen)
            .unwrap_or_default();
        self.edit(cx, path, "", |tx, root| {
            shown.iter().try_for_each(|(place, chosen)| tx.resolve(place.clone(), chosen))?;
            tx.merge(root, &value)
        })?;
        self.settle(cx);
        Ok(())
    }

    fn may_decide(&mut self, cx: &Context) -> Result<(), Problem> {
        self.may_sign(cx).then_some(()).ok_or_else(|| {
            Problem::new(
                ProblemCode::Unreachable,
                "This device has not met another one since its start, so it cannot decide this yet.",
                "Try again when another device is connected: `cosync who` lists them.",
            )
        })
    }
}
