//! Chooses the algorithm for a file, and checks its result.

use std::{collections::BTreeSet, iter};

use cs_crdt::three_way::{self, Keep, MAX_SIZE, MergeError, Merged};

use crate::{Conflict, blocks, commented, kind::Kind, syntax};

/// Merges two versions that both come from `base`. `name` is the name of the file, or its path with
/// `/` between the parts.
///
/// # Errors
/// The reason why a person has to decide.
pub fn merge(name: &str, base: &[u8], ours: &[u8], theirs: &[u8]) -> Result<Vec<u8>, Conflict> {
    Method::Detect.merge(name, base, ours, theirs)
}

/// Prepares a conflict for a person: merges what it can, and leaves the other places open. If the
/// edits together would be invalid, all that differs is open. More is also open if a line would leave its
/// block. `ours` is the left side.
///
/// # Errors
/// [`Conflict::NotText`], [`Conflict::TooLarge`].
pub fn propose(name: &str, base: &[u8], ours: &[u8], theirs: &[u8]) -> Result<Merged, Conflict> {
    let kind = Kind::of(name);
    let merged = three_way::json(base, ours, theirs).or_else(|_| propose_lines(name, base, ours, theirs))?;
    match merged.bytes().is_some_and(|bytes| syntax::check(kind, [ours, theirs], &bytes).is_err()) {
        true => by_lines(Kind::Code, &[], ours, theirs),
        false => Ok(merged),
    }
}

/// What the caller knows about the content of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Method {
    /// Nothing. JSON merges by values, other UTF-8 by lines, and anything else not at all.
    #[default]
    Detect,
    /// It is text, perhaps in Latin-1 or UTF-16. It merges by lines, even if it is JSON.
    Text,
    /// It should be JSON. If it is not, it merges like [`Text`](Self::Text).
    Json,
}

impl Method {
    /// Does the same as [`merge`], by this method.
    ///
    /// # Errors
    /// The reason why a person has to decide.
    pub fn merge(self, name: &str, base: &[u8], ours: &[u8], theirs: &[u8]) -> Result<Vec<u8>, Conflict> {
        // With sorted sides, even the reason for a conflict is the same on both devices.
        let (kind, left, right) = (Kind::of(name), ours.min(theirs), ours.max(theirs));
        if [base, left, right].iter().any(|version| version.len() > MAX_SIZE) {
            return Err(Conflict::TooLarge);
        }
        if self == Self::Detect && [base, left, right].iter().any(|version| syntax::utf8(version).is_none()) {
            return Err(Conflict::NotText);
        }
        let may_be_json = self != Self::Text && kind != Kind::JsonLines;
        let merged = match may_be_json.then(|| by_values(base, left, right)).flatten() {
            Some(merged) => merged?,
            None => by_blocks(name, base, left, right)?,
        };
        syntax::check(kind, [left, right], &merged).map(|()| merged)
    }
}

/// Returns `None` if a version has no clear meaning as JSON.
fn by_values(base: &[u8], left: &[u8], right: &[u8]) -> Option<Result<Vec<u8>, Conflict>> {
    let merged = match three_way::json(base, left, right) {
        Ok(merged) => merged.bytes(),
        // A merge by lines could put an edit into the wrong record.
        Err(MergeError::TooLarge) => return Some(Err(Conflict::TooLarge)),
        Err(MergeError::RepeatedKey) => return None,
        Err(_) => commented::merge(base, left, right)?,
    };
    Some(merged.ok_or(Conflict::SamePlace))
}

/// Merges by lines, and refuses a result that has a line in another block than its author chose.
fn by_blocks(name: &str, base: &[u8], left: &[u8], right: &[u8]) -> Result<Vec<u8>, Conflict> {
    let merged = by_lines(Kind::of(name), base, left, right)?.bytes().ok_or(Conflict::SamePlace)?;
    let reordered = iter::once_with(|| blocks::merge_deepest_first(name, [base, left, right])).flatten();
    let keeps_blocks = |merged: &Vec<u8>| blocks::are_kept(name, base, [left, right], [merged; 2]);
    iter::once(merged).chain(reordered).find(keeps_blocks).ok_or(Conflict::SamePlace)
}

/// Leaves more and more places open, until choosing one side keeps each of its lines in its block.
fn propose_lines(name: &str, base: &[u8], ours: &[u8], theirs: &[u8]) -> Result<Merged, Conflict> {
    if let Ok(merged) = by_blocks(name, base, ours, theirs) {
        return by_lines(Kind::Code, &merged, &merged, &merged);
    }
    for kind in [Kind::of(name), Kind::Code] {
        let merged = by_lines(kind, base, ours, theirs)?;
        if let [Ok(left), Ok(right)] = [Keep::Left, Keep::Right].map(|keep| merged.settle(|_| keep))
            && blocks::are_kept(name, base, [ours, theirs], [&left, &right])
        {
            return Ok(merged);
        }
    }
    by_lines(Kind::Code, &[], ours, theirs)
}

fn by_lines(kind: Kind, base: &[u8], left: &[u8], right: &[u8]) -> Result<Merged, Conflict> {
    let merge = match kind {
        Kind::Notes | Kind::JsonLines => three_way::notes,
        Kind::Table if keeps_columns(base, left) && keeps_columns(base, right) => three_way::notes,
        _ => three_way::text,
    };
    merge(base, left, right).map_err(Conflict::of)
}

/// Whether a table still has one of its rows. If not, its columns may have changed, and a row from
/// the other side may not fit.
fn keeps_columns(base: &[u8], side: &[u8]) -> bool {
    let [base, side] = [base, side].map(syntax::decode);
    if base.is_empty() || base.lines().next() == side.lines().next() {
        return true;
    }
    let rows: BTreeSet<&str> = base.lines().filter(|row| !row.is_empty()).collect();
    side.lines().any(|row| rows.contains(row))
}
