//! Edits whose memory does not grow with their size.
//!
//! A [`Value`], a draft and its journal each take many times the bytes of the JSON. So a large text
//! becomes values piece by piece, and the draft becomes changes while the edit goes on.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::{
    change::Kind,
    document::transaction::{Transaction, below},
    fault::EditError,
    json::{Form, Part},
    path::Hop,
    state::slot::Slot,
    value::Value,
};

/// The most bytes of text that become a [`Value`] at once.
const PIECE: usize = if cfg!(test) { 16 } else { 32 << 10 };

/// A draft with this many dots becomes changes. It takes about 8 MB.
const DRAFT_DOTS: u64 = 1 << 15;

/// The changes that a transaction has made before its end.
#[derive(Debug)]
pub(crate) struct Spilled {
    bytes_max: usize,
    parts: Vec<Vec<u8>>,
}

impl Transaction<'_> {
    /// Makes edits that cannot be reversed. Returns changes of at most `bytes_max` bytes.
    pub(super) fn run_and_spill(
        mut self,
        bytes_max: usize,
        edits: impl FnOnce(&mut Self) -> Result<(), EditError>,
    ) -> Result<Vec<Vec<u8>>, EditError> {
        self.limit_strings(bytes_max);
        (self.journal, self.spilled) = (None, Some(Spilled { bytes_max, parts: Vec::new() }));
        edits(&mut self)?;
        let last = self.commit_in_parts(bytes_max)?;
        Ok(self.spilled.into_iter().flat_map(|spilled| spilled.parts).chain(last).collect())
    }

    /// Turns a large draft into changes, if this transaction need not be reversed.
    pub(crate) fn spill(&mut self) -> Result<(), EditError> {
        let is_due = self.next - self.first >= DRAFT_DOTS;
        let Some(mut spilled) = self.spilled.take_if(|_| is_due) else { return Ok(()) };
        spilled.parts.extend(self.commit_in_parts(spilled.bytes_max)?);
        (self.spilled, self.first) = (Some(spilled), self.next);
        self.touched.clear();
        Ok(())
    }

    /// Replaces all that is there by `part`.
    pub(crate) fn replace_by(&mut self, hops: &[Hop], part: Part<'_>) -> Result<(), EditError> {
        if is_large(part) && self.kind_to_write(hops, self.slot(hops)) == Some(Kind::Whole) {
            return self.replace(hops, &part.to_value()?);
        }
        self.replace(hops, &outline(part)?)?;
        self.fill_outline(hops, part)
    }

    /// Inserts values before the element `index` of the list at `hops`.
    pub(crate) fn insert_parts<'p>(
        &mut self,
        hops: &[Hop],
        mut index: usize,
        parts: impl Iterator<Item = Part<'p>>,
    ) -> Result<(), EditError> {
        let (mut parts, mut values, mut bytes) = (parts.peekable(), Vec::new(), 0);
        let are_whole = self.named_kind(hops, true) == Some(Kind::Whole);
        while let Some(part) = parts.next() {
            values.push(if are_whole { part.to_value() } else { outline(part) }?);
            bytes += part.0.len();
            if bytes <= PIECE && parts.peek().is_some() {
                continue;
            }
            self.insert_at(hops, index, &values)?;
            (index, bytes) = (index + values.len(), 0);
            values.clear();
            if is_large(part) && !are_whole {
                let last = self.slot(hops).and_then(Slot::list).and_then(|list| list.element_at(index - 1));
                self.fill_outline(&[hops, &[Hop::Element(last.ok_or(EditError::NotFound)?)]].concat(), part)?;
            }
            self.spill()?;
        }
        Ok(())
    }

    /// Writes the content that the [`outline`] of a part lacks. Recursion is bounded by `MAX_DEPTH`.
    fn fill_outline(&mut self, hops: &[Hop], part: Part<'_>) -> Result<(), EditError> {
        match part.form() {
            _ if !is_large(part) => Ok(()),
            Form::Array => self.insert_parts(hops, 0, part.entries()),
            _ => part.members().try_for_each(|(key, member)| {
                self.replace_by(&below(hops, &key)?, member)?;
                self.spill()
            }),
        }
    }
}

/// Whether a part is an array or object that is written piece by piece.
fn is_large(part: Part<'_>) -> bool {
    part.0.len() > PIECE && part.form() >= Form::Array
}

/// Returns the value of a part. A large array or object is returned empty.
fn outline(part: Part<'_>) -> Result<Value, EditError> {
    match part.form() {
        _ if !is_large(part) => part.to_value(),
        Form::Array => Ok(Value::Array(Vec::new())),
        _ => Ok(Value::Object(BTreeMap::new())),
    }
}
