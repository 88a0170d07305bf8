//! What placement knows of a node: its ID, its weight, and its failure domains (zone and subnet).

use core::net::IpAddr;
use std::borrow::Cow;

use cs_identity::NodeId;
use thiserror::Error;

use crate::ring::hash_key;
use crate::table::Located;

/// A node that holds partitions, named by its public key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Member {
    /// The public key of the member.
    pub id: NodeId,
    /// Its capacity relative to other members, usually by disk space.
    pub weight: Weight,
    /// The place whose nodes can fail together: a site, a provider or a region.
    pub zone: Zone,
    /// The network inside the zone whose nodes can fail together. Equal numbers in different zones
    /// are different subnets.
    pub subnet: Subnet,
}

/// The ID of a member of a [`Placement`](crate::Placement).
///
/// The order of the IDs and their bytes decide where replicas go, so they must be the same on all
/// machines. Strings, byte strings, unsigned integers and [`NodeId`] implement this trait. If you
/// implement it for your own type, return different bytes for different IDs.
///
/// ```
/// use cs_shard::MemberId;
/// use std::borrow::Cow;
///
/// #[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
/// struct Rack { row: u16, number: u16 }
///
/// impl MemberId for Rack {
///     fn to_bytes(&self) -> Cow<'_, [u8]> {
///         [self.row.to_be_bytes(), self.number.to_be_bytes()].concat().into()
///     }
/// }
/// ```
pub trait MemberId: Clone + Ord {
    /// The bytes that are hashed to the positions of the member on the ring.
    fn to_bytes(&self) -> Cow<'_, [u8]>;
}

/// The capacity of a member relative to the others, in hundredths: 0.01 to 100, or 0 for a member
/// that should hold nothing (SHARD-4).
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Weight(u16);

/// The weight is above 100.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[error("a weight must be at most 10,000 hundredths")]
pub struct InvalidWeight;

impl Weight {
    /// Weight 1, which is 100 hundredths.
    pub const ONE: Self = Self(100);

    /// Weight 0 drains a member: the next map gives all its partitions to other members, which can
    /// copy them from it.
    pub const ZERO: Self = Self(0);

    /// Makes a weight from hundredths, 0 to 10,000.
    ///
    /// # Errors
    /// [`InvalidWeight`] if `hundredths` is above 10,000.
    pub const fn from_hundredths(hundredths: u16) -> Result<Self, InvalidWeight> {
        if hundredths > 10_000 { Err(InvalidWeight) } else { Ok(Self(hundredths)) }
    }

    /// The weight in hundredths.
    pub const fn hundredths(self) -> u16 {
        self.0
    }

    pub(crate) const fn is_zero(self) -> bool {
        self.0 == 0
    }
}

impl Default for Weight {
    fn default() -> Self {
        Self::ONE
    }
}

/// The large failure domain: nodes of one zone can fail together. The application chooses the
/// numbers.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Zone(pub u64);

impl Zone {
    /// The zone of a named place, such as "office" (SHARD-30). For a member without a place, use
    /// the number of its [`Subnet`] as the zone.
    pub fn named(place: &str) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = hash_key(place.as_bytes());
        Self(u64::from_be_bytes([a, b, c, d, e, f, g, h]))
    }
}

/// The small failure domain, inside a [`Zone`]. The application chooses the numbers, or takes them
/// from addresses with [`Subnet::of`].
#[derive(Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Subnet(pub u64);

impl Subnet {
    /// The subnet of an address (SHARD-3): its /24 for IPv4, also if it is written as IPv6, and its
    /// /56 for IPv6. One party usually controls such a network.
    pub fn of(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V4(address) => Self(4 << 56 | u64::from(address.to_bits() >> 8)),
            IpAddr::V6(address) => Self(6 << 56 | (address.to_bits() >> 72) as u64),
        }
    }
}

impl Located for Member {
    type Id = NodeId;

    fn id(&self) -> &NodeId {
        &self.id
    }

    fn weight(&self) -> Weight {
        self.weight
    }

    fn zone(&self) -> Zone {
        self.zone
    }

    fn subnet(&self) -> Subnet {
        self.subnet
    }
}

impl MemberId for NodeId {
    fn to_bytes(&self) -> Cow<'_, [u8]> {
        self.as_bytes().into()
    }
}

impl MemberId for String {
    fn to_bytes(&self) -> Cow<'_, [u8]> {
        self.as_bytes().into()
    }
}

impl MemberId for &str {
    fn to_bytes(&self) -> Cow<'_, [u8]> {
        self.as_bytes().into()
    }
}

impl MemberId for Vec<u8> {
    fn to_bytes(&self) -> Cow<'_, [u8]> {
        self.into()
    }
}

impl<const N: usize> MemberId for [u8; N] {
    fn to_bytes(&self) -> Cow<'_, [u8]> {
        self.as_slice().into()
    }
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        /// The bytes are big-endian.
        impl MemberId for $integer {
            fn to_bytes(&self) -> Cow<'_, [u8]> {
                self.to_be_bytes().to_vec().into()
            }
        }
    )*};
}

integers!(u8, u16, u32, u64, u128);

#[cfg(test)]
mod tests {
    use super::*;

    /// SHARD-3.
    #[test]
    fn addresses_share_a_subnet_if_they_have_the_same_prefix() {
        let of = |text: &str| Subnet::of(text.parse().expect("an address"));
        assert_eq!(of("192.0.2.1"), of("192.0.2.254"));
        assert_eq!(of("192.0.2.1"), of("::ffff:192.0.2.9"));
        assert_ne!(of("192.0.2.1"), of("192.0.3.1"));
        assert_eq!(of("2001:db8:1:ff00::1"), of("2001:db8:1:ffff::2"));
        assert_ne!(of("2001:db8:1:ff00::1"), of("2001:db8:1:fe00::1"));
        assert_eq!(of("192.0.2.1"), Subnet(0x0400_0000_00c0_0002));
        assert_eq!(of("2001:db8:1:ff00::1"), Subnet(0x0620_010d_b800_01ff));
    }

    /// SHARD-4.
    #[test]
    fn weights_out_of_range_are_refused() {
        assert_eq!(Weight::from_hundredths(10_001), Err(InvalidWeight));
        assert_eq!(Weight::from_hundredths(0), Ok(Weight::ZERO));
        assert_eq!(Weight::from_hundredths(100), Ok(Weight::ONE));
    }
}
