//! The edits that this device has not signed yet, and how they are stored (NODE-16).
//!
//! [`crate::replica::signer`] decides when an edit is a draft, and when drafts are signed.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::Json;
use cs_folder::{FileVersion, RelPath};
use cs_identity::{OpId, Rights, Signed, SpaceId};
use cs_store::{MAX_LOCAL_VALUE, Operation};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::body::deletes;
use crate::replica::typed::{Splices, Typed};

/// The key prefix in the store, followed by the IDs of the space and of the draft.
const DRAFT: &[u8] = b"draft/";

/// An edit that waits for its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Draft {
    pub(crate) clock: u64,
    /// The versions that the edit had seen. Some may be drafts.
    pub(crate) deps: Vec<OpId>,
    pub(crate) edit: Edit,
    /// If later edits have extended it: its ID from before them.
    extended: Option<OpId>,
}

/// The change that a draft makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    /// A version of a file, directory or link.
    File(FileVersion),
    /// A document's value, and the value before the edit. The change is computed when the draft is
    /// signed. After a restore, the value may be one that this device has written and forgotten. A
    /// `value` of `None` deletes the document.
    Document { path: RelPath, base: Json, value: Option<Json>, typed: Option<Typed> },
    /// The edit of a program, as the changes that are signed later. These come before the values of their path.
    Changes { path: RelPath, changes: Vec<Vec<u8>> },
}

impl Edit {
    pub(crate) fn path(&self) -> &RelPath {
        match self {
            Self::File(file) => &file.path,
            Self::Document { path, .. } | Self::Changes { path, .. } => path,
        }
    }

    pub(crate) fn deletes_document(&self) -> bool {
        match self {
            Self::File(_) => false,
            Self::Document { value, .. } => value.is_none(),
            Self::Changes { changes, .. } => changes.last().is_some_and(|it| deletes(it)),
        }
    }
}

impl Draft {
    pub(crate) fn new(clock: u64, deps: Vec<OpId>, edit: Edit) -> Self {
        Self { clock, deps, edit, extended: None }
    }

    pub(crate) fn id(&self, space: &SpaceId) -> OpId {
        if let Some(id) = self.extended {
            return id;
        }
        let bytes = [space.as_bytes().as_slice(), &self.to_bytes()].concat();
        OpId::from_bytes(blake3::derive_key("cosync 2026 draft of an operation", &bytes))
    }

    pub(crate) fn path(&self) -> &RelPath {
        self.edit.path()
    }

    fn to_bytes(&self) -> Vec<u8> {
        let deps = self.deps.iter().flat_map(|dep| *dep.as_bytes()).collect::<Vec<u8>>().into();
        let mut row = Row { clock: self.clock, deps, file: None, document: None, changes: None };
        match &self.edit {
            Edit::File(version) => {
                let mut bytes = Vec::new();
                version.encode(&mut bytes);
                row.file = Some(bytes.into());
            }
            Edit::Document { path, base, value, typed } => {
                let path = path.as_bytes().to_vec().into();
                let value = value.as_ref().map(text).unwrap_or_default();
                row.document = Some(Document { path, base: text(base), value, typed: typed.clone() });
            }
            Edit::Changes { path, changes } => {
                row.changes = Some((
                    path.as_bytes().to_vec().into(),
                    changes.iter().cloned().map(ByteVec::from).collect(),
                ));
            }
        }
        minicbor::to_vec(row).expect("writing to a vector cannot fail")
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let row: Row = minicbor::decode(bytes).ok()?;
        let edit = match (row.file, row.document) {
            (Some(file), _) => Edit::File(FileVersion::from_bytes(&file).ok()?),
            (None, Some(document)) => Edit::Document {
                path: RelPath::new(document.path.as_slice()).ok()?,
                base: value(&document.base)?,
                value: if document.value.is_empty() { None } else { Some(value(&document.value)?) },
                typed: document.typed,
            },
            (None, None) => {
                let (path, changes) = row.changes?;
                Edit::Changes {
                    path: RelPath::new(path.as_slice()).ok()?,
                    changes: changes.into_iter().map(Vec::from).collect(),
                }
            }
        };
        let deps = row.deps.as_chunks::<32>().0.iter().map(|id| OpId::from_bytes(*id)).collect();
        Some(Self::new(row.clock, deps, edit))
    }
}

/// The ID of a stored draft depends on how this writes numbers.
fn text(value: &Json) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

fn value(text: &str) -> Option<Json> {
    Json::parse(text).ok()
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
    /// The path of a document, and its changes.
    #[n(4)]
    changes: Option<(ByteVec, Vec<ByteVec>)>,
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
    #[n(3)]
    typed: Option<Typed>,
}

/// The drafts of a space.
#[derive(Debug, Default)]
pub(crate) struct Drafts {
    waiting: BTreeMap<OpId, Draft>,
    /// The drafts of each path, with their times.
    by_path: BTreeMap<RelPath, BTreeSet<(u64, OpId)>>,
    /// The operations that drafts became. The folder may still use the IDs of the drafts.
    signed: BTreeMap<OpId, Vec<OpId>>,
    /// The drafts in `signed` that were read from the store.
    pub(super) of_earlier_runs: BTreeSet<OpId>,
}

impl Drafts {
    pub(crate) fn insert(&mut self, id: OpId, draft: Draft) {
        self.by_path.entry(draft.path().clone()).or_default().insert((draft.clock, id));
        self.waiting.insert(id, draft);
    }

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

    pub(crate) fn last_of(&self, path: &RelPath) -> Option<&Draft> {
        self.waiting.get(&self.by_path.get(path)?.last()?.1)
    }

    /// Removes the last drafts of a document that are values, and returns them oldest first.
    pub(crate) fn take_values(&mut self, path: &RelPath) -> Vec<(OpId, Draft)> {
        let mut values = Vec::new();
        while let Some(Draft { edit: Edit::Document { .. }, .. }) = self.last_of(path) {
            let last = self.by_path.get_mut(path).and_then(BTreeSet::pop_last);
            values.extend(last.and_then(|(_, id)| self.waiting.remove_entry(&id)));
        }
        values.reverse();
        values
    }

    /// Removes all drafts, and returns them oldest first.
    pub(crate) fn take(&mut self) -> Vec<(OpId, Draft)> {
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

impl Replica {
    /// Makes the draft of an edit at a hybrid time, and checks that this device may make it.
    pub(crate) fn new_draft(
        &self,
        cx: &Context,
        edit: Edit,
        deps: Vec<OpId>,
        clock: u64,
    ) -> Result<Draft, Fault> {
        let mut draft = Draft::new(clock, deps, edit);
        // The clock may have been set back. Drafts are signed in the order of their times, and an
        // edit must not lose to an older side of a conflict.
        let last = self.drafts.last_of(draft.path()).map(|last| last.clock);
        if let Some(seen) = last.max(self.latest(cx, &draft.deps)) {
            draft.clock = draft.clock.max(seen + 1);
        }
        let path = self.keys.blind(draft.path()).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        self.members.graph.grant_for(&cx.me, &path, cx.unix_ms(), Rights::WRITE).ok_or(Fault::Forbidden)?;
        Ok(draft)
    }

    /// Writes a draft of the list to the store.
    pub(crate) fn store_draft(&self, cx: &mut Context, id: OpId) {
        let Some(bytes) = self.drafts.get(&id).map(Draft::to_bytes) else { return };
        // A large draft is split over several rows. The key of each row but the first ends with its
        // number.
        for (number, part) in (0u16..).zip(bytes.chunks(MAX_LOCAL_VALUE)) {
            let number = if number == 0 { Vec::new() } else { number.to_be_bytes().to_vec() };
            cx.store.put_local(&[key(&self.id, &id), number].concat(), part);
        }
    }

    /// Removes a draft from the store.
    pub(crate) fn remove_draft(&self, cx: &mut Context, id: OpId) {
        Splices::of(&self.id, &id).remove(cx);
        for (row, _) in cx.store.local_prefix(&key(&self.id, &id)) {
            cx.store.remove_local(&row);
        }
    }

    /// Returns the drafts of earlier runs, oldest first.
    pub(crate) fn stored_drafts(&self, cx: &Context) -> Vec<Draft> {
        let rows = cx.store.local_prefix(&[DRAFT, self.id.as_bytes()].concat());
        let whole = key(&self.id, &OpId::from_bytes([0; 32])).len();
        let parts = rows.chunk_by(|(a, _), (b, _)| a.get(..whole) == b.get(..whole));
        let bytes = parts.map(|parts| parts.iter().flat_map(|(_, part)| part).copied().collect::<Vec<u8>>());
        let mut drafts: Vec<Draft> = bytes.filter_map(|bytes| Draft::from_bytes(&bytes)).collect();
        for draft in &mut drafts {
            let id = draft.id(&self.id);
            if let Edit::Document { value: Some(value), typed: Some(_), .. } = &mut draft.edit {
                draft.extended = Splices::of(&self.id, &id).apply(cx, value).map(|()| id);
            }
        }
        drafts.sort_by_key(|draft| draft.clock);
        drafts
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
