//! Values through serde, with different formats.

use cs_crdt::{Document, Float, Scalar, Value, from_value, to_value};
use serde::{Deserialize, Serialize};

use crate::concurrent_edits::json;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Item {
    what: String,
    price: Option<f64>,
    tags: Vec<String>,
}

#[test]
fn a_struct_goes_into_a_document_and_comes_out() {
    let item = Item { what: "milk".into(), price: Some(1.5), tags: vec!["shop".into()] };
    let value: Value = serde_json::from_value(serde_json::to_value(&item).unwrap()).unwrap();
    assert_eq!(value, json(r#"{"price":1.5,"tags":["shop"],"what":"milk"}"#));
    let mut document = Document::new([1; 32]);
    document.edit(0, |tx| tx.set("item", value)).unwrap();
    let shown = serde_json::to_value(document.value("item").unwrap()).unwrap();
    assert_eq!(serde_json::from_value::<Item>(shown).unwrap(), item);
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    None,
    Circle(f64),
    Line((i8, u16), char),
    Text { of: String, font: Option<Size> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Size(u32);

/// Bytes, for formats that have a type for them.
#[derive(Debug, PartialEq)]
struct Raw(Vec<u8>);

impl Serialize for Raw {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl serde::de::Visitor<'_> for Bytes {
            type Value = Raw;

            fn expecting(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                to.write_str("bytes")
            }

            fn visit_byte_buf<E>(self, bytes: Vec<u8>) -> Result<Raw, E> {
                Ok(Raw(bytes))
            }
        }
        from.deserialize_byte_buf(Bytes)
    }
}

#[test]
fn types_convert_to_values_as_serde_json_converts_them() {
    let shapes = vec![
        Shape::None,
        Shape::Circle(1.0),
        Shape::Line((-1, 2), 'x'),
        Shape::Text { of: "a".into(), font: Some(Size(7)) },
        Shape::Text { of: String::new(), font: None },
    ];
    let value = to_value(&shapes).unwrap();
    assert_eq!(value, json(&serde_json::to_string(&shapes).unwrap()));
    let mut document = Document::new([1; 32]);
    document.edit(0, |tx| tx.set("shapes", value)).unwrap();
    assert_eq!(from_value::<Vec<Shape>>(document.value("shapes").unwrap()).unwrap(), shapes);
    let raw = to_value(&Raw(vec![0, 255])).unwrap();
    assert_eq!((&raw, from_value(raw.clone())), (&"AP8=".into(), Ok(Raw(vec![0, 255]))));
}

#[test]
fn a_type_that_does_not_fit_is_refused_with_its_cause() {
    let causes = [
        to_value(&u64::MAX).unwrap_err(),
        to_value(&[(1, 2)].into_iter().collect::<std::collections::BTreeMap<_, _>>()).unwrap_err(),
        from_value::<Item>(json(r#"{"what":"milk","price":null}"#)).unwrap_err(),
        from_value::<(u8, u8)>(json("[1,2,3]")).unwrap_err(),
        from_value::<Shape>(json("[]")).unwrap_err(),
    ];
    let parts =
        ["beyond `i64`", "the key 1 is not a string", "missing field `tags`", "elements", "a variant"];
    for (cause, part) in causes.iter().zip(parts) {
        assert!(cause.to_string().contains(part), "{cause}");
    }
}

#[test]
fn serde_reads_and_writes_values_as_json() {
    for text in [r#"{"a":[null,true,-1,2.5,"x",{}],"b":[]}"#, "9223372036854775807", "1.0"] {
        let value = json(text);
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
        assert_eq!(serde_json::from_str::<Value>(text).unwrap(), value);
    }
    assert_eq!(serde_json::from_str::<Scalar>("1.5").unwrap(), Float::new(1.5).unwrap().into());
}

#[test]
fn values_that_no_document_can_hold_are_refused_with_the_cause() {
    let refused = |text: &str| serde_json::from_str::<Value>(text).unwrap_err().to_string();
    assert!(refused("9223372036854775808").contains("integers within `i64`"));
    assert!(refused(r#"{"a":1,"a":2}"#).contains("a key is repeated"));
    let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    assert!(refused(&nested(65)).contains("nested too deeply"));
    assert_eq!(serde_json::from_str::<Value>(&nested(64)).unwrap(), json(&nested(64)));
    let scalar = serde_json::from_str::<Scalar>("[1]").unwrap_err().to_string();
    assert!(scalar.contains("a value without parts"), "{scalar}");
}
