//! Types for fields that merge in their own way. In JSON, each is the value that it wraps.

use std::fmt;
use std::ops::{AddAssign, Deref, DerefMut, SubAssign};

use serde::{Deserialize, Deserializer, Serialize, de};

/// The names by which `schema` knows these types.
pub(crate) const TEXT: &str = "cosync::Text";
pub(crate) const COUNTER: &str = "cosync::Counter";
pub(crate) const WHOLE: &str = "cosync::Whole";

/// Its error names the type, which `schema` sees in no other way inside a flattened field.
fn counter<'de, D: Deserializer<'de>>(from: D) -> Result<i64, D::Error> {
    i64::deserialize(from).map_err(|error| de::Error::custom(format_args!("{error} for {COUNTER}")))
}

/// A number whose concurrent changes add up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename = "cosync::Counter")]
#[non_exhaustive]
pub struct Counter(#[serde(deserialize_with = "counter")] i64);

impl Counter {
    /// Returns the total.
    pub fn value(self) -> i64 {
        self.0
    }
}

impl From<i64> for Counter {
    fn from(total: i64) -> Self {
        Self(total)
    }
}

impl AddAssign<i64> for Counter {
    fn add_assign(&mut self, by: i64) {
        self.0 = self.0.saturating_add(by);
    }
}

impl SubAssign<i64> for Counter {
    fn sub_assign(&mut self, by: i64) {
        self.0 = self.0.saturating_sub(by);
    }
}

impl fmt::Display for Counter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A struct or collection that is one value: concurrent edits never mix. Use it if the parts depend on
/// each other, as the beginning and the end of a meeting do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename = "cosync::Whole")]
#[non_exhaustive]
pub struct Whole<T>(T);

impl<T> From<T> for Whole<T> {
    fn from(value: T) -> Self {
        Self(value)
    }
}

impl<T> Deref for Whole<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Whole<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}
