//! Remembers that the disk has refused an object, although the vault has room for it.
//!
//! The keeper then offers only as much room as may still fit, so its members see that it is full.
//! They send nothing larger. So the keeper itself tries whether the disk works again.

use std::time::Duration;

use cs_store::vault::VaultError;

use crate::AnyVault;

/// The time between two attempts.
const RETRY_AFTER: Duration = Duration::from_secs(120);

/// The name of the object of an attempt. No shard or info has this last byte.
const PROBE: [u8; 32] = [0xfe; 32];

/// A refusal of the disk. It lasts until the disk takes an object of the largest refused size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refusal {
    pub(crate) why: VaultError,
    largest: usize,
    /// The most bytes that may still fit.
    pub(crate) free: u64,
    pub(crate) retry_at: Duration,
}

impl Refusal {
    /// Returns the state after an attempt to store an object of this length.
    pub(crate) fn after(
        before: Option<Self>,
        now: Duration,
        length: usize,
        stored: Result<(), VaultError>,
    ) -> Option<Self> {
        let (why, free) = match stored {
            Err(why @ VaultError::DiskFull) => (why, length.saturating_sub(1) as u64),
            Err(why @ VaultError::Failed(_)) => (why, 0),
            _ => return before.filter(|before| length < before.largest),
        };
        let (largest, free) = before.map_or((length, free), |it| (it.largest.max(length), it.free.min(free)));
        Some(Self { why, largest, free, retry_at: now + RETRY_AFTER })
    }

    /// Writes an object of the refused size, and removes it. Returns the state after that.
    pub(crate) fn retry(self, now: Duration, vault: &mut dyn AnyVault) -> Option<Self> {
        // A file system may store zeros without taking room.
        let mut bytes = vec![0; self.largest];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        let stored = vault.put(&PROBE, &[&bytes]).and_then(|()| vault.remove(&PROBE).map(drop));
        Self::after(None, now, self.largest, stored)
    }
}
