//! The bytes of changes, and what snapshots have in common with them. `PROTOCOL.md` gives the
//! layout.

mod check;
mod code;
mod edits;
mod split;

pub use crate::change::Change;
pub use crate::fault::DecodeError;
pub(crate) use code::{Reader, put_i64, put_u64};
pub(crate) use edits::{read_scalar, write_scalar};

/// First byte of a change without moves, trees, marks of text, folds and drops (CRDT-2).
pub const CHANGE_VERSION: u8 = 1;
/// First byte of a change with any of these.
pub const CHANGE_VERSION_LATER: u8 = 2;
/// First byte of a snapshot without moves, trees, marks of text and folds (CRDT-9).
pub const SNAPSHOT_VERSION: u8 = 10;
/// First byte of a snapshot with any of these.
pub const SNAPSHOT_VERSION_LATER: u8 = 11;
/// First byte of a snapshot of a document that was compacted.
pub const SNAPSHOT_VERSION_COMPACT: u8 = 12;
/// First byte of a snapshot with hidden elements, or with characters that an undo brought back. The
/// document was never compacted.
pub const SNAPSHOT_VERSION_LATEST: u8 = 13;
/// First byte of such a snapshot, of a document that was compacted.
pub const SNAPSHOT_VERSION_LATEST_COMPACT: u8 = 14;
/// First byte of an [update](crate::Document::save_since): what is new since an earlier version.
/// The first release cannot read updates.
pub const UPDATE_VERSION: u8 = 15;
/// First byte of a document that is saved with its history.
pub const HISTORY_VERSION: u8 = 1;
/// First byte of such a document if its history has an undo.
pub const HISTORY_VERSION_UNDO: u8 = 2;
/// First byte of a message of a [`Presence`](crate::Presence).
pub const PRESENCE_VERSION: u8 = 1;
/// Maximum bytes of a change. Bounds the memory for a change that is not checked yet.
pub const MAX_CHANGE_BYTES: usize = 4 << 20;
/// Maximum number of steps from the root to a place. Bounds every recursion.
pub const MAX_DEPTH: usize = 64;
/// Maximum bytes of a map's key.
pub const MAX_KEY_BYTES: usize = 4096;
/// The highest counter of a dot. It is more than the edits that an author can ever make, and small
/// enough that sums of counters fit in a `u64`.
pub const MAX_COUNTER: u64 = 1 << 53;
/// Maximum bytes of a mark's key.
pub const MAX_MARK_KEY_BYTES: usize = 256;
/// Maximum number of changes that wait for others, in one document.
pub const MAX_PENDING: usize = 4096;
/// Maximum bytes of all changes that wait for others, in one document.
pub const MAX_PENDING_BYTES: usize = 16 << 20;
