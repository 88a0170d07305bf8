//! Finds the protocol of a datagram on the shared socket (TP-1).

/// The protocol of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Datagram {
    /// QUIC. The fixed bit of RFC 9000 section 17 is set, because it is never greased here.
    Quic,
    /// STUN, with two zero bits and the magic cookie (RFC 8489 section 5).
    Stun,
    /// A sealed RPC request.
    RpcRequest,
    /// A sealed RPC answer.
    RpcAnswer,
    /// Data on a TURN channel (RFC 8656 section 12).
    Channel,
    /// Any other datagram. It is dropped, unless it is a [`ParkDatagram`](super::ParkDatagram).
    Unknown,
}

/// First byte of a sealed RPC request, version 1.
pub(crate) const RPC_REQUEST: u8 = 0x80;
/// First byte of a sealed RPC answer, version 1.
pub(crate) const RPC_ANSWER: u8 = 0x81;
/// The value in bytes 4 to 7 of every STUN message.
pub(crate) const STUN_COOKIE: [u8; 4] = [0x21, 0x12, 0xa4, 0x42];

/// Returns the protocol of a datagram, in constant time and without allocation. Rule TP-1.
#[must_use]
pub fn classify(datagram: &[u8]) -> Datagram {
    match datagram.first() {
        Some(0x40..=0x7f) if is_channel_data(datagram) => Datagram::Channel,
        Some(first) if first & 0x40 != 0 => Datagram::Quic,
        Some(&RPC_REQUEST) => Datagram::RpcRequest,
        Some(&RPC_ANSWER) => Datagram::RpcAnswer,
        Some(first) if first & 0xc0 == 0 && datagram.get(4..8) == Some(&STUN_COOKIE) => Datagram::Stun,
        _ => Datagram::Unknown,
    }
}

/// The second byte of every connection ID that a node gives out. It is the third byte of a QUIC
/// packet with a short header. Read as the length of channel data, it is longer than any datagram
/// (TP-1).
pub(crate) const QUIC_MARK: u8 = 0xff;

/// Returns whether the third and fourth byte hold the length of the rest of the datagram. Up to
/// three bytes of padding do not count.
fn is_channel_data(datagram: &[u8]) -> bool {
    let Some(([_, _, high, low], data)) = datagram.split_first_chunk() else { return false };
    let length = usize::from(u16::from_be_bytes([*high, *low]));
    *high != QUIC_MARK && (length..=length + 3).contains(&data.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tp_1_every_first_byte_belongs_to_at_most_one_protocol() {
        let mut counts = [0usize; 6];
        for first in 0..=u8::MAX {
            let mut datagram = vec![first, 0, 0, 0];
            datagram.extend_from_slice(&STUN_COOKIE);
            counts[classify(&datagram) as usize] += 1;
        }
        assert_eq!(counts, [128, 64, 1, 1, 0, 62]);
    }

    #[test]
    fn tp_1_channel_data_is_recognised_by_its_length() {
        for data in [&[0x40, 1, 0, 2, 9, 9][..], &[0x7f, 255, 0, 2, 9, 9, 0, 0, 0], &[0x40, 0, 0, 0]] {
            assert_eq!(classify(data), Datagram::Channel, "{data:?}");
        }
        let quic =
            [&[0x40, 1, 0, 3, 9, 9][..], &[0x40, 1, 0, 1, 9, 9, 9, 9, 9], &[0xc0, 1, 0, 2, 9, 9], &[0x40]];
        for packet in quic {
            assert_eq!(classify(packet), Datagram::Quic, "{packet:?}");
        }
        // A packet with a connection ID of this node, of any possible length.
        let longest = [&[0x40, 7, QUIC_MARK, 0xdc][..], &[0; 0xffdc]].concat();
        assert_eq!(classify(&longest), Datagram::Quic);
    }

    #[test]
    fn tp_1_a_zero_byte_without_the_cookie_is_not_stun() {
        assert_eq!(classify(&[0; 20]), Datagram::Unknown);
        assert_eq!(classify(&[]), Datagram::Unknown);
    }
}
