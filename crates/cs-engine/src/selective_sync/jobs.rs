//! Carries out the commands that free content, one after the other.
//!
//! A job first changes which parts this device keeps, so that nothing is fetched again. Then it
//! hands its files to [`Freeing`](crate::selective_sync::Freeing), a few at a time. At the end it
//! answers the command. The answer has the number of freed files, and the reason for each file that
//! stays.

use std::collections::{BTreeSet, VecDeque};

use cs_identity::{OpId, Rights};

use crate::context::Context;
use crate::files::ignoring::is_ignore_file;
use crate::files::tree::Node;
use crate::ports::{CommandId, Output};
use crate::replication::link::Link;
use crate::selective_sync::Parts;
use crate::selective_sync::freeing::File;
use crate::space::Space;
use crate::space::report::show;
use cs_folder::{Content, RelPath};
use cs_proto::api::{Freed, Reply, Stays};
use cs_proto::build;
use cs_proto::wire::ABILITY_FREEING;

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
    parts: Option<(Parts, Parts)>,
    left: VecDeque<RelPath>,
    freed: Freed,
}

/// All jobs. The first one is running.
#[derive(Debug, Default)]
pub(crate) struct Jobs(VecDeque<Job>);

impl Jobs {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.0.front().is_some_and(|job| matches!(job.goal, Goal::Leave))
    }

    pub(crate) fn note_freed(&mut self, bytes: u64) {
        if let Some(job) = self.0.front_mut() {
            job.freed.files += 1;
            job.freed.bytes += bytes;
        }
    }

    pub(crate) fn note_stays(&mut self, path: &RelPath, why: String, is_changed: bool) {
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

impl Space {
    /// Frees content, and answers the command at the end.
    pub(crate) fn free(&mut self, cx: &mut Context, command: CommandId, goal: Goal) {
        let is_leaving = matches!(goal, Goal::Leave);
        let (parts, left, freed) = (None, VecDeque::new(), Freed::default());

        self.freeing.jobs.0.push_back(Job { command, goal, parts, left, freed });
        if is_leaving {
            self.confirm_again(cx);
        }
        self.free_on(cx);
    }

    /// Stops the job of a command that nobody waits for any more. Files whose removal has not begun
    /// are kept. A device that was leaving stays in the space.
    pub(crate) fn give_up_job(&mut self, cx: &mut Context, command: CommandId) {
        let jobs = &mut self.freeing.jobs.0;
        let Some(at) = jobs.iter().position(|job| job.command == command) else { return };
        let job = &mut jobs[at];
        job.left.clear();
        job.freed.stays.push(build!(Stays { why: INTERRUPTED.to_owned() }));
        if job.parts.is_some() {
            self.spare_files(cx, INTERRUPTED);
        } else if let Some(job) = jobs.remove(at) {
            cx.push(Output::Answer { id: command, result: Ok(Reply::Freed(job.freed)) });
        }
        self.free_on(cx);
    }

    /// Begins the first job. From now on, the content that it frees is not fetched again.
    pub(crate) fn begin_job(&mut self, cx: &mut Context) -> bool {
        let Some(Job { goal, .. }) = self.freeing.jobs.0.front().filter(|job| job.parts.is_none()) else {
            return false;
        };
        let has_all = |link: &Link| link.rights.contains(Rights::READ) && link.is_complete(&self.summary());
        let needs_keepers = matches!(goal, Goal::Leave) && !self.links.values().any(has_all);
        if needs_keepers && !self.keepers.is_search_over() {
            return false;
        }

        let before = self.tree.parts().clone();
        let mut after = before.clone();
        let mut paths: BTreeSet<RelPath> = BTreeSet::new();
        match goal {
            Goal::Leave => {
                after = Parts::leaving();
                paths.extend(self.tree.iter().map(|(path, _)| path));
            }
            Goal::Paths(named, _) => {
                for path in named {
                    after.set(path, false);
                    paths.extend(self.tree.below(path).map(|(path, _)| path.clone()));
                }
            }
        }
        paths.retain(|path| self.tree.node(path).is_some_and(Node::has_content_here));
        self.keep_parts(cx, after.clone());
        self.keep_settings(cx);
        if self.freeing.is_leaving() {
            self.render_all();
            self.render_documents(cx);
        }
        if let Some(job) = self.freeing.jobs.0.front_mut() {
            let (last, others): (Vec<_>, Vec<_>) = paths.into_iter().partition(is_ignore_file);
            (job.parts, job.left) = (Some((before, after)), others.into_iter().chain(last).collect());
        }
        true
    }

    /// Begins to free more files, up to the limit.
    pub(crate) fn take_more(&mut self, cx: &mut Context) -> bool {
        let mut goes_on = false;
        loop {
            let bytes: u64 = self.freeing.files.values().map(|file| file.content.size()).sum();
            if self.freeing.files.len() >= AT_ONCE || bytes >= BYTES_AT_ONCE {
                return goes_on;
            }
            let is_last = self.freeing.files.is_empty();
            let Some(job) = self.freeing.jobs.0.front_mut() else { return goes_on };
            let Some(path) = job.left.pop_front_if(|path| is_last || !is_ignore_file(path)) else {
                return goes_on;
            };
            goes_on = true;
            // The ignore file is removed only when it is certain that this device leaves.
            if is_ignore_file(&path) && !(matches!(job.goal, Goal::Leave) && job.freed.is_safe()) {
                self.freeing.jobs.note_stays(
                    &path,
                    "without it, ignored files would be shared".to_owned(),
                    false,
                );
                continue;
            }
            match self.freeable(&path) {
                Ok(None) => {}
                Ok(Some((version, content))) => {
                    let copies = self.freeing.jobs.copies(&content);
                    self.freeing.files.insert(version, File::new(cx, path, content, copies));
                }
                Err(why) => self.freeing.jobs.note_stays(&path, why.to_owned(), false),
            }
        }
    }

    /// Returns the version that the folder holds at a path if it can be freed, or the reason why it
    /// cannot.
    pub(crate) fn freeable(&self, path: &RelPath) -> Result<Option<(OpId, Content)>, &'static str> {
        let node = self.tree.node(path).filter(|node| !node.on_disk.is_empty() && !node.is_gone());
        let Some(node) = node else { return Ok(None) };
        if node.in_conflict() {
            return Err("it has concurrent versions: `cosync conflicts` lists them");
        }
        if self.files.is_stuck(path) || self.files.paths.is_refused(path) {
            return Err("it was changed here, and nobody else has the change yet");
        }
        if !node.is_settled() {
            return Err("a newer version of it is on its way here");
        }
        Ok(node.winner().map(|winner| (winner.id, winner.content.clone())))
    }

    pub(crate) fn is_backed(&self, path: &RelPath) -> bool {
        let mine = self.summary();
        let is_old = |link: &&Link| link.rights.contains(Rights::READ) && !link.can(ABILITY_FREEING);
        let version = self.tree.node(path).and_then(Node::winner);
        self.links.values().filter(is_old).any(|link| link.is_complete(&mine))
            || version.is_some_and(|version| self.keepers.is_confirmed(&version.id))
    }

    /// Answers the first job if it is done.
    pub(crate) fn end_job(&mut self, cx: &mut Context) -> bool {
        if self.freeing.is_leaving() && self.projection.is_busy(&self.files) {
            return false;
        }
        let job = self.freeing.jobs.0.pop_front_if(|job| job.parts.is_some() && job.left.is_empty());
        let Some(Job { command, goal, parts, freed, .. }) = job else { return false };
        let is_leaving = matches!(goal, Goal::Leave);
        if is_leaving && freed.is_safe() {
            self.say_goodbye(cx);
        } else if is_leaving || freed.files == 0 && !freed.stays.is_empty() {
            // Restores the parts that were kept before, unless the user has changed them since.
            if let Some((before, after)) = parts
                && *self.tree.parts() == after
            {
                self.keep_parts(cx, before);
                self.keep_settings(cx);
            }
        }
        cx.push(Output::Answer { id: command, result: Ok(Reply::Freed(freed)) });
        true
    }
}
