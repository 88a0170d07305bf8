//! Merges a note so that the deeper of two insertions at one place comes first.
//!
//! [`three_way::notes`] orders such insertions by their bytes. A new heading then comes before a
//! new item of the section above it, and takes that item. Here each line gets a prefix of white
//! space during the merge, which makes deeper lines sort first.

use cs_crdt::three_way;

use super::outline::{LEVEL_MAX, Markup, is_item};
use crate::syntax;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Returns `None` for a conflict, or if a version is not UTF-8 or too large with its prefixes.
pub(crate) fn merge_deepest_first(name: &str, versions: [&[u8]; 3]) -> Option<Vec<u8>> {
    let markup = Markup::of(name).filter(|markup| markup.has_paragraphs())?;
    let [base, left, right] = versions.map(|version| {
        syntax::utf8(version)?;
        Some(map_lines(str::from_utf8(version).ok()?, |line| "\t".repeat(rank(markup, line)) + " " + line))
    });
    let merged = three_way::notes(base?.as_bytes(), left?.as_bytes(), right?.as_bytes()).ok()?.bytes()?;
    let without_prefix = |line: &str| line.split_once(' ').map_or(line, |(_, line)| line).to_owned();
    Some(map_lines(str::from_utf8(&merged).ok()?, without_prefix).into_bytes())
}

/// A higher rank comes first.
fn rank(markup: Markup, line: &str) -> usize {
    match markup.level(line) {
        Some(level) => level - 1,
        None if line.trim().is_empty() => LEVEL_MAX,
        None if is_item(line) || line.starts_with([' ', '\t']) => LEVEL_MAX + 2,
        None => LEVEL_MAX + 1,
    }
}

fn map_lines(text: &str, map: impl Fn(&str) -> String) -> String {
    let (mark, body) =
        text.split_at(if text.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK.len() } else { 0 });
    body.split_inclusive('\n').fold(mark.to_owned(), |text, line| text + &map(line))
}
