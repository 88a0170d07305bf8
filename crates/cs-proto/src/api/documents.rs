//! Writing a document for an application, and showing who has it open.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The options of [`Call::Write`](super::Call::Write).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Write {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// The new value.
    pub value: Value,
    /// The version that `value` was made from: `at` of [`Reply::Version`](super::Reply::Version). With
    /// it, later changes by others stay.
    pub base: Option<String>,
    /// The value that was edited, if the program has it. Members that are missing from both values
    /// stay. It also covers edits of this device that are not signed yet, which no version names.
    pub base_value: Option<Value>,
    /// Names the kinds of new values: `{"rules": [{"path": "/notes", "kind": "text"}]}`. The kinds are
    /// `text`, `counter`, `whole` and `record`, and `*` is any step of a path.
    pub schema: Option<Value>,
    /// Whether to write nothing if the path has a document or file.
    #[serde(default)]
    pub if_absent: bool,
}

/// A position in a text or list of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cursor {
    /// The text or list, as a JSON pointer.
    pub place: String,
    /// The number of characters or elements before the position.
    pub index: usize,
}

impl Cursor {
    /// Creates a position from a JSON pointer, such as `/notes`, and an index.
    pub fn new(place: impl Into<String>, index: usize) -> Self {
        Self { place: place.into(), index }
    }
}

/// The options of [`Call::Show`](super::Call::Show).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Show {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The path of the document.
    pub path: String,
    /// Any value, such as a name and a colour.
    #[serde(default)]
    pub state: Value,
    /// Positions, which stay at their characters while others edit.
    #[serde(default)]
    pub cursors: Vec<Cursor>,
    /// Whether the call sets these, renews them or ends them.
    #[serde(default)]
    pub step: ShowStep,
    /// Any number that names the caller. Only the one that has set the state renews or ends it.
    #[serde(default)]
    pub caller: u64,
}

/// What a [`Show`] does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ShowStep {
    /// Shows the state and the cursors for 30 seconds.
    #[default]
    Replace,
    /// Shows what this device shows already for another 30 seconds.
    Renew,
    /// Shows nothing any more.
    Leave,
}

/// Another device that has a document open.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Present {
    /// The ID of the device, which has signed this.
    pub node: String,
    /// Its name: given by the user, else its own.
    pub name: Option<String>,
    /// The value that it shows.
    pub state: Value,
    /// Its positions in this device's version of the document. One whose character has not arrived is
    /// left out.
    pub cursors: Vec<Cursor>,
}
