//! The folder of a space: turns local edits into operations, and operations of others into files.
//!
//! - **Local edits** arrive as [`FolderEvent::Changed`]. Each becomes an operation, unless its
//!   content is a known version.
//! - **Versions of others**: `tree` lists the paths at which the folder must change. The folder
//!   gets them by [`FolderCommand::Apply`], and names the chunks that it lacks. `fetch` asks peers
//!   for these.
//! - **A folder that joins** may have files already. `comparison` and `ignoring` handle them.
//! - **Other modules**: `serving` sends chunks to peers, `reader` reads files, `made` places files
//!   that the core makes. `access` notes who may read a file, and `troubles` handles paths that
//!   fail.

mod access;
mod asking;
pub(crate) mod comparison;
pub(crate) mod deletions;
pub(crate) mod fetch;
pub(crate) mod ignoring;
pub(crate) mod made;
pub(crate) mod reader;
mod rollbacks;
pub(crate) mod serving;
pub(crate) mod tree;
mod troubles;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_store::Operation;

use crate::context::Context;
use crate::fault::Fault;
use crate::files::comparison::Joining;
use crate::files::deletions::Deletions;
use crate::files::fetch::Fetch;
use crate::files::ignoring::IgnoreFile;
use crate::files::tree::{Head, Node, Totals};
use crate::health::healing::{Of, Trouble};
use crate::ports::{Event, Output};
use crate::pruning;
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::space::Space;
use cs_folder::{Access, ChunkRef, Content, FileVersion, FolderCommand, FolderEvent, LocalChange, RelPath};
use cs_shard::ReadQueue;

/// The most paths that the folder applies at once. It bounds the memory while many files arrive.
const MAX_APPLYING: usize = 1024;

/// The most paths in one `Apply` command. The folder makes them durable as one batch.
const APPLY_BATCH: usize = 256;

/// After this many applied paths, the core looks for more paths to apply. The search goes through
/// all paths that are being applied, so it is too slow to repeat after every path.
const LOOK_EVERY: usize = 128;

/// A path that the folder could not read or update is tried again after this long.
pub(crate) const TROUBLE_RETRY: Duration = Duration::from_secs(30);

/// A folder that failed is opened again after this long.
const REOPEN_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FolderState {
    /// This device has the space without a folder.
    None,
    Opening,
    /// Open, and its first scan has not ended.
    Scanning,
    Ready,
    Failed(String),
}

/// The state of the folder, and the work on its paths. [`Tree`](tree::Tree) has their versions.
#[derive(Debug)]
pub(crate) struct Files {
    pub(crate) dir: Option<PathBuf>,
    pub(crate) state: FolderState,
    /// The last failure that was logged. The same one is not logged again.
    noted_failure: Option<String>,
    /// Paths that the folder is applying, with the versions that they will have.
    pub(crate) applying: BTreeMap<RelPath, Vec<OpId>>,
    /// The paths in `applying` whose content is on no connected device. They do not count towards
    /// [`MAX_APPLYING`].
    pub(crate) stranded: BTreeSet<RelPath>,
    /// Whether some stranded paths are no longer being applied. Their chunks may not be needed any
    /// more.
    has_leftovers: bool,
    /// Peers that sent wrong bytes for a chunk. They are not asked again in this session.
    pub(crate) distrusted: BTreeSet<NodeId>,
    /// Paths that were edited here. The next scan reports the edits.
    edited: BTreeSet<RelPath>,
    pub(crate) fetch: Fetch,
    /// Whether peers are asked for chunks after the inputs that are ready. One request then serves
    /// all of these inputs.
    pub(crate) is_ask_due: bool,
    pub(crate) desk: ReadQueue,
    pub(crate) troubles: BTreeMap<RelPath, String>,
    /// Paths in `troubles` to which nothing is applied until `retry_at`.
    pub(crate) stuck: BTreeSet<RelPath>,
    /// Paths that the folder refused after it may have begun to fetch them. If such a path is
    /// deleted, the folder removes what it fetched.
    pub(crate) begun: BTreeSet<RelPath>,
    /// Paths that this device changed without the right to do so, and what the folder has there.
    /// The change stays until another version comes, or the user reverts it.
    pub(crate) refused: BTreeMap<RelPath, Totals>,
    /// How many files of the space the folder lacks because of the changes in `refused`, or cannot
    /// read.
    altered: u64,
    /// Paths that were in `refused` until another version replaced the local change. The change is
    /// now among the old versions.
    pub(crate) replaced: BTreeSet<RelPath>,
    /// Paths whose edit could not become an operation. Nothing may replace the edit.
    pub(crate) unwritten: BTreeSet<RelPath>,
    /// A notice for people about trouble that does not stop the folder.
    pub(crate) notice: Option<String>,
    /// Who may read each edited path, if the user changed that.
    pub(crate) chosen: BTreeMap<RelPath, Access>,
    pub(crate) deletions: Deletions,
    pub(crate) joining: Joining,
    /// The versions that the folder held when it opened, and that were no operation or draft then.
    pub(crate) unknown: BTreeSet<OpId>,
    pub(crate) retry_at: Option<Duration>,
    /// When a folder that failed is opened again.
    reopen_at: Option<Duration>,
    pub(crate) bytes_received: u64,
    pub(crate) bytes_sent: u64,
}

impl Files {
    pub(crate) fn new(dir: Option<PathBuf>) -> Self {
        let state = if dir.is_some() { FolderState::Opening } else { FolderState::None };
        Self {
            dir,
            state,
            noted_failure: None,
            applying: BTreeMap::new(),
            stranded: BTreeSet::new(),
            has_leftovers: false,
            distrusted: BTreeSet::new(),
            edited: BTreeSet::new(),
            fetch: Fetch::default(),
            is_ask_due: false,
            desk: ReadQueue::default(),
            troubles: BTreeMap::new(),
            stuck: BTreeSet::new(),
            begun: BTreeSet::new(),
            refused: BTreeMap::new(),
            altered: 0,
            replaced: BTreeSet::new(),
            unwritten: BTreeSet::new(),
            notice: None,
            chosen: BTreeMap::new(),
            deletions: Deletions::default(),
            joining: Joining::default(),
            unknown: BTreeSet::new(),
            retry_at: None,
            reopen_at: None,
            bytes_received: 0,
            bytes_sent: 0,
        }
    }

    /// Whether nothing can be applied to a path now.
    pub(crate) fn is_stuck(&self, path: &RelPath) -> bool {
        self.stuck.contains(path) || self.edited.contains(path) || self.unwritten.contains(path)
    }

    /// Whether the folder takes commands.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, FolderState::Scanning | FolderState::Ready)
    }

    /// Whether the first scan since the folder was opened has not ended.
    pub(crate) fn is_scanning(&self) -> bool {
        matches!(self.state, FolderState::Opening | FolderState::Scanning)
    }

    /// Returns how many paths are being applied, except those whose content no connected device
    /// has.
    pub(crate) fn under_way(&self) -> usize {
        self.applying.len() - self.stranded.len()
    }

    /// Forgets what is being applied to a path, and that its deletion was held back.
    pub(crate) fn take_back(&mut self, path: &RelPath) {
        self.call_off(path);
        self.deletions.held.remove(path);
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.state, FolderState::Failed(_))
    }

    /// Forgets which versions are being applied to a path.
    pub(crate) fn call_off(&mut self, path: &RelPath) {
        self.applying.remove(path);
        self.has_leftovers |= self.stranded.remove(path);
    }

    fn take_back_all(&mut self) {
        self.applying.clear();
        self.has_leftovers |= !self.stranded.is_empty();
        self.stranded.clear();
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        let joining = [self.joining.decide_at, self.joining.ignore_file.until];
        let others = [self.deletions.decide_at, self.retry_at, self.reopen_at, self.fetch.timeout()];
        joining.into_iter().chain(others).flatten().min()
    }
}

impl Space {
    /// Handles an event of the folder.
    pub(crate) fn on_folder(&mut self, cx: &mut Context, event: FolderEvent) -> Result<(), Fault> {
        let Some(event) = self.take_document_news(cx, event) else { return Ok(()) };
        match event {
            FolderEvent::Holds { paths } => {
                self.begin_opening();
                for (path, versions) in paths {
                    self.note_unknown(&versions);
                    self.tree.set_on_disk(&path, versions);
                }
            }
            FolderEvent::Edited { path } => {
                self.files.take_back(&path);
                self.ignore_file_edited(&path);
                self.merging.cancel(cx, &mut self.tree, &path);
                // Nothing is applied there until the scan has reported the edit.
                self.files.edited.insert(path);
            }
            FolderEvent::Kept { versions } => self.take_kept(cx, versions),
            FolderEvent::WrongChunk { from, .. } => self.distrust(cx, from),
            FolderEvent::Opened => {
                self.refuse_unread_chunks(cx);
                self.forget_signed_drafts(cx);
                self.scan_first(cx);
            }
            FolderEvent::Failed { why } => self.folder_failed(cx, why),
            FolderEvent::Dirty { scope } => self.tell_folder(cx, FolderCommand::Scan { scope }),
            FolderEvent::Scanned => self.scanned(cx),
            FolderEvent::Changed { changes } => self.take_local_changes(cx, changes)?,
            FolderEvent::Applied { path, versions } => {
                let is_merge = self.announce_merge(cx, &path, &versions);
                self.applied(cx, &path, versions);
                self.ignore_file_answered(cx, &path);
                if !is_merge && !self.files.under_way().is_multiple_of(LOOK_EVERY) {
                    return Ok(());
                }
            }
            FolderEvent::Needs { path, chunks } => {
                self.want_chunks(&path, &chunks);
                return Ok(());
            }
            FolderEvent::Trouble { path, why } => {
                self.merging.cancel(cx, &mut self.tree, &path);
                self.on_trouble(cx, path.clone(), why);
                self.ignore_file_answered(cx, &path);
            }
            FolderEvent::TroubleOver { path } => self.files.no_trouble(&path),
            FolderEvent::Wrote { bytes } => {
                self.files.fetch.written(bytes);
                self.files.is_ask_due |= self.files.fetch.is_worth_asking();
                return Ok(());
            }
            FolderEvent::ChunkRead { peer, id, data } if peer == cx.me => {
                self.take_read_chunk(cx, &id, data.as_deref());
                self.take_own_chunk(cx, id, data);
                return Ok(());
            }
            FolderEvent::ChunkRead { peer, id, data } => {
                self.send_chunk(cx, peer, id, data);
                return Ok(());
            }
        }
        self.settle(cx);
        Ok(())
    }

    fn folder_failed(&mut self, cx: &mut Context, why: String) {
        // The folder is opened again every few seconds. One line in the log is enough.
        // Managers can read the log, and need not learn where the folder is.
        let dir = self.files.dir.as_ref().map(|dir| format!("{}: ", dir.display())).unwrap_or_default();
        let cause = why.strip_prefix(&dir).unwrap_or(&why).to_owned();
        if self.files.noted_failure.replace(cause.clone()).as_ref() != Some(&cause) {
            cx.event(Event::FolderFailed { space: self.id, why: cause });
            self.changed(cx.now);
        }
        cx.trouble(Trouble::Folder, Of::Space(self.id));
        self.files.state = FolderState::Failed(why);
        self.files.reopen_at = Some(cx.now + REOPEN_AFTER);
        self.refuse_unread_chunks(cx);
    }

    fn scanned(&mut self, cx: &mut Context) {
        self.files.edited.clear();
        self.follow_renames(cx);
        self.count_altered(cx.now);
        self.files.noted_failure = None;
        cx.healed(Trouble::Folder, Of::Space(self.id));
        if self.files.state == FolderState::Scanning && !self.scans_again(cx) {
            self.files.state = FolderState::Ready;
            self.joined_folder(cx);
            self.changed(cx.now);
        }
    }

    /// Fetches the chunks that the folder lacks for a path.
    pub(crate) fn want_chunks(&mut self, path: &RelPath, chunks: &[ChunkRef]) {
        self.files.no_trouble(path);
        if let Some(winner) = self.tree.node(path).and_then(|n| n.winner()) {
            self.files.fetch.want(winner.id, chunks);
        }
        self.files.is_ask_due = true;
    }

    /// Forgets what a failed folder held. Its index may have been lost, and it reports its content
    /// again now.
    fn begin_opening(&mut self) {
        if matches!(self.files.state, FolderState::Failed(_)) {
            self.files.state = FolderState::Opening;
            self.tree.forget_disk();
        }
    }

    fn scan_first(&mut self, cx: &mut Context) {
        self.begin_opening();
        self.files.state = FolderState::Scanning;
        self.files.take_back_all();
        self.files.fetch.nothing_unwritten();
        self.files.joining.ignore_file = IgnoreFile::default();
        if !self.waits_to_look(cx) {
            self.begin_first_scan(cx);
        }
    }

    /// Stops asking a peer for chunks, after it sent wrong bytes. Everything that is being applied
    /// begins again, with other peers.
    fn distrust(&mut self, cx: &mut Context, peer: NodeId) {
        self.files.distrusted.insert(peer);
        self.files.take_back_all();
        cx.event(Event::Fault { peer, what: "a chunk whose bytes do not match its ID" });
    }

    fn applied(&mut self, cx: &mut Context, path: &RelPath, versions: Vec<OpId>) {
        self.files.take_back(path);
        self.files.no_trouble(path);
        if self.files.refused.remove(path).is_some() {
            self.files.replaced.insert(path.clone());
        }
        self.files.deletions.accepted.remove(path);
        self.take_kept(cx, pruning::kept_if_replaced(cx, &self.replica, &self.tree, path));
        self.tree.set_on_disk(path, versions);
        self.heed_ignore_file(cx, path);
        if self.tree.lacking().files == 0 {
            self.changed(cx.now);
        } else {
            self.progressed(cx.now);
        }
        self.note_freed(cx, path);
    }

    /// Asks the driver to open the folder, if the space has one and its keys are known.
    pub(crate) fn open_folder(&self, cx: &mut Context, create: bool) {
        if let (Some(dir), Some(chunk_key)) = (self.files.dir.clone(), self.replica.keys.chunk_key()) {
            cx.push(Output::OpenFolder { space: self.id, dir, chunk_key, create });
        }
    }

    pub(crate) fn tell_folder(&self, cx: &mut Context, command: FolderCommand) {
        if self.files.is_open() {
            cx.push(Output::Folder { space: self.id, command });
        }
    }

    /// Turns local edits into operations. If a path now equals a known version, the folder only
    /// notes that version.
    pub(crate) fn take_local_changes(
        &mut self,
        cx: &mut Context,
        changes: Vec<LocalChange>,
    ) -> Result<(), Fault> {
        if self.freeing.is_leaving() || self.ends_at.is_some() {
            // Nobody could fetch these files, and the ignore file may be gone already.
            changes.iter().for_each(|change| self.read_again(cx, &change.path));
            return Ok(());
        }

        if let Some(ours) = self.files.joining.ours {
            return self.take_found(cx, ours, changes);
        }
        let mut confirmed = Vec::with_capacity(changes.len());
        for change in changes {
            self.note_deleted(&change);
            // The version for this path is determined again after the edit.
            self.files.take_back(&change.path);
            self.files.refused.remove(&change.path);
            self.files.unwritten.remove(&change.path);
            let versions = match self.known_as(cx, &change) {
                Some(versions) => versions,
                None => match self.write_edit(cx, &change) {
                    Ok(id) => vec![id],
                    Err(fault) => {
                        self.withdraw(cx, change.path, &change.content, fault);
                        continue;
                    }
                },
            };
            let LocalChange { path, content, .. } = change;
            self.files.no_trouble(&path);
            self.files.chosen.remove(&path);
            self.tree.set_on_disk(&path, versions.clone());
            self.heed_ignore_file(cx, &path);
            confirmed.push((path, content, versions));
        }
        if !confirmed.is_empty() {
            self.tell_folder(cx, FolderCommand::Confirm { changes: confirmed });
        }
        Ok(())
    }

    /// Reopens a failed folder, even if the directory lacks the marker of the space. The user has
    /// confirmed that the directory belongs to this space.
    pub(crate) fn take_up_folder(&mut self, cx: &mut Context) {
        if self.files.has_failed() {
            self.files.reopen_at = None;
            self.open_folder(cx, true);
        }
    }

    pub(crate) fn write_edit(&mut self, cx: &mut Context, change: &LocalChange) -> Result<OpId, Fault> {
        let base = self.replica.drafts.resolve(&self.merging.named_by_folder(&change.path, &change.base));
        let is_here = |version: &OpId| cx.store.has(version) || self.replica.drafts.get(version).is_some();
        let mut deps: Vec<OpId> = base.into_iter().filter(is_here).collect();
        // An edit that equals the newest version replaces that version. New content at a deleted
        // path replaces the deletion.
        let is_seen = |node: &&Node| node.shows(&change.content) || (deps.is_empty() && node.is_gone());
        if let Some(node) = self.tree.node(&change.path).filter(is_seen) {
            deps.extend(node.winning());
        }
        let version = FileVersion::new(change.path.clone(), change.content.clone());
        // The version states who may read it only if that differs from what it would inherit.
        let chosen = self.files.chosen.get(&change.path);
        let version = match chosen.filter(|access| **access != self.tree.inherited_access(&deps)) {
            Some(access) => version.with_access(*access),
            None => version,
        };
        let version = if self.is_rollback(cx, change) { version.into_rollback() } else { version };
        self.write(cx, version, deps)
    }

    /// Returns the known versions that a local change equals. `None` if the change needs an
    /// operation.
    fn known_as(&self, cx: &Context, change: &LocalChange) -> Option<Vec<OpId>> {
        let Some(node) = self.tree.node(&change.path).filter(|node| !node.heads().is_empty()) else {
            return (change.content == Content::Deleted).then(Vec::new);
        };
        // An edit of the losing side decides the conflict, even if it now equals the other side.
        let decides = node.losers().any(|loser| change.base.contains(&loser.id));
        if node.shows(&change.content) && !decides {
            // A device that may only read keeps its own modification time.
            let is_edit = self.is_new_meta(change)
                && self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
            return (!is_edit).then(|| node.winning());
        }
        let base = self.replica.drafts.resolve(&change.base);
        if self.only_touches_old(cx, &change.path, &change.content, &base) {
            return Some(base);
        }
        // Only a folder that was just opened can have forgotten a version.
        let placed =
            self.files.is_scanning().then(|| self.placed_before_a_crash(cx, change, &base)).flatten();
        placed.map(|version| vec![version])
    }

    /// Returns a version that the folder had placed, but that its index lost in a crash. That
    /// version is later than `base`, the versions in the index, and has the content and modification
    /// time of the change. If the change counted as an edit, it would undo newer versions.
    fn placed_before_a_crash(&self, cx: &Context, change: &LocalChange, base: &[OpId]) -> Option<OpId> {
        let heads = self.tree.node(&change.path).map(Node::heads).unwrap_or_default();
        let stands = |head: &Head| base.contains(&head.id) && head.content != Content::Deleted;
        if change.content == Content::Deleted && heads.iter().any(stands) {
            // An edit survives a concurrent deletion, so only the user can have removed this file.
            return None;
        }
        let path = self.replica.keys.blind(&change.path)?.ok()?;
        let versions = cx.store.document(&self.id, &document_id(KIND_FILE, &path));
        let signed = versions.iter().filter(|operation| base.contains(&operation.id())).map(|it| it.clock);
        let remembered =
            signed.chain(base.iter().filter_map(|id| Some(self.replica.drafts.get(id)?.clock))).max();
        let says_the_same = |operation: &&Signed<Operation>| match self.replica.open_body(operation) {
            Some(Body::File(file)) => file.content == change.content,
            _ => false,
        };
        let later = versions.iter().filter(|operation| Some(operation.clock) > remembered);
        later.filter(says_the_same).max_by_key(|operation| operation.clock).map(|operation| operation.id())
    }

    /// Asks the folder to apply the versions that it lacks, and asks peers for missing chunks.
    pub(crate) fn settle(&mut self, cx: &mut Context) {
        self.merge_conflicts(cx);
        self.render_documents(cx);
        if self.files.applying.is_empty() && self.files.begun.is_empty() {
            // During a first scan, this list would otherwise grow to all paths.
            self.tree.take_settled(|_| false);
        }
        if self.paused {
            return;
        }
        if self.files.state == FolderState::Ready && !self.files.joining.is_asking() {
            self.apply_unsettled(cx);
        }
        self.ask_for_chunks(cx);
    }

    fn apply_unsettled(&mut self, cx: &mut Context) {
        let Files { applying, begun, .. } = &self.files;
        let settled = self.tree.take_settled(|path| applying.contains_key(path) || begun.contains(path));
        for path in &settled {
            if self.files.stranded.contains(path) {
                self.files.take_back(path);
            }
        }
        let mut batch = self.called_off(settled);
        let may_be_endorsed = self.may_be_endorsed(cx);
        for (ref path, ref node) in self.tree.unsettled() {
            if self.files.under_way() + batch.len() >= MAX_APPLYING || batch.len() >= APPLY_BATCH {
                break;
            }
            let versions = node.winning();
            if self.files.applying.get(path) == Some(&versions) {
                continue;
            }
            let is_left = self.files.is_stuck(path)
                || may_be_endorsed && self.tree.awaits_endorsement(node)
                || self.merging.holds(path)
                || self.moved.holds(path)
                || self.projection.holds(path);
            if is_left {
                continue;
            }
            let Some(winner) = node.winner() else {
                if self.tree.is_withdrawn(node) {
                    batch.push((path.clone(), Content::Deleted, versions));
                }
                continue;
            };
            if winner.content == Content::Deleted
                && winner.author != cx.me
                && !self.files.deletions.admit(cx.now, path)
            {
                self.files.call_off(path);
                continue;
            }
            batch.push((path.clone(), winner.content.clone(), versions));
        }
        self.hold_moved(cx, &mut batch);
        if batch.is_empty() {
            return;
        }
        batch.iter().for_each(|(path, ..)| self.files.take_back(path));
        self.files.applying.extend(batch.iter().map(|(path, _, versions)| (path.clone(), versions.clone())));
        self.tell_folder(cx, FolderCommand::Apply { versions: batch });
    }

    /// Runs what is due for the folder.
    pub(crate) fn on_files_timeout(&mut self, cx: &mut Context) {
        if self.rebuild_at.is_some_and(|at| at <= cx.now) {
            self.rebuild(cx);
        }
        self.ask_second_holders(cx);
        self.on_deletions_timeout(cx);
        self.on_joining_timeout(cx);
        if self.files.reopen_at.is_some_and(|at| at <= cx.now) {
            self.files.reopen_at = None;
            self.open_folder(cx, false);
        }
        if self.files.retry_at.is_some_and(|at| at <= cx.now) {
            self.files.retry_at = None;
            self.files.stuck.clear();
            self.fetch_again(cx);
            self.write_again(cx);
        }
        self.files.fetch.expire(cx.now);
        self.settle(cx);
    }
}
