//! Errors of merges.

use thiserror::Error;

/// Why two versions were not merged, or a merge not settled. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MergeError {
    /// A version is larger than [`MAX_SIZE`](super::MAX_SIZE), or has too many lines or values, or
    /// is nested too deeply.
    #[error("a version is too large to be merged: keep one of them")]
    TooLarge,
    /// A version has a zero character: it is not text, or it is UTF-16 without a byte order mark.
    #[error("a version is not text: keep one of them")]
    NotText,
    /// One side stored the text in another encoding.
    #[error("the versions have different encodings: store both in one, or keep one of them")]
    Encodings,
    /// A version is not JSON. Merge it as text.
    #[error("a version is not JSON: merge as text")]
    NotJson,
    /// A version has a comment, which JSON does not allow. Merge it as text.
    #[error("a version has comments, which JSON does not allow: merge as text")]
    Comment,
    /// An object of a version has a key twice, so its meaning is not clear. Merge it as text.
    #[error("an object of a version has a key twice: merge as text")]
    RepeatedKey,
    /// [`Keep::Both`](super::Keep::Both) was chosen for a place that can have only one value.
    #[error("this place holds one value: keep one side")]
    OneValue,
}
