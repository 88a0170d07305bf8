//! Writes and reads the JSON text of documents, and keeps the layout that a user chose.

use std::io;

use cs_crdt::{Json, JsonError, three_way};
use cs_folder::text::place;
use cs_merge::{Commented, json};
use cs_proto::api::{Problem, ProblemCode};
use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{CompactFormatter, Formatter, PrettyFormatter, Serializer};

use crate::base::fault::{Fault, Limit};

/// From this length on, a text is rewritten without a tree of its values, if that gives the same
/// layout.
const LARGE: usize = 256 << 10;

/// Does the same as [`rewrite`] for the value of a document.
pub(crate) fn of_document(old: &[u8], value: &Json) -> Vec<u8> {
    let (style, longest) = (Style::of(old), old.len().max(value.as_str().len()));
    let is_plain = || read(old).map_or(true, |said| style.write(&said) == old);
    if old.is_empty() || longest > three_way::MAX_SIZE || longest > LARGE && is_plain() {
        return style.write(value);
    }
    rewrite(old, &tree(value))
}

/// Returns the value of a document as a tree.
pub(crate) fn tree(value: &Json) -> Value {
    serde_json::to_value(value).expect("all keys are strings")
}

/// Returns a JSON value as documents hold it.
pub(crate) fn compact(value: &Value) -> Result<Json, Problem> {
    Json::parse(&value.to_string()).map_err(|error| match error {
        JsonError::TooDeep(_) => Fault::Limit(Limit::Depth).into(),
        _ => {
            let what = format!("A whole number in this JSON is above {}, which is the limit here.", i64::MAX);
            Problem::new(ProblemCode::Usage, what, "In quotes, a number keeps all digits.")
        }
    })
}

/// Returns the value in the text of a request, as documents hold it.
pub(crate) fn compact_request(text: &str) -> Result<Json, Problem> {
    match Json::parse(text) {
        Ok(value) => Ok(value),
        Err(JsonError::TooDeep(_)) => Err(Fault::Limit(Limit::Depth).into()),
        // A request may repeat a key, and may have a large float without an exponent.
        Err(_) => compact(&tree_of_request(text)?),
    }
}

/// Returns the value in the text of a request as a tree.
pub(crate) fn tree_of_request(text: &str) -> Result<Value, Problem> {
    serde_json::from_str(text).map_err(|error| {
        Problem::new(ProblemCode::Usage, format!("The value is not JSON: {error}."), "Nothing was changed.")
    })
}

/// Returns a text for `value`. Everything that is the same in `old` keeps its layout: indentation,
/// the order of keys, and how numbers are written. If `old` is empty, each level is indented by two
/// spaces.
pub(crate) fn rewrite(old: &[u8], value: &Value) -> Vec<u8> {
    let style = Style::of(old);
    let Ok(said) = serde_json::from_slice::<Value>(without_mark(old)) else { return style.write(value) };
    let mut value = value.clone();
    keep_numbers(&said, &mut value);
    let new = style.write(&value);
    let merged = three_way::json(&style.write(&said), old, &new);
    merged.ok().and_then(|merged| merged.bytes()).unwrap_or(new)
}

/// Returns the value of the text `new` in the layout of `old`, for fuzzing. `None` if `new` is
/// neither a document nor a JSON file.
#[must_use]
pub fn rewrite_json(old: &[u8], new: &[u8]) -> Option<Vec<u8>> {
    read(new)
        .map(|value| of_document(old, &value))
        .or_else(|_| read_as_is(new).map(|it| rewrite(old, &it)))
        .ok()
}

/// Gives each number of `new` the form that it has in `old`, if only the form differs: `1.0` or `1`.
fn keep_numbers(old: &Value, new: &mut Value) {
    /// Floats hold all whole numbers below this one.
    const EXACT: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;
    match (old, new) {
        (Value::Number(old), Value::Number(new))
            if old.as_f64().is_some_and(|number| number.abs() < EXACT && Some(number) == new.as_f64()) =>
        {
            new.clone_from(old);
        }
        (Value::Object(old), Value::Object(new)) => {
            for (key, new) in new {
                old.get(key).into_iter().for_each(|old| keep_numbers(old, new));
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            if old.len() != new.len() {
                // The items behind an insertion or a removal are found from the end.
                old.iter().rev().zip(new.iter_mut().rev()).for_each(|(old, new)| keep_numbers(old, new));
            }
            old.iter().zip(new).for_each(|(old, new)| keep_numbers(old, new));
        }
        _ => {}
    }
}

/// Returns the value of a JSON text.
///
/// # Errors
/// A description of the mistake, with its line and column.
pub(crate) fn read(text: &[u8]) -> Result<Json, String> {
    let text = utf8(text)?;
    Json::parse(text).map_err(|error| describe(text, &error))
}

fn utf8(text: &[u8]) -> Result<&str, String> {
    let text = without_mark(text);
    std::str::from_utf8(text)
        .map_err(|error| mistake("it is not UTF-8", &String::from_utf8_lossy(text), error.valid_up_to()))
}

/// Returns the value of a JSON file. Unlike a document, a file may have comments, trailing commas,
/// and unsigned 64-bit integers.
///
/// # Errors
/// A description of the mistake.
pub(crate) fn read_as_is(text: &[u8]) -> Result<Value, String> {
    let commented = Commented::read(text);
    let text = utf8(commented.as_ref().map_or(text, |text| text.plain().as_bytes()))?;
    match Json::parse(text) {
        Ok(_) | Err(JsonError::Number(_)) => {}
        Err(error) => return Err(describe(text, &error)),
    }
    if let Some(number) = json::rounded(text.as_bytes()) {
        return Err(format!("the number {number} does not fit in 64 bits and would be rounded"));
    }
    serde_json::from_str(text).map_err(|error| error.to_string())
}

fn describe(text: &str, error: &JsonError) -> String {
    let is_comment = |at: usize| {
        let rest = text.get(at..).unwrap_or_default();
        ["//", "/*", "#"].iter().any(|sign| rest.starts_with(sign))
    };
    let (what, at) = match *error {
        JsonError::Number(at) => ("a document cannot hold the number", at),
        JsonError::RepeatedKey(at) => ("an object repeats a key", at),
        JsonError::TooDeep(at) => ("it has more than 64 levels", at),
        JsonError::Syntax(at) if is_comment(at) => ("JSON has no comments, but there is one", at),
        JsonError::Syntax(at) => ("it is not valid JSON", at),
        _ => return error.to_string(),
    };
    mistake(what, text, at)
}

/// Returns a description with the line and column of a byte.
fn mistake(what: &str, text: &str, at: usize) -> String {
    let (line, column) = place(text, at);
    format!("{what} at line {line}, column {column}")
}

/// Removes the byte order mark that some editors write before the text.
pub(crate) fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// The layout of a text.
#[derive(Debug, PartialEq, Eq)]
enum Style {
    /// Each value has its own line. `indent` is added for each level, and `end` ends a line.
    Lines { indent: Vec<u8>, end: &'static str },
    /// Everything is in one line, with or without spaces after commas and colons.
    Line { has_spaces: bool },
}

impl Style {
    fn of(text: &[u8]) -> Self {
        let mut lines = text.trim_ascii().split(|byte| *byte == b'\n').skip(1).peekable();
        if lines.peek().is_some() || text.trim_ascii().len() < 3 {
            let indent =
                |line: &[u8]| line.iter().copied().take_while(|byte| b" \t".contains(byte)).collect();
            let end = if text.windows(2).any(|end| end == b"\r\n") { "\r\n" } else { "\n" };
            return Self::Lines { indent: lines.next().map_or(b"  ".to_vec(), indent), end };
        }
        Self::Line { has_spaces: text.windows(2).any(|pair| matches!(pair, b": " | b", ")) }
    }

    fn write(&self, value: &impl Serialize) -> Vec<u8> {
        match self {
            Self::Lines { indent, end } => {
                let text = write(value, PrettyFormatter::with_indent(indent));
                // Line breaks within strings are escaped, so this changes only those between
                // values.
                if *end == "\n" { text } else { text.replace('\n', end) }
            }
            Self::Line { has_spaces: true } => write(value, Spaced),
            Self::Line { has_spaces: false } => write(value, CompactFormatter),
        }
        .into_bytes()
    }
}

fn write(value: &impl Serialize, style: impl Formatter) -> String {
    let mut text = Vec::new();
    value
        .serialize(&mut Serializer::with_formatter(&mut text, style))
        .expect("writing to a vector cannot fail");
    String::from_utf8(text).expect("JSON is UTF-8") + "\n"
}

/// Writes everything in one line, with spaces after commas and colons.
struct Spaced;

impl Formatter for Spaced {
    fn begin_array_value<W: ?Sized + io::Write>(&mut self, to: &mut W, is_first: bool) -> io::Result<()> {
        if is_first { Ok(()) } else { to.write_all(b", ") }
    }

    fn begin_object_key<W: ?Sized + io::Write>(&mut self, to: &mut W, is_first: bool) -> io::Result<()> {
        if is_first { Ok(()) } else { to.write_all(b", ") }
    }

    fn begin_object_value<W: ?Sized + io::Write>(&mut self, to: &mut W) -> io::Result<()> {
        to.write_all(b": ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn rewritten(old: &str, value: &Value) -> String {
        String::from_utf8(rewrite(old.as_bytes(), value)).expect("UTF-8")
    }

    /// NODE-27.
    #[test]
    fn only_changed_values_are_written_again() {
        let value = json!({"n": 1.0, "z": {"new": [1]}, "a": 2});
        let cases = [
            ("", "{\n  \"a\": 2,\n  \"n\": 1.0,\n  \"z\": {\n    \"new\": [\n      1\n    ]\n  }\n}\n"),
            (
                "{\n\t\"z\": {},\n\t\"n\": 1.00,\n\t\"old\": 1\n}",
                "{\n\t\"a\": 2,\n\t\"z\": {\n\t\t\"new\": [\n\t\t\t1\n\t\t]\n\t},\n\t\"n\": 1.00\n}",
            ),
            ("{\"z\": {}, \"n\": 1e0}", "{\"a\": 2, \"z\": {\"new\": [1]}, \"n\": 1e0}"),
            ("{\"n\":1.0}\n", "{\"a\":2,\"n\":1.0,\"z\":{\"new\":[1]}}\n"),
            (
                "\u{feff}{\r\n \"a\": 2\r\n}\r\n",
                "\u{feff}{\r\n \"a\": 2,\r\n \"n\": 1.0,\r\n \"z\": {\r\n  \"new\": [\r\n   1\r\n  ]\r\n }\r\n}\r\n",
            ),
        ];
        for (old, new) in cases {
            assert_eq!(rewritten(old, &value), new, "{old:?}");
        }
        assert_eq!(rewritten("no JSON", &json!(1)), "1\n");
    }

    /// NODE-27.
    #[test]
    fn a_number_of_equal_worth_stays_as_it_was_written() {
        let old = r#"{"a": 1.0, "b": [2E3, 3], "c": 9007199254740992.0}"#;
        let value = json!({"a": 1, "b": [7, 2000, 3.0], "c": 9_007_199_254_740_993u64});
        assert_eq!(rewritten(old, &value), r#"{"a": 1.0, "b": [7, 2E3, 3], "c": 9007199254740993}"#);
    }

    /// NODE-27.
    #[test]
    fn an_error_in_a_text_is_reported_with_its_position() {
        let wrong = |text: &[u8]| read(text).expect_err("it is wrong");
        assert_eq!(wrong(b"{\n  \"a\": 1,\n}"), "it is not valid JSON at line 3, column 1");
        assert_eq!(wrong("{\"ä\": tru}".as_bytes()), "it is not valid JSON at line 1, column 7");
        assert!(wrong(b"{\"a\": 1, \"a\": 2}").ends_with("repeats a key at line 1, column 10"));
        assert!(wrong(b"[1, 99999999999999999999]").ends_with("line 1, column 5"));
        assert!(wrong(b"[\"\xff\"]").starts_with("it is not UTF-8"));
        assert_eq!(read("\u{feff}[]".as_bytes()), Ok(Json::parse("[]").unwrap()));
    }

    /// NODE-27.
    #[test]
    fn a_large_document_keeps_a_plain_layout_and_a_chosen_one() {
        let long = "x".repeat(LARGE);
        for layout in ["{\r\n\t\"a\": N,\r\n\t\"b\": \"S\"\r\n}\r\n", "{\"b\": \"S\",   \"a\": N}"] {
            let [old, new] = ["1", "0.00002"].map(|number| layout.replace('N', number).replace('S', &long));
            assert!(
                of_document(old.as_bytes(), &read(new.as_bytes()).unwrap()) == new.as_bytes(),
                "{layout}"
            );
        }
    }

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(json!(null)),
            (0..4).prop_map(|n| json!(n)),
            "[ab\n]{0,2}".prop_map(|s| json!(s))
        ];
        leaf.prop_recursive(3, 24, 4, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::Array),
                proptest::collection::btree_map("[abc]|id", inner, 0..4)
                    .prop_map(|members| Value::Object(members.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn a_rewritten_text_parses_to_the_new_value(old in value(), new in value(), indent in 0..4usize) {
            let style = match indent {
                0 => Style::Line { has_spaces: true },
                1 => Style::Line { has_spaces: false },
                _ => Style::Lines { indent: vec![b' '; indent], end: "\n" },
            };
            let text = rewrite(&style.write(&old), &new);
            prop_assert_eq!(serde_json::from_slice::<Value>(&text).expect("JSON"), new);
        }
    }
}
