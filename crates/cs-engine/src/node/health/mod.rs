//! Measures how well sync works on this device, for `cosync health`.
//!
//! Each indicator is a number with a target. It is measured each minute. The store keeps the
//! highest values of each hour of the last week.

pub(crate) mod healing;
mod indicators;
mod servers;
pub(crate) mod totals;
pub(crate) mod upkeep;

use std::time::Duration;

use cs_proto::api::{Health as Report, HealthHour, Indicator, Reply};
use cs_proto::build;
use cs_transport::net::PathKind;
use minicbor::{Decode, Encode};

use crate::base::answer::Answer;
use crate::base::connectivity::Network;
use crate::base::context::Context;
use crate::base::event::Event;
use crate::node::health::indicators::Device;
use crate::node::peers::Peers;
use crate::space::spaces::Spaces;

/// The key prefix of the hourly rows in the store. The number of the hour within its week follows
/// (1 byte).
const HOUR: &[u8] = b"health/";

const HOURS: u64 = 7 * 24;
const HOUR_MS: u64 = 60 * 60 * 1000;

/// The numbers of one hour, as the store has them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Hour {
    /// Hours since 1970.
    #[n(0)]
    number: u64,
    #[n(1)]
    members: u64,
    #[n(2)]
    connected: u64,
    /// The values in the order of [`indicators::LIST`].
    #[n(7)]
    values: Vec<Option<u64>>,
}

impl Hour {
    fn key(&self) -> Vec<u8> {
        [HOUR, &[(self.number % HOURS) as u8]].concat()
    }

    /// Returns the stored row of the same hour.
    fn stored(&self, cx: &Context) -> Option<Self> {
        minicbor::decode(&cx.store.local(&self.key())?).ok().filter(|it: &Self| it.number == self.number)
    }

    /// Raises each number to that of an earlier measurement.
    fn at_least(mut self, earlier: Option<&Self>) -> Self {
        if let Some(earlier) = earlier {
            self.connected = self.connected.max(earlier.connected).min(self.members);
            self.values.iter_mut().zip(&earlier.values).for_each(|(value, was)| *value = (*value).max(*was));
        }
        self
    }
}

/// The state of the health measurement.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// When the counts of an hour next begin again.
    pub(crate) keep_at: Option<Duration>,
    /// How often they have. Once a day, even an idle node writes.
    hours: u64,
    /// For each indicator, how many measurements in a row have missed its target.
    missed: [u32; indicators::LIST.len()],
    received: Received,
}

/// The bytes that peers sent in this hour.
#[derive(Debug, Default)]
struct Received {
    all: u64,
    relayed: u64,
}

impl Received {
    /// Below this number of bytes, the relayed share is not reported.
    const LEAST: u64 = 1 << 20;

    fn relayed_percent(&self) -> Option<u64> {
        (self.all >= Self::LEAST).then(|| self.relayed * 100 / self.all)
    }
}

impl Health {
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, spaces: &Spaces, peers: &Peers) {
        if self.keep_at.is_some_and(|at| at > cx.now) {
            return;
        }
        self.keep_at = Some(cx.now + Duration::from_millis(HOUR_MS));
        self.measure(cx, spaces, peers);
        cx.journal.save(&mut cx.store);
        self.hours += 1;
        if self.hours.is_multiple_of(24) {
            cx.store.keep_jottings();
        }
        (cx.errors, self.received) = (0, Received::default());
    }

    /// Adds the present values to those of this hour. Logs a target that is missed twice in a row,
    /// since every edit misses some of them for a moment.
    pub(crate) fn measure(&mut self, cx: &mut Context, spaces: &Spaces, peers: &Peers) {
        let now = self.present_hour(cx, spaces, peers);
        for ((indicator, value), missed) in indicators::LIST.iter().zip(&now.values).zip(&mut self.missed) {
            *missed = if *value > Some(indicator.target) { missed.saturating_add(1) } else { 0 };
            if let (2, Some(value)) = (*missed, *value) {
                cx.event(Event::TargetMissed { name: indicator.name, value, target: indicator.target });
            }
        }
        let stored = now.stored(cx);
        let hour = now.at_least(stored.as_ref());
        if stored.as_ref() != Some(&hour) {
            let bytes = minicbor::to_vec(&hour).expect("writing to a vector cannot fail");
            cx.store.jot_local(&hour.key(), &bytes);
        }
    }

    /// Counts the bytes received since the last report of the transport. They count as relayed if
    /// their session uses a relay now.
    pub(crate) fn count_received(&mut self, peers: &mut Peers, network: &Network) {
        for peer in peers.values_mut() {
            let mut paths = network.paths.get(&peer.session).into_iter().flatten();
            let is_relayed = paths.any(|path| path.in_use && path.kind != PathKind::Direct);
            let bytes = std::mem::take(&mut peer.received);
            self.received.all += bytes;
            self.received.relayed += if is_relayed { bytes } else { 0 };
        }
    }

    fn present_hour(&self, cx: &Context, spaces: &Spaces, peers: &Peers) -> Hour {
        let running = || spaces.values().filter(|space| !space.paused);
        let spaces = spaces.readable();
        let device = Device { cx, health: self, peers };
        Hour {
            number: cx.unix_ms() / HOUR_MS,
            members: running().map(|space| space.replica.members.other_devices().count() as u64).sum(),
            connected: running().map(|space| space.links.connected_devices() as u64).sum(),
            values: indicators::LIST.iter().map(|indicator| (indicator.measure)(&device, &spaces)).collect(),
        }
    }

    /// Returns the indicators and the last week, for `health`.
    pub(crate) fn report(
        &self,
        cx: &Context,
        spaces: &Spaces,
        peers: &Peers,
        needs_you: Indicator,
    ) -> Answer {
        let now = self.present_hour(cx, spaces, peers);
        let indicators = indicators::LIST
            .iter()
            .zip(&now.values)
            .map(|(one, value)| one.with(*value))
            .chain([needs_you])
            .collect();
        let (connected, devices) = (now.connected, now.members);
        let kept = cx.store.local_prefix(HOUR).into_iter();
        let mut hours: Vec<Hour> = kept.filter_map(|(_, bytes)| minicbor::decode(&bytes).ok()).collect();
        hours.retain(|hour| now.number.abs_diff(hour.number) < HOURS && hour.number != now.number);
        let stored = now.stored(cx);
        hours.push(now.at_least(stored.as_ref()));
        hours.sort_by_key(|hour| hour.number);
        Ok(Reply::Health(build!(Report {
            connected,
            devices,
            indicators,
            hours: hours.into_iter().map(HealthHour::from).collect(),
        })))
    }
}

impl From<Hour> for HealthHour {
    fn from(Hour { number, members, connected, values }: Hour) -> Self {
        let named = indicators::LIST
            .iter()
            .zip(values)
            .filter_map(|(one, value)| Some((one.name.to_owned(), value?)));
        build!(Self { unix_ms: number * HOUR_MS, devices: members, connected, indicators: named.collect() })
    }
}
