//! Whole values: arrays and objects that are replaced as one, and never merge inside (CRDT-30).
//!
//! Such a value is stored as a string: a prefix, and its JSON. So it merges like any other scalar,
//! and needs no new kind of edit.

use alloc::{borrow::Cow, format};

use crate::value::{Scalar, Value};

const PREFIX: &str = "\0whole";

impl Scalar {
    /// Returns the value that this stored scalar stands for.
    #[inline]
    pub(crate) fn shown(self) -> Value {
        let whole = self.whole_json().and_then(|json| Value::from_json(json).ok());
        whole.unwrap_or(Value::Scalar(self))
    }

    /// Returns what follows the prefix, if this is a string that has it.
    #[inline]
    pub(crate) fn whole_json(&self) -> Option<&str> {
        if let Self::String(text) = self { text.strip_prefix(PREFIX) } else { None }
    }
}

/// Returns the form in which a value is stored. A string that begins with the prefix is stored as a
/// whole value too, so that it reads back as itself.
#[inline]
pub(crate) fn stored(value: &Value, is_whole: bool) -> Cow<'_, Value> {
    match value {
        Value::Scalar(scalar) if scalar.whole_json().is_none() => Cow::Borrowed(value),
        Value::Array(_) | Value::Object(_) if !is_whole => Cow::Borrowed(value),
        _ => Cow::Owned(format!("{PREFIX}{value}").into()),
    }
}
