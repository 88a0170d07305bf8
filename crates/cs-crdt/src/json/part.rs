//! Reads the values inside a [`Json`](super::Json) in place.

use alloc::borrow::Cow;
use core::{cmp::Ordering, iter};

use super::Parser;
use crate::{
    fault::EditError,
    identity::{Field, Item, Shape},
    state::fold::compare_worth,
    value::{Scalar, Value},
};

/// The compact text of one value. Numbers compare by value, not by type: a program that reads `2`
/// may write `2.0`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part<'a>(pub(crate) &'a str);

/// The type of a part, as its first byte shows it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Form {
    /// A number, `true`, `false` or `null`.
    Word,
    String,
    Array,
    Object,
}

impl<'a> Part<'a> {
    pub(crate) fn form(self) -> Form {
        match self.0.as_bytes().first() {
            Some(b'"') => Form::String,
            Some(b'[') => Form::Array,
            Some(b'{') => Form::Object,
            _ => Form::Word,
        }
    }

    pub(crate) fn to_value(self) -> Result<Value, EditError> {
        Value::from_json(self.0).map_err(|_| EditError::TooDeep)
    }

    /// Returns the value, unless it is an array or object.
    pub(crate) fn scalar(self) -> Option<Scalar> {
        match (self.form() < Form::Array).then(|| self.to_value()) {
            Some(Ok(Value::Scalar(scalar))) => Some(scalar),
            _ => None,
        }
    }

    /// Returns the items of an array, or the keys and values of an object in turns.
    pub(crate) fn entries(self) -> impl Iterator<Item = Self> {
        let mut rest = self.0.get(1..).filter(|_| self.form() >= Form::Array).unwrap_or_default();
        iter::from_fn(move || {
            let (entry, after) = rest.split_at_checked(first_length(rest.as_bytes()))?;
            rest = after.get(1..)?;
            (!entry.is_empty()).then_some(Self(entry))
        })
    }

    /// Returns the members of an object, ordered by their keys.
    pub(crate) fn members(self) -> impl Iterator<Item = (Cow<'a, str>, Self)> {
        let mut entries = self.entries();
        iter::from_fn(move || Some((entries.next()?.unquoted(), entries.next()?)))
    }

    /// Returns the keys of all objects in this value.
    pub(super) fn all_keys(self) -> impl Iterator<Item = Cow<'a, str>> {
        let mut rest = self.0;
        iter::from_fn(move || {
            loop {
                rest = rest.get(rest.find('"')?..)?;
                let (string, after) = rest.split_at_checked(first_length(rest.as_bytes()))?;
                rest = after;
                if after.starts_with(':') {
                    return Some(Self(string).unquoted());
                }
            }
        })
    }

    fn unquoted(self) -> Cow<'a, str> {
        Parser { text: self.0, at: 0 }.string().unwrap_or_default()
    }
}

/// Returns the length of the value or key with which a compact text begins.
fn first_length(text: &[u8]) -> usize {
    let (mut at, mut depth, mut is_quoted) = (0, 0usize, false);
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' => at += 1,
            _ if is_quoted => {}
            b'[' | b'{' => depth += 1,
            b',' | b':' | b']' | b'}' if depth == 0 => break,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    at
}

impl PartialEq for Part<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Part<'_> {}

impl PartialOrd for Part<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Recursion is bounded by the depth of the values.
impl Ord for Part<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.form().cmp(&other.form()).then_with(|| match self.form() {
            _ if self.0 == other.0 => Ordering::Equal,
            Form::Word => {
                compare_worth(&self.scalar().unwrap_or_default(), &other.scalar().unwrap_or_default())
            }
            Form::String => self.0.cmp(other.0),
            Form::Array | Form::Object => self.entries().cmp(other.entries()),
        })
    }
}

impl<'a> Item<'a> for Part<'a> {
    type Value = Self;

    fn value(self) -> Self {
        self
    }

    fn shape(self) -> Shape {
        match self.form() {
            Form::Word if self.0.starts_with(['t', 'f', 'n']) => Shape::Flag,
            Form::Word => Shape::Number(self.0.parse().ok()),
            Form::String => Shape::String,
            Form::Array | Form::Object => Shape::Record,
        }
    }

    /// The name of a member keeps its escapes.
    fn fields(self) -> impl Iterator<Item = (Field<'a>, Self)> {
        let mut entries = self.entries();
        (0..).map_while(move |at| {
            let first = entries.next()?;
            match self.form() {
                Form::Object => Some((Field::Member(first.0.get(1..first.0.len() - 1)?), entries.next()?)),
                _ => Some((Field::Index(at), first)),
            }
        })
    }
}

/// Recursion is bounded by the depth of the value.
#[cfg(feature = "serde")]
impl serde::Serialize for Part<'_> {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.form() {
            Form::Word => self.scalar().unwrap_or_default().serialize(to),
            Form::String => to.serialize_str(&self.unquoted()),
            Form::Array => to.collect_seq(self.entries()),
            Form::Object => to.collect_map(self.members()),
        }
    }
}
