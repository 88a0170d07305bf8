//! The inputs, outputs and events of [`NodeCore`](crate::NodeCore): plain values that stand
//! for everything outside the core.
//!
//! The driver turns what happens on sockets, folders and the local API into an [`Input`], and
//! carries out each [`Output`]. An [`Event`] is an output that only informs: it becomes a line of
//! the log.

use std::net::SocketAddr;
use std::path::PathBuf;

use cs_dht::Contact;
use cs_folder::{FolderCommand, FolderEvent};
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Problem, Reply, Request, Response};
use cs_transport::net::{Relay, Via};
use cs_transport::wire::{Connect, Lane};

use crate::base::connectivity::Network;
use crate::base::event::Event;
use crate::base::work::Work;

/// The number of a transport session. The driver assigns it.
pub type SessionId = u64;

/// The number of a request on the local API. The driver assigns it.
pub type CommandId = u64;

/// Something that happened outside.
#[derive(Debug)]
pub enum Input<'a> {
    /// A session with an authenticated peer is open.
    SessionUp {
        /// The number of the session. Each session gets a new one.
        session: SessionId,
        /// The peer, whose ID the transport has verified.
        peer: NodeId,
        /// The address from which the peer's packets come.
        addr: SocketAddr,
        /// A secret that only the two ends know. Proofs are bound to it, so they cannot be replayed
        /// in another session.
        exporter: [u8; 32],
    },
    /// A session has ended.
    SessionDown {
        /// The number that [`Input::SessionUp`] gave.
        session: SessionId,
        /// The peer at the other end.
        peer: NodeId,
    },
    /// A connection to a peer could not be made.
    DialFailed {
        /// The peer that was dialled.
        peer: NodeId,
    },
    /// A message from a peer.
    Message {
        /// The session on which it came.
        session: SessionId,
        /// The sender, whose ID the transport has verified.
        peer: NodeId,
        /// The message as it was received.
        bytes: &'a [u8],
    },
    /// A sealed request datagram. The core may answer it with [`Output::RpcReply`].
    RpcRequest {
        /// The sender, whose ID the transport has verified.
        from: NodeId,
        /// The address from which it came.
        addr: SocketAddr,
        /// The request, already decrypted.
        bytes: &'a [u8],
        /// The core repeats it in its reply.
        token: u64,
    },
    /// The answer to an [`Output::Rpc`].
    RpcResponse {
        /// The number of the request.
        rpc: u64,
        /// The sender of the answer.
        from: NodeId,
        /// The answer, already decrypted.
        bytes: &'a [u8],
    },
    /// An [`Output::Rpc`] that was not answered.
    RpcFailed {
        /// The number of the request.
        rpc: u64,
    },
    /// A node seen on the local network.
    LanPeer {
        /// The ID that the node claims. Only a session proves it.
        peer: NodeId,
        /// The addresses on which it listens.
        addrs: Vec<SocketAddr>,
        /// The first 8 bytes of the rendezvous key of each code that can be redeemed there.
        codes: Vec<[u8; 8]>,
    },
    /// A peer reported the address from which our packets reach it.
    AddressObserved {
        /// This node's address as the peer sees it.
        addr: SocketAddr,
    },
    /// The transport's knowledge of the network and of the paths to peers.
    Network(Box<Network>),
    /// The machine is on another network, or was asleep.
    NetworkChanged {
        /// The addresses at which it can be reached now, best first.
        addrs: Vec<SocketAddr>,
    },
    /// An event from a shared folder.
    Folder {
        /// The space it belongs to.
        space: SpaceId,
        /// What happened in the folder.
        event: FolderEvent,
    },
    /// A request on the local API. [`Output::Answer`] answers it.
    Command {
        /// Repeated in the answer.
        id: CommandId,
        /// The request as the client sent it.
        request: Request,
    },
    /// The time of the wall clock: sent at the start, and whenever the clock may have jumped.
    WallClock {
        /// Unix time in milliseconds.
        unix_ms: u64,
    },
}

/// Something to be done outside.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "the type is frozen, so an answer cannot get a box")]
pub enum Output {
    /// Connect with a peer. `SessionUp` or `DialFailed` follows. A second `Dial` to the same peer
    /// adds its addresses to the attempt that runs.
    Dial {
        /// The peer to connect with.
        peer: NodeId,
        /// The addresses to try.
        addrs: Vec<SocketAddr>,
        /// The nodes that can forward a signal to the peer, to set up a connection through NAT.
        via: Vec<Via>,
    },
    /// Use these relays from now on, and no others.
    Relays {
        /// The relays, best first.
        relays: Vec<Relay>,
    },
    /// Send a message.
    Send {
        /// The session on which to send. If it has ended, the message is dropped.
        session: SessionId,
        /// The lane. A message in one lane does not delay those in another.
        lane: Lane,
        /// The encoded message.
        bytes: Vec<u8>,
    },
    /// End a session.
    Close {
        /// The session to end.
        session: SessionId,
    },
    /// Send a sealed request datagram.
    Rpc {
        /// Repeated in the answer.
        rpc: u64,
        /// The receiver.
        to: NodeId,
        /// The address of the receiver.
        addr: SocketAddr,
        /// The request in plaintext. The transport seals it.
        bytes: Vec<u8>,
    },
    /// Answer a sealed request.
    RpcReply {
        /// The token of the request.
        token: u64,
        /// The answer in plaintext. The transport seals it.
        bytes: Vec<u8>,
    },
    /// Announce on the local network which codes can be redeemed here.
    Announce {
        /// The first 8 bytes of the rendezvous key of each code. The list replaces the last one.
        codes: Vec<[u8; 8]>,
    },
    /// Search the local network for nodes now.
    SearchLan,
    /// Open the folder of a space. `FolderEvent::Opened` or `FolderEvent::Failed` follows.
    OpenFolder {
        /// The space whose folder it is.
        space: SpaceId,
        /// The place of the folder on this machine.
        dir: PathBuf,
        /// The key that names the chunks of the space.
        chunk_key: [u8; 32],
        /// Whether to create the directory if it is missing.
        create: bool,
    },
    /// A command for an open folder.
    Folder {
        /// The space it belongs to.
        space: SpaceId,
        /// What the folder must do.
        command: FolderCommand,
    },
    /// Close the folder of a space. Its files stay.
    CloseFolder {
        /// The space whose folder is closed.
        space: SpaceId,
    },
    /// The answer to an [`Input::Command`].
    Answer {
        /// The number of the command.
        id: CommandId,
        /// The reply, or why there is none.
        result: Result<Reply, Problem>,
    },
    /// Something to log.
    Event(Event),
    /// Stop the node.
    Stop,
}

/// Something to be done outside: the successor of [`Output`], which cannot grow.
#[derive(Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "it has the size of the frozen `Output`, its usual variant")]
pub enum Effect {
    /// Any output except [`Output::Folder`].
    Output(Output),
    /// A command for the [`Worker`](cs_folder::Worker) of an open folder.
    Folder {
        /// The space it belongs to.
        space: SpaceId,
        /// What the folder must do.
        command: cs_folder::Command,
    },
    /// A computation to run on another thread. Pass its result to
    /// [`NodeCore::handle_worked`](crate::NodeCore::handle_worked).
    Work(Box<Work>),
    /// Send a message on the bulk lane. The peer also accepts its
    /// [compressed](cs_proto::wire::Compressor) form.
    SendCompressible {
        /// The session with the peer.
        session: SessionId,
        /// The encoded message.
        bytes: Vec<u8>,
    },
    /// The answer to a call, if it is not an [`Output::Answer`].
    Response {
        /// The number of the call.
        id: CommandId,
        /// The answer, or why there is none.
        result: Result<Response, Problem>,
    },
    /// A step by which two devices meet. It comes only after
    /// [`NodeCore::set_internet`](crate::NodeCore::set_internet).
    Internet(InternetStep),
    /// A request to a disk or a bucket. Pass its result to
    /// [`NodeCore::handle_store`](crate::NodeCore::handle_store), also if it fails or takes too long.
    Store(Box<StoreRequest>),
}

/// The fields of [`Effect::Store`].
#[derive(Debug)]
#[non_exhaustive]
pub struct StoreRequest {
    /// Repeated with the result.
    pub number: u64,
    /// The disk or the bucket.
    pub place: cs_objects::Place,
    /// What it is asked.
    pub request: cs_objects::Request,
    /// The most bytes a second, together with all other requests that have a rate in that direction.
    pub rate: Option<u64>,
}

/// A host name has new addresses.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Moved {
    /// The new addresses of a bootstrap node.
    Bootstrap(Contact),
    /// Relays with their new addresses. They replace the relays that differ only in their
    /// addresses.
    Relays(Vec<Relay>),
}

/// Something that the driver must do so that two devices meet. It reports results as
/// [`InternetNews`](crate::InternetNews), with the same `meeting`.
#[derive(Debug)]
#[non_exhaustive]
pub enum InternetStep {
    /// Ask STUN servers for this node's addresses. `Gathered` or `NotStored` must follow.
    Gather {
        /// The number of the meeting.
        meeting: u64,
    },
    /// Begin the next lookups at these nodes of the DHT.
    Know {
        /// Their IDs and addresses, as `Known` has reported them.
        nodes: Vec<([u8; 20], SocketAddr)>,
    },
    /// Store a mutable item (BEP 44). `Stored` or `NotStored` must follow.
    Put {
        /// The number of the meeting.
        meeting: u64,
        /// The secret Ed25519 key of the item.
        key: [u8; 32],
        /// Its sequence number.
        seq: i64,
        /// Its value.
        value: Vec<u8>,
    },
    /// Look a mutable item up. `Read` follows for each value that is found.
    Get {
        /// The number of the meeting.
        meeting: u64,
        /// The secret Ed25519 key of the item.
        key: [u8; 32],
        /// Only values with a higher sequence number are needed.
        after: Option<i64>,
    },
    /// Call [`Endpoint::punch`](cs_transport::net::Endpoint::punch).
    Punch {
        /// The other device.
        peer: NodeId,
        /// The addresses of this device.
        mine: Connect,
        /// The addresses of the other one.
        theirs: Connect,
    },
    /// Leave the DHT until the next `Put` or `Get`.
    Rest,
}
