//! X25519 key agreement (RFC 7748), which refuses results that a third party could know. A
//! *product* is the result of a scalar multiplication: the shared secret.
//!
//! # One key for signatures and key agreement
//!
//! The Ed25519 key of a device also serves for X25519. The secret scalar is `SHA-512(seed)[..32]`
//! for both, and the public key has u = (1 + y) / (1 - y). So a program that knows a device's ID
//! can connect to it and seal messages to it, without another key to distribute and sign. This is
//! secure for three reasons:
//!
//! - Neither use helps an attacker against the other. In the random oracle model, signatures can be
//!   simulated from the public key alone, and a key agreement only returns hashes of products.
//!   Thormarker proves this for a KEM that hashes both public keys, as HPKE's does. See "On using
//!   the same key pair for Ed25519 and an X25519 based KEM", eprint 2021/509. Noise and X3DH
//!   authenticate both keys as well.
//! - Inputs never collide. Everything signed begins with the length and name of its domain. Every
//!   shared secret is hashed with labels of its own.
//! - Public keys are checked. A device ID is canonical and not of small order, and all-zero
//!   products are refused (CRYPTO-1).
//!
//! The disadvantage: a thief of the key can both sign and agree on keys. Besides, the IDs P and -P
//! have the same X25519 key, and the same owner. A protocol that names a peer by this key alone
//! must also carry the ID or its sign bit.

use core::fmt;

use curve25519_dalek::MontgomeryPoint;
use subtle::ConstantTimeEq;
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::{Zeroize, Zeroizing};

/// The peer's public key is a point of small order, so everybody knows the possible products. No
/// key was derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the public key is a point of small order")]
pub struct LowOrderPoint;

/// Returns the public key of `secret`, which is clamped as in RFC 7748, section 5. Costs one
/// base-point multiplication.
#[must_use]
pub fn public_key(secret: &[u8; 32]) -> [u8; 32] {
    assembly::public_key(secret).unwrap_or_else(|| PublicKey::from(&StaticSecret::from(*secret)).to_bytes())
}

/// Returns the shared secret of `secret` and the peer's `public` key (RFC 7748 section 5,
/// CRYPTO-1).
///
/// The time does not depend on `secret`.
///
/// # Errors
/// [`LowOrderPoint`] if the result is all zeros (RFC 7748, section 6.1). Such a result does not
/// depend on `secret`, so a peer could force a key that a third party knows.
pub fn shared_secret(secret: &[u8; 32], public: &[u8; 32]) -> Result<Zeroizing<[u8; 32]>, LowOrderPoint> {
    let shared = assembly::shared_secret(secret, public)
        .or_else(|| on_edwards_curve(secret, public))
        .unwrap_or_else(|| on_ladder(secret, public));
    if shared.ct_eq(&[0; 32]).into() { Err(LowOrderPoint) } else { Ok(shared) }
}

/// `public_key` and `shared_secret`, computed by `graviola`. Both return `None` if the processor
/// lacks a needed instruction, since `graviola` would panic.
#[cfg(all(feature = "graviola", target_arch = "x86_64"))]
mod assembly {
    use graviola::key_agreement::x25519::{PublicKey, StaticPrivateKey};
    use std::arch::is_x86_feature_detected;
    use zeroize::Zeroizing;

    fn secret_key(secret: &[u8; 32]) -> Option<StaticPrivateKey> {
        let is_there = is_x86_feature_detected!("adx")
            && is_x86_feature_detected!("aes")
            && is_x86_feature_detected!("avx2")
            && is_x86_feature_detected!("bmi1")
            && is_x86_feature_detected!("bmi2")
            && is_x86_feature_detected!("pclmulqdq");
        is_there.then(|| StaticPrivateKey::from_array(secret))
    }

    pub(crate) fn public_key(secret: &[u8; 32]) -> Option<[u8; 32]> {
        secret_key(secret).map(|secret| secret.public_key().as_bytes())
    }

    /// All zeros for a point of small order.
    pub(crate) fn shared_secret(secret: &[u8; 32], public: &[u8; 32]) -> Option<Zeroizing<[u8; 32]>> {
        let shared = secret_key(secret)?.diffie_hellman(&PublicKey::from_array(public));
        Some(Zeroizing::new(shared.map_or([0; 32], |shared| shared.0)))
    }
}

#[cfg(not(all(feature = "graviola", target_arch = "x86_64")))]
mod assembly {
    use zeroize::Zeroizing;

    pub(crate) fn public_key(_: &[u8; 32]) -> Option<[u8; 32]> {
        None
    }

    pub(crate) fn shared_secret(_: &[u8; 32], _: &[u8; 32]) -> Option<Zeroizing<[u8; 32]>> {
        None
    }
}

/// Computes the product on the Edwards form of the curve. `curve25519-dalek` has vector code for
/// that form. So this takes a third less time than the Montgomery ladder, even with the
/// conversions.
///
/// The result is the same for every `public` on the curve, since a multiple and its negative have
/// the same u-coordinate. `None` if `public` is on the twist, where no real key is, or if there is
/// no vector code. So the choice of algorithm does not depend on `secret`.
fn on_edwards_curve(secret: &[u8; 32], public: &[u8; 32]) -> Option<Zeroizing<[u8; 32]>> {
    if !cfg!(target_arch = "x86_64") {
        return None;
    }
    let mut product = MontgomeryPoint(*public).to_edwards(0)?.mul_clamped(*secret);
    let mut shared = product.to_montgomery();
    let bytes = Zeroizing::new(shared.to_bytes());
    product.zeroize();
    shared.zeroize();
    Some(bytes)
}

/// The product by the ladder of RFC 7748.
fn on_ladder(secret: &[u8; 32], public: &[u8; 32]) -> Zeroizing<[u8; 32]> {
    Zeroizing::new(StaticSecret::from(*secret).diffie_hellman(&PublicKey::from(*public)).to_bytes())
}

/// A secret with its public key. It saves a base-point multiplication in each handshake. The secret
/// is wiped on drop.
#[derive(Clone)]
pub struct KeyPair {
    secret: Zeroizing<[u8; 32]>,
    public: [u8; 32],
}

impl KeyPair {
    /// Makes the pair of `secret`, which is clamped as in RFC 7748, section 5. Costs one base-point
    /// multiplication.
    #[must_use]
    pub fn new(secret: [u8; 32]) -> Self {
        let secret = Zeroizing::new(secret);
        let public = public_key(&secret);
        Self { secret, public }
    }

    /// Returns the public key, without computing it again.
    #[must_use]
    pub fn public(&self) -> &[u8; 32] {
        &self.public
    }

    /// Returns the shared secret, as [`shared_secret`] does.
    ///
    /// # Errors
    /// [`LowOrderPoint`] if the result is all zeros.
    pub fn shared_secret(&self, public: &[u8; 32]) -> Result<Zeroizing<[u8; 32]>, LowOrderPoint> {
        shared_secret(&self.secret, public)
    }
}

impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyPair").field("public", &self.public).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // CRYPTO-1
    #[test]
    fn points_of_small_order_are_refused() {
        let mut one = [0; 32];
        one[0] = 1;
        for point in [[0; 32], one] {
            assert_eq!(shared_secret(&[7; 32], &point), Err(LowOrderPoint));
        }
    }

    // CRYPTO-1
    #[test]
    fn both_algorithms_for_a_product_give_the_same_result() {
        let (mut on_curve, mut point) = (0, public_key(&[9; 32]));
        for round in 0..200u8 {
            let secret = [round.wrapping_mul(0x35) ^ 0x5a; 32];
            // Every product is a point on the curve. A hash is on the curve or on the twist, and
            // its top bit is ignored.
            for public in [point, *blake3::hash(&point).as_bytes()] {
                let ladder = on_ladder(&secret, &public);
                if let Some(edwards) = on_edwards_curve(&secret, &public) {
                    assert_eq!(edwards, ladder, "{public:?}");
                    on_curve += 1;
                }
                assert_eq!(shared_secret(&secret, &public), Ok(ladder));
            }
            assert_eq!(public_key(&secret), PublicKey::from(&StaticSecret::from(secret)).to_bytes());
            point = *on_ladder(&secret, &point);
        }
        let expected = if cfg!(target_arch = "x86_64") { 250..350 } else { 0..1 };
        assert!(expected.contains(&on_curve), "{on_curve}");
    }

    // CRYPTO-1
    #[test]
    fn unusual_coordinates_give_the_same_products_as_the_ladder() {
        // Numbers near 0, p and 2^255: all points of small order with such encodings, and -1, which
        // has no Edwards form.
        for low in 0..=255 {
            for (high, middle) in [(0, 0), (0x7f, 0xff), (0xff, 0xff), (0x80, 0)] {
                let mut public = [middle; 32];
                (public[0], public[31]) = (low, high);
                let (ladder, ours) = (on_ladder(&[0x77; 32], &public), shared_secret(&[0x77; 32], &public));
                let expected = if *ladder == [0; 32] { Err(LowOrderPoint) } else { Ok(ladder) };
                assert_eq!(ours, expected, "{public:?}");
            }
        }
    }

    #[test]
    fn debug_output_of_a_key_pair_shows_only_the_public_key() {
        let (pair, other) = (KeyPair::new([171; 32]), public_key(&[1; 32]));
        assert_eq!(*pair.public(), public_key(&[171; 32]));
        assert_eq!(pair.shared_secret(&other), shared_secret(&[171; 32], &other));
        assert_eq!(std::format!("{pair:?}"), std::format!("KeyPair {{ public: {:?}, .. }}", pair.public()));
    }

    #[test]
    fn both_sides_compute_the_same_secret() {
        let (a, b) = ([1; 32], [2; 32]);
        let ab = shared_secret(&a, &public_key(&b)).unwrap();
        assert_eq!(ab, shared_secret(&b, &public_key(&a)).unwrap());
        assert_ne!(*ab, [0; 32]);
    }
}
