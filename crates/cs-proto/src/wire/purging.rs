//! Orders to purge a path, and their confirmations (NODE-34). All members and keepers store them
//! and pass them on, so they also reach devices that the sender never meets.

use cs_identity::wire::{self, DecodeError};
use cs_identity::{BlindPath, Domain, NodeId, OpId, Signable, SpaceId};

/// Most notes in one [`Message::Purging`](super::Message::Purging).
pub const MAX_NOTES: usize = 256;

const VERSION: u8 = 1;

/// A signed note about a purge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgeNote {
    /// The space in which a path is purged.
    pub space: SpaceId,
    /// The device that signed it.
    pub signer: NodeId,
    /// An order, or the confirmation of one.
    pub says: PurgeSays,
}

/// The content of a [`PurgeNote`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PurgeSays {
    /// Every device removes what it keeps of the path, and of everything below it. The signer must
    /// manage the path.
    Order {
        /// The blinded path: each name is replaced by a keyed hash.
        path: BlindPath,
        /// Only versions up to this time of the hybrid logical clock are removed.
        until: u64,
    },
    /// The signer has carried out an order.
    Done {
        /// The ID of the signed note that has the order.
        order: OpId,
    },
}

impl Signable for PurgeNote {
    type Error = DecodeError;
    const DOMAIN: Domain = Domain::new("cosync purge v1");
    const MAX_LEN: usize = 4608;

    fn signer(&self) -> NodeId {
        self.signer
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        out.extend_from_slice(self.space.as_bytes());
        out.extend_from_slice(self.signer.as_bytes());
        match &self.says {
            PurgeSays::Order { path, until } => {
                out.push(0);
                path.encode(out);
                wire::put_varint(out, *until);
            }
            PurgeSays::Done { order } => {
                out.push(1);
                out.extend_from_slice(order.as_bytes());
            }
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        wire::take_version(input, VERSION)?;
        let space = SpaceId::from_bytes(wire::take_array(input)?);
        let signer = wire::take_node_id(input)?;
        let says = match wire::take_u8(input)? {
            0 => PurgeSays::Order { path: BlindPath::decode(input)?, until: wire::take_varint(input)? },
            1 => PurgeSays::Done { order: OpId::from_bytes(wire::take_array(input)?) },
            _ => return Err(DecodeError::Unsupported),
        };
        Ok(Self { space, signer, says })
    }
}

#[cfg(test)]
mod tests {
    //! NODE-34.

    use cs_identity::{SecretKey, Signed, Tag};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_note_reads_back_equal_and_every_prefix_is_refused(
            tags in proptest::collection::vec(any::<[u8; 16]>(), 0..5),
            until in any::<u64>(),
            order in any::<Option<[u8; 32]>>(),
        ) {
            let key = SecretKey::from_bytes([3; 32]);
            let path = BlindPath::new(tags.into_iter().map(Tag::from_bytes).collect()).unwrap();
            let says = match order {
                Some(order) => PurgeSays::Done { order: OpId::from_bytes(order) },
                None => PurgeSays::Order { path, until },
            };
            let note = PurgeNote { space: SpaceId::from_bytes([1; 32]), signer: key.node_id(), says };
            let signed = Signed::sign(&key, note.clone());
            prop_assert_eq!(&*Signed::<PurgeNote>::from_bytes(signed.bytes()).unwrap(), &note);
            for cut in 0..signed.bytes().len() {
                prop_assert!(Signed::<PurgeNote>::from_bytes(&signed.bytes()[..cut]).is_err());
            }
        }
    }
}
