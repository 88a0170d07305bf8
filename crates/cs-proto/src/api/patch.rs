//! Patches: the edits that a program sends, and the changes that it gets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One edit of a document. Each applies after those before it.
///
/// A `place` is a JSON pointer, such as `/todo/0/title`. Texts are counted in Unicode scalar values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Patch {
    /// Replaces or adds a value.
    Set {
        /// A member, an item, or empty for the whole document.
        place: String,
        /// The new value.
        value: Value,
        /// How its parts merge.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        kinds: Kinds,
    },
    /// Adds a value unless the place has one. Equal defaults of several devices count once, and any concurrent
    /// write wins over a default. A node never sends this.
    Default {
        /// A member, or empty for the whole document.
        place: String,
        /// The default.
        value: Value,
        /// How its parts merge.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        kinds: Kinds,
    },
    /// Removes a member of an object.
    Remove {
        /// The member.
        place: String,
    },
    /// Inserts items into a list.
    Insert {
        /// The list.
        place: String,
        /// The index that the first item gets.
        index: usize,
        /// The items.
        values: Vec<Value>,
        /// How the parts of `values` merge.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        kinds: Kinds,
    },
    /// Removes items of a list.
    Delete {
        /// The list.
        place: String,
        /// The index of the first item.
        index: usize,
        /// The number of items.
        count: usize,
    },
    /// Moves an item within its list. Concurrent edits in it move with it.
    Move {
        /// The list.
        place: String,
        /// The index of the item before the move.
        from: usize,
        /// Its index after the move.
        to: usize,
    },
    /// Replaces characters. A plain string becomes a text by this.
    Splice {
        /// The text.
        place: String,
        /// The number of characters before them.
        index: usize,
        /// How many are removed.
        #[serde(default)]
        count: usize,
        /// What is inserted.
        #[serde(default)]
        text: String,
    },
    /// Adds to an integer, which becomes a counter by this. A node sends the sum, as a `Set`.
    Increment {
        /// The counter.
        place: String,
        /// What is added.
        by: i64,
    },
}

/// The kinds of the parts of a new value, by their JSON pointers in it. Other parts are plain JSON.
pub type Kinds = BTreeMap<String, ValueKind>;

/// How concurrent edits of a value merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ValueKind {
    /// By character.
    Text,
    /// They add up.
    Counter,
    /// They are a conflict. A patch inside it makes it a variant.
    Whole,
    /// By member. If one device removes the object while another edits it, all its members stay.
    Record,
    /// By member, while no device replaces the object. Otherwise they are a conflict.
    Variant,
}

impl Patch {
    /// Applies this patch to a value. Returns `false` if it does not fit, and then changes nothing.
    pub fn apply(&self, value: &mut Value) -> bool {
        self.try_apply(value).is_some()
    }

    fn try_apply(&self, root: &mut Value) -> Option<()> {
        match self {
            Self::Default { place, .. } if root.pointer(place).is_some() && !root.is_null() => {}
            Self::Set { place, value, .. } | Self::Default { place, value, .. } => match root
                .pointer_mut(place)
            {
                Some(old) => old.clone_from(value),
                None => member(root, place).map(|(members, key)| _ = members.insert(key, value.clone()))?,
            },
            Self::Remove { place } => {
                _ = member(root, place).and_then(|(members, key)| members.remove(&key))?
            }
            Self::Insert { place, index, values, .. } => {
                list(root, place, *index)?.splice(index..index, values.iter().cloned());
            }
            Self::Delete { place, index, count } => {
                list(root, place, index.checked_add(*count)?)?.drain(*index..index + count);
            }
            Self::Move { place, from, to } => {
                let items = list(root, place, from.max(to).checked_add(1)?)?;
                let item = items.remove(*from);
                items.insert(*to, item);
            }
            Self::Splice { place, index, count, text } => {
                let Value::String(old) = root.pointer_mut(place)? else { return None };
                let byte = |index| old.char_indices().map(|(at, _)| at).chain([old.len()]).nth(index);
                old.replace_range(byte(*index)?..byte(index.checked_add(*count)?)?, text);
            }
            Self::Increment { place, by } => {
                let total = root.pointer_mut(place)?;
                *total = total.as_i64()?.saturating_add(*by).into();
            }
        }
        Some(())
    }
}

/// Returns the object that has a place, and the key of that place.
fn member<'a>(root: &'a mut Value, place: &str) -> Option<(&'a mut serde_json::Map<String, Value>, String)> {
    let (object, key) = place.rsplit_once('/')?;
    Some((root.pointer_mut(object)?.as_object_mut()?, key.replace("~1", "/").replace("~0", "~")))
}

fn list<'a>(root: &'a mut Value, place: &str, least: usize) -> Option<&'a mut Vec<Value>> {
    root.pointer_mut(place)?.as_array_mut().filter(|items| items.len() >= least)
}
