//! Measures of how well sync works: the replies to `health`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Indicators, and their values in the last week.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Health {
    /// Other devices that are connected. A device counts once for each common space.
    pub connected: u64,
    /// All other devices, counted in the same way. The indicators only consider connected ones.
    pub devices: u64,
    /// The present values.
    pub indicators: Vec<Indicator>,
    /// At most a week, the oldest hour first. Hours in which the node did not run are missing.
    pub hours: Vec<HealthHour>,
}

/// A measure of sync, with a target that it should not exceed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Indicator {
    /// Its name for programs. The part after the last `-` is the unit.
    pub name: String,
    /// A description for people.
    pub text: String,
    /// The measured value; `None` if nothing has been measured.
    pub value: Option<u64>,
    /// The highest value that is good.
    pub target: u64,
    /// Whether the value does not exceed the target.
    pub is_met: bool,
}

/// How well sync works on the devices of a space, or of a person.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SpaceHealth {
    /// The ID of the space or person.
    pub space: String,
    /// Its name on this device.
    pub name: String,
    /// The number of all its devices.
    pub devices: u64,
    /// The number of devices that the indicators cover. The others are not connected, or run an
    /// older version.
    pub covered: u64,
    /// The age of the oldest measurement in the totals, in seconds.
    pub age_s: u64,
    /// The totals of the covered devices.
    pub indicators: Vec<Indicator>,
}

/// The values of one hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HealthHour {
    /// Unix time in milliseconds at which the hour began.
    pub unix_ms: u64,
    /// The number of other devices at the end of the hour.
    pub devices: u64,
    /// The most of them that were connected in that hour.
    pub connected: u64,
    /// The highest values of the indicators in that hour, by name. They are measured each minute.
    pub indicators: BTreeMap<String, u64>,
}
