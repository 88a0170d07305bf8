//! The edits between two sequences or texts. Documents and `three_way` share one search.

mod numbers;
mod search;
mod text;

use alloc::{collections::BTreeMap, vec::Vec};
use core::ops::Range;

pub(crate) use numbers::Numbers;
pub(crate) use search::Search;
pub(crate) use text::splices;

/// Replaces a range of the old items by a range of the new ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hunk {
    pub(crate) old: Range<usize>,
    pub(crate) new: Range<usize>,
}

/// Returns the hunks that turn `old` into `new`, in order.
pub(crate) fn diff<T: Ord>(old: &[T], new: &[T]) -> Vec<Hunk> {
    let (head, middles) = middles(old, new);
    let mut numbers = BTreeMap::new();
    let mut number = |item| {
        let next = numbers.len() as u32;
        *numbers.entry(item).or_insert(next)
    };
    let [old, new] = middles.map(|items| items.iter().map(&mut number).collect::<Vec<_>>());
    Search::new(numbers.len()).hunks(&old, &new).iter().map(|hunk| hunk.shifted(head)).collect()
}

/// Does the same as [`diff`] for items that have a text, and is faster for them.
pub(crate) fn diff_by_text<T: PartialEq>(
    search: &mut Search,
    old: &[T],
    new: &[T],
    text: fn(&T) -> &str,
) -> Vec<Hunk> {
    let (head, middles) = middles(old, new);
    let mut numbers = Numbers::new(middles.iter().map(|items| items.len()).sum());
    let mut number = |item| numbers.number(text(item).as_bytes());
    let [old, new] = middles.map(|items| items.iter().map(&mut number).collect::<Vec<_>>());
    search.allow(numbers.count());
    search.hunks(&old, &new).iter().map(|hunk| hunk.shifted(head)).collect()
}

/// Returns the lengths of the common prefix, and of the common suffix of the rest.
pub(crate) fn equal_ends<T: PartialEq>(old: &[T], new: &[T]) -> (usize, usize) {
    let head = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let rests = old.iter().skip(head).rev().zip(new.iter().skip(head).rev());
    (head, rests.take_while(|(a, b)| a == b).count())
}

/// Returns the length of the common prefix, and the items between the equal ends.
fn middles<'a, T: PartialEq>(old: &'a [T], new: &'a [T]) -> (usize, [&'a [T]; 2]) {
    let (head, tail) = equal_ends(old, new);
    (head, [old, new].map(|items| items.get(head..items.len() - tail).unwrap_or_default()))
}
