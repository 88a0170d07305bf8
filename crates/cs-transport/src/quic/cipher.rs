//! Chooses the cipher for the packets of a session (TP-52).

use cs_crypto::aead::{self, Forged};
use cs_crypto::kdf::expand_key;

/// A cipher for packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Cipher {
    /// Every node supports it.
    #[default]
    ChaCha20Poly1305,
    /// Takes half the time on processors with AES instructions. Without them it is slower, and its
    /// time depends on the data.
    Aes128Gcm,
}

impl Cipher {
    /// Returns whether the processor has AES instructions, which are fast and take constant time.
    pub(crate) fn has_aes() -> bool {
        cfg!(feature = "ring") && has_instructions()
    }
}

#[cfg(any(target_arch = "x86_64", target_arch = "x86"))]
fn has_instructions() -> bool {
    std::arch::is_x86_feature_detected!("aes") && std::arch::is_x86_feature_detected!("pclmulqdq")
}

#[cfg(target_arch = "aarch64")]
fn has_instructions() -> bool {
    std::arch::is_aarch64_feature_detected!("aes") && std::arch::is_aarch64_feature_detected!("pmull")
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "x86", target_arch = "aarch64")))]
fn has_instructions() -> bool {
    false
}

/// A key for packets.
pub(crate) enum Key {
    ChaCha20Poly1305(aead::Key),
    #[cfg(feature = "ring")]
    Aes128Gcm(aes::Key),
}

impl Key {
    /// Derives the key of `cipher` from a traffic secret.
    pub(crate) fn new(cipher: Cipher, secret: &[u8; 32]) -> Self {
        match cipher {
            #[cfg(feature = "ring")]
            Cipher::Aes128Gcm => Self::Aes128Gcm(aes::Key::new(&expand_key(secret, &[b"quic aes key"]))),
            _ => Self::ChaCha20Poly1305(aead::Key::new(&expand_key(secret, &[b"quic key"]))),
        }
    }

    /// Does the same as [`aead::Key::seal_packet`].
    pub(crate) fn seal(&self, nonce: &[u8; 12], header: &[u8], packet: &mut [u8]) {
        match self {
            Self::ChaCha20Poly1305(key) => key.seal_packet(nonce, header, packet),
            #[cfg(feature = "ring")]
            Self::Aes128Gcm(key) => key.seal(nonce, header, packet),
        }
    }

    /// Does the same as [`aead::Key::open_packet`], and returns the length of the plaintext.
    pub(crate) fn open(&self, nonce: &[u8; 12], header: &[u8], packet: &mut [u8]) -> Result<usize, Forged> {
        match self {
            Self::ChaCha20Poly1305(key) => key.open_packet(nonce, header, packet).map(|plain| plain.len()),
            #[cfg(feature = "ring")]
            Self::Aes128Gcm(key) => key.open(nonce, header, packet),
        }
    }
}

/// A key for headers (RFC 9001 sections 5.4.3 and 5.4.4).
pub(crate) enum HeaderKey {
    ChaCha20(aead::HeaderKey),
    #[cfg(feature = "ring")]
    Aes128(aes::HeaderKey),
}

impl HeaderKey {
    pub(crate) fn new(cipher: Cipher, secret: &[u8; 32]) -> Self {
        match cipher {
            #[cfg(feature = "ring")]
            Cipher::Aes128Gcm => Self::Aes128(aes::HeaderKey::new(&expand_key(secret, &[b"quic aes hp"]))),
            _ => Self::ChaCha20(aead::HeaderKey::new(&expand_key(secret, &[b"quic hp"]))),
        }
    }

    pub(crate) fn mask(&self, sample: &[u8; 16]) -> [u8; 5] {
        match self {
            Self::ChaCha20(key) => key.mask(sample),
            #[cfg(feature = "ring")]
            Self::Aes128(key) => key.mask(sample),
        }
    }
}

#[cfg(feature = "ring")]
mod aes {
    use cs_crypto::aead::{Forged, TAG_LENGTH};
    use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey, quic};

    const LENGTH: usize = 16;

    pub(crate) struct Key(LessSafeKey);

    impl Key {
        /// Uses the first half of `key`.
        pub(crate) fn new(key: &[u8; 32]) -> Self {
            let (key, _) = key.split_at(LENGTH);
            Self(LessSafeKey::new(UnboundKey::new(&AES_128_GCM, key).expect("the key has 16 bytes")))
        }

        pub(crate) fn seal(&self, nonce: &[u8; 12], header: &[u8], packet: &mut [u8]) {
            let (body, room) =
                packet.split_last_chunk_mut::<TAG_LENGTH>().expect("the caller leaves room for the tag");
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let tag = self.0.seal_in_place_separate_tag(nonce, Aad::from(header), body);
            room.copy_from_slice(tag.expect("packets are far below 64 GiB").as_ref());
        }

        pub(crate) fn open(
            &self,
            nonce: &[u8; 12],
            header: &[u8],
            packet: &mut [u8],
        ) -> Result<usize, Forged> {
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let opened = self.0.open_in_place(nonce, Aad::from(header), packet);
            opened.map(|plain| plain.len()).map_err(|_| Forged)
        }
    }

    pub(crate) struct HeaderKey(quic::HeaderProtectionKey);

    impl HeaderKey {
        /// Uses the first half of `key`.
        pub(crate) fn new(key: &[u8; 32]) -> Self {
            let (key, _) = key.split_at(LENGTH);
            Self(quic::HeaderProtectionKey::new(&quic::AES_128, key).expect("the key has 16 bytes"))
        }

        pub(crate) fn mask(&self, sample: &[u8; 16]) -> [u8; 5] {
            self.0.new_mask(sample).expect("the sample has 16 bytes")
        }
    }
}

#[cfg(all(test, feature = "ring"))]
mod tests {
    //! TP-52.

    use super::*;

    fn hex<const N: usize>(text: &str) -> [u8; N] {
        data_encoding::HEXLOWER.decode(text.as_bytes()).expect("hex").try_into().expect("N bytes")
    }

    // RFC 9001 appendix A.2: the mask of the client's first packet.
    #[test]
    fn tp_52_headers_are_masked_as_in_rfc_9001() {
        let mut key = [0; 32];
        key[..16].copy_from_slice(&hex::<16>("9f50449e04a0e810283a1e9933adedd2"));
        let sample = hex("d1b1c98dd7689fb8ec11d242b123dc9b");
        assert_eq!(aes::HeaderKey::new(&key).mask(&sample), hex("437b9aec36"));
    }

    #[test]
    fn tp_52_a_packet_of_one_cipher_is_refused_by_the_other() {
        let [aes, chacha] =
            [Cipher::Aes128Gcm, Cipher::ChaCha20Poly1305].map(|cipher| Key::new(cipher, &[7; 32]));
        let mut packet = [1; 40];
        aes.seal(&[3; 12], b"header", &mut packet);
        assert!(chacha.open(&[3; 12], b"header", &mut packet.clone()).is_err());
        assert!(aes.open(&[3; 12], b"headex", &mut packet.clone()).is_err());
        assert_eq!(aes.open(&[3; 12], b"header", &mut packet), Ok(24));
        assert_eq!(packet[..24], [1; 24]);
    }
}
