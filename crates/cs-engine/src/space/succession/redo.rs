//! Turns this device's edits into drafts, if they stop counting in a new era (NODE-75).
//!
//! The drafts are signed like any others. So an edit that this device made while it was away from the
//! new root survives, and conflicts with what others wrote meanwhile.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::Path;
use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::control::DocumentId;
use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;
use crate::documents::{Documents, whole};
use crate::replica::drafts::{Draft, Edit};
use crate::replica::eras::dropped::Dropped;
use crate::replica::typed::Typed;
use crate::replica::{Body, Replica};

/// The drafts that replace lost operations and earlier drafts.
#[derive(Default)]
pub(crate) struct Redo {
    pub(crate) drafts: Vec<Draft>,
    /// The draft that each version of a file becomes.
    pub(crate) became: BTreeMap<OpId, OpId>,
}

impl Redo {
    /// Makes drafts of `lost`, which must be in the order of the store, and of the drafts that wait.
    /// Call it before the replica leaves its era, since it needs the keys of that.
    pub(crate) fn new(
        cx: &Context,
        replica: &Replica,
        documents: &Documents,
        dropped: &Dropped,
        lost: impl Iterator<Item = Signed<Operation>>,
    ) -> Self {
        let (mut redo, mut changes) = (Self::default(), BTreeMap::<_, BTreeSet<OpId>>::new());
        for operation in lost.filter(|it| !replica.prune_list.is_replaced(&it.id())) {
            match replica.open_body(&operation) {
                Some(Body::File(file)) => {
                    let draft = Draft::new(operation.clock, operation.deps.clone(), Edit::File(file));
                    redo.add(cx, replica, dropped, operation.id(), draft);
                }
                Some(Body::Json { path, .. }) => {
                    changes.entry((path, operation.document)).or_default().insert(operation.id());
                }
                None => {}
            }
        }
        for ((path, document), own) in changes {
            redo.drafts.extend(edits_of_document(cx, replica, documents, dropped, (&path, document), &own));
        }
        let mut waiting: Vec<_> = replica.drafts.iter().collect();
        waiting.sort_by_key(|(_, draft)| draft.clock);
        let mut edited = BTreeSet::new();
        for (id, draft) in waiting {
            if let Edit::Changes { path, .. } = &draft.edit {
                // Changes may build on those that stop counting.
                if let Some(draft) =
                    edited.insert(path).then(|| as_values(cx, replica, documents, draft)).flatten()
                {
                    redo.add(cx, replica, dropped, *id, draft);
                }
                continue;
            }
            let deps = replica.drafts.resolve(&draft.deps);
            redo.add(cx, replica, dropped, *id, Draft::new(draft.clock, deps, draft.edit.clone()));
        }
        redo
    }

    /// Adds a draft that replaces `id`, and lets it name only drafts and operations that stay.
    fn add(&mut self, cx: &Context, replica: &Replica, dropped: &Dropped, id: OpId, mut draft: Draft) {
        let (mut deps, mut seen) = (BTreeSet::new(), BTreeSet::new());
        while let Some(dep) = draft.deps.pop() {
            match self.became.get(&dep) {
                _ if !seen.insert(dep) => {}
                Some(redone) => _ = deps.insert(*redone),
                // An own version may lie behind the dropped version of another device.
                None if dropped.contains(&dep) => {
                    draft.deps.extend(cx.store.operation(&dep).iter().flat_map(|it| &it.deps));
                }
                None => _ = deps.insert(dep),
            }
        }
        draft.deps = deps.into_iter().collect();
        self.became.insert(id, draft.id(&replica.id));
        self.drafts.push(draft);
    }
}

/// Returns this device's deletions among the dropped operations, each with the versions before it that stay.
/// Damage may have taken the key of an operation. That operation counts as a deletion if its file `is_missing`.
pub(super) fn dropped_deletions(
    cx: &Context,
    replica: &Replica,
    is_missing: impl Fn(&RelPath) -> bool,
) -> Vec<(FileVersion, Vec<OpId>)> {
    let keys = LazyCell::new(|| replica.keys_of_all_eras(cx));
    let deletion = |(id, deps): (&OpId, &Vec<OpId>)| {
        let operation = cx.store.operation(id).filter(|it| replica.members.is_own(&it.author))?;
        let Some(plain) = keys.open(operation.epoch, &operation.aad(), &operation.sealed) else {
            let path = replica.stored_version(cx, deps.first()?)?.path;
            return is_missing(&path).then(|| (FileVersion::new(path, Content::Deleted), deps.clone()));
        };
        let Body::File(version) = Body::decode(&plain)? else { return None };
        (version.content == Content::Deleted).then(|| (version, deps.clone()))
    };
    replica.eras.dropped.iter().filter_map(deletion).collect()
}

/// Returns one draft with the values before and after all drafts of a document that are changes.
fn as_values(cx: &Context, replica: &Replica, documents: &Documents, first: &Draft) -> Option<Draft> {
    let path = first.path();
    let signed = documents.version_now(replica, path);
    let base = documents.value_at(cx, replica, path, &signed).ok()?;
    let edited = documents.replica_at(cx, replica, path, &documents.version_shown(replica, path)).ok()?;
    let edit = Edit::Document {
        path: path.clone(),
        base,
        value: edited.json(Path::root()),
        typed: Some(Typed::new(&edited.kinds())),
    };
    Some(Draft::new(first.clock, signed.heads.into_iter().collect(), edit))
}

/// Returns a draft for each series of `own` changes of a document. It has the values before and
/// after the series, so it repeats no change of another device.
fn edits_of_document(
    cx: &Context,
    replica: &Replica,
    documents: &Documents,
    dropped: &Dropped,
    (path, document): (&RelPath, DocumentId),
    own: &BTreeSet<OpId>,
) -> Vec<Draft> {
    let after = |change: &Signed<Operation>| documents.document_until(cx, replica, path, change.id()).ok();
    let all = cx.store.document(&replica.id, &document);
    let (mut drafts, mut before) = (Vec::new(), None);
    for series in all.chunk_by(|a, b| own.contains(&a.id()) == own.contains(&b.id())) {
        let (first, last) = (&series[0], &series[series.len() - 1]);
        if own.contains(&first.id())
            && let Some(edited) = after(last)
        {
            let base = before.and_then(after).as_ref().map(whole).unwrap_or_default();
            let edit =
                Edit::Document { path: path.clone(), base, value: edited.json(Path::root()), typed: None };
            drafts.push(Draft::new(last.clock, dropped.behind(first.deps.clone()), edit));
        }
        before = Some(last);
    }
    drafts
}
