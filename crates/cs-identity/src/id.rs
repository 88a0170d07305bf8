//! The IDs of statements, operations and spaces. Each is a BLAKE3 hash of signed bytes.

use core::fmt;
use core::str::FromStr;

use crate::base32;
use crate::node_id::{IdError, base32_short::Short};

macro_rules! hash_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; 32]);

        impl $name {
            /// Takes the bytes as they are. Every value is valid.
            pub const fn from_bytes(bytes: [u8; 32]) -> Self {
                Self(bytes)
            }

            /// The 32 bytes of the hash, as [`Self::from_bytes`] takes them.
            pub const fn as_bytes(&self) -> &[u8; 32] {
                &self.0
            }

            /// The first twelve characters, for display.
            pub fn short(&self) -> impl fmt::Display + use<> {
                Short(self.0, 12)
            }
        }

        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<Self, IdError> {
                Ok(Self(base32::decode(text)?))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                base32::write(f, &self.0, base32::LEN)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                base32::write(f, &self.0, 12)
            }
        }
    };
}

hash_id! {
    /// The ID of an operation or statement: the BLAKE3 of its signed bytes (rule ID-7). Its text is
    /// 52 base32 characters.
    OpId
}

hash_id! {
    /// The ID of a space: the [`OpId`] of its genesis statement (rule ID-8). Its text is 52 base32
    /// characters.
    SpaceId
}

impl OpId {
    /// Hashes the bytes of a signed value, signature included.
    pub fn of(signed_bytes: &[u8]) -> Self {
        Self(*blake3::hash(signed_bytes).as_bytes())
    }
}

impl SpaceId {
    /// The genesis statement of the space.
    pub const fn genesis(&self) -> OpId {
        OpId(self.0)
    }
}

impl From<OpId> for SpaceId {
    fn from(genesis: OpId) -> Self {
        Self(genesis.0)
    }
}
