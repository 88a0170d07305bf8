//! Text that people edit together, character by character (Unicode scalar values).

use alloc::{boxed::Box, string::String, vec::Vec};

use crate::{
    actor::{Actors, Dot},
    state::context::Seen,
    state::entries::Entries,
    state::join::{Join, adopt},
    state::sequence::{End, Gap, Items, Sequence, Span},
};

/// Maximum number of characters of a run in memory. Bounds the copying when a run is cut.
pub(crate) const RUN_CHARS_MAX: u32 = 256;
/// Maximum bytes of a run that needs no allocation. Most runs are short, and with this limit a run
/// is as small as a `String`.
const SHORT_MAX: usize = 19;

/// Characters with consecutive dots, all live or all removed. Of removed ones, only the number is
/// kept.
///
/// With `repr(u8)`, `chars` has the same position in both kinds of live runs. So a loop that adds
/// up the visible characters needs no branch, which the processor could mispredict.
#[derive(Clone, Debug)]
#[repr(u8)]
pub(crate) enum Run {
    Short {
        chars: u16,
        bytes: u8,
        text: [u8; SHORT_MAX],
    },
    /// Bytes of `text` after the first `bytes` are free for more.
    Long {
        chars: u16,
        bytes: u16,
        text: Box<[u8]>,
    },
    Dead(u32),
}

impl Run {
    pub(crate) fn live(text: &str) -> Self {
        Self::of(text.as_bytes(), count_chars(text))
    }

    /// `text` must be whole characters, at most [`RUN_CHARS_MAX`].
    fn of(text: &[u8], chars: u32) -> Self {
        let mut short = [0; SHORT_MAX];
        match short.get_mut(..text.len()) {
            Some(start) => {
                start.copy_from_slice(text);
                Self::Short { bytes: text.len() as u8, chars: chars as u16, text: short }
            }
            None => Self::Long { bytes: text.len() as u16, chars: chars as u16, text: text.into() },
        }
    }

    /// Appends `count` characters, if there is room.
    #[inline]
    fn type_on(&mut self, more: &[u8], count: u32) -> bool {
        match self {
            Self::Short { bytes, chars, text } => {
                if put(text, (*bytes).into(), more) {
                    *bytes += more.len() as u8;
                    *chars += count as u16;
                    return true;
                }
            }
            Self::Long { bytes, chars, text } if u32::from(*chars) + count <= RUN_CHARS_MAX => {
                if put(text, (*bytes).into(), more) {
                    *bytes += more.len() as u16;
                    *chars += count as u16;
                    return true;
                }
            }
            _ => return false,
        }
        self.grow(more, count)
    }

    /// Appends characters when there is no room left, by allocating more.
    fn grow(&mut self, more: &[u8], count: u32) -> bool {
        let (own, chars) = (self.bytes(), self.visible().saturating_add(count));
        if chars > RUN_CHARS_MAX {
            return false;
        }
        let bytes = own.len() + more.len();
        let mut text = Vec::with_capacity(bytes.max(2 * own.len()));
        text.extend_from_slice(own);
        text.extend_from_slice(more);
        text.resize(text.capacity(), 0);
        *self = Self::Long { bytes: bytes as u16, chars: chars as u16, text: text.into() };
        true
    }

    /// Removes the first or last of several characters, and adds it to the removed run next to it.
    #[inline]
    fn lose_to(&mut self, removed: &mut Self, end: End) -> bool {
        let Self::Dead(count) = removed else { return false };
        let Some(more) = count.checked_add(1) else { return false };
        match self {
            Self::Short { bytes, chars, text } if *chars > 1 => {
                *bytes -= drop_char(text.get_mut(..usize::from(*bytes)).unwrap_or_default(), end) as u8;
                *chars -= 1;
            }
            // The run is still too long for `Short` after the removal.
            Self::Long { bytes, chars, text } if usize::from(*bytes) > SHORT_MAX + 4 => {
                *bytes -= drop_char(text.get_mut(..usize::from(*bytes)).unwrap_or_default(), end) as u16;
                *chars -= 1;
            }
            _ => return false,
        }
        *count = more;
        true
    }

    /// The text of live characters. The bytes are always whole characters.
    pub(crate) fn text(&self) -> &str {
        core::str::from_utf8(self.bytes()).unwrap_or_default()
    }

    /// The bytes of the text; empty for removed characters.
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Short { bytes, text, .. } => text.get(..usize::from(*bytes)).unwrap_or_default(),
            Self::Long { bytes, text, .. } => text.get(..usize::from(*bytes)).unwrap_or_default(),
            Self::Dead(_) => &[],
        }
    }
}

/// Writes `more` at `from`, if there is room. Fastest for one letter, the usual case.
#[inline]
fn put(text: &mut [u8], from: usize, more: &[u8]) -> bool {
    match (text.get_mut(from..from + more.len()), more) {
        (Some([free]), [letter]) => *free = *letter,
        (Some(free), more) => free.copy_from_slice(more),
        (None, _) => return false,
    }
    true
}

/// Drops the first or the last of several characters. Returns how many bytes it had.
#[inline]
fn drop_char(text: &mut [u8], end: End) -> usize {
    let is_start = |byte: &u8| byte & 0xc0 != 0x80;
    match end {
        End::Last => text.len() - text.iter().rposition(is_start).unwrap_or_default(),
        End::First => {
            let width = 1 + text.iter().skip(1).position(is_start).unwrap_or_default();
            text.copy_within(width.., 0);
            width
        }
    }
}

impl PartialEq for Run {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.bytes() == other.bytes()
    }
}

/// The characters of a run, borrowed from a snapshot until it is known how they are cut.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slice<'a> {
    /// Empty if they are removed.
    text: &'a str,
    chars: u32,
}

impl<'a> Slice<'a> {
    pub(crate) fn live(text: &'a str, chars: u32) -> Self {
        Self { text, chars }
    }

    pub(crate) fn removed(chars: u32) -> Self {
        Self { text: "", chars }
    }
}

impl From<Slice<'_>> for Run {
    fn from(slice: Slice<'_>) -> Self {
        if slice.text.is_empty() {
            Self::Dead(slice.chars)
        } else {
            Self::of(slice.text.as_bytes(), slice.chars)
        }
    }
}

impl Items for Slice<'_> {
    fn len(&self) -> u32 {
        self.chars
    }

    fn visible(&self) -> u32 {
        if self.text.is_empty() { 0 } else { self.chars }
    }

    fn split_off(&mut self, at: u32) -> Self {
        let cut = if self.text.is_empty() { 0 } else { byte_of(self.text.as_bytes(), self.chars, at) };
        let (head, tail) = self.text.split_at_checked(cut).unwrap_or((self.text, ""));
        let rest = Self { text: tail, chars: self.chars - at };
        *self = Self { text: head, chars: at };
        rest
    }

    fn append(&mut self, _: &mut Self) -> bool {
        false
    }

    fn offset_of_visible(&self, within: u32) -> u32 {
        within
    }

    fn visible_before(&self, offset: u32) -> u32 {
        self.visible().min(offset)
    }
}

/// Appends text. Fastest for one letter, the usual case.
#[inline]
pub(crate) fn append(text: &mut String, more: &str) {
    match more.as_bytes() {
        [letter] => text.push(char::from(*letter)),
        _ => text.push_str(more),
    }
}

#[inline]
pub(crate) fn count_chars(text: &str) -> u32 {
    let count = if text.len() == 1 || text.is_ascii() { text.len() } else { text.chars().count() };
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Cuts a text of any length into runs.
fn pieces(mut text: &str) -> impl Iterator<Item = Run> {
    core::iter::from_fn(move || {
        let cut = text.char_indices().nth(RUN_CHARS_MAX as usize).map_or(text.len(), |(byte, _)| byte);
        let (piece, rest) = text.split_at(cut);
        text = rest;
        (!piece.is_empty()).then(|| Run::live(piece))
    })
}

/// The byte where the character `at` begins.
fn byte_of(text: &[u8], chars: u32, at: u32) -> usize {
    if text.len() == chars as usize {
        return at as usize;
    }
    let leads = text.iter().enumerate().filter(|(_, byte)| **byte & 0xc0 != 0x80);
    leads.map(|(byte, _)| byte).nth(at as usize).unwrap_or(text.len())
}

impl Items for Run {
    fn len(&self) -> u32 {
        match self {
            Self::Dead(chars) => *chars,
            live => live.visible(),
        }
    }

    fn visible(&self) -> u32 {
        match self {
            Self::Short { chars, .. } | Self::Long { chars, .. } => (*chars).into(),
            Self::Dead(_) => 0,
        }
    }

    fn split_off(&mut self, at: u32) -> Self {
        let count = self.len();
        let cut = byte_of(self.bytes(), count, at);
        match self {
            Self::Dead(chars) => {
                *chars = at;
                Self::Dead(count - at)
            }
            Self::Short { bytes, chars, text } => {
                let mut rest = [0; SHORT_MAX];
                rest.iter_mut().zip(text.iter().skip(cut)).for_each(|(to, from)| *to = *from);
                let tail = Self::Short { bytes: *bytes - cut as u8, chars: *chars - at as u16, text: rest };
                (*bytes, *chars) = (cut as u8, at as u16);
                tail
            }
            Self::Long { bytes, chars, text } => {
                let own = text.get(..usize::from(*bytes)).unwrap_or_default();
                let (head, rest) = own.split_at_checked(cut).unwrap_or((own, &[]));
                let tail = Self::of(rest, count - at);
                if cut > SHORT_MAX {
                    (*bytes, *chars) = (cut as u16, at as u16);
                } else {
                    *self = Self::of(head, at);
                }
                tail
            }
        }
    }

    fn append(&mut self, next: &mut Self) -> bool {
        match (&mut *self, &*next) {
            (Self::Dead(chars), Self::Dead(count)) => match chars.checked_add(*count) {
                Some(sum) => {
                    *chars = sum;
                    true
                }
                None => false,
            },
            (Self::Dead(_), _) | (_, Self::Dead(_)) => false,
            (_, next) => self.type_on(next.bytes(), next.len()),
        }
    }

    fn offset_of_visible(&self, within: u32) -> u32 {
        within
    }

    fn visible_before(&self, offset: u32) -> u32 {
        self.visible().min(offset)
    }
}

/// A text. Like a map, it is identified by its place. It exists while its own mark or any character
/// is alive.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Text {
    pub(crate) presence: Entries<()>,
    pub(crate) runs: Sequence<Run>,
}

impl Text {
    pub(crate) fn is_live(&self) -> bool {
        !self.presence.is_empty() || self.runs.visible() > 0
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.presence.is_empty() && self.runs.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.runs.visible()
    }

    pub(crate) fn to_text(&self) -> String {
        let mut text = Vec::with_capacity(self.len());
        for span in self.runs.shown_spans() {
            text.extend_from_slice(span.items.bytes());
        }
        String::from_utf8(text).unwrap_or_default()
    }

    /// The live characters among `count` from `first`, run by run.
    pub(crate) fn slices(&self, first: Dot, count: u64) -> Vec<(Dot, String)> {
        let mut slices = Vec::new();
        let mut at = 0;
        while at < count {
            let dot = first.plus(at);
            let Some((run, offset)) = self.runs.find(dot) else { break };
            let take = u64::from(run.len() - offset).min(count - at);
            let byte = |at: u32| byte_of(run.bytes(), run.visible(), at);
            if let Some(slice @ [_, ..]) = run.bytes().get(byte(offset)..byte(offset + take as u32)) {
                // An undo keeps them for long, and usually there is one.
                slices.reserve_exact(usize::from(slices.is_empty()));
                slices.push((dot, core::str::from_utf8(slice).unwrap_or_default().into()));
            }
            at += take;
        }
        slices
    }

    /// The `count` characters from `first` on, if they are live and in one run.
    pub(crate) fn slice(&self, first: Dot, count: u32) -> Option<&str> {
        let (run, offset) = self.runs.find(first).filter(|(run, offset)| offset + count <= run.visible())?;
        let byte = |at: u32| byte_of(run.bytes(), run.visible(), at);
        core::str::from_utf8(run.bytes().get(byte(offset)..byte(offset + count))?).ok()
    }

    /// Whether any of `count` characters from `first` on is shown.
    pub(crate) fn shows_any(&self, first: Dot, count: u64) -> bool {
        (0..count).any(|at| self.runs.find(first.plus(at)).is_some_and(|(run, _)| run.visible() > 0))
    }

    /// Whether all of these are characters of this text, removed or not.
    pub(crate) fn has_all(&self, first: Dot, count: u64) -> bool {
        let mut at = 0;
        while at < count {
            let Some((run, offset)) = self.runs.find(first.plus(at)) else { return false };
            at += u64::from(run.len() - offset);
        }
        true
    }

    /// Inserts `text` with dots from `id` on. Returns whether it had an effect.
    pub(crate) fn insert(
        &mut self,
        id: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
        text: &str,
        actors: &Actors,
    ) -> bool {
        if let Some(left) = left {
            let count = count_chars(text);
            if self.runs.type_on(id, count, left, right, |run| run.type_on(text.as_bytes(), count)) {
                return true;
            }
        }
        let (mut id, mut left) = (id, left);
        for items in pieces(text) {
            let count = u64::from(items.len());
            if !self.runs.insert(Span::new(id, left, right, items), actors) {
                return false;
            }
            left = Some(id.plus(count - 1));
            id = id.plus(count);
        }
        true
    }

    /// Inserts `text`, of `count` characters, before the visible character `index`, if that is near
    /// the last edit and needs no search.
    #[inline]
    pub(crate) fn type_at(&mut self, index: usize, id: Dot, text: &str, count: u32) -> Option<Gap> {
        if count > RUN_CHARS_MAX {
            return None;
        }
        let text = text.as_bytes();
        self.runs.type_at(index, (id, count), |run| run.type_on(text, count), || Run::of(text, count))
    }

    /// Inserts `text` before the visible character `index` or at the end, anywhere in the text.
    pub(crate) fn paste_at(&mut self, index: usize, id: Dot, text: &str, actors: &Actors) -> Gap {
        let (left, right) = self.runs.gap(index).unwrap_or_default();
        let mut at = 0;
        for items in pieces(text) {
            let count = items.len();
            self.runs.paste_at(index + at as usize, id.plus(at.into()), items, actors);
            at += count;
        }
        Gap::new(left, right)
    }

    /// Removes `count` visible characters from `index` on. Calls `tell` with each removed run of
    /// dots, each as long as possible.
    #[inline]
    pub(crate) fn erase(&mut self, index: usize, count: usize, mut tell: impl FnMut(Dot, u64)) {
        if count == 1
            && let Some(gone) = self.runs.shift_at(index, Run::lose_to)
        {
            return tell(gone, 1);
        }
        let mut left = count;
        let mut gone: Option<(Dot, u64)> = None;
        while left > 0
            && let Some((first, count)) =
                self.runs.edit_visible(index, left, |run| *run = Run::Dead(run.len()))
        {
            left -= count as usize;
            match &mut gone {
                Some(gone) if gone.0.plus(gone.1) == first => gone.1 += count,
                _ => gone.replace((first, count)).into_iter().for_each(|(first, count)| tell(first, count)),
            }
        }
        gone.into_iter().for_each(|(first, count)| tell(first, count));
    }

    /// Inserts `count` positions without characters.
    pub(crate) fn insert_removed(
        &mut self,
        id: Dot,
        left: Option<Dot>,
        right: Option<Dot>,
        count: u64,
        actors: &Actors,
    ) {
        let items = Run::Dead(u32::try_from(count).unwrap_or(u32::MAX));
        self.runs.insert(Span::new(id, left, right, items), actors);
    }

    pub(crate) fn remove(&mut self, first: Dot, count: u64) {
        self.runs.edit_range(first, count, |_, run| *run = Run::Dead(run.len()));
    }

    pub(crate) fn clear(&mut self, seen: &Seen) {
        self.presence.clear(seen);
        for (first, count) in self.runs.dots_of_visible(0, self.len()).unwrap_or_default() {
            let seen = seen.limit(first.actor).saturating_sub(first.counter - 1);
            self.remove(first, count.min(seen));
        }
    }

    /// Forgets removed characters (CRDT-20).
    pub(crate) fn compact(&mut self) {
        self.runs.compact(|_, run| {
            let count = run.len();
            Vec::from([(count, (run.visible() > 0).then_some(run))])
        });
    }

    pub(crate) fn note(&self, seen: &mut Seen) {
        self.presence.note(seen);
        for span in self.runs.shown_spans() {
            seen.note(span.id().plus(u64::from(span.items.len()) - 1));
        }
    }

    pub(crate) fn join(&mut self, other: Self, join: Join<'_>) {
        self.presence.join(other.presence, join);
        let dead = other.runs.spans().filter(|span| span.items.visible() == 0);
        let mut dead: Vec<(Dot, u64)> = dead.map(|span| (span.id(), span.items.len().into())).collect();
        adopt(&mut self.runs, other.runs, join);
        if join.kept.is_some() {
            // An update names the old characters that are left, and no removed ones.
            for span in self.runs.shown_spans() {
                dead.extend(removed_in(span.id(), span.items.len().into(), join));
            }
        }
        for (first, count) in dead {
            self.remove(first, count);
        }
    }
}

/// Of `count` live characters from `first` on, those that an update has removed.
fn removed_in(first: Dot, count: u64, join: Join<'_>) -> Vec<(Dot, u64)> {
    let mut removed = Vec::new();
    let mut at = 0;
    while at < count {
        let (is_removed, alike) = join.settles_run(first.plus(at), count - at);
        if is_removed {
            removed.push((first.plus(at), alike));
        }
        at += alike;
    }
    removed
}
