//! Compares JSON texts, and converts between the values of `serde_json` and of `cs_crdt`.

use cs_crdt::{Float, Scalar, Value};
use jsonc_parser::tokens::Token;
use jsonc_parser::{Scanner, ScannerOptions};
use serde_json::{Map, Number};

use crate::commented::Commented;

/// Converts the value of a document to JSON.
pub fn from_document(value: &Value) -> serde_json::Value {
    match value {
        Value::Scalar(Scalar::Null) => serde_json::Value::Null,
        Value::Scalar(Scalar::Bool(b)) => (*b).into(),
        Value::Scalar(Scalar::Int(i)) => (*i).into(),
        Value::Scalar(Scalar::Float(f)) => Number::from_f64(f.to_f64()).into(),
        Value::Scalar(Scalar::String(s)) => s.as_ref().into(),
        Value::Array(items) => items.iter().map(from_document).collect(),
        Value::Object(members) => {
            let members = members.iter().map(|(key, value)| (key.clone(), from_document(value)));
            serde_json::Value::Object(members.collect::<Map<_, _>>())
        }
    }
}

/// Converts JSON to the value of a document. `None` if an integer does not fit in an `i64`.
pub fn to_document(value: &serde_json::Value) -> Option<Value> {
    Some(match value {
        serde_json::Value::Null => Value::NULL,
        serde_json::Value::Bool(b) => Value::Scalar(Scalar::Bool(*b)),
        serde_json::Value::Number(number) => Value::Scalar(match number.as_i64() {
            Some(int) => Scalar::Int(int),
            None if number.is_u64() => return None,
            None => Scalar::Float(Float::new(number.as_f64()?)?),
        }),
        serde_json::Value::String(s) => Value::Scalar(Scalar::String(s.as_str().into())),
        serde_json::Value::Array(items) => {
            Value::Array(items.iter().map(to_document).collect::<Option<_>>()?)
        }
        serde_json::Value::Object(members) => {
            let member =
                |(key, value): (&String, &serde_json::Value)| Some((key.clone(), to_document(value)?));
            Value::Object(members.iter().map(member).collect::<Option<_>>()?)
        }
    })
}

/// Returns the places in which two JSON texts differ: each as a JSON pointer, with both values as
/// text. A value that is missing is empty. Returns nothing if a text is not JSON.
pub fn differences(from: &[u8], to: &[u8]) -> Vec<(String, String, String)> {
    let read = |text: &[u8]| serde_json::from_str(Commented::read(text)?.plain()).ok();
    let mut places = Vec::new();
    if let (Some(from), Some(to)) = (read(from), read(to)) {
        note_differences("", Some(&from), Some(&to), &mut places);
    }
    places
}

fn note_differences(
    place: &str,
    from: Option<&serde_json::Value>,
    to: Option<&serde_json::Value>,
    places: &mut Vec<(String, String, String)>,
) {
    use serde_json::Value::{Array, Object};
    match (from, to) {
        _ if from == to => {}
        (Some(Object(old)), Some(Object(new))) => {
            let keys: std::collections::BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for key in keys {
                let place = format!("{place}/{}", key.replace('~', "~0").replace('/', "~1"));
                note_differences(&place, old.get(key), new.get(key), places);
            }
        }
        (Some(Array(old)), Some(Array(new))) => {
            // An insertion or a removal moves the equal items at the end. They are left out.
            let moved = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
            let (old, new) = (&old[..old.len() - moved], &new[..new.len() - moved]);
            for index in 0..old.len().max(new.len()) {
                note_differences(&format!("{place}/{index}"), old.get(index), new.get(index), places);
            }
        }
        _ => {
            let text = |value: Option<&serde_json::Value>| value.map(ToString::to_string).unwrap_or_default();
            places.push((place.to_owned(), text(from), text(to)));
        }
    }
}

/// Returns the first whole number in JSON that `serde_json` would round, since it does not fit in
/// 64 bits. A number is not returned if its float prints as the same digits. JavaScript writes
/// large floats that way.
pub fn rounded(json: &[u8]) -> Option<&str> {
    let mut scanner = Scanner::new(std::str::from_utf8(json).ok()?, &ScannerOptions::default());
    while let Ok(Some(token)) = scanner.scan() {
        let Token::Number(text) = token else { continue };
        let is_whole = text.bytes().all(|byte| byte == b'-' || byte.is_ascii_digit());
        let fits = text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok();
        let stays = || text.parse::<f64>().is_ok_and(|float| float.to_string() == text);
        if is_whole && !fits && !stays() {
            return Some(text);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_place_that_differs_is_listed_with_both_values() {
        let (from, to) = (r#"{"a":{"b/c":1,"d":[1,2]},"e":0}"#, r#"{"a":{"b/c":2,"d":[1,3]},"f":[]}"#);
        let places = differences(from.as_bytes(), to.as_bytes());
        let places: Vec<(&str, &str, &str)> =
            places.iter().map(|(place, from, to)| (place.as_str(), from.as_str(), to.as_str())).collect();
        assert_eq!(places, [("/a/b~1c", "1", "2"), ("/a/d/1", "2", "3"), ("/e", "0", ""), ("/f", "", "[]")]);
        assert_eq!(differences(b"[1, 3]", b"[1, 2, 3]"), [("/1".into(), String::new(), "2".into())]);
        assert!(differences(b"[1]", b"no JSON").is_empty());
    }

    #[test]
    fn whole_numbers_that_a_float_cannot_hold_are_found() {
        let id = "12345678901234567890123";
        assert_eq!(rounded(format!("{{\"a\": [1, -{id}]}}").as_bytes()), Some(&*format!("-{id}")));
        // The last one is 2^64 as JavaScript writes it.
        for kept in [format!("\"{id}\""), u64::MAX.to_string(), "1e300".into(), "18446744073709552000".into()]
        {
            assert_eq!(rounded(kept.as_bytes()), None, "{kept}");
        }
    }
}
