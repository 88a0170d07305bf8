//! Finds the block that each line of a text belongs to.

use std::{collections::BTreeMap, iter, ops::Range};

use crate::kind::{self, Kind};

/// The index of the line that stands for the whole text.
pub(super) const ROOT: usize = 0;

/// The deepest level of a heading. Deeper ones count as this level.
pub(super) const LEVEL_MAX: usize = 7;

/// The lines of a text that have words, as a tree. Each line is the head of a block, which may be
/// empty. Brackets, rules and blank lines are left out, because they repeat everywhere.
pub(super) struct Outline<'a> {
    /// In the order of the text, after [`ROOT`].
    pub(super) lines: Vec<Line<'a>>,
    /// A number for each line. Equal texts have equal numbers, in all versions.
    pub(super) labels: Vec<usize>,
}

pub(super) struct Line<'a> {
    /// Without indentation, line end and the marks of a heading.
    pub(super) text: &'a str,
    pub(super) parent: usize,
    /// The index of the first line after its block.
    pub(super) end: usize,
    /// Lines have the same number if no blank line or heading separates them.
    pub(super) paragraph: usize,
}

/// The ways in which a file marks headings. Indentation makes blocks in every file.
#[derive(Clone, Copy)]
pub(super) struct Markup {
    kind: Kind,
    mark: char,
}

/// A line contains the lines after it that are deeper.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Depth {
    Heading(usize),
    Indented(usize),
}

impl<'a> Outline<'a> {
    /// Reads a text. `numbers` has the labels of all versions that were read so far.
    pub(super) fn read(markup: Markup, text: &'a str, numbers: &mut BTreeMap<&'a str, usize>) -> Self {
        let mut lines = vec![Line { text: "", parent: ROOT, end: 0, paragraph: 0 }];
        let (mut open, mut paragraph) = (Vec::<(usize, Depth)>::new(), 0);
        for (line, heading) in markup.headings(text) {
            paragraph += usize::from(heading.is_some() || line.trim().is_empty());
            if !line.chars().any(|it| it.is_ascii_alphanumeric() || !it.is_ascii() && !it.is_whitespace()) {
                continue;
            }
            let (depth, text) = match heading {
                Some(level) => (Depth::Heading(level), line.trim_start_matches(markup.mark).trim()),
                None => (Depth::Indented(indentation(line)), line.trim()),
            };
            // A list need not be indented below its key.
            let is_key = |key: &str| is_item(text) && key.ends_with(':') && !is_item(key);
            while open.pop_if(|(at, it)| *it > depth || *it == depth && !is_key(lines[*at].text)).is_some() {}
            let parent = open.last().map_or(ROOT, |(at, _)| *at);
            open.push((lines.len(), depth));
            lines.push(Line { text, parent, end: 0, paragraph });
            paragraph += usize::from(heading.is_some());
        }
        for at in (0..lines.len()).rev() {
            let (parent, end) = (lines[at].parent, lines[at].end.max(at + 1));
            lines[at].end = end;
            lines[parent].end = lines[parent].end.max(end);
        }
        let label = |line: &Line<'a>| {
            let next = numbers.len();
            *numbers.entry(line.text).or_insert(next)
        };
        Self { labels: lines.iter().map(label).collect(), lines }
    }

    /// Returns all lines but [`ROOT`].
    pub(super) fn all(&self) -> Range<usize> {
        self.body(ROOT)
    }

    /// Returns the lines below a head, at any depth.
    pub(super) fn body(&self, head: usize) -> Range<usize> {
        head + 1..self.lines[head].end
    }

    /// Returns the labels of a head and its body.
    pub(super) fn block(&self, head: usize) -> &[usize] {
        &self.labels[head..self.lines[head].end]
    }

    /// Returns the lines directly below a head.
    pub(super) fn children(&self, head: usize) -> impl Iterator<Item = usize> {
        let inside = move |at: usize| (at < self.lines[head].end).then_some(at);
        iter::successors(inside(head + 1), move |at| inside(self.lines[*at].end))
    }
}

impl Markup {
    /// Returns `None` for a file whose lines are rows, and form no blocks.
    pub(super) fn of(name: &str) -> Option<Self> {
        let kind = Kind::of(name);
        (!matches!(kind, Kind::Table | Kind::JsonLines))
            .then(|| Self { kind, mark: kind::heading_mark(name) })
    }

    pub(super) fn has_paragraphs(self) -> bool {
        self.kind == Kind::Notes
    }

    /// Returns the level of a line that is a heading by its own text, from 1 to [`LEVEL_MAX`].
    pub(super) fn level(self, line: &str) -> Option<usize> {
        let title = line.trim_start_matches(self.mark);
        match (self.kind, line.len() - title.len()) {
            (Kind::Notes, 0) => {
                (is_section(line) && line.trim_end().ends_with(']') && !line.starts_with("[["))
                    .then_some(LEVEL_MAX)
            }
            (Kind::Notes, level) => title.starts_with([' ', '\t']).then_some(level.min(LEVEL_MAX)),
            (Kind::Toml, _) => is_section(line.trim_start()).then_some(1),
            (Kind::Code, _) => is_section(line).then_some(1),
            _ => None,
        }
    }

    /// Returns each line, with its level if it is a heading. Fenced code and front matter have none.
    fn headings(self, text: &str) -> impl Iterator<Item = (&str, Option<usize>)> {
        let (is_note, mut fence) = (self.kind == Kind::Notes, None);
        let mut is_underline = false;
        text.lines().zip(text.lines().skip(1).chain([""])).enumerate().map(move |(at, (line, next))| {
            if std::mem::take(&mut is_underline) {
                return (line, None);
            }
            if let Some(end) = fence {
                fence = fence.filter(|_| !line.trim_start().starts_with(end));
                return (line, None);
            }
            let opens = |mark: &&str| {
                line.trim_start().starts_with(mark) && !line.trim_matches([' ', '`']).contains('`')
            };
            let front_matter = (at == 0 && line.trim_end() == "---").then_some("---");
            fence = ["```", "~~~"].into_iter().find(opens).or(front_matter).filter(|_| is_note);
            let underlined = underlined_level(line, next).filter(|_| is_note && fence.is_none());
            is_underline = underlined.is_some();
            (line, self.level(line).or(underlined))
        })
    }
}

/// Whether a line is an item of a list with bullets.
pub(super) fn is_item(text: &str) -> bool {
    ["- ", "* ", "+ "].iter().any(|bullet| text.starts_with(bullet))
}

/// Returns the column at which the text of a line begins.
fn indentation(line: &str) -> usize {
    line.chars().take_while(|it| it.is_whitespace()).map(|it| if it == '\t' { 4 } else { 1 }).sum()
}

/// Whether a line begins a section of INI or a table of TOML.
fn is_section(line: &str) -> bool {
    let Some((name, rest)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) else {
        return false;
    };
    let rest = rest.trim_start_matches(']').trim();
    !name.contains(',') && (rest.is_empty() || rest.starts_with(['#', ';']))
}

/// Returns the level of a heading that the next line underlines. A line of three marks below a
/// longer text is a rule or a fence.
fn underlined_level(line: &str, next: &str) -> Option<usize> {
    let (line, next) = (line.trim_end(), next.trim_end());
    let level = ['=', '-', '~', '^'].iter().position(|mark| next.chars().all(|it| it == *mark))?;
    let is_long = next.len() > 3 || next.len() == 3 && (level == 0 || line.chars().count() <= 3);
    (is_long && line.starts_with(char::is_alphanumeric)).then_some(level + 1)
}
