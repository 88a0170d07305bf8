//! Typing: edits of a text take effect here at once. Others get them together, in one change, when
//! the program asks for it.
//!
//! A keystroke is applied at the place of the last one, and recorded in a few numbers. When the
//! program asks for the change, its bytes are written from these records.

use alloc::{collections::VecDeque, string::String, vec::Vec};
use core::{
    mem,
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
};

use crate::{
    actor::Dot,
    change::{Action, Draft, Edit},
    document::Document,
    document::plain_edit::{Heading, key_of},
    document::transaction::Transaction,
    fault::EditError,
    path::{Hop, Path, Step},
    state::context::Seen,
    state::sequence::Gap,
    state::text::{append, count_chars},
    wire::MAX_COUNTER,
};

/// Maximum bytes that one keystroke inserts. A longer text needs a transaction.
const PRESS_MAX: usize = u16::MAX as usize;
/// After about this many bytes of edits, a new change begins: far below the limit of readers.
const CHANGE_BYTES: usize = 1 << 20;
/// Maximum bytes of an edit without its text.
const EDIT_BYTES: usize = 32;

/// The keystrokes in one text that are not in a change yet, and the changes that the program has
/// not taken yet.
#[derive(Debug, Default)]
pub(crate) struct Typing {
    path: Path,
    /// The first dot of the text's own mark, which identifies the text.
    made: Option<Dot>,
    author: u32,
    /// The clock at the last keystroke.
    unix_ms: u64,
    /// Counters of the first dot, and of the next one.
    first: u64,
    next: u64,
    presses: Vec<Press>,
    /// All typed characters, concatenated.
    text: String,
    changes: VecDeque<Vec<u8>>,
    /// A copy or a snapshot may have part of what was typed. Then a new change begins, since a
    /// replica refuses a change if it has only some of its dots.
    is_shown: AtomicBool,
}

/// One edit, or several that follow each other.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Press {
    /// Inserts the next `bytes` of the text into `gap`: `width` characters, with a dot each.
    Insert { gap: Gap, width: u16, bytes: u16 },
    /// Removes `count` characters one by one, from `last` backwards, with a dot each.
    Erase { last: Dot, count: u32 },
    /// Removes characters at once, with one dot.
    Remove { first: Dot, count: u64 },
}

impl Clone for Typing {
    fn clone(&self) -> Self {
        self.show();
        Self {
            path: self.path.clone(),
            presses: self.presses.clone(),
            text: self.text.clone(),
            changes: self.changes.clone(),
            is_shown: AtomicBool::new(true),
            ..*self
        }
    }
}

impl Typing {
    /// Records that the document is being copied or saved.
    pub(crate) fn show(&self) {
        self.is_shown.store(true, Ordering::Relaxed);
    }

    /// Whether a keystroke with the dot `next` can continue the change that was begun.
    #[inline]
    fn goes_on(&self, next: u64) -> bool {
        self.next == next && !self.presses.is_empty() && !self.is_shown.load(Ordering::Relaxed)
    }

    #[inline]
    fn insert(&mut self, gap: Gap, text: &str, count: u32) {
        append(&mut self.text, text);
        let before = Some(Dot::new(self.author, self.next - 1));
        self.next += u64::from(count);
        match self.presses.last_mut() {
            Some(Press::Insert { gap: own, width, bytes })
                if own.ends_as(&gap)
                    && gap.left() == before
                    && text.len() + usize::from(*bytes) <= PRESS_MAX =>
            {
                *width += count as u16;
                *bytes += text.len() as u16;
            }
            _ => self.presses.push(Press::Insert { gap, width: count as u16, bytes: text.len() as u16 }),
        }
    }

    #[inline]
    fn remove(&mut self, gone: Dot, removed: u64) {
        self.next += 1;
        match self.presses.last_mut() {
            Some(Press::Erase { last, count }) if removed == 1 && gone.plus((*count).into()) == *last => {
                *count += 1;
            }
            _ if removed == 1 => self.presses.push(Press::Erase { last: gone, count: 1 }),
            _ => self.presses.push(Press::Remove { first: gone, count: removed }),
        }
    }
}

impl Document {
    /// Replaces the characters `range` of the text at `path`. An editor calls this at every
    /// keystroke. The edit takes effect here at once, as [`edit`](Self::edit) with
    /// [`splice`](crate::Transaction::splice) would. Other replicas get the edit from
    /// [`take_typed`](Self::take_typed), in one change with what is typed before and after it.
    ///
    /// # Errors
    /// Those of [`Transaction::splice`](crate::Transaction::splice).
    pub fn splice(
        &mut self,
        unix_ms: u64,
        path: &Path,
        range: Range<usize>,
        text: &str,
    ) -> Result<(), EditError> {
        if self.press(unix_ms, path, &range, text).is_none() {
            let change = self.edit(unix_ms, |tx| tx.splice(path, range, text))?;
            self.typing.changes.extend(change);
        }
        Ok(())
    }

    /// Returns the next change that [`splice`](Self::splice) made, oldest first, for every other
    /// replica's [`apply`](Self::apply). Call it after every keystroke or a few times a second,
    /// until it returns `None`. Until you take it, a change is kept here, at a few bytes a
    /// keystroke. A snapshot has the text but not these changes, and other replicas need them. So
    /// take all changes before you save and close the document.
    pub fn take_typed(&mut self) -> Option<Vec<u8>> {
        self.close_typing();
        self.typing.changes.pop_front()
    }

    /// The fast path of [`splice`](Self::splice). Returns `None`, without an effect, if the edit
    /// needs a transaction.
    #[inline]
    fn press(&mut self, unix_ms: u64, path: &Path, range: &Range<usize>, text: &str) -> Option<()> {
        if !self.typing.goes_on(self.state.context.last(self.typing.author) + 1) {
            self.begin_typing(path)?;
        }
        let slot = self.state.root.below(path.0.iter().map(key_of))?;
        if !range.is_empty() && !text.is_empty() && slot.has_marks() {
            return None;
        }
        let mut body = slot.lasting_text()?;
        if self.typing.made != body.presence.first() {
            // The last keystroke was in another text.
            self.begin_typing(path)?;
            body = self.state.root.below(path.0.iter().map(key_of))?.lasting_text()?;
            self.typing.made = body.presence.first();
        }
        if range.start > range.end || range.end > body.len() || text.len() > PRESS_MAX {
            return None;
        }
        let typing = &mut self.typing;
        if typing.presses.is_empty() {
            // Other replicas may refer to what was typed before, so its dots must be found quickly.
            body.runs.index_moved();
        }
        let (author, before) = (typing.author, typing.next);
        body.erase(range.start, range.len(), |gone, count| typing.remove(gone, count));
        if !text.is_empty() {
            let (first, count) = (Dot::new(author, typing.next), count_chars(text));
            let gap = body.type_at(range.start, first, text, count);
            let gap = gap.unwrap_or_else(|| body.paste_at(range.start, first, text, &self.state.actors));
            typing.insert(gap, text, count);
        }
        typing.unix_ms = unix_ms;
        self.state.context.go_on(author, typing.next - before);
        Some(())
    }

    /// Starts to record what is typed at `path`. `None` if the fast path is not allowed, or if the
    /// path has steps other than keys.
    fn begin_typing(&mut self, path: &Path) -> Option<()> {
        self.close_typing();
        if self.is_attended() || self.writer.is_shared() {
            return None;
        }
        let author = self.state.actors.intern(self.writer.current);
        self.state.context.advance(author, 0);
        let next = self.state.context.last(author) + 1;
        // Checks that more dots are left than one change can use.
        let has_dots = next < MAX_COUNTER / 2;
        if !has_dots || path.0.iter().any(|step| !matches!(step, Step::Key(_))) {
            return None;
        }
        let typing = &mut self.typing;
        if typing.path != *path {
            typing.path.clone_from(path);
            typing.made = None;
        }
        (typing.author, typing.first, typing.next) = (author, next, next);
        typing.is_shown = AtomicBool::new(false);
        Some(())
    }

    /// Makes a change of what was typed, or several if it is long. Runs before any other edit and
    /// before changes of others apply, so that the typed change does not depend on these.
    #[inline]
    pub(crate) fn close_typing(&mut self) {
        if !self.typing.presses.is_empty() {
            self.make_changes();
        }
    }

    fn make_changes(&mut self) {
        let mut presses = mem::take(&mut self.typing.presses);
        let mut text = mem::take(&mut self.typing.text);
        let first = Dot::new(self.typing.author, self.typing.first);
        let mut rest = Edits { presses: presses.iter(), erased: None, text: &text, next: first };
        loop {
            let edits = rest.clone();
            let (mut count, mut size) = (0, 0);
            while size < CHANGE_BYTES
                && let Some((_, edit)) = rest.next()
            {
                count += 1;
                size += EDIT_BYTES + edit.text().len();
            }
            if count == 0 {
                break;
            }
            let change = self.typed_change(edits, count, size);
            self.typing.changes.push_back(change);
            self.told.clone_from(&self.state.context);
        }
        presses.clear();
        text.clear();
        (self.typing.presses, self.typing.text) = (presses, text);
    }

    /// A change of the next `count` edits.
    fn typed_change(&mut self, edits: Edits<'_>, count: usize, size: usize) -> Vec<u8> {
        let Typing { author, unix_ms, path, .. } = &self.typing;
        let unix_ms = *unix_ms;
        let first = edits.next;
        let edits = edits.take(count);
        let heading = Heading::new(&self.state.actors, &self.state.context, &self.told, *author);
        if let Some(change) =
            heading.and_then(|heading| heading.typed(first, unix_ms, path, edits.clone(), (count, size)))
        {
            return change;
        }
        // The change names too many authors for the fast path.
        let hops: Vec<Hop> = path.0.iter().filter_map(key_of).map(|key| Hop::Key(key.into())).collect();
        let mut draft = Draft::default();
        let place = draft.places.number(&hops);
        for (dot, edit) in edits {
            draft.push(Edit { place, seen: Seen::default(), action: edit.into() }, dot);
        }
        let mut change = Vec::new();
        Transaction::new(self, unix_ms).bundle(draft, first.counter).encode(&mut change);
        change
    }
}

/// An edit of text, as a change has it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TextEdit<'a> {
    Splice { gap: Gap, text: &'a str },
    Remove { first: Dot, count: u64 },
}

impl<'a> TextEdit<'a> {
    fn text(&self) -> &'a str {
        if let Self::Splice { text, .. } = self { text } else { "" }
    }
}

impl From<TextEdit<'_>> for Action {
    fn from(edit: TextEdit<'_>) -> Self {
        match edit {
            TextEdit::Splice { gap, text } => {
                Self::Splice { left: gap.left(), right: gap.right(), text: text.into() }
            }
            TextEdit::Remove { first, count } => Self::Remove { first, count },
        }
    }
}

/// The edits that `presses` stand for, each with its first dot.
#[derive(Clone, Debug)]
pub(crate) struct Edits<'a> {
    presses: core::slice::Iter<'a, Press>,
    /// The next character of a [`Press::Erase`], and how many are left.
    erased: Option<(Dot, u32)>,
    text: &'a str,
    next: Dot,
}

impl<'a> Iterator for Edits<'a> {
    type Item = (Dot, TextEdit<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        let dot = self.next;
        if let Some((gone, count)) = self.erased.filter(|(_, count)| *count > 0) {
            self.erased = Some((Dot::new(gone.actor, gone.counter - 1), count - 1));
            self.next = dot.plus(1);
            return Some((dot, TextEdit::Remove { first: gone, count: 1 }));
        }
        match *self.presses.next()? {
            Press::Insert { gap, width, bytes } => {
                let (text, rest) = self.text.split_at_checked(bytes as usize)?;
                self.text = rest;
                self.next = dot.plus(width.into());
                Some((dot, TextEdit::Splice { gap, text }))
            }
            Press::Erase { last, count } => {
                self.erased = Some((last, count));
                self.next()
            }
            Press::Remove { first, count } => {
                self.next = dot.plus(1);
                Some((dot, TextEdit::Remove { first, count }))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    /// A text that some authors have written in, and a replica of it.
    fn shared(authors: u8) -> Document {
        let mut document = Document::new([100; 32]);
        document.edit(0, |tx| tx.splice("t", 0..0, "shared")).unwrap();
        for author in 0..authors {
            let mut other = document.fork([author; 32]);
            other.edit(0, |tx| tx.splice("t", 3..3, "-")).unwrap();
            document.merge(&other).unwrap();
        }
        document.fork([50; 32])
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        /// CRDT-2: a change of several keystrokes has the same dots and bytes as a transaction with
        /// the same edits. It does not matter who wrote the text around them.
        #[test]
        fn typed_text_makes_the_same_bytes_as_one_transaction(
            authors in 0u8..9,
            keys in some((0u8..9, 0u8..9, 0u8..3), 1..40),
        ) {
            let path = Path::from("t");
            let (mut typed, mut generally) = (shared(authors), shared(authors));
            let mut at = 4;
            let mut splices = Vec::new();
            for (what, elsewhere, removed) in keys {
                let length = typed.len("t");
                let (range, text) = match what {
                    0..4 => (at..at, "a"),
                    4..7 if at > 0 => (at - 1..at, ""),
                    _ => {
                        at = usize::from(elsewhere).min(length);
                        (at..(at + usize::from(removed)).min(length), "é!")
                    }
                };
                typed.splice(7, &path, range.clone(), text).unwrap();
                at = range.start + text.chars().count();
                splices.push((range, text));
            }
            let change = generally.edit(7, |tx| {
                splices.into_iter().try_for_each(|(range, text)| tx.splice(&path, range, text))
            });
            prop_assert_eq!(typed.take_typed(), change.unwrap());
            prop_assert_eq!(typed.take_typed(), None);
            prop_assert_eq!(typed.save(), generally.save());
            // Another replica's removal finds every character by its dot.
            let (mut other, length) = (typed.fork([60; 32]), typed.len("t"));
            let gone = other.edit(8, |tx| tx.splice(&path, 0..length, "")).unwrap();
            if let Some(gone) = gone {
                typed.apply(&gone).unwrap();
            }
            prop_assert_eq!(typed.len("t"), 0);
        }
    }

    /// CRDT-5: a replica refuses a change if it has only some of its dots. So no change repeats
    /// what a snapshot had.
    #[test]
    fn a_snapshot_taken_during_typing_joins_with_the_changes() {
        let path = Path::from("t");
        let mut author = Document::new([1; 32]);
        let mut readers = [[2; 32], [3; 32], [4; 32]].map(Document::new);
        author.splice(0, &path, 0..0, "a").unwrap();
        author.splice(0, &path, 1..1, "b").unwrap();
        readers[0].join(&author.save()).unwrap();
        author.splice(0, &path, 2..2, "c").unwrap();
        readers[1].merge(&author).unwrap();
        author.splice(0, &path, 3..3, "d").unwrap();
        let copy = author.clone();
        author.splice(0, &path, 0..1, "").unwrap();
        let said: Vec<Vec<u8>> = core::iter::from_fn(|| author.take_typed()).collect();
        for reader in &mut readers {
            for change in &said {
                reader.apply(change).unwrap();
            }
            assert_eq!(*reader, author);
        }
        let mut copy = copy.fork([5; 32]);
        for change in &said {
            copy.apply(change).unwrap();
        }
        assert_eq!(copy, author);
    }

    /// CRDT-1: a change of typed text does not depend on changes that arrived after its last
    /// keystroke.
    #[test]
    fn a_change_names_nothing_that_came_after_its_last_keystroke() {
        let path = Path::from("t");
        let mut author = Document::new([1; 32]);
        author.splice(0, &path, 0..0, "a").unwrap();
        author.splice(0, &path, 1..1, "b").unwrap();
        let mut other = Document::load(&author.save(), [2; 32]).unwrap();
        let answer = other.edit(0, |tx| tx.splice(&path, 2..2, "c")).unwrap().unwrap();
        author.apply(&answer).unwrap();
        let mut reader = Document::new([3; 32]);
        while let Some(change) = author.take_typed() {
            assert_eq!(reader.apply(&change).unwrap().waiting, 0);
        }
        reader.apply(&answer).unwrap();
        assert_eq!(reader, author);
    }

    /// Changes of one author apply in its order, whichever way they were made.
    #[test]
    fn typed_text_applies_before_later_edits() {
        let path = Path::from("t");
        let mut author = Document::new([1; 32]);
        let mut reader = Document::new([2; 32]);
        author.splice(0, &path, 0..0, "typed").unwrap();
        author.splice(0, &path, 5..5, "!").unwrap();
        let set = author.set(0, &Path::from("k"), 1).unwrap().unwrap();
        author.splice(0, &path, 6..6, "?").unwrap();
        assert_eq!(reader.apply(&set).unwrap().waiting, 1);
        while let Some(change) = author.take_typed() {
            reader.apply(&change).unwrap();
        }
        assert_eq!(reader, author);
    }

    /// With undo or a history, each keystroke is a transaction.
    #[test]
    fn typing_is_recorded_for_undo_and_history() {
        let path = Path::from("t");
        let mut author = Document::new([1; 32]);
        author.splice(0, &path, 0..0, "a").unwrap();
        author.splice(0, &path, 1..1, "b").unwrap();
        author.keep_history();
        author.keep_undo();
        author.splice(0, &path, 2..2, "c").unwrap();
        author.undo(0).unwrap();
        assert_eq!(author.text("t").unwrap(), "ab");
        assert_eq!(author.changes().count(), 2);
    }

    /// CRDT-3: changes stay below the limit of readers, even if the program takes them late.
    #[test]
    fn long_typed_text_becomes_several_changes() {
        let path = Path::from("t");
        let mut author = Document::new([1; 32]);
        let mut reader = Document::new([2; 32]);
        let page = "page ".repeat(PRESS_MAX / 5);
        for _ in 0..40 {
            author.splice(0, &path, 0..0, "b").unwrap();
            author.splice(0, &path, 1..1, &page).unwrap();
        }
        let said: Vec<Vec<u8>> = core::iter::from_fn(|| author.take_typed()).collect();
        assert!(said.len() > 1 && said.iter().all(|change| change.len() < crate::wire::MAX_CHANGE_BYTES));
        for change in &said {
            assert_eq!(reader.apply(change).unwrap().changes, 1);
        }
        assert_eq!(reader, author);
    }
}
