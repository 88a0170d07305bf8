//! Ed25519 signatures, checked singly or in batches, always with the same result.
//!
//! The equation has the cofactor 8 (rule ID-4). Without it, parts of small order in `R` or `A`
//! could cancel out in some batches and not in others. Two replicas could then disagree about one
//! operation. Signatures of honest signers are valid with and without the cofactor. Only the owner
//! of a key can make a signature whose validity depends on the cofactor.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::iter::once;

use curve25519_dalek::edwards::EdwardsPoint;
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity, VartimeMultiscalarMul};
use sha2::{Digest, Sha512};
use thiserror::Error;

use crate::node_id::{NodeId, strict_point};

/// An Ed25519 signature: any 64 bytes. Verification decides whether it is valid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signature([u8; 64]);

impl Signature {
    /// Bytes of a signature.
    pub const LEN: usize = 64;

    /// Takes the bytes as RFC 8032 orders them: `R`, then `s`.
    pub const fn from_bytes(bytes: [u8; 64]) -> Self {
        Self(bytes)
    }

    /// `R`, then `s`.
    pub const fn as_bytes(&self) -> &[u8; 64] {
        &self.0
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "Signature({a:02x}{b:02x}{c:02x}{d:02x}..)")
    }
}

/// The purpose of a signature. A signature made in one domain is invalid in every other, so one key
/// can sign many kinds of values (rule ID-3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Domain(&'static str);

impl Domain {
    /// Names a domain, by convention `crate thing vN`.
    ///
    /// # Panics
    /// At compile time, when used for a constant, if the name is empty or longer than 255 bytes.
    pub const fn new(name: &'static str) -> Self {
        assert!(!name.is_empty() && name.len() <= 255, "a domain has 1 to 255 bytes");
        Self(name)
    }

    pub(crate) const fn as_bytes(&self) -> &'static [u8] {
        self.0.as_bytes()
    }

    pub(crate) const fn length(&self) -> u8 {
        self.0.len() as u8
    }
}

/// The signature is not valid for this key, message and domain. The error gives no reason, on
/// purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the signature does not verify")]
pub struct BadSignature;

/// One claim that `signer` signed `message` in `domain`, for [`verify_batch`].
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// The claimed signer.
    pub signer: NodeId,
    /// The domain it was signed in.
    pub domain: Domain,
    /// The bytes signed, without the domain.
    pub message: &'a [u8],
    /// The signature that is to be checked.
    pub signature: Signature,
}

/// Checks many signatures at once: either all are valid, or at least one is not.
///
/// The answer is the same as that of [`NodeId::verify`] on each (rule ID-4), up to a chance of
/// 2^-128. No sender can raise that chance, since the coefficients are a hash of everything
/// checked. From 8 claims on, this costs about half as much as single checks. After an `Err`, check
/// each claim to find the invalid one.
///
/// # Errors
/// [`BadSignature`] if any signature is invalid.
pub fn verify_batch(claims: &[Claim<'_>]) -> Result<(), BadSignature> {
    if let [claim] = claims {
        return claim.signer.verify(claim.domain, claim.message, &claim.signature);
    }
    let parts: Vec<Parts> = claims.iter().map(Parts::of).collect::<Result<_, _>>()?;
    let coefficients = coefficients(&parts);
    let base: Scalar = parts.iter().zip(&coefficients).map(|(part, z)| part.s * z).sum();
    // The terms of one signer add up, so each key is decompressed and multiplied once.
    let mut signers: BTreeMap<NodeId, Scalar> = BTreeMap::new();
    for ((claim, part), z) in claims.iter().zip(&parts).zip(&coefficients) {
        *signers.entry(claim.signer).or_default() += part.k * z;
    }
    let scalars = once(-base).chain(coefficients).chain(signers.values().copied());
    let points = once(curve25519_dalek::constants::ED25519_BASEPOINT_POINT)
        .chain(parts.iter().map(|part| part.r))
        .chain(signers.keys().map(NodeId::point));
    settle(EdwardsPoint::vartime_multiscalar_mul(scalars, points))
}

/// Rule ID-4: checks `8 (s B - k A - R) = 0`, where `k` hashes R, A, the domain and the message.
pub(crate) fn verify(
    signer: &NodeId,
    domain: Domain,
    message: &[u8],
    signature: &Signature,
) -> Result<(), BadSignature> {
    check(signer, [&[domain.length()], domain.as_bytes(), message], signature)
}

fn check(signer: &NodeId, message: [&[u8]; 3], signature: &Signature) -> Result<(), BadSignature> {
    let Parts { r, k, s, .. } = Parts::new(signer, message, signature)?;
    settle(EdwardsPoint::vartime_double_scalar_mul_basepoint(&k, &-signer.point(), &s) - r)
}

/// Multiplies by the cofactor 8, for the reason at the top of this file.
fn settle(difference: EdwardsPoint) -> Result<(), BadSignature> {
    if difference.mul_by_cofactor().is_identity() { Ok(()) } else { Err(BadSignature) }
}

struct Parts {
    r: EdwardsPoint,
    k: Scalar,
    s: Scalar,
    /// SHA-512 of R, A and the message. The batch's coefficients are derived from this hash, so
    /// they depend on all three.
    challenge: [u8; 64],
}

impl Parts {
    fn of(claim: &Claim<'_>) -> Result<Self, BadSignature> {
        let message = [&[claim.domain.length()], claim.domain.as_bytes(), claim.message];
        Self::new(&claim.signer, message, &claim.signature)
    }

    fn new(signer: &NodeId, message: [&[u8]; 3], signature: &Signature) -> Result<Self, BadSignature> {
        let (r_bytes, s_bytes) = halves(signature);
        let s = Option::from(Scalar::from_canonical_bytes(s_bytes)).ok_or(BadSignature)?;
        // R must meet the same rules as a node ID: canonical, on the curve, not of small order.
        let r = strict_point(&r_bytes).map_err(|_| BadSignature)?;
        let mut hash = Sha512::new();
        hash.update(r_bytes);
        hash.update(signer.as_bytes());
        for part in message {
            hash.update(part);
        }
        let challenge = hash.finalize().into();
        Ok(Self { r, k: Scalar::from_bytes_mod_order_wide(&challenge), s, challenge })
    }
}

fn halves(signature: &Signature) -> ([u8; 32], [u8; 32]) {
    let (mut r, mut s) = ([0; 32], [0; 32]);
    r.copy_from_slice(&signature.0[..32]);
    s.copy_from_slice(&signature.0[32..]);
    (r, s)
}

/// 128-bit coefficients that depend on every signature of the batch.
fn coefficients(parts: &[Parts]) -> Vec<Scalar> {
    let mut hash = blake3::Hasher::new_derive_key("CosmicSync 2026 cs-identity batch coefficients");
    for part in parts {
        hash.update(&part.challenge);
        hash.update(part.s.as_bytes());
    }
    let mut stream = hash.finalize_xof();
    let mut next = || {
        let mut bytes = [0; 16];
        stream.fill(&mut bytes);
        Scalar::from(u128::from_le_bytes(bytes))
    };
    parts.iter().map(|_| next()).collect()
}

#[cfg(test)]
mod tests {
    use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
    use curve25519_dalek::edwards::CompressedEdwardsY;
    use ed25519_dalek::VerifyingKey;

    use super::*;
    use crate::secret_key::SecretKey;

    const DOMAIN: Domain = Domain::new("cs-identity signature test");

    fn hex(text: &str) -> Vec<u8> {
        data_encoding::HEXLOWER.decode(text.as_bytes()).expect("hex")
    }

    /// ID-4: RFC 8032, section 7.1: tests 1 to 3, and SHA(abc).
    #[test]
    fn signatures_of_rfc_8032_are_valid_and_altered_ones_are_not() {
        let cases = [
            [
                "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
                "",
                concat!(
                    "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e06522490155",
                    "5fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b",
                ),
            ],
            [
                "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c",
                "72",
                concat!(
                    "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da",
                    "085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00",
                ),
            ],
            [
                "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025",
                "af82",
                concat!(
                    "6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac",
                    "18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a",
                ),
            ],
            [
                "ec172b93ad5e563bf4932c70e1245034c35467ef2efd4d64ebf819683467e2bf",
                concat!(
                    "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a",
                    "2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f",
                ),
                concat!(
                    "dc2a4459e7369633a52b1bf277839a00201009a3efbf3ecb69bea2186c26b589",
                    "09351fc9ac90b3ecfdfbc7c66431e0303dca179c138ac17ad9bef1177331a704",
                ),
            ],
        ];
        for [signer, message, signature] in cases {
            let signer = NodeId::from_bytes(&hex(signer).try_into().unwrap()).unwrap();
            let (message, signature) = (hex(message), Signature(hex(signature).try_into().unwrap()));
            assert_eq!(check(&signer, [&message, &[], &[]], &signature), Ok(()));
            assert_eq!(check(&signer, [&message, &[0], &[]], &signature), Err(BadSignature));
            for byte in 0..64 {
                let mut altered = signature;
                altered.0[byte] ^= 1;
                assert_eq!(check(&signer, [&message, &[], &[]], &altered), Err(BadSignature), "byte {byte}");
            }
        }
    }

    /// A signature whose R has a part of small order. Only the key's owner can make one. Other
    /// libraries may accept or refuse it, and their batches may disagree with their single checks.
    fn with_torsion(key: &SecretKey, message: &[u8], torsion: usize) -> Signature {
        let secret = Scalar::from_bytes_mod_order(*key.to_x25519());
        let nonce = Scalar::from(77_u64 + torsion as u64);
        let r = (ED25519_BASEPOINT_POINT * nonce + EIGHT_TORSION[torsion]).compress();
        let mut hash = Sha512::new();
        hash.update(r.as_bytes());
        hash.update(key.node_id().as_bytes());
        hash.update([DOMAIN.length()]);
        hash.update(DOMAIN.as_bytes());
        hash.update(message);
        let k = Scalar::from_bytes_mod_order_wide(&hash.finalize().into());
        let mut bytes = [0; 64];
        bytes[..32].copy_from_slice(r.as_bytes());
        bytes[32..].copy_from_slice((nonce + k * secret).as_bytes());
        Signature(bytes)
    }

    /// ID-4: batches and single checks agree, whatever the parts of small order add up to.
    #[test]
    fn a_batch_never_disagrees_with_single_checks_about_parts_of_small_order() {
        let keys: Vec<SecretKey> = (0..24).map(|n| SecretKey::from_bytes([n; 32])).collect();
        let messages: Vec<[u8; 1]> = (0..24).map(|n| [n]).collect();
        let claims: Vec<Claim<'_>> = keys
            .iter()
            .zip(&messages)
            .enumerate()
            .map(|(n, (key, message))| {
                let signature = with_torsion(key, message, n % 8);
                Claim { signer: key.node_id(), domain: DOMAIN, message, signature }
            })
            .collect();
        for (n, claim) in claims.iter().enumerate() {
            assert!(claim.signer.verify(DOMAIN, claim.message, &claim.signature).is_ok());
            let strict = VerifyingKey::from_bytes(claim.signer.as_bytes()).unwrap();
            let bytes = [&[DOMAIN.length()], DOMAIN.as_bytes(), claim.message].concat();
            let signature = ed25519_dalek::Signature::from_bytes(claim.signature.as_bytes());
            assert_eq!(
                strict.verify_strict(&bytes, &signature).is_ok(),
                n % 8 == 0,
                "the vectors are what they claim"
            );
        }
        for size in 0..claims.len() {
            assert!(verify_batch(&claims[..size]).is_ok(), "{size}");
        }
    }

    /// ID-4: s + L in place of s, and R of small order.
    #[test]
    fn a_non_canonical_signature_is_refused() {
        let key = SecretKey::from_bytes([3; 32]);
        let good = key.sign(DOMAIN, b"x");
        assert!(key.node_id().verify(DOMAIN, b"x", &good).is_ok());
        let order = hex("edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010");
        let mut carry = 0;
        let mut malleated = good;
        for (byte, add) in malleated.0[32..].iter_mut().zip(order) {
            let sum = u16::from(*byte) + u16::from(add) + carry;
            (*byte, carry) = (sum as u8, sum >> 8);
        }
        assert!(key.node_id().verify(DOMAIN, b"x", &malleated).is_err());
        for point in EIGHT_TORSION {
            let mut small = good;
            small.0[..32].copy_from_slice(point.compress().as_bytes());
            assert!(key.node_id().verify(DOMAIN, b"x", &small).is_err());
        }
        for bit in 0..512 {
            let mut flipped = good;
            flipped.0[bit / 8] ^= 1 << (bit % 8);
            assert!(key.node_id().verify(DOMAIN, b"x", &flipped).is_err(), "bit {bit}");
        }
    }

    /// ID-1: points of small order are refused in every encoding. So are non-canonical encodings of
    /// other points.
    #[test]
    fn points_of_small_order_and_non_canonical_encodings_are_not_node_ids() {
        use crate::node_id::IdError;
        for point in EIGHT_TORSION {
            assert_eq!(NodeId::from_bytes(point.compress().as_bytes()), Err(IdError::SmallOrder));
        }
        // y = p + 3 is a second encoding of y = 3, a point of the curve.
        let mut big = [0xff; 32];
        (big[0], big[31]) = (0xf0, 0x7f);
        let mut small = [0; 32];
        small[0] = 3;
        assert!(CompressedEdwardsY(big).decompress().is_some());
        assert_eq!(NodeId::from_bytes(&big), Err(IdError::NotCanonical));
        assert!(NodeId::from_bytes(&small).is_ok());
        // The identity with its sign bit set, and a y that no point has.
        let mut signed_zero = [0; 32];
        (signed_zero[0], signed_zero[31]) = (1, 0x80);
        assert_eq!(NodeId::from_bytes(&signed_zero), Err(IdError::SmallOrder));
        let off_curve = [2_u8, 7, 8];
        assert!(off_curve.iter().any(|&y| {
            let mut bytes = [0; 32];
            bytes[0] = y;
            NodeId::from_bytes(&bytes) == Err(IdError::NotAPoint)
        }));
    }
}
