//! The text that compares a folder with the space that it joins.

use cs_proto::api::Comparison;

use crate::text::words::{count, safe};

/// Describes how the files of the folder compare with the space, for a person.
pub(crate) fn summary(comparison: &Comparison) -> String {
    let mut text = String::new();
    if comparison.differ > 0 {
        let differ = count(comparison.differ, "file differs", "files differ");
        text.push_str(&format!("{differ} from the space's:\n"));
    }
    for path in &comparison.examples {
        text.push_str(&format!("  {}\n", safe(path)));
    }
    let more = comparison.differ.saturating_sub(comparison.examples.len() as u64);
    if more > 0 {
        text.push_str(&format!("  and {more} more\n"));
    }
    if comparison.older > 0 {
        let older = count(comparison.older, "file is an earlier version", "files are earlier versions");
        text.push_str(&format!("{older}, and will be brought up to date.\n"));
    }
    if comparison.only_here > 0 {
        let only = count(comparison.only_here, "file is only here", "files are only here");
        text.push_str(&format!("{only}, and will be shared.\n"));
    }
    text
}
