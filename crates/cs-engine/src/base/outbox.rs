//! The effects that wait to leave the engine, oldest first.
//!
//! No method takes a whole [`Effect`] or [`Output`], since either could be a command that changes a
//! folder. Such a command enters only as the type that [`Gate`] names.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::PathBuf;

use cs_folder::Command;
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Problem, Reply, Response};
use cs_transport::net::{Relay, Via};
use cs_transport::wire::Lane;

use crate::base::event::Event;
use crate::base::ports::{CommandId, Effect, InternetStep, Output, SessionId};
use crate::base::work::Work;

/// Names the only type that becomes a command for a folder. The layer `files` implements this for
/// [`Outbox`], and the compiler refuses a second implementation.
pub(crate) trait Gate {
    type Instruction: Into<Command>;
}

/// The queue of effects. Most methods add the effect of the same name.
#[derive(Debug, Default)]
pub(crate) struct Outbox(VecDeque<Effect>);

impl Outbox {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<Effect> {
        self.0.pop_front()
    }

    /// Removes the oldest effect that passes a test.
    pub(crate) fn pop_where(&mut self, is_it: impl FnMut(&Effect) -> bool) -> Option<Effect> {
        let at = self.0.iter().position(is_it)?;
        self.0.remove(at)
    }

    pub(crate) fn tell_folder(&mut self, space: SpaceId, instruction: <Self as Gate>::Instruction) {
        self.0.push_back(Effect::Folder { space, command: instruction.into() });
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
        self.0.push_back(Effect::Response { id, result });
    }

    pub(crate) fn dial(&mut self, peer: NodeId, addrs: Vec<SocketAddr>, via: Vec<Via>) {
        self.push(Output::Dial { peer, addrs, via });
    }

    pub(crate) fn relays(&mut self, relays: Vec<Relay>) {
        self.push(Output::Relays { relays });
    }

    pub(crate) fn send(&mut self, session: SessionId, lane: Lane, bytes: Vec<u8>) {
        self.push(Output::Send { session, lane, bytes });
    }

    pub(crate) fn send_compressible(&mut self, session: SessionId, bytes: Vec<u8>) {
        self.0.push_back(Effect::SendCompressible { session, bytes });
    }

    pub(crate) fn close(&mut self, session: SessionId) {
        self.push(Output::Close { session });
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
        self.0.push_back(Effect::Internet(step));
    }

    pub(crate) fn work(&mut self, work: Box<Work>) {
        self.0.push_back(Effect::Work(work));
    }

    pub(super) fn event(&mut self, event: Event) {
        self.push(Output::Event(event));
    }

    /// Adds an event that leaves before all other effects.
    pub(crate) fn event_first(&mut self, event: Event) {
        self.0.push_front(Effect::Output(Output::Event(event)));
    }

    pub(crate) fn stop(&mut self) {
        self.push(Output::Stop);
    }

    fn push(&mut self, output: Output) {
        self.0.push_back(Effect::Output(output));
    }
}
