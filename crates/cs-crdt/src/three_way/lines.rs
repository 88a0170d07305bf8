//! Texts as lines, whatever their encoding, line ends and last newline.

use alloc::{borrow::Cow, string::String, vec::Vec};

use super::MergeError;

/// How the characters of a text are stored. Text without a byte order mark is handled as bytes:
/// UTF-8, Latin-1 and similar ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Encoding {
    Bytes,
    Utf16Le,
    Utf16Be,
}

/// How the lines of a text end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ends {
    /// There is no line end.
    None,
    Lf,
    CrLf,
    Mixed,
}

/// The encoding, byte order mark, line ends and last newline of a text. They merge separately from
/// the lines, so a change of all line ends is not an edit of any line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) encoding: Encoding,
    has_mark: bool,
    ends: Ends,
    /// The last line has no end.
    pub(crate) is_open: bool,
}

/// Returns the side that changed. If both did, returns the lower value, so that all devices choose
/// the same.
pub(crate) fn changed<T: PartialEq + Ord>(base: &T, left: T, right: T) -> T {
    if left == *base {
        right
    } else if right == *base {
        left
    } else {
        left.min(right)
    }
}

impl Frame {
    /// Finds the frame of a text. Also returns the text without its byte order mark.
    pub(crate) fn of(text: &[u8]) -> Result<(Self, &[u8]), MergeError> {
        let marks: [(&[u8], Encoding); 3] = [
            (b"\xef\xbb\xbf", Encoding::Bytes),
            (b"\xff\xfe", Encoding::Utf16Le),
            (b"\xfe\xff", Encoding::Utf16Be),
        ];
        let marked = marks.iter().find_map(|(mark, encoding)| Some((*encoding, text.strip_prefix(*mark)?)));
        let (encoding, body) = marked.unwrap_or((Encoding::Bytes, text));
        if body.len() % encoding.width() != 0
            || body.chunks_exact(encoding.width()).any(|c| encoding.is(c, 0))
        {
            return Err(MergeError::NotText);
        }
        let (mut ends, mut is_open) = (Ends::None, false);
        for line in encoding.lines(body) {
            let here = match encoding.end_of(line) {
                0 => Ends::None,
                length if length == encoding.width() => Ends::Lf,
                _ => Ends::CrLf,
            };
            is_open = here == Ends::None;
            ends = if is_open || ends == here {
                ends
            } else if ends == Ends::None {
                here
            } else {
                Ends::Mixed
            };
        }
        Ok((Self { encoding, has_mark: marked.is_some(), ends, is_open }, body))
    }

    /// The frame of the merged text.
    pub(crate) fn merge(base: Self, left: Self, right: Self) -> Result<Self, MergeError> {
        if left.encoding != base.encoding || right.encoding != base.encoding {
            return Err(MergeError::Encodings);
        }
        let known = |ends| if ends == Ends::None { base.ends } else { ends };
        Ok(Self {
            encoding: base.encoding,
            has_mark: changed(&base.has_mark, left.has_mark, right.has_mark),
            ends: changed(&base.ends, known(left.ends), known(right.ends)),
            is_open: changed(&base.is_open, left.is_open, right.is_open),
        })
    }

    /// The body of a text, with the line ends of this frame, also after the last line.
    pub(crate) fn fit<'a>(&self, own: Self, body: &'a [u8]) -> Cow<'a, [u8]> {
        let is_fitting = own.ends == self.ends || own.ends == Ends::None || self.ends == Ends::Mixed;
        if is_fitting && !own.is_open {
            return Cow::Borrowed(body);
        }
        let mut fitted = Vec::with_capacity(body.len() + 4);
        for line in self.encoding.lines(body) {
            let end = self.encoding.end_of(line);
            if end > 0 && is_fitting {
                fitted.extend_from_slice(line);
            } else {
                fitted.extend_from_slice(line.get(..line.len() - end).unwrap_or_default());
                self.end_line(&mut fitted);
            }
        }
        Cow::Owned(fitted)
    }

    /// Ends a line in the same way as the others of the text.
    pub(crate) fn end_line(&self, text: &mut Vec<u8>) {
        let is_long = matches!(self.ends, Ends::CrLf | Ends::Mixed);
        self.encoding.write(if is_long { "\r\n" } else { "\n" }, text);
    }

    /// Turns lines that all have an end into a file, with the byte order mark and last newline of
    /// this frame.
    pub(crate) fn close(&self, mut lines: Vec<u8>) -> Vec<u8> {
        if self.is_open {
            let last = self.encoding.lines(&lines).last().unwrap_or_default();
            let length = match self.ends {
                Ends::CrLf | Ends::Mixed => self.encoding.end_of(last),
                Ends::None | Ends::Lf => self.encoding.end_of(last).min(self.encoding.width()),
            };
            lines.truncate(lines.len() - length);
        }
        if self.has_mark {
            let mut mark = Vec::with_capacity(lines.len() + 3);
            self.encoding.write("\u{feff}", &mut mark);
            lines.splice(0..0, mark);
        }
        lines
    }
}

impl Encoding {
    fn width(self) -> usize {
        if self == Self::Bytes { 1 } else { 2 }
    }

    /// Whether a code unit is this ASCII character.
    fn is(self, unit: &[u8], character: u8) -> bool {
        match self {
            Self::Bytes => unit == [character],
            Self::Utf16Le => unit == [character, 0],
            Self::Utf16Be => unit == [0, character],
        }
    }

    /// The lines with their ends.
    pub(crate) fn lines(self, text: &[u8]) -> impl Iterator<Item = &[u8]> {
        let mut rest = text;
        core::iter::from_fn(move || {
            let newline = match self {
                Self::Bytes => rest.iter().position(|byte| *byte == b'\n'),
                _ => rest.as_chunks::<2>().0.iter().position(|unit| self.is(unit, b'\n')),
            };
            let length = newline.map_or(rest.len(), |at| (at + 1) * self.width());
            let (line, after) = rest.split_at_checked(length).filter(|(line, _)| !line.is_empty())?;
            rest = after;
            Some(line)
        })
    }

    /// The length of this line's end, in bytes.
    fn end_of(self, line: &[u8]) -> usize {
        let mut units = line.rchunks_exact(self.width());
        match (units.next(), units.next()) {
            (Some(last), _) if !self.is(last, b'\n') => 0,
            (Some(_), Some(before)) if self.is(before, b'\r') => 2 * self.width(),
            (Some(_), _) => self.width(),
            (None, _) => 0,
        }
    }

    pub(crate) fn write(self, text: &str, out: &mut Vec<u8>) {
        match self {
            Self::Bytes => out.extend_from_slice(text.as_bytes()),
            Self::Utf16Le => out.extend(text.encode_utf16().flat_map(u16::to_le_bytes)),
            Self::Utf16Be => out.extend(text.encode_utf16().flat_map(u16::to_be_bytes)),
        }
    }

    /// Decodes text to show it. Bytes that are not UTF-8 are shown as Latin-1.
    pub(crate) fn read(self, text: &[u8]) -> String {
        let units = |from: fn([u8; 2]) -> u16| {
            let units = text.as_chunks::<2>().0.iter().copied().map(from);
            char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
        };
        match self {
            Self::Bytes => match str::from_utf8(text) {
                Ok(text) => text.into(),
                Err(_) => text.iter().copied().map(char::from).collect(),
            },
            Self::Utf16Le => units(u16::from_le_bytes),
            Self::Utf16Be => units(u16::from_be_bytes),
        }
    }
}
