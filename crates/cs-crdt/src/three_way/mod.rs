//! Merges files that two devices changed at the same time.
//!
//! [`text`] and [`notes`] merge line by line, [`json()`] value by value. They need the last version
//! that the sides have in common. Every device computes the same bytes, whichever side it names
//! first (CRDT-21). If both sides changed one place differently, that is a [`Conflict`], which a
//! person or the program settles.
//!
//! ```
//! use cs_crdt::three_way::{self, Keep};
//!
//! let (base, mine, theirs) = (b"milk\n\nbread\n", b"oat milk\n\nbread\n", b"milk\n\nrye bread\n");
//! let merged = three_way::text(base, mine, theirs)?;
//! assert_eq!(merged.bytes().as_deref(), Some(&b"oat milk\n\nrye bread\n"[..]));
//!
//! let merged = three_way::json(br#"{"n": 1}"#, br#"{"n": 2, "a": 0}"#, br#"{"n": 3}"#)?;
//! assert_eq!(merged.bytes(), None, "both changed /n");
//! assert_eq!(merged.settle(|_| Keep::Right)?, br#"{"n": 3, "a": 0}"#);
//! # Ok::<(), three_way::MergeError>(())
//! ```
//!
//! Every choice depends on content. If both sides changed the formatting differently, the text that
//! sorts first is taken. If both put entries at one place, the entry that sorts first comes first.
//! Another release of this crate may merge the same files differently. So send the result of a
//! merge to other devices, unless all of them run the same release.

mod fault;
mod items;
mod json;
mod lines;
mod merged;
mod rows;
mod show;
mod text;
mod tree;
mod weave;

pub use fault::MergeError;
pub use json::json;
pub use merged::{Conflict, Keep, Merged, Place};
pub use show::{Change, Edit, diff};
pub use text::{notes, text};

/// The largest version of a file that is merged, in bytes.
pub const MAX_SIZE: usize = 4 << 20;
/// Maximum number of lines of a version that is merged. Bounds the memory of a merge to about 300
/// MB.
pub const MAX_LINES: usize = 1 << 20;
