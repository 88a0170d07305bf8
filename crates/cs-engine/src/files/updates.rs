//! Plans all paths at which the folder must change.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{Command, Content, RelPath};
use cs_identity::NodeId;

use crate::base::context::Context;
use crate::files::groups::GroupWait;
use crate::files::plan::{Base, Claim, Local, Plan, Standing, Wait, plan};
use crate::files::tree::{PathNode, Tree};
use crate::files::{Batch, Files, FolderState};

/// The most paths that the folder applies at once. It bounds the memory while many files arrive.
const MAX_APPLYING: usize = 1024;

/// The most paths in one `Apply` command. The folder makes them durable as one batch.
const APPLY_BATCH: usize = 256;

/// Most waits end by themselves within this time. `status` names those that last longer.
const USUAL_WAIT: Duration = Duration::from_secs(60);

/// The most waiting paths that `status` names.
const WAITS_MAX: usize = 20;

impl Files {
    /// Returns the next paths to apply. `claim` returns the work of other features on a path.
    pub(crate) fn next_batch(
        &mut self,
        cx: &Context,
        tree: &mut Tree,
        may_be_endorsed: bool,
        claim: impl Fn(&RelPath) -> Option<Claim>,
    ) -> Batch {
        let (mut batch, mut waits) = (self.cancel_settled(tree), BTreeMap::new());
        let mut unsettled = tree.unsettled_from(None);
        while let Some((path, node)) = unsettled.next() {
            if self.paths.under_way() + batch.len() >= MAX_APPLYING || batch.len() >= APPLY_BATCH {
                break;
            }
            if let Some(top) = self.groups.withholds(tree, &path) {
                if !self.is_stuck(&path) {
                    self.groups.notice(cx.now, &path);
                }
                let Some(top) = top else { break };
                // A group may have very many paths, so they are skipped at once. No name has the
                // byte 0, which stands for the separator in the order of paths.
                if let Ok(next) = RelPath::new([top.as_bytes(), b"\x01"].concat()) {
                    unsettled = tree.unsettled_from(Some(next));
                }
                continue;
            }
            let local = self.local(cx.me, &path, claim(&path));
            let state = local.state;
            match plan(node.heads(), base(tree, &node, may_be_endorsed), local) {
                Plan::Apply(content, versions) => batch.push((path, content.clone(), versions)),
                Plan::Wait(Wait::Guard | Wait::Person) => {
                    self.deletions.submit(cx.now, &path);
                    self.paths.cancel(&path);
                }
                // The text of a failure has the details, and is shown at once.
                Plan::Wait(wait)
                    if !wait.is_summed_up() && state.failure.is_none() && waits.len() < WAITS_MAX =>
                {
                    let since = self
                        .waits
                        .get(&path)
                        .filter(|(before, _)| *before == wait)
                        .map_or(cx.now, |(_, since)| *since);
                    waits.insert(path, (wait, since));
                }
                Plan::Wait(_) | Plan::Rest => {}
            }
        }
        self.waits = waits;
        batch
    }

    pub(super) fn local(&self, me: NodeId, path: &RelPath, claim: Option<Claim>) -> Local<'_> {
        Local { me, state: self.paths.get(path), claim, consent: self.deletions.consent(path) }
    }

    /// Returns the paths and groups that have waited unusually long, with their reasons. A group
    /// that waits for a program is returned at once, since only the user can end that.
    pub(crate) fn long_waits(&self, now: Duration) -> impl Iterator<Item = (&RelPath, String)> {
        let is_long = move |since: Duration| self.state == FolderState::Ready && since + USUAL_WAIT <= now;
        let paths = self.waits.iter().filter(move |(_, (_, since))| is_long(*since));
        let groups = self.groups.holds().filter(move |(_, hold, since)| match hold {
            GroupWait::Program(_) => true,
            GroupWait::Decision => false,
            _ => is_long(*since),
        });
        let groups = groups.take(WAITS_MAX).map(|(root, hold, _)| (root, hold.to_string()));
        paths.map(|(path, (wait, _))| (path, wait.to_string())).chain(groups)
    }

    /// Notes that the folder is asked to apply a batch, and returns the command.
    pub(crate) fn begin(&mut self, batch: Batch) -> Command {
        for (path, _, versions) in &batch {
            self.deletions.end_hold(path);
            self.paths.begin(path, versions.clone());
        }
        Command::apply(batch)
    }

    /// Stops the work on paths that need no change any more. Returns deletions for those that were
    /// deleted before they were placed, so that the folder removes the chunks that it has fetched.
    fn cancel_settled(&mut self, tree: &mut Tree) -> Batch {
        let mut batch = Vec::new();
        for path in tree.take_settled(|path| self.paths.get(path).has_download()) {
            if self.paths.is_stranded(&path) {
                self.take_back(&path);
            }
            let has_download = self.paths.get(&path).has_download();
            self.paths.edit(&path, |state| state.has_partial_download = false);
            let Some(node) = tree.node(&path).filter(|node| has_download && node.has_nothing_left()) else {
                continue;
            };
            let versions = node.winning();
            if !self.paths.get(&path).is_applying(&versions) {
                self.transfers.give_up(&self.paths, &path);
                batch.push((path, Content::Deleted, versions));
            }
        }
        batch
    }

    /// Notes that the folder has applied a path.
    pub(crate) fn applied(&mut self, now: Duration, path: &RelPath) {
        self.take_back(path);
        self.paths.clear_failure(path);
        self.paths.edit(path, |state| state.was_replaced |= state.refused.take().is_some());
        self.deletions.applied(path);
        self.heed_ignore_file(now, path);
    }

    /// Notes that all operations are judged again. Stranded and replacing versions may no longer
    /// count.
    pub(crate) fn doubt_versions(&mut self) {
        self.paths.cancel_if(|transfer| transfer.is_stranded);
        self.old_versions.doubt();
        self.groups.forget_versions();
    }
}

/// Returns the last synced versions of a path.
pub(super) fn base<'a>(tree: &Tree, node: &'a PathNode, may_be_endorsed: bool) -> Base<'a> {
    let standing = if may_be_endorsed && tree.awaits_endorsement(node) {
        Standing::Forked
    } else if tree.is_withdrawn(node) {
        Standing::Void
    } else {
        Standing::Sound
    };
    Base { versions: &node.on_disk, standing }
}
