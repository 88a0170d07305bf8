//! The merge rules: how the versions of a file are merged, by its path.
//!
//! People set rules for patterns of paths. The rules are stored in a document of the space, so all
//! devices have the same ones.
//!
//! The longest pattern that matches a path decides. By default, `.json` files merge as JSON, files
//! below `.git` not at all, and other files by their kind (see cs-merge) if they are UTF-8.

use std::collections::BTreeMap;

use cs_folder::RelPath;
use cs_folder::ignore::Patterns;
use cs_merge::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The document with the rules of a space.
const DOCUMENT: &str = ".cosync/rules";

/// The member of the document that maps patterns to merge rules.
const MERGE: &str = "merge";

/// The names of moments follow this text, as members of the document. Each has its Unix time in milliseconds.
const MOMENT: &str = "moment ";

/// The most rules that are used. If there are more, those with the longest patterns count.
const MAX_RULES: usize = 1000;

/// The way to merge two versions of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Rule {
    /// The edits are merged line by line.
    Text,
    /// Like `Json`, but only if the file is UTF-8. This is the default for most files.
    #[serde(skip)]
    Utf8,
    /// The edits are merged value by value. A file that is not JSON is merged as text.
    Json,
    /// People choose a version.
    Ask,
    /// The version that was edited last stays.
    Newest,
    /// The file is merged as if nobody had set a rule. If that is not possible, each version gets a
    /// file of its own.
    KeepBoth,
}

/// The merge rules of a space.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    /// Sorted by the length of the pattern, the longest first.
    rules: Vec<(String, Rule, Patterns)>,
    /// The moments that have a name (NODE-123).
    pub(crate) moments: BTreeMap<String, u64>,
    /// The hybrid clock of the document from which they were read.
    clock: u64,
}

impl Rule {
    /// The rules that people can set.
    pub(crate) const ALL: [Self; 5] = [Self::Text, Self::Json, Self::Ask, Self::Newest, Self::KeepBoth];

    /// Returns the name of the rule, as people and the document write it.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Text | Self::Utf8 => "text",
            Self::Json => "json",
            Self::Ask => "ask",
            Self::Newest => "newest",
            Self::KeepBoth => "keep-both",
        }
    }

    /// Returns the rule of a path for which nobody set one.
    fn default_for(path: &RelPath) -> Self {
        let name = path.name().to_ascii_lowercase();
        let is_json = || name.ends_with(b".json") || name.ends_with(b".jsonc");
        match path.components().any(|name| name == b".git") {
            true => Self::Ask,
            false if is_json() => Self::Json,
            false => Self::Utf8,
        }
    }

    /// Whether contents are merged by this rule at all.
    pub(crate) fn merges(self) -> bool {
        matches!(self, Self::Text | Self::Utf8 | Self::Json)
    }

    /// Returns the merged bytes of the file with this name. `None` if people have to choose.
    pub(crate) fn merge(self, name: &str, base: &[u8], left: &[u8], right: &[u8]) -> Option<Vec<u8>> {
        let method = match self {
            Self::Text => Method::Text,
            Self::Utf8 => Method::Detect,
            Self::Json => Method::Json,
            Self::Ask | Self::Newest | Self::KeepBoth => return None,
        };
        method.merge(name, base, left, right).ok()
    }
}

impl Rules {
    /// Reads the rules from the document. A rule that only later versions of cosync know counts as
    /// `ask`.
    pub(crate) fn read(value: &Value, clock: u64) -> Self {
        let rule = |(pattern, rule): (&String, &Value)| {
            let rule = serde_json::from_value(rule.clone()).unwrap_or(Rule::Ask);
            (pattern.clone(), rule, Patterns::with_alternatives(pattern))
        };
        let listed = value.get(MERGE).and_then(Value::as_object);
        let mut rules: Vec<_> = listed.into_iter().flatten().map(rule).collect();
        rules.sort_by(|(a, ..), (b, ..)| (b.len(), b).cmp(&(a.len(), a)));
        rules.truncate(MAX_RULES);
        let moment =
            |(name, time): (&String, &Value)| Some((name.strip_prefix(MOMENT)?.to_owned(), time.as_u64()?));
        Self { rules, moments: value.as_object().into_iter().flatten().filter_map(moment).collect(), clock }
    }

    /// Returns the rule by which the contents of a path are merged.
    pub(crate) fn merging(&self, path: &RelPath) -> Rule {
        match self.of(path) {
            Rule::KeepBoth => Rule::default_for(path),
            rule => rule,
        }
    }

    pub(crate) fn of(&self, path: &RelPath) -> Rule {
        let fitting = self.rules.iter().find(|(_, _, pattern)| pattern.covers(path, false));
        fitting.map_or_else(|| Rule::default_for(path), |(_, rule, _)| *rule)
    }

    /// Returns the rules that were set. The first one that matches a path decides.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (String, Rule)> {
        self.rules.iter().map(|(pattern, rule, _)| (pattern.clone(), *rule))
    }

    pub(crate) fn clock(&self) -> u64 {
        self.clock
    }
}

/// Sets or removes a named moment in the value of the document.
pub(crate) fn set_moment(value: &mut Map<String, Value>, name: &str, unix_ms: Option<u64>) {
    let name = format!("{MOMENT}{name}");
    match unix_ms {
        Some(unix_ms) => value.insert(name, unix_ms.into()),
        None => value.remove(&name),
    };
}

/// Sets or removes the rule of a pattern in the value of the document.
pub(crate) fn set(value: &mut Map<String, Value>, pattern: &str, rule: Option<Rule>) {
    let rules = value.entry(MERGE).or_insert(Value::Null);
    if !rules.is_object() {
        *rules = serde_json::json!({});
    }
    if let Some(rules) = rules.as_object_mut() {
        match rule {
            Some(rule) => _ = rules.insert(pattern.to_owned(), serde_json::json!(rule)),
            None => _ = rules.remove(pattern),
        }
    }
}

/// Returns the path of the document with the rules.
pub(crate) fn document() -> RelPath {
    RelPath::new(DOCUMENT).expect("it is a short and plain path")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(rules: &Rules, path: &str) -> Rule {
        rules.of(&RelPath::new(path).expect("a path"))
    }

    #[test]
    fn the_name_decides_where_nobody_set_a_rule() {
        let found =
            ["notes/plan.md", "settings.JSON", "a/.git/config"].map(|path| rule(&Rules::default(), path));
        assert_eq!(found, [Rule::Utf8, Rule::Json, Rule::Ask]);
    }

    #[test]
    fn the_longest_pattern_that_fits_decides() {
        let value = serde_json::json!({ "merge": {
            "*.md": "ask", "notes/**": "text", "notes/*.json": "ask", "later": "by-magic", "*.conf": "json",
        }});
        let rules = Rules::read(&value, 1);
        let found = ["plan.md", "notes/plan.md", "notes/a.json", "later/x", "a/b.conf", "b.txt"];
        let expected = [Rule::Ask, Rule::Text, Rule::Ask, Rule::Ask, Rule::Json, Rule::Utf8];
        assert_eq!(found.map(|path| rule(&rules, path)), expected);
        assert_eq!(rule(&Rules::read(&serde_json::json!([1]), 1), "plan.md"), Rule::Utf8, "no rules at all");
    }

    #[test]
    fn edits_of_two_places_merge_by_the_rule_and_others_do_not() {
        let (base, left, right) = (br#"{"a": 1, "b": 1}"#, br#"{"a": 2, "b": 1}"#, br#"{"a": 1, "b": 2}"#);
        assert_eq!(Rule::Json.merge("a", base, left, right).as_deref(), Some(&br#"{"a": 2, "b": 2}"#[..]));
        assert_eq!(Rule::Text.merge("a", base, left, right), None, "both changed the one line");
        assert_eq!(Rule::Ask.merge("a", b"1\n\n2\n", b"3\n\n2\n", b"1\n\n4\n"), None);
        let (base, left, right) = (b"// x\n{}\n\n1\n", b"// y\n{}\n\n1\n", b"// x\n{}\n\n2\n");
        assert_eq!(
            Rule::Json.merge("a", base, left, right).as_deref(),
            Some(&b"// y\n{}\n\n2\n"[..]),
            "as text"
        );
        let latin1: [&[u8]; 3] = [b"\xff\n\na\n", b"\xff\n\nb\n", b"\xfe\n\na\n"];
        assert_eq!(Rule::Utf8.merge("a", latin1[0], latin1[1], latin1[2]), None, "it may be no text");
        let merged = Rule::Text.merge("a", latin1[0], latin1[1], latin1[2]);
        assert_eq!(merged.as_deref(), Some(&b"\xfe\n\nb\n"[..]), "somebody said that it is text");
    }
}
