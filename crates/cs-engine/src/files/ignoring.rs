//! Brings the space's ignore files to a folder that joins, before the files there are shared
//! (NODE-17). Otherwise the space would get files that it ignores.
//!
//! The folder may have ignore files of its own, such as old copies. Then these are compared first.
//! All other files are compared once the folder has the ignore files of the space.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Concern, Content, LocalChange, RelPath, is_ignore_file};

use crate::base::context::Context;
use crate::files::Files;
use crate::files::gate::Instruction;
use crate::files::paths::{Flag, LeftOut, PathState};
use crate::files::plan::{Permit, Planner, Surroundings};
use crate::files::reasons::Intent;
use crate::files::tree::{PathNode, Tree};
use crate::replica::Replica;

/// The longest wait for the ignore files. After that, the folder joins without them.
const LIMIT: Duration = Duration::from_secs(60);

/// The most attempts to place the ignore file. An attempt fails if a user has just edited the file.
const TRIES: u8 = 3;

/// The state of the attempts to place the space's ignore file in a folder that joins.
#[derive(Debug, Default)]
pub(crate) struct IgnoreFile {
    /// Whether the files of the folder can be compared now.
    is_settled: bool,
    /// The deadline for the folder's answer. `None` if no attempt is under way.
    pub(crate) until: Option<Duration>,
    /// The files of this attempt for which the folder has not answered.
    awaited: BTreeSet<RelPath>,
    /// Whether the folder has a file of its own in place of one of this attempt.
    has_own: bool,
    tries: u8,
    /// Whether the folder has paths whose versions this device does not get (NODE-40).
    has_strays: bool,
    /// Whether it has files that may be versions whose keys have not come (NODE-165).
    lacks_keys: bool,
}

/// Returns the ignore files of the space that the folder lacks.
fn lacking_ignore_files(tree: &Tree) -> impl Iterator<Item = RelPath> {
    let is_file =
        |node: &PathNode| node.winner().is_some_and(|it| matches!(it.content, Content::File { .. }));
    tree.unsettled().filter(move |(path, node)| is_ignore_file(path) && is_file(node)).map(|(path, _)| path)
}

impl IgnoreFile {
    /// Compares the ignore file again, after the user answered what to do with files that differ.
    pub(crate) fn doubt(&mut self, tree: &Tree) {
        if lacking_ignore_files(tree).next().is_some() {
            *self = Self::default();
        }
    }

    /// Notes the folder's answer for a path. Returns whether it ends the attempt.
    fn take_answer(&mut self, path: &RelPath, is_asking: bool) -> bool {
        let is_last = self.awaited.remove(path) && self.awaited.is_empty();
        if is_last {
            // While the join waits for the user's answer, the folder's own ignore files apply.
            (self.until, self.is_settled) = (None, is_asking);
        }
        is_last
    }
}

impl Files {
    /// Begins the first scan of a folder. If the folder joins and lacks ignore files of the space,
    /// it gets them first: the permits for that are returned.
    pub(crate) fn begin_first_scan(
        &mut self,
        cx: &mut Context,
        tree: &Tree,
        around: &dyn Surroundings,
    ) -> Vec<Permit> {
        if !self.is_open() {
            return Vec::new();
        }
        self.joining.ignore_file.tries += 1;
        let mut permits = Vec::new();
        if self.joining.ours.is_some() && self.joining.ignore_file.tries <= TRIES {
            let planner = Planner { me: cx.me, files: self, tree, around };
            permits.extend(
                lacking_ignore_files(tree).filter_map(|it| planner.plan(Intent::IgnoreFile, &it).permit()),
            );
        }
        if permits.is_empty() {
            self.scan_by_rules(cx);
            return permits;
        }
        let ignore_file = &mut self.joining.ignore_file;
        ignore_file.until = Some(cx.now + LIMIT);
        ignore_file.awaited = permits.iter().map(|permit| permit.path().clone()).collect();
        ignore_file.has_own = false;
        permits
    }

    fn scan_by_rules(&mut self, cx: &mut Context) {
        self.joining.ignore_file = IgnoreFile { is_settled: true, ..IgnoreFile::default() };
        self.send(cx, Instruction::scan(None));
    }

    /// Handles the folder's answer for a path. After the answer for the last ignore file, the first
    /// scan begins, with these files or without them.
    pub(crate) fn ignore_file_answered(&mut self, cx: &mut Context, path: &RelPath) {
        let is_asking = self.joining.is_asking();
        let ignore_file = &mut self.joining.ignore_file;
        if !ignore_file.take_answer(path, is_asking) {
            return;
        }
        // The scan for the folder's own ignore files may have ended already.
        if ignore_file.has_own { self.send(cx, Instruction::scan(None)) } else { self.scan_by_rules(cx) }
    }

    /// Notes that the folder has an ignore file of its own. The folder then begins a scan by
    /// itself.
    pub(crate) fn ignore_file_edited(&mut self, path: &RelPath) {
        let is_asking = self.joining.is_asking();
        let ignore_file = &mut self.joining.ignore_file;
        ignore_file.has_own |= ignore_file.awaited.contains(path);
        ignore_file.take_answer(path, is_asking);
    }

    /// Retries the paths that the folder refused, if it got a new ignore file. The old rules may
    /// have ignored them.
    pub(crate) fn heed_ignore_file(&mut self, now: Duration, placed: &RelPath) {
        if is_ignore_file(placed) {
            self.retry_at = self.retry_at.map(|_| now);
        }
    }

    /// Counts the paths of the space that the folder does not write, because it ignores them or what
    /// is in them, or its disk cannot hold them. They are not on their way.
    pub(crate) fn left_out(&self, tree: &Tree) -> LeftOut {
        if let Some(counted) = self.paths.left_to_outer {
            return counted;
        }
        if let Some((counted, _)) = self.paths.left_out.get().filter(|(_, absent)| *absent == tree.absent()) {
            return counted;
        }
        let mut count = LeftOut::default();
        for node in self
            .paths
            .flagged(Flag::LeftOut)
            .iter()
            .filter_map(|path| tree.node(path))
            .filter(|it| it.needs_change())
        {
            count.add(node);
        }
        self.paths.left_out.set(Some((count, tree.absent())));
        count
    }

    /// Whether the folder is known to ignore a path of the space, or to keep one private.
    pub(crate) fn ignores_any(&self) -> bool {
        self.paths.with(PathState::is_ignored).next().is_some()
            || !self.concerned(&[Concern::Private]).is_empty()
    }

    pub(crate) fn leaves_out(&self, path: &RelPath) -> bool {
        self.paths.flagged(Flag::LeftOut).contains(path)
    }

    /// Begins the comparison again if the first scan has lacked versions. Returns whether some are outside the scope.
    pub(crate) fn take_strays(&mut self) -> Option<bool> {
        let ignore_file = &mut self.joining.ignore_file;
        (ignore_file.has_strays || ignore_file.lacks_keys).then(|| std::mem::take(ignore_file).has_strays)
    }

    /// Whether a joining folder was not scanned with the space's ignore file yet.
    pub(crate) fn lacks_ignore_file(&self) -> bool {
        self.joining.ours.is_some() && !self.joining.ignore_file.is_settled
    }

    pub(crate) fn is_placing_ignore_file(&self) -> bool {
        self.joining.ignore_file.until.is_some()
    }

    /// Returns the changes that can be compared now. The folder reports the others again in the
    /// next scan.
    pub(crate) fn comparable(
        &mut self,
        cx: &mut Context,
        replica: &Replica,
        changes: Vec<LocalChange>,
    ) -> Vec<LocalChange> {
        let has_strays = !changes.iter().all(|change| replica.is_in_scope(&change.path));
        let ignore_file = &mut self.joining.ignore_file;
        ignore_file.has_strays |= has_strays;
        ignore_file.lacks_keys |= replica.awaited_keys() > 0;
        if ignore_file.is_settled && !ignore_file.has_strays && !ignore_file.lacks_keys {
            return changes;
        }
        let (now, later): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|change| is_ignore_file(&change.path));
        for change in later {
            self.send(cx, Instruction::withdraw(change.path));
        }
        now
    }

    /// Begins the first scan without the ignore file if the file does not arrive in time.
    pub(crate) fn on_ignore_file_timeout(&mut self, cx: &mut Context) {
        if self.joining.ignore_file.until.is_some_and(|at| at <= cx.now) {
            self.scan_by_rules(cx);
        }
    }
}
