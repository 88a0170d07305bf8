//! Findings: the reply to `doctor`.

use serde::{Deserialize, Serialize};

/// A state or problem that `doctor` explains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Whether something fails, waits or works.
    pub level: Level,
    /// The space, device or path that it is about.
    pub subject: String,
    /// The state and its cause.
    pub finding: String,
    /// Advice for the user, if there is any.
    pub advice: Option<String>,
}

/// The severity of a [`Finding`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// Something does not work.
    Problem,
    /// Something waits, or needs a decision.
    Waiting,
    /// Everything works.
    Fine,
}
