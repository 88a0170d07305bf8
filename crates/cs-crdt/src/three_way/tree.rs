//! JSON text as a tree that keeps the formatting.

use alloc::{borrow::Cow, collections::BTreeMap, string::String, vec::Vec};

use super::MergeError;
use crate::Value;

/// How deep a merged JSON file may be nested.
pub(crate) const MAX_DEPTH: usize = 64;
/// Maximum number of values of a merged JSON file. Bounds the memory of a merge to about 300 MB.
const MAX_VALUES: usize = 1 << 18;

/// A value, with its text in the file.
#[derive(Debug)]
pub(crate) struct Node<'a> {
    pub(crate) text: &'a str,
    /// A number that identifies the value. Equal values, such as `1` and `1.0`, have the same
    /// number in all trees of one `Kinds`.
    pub(crate) kind: u32,
    pub(crate) body: Body<'a>,
}

#[derive(Debug)]
pub(crate) enum Body<'a> {
    Scalar,
    List(Entries<'a>),
    Object(Entries<'a>),
}

/// The entries between two brackets.
#[derive(Debug)]
pub(crate) struct Entries<'a> {
    pub(crate) all: Vec<Entry<'a>>,
    /// The space before the closing bracket.
    pub(crate) close: &'a str,
}

/// A member of an object, or an item of a list.
#[derive(Debug)]
pub(crate) struct Entry<'a> {
    /// The space before it.
    pub(crate) lead: &'a str,
    /// For a member of an object: its key, and the number of the key.
    pub(crate) key: Option<(Cow<'a, str>, u32)>,
    /// All that is written between `lead` and the value: the key and the colon.
    pub(crate) head: &'a str,
    pub(crate) value: Node<'a>,
    /// The space before the comma.
    pub(crate) tail: &'a str,
}

/// A file: a value and the space around it.
#[derive(Debug)]
pub(crate) struct Tree<'a> {
    pub(crate) before: &'a str,
    pub(crate) root: Node<'a>,
    pub(crate) after: &'a str,
}

/// Gives each value a number. Equal values get equal numbers.
#[derive(Debug, Default)]
pub(crate) struct Kinds<'a>(BTreeMap<Worth<'a>, u32>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Worth<'a> {
    Word(&'a str),
    String(Cow<'a, str>),
    /// Whether it is negative, its digits without zeros at both ends, and the exponent of ten.
    Number(bool, Cow<'a, str>, i64),
    List(Vec<u32>),
    Object(Vec<(u32, u32)>),
}

impl<'a> Kinds<'a> {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    fn of(&mut self, worth: Worth<'a>) -> u32 {
        let next = self.0.len() as u32;
        *self.0.entry(worth).or_insert(next)
    }
}

impl<'a> Tree<'a> {
    pub(crate) fn read(bytes: &'a [u8], kinds: &mut Kinds<'a>) -> Result<Self, MergeError> {
        let text = str::from_utf8(bytes).map_err(|_| MergeError::NotJson)?;
        let mark = if text.starts_with('\u{feff}') { '\u{feff}'.len_utf8() } else { 0 };
        let mut reader = Reader { text, at: mark, kinds, values: 0 };
        reader.space()?;
        let before = reader.since(0);
        let root = reader.value(0)?;
        let after = reader.space()?;
        if reader.at == text.len() { Ok(Self { before, root, after }) } else { Err(MergeError::NotJson) }
    }
}

struct Reader<'a, 'k> {
    text: &'a str,
    at: usize,
    kinds: &'k mut Kinds<'a>,
    values: usize,
}

impl<'a> Reader<'a, '_> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn since(&self, start: usize) -> &'a str {
        self.text.get(start..self.at).unwrap_or_default()
    }

    fn skip(&mut self, is_skipped: impl Fn(u8) -> bool) -> &'a str {
        let start = self.at;
        while self.peek().is_some_and(&is_skipped) {
            self.at += 1;
        }
        self.since(start)
    }

    fn space(&mut self) -> Result<&'a str, MergeError> {
        let space = self.skip(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
        if matches!(self.peek(), Some(b'/' | b'#')) { Err(MergeError::Comment) } else { Ok(space) }
    }

    fn accept(&mut self, byte: u8) -> bool {
        let is_there = self.peek() == Some(byte);
        self.at += usize::from(is_there);
        is_there
    }

    /// Recursion is bounded by `MAX_DEPTH`.
    fn value(&mut self, depth: usize) -> Result<Node<'a>, MergeError> {
        self.values += 1;
        if depth > MAX_DEPTH || self.values > MAX_VALUES {
            return Err(MergeError::TooLarge);
        }
        let start = self.at;
        let (worth, body) = match self.peek() {
            Some(b'{') => self.entries(depth, b'}')?,
            Some(b'[') => self.entries(depth, b']')?,
            Some(b'"') => (Worth::String(self.string()?), Body::Scalar),
            Some(b'-' | b'0'..=b'9') => (self.number()?, Body::Scalar),
            _ => match self.skip(|byte| byte.is_ascii_alphabetic()) {
                word @ ("true" | "false" | "null") => (Worth::Word(word), Body::Scalar),
                _ => return Err(MergeError::NotJson),
            },
        };
        Ok(Node { text: self.since(start), kind: self.kinds.of(worth), body })
    }

    fn entries(&mut self, depth: usize, end: u8) -> Result<(Worth<'a>, Body<'a>), MergeError> {
        self.at += 1;
        let mut all = Vec::new();
        let mut lead = self.space()?;
        while !(all.is_empty() && self.peek() == Some(end)) {
            let start = self.at;
            let key = if end == b'}' { Some(self.key()?) } else { None };
            let head = self.since(start);
            let value = self.value(depth + 1)?;
            let tail = self.space()?;
            all.push(Entry { lead, key, head, value, tail });
            if !self.accept(b',') {
                break;
            }
            lead = self.space()?;
        }
        if !self.accept(end) {
            return Err(MergeError::NotJson);
        }
        let close = all.last_mut().map_or(lead, |last| core::mem::take(&mut last.tail));
        let mut members: Vec<(u32, u32)> =
            all.iter().filter_map(|entry| Some((entry.key.as_ref()?.1, entry.value.kind))).collect();
        members.sort_unstable();
        if members.windows(2).any(|two| matches!(two, [(a, _), (b, _)] if a == b)) {
            return Err(MergeError::RepeatedKey);
        }
        let items = all.iter().map(|entry| entry.value.kind);
        Ok(match end {
            b'}' => (Worth::Object(members), Body::Object(Entries { all, close })),
            _ => (Worth::List(items.collect()), Body::List(Entries { all, close })),
        })
    }

    /// A key, its colon and the space after that.
    fn key(&mut self) -> Result<(Cow<'a, str>, u32), MergeError> {
        let key = self.string()?;
        self.space()?;
        if !self.accept(b':') {
            return Err(MergeError::NotJson);
        }
        self.space()?;
        let number = self.kinds.of(Worth::String(key.clone()));
        Ok((key, number))
    }

    fn string(&mut self) -> Result<Cow<'a, str>, MergeError> {
        let start = self.at;
        if !self.accept(b'"') {
            return Err(MergeError::NotJson);
        }
        let mut is_plain = true;
        while !self.accept(b'"') {
            let is_escape = self.accept(b'\\');
            is_plain &= !is_escape;
            if self.peek().is_none_or(|byte| byte < 0x20) {
                return Err(MergeError::NotJson);
            }
            self.at += 1;
        }
        let text = self.since(start);
        if is_plain {
            return Ok(Cow::Borrowed(text.trim_matches('"')));
        }
        let value = Value::from_json(text).map_err(|_| MergeError::NotJson)?;
        Ok(Cow::Owned(value.as_str().unwrap_or_default().into()))
    }

    fn number(&mut self) -> Result<Worth<'a>, MergeError> {
        let is_digit = |byte: u8| byte.is_ascii_digit();
        let is_negative = self.accept(b'-');
        let whole = self.skip(is_digit);
        let part = if self.accept(b'.') { Some(self.skip(is_digit)) } else { None };
        let mut power = 0;
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            let is_small = !self.accept(b'+') && self.accept(b'-');
            power = i64::from(self.skip(is_digit).parse::<u32>().map_err(|_| MergeError::NotJson)?);
            power = if is_small { -power } else { power };
        }
        let is_padded = whole.len() > 1 && whole.starts_with('0');
        if whole.is_empty() || is_padded || part == Some("") {
            return Err(MergeError::NotJson);
        }
        let part = part.unwrap_or_default();
        let digits = if part.is_empty() { Cow::Borrowed(whole) } else { Cow::Owned([whole, part].concat()) };
        let short = digits.trim_end_matches('0');
        let power = power - part.len() as i64 + (digits.len() - short.len()) as i64;
        let short = short.trim_start_matches('0');
        if short.is_empty() {
            return Ok(Worth::Number(false, Cow::Borrowed(""), 0));
        }
        let digits = match &digits {
            Cow::Borrowed(digits) => Cow::Borrowed(digits.trim_end_matches('0')),
            Cow::Owned(_) => Cow::Owned(String::from(short)),
        };
        Ok(Worth::Number(is_negative, digits, power))
    }
}
