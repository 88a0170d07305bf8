//! Strings that do not fit into one change (CRDT-27).
//!
//! No edit appends to a scalar, and the first release refuses new kinds of edits.
//! So a long string is written as a text, which that release can read and which can be cut into
//! several changes.
//!
//! A text keeps the characters of all concurrent writes, one write after the other. So the last
//! edit of a write puts a mark on its characters. The marks separate the writes again, and the
//! place behaves as a register: the latest write is shown, and the others are a conflict.
//!
//! The latest write is chosen as in CRDT-7. Equal strings are a conflict too, since replicas of
//! the first release show all of them until one is chosen.

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use crate::{
    actor::{Actors, Dot},
    document::transaction::Transaction,
    fault::EditError,
    path::Hop,
    state::marks::{Expand, Mark},
    state::slot::Slot,
    state::text::Text,
    value::Scalar,
};

/// The key of the mark on the characters of one write. Its value is the author's clock.
const KEY: &str = "\0string";

/// The bytes that a change with a scalar string reserves for its authors and its path.
const HEADING_BYTES: usize = 8 << 10;

/// One of several concurrent writes of a long string.
pub(crate) struct StringWrite {
    /// The dot of its mark.
    pub(crate) dot: Dot,
    pub(crate) unix_ms: u64,
    pub(crate) string: String,
}

impl Transaction<'_> {
    /// From now on, writes a string as a text if it may not fit into a change of `bytes_max` bytes.
    pub(crate) fn limit_strings(&mut self, bytes_max: usize) {
        self.scalar_bytes_max = bytes_max - HEADING_BYTES.min(bytes_max / 2);
    }

    /// Returns the string, if the scalar is one that must be written as a text.
    pub(crate) fn long_string<'s>(&self, scalar: &'s Scalar) -> Option<&'s str> {
        match scalar {
            Scalar::String(string) if string.len() > self.scalar_bytes_max => Some(string),
            _ => None,
        }
    }

    /// Writes a long string into the empty text at `hops`.
    pub(crate) fn fill_string(&mut self, hops: &[Hop], string: &str) -> Result<(), EditError> {
        self.splice_at(hops, 0..0, string)?;
        let clock = Scalar::Int(self.unix_ms.cast_signed());
        self.mark_at(hops, 0..string.chars().count(), KEY, clock, Expand::None, None)
    }
}

impl Mark {
    /// Returns the clock of the write, if this is the mark of a long string.
    pub(crate) fn string_clock(&self) -> Option<u64> {
        match self.value {
            Scalar::Int(unix_ms) if *self.key == *KEY => Some(unix_ms.cast_unsigned()),
            _ => None,
        }
    }
}

impl Slot {
    /// Counts the writes of long strings in the text here. An ordinary text has none.
    pub(crate) fn long_strings(&self) -> usize {
        self.string_marks().count()
    }

    /// Returns the string that the text here shows.
    pub(crate) fn shown_text(&self, actors: &Actors) -> Option<String> {
        let latest = self.rival_strings(actors).into_iter().next();
        latest.map(|write| write.string).or_else(|| self.text().map(Text::to_text))
    }

    /// Returns the concurrent writes of long strings, the latest first. Empty unless there are
    /// several. Characters without a mark belong to the latest write. Each character belongs to one
    /// write, so a hostile author cannot multiply the text with marks that overlap.
    pub(crate) fn rival_strings(&self, actors: &Actors) -> Vec<StringWrite> {
        let Some((text, rare)) = self.text().zip(self.rare()).filter(|_| self.long_strings() > 1) else {
            return Vec::new();
        };
        let clocks: BTreeMap<Dot, u64> = self.string_marks().collect();
        let ranges = rare.marks.ranges(text).into_iter();
        let mut marked: Vec<_> =
            ranges.filter_map(|(dot, range)| Some((*clocks.get(&dot)?, dot, range))).collect();
        marked.sort_by(|a, b| b.0.cmp(&a.0).then_with(|| actors.compare(b.1, a.1)));
        let mut writes: Vec<StringWrite> = marked
            .iter()
            .map(|&(unix_ms, dot, _)| StringWrite { dot, unix_ms, string: String::new() })
            .collect();
        let [latest, others @ ..] = &mut *writes else { return Vec::new() };
        let mut others: Vec<_> = marked.into_iter().skip(1).map(|(.., range)| range).zip(others).collect();
        others.sort_by_key(|(range, _)| range.start);
        let all = text.to_text();
        let (mut rest, mut at) = (all.chars(), 0);
        for (range, write) in others {
            let (start, end) = (range.start.max(at), range.end.max(at));
            latest.string.extend(rest.by_ref().take(start - at));
            write.string.extend(rest.by_ref().take(end - start));
            at = end;
        }
        latest.string.push_str(rest.as_str());
        if writes.len() > 1 { writes } else { Vec::new() }
    }

    /// Returns the dot and the clock of each mark of a long string.
    fn string_marks(&self) -> impl Iterator<Item = (Dot, u64)> {
        let marks = self.rare().into_iter().flat_map(|rare| rare.marks.iter());
        marks.filter_map(|(dot, mark)| Some((dot, mark.string_clock()?)))
    }
}
