//! Measures how much content has too few copies, for `cosync health`.

use crate::base::context::Context;
use crate::files::tree::{Head, PathNode};
use crate::history::copies::View;
use crate::history::copies::cached::{Cached, HOUR_MS};

/// The content of a space that has too few copies.
#[derive(Clone, Copy, Default)]
pub(crate) struct Risk {
    pub(crate) files_only_here: u64,
    /// The bytes of the files that are older than an hour, and that keepers lack. With several
    /// keepers, this includes files that would not survive the loss of one keeper.
    pub(crate) bytes_to_repair: u64,
    pub(crate) full_keepers: u64,
}

/// The last result of [`View::risk`].
pub(crate) type RiskCache = Cached<Risk>;

impl View<'_> {
    /// Returns how much is at risk. Goes through all files only if the result may have changed.
    pub(crate) fn risk(&self, cx: &Context, cache: &RiskCache) -> Risk {
        cache.get(cx, self, || {
            let safety = self.safety(cx, None);
            Risk {
                files_only_here: safety.only_here,
                bytes_to_repair: self.bytes_to_repair(cx),
                full_keepers: safety.keepers.iter().filter(|keeper| keeper.full).count() as u64,
            }
        })
    }

    fn bytes_to_repair(&self, cx: &Context) -> u64 {
        // A store that is away may have anything.
        let mut keepers = self.replica.members.all_keepers();
        keepers.retain(|it| !self.replica.members.is_store(it) || self.links.contains_key(it));
        let Some(others) = keepers.len().checked_sub(1) else { return 0 };
        let is_weak = |node: &PathNode| {
            self.keepers.confirmation(node).is_none_or(|record| others > 0 && record.margin.spare == 0)
        };
        let weak = self.tree.iter().map(|(_, node)| node).filter(is_weak).filter(|node| node.is_settled());
        let is_old = |head: &&Head| head.unix_ms() + HOUR_MS < cx.unix_ms();
        weak.filter_map(|node| Some(node.winner().filter(is_old)?.content.size())).sum()
    }
}
