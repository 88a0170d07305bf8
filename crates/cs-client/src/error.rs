//! The error of all methods.

use std::fmt;

use cs_proto::api::{Problem, ProblemCode};

/// Why a method failed. Its text is for the user of an application, and names no command of `cosync`.
#[derive(Clone, PartialEq, Eq)]
pub struct Error(Described);

#[derive(Clone, PartialEq, Eq)]
struct Described {
    problem: Problem,
    /// What failed, without the hint for users of the command line.
    text: String,
}

impl Error {
    pub(crate) fn new(code: ProblemCode, message: String) -> Self {
        Self(Described { problem: Problem::new(code, &message, ""), text: message })
    }

    pub(crate) fn ended() -> Self {
        Self::new(ProblemCode::NotRunning, "The stream has ended after an error.".to_owned())
    }

    /// Returns the kind of the error, such as `NotFound`, `Unreachable` or `Forbidden`.
    pub fn code(&self) -> ProblemCode {
        self.0.problem.code
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.text)
    }
}

/// `main` prints this when it returns an error.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {self}", self.0.problem.code)
    }
}

impl std::error::Error for Error {}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        let text = match problem.code {
            ProblemCode::NotRunning => "The node does not run.".to_owned(),
            _ => problem.message.clone(),
        };
        Self(Described { problem, text })
    }
}

/// The problem has the node's advice for users of the command line.
impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        error.0.problem
    }
}
