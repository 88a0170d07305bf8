//! Finds repeated keys and IDs in the formats that consist of maps and lists.

use std::collections::BTreeSet;

use jsonc_parser::{Scanner, ScannerOptions, tokens::Token};
use saphyr_parser::{Event, Parser};
use toml::de::{DeTable, DeValue};

use super::{Flaw, Flaws, is_id};
use crate::Commented;

/// Bounds the memory for a text that only opens brackets.
const DEPTH_MAX: usize = 255;

pub(super) fn json(text: &str) -> Option<Flaws> {
    // A file with a single number or string is more likely a list than JSON.
    text.trim_start().strip_prefix(['{', '[', '/'])?;
    let text = Commented::read(text.as_bytes())?;
    serde_json::from_str::<serde::de::IgnoredAny>(text.plain()).ok()?;
    let (mut scanner, mut outline) =
        (Scanner::new(text.plain(), &ScannerOptions::default()), Outline::default());
    while let Some(token) = scanner.scan().ok()? {
        match token {
            Token::OpenBrace => outline.open(Next::Key)?,
            Token::OpenBracket => outline.open(Next::Item)?,
            Token::CloseBrace | Token::CloseBracket => outline.close(),
            Token::String(text) => outline.value(Some(&text)),
            Token::Number(text) => outline.value(Some(text)),
            Token::Comma | Token::Colon => {}
            _ => outline.value(None),
        }
    }
    if !text.is_plain() {
        outline.flaws.note(Flaw::NotPlain);
    }
    Some(outline.flaws)
}

pub(super) fn yaml(text: &str) -> Option<Flaws> {
    let mut outline = Outline::default();
    let (mut characters, mut at, mut anchors) = (text.chars(), 0, BTreeSet::new());
    for event in Parser::new_from_str(text) {
        let (event, span) = event.ok()?;
        if let Event::Scalar(_, _, 1.., _) | Event::MappingStart(1.., _) | Event::SequenceStart(1.., _) =
            event
        {
            // The parser reports only the number of an anchor. The node begins with its name.
            at += characters.by_ref().take(span.start.index().saturating_sub(at)).count();
            let (_, rest) = characters.as_str().split_once('&').unwrap_or_default();
            let name = rest.split([' ', '\t', '\r', '\n', ',', ']', '}']).next().unwrap_or(rest);
            if !anchors.insert(name) {
                outline.flaws.count(Flaw::RepeatedAnchor(name.to_owned()));
            }
        }
        match event {
            Event::DocumentEnd => anchors.clear(),
            Event::MappingStart(..) => outline.open(Next::Key)?,
            Event::SequenceStart(..) => outline.open(Next::Item)?,
            Event::MappingEnd | Event::SequenceEnd => outline.close(),
            Event::Alias(_) => outline.value(None),
            Event::Scalar(text, ..) => outline.value(Some(&text)),
            _ => {}
        }
    }
    Some(outline.flaws)
}

/// Reads the YAML between two lines of `---` at the start of a note. A second such block right
/// after it counts too: each side may have added one.
pub(super) fn front_matter(text: &str) -> Option<Flaws> {
    let is_fence = |line: &&str| line.trim_end() == "---";
    let mut lines = text.split_inclusive('\n');
    lines.next().filter(is_fence)?;
    let block: String = lines.by_ref().take_while(|line| !is_fence(line)).collect();
    let mut flaws = yaml(&block)?;
    if lines.find(|line| !line.trim().is_empty()).as_ref().is_some_and(is_fence) {
        flaws.note(Flaw::RepeatedKey("---".to_owned()));
    }
    Some(flaws)
}

pub(super) fn toml(text: &str) -> Option<Flaws> {
    let mut outline = Outline::default();
    walk(&DeValue::Table(DeTable::parse(text).ok()?.into_inner()), &mut outline)?;
    Some(outline.flaws)
}

/// Recursion is bounded by `DEPTH_MAX`.
fn walk(value: &DeValue<'_>, outline: &mut Outline) -> Option<()> {
    match value {
        DeValue::Table(table) => {
            outline.open(Next::Key)?;
            for (key, value) in table {
                outline.value(Some(key.get_ref()));
                walk(value.get_ref(), outline)?;
            }
            outline.close();
        }
        DeValue::Array(items) => {
            outline.open(Next::Item)?;
            items.iter().try_for_each(|item| walk(item.get_ref(), outline))?;
            outline.close();
        }
        DeValue::Integer(number) => outline.value(Some(number.as_str())),
        other => outline.value(other.as_str()),
    }
    Some(())
}

/// Follows a parser through the maps and lists of a text.
#[derive(Default)]
struct Outline {
    /// The maps and lists that are open, each with its keys or the IDs of its items.
    levels: Vec<(Next, BTreeSet<String>)>,
    /// The IDs of the items of all lists.
    ids: BTreeSet<String>,
    flaws: Flaws,
}

/// What the next value in a map or list is.
enum Next {
    Item,
    Key,
    Value,
    /// The value of this key, which is the name of an ID.
    Id(String),
}

impl Outline {
    fn open(&mut self, first: Next) -> Option<()> {
        (self.levels.len() < DEPTH_MAX).then(|| self.levels.push((first, BTreeSet::new())))
    }

    fn close(&mut self) {
        self.levels.pop();
        self.value(None);
    }

    /// Takes a key, value or item. It has a `text` if it is a string or a number.
    fn value(&mut self, text: Option<&str>) {
        let Some(((next, keys), outer)) = self.levels.split_last_mut() else { return };
        *next = match (&*next, text, outer.last_mut()) {
            (Next::Item, ..) => Next::Item,
            (Next::Key, None, _) => Next::Value,
            (Next::Key, Some(key), _) => {
                if !keys.insert(key.to_owned()) {
                    self.flaws.count(Flaw::RepeatedKey(key.to_owned()));
                }
                if is_id(key) { Next::Id(key.to_owned()) } else { Next::Value }
            }
            (Next::Id(key), Some(value), Some((Next::Item, siblings))) => {
                let id = format!("{key}={value}");
                if !siblings.insert(id.clone()) {
                    self.flaws.note(Flaw::RepeatedId(id));
                } else if !self.ids.insert(id) {
                    self.flaws.note(Flaw::SharedIds);
                }
                Next::Key
            }
            (Next::Value | Next::Id(_), ..) => Next::Key,
        };
    }
}
