//! Keeps the node usable while the disk of the state directory is full (NODE-11).
//!
//! No output may leave the node before the changes that it depends on are on disk. So almost all
//! outputs wait, and the commit is tried again every second. Only these do not wait: answers to
//! read-only requests, refusals, log events, the end of a session or of the node, and messages to the
//! reader of a backup, which relies on nothing that this node stores. The waiting
//! outputs are bounded by [`WAITING_MAX`].

use cs_proto::api::{Problem, ProblemCode};

use crate::base::event::Event;
use crate::base::ports::{Effect, Output, SessionId};
use crate::base::troubles::{Of, Trouble};
use crate::node::{COMMIT_RETRY, Node};

/// The most outputs that wait for the disk. Above this number, each peer that sends something is
/// disconnected. The peer sends everything again when it reconnects.
const WAITING_MAX: usize = 10_000;

impl Node {
    /// Whether messages of peers are refused, because their effects would only fill the memory.
    pub(crate) fn is_overfull(&self) -> bool {
        self.is_disk_full && self.cx.outbox.len() > WAITING_MAX
    }

    /// Returns the sessions of peers whose key is a recovery key.
    pub(crate) fn readers(&self) -> Vec<SessionId> {
        let keys = self.spaces.values().flat_map(|space| space.replica.members.marked_keys());
        keys.filter_map(|(_, key)| Some(self.peers.get(&key)?.session)).collect()
    }

    /// Handles a failed commit: sets the time of the next attempt, and reports the full disk once.
    pub(crate) fn wait_for_disk(&mut self) {
        self.commit_retry_at.get_or_insert(self.cx.now + COMMIT_RETRY);
        if !std::mem::replace(&mut self.is_disk_full, true) {
            self.cx.trouble(Trouble::Disk, Of::Me);
            self.cx.outbox.event_first(Event::StoreFull);
        }
    }

    /// Returns the oldest output that needs no write. That is a log event, an answer to a read-only
    /// request, a refusal, or the end of a session or of the node. A command that changed something
    /// is answered with an error, since its change is not saved.
    pub(crate) fn poll_without_disk(&mut self) -> Option<Effect> {
        let readers = self.readers();
        let leaves = |effect: &Effect| match effect {
            Effect::Output(Output::Send { session, .. }) | Effect::SendCompressible { session, .. } => {
                readers.contains(session)
            }
            Effect::Output(output) => {
                matches!(
                    output,
                    Output::Answer { .. } | Output::Event(_) | Output::Close { .. } | Output::Stop
                )
            }
            Effect::Internet(_) | Effect::Folder { .. } | Effect::Work(_) | Effect::Store(_) => false,
            Effect::Response { .. } => true,
        };
        Some(match self.cx.outbox.pop_where(leaves)? {
            Effect::Output(Output::Answer { id, result }) if !self.questions.remove(&id) => {
                Effect::Output(Output::Answer { id, result: result.and(Err(not_saved())) })
            }
            Effect::Response { id, result } if !self.questions.remove(&id) => {
                Effect::Response { id, result: result.and(Err(not_saved())) }
            }
            other => other,
        })
    }
}

fn not_saved() -> Problem {
    Problem::new(
        ProblemCode::Disk,
        "cosync cannot write to the state directory, so this change is not saved yet.",
        "Free space on its disk. The change is then saved by itself.",
    )
}
