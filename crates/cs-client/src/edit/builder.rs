//! Serializes a value into a [`Tree`], with the same JSON as serde_json gives it.

use std::any::type_name;
use std::collections::BTreeMap;

use serde::{Serialize, Serializer, ser};
use serde_json::{Error, Value, from_value, to_value};

use crate::edit::tree::{Form, Items, Keys, Tree};
use crate::fields::{COUNTER, TEXT, WHOLE};

pub(crate) struct Builder;

pub(crate) struct Array {
    /// The variant whose content it is.
    within: Option<&'static str>,
    kind: Items,
    items: Vec<Tree>,
}

#[derive(Default)]
pub(crate) struct Object {
    within: Option<&'static str>,
    /// The name of its type, if it has fields. Empty for a struct with a flattened one.
    name: Option<&'static str>,
    tags: Option<String>,
    key: String,
    members: BTreeMap<String, Tree>,
}

type Built = Result<Tree, Error>;

fn in_variant(name: Option<&str>, content: Tree) -> Tree {
    let Some(name) = name.map(str::to_owned) else { return content };
    Tree { variant: Some(name.clone()), ..Form::Object(Keys::Fields, [(name, content)].into()).into() }
}

macro_rules! scalars {
    ($($method:ident($type:ty))*) => {$(
        fn $method(self, value: $type) -> Built {
            Ok(Form::Whole(to_value(value)?).into())
        }
    )*};
}

impl Serializer for Builder {
    type Ok = Tree;
    type Error = Error;
    type SerializeSeq = Array;
    type SerializeTuple = Array;
    type SerializeTupleStruct = Array;
    type SerializeTupleVariant = Array;
    type SerializeMap = Object;
    type SerializeStruct = Object;
    type SerializeStructVariant = Object;

    scalars! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64)
        serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
    }

    fn serialize_unit(self) -> Built {
        Ok(Form::Whole(Value::Null).into())
    }

    fn serialize_none(self) -> Built {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Built {
        let mut tree = value.serialize(self)?;
        tree.variant.get_or_insert_default();
        Ok(tree)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Built {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Built {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Built {
        Ok(Tree::from(match name {
            TEXT => {
                let (string, origin, splices) = match to_value(value)? {
                    // In a flattened variant, serde has serialized it before.
                    Value::String(string) => (string, 0, Vec::new()),
                    recorded => from_value(recorded)?,
                };
                Form::Text { string, origin, splices }
            }
            COUNTER => Form::Counter(from_value(to_value(value)?)?),
            WHOLE => {
                return to_value(value)?
                    .serialize(self)
                    .map(|plain| Tree { variant: Some(String::new()), ..plain });
            }
            _ => return value.serialize(self),
        }))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Built {
        Ok(in_variant(Some(variant), value.serialize(self)?))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Built {
        let name = type_name::<I>().split('<').next().unwrap_or_default();
        let kind = if name.ends_with("Set") || name.ends_with("Heap") { Items::Set } else { Items::List };
        Ok(Form::Array(kind, items.into_iter().map(|item| item.serialize(Self)).collect::<Result<_, _>>()?)
            .into())
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Array, Error> {
        Ok(Array { within: None, kind: Items::List, items: Vec::new() })
    }

    fn serialize_tuple(self, _: usize) -> Result<Array, Error> {
        Ok(Array { within: None, kind: Items::Tuple, items: Vec::new() })
    }

    fn serialize_tuple_struct(self, _: &'static str, len: usize) -> Result<Array, Error> {
        self.serialize_tuple(len)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Array, Error> {
        Ok(Array { within: Some(variant), ..self.serialize_tuple(len)? })
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Object, Error> {
        Ok(Object::default())
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Object, Error> {
        Ok(Object { name: Some(name), ..Object::default() })
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Object, Error> {
        Ok(Object { within: Some(variant), ..self.serialize_struct(name, len)? })
    }
}

macro_rules! arrays {
    ($($trait:ident::$method:ident)*) => {$(
        impl ser::$trait for Array {
            type Ok = Tree;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Error> {
                self.items.push(item.serialize(Builder)?);
                Ok(())
            }

            fn end(self) -> Built {
                let variant = (self.kind == Items::Tuple).then(String::new);
                Ok(in_variant(self.within, Tree { variant, ..Form::Array(self.kind, self.items).into() }))
            }
        }
    )*};
}

arrays! {
    SerializeSeq::serialize_element SerializeTuple::serialize_element
    SerializeTupleStruct::serialize_field SerializeTupleVariant::serialize_field
}

/// A type that owns its data has no `str`. So that is a name which serde's macro has written: a field or a tag.
impl ser::SerializeMap for Object {
    type Ok = Tree;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.name = self.name.or((type_name::<T>() == "str").then_some(""));
        self.key = match to_value(key)? {
            Value::String(key) => key,
            key @ (Value::Number(_) | Value::Bool(_)) => key.to_string(),
            _ => return Err(ser::Error::custom("key must be a string")),
        };
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let member = value.serialize(Builder)?;
        if type_name::<T>() == "str" || type_name::<T>().ends_with("AdjacentlyTaggedEnumVariant") {
            self.tags.get_or_insert_default().push_str(&member.json().to_string());
        }
        self.members.insert(std::mem::take(&mut self.key), member);
        Ok(())
    }

    fn end(self) -> Built {
        // A raw value or a long number of serde_json.
        if let Some(text) =
            self.name.filter(|name| name.starts_with("$serde_json")).and_then(|name| self.members.get(name))
        {
            return Ok(Form::Whole(text.json().as_str().unwrap_or_default().parse()?).into());
        }
        let keys = if self.name.is_some() { Keys::Fields } else { Keys::Any };
        Ok(in_variant(self.within, Tree { variant: self.tags, ..Form::Object(keys, self.members).into() }))
    }
}

macro_rules! structs {
    ($($trait:ident)*) => {$(
        impl ser::$trait for Object {
            type Ok = Tree;
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Result<(), Error> {
                ser::SerializeMap::serialize_entry(self, key, value)
            }

            fn end(self) -> Built {
                ser::SerializeMap::end(self)
            }
        }
    )*};
}

structs!(SerializeStruct SerializeStructVariant);
