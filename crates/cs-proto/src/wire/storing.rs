//! Messages with which devices and keepers see to it that content is stored once (NODE-46, NODE-47).

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{Key32, MAX_NAMES};

/// Ability of the sender of a `Hello`: it answers [`Storing::Review`].
pub const ABILITY_REVIEW: u64 = 1 << 29;

/// A message between a device and a keeper. Lists have up to [`MAX_NAMES`] names of 32 bytes.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
#[non_exhaustive]
pub enum Storing {
    /// Asks that no other device send these chunks. Without names, it only prolongs the round, and
    /// gets no answer.
    #[n(0)]
    Reserve {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// The reservations of one round end together.
        #[n(1)]
        round: u64,
        /// Names of sealed chunks.
        #[n(2)]
        names: ByteVec,
    },
    /// Answers [`Storing::Reserve`].
    #[n(1)]
    Reserved {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// The chunks that were reserved already. The others are reserved now.
        #[n(1)]
        taken: ByteVec,
    },
    /// Removes a segment at once, since better ones have all its chunks. The sender manages the space.
    #[n(2)]
    Discard {
        /// The name of the segment.
        #[n(0)]
        segment: Key32,
        /// The names of the better segments.
        #[n(1)]
        better: ByteVec,
    },
    /// Has a keeper read the history on its disk, as a recovery would (NODE-50). It needs
    /// [`ABILITY_REVIEW`].
    #[n(3)]
    Review {
        /// Number of the question.
        #[n(0)]
        number: u64,
    },
    /// Answers [`Storing::Review`].
    #[n(4)]
    Reviewed {
        /// Number of the question.
        #[n(0)]
        number: u64,
        /// Whether a page was damaged or missing. The keeper then writes it again.
        #[n(1)]
        was_damaged: bool,
    },
}

impl Storing {
    pub(crate) fn is_within_limits(&self) -> bool {
        let (Self::Reserve { names, .. }
        | Self::Reserved { taken: names, .. }
        | Self::Discard { better: names, .. }) = self
        else {
            return true;
        };
        names.len() % 32 == 0 && names.len() <= 32 * MAX_NAMES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{DecodeError, Frame};

    #[test]
    fn a_list_must_have_whole_names_and_nothing_may_follow_it() {
        let frame = |bytes| {
            let what = Storing::Reserved { number: 1, taken: vec![2; bytes].into() };
            Frame::Storing { space: Key32([3; 32]), what }
        };
        let bytes = frame(64).to_bytes();
        assert_eq!((&bytes[..3], Frame::from_bytes(&bytes)), (&[0x82, 0x18, 64][..], Ok(frame(64))));
        assert_eq!(Frame::from_bytes(&[&bytes[..], &[0]].concat()), Err(DecodeError::Leftover));
        for wrong in [33, 32 * (MAX_NAMES + 1)] {
            assert_eq!(Frame::from_bytes(&frame(wrong).to_bytes()), Err(DecodeError::TooMany));
        }
    }
}
