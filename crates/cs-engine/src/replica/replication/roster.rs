//! What other devices have told about the devices of a large space: who runs, what each has, and since
//! when it is away (NODE-118).
//!
//! This is hearsay. It is shown to the user and chooses hubs, and never counts as a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::{DeviceState, Key32};

use crate::base::context::Context;
use crate::replica::replication::Summary;

/// The key prefix in the store, followed by the ID of the space.
const ROSTER: &[u8] = b"roster/";

/// The delay before a change is stored. The record has about 80 bytes for each device.
const KEEP_AFTER: Duration = Duration::from_secs(30 * 60);

/// The peers of a device that dies notice that after this time of silence.
const NOTICED_AFTER_MS: u64 = 30_000;

/// A hub that is missing keeps its devices for this time. Its part of the tree may only be moving.
const HUB_GRACE: Duration = Duration::from_secs(20);

/// The states of some running devices, and the hubs among them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Running {
    pub(super) states: BTreeMap<NodeId, Summary>,
    pub(super) hubs: BTreeSet<NodeId>,
}

impl Running {
    /// Adds devices. Their states replace those that are here.
    pub(super) fn add(&mut self, newer: &Self) {
        self.states.extend(&newer.states);
        self.hubs.extend(&newer.hubs);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Roster {
    running: BTreeMap<NodeId, Summary>,
    /// The last state of each device that is or may be away, and its Unix time in milliseconds.
    away: BTreeMap<NodeId, (Summary, u64)>,
    /// The hubs, and for a missing one the time at which it stops to count.
    hubs: BTreeMap<NodeId, Option<Duration>>,
    /// The devices that have begun to run. The node takes them, to end its waits for them.
    pub(crate) returned: Vec<NodeId>,
    keep_at: Option<Duration>,
}

impl Roster {
    pub(crate) fn is_running(&self, device: &NodeId) -> bool {
        self.running.contains_key(device)
    }

    /// Returns the last state of a device, and its Unix time in milliseconds.
    pub(crate) fn state_of(&self, cx: &Context, device: &NodeId) -> Option<(Summary, u64)> {
        self.running.get(device).map(|state| (*state, cx.unix_ms())).or(self.away.get(device).copied())
    }

    pub(crate) fn hubs(&self, now: Duration) -> impl Iterator<Item = NodeId> {
        self.hubs.iter().filter(move |(_, until)| until.is_none_or(|until| now < until)).map(|(hub, _)| *hub)
    }

    pub(super) fn away(&self) -> impl Iterator<Item = (&NodeId, &(Summary, u64))> {
        self.away.iter().filter(|(device, _)| !self.is_running(device))
    }

    /// Notes when a device was last known to run, unless a later time is known that is not in the future.
    pub(super) fn note_away(&mut self, cx: &Context, device: NodeId, state: Summary, unix_ms: u64) {
        let known = self.away.entry(device).or_insert((state, unix_ms));
        if known.1 < unix_ms || known.1 > cx.unix_ms() {
            *known = (state, unix_ms);
        }
    }

    /// Notes that a device runs now, so that no earlier date is taken for its next absence.
    pub(super) fn note_running(&mut self, device: &NodeId) {
        self.away.remove(device);
    }

    /// Takes all devices that run now.
    pub(super) fn replace(&mut self, cx: &Context, all: Running) {
        if self.running != all.states {
            self.keep_at.get_or_insert(cx.now + KEEP_AFTER);
        }
        let before = std::mem::replace(&mut self.running, all.states);
        if !before.keys().eq(self.running.keys()) {
            self.returned.extend(self.running.keys().filter(|device| !before.contains_key(device)));
            for (device, state) in before.into_iter().filter(|(device, _)| !self.running.contains_key(device))
            {
                self.away.entry(device).or_insert((state, cx.unix_ms().saturating_sub(NOTICED_AFTER_MS)));
            }
        }
        self.hubs.retain(|_, until| cx.now < *until.get_or_insert(cx.now + HUB_GRACE));
        self.hubs.extend(all.hubs.into_iter().map(|hub| (hub, None)));
    }

    pub(crate) fn keep_at(&self) -> Option<Duration> {
        self.keep_at
    }

    /// Stores all states, if that is due.
    pub(crate) fn keep(&mut self, now: Duration, space: &SpaceId, cx: &mut Context) {
        let is_closing = now == Duration::MAX && !self.running.is_empty();
        if self.keep_at.take_if(|at| *at <= now).is_none() && !is_closing {
            return;
        }
        let devices: BTreeSet<&NodeId> = self.running.keys().chain(self.away.keys()).collect();
        let row = |device: &NodeId| {
            let (state, unix_ms) = self.state_of(cx, device)?;
            Some((Key32(*device.as_bytes()), DeviceState::from(state), unix_ms))
        };
        let rows: Vec<_> = devices.into_iter().filter_map(row).collect();
        let bytes = minicbor::to_vec(rows).expect("writing to a vector cannot fail");
        cx.store.put_local(&[ROSTER, space.as_bytes()].concat(), &bytes);
    }

    /// Loads the states of earlier runs.
    pub(crate) fn load(&mut self, space: &SpaceId, cx: &Context) {
        let stored = cx.store.local(&[ROSTER, space.as_bytes()].concat()).unwrap_or_default();
        let rows: Vec<(Key32, DeviceState, u64)> = minicbor::decode(&stored).unwrap_or_default();
        for (device, state, unix_ms) in rows {
            if let Ok(device) = NodeId::from_bytes(&device.0) {
                self.note_away(cx, device, state.into(), unix_ms);
            }
        }
    }
}
