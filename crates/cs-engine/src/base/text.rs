//! Puts paths, numbers and durations into words.

use std::time::Duration;

use cs_folder::RelPath;

/// The most files that one line names.
pub(crate) const NAMED: usize = 5;

/// Returns a path as text. Each byte that is not UTF-8 becomes `\u{fffd}`.
pub(crate) fn show(path: &RelPath) -> String {
    String::from_utf8_lossy(path.as_bytes()).into_owned()
}

/// Names the first few of some files.
pub(crate) fn named(paths: &[&RelPath]) -> String {
    let first = paths.iter().copied().take(NAMED).map(show).collect::<Vec<_>>().join(", ");
    match paths.len().saturating_sub(NAMED) as u64 {
        0 => first,
        more => format!("{first} and {}", counted(more, "other", "others")),
    }
}

/// Returns a number with its noun: `1 file`, `2 files`.
pub(crate) fn counted(number: u64, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

/// Formats a duration in its largest unit.
pub(crate) fn span(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{} ms", time.as_millis()),
        seconds @ 1..60 => format!("{seconds} s"),
        seconds @ 60..3600 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}
