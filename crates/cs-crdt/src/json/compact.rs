//! A JSON value that is held as text.

use alloc::{borrow::Cow, boxed::Box, string::String, string::ToString, vec::Vec};
use core::{fmt, ops::Range};

use super::{Parser, Part, write_scalar, write_string};
use crate::{
    actor::Actors,
    change::Kind,
    document::transaction::check_key,
    fault::{EditError, JsonError},
    state::slot::Slot,
    value::Value,
    wire::MAX_DEPTH,
};

/// A JSON value as the text that [`Value`] prints: without white space, and with ordered keys. So
/// equal values have equal texts.
///
/// Use it for large documents. As a [`Value`], a list of small records takes about 17 times the
/// memory of its text.
///
/// ```
/// use cs_crdt::{Document, Json, Path};
///
/// let json = Json::parse(r#"{"b": [1, 2], "a": true}"#)?;
/// let (document, changes) =
///     Document::new([1; 32]).into_edited(0, 1 << 16, |tx| tx.merge_from(Path::root(), &json))?;
/// assert_eq!(document.json("b").unwrap().as_str(), "[1,2]");
/// assert_eq!(changes.len(), 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Json(Box<str>);

impl Json {
    /// Reads one JSON value, by the rules of [`Value::from_json`].
    ///
    /// # Errors
    /// [`JsonError`], with the byte offset.
    pub fn parse(text: &str) -> Result<Self, JsonError> {
        let mut parser = Parser { text, at: 0 };
        let mut out = String::with_capacity(text.len());
        parser.copy_value(0, &mut out)?;
        parser.space();
        if parser.at == text.len() { Ok(Self(out.into())) } else { parser.wrong() }
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the value is `null`.
    pub fn is_null(&self) -> bool {
        self.as_str() == "null"
    }

    /// Returns the value as a tree.
    ///
    /// # Errors
    /// [`EditError::TooDeep`] if it was made from a [`Value`] that no document can hold.
    pub fn to_value(&self) -> Result<Value, EditError> {
        self.part().to_value()
    }

    /// Checks that a document can hold all keys, without the work of an edit.
    ///
    /// # Errors
    /// [`EditError::TooLarge`] or [`EditError::Reserved`].
    pub fn check_keys(&self) -> Result<(), EditError> {
        self.part().all_keys().try_for_each(|key| check_key(&key))
    }

    pub(crate) fn part(&self) -> Part<'_> {
        Part(&self.0)
    }

    pub(crate) fn of_text(text: String) -> Self {
        Self(text.into())
    }
}

/// The value `null`.
impl Default for Json {
    fn default() -> Self {
        Self::from(&Value::NULL)
    }
}

impl From<&Value> for Json {
    fn from(value: &Value) -> Self {
        Self(value.to_string().into())
    }
}

impl From<Json> for String {
    fn from(json: Json) -> Self {
        json.0.into()
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A member of an object that was copied.
struct Copied<'a> {
    key: Cow<'a, str>,
    /// The offset of its key in the input.
    at: usize,
    /// Its key and value in the output.
    range: Range<usize>,
}

impl Parser<'_> {
    /// Reads a value, and appends its compact text. Recursion is bounded by `MAX_DEPTH`.
    fn copy_value(&mut self, depth: usize, out: &mut String) -> Result<(), JsonError> {
        self.space();
        match self.peek() {
            Some(b'{') if depth <= MAX_DEPTH => self.copy_object(depth, out),
            Some(b'[') if depth <= MAX_DEPTH => {
                self.copy_entries(*b"[]", out, |it, out| it.copy_value(depth + 1, out))
            }
            _ => self.value(depth).map(|value| append(&value, out)),
        }
    }

    fn copy_object(&mut self, depth: usize, out: &mut String) -> Result<(), JsonError> {
        let (start, mut members) = (out.len() + 1, Vec::new());
        self.copy_entries(*b"{}", out, |it, out| {
            it.space();
            let (at, from, key) = (it.at, out.len(), it.string()?);
            it.space();
            it.expect(b':')?;
            // Writing to a string cannot fail.
            let _ = write_string(&key, out);
            out.push(':');
            it.copy_value(depth + 1, out)?;
            members.push(Copied { key, at, range: from..out.len() });
            Ok(())
        })?;
        if members.is_sorted_by(|a, b| a.key < b.key) { Ok(()) } else { order(members, start, out) }
    }

    /// Copies two brackets, and the entries and commas between them.
    fn copy_entries(
        &mut self,
        [open, close]: [u8; 2],
        out: &mut String,
        mut copy_entry: impl FnMut(&mut Self, &mut String) -> Result<(), JsonError>,
    ) -> Result<(), JsonError> {
        self.expect(open)?;
        out.push(open.into());
        self.space();
        let mut has_more = self.peek() != Some(close);
        while has_more {
            copy_entry(self, out)?;
            self.space();
            has_more = self.accept(b',');
            out.extend(has_more.then_some(','));
        }
        out.push(close.into());
        self.expect(close)
    }
}

/// Orders the members of the object at the end of `out`. The first of them begins at `start`.
fn order(mut members: Vec<Copied<'_>>, start: usize, out: &mut String) -> Result<(), JsonError> {
    members.sort_by(|a, b| a.key.cmp(&b.key));
    let pairs = members.iter().zip(members.iter().skip(1));
    if let Some(at) = pairs.filter(|(a, b)| a.key == b.key).map(|(_, second)| second.at).min() {
        return Err(JsonError::RepeatedKey(at));
    }
    let unordered = out.split_off(start);
    for Copied { range, .. } in members {
        out.push_str(unordered.get(range.start - start..range.end - start).unwrap_or_default());
        out.push(',');
    }
    out.pop();
    out.push('}');
    Ok(())
}

pub(crate) fn append(value: &Value, out: &mut String) {
    // Writing to a string cannot fail.
    let _ = match value {
        Value::Scalar(scalar) => write_scalar(scalar, out),
        other => fmt::Write::write_fmt(out, format_args!("{other}")),
    };
}

impl Slot {
    /// Appends the text of [`Self::to_json`], without building the maps and lists of that value.
    /// Recursion is bounded by `MAX_DEPTH`.
    pub(crate) fn append_json(&self, actors: &Actors, out: &mut String) {
        match self.kind() {
            Some(Kind::Map) => {
                out.push('{');
                for (at, (key, slot)) in self.map().into_iter().flat_map(|map| map.members()).enumerate() {
                    out.extend((at > 0).then_some(','));
                    // Writing to a string cannot fail.
                    let _ = write_string(key, out);
                    out.push(':');
                    slot.append_json(actors, out);
                }
                out.push('}');
            }
            Some(Kind::List) => {
                out.push('[');
                for (at, (_, slot)) in
                    self.list().into_iter().flat_map(|list| list.live_elements()).enumerate()
                {
                    out.extend((at > 0).then_some(','));
                    slot.append_json(actors, out);
                }
                out.push(']');
            }
            _ => append(&self.to_json(actors), out),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Document, Path};
    use proptest::{collection::vec as some, prelude::*};

    /// JSON with unordered and repeated keys, escapes, and numbers in several forms.
    fn text() -> impl Strategy<Value = String> {
        let string = r#""(a|b|,|\]|\\"|\\\\|\\n|\\u0061|é){0,2}""#;
        let leaf = prop_oneof![string, "null|true|-?[0-9](\\.0|e1)?"];
        leaf.prop_recursive(3, 24, 4, move |inner| {
            let member = (string, inner.clone()).prop_map(|(key, value)| alloc::format!("{key} : {value}"));
            prop_oneof![
                some(inner, 0..4).prop_map(|items| alloc::format!("[ {}]", items.join(" ,"))),
                some(member, 0..4).prop_map(|members| alloc::format!("{{{} }}", members.join(", "))),
            ]
        })
    }

    proptest! {
        #[test]
        fn text_and_tree_agree(old in text(), new in text(), cut in 0..200usize) {
            for text in [&*new, new.get(..cut).unwrap_or_default()] {
                let printed = Value::from_json(text).map(|value| value.to_string());
                prop_assert_eq!(Json::parse(text).map(String::from).ok(), printed.ok());
            }
            let mut document = Document::new([1; 32]);
            for json in [old, new].iter().filter_map(|text| Json::parse(text).ok()) {
                document.edit(0, |tx| tx.merge_from(Path::root(), &json)).unwrap();
                let shown = document.json(Path::root()).unwrap_or_default();
                prop_assert_eq!(&shown, &Json::from(&document.to_json()));
                prop_assert!(shown.part() == json.part(), "{shown} is not {json}");
            }
        }
    }

    #[test]
    fn mistakes_and_keys_past_a_limit_are_refused() {
        assert_eq!(Json::parse(r#"{"b":1,"a":2,"\u0062":3}"#), Err(JsonError::RepeatedKey(13)));
        assert_eq!(Json::parse(&"[".repeat(100_000)), Err(JsonError::TooDeep(MAX_DEPTH + 1)));
        let check =
            |key: &str| Json::parse(&alloc::format!(r#"["{key}",{{"{key}":1}}]"#)).unwrap().check_keys();
        assert_eq!(check(&r"\n".repeat(4096)), Ok(()));
        assert_eq!(check(&"k".repeat(4097)), Err(EditError::TooLarge));
        assert_eq!(check(r"\u0000record"), Err(EditError::Reserved));
    }
}
