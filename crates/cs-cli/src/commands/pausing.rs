//! Pauses that end by themselves, and `status`, which shows them.

use std::time::Duration;

use cs_proto::api::{Pause, Problem, ProblemCode, Reply, Request};
use jiff::civil::Time;
use jiff::{Timestamp, ToSpan, ZonedDateTime};

use crate::client::Client;
use crate::commands::limits::WAITS;
use crate::text::input::values::time;
use crate::text::words::{now_ms, safe};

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

/// Lists pauses that end by themselves.
pub(crate) fn pauses(pauses: &[Pause]) -> String {
    if pauses.is_empty() {
        return "No pause ends by itself. `cosync resume` ends the others.\n".to_owned();
    }
    let now = ZonedDateTime::now();
    pauses.iter().map(|pause| format!("{}\n", sentence(pause, &now))).collect()
}

fn sentence(pause: &Pause, now: &ZonedDateTime) -> String {
    let end = i64::try_from(pause.until_unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let end = end.map(|end| end.to_zoned_datetime(now.time_zone().clone()));
    let shown = end.map_or_else(
        || "for ever".to_owned(),
        |end| {
            let format = if end.date() == now.date() { "until %H:%M" } else { "until %Y-%m-%d %H:%M" };
            end.strftime(format).to_string()
        },
    );
    format!("{} is paused {shown}.", safe(&pause.name))
}

/// Shows the state of the node, with the ends of pauses.
pub(crate) async fn status(client: &Client) -> Result<(), Problem> {
    let reply = client.ask(Request::Status).await?;
    // An older node does not know this request, and has no such pauses.
    let Ok(Reply::Pauses { pauses }) = client.ask(Request::Pauses).await else {
        return client.out.reply(&reply);
    };
    let mut text = match (&reply, client.ask(Request::ThisDevice).await) {
        (Reply::Status(status), Ok(Reply::ThisDevice { name, .. })) => {
            crate::text::show::status(status, name.as_deref(), now_ms())
                + &crate::client::moved::hints(status)
        }
        _ => crate::text::show::reply(&reply, now_ms()),
    };
    if !pauses.is_empty() {
        text.push_str(&format!("\n{}", self::pauses(&pauses)));
    }
    if let Ok(Reply::Limits { waits: true, .. }) = client.ask(Request::Limits).await {
        text.push_str(&format!("\n{WAITS}"));
    }
    let mut object = serde_json::to_value(&reply).unwrap_or_default();
    for space in object["spaces"].as_array_mut().into_iter().flatten() {
        if let Some(pause) = pauses.iter().find(|pause| space["id"] == pause.space) {
            space["paused_until_unix_ms"] = pause.until_unix_ms.into();
        }
    }
    if let Reply::Status(status) = &reply {
        crate::commands::overwrites::add_to_status(client, &status.spaces, (&mut text, &mut object)).await;
    }
    crate::commands::offers::add_to_status(client, (&mut text, &mut object)).await;
    client.out.own("status", object, &text)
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
        let shown = |hours: u64| {
            let end = now.timestamp().as_millisecond() as u64 + hours * 3_600_000;
            let pause: Pause = serde_json::from_value(
                serde_json::json!({ "space": "x", "name": "notes", "until_unix_ms": end }),
            )
            .unwrap();
            sentence(&pause, &now)
        };
        assert_eq!(shown(2), "notes is paused until 19:30.");
        assert_eq!(shown(24), "notes is paused until 2026-12-25 17:30.");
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
