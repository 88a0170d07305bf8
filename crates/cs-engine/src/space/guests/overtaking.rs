//! Lets the outer space bring the changes that another host has passed on (NODE-84).
//!
//! Such a change reaches this host twice. If the folder of the part wrote the file first, the outer space would
//! take that for an edit of what it has here, and so decide a conflict that nobody has seen. So the part waits.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{FileVersion, RelPath};
use cs_identity::NodeId;

use crate::base::context::Context;
use crate::files::tree::{Head, Tree};
use crate::replica::replication::summaries::for_link;
use crate::space::Space;
use crate::space::guests::mirror;
use crate::space::spaces::Spaces;

/// How long the outer space has for that. Then the part goes on, since that host may be gone.
const PATIENCE: Duration = Duration::from_secs(20);

/// The hosts whose versions a part does not write for now.
#[derive(Debug, Default)]
pub(crate) struct Overtaking {
    hosts: BTreeSet<NodeId>,
    until: Option<Duration>,
}

impl Overtaking {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.until
    }

    pub(super) fn begin(&mut self, now: Duration, hosts: impl IntoIterator<Item = NodeId>) {
        self.hosts.extend(hosts);
        self.until = (!self.hosts.is_empty()).then_some(now + PATIENCE);
    }

    /// Whether the folder must leave a path to the outer space.
    pub(crate) fn holds(&self, tree: &Tree, path: &RelPath) -> bool {
        let Some(node) = self.until.and_then(|_| tree.node(path)) else { return false };
        node.winner().is_some_and(|it| self.hosts.contains(&it.author))
            && !node.sides_on_disk().any(|side| node.shows(&side.content))
    }
}

/// Whether the author of a version has it in its folder, so that the outer space has it there too.
pub(super) fn is_in_both(version: &FileVersion) -> bool {
    version.is_passed_on() || version.is_merge()
}

/// Ends the wait when it is due. If the outer space has all from a host and shows something else, that counts.
pub(super) fn end_wait(cx: &mut Context, part: &mut Space, others: &Spaces) {
    let outer = part.guest_share.place().and_then(|place| others.get(&place.outer));
    if outer.is_some_and(|outer| outer.links.behind_since(cx.now).is_some()) {
        return part.guest_share.overtaking.begin(cx.now, []);
    }
    let waited = std::mem::take(&mut part.guest_share.overtaking);
    if let Some(outer) = outer.filter(|_| !part.guest_share.stands_by() && part.files.is_open()) {
        let summary = outer.summary();
        let is_level =
            |host: &NodeId| outer.links.get(host).is_some_and(|it| it.is_in_sync(&for_link(summary, it)));
        let is_known = |head: &Head| {
            is_level(&head.author)
                && part.replica.stored_version(cx, &head.id).is_some_and(|it| is_in_both(&it))
        };
        let unsettled = part.tree.unsettled().filter(|(_, node)| node.winner().is_some_and(is_known));
        let paths = unsettled.map(|(path, _)| path).filter(|path| waited.holds(&part.tree, path));
        let paths = Vec::from_iter(paths);
        mirror::replace_by_outer(cx, part, outer, paths);
    }
    part.files.doubt_waits(cx.now, &mut part.tree);
    part.settle(cx);
}
