//! Events: what `cosync watch` prints, and what `GET /events` sends.

use serde::{Deserialize, Serialize};

/// Something that happened on this device, or in one of its spaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// Unix time in milliseconds at which it was noticed.
    pub unix_ms: u64,
    /// Its kind, for programs. `cs_node::events` lists the kinds.
    pub event: String,
    /// The name of the space that it is about, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space: Option<String>,
    /// The path that it is about, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// For `changed`, the ID of the change, as `cosync log` shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// For `changed`, the ID of the device that made the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// A text for people.
    pub text: String,
    /// Whether a person has to act or decide.
    pub needs_you: bool,
    /// The kind of the condition that has begun, if that is the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<super::ConditionKind>,
    /// For a condition, a text that names no command, as for a notification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
}

impl Event {
    /// Creates an event that is about no space and no path.
    pub fn new(unix_ms: u64, event: &str, needs_you: bool, text: impl Into<String>) -> Self {
        Self {
            unix_ms,
            event: event.to_owned(),
            space: None,
            path: None,
            version: None,
            author: None,
            text: text.into(),
            needs_you,
            condition: None,
            summary: None,
        }
    }

    /// Creates the event `missed`.
    pub fn missed(unix_ms: u64) -> Self {
        let text =
            "There were more events than these. `cosync status` and `cosync log` show the present state.";
        Self::new(unix_ms, "missed", false, text)
    }
}
