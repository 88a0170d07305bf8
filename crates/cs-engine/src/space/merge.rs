//! Connects [`merging`](crate::files::merging) with the folder, the peers and the history of a space.

use cs_folder::{ChunkId, Content, FileVersion, RelPath};
use cs_identity::OpId;
use cs_merge::json;
use serde_json::{Map, Value};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::base::work::Worked;
use crate::files::FolderState;
use crate::files::merging::beside::{Naming, beside, other_sides};
use crate::files::merging::questions::patience;
use crate::files::merging::rules::{self, Rules};
use crate::files::merging::{Action, Outcome, Question, View, following};
use crate::files::reasons::Intent;
use crate::files::versions::lineage;
use crate::replica::replication::summaries::for_link;
use crate::space::Space;

impl Space {
    /// Begins to merge new and changed conflicts, and continues the merges that are due.
    pub(crate) fn merge_conflicts(&mut self, cx: &mut Context) {
        self.answer_questions(cx);
        self.read_rules(cx);
        self.merging.begin_round(cx.now);
        if !self.allows(cx, Intent::Merge) {
            return self.merging.suspend(&mut self.tree);
        }
        self.move_followers(cx);
        self.wake_parked(cx);
        for path in self.tree.take_disputed() {
            match self.with_planner(cx, |planner| planner.wait(Intent::Merge, &path)) {
                Some(wait) => self.files.park_conflict(cx.now, &mut self.tree, &path, wait),
                None => self.merging.examine(cx, &View { replica: &self.replica, tree: &self.tree }, path),
            }
        }
        for path in self.merging.due(cx.now) {
            let view = View { replica: &self.replica, tree: &self.tree };
            if let Some(action) = self.merging.advance(cx, &view, &path) {
                self.act_for_merge(cx, action);
            }
        }
    }

    /// Moves the versions that must follow a rename.
    fn move_followers(&mut self, cx: &mut Context) {
        // After a list has broken off, the other peers may lack the same rest.
        let is_alone = self.merging.following.dirs.has_new() && self.replica.members.is_alone(cx);
        let can_tell = is_alone || !self.links.is_empty() && !self.files.moves.halves.may_come();
        let is_level = (self.merging.following.dirs.has_new() && can_tell).then(|| {
            let mine = self.summary();
            is_alone || self.links.values().any(|link| link.is_in_sync(&for_link(mine, link)))
        });
        self.merging.following.enter_dirs(cx.now, &self.tree, is_level);
        for _ in 0..following::ROUND {
            let view = View { replica: &self.replica, tree: &self.tree };
            let Some(writes) = self.merging.following.examine_next(cx, &view, &self.files) else {
                break;
            };
            // If a write fails, the version stays under the old name.
            writes.into_iter().for_each(|(version, deps)| _ = self.repeat(cx, version, deps));
        }
        self.merging.following.end_round(cx.now);
    }

    /// Takes a computed merge.
    pub(crate) fn on_worked(&mut self, cx: &mut Context, worked: Worked) {
        let view = View { replica: &self.replica, tree: &self.tree };
        if let Some(action) = self.merging.take_worked(cx, &view, worked) {
            self.act_for_merge(cx, action);
        }
        self.settle(cx);
    }

    fn act_for_merge(&mut self, cx: &mut Context, action: Action) {
        match action {
            Action::Read(ids) => self.read_own_chunks(cx, ids),
            Action::Work(work) => cx.outbox.work(work),
            Action::Place(file) => self.place(cx, Intent::Merge, vec![file]),
            Action::Examine(path) => self.tree.dispute(path),
            Action::Write { version, deps, keeps_others } => {
                let path = version.path.clone();
                let is_safe =
                    !keeps_others || self.keep_others(cx, &path, &version.content, Naming::ById).is_ok();
                let id = if is_safe { self.repeat(cx, version.as_merge(), deps.clone()).ok() } else { None };
                self.merging.note_written(cx.now, path, deps, id);
            }
        }
    }

    /// Writes the operation for a merge that the folder has placed. Returns `false` if the folder
    /// was not placing a merge of these versions.
    pub(crate) fn announce_merge(&mut self, cx: &mut Context, path: &RelPath, versions: &[OpId]) -> bool {
        let Some(action) = self.merging.note_placed(&self.tree, path, versions) else { return false };
        self.act_for_merge(cx, action);
        true
    }

    /// Takes a chunk that was read here or came from another device. `None` means that it was not
    /// found.
    pub(crate) fn take_read_chunk(&mut self, cx: &mut Context, id: &ChunkId, data: Option<&[u8]>) {
        if self.questions.chunks.take(cx, &mut self.files.transfers.fetch, id, data) {
            self.files.transfers.offer_soon();
        }
        let (mut wanted, ready) = self.merging.take_chunk(id, data);
        wanted.extend(self.questions.take_chunk(id, data));
        wanted.extend(self.files.groups.take_chunk(id, data));
        for (version, chunk) in &wanted {
            self.files.transfers.fetch.want(*version, &[*chunk]);
        }
        if !wanted.is_empty() {
            self.ask_for_chunks(cx);
        }
        for path in ready {
            let view = View { replica: &self.replica, tree: &self.tree };
            if let Some(action) = self.merging.merge(cx, &view, &path) {
                self.act_for_merge(cx, action);
            }
        }
        self.give_up_lost(cx);
    }

    /// Gives up the merges and questions that wait for chunks which nobody has.
    pub(crate) fn give_up_lost(&mut self, cx: &mut Context) {
        self.merging.give_up_lost(cx, &self.tree, &self.links, &self.files);
        self.files.groups.end_readings(cx.now, &self.links, &self.files.transfers.fetch);
        self.answer_questions(cx);
    }

    /// Reads the contents that a question needs, and then answers its command.
    pub(crate) fn ask_question(&mut self, cx: &mut Context, question: Question) {
        let ids = self.questions.push(question);
        self.read_for_questions(cx, ids);
    }

    /// Reads the chunks again that questions wait for, after the folder has opened or failed.
    pub(super) fn resume_questions(&mut self, cx: &mut Context) {
        self.read_for_questions(cx, self.questions.sought().collect());
    }

    pub(crate) fn read_for_questions(&mut self, cx: &mut Context, ids: Vec<ChunkId>) {
        match self.files.state {
            _ if ids.is_empty() => self.answer_questions(cx),
            FolderState::Opening => {}
            FolderState::Scanning | FolderState::Ready => self.read_own_chunks(cx, ids),
            // A device without a folder asks the others for all chunks.
            FolderState::None | FolderState::Failed(_) => {
                ids.iter().for_each(|id| self.take_read_chunk(cx, id, None))
            }
        }
    }

    fn answer_questions(&mut self, cx: &mut Context) {
        review_chunk_reads(self, cx);
        let fetch = has_source(self).then_some(&self.files.transfers.fetch);
        for (id, outcome) in self.questions.take_ended(cx.now, &self.links, &self.neighbours, fetch) {
            match outcome {
                Outcome::Answer(result) => cx.outbox.answer(id, *result),
                Outcome::Json(asked, texts) => {
                    self.project(cx, |it, cx, view| it.answer_json(cx, view, id, *asked, &texts))
                }
            }
        }
    }

    /// Writes a version for a content from another place. It is taken back if that content is nowhere.
    /// The content gets no more readers than it had.
    pub(crate) fn repeat(
        &mut self,
        cx: &mut Context,
        version: FileVersion,
        deps: Vec<OpId>,
    ) -> Result<OpId, Fault> {
        if version.content.size() == 0 {
            // This may supersede only another side than the one that the folder waits for.
            let path = version.path.clone();
            let written = self.write(cx, version, deps);
            self.files.unplaced.note_change(cx, crate::files::View::new(&self.tree, &self.replica), &path);
            return written;
        }
        if self.tree.selection().keeps(&version.path) {
            self.files.unplaced.note(cx, &self.id, &version);
        }
        let had =
            || lineage(cx, &self.replica, &self.tree, &version.path).find(|it| it.content == version.content);
        let may_be_private = self.tree.has_private() && version.access().is_none();
        let access = may_be_private.then(had).flatten().map(|it| self.tree.access(&it.id));
        let version = match access.filter(|access| *access > self.tree.inherited_access(&deps)) {
            Some(access) => version.with_access(access),
            None => version,
        };
        self.write(cx, version, deps)
    }

    /// Gives a file of its own to each side of a conflict that differs from `chosen`. Returns the
    /// names of these files.
    pub(crate) fn keep_others(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        chosen: &Content,
        naming: Naming,
    ) -> Result<Vec<String>, Fault> {
        let others = other_sides(&self.tree, path, chosen).into_iter();
        let kept = others.map(|other| {
            let device = cx.called(&self.replica.members.device_of(&other.author));
            let is_free = |it: &RelPath| {
                is_unused(self, it) || self.tree.node(it).is_some_and(|it| it.shows(&other.content))
            };
            match naming.readable(cx, path, (&device, other.unix_ms()), is_free) {
                Some(readable) => keep_at(self, cx, path, readable, other.content),
                None => self.keep_beside(cx, path, &other.id, other.content),
            }
        });
        kept.map(|path| Ok(format!("`{}`", show(&path?)))).collect()
    }

    /// Writes a content to a new file next to `path`, named after its version. Returns the new
    /// path.
    pub(crate) fn keep_beside(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: &OpId,
        content: Content,
    ) -> Result<RelPath, Fault> {
        keep_at(self, cx, path, beside(path, version)?, content)
    }

    /// Edits the document with the merge rules and the named moments. Returns `false` if nothing changed.
    pub(crate) fn change_rules(
        &mut self,
        cx: &mut Context,
        edit: impl FnOnce(&mut Map<String, Value>),
    ) -> Result<bool, Fault> {
        let path = rules::document();
        let value = match self.documents.entry(&path) {
            Some(_) => json::from_document(&self.documents.document(cx, &self.replica, &path)?.to_json()),
            None => Value::Null,
        };
        let mut value = if let Value::Object(members) = value { members } else { Map::new() };
        edit(&mut value);
        let value = json::to_document(&value.into()).ok_or(Fault::TooLarge)?;
        let changed = self.put(cx, &path, &(&value).into())?;
        self.settle(cx);
        Ok(changed)
    }

    /// Reads the rules again if they have changed. Conflicts that did not merge are then tried
    /// again.
    pub(crate) fn read_rules(&mut self, cx: &Context) {
        let path = rules::document();
        let clock = self.documents.entry(&path).map_or(0, |entry| entry.clock);
        if clock == self.merging.rules().clock() {
            return;
        }
        // A document that cannot be read counts as empty.
        let value = self
            .documents
            .document(cx, &self.replica, &path)
            .map(|document| json::from_document(&document.to_json()));
        self.merging.set_rules(&mut self.tree, Rules::read(&value.unwrap_or_default(), clock));
        self.files.old_versions.age_max = None;
    }
}

/// Whether no file or document ever had this path.
pub(super) fn is_unused(space: &Space, path: &RelPath) -> bool {
    space.tree.node(path).is_none() && space.documents.entry(path).is_none()
}

/// Writes a side of `path` to a file beside it, which is as private as the most private side.
fn keep_at(
    space: &mut Space,
    cx: &mut Context,
    path: &RelPath,
    beside: RelPath,
    content: Content,
) -> Result<RelPath, Fault> {
    let sides = space.tree.node(path).into_iter().flat_map(|node| node.heads());
    let access = sides.map(|side| space.tree.access(&side.id)).max().unwrap_or_default();
    let node = space.tree.node(&beside);
    let deps = node.map(|node| node.winning()).unwrap_or_default();
    if !node.is_some_and(|node| node.shows(&content)) {
        space.repeat(cx, FileVersion::new(beside.clone(), content).with_access(access), deps)?;
    }
    Ok(beside)
}

/// Refuses the chunks that clients wait for in vain.
pub(crate) fn review_chunk_reads(space: &mut Space, cx: &mut Context) {
    // The stand-in of the store ends this wait (NODE-140).
    if space.keepers.stores.any(|store| store.outage.is_some()) {
        space.questions.chunks.prolong(cx.now);
    }
    let fetch = has_source(space).then_some(&space.files.transfers.fetch);
    space.questions.chunks.review(cx, fetch, || patience(&space.links, &space.neighbours));
}

fn has_source(space: &Space) -> bool {
    !space.links.is_empty() || !space.keepers.disks.is_empty()
}
