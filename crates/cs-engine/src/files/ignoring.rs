//! Brings the space's ignore file to a folder that joins, before the files there are shared
//! (NODE-17). Otherwise the space would get files that it ignores.
//!
//! The folder may have an ignore file of its own, such as an old copy. Then that file is compared
//! first. All other files are compared once the folder has the ignore file of the space.

use std::time::Duration;

use cs_identity::OpId;

use crate::context::Context;
use crate::files::Files;
use crate::files::tree::Tree;
use crate::replica::Replica;
use cs_folder::{Command, Content, IGNORE_FILE, LocalChange, RelPath};

/// The longest wait for the ignore file. After that, the folder joins without it.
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
    tries: u8,
    /// Whether the folder has paths whose versions this device does not get (NODE-40).
    has_strays: bool,
}

pub(crate) fn is_ignore_file(path: &RelPath) -> bool {
    path.as_bytes() == IGNORE_FILE.as_bytes()
}

/// Returns the ignore file of the space, unless the folder has it.
fn lacking_ignore_file(tree: &Tree) -> Option<(RelPath, Content, Vec<OpId>)> {
    let path = RelPath::new(IGNORE_FILE).ok()?;
    let node = tree.node(&path).filter(|node| !node.is_settled())?;
    let content = node.winner().map(|winner| winner.content.clone())?;
    matches!(content, Content::File { .. }).then(|| (path, content, node.winning()))
}

impl IgnoreFile {
    /// Compares the ignore file again, after the user answered what to do with files that differ.
    pub(crate) fn doubt(&mut self, tree: &Tree) {
        if lacking_ignore_file(tree).is_some() {
            *self = Self::default();
        }
    }
}

impl Files {
    /// Begins the first scan of a folder. If the folder joins and lacks the space's ignore file, it
    /// gets that file first: the command for that is returned.
    pub(crate) fn begin_first_scan(&mut self, cx: &mut Context, tree: &Tree) -> Option<Command> {
        if !self.is_open() {
            return None;
        }
        let is_joining = self.joining.ours.is_some();
        let ignore_file = &mut self.joining.ignore_file;
        ignore_file.tries += 1;
        let may_wait = is_joining && ignore_file.tries <= TRIES;
        let Some(version) = lacking_ignore_file(tree).filter(|_| may_wait) else {
            self.scan_by_rules(cx);
            return None;
        };
        self.joining.ignore_file.until = Some(cx.now + LIMIT);
        Some(self.begin(vec![version]))
    }

    fn scan_by_rules(&mut self, cx: &mut Context) {
        self.joining.ignore_file = IgnoreFile { is_settled: true, ..IgnoreFile::default() };
        self.send(cx, Command::Scan { scope: None });
    }

    /// Handles the folder's answer for a path. If it was about the ignore file, the first scan
    /// begins, with that file or without it.
    pub(crate) fn ignore_file_answered(&mut self, cx: &mut Context, path: &RelPath) {
        if is_ignore_file(path) && self.joining.ignore_file.until.is_some() {
            self.scan_by_rules(cx);
        }
    }

    /// Notes that the folder has an ignore file of its own. The folder then begins a scan by
    /// itself.
    pub(crate) fn ignore_file_edited(&mut self, path: &RelPath) {
        let is_asking = self.joining.is_asking();
        let ignore_file = &mut self.joining.ignore_file;
        if is_ignore_file(path) && ignore_file.until.take().is_some() {
            // While the join waits for the user's answer, the folder's own ignore file applies.
            ignore_file.is_settled = is_asking;
        }
    }

    /// Retries the paths that the folder refused, if it got a new ignore file. The old rules may
    /// have ignored them.
    pub(crate) fn heed_ignore_file(&mut self, now: Duration, placed: &RelPath) {
        if is_ignore_file(placed) {
            self.retry_at = self.retry_at.map(|_| now);
        }
    }

    /// Whether the first scan found paths outside the scope. If so, the comparison begins again.
    pub(crate) fn take_strays(&mut self) -> bool {
        let ignore_file = &mut self.joining.ignore_file;
        ignore_file.has_strays && std::mem::take(ignore_file).has_strays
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
        if ignore_file.is_settled && !ignore_file.has_strays {
            return changes;
        }
        let (now, later): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|change| is_ignore_file(&change.path));
        for change in later {
            self.send(cx, Command::Withdraw { path: change.path });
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
