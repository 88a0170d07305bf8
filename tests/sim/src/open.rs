//! The kinds of faults that the checks find, and that are not mended yet.
//!
//! Each has a script `scripts/open/NAME.jsonl`, and a test checks that it still fails. When you mend a
//! kind, remove its row, and move its script to `scripts`.

use crate::{Script, Violation};

const GUESTS_MOVE: &str = r#"from: "g", to: "gg""#;

/// The open kinds: a name, words of each action that it needs, and words of its violation. `…` is any text.
#[rustfmt::skip]
pub const OPEN: &[(&str, &[&str], &str)] = &[
    ("one_store_is_behind", &["Drill"], "one store alone lacks"),
    ("lost_page_goes_unnoticed", &["Drill"], "a recovery lacks files, and reports success"),
    ("store_stays_failed", &["Disturb"], "answer in time"),
    ("salvage_forgets_the_folder", &["DamageLog"], "forgotten its folder"),
    ("salvage_leaves_changes_waiting", &["DamageLog"], "wait for earlier ones"),
    ("lone_device_restores_lost_content", &["Restore {"], "on no device that is left"),
    ("refused_name_outlives_its_file", &["WriteOdd"], "does not allow its name"),
    ("database_is_missing", &["Transact", "Rename"], "is missing….db"),
    ("database_is_torn_among_rewinds", &["Transact", "Rewind"], "is torn….db-wal"),
    ("repositories_meet_among_guests", &["Commit", "JoinAsGuest"], "have another git repository"),
    ("group_waits_among_renames", &["Commit", "Rename"], "s0: Syncing, 0 files wanted; []; Files that were changed"),
    ("group_of_guests_stays_undecided", &["JoinAsGuest"], ", g: …waits for your decision"),
    ("space_of_guests_waits", &["JoinAsGuest"], "g: Syncing"),
    ("lost_root_stays_with_guests", &["JoinAsGuest", "without: Some"], "g: of … others … connected"),
    ("guests_stop_at_an_unnoticed_rename", &[GUESTS_MOVE], "g: Stopped"),
    ("guests_get_the_old_name", &[GUESTS_MOVE], "from the old name of its directory"),
    ("old_directory_of_guests_stays", &[GUESTS_MOVE], "differ…s0: g…: …Some(\"Dir"),
    ("old_versions_of_guests_stay_behind", &[GUESTS_MOVE], "cannot be read…, g"),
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
