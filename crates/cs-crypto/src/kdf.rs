//! HKDF-SHA256 (RFC 5869), as HPKE, QUIC's key schedule and the ratchet use it.

use blake3::Hasher;
use hkdf::{Hkdf, HkdfExtract};
use sha2::Sha256;
use zeroize::{Zeroize, Zeroizing};

/// The longest output of one expansion in bytes: 255 blocks of the hash (RFC 5869, section 2.3).
pub const MAX_OUTPUT: usize = 255 * 32;

/// More than [`MAX_OUTPUT`] bytes were requested. The output is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("one HKDF expansion returns at most 8160 bytes")]
pub struct TooLong;

/// HKDF-Extract: returns a uniform key from `secret` material. An empty `salt` means 32 zero bytes.
#[must_use]
pub fn extract(salt: &[u8], secret: &[u8]) -> Zeroizing<[u8; 32]> {
    extract_from(salt, &[secret])
}

/// HKDF-Extract over the concatenated `pieces`. Callers need not collect the secrets in a buffer,
/// which could leave copies when it grows.
pub(crate) fn extract_from(salt: &[u8], pieces: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    let mut hkdf = HkdfExtract::<Sha256>::new(Some(salt));
    pieces.iter().for_each(|piece| hkdf.input_ikm(piece));
    let (mut prk, _) = hkdf.finalize();
    let mut key = Zeroizing::new([0; 32]);
    key.copy_from_slice(&prk);
    prk.as_mut_slice().zeroize();
    key
}

/// HKDF-Expand: fills `output` from `key`. Different `info` give independent outputs. The pieces of
/// `info` are concatenated, and the caller must make sure that the result is unambiguous.
///
/// # Errors
/// [`TooLong`] beyond [`MAX_OUTPUT`] bytes.
pub fn expand(key: &[u8; 32], info: &[&[u8]], output: &mut [u8]) -> Result<(), TooLong> {
    let hkdf = Hkdf::<Sha256>::from_prk(key).map_err(|_| TooLong)?;
    hkdf.expand_multi_info(info, output).map_err(|_| TooLong)
}

/// HKDF-Expand to one 32-byte key.
#[must_use]
pub fn expand_key(key: &[u8; 32], info: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    let mut out = Zeroizing::new([0; 32]);
    expand(key, info, &mut *out).expect("32 bytes are below the limit");
    out
}

/// BLAKE3 keyed with `key`, over the concatenated `pieces`. Wipes the hasher, which contains the
/// key.
pub(crate) fn keyed(key: &[u8; 32], pieces: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    finish(Hasher::new_keyed(key), pieces)
}

/// BLAKE3's key derivation with a context string, over the concatenated `pieces`. Wipes the hasher.
pub(crate) fn derived(context: &str, pieces: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    finish(Hasher::new_derive_key(context), pieces)
}

fn finish(mut hasher: Hasher, pieces: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    for piece in pieces {
        hasher.update(piece);
    }
    let mut reader = hasher.finalize_xof();
    let mut key = Zeroizing::new([0; 32]);
    reader.fill(&mut *key);
    reader.zeroize();
    hasher.zeroize();
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashers_that_are_wiped_give_the_same_results_as_blake3() {
        assert_eq!(*keyed(&[1; 32], &[b"ab", b"", b"c"]), *blake3::keyed_hash(&[1; 32], b"abc").as_bytes());
        assert_eq!(*derived("context", &[b"a", b"bc"]), blake3::derive_key("context", b"abc"));
    }

    #[test]
    fn more_than_255_blocks_are_refused_and_the_output_is_untouched() {
        let mut output = [9; MAX_OUTPUT + 1];
        assert_eq!(expand(&[1; 32], &[], &mut output), Err(TooLong));
        assert!(output.iter().all(|&byte| byte == 9));
        assert_eq!(expand(&[1; 32], &[], &mut output[..MAX_OUTPUT]), Ok(()));
    }
}
