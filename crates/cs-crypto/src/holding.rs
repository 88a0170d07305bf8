//! Proofs that a device holds all bytes of a file or chunk (CRYPTO-25). The verifier needs these
//! bytes too.
//!
//! A device that wants to delete its copy of a file asks other devices to prove that they have the
//! whole file. This *asker* sends a new nonce, and each holder answers with a hash over the nonce
//! and all bytes. Nobody can compute this hash in advance.
//!
//! ```
//! use cs_crypto::holding::Holding;
//!
//! let (nonce, holder) = ([1; 32], [2; 32]); // 32 fresh random bytes; the public key of the holder
//! let mut at_holder = Holding::new(&nonce);
//! at_holder.update(b"read from ");
//! at_holder.update(b"the disk");
//! let proof = at_holder.prove(&holder);
//!
//! let mut at_asker = Holding::new(&nonce);
//! at_asker.update(b"read from the disk");
//! assert!(at_asker.verify(&holder, &proof));
//! assert!(!at_asker.verify(&[3; 32], &proof), "a proof counts for one holder only");
//! ```

use core::fmt;

use blake3::Hasher;
use subtle::ConstantTimeEq;
use zeroize::{Zeroize, Zeroizing};

use crate::kdf;

/// Hashes a file or chunk once, and then makes or checks proofs that a device holds those bytes.
///
/// One pass over the bytes is enough to check all holders that got the same nonce.
#[derive(Clone)]
pub struct Holding(Hasher);

impl Holding {
    /// Starts a pass. `nonce`: 32 random bytes that the asker chooses for this question only. The
    /// answer to an old nonce proves nothing.
    #[must_use]
    pub fn new(nonce: &[u8; 32]) -> Self {
        Self(Hasher::new_keyed(nonce))
    }

    /// Adds the next bytes of the content, in pieces of any size.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The proof that `holder` has all bytes that were added. `holder` is the holder's public key.
    ///
    /// Nobody can use the proof of another holder as its own. Two nodes that work together can
    /// still answer from one copy.
    #[must_use]
    pub fn prove(&self, holder: &[u8; 32]) -> [u8; 32] {
        let mut digest = Zeroizing::new([0; 32]);
        let mut reader = self.0.finalize_xof();
        reader.fill(&mut *digest);
        reader.zeroize();
        *kdf::keyed(&digest, &[holder])
    }

    /// Whether `proof` is that of `holder` for all bytes that were added.
    #[must_use]
    pub fn verify(&self, holder: &[u8; 32], proof: &[u8; 32]) -> bool {
        self.prove(holder).ct_eq(proof).into()
    }
}

/// The hasher keeps the last bytes of the content, so it is wiped.
impl Drop for Holding {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Holding(..)")
    }
}
