//! Checks that a merged file is as valid as both of its sides.
//!
//! Each format has a function that returns the [`Flaws`] of a text, or `None` if it does not parse.
//! Real files have flaws, such as the key `"//"` for each comment. So only new ones count.

mod nested;
mod table;
mod xml;

use std::{borrow::Cow, collections::BTreeMap, fmt};

use crate::{Conflict, kind::Kind};

/// A syntax that merges preserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// JSON, with or without comments.
    Json,
    /// YAML 1.2, also as the front matter of a note.
    Yaml,
    /// TOML 1.1.
    Toml,
    /// XML, which includes SVG.
    Xml,
    /// A table with commas, semicolons, tabs or bars between its fields.
    Csv,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Json => "JSON",
            Self::Yaml => "YAML",
            Self::Toml => "TOML",
            Self::Xml => "XML",
            Self::Csv => "CSV",
        })
    }
}

type Parser = fn(&str) -> Option<Flaws>;

/// Returns the formats that a kind of file may have.
fn parsers(kind: Kind) -> &'static [(Format, Parser)] {
    match kind {
        Kind::Code => &[(Format::Json, nested::json), (Format::Xml, xml::flaws)],
        Kind::Notes => {
            &[(Format::Json, nested::json), (Format::Xml, xml::flaws), (Format::Yaml, nested::front_matter)]
        }
        Kind::JsonLines => &[],
        Kind::Table => &[(Format::Csv, table::flaws)],
        Kind::Yaml => &[(Format::Yaml, nested::yaml)],
        Kind::Toml => &[(Format::Toml, nested::toml)],
    }
}

/// Refuses a merged text that is less valid than its sides.
pub(crate) fn check(kind: Kind, [left, right]: [&[u8]; 2], merged: &[u8]) -> Result<(), Conflict> {
    let [left, right, merged] = [left, right, merged].map(decode);
    for (format, parse) in parsers(kind) {
        let found = parse(&merged);
        if found.as_ref().is_none_or(|found| !found.0.is_empty())
            && let Some(left) = parse(&left)
            && let Some(right) = parse(&right)
            && found.is_none_or(|found| found.exceeds([&left, &right]))
        {
            return Err(Conflict::Invalid(*format));
        }
    }
    Ok(())
}

/// Something that a parser accepts, and that breaks programs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    RepeatedKey(String),
    RepeatedId(String),
    RepeatedAnchor(String),
    /// Items of different lists have the same ID. That is normal in many files. In the others it
    /// means that each side moved a record to another list.
    SharedIds,
    /// JSON has a comment or a trailing comma.
    NotPlain,
    UnknownPrefix(String),
    /// Rows have this number of fields, and the first row has another.
    Width(usize),
    /// The column of IDs with this index has a value twice.
    RepeatedInColumn(usize),
}

/// The flaws of a text, each with a count.
#[derive(Default)]
struct Flaws(BTreeMap<Flaw, usize>);

impl Flaws {
    /// Adds a flaw of which each occurrence does harm.
    fn count(&mut self, flaw: Flaw) {
        *self.0.entry(flaw).or_default() += 1;
    }

    /// Adds a flaw that does no further harm in a file that has it already.
    fn note(&mut self, flaw: Flaw) {
        self.0.insert(flaw, 1);
    }

    fn exceeds(&self, sides: [&Self; 2]) -> bool {
        self.0.iter().any(|(flaw, count)| sides.iter().all(|side| side.0.get(flaw) < Some(count)))
    }
}

fn is_id(name: &str) -> bool {
    ["id", "_id", "xml:id", "uuid", "guid"].iter().any(|id| id.eq_ignore_ascii_case(name))
}

/// Returns a text without its byte order mark. `None` if it is not UTF-8, or has a zero byte.
pub(crate) fn utf8(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))?;
    Some(text.strip_prefix('\u{feff}').unwrap_or(text))
}

/// Returns a text without its byte order mark. What is not UTF-8 or UTF-16 counts as Latin-1.
pub(crate) fn decode(bytes: &[u8]) -> Cow<'_, str> {
    let wide = |body: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&body.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    };
    match bytes {
        [0xff, 0xfe, body @ ..] => wide(body, u16::from_le_bytes).into(),
        [0xfe, 0xff, body @ ..] => wide(body, u16::from_be_bytes).into(),
        _ => utf8(bytes).map_or_else(|| bytes.iter().copied().map(char::from).collect(), Cow::Borrowed),
    }
}
