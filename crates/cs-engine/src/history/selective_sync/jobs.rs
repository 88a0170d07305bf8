//! Carries out the commands that free content, one after the other.
//!
//! A job first changes which parts this device keeps, so that nothing is fetched again. Then it
//! hands its files to [`Freeing`], a few at a time. At the end it
//! answers the command. The answer has the number of freed files, and the reason for each file that
//! stays.

use std::collections::{BTreeSet, VecDeque};

use cs_folder::{Content, RelPath, is_ignore_file};
use cs_identity::{NodeId, Rights};
use cs_proto::api::{Freed, Stays};
use cs_proto::build;

use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::base::text::show;
use crate::files::selection::Selection;
use crate::files::tree::PathNode;
use crate::history::selective_sync::evidence::View;
use crate::history::selective_sync::freeing::{Action, File, Freeing};
use crate::replica::replication::link::Link;

/// The most files that are freed at once, and their bytes. This also bounds what other devices are
/// asked to read.
const AT_ONCE: usize = 32;
const BYTES_AT_ONCE: u64 = 64 << 20;

const INTERRUPTED: &str = "the command was interrupted";

/// The content that a job frees.
#[derive(Debug)]
pub(crate) enum Goal {
    /// Everything at and below these paths, once this many other devices have it.
    Paths(Vec<RelPath>, usize),
    /// Everything, before this device leaves the space.
    Leave,
}

#[derive(Debug)]
struct Job {
    command: CommandId,
    goal: Goal,
    /// The kept parts before and after the job changed them. `None` until the job begins.
    parts: Option<(Selection, Selection)>,
    left: VecDeque<RelPath>,
    freed: Freed,
}

/// All jobs. The first one is running.
#[derive(Debug, Default)]
pub(super) struct Jobs(VecDeque<Job>);

impl Jobs {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.0.front().is_some_and(|job| matches!(job.goal, Goal::Leave))
    }

    pub(super) fn note_freed(&mut self, bytes: u64) {
        if let Some(job) = self.0.front_mut() {
            job.freed.files += 1;
            job.freed.bytes += bytes;
        }
    }

    pub(super) fn note_stays(&mut self, path: &RelPath, why: String, is_changed: bool) {
        if let Some(job) = self.0.front_mut() {
            job.freed.stays.push(build!(Stays { path: show(path), why, changed: is_changed }));
        }
    }

    /// Returns how many other devices must have this content before it is freed.
    fn copies(&self, content: &Content) -> usize {
        match self.0.front().map(|job| &job.goal) {
            // A content without chunks is complete in its operation, which all devices have.
            _ if content.refs().is_empty() => 0,
            Some(Goal::Paths(_, copies)) => *copies,
            _ => 1,
        }
    }
}

impl Freeing {
    /// Adds a job. Its command is answered at the end.
    pub(crate) fn add_job(&mut self, command: CommandId, goal: Goal) {
        let (parts, left, freed) = (None, VecDeque::new(), Freed::default());
        self.jobs.0.push_back(Job { command, goal, parts, left, freed });
    }

    /// Stops the job of a command that nobody waits for any more. Files whose removal has not begun
    /// are kept. A device that was leaving stays in the space.
    pub(crate) fn cancel(&mut self, command: CommandId) {
        let jobs = &mut self.jobs.0;
        let Some(at) = jobs.iter().position(|job| job.command == command) else { return };
        let job = &mut jobs[at];
        job.left.clear();
        job.freed.stays.push(build!(Stays { why: INTERRUPTED.to_owned() }));
        if job.parts.is_some() {
            self.spare_files(INTERRUPTED);
        } else if let Some(job) = jobs.remove(at) {
            self.actions.push_back(Action::Answer(command, job.freed));
        }
    }

    /// Begins the first job. From now on, the content that it frees is not fetched again.
    pub(super) fn begin_job(&mut self, cx: &Context, view: &View<'_>) -> bool {
        let Some(Job { goal, .. }) = self.jobs.0.front().filter(|job| job.parts.is_none()) else {
            return false;
        };
        let has_all = |(peer, link): (&NodeId, &Link)| {
            link.rights.contains(Rights::READ) && view.copies.has_everything(cx, peer)
        };
        let needs_keepers = matches!(goal, Goal::Leave) && !view.links.iter().any(has_all);
        if needs_keepers && !view.copies.keepers.is_search_over() {
            return false;
        }

        let before = view.tree.selection().clone();
        let mut after = before.clone();
        let mut paths: BTreeSet<RelPath> = BTreeSet::new();
        match goal {
            Goal::Leave => {
                after = Selection::leaving();
                paths.extend(view.tree.iter().map(|(path, _)| path));
            }
            Goal::Paths(named, _) => {
                for path in named {
                    after.set(path, false);
                    paths.extend(view.tree.below(path).map(|(path, _)| path.clone()));
                }
            }
        }
        paths.retain(|path| view.tree.node(path).is_some_and(PathNode::has_content_here));
        self.actions.push_back(Action::KeepParts(after.clone()));
        if self.is_leaving() {
            self.actions.push_back(Action::RemoveDocuments);
        }
        if let Some(job) = self.jobs.0.front_mut() {
            let mut paths = Vec::from_iter(paths);
            paths.sort_by_cached_key(|path| (is_ignore_file(path), anchor_of(view, &after, path).is_some()));
            (job.parts, job.left) = (Some((before, after)), paths.into());
        }
        true
    }

    /// Begins to free more files, up to the limit.
    pub(super) fn take_more(&mut self, cx: &mut Context, view: &View<'_>) -> bool {
        let mut goes_on = false;
        loop {
            let bytes: u64 = self.files.values().map(|file| file.content.size()).sum();
            if self.files.len() >= AT_ONCE || bytes >= BYTES_AT_ONCE {
                return goes_on;
            }
            let is_last = self.files.is_empty();
            let Some(job) = self.jobs.0.front_mut() else { return goes_on };
            let has_anchor = |path: &RelPath| {
                let anchor = anchor_of(view, view.tree.selection(), path);
                anchor.is_some_and(|it| view.tree.node(&it).is_some_and(PathNode::has_content_here))
            };
            let waits = |path: &RelPath| is_ignore_file(path) || has_anchor(path);
            let Some(path) = job.left.pop_front_if(|path| is_last || !waits(path)) else {
                return goes_on;
            };
            goes_on = true;
            // The ignore file is removed only when it is certain that this device leaves.
            if is_ignore_file(&path) && !(matches!(job.goal, Goal::Leave) && job.freed.is_safe()) {
                self.jobs.note_stays(&path, "without it, ignored files would be shared".to_owned(), false);
                continue;
            }
            if has_anchor(&path) {
                self.jobs.note_stays(&path, "the rest of its database or repository stays".to_owned(), false);
                continue;
            }
            match view.freeable(cx, &path) {
                Ok(None) => {}
                Ok(Some((version, content))) => {
                    let copies = self.jobs.copies(&content);
                    self.files.insert(version, File::new(cx, path, content, copies));
                }
                Err(why) => self.jobs.note_stays(&path, why.to_owned(), false),
            }
        }
    }

    /// Answers the first job if it is done.
    pub(super) fn end_job(&mut self, view: &View<'_>) -> bool {
        if self.is_leaving() && view.is_projecting {
            return false;
        }
        let job = self.jobs.0.pop_front_if(|job| job.parts.is_some() && job.left.is_empty());
        let Some(Job { command, goal, parts, freed, .. }) = job else { return false };
        let is_leaving = matches!(goal, Goal::Leave);
        if is_leaving && freed.is_safe() {
            self.actions.push_back(Action::Leave);
        } else if is_leaving || freed.files == 0 && !freed.stays.is_empty() {
            // Restores the parts that were kept before, unless the user has changed them since.
            if let Some((before, after)) = parts
                && *view.tree.selection() == after
            {
                self.actions.push_back(Action::KeepParts(before));
            }
        }
        self.actions.push_back(Action::Answer(command, freed));
        true
    }
}

/// Returns the file that must be gone before a member of its group is freed, unless that file is kept. So no
/// program sees a part of a group, and git misses no working files.
fn anchor_of(view: &View<'_>, kept: &Selection, path: &RelPath) -> Option<RelPath> {
    let groups = &view.files.groups;
    groups
        .anchor_above(path)
        .filter(|anchor| anchor != path && (groups.whole(path).is_some() || !kept.keeps(anchor)))
}
