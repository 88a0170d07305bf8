//! Messages by which devices introduce each other to servers and to further spaces (NODE-90 to
//! NODE-92).

use std::net::SocketAddr;

use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

use super::{Key32, MAX_ADDRS, MAX_NAME, NamedHub};

/// Ability of the sender of a `Hello`: it understands [`Frame::Introducing`](super::Frame).
pub const ABILITY_INTRODUCING: u64 = 1_048_576;

/// Ability of the sender of a `Hello`: it understands [`Introducing::Own`].
pub const ABILITY_OWN_DEVICES: u64 = 1 << 33;

/// Ability of the sender of a `Hello`: it takes the hubs of a space from its statements (NODE-148), and
/// understands [`Introducing::Invitations`], [`Introducing::Withdraw`] and [`Introducing::Users`]. It needs no
/// repetition of unchanged totals (NODE-33).
pub const ABILITY_TEAM: u64 = 1 << 31;

/// Most places or offers in one message.
pub const MAX_INTRODUCED: usize = 32;

/// Most bytes of a text in these messages. An invitation with all its addresses is shorter.
const MAX_TEXT: usize = 2048;

/// The content of a [`Frame::Introducing`](super::Frame).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Introducing {
    /// Hubs and keepers that the sender is connected to.
    #[n(0)]
    Places(#[n(0)] Vec<Place>),
    /// All spaces that the sender offers to the receiver. The list replaces the last one.
    #[n(1)]
    Offers(#[n(0)] Vec<Offered>),
    /// The sender does not take the offer with this invitation ID.
    #[n(2)]
    Declined(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        [u8; 16],
    ),
    /// The proof that the sender has the line of this server.
    #[n(3)]
    Attach(#[n(0)] Key32),
    /// The server stores spaces for the receiver from now on.
    #[n(4)]
    Attached {
        /// The name of the server.
        #[n(0)]
        name: String,
        /// Its room for all spaces, in bytes.
        #[n(1)]
        room: u64,
    },
    /// The server does not know the line.
    #[n(5)]
    NotAttached,
    /// The members of the space in the next `Welcome` meet through the BitTorrent DHT.
    #[n(6)]
    Internet,
    /// To another manager of a space: all open invitations of the sender there. The list replaces the last one.
    #[n(7)]
    Invitations(#[n(0)] Key32, #[n(1)] Vec<OpenInvitation>),
    /// Another manager withdraws the invitation with this ID.
    #[n(8)]
    Withdraw(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        [u8; 16],
    ),
    /// To a server of the sender: the members and guests of the sender's spaces that name it as a hub. The list
    /// replaces the last one, and has at most [`Self::MAX_USERS`].
    #[n(9)]
    Users(#[n(0)] Vec<Key32>),
    /// What the sender has for the receiver as a device of the same person. It replaces the last one, and
    /// needs [`ABILITY_OWN_DEVICES`].
    #[n(16)]
    Own(#[n(0)] Box<Owning>),
}

/// What one device sends to another that is, or is to become, the same person's (NODE-160 to NODE-162).
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Owning {
    /// Present while the sender's user calls the receiver their own, and it is not certified.
    #[n(0)]
    pub claim: Option<Claim>,
    /// The sender's consent to belong to the receiver's person.
    #[n(1)]
    pub consent: Option<ByteArray<64>>,
    /// The devices that the receiver is asked to certify, each with its consent.
    #[n(2)]
    pub added: Vec<(Key32, ByteArray<64>)>,
    /// The devices whose certificates the receiver is asked to withdraw.
    #[n(3)]
    pub removed: Vec<Key32>,
    /// The secret key with which the receiver can replace the sender as the person's current key.
    #[n(4)]
    pub key: Option<Key32>,
    /// The servers that get each new folder.
    #[n(5)]
    pub servers: Vec<NamedHub>,
    /// For each own device that was ever revoked, how often the user has revoked it or admitted it again.
    #[n(6)]
    pub losses: Vec<(Key32, u64)>,
}

impl Owning {
    /// Most entries in [`Self::losses`].
    pub const MAX_LOSSES: usize = 1024;
}

/// The statement that another device belongs to the sender's user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Claim {
    /// The person that the sender belongs to, if there is one yet.
    #[n(0)]
    pub person: Option<Key32>,
    /// Whether the receiver has claimed the sender before.
    #[n(1)]
    pub is_answer: bool,
}

/// An invitation, without anything by which it could be used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct OpenInvitation {
    /// Its public ID.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub id: [u8; 16],
    /// `read`, `write`, `manage`, or `relay` for a keeper.
    #[n(1)]
    pub access: String,
    /// Unix time in milliseconds at which it expires.
    #[n(2)]
    pub expires_unix_ms: u64,
    /// How many devices it has admitted, and how many it admits in all.
    #[n(3)]
    pub uses: (u32, u32),
}

impl OpenInvitation {
    /// Most invitations in one message.
    pub const MAX: usize = 256;
}

/// Where a hub or keeper is.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Place {
    /// Its ID.
    #[n(0)]
    pub node: Key32,
    /// Its addresses, best first.
    #[n(1)]
    pub addrs: Vec<SocketAddr>,
    /// Whether it is a named hub. Only between nodes of which one lacks [`ABILITY_TEAM`].
    #[n(2)]
    pub is_named_hub: bool,
}

impl Place {
    /// Makes a place from its fields.
    #[must_use]
    pub fn new(node: Key32, addrs: Vec<SocketAddr>, is_named_hub: bool) -> Self {
        Self { node, addrs, is_named_hub }
    }
}

/// An invitation that is sent to a known device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Offered {
    /// The full invitation.
    #[n(0)]
    pub invitation: String,
    /// The ID of the space.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub space: [u8; 32],
    /// The name of the space. Empty for a keeper.
    #[n(2)]
    pub name: String,
    /// `read`, `write` or `manage`. `None` for a keeper.
    #[n(3)]
    pub access: Option<String>,
    /// Unix time in milliseconds at which the invitation expires.
    #[n(4)]
    pub expires_unix_ms: u64,
}

impl Introducing {
    /// Most IDs in [`Self::Users`].
    pub const MAX_USERS: usize = 4096;

    pub(super) fn is_within_limits(&self) -> bool {
        let is_short = |offer: &Offered| {
            let texts = [&offer.invitation, &offer.name].into_iter().chain(&offer.access);
            texts.map(String::len).all(|length| length <= MAX_TEXT)
        };
        match self {
            Self::Places(all) => {
                all.len() <= MAX_INTRODUCED && all.iter().all(|it| it.addrs.len() <= MAX_ADDRS)
            }
            Self::Own(own) => {
                own.servers.len() <= MAX_INTRODUCED
                    && own.servers.iter().all(NamedHub::is_valid)
                    && own.added.len().max(own.removed.len()) <= MAX_INTRODUCED
                    && own.losses.len() <= Owning::MAX_LOSSES
            }
            Self::Users(all) => all.len() <= Self::MAX_USERS,
            Self::Offers(all) => all.len() <= MAX_INTRODUCED && all.iter().all(is_short),
            Self::Invitations(_, all) => {
                all.len() <= OpenInvitation::MAX && all.iter().all(|it| it.access.len() <= MAX_NAME)
            }
            _ => true,
        }
    }
}
