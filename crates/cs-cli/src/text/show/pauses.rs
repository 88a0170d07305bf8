//! The text of pauses that end by themselves.

use cs_proto::api::Pause;
use jiff::{Timestamp, ZonedDateTime};

use crate::text::words::safe;

/// Lists pauses that end by themselves.
pub(crate) fn text(pauses: &[Pause]) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_that_ends_on_another_day_shows_its_date() {
        let now: ZonedDateTime = "2026-12-24T17:30:00[UTC]".parse().unwrap();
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
}
