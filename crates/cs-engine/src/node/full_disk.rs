//! Keeps the node usable while the disk of the state directory is full (NODE-11).
//!
//! No output may leave the node before the changes that it depends on are on disk. So almost all
//! outputs wait, and the commit is tried again every second. Only these do not wait: answers to
//! read-only requests, refusals, log events, and the end of a session or of the node. The waiting
//! outputs are bounded by [`WAITING_MAX`].

use cs_proto::api::{Call, DhtAsk, Follow, Problem, ProblemCode, Request, Succeed, WithText};

use crate::base::event::Event;
use crate::base::ports::{Effect, Output};
use crate::base::troubles::{Of, Trouble};
use crate::node::{COMMIT_RETRY, Node};

/// Whether a request changes nothing in the store, so that its answer need not wait for a write.
pub(crate) fn is_question(call: &Call) -> bool {
    if let Call::Offers = call {
        return true;
    }
    if let Call::Overwrites(query) = call {
        return !query.accept;
    }
    let (Call::Request(request) | Call::Text(WithText { rest: request, .. })) = call else {
        return matches!(
            call,
            Call::Access(_)
                | Call::Builds { .. }
                | Call::Follow(Follow { code: None, .. })
                | Call::Succeed(Succeed { confirmed: false, .. })
                | Call::Copies(_)
                | Call::Check(_)
                | Call::ContinueCheck(_)
                | Call::LastCopies(_)
                | Call::Past(_)
                | Call::Browse(_)
                | Call::Version(_)
                | Call::Traffic
        );
    };
    match request {
        Request::Status
        | Request::List { .. }
        | Request::Get { .. }
        | Request::Log { .. }
        | Request::Changes { .. }
        | Request::Conflicts { .. }
        | Request::Content { .. }
        | Request::Difference { .. }
        | Request::Arriving { .. }
        | Request::Absent { .. }
        | Request::Layout { .. }
        | Request::Chunk { .. }
        | Request::Who { .. }
        | Request::Devices
        | Request::Doctor { .. }
        | Request::Net
        | Request::ThisDevice
        | Request::Scan { .. }
        | Request::Health
        | Request::HealthOfAll
        | Request::Invitations { .. }
        | Request::Comparison { .. }
        | Request::Logs { .. }
        | Request::Safe { .. }
        | Request::SafeEach { .. }
        | Request::Policies { .. }
        | Request::Arrival { .. }
        | Request::Limits
        | Request::Pauses
        | Request::Purges { .. }
        | Request::HeldDeletions { .. }
        | Request::Read { .. }
        | Request::Stop => true,
        Request::Dht(ask) => !matches!(ask, DhtAsk::Put { .. }),
        _ => false,
    }
}

/// The most outputs that wait for the disk. Above this number, each peer that sends something is
/// disconnected. The peer sends everything again when it reconnects.
const WAITING_MAX: usize = 10_000;

impl Node {
    /// Whether messages of peers are refused, because their effects would only fill the memory.
    pub(crate) fn is_overfull(&self) -> bool {
        self.is_disk_full && self.cx.outbox.len() > WAITING_MAX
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
        let leaves = |effect: &Effect| match effect {
            Effect::Output(output) => {
                matches!(
                    output,
                    Output::Answer { .. } | Output::Event(_) | Output::Close { .. } | Output::Stop
                )
            }
            Effect::Internet(_)
            | Effect::Folder { .. }
            | Effect::Work(_)
            | Effect::SendCompressible { .. } => false,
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
        "Make room on its disk. The change is then saved by itself.",
    )
}

#[cfg(test)]
mod tests {
    //! NODE-11.

    use std::time::Duration;

    use cs_identity::SecretKey;
    use cs_store::{MemDisk, OpenOptions, Store};

    use super::*;
    use crate::base::config::Config;
    use crate::base::ports::Input;
    use crate::node::machine::NodeCore;
    use cs_proto::api::Reply;
    use cs_proto::wire::Message;

    /// Returns a node whose disk is full, and that disk.
    fn full() -> (NodeCore<MemDisk>, MemDisk) {
        let disk = MemDisk::new();
        let (store, _) = Store::open(disk.clone(), OpenOptions::default()).expect("an empty disk");
        let config = Config { unix_ms: 1 << 40, ..Config::default() };
        let secret = SecretKey::from_bytes([1; 32]);
        let mut core = NodeCore::new(config, secret, store, Duration::ZERO, Box::new(|| [7; 32]));
        while core.poll_output().is_some() {}
        disk.set_capacity(Some(0));
        (core, disk)
    }

    fn answer(core: &mut NodeCore<MemDisk>, id: u64) -> Option<Result<Reply, Problem>> {
        let mut answers = std::iter::from_fn(|| core.poll_output()).filter_map(|output| match output {
            Output::Answer { id: answered, result } if answered == id => Some(result),
            _ => None,
        });
        answers.next()
    }

    fn ask(core: &mut NodeCore<MemDisk>, id: u64, request: Request) -> Option<Result<Reply, Problem>> {
        core.handle_input(Duration::from_secs(id), Input::Command { id, request })
            .expect("no peer is concerned");
        answer(core, id)
    }

    fn name(text: &str) -> Request {
        let node = SecretKey::from_bytes([2; 32]).node_id().to_string();
        Request::Name { node, name: Some(text.to_owned()) }
    }

    #[test]
    fn a_full_disk_refuses_commands_and_answers_questions() {
        let (mut core, disk) = full();
        let refused = ask(&mut core, 1, name("anna")).expect("an answer").expect_err("it cannot be written");
        assert_eq!(refused.code, ProblemCode::Disk);
        assert!(matches!(ask(&mut core, 2, Request::Status), Some(Ok(Reply::Status(_)))));
        disk.set_capacity(None);
        assert!(matches!(ask(&mut core, 3, name("berta")), Some(Ok(_))));
    }

    #[test]
    fn outputs_that_wait_for_the_disk_are_bounded() {
        let (mut core, disk) = full();
        assert!(ask(&mut core, 1, name("anna")).expect("an answer").is_err());
        let peer = SecretKey::from_bytes([3; 32]).node_id();
        let addr = ([127, 0, 0, 1], 1).into();
        let now = Duration::from_secs(2);
        let up = Input::SessionUp { session: 5, peer, addr, exporter: [0; 32] };
        core.handle_input(now, up).expect("it did nothing yet");
        // Each request is refused, and each refusal waits in the outbox.
        let redeem = Message::Redeem { invitation: [1; 16], proof: [2; 32], purpose: None }.to_bytes();
        let tell = |core: &mut NodeCore<MemDisk>| {
            let _ = core.handle_input(now, Input::Message { session: 5, peer, bytes: &redeem });
            std::iter::from_fn(|| core.poll_output()).any(|out| matches!(out, Output::Close { session: 5 }))
        };
        let told = (0..2 * WAITING_MAX).position(|_| tell(&mut core));
        assert!(told.is_some_and(|told| told <= WAITING_MAX), "{told:?}");
        disk.set_capacity(None);
        assert!(matches!(ask(&mut core, 3, name("berta")), Some(Ok(_))));
        assert!(!tell(&mut core), "there is room again");
    }

    #[test]
    fn a_node_on_a_full_disk_can_be_stopped() {
        let (mut core, _disk) = full();
        assert!(ask(&mut core, 1, name("anna")).expect("an answer").is_err());
        assert!(matches!(ask(&mut core, 2, Request::Stop), Some(Ok(_))));
        core.handle_timeout(Duration::from_secs(10));
        let mut outputs = std::iter::from_fn(|| core.poll_output());
        assert!(outputs.any(|output| matches!(output, Output::Stop)));
    }
}
