//! Connects the folder and its transfers (`files`) with the rest of a space.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{Access, ChunkRef, Concern, Event, RelPath};
use cs_identity::{BlindPath, NodeId, OpId};
use cs_proto::api::Ours;
use cs_proto::wire::Message;
use cs_transport::wire::Lane;

use crate::backup::KEEPERS;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::holders::Need;
use crate::files::fetch::Asks;
use crate::files::gate::Instruction;
use crate::files::groups::made;
use crate::files::serving::{self, Action};
use crate::files::tree::PathNode;
use crate::files::{FolderState, View, orphans};
use crate::history::copies::Channels;
use crate::history::pruning;
use crate::history::retention::Schedule;
use crate::replica::replication::summaries;
use crate::space::guests::directory;
use crate::space::selective_sync::follow_renamed_parts;
use crate::space::{Space, groups, local_edits, messages, succession};

/// After this many applied paths, the core looks for more paths to apply. So the folder gets
/// them in batches, each of which it makes durable at once.
const LOOK_EVERY: usize = 128;

impl Space {
    /// Handles an event of the folder.
    pub(crate) fn on_folder(&mut self, cx: &mut Context, mut event: Event) -> Result<(), Fault> {
        let (view, is_first_scan) = (View::new(&self.tree, &self.replica), self.files.is_scanning());
        self.files.carried.complete(cx, view, &mut self.files.paths, is_first_scan, &mut event);
        if let Event::Changed { access, .. } = &event {
            access.iter().for_each(|(path, access)| self.files.paths.set_access(path, Some(*access)));
        }
        self.files.on_group_event(cx, view, &event);
        let Some(event) = self.take_document_news(cx, event) else { return Ok(()) };
        match event {
            Event::Holds { paths } => self.files.note_held(&mut self.tree, &mut self.replica, paths),
            Event::Edited { path } => {
                self.files.edited(&path);
                self.merging.cancel(cx, &mut self.tree, &path);
            }
            Event::Expired { until_unix_ms, is_tight } => self.files.on_expired(cx, until_unix_ms, is_tight),
            Event::Kept { versions } => {
                self.state_retention(cx);
                self.files.on_kept(cx, &mut self.tree, &self.replica, versions);
                return Ok(());
            }
            Event::WrongChunk { from, .. } => self.files.transfers.distrust(cx, &mut self.files.paths, from),
            Event::Opened => self.folder_opened(cx),
            Event::Failed { why } => {
                if self.files.failed(cx, why) {
                    self.changed(cx.now);
                }
                self.files.uploads.refuse_unread(&mut self.links);
                self.serve(cx);
                self.resume_questions(cx);
            }
            Event::Dirty { scope } => self.tell_folder(cx, Instruction::scan(scope)),
            Event::PutOff { paths } => self.files.put_off = paths,
            Event::Concerns { paths } => take_concerns(self, cx, paths),
            Event::Scrubbed => cx.scrub_log(),
            Event::Scanned => self.scanned(cx)?,
            Event::Renamed { .. } if self.guest_share.stands_by() => return Ok(()),
            Event::Renamed { renames } => {
                self.take_renames(cx, renames);
                return Ok(());
            }
            Event::Changed { changes, .. } => local_edits::take_changed(self, cx, changes)?,
            Event::Applied { path, versions } => {
                let is_merge = self.announce_merge(cx, &path, &versions);
                self.applied(cx, &path, versions);
                self.files.ignore_file_answered(cx, &path);
                let is_awaited = self.merging.following.note_change(&path);
                if !is_merge && !is_awaited && !self.files.paths.under_way().is_multiple_of(LOOK_EVERY) {
                    return Ok(());
                }
            }
            Event::Stale { path } => {
                self.tree.set_stale(&path);
                self.summaries.progressed(cx.now);
            }
            Event::Moved { to, is_done } => {
                self.files.moved(cx.now, &mut self.tree, to, is_done);
                if !self.files.paths.under_way().is_multiple_of(LOOK_EVERY) {
                    return Ok(());
                }
            }
            Event::WasPlaced { versions } => self.replica.placed.extend(versions),
            Event::Outdated => self.files.has_older_index = true,
            Event::Replaced { dirs } => directory::note_replaced(cx, self, &dirs),
            Event::InnerMoved { to } => _ = self.files.moves.inner.insert(to, true),
            Event::Needs { path, chunks } => {
                fetch_needed(self, cx, &path, chunks);
                return Ok(());
            }
            Event::Trouble { path, why, text } => {
                self.merging.cancel(cx, &mut self.tree, &path);
                self.files.on_failure(cx.now, &self.tree, &path, why, text);
                if why.is_disk_full() {
                    // A summary that was sent during this attempt did not name the full disk.
                    self.changed(cx.now);
                }
                self.files.ignore_file_answered(cx, &path);
            }
            Event::Fetched { .. } | Event::Databases { .. } | Event::Incomplete { .. } => return Ok(()),
            Event::TroubleOver { path } => self.files.paths.clear_failure(&path),
            Event::Wrote { bytes } => {
                self.files.transfers.fetch.written(bytes);
                self.files.transfers.ask_soon();
                return Ok(());
            }
            Event::ChunkRead { peer, id, data } => {
                self.chunk_read(cx, peer, id, data);
                return Ok(());
            }
            Event::Purged { path } => {
                let (purging, view) = self.purging();
                purging.note_purged(cx, &view, &path);
            }
            _ => {}
        }
        self.settle(cx);
        Ok(())
    }

    fn folder_opened(&mut self, cx: &mut Context) {
        if self.holes.were_found || self.replica.eras.dropped.iter().next().is_some() {
            self.files.hold_unjudged(cx, View::new(&self.tree, &self.replica));
            succession::repeat_deletions(self, cx);
        }
        self.holes.documents().into_iter().for_each(|path| self.projection.doubt_text(&mut self.tree, path));
        self.files.uploads.refuse_unread(&mut self.links);
        self.serve(cx);
        self.replica.forget_signed_drafts(cx);
        self.files.opened(cx, &mut self.tree);
        self.files.ask_for_readers(cx);
        self.files.unplaced.load(cx, &self.id);
        self.resume_questions(cx);
        if !self.waits_to_look() {
            self.begin_first_scan(cx);
        }
    }

    fn chunk_read(&mut self, cx: &mut Context, peer: NodeId, id: [u8; 32], data: Option<Vec<u8>>) {
        let data = data.or_else(|| made(cx, &self.id, &id));
        if peer == cx.me {
            self.take_read_chunk(cx, &id, data.as_deref());
            let to = Channels { replica: &self.replica, links: &self.links, files: &self.files };
            self.checks.take_own_chunk(cx, &to, &id, data.as_deref());
            self.take_own_chunk(cx, id, data);
        } else if self.links.contains_key(&peer) {
            self.files.uploads.send_chunk(cx, &mut self.links, self.id, peer, id, data);
            self.serve(cx);
        } else if data.is_some() {
            self.search.found_here(cx, (self.id, &self.links), peer, &id);
        }
    }

    fn scanned(&mut self, cx: &mut Context) -> Result<(), Fault> {
        local_edits::take_unindexed(self, cx)?;
        self.files.scanned(cx);
        self.follow_renames(cx);
        self.count_altered(cx.now);
        if self.files.state == FolderState::Scanning && !self.scans_again(cx) {
            self.files.state = FolderState::Ready;
            self.files.end_rebuilding(cx);
            self.files.joining.scanned(cx, &self.id);
            self.changed(cx.now);
        }
        Ok(())
    }

    fn applied(&mut self, cx: &mut Context, path: &RelPath, versions: Vec<OpId>) {
        self.files.applied(cx.now, path);
        let may_stand_in = self.files.note_setting(cx, View::new(&self.tree, &self.replica), path, &versions);
        if versions.is_empty() {
            // The file is gone with its edit, which no scan will report again.
            self.files.paths.clear_unwritten(path);
        }
        self.arrivals.note_applied(path);
        for kept in pruning::kept_if_replaced(cx, &self.replica, &self.tree, path) {
            orphans::identify(cx, &mut self.tree, &self.replica, &kept);
        }
        self.tree.set_applied(path, versions);
        if may_stand_in {
            self.files.place_stand_ins(cx, &mut self.tree, &self.replica);
        }
        self.guest_share.doubt_versions();
        self.files.unplaced.note_change(cx, View::new(&self.tree, &self.replica), path);
        if self.tree.lacking().files == 0 {
            self.changed(cx.now);
        } else {
            self.summaries.progressed(cx.now);
        }
        self.note_freed(cx, path);
    }

    /// Passes on the events of the files that have arrived in the folder.
    pub(crate) fn announce_arrivals(&mut self, cx: &mut Context) {
        let (tree, has_folder) = (&self.tree, self.files.dir.is_some());
        let waiting = if has_folder { tree.count_unsettled() } else { 0 };
        self.arrivals.release(cx, waiting, |path| has_folder && tree.is_unsettled(path));
    }

    /// Counts the files that cannot be read from the folder any more, for the next summary.
    pub(crate) fn count_altered(&mut self, now: Duration) {
        if self.files.count_altered(&self.tree) {
            self.changed(now);
        }
    }

    /// Returns who may read the versions that the folder gets at a path.
    pub(crate) fn access_of(&self, path: &RelPath, versions: &[OpId]) -> Option<Access> {
        if let Some((_, merged)) = self.merging.placing(path) {
            return Some(self.tree.inherited_access(merged));
        }
        self.projection
            .readers_of(path)
            .or_else(|| Some(self.tree.access(&self.tree.leading(path, versions)?)))
    }

    /// Whether the first scan must wait until a member has sent all versions.
    fn waits_to_look(&self) -> bool {
        self.files.joining.ours().is_some() && !self.signer.has_caught_up()
    }

    pub(crate) fn begin_first_scan(&mut self, cx: &mut Context) {
        let (files, tree, around) = self.planning(cx);
        let permits = files.begin_first_scan(cx, tree, &around);
        self.carry_out(cx, permits);
    }

    /// Whether a joining folder must be scanned again, since the first scan did not have the
    /// space's ignore file. If so, also begins that scan.
    pub(crate) fn scans_again(&mut self, cx: &mut Context) -> bool {
        if let Some(has_strays) = self.files.take_strays() {
            // The folder may be an old copy of the whole space. The scan is repeated with all
            // versions.
            self.widen(cx, has_strays.then(BlindPath::root));
            self.signer.forgot_past();
            self.changed(cx.now);
        }
        // The watcher and the timer of the folder also begin scans, whether or not the versions are here.
        if self.waits_to_look() {
            return true;
        }
        let is_due = self.files.lacks_ignore_file();
        if is_due && !self.files.is_placing_ignore_file() {
            self.begin_first_scan(cx);
        }
        is_due
    }

    /// Asks the folder to apply the versions that it lacks, and asks peers for missing chunks.
    pub(crate) fn settle(&mut self, cx: &mut Context) {
        messages::catch_up_alone(self, cx);
        if self.files.has_unrecorded() && self.signer.has_caught_up() {
            self.files.report_unrecorded(cx, View::new(&self.tree, &self.replica));
        }
        tend_damage(self, cx);
        if self.signer.has_caught_up() {
            self.files.share_interim(cx, self.file_view());
        }
        let has_copy = |path: &RelPath| self.copies().is_backed(cx, path, |_| true);
        if let Some(answers) = self.files.old_versions.ask_copies(cx.now, has_copy) {
            self.files.old_versions.note_copies(cx.now, answers);
        }
        self.state_retention(cx);
        self.files.review_releases(cx, View::new(&self.tree, &self.replica), &self.name);
        groups::review(self, cx);
        self.merge_conflicts(cx);
        self.render_documents(cx);
        if !self.files.paths.has_downloads() {
            // During a first scan, this list would otherwise grow to all paths.
            self.tree.take_settled(|_| false);
        }
        if self.paused {
            // These parts must not wait, or they would replace what the user chooses during the pause.
            return follow_renamed_parts(self, cx);
        }
        self.apply_unsettled(cx);
        self.ask_for_chunks(cx);
    }

    /// Tells the folder for how long old versions stay, if that may have changed.
    fn state_retention(&mut self, cx: &mut Context) {
        self.read_rules(cx);
        let is_of_program = self.files.is_of_program(&self.tree);
        self.files.keep_for(cx, || {
            Schedule::new(&self.replica, &self.merging.rules().moments).age_in_folders(is_of_program)
        });
    }

    /// Runs what is due for the folder.
    pub(crate) fn on_files_timeout(&mut self, cx: &mut Context) {
        if self.rebuild_at.is_some_and(|at| at <= cx.now) {
            self.rebuild(cx);
        }
        self.ask_second_holders(cx);
        let is_ready = self.files.state == FolderState::Ready;
        let was_holding = self.files.deletions.is_holding();
        self.files.deletions.handle_timeout(cx, View::new(&self.tree, &self.replica), &self.links, is_ready);
        if self.files.deletions.is_holding() != was_holding {
            self.summaries.progressed(cx.now);
        }
        self.files.look_at_moves(cx.now, &mut self.tree, &self.links);
        self.files.on_ignore_file_timeout(cx);
        if self.files.joining.is_overdue(cx.now) {
            // A file that cannot be written stays in the folder, and `doctor` shows it.
            let _ = self.settle_comparison(cx, Ours::Keep);
        }
        self.files.reopen_if_due(cx, &self.replica);
        if self.files.take_retry(cx.now) {
            self.fetch_again(cx);
            self.files.write_again(cx);
        }
        self.files.transfers.fetch.expire(cx.now);
        self.files.groups.handle_timeout(cx.now);
        self.settle(cx);
    }

    /// Asks again for content that no device had, and retries the merges that lacked content. A
    /// device may have it now.
    pub(crate) fn fetch_again(&mut self, cx: &mut Context) {
        self.files.transfers.retry(&mut self.files.paths);
        self.questions.retry(&mut self.files.transfers.fetch);
        self.ask_for_chunks(cx);
        self.merging.retry(cx.now, &mut self.tree);
        self.files.groups.read_again(cx.now);
    }

    /// Asks peers for the chunks that are wanted. All connected keepers together count as one peer.
    pub(crate) fn ask_for_chunks(&mut self, cx: &mut Context) {
        self.files.uploads.send_offers(cx, self.id, &self.links);
        let keepers = self.keepers.as_peer(&self.replica, &self.links);
        let Some(asks) = self.files.transfers.assign(cx, &self.links, keepers) else { return };
        self.send_asks(cx, asks);
        while self.files.transfers.note_stranded(
            cx.now,
            &mut self.files.paths,
            &self.tree,
            &mut self.files.groups,
        ) {
            groups::take_back_lost(self, cx);
            self.apply_unsettled(cx);
        }
    }

    fn send_asks(&mut self, cx: &mut Context, asks: Asks) {
        for (peer, pairs, has_others) in asks {
            if peer == *KEEPERS {
                self.read_from_keepers(cx, &pairs);
                continue;
            }
            let pairs = pairs.iter().flat_map(|(v, id)| [v.as_bytes().as_slice(), id.as_slice()]).flatten();
            let (pairs, has_others) = (pairs.copied().collect(), has_others.then_some(true));
            let message = Message::WantChunks { space: self.id.into(), pairs, has_others };
            self.links.send(cx, peer, Lane::Normal, &message);
        }
    }

    /// Asks a second holder for data that is unusually late.
    pub(crate) fn ask_second_holders(&mut self, cx: &mut Context) {
        for (need, holder) in self.files.transfers.fetch.holders.late(cx.now) {
            match need {
                Need::Chunk(id) => {
                    let asks = self.files.transfers.fetch.ask_second(id, holder);
                    self.send_asks(cx, asks);
                }
                Need::Source { chunk, piece, source } => self.ask_source(cx, chunk, (piece, source), holder),
            }
        }
    }

    /// Handles the answer of a peer that is too busy to send a chunk.
    pub(crate) fn on_busy(&mut self, cx: &mut Context, from: NodeId, id: &[u8; 32]) {
        self.files.transfers.fetch.busy(cx.now, from, id);
        self.ask_for_chunks(cx);
    }

    /// Takes a chunk from a peer. `None` means that the peer does not have it.
    pub(crate) fn on_chunk(&mut self, cx: &mut Context, from: NodeId, id: [u8; 32], data: Option<Vec<u8>>) {
        match data {
            None => {
                self.files.transfers.fetch.refused(cx.now, from, &id);
                self.ask_for_chunks(cx);
                return self.give_up_lost(cx);
            }
            // The folder checks the bytes against the ID before it writes them.
            Some(data) => {
                if self.files.transfers.fetch.was_nowhere(&id) {
                    // The peer may have other missing content too.
                    self.fetch_again(cx);
                }
                if self.files.transfers.arrived(cx.now, from, &id, data.len() as u64) {
                    let is_awaited = self.merging.waits_for(&id)
                        || self.questions.wait_for(&id)
                        || self.files.groups.waits_for(&id);
                    // A chunk from keepers was checked when it was decrypted.
                    let is_checked = from == *KEEPERS && !self.links.contains_key(&from);
                    if is_awaited && (is_checked || self.replica.keys.names_chunk(&id, &data)) {
                        self.take_read_chunk(cx, &id, Some(&data));
                    }
                    if !self.files.is_open() {
                        self.files.transfers.fetch.written(data.len() as u64);
                    }
                    self.tell_folder(cx, Instruction::write_chunks(vec![(from, id, data)]));
                    if self.files.is_open() && self.files.uploads.arrived(&mut self.links, id) {
                        self.files.transfers.offer_soon();
                    }
                }
            }
        }
        self.files.transfers.ask_soon();
    }

    /// Handles a peer's request for chunks.
    pub(crate) fn on_want_chunks(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        pairs: &[u8],
        has_others: bool,
    ) -> Result<(), Fault> {
        let (fetch, is_folder_open) = (&self.files.transfers.fetch, self.files.is_open());
        let view = serving::View { replica: &self.replica, fetch, is_folder_open };
        let taken = self.files.uploads.on_want_chunks(cx, &view, &mut self.links, from, pairs, has_others);
        self.serve(cx);
        taken
    }

    fn serve(&mut self, cx: &mut Context) {
        for action in self.files.uploads.take_actions() {
            match action {
                Action::Read(read) => self.tell_folder(cx, read),
                Action::Refuse { to, id, is_busy } => self.refuse_chunk(cx, to, id, is_busy),
            }
        }
    }

    /// Refuses a chunk. The refusal uses the lane of summaries, so that a later summary cannot
    /// overtake it. That summary may show that the chunk is here now.
    fn refuse_chunk(&mut self, cx: &mut Context, to: NodeId, id: [u8; 32], is_busy: bool) {
        let mine = self.summary();
        summaries::send_pending(cx, &self.replica, &mut self.links, to, mine);
        let is_busy = is_busy.then_some(true);
        let message = Message::Chunk { space: self.id.into(), id: id.into(), data: None, is_busy };
        self.links.send(cx, to, Lane::Control, &message);
    }
}

/// Takes the folder's concerns. A file that may be damaged is no copy from now on.
fn take_concerns(space: &mut Space, cx: &mut Context, paths: BTreeMap<RelPath, Concern>) {
    space.files.set_concerns(cx, paths);
    space.count_altered(cx.now);
}

/// Gets the chunks that the folder lacks for a path.
fn fetch_needed(space: &mut Space, cx: &mut Context, path: &RelPath, mut chunks: Vec<ChunkRef>) {
    if space.files.groups.is_inner(path) {
        let own = Vec::from_iter(chunks.iter().filter_map(|it| Some((*it, made(cx, &space.id, &it.id)?))));
        chunks.retain(|chunk| own.iter().all(|(made, _)| made != chunk));
        space.files.hand_over(cx, own);
    }
    space.files.want_chunks(&space.tree, path, &chunks);
    if !chunks.is_empty() {
        groups::take_back_if_alone(space, cx, path);
    }
}

/// Ends the damage of files that need no fetch, since they are deleted or not kept here. The folder names no
/// version for them, so the tree takes them for gone.
fn tend_damage(space: &mut Space, cx: &mut Context) {
    for path in &Vec::from_iter(space.files.concerned(&[Concern::Damaged]).into_iter().cloned()) {
        if space.tree.node(path).is_some_and(PathNode::has_nothing_left) {
            let deleted = space.file_view().superseded(cx, path);
            space.tree.set_on_disk(path, deleted);
        } else if space.tree.is_elsewhere(path) && !space.freeing.has_jobs() {
            let mut parts = space.tree.selection().clone();
            parts.set(path, true);
            space.tree.select(parts);
            space.keep_settings(cx);
        }
    }
}
