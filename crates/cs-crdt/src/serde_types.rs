//! A program's own types as values, behind the feature `serde`: like `to_value` and `from_value` of
//! `serde_json`.

use alloc::{boxed::Box, collections::BTreeMap, string::String, string::ToString, vec::Vec};
use core::fmt;

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{
        IntoDeserializer, Visitor,
        value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any, ser,
};

use crate::value::{Scalar, Value};

/// Why the conversion between a type and a value failed. Prints the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueError(Box<str>);

impl fmt::Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ser::StdError for ValueError {}

impl ser::Error for ValueError {
    fn custom<T: fmt::Display>(cause: T) -> Self {
        Self(cause.to_string().into())
    }
}

impl serde::de::Error for ValueError {
    fn custom<T: fmt::Display>(cause: T) -> Self {
        Self(cause.to_string().into())
    }
}

/// Converts anything that implements [`Serialize`] to a value. Bytes become base64, as in
/// [`Value::from_bytes`]; NaN and the infinities become `null`.
///
/// # Errors
/// If an integer is beyond `i64`, or the key of a map is not a string.
pub fn to_value<T: Serialize + ?Sized>(from: &T) -> Result<Value, ValueError> {
    from.serialize(ToValue)
}

/// Converts a value to a type that implements [`Deserialize`].
///
/// # Errors
/// If the value does not have the form of that type.
pub fn from_value<T: for<'de> Deserialize<'de>>(value: Value) -> Result<T, ValueError> {
    T::deserialize(value)
}

/// Recursion is as deep as the type.
#[derive(Clone, Copy)]
struct ToValue;

/// The members of a container that were serialized so far.
struct Members<C> {
    members: C,
    /// The key of the next member of a map.
    key: Option<String>,
    /// The enum variant that they belong to, if any.
    variant: Option<&'static str>,
}

impl<C: Default> Members<C> {
    fn of(variant: Option<&'static str>) -> Self {
        Self { members: C::default(), key: None, variant }
    }
}

/// An enum's variant is an object with one member.
fn tagged(variant: Option<&str>, value: Value) -> Value {
    match variant {
        Some(variant) => Value::Object([(variant.into(), value)].into()),
        None => value,
    }
}

type Array = Members<Vec<Value>>;
type Object = Members<BTreeMap<String, Value>>;

macro_rules! scalars {
    ($($method:ident: $type:ty),*) => {
        $(fn $method(self, value: $type) -> Result<Value, ValueError> {
            Ok(value.into())
        })*
    };
}

impl Serializer for ToValue {
    type Ok = Value;
    type Error = ValueError;
    type SerializeSeq = Array;
    type SerializeTuple = Array;
    type SerializeTupleStruct = Array;
    type SerializeTupleVariant = Array;
    type SerializeMap = Object;
    type SerializeStruct = Object;
    type SerializeStructVariant = Object;

    scalars!(serialize_bool: bool, serialize_i32: i32, serialize_i64: i64, serialize_u32: u32);
    scalars!(serialize_f64: f64, serialize_str: &str);

    fn serialize_i8(self, value: i8) -> Result<Value, ValueError> {
        Ok(i64::from(value).into())
    }

    fn serialize_i16(self, value: i16) -> Result<Value, ValueError> {
        Ok(i64::from(value).into())
    }

    fn serialize_u8(self, value: u8) -> Result<Value, ValueError> {
        Ok(i64::from(value).into())
    }

    fn serialize_u16(self, value: u16) -> Result<Value, ValueError> {
        Ok(i64::from(value).into())
    }

    fn serialize_u64(self, value: u64) -> Result<Value, ValueError> {
        let number = i64::try_from(value);
        number.map(Value::from).map_err(|_| ser::Error::custom(format_args!("{value} is beyond `i64`")))
    }

    fn serialize_f32(self, value: f32) -> Result<Value, ValueError> {
        Ok(f64::from(value).into())
    }

    fn serialize_char(self, value: char) -> Result<Value, ValueError> {
        Ok(value.to_string().into())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<Value, ValueError> {
        Ok(Value::from_bytes(value))
    }

    fn serialize_none(self) -> Result<Value, ValueError> {
        Ok(Value::NULL)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Value, ValueError> {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<Value, ValueError> {
        Ok(Value::NULL)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<Value, ValueError> {
        Ok(Value::NULL)
    }

    fn serialize_unit_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
    ) -> Result<Value, ValueError> {
        Ok(name.into())
    }

    fn serialize_newtype_struct<T>(self, _: &'static str, value: &T) -> Result<Value, ValueError>
    where
        T: Serialize + ?Sized,
    {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<Value, ValueError> {
        Ok(tagged(Some(variant), value.serialize(self)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Array, ValueError> {
        Ok(Members::of(None))
    }

    fn serialize_tuple(self, _: usize) -> Result<Array, ValueError> {
        Ok(Members::of(None))
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Array, ValueError> {
        Ok(Members::of(None))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Array, ValueError> {
        Ok(Members::of(Some(variant)))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Object, ValueError> {
        Ok(Members::of(None))
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Object, ValueError> {
        Ok(Members::of(None))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Object, ValueError> {
        Ok(Members::of(Some(variant)))
    }
}

macro_rules! arrays {
    ($($trait:ident: $method:ident),*) => {
        $(impl ser::$trait for Array {
            type Ok = Value;
            type Error = ValueError;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ValueError> {
                self.members.push(to_value(value)?);
                Ok(())
            }

            fn end(self) -> Result<Value, ValueError> {
                Ok(tagged(self.variant, Value::Array(self.members)))
            }
        })*
    };
}

arrays!(SerializeSeq: serialize_element, SerializeTuple: serialize_element);
arrays!(SerializeTupleStruct: serialize_field, SerializeTupleVariant: serialize_field);

macro_rules! objects {
    ($($trait:ident),*) => {
        $(impl ser::$trait for Object {
            type Ok = Value;
            type Error = ValueError;

            fn serialize_field<T>(&mut self, key: &'static str, value: &T) -> Result<(), ValueError>
            where
                T: Serialize + ?Sized,
            {
                self.members.insert(key.into(), to_value(value)?);
                Ok(())
            }

            fn end(self) -> Result<Value, ValueError> {
                Ok(tagged(self.variant, Value::Object(self.members)))
            }
        })*
    };
}

objects!(SerializeStruct, SerializeStructVariant);

impl ser::SerializeMap for Object {
    type Ok = Value;
    type Error = ValueError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), ValueError> {
        let key = to_value(key)?;
        let text =
            key.as_str().ok_or_else(|| ser::Error::custom(format_args!("the key {key} is not a string")));
        self.key = Some(text?.into());
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ValueError> {
        let key = self.key.take().ok_or_else(|| ser::Error::custom("a value without a key"))?;
        self.members.insert(key, to_value(value)?);
        Ok(())
    }

    fn end(self) -> Result<Value, ValueError> {
        Ok(Value::Object(self.members))
    }
}

impl<'de> IntoDeserializer<'de, ValueError> for Value {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Value {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self {
            Self::Scalar(Scalar::Null) => visitor.visit_unit(),
            Self::Scalar(Scalar::Bool(value)) => visitor.visit_bool(value),
            Self::Scalar(Scalar::Int(value)) => visitor.visit_i64(value),
            Self::Scalar(Scalar::Float(value)) => visitor.visit_f64(value.to_f64()),
            Self::Scalar(Scalar::String(value)) => visitor.visit_string(value.into()),
            Self::Array(values) => {
                let mut values = SeqDeserializer::new(values.into_iter());
                let made = visitor.visit_seq(&mut values)?;
                values.end().map(|()| made)
            }
            Self::Object(members) => {
                let mut members = MapDeserializer::new(members.into_iter());
                let made = visitor.visit_map(&mut members)?;
                members.end().map(|()| made)
            }
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        if self == Self::NULL { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V>(self, _: &'static str, visitor: V) -> Result<V::Value, ValueError>
    where
        V: Visitor<'de>,
    {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        match self {
            Self::Scalar(Scalar::String(name)) => visitor.visit_enum(String::from(name).into_deserializer()),
            Self::Object(members) if members.len() == 1 => {
                visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(members.into_iter())))
            }
            _ => Err(ser::Error::custom("expected a variant: a string, or an object with one member")),
        }
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.to_bytes() {
            Some(bytes) => visitor.visit_byte_buf(bytes),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        self.deserialize_bytes(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string unit unit_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}
