//! Limits for the exchange of content.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A direction, as this device sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// To other devices.
    Up,
    /// From other devices.
    Down,
}

/// A limit for the content that this device exchanges with others. For the same direction and
/// device, a limit with times overrides a limit without times. Where times overlap, the newer limit
/// holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Limit {
    /// Whether the limit is for content that this device sends or receives.
    pub direction: Direction,
    /// Bytes per second. `None` means that there is no limit at these times.
    pub rate: Option<u64>,
    /// The times of day at which it holds; `None` for always.
    #[serde(default)]
    pub times: Option<Times>,
    /// The ID of the device that it is for; `None` for all devices together.
    #[serde(default)]
    pub device: Option<String>,
    /// The name of that device.
    #[serde(default)]
    pub name: Option<String>,
    /// Whether the limit applies now.
    pub active: bool,
}

impl Limit {
    /// Describes one limit.
    pub fn new(
        direction: Direction,
        rate: Option<u64>,
        times: Option<Times>,
        device: Option<String>,
    ) -> Self {
        Self { direction, rate, times, device, name: None, active: false }
    }
}

/// A part of each day in local time, such as `08:00-18:00`, or `22:00-06:00` over midnight. In JSON
/// it is a string of this form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Times {
    from: u16,
    to: u16,
}

/// The number of minutes in a day.
pub const DAY: u16 = 24 * 60;

impl Times {
    /// Creates a part of the day from its start and end, in minutes since midnight (below 1,440).
    /// `None` if it would be empty.
    pub fn new(from: u16, to: u16) -> Option<Self> {
        (from < DAY && to < DAY && from != to).then_some(Self { from, to })
    }

    /// Returns the first minute, and the minute after the last one.
    pub fn ends(self) -> [u16; 2] {
        [self.from, self.to]
    }

    /// Whether a minute of the day is within these times.
    pub fn contains(self, minute: u16) -> bool {
        if self.from < self.to {
            (self.from..self.to).contains(&minute)
        } else {
            minute >= self.from || minute < self.to
        }
    }
}

/// The error for a text that is not a range of times such as `08:00-18:00`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected two different times of day, such as 8:00-18:00 or 22:00-6:00")]
pub struct NoTimes;

impl FromStr for Times {
    type Err = NoTimes;

    fn from_str(text: &str) -> Result<Self, NoTimes> {
        let (from, to) = text.split_once(['-', '–']).ok_or(NoTimes)?;
        let [from, to] = [from, to].map(minute);
        Self::new(from.ok_or(NoTimes)?, to.ok_or(NoTimes)?).ok_or(NoTimes)
    }
}

/// Reads a time of day, such as `8:00`, `08:00` or `8`. `24:00` is midnight.
fn minute(text: &str) -> Option<u16> {
    let (hour, minute) = text.trim().split_once(':').unwrap_or((text.trim(), "00"));
    let is_number = |digits: &str, least| {
        (least..=2).contains(&digits.len()) && digits.bytes().all(|digit| digit.is_ascii_digit())
    };
    if !is_number(hour, 1) || !is_number(minute, 2) {
        return None;
    }
    let (hour, minute): (u16, u16) = (hour.parse().ok()?, minute.parse().ok()?);
    let is_time = minute < 60 && (hour < 24 || (hour, minute) == (24, 0));
    is_time.then_some((hour * 60 + minute) % DAY)
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, to] = self.ends();
        write!(f, "{:02}:{:02}-{:02}:{:02}", from / 60, from % 60, to / 60, to % 60)
    }
}

impl TryFrom<String> for Times {
    type Error = NoTimes;

    fn try_from(text: String) -> Result<Self, NoTimes> {
        text.parse()
    }
}

impl From<Times> for String {
    fn from(times: Times) -> Self {
        times.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        for (typed, shown) in [
            ("8:00-18:00", "08:00-18:00"),
            ("8-18", "08:00-18:00"),
            ("22:00 - 6:00", "22:00-06:00"),
            ("18:30–24:00", "18:30-00:00"),
        ] {
            let times: Times = typed.parse().unwrap();
            assert_eq!(times.to_string(), shown);
            assert_eq!(shown.parse(), Ok(times));
        }
        for wrong in
            ["", "-", "8:00", "8:00-8:00", "0:00-24:00", "8:0-9:00", "25-3", "24:01-3", "8:60-9", "+8-9"]
        {
            assert_eq!(wrong.parse::<Times>(), Err(NoTimes), "{wrong}");
        }
    }

    #[test]
    fn a_part_of_the_day_may_pass_midnight() {
        let day: Times = "8:00-18:00".parse().unwrap();
        let night: Times = "18:00-8:00".parse().unwrap();
        for minute in 0..DAY {
            assert_eq!(day.contains(minute), (480..1080).contains(&minute), "{minute}");
            assert_ne!(day.contains(minute), night.contains(minute), "{minute}");
        }
    }
}
