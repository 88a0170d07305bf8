//! Reads a document: its values, and the conflicts between concurrent ones (CRDT-7).
//!
//! If a place holds several kinds, the first of these is shown: map, list, text, tree, set,
//! counter, flag, least, greatest, sum, union, register. If a register holds several values, the
//! latest is shown: by its author's clock, then by author and counter. All others are listed as a
//! conflict, unless all values are equal.

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use crate::{
    actor::{Actor, Actors},
    change::Kind,
    document::Document,
    document::transaction::COUNTER_MARK,
    id::Id,
    json::Json,
    path::{Path, Step},
    state::entries::Entries,
    state::fold::Fold,
    state::list::List,
    state::map::Map,
    state::marks::{MarkSpan, RichRun, rich_runs},
    state::slot::Slot,
    value::{Scalar, Value},
};

/// One of several things that concurrent edits put in one place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The value that the place would show without the other candidates.
    pub value: Value,
    /// The kind of the value.
    pub kind: Kind,
    /// The author, for a register or one of several long strings. Containers have many authors.
    pub actor: Option<Actor>,
    /// When the value was written, by its author's clock in milliseconds since 1970, if `actor` is
    /// known.
    pub unix_ms: Option<u64>,
    /// The name of the edit that wrote the value, if `actor` is known.
    pub id: Option<Id>,
}

/// A place where concurrent edits disagree. Setting the place resolves it, as does
/// [`Transaction::resolve`](crate::Transaction::resolve).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The path from the root to the place.
    pub path: Path,
    /// At least two; the first is the one shown.
    pub candidates: Vec<Candidate>,
}

impl Document {
    /// The whole document. An empty one is `null`. Counters are numbers (clamped to `i64`), flags
    /// are `true`, and sets are arrays in order of value. Of concurrent values, the winner is shown
    /// (CRDT-7).
    pub fn to_json(&self) -> Value {
        self.shown(&self.state.root, Path::root()).unwrap_or(Value::NULL)
    }

    /// The value at `path`, if there is one.
    pub fn value(&self, path: impl Into<Path>) -> Option<Value> {
        let path = path.into();
        self.shown(self.slot(&path)?, path)
    }

    /// The value at `path` as text, if there is one. Without a schema, no [`Value`] is built.
    pub fn json(&self, path: impl Into<Path>) -> Option<Json> {
        let (path, mut text) = (path.into(), String::new());
        self.append_shown(self.slot(&path)?, || path.clone(), &mut text).then(|| Json::of_text(text))
    }

    /// The kind of value that is shown at `path`, if there is one.
    pub fn kind(&self, path: impl Into<Path>) -> Option<Kind> {
        self.slot(&path.into())?.kind()
    }

    /// The concurrent scalars at `path`, the winner first. Without a conflict there is only one. A
    /// program that wants another value than the latest can compute it from these.
    pub fn values(&self, path: impl Into<Path>) -> Vec<Scalar> {
        let Some(slot) = self.slot(&path.into()) else { return Vec::new() };
        slot.written(&self.state.actors).into_iter().map(|(_, written)| written.scalar.clone()).collect()
    }

    /// The exact value of the counter at `path`, if one is there.
    pub fn counter(&self, path: impl Into<Path>) -> Option<i128> {
        let counter = &self.slot(&path.into())?.parts()?.counter;
        (!counter.is_empty()).then(|| counter.total())
    }

    /// Whether the set at `path` has this member.
    pub fn contains(&self, path: impl Into<Path>, member: impl Into<Scalar>) -> bool {
        let slot = self.slot(&path.into());
        slot.and_then(Slot::parts).is_some_and(|parts| parts.set.contains(&member.into()))
    }

    /// The text at `path`, if one is there.
    pub fn text(&self, path: impl Into<Path>) -> Option<String> {
        self.slot(&path.into())?.text().filter(|text| text.is_live()).map(crate::state::text::Text::to_text)
    }

    /// The marks of the text at `path`: for each key, ranges that do not overlap, in the order of
    /// the text.
    pub fn marks(&self, path: impl Into<Path>) -> Vec<MarkSpan> {
        let slot = self.slot(&path.into());
        let found = slot.and_then(|slot| Some((slot.text()?, &slot.rare()?.marks)));
        found.map(|(text, marks)| marks.resolve(text, &self.state.actors)).unwrap_or_default()
    }

    /// The text at `path`, cut where its marks change. Empty if no text is there.
    pub fn rich_text(&self, path: impl Into<Path>) -> Vec<RichRun> {
        let path = path.into();
        let text = self.text(&path).unwrap_or_default();
        rich_runs(&text, &self.marks(path))
    }

    /// The name of the element `index` of the list at `path`. The element keeps it when it moves.
    pub fn id_at(&self, path: impl Into<Path>, index: usize) -> Option<Id> {
        let dot = self.slot(&path.into())?.list()?.element_at(index)?;
        Some(Id::new(dot, &self.state.actors))
    }

    /// The children of a node of the tree at `path`, or of its top level, in order.
    pub fn children(&self, path: impl Into<Path>, parent: Option<Id>) -> Vec<Id> {
        let Some(tree) = self.slot(&path.into()).and_then(Slot::tree) else { return Vec::new() };
        let parent = match parent.map(|id| id.dot(&self.state.actors)) {
            Some(None) => return Vec::new(),
            known => known.flatten(),
        };
        let children = tree.children(parent, &self.state.actors).into_iter();
        children.map(|node| Id::new(node, &self.state.actors)).collect()
    }

    /// The parent of a node of the tree at `path`; `None` for a node at the top level, and if there
    /// is no such node.
    pub fn parent(&self, path: impl Into<Path>, node: Id) -> Option<Id> {
        let tree = self.slot(&path.into())?.tree()?;
        Some(Id::new(tree.parent(node.dot(&self.state.actors)?)?, &self.state.actors))
    }

    /// How many members, elements or characters the container at `path` has; 0 if there is none.
    pub fn len(&self, path: impl Into<Path>) -> usize {
        let Some(slot) = self.slot(&path.into()) else { return 0 };
        match slot.kind() {
            Some(Kind::Map) => slot.map().map_or(0, |map| map.live_children().count()),
            Some(Kind::List) => slot.list().map_or(0, crate::state::list::List::len),
            Some(Kind::Text) => slot.text().map_or(0, crate::state::text::Text::len),
            Some(Kind::Tree) => slot.tree().map_or(0, |tree| tree.outline(&self.state.actors).len()),
            Some(Kind::Set) => slot.parts().map_or(0, |parts| parts.set.len()),
            _ => 0,
        }
    }

    /// Whether nothing is in the document.
    pub fn is_empty(&self) -> bool {
        !self.state.root.is_live()
    }

    /// Every place where concurrent edits disagree, in document order. Equal values are not a
    /// conflict, except for long strings (CRDT-27). Takes time in proportion to the document.
    pub fn conflicts(&self) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        self.state.root.conflicts(&mut Path::root(), &self.state.actors, &mut conflicts);
        if let Some(schema) = &self.schema {
            conflicts.retain(|conflict| !schema.settles(&conflict.path));
        }
        conflicts
    }

    /// Returns the paths of maps and lists that were removed, and still exist only because of
    /// concurrent edits in them. They have lost everything that the removal had seen. A program
    /// that wants such a record whole calls [`Transaction::complete`](crate::Transaction::complete).
    ///
    /// A path names list elements by their IDs, so it also fits other versions of the document.
    /// Outer places come first. Takes time in proportion to the document.
    ///
    /// ```
    /// use cs_crdt::{Document, Path, Value};
    ///
    /// let (mut a, mut b) = (Document::new([1; 32]), Document::new([2; 32]));
    /// let card = Value::from_json(r#"{"title": "Milk", "done": false}"#)?;
    /// let first = a.edit(1, |tx| tx.merge("card", &card))?;
    /// b.apply(&first.unwrap())?;
    /// let removal = a.edit(2, |tx| tx.remove("card"))?;
    /// b.edit(2, |tx| tx.set(["card", "done"], true))?;
    /// assert!(b.remnants().is_empty());
    ///
    /// b.apply(&removal.unwrap())?;
    /// assert_eq!(b.remnants(), [Path::from("card")]);
    /// assert_eq!(b.value(["card", "title"]), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn remnants(&self) -> Vec<Path> {
        let is_remnant = |slot: &Slot, kind| matches!(kind, Kind::Map | Kind::List) && slot.was_removed(kind);
        let mut found = self.find_places(|slot, kind| is_remnant(slot, kind).then_some(()));
        found.dedup();
        found.into_iter().map(|(path, ())| path).collect()
    }

    /// Returns the places below the root for which `look` finds something, in any of their kinds. Outer
    /// ones come first.
    pub(crate) fn find_places<T>(&self, look: impl Fn(&Slot, Kind) -> Option<T>) -> Vec<(Path, T)> {
        let mut found = Vec::new();
        self.state.root.visit(&mut Path::root(), &self.state.actors, &mut |path, slot, kind| {
            found.extend(look(slot, kind).filter(|_| !path.0.is_empty()).map(|it| (path.clone(), it)));
        });
        found
    }
}

impl Slot {
    /// The kind that is shown. Of several, containers come before scalars, so that nothing large
    /// disappears behind something small.
    pub(crate) fn kind(&self) -> Option<Kind> {
        match self {
            Self::Plain(register) => (!register.is_empty()).then_some(Kind::Register),
            Self::Wide(_) if self.map().is_some_and(|map| map.is_live()) => Some(Kind::Map),
            Self::Wide(_) if self.list().is_some_and(|list| list.is_live()) => Some(Kind::List),
            Self::Wide(_) => self.kinds().into_iter().flatten().next(),
        }
    }

    pub(crate) fn kinds(&self) -> [Option<Kind>; 12] {
        let parts = self.parts();
        let folded = |fold: Fold| {
            let written = self.rare().map(|rare| !rare.folds.writes(fold).is_empty());
            written.filter(|written| *written).map(|_| fold.kind())
        };
        let when = |live: Option<bool>, kind| live.filter(|live| *live).map(|_| kind);
        [
            when(self.map().map(|map| map.is_live()), Kind::Map),
            when(self.list().map(|list| list.is_live()), Kind::List),
            when(self.text().map(|text| text.is_live()), Kind::Text),
            when(self.tree().map(|tree| tree.is_live()), Kind::Tree),
            when(parts.map(|parts| !parts.set.is_empty()), Kind::Set),
            when(parts.map(|parts| !parts.counter.is_empty()), Kind::Counter),
            when(parts.map(|parts| !parts.flag.is_empty()), Kind::Flag),
            folded(Fold::Min),
            folded(Fold::Max),
            folded(Fold::Sum),
            folded(Fold::Union),
            when(Some(!self.register().is_empty()), Kind::Register),
        ]
    }

    #[inline]
    pub(crate) fn to_json(&self, actors: &Actors) -> Value {
        if let Self::Plain(Entries::One(_, written)) = self {
            return written.scalar.clone().shown();
        }
        self.kind().map_or(Value::NULL, |kind| self.part_to_json(kind, actors))
    }

    pub(crate) fn part_to_json(&self, kind: Kind, actors: &Actors) -> Value {
        let parts = self.parts();
        match kind {
            Kind::Map | Kind::Record => {
                let mut members = BTreeMap::new();
                for (key, slot) in self.map().into_iter().flat_map(|map| map.members()) {
                    members.insert(key.into(), slot.to_json(actors));
                }
                Value::Object(members)
            }
            Kind::List => Value::Array(self.list().map_or_else(Vec::new, |list| {
                let mut values = Vec::with_capacity(list.len());
                list.live_elements().for_each(|(_, slot)| values.push(slot.to_json(actors)));
                values
            })),
            Kind::Text if self.long_strings() > 0 => {
                self.shown_text(actors).map_or(Value::NULL, |it| Scalar::from(it).shown())
            }
            Kind::Text => self.shown_text(actors).map_or(Value::NULL, Value::from),
            Kind::Set => Value::Array(parts.map_or_else(Vec::new, |parts| {
                parts.set.members().map(|(member, _)| Value::Scalar(member.clone())).collect()
            })),
            Kind::Counter => {
                let total = parts.map_or(0, |parts| parts.counter.total());
                (total.clamp(i64::MIN.into(), i64::MAX.into()) as i64).into()
            }
            Kind::Flag => true.into(),
            Kind::Tree => self.tree().map_or(Value::NULL, |tree| tree.to_json(actors)),
            Kind::Min => self.folded(Fold::Min, actors),
            Kind::Max => self.folded(Fold::Max, actors),
            Kind::Sum => self.folded(Fold::Sum, actors),
            Kind::Union => self.folded(Fold::Union, actors),
            Kind::Register | Kind::Whole => {
                self.winner(actors).map_or(Value::NULL, |(_, w)| w.scalar.clone().shown())
            }
        }
    }

    fn folded(&self, fold: Fold, actors: &Actors) -> Value {
        self.rare().and_then(|rare| rare.folds.value(fold, actors)).unwrap_or(Value::NULL)
    }

    /// The concurrent writes, the winner first.
    pub(crate) fn written(&self, actors: &Actors) -> Vec<(crate::actor::Dot, &crate::state::slot::Written)> {
        let mut written: Vec<_> = self.register().iter().collect();
        written.sort_by(|a, b| b.1.unix_ms.cmp(&a.1.unix_ms).then_with(|| actors.compare(b.0, a.0)));
        written
    }

    pub(crate) fn candidates(&self, actors: &Actors) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        let containers = self.kinds().into_iter().flatten().filter(|kind| *kind != Kind::Register);
        for kind in containers {
            let rivals = if kind == Kind::Text { self.rival_strings(actors) } else { Vec::new() };
            if !rivals.is_empty() {
                // Equal strings are candidates too: the first release shows all until one
                // is chosen.
                candidates.extend(rivals.into_iter().map(|write| Candidate {
                    value: Scalar::from(write.string).shown(),
                    kind,
                    actor: Some(actors.id(write.dot.actor)),
                    unix_ms: Some(write.unix_ms),
                    id: Some(Id::new(write.dot, actors)),
                }));
                continue;
            }
            let value = self.part_to_json(kind, actors);
            candidates.push(Candidate { value, kind, actor: None, unix_ms: None, id: None });
        }
        let mut known = alloc::collections::BTreeSet::new();
        for (dot, written) in self.written(actors) {
            let is_mark = matches!(&written.scalar, Scalar::String(it) if **it == *COUNTER_MARK);
            let gives_way = !candidates.is_empty() && (is_mark || actors.id(dot.actor).is_default());
            if !gives_way && known.insert(&written.scalar) {
                candidates.push(Candidate {
                    value: written.scalar.clone().shown(),
                    kind: Kind::Register,
                    actor: Some(actors.id(dot.actor)),
                    unix_ms: Some(written.unix_ms),
                    id: Some(Id::new(dot, actors)),
                });
            }
        }
        candidates
    }

    /// Recursion is bounded by `MAX_DEPTH`.
    fn conflicts(&self, path: &mut Path, actors: &Actors, found: &mut Vec<Conflict>) {
        let kinds = self.kinds().into_iter().flatten().count();
        if kinds > 1 || self.register().len() > 1 || self.long_strings() > 1 {
            let candidates = self.candidates(actors);
            if candidates.len() > 1 {
                found.push(Conflict { path: path.clone(), candidates });
            }
        }
        for (key, slot) in self.map().into_iter().flat_map(crate::state::map::Map::live_children) {
            path.0.push(Step::Key(key.into()));
            slot.conflicts(path, actors, found);
            path.0.pop();
        }
        for (index, (_, slot)) in
            self.list().into_iter().flat_map(crate::state::list::List::live_elements).enumerate()
        {
            path.0.push(Step::Index(index));
            slot.conflicts(path, actors, found);
            path.0.pop();
        }
        let Some(tree) = self.tree() else { return };
        for (node, _) in tree.outline(actors) {
            path.0.push(Step::Node(Id::new(node, actors)));
            tree.content(node).iter().for_each(|slot| slot.conflicts(path, actors, found));
            path.0.pop();
        }
    }
}

impl Slot {
    /// Recursion is bounded by `MAX_DEPTH`.
    fn visit(&self, path: &mut Path, actors: &Actors, visit: &mut dyn FnMut(&Path, &Self, Kind)) {
        self.kinds().into_iter().flatten().for_each(|kind| visit(path, self, kind));
        let members = self.map().into_iter().flat_map(Map::live_children);
        let members = members.map(|(key, slot)| (Step::Key(key.into()), slot));
        let elements = self.list().into_iter().flat_map(List::live_elements);
        let elements = elements.map(|(dot, slot)| (Step::Node(Id::new(dot, actors)), slot));
        for (step, slot) in members.chain(elements) {
            path.0.push(step);
            slot.visit(path, actors, visit);
            path.0.pop();
        }
    }
}
