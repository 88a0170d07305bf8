//! ChaCha20-Poly1305 (RFC 8439), XChaCha20-Poly1305, and QUIC's header protection (CRYPTO-3).
//!
//! There are two backends, which give the same bytes. The default is pure Rust. The feature `ring`
//! selects the crate of that name, which is faster. The default backend wipes its keys on drop.
//! `ring` does not, so a copy of the key stays in freed memory until that memory is reused.

use alloc::vec::Vec;
use core::fmt;

use chacha20::{R20, hchacha};
// Only the default backend needs it, and a feature cannot remove a dependency.
#[cfg(feature = "ring")]
use chacha20poly1305 as _;
use zeroize::Zeroizing;

mod derived;
#[cfg(any(not(feature = "ring"), test))]
#[cfg_attr(feature = "ring", allow(dead_code, reason = "the tests compare it with the other backend"))]
mod portable;
#[cfg(feature = "ring")]
mod ring;

pub use derived::{DERIVED_OVERHEAD, MessageKey, open_derived, seal_derived};

#[cfg(not(feature = "ring"))]
use portable as backend;
#[cfg(feature = "ring")]
use ring as backend;

/// Bytes of an authentication tag.
pub const TAG_LENGTH: usize = 16;

/// The ciphertext was not made with this key, nonce and associated data. Discard the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the ciphertext is not authentic")]
pub struct Forged;

/// A ChaCha20-Poly1305 key, expanded once and used for many packets.
///
/// The caller chooses the nonces. If two messages use the same key and nonce, an attacker can read
/// both and forge others (CRYPTO-2).
pub struct Key(backend::Key);

impl Key {
    /// Prepares `key`. The caller wipes its own copy.
    #[must_use]
    pub fn new(key: &[u8; 32]) -> Self {
        Self(backend::Key::new(key))
    }

    /// Encrypts `buffer` in place, and returns the tag over it and `aad`. `buffer` has at most 256
    /// GiB (RFC 8439, section 2.8).
    pub fn seal_detached(&self, nonce: &[u8; 12], aad: &[u8], buffer: &mut [u8]) -> [u8; TAG_LENGTH] {
        self.0.seal(nonce, aad, buffer)
    }

    /// Decrypts `buffer` in place if `tag` is valid for `buffer` and `aad`. Tags are compared in
    /// constant time.
    ///
    /// # Errors
    /// [`Forged`] if the tag is invalid. `buffer` then has unspecified contents, but no plaintext.
    pub fn open_detached(
        &self,
        nonce: &[u8; 12],
        aad: &[u8],
        buffer: &mut [u8],
        tag: &[u8; TAG_LENGTH],
    ) -> Result<(), Forged> {
        self.0.open(nonce, aad, buffer, tag)
    }

    /// Encrypts all but the last [`TAG_LENGTH`] bytes of `packet` in place, and writes the tag into
    /// those last bytes.
    ///
    /// # Panics
    /// If `packet` has no room for the tag.
    pub fn seal_packet(&self, nonce: &[u8; 12], aad: &[u8], packet: &mut [u8]) {
        let (body, room) =
            packet.split_last_chunk_mut::<TAG_LENGTH>().expect("the caller leaves room for the tag");
        *room = self.seal_detached(nonce, aad, body);
    }

    /// Decrypts `packet`, a ciphertext followed by its tag, in place. Returns the plaintext.
    ///
    /// # Errors
    /// [`Forged`] if it is too short for a tag or not authentic.
    pub fn open_packet<'a>(
        &self,
        nonce: &[u8; 12],
        aad: &[u8],
        packet: &'a mut [u8],
    ) -> Result<&'a mut [u8], Forged> {
        let (body, tag) = packet.split_last_chunk_mut::<TAG_LENGTH>().ok_or(Forged)?;
        self.open_detached(nonce, aad, body, tag)?;
        Ok(body)
    }

    /// Encrypts the bytes of `buffer` in place and appends the tag.
    pub fn seal_in_place(&self, nonce: &[u8; 12], aad: &[u8], buffer: &mut Vec<u8>) {
        let tag = self.seal_detached(nonce, aad, buffer);
        buffer.extend_from_slice(&tag);
    }

    /// Decrypts the bytes of `buffer` in place and removes the tag.
    ///
    /// # Errors
    /// [`Forged`] if it is too short for a tag or not authentic; `buffer` is then empty.
    pub fn open_in_place(&self, nonce: &[u8; 12], aad: &[u8], buffer: &mut Vec<u8>) -> Result<(), Forged> {
        match self.open_packet(nonce, aad, buffer).map(|plain| plain.len()) {
            Ok(length) => buffer.truncate(length),
            Err(forged) => {
                buffer.clear();
                return Err(forged);
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

/// QUIC header protection by ChaCha20 (RFC 9001 section 5.4.4).
pub struct HeaderKey(backend::HeaderKey);

impl HeaderKey {
    /// Prepares `key`. The caller wipes its own copy.
    #[must_use]
    pub fn new(key: &[u8; 32]) -> Self {
        Self(backend::HeaderKey::new(key))
    }

    /// The five mask bytes for a packet whose ciphertext holds `sample` (RFC 9001 section 5.4.2).
    #[must_use]
    pub fn mask(&self, sample: &[u8; 16]) -> [u8; 5] {
        self.0.mask(sample)
    }
}

impl fmt::Debug for HeaderKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HeaderKey(..)")
    }
}

/// Seals with XChaCha20-Poly1305 (draft-irtf-cfrg-xchacha) in place, and appends the tag. Its
/// nonces have 24 bytes, so they may be random.
pub fn xseal_in_place(key: &[u8; 32], nonce: &[u8; 24], aad: &[u8], buffer: &mut Vec<u8>) {
    let (key, nonce) = extended(key, nonce);
    Key::new(&key).seal_in_place(&nonce, aad, buffer);
}

/// Decrypts the bytes of `buffer` in place with XChaCha20-Poly1305, and removes the tag.
///
/// # Errors
/// [`Forged`] if it is too short for a tag or not authentic; `buffer` is then empty.
pub fn xopen_in_place(
    key: &[u8; 32],
    nonce: &[u8; 24],
    aad: &[u8],
    buffer: &mut Vec<u8>,
) -> Result<(), Forged> {
    let (key, nonce) = extended(key, nonce);
    Key::new(&key).open_in_place(&nonce, aad, buffer)
}

/// Splits a long nonce: its first 16 bytes derive a new key, and the last 8 form the short nonce
/// (section 2.3 of the draft).
fn extended(key: &[u8; 32], nonce: &[u8; 24]) -> (Zeroizing<[u8; 32]>, [u8; 12]) {
    let [first @ .., _, _, _, _, _, _, _, _] = nonce;
    (Zeroizing::new(hchacha::<R20>(key.into(), first.into()).into()), short_nonce(nonce))
}

fn short_nonce(nonce: &[u8; 24]) -> [u8; 12] {
    let [.., n0, n1, n2, n3, n4, n5, n6, n7] = *nonce;
    [0, 0, 0, 0, n0, n1, n2, n3, n4, n5, n6, n7]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lengths around the ends of blocks and groups of blocks, and of a packet.
    fn lengths() -> impl Iterator<Item = usize> {
        (0..600).chain([1424, 5119, 5120, 5121, 65535, 65536])
    }

    // CRYPTO-3
    #[test]
    fn long_nonces_agree_with_rustcryptos_at_every_length() {
        use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305};

        for length in lengths() {
            let key: [u8; 32] = core::array::from_fn(|at| (at * 3 + length) as u8);
            let nonce: [u8; 24] = core::array::from_fn(|at| (length >> (at % 12)) as u8);
            let aad = std::vec![9; length % 37];
            let text: Vec<u8> = (0..length).map(|at| (at * 5) as u8).collect();
            let (mut buffer, mut theirs) = (text.clone(), text.clone());
            XChaCha20Poly1305::new(&key.into()).encrypt_in_place(&nonce.into(), &aad, &mut theirs).unwrap();
            xseal_in_place(&key, &nonce, &aad, &mut buffer);
            assert_eq!(buffer, theirs, "{length}");
            assert_eq!(xopen_in_place(&key, &nonce, &aad, &mut buffer), Ok(()));
            assert_eq!(buffer, text, "{length}");
        }
    }

    // CRYPTO-3
    #[test]
    #[cfg(feature = "ring")]
    fn both_backends_give_the_same_bytes_at_every_length() {
        let (fast, plain) = (ring::Key::new(&[1; 32]), portable::Key::new(&[1; 32]));
        for length in lengths() {
            let nonce: [u8; 12] = core::array::from_fn(|at| (length >> at) as u8);
            let aad = std::vec![3; length % 41];
            let text: Vec<u8> = (0..length).map(|at| (at * 7) as u8).collect();
            let (mut a, mut b) = (text.clone(), text.clone());
            let tag = fast.seal(&nonce, &aad, &mut a);
            assert_eq!(tag, plain.seal(&nonce, &aad, &mut b), "{length}");
            assert_eq!(a, b, "{length}");
            assert_eq!(plain.open(&nonce, &aad, &mut a, &tag), Ok(()));
            assert_eq!(fast.open(&nonce, &aad, &mut b, &tag), Ok(()));
            assert_eq!((&a, &b), (&text, &text));
            let mut wrong = tag;
            wrong[length % 16] ^= 1;
            assert_eq!(fast.open(&nonce, &aad, &mut a, &wrong), Err(Forged));
            assert_eq!(plain.open(&nonce, &aad, &mut b, &wrong), Err(Forged));
        }
    }

    // CRYPTO-3
    #[test]
    #[cfg(feature = "ring")]
    fn both_backends_give_the_same_header_masks() {
        let (fast, plain) = (ring::HeaderKey::new(&[1; 32]), portable::HeaderKey::new(&[1; 32]));
        for seed in 0..=255 {
            let mut sample = core::array::from_fn(|at| seed ^ (at as u8).wrapping_mul(0x9d));
            assert_eq!(fast.mask(&sample), plain.mask(&sample));
            sample[..4].fill(0xff);
            assert_eq!(fast.mask(&sample), plain.mask(&sample), "the last block counter");
        }
    }

    // CRYPTO-3
    #[test]
    fn a_forged_message_leaves_no_plaintext_in_the_buffer() {
        let key = Key::new(&[1; 32]);
        let mut sealed = [0x55; 200];
        let tag = key.seal_detached(&[0; 12], b"", &mut sealed);
        assert_eq!(key.open_detached(&[0; 12], b"another", &mut sealed, &tag), Err(Forged));
        assert!(!sealed.windows(8).any(|window| window == [0x55; 8]));
    }

    // CRYPTO-3
    #[test]
    fn a_sample_with_the_last_block_counter_has_a_mask() {
        let key = HeaderKey::new(&[1; 32]);
        let last = [0xff; 16];
        let mut before = last;
        before[0] = 0xfe;
        assert_ne!(key.mask(&last), key.mask(&before));
    }
}
