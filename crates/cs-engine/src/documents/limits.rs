//! The limits of a document's value.

use cs_crdt::{EditError, Json};

use crate::base::fault::{Fault, Limit};

/// Checks the keys of a value, and those of the JSON pointer to its place.
pub(crate) fn check_keys(pointer: &str, value: &Json) -> Result<(), Fault> {
    let bytes = |step: &str| step.len() - step.matches("~0").count() - step.matches("~1").count();
    match value.check_keys() {
        Err(EditError::Reserved) => Err(Fault::Limit(Limit::Reserved)),
        Ok(()) if pointer.split('/').all(|step| bytes(step) <= cs_crdt::wire::MAX_KEY_BYTES) => Ok(()),
        _ => Err(Fault::Limit(Limit::Key)),
    }
}
