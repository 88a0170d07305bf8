//! Merges edits of a note that touch, but do not change the same line.

use alloc::{collections::BTreeSet, vec::Vec};

use crate::diff::Hunk;

type Lines<'a> = &'a [&'a [u8]];

/// Replaces the lines of the base from `start` to `end`. Edits sort in the order of the result.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Edit<'a> {
    start: usize,
    end: usize,
    lines: Lines<'a>,
}

/// Applies the hunks of both sides to `base`. `None` if they change a line in different ways.
pub(crate) fn weave(base: Lines<'_>, sides: [(Lines<'_>, Vec<Hunk>); 2]) -> Option<Vec<u8>> {
    let [left, right] = sides.map(|(lines, hunks)| edits(lines, &hunks));
    if may_repeat(&left, &right) || may_repeat(&right, &left) {
        return None;
    }
    let (mut woven, mut at) = (Vec::<&[u8]>::new(), 0);
    let mut edits = left.union(&right).peekable();
    while let Some(edit) = edits.next() {
        // There is no such range if this edit overlaps the one before it.
        woven.extend(base.get(at..edit.start)?);
        at = edit.end;
        match edits.next_if(|next| next.end == edit.start) {
            Some(next) => woven.extend(both_insertions(edit.lines, next.lines).into_iter().flatten()),
            None => woven.extend(edit.lines),
        }
    }
    woven.extend(base.get(at..)?);
    Some(woven.concat())
}

/// A hunk that keeps the number of lines is one edit for each line.
fn edits<'a>(lines: Lines<'a>, hunks: &[Hunk]) -> BTreeSet<Edit<'a>> {
    let mut edits = Vec::new();
    for Hunk { old, new } in hunks {
        let lines = lines.get(new.clone()).unwrap_or_default();
        if old.len() == new.len() {
            let each = old.clone().zip(lines.chunks(1));
            edits.extend(each.map(|(start, lines)| Edit { start, end: start + 1, lines }));
        } else {
            edits.push(Edit { start: old.start, end: old.end, lines });
        }
    }
    edits.into_iter().collect()
}

/// Whether one side inserts a line that the other side has in a replacement. Both probably made the
/// same edit, which must not be there twice.
fn may_repeat(one: &BTreeSet<Edit<'_>>, other: &BTreeSet<Edit<'_>>) -> bool {
    let insertions = one.difference(other).filter(|edit| edit.start == edit.end);
    let inserted: BTreeSet<_> =
        insertions.flat_map(|edit| edit.lines).filter(|line| has_words(line)).collect();
    let replacements = other.difference(one).filter(|edit| edit.start < edit.end);
    replacements.flat_map(|edit| edit.lines).any(|line| inserted.contains(line))
}

/// Returns the lines that stay of two insertions at one place. Each stays in one piece. A common
/// beginning, such as a heading, counts once, but each keeps its separators and blocks of code.
fn both_insertions<'a>(first: Lines<'a>, second: Lines<'a>) -> [Lines<'a>; 2] {
    for (part, whole) in [(first, second), (second, first)] {
        let mut rest = whole.iter();
        if part.iter().all(|line| rest.any(|other| other == line)) {
            return [whole, &[]];
        }
    }
    let is_fence = |line: &[u8]| matches!(line.trim_ascii_start().first_chunk(), Some(b"```" | b"~~~"));
    let common = first.iter().zip(second).take_while(|(a, b)| a == b && !is_fence(a)).count();
    let skipped = first.iter().take(common).rposition(|line| has_words(line)).map_or(0, |at| at + 1);
    [first, second.get(skipped..).unwrap_or_default()]
}

fn has_words(line: &[u8]) -> bool {
    line.iter().any(|byte| byte.is_ascii_alphanumeric() || !byte.is_ascii())
}
