//! Transactions: local edits that take effect together.

use alloc::vec::Vec;
use core::ops::Range;

use crate::{
    actor::Dot,
    change::{Action, Draft, Edit, Item, Kind, Made},
    document::Document,
    document::large_edits::Spilled,
    document::plain_edit::key_of,
    document::seeds::Seed,
    document::{observe, undo},
    fault::EditError,
    json::Json,
    path::{Hop, Path},
    schema::{Schema, step_of},
    state::apply::apply_own,
    state::context::Seen,
    state::fold::Fold,
    state::map::STATUS,
    state::rollback::Journal,
    state::slot::Slot,
    value::{Scalar, Value},
    whole::stored,
    wire::{MAX_COUNTER, MAX_DEPTH, MAX_KEY_BYTES},
};

/// The own mark of a counter that is an element of a list, which would otherwise count as removed (CRDT-31).
pub(super) const COUNTER_MARK: &str = "\0counter";

/// Edits that take effect together. Each edit sees the result of those before it.
#[derive(Debug)]
pub struct Transaction<'a> {
    pub(crate) document: &'a mut Document,
    pub(crate) unix_ms: u64,
    pub(crate) me: u32,
    /// The counters of its first dot, and of the next one.
    pub(crate) first: u64,
    pub(crate) next: u64,
    /// Tree nodes, by place, that this transaction has kept alive.
    pub(crate) touched: alloc::collections::BTreeSet<Vec<Hop>>,
    /// Whether edits in removed tree nodes bring these nodes back. Edits of an undo do not, since
    /// an undo itself touches each node that it brings back.
    pub(crate) wakes: bool,
    pub(crate) draft: Draft,
    /// `None` for edits that need no rollback.
    pub(crate) journal: Option<Journal>,
    /// `None` if the draft must stay whole until the end.
    pub(super) spilled: Option<Spilled>,
    /// The steps that undo this transaction, if the document keeps them.
    pub(crate) reverse: Vec<undo::Step>,
    /// For an undo: the new names of the items that it brought back.
    pub(crate) renamed: alloc::collections::BTreeMap<Dot, Dot>,
    /// For an undo: the entries of `renamed` that it has replaced, to restore them if it fails.
    pub(crate) old_names: Vec<(Dot, Option<Dot>)>,
    /// For an undo: items that it has removed. No change removes one twice (CRDT-3).
    pub(crate) removed: undo::Removed,
    /// The kinds that the transaction dropped, with their places. No change drops one twice
    /// (CRDT-3).
    dropped: alloc::collections::BTreeSet<(Vec<Hop>, Kind)>,
    /// For an undo: the dots that the undone edit had removed. `None` means everything.
    pub(crate) replaced: Option<Seen>,
    /// Where the patches of this transaction begin.
    pub(crate) watched: usize,
    /// A longer string is written as a text (CRDT-27).
    pub(crate) scalar_bytes_max: usize,
    /// The schema that names the kinds of new values (CRDT-31).
    pub(crate) followed: Option<Schema>,
    /// The edits that must come first, as seeds (CRDT-33).
    pub(super) seeds: Vec<Seed>,
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(document: &'a mut Document, unix_ms: u64) -> Self {
        document.close_typing();
        let me = document.author(unix_ms);
        let next = document.state.context.last(me) + 1;
        let watched = document.watch.as_ref().map_or(0, |watch| watch.mark());
        Self {
            document,
            unix_ms,
            me,
            first: next,
            next,
            touched: alloc::collections::BTreeSet::new(),
            wakes: true,
            draft: Draft::default(),
            journal: Some(Journal::default()),
            spilled: None,
            reverse: Vec::new(),
            renamed: alloc::collections::BTreeMap::new(),
            old_names: Vec::new(),
            removed: undo::Removed::default(),
            dropped: alloc::collections::BTreeSet::new(),
            replaced: None,
            watched,
            scalar_bytes_max: usize::MAX,
            followed: None,
            seeds: Vec::new(),
        }
    }

    /// The value at `path` now.
    pub fn value(&self, path: impl Into<Path>) -> Option<Value> {
        self.document.value(path)
    }

    /// Replaces all that is at `path` by `value`, and so resolves every conflict there. To update
    /// an object or array, [`merge`](Self::merge) makes fewer edits. Missing maps on the way are
    /// created.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if the path leads through something that is not a map or list,
    /// [`EditError::TooDeep`], [`EditError::TooLarge`].
    pub fn set(&mut self, path: impl Into<Path>, value: impl Into<Value>) -> Result<(), EditError> {
        let hops = self.open(&path.into())?;
        self.replace(&hops, &value.into())?;
        self.make_record_again(&hops)
    }

    /// Makes the value at `path` equal to `value` by few edits, as [`Document::merge_json`] does
    /// for the whole document.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn merge(&mut self, path: impl Into<Path>, value: &Value) -> Result<(), EditError> {
        self.merge_from(path, &value.into())
    }

    /// Does the same as [`merge`](Self::merge) for a value that is held as text.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn merge_from(&mut self, path: impl Into<Path>, json: &Json) -> Result<(), EditError> {
        let mut hops = self.open(&path.into())?;
        self.merge_at(&mut hops, json.part())
    }

    /// Removes what is at `path`. Edits that others make there at the same time survive, unless the
    /// schema has `delete_wins`. A list element is removed as a whole, and `Document::quarantine`
    /// lists concurrent edits inside it. A [record](Kind::Record) stays or goes as a whole.
    ///
    /// # Errors
    /// [`EditError::NotFound`].
    pub fn remove(&mut self, path: impl Into<Path>) -> Result<(), EditError> {
        let hops = self.document.resolve(&path.into())?;
        if self.node_at(&hops).is_some() {
            return self.prune_at(&hops);
        }
        let remains = || self.slot(&hops).filter(|slot| slot.has_remains());
        self.document.state.root.live_at(&hops).or_else(remains).ok_or(EditError::NotFound)?;
        self.remove_at(&hops)
    }

    /// Adds `by` to the counter at `path`, which is created if missing. Concurrent increments add
    /// up.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there.
    pub fn increment(&mut self, path: impl Into<Path>, by: i64) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::Counter)?;
        self.emit(&hops, Seen::default(), Action::Increment(by))
    }

    /// Switches the flag at `path` on. This wins over a concurrent [`disable`](Self::disable).
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there.
    pub fn enable(&mut self, path: impl Into<Path>) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::Flag)?;
        let seen = self.slot(&hops).map(Slot::seen).unwrap_or_default();
        self.emit(&hops, seen, Action::Enable)
    }

    /// Switches the flag at `path` off. A flag that is off is absent.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there.
    pub fn disable(&mut self, path: impl Into<Path>) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::Flag)?;
        let seen = self.slot(&hops).map(Slot::seen).unwrap_or_default();
        if seen.is_empty() { Ok(()) } else { self.emit(&hops, seen, Action::Clear) }
    }

    /// Adds a member to the set at `path`, which is created if missing. Adding wins over a
    /// concurrent discard.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there.
    pub fn add(&mut self, path: impl Into<Path>, member: impl Into<Scalar>) -> Result<(), EditError> {
        let (hops, member) = (self.open_as(path, Kind::Set)?, member.into());
        let seen =
            self.slot(&hops).and_then(Slot::parts).map(|parts| parts.set.seen(&member)).unwrap_or_default();
        self.emit(&hops, seen, Action::Add(member))
    }

    /// Removes a member from the set at `path`. Does nothing if the set does not have it.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there.
    pub fn discard(&mut self, path: impl Into<Path>, member: impl Into<Scalar>) -> Result<(), EditError> {
        let (hops, member) = (self.open_as(path, Kind::Set)?, member.into());
        let seen =
            self.slot(&hops).and_then(Slot::parts).map(|parts| parts.set.seen(&member)).unwrap_or_default();
        if seen.is_empty() { Ok(()) } else { self.emit(&hops, seen, Action::Discard(member)) }
    }

    /// Inserts a value before the element `index` of the list at `path`, which is created if
    /// missing.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there, [`EditError::OutOfRange`].
    pub fn insert(
        &mut self,
        path: impl Into<Path>,
        index: usize,
        value: impl Into<Value>,
    ) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::List)?;
        self.insert_at(&hops, index, core::slice::from_ref(&value.into()))
    }

    /// Appends a value to the list at `path`, which is created if missing.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there.
    pub fn push(&mut self, path: impl Into<Path>, value: impl Into<Value>) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::List)?;
        let end = self.slot(&hops).and_then(Slot::list).map_or(0, crate::state::list::List::len);
        self.insert_at(&hops, end, core::slice::from_ref(&value.into()))
    }

    /// Moves the element `from` of the list at `path`, so that its index becomes `to`. Of
    /// concurrent moves of one element the latest wins. Edits in the element move with it, and a
    /// concurrent removal wins.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if no list is there, [`EditError::OutOfRange`].
    pub fn move_item(&mut self, path: impl Into<Path>, from: usize, to: usize) -> Result<(), EditError> {
        let hops = self.open(&path.into())?;
        let list = self.slot(&hops).and_then(Slot::list).ok_or(EditError::NotFound)?;
        let element = list.element_at(from).ok_or(EditError::OutOfRange)?;
        if to >= list.len() {
            return Err(EditError::OutOfRange);
        }
        if from == to {
            return Ok(());
        }
        let gap = if to > from { to + 1 } else { to };
        let (left, right) = list.runs.gap(gap).ok_or(EditError::OutOfRange)?;
        self.move_between(&hops, element, left, right)
    }

    pub(crate) fn move_between(
        &mut self,
        hops: &[Hop],
        element: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
    ) -> Result<(), EditError> {
        let moves = self.slot(hops).and_then(Slot::rare).map(|rare| &rare.moves);
        let seen = moves.map(|moves| moves.seen(element)).unwrap_or_default();
        self.emit(hops, seen, Action::Move { element, left, right })
    }

    /// Writes to a register that shows the least, the greatest, the sum or the union of all writes.
    /// The register is created if nothing is at `path`. A write without an effect is left out, such
    /// as a higher number in a register that shows the least. In a sum, each author has one number,
    /// and in a union one set of members. A new write replaces the earlier one of the same author.
    /// [`set`](Self::set) and [`remove`](Self::remove) reset the register.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there, or the value for a sum is not a number.
    pub fn fold(
        &mut self,
        path: impl Into<Path>,
        fold: Fold,
        values: impl IntoIterator<Item = impl Into<Scalar>>,
    ) -> Result<(), EditError> {
        let hops = self.open_as(path, fold.kind())?;
        let mut values: Vec<Scalar> = values.into_iter().map(Into::into).collect();
        values.sort_unstable();
        values.dedup();
        self.fold_at(&hops, fold, values)
    }

    pub(crate) fn fold_at(&mut self, hops: &[Hop], fold: Fold, values: Vec<Scalar>) -> Result<(), EditError> {
        if !fold.admits(&values) {
            return Err(EditError::WrongKind);
        }
        let folds = self.slot(hops).and_then(Slot::rare).map(|rare| &rare.folds);
        let shown = folds.and_then(|folds| folds.value(fold, &self.document.state.actors));
        let writes = folds.map(|folds| folds.writes(fold));
        let mine = |dot: &Dot| matches!(fold, Fold::Min | Fold::Max) || self.document.is_own(dot.actor);
        let seen: Seen = writes.into_iter().flat_map(|writes| writes.dots()).filter(mine).collect();
        if let (Some(Value::Scalar(shown)), [value]) = (&shown, &*values) {
            let order = crate::state::fold::compare(value, shown);
            if (fold == Fold::Min && order.is_ge()) || (fold == Fold::Max && order.is_le()) {
                return Ok(());
            }
        }
        self.emit(hops, seen, Action::Fold { fold, values: values.into() })
    }

    /// Replaces the characters `range` (Unicode scalar values) of the text at `path`, which is
    /// created if missing.
    ///
    /// # Errors
    /// [`EditError::WrongKind`] if something else is there, [`EditError::OutOfRange`].
    pub fn splice(
        &mut self,
        path: impl Into<Path>,
        range: Range<usize>,
        text: &str,
    ) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::Text)?;
        self.splice_at(&hops, range, text)
    }

    /// Checks the path, and that each place on the way can contain the next one.
    pub(crate) fn open(&mut self, path: &Path) -> Result<Vec<Hop>, EditError> {
        if path.0.len() > MAX_DEPTH {
            return Err(EditError::TooDeep);
        }
        path.0.iter().filter_map(key_of).try_for_each(check_key)?;
        let hops = self.document.resolve(path)?;
        for (at, hop) in hops.iter().enumerate() {
            let parent = hops.get(..at).unwrap_or_default();
            match (hop, self.kind(parent)) {
                (Hop::Key(_), Some(Kind::Map)) | (Hop::Element(_), Some(Kind::List | Kind::Tree)) => {}
                (Hop::Key(_), None) if self.record_rule(parent).is_some() => return Err(EditError::NotFound),
                (Hop::Key(_), None) => self.make(parent, Made::Map)?,
                _ => return Err(EditError::WrongKind),
            }
        }
        Ok(hops)
    }

    pub(crate) fn open_as(&mut self, path: impl Into<Path>, wanted: Kind) -> Result<Vec<Hop>, EditError> {
        let hops = self.open(&path.into())?;
        match self.kind(&hops) {
            Some(kind) if kind != wanted => return Err(EditError::WrongKind),
            Some(_) => {}
            None => match wanted {
                Kind::List => self.make(&hops, Made::List)?,
                Kind::Text => self.make(&hops, Made::Text)?,
                Kind::Tree => self.make(&hops, Made::Tree)?,
                _ => {}
            },
        }
        Ok(hops)
    }

    /// The kind of value in a place. Ignores a removed value whose rule has `delete_wins`
    /// (CRDT-15).
    pub(crate) fn kind(&self, hops: &[Hop]) -> Option<Kind> {
        let slot = self.slot(hops)?;
        let rule = self.document.schema.as_ref().and_then(|schema| {
            let trail: Vec<Option<&str>> = hops.iter().map(step_of).collect();
            schema.rule(&trail)
        });
        rule.map_or_else(|| slot.kind(), |rule| rule.kinds(slot).next())
    }

    /// Makes a container where nothing is shown. If one was removed there, edits that others made
    /// in it are removed as well.
    fn make(&mut self, hops: &[Hop], made: Made) -> Result<(), EditError> {
        let rest = self.slot(hops).filter(|slot| slot.is_live()).map(Slot::seen);
        self.emit(hops, rest.unwrap_or_default(), Action::Make(made))
    }

    pub(crate) fn slot(&self, hops: &[Hop]) -> Option<&Slot> {
        self.document.state.root.at(hops)
    }

    /// Replaces all that is there by `value`.
    pub(crate) fn replace(&mut self, hops: &[Hop], value: &Value) -> Result<(), EditError> {
        self.replace_as(hops, value, self.kind_to_write(hops, self.slot(hops)))
    }

    pub(super) fn replace_as(
        &mut self,
        hops: &[Hop],
        value: &Value,
        kind: Option<Kind>,
    ) -> Result<(), EditError> {
        self.write_over(hops, self.slot(hops).map(Slot::seen).unwrap_or_default(), value, kind)
    }

    /// Writes a value in the place of the dots in `seen`.
    pub(super) fn write_over(
        &mut self,
        hops: &[Hop],
        seen: Seen,
        value: &Value,
        kind: Option<Kind>,
    ) -> Result<(), EditError> {
        if let (Some(Kind::Counter), Some(total)) = (kind, value.as_i64()) {
            if let Some(Hop::Element(_)) = hops.last() {
                self.emit(hops, seen, Action::Put(COUNTER_MARK.into()))?;
            } else if !seen.is_empty() {
                self.emit(hops, seen, Action::Clear)?;
            }
            // The increment by zero shows that the counter was not removed (CRDT-31).
            self.emit(hops, Seen::default(), Action::Increment(0))?;
            return if total == 0 {
                Ok(())
            } else {
                self.emit(hops, Seen::default(), Action::Increment(total))
            };
        }
        let action = match self.item_of(value, kind) {
            Item::Scalar(scalar) => Action::Put(scalar),
            Item::Made(made) => Action::Make(made),
        };
        let is_empty = matches!(action, Action::Make(_));
        self.emit(hops, seen, action)?;
        if is_empty { self.fill(hops, value, kind) } else { Ok(()) }
    }

    /// Writes the own mark of a map in a list again, if this edit wrote its only member. So the map
    /// stays, even if others remove it at the same time (CRDT-17). A record follows its rule.
    pub(crate) fn make_record_again(&mut self, hops: &[Hop]) -> Result<(), EditError> {
        let Some((Hop::Key(_), record)) = hops.split_last() else { return Ok(()) };
        let Some((Hop::Element(element), list)) = record.split_last() else { return Ok(()) };
        let list = self.slot(list).and_then(Slot::list).filter(|_| self.record_rule(record).is_none());
        let map = list.and_then(|list| list.element(*element)).and_then(Slot::map);
        match map.filter(|map| map.live_children().take(2).count() == 1) {
            Some(map) => {
                let marks = map.presence.dots().collect();
                self.emit(record, marks, Action::Make(Made::Map))
            }
            None => Ok(()),
        }
    }

    /// Returns the scalar, or the empty container, that is written first for a value.
    fn item_of(&self, value: &Value, kind: Option<Kind>) -> Item {
        if kind == Some(Kind::Text) && value.as_str().is_some() {
            return Item::Made(Made::Text);
        }
        match &*stored(value, kind == Some(Kind::Whole)) {
            Value::Scalar(scalar) if self.long_string(scalar).is_some() => Item::Made(Made::Text),
            Value::Scalar(scalar) => Item::Scalar(scalar.clone()),
            Value::Array(_) => Item::Made(Made::List),
            Value::Object(_) => Item::Made(Made::Map),
        }
    }

    /// Puts the parts of an object, array or string into the empty container at `hops`.
    fn fill(&mut self, hops: &[Hop], value: &Value, kind: Option<Kind>) -> Result<(), EditError> {
        if let (Some(Kind::Text), Some(text)) = (kind, value.as_str()) {
            return self.splice_at(hops, 0..0, text);
        }
        match &*stored(value, kind == Some(Kind::Whole)) {
            Value::Scalar(scalar) => {
                self.long_string(scalar).map_or(Ok(()), |long| self.fill_string(hops, long))
            }
            Value::Array(values) => self.insert_at(hops, 0, values),
            Value::Object(members) => {
                let mut child = Vec::with_capacity(hops.len() + 1);
                child.extend_from_slice(hops);
                for (key, value) in members {
                    child.push(step_below(hops, key)?);
                    self.replace(&child, value)?;
                    child.pop();
                }
                Ok(())
            }
        }
    }

    pub(crate) fn insert_at(
        &mut self,
        hops: &[Hop],
        index: usize,
        values: &[Value],
    ) -> Result<(), EditError> {
        if values.is_empty() {
            return Ok(());
        }
        if hops.len() >= MAX_DEPTH {
            return Err(EditError::TooDeep);
        }
        if let Some(list) = self.document.state.root.below_hops(hops).and_then(Slot::lasting_list) {
            list.runs.seek(index.saturating_sub(1));
        }
        let gap = match self.slot(hops).and_then(Slot::list) {
            Some(list) if index <= list.len() => list.runs.gap(index),
            None if index == 0 => Some((None, None)),
            _ => None,
        };
        let (left, right) = gap.ok_or(EditError::OutOfRange)?;
        let kind = self.named_kind(hops, true);
        let items: Vec<Item> = values.iter().map(|value| self.item_of(value, kind)).collect();
        let empty: Vec<_> =
            (0..).zip(values).zip(&items).filter(|it| matches!(it.1, Item::Made(_))).map(|it| it.0).collect();
        self.emit(hops, Seen::default(), Action::Insert { left, right, items })?;
        // Edits that keep nodes and records alive may have come before the insertion.
        let first = Dot::new(self.me, self.next - values.len() as u64);
        // A rollback takes the new elements out as a whole, so their content needs no journal.
        let journal = self.journal.take();
        let filled = empty.into_iter().try_for_each(|(at, value)| {
            self.fill(&[hops, &[Hop::Element(first.plus(at))]].concat(), value, kind)
        });
        self.journal = journal;
        filled
    }

    pub(crate) fn splice_at(
        &mut self,
        hops: &[Hop],
        range: Range<usize>,
        text: &str,
    ) -> Result<(), EditError> {
        let length = self.slot(hops).and_then(Slot::text).map_or(0, crate::state::text::Text::len);
        if range.start > range.end || range.end > length {
            return Err(EditError::OutOfRange);
        }
        if let Some(text) = self.text_mut(hops) {
            text.runs.seek(range.start.saturating_sub(usize::from(range.is_empty())));
        }
        let runs = self.slot(hops).and_then(Slot::text);
        let gone = runs.and_then(|t| t.runs.dots_of_visible(range.start, range.len())).unwrap_or_default();
        for (first, count) in gone.iter().copied() {
            self.emit(hops, Seen::default(), Action::Remove { first, count })?;
        }
        if text.is_empty() {
            return Ok(());
        }
        let slot = self.slot(hops);
        let runs = slot.and_then(Slot::text).map(|text| &text.runs);
        // Text that replaces formatted text goes to the start of the old text, and so takes its
        // marks.
        let replaced = gone.first().filter(|_| slot.is_some_and(Slot::has_marks)).map(|first| first.0);
        let gap = match replaced {
            Some(first) => runs.and_then(|runs| Some((Some(first), runs.after(first)?))),
            None => runs.and_then(|runs| runs.gap(range.start)),
        };
        let (left, right) = gap.unwrap_or((None, None));
        self.emit(hops, Seen::default(), Action::Splice { left, right, text: text.into() })
    }

    /// Returns the text at `hops`, to move its cursor. `None` if a step is not a key.
    pub(crate) fn text_mut(&mut self, hops: &[Hop]) -> Option<&mut crate::state::text::Text> {
        self.document.state.root.below_hops(hops)?.lasting_text()
    }

    /// Removes the visible elements `range` of the list at `hops`.
    pub(crate) fn remove_elements(&mut self, hops: &[Hop], range: Range<usize>) -> Result<(), EditError> {
        let list = self.slot(hops).and_then(Slot::list).ok_or(EditError::NotFound)?;
        let items = list.runs.dots_of_visible(range.start, range.len()).ok_or(EditError::OutOfRange)?;
        for (first, count) in list.elements_of(items) {
            let place = |at: u64| [hops, &[Hop::Element(first.plus(at))]].concat();
            if self.record_rule(&place(0)).is_some() {
                (0..count).try_for_each(|at| self.remove_at(&place(at)))?;
                continue;
            }
            let mut seen = Seen::default();
            if let Some(list) = self.slot(hops).and_then(Slot::list) {
                (0..count)
                    .filter_map(|at| list.element(first.plus(at)))
                    .for_each(|slot| slot.note(&mut seen));
            }
            self.emit(hops, seen, Action::Remove { first, count })?;
        }
        Ok(())
    }

    /// Applies one edit here and adds it to the change.
    pub(crate) fn emit(&mut self, hops: &[Hop], seen: Seen, action: Action) -> Result<(), EditError> {
        let (edit, dot) = self.begin_edit(hops, seen, action)?;
        if self.document.undo.is_some() {
            undo::Step::note(&mut self.reverse, hops, &edit, dot, self.document);
        }
        let (actors, unix_ms) = (&self.document.state.actors, self.unix_ms);
        let root = &mut self.document.state.root;
        let before = self
            .document
            .watch
            .is_some()
            .then(|| observe::before(root, &Vec::from_iter(hops), &edit, actors));
        let effect = apply_own(root, hops, &edit, dot, unix_ms, actors);
        debug_assert!(effect, "a local edit names only what is there");
        if let Some(before) = before {
            let (root, actors) = (&self.document.state.root, &self.document.state.actors);
            let patches = before.patches(root, &Vec::from_iter(hops), &edit.action, dot, actors);
            self.document.note_patches(patches);
        }
        self.end_edit(edit, dot);
        Ok(())
    }

    /// Checks an edit and prepares its rollback. Returns it with its first dot. The caller applies
    /// it, and calls [`end_edit`](Self::end_edit).
    #[inline]
    pub(crate) fn begin_edit(
        &mut self,
        hops: &[Hop],
        seen: Seen,
        action: Action,
    ) -> Result<(Edit, Dot), EditError> {
        if self.next.saturating_add(action.width()) > MAX_COUNTER {
            return Err(EditError::Exhausted);
        }
        if hops.len() > MAX_DEPTH {
            return Err(EditError::TooDeep);
        }
        self.touch_nodes(hops)?;
        self.keep_records(hops)?;
        let action = match action {
            Action::Drop(kind) if !self.dropped.insert((hops.to_vec(), kind)) => Action::Clear,
            action => action,
        };
        let dot = Dot::new(self.me, self.next);
        let edit = Edit { place: self.draft.places.number(hops), seen, action };
        if let Some(journal) = &mut self.journal {
            journal.note(self.document.state.root.at(hops), &edit, dot);
        }
        Ok((edit, dot))
    }

    /// Uses up the dots of an applied edit, and adds it to the change.
    #[inline]
    pub(crate) fn end_edit(&mut self, edit: Edit, dot: Dot) {
        self.next += edit.action.width();
        self.document.state.context.advance(self.me, self.next - 1);
        self.draft.push(edit, dot);
    }
}

pub(crate) fn below(hops: &[Hop], key: &str) -> Result<Vec<Hop>, EditError> {
    Ok([hops, &[step_below(hops, key)?]].concat())
}

fn step_below(hops: &[Hop], key: &str) -> Result<Hop, EditError> {
    check_key(key)?;
    if hops.len() >= MAX_DEPTH { Err(EditError::TooDeep) } else { Ok(Hop::Key(key.into())) }
}

pub(crate) fn check_key(key: &str) -> Result<(), EditError> {
    match key {
        STATUS => Err(EditError::Reserved),
        _ if key.len() > MAX_KEY_BYTES => Err(EditError::TooLarge),
        _ => Ok(()),
    }
}
