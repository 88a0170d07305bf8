//! A node's own key, prepared for all its Noise handshakes (TP-3, TP-10).

use core::fmt;
use std::sync::{Mutex, TryLockError};

use cs_crypto::dh::KeyPair;
use cs_crypto::noise::StaticCache;
use cs_identity::{NodeId, SecretKey};

/// A node's X25519 key pair, with cached Diffie-Hellman products for known peers. This saves three
/// of the eight multiplications on each side of a handshake with a known peer, and two with a new
/// one.
pub struct LocalKey {
    node: NodeId,
    pair: KeyPair,
    known: Mutex<StaticCache>,
}

impl LocalKey {
    /// `peers`: number of peers whose products are cached, at 200 bytes each. A new one replaces
    /// the one unused for longest.
    #[must_use]
    pub fn new(secret: &SecretKey, peers: usize) -> Self {
        let pair = KeyPair::new(*secret.to_x25519());
        Self { node: secret.node_id(), pair, known: Mutex::new(StaticCache::new(peers)) }
    }

    /// Returns the ID of the key.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.node
    }

    pub(crate) fn pair(&self) -> &KeyPair {
        &self.pair
    }

    /// Lends the cached products to `step`. If another thread has them, `step` gets an empty cache.
    /// One more multiplication costs less than waiting for that thread.
    pub(crate) fn with_known<T>(&self, step: impl FnOnce(&mut StaticCache) -> T) -> T {
        match self.known.try_lock() {
            Ok(mut known) => step(&mut known),
            Err(TryLockError::Poisoned(poisoned)) => step(&mut poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => step(&mut StaticCache::new(0)),
        }
    }
}

impl fmt::Debug for LocalKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalKey").field("node", &self.node).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // TP-3
    #[test]
    fn a_thread_does_not_wait_for_a_cache_in_use() {
        let key = LocalKey::new(&SecretKey::from_bytes([1; 32]), 4);
        let inner = key.with_known(|_| key.with_known(|known| known.len()));
        assert_eq!(inner, 0);
    }
}
