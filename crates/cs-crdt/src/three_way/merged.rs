//! The result of a merge, and how its conflicts are settled.

use alloc::{format, string::String, vec::Vec};
use core::{fmt, ops::Range};

use super::{MergeError, lines::Frame};
use crate::diff::{Numbers, Search};

/// A merged file. Places that both sides changed differently are conflicts until they are settled.
#[derive(Clone, Debug)]
pub struct Merged {
    parts: Vec<Part>,
    /// Encoding and line ends, if the file was merged as text.
    frame: Option<Frame>,
}

/// A place that both sides changed, each in its own way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The lines of a text, or the pointer to a JSON value.
    pub place: Place,
    /// The text of the common version there, for people to read. Like `left` and `right`, it is
    /// empty if the version has nothing there.
    pub base: String,
    /// The text of the left side there.
    pub left: String,
    /// The text of the right side there.
    pub right: String,
}

/// Where a conflict is.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Place {
    /// Lines, counted from 0, in each version.
    Lines {
        /// The lines in the common version.
        base: Range<usize>,
        /// The lines in the left version.
        left: Range<usize>,
        /// The lines in the right version.
        right: Range<usize>,
    },
    /// A JSON pointer (RFC 6901) into the left version, or into the right one if the left has
    /// nothing there.
    Pointer(String),
}

/// Counts lines from 1: `line 3`, `lines 3 to 5` of the left version, or the pointer.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lines { left, .. } if left.len() > 1 => {
                write!(f, "lines {} to {}", left.start + 1, left.end)
            }
            Self::Lines { left, .. } => write!(f, "line {}", left.start + 1),
            Self::Pointer(pointer) if pointer.is_empty() => f.write_str("the whole value"),
            Self::Pointer(pointer) => f.write_str(pointer),
        }
    }
}

/// The part of a conflict that stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// The left side: `mine`, if the caller's own version is on the left.
    Left,
    /// The right side: the other device's, if the caller's own version is on the left.
    Right,
    /// The lines of the left side, then those of the right. Refused for JSON, where a place has one
    /// value.
    Both,
}

#[derive(Clone, Debug)]
pub(crate) enum Part {
    /// Text on which both sides agree, or that only one side changed.
    Same(Vec<u8>),
    /// Begins an entry of a list or an object that may become the first one. Holds two forms of the
    /// space before it: for a first entry, and for a later one.
    Entry(Vec<u8>, Vec<u8>),
    Open(Open),
}

/// A conflict with the bytes that would settle it.
#[derive(Clone, Debug)]
pub(crate) struct Open {
    pub(crate) conflict: Conflict,
    /// For an entry that one side removed, the space before it, as in [`Part::Entry`]. It is
    /// written only if the entry stays.
    pub(crate) entry: Option<(Vec<u8>, Vec<u8>)>,
    pub(crate) left: Vec<u8>,
    pub(crate) right: Vec<u8>,
}

impl Merged {
    pub(crate) fn new(parts: Vec<Part>, frame: Option<Frame>) -> Self {
        Self { parts, frame }
    }

    /// A file that needs no merge.
    pub(crate) fn whole(bytes: &[u8]) -> Self {
        Self { parts: Vec::from([Part::Same(bytes.into())]), frame: None }
    }

    /// The merged file, if it has no conflicts.
    #[must_use]
    pub fn bytes(&self) -> Option<Vec<u8>> {
        if self.conflicts().next().is_some() { None } else { self.settle(|_| Keep::Left).ok() }
    }

    /// The conflicts, in the order of the file.
    pub fn conflicts(&self) -> impl Iterator<Item = &Conflict> {
        self.parts.iter().filter_map(|part| match part {
            Part::Open(open) => Some(&open.conflict),
            _ => None,
        })
    }

    /// The file with each conflict settled as `choose` decides. Changes of only one side are always
    /// in it.
    ///
    /// # Errors
    /// [`MergeError::OneValue`] if `choose` returns [`Keep::Both`] for a JSON file.
    pub fn settle(&self, mut choose: impl FnMut(&Conflict) -> Keep) -> Result<Vec<u8>, MergeError> {
        let mut out = Vec::new();
        for part in &self.parts {
            match part {
                Part::Same(bytes) => out.extend_from_slice(bytes),
                Part::Entry(first, next) => begin_entry(&mut out, first, next),
                Part::Open(open) => {
                    let (left, right): (&[u8], &[u8]) = match choose(&open.conflict) {
                        Keep::Left => (&open.left, &[]),
                        Keep::Right => (&[], &open.right),
                        Keep::Both if self.frame.is_some() => (&open.left, &open.right),
                        Keep::Both => return Err(MergeError::OneValue),
                    };
                    if let Some((first, next)) = &open.entry
                        && left.len() + right.len() > 0
                    {
                        begin_entry(&mut out, first, next);
                    }
                    out.extend_from_slice(left);
                    out.extend_from_slice(right);
                }
            }
        }
        Ok(match self.frame {
            Some(frame) => frame.close(out),
            None => out,
        })
    }

    /// The file with both sides of every conflict between markers as Git writes them, for an
    /// editor.
    #[must_use]
    pub fn with_markers(&self, left_name: &str, right_name: &str) -> Vec<u8> {
        let [left, right] = [Keep::Left, Keep::Right].map(|keep| self.settle(|_| keep).unwrap_or_default());
        let (Ok((frame, left)), Ok((other, right))) = (Frame::of(&left), Frame::of(&right)) else {
            return left;
        };
        let (left, right) = (frame.fit(frame, left), frame.fit(other, right));
        let [left, right] = [&left, &right].map(|body| frame.encoding.lines(body).collect::<Vec<_>>());
        let mut numbers = Numbers::new(left.len() + right.len());
        let (old, new) = (numbers.of(&left), numbers.of(&right));
        let mut out = Vec::new();
        let mut add =
            |lines: Option<&[&[u8]]>| out.extend(lines.unwrap_or_default().iter().copied().flatten());
        let marker = |text: &str| {
            let mut line = Vec::new();
            frame.encoding.write(text, &mut line);
            frame.end_line(&mut line);
            line
        };
        let markers = [format!("<<<<<<< {left_name}"), "=======".into(), format!(">>>>>>> {right_name}")];
        let [begin, between, end] = markers.map(|text| marker(&text));
        let mut at = 0;
        for hunk in Search::new(numbers.count()).hunks(&old, &new) {
            add(left.get(at..hunk.old.start));
            add(Some(&[&begin]));
            add(left.get(hunk.old.clone()));
            add(Some(&[&between]));
            add(right.get(hunk.new));
            add(Some(&[&end]));
            at = hunk.old.end;
        }
        add(left.get(at..));
        // A marker is a whole line, also at the end.
        let mut whole = frame;
        whole.is_open &= at < left.len();
        whole.close(out)
    }
}

/// A comma goes before every entry but the first. No value ends with an opening bracket, so the
/// text before an entry shows whether it is the first.
fn begin_entry(out: &mut Vec<u8>, first: &[u8], next: &[u8]) {
    let is_first = matches!(out.trim_ascii_end().last(), Some(b'{' | b'['));
    if !is_first {
        out.push(b',');
    }
    out.extend_from_slice(if is_first { first } else { next });
}
