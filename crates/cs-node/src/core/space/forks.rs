//! Endorses the content of forked logs, so that it is not lost (NODE-19). The code also calls this
//! *vouching*.
//!
//! A log forks when two machines use one key, or when a machine was restored to an older state.
//! Every node then freezes the log where the two histories diverge (NODE-13), and nothing after
//! that point counts by itself. Another writer can make an operation count again by endorsing it.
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

use cs_identity::control::{Action, MAX_STATEMENTS, Reason, Verdict};
use cs_identity::{NodeId, OpId, Rights, SecretKey};

use crate::core::commands::counted;
use crate::core::context::Context;
use crate::core::space::{Body, Space};
use crate::folder::Content;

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
    /// How many operations it could not endorse, since the space has [`MOST`] statements.
    left_out: u64,
    /// Until when an endorsement by a connected writer is awaited.
    awaited_until: Duration,
}

impl Space {
    /// Plans this node's turn, after an operation of a forked log arrived.
    pub(crate) fn vouch_soon(&mut self, cx: &Context) {
        let writers = self.members_without_spare_keys().filter(|(_, rights)| rights.contains(Rights::WRITE));
        let mut writers: Vec<NodeId> = writers.map(|(who, _)| who).collect();
        writers.sort_unstable();
        if let Some(turn) = writers.iter().position(|who| *who == cx.me) {
            self.vouching.at.get_or_insert(cx.now + TURN * (turn as u32 + 1));
        }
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
        if !self.may_sign(cx) {
            self.vouching.at = Some(cx.now + LOOK_AGAIN_AFTER);
            return;
        }
        let keys = self.stating_keys(cx);
        let with_key = |(author, operation): (NodeId, OpId)| {
            let is_own = self.is_own(&author);
            let may_endorse =
                |key: &&SecretKey| key.node_id() != author && !(is_own && key.node_id() == cx.me);
            // Without a spare key, this is tried again once a manager has admitted one.
            Some((keys.iter().find(may_endorse)?, operation))
        };
        let frozen: Vec<(&SecretKey, OpId)> = self.last_frozen(cx).into_iter().filter_map(with_key).collect();
        let room = MOST.saturating_sub(self.graph.len());
        self.vouching.left_out = frozen.len().saturating_sub(room) as u64;
        for (key, operation) in frozen.iter().take(room.min(BATCH)) {
            if self.state_by(cx, key, Action::Endorse { operation: *operation }).is_err() {
                // Another writer may endorse the operation. This device tries again when the next
                // operation arrives.
                return;
            }
        }
        self.vouching.at = (frozen.len().min(room) > BATCH).then_some(cx.now + PAUSE);
    }

    /// Notes that another writer is endorsing operations, and postpones this node's turn.
    pub(crate) fn let_others_vouch(&mut self, cx: &Context) {
        if self.vouching.at.take().is_some() {
            self.vouch_soon(cx);
        }
        self.await_endorsements(cx);
    }

    /// Returns the notice that some edits of a forked log will never count. `None` if all will.
    pub(crate) fn fork_notice(&self) -> Option<String> {
        let edits = counted(self.vouching.left_out, "edit", "edits");
        (self.vouching.left_out > 0).then(|| {
            format!(
                "A device was copied or set back, and too much was changed on it: other devices do not get {edits}. \
                 `cosync log PATH` lists the versions of a file, and `cosync restore` shares one."
            )
        })
    }

    /// Returns the frozen operations to endorse, with their authors. These are all changes of JSON
    /// documents, and the last content of each branch of a file.
    fn last_frozen(&self, cx: &Context) -> Vec<(NodeId, OpId)> {
        let odd = self.odd_verdicts(cx);
        let mut last = Vec::new();
        for document in self.logs.odd_documents() {
            let mut replaced: BTreeSet<OpId> = BTreeSet::new();
            // From the newest to the oldest, so that an operation comes before those that it
            // replaces.
            for operation in cx.store.document(&self.id, &document).into_iter().rev() {
                let id = operation.id();
                let verdict = self.judge(&odd, &operation);
                let (holds_content, replaces) = match self.open_body(&operation) {
                    Some(Body::File(file)) => (file.content != Content::Deleted, true),
                    Some(Body::Json { .. }) => (true, false),
                    None => (false, false),
                };
                let is_open = verdict == Verdict::Quarantined(Reason::Forked) && holds_content;
                let is_replaced = replaced.contains(&id);
                if is_replaced || replaces && (is_open || verdict == Verdict::Valid) {
                    replaced.extend(&operation.deps);
                }
                if is_open && !is_replaced {
                    last.push((operation.author, id));
                }
            }
        }
        last
    }
}
