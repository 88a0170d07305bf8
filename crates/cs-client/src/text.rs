//! A string that records its edits.

use std::any::type_name;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut, Range};
use std::sync::atomic::{self, AtomicU64};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::edit::Builder;
use crate::fields::TEXT;

/// A range of characters, and what replaces it.
pub(crate) type Splice = (Range<usize>, String);

/// A string that merges by character. Only its edits are stored and sent.
///
/// [`Text::splice`] says exactly what you changed. If you edit it as a `String`, or assign another one, the
/// change is found by comparing lines, and then words.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Text(Recorded);

/// Only its string is compared and hashed.
#[derive(Clone, Default)]
struct Recorded {
    string: String,
    /// A number that no other text that was read has. 0 for a new text, which records nothing.
    origin: u64,
    splices: Vec<Splice>,
    /// The string after these splices, if it was then lent out.
    lent: Option<String>,
}

impl Text {
    /// Replaces a range of characters (Unicode scalar values). A range that goes past the end stops
    /// there.
    pub fn splice(&mut self, range: Range<usize>, text: &str) {
        let Recorded { string, origin, splices, lent } = &mut self.0;
        let len = string.chars().count();
        let range = range.start.min(len)..range.end.max(range.start).min(len);
        if *origin != 0 {
            splices.extend(lent.take().into_iter().flat_map(|lent| guessed(&lent, string)));
            splices.push((range.clone(), text.to_owned()));
        }
        let byte = |index| string.char_indices().nth(index).map_or(string.len(), |(at, _)| at);
        string.replace_range(byte(range.start)..byte(range.end), text);
    }
}

pub(crate) fn guessed(old: &str, new: &str) -> Vec<Splice> {
    cs_crdt::guess::splices(old, new).into_iter().map(|(range, text)| (range, text.to_owned())).collect()
}

impl Serialize for Text {
    /// All other serializers get only the string.
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if type_name::<S>() != type_name::<Builder>() {
            return to.serialize_newtype_struct(TEXT, &self.0.string);
        }
        let mut splices = self.0.splices.clone();
        splices.extend(self.0.lent.iter().flat_map(|lent| guessed(lent, &self.0.string)));
        to.serialize_newtype_struct(TEXT, &(&self.0.string, self.0.origin, splices))
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(rename = "cosync::Text")]
        struct Named(#[serde(deserialize_with = "string")] String);

        static ORIGINS: AtomicU64 = AtomicU64::new(1);
        let Named(string) = Named::deserialize(from)?;
        let origin = ORIGINS.fetch_add(1, atomic::Ordering::Relaxed);
        Ok(Self(Recorded { string, origin, ..Recorded::default() }))
    }
}

/// Its error names the type, which `schema` sees in no other way inside a flattened field.
fn string<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    String::deserialize(from).map_err(|error| de::Error::custom(format_args!("{error} for {TEXT}")))
}

impl<S: Into<String>> From<S> for Text {
    fn from(text: S) -> Self {
        Self(Recorded { string: text.into(), ..Recorded::default() })
    }
}

impl Deref for Text {
    type Target = String;

    fn deref(&self) -> &String {
        &self.0.string
    }
}

impl DerefMut for Text {
    fn deref_mut(&mut self) -> &mut String {
        if self.0.origin != 0 {
            self.0.lent.get_or_insert_with(|| self.0.string.clone());
        }
        &mut self.0.string
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.string.fmt(f)
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Text").field(&self.0.string).finish()
    }
}

impl PartialEq for Recorded {
    fn eq(&self, other: &Self) -> bool {
        self.string == other.string
    }
}

impl Eq for Recorded {}

impl PartialOrd for Recorded {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Recorded {
    fn cmp(&self, other: &Self) -> Ordering {
        self.string.cmp(&other.string)
    }
}

impl Hash for Recorded {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.string.hash(state);
    }
}
