//! Endorses the content of forked logs, so that it is not lost (NODE-19). The code also calls this
//! *vouching*.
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

use cs_identity::control::{Action, DocumentId, MAX_STATEMENTS, Verdict};
use cs_identity::{NodeId, OpId, Rights, SecretKey};

use crate::context::Context;
use crate::replica::Body;
use crate::space::Space;
use crate::space::report::named;
use cs_folder::{Content, RelPath};

/// The time between the turns of two writers.
const TURN: Duration = Duration::from_secs(2);

/// The wait before this node checks again, if it may not sign yet.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(20);

/// Nothing is endorsed in a space with this many statements. Statements are never removed, so an
/// attacker could otherwise fill a space by forking a log on purpose.
const MOST: usize = MAX_STATEMENTS / 4;

/// The most endorsements at once, and the pause after them.
const BATCH: usize = 250;
const PAUSE: Duration = Duration::from_millis(1500);

/// The longest wait for an endorsement after another writer has connected.
const PATIENCE: Duration = Duration::from_secs(60);

/// When this node next looks at forked logs.
#[derive(Debug, Default)]
pub(crate) struct Vouching {
    pub(crate) at: Option<Duration>,
    /// The documents that have a frozen operation with content.
    pub(crate) documents: BTreeSet<DocumentId>,
    /// The paths whose last edits were still frozen after this node's last turn.
    pub(crate) waiting: BTreeSet<RelPath>,
    /// Until when an endorsement by a connected writer is awaited.
    awaited_until: Duration,
}

/// An operation that counts only once a writer endorses it.
struct Frozen {
    id: OpId,
    author: NodeId,
    path: RelPath,
}

impl Space {
    /// Plans this node's turn, after an operation was frozen or may have been. Devices that may not
    /// write come last, and only note what waits.
    pub(crate) fn vouch_soon(&mut self, cx: &Context) {
        let may_write = self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        let writers = self
            .replica
            .members
            .members_without_spare_keys()
            .filter(|(_, rights)| rights.contains(Rights::WRITE));
        let before = writers.filter(|(who, _)| !may_write || *who < cx.me).count();
        self.vouching.at.get_or_insert(cx.now + TURN * (before as u32 + 1));
        self.await_endorsements(cx);
    }

    /// Begins the wait for endorsements again: an operation of a forked log has arrived, or a
    /// member has connected.
    pub(crate) fn await_endorsements(&mut self, cx: &Context) {
        self.vouching.awaited_until = cx.now + PATIENCE;
    }

    /// Whether a forked edit may still be endorsed soon. While that is so, the edit stays in the
    /// folder.
    pub(crate) fn may_be_endorsed(&self, cx: &Context) -> bool {
        let has_writer = self.links.values().any(|link| link.rights.contains(Rights::WRITE));
        !has_writer || cx.now < self.vouching.awaited_until
    }

    /// Endorses the content of forked logs that no other writer has endorsed yet.
    pub(crate) fn vouch(&mut self, cx: &mut Context) {
        if self.vouching.at.is_none_or(|at| at > cx.now) {
            return;
        }
        self.vouching.at = None;
        let mut frozen = self.last_frozen(cx);
        if !frozen.is_empty() {
            self.vouching.at = self.endorse(cx, &mut frozen);
        }
        self.vouching.waiting = frozen.into_iter().map(|frozen| frozen.path).collect();
    }

    /// Endorses a batch of operations, and removes them from the list. Returns when to go on with
    /// the others. `None` if this device can do nothing for them.
    fn endorse(&mut self, cx: &mut Context, frozen: &mut Vec<Frozen>) -> Option<Duration> {
        if !self.may_sign(cx) {
            return Some(cx.now + LOOK_AGAIN_AFTER);
        }
        let mut room = MOST.checked_sub(self.replica.members.graph.len() + 1)?.min(BATCH);
        let mut keys = self.endorsing_keys(cx);
        let mut next = None;
        if frozen.iter().any(|frozen| self.endorser(&keys, frozen).is_none()) {
            next = self.get_spare_key(cx);
            keys = self.endorsing_keys(cx);
        }
        frozen.retain(|frozen| {
            let Some(key) = self.endorser(&keys, frozen).filter(|_| room > 0) else { return true };
            room -= 1;
            self.state_by(cx, key, Action::Endorse { operation: frozen.id }).is_err()
        });
        if room == 0 { Some(cx.now + PAUSE) } else { next }
    }

    /// Returns one of `keys` that may endorse an operation. The device's own key endorses nothing
    /// of this device.
    fn endorser<'a>(&self, keys: &'a [SecretKey], frozen: &Frozen) -> Option<&'a SecretKey> {
        let is_own = self.replica.members.is_own(&frozen.author);
        keys.iter().find(|key| {
            key.node_id() != frozen.author && !(is_own && key.node_id() == self.replica.members.me)
        })
    }

    /// Notes that another writer is endorsing operations, and postpones this node's turn.
    pub(crate) fn let_others_vouch(&mut self, cx: &Context) {
        if self.vouching.at.take().is_some() {
            self.vouch_soon(cx);
        }
        self.await_endorsements(cx);
    }

    /// Names the edits that no writer has endorsed, and says what helps. `None` if there are none.
    pub(crate) fn fork_notice(&self) -> Option<String> {
        let advice = if self.replica.members.graph.len() + 1 >= MOST {
            "They are too many to be confirmed. `cosync log PATH` lists the versions of a file, and `cosync restore` \
             shares one."
        } else {
            "A connected manager confirms them."
        };
        let paths = Vec::from_iter(&self.vouching.waiting);
        (!paths.is_empty()).then(|| {
            format!(
                "A device was copied or set back, and some edits do not count: {}. {advice}",
                named(&paths)
            )
        })
    }

    /// Says that the statements of all managers have forked. Nobody can then admit a key or begin
    /// an epoch, so the space may take no more edits.
    pub(crate) fn no_manager_notice(&self) -> Option<String> {
        let text = "All managers of this space were copied or set back, and can no longer manage it. New edits may \
                    stay on their device. Run `cosync leave --keep-files` on all devices. Then share the folder \
                    again, and join with the folders as they are.";
        let can_manage = |(who, _): (NodeId, Rights)| self.replica.members.managing_grant_of(&who).is_ok();
        (self.replica.members.graph.forks().next().is_some()
            && !self.replica.members.members_without_spare_keys().any(can_manage))
        .then(|| text.to_owned())
    }

    /// Returns the operations to endorse. These are all frozen changes of JSON documents, and the
    /// last content of each frozen branch of a file.
    fn last_frozen(&self, cx: &Context) -> Vec<Frozen> {
        let mut last = Vec::new();
        for document in &self.vouching.documents {
            let operations = cx.store.document(&self.id, document);
            let verdicts = self.replica.verdicts(cx, &operations);
            let mut replaced: BTreeSet<OpId> = BTreeSet::new();
            // From the newest to the oldest, so that an operation comes before those that it
            // replaces.
            for operation in operations.iter().rev() {
                let id = operation.id();
                let (path, holds_content, replaces) = match self.replica.open_body(operation) {
                    Some(Body::File(file)) => (Some(file.path), file.content != Content::Deleted, true),
                    Some(Body::Json { path, .. }) => (Some(path), true, false),
                    None => (None, false, false),
                };
                let is_open = holds_content && self.replica.is_frozen(operation, verdicts[&id]);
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
