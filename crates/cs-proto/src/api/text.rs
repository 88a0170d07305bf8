//! Requests and replies whose JSON value stays text. As a tree, a large value takes about 25 times
//! the memory.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::value::RawValue;

use super::{Call, Request};

/// The requests that read or write one JSON value.
const KINDS: [&str; 5] = ["get", "read", "put", "merge", "set"];

/// A [`Request`] or [`Reply`](super::Reply), with the text of its field `value`. Its JSON is that of
/// the request or reply with this value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WithText<T> {
    /// The other fields.
    pub rest: T,
    /// JSON text that replaces the field `value` of `rest`.
    pub value: Option<String>,
}

impl<T> WithText<T> {
    /// Joins the two parts.
    pub fn new(rest: T, value: Option<String>) -> Self {
        Self { rest, value }
    }
}

impl<T: Serialize> WithText<T> {
    /// A text that is not JSON is left out, so that the receiver refuses the whole.
    pub(crate) fn to_json(&self) -> serde_json::Result<Vec<u8>> {
        let rest = serde_json::to_vec(&self.rest)?;
        let Some(text) = &self.value else { return Ok(rest) };
        let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(&rest)?;
        fields.remove("value");
        fields.extend(serde_json::from_str(text).map(|value| ("value".to_owned(), value)));
        serde_json::to_vec(&fields)
    }
}

impl Call {
    /// Does the same as [`Call::from_json`], but returns a request about one JSON value as a
    /// [`Call::Text`].
    ///
    /// # Errors
    /// As for [`Call::from_json`].
    pub fn from_json_with_text(json: &[u8]) -> serde_json::Result<Self> {
        let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json).unwrap_or_default();
        if !fields.get("request").is_some_and(|kind| KINDS.contains(&kind.get().trim_matches('"'))) {
            return Self::from_json(json);
        }
        let value =
            fields.get_mut("value").map(|value| std::mem::replace(value, RawValue::NULL).get().to_owned());
        let rest: Request = serde_json::from_slice(&serde_json::to_vec(&fields)?)?;
        Ok(Self::Text(WithText { rest, value }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_text_and_the_json_stays_the_same() {
        let json = br#"{"request": "put", "value": {"b": 1, "a": [2]}, "path": "p"}"#;
        let call = Call::from_json_with_text(json).unwrap();
        let rest = Request::Put { space: None, path: "p".into(), value: serde_json::Value::Null };
        assert_eq!(call, Call::Text(WithText::new(rest, Some(r#"{"b": 1, "a": [2]}"#.into()))));
        assert_eq!(Call::from_json(&call.to_json()).unwrap(), Call::from_json(json).unwrap());
        assert_eq!(Call::from_json_with_text(br#"{"request": "status"}"#).unwrap(), Request::Status.into());
    }
}
