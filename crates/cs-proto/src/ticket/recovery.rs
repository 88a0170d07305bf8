//! Recovery keys: a line of text that restores spaces from keepers when all devices are gone
//! (NODE-22).

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use cs_identity::{Domain, NodeId, SecretKey, Signable, SpaceId, wire};
use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

use super::{KeyError, Known, MAX_ADDRS, TicketError, node, read_record, write_record};

const PREFIX: &str = "cosync-recovery:";
const VERSION: u8 = 1;

/// A key that opens spaces without any of their devices. Anybody who has it can read and manage
/// them.
#[derive(Clone)]
pub struct RecoveryKey {
    /// The key of a member that never connects.
    pub secret: SecretKey,
    /// The spaces, with their names when the key was made.
    pub spaces: Vec<(SpaceId, String)>,
    /// Keepers of these spaces, with their addresses when the key was made.
    pub keepers: Vec<(NodeId, SocketAddr)>,
    /// Nodes of the DHT that can find the keepers if their addresses have changed.
    pub bootstrap: Vec<(NodeId, SocketAddr)>,
    /// The device that made the key. The key also opens the spaces that it has created since.
    pub maker: Option<NodeId>,
}

impl RecoveryKey {
    /// Most spaces that a key names.
    pub const MAX_SPACES: usize = 64;

    /// Reads the lower-case text after the prefix, as a person has copied it. Corrects one character that
    /// was altered, lost or added, and returns its position.
    pub(super) fn from_copy(typed: &str) -> Result<(Self, Option<usize>), KeyError> {
        /// Longer keys are not typed by hand, and the search for a slip would take seconds.
        const TYPED_MAX: usize = 1500;
        // The alphabet has none of these digits.
        let text = typed.replace('0', "o").replace('1', "l").replace('8', "b").replace('9', "g");
        let parse = |parts: [&str; 3]| [PREFIX, &parts.concat()].concat().parse::<Self>();
        let corrected = |at: usize| {
            let (before, rest) = text.split_at_checked(at)?;
            let others = ('a'..='z').chain('2'..='7').map(String::from).chain([String::new()]);
            let mut all = others
                .flat_map(|other| rest.get(1..).into_iter().chain([rest]).map(move |it| (other.clone(), it)));
            all.find_map(|(other, after)| Some((parse([before, &other, after]).ok()?, Some(at))))
        };
        match parse([&text, "", ""]) {
            Ok(key) => Ok((key, None)),
            Err(TicketError::Newer) => Err(KeyError::Newer),
            Err(_) => (0..=text.len())
                .filter(|_| text.len() <= TYPED_MAX)
                .find_map(corrected)
                .ok_or(KeyError::Damaged),
        }
    }
}

impl fmt::Debug for RecoveryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecoveryKey").field("spaces", &self.spaces.len()).finish_non_exhaustive()
    }
}

#[derive(Encode, Decode)]
struct Body {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    secret: [u8; 32],
    #[n(1)]
    spaces: Vec<Named>,
    #[n(2)]
    keepers: Vec<Known>,
    #[n(3)]
    bootstrap: Vec<Known>,
    #[n(4)]
    maker: Option<ByteArray<32>>,
}

#[derive(Encode, Decode)]
struct Named {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    id: [u8; 32],
    #[n(1)]
    name: String,
}

fn known(nodes: &[(NodeId, SocketAddr)]) -> Vec<Known> {
    nodes.iter().take(MAX_ADDRS).map(|(id, addr)| Known { id: *id.as_bytes(), addr: *addr }).collect()
}

fn nodes(known: &[Known]) -> Result<Vec<(NodeId, SocketAddr)>, TicketError> {
    known.iter().map(|known| Ok((node(&known.id)?, known.addr))).collect()
}

impl fmt::Display for RecoveryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spaces = self.spaces.iter().take(Self::MAX_SPACES);
        let body = Body {
            secret: *self.secret.to_bytes(),
            spaces: spaces.map(|(id, name)| Named { id: *id.as_bytes(), name: name.clone() }).collect(),
            keepers: known(&self.keepers),
            bootstrap: known(&self.bootstrap),
            maker: self.maker.map(|maker| (*maker.as_bytes()).into()),
        };
        write_record(f, PREFIX, VERSION, &body)
    }
}

impl FromStr for RecoveryKey {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        let body = read_record(text, PREFIX, VERSION)?;
        let body: Body = minicbor::decode(&body).map_err(|_| TicketError::Damaged)?;
        if body.spaces.len() > Self::MAX_SPACES || body.keepers.len().max(body.bootstrap.len()) > MAX_ADDRS {
            return Err(TicketError::Damaged);
        }
        let spaces = body.spaces.into_iter().map(|space| (SpaceId::from_bytes(space.id), space.name));
        Ok(Self {
            secret: SecretKey::from_bytes(body.secret),
            spaces: spaces.collect(),
            keepers: nodes(&body.keepers)?,
            bootstrap: nodes(&body.bootstrap)?,
            maker: body.maker.map(|maker| node(&maker)).transpose()?,
        })
    }
}

/// Proves to a keeper that a device has a recovery key. It is valid for one session and one device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryProof {
    /// The ID of the recovery key, which signs the proof.
    pub key: NodeId,
    /// The device that sends the proof.
    pub device: NodeId,
    /// A secret that only the two ends of the session know.
    pub exporter: [u8; 32],
}

impl Signable for RecoveryProof {
    type Error = wire::DecodeError;
    const DOMAIN: Domain = Domain::new("cs-node recovery v1");
    const MAX_LEN: usize = 96;

    fn signer(&self) -> NodeId {
        self.key
    }

    fn encode(&self, out: &mut Vec<u8>) {
        [self.key.as_bytes(), self.device.as_bytes(), &self.exporter]
            .iter()
            .for_each(|part| out.extend(*part));
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Self::Error> {
        let (key, device) = (wire::take_node_id(input)?, wire::take_node_id(input)?);
        Ok(Self { key, device, exporter: wire::take_array(input)? })
    }
}

#[cfg(test)]
mod tests {
    //! NODE-22.

    use super::*;

    fn key() -> RecoveryKey {
        let id = |seed| SecretKey::from_bytes([seed; 32]).node_id();
        RecoveryKey {
            secret: SecretKey::from_bytes([7; 32]),
            spaces: vec![(SpaceId::from_bytes([8; 32]), "photos".into())],
            keepers: vec![(id(1), "192.0.2.1:4040".parse().unwrap())],
            bootstrap: vec![(id(2), "[2001:db8::1]:4040".parse().unwrap())],
            maker: Some(id(3)),
        }
    }

    #[test]
    fn a_key_survives_being_printed_and_typed_and_shows_no_secret_in_logs() {
        let text = key().to_string();
        for typed in [text.clone(), text.to_uppercase(), format!("  {text}\n")] {
            assert_eq!(typed.parse::<RecoveryKey>().unwrap().to_string(), text);
        }
        assert!(!format!("{:?}", key()).contains("photos"));
    }

    #[test]
    fn a_copy_by_hand_may_have_digits_for_letters_and_one_slip() {
        let text = key().to_string();
        let read = |typed: String| typed.parse::<crate::ticket::TypedKey>().map(|it| it.key.to_string());
        let (before, after) = text.split_at(100);
        let digits = format!("{before}{}", after.replace('o', "0").replace('l', "1").replace('g', "9"));
        let slips = [
            format!("{before}{}", &after[1..]),
            format!("{before}z{after}"),
            format!("{before}z{}", &after[1..]),
        ];
        let body = &text[PREFIX.len()..];
        let framed = [body.to_owned(), format!("cosync:{body}"), format!("\"{text}\".")];
        for typed in slips.into_iter().chain([digits]).chain(framed) {
            assert_ne!(typed, text);
            assert_eq!(read(typed), Ok(text.clone()));
        }
        assert_eq!(read(format!("{before}zz{after}")), Err(KeyError::Damaged));
    }

    #[test]
    fn an_altered_key_is_refused() {
        let text = key().to_string();
        for at in (PREFIX.len()..text.len()).step_by(7) {
            let mut altered = text.clone().into_bytes();
            altered[at] = if altered[at] == b'a' { b'b' } else { b'a' };
            let altered = String::from_utf8(altered).unwrap();
            assert!(altered.parse::<RecoveryKey>().is_err(), "{at}");
        }
        assert_eq!("cosync:abc".parse::<RecoveryKey>().unwrap_err(), TicketError::NotATicket);
        assert_eq!(PREFIX.parse::<RecoveryKey>().unwrap_err(), TicketError::Damaged);
    }
}
