//! Reads times, truth values and places on disk as people type them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
use cs_proto::api::KeepWith;
use jiff::ZonedDateTime;
use jiff::civil::Date;

use crate::text::input::size::size;

/// Options and policies whose value is a number with a unit.
const MEASURES: [&str; 8] =
    ["--at", "--room", "--cache", "--expires", "--timeout", "--since", "--until", "retention"];

/// Joins a number and its unit if a blank between them made two arguments: `--room 1 GB`.
pub(crate) fn with_units(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::new();
    for argument in arguments {
        let is_unit =
            argument.to_str().is_some_and(|text| !text.is_empty() && text.chars().all(char::is_alphabetic));
        if let [.., option, number] = joined.as_mut_slice()
            && is_unit
            && MEASURES.iter().any(|measure| option == measure)
            && number.as_encoded_bytes().iter().all(|byte| byte.is_ascii_digit() || *byte == b'.')
        {
            number.push(" ");
            number.push(argument);
        } else {
            joined.push(argument);
        }
    }
    joined
}

/// Reads a duration such as `90s`, `30min`, `2 hours`, `1h30m`, `7d` or `1y`. It must be at least a
/// second.
pub(crate) fn time(typed: &str) -> Result<Duration, String> {
    let mut units = typed.split(|c: char| !c.is_alphabetic());
    if units.any(|unit| unit == "M") {
        return Err("`M` could be minutes or months: write 30min or 1month".to_owned());
    }
    let time = humantime::parse_duration(&typed.trim().to_lowercase()).ok();
    time.filter(|time| *time >= Duration::from_secs(1))
        .ok_or_else(|| "a time is a number and a unit, such as 30s, 15min, 12h, 7d or `2 hours`".to_owned())
}

/// Reads a rate such as `2MB/s`, `500 kB/s`, `10mbit` or `2M`, and returns bytes per second.
pub(crate) fn rate(typed: &str) -> Result<u64, String> {
    let wrong = || "a rate is a number and a unit, such as 2MB/s, 500kB/s or 10mbit".to_owned();
    let typed = typed.trim().trim_end_matches("/s");
    if let Some(prefix) = ["K", "M", "G"].iter().find(|prefix| typed.ends_with(&format!("{prefix}b"))) {
        return Err(format!("`{prefix}b` could be bits or bytes: write {prefix}bit or {prefix}B/s"));
    }
    let rate = match ["bps", "bit", "bits"].iter().find_map(|bits| typed.strip_suffix(bits)) {
        Some(bits) => size(&format!("{bits}B")).map(|bits| bits / 8),
        None => size(typed.trim_end_matches("ps")),
    };
    rate.ok_or_else(wrong)
}

/// Reads the lifetime of an invitation.
pub(crate) fn lifetime(typed: &str) -> Result<Duration, String> {
    let year = Duration::from_secs(366 * 24 * 60 * 60);
    let time = time(typed)?;
    if time <= year { Ok(time) } else { Err("an invitation lives for a year at most".to_owned()) }
}

/// Reads when an access ends: after a duration from now, or at the end of a date. Returns Unix time
/// in milliseconds.
pub(crate) fn end(typed: &str) -> Result<u64, String> {
    end_from(typed.trim(), &ZonedDateTime::now())
}

fn end_from(typed: &str, now: &ZonedDateTime) -> Result<u64, String> {
    let end = if let Ok(day) = Date::strptime("%Y-%m-%d", typed) {
        day.tomorrow().and_then(|next| next.to_zoned_datetime(now.time_zone().clone()))
    } else {
        let time = time(typed).map_err(|_| "expected a time such as 30d, or a day such as 2027-01-31")?;
        now.checked_add(time)
    };
    let end = end.map_err(|_| "that is too far away".to_owned())?;
    if end <= *now {
        return Err("that day is over".to_owned());
    }
    u64::try_from(end.timestamp().as_millisecond()).map_err(|_| "that day is over".to_owned())
}

/// Reads yes or no in their usual spellings.
pub(crate) fn truth(typed: &str) -> Option<bool> {
    match typed.trim().to_lowercase().as_str() {
        "yes" | "y" | "true" | "on" | "1" => Some(true),
        "no" | "n" | "false" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// The same as `truth`, with an error text for the command line.
pub(crate) fn yes_or_no(typed: &str) -> Result<bool, String> {
    truth(typed).ok_or_else(|| "expected `yes` or `no`".to_owned())
}

/// Returns a parser for places on disk on the command line.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|path| at_home(&crate::system::as_meant(path)))
}

/// Returns a parser for paths from the top of a space on the command line.
pub(crate) fn inner_path() -> impl TypedValueParser<Value = String> {
    clap::builder::StringValueParser::new().map(|path| crate::system::with_slashes(&path))
}

/// Replaces a leading `~` by the home directory. The shell does not do that within quotes.
pub(crate) fn at_home(path: &Path) -> PathBuf {
    let inside = path.strip_prefix("~").ok();
    let home = inside.and_then(|_| etcetera::home_dir().ok());
    match (home, inside) {
        (Some(home), Some(inside)) if inside.as_os_str().is_empty() => home,
        (Some(home), Some(inside)) => home.join(inside),
        _ => path.to_owned(),
    }
}

/// Reads the time of `--hold`, and returns its seconds.
pub(crate) fn hold(typed: &str) -> Result<u64, String> {
    if ["none", "0"].contains(&typed.trim().to_lowercase().as_str()) {
        return Ok(0);
    }
    let seconds = Some(time(typed)?.as_secs()).filter(|it| *it <= KeepWith::MAX_HOLD_S);
    seconds.ok_or_else(|| "a hold is at most a year".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_a_unit_and_a_bound() {
        for (typed, seconds) in [
            ("90s", 90),
            ("30m", 1800),
            ("30min", 1800),
            ("2 hours", 7200),
            ("2 Hours", 7200),
            ("1h30m", 5400),
            ("1h 30min", 5400),
            ("2w", 14 * 24 * 3600),
            ("1y", 31_557_600),
        ] {
            assert_eq!(lifetime(typed), Ok(Duration::from_secs(seconds)), "{typed}");
        }
        for wrong in ["", "5", "h", "1M", "0m", "20ms", "-1h", "1,5h", "53w", "2y", "99999999999999999999d"] {
            assert!(lifetime(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn access_ends_after_a_whole_date_or_after_a_duration() {
        let now: ZonedDateTime = "2026-12-24T17:30:00[UTC]".parse().unwrap();
        let left = |typed| Ok(end_from(typed, &now)? - now.timestamp().as_millisecond() as u64);
        assert_eq!(left("2026-12-24"), Ok(6 * 3_600_000 + 30 * 60_000));
        assert_eq!(left("2w"), Ok(14 * 24 * 3_600_000));
        for wrong in ["2026-12-23", "31.1.2027", "soon", "2026-13-01", "5"] {
            let wrong: Result<u64, String> = left(wrong);
            assert!(wrong.is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn rates_count_bytes_unless_they_say_bits() {
        for (typed, bytes) in [
            ("2MB/s", 2_000_000),
            ("500 kB/s", 500_000),
            ("500kb/s", 500_000),
            ("10mbit", 1_250_000),
            ("10 Mbit/s", 1_250_000),
            ("10Mbps", 1_250_000),
            ("10MBps", 10_000_000),
            ("2M", 2_000_000),
            ("1.5MiB/s", 1_572_864),
            ("1G", 1_000_000_000),
            ("64000 B/s", 64_000),
        ] {
            assert_eq!(rate(typed), Ok(bytes), "{typed}");
        }
        for wrong in ["", "2", "M", "2 Mb/s", "1,5MB/s", "1.2.3M", "-2M", "2MB/min", "2X", "/s", "2/s"] {
            assert!(rate(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_blank_before_a_unit_needs_no_quotes() {
        let joined = |line: &str| with_units(line.split(' ').map(OsString::from)).join(&OsString::from("|"));
        assert_eq!(joined("keep K7Q2M --room 1 GB --place office"), "keep|K7Q2M|--room|1 GB|--place|office");
        assert_eq!(joined("serve --room 1.5 TB"), "serve|--room|1.5 TB");
        assert_eq!(joined("invite --expires 2 hours"), "invite|--expires|2 hours");
        assert_eq!(joined("keep --room 1GB code"), "keep|--room|1GB|code");
        assert_eq!(joined("log -n 5 notes"), "log|-n|5|notes");
    }

    #[test]
    fn yes_and_no_have_many_spellings() {
        assert!(["yes", "Yes", "TRUE", "on", "1", " y "].iter().all(|typed| truth(typed) == Some(true)));
        assert!(["no", "No", "False", "off", "0"].iter().all(|typed| truth(typed) == Some(false)));
        assert!(["", "maybe", "ja"].iter().all(|typed| truth(typed).is_none()));
    }

    #[test]
    fn a_tilde_in_quotes_is_the_home_directory() {
        let home = etcetera::home_dir().unwrap();
        assert_eq!(at_home(Path::new("~/notes")), home.join("notes"));
        assert_eq!(at_home(Path::new("~")), home);
        assert_eq!(at_home(Path::new("./~/notes")), Path::new("./~/notes"));
        assert_eq!(at_home(Path::new("~notes")), Path::new("~notes"));
    }
}
