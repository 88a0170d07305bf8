//! Calls that the node answers when something has happened, so that no program polls.

use serde::{Deserialize, Serialize};

/// The options of [`Call::Wait`](super::Call::Wait).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Wait {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The state to wait for.
    pub until: Until,
    /// The wait fails after this many seconds in which the space made no progress. `None` means 60.
    pub limit_s: Option<u64>,
}

/// A state of a space.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Until {
    /// This device has received the history from another one since it started, or is the only member.
    #[default]
    CaughtUp,
    /// Another device and all connected ones have the changes of this device, and the content that they
    /// keep.
    Delivered,
    /// The same for the connected devices alone, which may be none.
    Flushed,
    /// The path exists, and its content is in the folder if this device keeps it.
    Arrived(String),
}

/// The options of [`Call::Watch`](super::Call::Watch) and [`Call::Present`](super::Call::Present).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Watch {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// A document, a file or a directory. Empty for the whole space.
    #[serde(default)]
    pub path: String,
    /// The field `last` of the previous answer. The answer then waits for news, but at most 20 seconds.
    /// With `None` it comes at once.
    pub after: Option<u64>,
}
