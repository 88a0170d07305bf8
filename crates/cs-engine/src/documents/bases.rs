//! Finds the version from which an edited value was made (NODE-147).
//!
//! A file or a draft names only the signed changes that it had seen. It may also have seen later edits of
//! this device. Only its value from before the edit shows which.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::{Document, Json};
use cs_folder::RelPath;
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::history::past;
use crate::documents::version::Version;
use crate::documents::{Documents, whole};
use crate::replica::Replica;
use crate::replica::drafts::Edit;

/// The most older versions that are searched for a value. Each takes a rebuild of the document.
const MAX_SEARCHED: usize = 64;

type Heads = BTreeSet<OpId>;

impl Documents {
    /// Returns the document that has the value `base`, and its newest changes. If no version has that
    /// value, the document has `since` and all edits of this device.
    pub(crate) fn base_of(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        since: &Heads,
        base: &Json,
    ) -> Result<(Document, Heads), Fault> {
        let open = |heads: Heads| {
            let version = Version { heads, ..Version::default() };
            self.replica_at(cx, replica, path, &version).map(|document| (document, version.heads))
        };
        let since = Heads::from_iter(since.iter().copied().filter(|id| cx.store.has(id)));
        let mut versions = self.own_versions(cx, replica, path, &since)?;
        let Some(newest) = versions.pop() else { return open(since) };
        let newest = open(newest)?;
        if whole(&newest.0) == *base {
            return Ok(newest);
        }
        for heads in std::iter::once(since).chain(versions.into_iter().rev().take(MAX_SEARCHED)) {
            let older = open(heads)?;
            if whole(&older.0) == *base {
                return Ok(older);
            }
        }
        Ok(newest)
    }

    /// Whether an edit of the value `base` is known to follow all edits of this device.
    pub(crate) fn follows_own_edits(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        since: &Heads,
        base: &Json,
    ) -> Result<bool, Fault> {
        Ok(match replica.drafts.last_of(path).map(|draft| &draft.edit) {
            Some(Edit::Document { value, .. }) => value.as_ref() == Some(base),
            Some(_) => false,
            // After a restore, the folder can name changes that have yet to come back.
            None if !since.iter().all(|id| cx.store.has(id)) => true,
            None => self.own_versions(cx, replica, path, since)?.is_empty(),
        })
    }

    /// Returns the versions that the edits of this device make of `since`, oldest first. The last has all of them.
    fn own_versions(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        since: &Heads,
    ) -> Result<Vec<Heads>, Fault> {
        let mut changes = self.history_for(cx, replica, path, since)?.changes;
        let seen = past(&changes, since.clone());
        changes.retain(|change| !seen.contains(&change.id()));
        let mut drafts = replica.drafts.of(path);
        drafts.retain(|(_, draft)| matches!(draft.edit, Edit::Changes { .. }));

        let mut unseen = BTreeMap::from_iter(changes.iter().map(|it| (it.id(), it.deps.to_vec())));
        unseen.extend(drafts.iter().map(|(id, draft)| (**id, replica.drafts.resolve(&draft.deps))));
        changes.retain(|it| replica.members.is_own(&it.author) && !self.transparent.contains_key(&it.id()));
        let own = changes.iter().map(|it| it.id()).chain(drafts.iter().map(|(id, _)| **id));

        let mut heads = since.clone();
        let mut versions = Vec::new();
        for edit in own {
            let mut before = vec![edit];
            while let Some(id) = before.pop() {
                let deps = unseen.remove(&id).unwrap_or_default();
                heads.retain(|head| !deps.contains(head));
                before.extend(deps);
            }
            // A file that is saved twice has its first edit, but none that was concurrent with that.
            if !heads.is_subset(since) {
                versions.push(since.iter().copied().chain([edit]).collect());
            }
            heads.insert(edit);
            versions.push(heads.clone());
        }
        Ok(versions)
    }
}
