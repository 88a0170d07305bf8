//! The error of all methods.

use std::fmt;

use cs_proto::api::{Problem, ProblemCode};

/// Why a method failed. Its text is for the user of an application, and names no command of `cosync`.
#[derive(Clone, PartialEq, Eq)]
pub struct Error(Problem);

impl Error {
    pub(crate) fn new(code: ProblemCode, message: String) -> Self {
        Self(Problem::new(code, message, ""))
    }

    pub(crate) fn ended() -> Self {
        Self::new(ProblemCode::NotRunning, "The stream has ended after an error.".to_owned())
    }

    /// Returns the kind of the error, such as `NotFound`, `Unreachable` or `Forbidden`.
    pub fn code(&self) -> ProblemCode {
        self.0.code
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.code == ProblemCode::NotRunning && self.0.message.starts_with("cosync") {
            return f.write_str("The node does not run.");
        }
        let sentences =
            [&self.0.message, &self.0.hint].into_iter().flat_map(|text| text.split_inclusive(". "));
        let plain = sentences.filter(|it| !it.contains("`cosync ") && !it.contains("`--"));
        match plain.map(str::trim).collect::<Vec<_>>().join(" ") {
            text if text.is_empty() => f.write_str(&self.0.message),
            text => f.write_str(&text),
        }
    }
}

/// `main` prints this when it returns an error.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {self}", self.0.code)
    }
}

impl std::error::Error for Error {}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Self(problem)
    }
}

/// The problem has the node's advice for users of the command line.
impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        error.0
    }
}
