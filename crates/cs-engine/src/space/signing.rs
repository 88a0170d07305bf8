//! Turns this device's edits into operations or drafts, as [`crate::replica::signer`] decides.

use std::collections::BTreeSet;

use cs_folder::{Access, Content, FileVersion, LocalChange, RelPath};
use cs_identity::OpId;

use crate::base::changes::event_of;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::gate::Instruction;
use crate::files::tree::Head;
use crate::history::{entries, pruning};
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::drafts::{Draft, Edit};
use crate::replica::keys::document_id;
use crate::replica::replication::live::News;
use crate::space::guests::late;
use crate::space::guests::namesakes::GuestDirs;
use crate::space::{Space, holes, local_edits, programs};

impl Space {
    /// Whether this device may sign here now. See [`crate::replica::signer::Signer::may_sign`].
    pub(crate) fn may_sign(&self, cx: &Context) -> bool {
        self.signer.may_sign(cx, &self.replica)
    }

    pub(crate) fn set_restored(&mut self, cx: &mut Context, is_restored: bool) {
        if self.signer.set_restored(cx, &self.replica, is_restored) {
            self.keep_settings(cx);
            holes::give_up_statements(self, cx);
        }
    }

    /// Writes a version of a file, directory or link. It becomes an operation, or a draft while
    /// this device may not sign (NODE-16).
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if this device may not write there. Nothing changed then.
    pub(crate) fn write(
        &mut self,
        cx: &mut Context,
        file: FileVersion,
        deps: Vec<OpId>,
    ) -> Result<OpId, Fault> {
        let clock = cx.tick();
        self.write_at(cx, file, deps, clock)
    }

    /// The same as [`Self::write`], for an edit that was made at this hybrid time.
    pub(super) fn write_at(
        &mut self,
        cx: &mut Context,
        file: FileVersion,
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<OpId, Fault> {
        if !self.may_sign(cx) {
            // A draft that it would inherit its readers from may never be signed.
            let readers = self.tree.inherited_access(&self.replica.drafts.resolve(&deps));
            let is_stated = file.access().is_some() || readers == Access::default();
            let file = if is_stated { file } else { file.with_access(readers) };
            return self.draft(cx, Edit::File(file), deps, clock);
        }
        self.sign_at(cx, Body::File(file), deps, clock)
    }

    /// Signs, stores, applies and sends an operation of this device. If something that it names is
    /// later than `clock`, its time is moved past that.
    pub(crate) fn sign_at(
        &mut self,
        cx: &mut Context,
        body: Body,
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<OpId, Fault> {
        let body = match body {
            Body::File(file) => Body::File(pruning::stating_access(&self.replica, &self.tree, file, &deps)),
            body => body,
        };
        let path = self.replica.keys.blind(body.path()).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        if self.rotation.is_due_before_writing(cx, &self.replica) {
            self.rotate(cx).inspect_err(|_| self.rotation.retry())?;
        }
        let epoch_limit = late::epoch_limit(cx, self, &body, &deps, clock);
        let (signed, previous) =
            self.signer.sign(cx, &self.replica, path, (&body, epoch_limit), deps, clock)?;
        self.keep_operation(cx, &signed, previous.as_ref(), Some(body))?;
        if self.links.connected_devices() > 0 {
            self.delays.begin(cx.now, self.summary().operations);
        }
        self.broadcast.publish(cx, &mut self.links, &self.neighbours, News::Operation(signed.bytes()));
        self.changed(cx.now);
        Ok(signed.id())
    }

    /// Stores an edit as a draft, and applies it on this device.
    pub(crate) fn draft(
        &mut self,
        cx: &mut Context,
        edit: Edit,
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<OpId, Fault> {
        let draft = self.replica.new_draft(cx, edit, deps, clock)?;
        self.files.groups.notice_draft(cx.now, draft.path());
        let id = self.show_draft(draft);
        self.replica.store_draft(cx, id);
        let entry = || Some((entries::draft_entry(&self.replica, &id, self.replica.drafts.get(&id)?), None));
        if let Some((event, _)) = event_of(cx, &self.name, entry) {
            cx.changes.add(event, None);
        }
        Ok(id)
    }

    pub(super) fn show_draft(&mut self, draft: Draft) -> OpId {
        let id = draft.id(&self.id);
        match &draft.edit {
            Edit::File(file) => {
                let head = Head {
                    id,
                    author: self.replica.members.me,
                    clock: draft.clock,
                    content: file.content.clone(),
                };
                let deps = self.file_view().deps_of_draft(&draft);
                self.tree.set_noticed(id, file);
                self.tree.set_access_of_draft(id, &deps, file.access());
                self.files.note_version(&self.tree, file, &deps, &head);
                self.keepers.note_changed(&file.path);
                self.tree.add(&file.path, &deps, head);
                self.merging.following.note_version(&self.tree, &file.path);
            }
            Edit::Document { path, value, .. } => {
                self.documents.show_draft(path, self.replica.members.me, draft.clock, value.is_none());
            }
            Edit::Changes { path, changes } => {
                self.documents.add_draft(path, (id, self.replica.members.me), &draft, changes)
            }
        }
        self.replica.drafts.insert(id, draft);
        id
    }

    /// Signs the drafts in the order of the edits.
    ///
    /// Some drafts need no new operation: an existing version has the same content, and follows
    /// everything that the draft had seen. Such a draft becomes that version. Every other draft
    /// becomes an operation that depends only on the versions that the draft had seen. If somebody
    /// else changed the same file, the two versions are then in conflict.
    pub(super) fn sign_drafts(&mut self, cx: &mut Context) {
        if !self.signer.begin_signing(cx, &self.replica) {
            return;
        }
        let drafts = self.replica.drafts.take();
        let paths: BTreeSet<RelPath> = drafts.iter().map(|(_, draft)| draft.path().clone()).collect();
        paths.iter().for_each(|path| self.without_drafts(cx, path));
        let texts = self.find_texts(cx, &drafts);
        let namesakes = GuestDirs::of(self).among_drafts(cx, self, drafts.iter().map(|(_, draft)| draft));
        let mut drafts = drafts.into_iter();
        let (last_change, arrivals) = (cx.changes.last(), std::mem::take(&mut self.arrivals));
        while let Some((id, draft)) = drafts.next() {
            let signed = if texts.contains(draft.path()) {
                Ok(Vec::new())
            } else {
                self.sign_draft(cx, &draft, &namesakes)
            };
            let signed = match signed {
                Err(Fault::NoKey | Fault::Disk) => {
                    // Both faults are temporary. This draft and those after it wait.
                    self.signer.sign_later(cx);
                    std::iter::once(draft).chain(drafts.map(|(_, draft)| draft)).for_each(|draft| {
                        self.show_draft(draft);
                    });
                    break;
                }
                Err(fault) => {
                    self.documents.interrupt(draft.path());
                    self.files.paths.fail(draft.path(), format!("this edit stays here: {fault}"));
                    Vec::new()
                }
                Ok(signed) => signed,
            };
            match draft.edit {
                Edit::File(_) if self.files.dir.is_some() => self.replica.keep_signed_draft(cx, id, signed),
                _ => self.replica.drafts.became(id, signed),
            }
            self.replica.remove_draft(cx, id);
        }
        // Each draft already caused an event when it was made.
        cx.changes.forget_after(last_change);
        self.arrivals = arrivals;
        paths.iter().for_each(|path| self.documents.note_signed(path));
        self.documents.review_conflicts();
        self.confirm_signed(cx, paths);
        self.settle(cx);
    }

    /// Returns the paths whose drafts are files, although a document has arrived there since. Such
    /// a file is read as the text of that document, and its drafts are not signed. After a restore,
    /// it may be the very text that this device wrote.
    fn find_texts(&mut self, cx: &mut Context, drafts: &[(OpId, Draft)]) -> BTreeSet<RelPath> {
        let of_documents: BTreeSet<&RelPath> = drafts
            .iter()
            .map(|(_, it)| it)
            .filter(|it| !matches!(it.edit, Edit::File(_)))
            .map(Draft::path)
            .collect();
        let text = |(id, draft): &(OpId, Draft)| match &draft.edit {
            Edit::File(file) if !of_documents.contains(&file.path) => {
                self.take_as_text(cx, *id, file).then(|| file.path.clone())
            }
            _ => None,
        };
        drafts.iter().filter_map(text).collect()
    }

    /// Returns the operations that a draft became. Empty for the value of a document, whose ID nothing uses.
    fn sign_draft(
        &mut self,
        cx: &mut Context,
        draft: &Draft,
        namesakes: &BTreeSet<RelPath>,
    ) -> Result<Vec<OpId>, Fault> {
        match &draft.edit {
            Edit::File(file) => {
                let file = &local_edits::without_damage(self, cx, file.clone(), &draft.deps);
                let mut deps = self.file_view().deps_of_draft(draft);
                deps.retain(|dep| cx.store.has(dep));
                // Repositories often have equal hooks. Only its origin shows to which one a renamed hook belongs.
                let needs_origin = file.origin().is_some() && self.files.groups.is_setting(&file.path);
                let is_rename = file.origin().is_some() || file.departure().is_some();
                if !is_rename && self.file_view().only_touches_old(cx, &file.path, &file.content, &deps) {
                    return keep_chmod(self, cx, file, deps);
                }
                if !namesakes.contains(&file.path)
                    && let Some(version) = self.replica.version_with(cx, &file.path, &file.content, &deps)
                    && !self.file_view().is_saved_again(cx, file, &version)
                    && !self.file_view().is_other_rename(cx, file, version)
                    && (!needs_origin || self.file_view().is_arrival(cx, &version))
                    && !only_looks_deleted(self, cx, file, &version)
                {
                    return keep_chmod(self, cx, file, vec![version]);
                }
                let clock = self.signer.clock_of_draft(cx, &self.replica, &file.path, &deps, draft.clock)?;
                let file = match deps[..] {
                    [] => self.files.carried.complete_draft(&self.tree, file.clone()),
                    _ => file.clone(),
                };
                self.sign_at(cx, Body::File(file), deps, clock).map(|id| vec![id])
            }
            Edit::Changes { path, changes } => {
                let mut deps = self.replica.drafts.resolve(&draft.deps);
                deps.retain(|dep| cx.store.has(dep));
                programs::sign_changes(self, cx, path, changes.clone(), deps)
            }
            Edit::Document { path, base, value: Some(value), typed: Some(typed) } => {
                self.sign_typed(cx, path, &draft.deps, (typed, base, value)).map(|_| Vec::new())
            }
            Edit::Document { path, base, value, .. } => {
                self.edit_since(cx, path, &draft.deps, (base, value.as_ref())).map(|_| Vec::new())
            }
        }
    }

    /// Takes the drafts of a path out of the tree, so that only its operations count.
    fn without_drafts(&mut self, cx: &Context, path: &RelPath) {
        self.documents.hide_draft(path);
        self.tree.forget_versions(path);
        let Some(Ok(blind)) = self.replica.keys.blind(path) else { return };
        let operations = cx.store.document(&self.id, &document_id(KIND_FILE, &blind));
        let verdicts = self.replica.verdicts(cx, &operations);
        // These operations are not new, so their overwrites must not be measured again.
        let overwrites = std::mem::take(&mut self.files.overwrites);
        for operation in &operations {
            self.apply(operation, verdicts[&operation.id()], None);
        }
        self.files.overwrites = overwrites;
    }

    /// Reports to the folder which operations the drafts of these paths became.
    pub(super) fn confirm_signed(&mut self, cx: &mut Context, paths: BTreeSet<RelPath>) {
        let mut changes = Vec::new();
        for path in paths {
            let Some(node) = self.tree.node(&path) else { continue };
            let versions = self.replica.drafts.resolve(&node.on_disk);
            if versions == node.on_disk {
                continue;
            }
            let content = node.heads().iter().find(|head| versions.contains(&head.id));
            let content = content.map(|head| head.content.clone());
            self.tree.set_on_disk(&path, versions.clone());
            // The folder may already have replaced this content with another version.
            if !self.files.paths.is_applying(&path) {
                changes.extend(content.map(|content| (path, content, versions)));
            }
        }
        if !changes.is_empty() {
            self.tell_folder(cx, Instruction::confirm(changes));
        }
    }

    /// Removes the edits of paths outside the known interest from `changes`, and asks peers for the
    /// versions of these paths. Until they arrive, the device cannot know whether a path is a
    /// document, or who may read it.
    pub(super) fn hold_unknown(&mut self, cx: &mut Context, changes: &mut Vec<LocalChange>) {
        if self.replica.scope.known.is_whole() || self.files.joining.ours().is_some() {
            return;
        }
        let is_unknown =
            |it: &mut LocalChange| it.content != Content::Deleted && !self.replica.is_in_scope(&it.path);
        let paths: Vec<RelPath> = changes.extract_if(.., is_unknown).map(|change| change.path).collect();
        self.widen(cx, paths.iter().map(|path| self.replica.prefix_of(path)).collect::<Vec<_>>());
        let why = "it is outside of the part that this device joined, and waits for another device";
        paths.into_iter().for_each(|path| self.files.leave_edit(cx, path, why.to_owned()));
    }
}

/// Whether a draft deletes a member of a group, and a version has only renamed that. The deletion follows the group.
fn only_looks_deleted(space: &Space, cx: &Context, draft: &FileVersion, version: &OpId) -> bool {
    draft.departure().is_none()
        && space.files.groups.is_open_by(&cx.me, &draft.path)
        && space.replica.stored_version(cx, version).is_some_and(|it| it.departure().is_some())
}

/// Passes on the readers of a draft that needs no operation, since the versions `base` have its content. Returns those.
fn keep_chmod(
    space: &mut Space,
    cx: &mut Context,
    draft: &FileVersion,
    base: Vec<OpId>,
) -> Result<Vec<OpId>, Fault> {
    let change = LocalChange { path: draft.path.clone(), base, content: draft.content.clone() };
    if let Some((joined, newest)) = space.file_view().overtaken_chmod(&space.files, &change, draft.access()) {
        space.repeat(cx, joined, newest)?;
    }
    Ok(change.base)
}
