//! What a replica knows of its operations, in the cache and in a checkpoint.

use std::any::Any;
use std::sync::Arc;

use cs_gossip::reconcile::{Id, Index, StoredIds};
use cs_identity::NodeId;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::base::cache::{Address, Blob, Cache, Cached, Held, SavedId, restored_id, saved_id};
use crate::base::context::Context;
use crate::replica::Replica;

#[derive(Encode, Decode)]
pub(crate) struct SavedReplica {
    #[n(0)]
    operations: Vec<Address>,
    #[n(1)]
    ends: Vec<(u8, Address)>,
    #[n(2)]
    recent: Vec<(u64, SavedId)>,
    #[n(3)]
    latest: Vec<(SavedId, u64)>,
    #[n(4)]
    sealed: Vec<SavedId>,
    #[n(5)]
    totals: ByteVec,
}

impl StoredIds for Blob {
    fn read(&self) -> Vec<Id> {
        Self::read(self).unwrap_or_default().as_chunks().0.to_vec()
    }

    fn has_at(&self, position: usize, id: &Id) -> bool {
        self.has_bytes_at(position * id.len(), id)
    }
}

pub(crate) fn store_ids(cache: &Cache, ids: &[Id]) -> Option<Arc<dyn StoredIds>> {
    Some(Arc::new(cache.put(ids.as_flattened())?))
}

impl Replica {
    /// Whether each operation was judged alone and for good, and only a keeper could not read some.
    pub(crate) fn is_regular(&self) -> bool {
        let is_read = self.sealed.is_empty() || self.keys.is_empty();
        is_read && !self.is_unjudged && self.early.is_empty() && self.logs.odd.is_empty()
    }

    pub(crate) fn save(&mut self, held: &mut Held) -> Option<SavedReplica> {
        let leaves = self.operations.store(|ids| store_ids(&held.cache, ids))?;
        let leaves = leaves.iter().map(|leaf| Some(held.hold((&**leaf as &dyn Any).downcast_ref()?)));
        Some(SavedReplica {
            operations: leaves.collect::<Option<_>>()?,
            ends: self
                .logs
                .ends
                .iter_mut()
                .map(|(byte, it)| Some((*byte, it.save(held)?)))
                .collect::<Option<_>>()?,
            recent: self.recent.0.iter().map(|(clock, id)| (*clock, saved_id(id))).collect(),
            latest: self.latest.iter().map(|(author, clock)| ((*author.as_bytes()).into(), *clock)).collect(),
            sealed: self.sealed.iter().map(saved_id).collect(),
            totals: self.operations.totals().into(),
        })
    }

    /// Takes the operations of a checkpoint. After `None`, nothing has changed.
    pub(crate) fn restore(&mut self, cx: &mut Context, held: &mut Held, saved: SavedReplica) -> Option<()> {
        // After the clock was set back, each operation must be compared with it.
        let latest = saved.latest.iter().map(|(author, clock)| {
            (!cx.is_beyond(*clock)).then_some((NodeId::from_bytes(author).ok()?, *clock))
        });
        let latest = latest.collect::<Option<_>>()?;
        let leaves = saved.operations.into_iter().map(|leaf| {
            let (blob, bytes) = held.adopt(leaf)?;
            Some((Arc::new(blob) as Arc<dyn StoredIds>, *bytes.first_chunk()?))
        });
        let operations = Index::from_stored(&saved.totals, leaves.collect::<Option<Vec<_>>>()?)?;
        let ends = saved.ends.into_iter().map(|(byte, it)| Some((byte, Cached::restore(held, it)?)));
        (self.logs.ends, self.operations, self.latest) = (ends.collect::<Option<_>>()?, operations, latest);
        self.recent.0 = saved.recent.into_iter().map(|(clock, id)| (clock, restored_id(id))).collect();
        self.sealed = saved.sealed.into_iter().map(restored_id).collect();
        self.latest.iter().for_each(|(author, clock)| cx.observe(&self.members.device_of(author), *clock));
        Some(())
    }

    /// Frees the memory of all that is saved.
    pub(crate) fn unload(&mut self) {
        self.operations.unload();
        self.logs.ends.values_mut().for_each(Cached::unload);
    }

    /// Describes all that a checkpoint must restore.
    pub(crate) fn describe(&self) -> String {
        let (ids, ends) = (
            Vec::from_iter(self.operations.iter()),
            Vec::from_iter(self.logs.ends.values().map(Cached::get)),
        );
        let sealed = std::collections::BTreeSet::from_iter(&self.sealed);
        format!(
            "{ids:?}\n{ends:?}\n{:?}",
            (self.operations.fingerprint(), &self.recent.0, &self.latest, sealed, &self.early)
        )
    }
}
