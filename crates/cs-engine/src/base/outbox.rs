//! The effects that wait to leave the engine, oldest first.
//!
//! No method takes a whole [`Effect`] or [`Output`], since either could be a command that changes a
//! folder. Such a command enters only as the type that [`Gate`] names.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::path::PathBuf;

use cs_folder::Command;
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Problem, Reply, Response};
use cs_transport::net::{Relay, Via};
use cs_transport::wire::Lane;

use crate::base::event::Event;
use crate::base::ports::{CommandId, Effect, InternetStep, Output, SessionId, StoreRequest};
use crate::base::work::Work;

/// Names the only type that becomes a command for a folder. The layer `files` implements this for
/// [`Outbox`], and the compiler refuses a second implementation.
pub(crate) trait Gate {
    type Instruction: Into<Command>;
}

/// The queue of effects. Most methods add the effect of the same name.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    effects: VecDeque<Effect>,
    /// The sessions with stores, whose other end is in the engine too.
    inner_sessions: BTreeSet<SessionId>,
    /// The messages on these sessions.
    inner: Vec<(SessionId, Vec<u8>)>,
}

impl Outbox {
    pub(crate) fn len(&self) -> usize {
        self.effects.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.effects.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Removes the oldest effect that passes a test.
    pub(crate) fn pop_where(&mut self, is_it: impl FnMut(&Effect) -> bool) -> Option<Effect> {
        let at = self.effects.iter().position(is_it)?;
        self.effects.remove(at)
    }

    pub(crate) fn tell_folder(&mut self, space: SpaceId, instruction: <Self as Gate>::Instruction) {
        self.effects.push_back(Effect::Folder { space, command: instruction.into() });
    }

    pub(crate) fn open_folder(&mut self, space: SpaceId, dir: PathBuf, chunk_key: [u8; 32], create: bool) {
        self.push(Output::OpenFolder { space, dir, chunk_key, create });
    }

    pub(crate) fn close_folder(&mut self, space: SpaceId) {
        self.push(Output::CloseFolder { space });
    }

    pub(crate) fn answer(&mut self, id: CommandId, result: Result<Reply, Problem>) {
        self.push(Output::Answer { id, result });
    }

    pub(super) fn respond(&mut self, id: CommandId, result: Result<Response, Problem>) {
        self.effects.push_back(Effect::Response { id, result });
    }

    pub(crate) fn dial(&mut self, peer: NodeId, addrs: Vec<SocketAddr>, via: Vec<Via>) {
        self.push(Output::Dial { peer, addrs, via });
    }

    pub(crate) fn relays(&mut self, relays: Vec<Relay>) {
        self.push(Output::Relays { relays });
    }

    pub(crate) fn send(&mut self, session: SessionId, lane: Lane, bytes: Vec<u8>) {
        match self.inner_sessions.contains(&session) {
            true => self.inner.push((session, bytes)),
            false => self.push(Output::Send { session, lane, bytes }),
        }
    }

    /// Begins or ends a session whose messages stay in the engine.
    pub(crate) fn set_inner(&mut self, session: SessionId, is_inner: bool) {
        _ = if is_inner { self.inner_sessions.insert(session) } else { self.inner_sessions.remove(&session) };
    }

    pub(crate) fn has_inner(&self) -> bool {
        !self.inner.is_empty()
    }

    pub(crate) fn take_inner(&mut self) -> Vec<(SessionId, Vec<u8>)> {
        std::mem::take(&mut self.inner)
    }

    pub(crate) fn store(&mut self, request: StoreRequest) {
        self.effects.push_back(Effect::Store(request.into()));
    }

    pub(crate) fn send_compressible(&mut self, session: SessionId, bytes: Vec<u8>) {
        self.effects.push_back(Effect::SendCompressible { session, bytes });
    }

    pub(crate) fn close(&mut self, session: SessionId) {
        // A store that is slow to answer stays, since each of its requests has a time limit.
        if !self.inner_sessions.contains(&session) {
            self.push(Output::Close { session });
        }
    }

    pub(crate) fn rpc(&mut self, rpc: u64, to: NodeId, addr: SocketAddr, bytes: Vec<u8>) {
        self.push(Output::Rpc { rpc, to, addr, bytes });
    }

    pub(crate) fn rpc_reply(&mut self, token: u64, bytes: Vec<u8>) {
        self.push(Output::RpcReply { token, bytes });
    }

    pub(crate) fn announce(&mut self, codes: Vec<[u8; 8]>) {
        self.push(Output::Announce { codes });
    }

    pub(crate) fn search_lan(&mut self) {
        self.push(Output::SearchLan);
    }

    pub(crate) fn internet(&mut self, step: InternetStep) {
        self.effects.push_back(Effect::Internet(step));
    }

    pub(crate) fn work(&mut self, work: Box<Work>) {
        self.effects.push_back(Effect::Work(work));
    }

    pub(super) fn event(&mut self, event: Event) {
        self.push(Output::Event(event));
    }

    /// Adds an event that leaves before all other effects.
    pub(crate) fn event_first(&mut self, event: Event) {
        self.effects.push_front(Effect::Output(Output::Event(event)));
    }

    pub(crate) fn stop(&mut self) {
        self.push(Output::Stop);
    }

    fn push(&mut self, output: Output) {
        self.effects.push_back(Effect::Output(output));
    }
}
