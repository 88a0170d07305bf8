//! For how long old versions stay, and which past states remain after that (NODE-123).

use std::fmt;
use std::str::FromStr;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;
const FOR_EVER: &str = "forever";

/// A retention policy, such as `30d,daily=90d,monthly=2y,yearly=forever`.
///
/// Every version stays for the first time after it was replaced. For each further time, the state
/// at the beginning of each day, month or year stays, by UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retention {
    /// The days for all versions, and for daily, monthly and yearly states. `u32::MAX` is for ever.
    pub days: [u32; 4],
}

/// A text is not a [`Retention`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a retention")]
#[non_exhaustive]
pub struct NoRetention;

impl Default for Retention {
    fn default() -> Self {
        Self { days: [Self::LEAST_DAYS, 0, 0, 0] }
    }
}

impl Retention {
    /// The shortest time for all versions.
    pub const LEAST_DAYS: u32 = 30;

    /// Returns the longest of the times in days.
    #[must_use]
    pub fn longest(&self) -> u32 {
        self.days.into_iter().max().unwrap_or(0)
    }

    /// Returns the first state from a time on that is kept at `now_ms`. All times are in Unix milliseconds.
    #[must_use]
    pub fn first_from(&self, unix_ms: u64, now_ms: u64) -> u64 {
        let first = |(period, since): (Period, u64)| {
            let from = unix_ms.max(since);
            let [start, end] = period.around(from);
            if start == from { from } else { end }
        };
        self.tiers(now_ms).map(first).min().unwrap_or(unix_ms)
    }

    /// Returns the kept state that is nearest to a time. A time before all of them stays as it is.
    #[must_use]
    pub fn nearest(&self, unix_ms: u64, now_ms: u64) -> u64 {
        let last = |(period, since): (Period, u64)| Some(period.around(unix_ms)[0]).filter(|it| *it >= since);
        let Some(before) = self.tiers(now_ms).filter_map(last).max() else { return unix_ms };
        let after = self.first_from(unix_ms, now_ms);
        if unix_ms - before <= after - unix_ms { before } else { after }
    }

    /// Returns each period that is in use, and since when its states are kept.
    fn tiers(&self, now_ms: u64) -> impl Iterator<Item = (Period, u64)> {
        let used = Period::ALL.into_iter().zip(self.days).filter(|(_, days)| *days > 0);
        used.map(move |(period, days)| (period, now_ms.saturating_sub(u64::from(days) * DAY_MS)))
    }
}

/// The time from one kept state to the next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Period {
    Moment,
    Day,
    Month,
    Year,
}

impl Period {
    const ALL: [Self; 4] = [Self::Moment, Self::Day, Self::Month, Self::Year];
    const PREFIXES: [&str; 4] = ["", "daily=", "monthly=", "yearly="];

    /// Returns the beginning of the period that has a time, and that of the next one.
    fn around(self, unix_ms: u64) -> [u64; 2] {
        /// The calendar repeats after 400 years.
        const CYCLE_DAYS: u64 = 146_097;
        let day = unix_ms / DAY_MS;
        let months = |year: u64| {
            let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
            [31, 28 + u64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
        };
        let find = |lengths: &mut dyn Iterator<Item = u64>| {
            let mut span = [day - day % CYCLE_DAYS; 2];
            while span[1] <= day {
                span = [span[1], span[1] + lengths.next().unwrap_or(1)];
            }
            span
        };
        let days = match self {
            Self::Moment => return [unix_ms; 2],
            Self::Day => [day, day + 1],
            Self::Month => find(&mut (1970..).flat_map(months)),
            Self::Year => find(&mut (1970..).map(|year| months(year).iter().sum())),
        };
        days.map(|day| day.saturating_mul(DAY_MS))
    }
}

impl FromStr for Retention {
    type Err = NoRetention;

    fn from_str(text: &str) -> Result<Self, NoRetention> {
        let mut days = [0; 4];
        for part in text.to_lowercase().replace(' ', "").split(',') {
            let at = Period::PREFIXES.iter().rposition(|prefix| part.starts_with(prefix)).unwrap_or(0);
            let time = match &part[Period::PREFIXES[at].len()..] {
                FOR_EVER => Some(u32::MAX),
                time => humantime::parse_duration(time)
                    .ok()
                    .and_then(|it| (it.as_secs() / 86_400).try_into().ok()),
            };
            days[at] = time.filter(|time| *time >= Self::LEAST_DAYS && days[at] == 0).ok_or(NoRetention)?;
        }
        days[0] = days[0].max(Self::LEAST_DAYS);
        Ok(Self { days })
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |(prefix, days): (&str, u32)| match days {
            0 => None,
            u32::MAX => Some(format!("{prefix}{FOR_EVER}")),
            _ => Some(format!("{prefix}{days}d")),
        };
        f.write_str(&Vec::from_iter(Period::PREFIXES.into_iter().zip(self.days).filter_map(part)).join(","))
    }
}

#[cfg(test)]
mod tests {
    //! NODE-123.

    use std::time::UNIX_EPOCH;

    use super::*;

    fn ms(time: &str) -> u64 {
        let time = humantime::parse_rfc3339(&format!("{time}:00:00Z")).unwrap();
        time.duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
    }

    #[test]
    fn each_time_has_at_least_30_days_or_no_end() {
        let read = |text: &str| text.parse().ok().map(|it: Retention| it.to_string());
        for (typed, meant) in [
            ("90d", "90d"),
            ("1 Year", "365d"),
            ("For ever", "forever"),
            ("yearly=forever, 60d, daily = 6months", "60d,daily=182d,yearly=forever"),
            ("monthly=2y", "30d,monthly=730d"),
        ] {
            assert_eq!(read(typed).as_deref(), Some(meant));
        }
        for wrong in ["29d", "90", "0", "", "30d,40d", "daily=7d", "weekly=1y", "30d,"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn states_get_rarer_with_their_age() {
        let retention: Retention = "30d,daily=90d,monthly=3y,yearly=10y".parse().unwrap();
        let now = ms("2026-12-30T12");
        for (time, first, nearest) in [
            ("2026-12-20T07", "2026-12-20T07", "2026-12-20T07"),
            ("2026-11-30T07", "2026-11-30T12", "2026-11-30T12"),
            ("2026-11-10T07", "2026-11-11T00", "2026-11-10T00"),
            ("2026-11-10T00", "2026-11-10T00", "2026-11-10T00"),
            ("2024-02-29T23", "2024-03-01T00", "2024-03-01T00"),
            ("2020-03-04T05", "2021-01-01T00", "2020-01-01T00"),
            ("2001-01-01T00", "2017-01-01T00", "2001-01-01T00"),
        ] {
            assert_eq!(
                [retention.first_from(ms(time), now), retention.nearest(ms(time), now)],
                [first, nearest].map(ms),
                "{time}"
            );
        }
    }
}
