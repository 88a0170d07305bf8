//! Lets the outer space bring the changes that another host has passed on (NODE-84).
//!
//! Such a change reaches this host twice. If the folder of the part wrote the file first, the outer space would
//! take that for an edit of what it has here. It would then decide a conflict that nobody has seen, or take a rename
//! for a deletion. So the part waits until the outer space has the change, or all that its host has.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::files::tree::{Head, Tree};
use crate::replica::replication::summaries::for_link;
use crate::space::Space;
use crate::space::guests::mirror::{self, is_alike};
use crate::space::spaces::Spaces;

/// The time between the last such version and the next review. The summaries of that host are up to date by then.
const REVIEW_AFTER: Duration = Duration::from_secs(20);

/// The versions that a part does not write for now.
#[derive(Debug, Default)]
pub(crate) struct Overtaking {
    versions: BTreeSet<OpId>,
    review_at: Option<Duration>,
}

impl Overtaking {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.review_at
    }

    /// Takes a version of another host.
    pub(super) fn note(&mut self, now: Duration, id: OpId, version: &FileVersion) {
        if version.is_passed_on() || version.is_merge() {
            self.versions.insert(id);
            self.review_at = Some(now + REVIEW_AFTER);
        }
    }

    /// Whether the folder must leave a path to the outer space.
    pub(crate) fn holds(&self, tree: &Tree, path: &RelPath) -> bool {
        !self.versions.is_empty()
            && tree.node(path).is_some_and(|node| {
                node.winner().is_some_and(|it| self.versions.contains(&it.id))
                    && !node.sides_on_disk().any(|side| node.shows(&side.content))
            })
    }
}

/// Notes the versions that have come while this host stood by, or was stopped.
pub(super) fn take_over(cx: &Context, part: &mut Space) {
    let Space { guest_share: share, tree, replica, .. } = part;
    for (_, node) in tree.unsettled() {
        if let Some(head) = node.winner().filter(|it| share.hosts.contains(&it.author))
            && let Some(version) = replica.stored_version(cx, &head.id)
        {
            share.overtaking.note(cx.now, head.id, &version);
        }
    }
}

/// Ends the waits that have no reason any more. Where the outer space shows something else, that counts.
pub(super) fn review(cx: &mut Context, part: &mut Space, others: &Spaces) {
    let before = std::mem::take(&mut part.guest_share.overtaking);
    let place = part.guest_share.place().filter(|_| !part.guest_share.stands_by()).cloned();
    if let Some((place, outer)) = place.and_then(|it| others.get(&it.outer).map(|outer| (it, outer))) {
        let summary = outer.summary();
        let is_level =
            |host: &NodeId| outer.links.get(host).is_some_and(|it| it.is_in_sync(&for_link(summary, it)));
        // An older deletion belongs to another directory that had this name.
        let is_of_dir = |it: &&Head| it.content != Content::Deleted || it.clock > part.guest_share.dir_since;
        let (mut versions, mut overruled) = (BTreeSet::new(), Vec::new());
        for (path, node) in part.tree.unsettled().filter(|(path, _)| before.holds(&part.tree, path)) {
            let Some(passed) = node.winner().filter(|it| part.guest_share.hosts.contains(&it.author)) else {
                continue;
            };
            let there = place.outside(&path).and_then(|there| outer.tree.node(&there));
            let newest = there.and_then(|it| it.winner()).filter(is_of_dir);
            if newest.is_some_and(|it| is_alike(&it.content, &passed.content)) {
                continue;
            } else if !is_level(&passed.author) {
                versions.insert(passed.id);
            } else if newest.is_some() && part.files.is_open() {
                overruled.push(path);
            }
        }
        let review_at = (!versions.is_empty()).then_some(cx.now + REVIEW_AFTER);
        part.guest_share.overtaking = Overtaking { versions, review_at };
        mirror::replace_by_outer(cx, part, outer, overruled);
    }
    part.files.doubt_waits(cx.now, &mut part.tree);
    part.settle(cx);
}
