//! Messages by which a space survives the loss of a device: successions, and the hold of a keeper.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::Key32;

/// The ability to take a [`Succession`], and to sync a space that has one (NODE-72).
pub const ABILITY_SUCCESSION: u64 = 32_768;

/// The ability to take a [`Hold`] (NODE-77).
pub const ABILITY_HOLD: u64 = 65_536;

/// A message between two nodes that may be in different eras of a space (NODE-73).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Succession {
    /// Names the succession that the sender follows.
    #[n(0)]
    Announce(#[n(0)] Key32),
    /// Asks for the statements of an announced succession.
    #[n(1)]
    Ask(#[n(0)] Key32),
    /// Answers with a part of all statements, in causal order.
    #[n(2)]
    Statements {
        /// The signed statements.
        #[n(0)]
        statements: Vec<ByteVec>,
        /// Whether another part follows.
        #[n(1)]
        has_more: bool,
    },
    /// Refuses an invitation to a root that has left: it would still have all rights.
    #[n(3)]
    Required,
}

/// What a keeper does against removals that are ordered from outside (NODE-77).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Hold {
    /// For how many seconds it delays each removal.
    #[n(0)]
    pub length_s: u64,
    /// For how many seconds it still serves the recovery key that the receiver has shown. Set only
    /// if that key or the keeper was revoked.
    #[n(1)]
    pub serves_s: Option<u64>,
}
