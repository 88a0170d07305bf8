//! Reads JSON as people write it: with comments, trailing commas, or a code fence around it.

use std::fmt;
use std::io::Read;

use cs_folder::text;
use cs_proto::api::{Problem, ProblemCode};
use jsonc_parser::ast::{Object, Value};
use jsonc_parser::common::Ranged;
use jsonc_parser::errors::ParseErrorKind;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};

use cs_folder::text::{CURLY_QUOTES, place};

/// Largest JSON text read from standard input, in bytes. It is larger than the limit of the API,
/// since white space is removed before the request is sent.
const MAX_INPUT: u64 = 64 << 20;

/// Why a text cannot be read, and where. Lines and columns are counted from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unread {
    pub(crate) line: usize,
    pub(crate) column: usize,
    pub(crate) why: String,
}

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { line, column, why } = self;
        write!(f, "line {line}, column {column}: {why}")
    }
}

/// The accepted extensions of JSON: only those that cannot mean anything else.
const TOLERATED: ParseOptions = ParseOptions {
    allow_comments: true,
    allow_trailing_commas: true,
    allow_single_quoted_strings: true,
    allow_loose_object_property_names: false,
    allow_missing_commas: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

/// Reads one value.
pub(crate) fn read(typed: &str) -> Result<serde_json::Value, Unread> {
    let text = without_fence(typed);
    let unread = |at: usize, why: String| {
        let (line, column) = place(&text, at);
        Unread { line, column, why }
    };
    let parsed = parse_to_ast(&text, &CollectOptions::default(), &TOLERATED)
        .map_err(|error| unread(error.range().start, cause(&text, error.range().start, error.kind())))?;
    let value = parsed.value.ok_or_else(|| unread(0, "there is no value".to_owned()))?;
    convert(&value).map_err(|(at, why)| unread(at, why))
}

/// Removes the lines with three backquotes around a text that was copied from a chat. Line numbers
/// stay the same.
fn without_fence(text: &str) -> String {
    let bare = text.trim();
    let inside = bare.strip_prefix("```").and_then(|rest| rest.strip_suffix("```")?.split_once('\n'));
    inside.map_or_else(|| text.to_owned(), |(_, inside)| format!("\n{inside}"))
}

/// Describes what is wrong.
fn cause(text: &str, at: usize, kind: &ParseErrorKind) -> String {
    let rest = text.get(at..).unwrap_or_default();
    if let Some(number) = zero_first(text, at) {
        return format!("a number cannot begin with 0; put it in quotes to keep all digits: \"{number}\"");
    }
    let word: String = rest.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    match rest.chars().next() {
        Some(quote) if CURLY_QUOTES.contains(&quote) => {
            format!("`{quote}` is a typographic quote; use straight ones: \"")
        }
        _ if matches!(word.as_str(), "True" | "False" | "None" | "NULL" | "TRUE" | "FALSE") => {
            format!("JSON has `true`, `false` and `null`, but not `{word}`")
        }
        _ if !word.is_empty() && !word.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("`{word}` needs double quotes: \"{word}\"")
        }
        _ => {
            let said = kind.to_string();
            said[..1].to_lowercase() + &said[1..]
        }
    }
}

/// Returns the digits around a place if they begin with a zero, as in `007`.
fn zero_first(text: &str, at: usize) -> Option<&str> {
    let (before, after) = text.split_at_checked(at)?;
    let is_no_digit = |c: char| !c.is_ascii_digit();
    let start = before
        .rfind(is_no_digit)
        .map_or(0, |last| last + before[last..].chars().next().map_or(1, char::len_utf8));
    let number = &text[start..at + after.find(is_no_digit).unwrap_or(after.len())];
    (number.len() > 1 && number.starts_with('0')).then_some(number)
}

type Place = usize;

fn convert(value: &Value<'_>) -> Result<serde_json::Value, (Place, String)> {
    Ok(match value {
        Value::NullKeyword(_) => serde_json::Value::Null,
        Value::BooleanLit(truth) => truth.value.into(),
        Value::StringLit(text) => text.value.as_ref().into(),
        Value::NumberLit(number) => self::number(number.value).map_err(|why| (number.range.start, why))?,
        Value::Array(array) => array.elements.iter().map(convert).collect::<Result<_, _>>()?,
        Value::Object(object) => members(object)?,
    })
}

fn members(object: &Object<'_>) -> Result<serde_json::Value, (Place, String)> {
    let mut members = serde_json::Map::new();
    for property in &object.properties {
        let name = property.name.as_str();
        if members.insert(name.to_owned(), convert(&property.value)?).is_some() {
            return Err((property.start(), format!("the key `{name}` appears twice; remove one")));
        }
    }
    Ok(members.into())
}

/// Converts a number. A whole number that does not fit is refused, since rounding would change it,
/// for example an ID of 20 digits.
fn number(text: &str) -> Result<serde_json::Value, String> {
    if text.bytes().all(|byte| byte == b'-' || byte.is_ascii_digit()) {
        let whole: i64 = text.parse().map_err(|_| {
            let (least, most) = (i64::MIN, i64::MAX);
            format!(
                "{text} would be rounded: whole numbers end at {least} and {most}; in quotes it keeps all \
                 digits: \"{text}\""
            )
        })?;
        return Ok(whole.into());
    }
    let number = text.parse().ok().and_then(serde_json::Number::from_f64);
    number.map(Into::into).ok_or_else(|| format!("{text} is too large a number"))
}

/// Reads the JSON value of a `put`: the argument itself, or standard input for `-`.
pub(crate) fn of_argument(typed: &str) -> Result<serde_json::Value, Problem> {
    let refuse = |what: String, hint: &str| Err(Problem::new(ProblemCode::Usage, what, hint));
    if typed != "-" {
        return read(typed).or_else(|unread| {
            let hint = "Put the value in single quotes, as in '{\"milk\": true}', or pipe it in and give `-` as the value.";
            refuse(format!("The value is not JSON: {unread}."), hint)
        });
    }
    let mut input = Vec::new();
    if let Err(error) = std::io::stdin().lock().take(MAX_INPUT + 1).read_to_end(&mut input) {
        return refuse(
            format!("Standard input cannot be read: {error}."),
            "Pipe the value in, or give it as an argument.",
        );
    }
    if input.len() as u64 > MAX_INPUT {
        return refuse(
            "The value on standard input is longer than 64 MiB.".to_owned(),
            "A document holds at most 16 MiB. Put larger data into files of the folder.",
        );
    }
    let text = match text::decode(&input) {
        Ok(text) => text,
        Err(place) => {
            return refuse(format!("Standard input, {place}."), "Save the file as UTF-8, and try again.");
        }
    };
    read(&text).or_else(|unread| {
        refuse(format!("Standard input is not JSON: {unread}."), "Correct it there, and try again.")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_value_is_read_as_people_write_it() {
        let milk = json!({"milk": true, "eggs": [1, 2.5]});
        for text in [
            r#"{"milk": true, "eggs": [1, 2.5]}"#,
            "{\"milk\": true, // today\n \"eggs\": [1, 2.5,],}\n",
            "/* list */ {'milk': true, 'eggs': [1, 2.5]}",
            "```json\n{\"milk\": true, \"eggs\": [1, 2.5]}\n```\n",
            "```\n{\"milk\": true, \"eggs\": [1, 2.5]}```",
        ] {
            assert_eq!(read(text), Ok(milk.clone()), "{text}");
        }
        assert_eq!(read("9223372036854775807"), Ok(json!(i64::MAX)));
        assert_eq!(read("-9223372036854775808"), Ok(json!(i64::MIN)));
        assert_eq!(read("1e300"), Ok(json!(1e300)));
        assert_eq!(read(r#""a\n“b”""#), Ok(json!("a\n“b”")));
    }

    #[test]
    fn invalid_json_is_refused_with_its_position_and_cause() {
        for (text, line, column, why) in [
            ("{“milk”: true}", 1, 2, "typographic quote"),
            ("{\"a\": 1,\n \"a\": 2}", 2, 2, "appears twice"),
            ("{\"id\": 12345678901234567890}", 1, 8, "would be rounded"),
            ("9223372036854775808", 1, 1, "end at -9223372036854775808 and 9223372036854775807"),
            ("007", 1, 2, "\"007\""),
            ("{\"a\": 007}", 1, 8, "\"007\""),
            ("[1e999]", 1, 2, "too large"),
            ("{milk: true}", 1, 2, "double quotes"),
            ("{\"a\": True}", 1, 7, "`true`"),
            ("hello", 1, 1, "double quotes"),
            ("{\"a\": 1 \"b\": 2}", 1, 8, "comma"),
            ("", 1, 1, "no value"),
            ("```json\n{\"a\": nope}\n```", 2, 7, "double quotes"),
        ] {
            let unread = read(text).unwrap_err();
            assert_eq!((unread.line, unread.column), (line, column), "{text}: {unread}");
            assert!(unread.why.contains(why), "{text}: {unread}");
        }
    }
}
