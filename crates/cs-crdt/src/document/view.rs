//! The content that a document shows under its schema, and the content that the schema hides
//! (CRDT-15).
//!
//! The first rule whose path matches a place applies to it. A document does not show
//!
//! - another kind than the rule names,
//! - a scalar of another type or out of bounds,
//! - elements beyond the greatest length (the first ones stay), or
//! - members of a closed map that have no rule.
//!
//! Of concurrent writes the latest valid one is shown. A rule may say that removing wins. Then a
//! map, list, text or tree is not shown once its own mark was removed. Concurrent edits in it do
//! not change that. Tree nodes follow CRDT-14. So the result depends only on the document and the
//! schema.

use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};

use crate::{
    actor::{Actor, Actors},
    change::Kind,
    document::Document,
    id::Id,
    json::append,
    path::{Path, Step},
    schema::{Rule, Schema},
    state::map::Map,
    state::slot::Slot,
    value::{Scalar, Value},
};

/// The reason why content is not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mismatch {
    /// Its rule requires another kind of value.
    Kind,
    /// Its type is not allowed, or it is out of bounds.
    Value,
    /// More members, elements or characters than allowed.
    Length,
    /// A member that the map may not have.
    Closed,
    /// A device removed it while others edited in it, and the removal wins.
    Removed,
}

/// Content of a document that is not shown. It is not lost: correct it, remove it, or change the
/// schema.
#[derive(Clone, Debug, PartialEq)]
pub struct Quarantined {
    /// The path from the root to the hidden content.
    pub path: Path,
    /// The content that is not shown, as JSON.
    pub value: Value,
    /// The kind of the value.
    pub kind: Kind,
    /// The reason why it is hidden.
    pub why: Mismatch,
    /// The authors of its edits.
    pub authors: Vec<Actor>,
    /// When it was written, by its author's clock in milliseconds since 1970. Known only for
    /// registers.
    pub unix_ms: Option<u64>,
}

impl Document {
    /// From now on shows only what `schema` allows, and refuses own edits that break it; `None`
    /// shows all. A snapshot does not contain the schema: give every replica the same one.
    pub fn set_schema(&mut self, schema: Option<Schema>) {
        self.close_typing();
        self.schema = schema.map(Box::new);
    }

    /// The schema that was set last, if any.
    pub fn schema(&self) -> Option<&Schema> {
        self.schema.as_deref()
    }

    /// All content that is not shown. Either the schema does not allow it, or it was written into a
    /// list element or record that another device removed at the same time (CRDT-17, CRDT-28).
    /// Takes time in proportion to the document.
    pub fn quarantine(&self) -> Vec<Quarantined> {
        let any = Schema::default();
        let schema = self.schema.as_deref().unwrap_or(&any);
        let mut view = View::new(schema, &self.state.actors, Path::root());
        view.needs_values = false;
        let _ = view.place(&self.state.root);
        view.quarantined
    }

    /// The value that `slot`, the place at `path`, shows.
    pub(crate) fn shown(&self, slot: &Slot, path: Path) -> Option<Value> {
        match &self.schema {
            Some(schema) => View::new(schema, &self.state.actors, path).place(slot),
            None => slot.is_live().then(|| slot.to_json(&self.state.actors)),
        }
    }

    /// Appends the text of [`Self::shown`]. Returns whether the place shows a value.
    pub(crate) fn append_shown(&self, slot: &Slot, path: impl FnOnce() -> Path, out: &mut String) -> bool {
        match &self.schema {
            Some(_) => self.shown(slot, path()).map(|value| append(&value, out)),
            None => slot.is_live().then(|| slot.append_json(&self.state.actors, out)),
        }
        .is_some()
    }
}

struct View<'a> {
    schema: &'a Schema,
    actors: &'a Actors,
    path: Path,
    quarantined: Vec<Quarantined>,
    /// If not, members and elements are `null`, which saves their memory.
    needs_values: bool,
}

impl<'a> View<'a> {
    fn new(schema: &'a Schema, actors: &'a Actors, path: Path) -> Self {
        Self { schema, actors, path, quarantined: Vec::new(), needs_values: true }
    }

    fn trail(&self) -> Vec<Option<&str>> {
        let mut trail = Vec::with_capacity(self.path.0.len());
        for step in &self.path.0 {
            trail.push(match step {
                Step::Key(key) => Some(key.as_str()),
                Step::Index(_) | Step::Node(_) => None,
            });
        }
        trail
    }

    /// The value that a place shows, if any. Recursion is bounded by `MAX_DEPTH`.
    fn place(&mut self, slot: &Slot) -> Option<Value> {
        let kinds: Vec<Kind> = slot.kinds().into_iter().flatten().collect();
        let first = *kinds.first()?;
        let (is_admitted, rule) = {
            let trail = self.trail();
            (self.schema.admits(&trail), self.schema.rule(&trail).cloned())
        };
        if !is_admitted {
            self.refuse(slot, first, slot.to_json(self.actors), Mismatch::Closed);
            return None;
        }
        let kept: Vec<Kind> = match &rule {
            Some(rule) => rule.kinds(slot).collect(),
            None => kinds.clone(),
        };
        for kind in kinds.iter().filter(|kind| !kept.contains(kind)) {
            self.refuse(slot, *kind, slot.part_to_json(*kind, self.actors), Mismatch::Removed);
        }
        let (first, kinds) = (*kept.first()?, kept);
        let wanted = rule.as_ref().and_then(Rule::wanted);
        for kind in kinds.iter().filter(|kind| wanted.is_some_and(|wanted| wanted != **kind)) {
            self.refuse(slot, *kind, slot.part_to_json(*kind, self.actors), Mismatch::Kind);
        }
        let kind = wanted.unwrap_or(first);
        if !kinds.contains(&kind) {
            return None;
        }
        self.part(slot, kind, rule.as_ref())
    }

    fn refuse(&mut self, slot: &Slot, kind: Kind, value: Value, why: Mismatch) {
        let seen = slot.seen_of(kind);
        self.quarantined.push(Quarantined {
            path: self.path.clone(),
            value,
            kind,
            why,
            authors: seen.iter().map(|(actor, _)| self.actors.id(actor)).collect(),
            unix_ms: slot.winner(self.actors).filter(|_| kind == Kind::Register).map(|(_, w)| w.unix_ms),
        });
    }

    fn part(&mut self, slot: &Slot, kind: Kind, rule: Option<&Rule>) -> Option<Value> {
        let max = rule.and_then(|rule| rule.max_len).unwrap_or(usize::MAX);
        match kind {
            Kind::Register => self.register(slot, rule),
            Kind::Map => {
                let mut members = BTreeMap::new();
                for (key, child) in slot.map()?.live_children() {
                    let value = self.below(Step::Key(key.into()), child, members.len() >= max);
                    value.into_iter().for_each(|value| drop(members.insert(key.into(), value)));
                }
                let is_left = |child: &Slot| child.has_remnant() || !child.is_live() && child.has_remains();
                for (key, child) in slot.map()?.children().filter(|(_, child)| is_left(child)) {
                    self.removed(Step::Key(key.into()), child, child.kind_of_remains());
                }
                Some(Value::Object(members))
            }
            Kind::List => {
                let mut values = Vec::new();
                for (index, (_, child)) in slot.list()?.live_elements().enumerate() {
                    values.extend(self.below(Step::Index(index), child, values.len() >= max));
                }
                for (dot, child) in slot.list()?.remains() {
                    let step = Step::Node(Id::new(dot, self.actors));
                    self.removed(step, child, child.kind().unwrap_or_else(|| child.kind_of_remains()));
                }
                Some(Value::Array(values))
            }
            Kind::Tree => self.tree(slot, max),
            Kind::Text if rule.is_none_or(|rule| rule.max_len.is_none()) => {
                Some(slot.part_to_json(kind, self.actors))
            }
            Kind::Text => {
                let text = slot.shown_text(self.actors)?;
                let Some((cut, _)) = text.char_indices().nth(max) else { return Some(text.into()) };
                let (shown, rest) = text.split_at(cut);
                self.refuse(slot, kind, rest.into(), Mismatch::Length);
                Some(shown.into())
            }
            Kind::Set | Kind::Union => {
                let Value::Array(members) = slot.part_to_json(kind, self.actors) else { return None };
                let is_bad = |member: &Value| match (rule, member) {
                    (Some(rule), Value::Scalar(member)) => !rule.takes(member),
                    _ => false,
                };
                let (bad, mut good): (Vec<Value>, Vec<Value>) = members.into_iter().partition(is_bad);
                let surplus = good.split_off(good.len().min(max));
                for (members, why) in [(bad, Mismatch::Value), (surplus, Mismatch::Length)] {
                    if !members.is_empty() {
                        self.refuse(slot, kind, Value::Array(members), why);
                    }
                }
                Some(Value::Array(good))
            }
            _ => {
                let value = slot.part_to_json(kind, self.actors);
                let is_bad = matches!((rule, &value), (Some(rule), Value::Scalar(one)) if !rule.takes(one));
                if is_bad {
                    self.refuse(slot, kind, value, Mismatch::Value);
                    return None;
                }
                Some(value)
            }
        }
    }

    /// Lists edits that others made in an element or record that was removed at the same time.
    fn removed(&mut self, step: Step, child: &Slot, kind: Kind) {
        self.path.0.push(step);
        self.refuse(child, kind, child.remains_to_json(kind, self.actors), Mismatch::Removed);
        self.path.0.pop();
    }

    fn below(&mut self, step: Step, child: &Slot, is_surplus: bool) -> Option<Value> {
        self.path.0.push(step);
        let value = if is_surplus {
            let kind = child.kind().unwrap_or(Kind::Register);
            self.refuse(child, kind, child.to_json(self.actors), Mismatch::Length);
            None
        } else {
            self.place(child).map(|value| if self.needs_values { value } else { Value::NULL })
        };
        self.path.0.pop();
        value
    }

    /// The latest write that is allowed.
    fn register(&mut self, slot: &Slot, rule: Option<&Rule>) -> Option<Value> {
        let mut shown: Option<&Scalar> = None;
        for (dot, written) in slot.written(self.actors) {
            if rule.is_none_or(|rule| rule.takes(&written.scalar)) {
                shown = shown.or(Some(&written.scalar));
                continue;
            }
            self.quarantined.push(Quarantined {
                path: self.path.clone(),
                value: Value::Scalar(written.scalar.clone()),
                kind: Kind::Register,
                why: Mismatch::Value,
                authors: Vec::from([self.actors.id(dot.actor)]),
                unix_ms: Some(written.unix_ms),
            });
        }
        shown.cloned().map(Scalar::shown)
    }

    /// The array that the tree shows, without the values that break a rule.
    fn tree(&mut self, slot: &Slot, max: usize) -> Option<Value> {
        let tree = slot.tree()?;
        let mut entries = Vec::new();
        for (node, parent) in tree.outline(self.actors) {
            let content = tree.content(node)?;
            let name = |dot| Value::from(String::from(Id::new(dot, self.actors)));
            let (id, parent) = (name(node), parent.map_or(Value::NULL, name));
            let step = Step::Node(Id::new(node, self.actors));
            if entries.len() >= max {
                self.path.0.push(step);
                self.refuse(
                    content,
                    content.kind().unwrap_or(Kind::Register),
                    content.to_json(self.actors),
                    Mismatch::Length,
                );
                self.path.0.pop();
                continue;
            }
            let value = self.below(step, content, false).unwrap_or(Value::NULL);
            let members = [("id", id), ("parent", parent), ("value", value)];
            let members = members.into_iter().map(|(key, value)| (String::from(key), value));
            entries.push(Value::Object(members.collect()));
        }
        Some(Value::Array(entries))
    }
}

impl Slot {
    fn kind_of_remains(&self) -> Kind {
        if self.map().is_some_and(Map::has_remains) { Kind::Map } else { Kind::List }
    }

    /// The edits in a removed place, also those in its removed parts. Recursion is bounded by `MAX_DEPTH`.
    fn remains_to_json(&self, kind: Kind, actors: &Actors) -> Value {
        let left =
            |slot: &Self| slot.remains_to_json(slot.kind().unwrap_or_else(|| slot.kind_of_remains()), actors);
        match (self.part_to_json(kind, actors), self.map(), self.list()) {
            (Value::Object(mut members), Some(map), _) if kind == Kind::Map => {
                let hidden = map.children().filter(|(_, child)| child.has_remains());
                members.extend(hidden.map(|(key, child)| (key.into(), left(child))));
                Value::Object(members)
            }
            (Value::Array(mut values), _, Some(list)) if kind == Kind::List => {
                values.extend(list.remains().map(|(_, child)| left(child)));
                Value::Array(values)
            }
            (value, ..) => value,
        }
    }
}
