//! Improvements that a device makes by itself, with the value before and after each, for `doctor`.
//!
//! In a large space, a device tries another neighbour, and drops it again if it is not nearer. All
//! other improvements are measured before they are made: a hub replaces another only after it has
//! answered faster, and segments and the store are rewritten only if more than half of them is
//! unused.

use std::collections::BTreeMap;

use cs_folder::text::size;
use cs_identity::{OpId, SpaceId};
use cs_proto::api::{Finding, Level};
use cs_proto::wire::Listed;

use crate::base::context::Context;
use crate::base::text::span;
use crate::base::troubles::{Improved, Of, Trouble};
use crate::history::pruning;
use crate::node::health::healing::SHOWN_AFTER;
use crate::space::checkpoint;
use crate::space::spaces::Spaces;

/// A log shorter than this, in bytes, is never compacted.
const LEAST_LOG: u64 = 4 << 20;

/// The most bytes of unwritten index that an idle node keeps in memory.
const MOST_PENDING: usize = 1 << 20;

/// Saves the spaces for which that is due.
pub(crate) fn keep_checkpoints(cx: &mut Context, spaces: &mut Spaces, is_disk_full: bool) {
    if !is_disk_full {
        spaces.values_mut().for_each(|space| checkpoint::keep(space, cx));
        // If this fails, so does the commit before the next output, which handles it.
        let _ = cx.store.commit();
    }
}

/// Compacts the store if most of it is unused, and no folder is busy. The log is read only when
/// it has doubled since the last check, so the cost is proportional to the bytes written.
pub(crate) fn keep_store_small(cx: &mut Context, spaces: &Spaces, is_disk_full: bool) {
    let (before, examined) = (cx.store.log_bytes(), cx.store.examined_bytes());
    let is_busy = spaces.values().any(|space| space.files.is_scanning() || space.files.paths.under_way() > 0);
    if !is_busy && (cx.store.has_single_copy || cx.store.pending_bytes() > MOST_PENDING) {
        // A failure loses nothing, and this is tried again.
        let _ = cx.store.checkpoint();
    } else if !is_busy {
        cx.store.rest();
    }
    if before < LEAST_LOG.max(2 * examined) || is_busy || is_disk_full {
        return;
    }
    let in_use: BTreeMap<_, _> = spaces
        .iter()
        .map(|(id, it)| (id, pruning::removed_in_use(&it.replica, &it.tree, &it.files.state)))
        .collect();
    let held: BTreeMap<_, _> = spaces
        .iter()
        .map(|(id, it)| (id, it.replica.removal_delay.spared(cx, &it.replica.members.graph)))
        .collect();
    let is_obsolete = |space: &SpaceId, id: &OpId| {
        let in_use = in_use.get(space).and_then(Option::as_ref);
        in_use.is_some_and(|it| !it.contains(id) && spaces[space].replica.prune_list.removed.contains(id))
            && !held[space].contains(&Listed::short(id))
    };
    if cx.store.live_bytes(&is_obsolete).is_some_and(|live| 2 * live < before) {
        cx.trouble(Trouble::Garbage, Of::Me);
        if cx.store.compact(&is_obsolete) {
            cx.healed(Trouble::Garbage, Of::Me);
            cx.improved(Improved::Store, before, cx.store.log_bytes());
        }
    }
    cx.store.note_examined();
}

/// Returns the improvements of the last day.
pub(crate) fn upkeep_findings(cx: &Context) -> impl Iterator<Item = Finding> {
    cx.improvements.iter().filter_map(|(what, (at, values))| {
        let ago = span(Some(cx.now - *at).filter(|ago| *ago < SHOWN_AFTER)?);
        let (sizes, times) = (values.map(size), values.map(|ms| format!("{ms} ms")));
        let (text, [before, after], end) = match what {
            Improved::Hub => ("A nearer hub was chosen", times, ""),
            Improved::Neighbour => ("A nearer device was chosen for direct sync", times, ""),
            Improved::NeighbourUndone => {
                ("Another device was tried for direct sync", times, " That did not help, and was undone.")
            }
            Improved::Segments => ("Content at keepers was packed again", sizes, ""),
            Improved::Store => ("The store was compacted", sizes, ""),
        };
        let finding = format!("{text} {ago} ago: {before} before, {after} after.{end}");
        Some(Finding { level: Level::Fine, subject: "healing".to_owned(), finding, advice: None })
    })
}
