//! Finds the schema of a value from its Rust type.
//!
//! The JSON alone does not show whether an object is a struct or a variant of an enum. But a type
//! says what it expects while it is deserialized. So [`Tracer`] deserializes the value, and notes that.

use std::any::type_name;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::SeqDeserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Expected, IgnoredAny, IntoDeserializer, MapAccess, Visitor,
};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Value, json, map};

use crate::fields::{COUNTER, TEXT, WHOLE};

/// Types of the standard library whose fields make one value.
const WHOLE_STRUCTS: [&str; 4] = ["Duration", "SystemTime", "Range", "RangeInclusive"];

/// What a trace finds. A pattern is a JSON pointer in which `*` is any step.
#[derive(Default)]
struct Found<'a> {
    rules: Rules,
    /// One member of a flattened field for each pattern. serde reads them without their types.
    flattened: BTreeMap<String, &'a Value>,
}

/// Returns the schema that names the texts, counters, records and whole values in the JSON of a `T`.
/// A program in another language passes such a schema when it writes the document.
///
/// # Errors
/// If the value is not a `T`.
pub fn schema_of<T: DeserializeOwned>(value: &Value) -> Result<Value, Error> {
    let rules = rules_of::<T>(value)?.into_iter().map(|(path, kind)| json!({ "path": path, "kind": kind }));
    Ok(json!({ "rules": Vec::from_iter(rules) }))
}

/// The kind of each place, by its pattern.
pub(crate) type Rules = BTreeMap<String, &'static str>;

pub(crate) fn rules_of<T: DeserializeOwned>(value: &Value) -> Result<Rules, Error> {
    let found = RefCell::default();
    T::deserialize(Tracer { value, pattern: String::new(), parent: Parent::Other, found: &found })?;
    let Found { mut rules, flattened } = found.take();
    for (pattern, member) in flattened {
        // The error about a missing or wrong member shows its type.
        let complaint = |with| T::deserialize(&replaced(value, member, with)).err().map(|it| it.to_string());
        let complaints: String =
            [None, Some(&json!(true)), Some(&json!("?"))].into_iter().filter_map(complaint).collect();
        let outer = pattern.rsplit_once('/').map_or("", |(outer, _)| outer).to_owned();
        match ["variant", TEXT, COUNTER].map(|word| complaints.contains(word)) {
            [true, ..] => rules.insert(outer, "whole"),
            [_, true, _] => rules.insert(pattern, "text"),
            [.., true] => rules.insert(pattern, "counter"),
            _ => None,
        };
    }
    Ok(rules)
}

/// Returns a copy of `value` in which one member has another value, or is missing.
pub(crate) fn replaced(value: &Value, member: &Value, with: Option<&Value>) -> Value {
    let part =
        |it: &Value| if std::ptr::eq(it, member) { with.cloned() } else { Some(replaced(it, member, with)) };
    match value {
        _ if std::ptr::eq(value, member) => with.cloned().unwrap_or_default(),
        Value::Object(members) => {
            members.iter().filter_map(|(key, it)| Some((key.clone(), part(it)?))).collect()
        }
        Value::Array(items) => items.iter().filter_map(part).collect(),
        other => other.clone(),
    }
}

/// Deserializes one place of a value.
struct Tracer<'a, 'f> {
    value: &'a Value,
    pattern: String,
    parent: Parent,
    found: &'f RefCell<Found<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Parent {
    /// A struct, with its name.
    Struct(&'static str),
    /// A collection, from which a device may remove this entry.
    Map,
    Other,
}

impl<'a> Tracer<'a, '_> {
    fn note(&self, kind: &'static str) {
        self.found.borrow_mut().rules.entry(self.pattern.clone()).or_insert(kind);
    }

    /// Notes that nothing inside the value merges, and returns the value.
    fn whole(self) -> &'a Value {
        if self.value.is_array() || self.value.is_object() {
            self.note("whole");
        }
        self.value
    }

    fn members<V: Visitor<'a>>(self, own: Parent, visitor: V) -> Result<V::Value, Error> {
        let Value::Object(members) = self.value else { return self.whole().deserialize_any(visitor) };
        if self.parent == Parent::Map {
            self.note("record");
        }
        visitor.visit_map(Members { of: self, own, rest: members.iter(), next: None })
    }
}

macro_rules! whole {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'a>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, Error> {
            self.whole().$method($($argument,)* visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for Tracer<'a, '_> {
    type Error = Error;

    /// Enums without a tag, or with one among their fields, come here. Plain JSON merges as it is.
    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_plain = [type_name::<Value>(), type_name::<IgnoredAny>()].contains(&type_name::<V::Value>());
        if self.parent == Parent::Struct("") && type_name::<V::Value>().contains("::Content") {
            self.found.borrow_mut().flattened.entry(self.pattern.clone()).or_insert(self.value);
        }
        if is_plain { self.value } else { self.whole() }.deserialize_any(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        match name {
            TEXT => self.note("text"),
            COUNTER => self.note("counter"),
            WHOLE => return visitor.visit_newtype_struct(self.whole()),
            _ => {}
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        // An enum with its tag next to its content looks like a struct, with a field of its own name.
        if let Some((outer, _)) =
            self.pattern.rsplit_once('/').filter(|_| self.parent == Parent::Struct(name))
        {
            self.found.borrow_mut().rules.insert(outer.to_owned(), "whole");
        }
        self.whole().deserialize_enum(name, variants, visitor)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let Value::Array(items) = self.value else { return self.value.deserialize_seq(visitor) };
        let item =
            |value| Self { value, pattern: format!("{}/*", self.pattern), parent: Parent::Other, ..self };
        SeqDeserializer::new(items.iter().map(item)).deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        // A struct with a flattened field asks for a map.
        let is_struct = (&visitor as &dyn Expected).to_string().starts_with("struct ");
        self.members(if is_struct { Parent::Struct("") } else { Parent::Map }, visitor)
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        name: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if WHOLE_STRUCTS.contains(&name) {
            return self.whole().deserialize_any(visitor);
        }
        self.members(Parent::Struct(name), visitor)
    }

    whole! {
        deserialize_option()
        deserialize_bytes()
        deserialize_byte_buf()
        deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string unit unit_struct identifier ignored_any
    }
}

impl<'a> IntoDeserializer<'a, Error> for Tracer<'a, '_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The members of an object that are left.
struct Members<'a, 'f> {
    of: Tracer<'a, 'f>,
    own: Parent,
    rest: map::Iter<'a>,
    next: Option<(&'a String, &'a Value)>,
}

impl<'a> MapAccess<'a> for Members<'a, '_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'a>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        self.next = self.rest.next();
        // Only serde_json knows how it reads a key as a number, so it gets an object with that key.
        self.next.map_or(Ok(None), |(key, _)| json!({ key: null }).deserialize_map(FirstKey(seed)))
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let (key, value) =
            self.next.take().ok_or_else(|| serde::de::Error::custom("a value without a key"))?;
        let step = match self.own {
            Parent::Map => "*".to_owned(),
            _ => key.replace('~', "~0").replace('/', "~1").replace('*', "~2"),
        };
        seed.deserialize(Tracer {
            value,
            pattern: format!("{}/{step}", self.of.pattern),
            parent: self.own,
            ..self.of
        })
    }
}

struct FirstKey<K>(K);

impl<'a, K: DeserializeSeed<'a>> Visitor<'a> for FirstKey<K> {
    type Value = Option<K::Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        members.next_key_seed(self.0)
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::{Counter, Text, Whole};

    #[derive(Serialize, Deserialize)]
    enum Outside {
        Done { by: String },
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "is")]
    enum Inside {
        Done { by: String },
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "is", content = "with")]
    enum Beside {
        Done(String),
    }

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Nowhere {
        Done { by: String },
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Card {
        title: Text,
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }

    #[derive(Serialize, Deserialize)]
    struct All {
        outside: Outside,
        inside: Inside,
        beside: Beside,
        nowhere: Nowhere,
        #[serde(rename = "a/*")]
        pair: (u8, u8),
        option: Option<Card>,
        whole: Whole<Vec<u8>>,
        likes: Counter,
        list: Vec<Card>,
        map: BTreeMap<u32, Card>,
        plain: Value,
        name: String,
    }

    #[test]
    fn each_kind_of_type_gets_its_rule() {
        let card = || json!({ "title": "", "other": 1 });
        let all = json!({
            "outside": { "Done": { "by": "" } }, "inside": { "is": "Done", "by": "" },
            "beside": { "is": "Done", "with": "" }, "nowhere": { "by": "" }, "a/*": [1, 2], "option": card(),
            "whole": [], "likes": 1, "list": [card()], "map": { "7": card() }, "plain": { "a": [] }, "name": "",
        });
        let schema = schema_of::<All>(&all).unwrap();
        let rules = schema["rules"].as_array().unwrap().iter();
        let rules: Vec<String> =
            rules.map(|it| format!("{} {}", it["path"], it["kind"]).replace('"', "")).collect();
        let expected = [
            "/a~1~2 whole",
            "/beside whole",
            "/inside whole",
            "/likes counter",
            "/list/*/title text",
            "/map/* record",
            "/map/*/title text",
            "/nowhere whole",
            "/option whole",
            "/outside whole",
            "/whole whole",
        ];
        assert_eq!(rules, expected);
    }

    #[derive(Deserialize, Serialize)]
    struct Around<T> {
        #[serde(flatten)]
        inner: T,
    }

    #[derive(Deserialize, Serialize)]
    struct Fields {
        title: Text,
        likes: Counter,
        took: u8,
    }

    #[test]
    fn a_flattened_enum_makes_its_struct_whole_and_flattened_fields_keep_their_kinds() {
        let schemas = [
            schema_of::<Around<Outside>>(&json!({ "Done": { "by": "" } })),
            schema_of::<Around<Inside>>(&json!({ "is": "Done", "by": "" })),
            schema_of::<Around<Beside>>(&json!({ "is": "Done", "with": "" })),
            schema_of::<Around<Nowhere>>(&json!({ "by": "" })),
            schema_of::<std::time::Duration>(&json!({ "secs": 1, "nanos": 0 })),
        ];
        for schema in schemas {
            assert_eq!(schema.unwrap()["rules"][0], json!({ "path": "", "kind": "whole" }));
        }
        let schema = schema_of::<Around<Fields>>(&json!({ "title": "", "likes": 1, "took": 1 })).unwrap();
        assert_eq!(
            schema["rules"],
            json!([{ "path": "/likes", "kind": "counter" }, { "path": "/title", "kind": "text" }])
        );
    }
}
