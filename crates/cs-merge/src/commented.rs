//! JSON with comments and trailing commas, as in the settings of many editors and tools.
//!
//! Values are read and merged without the comments. The result is then written into one of the
//! original texts, value by value, so that its comments stay.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cs_crdt::three_way;
use jsonc_parser::ast::Value;
use jsonc_parser::cst::{
    CstArray, CstContainerNode, CstInputValue, CstLeafNode, CstNode, CstObject, CstRootNode,
};
use jsonc_parser::tokens::Token;
use jsonc_parser::{CollectOptions, ParseOptions, Scanner, ScannerOptions, ast, parse_to_ast};

/// Each edit of a text costs time in proportion to the text. This bounds their product in a merge.
const MERGE_WORK_MAX: usize = 1 << 22;

const MARK: char = '\u{feff}';

/// A JSON text, split into its comments and the plain JSON.
#[derive(Debug)]
pub struct Commented<'a> {
    text: &'a str,
    comments: Vec<&'a str>,
    plain: String,
}

impl<'a> Commented<'a> {
    /// The longest text that [`rewrite`](Self::rewrite) changes, in bytes.
    pub const MAX_BYTES: usize = 256 << 10;

    /// Splits a text. `None` if it has anything other than JSON tokens and comments.
    pub fn read(text: &'a [u8]) -> Option<Self> {
        let text = std::str::from_utf8(text).ok()?;
        let body = text.strip_prefix(MARK).unwrap_or(text);
        let mut scanner = Scanner::new(body, &ScannerOptions::default());
        let (mut comments, mut plain) = (Vec::new(), body.as_bytes().to_vec());
        let (mut comma, mut follows_value) = (None, false);
        while let Some(token) = scanner.scan().ok()? {
            let range = scanner.token_start()..scanner.token_end();
            if matches!(token, Token::CommentLine(_) | Token::CommentBlock(_)) {
                comments.push(body.get(range.clone())?.trim_end());
                plain
                    .get_mut(range)?
                    .iter_mut()
                    .filter(|byte| !b"\r\n".contains(byte))
                    .for_each(|byte| *byte = b' ');
                continue;
            }
            if let (Token::CloseBrace | Token::CloseBracket, Some(at)) = (&token, comma) {
                *plain.get_mut::<usize>(at)? = b' ';
            }
            comma = (token == Token::Comma && follows_value).then_some(range.start);
            follows_value =
                !matches!(token, Token::OpenBrace | Token::OpenBracket | Token::Comma | Token::Colon);
        }
        Some(Self { text, comments, plain: String::from_utf8(plain).ok()? })
    }

    /// Returns the text with spaces in place of comments and trailing commas. Lines and columns
    /// stay.
    pub fn plain(&self) -> &str {
        &self.plain
    }

    /// Returns whether the text has no comments and no trailing commas. It may still be invalid
    /// JSON.
    pub fn is_plain(&self) -> bool {
        self.text.trim_start_matches(MARK) == self.plain
    }

    fn value(&self) -> Option<serde_json::Value> {
        serde_json::from_str(&self.plain).ok()
    }

    /// Returns this text, changed to have the value of the JSON text `new`. Comments on the
    /// remaining values are kept. `None` if either text is not JSON, or is longer than
    /// [`MAX_BYTES`](Self::MAX_BYTES).
    pub fn rewrite(&self, new: &[u8]) -> Option<Vec<u8>> {
        self.rewrite_within(new, usize::MAX)
    }

    /// Also returns `None` if the number of edits times the length of the text exceeds `work`.
    fn rewrite_within(&self, new: &[u8], work: usize) -> Option<Vec<u8>> {
        let length = Some(self.text.len().max(new.len())).filter(|length| *length <= Self::MAX_BYTES)?;
        // Parsing with `serde_json` also bounds the depth of both texts.
        let wanted: serde_json::Value = self.value().and(serde_json::from_slice(new).ok())?;
        let (new, body) = (std::str::from_utf8(new).ok()?, self.text.trim_start_matches(MARK));
        let new = parse_to_ast(new, &CollectOptions::default(), &ParseOptions::default()).ok()?.value?;
        let root = CstRootNode::parse(body, &ParseOptions::default()).ok()?;
        patch(root.value()?, &new, &mut (0..work / length))?;
        let text = format!("{}{root}", &self.text[..self.text.len() - body.len()]).into_bytes();
        (Commented::read(&text)?.value()? == wanted).then_some(text)
    }
}

/// Merges JSON texts that may have comments. Returns `None` if one of them is not JSON, and
/// `Some(None)` for a conflict. Swapping the sides gives the same bytes.
pub(crate) fn merge(base: &[u8], left: &[u8], right: &[u8]) -> Option<Option<Vec<u8>>> {
    let by_lines = || three_way::text(base, left, right).ok()?.bytes();
    let (left, right) = (left.min(right), left.max(right));
    let [base, left, right] = [Commented::read(base)?, Commented::read(left)?, Commented::read(right)?];
    base.value().and(left.value()).and(right.value())?;
    let merged =
        three_way::json(base.plain.as_bytes(), left.plain.as_bytes(), right.plain.as_bytes()).ok()?;
    let with_comments = |plain: Vec<u8>| {
        let value: serde_json::Value = serde_json::from_slice(&plain).ok()?;
        let is_right =
            |text: &Vec<u8>| Commented::read(text).and_then(|text| text.value()).as_ref() == Some(&value);
        let has_new_comments = |side: &Commented<'_>, text: &[u8]| {
            let kept = Commented::read(text).map(|text| text.comments).unwrap_or_default();
            let known: BTreeSet<_> = base.comments.iter().chain(&kept).collect();
            side.comments.iter().all(|comment| known.contains(comment))
        };
        let in_one_side = || {
            let side = if right.comments == base.comments { &left } else { &right };
            let is_agreed = left.comments == base.comments || left.comments == side.comments;
            side.rewrite_within(&plain, MERGE_WORK_MAX)
                .filter(|text| is_agreed && has_new_comments(side, text))
        };
        // With the merged values in all three texts, only the lines with comments differ.
        let by_lines_of_comments = || {
            let [base, left, right] =
                [&base, &left, &right].map(|text| text.rewrite_within(&plain, MERGE_WORK_MAX));
            three_way::text(&base?, &left?, &right?).ok()?.bytes()
        };
        let has_all = |text: &Vec<u8>| {
            is_right(text) && has_new_comments(&left, text) && has_new_comments(&right, text)
        };
        by_lines().filter(is_right).or_else(in_one_side).or_else(|| by_lines_of_comments().filter(has_all))
    };
    Some(merged.bytes().and_then(with_comments))
}

/// Changes `old` to the value `new`. Parts that are equal keep their text. Takes one of `edits` for
/// each edit, and returns `None` if they run out.
fn patch(old: CstNode, new: &Value<'_>, edits: &mut Range<usize>) -> Option<()> {
    match (old, new) {
        (CstNode::Container(CstContainerNode::Object(old)), Value::Object(new)) => {
            patch_object(&old, new, edits)?
        }
        (CstNode::Container(CstContainerNode::Array(old)), Value::Array(new)) => {
            patch_array(&old, &new.elements, edits)?
        }
        (old, new) if is_equal(&old, new) => {}
        _ if edits.next().is_none() => return None,
        (CstNode::Container(CstContainerNode::Object(old)), new) => _ = old.replace_with(input(new)),
        (CstNode::Container(CstContainerNode::Array(old)), new) => _ = old.replace_with(input(new)),
        (CstNode::Leaf(CstLeafNode::StringLit(old)), new) => _ = old.replace_with(input(new)),
        (CstNode::Leaf(CstLeafNode::NumberLit(old)), new) => _ = old.replace_with(input(new)),
        (CstNode::Leaf(CstLeafNode::BooleanLit(old)), new) => _ = old.replace_with(input(new)),
        (CstNode::Leaf(CstLeafNode::NullKeyword(old)), new) => _ = old.replace_with(input(new)),
        _ => {}
    }
    Some(())
}

fn patch_object(old: &CstObject, new: &ast::Object<'_>, edits: &mut Range<usize>) -> Option<()> {
    let mut members: BTreeMap<_, _> =
        old.properties().into_iter().filter_map(|member| Some((member.decoded_name()?, member))).collect();
    let mut added = Vec::new();
    for (at, member) in new.properties.iter().enumerate() {
        match members.remove(member.name.as_str()).and_then(|member| member.value()) {
            Some(value) => patch(value, &member.value, edits)?,
            None => added.push((at, member)),
        }
    }
    members.into_values().try_for_each(|member| edits.next().map(|_| member.remove()))?;
    for (at, member) in added {
        edits.next()?;
        old.insert(at, member.name.as_str(), input(&member.value));
    }
    Some(())
}

/// Changes an array. Equal items at both ends stay; those between them are changed one by one.
fn patch_array(old: &CstArray, new: &[Value<'_>], edits: &mut Range<usize>) -> Option<()> {
    let mut items = old.elements();
    let head = items.iter().zip(new).take_while(|(old, new)| is_equal(old, new)).count();
    let ends = items[head..].iter().rev().zip(new[head..].iter().rev());
    let tail = ends.take_while(|(old, new)| is_equal(old, new)).count();
    items.truncate(items.len() - tail);
    let mut items = items.drain(head..);
    for (at, value) in new[..new.len() - tail].iter().enumerate().skip(head) {
        match items.next() {
            Some(item) => patch(item, value, edits)?,
            None => _ = edits.next().map(|_| old.insert(at, input(value)))?,
        }
    }
    items.try_for_each(|item| edits.next().map(|_| item.remove()))
}

fn is_equal(old: &CstNode, new: &Value<'_>) -> bool {
    old.to_serde_value() == Some(new.clone().into())
}

/// Converts a value for insertion into a text. Numbers keep their spelling.
fn input(value: &Value<'_>) -> CstInputValue {
    match value {
        Value::StringLit(text) => CstInputValue::String(text.value.to_string()),
        Value::NumberLit(number) => CstInputValue::Number(number.value.to_owned()),
        Value::BooleanLit(flag) => CstInputValue::Bool(flag.value),
        Value::NullKeyword(_) => CstInputValue::Null,
        Value::Array(list) => CstInputValue::Array(list.elements.iter().map(input).collect()),
        Value::Object(object) => CstInputValue::Object(
            object
                .properties
                .iter()
                .map(|member| (member.name.as_str().to_owned(), input(&member.value)))
                .collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const BASE: &str =
        "{\n\t// Size\n\t\"size\": 12,\n\t\"theme\": \"dark\", // for now\n\t\"url\": \"a//b\",\n}\n";

    /// Merges two edits of `BASE`, each given as a replacement.
    fn merged(left: (&str, &str), right: (&str, &str)) -> Option<String> {
        let [left, right] = [left, right].map(|(from, to)| BASE.replace(from, to).into_bytes());
        let result = merge(BASE.as_bytes(), &left, &right).expect("JSON with comments");
        assert_eq!(merge(BASE.as_bytes(), &right, &left).as_ref(), Some(&result), "in both orders");
        result.map(|text| String::from_utf8(text).expect("UTF-8"))
    }

    #[test]
    fn edits_of_neighbouring_lines_merge_and_comments_stay() {
        let both = BASE.replace("12", "1.50").replace("dark", "light");
        assert_eq!(merged(("12", "1.50"), ("dark", "light")), Some(both));
        let both = BASE.replace("12", "14").replace("for now", "for good");
        assert_eq!(merged(("12", "14"), ("for now", "for good")), Some(both));
        let both = BASE.replace("\n}", "\n\t\"a\": 1,\n\t\"b\": [2],\n}");
        assert_eq!(merged(("\n}", "\n\t\"a\": 1,\n}"), ("\n}", "\n\t\"b\": [2],\n}")), Some(both));
    }

    #[test]
    fn both_sides_can_change_a_value_and_its_comment() {
        let (size, theme) =
            (("Size\n\t\"size\": 12", "Larger\n\t\"size\": 14"), ("dark\", // for now", "light\", // good"));
        assert_eq!(merged(size, theme), Some(BASE.replace(size.0, size.1).replace(theme.0, theme.1)));
    }

    #[test]
    fn no_value_and_no_new_comment_is_lost_in_a_merge() {
        assert_eq!(merged(("12", "13"), ("12", "14")), None);
        assert_eq!(merged(("for now", "one"), ("for now", "two")), None);
        assert_eq!(merged(("for now", "keep this"), ("\t\"theme\": \"dark\", // for now\n", "")), None);
        assert_eq!(merged(("{\n", "{\n\t\"a\": 1,\n"), ("\n}", "\n\t\"a\": 2,\n}")), None, "one key twice");
    }

    #[test]
    fn a_new_value_keeps_the_comments_the_mark_and_the_line_ends() {
        let old = "\u{feff}[\r\n  1, // one\r\n  3 /* three */\r\n]";
        let new = Commented::read(old.as_bytes()).and_then(|old| old.rewrite(b"[1, 2, 3]"));
        assert_eq!(new, Some(old.replace("  3", "  2,\r\n  3").into_bytes()));
    }

    #[test]
    fn a_rewrite_ends_when_its_work_is_used_up() {
        let old = Commented::read(b"[1, 2] // c").expect("JSON");
        assert_eq!([32, 33].map(|work| old.rewrite_within(b"[3, 4, 5]", work).is_some()), [false, true]);
    }

    #[test]
    fn only_a_comma_after_a_value_is_trailing() {
        let value = |text: &str| Commented::read(text.as_bytes())?.value();
        assert_eq!(value("[1, /* x */ ]"), Some(serde_json::json!([1])));
        assert_eq!([value("[,]"), value("[1,,]"), value("[1] /* open")], [None, None, None]);
    }

    /// A JSON text with comments and blanks between any two tokens.
    fn text() -> impl Strategy<Value = String> {
        let gap = || {
            prop::sample::select(&["", "", " ", "\n", "\r\n\t", "/* \u{e4} */", "// b\n", "\n// c\r\n"][..])
        };
        let spaced = move |inner: BoxedStrategy<String>| {
            (gap(), inner, gap()).prop_map(|(a, it, b)| format!("{a}{it}{b}"))
        };
        let list = |items: Vec<String>, is_trailing: bool| {
            items.join(",") + if is_trailing && !items.is_empty() { "," } else { "" }
        };
        let leaf = r#"1|2\.50|true|null|"a//"|"\\n\\u00e4\\"""#.prop_map(String::from).boxed();
        spaced(leaf).prop_recursive(3, 12, 3, move |inner| {
            let items = (prop::collection::vec(inner.clone(), 0..3), any::<bool>(), gap());
            let members = (
                prop::collection::btree_map(r#"a|b|\\""#, (gap(), gap(), inner), 0..3),
                any::<bool>(),
                gap(),
            );
            let member = |(key, (a, b, value))| format!("{a}\"{key}\"{b}:{value}");
            spaced(
                prop_oneof![
                    items.prop_map(move |(items, comma, end)| format!("[{}{end}]", list(items, comma))),
                    members.prop_map(move |(all, comma, end)| format!(
                        "{{{}{end}}}",
                        list(all.into_iter().map(member).collect(), comma)
                    )),
                ]
                .boxed(),
            )
        })
    }

    proptest! {
        #[test]
        fn any_text_takes_any_value(old in text(), new in text()) {
            let [old, new] = [&old, &new].map(|text| Commented::read(text.as_bytes()).expect("JSON"));
            prop_assert!(old.rewrite(new.plain.as_bytes()).is_some());
        }

        #[test]
        fn a_merge_is_the_same_in_both_orders(base in text(), left in text(), right in text()) {
            let [base, left, right] = [&base, &left, &right].map(String::as_bytes);
            prop_assert_eq!(merge(base, left, right), merge(base, right, left));
        }
    }
}
