//! Cursors, and the authors of text and elements.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::ops::Range;

use crate::{
    actor::{Actor, Dot},
    change::Kind,
    document::Document,
    document::observe::index_of,
    fault::EditError,
    id::Id,
    path::{Path, Step},
    state::sequence::Items as _,
    state::slot::Slot,
    value::{Scalar, Value},
};

/// A position in a text or list that stays at its character or element while the document is
/// edited. It can be sent to others, and is valid on every replica that has that character or
/// element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The path of the text or list. It names list elements by their IDs, not by their indexes.
    pub place: Path,
    /// The character or element that the cursor is before; `None` is the end.
    pub at: Option<Id>,
}

/// Part of a text or list that one author made at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blame {
    /// The indexes of the characters or elements.
    pub range: Range<usize>,
    /// The name of the first one: its author and number.
    pub id: Id,
    /// When they were made, by the author's clock in milliseconds since 1970. Known only if the
    /// document's history has their change.
    pub unix_ms: Option<u64>,
}

/// Converts a cursor to a value that can be sent, for example in a [`Presence`](crate::Presence).
impl From<&Cursor> for Value {
    fn from(cursor: &Cursor) -> Self {
        let step = |step: &Step| match step {
            Step::Key(key) => Self::from(&**key),
            Step::Index(index) => Self::from(*index as u64),
            Step::Node(id) => Self::from(Vec::from([String::from(*id)])),
        };
        let place = Self::Array(cursor.place.0.iter().map(step).collect());
        let at = cursor.at.map_or(Self::NULL, |id| String::from(id).into());
        Self::Object([("at".into(), at), ("place".into(), place)].into_iter().collect())
    }
}

impl Cursor {
    /// Reads a cursor that was converted to a value. `None` if the value is not a cursor.
    pub fn from_value(value: &Value) -> Option<Self> {
        let Value::Array(place) = value.member("place")? else { return None };
        let step = |step: &Value| match step {
            Value::Array(id) => Some(Step::Node(id.first()?.as_str()?.parse().ok()?)),
            step => match step.as_i64() {
                Some(index) => Some(Step::Index(index.try_into().ok()?)),
                None => Some(Step::Key(step.as_str()?.into())),
            },
        };
        let place = Path(place.iter().map(step).collect::<Option<_>>()?);
        let at = match value.member("at")? {
            Value::Scalar(Scalar::Null) => None,
            at => Some(at.as_str()?.parse().ok()?),
        };
        Some(Self { place, at })
    }
}

impl Document {
    /// A cursor before the character or element `index` of the text or list at `path`. If `index`
    /// is its length, the cursor is at the end.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if no text or list is there, [`EditError::OutOfRange`].
    pub fn cursor(&self, path: impl Into<Path>, index: usize) -> Result<Cursor, EditError> {
        let path = path.into();
        let hops = self.resolve(&path)?;
        let slot = self.slot(&path).ok_or(EditError::NotFound)?;
        let (length, dot) = match slot.kind() {
            Some(Kind::Text) => {
                let text = slot.text().ok_or(EditError::NotFound)?;
                (text.len(), text.runs.dot_of_visible(index))
            }
            Some(Kind::List) => {
                let list = slot.list().ok_or(EditError::NotFound)?;
                (list.len(), list.element_at(index))
            }
            _ => return Err(EditError::NotFound),
        };
        if index > length {
            return Err(EditError::OutOfRange);
        }
        let at = dot.filter(|_| index < length).map(|dot| Id::new(dot, &self.state.actors));
        Ok(Cursor { place: self.path_of(&hops), at })
    }

    /// Returns where a cursor is now: before its character or element. If that was removed, the
    /// cursor is where it used to be. `None` if the text or list is gone, or if the character or
    /// element has not arrived yet. Takes logarithmic time.
    pub fn position(&self, cursor: &Cursor) -> Option<usize> {
        let slot = self.slot(&cursor.place)?;
        let dot = match cursor.at {
            Some(id) => Some(id.dot(&self.state.actors)?),
            None => None,
        };
        match (slot.kind()?, dot) {
            (Kind::Text, None) => slot.text().map(crate::state::text::Text::len),
            (Kind::List, None) => slot.list().map(crate::state::list::List::len),
            (Kind::Text, Some(dot)) => {
                let copy = slot.rare().map_or(dot, |rare| rare.returned.latest_of(dot));
                slot.text()?.runs.index_of(copy)
            }
            (Kind::List, Some(dot)) => index_of(slot, dot).or_else(|| slot.list()?.runs.index_of(dot)),
            _ => None,
        }
    }

    /// Returns a path with the present indexes of the list elements that it names by their IDs, as
    /// the place of a [`Cursor`] does. `None` if one of them is gone.
    pub fn by_indexes(&self, path: &Path) -> Option<Path> {
        let mut steps = path.0.clone();
        for (length, step) in steps.iter_mut().enumerate() {
            let parent = self.slot(&Path(path.0.get(..length)?.to_vec()))?;
            if let (Step::Node(id), Some(Kind::List)) = (&*step, parent.kind()) {
                *step = Step::Index(index_of(parent, id.dot(&self.state.actors)?)?);
            }
        }
        Some(Path(steps))
    }

    /// How many UTF-16 units come before the character `index` of the text at `path`: JavaScript,
    /// Java and many editors count in these units. Takes time in proportion to the text.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if no text is there, [`EditError::OutOfRange`].
    pub fn to_utf16(&self, path: impl Into<Path>, index: usize) -> Result<usize, EditError> {
        let text = self.text(path).ok_or(EditError::NotFound)?;
        let units = text.chars().take(index).map(char::len_utf16).sum();
        if index > text.chars().count() { Err(EditError::OutOfRange) } else { Ok(units) }
    }

    /// The index of the character that begins after `units` UTF-16 units of the text at `path`;
    /// inverse of [`to_utf16`](Self::to_utf16). Takes time in proportion to the text.
    ///
    /// # Errors
    /// [`EditError::NotFound`] if no text is there, [`EditError::OutOfRange`] past its end or
    /// within a character.
    pub fn index_of_utf16(&self, path: impl Into<Path>, units: usize) -> Result<usize, EditError> {
        let text = self.text(path).ok_or(EditError::NotFound)?;
        let (mut left, mut index) = (units, 0);
        for character in text.chars() {
            if left == 0 {
                break;
            }
            left = left.checked_sub(character.len_utf16()).ok_or(EditError::OutOfRange)?;
            index += 1;
        }
        if left == 0 { Ok(index) } else { Err(EditError::OutOfRange) }
    }

    /// The parts of the text or list at `path` with their authors, in order. Text that an undo
    /// brought back still belongs to its first author. For anything else, see
    /// [`authors`](Self::authors).
    pub fn blame(&self, path: impl Into<Path>) -> Vec<Blame> {
        let Some(slot) = self.slot(&path.into()) else { return Vec::new() };
        let mut runs: Vec<(Dot, u64)> = Vec::new();
        match (slot.kind(), slot.text(), slot.list()) {
            (Some(Kind::Text), Some(text), _) => {
                let returned = slot.rare().map(|rare| &rare.returned).filter(|all| !all.is_blank());
                for span in text.runs.shown_spans() {
                    let (first, count) = (span.id(), span.items.len().into());
                    match returned {
                        Some(returned) => runs.extend(returned.typed_first(first, count)),
                        None => runs.push((first, count)),
                    }
                }
            }
            (Some(Kind::List), _, Some(list)) => {
                runs.extend(list.live_elements().map(|(dot, _)| (dot, 1)));
            }
            _ => {}
        }
        let mut blame: Vec<Blame> = Vec::new();
        let mut last: Option<(Dot, u64)> = None;
        let mut at = 0;
        for (dot, count) in runs {
            let id = Id::new(dot, &self.state.actors);
            let unix_ms = self.history.as_ref().and_then(|history| history.clock_of(id.actor, id.counter));
            let range = at..at + count as usize;
            at = range.end;
            match blame.last_mut() {
                Some(run)
                    if last.is_some_and(|(dot_before, count)| dot_before.plus(count) == dot)
                        && run.unix_ms == unix_ms =>
                {
                    run.range.end = range.end;
                }
                _ => blame.push(Blame { range, id, unix_ms }),
            }
            last = Some((dot, count));
        }
        blame
    }

    /// The authors whose edits are still in effect at `path` and below it, each with the counter of
    /// its latest one. Takes time in proportion to the content.
    pub fn authors(&self, path: impl Into<Path>) -> BTreeMap<Actor, u64> {
        let slot = self.slot(&path.into());
        let seen = slot.map(Slot::seen).unwrap_or_default();
        seen.iter().map(|(actor, counter)| (self.state.actors.id(actor), counter)).collect()
    }
}
