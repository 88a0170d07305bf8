//! The rule that finds the space that a user means.
//!
//! The node applies it to each request. The command line applies it to a status, which a node also
//! returns while it starts.

use std::fmt::Display;

use super::{Problem, ProblemCode};

/// A space that [`choose_space`] may return.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a, Id> {
    pub id: Id,
    pub name: &'a str,
    /// Whether it is a directory of another space.
    pub is_inner: bool,
    /// Whether a status shows it.
    pub is_listed: bool,
}

/// Returns the space with this name. If none has the name, returns the space whose ID begins so.
/// Without a name, returns the only space that is not inside another.
///
/// # Errors
/// If no space fits, or more than one.
#[doc(hidden)]
pub fn choose_space<'a, Id: Display>(
    spaces: impl Iterator<Item = Candidate<'a, Id>> + Clone,
    named: Option<&str>,
) -> Result<Id, Problem> {
    let is_name = spaces.clone().any(|space| Some(space.name) == named);
    let mut found = spaces.clone().filter(|space| match named {
        None => !space.is_inner,
        Some(name) if is_name => space.name == name,
        Some(start) => space.id.to_string().starts_with(start),
    });
    let (code, what, hint) = match (found.next(), found.next(), named) {
        (Some(space), None, _) => return Ok(space.id),
        (None, _, Some(name)) => (
            ProblemCode::NotFound,
            format!("There is no space called `{name}`."),
            "`cosync status` lists the spaces of this device.",
        ),
        (None, _, None) => (
            ProblemCode::NotFound,
            "This device has no space yet.".to_owned(),
            "`cosync share DIR` makes one, `cosync join CODE DIR` joins one.",
        ),
        (Some(_), Some(_), Some(name)) => (
            ProblemCode::Usage,
            format!("`{name}` means more than one space."),
            "Name it by more characters of its ID: `cosync status --json` shows them.",
        ),
        (Some(_), Some(_), None) => {
            let mut names: Vec<&str> = spaces.filter(|it| it.is_listed).map(|it| it.name).collect();
            names.sort_unstable();
            (
                ProblemCode::Usage,
                format!("This device has more than one space: {}.", names.join(", ")),
                "Choose one with `--space NAME`, or go to its folder.",
            )
        }
    };
    Err(Problem::new(code, what, hint))
}
