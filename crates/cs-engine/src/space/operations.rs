//! Checks, judges, stores and applies operations that arrive (NODE-10).
//!
//! An operation takes effect if its signature is right, and everything that it names is here. Its
//! clock must be above the clocks of the operations that it names, and the control graph must call
//! it valid. There are three other outcomes:
//!
//! - It names something that is not here: it waits in memory (`waiting`).
//! - Nothing can ever make it valid: it is refused and not stored.
//! - A revocation or a fork put it in quarantine: it is stored, and does not count.
//!
//! A new statement can change the verdict on stored operations. [`Space::rebuild`] then judges and
//! applies all of them again.

use std::time::Duration;

use cs_identity::control::{OpFacts, Verdict};
use cs_identity::{OpId, Signed, Unverified};
use cs_store::Operation;

use crate::context::Context;
use crate::documents::Documents;
use crate::fault::Fault;
use crate::files::tree::Head;
use crate::replica::body::Body;
use crate::space::Space;
use cs_folder::{Content, FileVersion};

const REBUILD_AFTER: Duration = Duration::from_secs(1);

/// The result of taking an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// It was stored, and applied if it counts.
    New,
    /// It was already here.
    Known,
    /// It waits for something that it names.
    Held,
}

impl Space {
    /// Checks and takes an operation, and everything that waited for it.
    pub(crate) fn take_operation(&mut self, cx: &mut Context, bytes: &[u8]) -> Result<Taken, Fault> {
        self.take_operations(cx, [bytes]).pop().unwrap_or(Ok(Taken::Known))
    }

    /// Checks and takes many operations. Their signatures are verified as a batch. Returns a result
    /// for each that was not known.
    pub(crate) fn take_operations<'a>(
        &mut self,
        cx: &mut Context,
        all: impl IntoIterator<Item = &'a [u8]>,
    ) -> Vec<Result<Taken, Fault>> {
        let (mut new, mut results) = (Vec::new(), Vec::new());
        for bytes in all {
            match cx.store.unverified(bytes) {
                Some(operation) if self.replica.knows(&operation.id()) => {}
                Some(operation) => new.push(operation),
                None => results.push(Err(Fault::Malformed)),
            }
        }
        if !new.is_empty() {
            let verified = Unverified::verify_all(new).into_iter();
            results.extend(verified.map(|it| self.take_verified(cx, &it.map_err(|_| Fault::Malformed)?)));
        }
        results
    }

    fn take_verified(&mut self, cx: &mut Context, operation: &Signed<Operation>) -> Result<Taken, Fault> {
        let id = operation.id();
        if self.replica.members.is_own(&operation.author) {
            self.forgot_past();
        }
        let taken = self.admit_operation(cx, operation)?;
        if taken == Taken::New {
            self.changed(cx.now);
            self.release(cx, id)?;
        }
        Ok(taken)
    }

    pub(crate) fn release(&mut self, cx: &mut Context, arrived: OpId) -> Result<(), Fault> {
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
        if operation.space != self.id {
            return Err(Fault::OtherSpace);
        }
        if self.replica.knows(&operation.id()) {
            // It came twice in one message, or it had waited for an earlier one of that message.
            return Ok(Taken::Known);
        }
        if let Some(missing) = self.first_missing(operation) {
            return self.hold(operation, missing);
        }
        let mut previous = None;
        let named = operation.deps.iter().chain(&operation.backlink);
        for dep in named.filter(|dep| self.replica.operations.contains(dep.as_bytes())) {
            let earlier = self.replica.stored_operation(cx, dep).ok_or(Fault::Disk)?;
            if earlier.clock >= operation.clock || earlier.document != operation.document {
                return Err(Fault::Inconsistent);
            }
            if operation.backlink == Some(*dep) {
                previous = Some(earlier.facts(*dep));
            }
        }
        self.keep_operation(cx, operation, previous.as_ref(), None)?;
        Ok(Taken::New)
    }

    /// Judges an operation, stores it and applies it. Everything that it names must be here.
    /// `previous` is the operation that its backlink names. `body` is its content, if that is
    /// already known.
    pub(crate) fn keep_operation(
        &mut self,
        cx: &mut Context,
        operation: &Signed<Operation>,
        previous: Option<&OpFacts>,
        body: Option<Body>,
    ) -> Result<(), Fault> {
        let facts = operation.facts(operation.id());
        let verdict = self.replica.verdict(&facts);
        match verdict {
            // Everything that it names is here, so a verdict that is still pending can never be
            // decided.
            Verdict::Pending => return Err(Fault::Inconsistent),
            Verdict::Quarantined(reason) if reason.is_final() => return Err(Fault::Forbidden),
            Verdict::Quarantined(_) | Verdict::Valid => {}
        }
        self.seen.doubt_from(operation.clock, &self.id, cx);
        cx.store.stage_operation(operation)?;
        self.note_stored(cx, operation);
        if self.replica.note_in_log(previous, &facts) {
            // Operations after the fork may have been applied already.
            self.seen.doubt_from(0, &self.id, cx);
            self.rebuild_soon(cx);
        }
        self.note_early(cx, operation);
        let verdict = if self.replica.logs.is_odd(&facts) {
            if self.replica.members.is_own(&operation.author) {
                self.replica.members.spare_keys.look_at = Some(cx.now);
            }
            self.replica.verdicts(cx, std::slice::from_ref(operation))[&operation.id()]
        } else {
            verdict
        };
        if verdict == Verdict::Valid {
            cx.note_change(self, || self.replica.operation_entry(operation, body.as_ref()));
        } else if self.replica.is_frozen(operation, verdict) {
            self.vouch_soon(cx);
        }
        self.apply(operation, verdict, body);
        Ok(())
    }

    fn note_stored(&mut self, cx: &mut Context, operation: &Signed<Operation>) {
        self.replica.operations.insert(*operation.id().as_bytes());
        self.replica.recent.note(operation);
        self.note_in_scope(cx, operation);
        cx.observe(&self.replica.members.device_of(&operation.author), operation.clock);
    }

    /// Returns the first thing that the operation names and that is not here.
    fn first_missing(&self, operation: &Operation) -> Option<OpId> {
        let data = operation.deps.iter().chain(&operation.backlink);
        let lacking = data.copied().find(|dep| {
            !self.replica.operations.contains(dep.as_bytes()) && !self.replica.fates.may_be_gone(dep)
        });
        lacking.or_else(|| {
            operation
                .control_heads
                .iter()
                .copied()
                .find(|head| self.replica.members.graph.get(head).is_none())
        })
    }

    fn hold(&mut self, operation: &Signed<Operation>, missing: OpId) -> Result<Taken, Fault> {
        let held = self.replica.waiting.hold(operation.id(), operation.bytes().to_vec(), missing);
        if held { Ok(Taken::Held) } else { Err(Fault::Flood) }
    }

    /// Notes an operation of another device that is dated more than a day ahead. If it counted now,
    /// it would win every conflict until that date.
    fn note_early(&mut self, cx: &Context, operation: &Signed<Operation>) {
        if cx.is_future(operation.clock) && !self.replica.members.is_own(&operation.author) {
            self.replica.early.insert(operation.id());
        }
    }

    /// Applies the operations that were dated ahead and no longer are: their time has come, or this
    /// device's clock was corrected.
    pub(crate) fn take_early(&mut self, cx: &mut Context) {
        let is_due =
            |id: &OpId| cx.store.operation(id).is_none_or(|operation| !cx.is_future(operation.clock));
        let due: Vec<OpId> = self.replica.early.iter().filter(|id| is_due(id)).copied().collect();
        if !due.is_empty() {
            self.replica.early.retain(|id| !due.contains(id));
            self.rebuild(cx);
            self.changed(cx.now);
            self.settle(cx);
        }
    }

    /// Plans the endorsement of an operation of a forked log, unless it deletes a file.
    fn note_frozen(&mut self, operation: &Signed<Operation>, body: Option<Body>) {
        let body = body.or_else(|| self.replica.open_body(operation));
        if matches!(body, Some(Body::File(file)) if file.content == Content::Deleted) {
            return;
        }
        self.tree.note_forked(operation.id());
        self.vouching.documents.insert(operation.document);
    }

    /// Applies a stored operation if it counts. `body` is its content, if that is already known.
    pub(crate) fn apply(&mut self, operation: &Signed<Operation>, verdict: Verdict, body: Option<Body>) {
        if self.replica.fates.is_replaced(&operation.id()) {
            return;
        }
        if self.replica.early.contains(&operation.id()) {
            return self.documents.leave_out(operation);
        }
        if verdict == Verdict::Pending {
            // A damaged log lost a statement that this operation names. It is judged when the
            // statement is back.
            self.replica.is_unjudged = true;
            self.documents.leave_out(operation);
            self.replica.sealed.push(operation.id());
            return;
        }
        if verdict != Verdict::Valid {
            self.tree.pass_over(operation.id(), &operation.deps);
            if self.replica.is_frozen(operation, verdict) {
                self.note_frozen(operation, body);
            }
            self.documents.pass_over(operation);
            return;
        }
        let Some(body) = body.or_else(|| self.replica.open_body(operation)) else {
            // A keeper has no documents, and needs no memory for them.
            if !self.replica.keys.is_empty() {
                self.documents.leave_out(operation);
            }
            self.replica.sealed.push(operation.id());
            return;
        };
        match body {
            Body::File(version) => {
                let Some(replaced) =
                    self.pruning.replaced_by(&self.replica, &self.tree, operation, &version.path)
                else {
                    return;
                };
                self.tree.set_access(operation.id(), &operation.deps, version.access());
                self.tree.set_rollback(&version.path, version.is_rollback().then(|| operation.id()));
                let FileVersion { path, content, .. } = version;
                self.projection.make_room_for_file(&self.documents, &self.files, &path);
                let author = self.replica.members.device_of(&operation.author);
                let head = Head { id: operation.id(), author, clock: operation.clock, content };
                self.tree.add(&path, &replaced, head);
            }
            Body::Json { path, change } => self.documents.add(&path, operation, &change),
        }
    }

    /// Schedules judging all operations again in a second. After a fork, hundreds of operations may
    /// call this, and one run is enough for all of them.
    pub(crate) fn rebuild_soon(&mut self, cx: &Context) {
        self.rebuild_at.get_or_insert(cx.now + REBUILD_AFTER);
    }

    /// Judges and applies all stored operations again. The cost grows with the history of the
    /// space.
    pub(crate) fn rebuild(&mut self, cx: &Context) {
        let on_disk = self.tree.take_on_disk();
        // The versions that these paths wait for may no longer count.
        self.files.doubt_versions();
        self.documents = Documents::default();
        self.projection.doubt_all();
        self.replica.sealed.clear();
        self.pruning.forget_gaps();
        self.replica.is_unjudged = false;
        self.rebuild_at = None;
        self.vouching.documents.clear();
        let odd = self.replica.odd_verdicts(cx);
        for operation in cx.store.locations(&self.id).iter().filter_map(|at| cx.store.operation_at(at)) {
            self.apply(&operation, self.replica.judge(&odd, &operation), None);
        }
        self.show_drafts();
        self.projection.render_void(cx, &self.replica, &self.tree);
        for (path, versions) in on_disk {
            self.tree.set_on_disk(&path, versions);
        }
        // A fork may have made endorsements or spare keys void.
        self.vouch_soon(cx);
        self.replica.members.spare_keys.look_at.get_or_insert(cx.now + REBUILD_AFTER);
    }

    /// Loads a space from the store when the node starts.
    pub(crate) fn load(&mut self, cx: &mut Context) {
        for statement in cx.store.statements(&self.id) {
            self.replica.control.insert(*statement.id().as_bytes());
            // The graph holds back statements that come too early. It accepted all of these before.
            let _ = self.replica.members.graph.insert(statement);
        }
        self.take_keys(cx);
        self.load_spare_keys(cx);
        self.load_scope(cx);
        self.pruning.review(cx, &mut self.replica);
        self.note_all_stored(cx, |space, operation, facts| {
            space.apply(operation, space.replica.verdict(facts), None)
        });
        if !self.replica.logs.odd_documents().is_empty() {
            // Verdicts on the operations of an odd log need the whole log.
            self.rebuild(cx);
        } else if !self.vouching.documents.is_empty() {
            self.vouch_soon(cx);
        }
        self.load_signed_drafts(cx);
        self.load_drafts(cx);
    }

    /// Notes all stored operations, and calls `then` for each.
    fn note_all_stored(&mut self, cx: &mut Context, then: impl Fn(&mut Self, &Signed<Operation>, &OpFacts)) {
        let mut last: Option<OpFacts> = None;
        for location in cx.store.locations(&self.id) {
            let Some(operation) = cx.store.operation_at(&location) else { continue };
            self.note_stored(cx, &operation);
            self.note_early(cx, &operation);
            let backlink = operation.backlink.filter(|id| self.replica.operations.contains(id.as_bytes()));
            let stored = || backlink.and_then(|id| Some(self.replica.stored_operation(cx, &id)?.facts(id)));
            let previous = last.filter(|last| Some(last.id) == operation.backlink).or_else(stored);
            let facts = operation.facts(operation.id());
            self.replica.note_in_log(previous.as_ref(), &facts);
            then(self, &operation, &facts);
            last = Some(facts);
        }
    }

    /// Lists the stored operations again, after the history was shortened. The caller must then
    /// review all links, and call [`Self::rebuild`].
    pub(crate) fn list_again(&mut self, cx: &mut Context) {
        (self.replica.operations, self.replica.logs, self.replica.recent) = Default::default();
        self.links.values_mut().for_each(|link| link.overlap = None);
        self.note_all_stored(cx, |_, _, _| {});
    }
}
