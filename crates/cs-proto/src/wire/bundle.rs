//! The record by which a manager gives a reader the keys of earlier epochs (NODE-81). It is the body
//! of a control statement.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::Key32;

/// Ability of the sender of a `Hello`: it takes keys from a [`Bundle`].
pub const ABILITY_BUNDLES: u64 = 131_072;

/// The kind of extension statement whose body is a [`Bundle`].
pub const BUNDLE: u8 = 140;

/// The roots of some epochs, and the key of an earlier bundle with more of them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Bundle {
    /// The commitment to the key of this bundle.
    #[n(0)]
    pub id: Key32,
    /// The `id` of the earlier bundle.
    #[n(1)]
    pub parent: Option<Key32>,
    /// The number and the commitment of each epoch.
    #[n(2)]
    pub epochs: Vec<(u64, Key32)>,
    /// The key of the parent and then the roots, sealed with the key of this bundle.
    #[n(3)]
    pub sealed: ByteVec,
    /// A reader, and the key of this bundle in a box for it.
    #[n(4)]
    pub reader: Option<(Key32, ByteVec)>,
}

impl Bundle {
    /// The most epochs of one bundle. More might not fit into a statement.
    pub const MAX_EPOCHS: usize = 512;

    /// Makes a bundle without a reader.
    #[must_use]
    pub fn new(id: Key32, parent: Option<Key32>, epochs: Vec<(u64, Key32)>, sealed: ByteVec) -> Self {
        Self { id, parent, epochs, sealed, reader: None }
    }

    /// Returns the body of its statement.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("writing to a vector cannot fail")
    }

    /// Decodes the body of a statement. `None` if it is damaged, or has too many epochs.
    #[must_use]
    pub fn from_bytes(body: &[u8]) -> Option<Self> {
        minicbor::decode(body).ok().filter(|bundle: &Self| bundle.epochs.len() <= Self::MAX_EPOCHS)
    }
}
