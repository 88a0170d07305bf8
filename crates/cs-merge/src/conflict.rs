//! The reasons why two versions do not merge.

use cs_crdt::three_way::MergeError;
use thiserror::Error;

use crate::Format;

/// Why a person has to decide between two versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Conflict {
    /// Both sides changed a line, value or comment, or a list item whose identity is in doubt. Or
    /// one side edited a block of lines that the other side moved or removed.
    #[error("both sides changed the same place: choose what stays there")]
    SamePlace,
    /// The result would not parse, or would have a flaw that neither side has.
    #[error("together the edits would break the {0}, or repeat a key or ID: merge them in an editor")]
    Invalid(Format),
    /// Both sides created the file, and neither contains the other.
    #[error("the versions were created separately: keep one of them, or both")]
    Unrelated,
    /// A version is not text in an accepted encoding, or the encodings differ.
    #[error("the versions are not texts in one known encoding: keep one of them")]
    NotText,
    /// A version is beyond the [limits](crate#limits).
    #[error("a version is too large to be merged: keep one of them")]
    TooLarge,
}

impl Conflict {
    pub(crate) fn of(error: MergeError) -> Self {
        if error == MergeError::TooLarge { Self::TooLarge } else { Self::NotText }
    }
}
