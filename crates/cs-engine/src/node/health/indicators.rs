//! The list of indicators: what each measures, its target, and how devices add it up.

use cs_proto::api::Indicator;
use cs_proto::build;

use crate::base::context::Context;
use crate::node::clocks::clock_difference_s;
use crate::node::health::Health;
use crate::node::peers::Peers;
use crate::replica::replication::summaries::{FOLDER_FAILED, FULL_DISK};
use crate::space::Space;

/// A device that was not connected for this time is reported as away.
const AWAY_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// What indicators measure besides the spaces.
pub(crate) struct Device<'a> {
    pub(crate) cx: &'a Context,
    pub(crate) health: &'a Health,
    pub(crate) peers: &'a Peers,
}

/// An indicator without its value.
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    text: &'static str,
    pub(crate) target: u64,
    pub(crate) total: Total,
    /// Returns the value of this device for some of its spaces. `None` if nothing was measured.
    pub(crate) measure: fn(&Device<'_>, &[&Space]) -> Option<u64>,
}

/// How the values of several devices are combined.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Total {
    Sum,
    /// Rounded up. For values that all devices have in common.
    Mean,
    /// The maximum. A report to other devices has room for [`cs_shard::MAX_SKETCHES`] such
    /// indicators.
    Worst,
}

/// Reports and stored hours name an indicator by its position. So new ones go to the end.
pub(crate) const LIST: [Definition; 12] = [
    Definition {
        name: "edit-p50-ms",
        text: "Half of the edits are on all connected devices within",
        target: 500,
        total: Total::Worst,
        measure: |_, spaces| delay(spaces, 50),
    },
    Definition {
        name: "edit-p99-ms",
        text: "99 of 100 edits are on all connected devices within",
        target: 5_000,
        total: Total::Worst,
        measure: |_, spaces| delay(spaces, 99),
    },
    Definition {
        name: "files-only-here",
        text: "Files without a second copy",
        target: 0,
        total: Total::Sum,
        measure: |device, spaces| {
            sum(spaces, |space| space.copies().risk(device.cx, &space.risk).files_only_here)
        },
    },
    Definition {
        name: "to-repair-bytes",
        text: "Content with too few copies at keepers after an hour",
        target: 0,
        total: Total::Worst,
        measure: |device, spaces| {
            sum(spaces, |space| space.copies().risk(device.cx, &space.risk).bytes_to_repair)
        },
    },
    Definition {
        name: "files-wanted",
        text: "Files that have not arrived yet",
        target: 0,
        total: Total::Sum,
        measure: |_, spaces| sum(spaces, |space| space.listing().files_wanted()),
    },
    Definition {
        name: "conflicts",
        text: "Conflicts that wait for a person",
        target: 0,
        total: Total::Mean,
        measure: |_, spaces| sum(spaces, |space| space.listing().count_conflicts()),
    },
    Definition {
        name: "folders-in-trouble",
        text: "Folders that are full or cannot be used",
        target: 0,
        total: Total::Sum,
        measure: |_, spaces| {
            sum(spaces, |it| matches!(it.listing().holding().trouble, FULL_DISK | FOLDER_FAILED).into())
        },
    },
    Definition {
        name: "devices-away",
        text: "Devices and keepers that were not reached for a week",
        target: 0,
        total: Total::Mean,
        measure: |device, spaces| sum(spaces, |space| away(space, device.cx.unix_ms())),
    },
    Definition {
        name: "relayed-percent",
        text: "Bytes that came through relays in this hour",
        target: 50,
        total: Total::Mean,
        measure: |device, _| device.health.received.relayed_percent(),
    },
    Definition {
        name: "clock-difference-s",
        text: "Clocks differ by at most",
        target: 2,
        total: Total::Worst,
        measure: |device, _| clock_difference_s(device.cx, device.peers),
    },
    Definition {
        name: "faults",
        text: "Errors and invalid messages in this hour",
        target: 0,
        total: Total::Sum,
        measure: |device, _| Some(device.cx.errors),
    },
    Definition {
        name: "keepers-full",
        text: "Keepers that are full or too small",
        target: 0,
        total: Total::Mean,
        measure: |device, spaces| {
            sum(spaces, |space| space.copies().risk(device.cx, &space.risk).full_keepers)
        },
    },
];

impl Definition {
    pub(crate) fn with(&self, value: Option<u64>) -> Indicator {
        let Self { name, text, target, .. } = *self;
        let is_met = value.is_none_or(|value| value <= target);
        build!(Indicator { name: name.to_owned(), text: text.to_owned(), value, target, is_met })
    }
}

fn sum(spaces: &[&Space], of: impl Fn(&Space) -> u64) -> Option<u64> {
    Some(spaces.iter().map(|space| of(space)).sum())
}

/// Returns this percentile of the delays of the last edits, in milliseconds.
fn delay(spaces: &[&Space], percent: usize) -> Option<u64> {
    let mut delays: Vec<u32> = spaces.iter().flat_map(|space| &space.delays.ms).copied().collect();
    delays.sort_unstable();
    delays.get(delays.len() * percent / 100).copied().map(u64::from)
}

fn away(space: &Space, unix_ms: u64) -> u64 {
    let members = space
        .neighbours
        .devices_in_sight(&space.replica, &space.links)
        .chain(space.replica.members.all_keepers());
    let seen = members.filter(|id| !space.links.contains_key(id)).filter_map(|id| space.seen.of(&id));
    seen.filter(|seen| seen.unix_ms + AWAY_MS < unix_ms).count() as u64
}
