//! Finds the keepers that are full or too small.
//!
//! That follows from their offers and from what they lack. So every device sees it, whether it has
//! tried to send something or not.

use cs_folder::RelPath;
use cs_identity::NodeId;
use cs_store::segment::MAX_SEGMENT;

use crate::backup::possible_spare;
use crate::base::context::Context;
use crate::base::text::show;
use crate::history::copies::View;

/// The room that the smallest segment takes on a keeper, with its info.
const LEAST: u64 = 16 << 10;

/// The lack of room on the connected keepers.
pub(crate) struct Room {
    /// The keepers whose free room takes neither a whole segment nor all that they lack.
    pub(crate) full: Vec<NodeId>,
    /// The largest file that keepers lack, if all of them are full.
    homeless: Option<RelPath>,
    /// Whether all the full ones are disks or buckets.
    are_stores: bool,
}

impl View<'_> {
    pub(crate) fn room(&self) -> Room {
        let mut tight = self.tight_keepers();
        let mut largest = None;
        let possible = possible_spare(self.replica);
        let items = (!tight.is_empty()).then(|| self.items(None)).into_iter().flatten();
        for item in items.filter(|item| item.size > 0) {
            let Some(version) = item.version else { continue };
            let record = self.keepers.record(&version);
            let whole = record.filter(|record| usize::from(record.margin.spare) >= possible);
            for (keeper, free) in &mut tight {
                if whole.is_none_or(|record| !record.holders.may_contain(keeper)) {
                    *free = free.saturating_sub(item.size);
                }
            }
            largest = largest.max(record.is_none().then_some((item.size, item.path)));
        }
        let full: Vec<NodeId> =
            tight.into_iter().filter(|(_, free)| *free < LEAST).map(|(id, _)| id).collect();
        let are_all_full = full.len() == self.keepers.connected(self.links).len();
        Room {
            are_stores: full.iter().all(|it| self.replica.members.is_store(it)),
            homeless: largest.filter(|_| are_all_full).map(|(_, path)| path),
            full,
        }
    }

    /// Returns the connected keepers that have no room for a whole segment, with their free bytes.
    pub(super) fn tight_keepers(&self) -> Vec<(NodeId, u64)> {
        let free = |id: NodeId| Some((id, self.keepers.offer_of(&id)?.free));
        let all = self.keepers.connected(self.links).into_iter().filter_map(free);
        all.filter(|(_, free)| *free < MAX_SEGMENT as u64).collect()
    }
}

impl Room {
    /// Names the full keepers, and says what to do. `None` if there are none.
    pub(crate) fn notice(&self, cx: &Context) -> Option<String> {
        let named = |keeper: &NodeId| format!("{} ({})", cx.called(keeper), keeper.short());
        let keepers = match &self.full[..] {
            [] => return None,
            [one] => format!("The keeper {} is", named(one)),
            all => {
                format!("The keepers {} are", Vec::from_iter(all.iter().map(named)).join(", "))
            }
        };
        let file = self
            .homeless
            .as_ref()
            .map(|path| format!("No connected keeper has disk space for `{}`. ", show(path)));
        if self.are_stores {
            let advice = "Free some there, or add a larger one: `cosync attach`.";
            return Some(format!("{}{keepers} full. {advice}", file.unwrap_or_default()));
        }
        Some(format!(
            "{}{keepers} full or too small. `cosync doctor` there shows whether the disk refuses data. If not, add a \
             keeper, or run `cosync keep` again with a larger `--room`. Both begin with `cosync invite --keeper`.",
            file.unwrap_or_default()
        ))
    }
}
