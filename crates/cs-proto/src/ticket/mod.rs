//! Full invitations: a line of text with everything that a device needs to join (NODE-6).

mod paper;
mod recovery;

use std::fmt;
use std::net::SocketAddr;
use std::ops::Deref;
use std::str::FromStr;

use cs_identity::NodeId;
use minicbor::{Decode, Encode};
use zeroize::Zeroizing;

use crate::wire::NamedHub;

pub use paper::{KeyError, PaperKey, TypedKey};
pub use recovery::{RecoveryKey, RecoveryProof};

const PREFIX: &str = "cosync:";
const VERSION: u8 = 1;
const CHECKSUM: usize = 4;

/// Most addresses in an invitation. More would make its QR code hard to read.
pub const MAX_ADDRS: usize = 8;

/// A full invitation. Anybody who reads it can join once, so it must be sent over a trusted
/// channel.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    /// The device that created it. The joiner redeems it there.
    pub inviter: NodeId,
    /// The secret. The joiner must prove that it knows it.
    pub secret: [u8; 16],
    /// Addresses on which the inviter listened.
    pub addrs: Vec<SocketAddr>,
    /// Nodes of the DHT that can find the inviter if its addresses have changed.
    pub bootstrap: Vec<(NodeId, SocketAddr)>,
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket")
            .field("inviter", &self.inviter)
            .field("addrs", &self.addrs)
            .finish_non_exhaustive()
    }
}

/// A [`Ticket`] with its later fields. Older versions read its text as a plain ticket.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TicketWith {
    /// The invitation.
    pub ticket: Ticket,
    /// Whether the devices of its space meet through the BitTorrent DHT.
    pub internet: bool,
    /// Whether this is the line of a server, and leads to no space.
    pub is_server: bool,
    /// The host names of its bootstrap nodes, or of the server.
    pub hosts: Vec<(NodeId, String)>,
}

impl From<Ticket> for TicketWith {
    fn from(ticket: Ticket) -> Self {
        Self { ticket, internet: false, is_server: false, hosts: Vec::new() }
    }
}

impl Deref for TicketWith {
    type Target = Ticket;

    fn deref(&self) -> &Ticket {
        &self.ticket
    }
}

/// Why a text is not an invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TicketError {
    /// It does not begin with `cosync:`.
    #[error("it does not begin with `cosync:`")]
    NotATicket,
    /// Its checksum is wrong: a character was altered, lost or added.
    #[error("a character of it was altered, lost or added")]
    Damaged,
    /// It was made by a newer version.
    #[error("it was made by a newer version of cosync")]
    Newer,
}

#[derive(Encode, Decode)]
struct Body {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    inviter: [u8; 32],
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    secret: [u8; 16],
    #[n(2)]
    addrs: Vec<SocketAddr>,
    #[n(3)]
    bootstrap: Vec<Known>,
    #[n(4)]
    internet: Option<bool>,
    #[n(5)]
    is_server: Option<bool>,
    /// Each with the place of its node: 0 for the inviter, and then those of `bootstrap`.
    #[n(6)]
    hosts: Option<Vec<(u8, String)>>,
}

#[derive(Encode, Decode)]
struct Known {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    id: [u8; 32],
    #[n(1)]
    addr: SocketAddr,
}

impl Ticket {
    /// Returns the public ID of the invitation.
    #[must_use]
    pub fn id(&self) -> [u8; 16] {
        id_of(&self.secret)
    }

    /// Returns the proof that `bearer` knows the secret. It is valid for one session and one
    /// bearer.
    #[must_use]
    pub fn proof(&self, exporter: &[u8; 32], bearer: &NodeId) -> [u8; 32] {
        proof_of(&self.secret, exporter, bearer)
    }
}

/// Returns the public ID of the invitation with this secret.
pub fn id_of(secret: &[u8; 16]) -> [u8; 16] {
    let mut id = [0; 16];
    id.copy_from_slice(&blake3::derive_key("cosync 2026 invitation id", secret)[..16]);
    id
}

/// Returns the proof that `bearer` has the secret. It holds only in the session of `exporter`.
pub fn proof_of(secret: &[u8; 16], exporter: &[u8; 32], bearer: &NodeId) -> [u8; 32] {
    let key = Zeroizing::new(blake3::derive_key("cosync 2026 invitation proof", secret));
    let mut hasher = blake3::Hasher::new_keyed(&key);
    hasher.update(exporter).update(bearer.as_bytes());
    *hasher.finalize().as_bytes()
}

fn checksum(body: &[u8]) -> [u8; CHECKSUM] {
    let mut sum = [0; CHECKSUM];
    sum.copy_from_slice(&blake3::derive_key("cosync 2026 invitation checksum", body)[..CHECKSUM]);
    sum
}

/// Returns lowercase base32 without padding (RFC 4648). It can be read aloud. In upper case, it
/// makes a smaller QR code.
fn base32() -> data_encoding::Encoding {
    let mut spec = data_encoding::Specification::new();
    spec.symbols.push_str("abcdefghijklmnopqrstuvwxyz234567");
    spec.translate.from.push_str("ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    spec.translate.to.push_str("abcdefghijklmnopqrstuvwxyz");
    spec.ignore.push_str(" \t\r\n");
    spec.encoding().expect("the alphabet has 32 symbols")
}

/// Writes a record as text: the prefix, and in base32 the version, the record and a checksum.
fn write_record(
    f: &mut fmt::Formatter<'_>,
    prefix: &str,
    version: u8,
    record: &impl Encode<()>,
) -> fmt::Result {
    let mut bytes = vec![version];
    minicbor::encode(record, &mut bytes).expect("writing to a vector cannot fail");
    let sum = checksum(&bytes);
    bytes.extend_from_slice(&sum);
    write!(f, "{prefix}{}", base32().encode(&bytes))
}

/// Reads a text that `write_record` wrote, and returns the bytes of the record.
fn read_record(text: &str, prefix: &str, version: u8) -> Result<Zeroizing<Vec<u8>>, TicketError> {
    let (head, rest) = text.trim().split_at_checked(prefix.len()).ok_or(TicketError::NotATicket)?;
    if !head.eq_ignore_ascii_case(prefix) {
        return Err(TicketError::NotATicket);
    }
    let bytes = base32().decode(rest.as_bytes()).map_err(|_| TicketError::Damaged)?;
    let (body, sum) = bytes.split_last_chunk::<CHECKSUM>().ok_or(TicketError::Damaged)?;
    if checksum(body) != *sum {
        return Err(TicketError::Damaged);
    }
    match body.split_first().ok_or(TicketError::Damaged)? {
        (found, record) if *found == version => Ok(Zeroizing::new(record.to_vec())),
        _ => Err(TicketError::Newer),
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&TicketWith::from(self.clone()), f)
    }
}

impl fmt::Display for TicketWith {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes =
            || std::iter::once(&self.inviter).chain(self.bootstrap.iter().take(MAX_ADDRS).map(|it| &it.0));
        let place =
            |(id, host): &(NodeId, String)| Some((nodes().position(|it| it == id)? as u8, host.clone()));
        let hosts = Vec::from_iter(self.hosts.iter().filter_map(place).take(MAX_ADDRS));
        let body = Body {
            inviter: *self.inviter.as_bytes(),
            secret: self.secret,
            addrs: self.addrs.iter().take(MAX_ADDRS).copied().collect(),
            bootstrap: (self.bootstrap.iter().take(MAX_ADDRS))
                .map(|(id, addr)| Known { id: *id.as_bytes(), addr: *addr })
                .collect(),
            internet: self.internet.then_some(true),
            is_server: self.is_server.then_some(true),
            hosts: Some(hosts).filter(|hosts| !hosts.is_empty()),
        };
        write_record(f, PREFIX, VERSION, &body)
    }
}

impl FromStr for Ticket {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        text.parse().map(|with: TicketWith| with.ticket)
    }
}

impl FromStr for TicketWith {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        let body = read_record(text, PREFIX, VERSION)?;
        let body = decode(&body).ok_or(TicketError::Damaged)?;
        let bootstrap =
            body.bootstrap.iter().map(|k| Ok((node(&k.id)?, k.addr))).collect::<Result<_, _>>()?;
        let ticket =
            Ticket { inviter: node(&body.inviter)?, secret: body.secret, addrs: body.addrs, bootstrap };
        let named = |(place, host): (u8, String)| {
            let mut nodes = std::iter::once(ticket.inviter).chain(ticket.bootstrap.iter().map(|it| it.0));
            let id = nodes.nth(place.into()).filter(|_| NamedHub::is_host(&host));
            Ok((id.ok_or(TicketError::Damaged)?, host))
        };
        let hosts = body.hosts.into_iter().flatten().map(named).collect::<Result<_, _>>()?;
        let (internet, is_server) = (body.internet == Some(true), body.is_server == Some(true));
        Ok(Self { ticket, internet, is_server, hosts })
    }
}

/// Decodes a body. `None` if bytes are left over or a list is too long.
fn decode(bytes: &[u8]) -> Option<Body> {
    let mut decoder = minicbor::Decoder::new(bytes);
    let body: Body = decoder.decode().ok()?;
    let lengths = [body.addrs.len(), body.bootstrap.len(), body.hosts.as_ref().map_or(0, Vec::len)];
    let is_within = lengths.iter().all(|length| *length <= MAX_ADDRS);
    (decoder.position() == bytes.len() && is_within).then_some(body)
}

fn node(bytes: &[u8; 32]) -> Result<NodeId, TicketError> {
    NodeId::from_bytes(bytes).map_err(|_| TicketError::Damaged)
}

#[cfg(test)]
mod tests {
    //! NODE-6.

    use super::*;
    use cs_identity::SecretKey;

    fn ticket() -> Ticket {
        Ticket {
            inviter: SecretKey::from_bytes([7; 32]).node_id(),
            secret: [9; 16],
            addrs: vec!["192.0.2.1:4040".parse().unwrap(), "[2001:db8::1]:4040".parse().unwrap()],
            bootstrap: vec![(SecretKey::from_bytes([8; 32]).node_id(), "192.0.2.9:4040".parse().unwrap())],
        }
    }

    #[test]
    fn an_invitation_survives_its_text_in_either_case_and_with_line_breaks() {
        let text = ticket().to_string();
        assert_eq!(text.parse(), Ok(ticket()));
        assert_eq!(text.to_uppercase().parse(), Ok(ticket()));
        let broken: String = text
            .chars()
            .enumerate()
            .flat_map(|(i, c)| [(i == 40).then_some('\n'), Some(c)])
            .flatten()
            .collect();
        assert_eq!(broken.parse(), Ok(ticket()));
    }

    #[test]
    fn an_invitation_altered_by_any_one_character_is_refused() {
        let text = ticket().to_string();
        for (i, c) in text.char_indices().skip(PREFIX.len()) {
            let other = if c == 'a' { "b" } else { "a" };
            let mut altered = text.clone();
            altered.replace_range(i..=i, other);
            // In the last character, the change may affect only unused bits. That is refused too.
            assert_eq!(altered.parse::<Ticket>(), Err(TicketError::Damaged), "character {i}");
        }
    }

    /// Returns the text of a body, even if that is invalid.
    fn text_of(body: &[u8]) -> String {
        let mut bytes = [&[VERSION], body].concat();
        bytes.extend(checksum(&bytes));
        format!("{PREFIX}{}", base32().encode(&bytes))
    }

    #[test]
    fn an_invitation_with_more_than_it_may_hold_is_refused() {
        let addrs = |count: usize| vec!["192.0.2.1:4040".parse().unwrap(); count];
        let body = |addrs| {
            let inviter = *ticket().inviter.as_bytes();
            let (bootstrap, internet, is_server) = (Vec::new(), None, None);
            minicbor::to_vec(Body {
                inviter,
                secret: [9; 16],
                addrs,
                bootstrap,
                internet,
                is_server,
                hosts: None,
            })
            .unwrap()
        };
        assert!(text_of(&body(addrs(MAX_ADDRS))).parse::<Ticket>().is_ok());
        assert_eq!(text_of(&body(addrs(MAX_ADDRS + 1))).parse::<Ticket>(), Err(TicketError::Damaged));
        let trailing = [body(addrs(1)), vec![0]].concat();
        assert_eq!(text_of(&trailing).parse::<Ticket>(), Err(TicketError::Damaged));
    }

    #[test]
    fn later_fields_survive_the_text_and_leave_the_invitation_as_it_is() {
        for (internet, is_server) in [(true, false), (false, true)] {
            let named = if is_server { ticket().inviter } else { ticket().bootstrap[0].0 };
            let hosts = vec![(named, "hub.example.org".to_owned())];
            let with = TicketWith { ticket: ticket(), internet, is_server, hosts };
            assert_eq!(with.to_string().parse(), Ok(ticket()));
            assert_eq!(with.to_string().parse(), Ok(with));
        }
    }

    #[test]
    fn a_proof_holds_for_one_session_and_one_bearer() {
        let bearer = SecretKey::from_bytes([1; 32]).node_id();
        let other = SecretKey::from_bytes([2; 32]).node_id();
        let proof = ticket().proof(&[1; 32], &bearer);
        assert_ne!(proof, ticket().proof(&[2; 32], &bearer));
        assert_ne!(proof, ticket().proof(&[1; 32], &other));
    }
}
