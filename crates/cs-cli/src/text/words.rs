//! Formats numbers, times, names and tables for people.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) use cs_folder::text::size;

/// Unix time in milliseconds.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the beginning of a text that may be long, for a cell of a table.
pub(crate) fn brief(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => safe(&text[..end]) + "…",
        None => safe(text),
    }
}

/// Formats a duration in its largest unit: `5 s`, `3 min`, `2 h`, `4 days`.
pub(crate) fn span(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min", seconds / 60),
        3600..172_800 => format!("{} h", seconds / 3600),
        _ => count(seconds / 86_400, "day", "days"),
    }
}

/// Formats a duration in its two largest units: `1 h 30 min`, `2 days 1 h`.
pub(crate) fn exact_span(time: Duration) -> String {
    let seconds = time.as_secs();
    let unit = match seconds {
        0..60 => 1,
        60..3600 => 60,
        3600..172_800 => 3600,
        _ => 86_400,
    };
    let rest = Duration::from_secs(seconds % unit);
    // A remainder of less than a minute is left out.
    if rest.as_secs() < 60 { span(time) } else { format!("{} {}", span(time), span(rest)) }
}

/// Formats a point of time relative to `now_ms`: `now`, `3 min ago`, `in 2 h`.
pub(crate) fn when(unix_ms: u64, now_ms: u64) -> String {
    let apart = Duration::from_millis(unix_ms.abs_diff(now_ms));
    match apart.as_secs() {
        // Allows for small differences between clocks.
        0..2 => "now".to_owned(),
        _ if unix_ms > now_ms => format!("in {}", span(apart)),
        _ => format!("{} ago", span(apart)),
    }
}

/// Formats a number with commas: `999`, `1,001`, `25,000,000`.
pub(crate) fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with its noun: `1 file`, `2 files`.
pub(crate) fn count(number: u64, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

/// Returns the beginning of an ID, which is enough to recognise and to type it.
pub(crate) fn short(id: &str) -> &str {
    id.get(..10).unwrap_or(id)
}

/// Escapes characters that could move the cursor or reverse the text. Use it for names that others
/// chose.
pub(crate) fn safe(name: &str) -> String {
    let dangerous = |c: char| {
        c.is_control()
            || matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let mut safe = String::with_capacity(name.len());
    for c in name.chars() {
        if dangerous(c) { safe.extend(c.escape_unicode()) } else { safe.push(c) }
    }
    safe
}

/// Formats rows as a table with two blanks between columns. The first row is the head. A `>` before
/// a heading aligns its column to the right.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    Table::default().lines(rows)
}

/// A [`table`] that is printed in parts. Its columns only grow.
#[derive(Default)]
pub(crate) struct Table {
    widths: Vec<usize>,
}

impl Table {
    /// Formats a part. Each begins with the head, which only the first part shows.
    pub(crate) fn lines(&mut self, rows: &[Vec<String>]) -> String {
        let Some(head) = rows.first() else { return String::new() };
        let right: Vec<bool> = head.iter().map(|h| h.starts_with('>')).collect();
        let width = |cell: &str| cell.trim_start_matches('>').chars().count();
        let (is_continued, widths) = (!self.widths.is_empty(), &mut self.widths);
        widths.resize(head.len(), 0);
        for row in rows {
            widths.iter_mut().zip(row).for_each(|(most, cell)| *most = width(cell).max(*most));
        }
        let mut text = String::new();
        for (at, row) in rows.iter().enumerate().skip(is_continued.into()) {
            let mut line = String::new();
            for (column, cell) in row.iter().enumerate() {
                let cell = if at == 0 { cell.trim_start_matches('>') } else { cell };
                let pad =
                    " ".repeat(widths.get(column).map_or(0, |w| w.saturating_sub(cell.chars().count())));
                if right.get(column) == Some(&true) {
                    line.extend([&pad, cell, "  "]);
                } else {
                    line.extend([cell, &pad, "  "]);
                }
            }
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text
    }
}

/// The columns of a usual terminal.
pub(crate) const WIDTH: usize = 80;

/// Breaks lines that are longer than [`WIDTH`], and indents their rest. A command between backticks stays
/// in one line, so that it can be copied.
pub(crate) fn wrapped(text: &str) -> String {
    let mut all = String::new();
    for line in text.lines() {
        let (mut is_code, mut column) = (false, 0);
        let words = line.split_inclusive(|c| {
            is_code ^= c == '`';
            c == ' ' && !is_code
        });
        for word in words {
            if column > 2 && word != " " && column + word.trim_end().chars().count() > WIDTH {
                all.truncate(all.trim_end_matches(' ').len());
                all.push_str("\n  ");
                column = 2;
            }
            all.push_str(word);
            column += word.chars().count();
        }
        all.push('\n');
    }
    all
}

/// Returns the name of a device, or the beginning of its ID.
pub(crate) fn called(name: Option<&str>, node: &str) -> String {
    name.map_or_else(|| short(node).to_owned(), safe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_at_most_three_digits() {
        let shown = [0, 999, 1000, 1234, 9_949, 9_951, 999_499, 999_500, 1_500_000_000, u64::MAX].map(size);
        let expected =
            ["0 B", "999 B", "1.0 kB", "1.2 kB", "9.9 kB", "10 kB", "999 kB", "1.0 MB", "1.5 GB", "18 EB"];
        assert_eq!(shown, expected);
    }

    #[test]
    fn large_numbers_are_grouped_by_thousands() {
        assert_eq!([0, 999, 1001, 25_000_000].map(number), ["0", "999", "1,001", "25,000,000"]);
    }

    #[test]
    fn times_are_relative_and_in_one_unit() {
        let now = 1_000_000_000_000;
        assert_eq!(when(now - 500, now), "now");
        assert_eq!(when(now - 59_000, now), "59 s ago");
        assert_eq!(when(now - 3_599_000, now), "59 min ago");
        assert_eq!(when(now + 86_400_000, now), "in 24 h");
        assert_eq!(when(now - 3 * 86_400_000, now), "3 days ago");
    }

    #[test]
    fn a_lifetime_is_shown_in_up_to_two_units() {
        let shown = [30, 90, 5400, 7200, 86_400, 90_000, 604_800, 693_000]
            .map(|seconds| exact_span(Duration::from_secs(seconds)));
        let expected = ["30 s", "1 min", "1 h 30 min", "2 h", "24 h", "25 h", "7 days", "8 days 30 min"];
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_name_cannot_write_over_the_terminal() {
        assert_eq!(safe("a\u{1b}[2Jb\n"), "a\\u{1b}[2Jb\\u{a}");
        assert_eq!(safe("exe\u{202e}txt"), "exe\\u{202e}txt");
        assert_eq!(safe("näme \u{1f600}"), "näme \u{1f600}");
    }

    #[test]
    fn a_long_line_breaks_between_words_but_not_in_a_command() {
        let long = "x".repeat(70);
        assert_eq!(
            wrapped(&format!("a  b\n{long} run `up -d` now")),
            format!("a  b\n{long} run\n  `up -d` now\n")
        );
    }

    #[test]
    fn columns_line_up_and_no_line_ends_in_blanks() {
        let rows = [["NAME", ">SIZE", "PATH"], ["a", "10 B", ""], ["long", "1 B", "x"]];
        let rows: Vec<Vec<String>> =
            rows.iter().map(|r| r.iter().map(ToString::to_string).collect()).collect();
        assert_eq!(table(&rows), "NAME  SIZE  PATH\na     10 B\nlong   1 B  x\n");
    }
}
