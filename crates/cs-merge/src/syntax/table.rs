//! Finds rows of the wrong width, and repeated columns and IDs, in CSV.

use std::collections::BTreeSet;

use csv::{ReaderBuilder, StringRecord};

use super::{Flaw, Flaws, is_id};

/// The delimiter is the one that the first line has most often. The last one wins a tie.
const DELIMITERS: [u8; 4] = *b"|,;\t";

/// If the name of the first column ends in one of these words, the column has IDs.
const ID_WORDS: [&str; 7] = ["id", "key", "no", "nr", "number", "sku", "isbn"];

pub(super) fn flaws(text: &str) -> Option<Flaws> {
    let unquoted = text.lines().next()?.split('"').step_by(2).flat_map(str::bytes);
    let delimiter =
        DELIMITERS.into_iter().max_by_key(|it| unquoted.clone().filter(|byte| byte == it).count())?;
    let mut reader = ReaderBuilder::new().delimiter(delimiter).flexible(true).from_reader(text.as_bytes());
    let header = reader.headers().ok()?.clone();
    let (mut flaws, mut names, mut columns) = (Flaws::default(), BTreeSet::new(), Vec::new());
    for (at, name) in header.iter().map(str::trim).enumerate() {
        let word = name.trim_end_matches('.').rsplit([' ', '_', '-']).next().unwrap_or(name);
        if !names.insert(name) {
            flaws.count(Flaw::RepeatedKey(name.to_owned()));
        } else if is_id(name) || at == 0 && ID_WORDS.iter().any(|id| id.eq_ignore_ascii_case(word)) {
            columns.push((at, BTreeSet::new()));
        }
    }
    let mut row = StringRecord::new();
    while reader.read_record(&mut row).ok()? {
        if row.len() != header.len() {
            flaws.note(Flaw::Width(row.len()));
        }
        for (at, ids) in &mut columns {
            if row.get(*at).is_some_and(|id| !id.is_empty() && !ids.insert(id.to_owned())) {
                flaws.note(Flaw::RepeatedInColumn(*at));
            }
        }
    }
    Some(flaws)
}
