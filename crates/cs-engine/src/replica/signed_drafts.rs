//! Remembers which operations drafts became, also after a restart (NODE-16).
//!
//! The folder knows a file by the ID of its draft until it has stored the new ID. If the node stops
//! before that, the next edit of the file names a draft that no longer exists. Without a record,
//! that edit would conflict with the version before it, and a deletion would be undone.

use cs_identity::{OpId, SpaceId};

use crate::base::context::Context;
use crate::replica::Replica;

/// The key prefix in the store, followed by the IDs of the space and of the draft.
const SIGNED: &[u8] = b"signed draft/";

fn key(space: &SpaceId, draft: &OpId) -> Vec<u8> {
    [SIGNED, space.as_bytes(), draft.as_bytes()].concat()
}

impl Replica {
    /// Stores which operations the draft of a file became.
    pub(crate) fn keep_signed_draft(&mut self, cx: &mut Context, draft: OpId, operations: Vec<OpId>) {
        let ids: Vec<u8> = operations.iter().flat_map(|id| *id.as_bytes()).collect();
        cx.store.put_local(&key(&self.id, &draft), &ids);
        self.drafts.became(draft, operations);
    }

    pub(crate) fn load_signed_drafts(&mut self, cx: &Context) {
        for (key, ids) in cx.store.local_prefix(&[SIGNED, self.id.as_bytes()].concat()) {
            let Some(draft) = key.last_chunk().copied().map(OpId::from_bytes) else { continue };
            self.drafts.became(draft, ids.as_chunks().0.iter().copied().map(OpId::from_bytes).collect());
            self.drafts.of_earlier_runs.insert(draft);
        }
    }

    /// Removes the records of earlier runs that the folder does not need. Call this after the
    /// folder has reported all that it holds.
    pub(crate) fn forget_signed_drafts(&mut self, cx: &mut Context) {
        for draft in std::mem::take(&mut self.drafts.of_earlier_runs) {
            cx.store.remove_local(&key(&self.id, &draft));
            self.drafts.forget(&draft);
        }
    }
}
