//! Chooses between two files that were created under one name.

use serde_json::Value;

use crate::{Conflict, MAX_SIZE, kind::Kind, syntax};

/// Returns the side that contains the other, for two versions without a common one.
///
/// Every file contains an empty one. A text contains another if it has all its lines in the same
/// order, apart from blank lines and line ends. In a note, a line may also go on with more words,
/// as in a template that was filled in. JSON contains JSON if it has all its members and items.
///
/// ```
/// let (template, note) = (b"# Monday\n\nMood:\n", b"# Monday\nSunny.\nMood: good\n");
/// assert_eq!(cs_merge::fuller("today.md", template, note), Ok(&note[..]));
/// ```
///
/// # Errors
/// [`Conflict::Unrelated`], [`Conflict::NotText`], [`Conflict::TooLarge`].
pub fn fuller<'a>(name: &str, ours: &'a [u8], theirs: &'a [u8]) -> Result<&'a [u8], Conflict> {
    let mut sides = [ours, theirs];
    sides.sort_by_key(|side| (side.len(), *side));
    let [short, long] = sides;
    if short.is_empty() || short == long {
        return Ok(long);
    }
    if long.len() > MAX_SIZE {
        return Err(Conflict::TooLarge);
    }
    let [Some(less), Some(more)] = sides.map(syntax::utf8) else { return Err(Conflict::NotText) };
    let contains = |whole: &str, part: &str| match [whole, part].map(exact_value) {
        [Some(whole), Some(part)] => has_values(&whole, &part),
        _ => has_lines(Kind::of(name), whole, part),
    };
    if contains(more, less) {
        Ok(long)
    } else {
        contains(less, more).then_some(short).ok_or(Conflict::Unrelated)
    }
}

/// Reads JSON, unless that would drop a repeated key or round an integer.
fn exact_value(text: &str) -> Option<Value> {
    let value = cs_crdt::Value::from_json(text).ok()?;
    crate::json::rounded(text.as_bytes()).is_none().then(|| crate::json::from_document(&value))
}

/// Recursion is bounded by the 64 levels that the parser allows.
fn has_values(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(key, part)| whole.get(key).is_some_and(|whole| has_values(whole, part)))
        }
        (Value::Array(whole), Value::Array(part)) => {
            let mut rest = whole.iter();
            part.iter().all(|item| rest.any(|other| other == item))
        }
        _ => whole == part,
    }
}

fn has_lines(kind: Kind, whole: &str, part: &str) -> bool {
    let may_follow = |more: &str| more.trim().is_empty() || kind == Kind::Notes && more.starts_with(' ');
    let (mut rest, lines) = (whole.lines(), part.lines().map(str::trim_end));
    lines
        .filter(|line| !line.is_empty())
        .all(|line| rest.any(|it| it.strip_prefix(line).is_some_and(may_follow)))
}
