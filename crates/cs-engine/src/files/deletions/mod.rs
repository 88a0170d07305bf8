//! Protects the folder against mass deletion by other devices.
//!
//! If few files would be lost, their deletions are applied. If many would be lost, their deletions
//! are held back until a person decides. How it works:
//!
//! 1. `doomed` lists the paths that others deleted and that are still in this folder. It finds what
//!    their removal would really lose: content with a copy elsewhere in the space is not lost.
//! 2. `together` finds paths that must share one decision. The journal of a database that is in use
//!    must be deleted, and so must objects that a repository removes itself. Keeping them would
//!    damage the data.
//! 3. [`Guard`] judges the deletions of each author.
//! 4. This module waits for related deletions, and carries out the decisions.

pub(crate) mod doomed;
pub(crate) mod guard;
mod own;
pub(crate) mod together;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::NodeId;

use crate::context::{Context, at_the_latest};
use crate::fault::Fault;
use crate::files::deletions::doomed::{Doomed, Sorted};
use crate::files::deletions::guard::{Amount, Guard, PATIENCE, QUIET, Verdict};
use crate::files::deletions::together::whole;
use crate::files::tree::Head;
use crate::files::tree::Totals;
use crate::ports::Event;
use crate::space::report::show;
use crate::space::{FolderState, Space};
use cs_folder::{Content, FileVersion, RelPath};
use cs_proto::api;
use cs_proto::build;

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
    /// Paths whose deletion waits for a person. Some may have become irrelevant since.
    pub(crate) held: BTreeSet<RelPath>,
    /// Paths that may be deleted here.
    pub(crate) accepted: BTreeSet<RelPath>,
    /// When the deletions that are neither held nor accepted are next decided.
    pub(crate) decide_at: Option<Duration>,
    /// Since when the decision waits for operations that are still arriving.
    owed_since: Option<Duration>,
    /// The paths that others deleted and whose deletion was not accepted, as of the last decision.
    doomed: BTreeMap<RelPath, Doomed>,
    /// The smallest size of the space since the first of these deletions, not counting the deleted
    /// paths. Using the smallest size keeps files that are added later from making the deletions
    /// look small.
    present: Option<Amount>,
    guard: Guard,
    /// The guard's accounts as last written to the store, to avoid writing them again unchanged.
    stored: Vec<u8>,
}

/// The decision about each path.
#[derive(Default)]
struct Plan<'a> {
    pass: Vec<&'a RelPath>,
    hold: Vec<&'a RelPath>,
    wait: Vec<&'a RelPath>,
    /// When to decide about the paths in `wait`.
    look_at: Option<Duration>,
}

impl<'a> Plan<'a> {
    fn make(now: Duration, sorted: Sorted<'a>, guard: &mut Guard, present: Amount) -> Self {
        let mut plan = Self { pass: sorted.upkeep, ..Self::default() };
        for (batch, paths) in sorted.repositories.into_values() {
            match batch.ripe_at(REPOSITORY_PATIENCE) {
                at if at > now => plan.wait(at, paths),
                _ => plan.pass.extend(paths),
            }
        }
        guard.release_but(|author| sorted.authors.contains_key(author));
        for (author, theirs) in sorted.authors {
            match guard.judge(now, author, &theirs.batch, present) {
                Verdict::Wait(at) => plan.wait(at, [theirs.lost, theirs.harmless].concat()),
                Verdict::Pass => plan.pass.extend([theirs.lost, theirs.harmless].concat()),
                Verdict::Hold => {
                    plan.hold.extend(theirs.lost);
                    plan.pass.extend(theirs.harmless);
                }
            }
        }
        plan.keep_directories();
        plan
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
    /// Whether a path may be deleted here. If that is not decided yet, the decision is planned.
    pub(crate) fn admit(&mut self, now: Duration, path: &RelPath) -> bool {
        if !self.accepted.contains(path) && !self.held.contains(path) && !self.doomed.contains_key(path) {
            self.look_at(now + PAUSE);
        }
        self.accepted.contains(path)
    }

    /// Plans a new decision after a change of the space. Deleted content may be there again under
    /// another name.
    pub(crate) fn look_again(&mut self, now: Duration) {
        if !self.doomed.is_empty() || self.guard.is_holding() {
            self.look_at(now + QUIET);
        }
    }

    fn look_at(&mut self, at: Duration) {
        at_the_latest(&mut self.decide_at, at);
    }
}

impl Space {
    /// Returns the deletions that wait for a person.
    pub(crate) fn held_deletions(&self) -> impl Iterator<Item = &RelPath> {
        self.files.deletions.held.iter().filter(|path| self.tree.is_unsettled(path))
    }

    /// Returns the paths whose deletion is held back, with the size of what the folder holds there.
    pub(crate) fn held_contents(&self) -> impl Iterator<Item = (&RelPath, Totals)> {
        self.held_deletions().filter_map(|path| {
            Some((path, Totals::of(self.files.deletions.doomed.get(path)?.content.as_ref()?)))
        })
    }

    /// Loads the state of the last run.
    pub(crate) fn load_deletions(&mut self, cx: &Context) {
        let stored = cx.store.local(&[GUARD, self.id.as_bytes()].concat()).unwrap_or_default();
        self.files.deletions.guard = Guard::from_bytes(cx.now, &stored);
        self.files.deletions.stored = stored;
    }

    fn keep_guard(&mut self, cx: &mut Context) {
        let bytes = self.files.deletions.guard.to_bytes();
        if bytes != self.files.deletions.stored {
            cx.store.put_local(&[GUARD, self.id.as_bytes()].concat(), &bytes);
            self.files.deletions.stored = bytes;
        }
    }

    pub(crate) fn on_deletions_timeout(&mut self, cx: &mut Context) {
        if self.files.deletions.decide_at.is_none_or(|at| at > cx.now) {
            return;
        }
        self.files.deletions.decide_at = None;
        if self.files.state != FolderState::Ready {
            // A decision is planned again after the scan.
            return;
        }
        // More deletions may come with the operations that are still arriving.
        if self.links.values().any(|link| link.is_owed()) {
            let since = *self.files.deletions.owed_since.get_or_insert(cx.now);
            if cx.now < since + PATIENCE {
                return self.files.deletions.look_at(cx.now + PAUSE);
            }
        }
        self.files.deletions.owed_since = None;
        self.note_doomed(cx);
        self.decide_deletions(cx);
        self.keep_guard(cx);
    }

    /// Updates the list of paths that others deleted.
    fn note_doomed(&mut self, cx: &Context) {
        let mut before = std::mem::take(&mut self.files.deletions.doomed);
        let (mut doomed, mut agreed) = (BTreeMap::new(), Vec::new());
        for (ref path, node) in self.tree.unsettled() {
            let is_foreign = |head: &&Head| head.content == Content::Deleted && head.author != cx.me;
            let Some(head) = node.winner().filter(is_foreign) else { continue };
            if self.files.deletions.accepted.contains(path) {
                continue;
            }
            if self.files.deletions.guard.is_agreed(&head.author, head.clock) {
                agreed.push(path.clone());
                continue;
            }
            let known = before.remove(path).filter(|known| known.deletion == head.id);
            let entry = known.unwrap_or_else(|| Doomed {
                deletion: head.id,
                author: head.author,
                clock: head.clock,
                seen_at: cx.now,
                content: self.content_on_disk(cx, path),
            });
            doomed.insert(path.clone(), entry);
        }
        self.files.deletions.accepted.extend(agreed);
        let now = self.present();
        let present = self.files.deletions.present.unwrap_or(now).least(now);
        self.files.deletions.present = (!doomed.is_empty()).then_some(present);
        self.files.deletions.doomed = doomed;
    }

    pub(crate) fn present(&self) -> Amount {
        let totals = self.tree.totals();
        Amount { files: totals.files, bytes: totals.bytes }
    }

    fn decide_deletions(&mut self, cx: &mut Context) {
        let held_before = self.files.deletions.held.len();
        let now = self.present();
        let Deletions { doomed, guard, held, accepted, present, .. } = &mut self.files.deletions;
        let present = present.unwrap_or(now).least(now);
        let plan = Plan::make(cx.now, Sorted::of(&self.tree, doomed), guard, present);
        *held = plan.hold.into_iter().cloned().collect();
        let passed: Vec<RelPath> = plan.pass.into_iter().cloned().collect();
        let (count, look_at) = (held.len(), plan.look_at);
        passed.iter().for_each(|path| drop(doomed.remove(path)));
        accepted.extend(passed);
        if let Some(at) = look_at {
            self.files.deletions.look_at(at);
        }
        if count > held_before {
            cx.event(Event::DeletionsHeld { space: self.id, count: count as u64 });
        }
    }

    /// Returns what the folder holds at a path.
    fn content_on_disk(&self, cx: &Context, path: &RelPath) -> Option<Content> {
        let version = self.tree.node(path)?.on_disk.first()?;
        self.replica.content_of(cx, version)
    }

    /// Returns the deletions that are held back, for `deletions list`.
    pub(crate) fn list_held(&self) -> Vec<api::HeldDeletion> {
        let doomed = |path: &RelPath| {
            let entry = self.files.deletions.doomed.get(path)?;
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
            }))
        };
        self.held_deletions().filter_map(doomed).collect()
    }

    /// Carries out a person's decision about all held deletions, or about those at and below the
    /// paths `only`. Paths that belong together with these are included. Returns the number of
    /// deletions.
    ///
    /// # Errors
    /// The fault that kept this device from restoring a path. The remaining deletions are still
    /// held back.
    pub(crate) fn decide_held(
        &mut self,
        cx: &mut Context,
        accept: bool,
        only: Option<&[RelPath]>,
    ) -> Result<usize, Fault> {
        let chosen = self.chosen(only);
        let done = if accept {
            self.accept_held(&chosen, only.is_none());
            Ok(())
        } else {
            self.restore_held(cx, &chosen)
        };
        self.keep_guard(cx);
        self.files.deletions.look_at(cx.now + PAUSE);
        self.settle(cx);
        done.map(|()| chosen.len())
    }

    fn chosen(&self, only: Option<&[RelPath]>) -> Vec<RelPath> {
        let Some(only) = only else { return self.held_deletions().cloned().collect() };
        let is_named = |path: &&RelPath| only.iter().any(|named| named.holds(path));
        let wholes: BTreeSet<RelPath> = self.held_deletions().filter(is_named).map(whole).collect();
        self.held_deletions().filter(|path| wholes.contains(&whole(path))).cloned().collect()
    }

    fn accept_held(&mut self, chosen: &[RelPath], is_all: bool) {
        let Deletions { doomed, guard, held, accepted, .. } = &mut self.files.deletions;
        let mut agreed: BTreeMap<NodeId, u64> = BTreeMap::new();
        for path in chosen {
            held.remove(path);
            accepted.insert(path.clone());
            if let Some(Doomed { author, clock, .. }) = doomed.remove(path) {
                let last = agreed.entry(author).or_default();
                *last = clock.max(*last);
            }
        }
        if is_all {
            agreed.into_iter().for_each(|(author, clock)| guard.agree(author, clock));
        }
    }

    fn restore_held(&mut self, cx: &mut Context, chosen: &[RelPath]) -> Result<(), Fault> {
        for path in chosen {
            if let Some(content) = self.content_on_disk(cx, path) {
                let deps = self.tree.node(path).map(|n| n.winning()).unwrap_or_default();
                self.write(cx, FileVersion::new(path.clone(), content), deps)?;
            }
            self.files.deletions.held.remove(path);
            self.files.deletions.doomed.remove(path);
        }
        Ok(())
    }
}
