//! Protects the folder against mass deletion by other devices.
//!
//! If few files would be lost, their deletions are applied. If many would be lost, their deletions
//! are held back until a person decides. How it works:
//!
//! 1. `pending_deletions` lists the paths that others deleted and that are still in this folder. `sorting`
//!    finds what their removal would really lose: content with a copy elsewhere in the space is not lost.
//!    Files that `short_lived` and `moved` find do not count either.
//! 2. `atomic` finds paths that must share one decision. The journal of a database that is in use
//!    must be deleted, and so must objects that a repository removes itself. Keeping them would
//!    damage the data.
//! 3. [`Guard`] judges the deletions of each author.
//! 4. This module waits for related deletions, and carries out the decisions.

pub(crate) mod atomic;
pub(crate) mod guard;
mod moved;
mod pending_deletions;
mod short_lived;
mod sorting;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::wire::Listed;
use cs_proto::{api, build};

use crate::base::context::{Context, at_the_latest};
use crate::base::event::Event;
use crate::base::pages::Sparse;
use crate::base::text::show;
use crate::files::View;
use crate::files::deletions::atomic::whole;
use crate::files::deletions::guard::{Amount, Guard, PATIENCE, QUIET};
use crate::files::deletions::pending_deletions::{
    Fate, Kind, Pending, PendingDeletion, data_of, hash, skip_to,
};
use crate::files::deletions::sorting::{Excuses, Grounds, Sorter};
use crate::files::plan::Consent;
use crate::files::reasons::Wait;
use crate::files::tree::{Head, PathNode, Totals, Tree};
use crate::replica::replication::Links;

/// The time between a deletion and the first decision. The wait is needed because the deletion of a
/// journal may arrive before the deletion of its main file.
const PAUSE: Duration = Duration::from_millis(300);

/// The pause after a decision, for each deletion that it has read. So deciding takes a small share of the time.
const REST_FOR_EACH: Duration = Duration::from_micros(50);

/// Deletions of less than one in this many files and bytes need no [`Excuses`].
const SLIGHT: u64 = 100;

/// The key prefix of the guard's accounts in the store, followed by the space's ID.
const GUARD: &[u8] = b"deletions/";

/// The decisions about paths that others deleted.
#[derive(Debug, Default)]
pub(crate) struct Deletions {
    pending: Pending,
    /// What the last decision depends on. `None` if that has changed.
    grounds: Option<Grounds>,
    /// When the deletions that are neither held nor accepted are next decided.
    pub(super) decide_at: Option<Duration>,
    rests_until: Duration,
    /// Since when the decision waits for operations that are still arriving.
    owed_since: Option<Duration>,
    /// The smallest size of the space since the first of these deletions, not counting the deleted
    /// paths. Using the smallest size keeps files that are added later from making the deletions
    /// look small.
    present: Option<Amount>,
    guard: Guard,
    heirs: short_lived::Heirs,
    /// The number of paths that the last decision held back.
    held_count: usize,
    /// The guard's accounts as last written to the store, to avoid writing them again unchanged.
    stored: Vec<u8>,
}

impl Deletions {
    pub(super) fn consent(&self, path: &RelPath) -> Consent {
        self.pending.consent(path)
    }

    /// Wakes the paths whose consent has changed since the last call.
    pub(super) fn wake_changed(&mut self, tree: &mut Tree) {
        self.pending.wake_changed(tree);
    }

    /// Frees the memory that asking about many paths has taken.
    pub(super) fn limit_memory(&mut self) {
        self.pending.limit_memory();
    }

    /// Plans the decision about a deleted path, unless the guard knows it.
    pub(super) fn submit(&mut self, now: Duration, path: &RelPath) {
        if self.pending.get(path).is_none() {
            self.look_at(now + PAUSE);
        }
    }

    /// Whether the guard knows a deleted path, or is about to find it.
    pub(super) fn will_decide(&self, path: &RelPath) -> bool {
        self.decide_at.is_some() || self.pending.get(path).is_some()
    }

    /// Allows a deletion without a decision of the guard.
    pub(crate) fn accept(&mut self, path: &RelPath) {
        self.end_hold(path);
        self.pending.set_given(path, true);
    }

    /// Takes back [`Self::accept`].
    pub(super) fn reconsider(&mut self, now: Duration, path: &RelPath) {
        self.end_hold(path);
        self.pending.set_given(path, false);
        self.look_at(now + PAUSE);
    }

    pub(super) fn end_hold(&mut self, path: &RelPath) {
        if self.pending.decide(path, Fate::Stays { is_held: false }).is_some() {
            self.grounds = None;
        }
    }

    /// Notes that the folder has changed a path. Its next deletion needs a new decision.
    pub(super) fn applied(&mut self, path: &RelPath) {
        self.pending.use_consent(path);
    }

    /// Notes a version that the tree is about to get.
    pub(super) fn note_version(&mut self, tree: &Tree, path: &RelPath, new: &Head) {
        self.grounds.take_if(|it| self.pending.get(path).is_some() || it.may_change(tree, path, new));
    }

    /// Notes that any path may have other versions now.
    pub(super) fn doubt(&mut self) {
        self.grounds = None;
    }

    /// Plans a new decision after a change of the space, if that may have another result. Deleted
    /// content may be there again under another name.
    pub(crate) fn look_again(&mut self, now: Duration) {
        if self.grounds.is_none() && (self.pending.len() > 0 || self.guard.is_holding()) {
            self.look_at(now + QUIET);
        }
    }

    fn look_at(&mut self, at: Duration) {
        at_the_latest(&mut self.decide_at, at.max(self.rests_until));
    }

    /// Whether the last decision held back deletions.
    pub(crate) fn is_holding(&self) -> bool {
        self.held_count > 0
    }

    /// Whether deletions wait for the guard or for a person.
    pub(crate) fn are_undecided(&self) -> bool {
        self.is_holding() || self.decide_at.is_some()
    }

    /// Returns how many deletions wait for a person. A revocation may have ended some since the last decision.
    pub(crate) fn count_held(&self, tree: &Tree) -> usize {
        self.pending.held().paths.min(tree.count_unsettled())
    }

    pub(crate) fn count_held_files(&self) -> usize {
        self.pending.held().files
    }

    fn held(
        &self,
        tree: &Tree,
        first: Option<RelPath>,
    ) -> impl Iterator<Item = (RelPath, PendingDeletion, PathNode)> {
        let held = self.pending.from(first.clone()).filter(|(_, deletion)| deletion.is_held);
        let mut unsettled = tree.unsettled_from(first).peekable();
        held.filter_map(move |(path, deletion)| {
            skip_to(&mut unsettled, &path).map(|node| (path, deletion, node))
        })
    }

    /// Returns the paths whose deletion is held back, with the size of what the folder holds there.
    pub(crate) fn held_contents(&self, tree: &Tree) -> impl Iterator<Item = (RelPath, Totals)> {
        self.held(tree, None).map(|(path, deletion, _)| (path, deletion.totals()))
    }

    /// Returns the files whose deletion may still be held back.
    pub(crate) fn undecided(&self, tree: &Tree) -> impl Iterator<Item = RelPath> {
        let is_file = |path: &RelPath| self.pending.get(path).is_none_or(|it| it.kind == Kind::File);
        let waiting = tree.unsettled().filter(|(_, node)| node.parked() == Some(Wait::Guard));
        waiting.map(|(path, _)| path).filter(is_file)
    }

    /// Loads the state of the last run.
    pub(crate) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let stored = cx.store.local(&[GUARD, space.as_bytes()].concat()).unwrap_or_default();
        self.guard = Guard::from_bytes(cx.now, &stored);
        self.stored = stored;
    }

    fn keep_guard(&mut self, cx: &mut Context, space: &SpaceId) {
        let bytes = self.guard.to_bytes();
        if bytes != self.stored {
            cx.store.put_local(&[GUARD, space.as_bytes()].concat(), &bytes);
            self.stored = bytes;
        }
    }

    /// Decides if that is due. `is_ready` is false before the first scan has ended.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, view: View<'_>, links: &Links, is_ready: bool) {
        if self.decide_at.is_none_or(|at| at > cx.now) {
            return;
        }
        self.decide_at = None;
        if !is_ready {
            // A decision is planned again after the scan.
            return;
        }
        // More deletions, or the new names of these files, may come with the operations that are still arriving.
        let behind_since = links.behind_since(cx.now);
        if behind_since.is_some() || links.values().any(|link| link.is_owed()) {
            let since = *self.owed_since.get_or_insert(cx.now);
            if behind_since.unwrap_or(cx.now) < since + PATIENCE {
                return self.look_at(cx.now + PAUSE);
            }
        }
        self.owed_since = None;
        let held_before = self.pending.held().paths;
        self.note_doomed(cx, view);
        self.decide(cx, view);
        self.keep_guard(cx, &view.replica.id);
        if self.held_count > held_before {
            cx.event(Event::DeletionsHeld { space: view.replica.id, count: self.held_count as u64 });
        }
    }

    /// Updates the list of paths that others deleted.
    fn note_doomed(&mut self, cx: &Context, view: View<'_>) {
        let doomed = || {
            view.tree.unsettled().filter(|(_, node)| node.parked() != Some(Wait::Move)).filter_map(
                |(path, node)| {
                    let is_deletion = |it: &&Head| it.content == Content::Deleted && it.author != cx.me;
                    node.winner().filter(is_deletion)?;
                    // A later deletion may only tidy up, as when an edit has followed a rename.
                    let head = node.heads().iter().filter(is_deletion).min_by_key(|it| it.clock)?.clone();
                    Some((path, (head, node)))
                },
            )
        };
        let mut still = doomed().peekable();
        self.pending.decide_each(|path, known| match skip_to(&mut still, path) {
            Some((head, _)) if Listed::short(&head.id) == known.deletion => {
                Fate::Stays { is_held: known.is_held }
            }
            _ => Fate::Ends,
        });
        let mut moved = moved::Moved::default();
        for (path, (head, node)) in doomed() {
            self.limit_memory();
            if self.consent(&path) == Consent::Given || self.guard.is_agreed(&head.author, head.clock) {
                self.pending.decide(&path, Fate::Ends);
                self.pending.set_given(&path, true);
            } else if self.pending.get(&path).is_none() {
                let mut deletion = describe(cx, view, &node, &head);
                deletion.created_ms.take_if(|_| deletion.data.is_some_and(|data| self.heirs.has(data)));
                deletion.data = deletion.data.map(|held| moved.data(cx, view, &path).unwrap_or(held));
                self.pending.add(view.tree, &path, deletion);
            }
        }
        let now = Amount::of(view.tree);
        self.present = (self.pending.len() > 0).then(|| self.present.unwrap_or(now).least(now));
    }

    fn decide(&mut self, cx: &Context, view @ View { tree, .. }: View<'_>) {
        let present = self.present.unwrap_or(Amount::of(tree));
        let excuses = match self.is_slight(cx.now, tree, present) {
            true => Excuses::default(),
            false => Excuses::find(tree, &self.pending, short_lived::shared_ms(cx, view, &self.pending)),
        };
        self.heirs.add(cx.now, excuses.copied(&self.pending));
        self.rests_until = cx.now + REST_FOR_EACH * self.pending.len() as u32;
        let look_at = Sorter::new(cx, view, &self.pending, excuses).decide(
            cx.now,
            &mut self.pending,
            &mut self.guard,
            present,
        );
        look_at.into_iter().for_each(|at| self.look_at(at));
        self.held_count = self.pending.held().paths;
        self.grounds = Some(Grounds::of(&self.pending));
    }

    /// Whether the deletions are far from being held back, even if all their content is lost.
    fn is_slight(&self, now: Duration, tree: &Tree, present: Amount) -> bool {
        let mut gone = self.guard.passed(now);
        let is_harmless = |(_, it): (_, PendingDeletion)| {
            gone.add(Amount { files: 1, bytes: it.size });
            gone.files < present.files / SLIGHT
                && gone.bytes <= present.bytes / SLIGHT
                && !self.guard.is_holding()
                && tree.restored_from_backup(it.author, it.clock).is_empty()
        };
        self.pending.iter().all(is_harmless)
    }

    /// Returns the deletions that are held back, from a path on.
    pub(crate) fn list_held(
        &self,
        tree: &Tree,
        first: Option<RelPath>,
        is_kept: impl Fn(&OpId) -> bool,
    ) -> impl Iterator<Item = (RelPath, api::HeldDeletion)> {
        let listed = move |(path, deletion, node): (_, PendingDeletion, PathNode)| {
            let kind = match deletion.kind {
                Kind::File => "file",
                Kind::Link => "link",
                Kind::Directory => "directory",
            };
            let listed = build!(api::HeldDeletion {
                path: show(&path),
                kind: kind.to_owned(),
                size: deletion.size,
                author: deletion.author.to_string(),
                by: None,
                deleted_unix_ms: deletion.clock >> 16,
                is_kept: node.on_disk.iter().any(&is_kept),
            });
            (path, listed)
        };
        self.held(tree, first).map(listed)
    }

    /// Returns all held deletions, or those at and below `only` with the paths that belong to them.
    pub(crate) fn chosen(&self, tree: &Tree, only: Option<&[RelPath]>) -> Sparse<()> {
        let held = || self.held(tree, None).map(|(path, ..)| path);
        let is_named = |path: &RelPath| only.is_none_or(|only| only.iter().any(|named| named.holds(path)));
        let mut wholes = BTreeSet::new();
        wholes.extend(
            held().filter(|path| only.is_some() && is_named(path)).map(|it| hash(whole(&it).as_bytes())),
        );
        let mut chosen = Sparse::default();
        chosen.spill_to(tree.cache());
        for path in held().filter(|path| only.is_none() || wholes.contains(&hash(whole(path).as_bytes()))) {
            chosen.replace(&path, Some(()));
        }
        chosen
    }

    pub(crate) fn accept_held(&mut self, chosen: &Sparse<()>, is_all: bool) {
        let mut agreed: BTreeMap<NodeId, u64> = BTreeMap::new();
        for (path, ()) in chosen.iter() {
            if let Some(PendingDeletion { author, clock, .. }) = self.pending.decide(&path, Fate::Passes) {
                let last = agreed.entry(author).or_default();
                *last = clock.max(*last);
            }
        }
        if is_all {
            agreed.into_iter().for_each(|(author, clock)| self.guard.agree(author, clock));
        }
    }

    /// Notes that a person has restored a held path.
    pub(crate) fn restored(&mut self, path: &RelPath) {
        self.pending.decide(path, Fate::Ends);
        self.grounds = None;
    }

    /// Stores a person's decision, and plans the next one about the remaining paths.
    pub(crate) fn decided(&mut self, cx: &mut Context, space: &SpaceId) {
        self.keep_guard(cx, space);
        self.rests_until = cx.now;
        self.look_at(cx.now + PAUSE);
    }
}

fn describe(cx: &Context, view: View<'_>, node: &PathNode, deletion: &Head) -> PendingDeletion {
    let content = view.content_held(cx, node);
    PendingDeletion {
        deletion: Listed::short(&deletion.id),
        author: deletion.author,
        clock: deletion.clock,
        seen_at: cx.now,
        kind: match content {
            Some(Content::Dir) => Kind::Directory,
            Some(Content::Symlink { .. }) => Kind::Link,
            _ => Kind::File,
        },
        size: content.as_ref().map_or(0, Content::size),
        data: content.as_ref().and_then(data_of),
        created_ms: short_lived::created_ms(cx, view, node, deletion),
        is_held: false,
    }
}

impl Amount {
    /// Returns the size of a space.
    pub(crate) fn of(tree: &Tree) -> Self {
        let totals = tree.totals();
        Self { files: totals.files, bytes: totals.bytes }
    }
}
