//! Messages by which a device checks that others have the content that it frees (NODE-26).

use minicbor::{Decode, Encode};

use super::Key32;

/// A message between two members about the content of one version of a file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Freeing {
    /// Asks whether the receiver has all of the content. The answer is [`Freeing::Proof`].
    #[n(0)]
    Prove {
        /// The operation that wrote the content.
        #[n(0)]
        version: Key32,
        /// Number of the question. The answer repeats it.
        #[n(1)]
        number: u32,
        /// 32 fresh random bytes.
        #[n(2)]
        nonce: Key32,
    },
    /// Reports that the sender is still reading the content, to prove it.
    #[n(1)]
    Reading,
    /// Proves that the sender has the content.
    #[n(2)]
    Proof {
        /// The version that the question named.
        #[n(0)]
        version: Key32,
        /// Number of the question.
        #[n(1)]
        number: u32,
        /// The proof of `cs_crypto::holding`; `None` if the folder does not have all of it.
        #[n(2)]
        proof: Option<Key32>,
    },
    /// Asks the receiver to keep the content until [`Freeing::Done`], or for 60 seconds. The answer
    /// is [`Freeing::Kept`].
    #[n(3)]
    Keep {
        /// The operation that wrote the content.
        #[n(0)]
        version: Key32,
        /// Number of the question. The answer repeats it.
        #[n(1)]
        number: u32,
    },
    /// Answers [`Freeing::Keep`].
    #[n(4)]
    Kept {
        /// The version that the question named.
        #[n(0)]
        version: Key32,
        /// Number of the question.
        #[n(1)]
        number: u32,
        /// The promise, or the reason for refusing it.
        #[n(2)]
        promise: Promise,
    },
    /// Reports that the sender needs no proof and no promise any more.
    #[n(5)]
    Done {
        /// The operation that wrote the content.
        #[n(0)]
        version: Key32,
    },
}

/// The answer to [`Freeing::Keep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Promise {
    /// The sender keeps the content.
    #[n(0)]
    Given,
    /// The sender is about to free the content as well. Both try again later.
    #[n(1)]
    Busy,
    /// The sender does not have the content.
    #[n(2)]
    Absent,
}
