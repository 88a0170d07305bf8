//! The guesses of [`Document::merge_json`](crate::Document::merge_json), for programs that make the edits themselves.

use alloc::{vec, vec::Vec};
use core::ops::Range;

pub use crate::identity::Origin;
use crate::{
    diff::{self, Search, diff_by_text, equal_ends},
    identity::{self, Key},
    json::{Json, Part},
};

/// Returns the splices that turn one text into another (CRDT-32). Each has a range of characters, and applies
/// after those before it.
pub fn splices<'a>(old: &'a str, new: &'a str) -> Vec<(Range<usize>, &'a str)> {
    let mut splices = Vec::new();
    for (range, text) in diff::splices(old, new).into_iter().rev() {
        // A new word goes inside the old one. What others type next to it then keeps its side.
        let inside = range.start + usize::from(range.len() > 1 && !text.is_empty());
        splices.push((inside..range.end, text));
        splices.extend((range.start < inside).then_some((range.start..inside, "")));
    }
    splices
}

/// Returns where each item of the array `new` comes from in the array `old` (CRDT-29).
pub fn origins(old: &Json, new: &Json) -> Vec<Origin> {
    let [old, new] = [old, new].map(|it| {
        Vec::from_iter(it.as_str().starts_with('[').then(|| it.part().entries()).into_iter().flatten())
    });
    origins_of_parts(&old, &new)
}

pub(crate) fn origins_of_parts(old: &[Part<'_>], new: &[Part<'_>]) -> Vec<Origin> {
    let hunks = || diff_by_text(&mut Search::new(0), old, new, |part| part.0);
    identity::origins(&Key::choose(&[old, new]), old, new, equal_ends(old, new), hunks)
}

/// Marks the elements that stay in place, so that the fewest move: the longest increasing
/// subsequence. `pairs` has the old index of each new element.
pub fn staying(pairs: &[Option<usize>]) -> Vec<bool> {
    // For each length, the subsequence with the lowest end: that end, and its position.
    let mut ends: Vec<(usize, usize)> = Vec::new();
    let mut before: Vec<Option<usize>> = vec![None; pairs.len()];
    for (at, old) in pairs.iter().enumerate() {
        let Some(old) = old else { continue };
        let length = ends.partition_point(|(end, _)| end < old);
        let previous = length.checked_sub(1).and_then(|last| ends.get(last)).map(|end| end.1);
        before.get_mut(at).into_iter().for_each(|before| *before = previous);
        match ends.get_mut(length) {
            Some(end) => *end = (*old, at),
            None => ends.push((*old, at)),
        }
    }
    let mut stays = vec![false; pairs.len()];
    let mut at = ends.last().map(|end| end.1);
    while let Some(item) = at {
        stays.get_mut(item).into_iter().for_each(|stays| *stays = true);
        at = before.get(item).copied().flatten();
    }
    stays
}
