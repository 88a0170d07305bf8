//! The kinds of faults that random worlds find, and that are not mended yet.
//!
//! Each has a script `scripts/open/NAME.jsonl`, and a test checks that it still fails. When you mend a
//! kind, remove its row, and move its script to `scripts`.

use crate::{Action, Breach, Change, Script, Violation};

/// The name of a kind, the promise that it breaks, and an action without which it cannot happen.
type Kind = (&'static str, Breach, fn(&Action) -> bool);

/// The open kinds.
pub const OPEN: &[Kind] = &[
    ("thinned_version_is_lost", Breach::OldVersionLost, |it| *it == Action::UseSmallLimits),
    ("ignored_file_is_shared", Breach::IgnoredShared, |it| matches!(it, Action::Ignore { .. })),
    ("guest_gets_an_ignored_file", Breach::GuestGotMore, |it| matches!(it, Action::Ignore { .. })),
    ("rename_hides_an_edit", Breach::NotUpToDate, |it| {
        matches!(it, Action::Edit { change: Change::PatchAndKeepTime { .. }, .. })
    }),
    ("salvage_sets_files_back", Breach::Missing, |it| matches!(it, Action::DamageLog { .. })),
    ("known_damage_spreads", Breach::DamageSpread, |it| matches!(it, Action::DamageFile { .. })),
    ("one_store_is_behind", Breach::StoreLacks, |it| matches!(it, Action::Drill { .. })),
    ("lost_page_goes_unnoticed", Breach::SilentGap, |it| matches!(it, Action::Drill { .. })),
];

/// Returns the name of the open kind that may explain a failure. That is surer after shrinking.
#[must_use]
pub fn open_kind(script: &Script, violation: &Violation) -> Option<&'static str> {
    let Violation::Promise(found, _) = violation else { return None };
    let fits = |(_, breach, is_cause): &&Kind| {
        breach == found && script.steps.iter().any(|step| is_cause(&step.action))
    };
    OPEN.iter().find(fits).map(|(name, ..)| *name)
}
