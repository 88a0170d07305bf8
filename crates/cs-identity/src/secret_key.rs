//! The secret key of a device. It signs, and also serves for X25519.

use core::fmt;

use ed25519_dalek::SigningKey;
use ed25519_dalek::ed25519::signature::MultipartSigner;
use zeroize::Zeroizing;

use crate::node_id::NodeId;
use crate::signature::{Domain, Signature};

/// The secret half of a [`NodeId`]: an Ed25519 seed. Erased from memory when dropped; never
/// printed.
#[derive(Clone)]
pub struct SecretKey(Keys);

/// The same key for both implementations.
#[derive(Clone)]
struct Keys {
    portable: SigningKey,
    assembly: Option<assembly::Key>,
}

impl SecretKey {
    /// Takes 32 bytes of entropy, or a result of [`Self::to_bytes`]. Every value is valid.
    pub fn from_bytes(seed: [u8; 32]) -> Self {
        let seed = Zeroizing::new(seed);
        Self(Keys { portable: SigningKey::from_bytes(&seed), assembly: assembly::Key::new(&seed) })
    }

    /// The seed. Store it where only this device can read it.
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.portable.to_bytes())
    }

    /// The public key, by which others know this device.
    pub fn node_id(&self) -> NodeId {
        NodeId::from_own_key(self.0.portable.verifying_key().to_bytes())
    }

    /// Signs `message` in `domain` (rule ID-3). Signing is deterministic (RFC 8032), and takes
    /// constant time.
    pub fn sign(&self, domain: Domain, message: &[u8]) -> Signature {
        let parts = [&[domain.length()], domain.as_bytes(), message];
        Signature::from_bytes(match &self.0.assembly {
            Some(key) => key.sign(&parts),
            None => self.0.portable.multipart_sign(&parts).to_bytes(),
        })
    }

    /// The X25519 secret of the same device, clamped (rule ID-5). Its public half is
    /// [`NodeId::to_x25519`].
    ///
    /// One key can safely serve both purposes. They are jointly secure in the random oracle model
    /// (Thormarker, "On using the same key pair for Ed25519 and an X25519 based KEM", eprint
    /// 2021/509). Besides, each signature begins with a length and a domain, and each use of a
    /// shared secret hashes the name of a protocol first.
    pub fn to_x25519(&self) -> Zeroizing<[u8; 32]> {
        let mut scalar = Zeroizing::new(self.0.portable.to_scalar_bytes());
        scalar[0] &= 248;
        scalar[31] &= 127;
        scalar[31] |= 64;
        scalar
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey({:?})", self.node_id())
    }
}

/// Signing by `graviola`.
#[cfg(all(feature = "graviola", target_arch = "x86_64"))]
mod assembly {
    extern crate std;

    use alloc::sync::Arc;
    use std::arch::is_x86_feature_detected;

    use graviola::signing::eddsa::Ed25519SigningKey;

    #[derive(Clone)]
    pub(crate) struct Key(Arc<Ed25519SigningKey>);

    impl Key {
        /// Returns `None` if the processor lacks a needed instruction, since `graviola` would panic.
        pub(crate) fn new(seed: &[u8; 32]) -> Option<Self> {
            let is_there = is_x86_feature_detected!("adx")
                && is_x86_feature_detected!("aes")
                && is_x86_feature_detected!("avx")
                && is_x86_feature_detected!("avx2")
                && is_x86_feature_detected!("bmi1")
                && is_x86_feature_detected!("bmi2")
                && is_x86_feature_detected!("pclmulqdq");
            is_there.then(|| Ed25519SigningKey::from_bytes(seed).ok())?.map(|key| Self(Arc::new(key)))
        }

        pub(crate) fn sign(&self, parts: &[&[u8]]) -> [u8; 64] {
            self.0.sign(&parts.concat())
        }
    }
}

#[cfg(not(all(feature = "graviola", target_arch = "x86_64")))]
mod assembly {
    #[derive(Clone)]
    pub(crate) enum Key {}

    impl Key {
        pub(crate) fn new(_: &[u8; 32]) -> Option<Self> {
            None
        }

        pub(crate) fn sign(&self, _: &[&[u8]]) -> [u8; 64] {
            match *self {}
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// A device that signs the same operation again must get the same ID, on any processor.
        #[test]
        fn assembly_and_portable_code_sign_the_same_bytes(seed: [u8; 32], message: alloc::vec::Vec<u8>) {
            let (key, domain) = (SecretKey::from_bytes(seed), Domain::new("cs-identity test"));
            let portable = SecretKey(Keys { assembly: None, ..key.0.clone() });
            prop_assert_eq!(key.sign(domain, &message), portable.sign(domain, &message));
        }
    }
}
