//! The statement in which a manager names the hubs of a space (NODE-148).

use std::net::SocketAddr;

use cs_identity::NodeId;
use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

use super::DecodeError;

/// The kind of extension statement whose body is a [`HubList`].
pub const HUBS: u8 = 160;

/// Most bytes of a host name (RFC 1035).
const MAX_HOST: usize = 253;

/// Hubs that a manager names, or takes out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct HubList {
    /// One more than the highest number that its author knew. For each hub, the highest list holds.
    #[n(0)]
    pub number: u64,
    /// At most [`Self::MAX`].
    #[n(1)]
    pub hubs: Vec<NamedHub>,
}

/// A hub, and where it is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[non_exhaustive]
pub struct NamedHub {
    /// Its ID.
    #[n(0)]
    #[cbor(encode_with = "write_id", decode_with = "read_id")]
    pub id: NodeId,
    /// At most one address of each family. Without any, the hub is taken out.
    #[n(1)]
    pub addrs: Vec<SocketAddr>,
    /// Its host name. The port is that of the first address.
    #[n(2)]
    pub host: Option<String>,
}

impl HubList {
    /// Most hubs in one list, and most that a device uses of one space.
    pub const MAX: usize = 8;

    /// Returns the body of the statement.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("writing to a vector cannot fail")
    }

    /// Reads the body of a statement.
    ///
    /// # Errors
    /// [`DecodeError`], also for a host name that is not valid.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let list: Self = minicbor::decode(bytes).map_err(|_| DecodeError::Malformed)?;
        if list.hubs.len() > Self::MAX {
            return Err(DecodeError::TooMany);
        }
        if list.hubs.iter().all(NamedHub::is_valid) { Ok(list) } else { Err(DecodeError::Malformed) }
    }
}

impl NamedHub {
    /// Makes a hub from its fields.
    #[must_use]
    pub fn new(id: NodeId, addrs: Vec<SocketAddr>, host: Option<String>) -> Self {
        Self { id, addrs, host }
    }

    /// Whether a text is a host name. An IP address is not.
    #[must_use]
    pub fn is_host(text: &str) -> bool {
        let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        is_plain && text.len() <= MAX_HOST && text.bytes().any(|byte| byte.is_ascii_alphabetic())
    }

    pub(super) fn is_valid(&self) -> bool {
        self.addrs.len() <= 2 && self.host.as_deref().is_none_or(Self::is_host)
    }
}

fn write_id<C, W: minicbor::encode::Write>(
    id: &NodeId,
    encoder: &mut minicbor::Encoder<W>,
    _: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    encoder.bytes(id.as_bytes()).map(drop)
}

fn read_id<C>(decoder: &mut minicbor::Decoder<'_>, _: &mut C) -> Result<NodeId, minicbor::decode::Error> {
    let bytes: ByteArray<32> = decoder.decode()?;
    NodeId::from_bytes(&bytes).map_err(|_| minicbor::decode::Error::message("not the ID of a node"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(host: &str) -> HubList {
        let id = cs_identity::SecretKey::from_bytes([1; 32]).node_id();
        let hub = NamedHub::new(id, vec![([62, 0, 0, 1], 4040).into()], Some(host.to_owned()));
        HubList { number: 1, hubs: vec![hub] }
    }

    /// NODE-148.
    #[test]
    fn a_list_survives_its_bytes_and_has_only_valid_host_names() {
        let good = list("hub.example.org");
        assert_eq!(HubList::from_bytes(&good.to_bytes()), Ok(good));
        for host in ["", "62.0.0.1", "hub:4040", "a b", "hub\n", &"a".repeat(254)] {
            assert_eq!(HubList::from_bytes(&list(host).to_bytes()), Err(DecodeError::Malformed), "{host}");
        }
    }
}
