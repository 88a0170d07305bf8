//! How the devices of a large space learn each other's state (NODE-118), and ask for logs (NODE-29).

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{Holding, Key32};

/// Ability of the sender of a `Hello`: it understands [`Frame::Census`](super::Frame::Census) and
/// [`Frame::Inquiry`](super::Frame::Inquiry), and needs no repetition of an unchanged summary.
pub const ABILITY_CENSUS: u64 = 1 << 28;

/// A message along the tree of a space's devices. It holds until the next one replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Census {
    /// To the parent: the sender and the devices below it.
    #[n(0)]
    Below(#[n(0)] Roll),
    /// To a child: all devices.
    #[n(1)]
    All(#[n(0)] Roll),
    /// To the former parent: the sender has another one.
    #[n(2)]
    Left,
    /// To each peer: the root of the sender's tree, if that is a hub.
    #[n(3)]
    Root(#[n(0)] Option<Key32>),
    /// Replaces only the hubs of the last roll, which has this [`Roll::list`].
    #[n(4)]
    Hubs(#[n(0)] u64, #[n(1)] Places),
    /// To a hub: whether the sender uses it, although it is not in its share. The hub answers `false` when it
    /// has no room. Needs [`ABILITY_TEAM`](super::ABILITY_TEAM).
    #[n(5)]
    Guest(#[n(0)] bool),
}

/// The states of some devices. It names a device by its place in the ascending list of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Roll {
    /// A hash of that list.
    #[n(0)]
    pub list: u64,
    /// The devices that are hubs.
    #[n(1)]
    pub hubs: Places,
    /// The running devices, by their state.
    #[n(2)]
    pub running: Vec<(DeviceState, Places)>,
    /// In the first roll for a child: the place of each device that is away, its last state, and the
    /// age of that in seconds.
    #[n(3)]
    pub away: Vec<(u16, DeviceState, u64)>,
}

/// What a device has, as in [`Message::Summary`](super::Message::Summary).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DeviceState {
    /// Fingerprint of its control statements.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub control: [u8; 16],
    /// Fingerprint of its operations.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub operations: [u8; 16],
    /// Number of files whose content it waits for.
    #[n(2)]
    pub pending: u64,
    /// Whether it is still scanning its folder.
    #[n(3)]
    pub scanning: bool,
    /// The content in its folder.
    #[n(4)]
    pub holding: Option<Holding>,
}

/// A set of places in a list. It is encoded as a bitmap or as numbers, whichever is shorter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Places {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    bits: Vec<u8>,
    #[n(1)]
    numbers: Vec<u16>,
}

impl Places {
    /// Returns the places. A peer may repeat one, or name one that the list does not have.
    pub fn iter(&self) -> impl Iterator<Item = usize> {
        let of_byte = |(at, byte): (usize, &u8)| {
            let byte = *byte;
            (0..8).filter(move |bit| byte >> bit & 1 == 1).map(move |bit| 8 * at + bit)
        };
        self.bits.iter().enumerate().flat_map(of_byte).chain(self.numbers.iter().map(|it| usize::from(*it)))
    }
}

impl From<Vec<u16>> for Places {
    fn from(numbers: Vec<u16>) -> Self {
        let length = numbers.iter().max().map_or(0, |last| usize::from(*last) / 8 + 1);
        if 3 * numbers.len() <= length {
            return Self { numbers, ..Self::default() };
        }
        let mut bits = vec![0; length];
        numbers.iter().for_each(|place| bits[usize::from(*place) / 8] |= 1 << (place % 8));
        Self { bits, numbers: Vec::new() }
    }
}

/// A request for logs, or an answer, that other devices pass on along the tree.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum Inquiry {
    /// Asks the devices that are not connected to the asker.
    #[n(0)]
    Ask {
        /// A random number that names the inquiry.
        #[n(0)]
        number: u64,
        /// The device that wants the logs.
        #[n(1)]
        asker: Key32,
        /// Only this device answers, if one is named.
        #[n(2)]
        only: Option<Key32>,
        /// As in [`Message::AskLogs`](super::Message::AskLogs).
        #[n(3)]
        since_ms: u64,
        /// As in [`Message::AskLogs`](super::Message::AskLogs).
        #[n(4)]
        severity: u8,
    },
    /// Goes back the way that the request came.
    #[n(1)]
    Answer {
        /// The number of the inquiry.
        #[n(0)]
        number: u64,
        /// The device that answers.
        #[n(1)]
        device: Key32,
        /// A [`Message::Logs`](super::Message::Logs), sealed with a key that only it and the asker have.
        #[n(2)]
        sealed: ByteVec,
    },
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_set;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn places_come_back_and_take_at_most_a_bit_for_each_device(set in btree_set(0..1000u16, 0..200)) {
            let bytes = minicbor::to_vec(Places::from(Vec::from_iter(set.clone()))).unwrap();
            let read: Places = minicbor::decode(&bytes).unwrap();
            prop_assert!(read.iter().eq(set.iter().map(|place| usize::from(*place))));
            prop_assert!(bytes.len() <= 5 + (3 * set.len()).min(125), "{}", bytes.len());
        }
    }
}
