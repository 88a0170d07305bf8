//! Endorses the content of forked logs, so that it is not lost (NODE-19).
//!
//! A log forks when two machines use one key, or when a machine was restored to an older state.
//! Every node then freezes the log where the two histories diverge (NODE-13), and nothing after
//! that point counts by itself. Another writer can make an operation count again by endorsing it.
//! The same holds for an operation whose grant is void, because the statements of a manager forked.
//!
//! - **Files**: the last version of each branch is endorsed. Both then count, as a conflict.
//! - **Deletions** are not endorsed. Nobody can know which of the two machines meant them.
//! - **JSON documents**: every change is endorsed, since each adds to the others.
//!
//! Writers take turns in the order of their IDs, so that usually only one of them makes the
//! statements. The device whose log forked takes part too, with a spare key (NODE-28), since it may
//! be the only writer.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Content, RelPath};
use cs_identity::control::{DocumentId, Verdict};
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::api::{Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::key::Key;
use crate::base::text::named;
use crate::replica::members::room::{MAX_ENDORSEMENTS, endorsements};
use crate::replica::replication::Links;
use crate::replica::signer::Signer;
use crate::replica::{Body, Replica};

/// The time between the turns of two writers.
const TURN: Duration = Duration::from_secs(2);

/// The wait before this node checks again, if it may not sign yet.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(20);

/// The most endorsements at once, and the pause after them.
const BATCH: usize = 250;
const PAUSE: Duration = Duration::from_millis(1500);

/// The longest wait for an endorsement after another writer has connected.
const PATIENCE: Duration = Duration::from_secs(60);

/// When this node next looks at forked logs.
#[derive(Debug, Default)]
pub(super) struct Endorsement {
    pub(super) at: Option<Duration>,
    /// The documents that have a frozen operation with content.
    documents: BTreeSet<DocumentId>,
    /// The paths whose last edits were still frozen after this node's last turn.
    waiting: BTreeSet<RelPath>,
    /// Until when an endorsement by a connected writer is awaited.
    awaited_until: Duration,
}

/// An operation that counts only once a writer endorses it.
struct Frozen {
    id: OpId,
    author: NodeId,
    path: RelPath,
}

/// One turn of this node to endorse.
pub(crate) struct Turn {
    frozen: Vec<Frozen>,
    /// How many more endorsements may be signed.
    room: usize,
}

impl Turn {
    pub(crate) fn note_endorsed(&mut self, operation: OpId) {
        self.frozen.retain(|frozen| frozen.id != operation);
    }
}

impl Signer {
    /// Notes a document that has a frozen operation with content.
    pub(crate) fn watch_document(&mut self, document: DocumentId) {
        self.endorsement.documents.insert(document);
    }

    /// Forgets the frozen operations, before all operations are judged again.
    pub(crate) fn forget_frozen(&mut self) {
        self.endorsement.documents.clear();
    }

    pub(crate) fn has_frozen(&self) -> bool {
        !self.endorsement.documents.is_empty()
    }

    /// Whether frozen operations are about to be endorsed. Until then, documents lack their changes.
    pub(crate) fn is_endorsing(&self, cx: &Context) -> bool {
        self.has_frozen() && self.endorsement.at.is_some() && cx.now < self.endorsement.awaited_until
    }

    /// Returns the paths whose last edits were still frozen after this node's last turn.
    pub(crate) fn frozen_paths(&self) -> &BTreeSet<RelPath> {
        &self.endorsement.waiting
    }

    /// Plans this node's turn, after an operation was frozen or may have been. Devices that may not
    /// write come last, and only note what waits.
    pub(crate) fn endorse_soon(&mut self, cx: &Context, replica: &Replica) {
        let may_write = replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        let writers =
            replica.members.members_without_spare_keys().filter(|(_, rights)| rights.contains(Rights::WRITE));
        let before = writers.filter(|(who, _)| !may_write || *who < cx.me).count();
        self.endorsement.at.get_or_insert(cx.now + TURN * (before as u32 + 1));
        self.await_endorsements(cx);
    }

    /// Begins the wait for endorsements again: an operation of a forked log has arrived, or a
    /// member has connected.
    pub(crate) fn await_endorsements(&mut self, cx: &Context) {
        self.endorsement.awaited_until = cx.now + PATIENCE;
    }

    /// Notes that another writer is endorsing operations, and postpones this node's turn.
    pub(crate) fn let_others_endorse(&mut self, cx: &Context, replica: &Replica) {
        if self.endorsement.at.take().is_some() {
            self.endorse_soon(cx, replica);
        }
        self.await_endorsements(cx);
    }

    /// Whether a forked edit may still be endorsed soon. While that is so, the edit stays in the
    /// folder.
    pub(crate) fn may_be_endorsed(&self, cx: &Context, links: &Links) -> bool {
        let has_writer = links.values().any(|link| link.rights.contains(Rights::WRITE));
        !has_writer || cx.now < self.endorsement.awaited_until
    }

    /// Begins this node's turn, if it is due and something can be endorsed now.
    pub(crate) fn begin_turn(&mut self, cx: &Context, replica: &Replica) -> Option<Turn> {
        self.endorsement.at.take_if(|at| *at <= cx.now)?;
        let frozen = self.last_frozen(cx, replica);
        self.endorsement.waiting = frozen.iter().map(|frozen| frozen.path.clone()).collect();
        if frozen.is_empty() {
            return None;
        }
        if !self.may_sign(cx, replica) {
            self.endorsement.at = Some(cx.now + LOOK_AGAIN_AFTER);
            return None;
        }
        let room = MAX_ENDORSEMENTS.checked_sub(endorsements(replica) + 1)?.min(BATCH);
        Some(Turn { frozen, room })
    }

    /// Whether no key of this device may endorse one of the operations.
    pub(crate) fn lacks_endorser(&self, cx: &Context, replica: &Replica, turn: &Turn) -> bool {
        let keys = self.endorsing_keys(cx, replica);
        turn.frozen.iter().any(|frozen| endorser(replica, &keys, frozen).is_none())
    }

    /// Returns the operations to endorse in this turn, each with the key that signs.
    pub(crate) fn endorsements(&self, cx: &Context, replica: &Replica, turn: &mut Turn) -> Vec<(OpId, Key)> {
        let keys = self.endorsing_keys(cx, replica);
        let with_key = |frozen: &Frozen| Some((frozen.id, endorser(replica, &keys, frozen)?.clone()));
        let batch: Vec<_> = turn.frozen.iter().filter_map(with_key).take(turn.room).collect();
        turn.room -= batch.len();
        batch
    }

    /// Notes what is still frozen. The next turn is soon if this one was full, or else at `retry_at`.
    pub(crate) fn end_turn(&mut self, cx: &Context, turn: Turn, retry_at: Option<Duration>) {
        self.endorsement.at = if turn.room == 0 { Some(cx.now + PAUSE) } else { retry_at };
        self.endorsement.waiting = turn.frozen.into_iter().map(|frozen| frozen.path).collect();
    }

    /// Names the edits that no writer has endorsed, and says what helps. `None` if there are none.
    pub(crate) fn fork_notice(&self, replica: &Replica) -> Option<Condition> {
        let advice = if !self.endorsement.waiting.is_empty() && endorsements(replica) + 1 >= MAX_ENDORSEMENTS
        {
            "They are too many to be confirmed. `cosync log PATH` lists the versions of a file, and `cosync restore` \
             shares one."
        } else {
            "A connected manager confirms them."
        };
        let paths = Vec::from_iter(&self.endorsement.waiting);
        (!paths.is_empty()).then(|| {
            let what = "A device was copied or restored from a backup, and some edits do not count";
            Condition::new(ConditionKind::ChangesUncounted, format!("{what}: {}.", named(&paths)))
                .with_remedy(advice)
        })
    }

    /// Returns the operations to endorse. These are all frozen changes of JSON documents, and the
    /// last content of each frozen branch of a file.
    fn last_frozen(&self, cx: &Context, replica: &Replica) -> Vec<Frozen> {
        let mut last = Vec::new();
        for document in &self.endorsement.documents {
            let operations = cx.store.document(&replica.id, document);
            let verdicts = replica.verdicts(cx, &operations);
            let mut replaced: BTreeSet<OpId> = BTreeSet::new();
            // From the newest to the oldest, so that an operation comes before those that it
            // replaces.
            for operation in operations.iter().rev() {
                let id = operation.id();
                let (path, holds_content, replaces) = match replica.open_body(operation) {
                    Some(Body::File(file)) => (Some(file.path), file.content != Content::Deleted, true),
                    Some(Body::Json { path, .. }) => (Some(path), true, false),
                    None => (None, false, false),
                };
                let is_open = holds_content && replica.is_frozen(operation, verdicts[&id]);
                let is_replaced = replaced.contains(&id);
                if is_replaced || replaces && (is_open || verdicts[&id] == Verdict::Valid) {
                    replaced.extend(&operation.deps);
                }
                if let Some(path) = path.filter(|_| is_open && !is_replaced) {
                    last.push(Frozen { id, author: operation.author, path });
                }
            }
        }
        last
    }
}

/// Returns one of `keys` that may endorse an operation. The device's own key endorses nothing
/// of this device.
fn endorser<'a>(replica: &Replica, keys: &'a [Key], frozen: &Frozen) -> Option<&'a Key> {
    let is_own = replica.members.is_own(&frozen.author);
    keys.iter().find(|key| key.node_id() != frozen.author && !(is_own && key.node_id() == replica.members.me))
}
