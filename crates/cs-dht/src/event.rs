//! Inputs and outputs of a [`Dht`](crate::Dht).

use crate::key::Key;
use crate::trace::Trace;
use crate::wire::{MutableValue, NetworkConfig, PeerRecord, ProviderRecord, StoreRefusal};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;
use cs_identity::{NodeId, Signed};

/// A peer and its addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The peer's public key.
    pub id: NodeId,
    /// Its addresses, best first.
    pub addrs: Vec<SocketAddr>,
}

/// Identifies one request under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RpcId(pub u64);

/// Identifies one lookup or store. Its result arrives as an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LookupId(pub u64);

/// Something that the transport received.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A request of a peer. The transport must have authenticated `from`.
    Request {
        /// The peer that sent it.
        from: NodeId,
        /// The address that it came from.
        addr: SocketAddr,
        /// The request as received. The reply is never longer.
        bytes: &'a [u8],
        /// Chosen by the transport. [`Output::Reply`] repeats it.
        token: u64,
    },
    /// A reply of a peer. The transport must have authenticated `from`.
    Response {
        /// The request that it answers.
        rpc: RpcId,
        /// The peer that sent it.
        from: NodeId,
        /// The reply as received.
        bytes: &'a [u8],
    },
    /// The transport knows that there will be no reply.
    Failed {
        /// The request without reply.
        rpc: RpcId,
    },
}

/// Something that the caller must send or handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a request.
    Request {
        /// Identifies the reply in [`Input::Response`].
        rpc: RpcId,
        /// The peer that must receive it.
        to: NodeId,
        /// The address to send it to.
        addr: SocketAddr,
        /// At most [`MAX_MESSAGE`](crate::wire::MAX_MESSAGE) bytes.
        bytes: Vec<u8>,
    },
    /// Send a reply.
    Reply {
        /// The token of the request.
        token: u64,
        /// The reply, which is never longer than the request.
        bytes: Vec<u8>,
    },
    /// Handle an event.
    Event(Event),
}

/// The cost of a lookup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effort {
    /// The number of requests.
    pub rpcs: u32,
    /// The longest chain of peers in which each named the next.
    pub hops: u8,
    /// The time from the command to the event.
    pub took: Duration,
}

/// A result, or a change that the program should know of.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The node has joined: the peers closest to it have answered.
    Bootstrapped {
        /// Peers in the routing table.
        contacts: usize,
    },
    /// No peer answers any more. The node tries bootstrap peers and known peers until one answers.
    Isolated,
    /// The result of `find_node`.
    Nodes {
        /// The lookup that the command returned.
        lookup: LookupId,
        /// The closest peers that answered, closest first.
        closest: Vec<Contact>,
        /// The cost of the lookup.
        effort: Effort,
    },
    /// The result of `find_peer`.
    Peer {
        /// The lookup that the command returned.
        lookup: LookupId,
        /// The peer that was looked for.
        id: NodeId,
        /// The newest record that was found, if any.
        record: Option<Signed<PeerRecord>>,
        /// The cost of the lookup.
        effort: Effort,
    },
    /// The result of `find_providers`.
    Providers {
        /// The lookup that the command returned.
        lookup: LookupId,
        /// The key that was looked up.
        key: Key,
        /// The newest record found of each publisher.
        records: Vec<Signed<ProviderRecord>>,
        /// The cost of the lookup.
        effort: Effort,
    },
    /// The result of `get`.
    Mutable {
        /// The lookup that the command returned.
        lookup: LookupId,
        /// The key that was looked up.
        key: Key,
        /// The newest value that was found, if any.
        value: Option<Signed<MutableValue>>,
        /// The cost of the lookup.
        effort: Effort,
    },
    /// The result of `get_immutable`.
    Immutable {
        /// The lookup that the command returned.
        lookup: LookupId,
        /// The key that was looked up.
        key: Key,
        /// The value, which hashes to the key.
        value: Option<Vec<u8>>,
        /// The cost of the lookup.
        effort: Effort,
    },
    /// A record was sent to the peers closest to its key, after a command or to renew it.
    Stored {
        /// The lookup that the command returned, or a new one for a renewal.
        lookup: LookupId,
        /// The key of the record.
        key: Key,
        /// The number of peers that hold the record now.
        replicas: usize,
        /// The number of peers that hold a newer record, or a record that a compare-and-swap did
        /// not expect.
        conflicts: usize,
        /// The cost of the lookup.
        effort: Effort,
    },
    /// No peer accepted a record, and most peers gave the reason `why`. [`Event::Stored`] follows.
    /// [`StoreRefusal::Invalid`] means that the clocks differ, since the expiry time is valid by
    /// this node's clock. Check this node's clock.
    StoreRefused {
        /// The lookup of the [`Event::Stored`] that follows.
        lookup: LookupId,
        /// The key of the record.
        key: Key,
        /// The reason that most peers gave.
        why: StoreRefusal,
        /// How many peers gave that reason.
        peers: usize,
    },
    /// A record of this node expires soon. Sign and publish a new one.
    Expiring {
        /// The key of the record.
        key: Key,
        /// When it expires, in milliseconds since 1970.
        expires_unix_ms: u64,
    },
    /// After `leave`, the node has finished. Its neighbours have the records that it held for
    /// others.
    Left,
    /// The steps of a lookup, before the event with its result. Only with `Config::is_traced`.
    Traced(Trace),
    /// A newer network configuration arrived, signed by a known authority. Store it for the next
    /// start.
    NetworkConfig(Signed<NetworkConfig>),
}

/// Counts since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Requests of all kinds, including probes and second attempts.
    pub requests_sent: u64,
    /// Replies received, in time or late.
    pub responses: u64,
    /// Requests whose reply was overdue. Some of them were answered later.
    pub slow: u64,
    /// Requests without a reply.
    pub lost: u64,
    /// Requests answered.
    pub requests_served: u64,
    /// Requests dropped because their source sent too many.
    pub requests_limited: u64,
    /// Records stored for others.
    pub records_stored: u64,
    /// Records that peers asked this node to store, and that it refused.
    pub records_refused: u64,
    /// Lookups started, including refreshes.
    pub lookups: u64,
    /// Gets that found nothing or only peers far apart, and continued over disjoint paths (DHT-24).
    pub escalations: u64,
    /// Stores and gets that covered a whole region, since too many peers were close to the key.
    pub regions: u64,
    /// Records stored together with another record, without a lookup of their own.
    pub swept: u64,
}
