//! The difference of two texts, for people.

use alloc::{string::String, vec::Vec};
use core::{fmt, ops::Range};

use super::{MAX_LINES, MAX_SIZE, MergeError, lines::Frame};
use crate::diff::{Numbers, Search};

/// Unchanged lines that are shown around changed ones.
const CONTEXT: usize = 3;

/// Changed lines with a few unchanged ones around them. Prints as a hunk of a unified diff.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The range of lines in the old text, counted from 0.
    pub old: Range<usize>,
    /// The range of lines in the new text, counted from 0.
    pub new: Range<usize>,
    /// The lines in the order of a unified diff, with their ends.
    pub lines: Vec<(Edit, String)>,
}

/// Which of the two texts has a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    /// It is in both texts.
    Same,
    /// It is only in the old text.
    Removed,
    /// It is only in the new text.
    Added,
}

/// The difference of two texts. Each may have any encoding that [`text`](super::text) accepts.
///
/// # Errors
/// [`MergeError::TooLarge`] and [`MergeError::NotText`], as for [`text`](super::text).
pub fn diff(old: &[u8], new: &[u8]) -> Result<Vec<Change>, MergeError> {
    if old.len().max(new.len()) > MAX_SIZE {
        return Err(MergeError::TooLarge);
    }
    let read = |text| Frame::of(text).map(|(frame, body)| frame.encoding.read(body));
    let (old, new) = (read(old)?, read(new)?);
    let [old, new] = [&old, &new].map(|text| text.split_inclusive('\n').collect::<Vec<&str>>());
    if old.len().max(new.len()) > MAX_LINES {
        return Err(MergeError::TooLarge);
    }
    let mut numbers = Numbers::new(old.len() + new.len());
    let [a, b] =
        [&old, &new].map(|lines| numbers.of(&lines.iter().map(|line| line.as_bytes()).collect::<Vec<_>>()));
    let mut changes: Vec<Change> = Vec::new();
    let show = |change: &mut Change, edit, lines: &[&str], range: Range<usize>| {
        let lines = lines.get(range).unwrap_or_default();
        change.lines.extend(lines.iter().map(|line| (edit, String::from(*line))));
    };
    for hunk in Search::new(numbers.count()).hunks(&a, &b) {
        let mut change = match changes.pop() {
            Some(last) if hunk.old.start <= last.old.end + 2 * CONTEXT => last,
            last => {
                changes.extend(last);
                let before = hunk.old.start.min(CONTEXT);
                let (old, new) = (hunk.old.start - before, hunk.new.start - before);
                Change { old: old..old, new: new..new, lines: Vec::new() }
            }
        };
        let between = change.old.end..hunk.old.start;
        show(&mut change, Edit::Same, &old, between);
        show(&mut change, Edit::Removed, &old, hunk.old.clone());
        show(&mut change, Edit::Added, &new, hunk.new.clone());
        (change.old.end, change.new.end) = (hunk.old.end, hunk.new.end);
        changes.push(change);
    }
    let starts: Vec<usize> =
        changes.iter().skip(1).map(|change| change.old.start).chain([old.len()]).collect();
    for (change, next) in changes.iter_mut().zip(starts) {
        let after = CONTEXT.min(next - change.old.end);
        let rest = change.old.end..change.old.end + after;
        show(change, Edit::Same, &old, rest);
        (change.old.end, change.new.end) = (change.old.end + after, change.new.end + after);
    }
    Ok(changes)
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An empty range is named by the line before it.
        let start = |range: &Range<usize>| range.start + usize::from(!range.is_empty());
        let (old, new) = (&self.old, &self.new);
        writeln!(f, "@@ -{},{} +{},{} @@", start(old), old.len(), start(new), new.len())?;
        for (edit, line) in &self.lines {
            let sign = match edit {
                Edit::Same => ' ',
                Edit::Removed => '-',
                Edit::Added => '+',
            };
            match line.strip_suffix('\n') {
                Some(line) => writeln!(f, "{sign}{line}")?,
                None => writeln!(f, "{sign}{line}\n\\ No newline at end of file")?,
            }
        }
        Ok(())
    }
}
