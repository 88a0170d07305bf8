//! The options of `Store::open`, and its report of what it found and repaired.

use crate::fault::Damage;

/// How to open a store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenOptions {
    /// Random bytes for a new log. An existing log keeps its own. They are the key for the checks
    /// of all batches, so salvage cannot mistake bytes from a peer for a batch. They need not be
    /// secret on this machine. The default is zeros, which every peer can guess, so set it if you
    /// store what peers send.
    pub salt: [u8; 32],
    /// Maximum bytes of the index's cache. Default 4 MiB. Less than 64 KiB is slow.
    pub cache_bytes: usize,
    /// Maximum memory in bytes for records that are not in the index file yet. A commit that
    /// exceeds it writes them to the index file. This also limits what the next start must read
    /// from the log. Default 4 MiB.
    pub checkpoint_bytes: usize,
    /// Raises `checkpoint_bytes` to this percentage of the log's length, if that is more. A large
    /// import then writes a little less, but takes more memory, and some commits take longer. Call
    /// `checkpoint` afterwards to free the memory. Default 0.
    pub checkpoint_percent: u8,
    /// A segment of the log with this length takes no more batches. Default 64 MiB. Values are
    /// clamped to between 4 KiB and 1 GiB.
    pub segment_bytes: u32,
    /// How to treat a damaged log. Default [`OnDamage::Refuse`].
    pub on_damage: OnDamage,
    /// Whether to rebuild the index file from the log. Default false.
    pub rebuild_index: bool,
}

impl Default for OpenOptions {
    fn default() -> Self {
        Self {
            salt: [0; 32],
            cache_bytes: 4 << 20,
            checkpoint_bytes: 4 << 20,
            checkpoint_percent: 0,
            segment_bytes: 64 << 20,
            on_damage: OnDamage::Refuse,
            rebuild_index: false,
        }
    }
}

/// How to treat a damaged log. A batch that a crash interrupted is not damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnDamage {
    /// Do not open, change nothing, and report what can be saved.
    #[default]
    Refuse,
    /// Keep the damaged segment under another name, continue with everything that is valid, and
    /// rebuild the index.
    Salvage,
}

/// A report about the opened store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovery {
    /// Where the index came from.
    pub index: IndexState,
    /// The number of records that were read from the log to update the index.
    pub replayed: u64,
    /// Bytes of an interrupted batch that were cut off the end of the log.
    pub torn_bytes: u64,
    /// The damage that was found; only with [`OnDamage::Salvage`].
    pub damage: Vec<Damage>,
    /// The files with the damaged segments.
    pub kept_aside: Vec<String>,
}

/// Where the index came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum IndexState {
    /// The disk was empty.
    Created,
    /// The index file was used.
    Opened,
    /// The log was read, because the index was missing or damaged, or belonged to another version
    /// or log.
    Rebuilt,
}
