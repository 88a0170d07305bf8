//! The changes and drafts of a document, with what each had seen.
//!
//! An edit of an old version has not seen the earlier edits of its own device. So only the dependencies count here.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::Actor;
use cs_crdt::wire::Change;
use cs_folder::RelPath;
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::replica::drafts::Edit;
use crate::replica::{Body, Replica};

/// All edits of a document, each after those that it had seen.
pub(super) struct Ancestry(pub(super) Vec<StoredEdit>);

/// An operation, or a draft that is changes.
pub(super) struct StoredEdit {
    pub(super) id: OpId,
    pub(super) device: NodeId,
    pub(super) deps: Vec<OpId>,
    /// Empty if it does not count.
    pub(super) changes: Vec<Change>,
}

impl Documents {
    /// Takes time in proportion to the history.
    pub(super) fn ancestry(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Ancestry, Fault> {
        let hidden = self.hidden_changes(replica, path)?;
        let mut all = Vec::new();
        for operation in self.document_changes(cx, replica, path)? {
            let id = operation.id();
            let change = match replica.open_body(&operation) {
                Some(Body::Json { change, .. }) if !hidden.contains(&id) => Change::from_bytes(&change).ok(),
                _ => None,
            };
            let device = replica.members.device_of(&operation.author);
            all.push(StoredEdit {
                id,
                device,
                deps: operation.deps.clone(),
                changes: Vec::from_iter(change),
            });
        }
        for (id, draft) in replica.drafts.of(path) {
            let Edit::Changes { changes, .. } = &draft.edit else { continue };
            let changes = changes.iter().filter_map(|change| Change::from_bytes(change).ok()).collect();
            all.push(StoredEdit {
                id: *id,
                device: cx.me,
                deps: replica.drafts.resolve(&draft.deps),
                changes,
            });
        }
        Ok(Ancestry(all))
    }
}

impl Ancestry {
    /// Returns the edits that have made these dots, which are a counter for each actor.
    pub(super) fn edits_with(&self, dots: &BTreeMap<Actor, u64>) -> BTreeSet<OpId> {
        let has_dot = |change: &Change| {
            let (first, last) = change.counters();
            dots.get(&change.author()).is_some_and(|counter| (first..=last).contains(counter))
        };
        self.0.iter().filter(|edit| edit.changes.iter().any(has_dot)).map(|edit| edit.id).collect()
    }

    /// Returns these edits, and all that they had seen.
    pub(super) fn past(&self, edits: impl IntoIterator<Item = OpId>) -> BTreeSet<OpId> {
        let mut past = BTreeSet::from_iter(edits);
        for edit in self.0.iter().rev() {
            if past.contains(&edit.id) {
                past.extend(&edit.deps);
            }
        }
        past
    }
}

impl StoredEdit {
    pub(super) fn deletes(&self) -> bool {
        self.changes.last().is_some_and(Change::removes_all)
    }
}
