//! The fields that a form of the page sends.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The fields of a form. The field `request` names what it asks for.
///
/// For `command`, the fields are a command line. It begins with `words`. Each field `flag…` is a
/// further word, and each field `--NAME` an option. The fields `1` to `9` are the arguments. An
/// empty field is left out.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Form(pub(super) Map<String, Value>);

impl Form {
    pub(super) fn new(request: &str) -> Self {
        Self::default().with("request", request)
    }

    /// Begins a command line. `words` has no text of a user.
    pub(super) fn command(words: &str) -> Self {
        Self::new("command").with("words", words)
    }

    /// Begins a command line about one space.
    pub(super) fn in_space(space: &str, words: &str) -> Self {
        Self::command(words).with("--space", space)
    }

    pub(super) fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.0.insert(field.to_owned(), value.into());
        self
    }

    /// Sets the sentence that reports success, in the place of the command's own.
    pub(super) fn says(self, sentence: &str) -> Self {
        self.with("says", sentence)
    }

    /// The same as [`Self::says`], for a sentence that ends with a time.
    pub(super) fn says_with_time(self, beginning: &str, unix_ms: u64) -> Self {
        self.says(beginning).with("then", unix_ms)
    }

    pub(super) fn value(&self, field: &str) -> &Value {
        self.0.get(field).unwrap_or(&Value::Null)
    }

    pub(super) fn text(&self, field: &str) -> &str {
        self.value(field).as_str().unwrap_or_default()
    }

    pub(super) fn words(&self) -> Vec<String> {
        let mut names: Vec<&String> = self.0.keys().filter(|name| !self.text(name).is_empty()).collect();
        names.sort();
        let named = |fits: fn(&str) -> bool| names.iter().filter(move |name| fits(name));
        let value = |name: &&String| self.text(name).to_owned();
        let mut words: Vec<String> = self.text("words").split(' ').map(str::to_owned).collect();
        words.extend(named(|name| name.starts_with("flag")).map(value));
        words.extend(named(|name| name.starts_with("--")).map(|name| format!("{name}={}", self.text(name))));
        words.push("--".to_owned());
        words.extend(named(|name| name.parse::<u8>().is_ok()).map(value));
        words
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        json!(self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_of_a_user_becomes_an_option() {
        let form = Form::in_space("id", "limit").with("2", "--yes").with("1", "a b").with("3", "");
        let form = form.with("--device", "x --now").with("--name", "").with("flag", "up").says("Saved.");
        assert_eq!(form.words(), ["limit", "up", "--device=x --now", "--space=id", "--", "a b", "--yes"]);
    }
}
