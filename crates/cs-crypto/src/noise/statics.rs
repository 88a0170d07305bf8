//! Caches the Diffie-Hellman (DH) result of two static keys, to make later handshakes between them
//! faster (CRYPTO-19).

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::fmt;

use super::symmetric::Secret;

/// Keeps the DH results (*products*) of this side's static key with those of known peers. This
/// saves each side of an IK handshake one of its four multiplications. Wiped on drop.
///
/// The product of two static keys is the same in every handshake, so no message changes. A thief of
/// a product can forge the first message of IK, or a message of X, between the two sides. The thief
/// cannot complete the handshake of IK.
///
/// The time of an answer must not reveal which peers are known:
///
/// - A product is only kept once the message that it authenticates was opened.
/// - If a message fails after a kept product was used, the reader computes the product again.
///
/// If the cache is full, the least recently used product is dropped.
pub struct StaticCache {
    /// The local key of these products. If the local key changes, all products are dropped.
    local: [u8; 32],
    products: BTreeMap<[u8; 32], Product>,
    /// When each product was used last, as a count of uses.
    ages: BTreeMap<u64, [u8; 32]>,
    uses: u64,
    limit: usize,
}

struct Product {
    /// Boxed, because moving a key would leave a copy that is not wiped.
    shared: Box<Secret>,
    used: u64,
}

impl StaticCache {
    /// Creates a cache for up to `limit` peers, at 200 bytes each. With 0, it keeps nothing.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self { local: [0; 32], products: BTreeMap::new(), ages: BTreeMap::new(), uses: 0, limit }
    }

    /// The number of products.
    #[must_use]
    pub fn len(&self) -> usize {
        self.products.len()
    }

    /// Whether there is no product.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.products.is_empty()
    }

    /// Drops the product with a peer, for example after its key was revoked.
    pub fn forget(&mut self, remote: &[u8; 32]) {
        if let Some(product) = self.products.remove(remote) {
            self.ages.remove(&product.used);
        }
    }

    pub(crate) fn product(&self, local: &[u8; 32], remote: &[u8; 32]) -> Option<Secret> {
        let product = self.products.get(remote).filter(|_| self.local == *local)?;
        Some((*product.shared).clone())
    }

    /// Keeps a product, and marks it as the most recently used.
    pub(crate) fn keep(&mut self, local: &[u8; 32], remote: &[u8; 32], shared: Secret) {
        if self.local != *local {
            self.products.clear();
            self.ages.clear();
            self.local = *local;
        }
        self.forget(remote);
        if self.products.len() >= self.limit {
            let Some((_, oldest)) = self.ages.pop_first() else { return };
            self.products.remove(&oldest);
        }
        self.uses += 1;
        self.ages.insert(self.uses, *remote);
        self.products.insert(*remote, Product { shared: Box::new(shared), used: self.uses });
    }
}

impl fmt::Debug for StaticCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StaticCache").field("products", &self.len()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use zeroize::Zeroizing;

    use super::*;

    fn keep(cache: &mut StaticCache, peer: u8) {
        cache.keep(&[1; 32], &[peer; 32], Zeroizing::new([peer; 32]));
    }

    // CRYPTO-19
    #[test]
    fn the_least_recently_used_product_is_dropped() {
        let mut cache = StaticCache::new(2);
        keep(&mut cache, 2);
        keep(&mut cache, 3);
        keep(&mut cache, 2);
        keep(&mut cache, 4);
        let known = [2, 3, 4].map(|peer| cache.product(&[1; 32], &[peer; 32]).is_some());
        assert_eq!((known, cache.len(), cache.ages.len()), ([true, false, true], 2, 2));
        cache.forget(&[2; 32]);
        assert_eq!((cache.len(), cache.ages.len()), (1, 1));
        keep(&mut StaticCache::new(0), 2);
    }

    // CRYPTO-19
    #[test]
    fn products_of_another_local_key_are_not_used() {
        let mut cache = StaticCache::new(2);
        keep(&mut cache, 2);
        assert_eq!(cache.product(&[9; 32], &[2; 32]), None);
        cache.keep(&[9; 32], &[3; 32], Zeroizing::new([3; 32]));
        assert_eq!((cache.product(&[1; 32], &[2; 32]), cache.len()), (None, 1));
    }

    #[test]
    fn a_cache_with_capacity_0_keeps_nothing() {
        let mut cache = StaticCache::new(0);
        keep(&mut cache, 2);
        assert!(cache.is_empty());
    }
}
