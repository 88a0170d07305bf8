//! Encrypts chunks, the pieces of files, for machines that store them and must not read them
//! (CRYPTO-24).
//!
//! All members of a space get the same name and the same ciphertext for a given chunk. So a machine
//! stores equal chunks once. A member can compute the names of a file's chunks, and needs no list
//! of what others stored.
//!
//! ```
//! use cs_crypto::epoch::ChunkKey;
//! use cs_crypto::sealed::StorageSecret;
//!
//! // Both are known to all members. Each array stands for 32 random bytes of the operating system.
//! let (chunk_key, secret) = (ChunkKey::generate([1; 32]), StorageSecret::generate([2; 32]));
//! let sealed = secret.seal(&chunk_key, b"a chunk of a file");
//!
//! // A member that reads the file knows the chunk's ID, asks for the name, and opens what it gets.
//! let id = chunk_key.id(b"a chunk of a file");
//! assert_eq!(secret.name(&id), sealed.name);
//! assert_eq!(secret.open(&chunk_key, &id, &sealed.bytes)?, b"a chunk of a file");
//! # Ok::<(), cs_crypto::Forged>(())
//! ```

use alloc::vec::Vec;
use core::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::aead::{Forged, Key, TAG_LENGTH};
use crate::epoch::{ChunkKey, secret};
use crate::kdf;

const SECRET: &str = "cosmic-sync 2026 storage secret 1";

/// First byte of each hash with the secret. It keeps the inputs of different uses apart.
const CIPHER_KEY: u8 = 0;
const NAME: u8 = 1;
const ID: u8 = 2;
const PACKED_KEY: u8 = 3;
const SALT: u8 = 4;
const PACKED_ID: u8 = 5;

/// Bytes of the salt after a packed chunk.
const SALT_LENGTH: usize = 32;

/// Each key seals one chunk only, so the nonce can be constant.
const NONCE: [u8; 12] = [0; 12];

/// Bytes by which a sealed chunk is longer than its content.
pub const CHUNK_OVERHEAD: usize = TAG_LENGTH;

secret!(
    /// The secret that names and seals the chunks of a space. All members know it.
    ///
    /// A space uses a new secret after each revocation. A revoked member and a storing machine
    /// could otherwise find out together whether the space has a known file.
    StorageSecret
);

/// A sealed chunk, as other machines store it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedChunk {
    /// The name to request it by. It reveals nothing of the content.
    pub name: [u8; 32],
    /// Ciphertext and tag: [`CHUNK_OVERHEAD`] bytes more than the content.
    pub bytes: Vec<u8>,
}

impl StorageSecret {
    /// Creates a secret from 32 random bytes of the operating system.
    #[must_use]
    pub fn generate(entropy: [u8; 32]) -> Self {
        Self(kdf::derived(SECRET, &[&*Zeroizing::new(entropy)]))
    }

    /// The public name of this secret. It is stored with chunks, to find the secret that opens
    /// them.
    #[must_use]
    pub fn id(&self) -> [u8; 32] {
        *kdf::keyed(&self.0, &[&[ID]])
    }

    /// The public name of this secret for a store of chunks of which some are
    /// [packed](Self::seal_packed).
    #[must_use]
    pub fn packed_id(&self) -> [u8; 32] {
        *kdf::keyed(&self.0, &[&[PACKED_ID]])
    }

    /// The name under which the chunk with this ID is stored.
    #[must_use]
    pub fn name(&self, chunk_id: &[u8; 32]) -> [u8; 32] {
        *kdf::keyed(&self.0, &[&[NAME], chunk_id])
    }

    /// Seals a chunk. Takes one pass to compute its ID, and one to encrypt it.
    ///
    /// The ID is computed here on purpose. With a wrong ID from the caller, two different chunks
    /// could get the same key, which would reveal both.
    #[must_use]
    pub fn seal(&self, chunk_key: &ChunkKey, content: &[u8]) -> SealedChunk {
        let id = chunk_key.id(content);
        let mut bytes = Vec::with_capacity(content.len() + CHUNK_OVERHEAD);
        bytes.extend_from_slice(content);
        self.cipher(&id).seal_in_place(&NONCE, &[], &mut bytes);
        SealedChunk { name: self.name(&id), bytes }
    }

    /// Opens a chunk, and checks that its ID is the requested one. Another member could have stored
    /// a different chunk under this name.
    ///
    /// # Errors
    /// [`Forged`] if the bytes are damaged, sealed with another secret, or those of another chunk.
    pub fn open(&self, chunk_key: &ChunkKey, chunk_id: &[u8; 32], sealed: &[u8]) -> Result<Vec<u8>, Forged> {
        let mut content = sealed.to_vec();
        self.cipher(chunk_id).open_in_place(&NONCE, &[], &mut content)?;
        if chunk_key.id(&content) == *chunk_id { Ok(content) } else { Err(Forged) }
    }

    /// Seals `packed`, which is another form of `content`, such as a compressed one (CRYPTO-26). The
    /// name is that of the content.
    ///
    /// The key depends on all bytes of `packed`. So no two forms of a chunk share a key, whichever
    /// compressor made them.
    #[must_use]
    pub fn seal_packed(&self, chunk_key: &ChunkKey, content: &[u8], packed: &[u8]) -> SealedChunk {
        let id = chunk_key.id(content);
        let salt = kdf::keyed(&self.0, &[&[SALT], &id, packed]);
        let mut bytes = Vec::with_capacity(packed.len() + CHUNK_OVERHEAD + SALT_LENGTH);
        bytes.extend_from_slice(packed);
        self.packed_cipher(&id, &salt).seal_in_place(&NONCE, &[], &mut bytes);
        bytes.extend_from_slice(&*salt);
        SealedChunk { name: self.name(&id), bytes }
    }

    /// Opens a chunk that [`Self::seal_packed`] sealed. `unpack` gets only bytes that a member has
    /// sealed, and returns the content. Its ID is checked as in [`Self::open`].
    ///
    /// # Errors
    /// [`Forged`] as for [`Self::open`], or if `unpack` returns `None`.
    pub fn open_packed(
        &self,
        chunk_key: &ChunkKey,
        chunk_id: &[u8; 32],
        sealed: &[u8],
        unpack: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
    ) -> Result<Vec<u8>, Forged> {
        let (sealed, salt) = sealed.split_last_chunk().ok_or(Forged)?;
        let mut packed = sealed.to_vec();
        self.packed_cipher(chunk_id, salt).open_in_place(&NONCE, &[], &mut packed)?;
        unpack(&packed).filter(|content| chunk_key.id(content) == *chunk_id).ok_or(Forged)
    }

    fn packed_cipher(&self, chunk_id: &[u8; 32], salt: &[u8; SALT_LENGTH]) -> Key {
        Key::new(&kdf::keyed(&self.0, &[&[PACKED_KEY], chunk_id, salt]))
    }

    fn cipher(&self, chunk_id: &[u8; 32]) -> Key {
        Key::new(&kdf::keyed(&self.0, &[&[CIPHER_KEY], chunk_id]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // CRYPTO-24
    #[test]
    fn a_chunk_with_another_content_is_refused() {
        let (chunk_key, secret) = (ChunkKey::generate([1; 32]), StorageSecret::generate([2; 32]));
        let id = chunk_key.id(b"right");
        let mut lie = b"wrong".to_vec();
        secret.cipher(&id).seal_in_place(&NONCE, &[], &mut lie);
        assert_eq!(secret.open(&chunk_key, &id, &lie), Err(Forged));
    }

    // CRYPTO-26
    #[test]
    fn no_two_forms_of_a_chunk_share_a_key_stream() {
        let (chunk_key, secret) = (ChunkKey::generate([1; 32]), StorageSecret::generate([2; 32]));
        let (content, id) = ([0; 64], chunk_key.id(&[0; 64]));
        // All forms begin with 32 zeros, so their first bytes are the key stream.
        let [raw, short, long] = [
            secret.seal(&chunk_key, &content),
            secret.seal_packed(&chunk_key, &content, &[0; 32]),
            secret.seal_packed(&chunk_key, &content, &[0; 33]),
        ];
        for (a, b) in [(&raw, &short), (&raw, &long), (&short, &long)] {
            assert_eq!(a.name, b.name);
            assert_ne!(a.bytes[..32], b.bytes[..32]);
        }
        let open =
            |it: &SealedChunk| secret.open_packed(&chunk_key, &id, &it.bytes, |half| Some(half.repeat(2)));
        assert_eq!([open(&short), open(&long), open(&raw)], [Ok(content.to_vec()), Err(Forged), Err(Forged)]);
        assert_eq!(secret.open(&chunk_key, &id, &short.bytes), Err(Forged));
    }
}
