//! Readers for everything that people type, paste and save.

pub(crate) mod credentials;
pub(crate) mod json;
pub(crate) mod moment;
pub(crate) mod size;
pub(crate) mod ticket;
pub(crate) mod values;

use std::io::{IsTerminal, stderr, stdin};

/// Asks a question, and returns whether the answer is yes. `None` without a terminal or a page.
pub(crate) fn confirm(question: &str) -> Option<bool> {
    crate::text::dialogue::ask(question).or_else(|| confirm_at_terminal(question))
}

fn confirm_at_terminal(question: &str) -> Option<bool> {
    (stdin().is_terminal() && stderr().is_terminal()).then(|| {
        eprint!("{question} [y/N] ");
        let mut answer = String::new();
        stdin().read_line(&mut answer).is_ok() && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
    })
}
