//! Poly1305 over associated data and ciphertext, with the padding and lengths of RFC 8439, section
//! 2.8.

use cryptoxide::poly1305::Poly1305 as Scalar;
use poly1305::Poly1305 as Vector;
use poly1305::universal_hash::{KeyInit, UniversalHash};

use super::TAG_LENGTH;

const BLOCK: usize = 16;

/// From this length on, the AVX2 implementation is faster than the scalar one. It costs less for
/// each byte, but much more for each key. On other architectures the scalar implementation is
/// always faster.
const LONG: usize = if cfg!(any(target_arch = "x86", target_arch = "x86_64")) { 5120 } else { usize::MAX };

/// The tag of a message. `key` authenticates this one message only.
pub(crate) fn authenticate(key: &[u8; 32], aad: &[u8], ciphertext: &[u8]) -> [u8; TAG_LENGTH] {
    if ciphertext.len() < LONG { scalar(key, aad, ciphertext) } else { vector(key, aad, ciphertext) }
}

fn scalar(key: &[u8; 32], aad: &[u8], ciphertext: &[u8]) -> [u8; TAG_LENGTH] {
    let mut mac = Scalar::new(key);
    for part in [aad, ciphertext] {
        mac.update_mut(part);
        let (padding, _) = [0; BLOCK].split_at(part.len().next_multiple_of(BLOCK) - part.len());
        mac.update_mut(padding);
    }
    mac.update_mut(&lengths(aad, ciphertext));
    mac.finalize().0
}

fn vector(key: &[u8; 32], aad: &[u8], ciphertext: &[u8]) -> [u8; TAG_LENGTH] {
    let mut mac = Vector::new(key.into());
    mac.update_padded(aad);
    mac.update_padded(ciphertext);
    mac.update(&[lengths(aad, ciphertext).into()]);
    mac.finalize().into()
}

fn lengths(aad: &[u8], ciphertext: &[u8]) -> [u8; BLOCK] {
    let both = (aad.len() as u128) | (ciphertext.len() as u128) << 64;
    both.to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    // CRYPTO-3
    #[test]
    fn both_implementations_give_the_same_tag_at_every_length() {
        for length in (0..200).chain([1424, 5119, 5120, 65536]) {
            let key = core::array::from_fn(|at| (at * length) as u8 ^ 0xa5);
            let aad = std::vec![length as u8; length % 53];
            let text: std::vec::Vec<u8> = (0..length).map(|at| (at * 31) as u8 | 0x80).collect();
            assert_eq!(scalar(&key, &aad, &text), vector(&key, &aad, &text), "{length}");
        }
    }

    // CRYPTO-3
    #[test]
    fn sums_near_the_prime_are_reduced_correctly() {
        // With r = 2 and blocks of ones, the accumulator passes 2^130 - 5 in every way (the self
        // test of poly1305-donna).
        for r in [1, 2, 4] {
            for s in [0, 0xff] {
                let mut key = [s; 32];
                key[..16].fill(0);
                key[0] = r;
                for blocks in 0..12 {
                    let text = std::vec![0xff; blocks * 16];
                    assert_eq!(scalar(&key, &[], &text), vector(&key, &[], &text), "{r} {s} {blocks}");
                }
            }
        }
    }
}
