//! Protects the folder against mass deletion by other devices.
//!
//! If few files would be lost, their deletions are applied. If many would be lost, their deletions
//! are held back until a person decides. How it works:
//!
//! 1. `pending_deletions` lists the paths that others deleted and that are still in this folder. It finds what
//!    their removal would really lose: content with a copy elsewhere in the space is not lost.
//!    Files that `short_lived` finds do not count either.
//! 2. `atomic` finds paths that must share one decision. The journal of a database that is in use
//!    must be deleted, and so must objects that a repository removes itself. Keeping them would
//!    damage the data.
//! 3. [`Guard`] judges the deletions of each author.
//! 4. This module waits for related deletions, and carries out the decisions.

pub(crate) mod atomic;
pub(crate) mod guard;
pub(crate) mod pending_deletions;
mod short_lived;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{Content, RelPath};
use cs_identity::{NodeId, OpId, SpaceId};
use cs_proto::{api, build};

use crate::base::context::{Context, at_the_latest};
use crate::base::event::Event;
use crate::base::text::show;
use crate::base::watched::Watched;
use crate::files::View;
use crate::files::deletions::atomic::whole;
use crate::files::deletions::guard::{Amount, Guard, PATIENCE, QUIET, Verdict};
use crate::files::deletions::pending_deletions::{Grounds, PendingDeletion, Sorted};
use crate::files::plan::Consent;
use crate::files::reasons::Wait;
use crate::files::tree::{Head, Totals, Tree};
use crate::replica::replication::Links;

/// The time between a deletion and the first decision. The wait is needed because the deletion of a
/// journal may arrive before the deletion of its main file.
const PAUSE: Duration = Duration::from_millis(300);

/// The deletions in a repository that keeps changing are judged after this time.
const REPOSITORY_PATIENCE: Duration = Duration::from_secs(60);

/// The key prefix of the guard's accounts in the store, followed by the space's ID.
const GUARD: &[u8] = b"deletions/";

/// The decisions about paths that others deleted.
#[derive(Debug, Default)]
pub(crate) struct Deletions {
    /// The paths that may be deleted here, and those whose deletion waits for a person. Some may
    /// have become irrelevant since.
    consents: Watched<Consent>,
    /// What the last decision depends on. `None` if that has changed.
    grounds: Option<Grounds>,
    /// When the deletions that are neither held nor accepted are next decided.
    pub(super) decide_at: Option<Duration>,
    /// Since when the decision waits for operations that are still arriving.
    owed_since: Option<Duration>,
    /// The paths that others deleted and whose deletion was not accepted, as of the last decision.
    pending: BTreeMap<RelPath, PendingDeletion>,
    /// The smallest size of the space since the first of these deletions, not counting the deleted
    /// paths. Using the smallest size keeps files that are added later from making the deletions
    /// look small.
    present: Option<Amount>,
    guard: Guard,
    /// The number of paths that the last decision held back.
    held_count: usize,
    /// The guard's accounts as last written to the store, to avoid writing them again unchanged.
    stored: Vec<u8>,
}

/// The decision about each path.
#[derive(Default)]
struct Decisions<'a> {
    pass: Vec<&'a RelPath>,
    hold: Vec<&'a RelPath>,
    wait: Vec<&'a RelPath>,
    /// When to decide about the paths in `wait`.
    look_at: Option<Duration>,
}

impl<'a> Decisions<'a> {
    fn make(now: Duration, sorted: Sorted<'a>, guard: &mut Guard, present: Amount) -> Self {
        let mut decisions = Self { pass: sorted.upkeep, ..Self::default() };
        for (batch, paths) in sorted.repositories.into_values() {
            match batch.ripe_at(REPOSITORY_PATIENCE) {
                at if at > now => decisions.wait(at, paths),
                _ => decisions.pass.extend(paths),
            }
        }
        guard.release_but(|author| sorted.authors.contains_key(author));
        for (author, theirs) in sorted.authors {
            match guard.judge(now, author, &theirs.batch, present) {
                Verdict::Wait(at) => decisions.wait(at, [theirs.lost, theirs.harmless].concat()),
                Verdict::Pass => decisions.pass.extend([theirs.lost, theirs.harmless].concat()),
                Verdict::Hold => {
                    decisions.hold.extend(theirs.lost);
                    decisions.pass.extend(theirs.harmless);
                }
            }
        }
        decisions.keep_directories();
        decisions
    }

    fn wait(&mut self, at: Duration, paths: Vec<&'a RelPath>) {
        at_the_latest(&mut self.look_at, at);
        self.wait.extend(paths);
    }

    /// Holds back a directory if anything in it is held back. If anything in it waits for a
    /// decision, the directory waits too.
    fn keep_directories(&mut self) {
        let above = |paths: &[&RelPath]| -> BTreeSet<RelPath> {
            paths.iter().flat_map(|path| path.ancestors()).collect()
        };
        let (above_held, above_waiting) = (above(&self.hold), above(&self.wait));
        for path in std::mem::take(&mut self.pass) {
            if above_held.contains(path) {
                self.hold.push(path);
            } else if above_waiting.contains(path) {
                self.wait.push(path);
            } else {
                self.pass.push(path);
            }
        }
    }
}

impl Deletions {
    pub(super) fn consent(&self, path: &RelPath) -> Consent {
        self.consents.get(path).copied().unwrap_or(Consent::Undecided)
    }

    /// Returns the paths whose consent has changed since the last call.
    pub(super) fn take_changed(&mut self) -> BTreeSet<RelPath> {
        self.consents.take_changed()
    }

    /// Plans the decision about a deleted path, unless the guard knows it.
    pub(super) fn submit(&mut self, now: Duration, path: &RelPath) {
        if self.consent(path) != Consent::Held && !self.pending.contains_key(path) {
            self.look_at(now + PAUSE);
        }
    }

    /// Whether the guard knows a deleted path, or is about to find it.
    pub(super) fn will_decide(&self, path: &RelPath) -> bool {
        self.decide_at.is_some() || self.pending.contains_key(path)
    }

    /// Allows a deletion without a decision of the guard.
    pub(crate) fn accept(&mut self, path: &RelPath) {
        self.consents.set(path, Consent::Given);
        self.grounds.take_if(|_| self.pending.contains_key(path));
    }

    /// Takes back [`Self::accept`].
    pub(super) fn reconsider(&mut self, now: Duration, path: &RelPath) {
        self.consents.remove(path);
        self.grounds.take_if(|_| self.pending.contains_key(path));
        self.look_at(now + PAUSE);
    }

    pub(super) fn end_hold(&mut self, path: &RelPath) {
        if self.consent(path) == Consent::Held {
            self.consents.remove(path);
        }
        self.grounds.take_if(|_| self.pending.contains_key(path));
    }

    /// Notes that the folder has changed a path. Its next deletion needs a new decision.
    pub(super) fn applied(&mut self, path: &RelPath) {
        self.consents.remove(path);
    }

    /// Notes a version that the tree is about to get.
    pub(super) fn note_version(&mut self, tree: &Tree, path: &RelPath, new: &Head) {
        self.grounds.take_if(|it| self.pending.contains_key(path) || it.may_change(tree, path, new));
    }

    /// Notes that any path may have other versions now.
    pub(super) fn doubt(&mut self) {
        self.grounds = None;
    }

    /// Plans a new decision after a change of the space, if that may have another result. Deleted
    /// content may be there again under another name.
    pub(crate) fn look_again(&mut self, now: Duration) {
        if self.grounds.is_none() && (!self.pending.is_empty() || self.guard.is_holding()) {
            self.look_at(now + QUIET);
        }
    }

    fn look_at(&mut self, at: Duration) {
        at_the_latest(&mut self.decide_at, at);
    }

    /// Whether the last decision held back deletions.
    pub(crate) fn is_holding(&self) -> bool {
        self.held_count > 0
    }

    /// Returns the deletions that wait for a person.
    pub(crate) fn held(&self, tree: &Tree) -> impl Iterator<Item = &RelPath> {
        let is_held =
            |(path, consent): &(&RelPath, &Consent)| **consent == Consent::Held && tree.is_unsettled(path);
        self.consents.iter().filter(is_held).map(|(path, _)| path)
    }

    /// Returns the paths whose deletion is held back, with the size of what the folder holds there.
    pub(crate) fn held_contents(&self, tree: &Tree) -> impl Iterator<Item = (&RelPath, Totals)> {
        self.held(tree).filter_map(|path| Some((path, Totals::of(self.pending.get(path)?.content.as_ref()?))))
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
        // More deletions may come with the operations that are still arriving.
        if links.values().any(|link| link.is_owed()) {
            let since = *self.owed_since.get_or_insert(cx.now);
            if cx.now < since + PATIENCE {
                return self.look_at(cx.now + PAUSE);
            }
        }
        self.owed_since = None;
        self.note_doomed(cx, view);
        self.decide(cx, view);
        self.keep_guard(cx, &view.replica.id);
    }

    /// Updates the list of paths that others deleted.
    fn note_doomed(&mut self, cx: &Context, view: View<'_>) {
        let mut before = std::mem::take(&mut self.pending);
        let (mut pending, mut agreed) = (BTreeMap::new(), Vec::new());
        for (ref path, node) in view.tree.unsettled() {
            let is_foreign = |head: &&Head| head.content == Content::Deleted && head.author != cx.me;
            let Some(head) = node.winner().filter(is_foreign) else { continue };
            if self.consent(path) == Consent::Given || node.parked() == Some(Wait::Move) {
                continue;
            }
            if self.guard.is_agreed(&head.author, head.clock) {
                agreed.push(path.clone());
                continue;
            }
            let known = before.remove(path).filter(|known| known.deletion == head.id);
            let entry = known.unwrap_or_else(|| PendingDeletion {
                deletion: head.id,
                author: head.author,
                clock: head.clock,
                seen_at: cx.now,
                content: view.content_on_disk(cx, path),
                created_ms: short_lived::created_ms(cx, view, &node, head),
                is_short_lived: false,
            });
            pending.insert(path.clone(), entry);
        }
        short_lived::mark(cx, view, &mut pending);
        agreed.into_iter().for_each(|path| self.consents.insert(path, Consent::Given));
        let now = Amount::of(view.tree);
        let present = self.present.unwrap_or(now).least(now);
        self.present = (!pending.is_empty()).then_some(present);
        self.pending = pending;
    }

    fn decide(&mut self, cx: &mut Context, View { tree, replica }: View<'_>) {
        let held_before = self.consents.values().filter(|it| **it == Consent::Held).count();
        let now = Amount::of(tree);
        let Self { pending, guard, consents, present, .. } = self;
        let present = present.unwrap_or(now).least(now);
        let decisions = Decisions::make(cx.now, Sorted::of(tree, pending), guard, present);
        let held = BTreeSet::from_iter(decisions.hold);
        consents.retain(|path, consent| *consent != Consent::Held || held.contains(path));
        held.iter().for_each(|path| consents.set(path, Consent::Held));
        let passed: Vec<RelPath> = decisions.pass.into_iter().cloned().collect();
        let (count, look_at) = (held.len(), decisions.look_at);
        for path in passed {
            pending.remove(&path);
            consents.insert(path, Consent::Given);
        }
        self.held_count = count;
        self.grounds = Some(Grounds::of(&self.pending));
        if let Some(at) = look_at {
            self.look_at(at);
        }
        if count > held_before {
            cx.event(Event::DeletionsHeld { space: replica.id, count: count as u64 });
        }
    }

    /// Returns the deletions that are held back, for `deletions list`.
    pub(crate) fn list_held(&self, tree: &Tree, is_kept: impl Fn(&OpId) -> bool) -> Vec<api::HeldDeletion> {
        let pending = |path: &RelPath| {
            let entry = self.pending.get(path)?;
            let kind = match &entry.content {
                Some(Content::Dir) => "directory",
                Some(Content::Symlink { .. }) => "link",
                _ => "file",
            };
            Some(build!(api::HeldDeletion {
                path: show(path),
                kind: kind.to_owned(),
                size: entry.size(),
                author: entry.author.to_string(),
                by: None,
                deleted_unix_ms: entry.clock >> 16,
                is_kept: tree.node(path).is_some_and(|node| node.on_disk.iter().any(&is_kept)),
            }))
        };
        self.held(tree).filter_map(pending).collect()
    }

    /// Returns all held deletions, or those at and below `only` with the paths that belong to them.
    pub(crate) fn chosen(&self, tree: &Tree, only: Option<&[RelPath]>) -> Vec<RelPath> {
        let Some(only) = only else { return self.held(tree).cloned().collect() };
        let is_named = |path: &&RelPath| only.iter().any(|named| named.holds(path));
        let wholes: BTreeSet<RelPath> = self.held(tree).filter(is_named).map(whole).collect();
        self.held(tree).filter(|path| wholes.contains(&whole(path))).cloned().collect()
    }

    pub(crate) fn accept_held(&mut self, chosen: &[RelPath], is_all: bool) {
        let Self { pending, guard, consents, .. } = self;
        let mut agreed: BTreeMap<NodeId, u64> = BTreeMap::new();
        for path in chosen {
            consents.set(path, Consent::Given);
            if let Some(PendingDeletion { author, clock, .. }) = pending.remove(path) {
                let last = agreed.entry(author).or_default();
                *last = clock.max(*last);
            }
        }
        if is_all {
            agreed.into_iter().for_each(|(author, clock)| guard.agree(author, clock));
        }
    }

    /// Notes that a person has restored a held path.
    pub(crate) fn restored(&mut self, path: &RelPath) {
        self.end_hold(path);
        self.pending.remove(path);
    }

    /// Stores a person's decision, and plans the next one about the remaining paths.
    pub(crate) fn decided(&mut self, cx: &mut Context, space: &SpaceId) {
        self.keep_guard(cx, space);
        self.look_at(cx.now + PAUSE);
    }
}

impl Amount {
    /// Returns the size of a space.
    pub(crate) fn of(tree: &Tree) -> Self {
        let totals = tree.totals();
        Self { files: totals.files, bytes: totals.bytes }
    }
}
