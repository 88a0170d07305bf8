//! Brings the space's ignore file to a folder that joins, before the files there are shared
//! (NODE-17). Otherwise the space would get files that it ignores.
//!
//! The folder may have an ignore file of its own, such as an old copy. Then that file is compared
//! first. All other files are compared once the folder has the ignore file of the space.

use std::time::Duration;

use cs_identity::{BlindPath, OpId};

use crate::context::Context;
use crate::space::Space;
use cs_folder::{Content, FolderCommand, IGNORE_FILE, LocalChange, RelPath};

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

impl Space {
    /// Begins the first scan of a folder. If the folder joins and lacks the space's ignore file, it
    /// gets that file first.
    pub(crate) fn begin_first_scan(&mut self, cx: &mut Context) {
        if !self.files.is_open() {
            return;
        }
        let is_joining = self.files.joining.ours.is_some();
        let ignore_file = &mut self.files.joining.ignore_file;
        ignore_file.tries += 1;
        let may_wait = is_joining && ignore_file.tries <= TRIES;
        let Some(version) = self.lacking_ignore_file().filter(|_| may_wait) else {
            return self.scan_by_rules(cx);
        };
        self.files.joining.ignore_file.until = Some(cx.now + LIMIT);
        self.files.applying.insert(version.0.clone(), version.2.clone());
        self.tell_folder(cx, FolderCommand::Apply { versions: vec![version] });
    }

    fn scan_by_rules(&mut self, cx: &mut Context) {
        self.files.joining.ignore_file = IgnoreFile { is_settled: true, ..IgnoreFile::default() };
        self.tell_folder(cx, FolderCommand::Scan { scope: None });
    }

    /// Returns the ignore file of the space, unless the folder has it.
    fn lacking_ignore_file(&self) -> Option<(RelPath, Content, Vec<OpId>)> {
        let path = RelPath::new(IGNORE_FILE).ok()?;
        let node = self.tree.node(&path).filter(|node| !node.is_settled())?;
        let content = node.winner().map(|winner| winner.content.clone())?;
        matches!(content, Content::File { .. }).then(|| (path, content, node.winning()))
    }

    /// Handles the folder's answer for a path. If it was about the ignore file, the first scan
    /// begins, with that file or without it.
    pub(crate) fn ignore_file_answered(&mut self, cx: &mut Context, path: &RelPath) {
        if is_ignore_file(path) && self.files.joining.ignore_file.until.is_some() {
            self.scan_by_rules(cx);
        }
    }

    /// Notes that the folder has an ignore file of its own. The folder then begins a scan by
    /// itself.
    pub(crate) fn ignore_file_edited(&mut self, path: &RelPath) {
        let is_asking = self.files.joining.is_asking();
        let ignore_file = &mut self.files.joining.ignore_file;
        if is_ignore_file(path) && ignore_file.until.take().is_some() {
            // While the join waits for the user's answer, the folder's own ignore file applies.
            ignore_file.is_settled = is_asking;
        }
    }

    /// Retries the paths that the folder refused, if it got a new ignore file. The old rules may
    /// have ignored them.
    pub(crate) fn heed_ignore_file(&mut self, cx: &Context, placed: &RelPath) {
        if is_ignore_file(placed) {
            self.files.retry_at = self.files.retry_at.map(|_| cx.now);
        }
    }

    /// Whether a joining folder must be scanned again, since the first scan did not have the
    /// space's ignore file. If so, also begins that scan.
    pub(crate) fn scans_again(&mut self, cx: &mut Context) -> bool {
        if self.files.joining.ignore_file.has_strays {
            // The folder may be an old copy of the whole space. The scan is repeated with all
            // versions.
            self.files.joining.ignore_file = IgnoreFile::default();
            self.widen(cx, [BlindPath::root()]);
            self.forgot_past();
        }
        if self.replica.scope.is_growing() && self.waits_to_look(cx) {
            return true;
        }
        let ignore_file = &self.files.joining.ignore_file;
        let is_due = self.files.joining.ours.is_some() && !ignore_file.is_settled;
        if is_due && ignore_file.until.is_none() {
            self.begin_first_scan(cx);
        }
        is_due
    }

    /// Compares the ignore file again, after the user answered what to do with files that differ.
    pub(crate) fn doubt_ignore_file(&mut self) {
        if self.lacking_ignore_file().is_some() {
            self.files.joining.ignore_file = IgnoreFile::default();
        }
    }

    /// Returns the changes that can be compared now. The folder reports the others again in the
    /// next scan.
    pub(crate) fn comparable(&mut self, cx: &mut Context, changes: Vec<LocalChange>) -> Vec<LocalChange> {
        let has_strays = !changes.iter().all(|change| self.replica.is_in_scope(&change.path));
        let ignore_file = &mut self.files.joining.ignore_file;
        ignore_file.has_strays |= has_strays;
        if ignore_file.is_settled && !ignore_file.has_strays {
            return changes;
        }
        let (now, later): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|change| is_ignore_file(&change.path));
        for change in later {
            self.tell_folder(cx, FolderCommand::Withdraw { path: change.path });
        }
        now
    }

    /// Begins the first scan without the ignore file if the file does not arrive in time.
    pub(crate) fn on_ignore_file_timeout(&mut self, cx: &mut Context) {
        if self.files.joining.ignore_file.until.is_some_and(|at| at <= cx.now) {
            self.scan_by_rules(cx);
        }
    }
}
