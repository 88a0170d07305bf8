//! Lets the outer space bring the changes that another host has passed on (NODE-84).
//!
//! Such a change reaches this host twice. If the folder of the part wrote the file first, the outer space would
//! take that for an edit of what it has here. It would then decide a conflict that nobody has seen, or take a rename
//! for a deletion. So the part waits until the outer space has the change, or all that its host has.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::files::is_alike;
use crate::files::tree::{Head, PathNode, Tree};
use crate::replica::Body;
use crate::space::Space;
use crate::space::guests::mirror;
use crate::space::spaces::Spaces;

/// The time between two reviews, and the least wait. The summaries of the other host are up to date by then.
const REVIEW_AFTER: Duration = Duration::from_secs(20);

/// The most versions of guests behind which such a change is searched.
const SEARCHED_MAX: usize = 16;

/// The versions that a part does not write for now.
#[derive(Debug, Default)]
pub(crate) struct Overtaking {
    versions: BTreeMap<OpId, Awaited>,
    review_at: Option<Duration>,
}

/// A change that the outer space must bring first.
#[derive(Clone, Debug)]
struct Awaited {
    passed: Head,
    since: Duration,
}

impl Overtaking {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.review_at
    }

    /// Whether the folder must leave a path to the outer space.
    pub(crate) fn holds(&self, tree: &Tree, path: &RelPath) -> bool {
        !self.versions.is_empty() && tree.node(path).is_some_and(|node| self.awaited(node).is_some())
    }

    fn awaited(&self, node: &PathNode) -> Option<&Awaited> {
        let is_here = node.sides_on_disk().any(|side| node.shows(&side.content));
        self.versions.get(&node.winner()?.id).filter(|_| !is_here)
    }
}

/// Notes the versions that have come while this host stood by, or was stopped.
pub(super) fn take_over(cx: &Context, part: &mut Space) {
    for path in Vec::from_iter(part.tree.unsettled().map(|(path, _)| path)) {
        note(cx, part, &path);
    }
}

/// Notes that a path of a space has a new version.
pub(crate) fn note(cx: &Context, part: &mut Space, path: &RelPath) {
    if part.guest_share.hosts.is_empty() || part.guest_share.stands_by() {
        return;
    }
    let Some((node, newest)) = part.tree.node(path).and_then(|node| Some((node, node.winner()?))) else {
        return;
    };
    // A host that stands by fetches nothing, so it never learns that a content which it has repeated is nowhere.
    let is_repeated = |it: FileVersion| it.origin().is_some() && !it.is_passed_on();
    let is_of_other_host = newest.author != cx.me && part.guest_share.hosts.contains(&newest.author);
    if is_of_other_host && part.replica.stored_version(cx, &newest.id).is_some_and(is_repeated) {
        part.files.unplaced.adopt(path, &newest.content);
    }
    if let Some(passed) = passed_on(cx, part, node) {
        let overtaking = &mut part.guest_share.overtaking;
        overtaking.versions.insert(newest.id, Awaited { passed, since: cx.now });
        overtaking.review_at.get_or_insert(cx.now + REVIEW_AFTER);
    }
}

/// Returns the newest version if another host has passed it on. Otherwise returns such a deletion of the file in
/// the folder: the outer space would take what a guest has saved since, or the other side of a conflict, for an edit
/// of that file.
fn passed_on(cx: &Context, part: &Space, node: &PathNode) -> Option<Head> {
    let Space { replica, guest_share, .. } = part;
    let read = |id: &OpId| replica.stored_operation(cx, id).filter(|_| !node.on_disk.contains(id));
    let past = std::iter::successors(read(&node.winner()?.id), |it| read(it.deps.first()?));
    let deletions =
        node.heads().iter().filter(|it| it.content == Content::Deleted).filter_map(|it| read(&it.id));
    let newest = node.winner()?.id;
    past.take(SEARCHED_MAX).chain(deletions).find_map(|operation| {
        let author = replica.members.device_of(&operation.author);
        let Body::File(version) = replica.open_body(&operation)? else { return None };
        let is_awaited = guest_share.hosts.contains(&author)
            && (version.is_passed_on() || version.is_merge())
            && (operation.id() == newest || version.content == Content::Deleted && node.has_content_here());
        is_awaited.then(|| Head {
            id: operation.id(),
            author,
            clock: operation.clock,
            content: version.content,
        })
    })
}

/// Ends the waits that have no reason any more.
pub(super) fn review(cx: &mut Context, part: &mut Space, others: &Spaces) {
    let before = std::mem::take(&mut part.guest_share.overtaking);
    let outer = part.guest_share.place().and_then(|place| others.get(&place.outer));
    if let Some(outer) = outer.filter(|_| !part.guest_share.stands_by()) {
        let mut overruled = Vec::new();
        let mut versions = BTreeMap::new();
        for (path, node) in part.tree.unsettled() {
            let Some((newest, awaited)) = node.winner().zip(before.awaited(&node)) else { continue };
            match judge(cx, (part, outer), (&path, &node), awaited) {
                Verdict::Wait => _ = versions.insert(newest.id, awaited.clone()),
                Verdict::Write => {}
                Verdict::Overruled => overruled.push(path),
            }
        }
        let review_at = (!versions.is_empty()).then_some(cx.now + REVIEW_AFTER);
        part.guest_share.overtaking = Overtaking { versions, review_at };
        mirror::replace_by_outer(cx, part, outer, overruled);
    }
    part.files.doubt_waits(cx.now, &mut part.tree);
    part.settle(cx);
}

/// What becomes of a version that waits.
enum Verdict {
    Wait,
    Write,
    /// The outer space has all from that host, and shows something else.
    Overruled,
}

fn judge(
    cx: &Context,
    (part, outer): (&Space, &Space),
    (path, node): (&RelPath, &PathNode),
    Awaited { passed, since }: &Awaited,
) -> Verdict {
    let Some(there) = part.guest_share.place().and_then(|place| place.outside(path)) else {
        return Verdict::Write;
    };
    // An older deletion belongs to another directory that had this name.
    let is_of_dir = |it: &&Head| it.content != Content::Deleted || it.clock > part.guest_share.dir_since;
    let outside = outer.tree.node(&there).and_then(PathNode::winner).filter(is_of_dir);
    let has_come = |head: &Head| outside.is_some_and(|it| is_alike(&it.content, &head.content));
    let is_level = mirror::has_all_of(outer, &passed.author);
    let is_changing = outer.tree.is_unsettled(&there) && !outer.files.leaves_out(&there);
    if has_come(passed)
        || node.winner().is_some_and(has_come)
        || !part.guest_share.hosts.contains(&passed.author)
    {
        Verdict::Write
    } else if !is_level || is_changing || cx.now < *since + REVIEW_AFTER || !part.files.is_open() {
        Verdict::Wait
    } else if outside.is_some() && node.winner() == Some(passed) && !outlives_deletion(node) {
        Verdict::Overruled
    } else {
        Verdict::Write
    }
}

/// Whether the newest version has survived a deletion. It may be a side of a conflict that only the part had.
pub(super) fn outlives_deletion(node: &PathNode) -> bool {
    !node.is_gone() && node.heads().iter().any(|it| it.content == Content::Deleted)
}
