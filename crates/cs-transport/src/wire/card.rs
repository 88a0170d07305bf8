//! The card that two nodes leave for each other, if no node can forward their signals (TP-62).

use super::{Connect, DecodeError, all_read, take, take_array};

/// Bytes of every [`Card`]. The length is fixed, so that a sealed card reveals nothing.
pub const CARD_LENGTH: usize = 32 + 16 + CONNECT_LENGTH;

/// Room for the longest [`Connect`].
const CONNECT_LENGTH: usize = 480;

/// A node's addresses for one other node. Rule TP-62.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Card {
    /// The ID of the writer.
    pub node: [u8; 32],
    /// The nonce of the last card that the writer has read from the other node; zeros for none.
    pub read: [u8; 16],
    /// The writer's nonce, NAT and addresses.
    pub connect: Connect,
}

impl Card {
    /// Makes a card from its fields.
    #[must_use]
    pub fn new(node: [u8; 32], read: [u8; 16], connect: Connect) -> Self {
        Self { node, read, connect }
    }

    /// Reads exactly one card.
    ///
    /// # Errors
    /// [`DecodeError`], also if bytes are left.
    pub fn from_bytes(mut input: &[u8]) -> Result<Self, DecodeError> {
        let (node, read) = (take_array(&mut input)?, take_array(&mut input)?);
        let mut padded = take(&mut input, CONNECT_LENGTH)?;
        let connect = Connect::decode(&mut padded)?;
        if padded.iter().any(|byte| *byte != 0) {
            return Err(DecodeError::NotCanonical);
        }
        all_read(Self { node, read, connect }, input)
    }

    /// Appends [`CARD_LENGTH`] bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let end = out.len() + CARD_LENGTH;
        out.extend_from_slice(&self.node);
        out.extend_from_slice(&self.read);
        self.connect.encode(out);
        out.resize(end, 0);
    }
}

#[cfg(test)]
mod tests {
    //! TP-62.

    use super::*;
    use crate::wire::{Candidate, CandidateSource, MAX_CANDIDATES, NatHint};

    #[test]
    fn tp_62_the_shortest_and_the_longest_card_have_one_length() {
        for count in [0, MAX_CANDIDATES as u16] {
            let at = |port| Candidate { source: CandidateSource::Host, addr: ([0x2a0e; 8], port).into() };
            let candidates = (1..=count).map(at).collect();
            let card =
                Card::new([1; 32], [2; 16], Connect { nonce: [3; 16], nat: NatHint::Cone, candidates });
            let mut bytes = Vec::new();
            card.encode(&mut bytes);
            assert_eq!((bytes.len(), Card::from_bytes(&bytes)), (CARD_LENGTH, Ok(card)));
            bytes[CARD_LENGTH - 1] = 1;
            assert_eq!(Card::from_bytes(&bytes), Err(DecodeError::NotCanonical));
        }
    }
}
