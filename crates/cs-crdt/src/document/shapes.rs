//! Writes a value of which each part names how it merges, where a schema names that by patterns.

use alloc::{
    collections::BTreeMap,
    format,
    string::{String, ToString},
    vec::Vec,
};

use crate::{
    change::{Action, Kind},
    document::transaction::{COUNTER_MARK, Transaction, below},
    fault::EditError,
    path::{Hop, Path, Step},
    state::context::Seen,
    state::slot::Slot,
    value::{Scalar, Value},
};

/// How one part of a value merges, if not as plain JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shape {
    /// See [`Kind::Text`].
    Text,
    /// See [`Kind::Counter`].
    Counter,
    /// See [`Kind::Whole`].
    Whole,
    /// See [`Kind::Record`].
    Record,
    /// A record that must not mix with another value at its place, such as a variant of an enum. If that
    /// happens, [`Document::mixed`](crate::Document::mixed) finds it.
    Variant,
}

/// The shapes of the parts of a value, by their JSON pointers in it.
pub type Shapes = BTreeMap<String, Shape>;

impl Transaction<'_> {
    /// Does the same as [`set`](Self::set), and gives the parts of the value their shapes. Unless they name another
    /// one, a whole value stays whole, and a counter changes by the difference.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn set_shaped(&mut self, path: &Path, value: &Value, shapes: &Shapes) -> Result<(), EditError> {
        let hops = self.open(path)?;
        let slot = self.slot(&hops);
        let difference = value.as_i64().and_then(|new| new.checked_sub(slot?.sole_count()?));
        let shown = slot
            .filter(|it| it.kind() == Some(Kind::Register))
            .and_then(|it| it.winner(&self.document.state.actors));
        let is_whole = shown.is_some_and(|(_, it)| it.scalar.whole_json().is_some());
        match difference.filter(|_| shapes.values().all(|shape| *shape == Shape::Counter)) {
            Some(0) => return Ok(()),
            Some(by) => self.emit(&hops, Seen::default(), Action::Increment(by))?,
            None if is_whole && shapes.is_empty() => self.replace_as(&hops, value, Some(Kind::Whole))?,
            None => {
                self.write_shaped(&hops, value, &self.closed_over_maps(path, shapes), &mut Path::root())?
            }
        }
        self.make_record_again(&hops)
    }

    /// Makes a whole value of each variant that replaces a plain map. Concurrent edits in that map have no stamp, so
    /// nothing else would keep them out of the variant (CRDT-34).
    fn closed_over_maps(&self, path: &Path, shapes: &Shapes) -> Shapes {
        let is_plain_map = |pointer: &str| {
            let place = format!("{path}{pointer}");
            let found = self.document.locate(&place).ok().filter(|(_, rest)| rest.is_empty());
            let slot = found.and_then(|(place, _)| self.document.slot(&place));
            slot.is_some_and(|slot| slot.kind() == Some(Kind::Map) && slot.stamps().is_empty())
        };
        let closed = |(pointer, shape): (&String, &Shape)| match shape {
            Shape::Variant if is_plain_map(pointer) => (pointer.clone(), Shape::Whole),
            _ => (pointer.clone(), *shape),
        };
        shapes.iter().map(closed).collect()
    }

    /// Inserts values before the element `index` of a list. The pointers of `shapes` begin with an index in `values`.
    ///
    /// # Errors
    /// As for [`insert`](Self::insert).
    pub fn insert_shaped(
        &mut self,
        path: &Path,
        index: usize,
        values: &[Value],
        shapes: &Shapes,
    ) -> Result<(), EditError> {
        let hops = self.open_as(path, Kind::List)?;
        self.insert_elements(&hops, index, values, shapes, &Path::root())
    }

    /// `at` is the place of `value` in the one that `shapes` describes. Recursion is bounded by `MAX_DEPTH`.
    pub(super) fn write_shaped(
        &mut self,
        hops: &[Hop],
        value: &Value,
        shapes: &Shapes,
        at: &mut Path,
    ) -> Result<(), EditError> {
        match (shapes.get(&at.to_string()), value) {
            (Some(Shape::Whole), _) | (Some(Shape::Variant), Value::Array(_)) => {
                self.replace_as(hops, value, Some(Kind::Whole))
            }
            (Some(Shape::Text), Value::Scalar(_)) => self.replace_as(hops, value, Some(Kind::Text)),
            (Some(Shape::Counter), Value::Scalar(_)) => self.replace_as(hops, value, Some(Kind::Counter)),
            (_, Value::Scalar(_)) => self.replace_as(hops, value, None),
            (_, Value::Array(values)) => {
                self.replace_as(hops, &Value::Array(Vec::new()), None)?;
                self.insert_elements(hops, 0, values, shapes, at)
            }
            (shape, Value::Object(members)) => {
                let stamp = (shape == Some(&Shape::Variant)).then(|| self.new_stamp(hops));
                self.replace_as(hops, &Value::Object(BTreeMap::new()), None)?;
                if matches!(shape, Some(Shape::Record | Shape::Variant)) {
                    self.write_status(hops, stamp)?;
                }
                for (key, member) in members {
                    at.0.push(Step::Key(key.clone()));
                    self.write_shaped(&below(hops, key)?, member, shapes, at)?;
                    at.0.pop();
                }
                Ok(())
            }
        }
    }

    /// Inserts `null` for each value that has a shape in it, and then writes that value there.
    fn insert_elements(
        &mut self,
        hops: &[Hop],
        index: usize,
        values: &[Value],
        shapes: &Shapes,
        at: &Path,
    ) -> Result<(), EditError> {
        let is_shaped = |offset: usize| {
            let pointer = at.clone().index(offset).to_string();
            let next =
                shapes.range(pointer.clone()..).next().and_then(|(next, _)| next.strip_prefix(&pointer));
            next.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let shaped: BTreeMap<usize, &Value> =
            values.iter().enumerate().filter(|(offset, _)| is_shaped(*offset)).collect();
        let first = |(offset, value): (usize, &Value)| {
            if shaped.contains_key(&offset) { Value::NULL } else { value.clone() }
        };
        self.insert_at(hops, index, &Vec::from_iter(values.iter().enumerate().map(first)))?;
        // A rollback takes the new elements out as a whole, so their content needs no journal.
        let journal = self.journal.take();
        let written = shaped.into_iter().try_for_each(|(offset, value)| {
            let element =
                self.slot(hops).and_then(Slot::list).and_then(|list| list.element_at(index + offset));
            let place = [hops, &[Hop::Element(element.ok_or(EditError::NotFound)?)]].concat();
            self.write_shaped(&place, value, shapes, &mut at.clone().index(offset))
        });
        self.journal = journal;
        written
    }
}

impl Slot {
    /// Returns the value of the counter here, unless it is in a conflict.
    fn sole_count(&self) -> Option<i64> {
        let is_mark = |it: &Scalar| matches!(it, Scalar::String(text) if **text == *COUNTER_MARK);
        let is_sole =
            self.kinds().into_iter().flatten().filter(|it| *it != Kind::Register).eq([Kind::Counter])
                && self.register().iter().all(|(_, it)| is_mark(&it.scalar));
        self.parts().filter(|_| is_sole && !self.is_fragment(Kind::Counter))?.counter.total().try_into().ok()
    }
}
