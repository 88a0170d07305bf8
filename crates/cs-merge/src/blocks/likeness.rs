//! Judges by their texts whether one line is an edit of another.

/// Only this many characters of a line are compared. One long line may be compared many times.
const CHARS_MAX: usize = 200;

/// How much the words of two lines agree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Likeness {
    Equal,
    /// One line has all words of the other in their order, as after a tick or with a new parameter.
    Extended,
    /// A common beginning and end make up half of the shorter line.
    Similar,
    Different,
}

pub(super) fn likeness(old: &str, new: &str) -> Likeness {
    let mut texts =
        [old, new].map(|text| text.char_indices().nth(CHARS_MAX).map_or(text, |(at, _)| &text[..at]));
    if texts[0] == texts[1] {
        return Likeness::Equal;
    }
    texts.sort_by_key(|text| words(text).count());
    let mut rest = words(texts[1]);
    if words(texts[0]).next().is_some() && words(texts[0]).all(|word| rest.any(|other| other == word)) {
        return Likeness::Extended;
    }
    let [a, b] = texts.map(|text| text.chars().filter(|it| it.is_alphanumeric()));
    let start = a.clone().zip(b.clone()).take_while(|(a, b)| a == b).count();
    let end = a.clone().rev().zip(b.clone().rev()).take_while(|(a, b)| a == b).count();
    if (start + end) * 2 >= a.count().min(b.count()).max(1) { Likeness::Similar } else { Likeness::Different }
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.is_empty())
}
