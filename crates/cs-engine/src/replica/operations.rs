//! Checks and judges operations that arrive (NODE-10).
//!
//! An operation takes effect if its signature is right, and everything that it names is here. Its
//! clock must be above the clocks of the operations that it names, and the control graph must call
//! it valid. There are three other outcomes:
//!
//! - It names something that is not here: it waits in memory (`waiting`).
//! - Nothing can ever make it valid: it is refused and not stored.
//! - A revocation or a fork put it in quarantine: it is stored, and does not count.
//!
//! A new statement can change the verdict on stored operations. The space then judges and
//! applies all of them again.

use cs_identity::control::{OpFacts, Verdict};
use cs_identity::{OpId, Signed, Unverified};
use cs_store::Operation;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::saving::store_ids;

/// With more operations than this, new IDs go to the cache after each `SPILL_EVERY` of them.
const SPILL_FROM: usize = 1 << 18;
const SPILL_EVERY: usize = 1 << 13;

/// The key prefix of `Replica::recovered_until`. The space's ID follows.
const RECOVERED: &[u8] = b"recovered-until/";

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

impl Replica {
    /// Decodes operations, and verifies those that are not known as one batch.
    pub(crate) fn verify_new<'a>(
        &self,
        cx: &Context,
        all: impl IntoIterator<Item = &'a [u8]>,
    ) -> Vec<Result<Signed<Operation>, Fault>> {
        let (mut new, mut results) = (Vec::new(), Vec::new());
        for bytes in all {
            match cx.store.unverified(bytes) {
                Some(operation) if self.knows(&operation.id()) => {}
                Some(operation) => new.push(operation),
                None => results.push(Err(Fault::Malformed)),
            }
        }
        if !new.is_empty() {
            let verified = Unverified::verify_all(new).into_iter();
            results.extend(verified.map(|it| it.map_err(|_| Fault::Malformed)));
        }
        results
    }

    /// Returns whether an operation is known, new, or must wait. In the last case it is held.
    pub(crate) fn triage(&mut self, operation: &Signed<Operation>) -> Result<Taken, Fault> {
        if operation.space != self.id {
            return Err(Fault::OtherSpace);
        }
        if self.knows(&operation.id()) {
            // It came twice in one message, or it had waited for an earlier one of that message.
            return Ok(Taken::Known);
        }
        let Some(missing) = self.first_missing(operation) else { return Ok(Taken::New) };
        let held = self.waiting.hold(operation.id(), operation.bytes().to_vec(), missing);
        if held { Ok(Taken::Held) } else { Err(Fault::Flood) }
    }

    /// Returns the first thing that the operation names and that is not here.
    pub(crate) fn first_missing(&self, operation: &Operation) -> Option<OpId> {
        let lacking = named_by(operation)
            .copied()
            .find(|dep| !self.operations.contains(dep.as_bytes()) && !self.prune_list.may_be_gone(dep));
        lacking.or_else(|| {
            operation.control_heads.iter().copied().find(|head| self.members.graph.get(head).is_none())
        })
    }

    /// Checks an operation against those that it names. Returns the one that its backlink names.
    /// [`Self::first_missing`] must have found none.
    pub(crate) fn check_past(&self, cx: &Context, operation: &Operation) -> Result<Option<OpFacts>, Fault> {
        let mut previous = None;
        let is_here =
            |dep: &&OpId| !self.prune_list.may_be_gone(dep) || self.operations.contains(dep.as_bytes());
        for dep in named_by(operation).filter(is_here) {
            let earlier = self.stored_operation(cx, dep).ok_or(Fault::Disk)?;
            if earlier.clock >= operation.clock || earlier.document != operation.document {
                return Err(Fault::Inconsistent);
            }
            if operation.backlink == Some(*dep) {
                previous = Some(earlier.facts(*dep));
            }
        }
        Ok(previous)
    }

    /// Judges an operation before it is stored. Fails if nothing can ever make it valid.
    pub(crate) fn judge_new(&self, facts: &OpFacts) -> Result<Verdict, Fault> {
        let verdict = self.verdict(facts);
        match verdict {
            // Everything that it names is here, so a verdict that is still pending can never be
            // decided.
            Verdict::Pending => Err(Fault::Inconsistent),
            Verdict::Quarantined(reason) if reason.is_final() => Err(Fault::Forbidden),
            Verdict::Quarantined(_) | Verdict::Valid => Ok(verdict),
        }
    }

    /// Adds a stored operation to the set that is compared with peers, and observes its clock.
    pub(crate) fn index(&mut self, cx: &mut Context, operation: &Signed<Operation>) {
        self.operations.insert(*operation.id().as_bytes());
        if self.operations.len() > SPILL_FROM && self.operations.len().is_multiple_of(SPILL_EVERY) {
            let cache = cx.store.cache(self.id);
            // On a full disk, the IDs stay in memory.
            let _ = self.operations.spill(|ids| store_ids(&cache, ids));
        }
        self.recent.note(operation);
        let latest = self.latest.entry(operation.author).or_default();
        *latest = operation.clock.max(*latest);
        cx.observe(&self.members.device_of(&operation.author), operation.clock);
    }

    /// Notes a stored operation in its log. Passing the one noted `last` often saves a read.
    pub(crate) fn replay(
        &mut self,
        cx: &Context,
        operation: &Signed<Operation>,
        last: Option<OpFacts>,
    ) -> OpFacts {
        self.note_early(cx, operation);
        let backlink = operation.backlink.filter(|id| self.operations.contains(id.as_bytes()));
        let stored = || backlink.and_then(|id| Some(self.stored_operation(cx, &id)?.facts(id)));
        let previous = last.filter(|last| Some(last.id) == operation.backlink).or_else(stored);
        let facts = operation.facts(operation.id());
        self.note_in_log(previous.as_ref(), &facts);
        facts
    }

    /// Forgets which operations are stored, before they are listed again.
    pub(crate) fn clear_index(&mut self) {
        (self.operations, self.logs, self.recent, self.latest) = Default::default();
    }

    /// Notes an operation of another device that is dated more than a day ahead. If it counted now,
    /// it would win every conflict until that date.
    pub(crate) fn note_early(&mut self, cx: &Context, operation: &Signed<Operation>) {
        if cx.is_future(operation.clock)
            && operation.clock > self.recovered_until
            && !self.members.is_own(&operation.author)
        {
            self.early.insert(operation.id());
        }
    }

    /// Lets all operations count until [`Self::end_recovery`]. The clock of their author may have been
    /// ahead, or that of this new machine may be behind.
    pub(crate) fn begin_recovery(&mut self, cx: &mut Context) {
        self.set_recovered_until(cx, u64::MAX);
    }

    pub(crate) fn end_recovery(&mut self, cx: &mut Context) {
        if self.recovered_until == u64::MAX {
            let all = cx.store.locations(&self.id).into_iter().filter_map(|at| cx.store.operation_at(&at));
            let newest = all.map(|operation| operation.clock).max();
            self.set_recovered_until(cx, newest.unwrap_or(0));
        }
    }

    pub(crate) fn load_recovery(&mut self, cx: &Context) {
        self.recovered_until = cx.store.count(&[RECOVERED, self.id.as_bytes()].concat());
    }

    fn set_recovered_until(&mut self, cx: &mut Context, clock: u64) {
        self.recovered_until = clock;
        cx.store.put_local(&[RECOVERED, self.id.as_bytes()].concat(), &clock.to_le_bytes());
    }

    /// Lets the operations count that are no longer dated ahead. Returns whether there were any.
    pub(crate) fn release_early(&mut self, cx: &Context) -> bool {
        let before = self.early.len();
        self.early.retain(|id| cx.store.operation(id).is_some_and(|operation| cx.is_future(operation.clock)));
        self.early.len() < before
    }

    /// Notes an operation that waits for a lost statement.
    pub(crate) fn note_unjudged(&mut self, id: OpId) {
        self.is_unjudged = true;
        self.sealed.push(id);
    }

    pub(crate) fn has_unjudged(&self) -> bool {
        self.is_unjudged
    }

    /// Forgets which operations could not be read or judged, before all are judged again.
    pub(crate) fn forget_sealed(&mut self) {
        self.sealed.clear();
        self.unread.forget_operations();
        self.is_unjudged = false;
    }
}

/// Returns the dependencies of an operation, and its backlink unless that is one of them.
fn named_by(operation: &Operation) -> impl Iterator<Item = &OpId> {
    operation.deps.iter().chain(operation.backlink.iter().filter(|id| !operation.deps.contains(id)))
}
