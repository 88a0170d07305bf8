//! The kinds of faults that the checks find, and that are not mended yet.
//!
//! Each has a script `scripts/open/NAME.jsonl`, and a test checks that it still fails. When you mend a
//! kind, remove its row, and move its script to `scripts`.

use crate::{Script, Violation};

/// The open kinds: a name, words of each action that it needs, and words of its violation. `…` is any text.
#[rustfmt::skip]
pub const OPEN: &[(&str, &[&str], &str)] = &[
    ("space_of_guests_waits", &["JoinAsGuest", "without: Some"], "g: Syncing"),
    ("lost_root_stays_with_guests", &["JoinAsGuest", "without: Some"], "g: of … others … connected"),
];

/// Returns the name of the open kind that may explain a failure. That is surer after shrinking.
#[must_use]
pub fn open_kind(script: &Script, violation: &Violation) -> Option<&'static str> {
    let text = violation.to_string();
    let has = |action: &&str| script.steps.iter().any(|step| format!("{:?}", step.action).contains(action));
    let says = |words: &str| {
        words.split('…').try_fold(&*text, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    };
    let kind = OPEN.iter().find(|(_, actions, words)| says(words) && actions.iter().all(has));
    kind.map(|(name, ..)| *name)
}
