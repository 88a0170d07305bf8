//! The limits of a document's value.

use cs_crdt::{EditError, Json};

use crate::fault::Fault;

/// The limit that a value is past. The user reads this text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Limit {
    #[error("it is too large: a document has at most 16 MiB")]
    Size,
    #[error("a key is too long: it has at most 4,096 bytes")]
    Key,
    #[error("the keys on the way to one value are too long: keep them below 8 KiB together")]
    Keys,
    #[error("it is nested too deeply: a document has at most 64 levels")]
    Depth,
    #[error("the key \"\\u0000record\" is reserved")]
    Reserved,
}

impl Limit {
    /// Returns what the user can do.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Size => "Split it into several documents, or keep it as a file in the folder.",
            Self::Key | Self::Keys => "Use short keys, and put long texts into values.",
            Self::Depth => "Use fewer levels, or keep it as a file in the folder.",
            Self::Reserved => "Choose another key.",
        }
    }
}

/// Checks the keys of a value, and those of the JSON pointer to its place.
pub(crate) fn check_keys(pointer: &str, value: &Json) -> Result<(), Fault> {
    let bytes = |step: &str| step.len() - step.matches("~0").count() - step.matches("~1").count();
    match value.check_keys() {
        Err(EditError::Reserved) => Err(Fault::Limit(Limit::Reserved)),
        Ok(()) if pointer.split('/').all(|step| bytes(step) <= cs_crdt::wire::MAX_KEY_BYTES) => Ok(()),
        _ => Err(Fault::Limit(Limit::Key)),
    }
}

impl From<EditError> for Fault {
    fn from(error: EditError) -> Self {
        match error {
            EditError::TooDeep => Self::Limit(Limit::Depth),
            // Single keys were checked before the edit.
            EditError::TooLarge => Self::Limit(Limit::Keys),
            EditError::Reserved => Self::Limit(Limit::Reserved),
            _ => Self::NoPlace,
        }
    }
}
