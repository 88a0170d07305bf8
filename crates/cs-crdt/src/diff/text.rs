//! Guesses the edits between two versions of a text (CRDT-32).
//!
//! The fewest edits of characters are often not those that a person made. They would build a new
//! line from the start of the next one, and a concurrent edit would then be in the wrong line. So
//! equal lines are matched first, then lines that alone share a word, then words, and last the
//! letters of a corrected word.

use alloc::{collections::BTreeSet, vec::Vec};
use core::ops::Range;

use super::{Hunk, Search, diff, diff_by_text, search::longest_ascending};
use crate::identity::unique;

/// The most characters of a word. Longer runs, such as base64, are compared by characters.
const WORD_MAX: usize = 32;

/// Returns the ranges of characters of `old` to replace, in order, with their new texts.
pub(crate) fn splices<'a>(old: &'a str, new: &'a str) -> Vec<(Range<usize>, &'a str)> {
    let mut script = Script { search: Search::new(0), at: 0, splices: Vec::new() };
    script.by_lines(old, new);
    script.splices
}

/// Collects splices from the start of the text to its end.
struct Script<'a> {
    /// Shared by all steps, which bounds their total work.
    search: Search,
    /// The number of old characters that are done.
    at: usize,
    splices: Vec<(Range<usize>, &'a str)>,
}

impl<'a> Script<'a> {
    fn by_lines(&mut self, old: &'a str, new: &'a str) {
        let [mut old, mut new] = [old, new].map(Pieces::lines);
        for hunk in diff_by_text(&mut self.search, &old.all, &new.all, |line| line) {
            self.keep(old.take_until(hunk.old.start));
            new.take_until(hunk.new.start);
            self.by_similar_lines(old.take_until(hunk.old.end), new.take_until(hunk.new.end));
        }
    }

    fn by_similar_lines(&mut self, old: &'a str, new: &'a str) {
        let [_, removed, added, _] = trim(old, new, 0);
        // Lines that were only split or joined have no partners.
        if old.is_empty() || new.is_empty() || (removed.trim().is_empty() && added.trim().is_empty()) {
            return self.by_words(old, new);
        }
        let [mut old, mut new] = [old, new].map(Pieces::lines);
        for (from, to) in partners(&old.all, &new.all) {
            self.by_words(old.take_until(from), new.take_until(to));
            self.by_words(old.take_until(from + 1), new.take_until(to + 1));
        }
        self.by_words(old.rest, new.rest);
    }

    fn by_words(&mut self, old: &'a str, new: &'a str) {
        let [_, removed, added, _] = trim(old, new, 0);
        let is_keystroke = removed.chars().chain(added.chars()).nth(1).is_none();
        if is_keystroke || old.is_empty() || new.is_empty() {
            return self.edit(old, new);
        }
        let [head, old, new, tail] = trim(old, new, WORD_MAX + 1);
        self.keep(head);
        let [mut old, mut new] = [old, new].map(|text| Pieces::new(text, words(text)));
        // A line end counts as a space, so that the words of a paragraph survive a new wrapping.
        let mut hunks =
            diff_by_text(&mut self.search, &old.all, &new.all, |word| if *word == "\n" { " " } else { word });
        // A replaced phrase is one splice, so that concurrent phrases do not mix at their spaces.
        hunks.dedup_by(|next, hunk| {
            let is_replaced = |hunk: &Hunk| corrections(old.last(&hunk.old), new.last(&hunk.new)).is_none();
            let is_phrase = old.all.get(hunk.old.end..next.old.start) == Some(&[" "])
                && is_replaced(hunk)
                && is_replaced(next);
            if is_phrase {
                (hunk.old.end, hunk.new.end) = (next.old.end, next.new.end);
            }
            is_phrase
        });
        for hunk in hunks {
            self.wrap(old.take_until(hunk.old.start), new.take_until(hunk.new.start));
            self.edit(old.take_until(hunk.old.end), new.take_until(hunk.new.end));
        }
        self.wrap(old.rest, new.rest);
        self.keep(tail);
    }

    /// Corrects words, or replaces them as a whole.
    fn edit(&mut self, old: &'a str, new: &'a str) {
        let length = old.chars().count();
        let whole = || Vec::from([Hunk { old: 0..length, new: 0..new.chars().count() }]);
        let byte = |at| new.char_indices().nth(at).map_or(new.len(), |(byte, _)| byte);
        for Hunk { old: removed, new: added } in corrections(old, new).unwrap_or_else(whole) {
            let text = new.get(byte(added.start)..byte(added.end)).unwrap_or_default();
            let range = self.at + removed.start..self.at + removed.end;
            // A new letter goes before the old one. At the start of a word it goes after it, so that
            // a word that others insert stays in front. If only the case changes, typos in the word
            // are more likely.
            if removed == (0..1)
                && length > 1
                && !text.is_empty()
                && !old.to_lowercase().starts_with(&text.to_lowercase())
            {
                self.splices.extend([(range.clone(), ""), (range.end..range.end, text)]);
            } else {
                self.splices.push((range, text));
            }
        }
        self.at += length;
    }

    /// Edits texts that are equal, except that spaces and line ends replace each other.
    fn wrap(&mut self, old: &str, new: &'a str) {
        for (old, new) in old.chars().zip(new.split_inclusive(|_| true)) {
            if !new.starts_with(old) {
                self.splices.push((self.at..self.at + 1, new));
            }
            self.at += 1;
        }
    }

    fn keep(&mut self, text: &str) {
        self.at += text.chars().count();
    }
}

/// A text in pieces, which are taken from its start.
struct Pieces<'a> {
    all: Vec<&'a str>,
    taken: usize,
    rest: &'a str,
}

impl<'a> Pieces<'a> {
    fn new(text: &'a str, pieces: impl Iterator<Item = &'a str>) -> Self {
        Self { all: pieces.collect(), taken: 0, rest: text }
    }

    fn lines(text: &'a str) -> Self {
        Self::new(text, text.split_inclusive('\n'))
    }

    fn last(&self, range: &Range<usize>) -> &'a str {
        self.all.get(range.clone()).and_then(<[_]>::last).copied().unwrap_or_default()
    }

    /// Takes the text up to the piece with this index.
    fn take_until(&mut self, end: usize) -> &'a str {
        let pieces = self.all.get(self.taken..end).unwrap_or_default();
        let (taken, rest) = self.rest.split_at(pieces.iter().map(|piece| piece.len()).sum());
        (self.taken, self.rest) = (end, rest);
        taken
    }
}

/// Returns the edits of characters that correct `old` to `new`. `None` if `new` is another word: two
/// such words would mix, if both were built from the letters of the old one.
fn corrections(old: &str, new: &str) -> Option<Vec<Hunk>> {
    let [head, removed, added, _] = trim(old, new, 0).map(|text| text.chars().count());
    if removed == 0 || added == 0 {
        let hunk = Hunk { old: head..head + removed, new: head..head + added };
        return Some(Vec::from_iter((removed + added > 0).then_some(hunk)));
    }
    let is_short = [old, new].iter().all(|text| text.chars().nth(2 * WORD_MAX).is_none());
    (is_short && is_same_word(old, new))
        .then(|| diff(&Vec::from_iter(old.chars()), &Vec::from_iter(new.chars())))
}

/// Whether more than half of the letters stay, and at most one is replaced at the start. Ignores case.
fn is_same_word(old: &str, new: &str) -> bool {
    let [old, new] = [old, new].map(|text| Vec::from_iter(text.chars().flat_map(char::to_lowercase)));
    let hunks = diff(&old, &new);
    let kept = old.len() - hunks.iter().map(|hunk| hunk.old.len()).sum::<usize>();
    let has_other_start = hunks.first().is_some_and(|Hunk { old, new }| {
        old.start == 0 && !old.is_empty() && !new.is_empty() && old.len() + new.len() > 2
    });
    2 * kept > old.len().max(new.len()) && !has_other_start
}

/// Pairs lines that have a word which no other line has, in order. A line with such words of several
/// lines was wrapped differently, and gets no partner.
fn partners(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    if old.len() == 1 && new.len() == 1 {
        return Vec::new();
    }
    let [old, new] = [old, new].map(|lines| {
        unique(lines.iter().zip(0..).flat_map(|(line, at)| {
            let mut own = BTreeSet::new();
            let own =
                words(line).filter(move |word| word.starts_with(char::is_alphanumeric) && own.insert(*word));
            own.map(move |word| (Some(word), at))
        }))
    });
    let pairs: BTreeSet<_> = old.iter().filter_map(|(word, from)| from.zip(*new.get(word)?)).collect();
    let forward = unique(pairs.iter().map(|&(from, to)| (Some(from), to)));
    let back = unique(pairs.iter().map(|&(from, to)| (Some(to), from)));
    let only = forward.into_values().flatten().filter_map(|to| Some(((*back.get(&to)?)? as u32, to as u32)));
    let ordered = longest_ascending(&only.collect::<Vec<_>>());
    ordered.into_iter().map(|(from, to)| (from as usize, to as usize)).collect()
}

/// Cuts a text into words and single other characters.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(|character| !is_letter(character)).flat_map(|piece| {
        let run = piece.trim_end_matches(|character| !is_letter(character));
        let (word, rest) = piece.split_at(if run.chars().nth(WORD_MAX).is_none() { run.len() } else { 0 });
        Some(word).filter(|word| !word.is_empty()).into_iter().chain(rest.split_inclusive(|_| true))
    })
}

/// Whether a character is part of a word. Thai, Lao, Chinese and Japanese have no spaces between
/// words, so their characters count singly.
fn is_letter(character: char) -> bool {
    character.is_alphanumeric() && !matches!(character, '\u{e00}'..='\u{eff}' | '\u{2e80}'..='\u{9fff}')
}

/// Returns the equal start, the old and the new middle, and the equal end. The middles also get up to
/// `letters` letters on each side, which complete their words.
fn trim<'a>(old: &'a str, new: &'a str, letters: usize) -> [&'a str; 4] {
    fn bytes(characters: impl Iterator<Item = char>, most: usize) -> usize {
        characters.take(most).take_while(|character| is_letter(*character)).map(char::len_utf8).sum()
    }
    let head = old.bytes().zip(new.bytes()).take_while(|(a, b)| a == b).count();
    let head = (0..=head).rfind(|at| old.is_char_boundary(*at)).unwrap_or(0);
    let [old_rest, new_rest] = [old, new].map(|text| text.split_at(head).1.bytes().rev());
    let tail = old_rest.zip(new_rest).take_while(|(a, b)| a == b).count();
    let tail = (0..=tail).rfind(|length| old.is_char_boundary(old.len() - length)).unwrap_or(0);
    let head = head - bytes(old.split_at(head).0.chars().rev(), letters);
    let tail = tail - bytes(old.split_at(old.len() - tail).1.chars(), letters);
    let [removed, added] = [old, new].map(|text| text.get(head..text.len() - tail).unwrap_or_default());
    [old.split_at(head).0, removed, added, old.split_at(old.len() - tail).1]
}
