//! Keeps edits that this device may not sign yet (NODE-16).
//!
//! **Why.** The state of a device may have been restored from a backup. It then does not know which
//! operations it signed after the backup. If it signed new ones under the same numbers, its log
//! would fork, and every node would freeze it. So after a start, a device signs nothing until it
//! has reconciled with another member. That member returns the operations that the device has
//! forgotten.
//!
//! **How.** Until then, each edit is a draft. Like an operation, a draft is stored and shown in the
//! folder, and later edits can follow it. Its ID is known on this device only. Afterwards drafts
//! are signed in their order. Each continues the device's log after its newest operation, but
//! replaces only the versions that the edit had seen. So it never replaces a version that the
//! device had forgotten.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_crdt::Value;
use cs_identity::{OpId, Rights, Signed, SpaceId};
use cs_store::{MAX_LOCAL_VALUE, Operation};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::context::Context;
use crate::fault::Fault;
use crate::files::tree::{Head, Totals};
use crate::json;
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::space::Space;
use cs_folder::{Command, FileVersion, RelPath};

/// The key prefix in the store, followed by the IDs of the space and of the draft.
const DRAFT: &[u8] = b"draft/";

/// The wait before another attempt to sign drafts, after a key or disk space was missing.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// An edit that waits for its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Draft {
    pub(crate) clock: u64,
    /// The versions that the edit had seen. Some may be drafts.
    pub(crate) deps: Vec<OpId>,
    pub(crate) edit: Edit,
}

/// The change that a draft makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    /// A version of a file, directory or link.
    File(FileVersion),
    /// A document's value, and the value before the edit. The change is computed when the draft is
    /// signed. If it were computed earlier, it would erase edits that the device has forgotten. A
    /// `value` of `None` deletes the document.
    Document { path: RelPath, base: Value, value: Option<Value> },
}

impl Draft {
    pub(crate) fn path(&self) -> &RelPath {
        match &self.edit {
            Edit::File(file) => &file.path,
            Edit::Document { path, .. } => path,
        }
    }

    /// Returns the size of what the edit leaves at its path. A document counts as an empty file.
    pub(crate) fn size(&self) -> Totals {
        match &self.edit {
            Edit::File(version) => Totals::of(&version.content),
            Edit::Document { value, .. } => Totals { files: value.is_some().into(), bytes: 0 },
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let (file, document) = match &self.edit {
            Edit::File(version) => {
                let mut bytes = Vec::new();
                version.encode(&mut bytes);
                (Some(bytes.into()), None)
            }
            Edit::Document { path, base, value } => {
                let path = path.as_bytes().to_vec().into();
                let value = value.as_ref().map(text).unwrap_or_default();
                (None, Some(Document { path, base: text(base), value }))
            }
        };
        let deps = self.deps.iter().flat_map(|dep| *dep.as_bytes()).collect::<Vec<u8>>().into();
        minicbor::to_vec(Row { clock: self.clock, deps, file, document })
            .expect("writing to a vector cannot fail")
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let row: Row = minicbor::decode(bytes).ok()?;
        let edit = match (row.file, row.document) {
            (Some(file), _) => Edit::File(FileVersion::from_bytes(&file).ok()?),
            (None, Some(document)) => Edit::Document {
                path: RelPath::new(document.path.as_slice()).ok()?,
                base: value(&document.base)?,
                value: if document.value.is_empty() { None } else { Some(value(&document.value)?) },
            },
            (None, None) => return None,
        };
        let deps = row.deps.as_chunks::<32>().0.iter().map(|id| OpId::from_bytes(*id)).collect();
        Some(Self { clock: row.clock, deps, edit })
    }
}

fn text(value: &Value) -> String {
    json::from_document(value).to_string()
}

fn value(text: &str) -> Option<Value> {
    json::to_document(&serde_json::from_str(text).ok()?)
}

/// A draft as the store holds it.
#[derive(Encode, Decode)]
struct Row {
    #[n(0)]
    clock: u64,
    #[n(1)]
    deps: ByteVec,
    #[n(2)]
    file: Option<ByteVec>,
    #[n(3)]
    document: Option<Document>,
}

#[derive(Encode, Decode)]
struct Document {
    #[n(0)]
    path: ByteVec,
    #[n(1)]
    base: String,
    /// JSON text. Empty if the draft deletes the document.
    #[n(2)]
    value: String,
}

/// The drafts of a space.
#[derive(Debug, Default)]
pub(crate) struct Drafts {
    /// Whether this device knows all operations that it has signed here.
    is_caught_up: bool,
    waiting: BTreeMap<OpId, Draft>,
    /// The drafts of each path, with their times.
    by_path: BTreeMap<RelPath, BTreeSet<(u64, OpId)>>,
    /// The operations that drafts became. The folder may still use the IDs of the drafts.
    signed: BTreeMap<OpId, Vec<OpId>>,
    /// The drafts in `signed` that were read from the store.
    pub(crate) of_earlier_runs: BTreeSet<OpId>,
}

impl Drafts {
    pub(crate) fn get(&self, id: &OpId) -> Option<&Draft> {
        self.waiting.get(id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&OpId, &Draft)> {
        self.waiting.iter()
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the drafts of a path, oldest first.
    pub(crate) fn of(&self, path: &RelPath) -> Vec<(&OpId, &Draft)> {
        let ids = self.by_path.get(path).into_iter().flatten();
        ids.filter_map(|(_, id)| self.waiting.get_key_value(id)).collect()
    }

    /// Removes all drafts, and returns them oldest first.
    fn take(&mut self) -> Vec<(OpId, Draft)> {
        self.by_path.clear();
        let mut drafts: Vec<(OpId, Draft)> = std::mem::take(&mut self.waiting).into_iter().collect();
        drafts.sort_by_key(|(_, draft)| draft.clock);
        drafts
    }

    /// Replaces each draft that was signed in the meantime by its operation.
    pub(crate) fn resolve(&self, versions: &[OpId]) -> Vec<OpId> {
        let signed = |id: &OpId| self.signed.get(id).cloned().unwrap_or_else(|| vec![*id]);
        versions.iter().flat_map(signed).collect()
    }

    /// Notes versions that the folder holds when it opens. Their records are still needed.
    pub(crate) fn note_held(&mut self, versions: &[OpId]) {
        versions.iter().for_each(|id| _ = self.of_earlier_runs.remove(id));
    }

    /// Notes the operations that a draft became.
    pub(crate) fn became(&mut self, draft: OpId, operations: Vec<OpId>) {
        self.signed.insert(draft, operations);
    }

    /// Forgets the operations that a draft became.
    pub(crate) fn forget(&mut self, draft: &OpId) {
        self.signed.remove(draft);
    }

    /// Adds the drafts that became one of these versions, since the folder may still use their IDs.
    pub(crate) fn add_drafts_of(&self, versions: &mut BTreeSet<OpId>) {
        let is_one = |(_, became): &(&OpId, &Vec<OpId>)| became.iter().any(|id| versions.contains(id));
        let drafts: Vec<OpId> = self.signed.iter().filter(is_one).map(|(draft, _)| *draft).collect();
        versions.extend(drafts);
    }
}

fn key(space: &SpaceId, id: &OpId) -> Vec<u8> {
    [DRAFT, space.as_bytes(), id.as_bytes()].concat()
}

impl Space {
    /// Whether this device may sign here now. It must know its past operations, no earlier draft
    /// may wait, and its clock must not be ahead.
    pub(crate) fn may_sign(&mut self, cx: &Context) -> bool {
        self.is_caught_up(cx) && self.replica.drafts.waiting.is_empty() && !cx.is_ahead
    }

    /// Whether this device knows all operations that it has signed here. That is so if it has
    /// caught up with another member since the start, or if there is no other member.
    pub(crate) fn is_caught_up(&mut self, cx: &Context) -> bool {
        if !self.replica.drafts.is_caught_up {
            let is_alone = self.replica.members.members_without_spare_keys().all(|(who, _)| who == cx.me);
            self.replica.drafts.is_caught_up = is_alone;
        }
        self.replica.drafts.is_caught_up
    }

    /// Notes that this device has just created the space, and so has signed nothing before.
    pub(crate) fn has_no_past(&mut self) {
        self.replica.drafts.is_caught_up = true;
    }

    /// Notes that a member has sent everything that this device lacked, its own operations
    /// included.
    pub(crate) fn learnt_past(&mut self, cx: &mut Context) {
        self.set_restored(cx, false);
        if !std::mem::replace(&mut self.replica.drafts.is_caught_up, true) {
            self.sign_soon(cx);
            self.merging.retry(cx.now, &mut self.tree);
            self.plan_keys(cx);
            self.render_all();
            self.render_documents(cx);
            if self.files.joining.ours().is_some() {
                // The first scan of the folder waited for this.
                self.begin_first_scan(cx);
            }
        }
    }

    /// Schedules signing the drafts. Call it after an event that they may have waited for.
    pub(crate) fn sign_soon(&mut self, cx: &Context) {
        if !self.replica.drafts.waiting.is_empty() {
            self.sign_at = Some(cx.now);
        }
    }

    /// Notes that a peer sent an operation or statement of this device that was not here. There may
    /// be more of them.
    pub(crate) fn forgot_past(&mut self) {
        self.replica.drafts.is_caught_up = false;
    }

    /// Stores an edit as a draft, and applies it on this device.
    pub(crate) fn draft(&mut self, cx: &mut Context, edit: Edit, deps: Vec<OpId>) -> Result<OpId, Fault> {
        let mut draft = Draft { clock: cx.tick(), deps, edit };
        // The clock may have been set back. Drafts are signed in the order of their times, and an
        // edit must not lose to an older side of a conflict.
        let last = self.replica.drafts.of(draft.path()).last().map(|(_, last)| last.clock);
        if let Some(seen) = last.max(self.replica.latest(cx, &draft.deps)) {
            draft.clock = draft.clock.max(seen + 1);
        }
        let path = self.replica.keys.blind(draft.path()).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        self.replica
            .members
            .graph
            .grant_for(&cx.me, &path, cx.unix_ms(), Rights::WRITE)
            .ok_or(Fault::Forbidden)?;
        let bytes = draft.to_bytes();
        let id = self.show_draft(draft);
        cx.note_change(self, || Some((self.replica.draft_entry(&id, self.replica.drafts.get(&id)?), None)));
        // A large draft is split over several rows. The key of each row but the first ends with its
        // number.
        for (number, part) in (0u16..).zip(bytes.chunks(MAX_LOCAL_VALUE)) {
            let number = if number == 0 { Vec::new() } else { number.to_be_bytes().to_vec() };
            cx.store.put_local(&[key(&self.id, &id), number].concat(), part);
        }
        Ok(id)
    }

    fn show_draft(&mut self, draft: Draft) -> OpId {
        let bytes = [self.id.as_bytes().as_slice(), &draft.to_bytes()].concat();
        let id = OpId::from_bytes(blake3::derive_key("cosync 2026 draft of an operation", &bytes));
        match &draft.edit {
            Edit::File(file) => {
                let head = Head {
                    id,
                    author: self.replica.members.me,
                    clock: draft.clock,
                    content: file.content.clone(),
                };
                self.tree.add(&file.path, &self.replica.drafts.resolve(&draft.deps), head);
            }
            Edit::Document { path, value, .. } => {
                self.documents.show_draft(path, self.replica.members.me, draft.clock, value.is_none());
            }
        }
        self.replica.drafts.by_path.entry(draft.path().clone()).or_default().insert((draft.clock, id));
        self.replica.drafts.waiting.insert(id, draft);
        id
    }

    /// Loads the drafts of earlier runs. The operations must be loaded first.
    pub(crate) fn load_drafts(&mut self, cx: &mut Context) {
        let rows = cx.store.local_prefix(&[DRAFT, self.id.as_bytes()].concat());
        let whole = key(&self.id, &OpId::from_bytes([0; 32])).len();
        let parts = rows.chunk_by(|(a, _), (b, _)| a.get(..whole) == b.get(..whole));
        let bytes = parts.map(|parts| parts.iter().flat_map(|(_, part)| part).copied().collect::<Vec<u8>>());
        let mut drafts: Vec<Draft> = bytes.filter_map(|bytes| Draft::from_bytes(&bytes)).collect();
        drafts.sort_by_key(|draft| draft.clock);
        for draft in drafts {
            cx.observe(&self.replica.members.me, draft.clock);
            self.show_draft(draft);
        }
    }

    /// Applies the drafts again after the tree was built again.
    pub(crate) fn show_drafts(&mut self) {
        for (_, draft) in self.replica.drafts.take() {
            self.show_draft(draft);
        }
    }

    /// Signs the drafts in the order of the edits.
    ///
    /// Some drafts need no new operation: an existing version has the same content, and follows
    /// everything that the draft had seen. Such a draft becomes that version. Every other draft
    /// becomes an operation that depends only on the versions that the draft had seen. If somebody
    /// else changed the same file, the two versions are then in conflict.
    pub(crate) fn sign_drafts(&mut self, cx: &mut Context) {
        if self.sign_at.is_none_or(|at| at > cx.now) {
            return;
        }
        self.sign_at = None;
        let may_write = self.replica.keys.writing().is_some() || self.replica.members.may_invite(cx).is_ok();
        if !self.is_caught_up(cx) || self.replica.drafts.waiting.is_empty() || !may_write || cx.is_ahead {
            return;
        }
        let drafts = self.replica.drafts.take();
        let paths: BTreeSet<RelPath> = drafts.iter().map(|(_, draft)| draft.path().clone()).collect();
        paths.iter().for_each(|path| self.without_drafts(cx, path));
        let texts = self.find_texts(cx, &drafts);
        let mut drafts = drafts.into_iter();
        let last_change = cx.changes.last();
        while let Some((id, draft)) = drafts.next() {
            let signed =
                if texts.contains(draft.path()) { Ok(Vec::new()) } else { self.sign_draft(cx, &draft) };
            let signed = match signed {
                Err(Fault::NoKey | Fault::Disk) => {
                    // Both faults are temporary. This draft and those after it wait.
                    self.sign_at = Some(cx.now + RETRY_AFTER);
                    std::iter::once(draft).chain(drafts.map(|(_, draft)| draft)).for_each(|draft| {
                        self.show_draft(draft);
                    });
                    break;
                }
                Err(fault) => {
                    self.files.paths.fail(draft.path(), format!("this edit stays here: {fault}"));
                    Vec::new()
                }
                Ok(signed) => signed,
            };
            match draft.edit {
                Edit::File(_) => self.keep_signed_draft(cx, id, signed),
                Edit::Document { .. } => self.replica.drafts.became(id, signed),
            }
            for (row, _) in cx.store.local_prefix(&key(&self.id, &id)) {
                cx.store.remove_local(&row);
            }
        }
        // Each draft already caused an event when it was made.
        cx.changes.forget_after(last_change);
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

    /// Returns the operations that a draft became. Empty for a document, since the folder does not
    /// use the IDs of a document's versions.
    fn sign_draft(&mut self, cx: &mut Context, draft: &Draft) -> Result<Vec<OpId>, Fault> {
        match &draft.edit {
            Edit::File(file) => {
                let deps: Vec<OpId> = self
                    .replica
                    .drafts
                    .resolve(&draft.deps)
                    .into_iter()
                    .filter(|dep| cx.store.has(dep))
                    .collect();
                if self.file_view().only_touches_old(cx, &file.path, &file.content, &deps) {
                    return Ok(deps);
                }
                self.sign_file(cx, file.clone(), deps, draft.clock).map(|id| vec![id])
            }
            Edit::Document { path, base, value } => {
                self.edit_since(cx, path, &draft.deps, (base, value.as_ref())).map(|_| Vec::new())
            }
        }
    }

    fn sign_file(
        &mut self,
        cx: &mut Context,
        file: FileVersion,
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<OpId, Fault> {
        if let Some(version) = self.replica.version_with(cx, &file.path, &file.content, &deps) {
            return Ok(version);
        }
        // The operation gets the time of the edit. There are two exceptions: this device signed a
        // later operation and forgot it, or its clock was wrong.
        let blind = self.replica.keys.blind(&file.path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let last = self.own_end(cx, document_id(KIND_FILE, &blind)).map(|last| last.id);
        let before = deps.iter().chain(&last).filter_map(|id| self.replica.stored_operation(cx, id));
        let is_sound = clock >> 16 <= cx.unix_ms() && before.map(|op| op.clock).max() < Some(clock);
        let clock = if is_sound { clock } else { cx.tick() };
        self.sign_at(cx, Body::File(file), deps, clock)
    }

    /// Takes the drafts of a path out of the tree, so that only its operations count.
    fn without_drafts(&mut self, cx: &Context, path: &RelPath) {
        self.documents.hide_draft(path);
        self.tree.forget_versions(path);
        let Some(Ok(blind)) = self.replica.keys.blind(path) else { return };
        let operations = cx.store.document(&self.id, &document_id(KIND_FILE, &blind));
        let verdicts = self.replica.verdicts(cx, &operations);
        for operation in &operations {
            self.apply(operation, verdicts[&operation.id()], None);
        }
    }

    /// Reports to the folder which operations the drafts of these paths became.
    fn confirm_signed(&mut self, cx: &mut Context, paths: BTreeSet<RelPath>) {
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
            self.tell_folder(cx, Command::Confirm { changes });
        }
    }
}

/// Returns `from` and all `versions` before it. `versions` must be in causal order.
pub(crate) fn past_of(versions: &[Signed<Operation>], from: &[OpId]) -> BTreeSet<OpId> {
    let mut past: BTreeSet<OpId> = from.iter().copied().collect();
    for version in versions.iter().rev() {
        if past.contains(&version.id()) {
            past.extend(&version.deps);
        }
    }
    past
}

#[cfg(test)]
mod tests {
    //! NODE-16.

    use super::*;

    #[test]
    fn a_side_of_a_conflict_is_also_protected_by_the_id_of_its_draft() {
        let [draft, other, operation] = [1, 2, 3].map(|n| OpId::from_bytes([n; 32]));
        let mut drafts = Drafts::default();
        drafts.became(draft, vec![operation]);
        drafts.became(other, Vec::new());
        let mut sides = BTreeSet::from([operation]);
        drafts.add_drafts_of(&mut sides);
        assert_eq!(sides, BTreeSet::from([draft, operation]));
    }
}
