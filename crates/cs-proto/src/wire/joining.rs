//! The fields of the messages by which a device joins (NODE-6, NODE-7).

use minicbor::{Decode, Encode};

/// Why an invitation or code was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Refusal {
    /// There is no such code or invitation here. A code is also gone after one wrong guess.
    #[n(0)]
    Unknown,
    /// Another device used it.
    #[n(1)]
    Used,
    /// Its lifetime has ended.
    #[n(2)]
    Expired,
}

/// What a joiner needs an invitation to be for. Older inviters ignore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Purpose {
    /// To keep a space without reading it.
    #[n(0)]
    Keeper,
    /// To join again the space with this tag (NODE-2).
    #[n(1)]
    Space(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        [u8; 16],
    ),
}
