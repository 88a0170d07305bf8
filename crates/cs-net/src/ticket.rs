//! A node's ID together with the ways to reach it, as bytes and as text.

use core::cmp::Reverse;
use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::str::FromStr;

use cs_dht::Scope;
use cs_identity::NodeId;
use cs_identity::wire::{DecodeError, take_array, take_count, take_node_id, take_u8, take_version, whole};
use cs_transport::net::Via;
use data_encoding::BASE32_NOPAD;

use crate::Error;

const PREFIX: &str = "csnet";
const VERSION: u8 = 1;
/// Addresses of a node. With these limits, a ticket fits into a value of the DHT.
const MAX_ADDRS: usize = 8;
/// Bootstrap nodes of a ticket. The transport asks no more to forward a signal.
pub(crate) const MAX_HOMES: usize = 3;

/// A node's ID, and where to reach it: its addresses, and those of its bootstrap nodes.
///
/// Print it, and parse it on another machine. It is not a secret, and grants nothing. A [`NodeId`]
/// converts into a ticket without addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub(crate) node: Via,
    /// The nodes with which it keeps a session, so that they can forward signals to it.
    pub(crate) homes: Vec<Via>,
}

impl Ticket {
    /// Makes a ticket for a node at known addresses. It keeps eight, and prefers public ones.
    pub fn new(id: NodeId, addrs: impl IntoIterator<Item = SocketAddr>) -> Self {
        let mut kept = Vec::new();
        for addr in addrs.into_iter().map(|addr| SocketAddr::new(addr.ip().to_canonical(), addr.port())) {
            if !kept.contains(&addr) {
                kept.push(addr);
            }
        }
        kept.sort_by_key(|addr| Reverse(Scope::of(addr)));
        kept.truncate(MAX_ADDRS);
        Self { node: Via { node: id, addrs: kept }, homes: Vec::new() }
    }

    /// Returns the ID of the node: its public key.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.node.node
    }

    /// Returns the addresses of the node itself, best first.
    #[must_use]
    pub fn addrs(&self) -> &[SocketAddr] {
        &self.node.addrs
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        put_node(&mut out, &self.node);
        out.push(self.homes.len() as u8);
        self.homes.iter().for_each(|home| put_node(&mut out, home));
        out
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        whole(bytes, |input| {
            take_version(input, VERSION)?;
            let node = take_node(input)?;
            let homes = (0..take_count(input, MAX_HOMES, 33)?).map(|_| take_node(input));
            Ok(Self { node, homes: homes.collect::<Result<_, _>>()? })
        })
    }
}

impl From<NodeId> for Ticket {
    fn from(id: NodeId) -> Self {
        Self::new(id, [])
    }
}

impl From<&Self> for Ticket {
    fn from(ticket: &Self) -> Self {
        ticket.clone()
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", BASE32_NOPAD.encode(&self.to_bytes()).to_ascii_lowercase())
    }
}

impl FromStr for Ticket {
    type Err = Error;

    /// Parses a ticket. White space around it is ignored.
    fn from_str(text: &str) -> Result<Self, Error> {
        let digits = text.trim().strip_prefix(PREFIX).ok_or(Error::InvalidTicket)?.to_ascii_uppercase();
        let bytes = BASE32_NOPAD.decode(digits.as_bytes()).map_err(|_| Error::InvalidTicket)?;
        Self::from_bytes(&bytes).map_err(|_| Error::InvalidTicket)
    }
}

fn put_node(out: &mut Vec<u8>, node: &Via) {
    out.extend(node.node.as_bytes());
    out.push(node.addrs.len() as u8);
    for addr in &node.addrs {
        match addr.ip() {
            IpAddr::V4(ip) => out.extend([4].into_iter().chain(ip.octets())),
            IpAddr::V6(ip) => out.extend([6].into_iter().chain(ip.octets())),
        }
        out.extend(addr.port().to_be_bytes());
    }
}

fn take_node(input: &mut &[u8]) -> Result<Via, DecodeError> {
    let node = take_node_id(input)?;
    let addrs = (0..take_count(input, MAX_ADDRS, 7)?).map(|_| take_addr(input));
    Ok(Via { node, addrs: addrs.collect::<Result<_, _>>()? })
}

fn take_addr(input: &mut &[u8]) -> Result<SocketAddr, DecodeError> {
    let ip = match take_u8(input)? {
        4 => IpAddr::from(take_array::<4>(input)?),
        6 => IpAddr::from(take_array::<16>(input)?),
        _ => return Err(DecodeError::Unsupported),
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes(take_array(input)?)))
}
