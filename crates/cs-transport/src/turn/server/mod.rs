//! The server's side of TURN (RFC 8656): allocations, and the data that passes through them. Rules
//! TP-24 to TP-27.

mod allocation;
mod auth;
mod policy;
mod requests;
mod table;
#[cfg(test)]
mod tests;

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeSet, VecDeque};

use cs_identity::NodeId;
use thiserror::Error;

use self::allocation::{Allocation, Bucket};
use self::auth::Nonces;
use self::policy::{allows_ip, allows_port};
use self::table::Table;
use super::{CHANNEL_HEADER, ChannelData, Family, MAX_FRAME, Transport};
use crate::stun::{AttributeKind, Builder, Class, Message, Method, answer_binding, encode_xor_address};
use crate::wire::DecodeError;

pub use self::auth::Accounts;

/// Settings of a [`Server`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// The realm of the users. Keep it short, because every client without credentials gets it.
    /// Default: `cosync`.
    pub realm: String,
    /// Lifetime of an allocation, unless the client requests a longer one. Default: 600 s.
    pub lifetime: Duration,
    /// Longest lifetime that is granted. Default: 3,600 s.
    pub lifetime_max: Duration,
    /// Allocations at a time. Default: 1,024.
    pub allocations_max: usize,
    /// Allocations of one user. Default: 8.
    pub allocations_per_user_max: usize,
    /// Allocations of one IPv4 address or IPv6 /56, because a user can have many names. Default:
    /// 64.
    pub allocations_per_source_max: usize,
    /// Most permissions of one allocation, and most channels. Default: 128.
    pub peers_per_allocation_max: usize,
    /// Bytes a second through one allocation, in both directions together. Default: 4 MiB.
    pub bytes_per_second: u64,
    /// Bytes that may pass at once, above that rate. Default: 4 MiB.
    pub burst_bytes: u64,
    /// Bytes a second through all allocations, and also their burst. Default: 64 MiB.
    pub bytes_per_second_in_all: u64,
    /// Whether peers may be in private networks or on this host, at any port. Default: no.
    pub allow_private: bool,
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self {
            realm: "cosync".to_owned(),
            lifetime: Duration::from_secs(600),
            lifetime_max: Duration::from_secs(3600),
            allocations_max: 1024,
            allocations_per_user_max: 8,
            allocations_per_source_max: 64,
            peers_per_allocation_max: 128,
            bytes_per_second: 4 << 20,
            burst_bytes: 4 << 20,
            bytes_per_second_in_all: 64 << 20,
            allow_private: false,
        }
    }
}

/// Identifies a client by its transport and addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FiveTuple {
    /// UDP or TCP, between client and server.
    pub transport: Transport,
    /// The server's address.
    pub local: SocketAddr,
    /// The client's address.
    pub remote: SocketAddr,
}

/// Identifies an allocation. No ID is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AllocationId(pub(crate) u64);

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send this to a client: a datagram, or the next bytes of a stream.
    Send {
        /// The client.
        to: FiveTuple,
        /// The content.
        bytes: Vec<u8>,
    },
    /// Bind a socket on which peers reach this client, and report it by [`Server::handle_bound`].
    Bind {
        /// The allocation.
        allocation: AllocationId,
        /// Its client. Hosts that can reach `local` should also be able to reach the new address.
        client: FiveTuple,
        /// The family of the address.
        family: Family,
        /// Whether the port must be even.
        even_port: bool,
    },
    /// Close the socket of this allocation.
    Close(AllocationId),
}

/// Why a socket was not bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BindFault {
    /// The host has no address of that family.
    Family,
    /// There is no free port.
    Full,
}

/// Data for a peer, borrowed from the client's message. Send it from the socket of the allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ToPeer<'a> {
    /// The allocation.
    pub allocation: AllocationId,
    /// The destination.
    pub peer: SocketAddr,
    /// The content.
    pub bytes: &'a [u8],
}

/// Why a client's message was refused. Nothing changed except the counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// It is neither STUN nor channel data, or lacks a required attribute.
    #[error("the message is malformed: {0}")]
    Malformed(#[from] DecodeError),
    /// The client has no allocation, or its socket is not bound yet.
    #[error("the client has no allocation")]
    NoAllocation,
    /// The peer has no permission, or may not get one.
    #[error("the peer is not permitted")]
    NotPermitted,
    /// It was dropped, because it exceeds the rate.
    #[error("the data exceeds the rate limit")]
    TooFast,
}

/// Counts of the server. All except `allocations` only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerCounters {
    /// Current allocations.
    pub allocations: usize,
    /// Allocations granted.
    pub granted: u64,
    /// Requests of authenticated users that were refused, because of quotas, rules or errors.
    pub refused: u64,
    /// Requests that were answered by a demand for credentials.
    pub challenged: u64,
    /// Requests with a wrong integrity check.
    pub unauthentic: u64,
    /// Malformed messages.
    pub malformed: u64,
    /// Datagrams that were dropped without a permission.
    pub not_permitted: u64,
    /// Datagrams that were dropped above the rate of an allocation or of all together.
    pub too_fast: u64,
    /// Datagrams that were forwarded, in both directions.
    pub relayed: u64,
    /// Bytes of those datagrams.
    pub relayed_bytes: u64,
}

/// A relay for many clients. The caller provides the sockets and the clock.
#[derive(Debug)]
pub struct Server {
    config: ServerConfig,
    accounts: Accounts,
    now: Duration,
    nonces: Nonces,
    table: Table,
    /// The addresses of this host.
    own: BTreeSet<IpAddr>,
    own_ports: BTreeSet<u16>,
    total: Bucket,
    outbox: VecDeque<Output>,
    counters: ServerCounters,
}

impl Server {
    /// `seed`: 32 secret random bytes, which protect the nonces. A realm above 128 bytes is cut.
    #[must_use]
    pub fn new(mut config: ServerConfig, accounts: Accounts, seed: [u8; 32]) -> Self {
        let end = config.realm.floor_char_boundary(128);
        config.realm.truncate(end);
        let total = config.bytes_per_second_in_all;
        Self {
            config,
            accounts,
            now: Duration::ZERO,
            nonces: Nonces::new(seed),
            table: Table::default(),
            own: BTreeSet::new(),
            own_ports: BTreeSet::new(),
            total: Bucket::new(Duration::ZERO, total, total),
            outbox: VecDeque::new(),
            counters: ServerCounters::default(),
        }
    }

    /// Sets the addresses of this host. Nothing is sent to them, except to other allocations.
    pub fn set_own(&mut self, own: impl IntoIterator<Item = IpAddr>) {
        self.own = own.into_iter().map(|ip| ip.to_canonical()).collect();
    }

    /// Sets the ports of this host that are open to everybody, and so also to the relay's clients.
    /// An example is the node's own port. There are none at first.
    pub fn set_own_ports(&mut self, ports: impl IntoIterator<Item = u16>) {
        self.own_ports = ports.into_iter().collect();
    }

    /// Serves only these nodes from now on, in place of [`Accounts::only`]. Other nodes lose their
    /// allocation when they try to renew it.
    pub fn serve_only(&mut self, nodes: BTreeSet<NodeId>) {
        self.accounts.only = Some(nodes);
    }

    /// Undoes [`Self::serve_only`].
    pub(crate) fn serve_all(&mut self) {
        self.accounts.only = None;
    }

    /// Returns whether the server is limited to some nodes, and these are not among them.
    pub(crate) fn are_strangers(&self, nodes: [&NodeId; 2]) -> bool {
        let only = self.accounts.only.as_ref().filter(|only| !only.is_empty());
        only.is_some_and(|only| nodes.iter().all(|node| !only.contains(node)))
    }

    /// Returns whether any user may allocate.
    #[must_use]
    pub fn serves_anybody(&self) -> bool {
        let Accounts { nodes, only, users } = &self.accounts;
        !users.is_empty() || nodes.is_some() && only.as_ref().is_none_or(|only| !only.is_empty())
    }

    /// Returns whether an address belongs to an allocation of this relay.
    #[must_use]
    pub fn is_relayed(&self, addr: SocketAddr) -> bool {
        self.at(addr).is_some()
    }

    /// Returns the allocation at `addr`. It may have been given out under another address of this
    /// host, before the outside address was known.
    fn at(&self, addr: SocketAddr) -> Option<AllocationId> {
        let on = |own: &IpAddr| self.table.at(SocketAddr::new(*own, addr.port()));
        let by_own = || self.own.iter().filter(|own| own.is_ipv4() == addr.is_ipv4()).find_map(on);
        self.table.at(addr).or_else(|| self.own.contains(&addr.ip()).then(by_own)?)
    }

    /// Returns whether any allocation is reached at `ip`. At the outside address, only allocations
    /// can be reached. At the inside ones, all other services of the host can be reached too.
    fn is_relay(&self, ip: IpAddr) -> bool {
        let is_of_family = |own: &&IpAddr| own.is_ipv4() == ip.is_ipv4();
        let by_own = || self.own.iter().filter(is_of_family).any(|own| self.table.is_relay(*own));
        let is_outside = self.own.contains(&ip) && allows_ip(ip, false);
        self.table.is_relay(ip) || (is_outside && by_own())
    }

    fn is_own_service(&self, peer: SocketAddr) -> bool {
        self.own.contains(&peer.ip()) && self.own_ports.contains(&peer.port())
    }

    /// Handles a datagram or a stream's message from a client. Returns the data if it is for a
    /// peer.
    ///
    /// # Errors
    /// [`PeerFault`]. Nothing changed except the clock and the counters.
    pub fn handle_input<'a>(
        &mut self,
        now: Duration,
        from: FiveTuple,
        input: &'a [u8],
    ) -> Result<Option<ToPeer<'a>>, PeerFault> {
        self.tick(now);
        let taken = self.take_input(from, input);
        match taken {
            Err(PeerFault::Malformed(_) | PeerFault::NoAllocation) => self.counters.malformed += 1,
            Err(PeerFault::NotPermitted) => self.counters.not_permitted += 1,
            Err(PeerFault::TooFast) => self.counters.too_fast += 1,
            Ok(_) => {}
        }
        taken
    }

    /// Handles a datagram of a peer on the socket of an allocation. Appends the message for the
    /// client to `out`, and returns the client. Returns `None` if the datagram is dropped, because
    /// it has no permission or exceeds the rate.
    #[must_use]
    pub fn handle_peer(
        &mut self,
        now: Duration,
        allocation: AllocationId,
        peer: SocketAddr,
        bytes: &[u8],
        out: &mut Vec<u8>,
    ) -> Option<FiveTuple> {
        self.tick(now);
        let (now, peer) = (self.now, SocketAddr::new(peer.ip().to_canonical(), peer.port()));
        let allocation = self.table.get_mut(allocation)?;
        if !allocation.permits(now, peer.ip()) {
            self.counters.not_permitted += 1;
            return None;
        }
        if !(allocation.bucket.admit(now, bytes.len()) && self.total.admit(now, bytes.len())) {
            self.counters.too_fast += 1;
            return None;
        }
        let start = out.len();
        wrap(now, allocation, peer, bytes, out)?;
        let client = allocation.client;
        if client.transport == Transport::Tcp && out.len() - start > MAX_FRAME {
            out.truncate(start);
            return None;
        }
        self.counters.relayed += 1;
        self.counters.relayed_bytes += bytes.len() as u64;
        Some(client)
    }

    /// Reports the result of [`Output::Bind`], with the address as peers know it.
    pub fn handle_bound(
        &mut self,
        now: Duration,
        allocation: AllocationId,
        bound: Result<SocketAddr, BindFault>,
    ) {
        self.tick(now);
        self.bound(allocation, bound);
    }

    /// Ends the allocation of a client after its stream has ended.
    pub fn handle_gone(&mut self, now: Duration, client: FiveTuple) {
        self.tick(now);
        if let Some(id) = self.table.id_of(&client) {
            self.end(id);
        }
    }

    /// Does what is due. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.tick(now);
        while let Some((_, id)) = self.table.first_deadline().filter(|(at, _)| *at <= self.now) {
            self.end(id);
        }
    }

    /// Returns the next deadline. After [`Self::handle_timeout`], it is later than `now`. `None`
    /// means never.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.table.first_deadline().map(|(at, _)| at)
    }

    /// Returns the oldest output. `None` means that there is nothing to do.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    /// Returns the counts.
    #[must_use]
    pub fn counters(&self) -> ServerCounters {
        ServerCounters { allocations: self.table.len(), ..self.counters }
    }

    /// Returns whether this client has an allocation.
    #[must_use]
    pub fn has_allocation(&self, client: &FiveTuple) -> bool {
        self.table.of(client).is_some()
    }

    fn tick(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    fn end(&mut self, id: AllocationId) {
        if self.table.remove(id).is_some() {
            self.outbox.push_back(Output::Close(id));
        }
    }

    fn take_input<'a>(&mut self, from: FiveTuple, input: &'a [u8]) -> Result<Option<ToPeer<'a>>, PeerFault> {
        if input.first().is_some_and(|first| first & 0xc0 == 0x40) {
            let data = ChannelData::from_bytes(input)?;
            let allocation = self.table.of(&from).ok_or(PeerFault::NoAllocation)?;
            let peer = allocation.of_channel(self.now, data.channel).ok_or(PeerFault::NotPermitted)?;
            return self.pass_on(from, peer, data.bytes);
        }
        let message = Message::from_bytes(input)?;
        if message.fingerprint() == Some(false) {
            return Err(PeerFault::Malformed(DecodeError::OutOfRange));
        }
        match (message.class(), message.method()) {
            (Class::Indication, Method::SEND) => {
                let attribute = |kind| message.attribute(kind).ok_or(DecodeError::Truncated);
                let peer = attribute(AttributeKind::XOR_PEER_ADDRESS)?.xor_address(&message)?;
                let bytes = attribute(AttributeKind::DATA)?.value;
                self.pass_on(from, SocketAddr::new(peer.ip().to_canonical(), peer.port()), bytes)
            }
            // It only keeps the mappings of NATs open.
            (Class::Indication, Method::BINDING) => Ok(None),
            (Class::Request, Method::BINDING) => {
                let answer = answer_binding(&message, from.remote).ok_or(DecodeError::OutOfRange)?;
                self.outbox.push_back(Output::Send { to: from, bytes: answer });
                Ok(None)
            }
            (Class::Request, _) => {
                self.serve(from, &message);
                Ok(None)
            }
            _ => Err(PeerFault::Malformed(DecodeError::UnknownKind)),
        }
    }

    fn pass_on<'a>(
        &mut self,
        from: FiveTuple,
        peer: SocketAddr,
        bytes: &'a [u8],
    ) -> Result<Option<ToPeer<'a>>, PeerFault> {
        let now = self.now;
        let (id, allocation) = self.table.of_mut(&from).ok_or(PeerFault::NoAllocation)?;
        let relayed = allocation.relayed.ok_or(PeerFault::NoAllocation)?;
        if !allocation.permits(now, peer.ip()) {
            return Err(PeerFault::NotPermitted);
        }
        if !(allocation.bucket.admit(now, bytes.len()) && self.total.admit(now, bytes.len())) {
            return Err(PeerFault::TooFast);
        }
        if let Some(other) = self.at(peer) {
            // The peer is another client of this relay, so no socket is needed.
            let mut out = Vec::new();
            if let Some(to) = self.handle_peer(now, other, relayed, bytes, &mut out) {
                self.outbox.push_back(Output::Send { to, bytes: out });
            }
            return Ok(None);
        }
        let private = self.config.allow_private;
        let is_own = self.own.contains(&peer.ip()) || self.is_relay(peer.ip());
        if (is_own && !private && !self.is_own_service(peer)) || !allows_port(peer.port(), private) {
            return Err(PeerFault::NotPermitted);
        }
        self.counters.relayed += 1;
        self.counters.relayed_bytes += bytes.len() as u64;
        Ok(Some(ToPeer { allocation: id, peer, bytes }))
    }
}

/// Returns `None` if the data does not fit into a message.
fn wrap(
    now: Duration,
    allocation: &Allocation,
    peer: SocketAddr,
    bytes: &[u8],
    out: &mut Vec<u8>,
) -> Option<()> {
    if let Some(channel) = allocation.channel(now, peer) {
        out.reserve(CHANNEL_HEADER + bytes.len() + 3);
        out.extend_from_slice(&ChannelData::header(channel, bytes.len())?);
        out.extend_from_slice(bytes);
        if allocation.client.transport == Transport::Tcp {
            out.resize(out.len() + bytes.len().next_multiple_of(4) - bytes.len(), 0);
        }
        return Some(());
    }
    // An indication has no answer, so its transaction need not be secret.
    let transaction = [0; 12];
    let message = Builder::new(Class::Indication, Method::DATA, transaction)
        .attribute(AttributeKind::XOR_PEER_ADDRESS, &encode_xor_address(peer, &transaction))
        .attribute(
            AttributeKind::DATA,
            bytes.get(..bytes.len().min(65_000)).filter(|cut| cut.len() == bytes.len())?,
        )
        .finish();
    out.extend_from_slice(&message);
    Some(())
}
