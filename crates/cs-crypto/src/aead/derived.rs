//! Encryption with a nonce that is derived from the plaintext, so that no nonce can repeat by
//! mistake. It is for stored data, and for state that may be restored from an old disk.

use alloc::vec::Vec;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::{Forged, Key, TAG_LENGTH, extended, short_nonce, xopen_in_place, xseal_in_place};
use crate::kdf;

const NONCE_LENGTH: usize = 24;

/// Bytes by which the result of [`seal_derived`] is longer than the plaintext.
pub const DERIVED_OVERHEAD: usize = NONCE_LENGTH + TAG_LENGTH;

/// Seals with XChaCha20-Poly1305, and returns nonce, ciphertext and tag (CRYPTO-7). The nonce is a
/// keyed hash of `aad` and `plaintext`.
///
/// Two different messages under one key never have the same nonce. If one message is sealed twice,
/// the results are equal. An observer learns only that the message was repeated. Takes two passes
/// over the data.
#[must_use]
pub fn seal_derived(key: &[u8; 32], aad: &[u8], plaintext: &[u8]) -> Vec<u8> {
    let [cipher_key, nonce_key] = keys(key);
    let nonce = derive_nonce(&nonce_key, aad, plaintext);
    let mut body = Vec::with_capacity(plaintext.len() + DERIVED_OVERHEAD);
    body.extend_from_slice(plaintext);
    xseal_in_place(&cipher_key, &nonce, aad, &mut body);
    // The nonce is inserted after the encryption, so the plaintext is never copied to a second
    // buffer.
    body.extend_from_slice(&nonce);
    body.rotate_right(NONCE_LENGTH);
    body
}

/// Decrypts what [`seal_derived`] made, and checks that the nonce is the derived one. So nobody can
/// make a ciphertext that opens with two different keys.
///
/// # Errors
/// [`Forged`] if it is too short, or not made by this key with this `aad`.
pub fn open_derived(key: &[u8; 32], aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, Forged> {
    let (nonce, ciphertext) = sealed.split_first_chunk::<NONCE_LENGTH>().ok_or(Forged)?;
    let [cipher_key, nonce_key] = keys(key);
    let mut body = ciphertext.to_vec();
    xopen_in_place(&cipher_key, nonce, aad, &mut body)?;
    if derive_nonce(&nonce_key, aad, &body).ct_eq(nonce).into() { Ok(body) } else { Err(Forged) }
}

/// The key of one result of [`seal_derived`]. It opens no other one (CRYPTO-27).
pub struct MessageKey(Zeroizing<[u8; 32]>);

impl MessageKey {
    /// Returns the key of a message that was sealed with `key`.
    ///
    /// # Errors
    /// As [`open_derived`]. So a message that has borrowed the nonce of another gets no key.
    pub fn of(key: &[u8; 32], aad: &[u8], sealed: &[u8]) -> Result<Self, Forged> {
        open_derived(key, aad, sealed).map(Zeroizing::new)?;
        Ok(Self(extended(&keys(key)[0], sealed.first_chunk().ok_or(Forged)?).0))
    }

    /// Takes what [`Self::to_bytes`] has returned.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Returns the secret.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; 32] {
        *self.0
    }

    /// Decrypts its message.
    ///
    /// # Errors
    /// [`Forged`] for any other message or `aad`.
    pub fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, Forged> {
        let (nonce, ciphertext) = sealed.split_first_chunk().ok_or(Forged)?;
        let mut body = ciphertext.to_vec();
        Key::new(&self.0).open_in_place(&short_nonce(nonce), aad, &mut body).map(|()| body)
    }
}

impl core::fmt::Debug for MessageKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("MessageKey(..)")
    }
}

fn keys(key: &[u8; 32]) -> [Zeroizing<[u8; 32]>; 2] {
    [0, 1].map(|kind| kdf::keyed(key, &[&[kind]]))
}

fn derive_nonce(nonce_key: &[u8; 32], aad: &[u8], plaintext: &[u8]) -> [u8; NONCE_LENGTH] {
    let full = kdf::keyed(nonce_key, &[&(aad.len() as u64).to_le_bytes(), aad, plaintext]);
    let mut nonce = [0; NONCE_LENGTH];
    nonce.iter_mut().zip(full.iter()).for_each(|(to, from)| *to = *from);
    nonce
}

#[cfg(test)]
mod tests {
    use super::*;

    // CRYPTO-7
    #[test]
    fn different_contents_and_envelopes_get_different_nonces() {
        let nonce = |aad: &[u8], body: &[u8]| seal_derived(&[1; 32], aad, body)[..NONCE_LENGTH].to_vec();
        assert_eq!(nonce(b"e", b"one"), nonce(b"e", b"one"));
        assert_ne!(nonce(b"e", b"one"), nonce(b"e", b"two"));
        assert_ne!(nonce(b"e", b"one"), nonce(b"eo", b"ne"));
    }

    // CRYPTO-27
    #[test]
    fn the_key_of_a_message_opens_only_that() {
        let [one, two] = [b"one", b"two"].map(|body| seal_derived(&[1; 32], b"e", body));
        let key = MessageKey::from_bytes(MessageKey::of(&[1; 32], b"e", &one).unwrap().to_bytes());
        assert_eq!(key.open(b"e", &one), Ok(b"one".to_vec()));
        assert_eq!((key.open(b"e", &two), key.open(b"f", &one)), (Err(Forged), Err(Forged)));

        let mut borrowed = b"other".to_vec();
        xseal_in_place(&keys(&[1; 32])[0], two.first_chunk().unwrap(), b"e", &mut borrowed);
        let borrowed = [&two[..NONCE_LENGTH], &borrowed].concat();
        assert!(MessageKey::of(&[1; 32], b"e", &borrowed).is_err());
    }

    // CRYPTO-7
    #[test]
    fn a_nonce_that_was_not_derived_is_refused() {
        let mut body = b"one".to_vec();
        xseal_in_place(&keys(&[1; 32])[0], &[0; NONCE_LENGTH], b"e", &mut body);
        body.splice(0..0, [0; NONCE_LENGTH]);
        assert_eq!(open_derived(&[1; 32], b"e", &body), Err(Forged));
    }
}
