//! The kinds of faults that the checks find, and that are not mended yet.
//!
//! Each has a script `scripts/open/NAME.jsonl`, and a test checks that it still fails. When you mend a
//! kind, remove its row, and move its script to `scripts`.

use crate::Action::{self, DamageFile, DamageLog, Drill, Edit, Ignore, JoinAsGuest, UseSmallLimits};
use crate::Breach::*;
use crate::Change::PatchAndKeepTime;
use crate::Script;
use crate::Violation::{self, Diverged, Promise};

/// The name of a kind, and a test for its violation together with an action that it needs.
type Kind = (&'static str, fn((&Violation, &Action)) -> bool);

/// The open kinds.
#[rustfmt::skip]
pub const OPEN: &[Kind] = &[
    ("thinned_version_is_lost", |it| matches!(it, (Promise(OldVersionLost, _), UseSmallLimits))),
    ("ignored_file_is_shared", |it| matches!(it, (Promise(IgnoredShared, _), Ignore { .. }))),
    ("guest_gets_an_ignored_file", |it| matches!(it, (Promise(GuestGotMore, _), Ignore { .. }))),
    ("rename_hides_an_edit", |it| {
        let has_two_contents = |what: &str| what.matches("Some(\"File").count() == 2;
        matches!(it, (Promise(NotUpToDate, what), Edit { change: PatchAndKeepTime { .. }, .. }) if has_two_contents(what))
    }),
    ("salvage_sets_files_back", |it| matches!(it, (Promise(Missing, _), DamageLog { .. }))),
    ("known_damage_spreads", |it| matches!(it, (Promise(DamageSpread, _), DamageFile { .. }))),
    ("one_store_is_behind", |it| matches!(it, (Promise(StoreLacks, _), Drill { .. }))),
    ("lost_page_goes_unnoticed", |it| matches!(it, (Promise(SilentGap, _), Drill { .. }))),
    ("standby_host_keeps_syncing", |it| {
        matches!(it, (Diverged(what), JoinAsGuest { .. }) if what.contains("g: Syncing, 0 files wanted; []"))
    }),
];

/// Returns the name of the open kind that may explain a failure. That is surer after shrinking.
#[must_use]
pub fn open_kind(script: &Script, violation: &Violation) -> Option<&'static str> {
    let fits = |(_, test): &&Kind| script.steps.iter().any(|step| test((violation, &step.action)));
    OPEN.iter().find(fits).map(|(name, _)| *name)
}
