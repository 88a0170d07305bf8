//! The kinds of faults that the checks find, and that are not mended yet.
//!
//! Each has a script `scripts/open/NAME.jsonl`, and a test checks that it still fails. When you mend a
//! kind, remove its row, and move its script to `scripts`.

use crate::{Script, Violation};

/// The open kinds: a name, the actions that each needs, and words of its violation.
#[rustfmt::skip]
pub const OPEN: &[(&str, &[&str], &str)] = &[
    ("one_store_is_behind", &["Drill"], "one store alone lacks"),
    ("lost_page_goes_unnoticed", &["Drill"], "a recovery lacks files, and reports success"),
    ("store_stays_failed", &["Disturb"], "answer in time"),
    ("salvage_forgets_the_folder", &["DamageLog"], "forgotten its folder"),
    ("salvage_leaves_changes_waiting", &["DamageLog"], "wait for earlier ones"),
    ("space_of_guests_waits", &["JoinAsGuest"], "g: Syncing"),
];

/// Returns the name of the open kind that may explain a failure. That is surer after shrinking.
#[must_use]
pub fn open_kind(script: &Script, violation: &Violation) -> Option<&'static str> {
    let text = violation.to_string();
    let has = |action: &&str| script.steps.iter().any(|step| step.action.name() == *action);
    let kind = OPEN.iter().find(|(_, actions, words)| text.contains(words) && actions.iter().all(has));
    kind.map(|(name, ..)| *name)
}
