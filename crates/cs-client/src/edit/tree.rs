//! The JSON of a value, with what its Rust type says about each part.

use std::collections::BTreeMap;

use cs_proto::api::{Kinds, ValueKind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Error, Value};

use crate::edit::{Builder, below};
use crate::schema::{Rules, rules_of};
use crate::text::Splice;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tree {
    pub(super) form: Form,
    /// The name of its variant, if it is an enum. Empty for an option, a tuple, or an enum without a tag.
    pub(super) variant: Option<String>,
    /// Whether it is an entry of a map, which a device may remove.
    pub(super) is_record: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Form {
    /// A scalar, or a value in which nothing merges.
    Whole(Value),
    /// With the fields of [`Text`](crate::Text).
    Text {
        string: String,
        origin: u64,
        splices: Vec<Splice>,
    },
    Counter(i64),
    Array(Items, Vec<Tree>),
    Object(Keys, BTreeMap<String, Tree>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Items {
    List,
    /// Their order is not the stored one.
    Set,
    Tuple,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Keys {
    Fields,
    Any,
}

impl From<Form> for Tree {
    fn from(form: Form) -> Self {
        Self { form, variant: None, is_record: false }
    }
}

impl Tree {
    pub(crate) fn of<T: Serialize + DeserializeOwned>(value: &T) -> Result<Self, Error> {
        let mut tree = value.serialize(Builder)?;
        tree.mark(&rules_of::<T>(&tree.json())?, "", false);
        Ok(tree)
    }

    /// Adds what only the reading of a value shows. No rule describes the inside of a variant.
    fn mark(&mut self, rules: &Rules, pattern: &str, is_in_variant: bool) {
        let rule = rules.get(pattern).copied();
        self.is_record |= rule == Some("record");
        match &self.form {
            // Only its fields tell one variant without a tag from another.
            Form::Object(Keys::Fields, fields) if rule == Some("whole") && self.variant.is_none() => {
                self.variant = Some(format!("{:?}", fields.keys()));
            }
            Form::Object(..) | Form::Array(..) if rule == Some("whole") => {
                _ = self.variant.get_or_insert_default()
            }
            _ => {}
        }
        let is_in_variant = is_in_variant || self.variant.is_some();
        match &mut self.form {
            Form::Array(_, items) => {
                let pattern = format!("{pattern}/*");
                items.iter_mut().for_each(|item| item.mark(rules, &pattern, is_in_variant));
            }
            Form::Object(keys, members) => {
                for (key, member) in members.iter_mut().filter(|(_, it)| it.is_container()) {
                    member.is_record = is_in_variant && *keys == Keys::Any;
                    let step =
                        if *keys == Keys::Any { "/*".to_owned() } else { below("", key).replace('*', "~2") };
                    member.mark(rules, &format!("{pattern}{step}"), is_in_variant);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn json(&self) -> Value {
        match &self.form {
            Form::Whole(value) => value.clone(),
            Form::Text { string, .. } => string.as_str().into(),
            Form::Counter(total) => (*total).into(),
            Form::Array(_, items) => items.iter().map(Self::json).collect(),
            Form::Object(_, members) => {
                members.iter().map(|(key, member)| (key.clone(), member.json())).collect()
            }
        }
    }

    pub(super) fn is_container(&self) -> bool {
        matches!(self.form, Form::Array(..) | Form::Object(..))
    }

    fn find<T>(&self, look: fn(&Form) -> Option<T>) -> Option<T> {
        match &self.form {
            Form::Array(_, items) => items.iter().find_map(|item| item.find(look)),
            Form::Object(_, members) => members.values().find_map(|member| member.find(look)),
            leaf => look(leaf),
        }
    }

    /// Whether it is replaced as one value: a variant without a text or counter in it.
    pub(super) fn is_whole(&self) -> bool {
        let merges = |leaf: &Form| matches!(leaf, Form::Text { .. } | Form::Counter(_)).then_some(());
        self.variant.is_some() && self.find(merges).is_none()
    }

    /// Returns what names this value in its snapshot: its field `id`, or else its first own text that was read.
    pub(super) fn identity(&self) -> Option<String> {
        match &self.form {
            Form::Text { origin: origin @ 1.., .. } => Some(format!("text {origin}")),
            Form::Object(_, members) if members.contains_key("id") => Some(members["id"].json().to_string()),
            Form::Object(Keys::Fields, fields) => fields.values().find_map(Self::identity),
            Form::Array(Items::Tuple, items) => items.iter().find_map(Self::identity),
            _ => None,
        }
    }

    /// Returns an empty value of this type, if it is a collection, a text or a counter.
    pub(super) fn emptied(&self) -> Option<Self> {
        Some(Self::from(match &self.form {
            _ if self.variant.is_some() => return None,
            Form::Text { .. } => Form::Text { string: String::new(), origin: 0, splices: Vec::new() },
            Form::Counter(_) => Form::Counter(0),
            Form::Array(items, _) => Form::Array(*items, Vec::new()),
            Form::Object(Keys::Any, _) => Form::Object(Keys::Any, BTreeMap::new()),
            Form::Whole(_) | Form::Object(Keys::Fields, _) => return None,
        }))
    }

    pub(crate) fn kinds(&self) -> Kinds {
        let mut kinds = Kinds::new();
        self.add_kinds(String::new(), &mut kinds);
        kinds
    }

    pub(super) fn add_kinds(&self, pointer: String, kinds: &mut Kinds) {
        let kind = match &self.form {
            Form::Whole(value) => (value.is_array() || value.is_object()).then_some(ValueKind::Whole),
            Form::Text { .. } => Some(ValueKind::Text),
            Form::Counter(_) => Some(ValueKind::Counter),
            Form::Array(..) if self.variant.is_some() => Some(ValueKind::Whole),
            _ if self.is_whole() => Some(ValueKind::Whole),
            Form::Array(_, items) => {
                items
                    .iter()
                    .enumerate()
                    .for_each(|(at, item)| item.add_kinds(format!("{pointer}/{at}"), kinds));
                None
            }
            Form::Object(_, members) => {
                members.iter().for_each(|(key, member)| member.add_kinds(below(&pointer, key), kinds));
                self.variant
                    .as_ref()
                    .map(|_| ValueKind::Variant)
                    .or(self.is_record.then_some(ValueKind::Record))
            }
        };
        kinds.extend(kind.map(|kind| (pointer, kind)));
    }
}
