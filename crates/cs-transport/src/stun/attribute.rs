//! Attributes (RFC 8489 section 14). Rule TP-14.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::message::{COOKIE, Message};
use crate::wire::{DecodeError, take_array};

/// The registered number of an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttributeKind(pub u16);

impl AttributeKind {
    /// The observed address in plain form, for clients of RFC 3489.
    pub const MAPPED_ADDRESS: Self = Self(0x0001);
    /// The user whose key authenticates the message.
    pub const USERNAME: Self = Self(0x0006);
    /// HMAC-SHA1 of the message up to here.
    pub const MESSAGE_INTEGRITY: Self = Self(0x0008);
    /// Why a request failed.
    pub const ERROR_CODE: Self = Self(0x0009);
    /// The required attributes that were not understood.
    pub const UNKNOWN_ATTRIBUTES: Self = Self(0x000a);
    /// The realm of long-term credentials.
    pub const REALM: Self = Self(0x0014);
    /// The nonce of long-term credentials.
    pub const NONCE: Self = Self(0x0015);
    /// The observed address, masked so that NATs do not rewrite it.
    pub const XOR_MAPPED_ADDRESS: Self = Self(0x0020);
    /// The address of another server to use instead (RFC 8489 section 14.15).
    pub const ALTERNATE_SERVER: Self = Self(0x8023);
    /// The name of the implementation.
    pub const SOFTWARE: Self = Self(0x8022);
    /// CRC-32 of the message up to here.
    pub const FINGERPRINT: Self = Self(0x8028);

    /// HMAC-SHA256 of the message up to here (RFC 8489 section 14.6).
    pub const MESSAGE_INTEGRITY_SHA256: Self = Self(0x001c);
    /// The hash that makes the key of long-term credentials.
    pub const PASSWORD_ALGORITHM: Self = Self(0x001d);
    /// A hash of user name and realm, in place of the name.
    pub const USERHASH: Self = Self(0x001e);
    /// The hashes that the server accepts for the key.
    pub const PASSWORD_ALGORITHMS: Self = Self(0x8002);

    /// Requests an answer from another address or port (RFC 5780 section 7.2).
    pub const CHANGE_REQUEST: Self = Self(0x0003);
    /// Makes a request as long as its answer (RFC 5780 section 7.6).
    pub const PADDING: Self = Self(0x0026);
    /// Requests an answer to another port (RFC 5780 section 7.5).
    pub const RESPONSE_PORT: Self = Self(0x0027);
    /// The address from which the answer was sent (RFC 5780 section 7.3).
    pub const RESPONSE_ORIGIN: Self = Self(0x802b);
    /// The server's other address and port (RFC 5780 section 7.4).
    pub const OTHER_ADDRESS: Self = Self(0x802c);

    /// The number of a TURN channel (RFC 8656 section 18.1).
    pub const CHANNEL_NUMBER: Self = Self(0x000c);
    /// The lifetime of an allocation in seconds.
    pub const LIFETIME: Self = Self(0x000d);
    /// The address of a peer.
    pub const XOR_PEER_ADDRESS: Self = Self(0x0012);
    /// The datagram to or from a peer.
    pub const DATA: Self = Self(0x0013);
    /// The address that the relay gave to the client.
    pub const XOR_RELAYED_ADDRESS: Self = Self(0x0016);
    /// The requested family, IPv4 or IPv6.
    pub const REQUESTED_ADDRESS_FAMILY: Self = Self(0x0017);
    /// Requests an even port, and optionally the next port too.
    pub const EVEN_PORT: Self = Self(0x0018);
    /// The protocol between relay and peer.
    pub const REQUESTED_TRANSPORT: Self = Self(0x0019);
    /// Forbids the relay to fragment datagrams to the peer.
    pub const DONT_FRAGMENT: Self = Self(0x001a);
    /// Identifies a reserved port.
    pub const RESERVATION_TOKEN: Self = Self(0x0022);
    /// Also requests an address of the other family.
    pub const ADDITIONAL_ADDRESS_FAMILY: Self = Self(0x8000);

    /// Returns whether a server that does not understand this attribute must refuse the request
    /// (RFC 8489 section 5).
    #[must_use]
    pub fn is_required(self) -> bool {
        self.0 < 0x8000
    }

    /// Returns whether a Binding request may have this attribute without an effect here.
    pub(crate) fn is_known(self) -> bool {
        let known = [
            Self::MAPPED_ADDRESS,
            Self::USERNAME,
            Self::MESSAGE_INTEGRITY,
            Self::ERROR_CODE,
            Self::UNKNOWN_ATTRIBUTES,
            Self::REALM,
            Self::NONCE,
            Self::XOR_MAPPED_ADDRESS,
        ];
        known.contains(&self)
    }
}

/// An attribute of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attribute<'a> {
    /// The type field, which may be one that this crate does not know.
    pub kind: AttributeKind,
    /// Its value, without the padding.
    pub value: &'a [u8],
    /// The offset of its header in the message. An integrity check covers the bytes before it.
    pub offset: usize,
}

impl Attribute<'_> {
    /// Returns the number in an attribute of four bytes, such as `LIFETIME`.
    ///
    /// # Errors
    /// [`DecodeError`] for another length.
    pub fn number(&self) -> Result<u32, DecodeError> {
        let mut value = self.value;
        let number = u32::from_be_bytes(take_array(&mut value)?);
        crate::wire::all_read(number, value)
    }

    /// Returns the code of an `ERROR-CODE`, from 300 to 699 (section 14.8). The reason text is
    /// ignored.
    ///
    /// # Errors
    /// [`DecodeError`] for a value that is cut or out of range.
    pub fn error_code(&self) -> Result<u16, DecodeError> {
        let [_, _, class, number] = take_array(&mut &*self.value)?;
        match (class & 7, number) {
            (class @ 3..=6, number @ 0..=99) => Ok(u16::from(class) * 100 + u16::from(number)),
            _ => Err(DecodeError::OutOfRange),
        }
    }

    /// Returns the address in an attribute without a mask, such as `OTHER-ADDRESS` (section 14.1).
    ///
    /// # Errors
    /// [`DecodeError`] for a wrong length, or a family other than IPv4 and IPv6.
    pub fn plain_address(&self) -> Result<SocketAddr, DecodeError> {
        let mut value = self.value;
        let [_, family, port_high, port_low] = take_array(&mut value)?;
        let ip = match family {
            1 => IpAddr::V4(Ipv4Addr::from(take_array::<4>(&mut value)?)),
            2 => IpAddr::V6(Ipv6Addr::from(take_array::<16>(&mut value)?)),
            _ => return Err(DecodeError::OutOfRange),
        };
        crate::wire::all_read(SocketAddr::new(ip, u16::from_be_bytes([port_high, port_low])), value)
    }

    /// Returns the address in an `XOR-MAPPED-ADDRESS`, `XOR-PEER-ADDRESS` or `XOR-RELAYED-ADDRESS`
    /// of `message` (section 14.2).
    ///
    /// # Errors
    /// [`DecodeError`] for a wrong length, or a family other than IPv4 and IPv6.
    pub fn xor_address(&self, message: &Message<'_>) -> Result<SocketAddr, DecodeError> {
        let mut value = self.value;
        let [_, family, port_high, port_low] = take_array(&mut value)?;
        let [cookie_high, cookie_low, ..] = COOKIE;
        let port = u16::from_be_bytes([port_high ^ cookie_high, port_low ^ cookie_low]);
        let ip = match family {
            1 => {
                let bits = u32::from_be_bytes(take_array(&mut value)?) ^ u32::from_be_bytes(COOKIE);
                IpAddr::V4(Ipv4Addr::from_bits(bits))
            }
            2 => {
                let bits = u128::from_be_bytes(take_array(&mut value)?) ^ mask_v6(&message.transaction());
                IpAddr::V6(Ipv6Addr::from_bits(bits))
            }
            _ => return Err(DecodeError::OutOfRange),
        };
        crate::wire::all_read(SocketAddr::new(ip, port), value)
    }
}

/// Encodes the value of an `XOR-MAPPED-ADDRESS`.
pub(crate) fn encode_xor_address(address: SocketAddr, transaction: &[u8; 12]) -> Vec<u8> {
    let [cookie_high, cookie_low, ..] = COOKIE;
    let [port_high, port_low] = address.port().to_be_bytes();
    let family = if address.is_ipv4() { 1 } else { 2 };
    let mut value = vec![0, family, port_high ^ cookie_high, port_low ^ cookie_low];
    match address.ip() {
        IpAddr::V4(ip) => value.extend_from_slice(&(ip.to_bits() ^ u32::from_be_bytes(COOKIE)).to_be_bytes()),
        IpAddr::V6(ip) => value.extend_from_slice(&(ip.to_bits() ^ mask_v6(transaction)).to_be_bytes()),
    }
    value
}

/// Encodes the value of an address attribute without a mask.
pub(crate) fn encode_plain_address(address: SocketAddr) -> Vec<u8> {
    let [port_high, port_low] = address.port().to_be_bytes();
    let family = if address.is_ipv4() { 1 } else { 2 };
    let mut value = vec![0, family, port_high, port_low];
    match address.ip() {
        IpAddr::V4(ip) => value.extend_from_slice(&ip.octets()),
        IpAddr::V6(ip) => value.extend_from_slice(&ip.octets()),
    }
    value
}

/// Encodes the value of an `ERROR-CODE` without a reason.
pub(crate) fn encode_error_code(code: u16) -> [u8; 4] {
    let class = u8::try_from(code / 100).unwrap_or(5);
    [0, 0, class, u8::try_from(code % 100).unwrap_or(0)]
}

fn mask_v6(transaction: &[u8; 12]) -> u128 {
    let mut mask = [0; 16];
    for (slot, byte) in mask.iter_mut().zip(COOKIE.iter().chain(transaction)) {
        *slot = *byte;
    }
    u128::from_be_bytes(mask)
}
