//! Decides which copies of files count.

use crate::context::Context;
use crate::keepers::MOST_PATIENCE_MS;
use crate::members::Members;
use crate::replication::Links;
use crate::replication::seen::Seen;

/// Whether a keeper was connected in the last week. Otherwise their confirmations do not count.
pub(crate) fn has_recent_keeper(cx: &Context, members: &Members, links: &Links, seen: &Seen) -> bool {
    let is_recent = |id| seen.of(id).is_some_and(|seen| seen.unix_ms + MOST_PATIENCE_MS > cx.unix_ms());
    members.all_keepers().iter().any(|id| links.contains_key(id) || is_recent(id))
}
