//! One limit for several vaults.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// A limit of bytes for several vaults together. Clones share it. By default there is no limit.
/// The limit is exact if one thread writes to all of these vaults.
#[derive(Clone, Debug)]
pub struct SharedRoom(Arc<Totals>);

#[derive(Debug)]
struct Totals {
    limit: AtomicU64,
    used: AtomicU64,
}

impl Default for SharedRoom {
    fn default() -> Self {
        Self(Arc::new(Totals { limit: AtomicU64::new(u64::MAX), used: AtomicU64::new(0) }))
    }
}

impl SharedRoom {
    /// Sets the limit. Vaults that use more keep what they have, and take nothing new.
    pub fn set_limit(&self, bytes: u64) {
        self.0.limit.store(bytes, Relaxed);
    }
}

/// The bytes that one vault uses of a [`SharedRoom`]. They are free again when this is dropped.
#[derive(Debug, Default)]
pub(super) struct Share {
    of: SharedRoom,
    used: u64,
}

impl Share {
    pub(super) fn new(of: SharedRoom, used: u64) -> Self {
        let mut share = Self { of, used: 0 };
        share.set_used(used);
        share
    }

    pub(super) fn used(&self) -> u64 {
        self.used
    }

    pub(super) fn set_used(&mut self, used: u64) {
        let before = std::mem::replace(&mut self.used, used);
        self.of.0.used.fetch_add(used.wrapping_sub(before), Relaxed);
    }

    /// Returns the part of the limit that the other vaults do not use.
    pub(super) fn room(&self) -> u64 {
        let others = self.of.0.used.load(Relaxed).saturating_sub(self.used);
        self.of.0.limit.load(Relaxed).saturating_sub(others)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set_used(0);
    }
}
