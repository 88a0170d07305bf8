//! Errors for people and programs, and the exit codes of the command line.

use serde::{Deserialize, Serialize};

/// An error, with advice. On the socket its type is `application/problem+json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// The kind of error, for programs.
    pub code: ProblemCode,
    /// A text for people that says what failed.
    pub message: String,
    /// A text for people that says what to do next.
    pub hint: String,
}

impl Problem {
    /// Creates a problem from its kind, what failed, and what to do next.
    pub fn new(code: ProblemCode, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { code, message: message.into(), hint: hint.into() }
    }
}

/// Kinds of [`Problem`]. Each has its own exit code on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ProblemCode {
    /// An error that no other code names. Exit code 1.
    Failed,
    /// The request itself is wrong. Exit code 2.
    Usage,
    /// There is no such space, path, version, device, conflict or record. Exit code 3.
    NotFound,
    /// No node is running for this state directory, or one already is. Exit code 4.
    NotRunning,
    /// The code or invitation is wrong, used, expired or damaged. Exit code 5.
    BadInvitation,
    /// The other device, or every node of the DHT, could not be reached. Exit code 6.
    Unreachable,
    /// This device's rights do not allow it. Exit code 7.
    Forbidden,
    /// The folder cannot be used: it is not a directory, has vanished or is shared already. Exit
    /// code 8.
    Folder,
    /// The disk is full or refuses to write. Exit code 9.
    Disk,
    /// State on disk is damaged. Exit code 10.
    Corrupt,
    /// Conflicts wait for a person. Exit code 11.
    NeedsDecision,
}

impl ProblemCode {
    /// Returns the exit code of the command line for this problem.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::NotRunning => 4,
            Self::BadInvitation => 5,
            Self::Unreachable => 6,
            Self::Forbidden => 7,
            Self::Folder => 8,
            Self::Disk => 9,
            Self::Corrupt => 10,
            Self::NeedsDecision => 11,
        }
    }
}
