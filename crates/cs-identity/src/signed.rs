//! Signed values. [`Unverified`] is decoded only, and [`Signed`] has a verified signature too.

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use alloc::vec::Vec;
use core::ops::Deref;

use thiserror::Error;

use crate::id::OpId;
use crate::node_id::NodeId;
use crate::secret_key::SecretKey;
use crate::signature::{self, BadSignature, Claim, Domain, Signature};
use crate::wire;

/// A kind of value that is signed, such as a control statement, an operation or a DHT record.
pub trait Signable: Sized {
    /// The error of [`Self::decode`].
    type Error: From<wire::DecodeError>;

    /// The domain of its signatures, one per kind.
    const DOMAIN: Domain;

    /// Maximum bytes of an encoded value, without the signature. Checked before decoding.
    const MAX_LEN: usize;

    /// The node that must have signed the value. Its ID is part of the value.
    fn signer(&self) -> NodeId;

    /// Appends the value, without signature.
    fn encode(&self, out: &mut Vec<u8>);

    /// Takes a value off the front of `input`.
    ///
    /// # Errors
    /// The error of the value's format.
    fn decode(input: &mut &[u8]) -> Result<Self, Self::Error>;
}

/// A value with a verified signature, and the bytes that it was read from (rule ID-6).
///
/// The wire form is the value's encoding followed by the 64 bytes of the signature. The received
/// bytes are kept, verified and hashed. Verification never uses a new encoding of the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed<T> {
    value: T,
    bytes: Vec<u8>,
    id: OpId,
}

/// A decoded value whose signature is not verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unverified<T>(Signed<T>);

/// Why bytes are not a signed value. Nothing changed; the sender is to blame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SignedFault<E> {
    /// The bytes do not decode.
    #[error("malformed: {0}")]
    Malformed(E),
    /// The signature is not valid for these bytes and the signer that they name.
    #[error("the signature does not verify")]
    BadSignature,
}

impl<E> From<BadSignature> for SignedFault<E> {
    fn from(_: BadSignature) -> Self {
        Self::BadSignature
    }
}

impl<T: Signable> Signed<T> {
    /// Signs a value with the key of its signer.
    ///
    /// # Panics
    /// If `value.signer()` is not the node of `key`. Bytes from a peer cannot cause this.
    pub fn sign(key: &SecretKey, value: T) -> Self {
        assert!(value.signer() == key.node_id(), "a value is signed by the signer it names");
        let mut bytes = Vec::new();
        value.encode(&mut bytes);
        let signature = key.sign(T::DOMAIN, &bytes);
        bytes.extend_from_slice(signature.as_bytes());
        Self { value, id: OpId::of(&bytes), bytes }
    }

    /// Decodes all of `bytes` and checks the signature over them. Costs a decoding, a BLAKE3 and a
    /// signature check.
    ///
    /// # Errors
    /// [`SignedFault`]: malformed, or badly signed.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SignedFault<T::Error>> {
        Ok(Unverified::from_bytes(bytes).map_err(SignedFault::Malformed)?.verify()?)
    }
}

impl<T> Signed<T> {
    /// The value that the signature covers.
    pub const fn value(&self) -> &T {
        &self.value
    }

    /// The signed bytes as received, signature included.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The BLAKE3 of these bytes.
    pub const fn id(&self) -> OpId {
        self.id
    }

    /// Returns the value without its signature.
    pub fn into_value(self) -> T {
        self.value
    }
}

impl<T> Deref for Signed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Signable> Unverified<T> {
    /// Decodes all of `bytes` without checking the signature.
    ///
    /// # Errors
    /// The error of the value's format.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, T::Error> {
        Self::decoded_by(bytes, T::decode)
    }

    /// Works like `from_bytes`, but with the caller's faster decoder, which must give the results
    /// of [`Signable::decode`].
    ///
    /// # Errors
    /// The error of the value's format.
    pub fn decoded_by(
        bytes: &[u8],
        decode: impl FnOnce(&mut &[u8]) -> Result<T, T::Error>,
    ) -> Result<Self, T::Error> {
        if bytes.len() > T::MAX_LEN.saturating_add(Signature::LEN) {
            return Err(wire::DecodeError::TooLong.into());
        }
        let mut rest = bytes;
        let value = decode(&mut rest)?;
        match rest.len() {
            Signature::LEN => Ok(Self(Signed { value, bytes: bytes.to_vec(), id: OpId::of(bytes) })),
            0..Signature::LEN => Err(wire::DecodeError::Truncated.into()),
            _ => Err(wire::DecodeError::TrailingBytes.into()),
        }
    }

    /// Takes a value and its encoding, signature included.
    pub(crate) fn from_parts(value: T, bytes: Vec<u8>) -> Self {
        Self(Signed { value, id: OpId::of(&bytes), bytes })
    }

    /// Checks the signature.
    ///
    /// # Errors
    /// [`BadSignature`] if it is invalid.
    pub fn verify(self) -> Result<Signed<T>, BadSignature> {
        let Claim { signer, domain, message, signature } = self.claim();
        signature::verify(&signer, domain, message, &signature)?;
        Ok(self.0)
    }

    /// Checks many signatures as a batch, at about half the cost of single checks. If the batch
    /// fails, each signature is checked alone. The results are in the order of the input.
    pub fn verify_all(batch: Vec<Self>) -> Vec<Result<Signed<T>, BadSignature>> {
        let claims: Vec<Claim<'_>> = batch.iter().map(Self::claim).collect();
        if signature::verify_batch(&claims).is_ok() {
            return batch.into_iter().map(|unverified| Ok(unverified.0)).collect();
        }
        batch.into_iter().map(Self::verify).collect()
    }

    /// Skips the signature check. Use it only for bytes that this node verified before and kept
    /// under its own checksum, such as its log.
    #[must_use]
    pub fn assume_verified(self) -> Signed<T> {
        self.0
    }

    /// The value, whose signature may be invalid.
    pub const fn value(&self) -> &T {
        &self.0.value
    }

    /// The BLAKE3 of the bytes.
    pub const fn id(&self) -> OpId {
        self.0.id
    }

    fn claim(&self) -> Claim<'_> {
        let (message, signature) =
            self.0.bytes.split_last_chunk().expect("from_bytes saw 64 bytes after the value");
        Claim {
            signer: self.0.value.signer(),
            domain: T::DOMAIN,
            message,
            signature: Signature::from_bytes(*signature),
        }
    }
}
