//! What a peer lacks, in little memory. After the rename of a large folder, that is millions of operations.

use std::collections::VecDeque;

use cs_gossip::reconcile::StoredIds;
use cs_identity::OpId;
use cs_proto::wire::Listed;

use crate::base::cache::{Blob, Cache};

/// The IDs of one page. Their operations fill more than a message.
const PAGE: usize = 4096;

/// Reading an operation costs as much as listing this many IDs.
const READ_COST: usize = 20;

/// The items that a reconciliation has found, in no order.
#[derive(Debug, Default)]
pub(crate) struct Found {
    short: Vec<u64>,
    /// Their whole IDs, as long as they are a small part of the set.
    few: Vec<OpId>,
}

impl Found {
    /// Adds some items of a set that has `all`.
    pub(super) fn add(&mut self, ids: impl Iterator<Item = OpId> + Clone, all: usize) {
        self.short.extend(ids.clone().map(|id| Listed::short(&id)));
        self.few.extend(ids);
        if self.short.len() * READ_COST > all {
            self.few = Vec::new();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.short.len()
    }

    /// Returns the IDs if reading each item costs less than listing the set.
    pub(super) fn take_if_few(&mut self) -> Option<Vec<OpId>> {
        (self.few.len() == self.short.len()).then(|| std::mem::take(&mut self.few))
    }

    /// Returns a test for the items. If another one passes by chance, the peer only gets it twice.
    pub(super) fn into_filter(mut self) -> impl Fn(&OpId) -> bool {
        self.short.sort_unstable();
        move |id| self.short.binary_search(&Listed::short(id)).is_ok()
    }
}

/// The items that are still to be sent, in order. Only the first and the last are in memory.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    first: VecDeque<OpId>,
    pages: VecDeque<Blob>,
    last: Vec<[u8; 32]>,
}

impl Backlog {
    pub(super) fn push(&mut self, cache: &Cache, id: OpId) {
        self.last.push(*id.as_bytes());
        // On a full disk, the rest stays in memory.
        if self.last.len() == PAGE
            && let Some(page) = cache.put(self.last.as_flattened())
        {
            self.pages.push_back(page);
            self.last.clear();
        }
    }

    /// Returns the next items. The caller removes those that it sends. They are none only at the end.
    pub(super) fn first(&mut self) -> &mut VecDeque<OpId> {
        if self.first.len() < PAGE {
            let page = self
                .pages
                .pop_front()
                .map_or_else(|| std::mem::take(&mut self.last), |it| StoredIds::read(&it));
            self.first.extend(page.into_iter().map(OpId::from_bytes));
        }
        &mut self.first
    }
}

impl FromIterator<OpId> for Backlog {
    fn from_iter<I: IntoIterator<Item = OpId>>(ids: I) -> Self {
        Self { first: ids.into_iter().collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use cs_store::MemDisk;

    use super::*;
    use crate::base::cache::tests::cache_on;

    #[test]
    fn a_long_backlog_keeps_its_order_and_stays_out_of_memory() {
        let (cache, mut backlog, mut sent) = (cache_on(&MemDisk::new()), Backlog::default(), Vec::new());
        let all = Vec::from_iter(
            (0..5 * PAGE + 7).map(|n| OpId::from_bytes(blake3::hash(&n.to_le_bytes()).into())),
        );
        all.iter().for_each(|id| backlog.push(&cache, *id));
        while let Some(id) = backlog.first().pop_front() {
            assert!(backlog.first.len() + backlog.last.len() < 3 * PAGE);
            sent.push(id);
        }
        assert!(sent == all);
    }
}
