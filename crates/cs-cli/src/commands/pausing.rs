//! `cosync pause`: reads how long a pause lasts.

use std::time::Duration;

use cs_proto::api::{Problem, ProblemCode, Request};
use jiff::civil::Time;
use jiff::{ToSpan, ZonedDateTime};

use crate::text::input::values::time;

pub(crate) fn pause(space: Option<String>, typed: &[String]) -> Result<Request, Problem> {
    let text = typed.join(" ");
    if text.is_empty() {
        return Ok(Request::Pause { space });
    }
    let time = match text.strip_prefix("until ") {
        Some(clock) => until(clock.trim(), &ZonedDateTime::now()),
        None => time(&text).map_err(|wrong| format!("{wrong}, or `until 18:00`")),
    };
    match time {
        Ok(time) => Ok(Request::PauseFor { space, seconds: time.as_secs() }),
        Err(wrong) => Err(Problem::new(
            ProblemCode::Usage,
            format!("`{text}`: {wrong}."),
            "For example: `cosync pause 2h`. Name a space by `--space NAME`.",
        )),
    }
}

/// Returns the time until the clock next shows `typed`.
fn until(typed: &str, now: &ZonedDateTime) -> Result<Duration, String> {
    let wrong = || "expected a time of day, such as `until 18:00`".to_owned();
    let clock = Time::strptime("%H:%M", typed).map_err(|_| wrong())?;
    let on = |day: ZonedDateTime| day.with().time(clock).build().map_err(|_| wrong());
    let mut end = on(now.clone())?;
    if end <= *now {
        end = on(now.checked_add(1.day()).map_err(|_| wrong())?)?;
    }
    let left = u64::try_from(end.timestamp().as_millisecond() - now.timestamp().as_millisecond());
    // A part of a second counts as a whole one, so that the pause does not end early.
    Ok(Duration::from_secs(left.map_err(|_| wrong())?.div_ceil(1000)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_pause_ends_when_the_clock_next_shows_its_time() {
        let now: ZonedDateTime = "2026-12-24T17:30:00[UTC]".parse().unwrap();
        assert_eq!(until("18:00", &now), Ok(Duration::from_secs(30 * 60)));
        assert_eq!(until("17:30", &now), Ok(Duration::from_secs(24 * 60 * 60)));
        assert!(until("25:00", &now).is_err() && until("noon", &now).is_err());
    }

    #[test]
    fn a_pause_has_a_time_or_none() {
        assert_eq!(pause(None, &[]).unwrap(), Request::Pause { space: None });
        let hours = |seconds| Request::PauseFor { space: None, seconds };
        assert_eq!(pause(None, &words("2h")).unwrap(), hours(7200));
        assert_eq!(pause(None, &words("2 hours")).unwrap(), hours(7200));
        assert!(pause(None, &words("notes")).unwrap_err().hint.contains("--space"));
    }
}
