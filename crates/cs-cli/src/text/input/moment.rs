//! Reads and writes points of time in the past.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use crate::text::input::values::time;

pub(crate) const EXPECTED: &str =
    "expected a time such as 2h, 18:00, \"yesterday 18:00\", 2026-12-24 or \"2026-12-24 18:00\"";

/// The value of `--at`: a past time, or the name of a moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct At {
    pub(crate) typed: String,
    /// `None` for a name.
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
    Ok(At { unix_ms: (!is_name(&typed)).then(|| moment(&typed)).transpose()?, typed })
}

/// The same as [`at`] on a new machine, whose clock may be behind.
pub(crate) fn at_by_any_clock(typed: &str) -> Result<At, String> {
    at(typed).or_else(|why| {
        let ahead = in_zone_of(&ZonedDateTime::now(), typed.trim()).ok_or(why)?;
        Ok(At { typed: typed.trim().to_owned(), ..at(&ahead.timestamp().to_string())? })
    })
}

/// Whether a text cannot be meant as a time.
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
    let on = |day: Date, clock: &str| {
        let mut times = ["%H:%M", "%H:%M:%S"].into_iter().filter_map(|form| Time::strptime(form, clock).ok());
        times.next().map(|time| day.to_datetime(time))
    };
    let (day, clock) = typed.split_once(' ').map_or((typed, "0:00"), |(day, clock)| (day, clock.trim()));
    let civil = match day.to_lowercase().as_str() {
        "now" if day == typed => return Some(now.clone()),
        "today" => on(now.date(), clock),
        "yesterday" => on(now.date().yesterday().ok()?, clock),
        _ => typed
            .parse::<DateTime>()
            .ok()
            .or_else(|| on(Date::strptime("%Y-%m-%d", day).ok()?, clock))
            .or_else(|| on(now.date(), typed)),
    };
    civil?.to_zoned_datetime(now.time_zone().clone()).ok()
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
            ("9:05", "24T07:05:00"),
            ("Yesterday 18:00", "23T16:00:00"),
            ("2026-12-20", "19T22:00:00"),
            ("2026-12-20 8:00:07", "20T06:00:07"),
            ("2026-12-20T08:00", "20T06:00:00"),
            ("2026-12-24T15:31:00.123Z", "24T15:31:00.123"),
        ] {
            assert_eq!(exact(moment_from(typed, &now).unwrap()).to_string(), format!("2026-12-{meant}Z"));
        }
        for typed in ["", "18:00", "2027-01-01", "yesterday 25:00", "2M", "12"] {
            assert!(moment_from(typed, &now).is_err(), "{typed}");
        }
    }
}
