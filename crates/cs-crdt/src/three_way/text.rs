//! Merging text line by line, like `diff3` (Khanna, Kunal, Pierce 2007).

use alloc::{borrow::Cow, vec::Vec};
use core::{iter::Peekable, ops::Range};

use super::{
    Conflict, MAX_LINES, MAX_SIZE, MergeError, Merged, Place,
    lines::{Encoding, Frame},
    merged::{Open, Part},
    weave::weave,
};
use crate::diff::{Hunk, Numbers, Search};

/// Maximum depth of the recursion that merges the rest of a region again.
const LEVELS_MAX: usize = 8;

/// Merges two versions of a text that both come from `base`.
///
/// Edits of different places merge, and equal edits count once. Edits that overlap or touch are a
/// conflict. Two insertions at one place merge if one of them begins or ends with all lines of the
/// other. Swapping the sides gives the same bytes.
///
/// The encoding stays: UTF-8, UTF-16 with a byte order mark, or anything in which `\n` is a byte of
/// its own. Line ends, the byte order mark and a missing last newline merge separately from the
/// lines. So one device may change all line ends while another one edits lines.
///
/// Versions of 4 MiB take 100 MB. They take 0.15 s if few lines differ, and about 1 s at most.
///
/// # Errors
/// Nothing was merged. [`MergeError::TooLarge`] above [`MAX_SIZE`] or [`MAX_LINES`],
/// [`MergeError::NotText`] for a text with a zero character, [`MergeError::Encodings`] if one was
/// stored in another encoding. If only one side changed, that side is the result without any check.
pub fn text(base: &[u8], left: &[u8], right: &[u8]) -> Result<Merged, MergeError> {
    by_lines(base, left, right, Touching::Conflict)
}

/// Merges two versions of prose, a list, a table or a log, whose lines stand for themselves.
///
/// All that [`text`] merges gives the same bytes here. In addition, edits of neighbouring lines
/// merge. If both sides inserted lines at one place, both insertions stay. The one that sorts first
/// comes first.
///
/// ```
/// let merged = cs_crdt::three_way::notes(b"milk\n", b"milk\ntea\n", b"milk\neggs\n")?;
/// assert_eq!(merged.bytes().unwrap(), b"milk\neggs\ntea\n");
/// # Ok::<(), cs_crdt::three_way::MergeError>(())
/// ```
///
/// # Errors
/// As for [`text`].
pub fn notes(base: &[u8], left: &[u8], right: &[u8]) -> Result<Merged, MergeError> {
    by_lines(base, left, right, Touching::Merge)
}

/// What becomes of edits that touch and do not overlap.
#[derive(Clone, Copy, PartialEq)]
enum Touching {
    Conflict,
    Merge,
}

fn by_lines(base: &[u8], left: &[u8], right: &[u8], touching: Touching) -> Result<Merged, MergeError> {
    if left == right || right == base {
        return Ok(Merged::whole(left));
    }
    if left == base {
        return Ok(Merged::whole(right));
    }
    let versions = [base, left, right];
    if versions.iter().any(|text| text.len() > MAX_SIZE) {
        return Err(MergeError::TooLarge);
    }
    let [base, left, right] = versions.map(Frame::of);
    let ((base_frame, base), (left_frame, left), (right_frame, right)) = (base?, left?, right?);
    let frame = Frame::merge(base_frame, left_frame, right_frame)?;
    let bodies = [frame.fit(base_frame, base), frame.fit(left_frame, left), frame.fit(right_frame, right)];
    let lines = bodies.each_ref().map(|body: &Cow<'_, [u8]>| frame.encoding.lines(body).collect::<Vec<_>>());
    if lines.iter().any(|lines| lines.len() > MAX_LINES) {
        return Err(MergeError::TooLarge);
    }
    let mut numbers = Numbers::new(lines.iter().map(Vec::len).sum());
    let [base, left, right] = lines.map(|lines| Version { numbers: numbers.of(&lines), lines });
    let whole = Region { base: 0..base.lines.len(), left: 0..left.lines.len(), right: 0..right.lines.len() };
    let (encoding, searches) = (frame.encoding, [(); 2].map(|()| Search::new(numbers.count())));
    let mut merge =
        Merge { encoding, touching, searches, base, left, right, same: Vec::new(), parts: Vec::new() };
    merge.region(&whole, 0);
    merge.end_same();
    Ok(Merged::new(merge.parts, Some(frame)))
}

struct Version<'a> {
    lines: Vec<&'a [u8]>,
    /// Equal lines have equal numbers, in all versions.
    numbers: Vec<u32>,
}

impl Version<'_> {
    fn numbers(&self, range: &Range<usize>) -> &[u32] {
        self.numbers.get(range.clone()).unwrap_or_default()
    }

    fn lines(&self, range: &Range<usize>) -> &[&[u8]] {
        self.lines.get(range.clone()).unwrap_or_default()
    }

    fn bytes(&self, range: &Range<usize>) -> Vec<u8> {
        self.lines(range).concat()
    }
}

/// Lines of each version that belong together.
#[derive(Clone)]
struct Region {
    base: Range<usize>,
    left: Range<usize>,
    right: Range<usize>,
}

/// The side that changed a region.
#[derive(Clone, Copy, PartialEq)]
enum By {
    Left,
    Right,
    Both,
}

struct Merge<'a> {
    encoding: Encoding,
    touching: Touching,
    searches: [Search; 2],
    base: Version<'a>,
    left: Version<'a>,
    right: Version<'a>,
    /// Merged lines that are not in `parts` yet.
    same: Vec<u8>,
    parts: Vec<Part>,
}

/// The remaining hunks of one side, and where the last one ended in both texts.
struct Side<'h> {
    hunks: Peekable<core::slice::Iter<'h, Hunk>>,
    text: &'h [u32],
    old: usize,
    new: usize,
}

impl<'h> Side<'h> {
    fn next_start(&mut self) -> Option<usize> {
        self.hunks.peek().map(|hunk| hunk.old.start)
    }

    /// Takes the next hunk if it begins at `end` of the base or before, and returns its end.
    ///
    /// Also takes a later insertion that could as well be at `end`, if the other side has the same
    /// lines there. The result would otherwise have these lines twice. For such an insertion, also
    /// returns where the lines begin in the other text.
    fn take(&mut self, end: usize, base: &[u32], other: &[u32]) -> Option<(usize, Option<usize>)> {
        let hunk = self.hunks.peek()?;
        let same = || {
            let between = base.get(end..hunk.old.start).filter(|_| hunk.old.is_empty())?;
            let rest = self.text.get(hunk.new.clone())?.strip_suffix(between)?;
            Some(other.strip_suffix(rest)?.strip_suffix(between)?.len())
        };
        let same = if hunk.old.start > end { Some(same()?) } else { None };
        (self.old, self.new) = (hunk.old.end, hunk.new.end);
        self.hunks.next();
        Some((self.old, same))
    }

    /// The index in this side for an index of the base that is in no hunk.
    fn place(&self, old: usize) -> usize {
        self.new + (old - self.old)
    }

    fn here(&self, old: usize) -> Range<usize> {
        self.place(old)..self.place(old)
    }

    /// The text of this side up to that index.
    fn until(&self, old: usize) -> &'h [u32] {
        self.text.get(..self.place(old)).unwrap_or_default()
    }
}

impl Merge<'_> {
    /// Merges a region. Recursion is bounded by `LEVELS_MAX`.
    fn region(&mut self, region: &Region, level: usize) {
        let mut at = region.base.start;
        let within =
            |part: &Range<usize>, whole: &Range<usize>| part.start + whole.start..part.end + whole.start;
        for (part, by) in self.changes(region) {
            let changed = Region {
                base: within(&part.base, &region.base),
                left: within(&part.left, &region.left),
                right: within(&part.right, &region.right),
            };
            self.same.extend(self.base.bytes(&(at..changed.base.start)));
            at = changed.base.end;
            match by {
                By::Left => self.same.extend(self.left.bytes(&changed.left)),
                By::Right => self.same.extend(self.right.bytes(&changed.right)),
                By::Both if level == 0 && self.touching == Touching::Merge => self.both_in_notes(&changed),
                By::Both => self.both(changed, level),
            }
        }
        self.same.extend(self.base.bytes(&(at..region.base.end)));
    }

    /// The changes in a region, in order, with ranges that count from its start. Hunks that touch
    /// are one change.
    fn changes(&mut self, region: &Region) -> Vec<(Region, By)> {
        let scripts = self.scripts(region);
        let old = self.base.numbers(&region.base);
        let sides = [self.left.numbers(&region.left), self.right.numbers(&region.right)];
        let mut left = Side { hunks: scripts[0].iter().peekable(), text: sides[0], old: 0, new: 0 };
        let mut right = Side { hunks: scripts[1].iter().peekable(), text: sides[1], old: 0, new: 0 };
        let mut changes: Vec<(Region, By)> = Vec::new();
        while let Some(start) = left.next_start().into_iter().chain(right.next_start()).min() {
            let mut from = Region { base: start..start, left: left.here(start), right: right.here(start) };
            let (mut end, mut by) = (start, None);
            loop {
                // Takes the first hunk of both sides, so that the result does not depend on which
                // side is left.
                let starts = (left.next_start(), right.next_start());
                let is_left = starts.1.is_none_or(|right| starts.0.is_some_and(|left| left <= right));
                let (taken, side, other) = if is_left {
                    (left.take(end, old, right.until(end)), By::Left, from.right.start)
                } else {
                    (right.take(end, old, left.until(end)), By::Right, from.left.start)
                };
                let (taken, side, other) = match taken {
                    None if is_left && starts.0 == starts.1 => {
                        (right.take(end, old, left.until(end)), By::Right, from.left.start)
                    }
                    _ => (taken, side, other),
                };
                let Some((hunk_end, same)) = taken else { break };
                let same = same.map(|same| same < other);
                end = end.max(hunk_end);
                by = if by.is_none_or(|by| by == side) { Some(side) } else { Some(By::Both) };
                if same == Some(true)
                    && let Some((before, _)) = changes.pop()
                {
                    (from, by) = (before, Some(By::Both));
                }
            }
            let until = |from: Range<usize>, end: usize| from.start..end;
            let changed = Region {
                base: until(from.base, end),
                left: until(from.left, left.place(end)),
                right: until(from.right, right.place(end)),
            };
            changes.extend(by.map(|by| (changed, by)));
        }
        changes
    }

    /// The hunks of each side in a region.
    fn scripts(&mut self, region: &Region) -> [Vec<Hunk>; 2] {
        let (old, [left, right]) = (self.base.numbers(&region.base), &mut self.searches);
        [
            left.hunks(old, self.left.numbers(&region.left)),
            right.hunks(old, self.right.numbers(&region.right)),
        ]
    }

    /// Does the same as `both`. If that finds a conflict, tries to keep the edits of both sides.
    fn both_in_notes(&mut self, region: &Region) {
        self.end_same();
        let before = self.parts.len();
        self.both(region.clone(), 0);
        if self.parts.len() == before {
            return;
        }
        let [left, right] = self.scripts(region);
        let sides = [(self.left.lines(&region.left), left), (self.right.lines(&region.right), right)];
        if let Some(woven) = weave(self.base.lines(&region.base), sides) {
            self.parts.truncate(before);
            self.same = woven;
        }
    }

    /// Both sides changed these lines. Equal lines of both at the start or at the end count once,
    /// and the rest is merged again.
    fn both(&mut self, Region { mut base, mut left, mut right }: Region, level: usize) {
        let (old, mine, theirs) =
            (self.base.numbers(&base), self.left.numbers(&left), self.right.numbers(&right));
        let head = mine.iter().zip(theirs).take_while(|(a, b)| a == b).count();
        let rest = mine.len().min(theirs.len()) - head;
        let tail = mine.iter().rev().zip(theirs.iter().rev()).take(rest).take_while(|(a, b)| a == b).count();
        // The base may end with some of these lines too.
        base.end -= old.iter().rev().zip(mine.iter().rev()).take(tail).take_while(|(a, b)| a == b).count();
        self.same.extend(self.left.bytes(&(left.start..left.start + head)));
        let after = left.end - tail..left.end;
        (left.start, right.start) = (left.start + head, right.start + head);
        (left.end, right.end) = (left.end - tail, right.end - tail);
        if !left.is_empty() || !right.is_empty() {
            let rest = Region { base, left, right };
            if head + tail > 0 && level < LEVELS_MAX {
                self.region(&rest, level + 1);
            } else {
                self.open(rest);
            }
        }
        self.same.extend(self.left.bytes(&after));
    }

    fn open(&mut self, Region { base, left, right }: Region) {
        let (mine, theirs) = (self.left.bytes(&left), self.right.bytes(&right));
        let conflict = Conflict {
            base: self.encoding.read(&self.base.bytes(&base)),
            left: self.encoding.read(&mine),
            right: self.encoding.read(&theirs),
            place: Place::Lines { base, left, right },
        };
        self.end_same();
        self.parts.push(Part::Open(Open { conflict, entry: None, left: mine, right: theirs }));
    }

    fn end_same(&mut self) {
        self.parts.push(Part::Same(core::mem::take(&mut self.same)));
    }
}
