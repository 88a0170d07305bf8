//! Reads and writes points of time in the past.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use crate::text::input::values::time;

pub(crate) const EXPECTED: &str =
    "expected a time such as 2h, 6pm, monday, \"yesterday 18:00\", 2026-12-24 or \"2026-12-24 18:00\"";

/// Dates as people write them, and as browsers show them on the page.
const DATES: [&str; 7] = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%b %d %Y", "%d %b %Y", "%B %d %Y", "%d %B %Y"];

/// The value of `--at`: a past time, or the name of a moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct At {
    pub(crate) typed: String,
    /// `None` for a name that is not also a time, as `monday` is.
    pub(crate) unix_ms: Option<u64>,
}

impl At {
    pub(crate) fn now() -> Self {
        Self { typed: "now".to_owned(), unix_ms: Some(crate::text::words::now_ms()) }
    }

    pub(crate) fn is_now(&self) -> bool {
        self.typed.eq_ignore_ascii_case("now")
    }
}

pub(crate) fn at(typed: &str) -> Result<At, String> {
    let typed = typed.trim().to_owned();
    Ok(At { unix_ms: if is_name(&typed) { moment(&typed).ok() } else { Some(moment(&typed)?) }, typed })
}

/// The same as [`at`] on a new machine, whose clock may be behind.
pub(crate) fn at_by_any_clock(typed: &str) -> Result<At, String> {
    at(typed).or_else(|why| {
        let ahead = in_zone_of(&ZonedDateTime::now(), typed.trim()).ok_or(why)?;
        Ok(At { typed: typed.trim().to_owned(), ..at(&ahead.timestamp().to_string())? })
    })
}

/// Whether a moment may have this name.
pub(crate) fn is_name(typed: &str) -> bool {
    let first = typed.split(' ').next().unwrap_or_default().to_lowercase();
    typed.starts_with(char::is_alphabetic) && !["now", "today", "yesterday"].contains(&first.as_str())
}

/// Reads a past time, and returns it in Unix milliseconds. A day alone means its beginning.
pub(crate) fn moment(typed: &str) -> Result<u64, String> {
    moment_from(typed.trim(), &ZonedDateTime::now())
}

/// Reads a past time on a fixed day, and the text for it that an undo prints. For the fuzzer.
#[doc(hidden)]
pub fn moment_twice(typed: &str) -> Option<[Result<u64, String>; 2]> {
    let now = "2026-12-24T17:30:00[+02:00]".parse().ok()?;
    let first = moment_from(typed.trim(), &now).ok()?;
    Some([Ok(first), moment_from(&exact(first).to_string(), &now)])
}

/// Formats a time for people, in their zone.
pub(crate) fn local(unix_ms: u64) -> String {
    exact(unix_ms).to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Returns a time whose text [`moment`] reads without loss.
pub(crate) fn exact(unix_ms: u64) -> Timestamp {
    i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or(Timestamp::MAX)
}

fn moment_from(typed: &str, now: &ZonedDateTime) -> Result<u64, String> {
    // A time with a zone may be ahead: that of an undo is, if the clock of another device is.
    let at = typed.parse::<Timestamp>().or_else(|_| match in_zone_of(now, typed) {
        Some(at) if at > *now => Err("that time is in the future"),
        Some(at) => Ok(at.timestamp()),
        None => Err(EXPECTED),
    })?;
    Ok(u64::try_from(at.as_millisecond()).unwrap_or(0))
}

fn in_zone_of(now: &ZonedDateTime, typed: &str) -> Option<ZonedDateTime> {
    if let Ok(ago) = time(typed.trim_end_matches("ago")) {
        return now.checked_sub(ago).ok();
    }
    let zoned = |civil: DateTime| civil.to_zoned_datetime(now.time_zone().clone()).ok();
    if typed.eq_ignore_ascii_case("now") {
        return Some(now.clone());
    } else if let Ok(civil) = typed.parse() {
        return zoned(civil);
    }
    let text = typed.to_lowercase().replace(',', " ");
    let words: Vec<&str> = text.split_whitespace().filter(|word| *word != "at").collect();
    // The day has up to three words, and the time of day follows.
    (0..=words.len().min(3)).filter(|_| !words.is_empty()).find_map(|split| {
        let clock = time_of_day(&words[split..])?;
        let on = |day: Date| zoned(day.to_datetime(clock));
        let mut days = std::iter::successors(Some(now.date()), |day| day.yesterday().ok()).take(8);
        let is_called = |day: &Date, name: &str| {
            ["%A", "%a"].iter().any(|form| day.strftime(form).to_string().eq_ignore_ascii_case(name))
        };
        match words[..split] {
            [] => days.filter_map(on).find(|at| at <= now),
            ["today"] => on(now.date()),
            ["yesterday"] => on(days.nth(1)?),
            ["last", name] => on(days.skip(1).find(|day| is_called(day, name))?),
            [name] if name.starts_with(char::is_alphabetic) => {
                days.filter(|day| is_called(day, name)).filter_map(on).find(|at| at <= now)
            }
            ref date => {
                let mut dates = DATES.iter().filter_map(|form| Date::strptime(form, date.join(" ")).ok());
                // With a short year, the order of the numbers is a guess.
                on(dates.find(|date| date.year() >= 1000)?)
            }
        }
    })
}

/// Reads `18:00`, `6pm` or `6:30:15 pm`. Without words, it returns the beginning of the day.
fn time_of_day(words: &[&str]) -> Option<Time> {
    let text = match words {
        [] => "0:00".to_owned(),
        [_] | [_, "am" | "pm"] => words.concat(),
        _ => return None,
    };
    ["%H:%M", "%H:%M:%S", "%I%p", "%I:%M%p", "%I:%M:%S%p"]
        .iter()
        .find_map(|form| Time::strptime(form, &text).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_and_past() {
        let now: ZonedDateTime = "2026-12-24T17:30:00[+02:00]".parse().unwrap();
        for (typed, meant) in [
            ("2h", "24T13:30:00"),
            ("3 days ago", "21T15:30:00"),
            ("18:00", "23T16:00:00"),
            ("6pm", "23T16:00:00"),
            ("12:30 AM", "23T22:30:00"),
            ("monday", "20T22:00:00"),
            ("Thu at 6 pm", "17T16:00:00"),
            ("last thursday 9:00", "17T07:00:00"),
            ("Dec 20, 2026, 1:30:42\u{202f}PM", "20T11:30:42"),
            ("20.12.2026, 13:30:42", "20T11:30:42"),
            ("9:05", "24T07:05:00"),
            ("Yesterday 18:00", "23T16:00:00"),
            ("2026-12-20", "19T22:00:00"),
            ("2026-12-20 8:00:07", "20T06:00:07"),
            ("2026-12-20T08:00", "20T06:00:00"),
            ("2026-12-24T15:31:00.123Z", "24T15:31:00.123"),
        ] {
            assert_eq!(exact(moment_from(typed, &now).unwrap()).to_string(), format!("2026-12-{meant}Z"));
        }
        for typed in
            ["", "today 18:00", "13pm", "24.12.26", "someday", "2027-01-01", "yesterday 25:00", "2M", "12"]
        {
            assert!(moment_from(typed, &now).is_err(), "{typed}");
        }
    }
}
