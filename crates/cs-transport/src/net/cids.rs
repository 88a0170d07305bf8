//! Makes connection IDs that cannot be mistaken for TURN channel data (TP-1), and that a restarted
//! node recognises (TP-49).

use core::time::Duration;

use cs_crypto::kdf::extract;
use cs_identity::SecretKey;
use noq_proto::{ConnectionId, ConnectionIdGenerator, InvalidCid};
use zeroize::Zeroizing;

use super::endpoint::entropy;
use crate::quic::lasting_key;
use crate::wire::QUIC_MARK;

/// Length of a connection ID in bytes.
const LENGTH: usize = 8;

/// An ID has four random bytes around `QUIC_MARK`, and three bytes of a keyed hash over them. A
/// packet with another ID is not for this node, and gets no answer. The key is the same after a
/// restart. So a peer that still sends on an old connection gets a reset (TP-49).
#[derive(Clone)]
pub(crate) struct ConnectionIds {
    key: Zeroizing<[u8; 32]>,
}

impl core::fmt::Debug for ConnectionIds {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("ConnectionIds(..)")
    }
}

impl ConnectionIds {
    pub(crate) fn new(secret: &SecretKey) -> Self {
        Self { key: lasting_key(secret, b"connection IDs") }
    }

    fn of(&self, [a, b, c, d]: [u8; 4]) -> [u8; LENGTH] {
        // HMAC-SHA256 (RFC 5869 section 2.2).
        let [x, y, z, ..] = *extract(&*self.key, &[a, b, c, d]);
        [a, QUIC_MARK, b, c, d, x, y, z]
    }
}

impl ConnectionIdGenerator for ConnectionIds {
    fn generate_cid(&mut self) -> ConnectionId {
        let chance = entropy().expect("the operating system gave randomness before");
        ConnectionId::new(&self.of(chance))
    }

    fn validate(&self, cid: ConnectionId) -> Result<(), InvalidCid> {
        match cid.first_chunk() {
            Some(&[a, _, b, c, d]) if self.of([a, b, c, d])[..] == cid[..] => Ok(()),
            _ => Err(InvalidCid),
        }
    }

    fn cid_len(&self) -> usize {
        LENGTH
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Datagram, classify};

    fn of(seed: u8) -> ConnectionIds {
        ConnectionIds::new(&SecretKey::from_bytes([seed; 32]))
    }

    #[test]
    fn tp_1_a_packet_with_an_own_connection_id_is_not_channel_data() {
        let mut ids = of(1);
        for first in 0x40..=0x7f {
            let id = ids.generate_cid();
            assert!(ids.validate(id).is_ok());
            for length in 0..1600 {
                let mut packet = [&[first], &id[..]].concat();
                packet.resize(packet.len() + length, 0);
                assert_eq!(classify(&packet), Datagram::Quic);
            }
        }
    }

    #[test]
    fn tp_1_connection_ids_of_other_nodes_are_refused() {
        let (mut ids, other) = (of(1), of(2));
        let id = ids.generate_cid();
        assert!(other.validate(id).is_err());
        assert!(of(1).validate(id).is_ok(), "its own ID, from before a restart");
        let mut unmarked = id.to_vec();
        unmarked[1] = 0;
        assert!(ids.validate(ConnectionId::new(&unmarked)).is_err());
    }
}
