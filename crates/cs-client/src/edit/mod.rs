//! Finds the patches for what a program has changed in a value.
//!
//! There are three values: the *stored* JSON, the *known* value as the type has read it, and the *edited* one.
//! Only a difference between the last two becomes a patch. So a default that the type has added is not written, and
//! a member that it does not know stays. The stored value says where each patch goes.

mod builder;
mod doubts;
mod lists;
mod tree;

use std::collections::BTreeMap;

use cs_proto::api::Patch;
use serde::ser::Error as _;
use serde_json::{Error, Value};

use crate::schema::replaced;
use crate::text::guessed;
pub(crate) use builder::Builder;
pub(crate) use tree::Tree;
use tree::{Form, Items, Keys};

/// Reads JSON as the type, and writes it again. `None` if it does not fit.
pub(crate) type Reread = fn(&Value) -> Option<Value>;

type Members = BTreeMap<String, Tree>;

/// Returns the patches for the value at `place`. Fails rather than guess which item has an unknown member.
pub(crate) fn patches(
    place: &str,
    stored: &Value,
    known: &Tree,
    edited: &Tree,
    reread: Reread,
) -> Result<Vec<Patch>, Error> {
    let diff = Diff::new(stored, reread, Removed::new()).run(place, known, edited);
    if diff.is_ambiguous {
        return Err(Error::custom(
            "the items of a list have members that the type does not know, and the edit does not show which item \
             is which. Give the items a field `id`, or change, insert and remove them in separate edits",
        ));
    }
    Ok(diff.patches)
}

/// The removed values with members that the type does not know, by their [`name_of`].
type Removed<'a> = BTreeMap<String, (&'a Value, Tree)>;

struct Diff<'a> {
    root: &'a Value,
    reread: Reread,
    patches: Vec<Patch>,
    removed: Removed<'a>,
    /// Whether the patches rest on a guess about the items of a list, and that puts unknown members at risk.
    is_ambiguous: bool,
    /// What was found out about the fields of a struct. Each answer takes a reading of the whole value.
    probes: BTreeMap<String, bool>,
}

impl<'a> Diff<'a> {
    fn new(root: &'a Value, reread: Reread, removed: Removed<'a>) -> Self {
        Self { root, reread, patches: Vec::new(), removed, is_ambiguous: false, probes: BTreeMap::new() }
    }

    fn run(mut self, place: &str, known: &Tree, edited: &Tree) -> Self {
        self.value(place, self.root, known, edited);
        if !self.removed.is_empty() {
            // A value may have moved to a place that was compared before its old one.
            self.patches.clear();
            self.value(place, self.root, known, edited);
        }
        self
    }

    fn value(&mut self, place: &str, stored: &'a Value, known: &Tree, edited: &Tree) {
        if known == edited {
            return;
        }
        if known.is_whole() && edited.is_whole() {
            let value = self.rebased(stored, known, edited);
            if value != *stored {
                self.patches.push(Patch::Set { place: place.to_owned(), value, kinds: edited.kinds() });
            }
        } else {
            self.inside(place, stored, known, edited);
        }
    }

    fn inside(&mut self, place: &str, stored: &'a Value, known: &Tree, edited: &Tree) {
        match (stored, &known.form, &edited.form) {
            _ if known.variant != edited.variant => self.replace(place, stored, known, edited),
            (_, Form::Text { string: old, origin: read, .. }, Form::Text { string, origin, splices })
                if stored == old =>
            {
                let splices =
                    if origin == read && *read != 0 { splices.clone() } else { guessed(old, string) };
                for (range, text) in splices {
                    self.patches.push(Patch::Splice {
                        place: place.to_owned(),
                        index: range.start,
                        count: range.len(),
                        text,
                    });
                }
            }
            (_, Form::Counter(old), Form::Counter(new))
                if stored == old && new.checked_sub(*old).is_some() =>
            {
                self.patches.push(Patch::Increment { place: place.to_owned(), by: new - old });
            }
            (Value::Array(stored), Form::Array(Items::Tuple, old), Form::Array(Items::Tuple, new))
                if [stored.len(), old.len()] == [new.len(); 2] =>
            {
                (0..new.len())
                    .for_each(|at| self.value(&format!("{place}/{at}"), &stored[at], &old[at], &new[at]));
            }
            (
                Value::Array(items),
                Form::Array(kind @ (Items::List | Items::Set), old),
                Form::Array(_, new),
            ) => {
                if !self.list(place, *kind, items, old, new) {
                    self.replace(place, stored, known, edited);
                }
            }
            (Value::Object(_), Form::Object(keys, old), Form::Object(_, new)) => {
                self.members(place, *keys, stored, old, new)
            }
            _ => self.replace(place, stored, known, edited),
        }
    }

    fn members(&mut self, place: &str, keys: Keys, stored: &'a Value, known: &Members, edited: &Members) {
        for key in known.keys().chain(edited.keys().filter(|key| !known.contains_key(*key))) {
            let (old, new) = (known.get(key), edited.get(key));
            let Some(any) = old.or(new).filter(|_| old != new) else { continue };
            let may_have_alias = keys == Keys::Fields && stored.get(key).is_none();
            let key = may_have_alias.then(|| self.alias(stored, known, key, any)).flatten().unwrap_or(key);
            let place = below(place, key);
            let empty = any.emptied().filter(|empty| {
                keys == Keys::Fields
                    && (old.is_none() || new.is_none())
                    && self.is_skipped(stored, key, empty)
            });
            match (stored.get(key), old.or(empty.as_ref()), new.or(empty.as_ref())) {
                (Some(stored), Some(old), Some(new)) => self.value(&place, stored, old, new),
                (None, Some(default), Some(new)) => self.edit_default(&place, default, new),
                (_, None, Some(new)) => self.set(&place, new),
                (Some(stored), Some(old), None) => {
                    self.note_removed(stored, old);
                    self.patches.push(Patch::Remove { place });
                }
                (_, _, None) => {}
            }
        }
    }

    /// Edits a member that is not stored. Other devices may edit the same default.
    fn edit_default(&mut self, place: &str, default: &Tree, edited: &Tree) {
        let value = default.json();
        let patches = Diff::new(&value, |it| Some(it.clone()), self.removed.clone())
            .run(place, default, edited)
            .patches;
        if patches.first().is_some_and(|it| !matches!(it, Patch::Set { place: whole, .. } if whole == place))
        {
            self.patches.push(Patch::Default { place: place.to_owned(), value, kinds: default.kinds() });
        }
        self.patches.extend(patches);
    }

    fn replace(&mut self, place: &str, stored: &'a Value, known: &Tree, edited: &Tree) {
        if known.json() != edited.json() {
            if known.variant == edited.variant || !edited.is_container() {
                self.note_removed(stored, known);
            }
            self.set(place, edited);
        }
    }

    fn set(&mut self, place: &str, edited: &Tree) {
        let value = self.new_value(edited);
        self.patches.push(Patch::Set { place: place.to_owned(), value, kinds: edited.kinds() });
    }

    fn note_removed(&mut self, stored: &'a Value, known: &Tree) {
        if known.is_container() && known.json() != *stored {
            self.removed.insert(name_of(known), (stored, known.clone()));
        }
    }

    /// Returns the JSON for a new place. A value that comes from another place brings its unknown members.
    fn new_value(&mut self, edited: &Tree) -> Value {
        if self.removed.is_empty() || !edited.is_container() {
            return edited.json();
        }
        let is_alike = |known: &Tree| match (&known.form, &edited.form) {
            (Form::Object(_, old), Form::Object(_, new)) => old.keys().any(|key| new.contains_key(key)),
            _ => known.json() == edited.json(),
        };
        let name = name_of(edited);
        let source = self
            .removed
            .get(&name)
            .is_some_and(|(_, known)| is_alike(known))
            .then(|| self.removed.remove(&name));
        match (source.flatten(), &edited.form) {
            (Some((stored, mut known)), _) => {
                // It may have moved into an option, or out of one.
                if [&known, edited].iter().all(|it| it.variant.as_ref().is_none_or(String::is_empty)) {
                    known.variant.clone_from(&edited.variant);
                }
                let value = self.rebased(stored, &known, edited);
                self.removed.insert(name, (stored, known));
                value
            }
            (None, Form::Array(_, items)) => items.iter().map(|item| self.new_value(item)).collect(),
            (None, Form::Object(_, members)) => {
                members.iter().map(|(key, it)| (key.clone(), self.new_value(it))).collect()
            }
            (None, _) => edited.json(),
        }
    }

    /// Returns the stored value with the edits.
    fn rebased(&mut self, stored: &'a Value, known: &Tree, edited: &Tree) -> Value {
        let (first, mut value) = (self.patches.len(), stored.clone());
        self.inside("", stored, known, edited);
        let fit = self.patches.drain(first..).all(|patch| patch.apply(&mut value));
        debug_assert!(fit, "the patches were made for this value");
        value
    }

    /// Returns the former name under which a field is stored. The type refuses an object with both names.
    fn alias<'v>(
        &mut self,
        object: &'v Value,
        known: &Members,
        key: &str,
        field: &Tree,
    ) -> Option<&'v String> {
        object.as_object()?.keys().filter(|other| !known.contains_key(*other)).find(|other| {
            self.probe(object, &format!("{key} is {other}"), |read| {
                let mut both = object.clone();
                both[key] = field.json();
                read(&both).is_none() && read(&replaced(&both, &both[other], None)).is_some()
            })
        })
    }

    /// Whether the type leaves a field out because it is empty.
    fn is_skipped(&mut self, object: &Value, key: &str, empty: &Tree) -> bool {
        self.probe(object, key, |read| {
            let mut emptied = object.clone();
            emptied[key] = empty.json();
            let lengths = [&emptied, &replaced(&emptied, &emptied[key], None)]
                .map(|it| Some(read(it)?.to_string().len()));
            // The order of a hashed set differs between two readings.
            lengths[0] == lengths[1]
        })
    }

    /// Asks how the type reads other values in the place of a stored object.
    fn probe(
        &mut self,
        object: &Value,
        question: &str,
        ask: impl FnOnce(&dyn Fn(&Value) -> Option<Value>) -> bool,
    ) -> bool {
        let Self { root, reread, .. } = *self;
        let keys = Vec::from_iter(object.as_object().into_iter().flat_map(|it| it.keys()));
        let ask = || ask(&|other| reread(&replaced(root, object, Some(other))));
        *self.probes.entry(format!("{question} in {keys:?}")).or_insert_with(ask)
    }
}

fn name_of(value: &Tree) -> String {
    value.identity().unwrap_or_else(|| value.json().to_string())
}

fn below(pointer: &str, key: &str) -> String {
    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
}
