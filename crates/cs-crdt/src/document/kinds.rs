//! Writes JSON in the kinds that a schema names: text, counters, records and whole values (CRDT-31).
//!
//! The kinds stay with the values. So only the edit that makes a value needs the schema.

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use crate::{
    change::Kind,
    document::Document,
    document::transaction::Transaction,
    json::{Form, Part},
    path::Hop,
    schema::{MAX_RULES, Rule, Schema, step_of},
    state::list::List,
    state::map::Map,
    state::slot::Slot,
    value::{Scalar, Value},
};

type Pattern = Vec<Option<String>>;

impl Transaction<'_> {
    /// Gives the values that this transaction writes the kinds that `schema` names: `text`,
    /// `counter`, `record` or `whole`. Unlike [`Document::set_schema`], this refuses and hides
    /// nothing. Records that exist already are treated as such, with a rule or without.
    ///
    /// A plain string or number that is there keeps its kind, unless it is empty or 0. If two
    /// replicas converted it at the same time, it would be there twice.
    ///
    /// ```
    /// use cs_crdt::{Document, Path, Schema, Value};
    ///
    /// let rules = r#"{"rules": [{"path": "/likes", "kind": "counter"}, {"path": "/at", "kind": "whole"}]}"#;
    /// let schema = Schema::from_json(&Value::from_json(rules)?)?;
    /// let mut phone = Document::new([1; 32]);
    /// let first = Value::from_json(r#"{"at": [0, 0], "likes": 1}"#)?;
    /// phone.edit(0, |tx| tx.follow(&schema).merge(Path::root(), &first))?;
    ///
    /// let mut laptop = phone.fork([2; 32]);
    /// phone.merge_json(1, &Value::from_json(r#"{"at": [3, 0], "likes": 2}"#)?)?;
    /// laptop.merge_json(2, &Value::from_json(r#"{"at": [0, 4], "likes": 2}"#)?)?;
    /// phone.merge(&laptop)?;
    /// assert_eq!(phone.to_json().to_string(), r#"{"at":[0,4],"likes":3}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn follow(&mut self, schema: &Schema) -> &mut Self {
        self.followed = Some(schema.clone());
        self
    }

    /// Returns the kind that the schema names for a place, or for the elements of a list there.
    #[inline]
    pub(crate) fn named_kind(&self, hops: &[Hop], is_element: bool) -> Option<Kind> {
        let schema = self.followed.as_ref().filter(|schema| !schema.rules.is_empty());
        let own = self.document.schema.as_deref().filter(|_| schema.is_none());
        let trail = || hops.iter().map(step_of).chain(is_element.then_some(None)).collect::<Vec<_>>();
        let kind = schema.or(own)?.rule(&trail())?.kind;
        kind.filter(|kind| own.is_none() || *kind == Kind::Whole)
    }

    /// Returns the kind for a value that replaces the content of `slot`, the place at `hops`.
    pub(crate) fn kind_to_write(&self, hops: &[Hop], slot: Option<&Slot>) -> Option<Kind> {
        let actors = &self.document.state.actors;
        let scalar = slot.and_then(|slot| slot.winner(actors)).map(|(_, written)| &written.scalar);
        match (self.named_kind(hops, false), scalar) {
            _ if slot.is_some_and(|slot| slot.is_whole(actors)) => Some(Kind::Whole),
            (Some(Kind::Text), _) if slot.is_some_and(|slot| slot.long_strings() > 0) => None,
            (Some(Kind::Text), Some(Scalar::String(string))) if !string.is_empty() => None,
            (Some(Kind::Counter), Some(Scalar::Int(number))) if *number != 0 => None,
            (kind, _) => kind,
        }
    }

    /// Whether `want` is the list element at `hops` with edits only in its texts and counters. Such
    /// an element stays the same one, even if a text was all that identified it. Recursion is bounded
    /// by the depth of the values.
    pub(crate) fn is_typed_on(&self, hops: &mut Vec<Hop>, have: Part<'_>, want: Part<'_>) -> bool {
        match (self.kind(hops), want.form()) {
            _ if have == want => true,
            (Some(Kind::Counter), Form::Word) => true,
            (Some(Kind::Text), Form::String) => {
                self.slot(hops).is_some_and(|slot| slot.long_strings() == 0) && is_similar(have.0, want.0)
            }
            (Some(Kind::Map), Form::Object) if have.entries().count() == want.entries().count() => {
                have.members().zip(want.members()).all(|((key, have), (other, want))| {
                    hops.push(Hop::Key((&*key).into()));
                    let is_typed_on = key == other && self.is_typed_on(hops, have, want);
                    hops.pop();
                    is_typed_on
                })
            }
            _ => false,
        }
    }
}

/// Whether two strings in quotes begin and end with at least half of the shorter one.
fn is_similar(a: &str, b: &str) -> bool {
    let head = a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count();
    let tail = a.bytes().rev().zip(b.bytes().rev()).take_while(|(a, b)| a == b).count();
    (head + tail).saturating_sub(2) >= a.len().min(b.len()).saturating_sub(2) / 2
}

impl Document {
    /// Returns a schema that names the texts, counters, records and whole values of this document.
    /// With [`Transaction::follow`], a copy of its JSON gets the same kinds. Takes time in proportion
    /// to the document.
    pub fn kinds(&self) -> Schema {
        let mut found = BTreeMap::new();
        self.find_kinds(&self.state.root, &mut Vec::new(), &mut found);
        // The first rule that matches applies, so those that name keys come first.
        let rules = found.into_iter().rev().map(|(path, kind)| Rule { path, kind, ..Rule::default() });
        Schema { rules: rules.collect() }
    }

    /// Recursion is bounded by `MAX_DEPTH`.
    fn find_kinds(&self, slot: &Slot, at: &mut Pattern, found: &mut BTreeMap<Pattern, Option<Kind>>) {
        let is_record = |slot: &Slot| slot.map().is_some_and(Map::has_status) && slot.stamps().is_empty();
        let kind = match slot.kind() {
            _ if slot.is_whole(&self.state.actors) || !slot.stamps().is_empty() => Some(Kind::Whole),
            Some(Kind::Map) if is_record(slot) => Some(Kind::Record),
            kind => {
                kind.filter(|kind| matches!(kind, Kind::Text | Kind::Counter) && slot.long_strings() == 0)
            }
        };
        if kind.is_some() && found.len() < MAX_RULES {
            found.insert(at.clone(), kind);
        }
        // Records are the entries of a collection, so one rule serves all of them.
        let members = slot.map().into_iter().flat_map(Map::live_children);
        let members = members.map(|(key, child)| ((!is_record(child)).then(|| key.into()), child));
        let elements = slot.list().into_iter().flat_map(List::live_elements).map(|(_, child)| (None, child));
        for (step, child) in members.chain(elements) {
            at.push(step);
            self.find_kinds(child, at, found);
            at.pop();
        }
    }
}

impl Slot {
    /// Whether this place shows an array or object that is one whole value.
    fn is_whole(&self, actors: &crate::actor::Actors) -> bool {
        let is_container =
            |scalar: &Scalar| scalar.whole_json().is_some_and(|json| json.starts_with(['[', '{']));
        match self.kind() {
            Some(Kind::Register) => self.winner(actors).is_some_and(|(_, it)| is_container(&it.scalar)),
            Some(Kind::Text) if self.long_strings() > 0 => !matches!(self.to_json(actors), Value::Scalar(_)),
            _ => false,
        }
    }
}
