//! Signs edits of documents, restorations and renames.

use std::collections::BTreeSet;

use cs_crdt::{EditError, Json, Path, Transaction, Value};
use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::{OpId, Rights};
use cs_proto::api::{Arrival, Problem, ProblemCode};

use crate::base::answer::no_such_side;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::documents::projection::text;
use crate::documents::{Unsigned, hidden_edits, sides, write_difference};
use crate::files::merging::beside::{Naming, beside};
use crate::files::merging::renamed::departed;
use crate::files::merging::rules::Rule;
use crate::files::tree::PathNode;
use crate::history::absent::{Absent, arrival};
use crate::history::restore::{Past, Restoration};
use crate::replica::drafts::Edit;
use crate::replica::typed::Typed;
use crate::space::{Space, groups, programs};

impl Space {
    /// Changes the document at a path into `value` by the smallest edits. Returns `false` if it was
    /// equal.
    pub(crate) fn put(&mut self, cx: &mut Context, path: &RelPath, value: &Json) -> Result<bool, Fault> {
        self.put_as(cx, path, None, value)
    }

    /// The same as [`Self::put`], for an application if `typed` is given.
    pub(crate) fn put_as(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        typed: Option<&Typed>,
        value: &Json,
    ) -> Result<bool, Fault> {
        write(self, cx, path, (typed, value), |_| Ok(()))
    }

    /// Applies an edit of an earlier version, given as the old value and the new one. It is concurrent with
    /// all changes that the old value lacks. Returns `false` if it changes nothing.
    pub(crate) fn put_since(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        since: &BTreeSet<OpId>,
        (typed, base, value): (Option<&Typed>, &Json, &Json),
    ) -> Result<bool, Fault> {
        if base == value {
            return Ok(false);
        }
        if !self.may_sign(cx) && self.documents.follows_own_edits(cx, &self.replica, path, since, base)? {
            let value = Some(value.clone());
            let edit =
                Edit::Document { path: path.clone(), base: base.clone(), value, typed: typed.cloned() };
            let deps = since.iter().copied().collect();
            return self.store_edit(cx, path, Unsigned::Draft { edit: Box::new(edit), deps });
        }
        programs::fix_drafts(self, cx, path)?;
        let (mut document, heads) = self.documents.base_of(cx, &self.replica, path, since, base)?;
        let schema = typed.map(Typed::schema).unwrap_or_default();
        let changes = write_difference(&mut document, cx.edit_ms(), &schema, base, value)?;
        self.store_edit(cx, path, Unsigned::of(changes, heads))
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
        let as_changes = self.may_sign(cx) || self.documents.is_in_use(path);
        let unsigned = self.documents.edit(cx, &self.replica, as_changes, path, (pointer, None), edit)?;
        self.store_edit(cx, path, unsigned).inspect_err(|_| self.documents.close(path))
    }

    /// Signs an edit, or keeps it as a draft. Returns `false` if it changes nothing.
    pub(crate) fn store_edit(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        unsigned: Unsigned,
    ) -> Result<bool, Fault> {
        let (edit, deps) = match unsigned {
            Unsigned::Nothing => return Ok(false),
            Unsigned::Changes { changes, deps } if self.may_sign(cx) => {
                let deps = self.replica.drafts.resolve(&deps);
                return programs::sign_changes(self, cx, path, changes, deps).map(|_| true);
            }
            Unsigned::Changes { changes, deps } => (Edit::Changes { path: path.clone(), changes }, deps),
            Unsigned::Draft { edit, deps } if self.documents.is_in_use(path) => {
                return programs::draft_as_changes(self, cx, &edit, &deps);
            }
            Unsigned::Draft { edit, deps } => (*edit, deps),
        };
        let clock = cx.tick();
        self.draft(cx, edit, deps, clock).map(|_| true)
    }

    /// Writes again what was removed from a document while this device edited it.
    pub(crate) fn outlive_removals(&mut self, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
        let places = self.documents.own_remnants(cx, &self.replica, path)?;
        if places.is_empty() {
            return Ok(());
        }
        if !self.may_sign(cx) {
            self.documents.note_changed(path);
            return Ok(());
        }

        let mut survivors = self.documents.survivors(cx, &self.replica, path, places)?;
        survivors.retain(|survivor| survivor.editor == cx.me);
        self.edit(cx, path, "", |tx, _| survivors.iter().try_for_each(|survivor| survivor.complete(tx)))?;
        // The records of lists in these places are new elements now, and have the edits of the old.
        let mut saved = hidden_edits(self.documents.document(cx, &self.replica, path)?);
        saved.retain(|edit| survivors.iter().any(|it| edit.path.0.starts_with(&it.place.0)));
        self.edit(cx, path, "", |tx, _| saved.iter().try_for_each(|edit| tx.remove(&edit.path)))?;
        Ok(())
    }

    /// Merges the strings of a document in which devices have edited different lines.
    pub(crate) fn merge_strings(&mut self, cx: &mut Context, path: &RelPath) -> Result<(), Fault> {
        let is_wanted = self.documents.in_conflict.contains(path) && self.merging.rule(path) != Rule::Ask;
        // A device that may not sign yet looks at all conflicts again when it may.
        if !is_wanted
            || !self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE)
            || !self.may_sign(cx)
        {
            return Ok(());
        }
        let strings = self.documents.merged_strings(cx, &self.replica, path)?;
        if !strings.is_empty() {
            self.edit(cx, path, "", |tx, _| {
                strings.into_iter().try_for_each(|(place, it)| tx.set(place, it))
            })?;
            self.documents.note_conflict(cx, &self.replica, path);
        }
        Ok(())
    }

    /// Decides all conflicts of a document. Returns the name of the device whose side stays.
    pub(crate) fn choose_side(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        keep: &str,
        naming: Naming,
    ) -> Result<String, Problem> {
        let sides = self.documents.sides(cx, &self.replica, path);
        let side = sides::choose(&sides, keep).ok_or_else(|| no_such_side(path, keep))?;
        self.may_decide(cx)?;
        let device = |cx: &Context, id: &str| id.parse().map(|it| cx.called(&it)).unwrap_or_default();
        for other in sides.iter().skip(1).filter(|_| keep == "both") {
            let origin = (&*device(cx, &other.version.author), other.version.unix_ms);
            let readable = naming.readable(cx, path, origin, |it| super::merge::is_unused(self, it));
            self.put(cx, &readable.map_or_else(|| beside(path, &other.id), Ok)?, &other.value)?;
        }
        programs::decide(self, cx, path, |tx| side.decide(tx))?;
        Ok(device(cx, &side.version.author))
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
        if seen.is_some_and(|seen| seen != [self.documents.version_shown(&self.replica, path).to_string()]) {
            return Err(refused("it has changed in the meantime"));
        }
        self.projection.check_size(cx, &self.replica, &mut self.documents, path, "", &value)?;
        self.may_decide(cx)?;
        let shown = self.documents.sides(cx, &self.replica, path).into_iter().next();
        self.edit(cx, path, "", |tx, root| {
            shown.iter().try_for_each(|side| side.decide(tx))?;
            tx.merge_from(root, &value)
        })?;
        self.settle(cx);
        Ok(())
    }

    fn may_decide(&mut self, cx: &Context) -> Result<(), Problem> {
        self.may_sign(cx).then_some(()).ok_or_else(|| {
            Problem::new(
                ProblemCode::Unreachable,
                "This device has not synced with another one since it started, so it cannot decide this yet.",
                "Try again when another device is connected: `cosync who` lists them.",
            )
        })
    }

    /// Decides the conflicts for which people have set a rule.
    pub(super) fn decide_by_rules(&mut self, cx: &mut Context) {
        for (path, keep) in self.documents.ruled_conflicts(&self.replica, |path| self.merging.rule(path)) {
            if self.may_sign(cx) && self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
                // If this fails, the conflict stays for a person.
                let _ = self.choose_side(cx, &path, keep, Naming::ById);
            }
        }
    }

    /// Signs the draft of an application. `since` are the changes that it had seen.
    pub(super) fn sign_typed(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        since: &[OpId],
        (typed, base, value): (&Typed, &Json, &Json),
    ) -> Result<bool, Fault> {
        let Some(entry) = self.documents.entry(path) else {
            return self.put_as(cx, path, Some(typed), value);
        };
        // An edit of a document that was only a draft applies to the one that exists now.
        let since = if since.is_empty() && !base.is_null() { &entry.heads } else { since };
        let since = since.iter().copied().collect();
        self.put_since(cx, path, &since, (Some(typed), base, value))
    }

    /// Signs the edit of a draft: the change from `base` to `value`, or a deletion. `since` are the
    /// changes that the edit had seen.
    pub(crate) fn edit_since(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        since: &[OpId],
        (base, value): (&Json, Option<&Json>),
    ) -> Result<bool, Fault> {
        let is_new = base.is_null();
        let is_gone = self.documents.entry(path).is_none();
        let has_had = |value| self.documents.has_had(cx, &self.replica, path, since, value);
        match value {
            // The document already had this value: this device had forgotten that, and then found
            // the value in its folder. So it is not an edit.
            Some(value) if (is_new || !since.is_empty()) && has_had(value) => Ok(false),
            Some(value) if is_gone => self.put(cx, path, value),
            Some(value) => self.put_since(cx, path, &since.iter().copied().collect(), (None, base, value)),
            None if self.documents.value(cx, &self.replica, path)?.unwrap_or_default() == *base => {
                self.delete_document(cx, path)
            }
            None => Ok(false),
        }
    }

    /// Restores a path to an older version, for all devices. `version` is the beginning of a
    /// version's ID. Without it, the path gets the last content that differs from the present one,
    /// and a directory gets back what was last deleted below it. Returns a restored version, or
    /// `None` if nothing was restored.
    pub(crate) fn restore(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: Option<&str>,
    ) -> Result<Option<OpId>, Fault> {
        let (mut restored, writes) = self.past().group_restorations(cx, path, version);
        for path in self.past().paths_to_restore(path, version) {
            let Some((id, restoration)) = self.past().restoration(cx, &path, version)? else { continue };
            match restoration {
                Restoration::Nothing => {}
                Restoration::File { content, deps } => {
                    // Earlier trouble with this path is settled by this edit.
                    self.files.paths.clear_failure(&path);
                    self.repeat(cx, FileVersion::new(path, content).as_restored(), deps)?;
                }
                Restoration::Document(Some(value)) => _ = put_copy(self, cx, &path, (None, &value))?,
                Restoration::Document(None) => _ = self.delete_document(cx, &path)?,
            }
            restored.get_or_insert(id);
        }
        groups::write_whole(self, cx, writes)?;
        self.settle(cx);
        Ok(restored)
    }

    pub(crate) fn past(&self) -> Past<'_> {
        let Self { replica, tree, documents, purging, .. } = self;
        Past {
            replica,
            tree,
            documents,
            purging,
            groups: &self.files.groups,
            paths: &self.files.paths,
            renamed_dirs: &self.merging.following.dirs,
            cuts: Default::default(),
        }
    }

    /// Returns the entries that are missing from this device's folder.
    pub(crate) fn absent(&self) -> Absent<'_> {
        Absent {
            replica: &self.replica,
            tree: &self.tree,
            documents: &self.documents,
            projection: &self.projection,
        }
    }

    /// Returns how much of a path, and of everything below it, is in the folder.
    pub(crate) fn arrival(&self, path: &RelPath) -> Arrival {
        let has_source =
            self.links.connected_devices() > 0 || self.keepers.as_peer(&self.replica, &self.links).is_some();
        arrival(&self.tree, &self.files, has_source, path)
    }

    /// Renames the entries at and below `from` that this folder lacks, on all devices. Returns the
    /// number of renamed files, documents and directories. No content moves.
    pub(crate) fn relocate(
        &mut self,
        cx: &mut Context,
        from: &RelPath,
        to: &RelPath,
    ) -> Result<usize, Fault> {
        let tops = self.files.groups.widened(std::slice::from_ref(from));
        let moved = Vec::from_iter(tops.iter().flat_map(|top| self.absent().files_in(top)));

        let documents: Vec<RelPath> = self.absent().documents_in(from).cloned().collect();
        let renamed = |path: &RelPath| path.moved(from, to).ok_or(Fault::TooLarge);
        for path in &documents {
            self.rename_document(cx, path, &renamed(path)?)?;
        }
        let mut writes = Vec::new();
        for (path, head) in &moved {
            let new = renamed(path)?;
            let former = self.tree.node(&new).map(PathNode::winning).unwrap_or_default();
            let version = FileVersion::new(new, head.content.clone());
            writes.push((version.with_access(self.tree.access(&head.id)), former));
        }
        for (path, head) in moved.iter().rev() {
            let heads = self.tree.node(path).map(PathNode::winning).unwrap_or_default();
            let deletion = FileVersion::new(path.clone(), Content::Deleted);
            writes.push((departed(&self.tree, deletion, &renamed(path)?, &head.content), heads));
        }
        groups::write_whole(self, cx, writes)?;
        self.settle(cx);
        Ok(moved.len() + documents.len())
    }

    /// Gives a document another name, on all devices.
    pub(super) fn rename_document(
        &mut self,
        cx: &mut Context,
        from: &RelPath,
        to: &RelPath,
    ) -> Result<(), Fault> {
        let Some(value) = self.documents.value(cx, &self.replica, from)? else {
            return Ok(());
        };
        // The readers come first, so that no device shows a private document to everybody.
        if let Some(access) = self.projection.chosen_readers(from) {
            self.state_readers(cx, to, access)?;
        }
        let kinds = self.documents.document(cx, &self.replica, from)?.kinds();
        put_copy(self, cx, to, ((!kinds.rules.is_empty()).then(|| Typed::new(&kinds)).as_ref(), &value))?;
        self.delete_document(cx, from).map(drop)
    }
}

/// Writes a value that the log has lost. Another device may do so at the same time.
pub(super) fn put_again(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    value: &Json,
) -> Result<bool, Fault> {
    if space.documents.value(cx, &space.replica, path)?.as_ref() == Some(value) {
        return Ok(false);
    }
    write(space, cx, path, (None, value), |tx| tx.mark_as_copy())
}

/// Writes a value that was at another path, or at this one before. Another device may do so at the same time.
fn put_copy(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    content: (Option<&Typed>, &Json),
) -> Result<bool, Fault> {
    let is_new = space.documents.entry(path).is_none();
    if is_new && space.documents.is_in_use(path) {
        // Programs go on editing the copy, and their edits merge only if both copies are the same change.
        let (typed, value) = content;
        let typed = typed.cloned().or_else(|| space.documents.former_kinds(cx, &space.replica, path));
        let schema = typed.as_ref().map(Typed::schema).unwrap_or_default();
        let unsigned = space.documents.copy(cx, &space.replica, path, (&schema, value));
        let stored = unsigned.and_then(|unsigned| space.store_edit(cx, path, unsigned));
        return stored.inspect_err(|_| space.documents.close(path));
    }
    write(space, cx, path, content, |tx| if is_new { tx.mark_as_copy() } else { Ok(()) })
}

fn write(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    (typed, value): (Option<&Typed>, &Json),
    finish: impl FnOnce(&mut Transaction<'_>) -> Result<(), EditError>,
) -> Result<bool, Fault> {
    let former = typed.is_none().then(|| space.documents.former_kinds(cx, &space.replica, path)).flatten();
    let typed = typed.or(former.as_ref());
    if typed.is_some() {
        programs::fix_drafts(space, cx, path)?;
    }
    let as_changes = space.may_sign(cx) || typed.is_some() || space.documents.is_in_use(path);
    let schema = typed.map(Typed::schema).unwrap_or_default();
    let plain = (typed.is_none() && space.merging.rule(path) != Rule::Ask).then_some(value);
    let put = |tx: &mut Transaction<'_>, root| match value.is_null() && tx.value(&root).is_none() {
        // To `merge`, a document without a value is equal to `null`.
        true => tx.set(root, Value::NULL),
        false => tx.follow(&schema).merge_from(root, value).and_then(|()| finish(tx)),
    };
    let unsigned = space.documents.edit(cx, &space.replica, as_changes, path, ("", plain), put)?;
    space.store_edit(cx, path, unsigned).inspect_err(|_| space.documents.close(path))
}
