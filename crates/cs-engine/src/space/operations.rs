//! Stores the operations that the replica accepts, and applies them to files and documents.

use std::time::Duration;

use cs_folder::{Content, Departure, FileVersion};
use cs_identity::control::{OpFacts, Reason, Verdict};
use cs_identity::{OpId, Signed};
use cs_store::{Location, Operation};

use crate::base::changes::event_of;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::Documents;
use crate::files::tree::Head;
use crate::files::{View, orphans};
use crate::history::entries;
use crate::replica::Body;
use crate::replica::operations::Taken;
use crate::space::guests::{bridge, overtaking, present};
use crate::space::{Space, checkpoint};

const REBUILD_AFTER: Duration = Duration::from_secs(1);

impl Space {
    /// Loads a space from the store when the node starts.
    pub(super) fn load(&mut self, cx: &mut Context) {
        load_statements(self, cx);
        self.checkpoints.is_doubtful = false;
        let tail = checkpoint::restore(self, cx);
        let is_restored = tail.is_some();
        replay(self, cx, tail);
        if is_restored {
            checkpoint::audit(self, cx);
        }
        if !is_restored || orphans::were_there(cx, &self.id) {
            self.files.old_versions.doubt();
        }
        checkpoint::unload(self);
        self.replica.unread.load_declined(cx, &self.id);
        self.replica.load_signed_drafts(cx);
        for draft in self.replica.stored_drafts(cx) {
            cx.observe(&self.replica.members.me, draft.clock);
            self.show_draft(draft);
        }
    }

    pub(super) fn note_all_stored(&mut self, cx: &mut Context) {
        note_each(self, cx, cx.store.locations(&self.id), |_, _, _| {});
    }

    /// Checks and takes operations, and everything that waited for them. Returns a result for each
    /// that was not known.
    pub(super) fn take_operations<'a>(
        &mut self,
        cx: &mut Context,
        all: impl IntoIterator<Item = &'a [u8]>,
    ) -> Vec<Result<Taken, Fault>> {
        let verified = self.replica.verify_new(cx, all);
        let take = |operation: Result<Signed<Operation>, Fault>| {
            let operation = &operation?;
            let id = operation.id();
            if self.replica.members.is_own(&operation.author) {
                self.signer.forgot_past();
            }
            let taken = self.admit_operation(cx, operation)?;
            if taken == Taken::New {
                self.changed(cx.now);
                self.release(cx, id)?;
                bridge::replace_old_copy(cx, self, operation);
            }
            Ok(taken)
        };
        verified.into_iter().map(take).collect()
    }

    /// Takes the operations that waited for an operation or a statement.
    pub(super) fn release(&mut self, cx: &mut Context, arrived: OpId) -> Result<(), Fault> {
        let mut fault = Ok(());
        let mut arrived = vec![arrived];
        while let Some(id) = arrived.pop() {
            for bytes in self.replica.waiting.release(&id) {
                // These bytes were verified before they were held.
                let Some(held) = cx.store.unverified(&bytes) else { continue };
                let operation = held.assume_verified();
                let id = operation.id();
                match self.admit_operation(cx, &operation) {
                    Ok(Taken::New) => arrived.push(id),
                    Ok(_) => {}
                    Err(e) => fault = Err(e),
                }
            }
        }
        fault
    }

    fn admit_operation(&mut self, cx: &mut Context, operation: &Signed<Operation>) -> Result<Taken, Fault> {
        let taken = self.replica.triage(operation)?;
        if taken == Taken::New {
            let previous = self.replica.check_past(cx, operation)?;
            self.keep_operation(cx, operation, previous.as_ref(), None)?;
        }
        Ok(taken)
    }

    /// Judges an operation, stores it and applies it. Everything that it names must be here.
    /// `previous` is the operation that its backlink names. `body` is its content, if that is
    /// already known.
    pub(super) fn keep_operation(
        &mut self,
        cx: &mut Context,
        operation: &Signed<Operation>,
        previous: Option<&OpFacts>,
        mut body: Option<Body>,
    ) -> Result<(), Fault> {
        let facts = operation.facts(operation.id());
        let verdict = self.replica.judge_new(&facts)?;
        self.seen.doubt_from(operation.clock, &self.id, cx);
        cx.store.stage_operation(operation)?;
        self.keepers.note_stored(cx.now, operation.id());
        self.note_stored(cx, operation);
        if self.replica.note_in_log(previous, &facts) {
            // Operations after the fork may have been applied already.
            self.seen.doubt_from(0, &self.id, cx);
            self.rebuild_soon(cx);
        }
        self.replica.note_early(cx, operation);
        let verdict = if self.replica.logs.is_odd(&facts) {
            if self.replica.members.is_own(&operation.author) {
                self.signer.check_keys_now(cx);
            }
            self.replica.verdicts(cx, std::slice::from_ref(operation))[&operation.id()]
        } else {
            verdict
        };

        if verdict == Verdict::Valid {
            body = body.or_else(|| self.replica.open_body(operation));
            if let Some(Body::File(version)) = &body {
                let is_own = self.replica.members.is_own(&operation.author);
                self.moved.parts.note(self.tree.selection(), version, operation.clock, is_own);
            }
            if body.as_ref().is_some_and(present::needs_earlier) {
                self.replica.unread.want_again(operation.document);
            }
            let event = event_of(cx, &self.name, || {
                entries::operation_entry(&self.replica, operation, body.as_ref())
            });
            match (event, &body) {
                (Some((event, _)), Some(Body::File(file))) => self.arrivals.hold(file.path.clone(), event),
                (Some((event, span)), _) => cx.changes.add(event, span),
                (None, _) => {}
            }
        } else if self.replica.is_frozen(operation, verdict) {
            self.signer.endorse_soon(cx, &self.replica);
        }
        if self.holes.fill(&operation.id()) {
            // The tree takes versions only in their order.
            self.rebuild_soon(cx);
        }
        let path = body.as_ref().filter(|_| self.guest_share.place().is_some()).map(|it| it.path().clone());
        self.apply(operation, verdict, body);
        if let Some(path) = path {
            overtaking::note(cx, self, &path);
        }
        Ok(())
    }

    fn note_stored(&mut self, cx: &mut Context, operation: &Signed<Operation>) {
        self.replica.index(cx, operation);
        if !self.replica.scope.wanted.covers(operation) {
            self.widen(cx, [operation.path.clone()]);
        }
        self.links.note_in_overlaps(operation);
    }

    /// Applies the operations that were dated ahead and no longer are: their time has come, or this
    /// device's clock was corrected.
    pub(crate) fn take_early(&mut self, cx: &mut Context) {
        if self.replica.release_early(cx) {
            self.rebuild(cx);
            self.changed(cx.now);
            self.settle(cx);
        }
    }

    /// Applies a stored operation if it counts. `body` is its content, if that is already known.
    pub(super) fn apply(&mut self, operation: &Signed<Operation>, verdict: Verdict, body: Option<Body>) {
        if self.replica.prune_list.is_replaced(&operation.id()) {
            return;
        }
        if self.replica.early.contains(&operation.id()) {
            return self.documents.leave_out(operation);
        }
        if verdict == Verdict::Pending {
            // A damaged log lost a statement that this operation names. It is judged when the
            // statement is back.
            self.documents.leave_out(operation);
            self.replica.note_unjudged(operation.id());
            return;
        }
        if self.sources.is_some() && self.replica.is_frozen(operation, verdict) {
            // A reader cannot wait for the endorsement that the next writer will sign.
            self.tree.note_forked(operation.id());
        } else if verdict != Verdict::Valid {
            self.checkpoints.reread(operation.document);
            self.tree.pass_over(operation.id(), &operation.deps);
            if self.replica.is_frozen(operation, verdict) {
                self.note_frozen(operation, body);
            } else if matches!(verdict, Verdict::Quarantined(Reason::Revoked | Reason::ChainVoid))
                && let Some(body) = body.or_else(|| self.replica.open_body(operation))
                && let Some(path) = self.tree.left_behind.note(&self.replica, operation, body)
            {
                self.tree.mention(&path);
            }
            self.documents.pass_over(operation);
            return;
        }
        let Some(body) = body.or_else(|| self.replica.open_body(operation)) else {
            // A keeper has no documents, and needs no memory for them.
            if !self.replica.keys.is_empty() {
                self.documents.leave_out(operation);
                self.replica.unread.note(operation);
            }
            self.replica.sealed.push(operation.id());
            return;
        };
        self.tree.left_behind.note_redone(&self.replica, operation, body.path());
        match body {
            Body::File(version) => {
                let Some(replaced) =
                    self.pruning.replaced_by(&self.replica, &self.tree, operation, &version.path)
                else {
                    return;
                };
                let replaced = self.replica.unread.with_readable(replaced);
                self.tree.set_access(operation.id(), &operation.deps, version.access());
                self.tree.set_noticed(operation.id(), &version);
                self.tree.set_rollback(&version.path, version.is_rollback().then(|| operation.id()));
                let author = self.replica.members.device_of(&operation.author);
                note_marks(self, operation, &version);
                let (path, content) = (&version.path, version.content.clone());
                self.projection.make_room_for_file(&self.documents, &self.files, path);
                let head = Head { id: operation.id(), author, clock: operation.clock, content };
                self.files.note_version(&self.tree, &version, &replaced, &head);
                self.keepers.note_changed(path);
                self.tree.add(path, &replaced, head);
                if version.departure().is_some() {
                    self.tree.note_departure(path);
                }
                self.merging.following.note_version(&self.tree, path);
                self.guest_share.note_version(&self.tree, path);
            }
            Body::Json { path, change } => {
                self.checkpoints.reread(operation.document);
                self.documents.add(&path, operation, &change);
            }
        }
    }

    /// Plans the endorsement of an operation of a forked log, unless it deletes a file.
    fn note_frozen(&mut self, operation: &Signed<Operation>, body: Option<Body>) {
        let body = body.or_else(|| self.replica.open_body(operation));
        if matches!(body, Some(Body::File(file)) if file.content == Content::Deleted) {
            return;
        }
        self.tree.note_forked(operation.id());
        self.signer.watch_document(operation.document);
    }

    /// Schedules judging all operations again in a second. After a fork, hundreds of operations may
    /// call this, and one run is enough for all of them.
    pub(super) fn rebuild_soon(&mut self, cx: &Context) {
        self.rebuild_at.get_or_insert(cx.now + REBUILD_AFTER);
    }

    /// Judges and applies all stored operations again. The cost grows with the history of the
    /// space.
    pub(crate) fn rebuild(&mut self, cx: &Context) {
        let before = self.tree.forget_all();
        // The versions that these paths wait for may no longer count.
        self.files.doubt_versions();
        self.guest_share.doubt_versions();
        self.documents = Documents::default();
        self.projection.doubt_all();
        self.replica.forget_sealed();
        self.pruning.forget_gaps();
        self.rebuild_at = None;
        self.signer.forget_frozen();
        let odd = self.replica.odd_verdicts(cx);
        for operation in cx.store.locations(&self.id).iter().filter_map(|at| cx.store.operation_at(at)) {
            self.apply(&operation, self.replica.judge(&odd, &operation), None);
        }
        self.replica.eras.dropped.iter().for_each(|(id, behind)| self.tree.pass_over(*id, behind));
        for (_, draft) in self.replica.drafts.take() {
            self.show_draft(draft);
        }
        self.projection.render_void(cx, &self.replica, &self.tree);
        self.files.unplaced.adopt_returned(cx, View::new(&self.tree, &self.replica), &before);
        for (path, old) in before.iter().filter(|(_, old)| !old.on_disk.is_empty()) {
            self.tree.copy_disk(&path, old);
            if !self.files.paths.has_download(&path) {
                self.tree.forget_settled(&path);
            }
        }
        // A fork may have made endorsements or spare keys void.
        self.signer.endorse_soon(cx, &self.replica);
        self.signer.check_keys_at(cx.now + REBUILD_AFTER);
    }
}

pub(super) fn load_statements(space: &mut Space, cx: &mut Context) {
    space.replica.load_statements(cx);
    space.replica.take_keys(cx);
    space.replica.load_operation_keys(cx);
    space.rotation.plan(cx, &space.replica, &space.links);
    space.signer.load_spare_keys(cx, &mut space.replica);
    space.replica.load_scope(cx);
    space.replica.load_recovery(cx);
    space.pruning.review(cx, &mut space.replica);
}

/// Applies the tail of a checkpoint, or all stored operations.
pub(super) fn replay(space: &mut Space, cx: &mut Context, tail: Option<Vec<Location>>) {
    let is_tail = tail.is_some();
    let locations = tail.unwrap_or_else(|| cx.store.locations(&space.id));
    note_each(space, cx, locations, |space, operation, facts| {
        space.apply(operation, space.replica.verdict(facts), None);
        // No path waits yet, so none must be woken.
        drop(space.merging.following.take_claimed());
    });
    if space.replica.count_operations() > 0 {
        space.signer.unwatched.note_stored(space.replica.recent.newest());
    }
    if !space.replica.logs.odd_documents().is_empty() || is_tail && !checkpoint::is_regular(space) {
        // Verdicts on the operations of an odd log need the whole log.
        space.rebuild(cx);
    } else if space.signer.has_frozen() {
        space.signer.endorse_soon(cx, &space.replica);
    }
    space.replica.eras.dropped.iter().for_each(|(id, behind)| space.tree.pass_over(*id, behind));
}

/// Rebuilds the list of stored operations. Call this after pruning, or after giving up a lost statement.
pub(super) fn note_all_again(space: &mut Space, cx: &mut Context) {
    space.replica.clear_index();
    space.links.values_mut().for_each(|link| link.overlap = None);
    space.note_all_stored(cx);
}

/// Notes the stored operations that the replica lacks, and calls `then` for each.
fn note_each(
    space: &mut Space,
    cx: &mut Context,
    mut locations: Vec<Location>,
    then: impl Fn(&mut Space, &Signed<Operation>, &OpFacts),
) {
    let mut last: Option<OpFacts> = None;
    locations.reverse();
    while let Some(location) = locations.pop() {
        // The list gives its memory back while the space grows.
        if locations.len() < locations.capacity() / 8 * 7 {
            locations.shrink_to_fit();
        }
        let Some(operation) = cx.store.operation_at(&location) else { continue };
        if space.replica.operations.contains(operation.id().as_bytes()) {
            continue;
        }
        // An operation that damage has taken may come back after those that name it.
        if space.replica.first_missing(&operation).is_some() {
            space.checkpoints.is_doubtful = true;
            if !space.holes.note(cx, &space.replica, &operation) {
                continue;
            }
        }
        space.note_stored(cx, &operation);
        let facts = space.replica.replay(cx, &operation, last);
        then(space, &operation, &facts);
        last = Some(facts);
    }
    space.holes.remove_dangling(cx);
}

/// Passes a version to the features whose state is not in a checkpoint.
pub(super) fn note_marks(space: &mut Space, operation: &Signed<Operation>, version: &FileVersion) {
    let author = space.replica.members.device_of(&operation.author);
    space.files.groups.note(version, (operation.id(), author, operation.clock));
    let is_own = space.replica.members.is_own(&operation.author);
    space.merging.following.dirs.note(&space.tree, version, operation.id(), is_own);
    if space.files.groups.is_concerned(version)
        || matches!(version.departure(), Some((Departure::Dir { .. }, _)))
    {
        space.checkpoints.reread(operation.document);
    }
}
