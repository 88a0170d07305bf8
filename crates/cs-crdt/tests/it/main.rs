//! Integration tests of the crate.

#![cfg_attr(not(feature = "long-tests"), allow(unused, reason = "only long tests use some helpers"))]

mod actors;
mod compaction;
mod concurrent_edits;
mod decisions;
mod differential;
mod golden;
mod histories;
mod hostile;
mod identities;
mod intentions;
mod kinds;
mod laws;
mod long_strings;
mod merging;
mod mixing;
mod ordering;
mod presence;
mod properties;
mod records;
mod removals;
mod returning;
mod schemas;
mod splitting;
mod three_way;
mod trimming;
mod undo;
mod updates;
mod versions;
mod whole_texts;
#[cfg(feature = "crdts")]
mod with_crdts;
mod with_git;
#[cfg(feature = "serde")]
mod with_serde;

use proptest::test_runner::Config;

/// Runs a property with `count` cases, or with `PROPTEST_CASES` if that is set.
fn cases(count: u32) -> Config {
    if std::env::var_os("PROPTEST_CASES").is_some() { Config::default() } else { Config::with_cases(count) }
}
