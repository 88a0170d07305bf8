//! Integration tests of the crate.

mod blocks;
mod git;
mod identities;
mod kinds;
mod validity;

use cs_merge::{Conflict, merge};

/// The ways in which editors save a text.
const SAVED: [fn(&str) -> String; 4] = [
    str::to_owned,
    |text| text.replace('\n', "\r\n"),
    |text| text.trim_end_matches('\n').to_owned(),
    |text| format!("\u{feff}{}", text.trim_end_matches('\n').replace('\n', "\r\n")),
];

/// Checks the merge of a base and two sides: in both orders, and saved in each way.
#[track_caller]
fn assert_merge(name: &str, versions: [&str; 3], expected: Result<&str, Conflict>) {
    for save in SAVED {
        let [base, left, right] = versions.map(save);
        for (ours, theirs) in [(&left, &right), (&right, &left)] {
            let merged = merge(name, base.as_bytes(), ours.as_bytes(), theirs.as_bytes());
            let merged = merged.map(|bytes| String::from_utf8(bytes).unwrap());
            assert_eq!(merged, expected.map(save), "{name}: {base:?} {ours:?} {theirs:?}");
        }
    }
}
