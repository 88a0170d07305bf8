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
pub struct SecretKey(SigningKey);

impl SecretKey {
    /// Takes 32 bytes of entropy, or a result of [`Self::to_bytes`]. Every value is valid.
    pub fn from_bytes(seed: [u8; 32]) -> Self {
        let seed = Zeroizing::new(seed);
        Self(SigningKey::from_bytes(&seed))
    }

    /// The seed. Store it where only this device can read it.
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_bytes())
    }

    /// The public key, by which others know this device.
    pub fn node_id(&self) -> NodeId {
        NodeId::from_own_key(self.0.verifying_key().to_bytes())
    }

    /// Signs `message` in `domain` (rule ID-3). Signing is deterministic (RFC 8032), and takes
    /// constant time.
    pub fn sign(&self, domain: Domain, message: &[u8]) -> Signature {
        let signature = self.0.multipart_sign(&[&[domain.length()], domain.as_bytes(), message]);
        Signature::from_bytes(signature.to_bytes())
    }

    /// The X25519 secret of the same device, clamped (rule ID-5). Its public half is
    /// [`NodeId::to_x25519`].
    ///
    /// One key can safely serve both purposes. They are jointly secure in the random oracle model
    /// (Thormarker, "On using the same key pair for Ed25519 and an X25519 based KEM", eprint
    /// 2021/509). Besides, each signature begins with a length and a domain, and each use of a
    /// shared secret hashes the name of a protocol first.
    pub fn to_x25519(&self) -> Zeroizing<[u8; 32]> {
        let mut scalar = Zeroizing::new(self.0.to_scalar_bytes());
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
