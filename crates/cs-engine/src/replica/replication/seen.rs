//! The last summary of each member, and when it was last connected. The store keeps both over
//! restarts.
//!
//! So `status` and `safe` also cover devices that are away. The usual length of a keeper's absence
//! decides when that keeper counts as lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::{ABILITY_SHORTENING, Holding};
use minicbor::{Decode, Encode};

use crate::base::context::Context;
use crate::replica::replication::link::{Link, Summary};
use crate::replica::replication::summaries::IDLE_INTERVAL;

/// The key prefix in the store, followed by the IDs of the space and of the member.
const SEEN: &[u8] = b"seen/";

/// Stands for the member in the key of [`Seen::behind`].
const BEHIND: &[u8] = b"behind";

/// The delay before a summary is stored, so that a busy member causes few writes.
const KEEP_AFTER: Duration = Duration::from_secs(10 * 60);

/// The last known state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Sighting {
    #[n(0)]
    pub(crate) unix_ms: u64,
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    control: [u8; 16],
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    operations: [u8; 16],
    #[n(3)]
    pending: u64,
    #[n(4)]
    scanning: bool,
    #[n(5)]
    holding: Option<Holding>,
    /// How long the member is usually away. `None` if it never was.
    #[n(6)]
    usual_absence_ms: Option<u64>,
    /// The member has all of this device's stored operations up to this hybrid clock, and their
    /// content. Unlike the fingerprints, this stays useful when this device writes more while the
    /// member is away.
    #[n(7)]
    pub(crate) has_until: Option<u64>,
    /// The abilities that the member named in its hello.
    #[n(9)]
    pub(crate) abilities: Option<u64>,
    /// Set until the member disconnects. After a crash, it may then have been there long after `unix_ms`.
    #[n(10)]
    is_connected: Option<bool>,
}

/// The only ability that released versions stored in a [`Sighting`].
#[derive(Decode)]
struct Released {
    #[n(8)]
    can_shorten: Option<bool>,
}

/// A member that is connected again within this time was not away.
const ABSENCE_MS: u64 = 2 * 60 * 1000;

impl Sighting {
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (sighting, released): (Self, Released) =
            (minicbor::decode(bytes).ok()?, minicbor::decode(bytes).ok()?);
        let stored = (released.can_shorten == Some(true)).then_some(ABILITY_SHORTENING);
        Some(Self { abilities: sighting.abilities.or(stored), ..sighting })
    }

    /// Whether the member named all these abilities.
    pub(crate) fn can(&self, abilities: u64) -> bool {
        self.abilities.unwrap_or(0) & abilities == abilities
    }

    pub(crate) fn usual_absence_ms(&self) -> u64 {
        self.usual_absence_ms.unwrap_or(0)
    }

    pub(crate) fn summary(&self) -> Summary {
        let Self { control, operations, pending, scanning, holding, .. } = *self;
        Summary { control, operations, pending, scanning, holding }
    }

    fn store(&self, space: &SpaceId, member: &NodeId, cx: &mut Context) {
        let bytes = minicbor::to_vec(self).expect("writing to a vector cannot fail");
        let key = [SEEN, space.as_bytes(), member.as_bytes()].concat();
        match cx.store.local(&key).and_then(|stored| Self::from_bytes(&stored)) {
            Some(stored) if Self { unix_ms: self.unix_ms, ..stored } == *self => {
                cx.store.jot_local(&key, &bytes)
            }
            _ => cx.store.put_local(&key, &bytes),
        }
    }
}

/// All members that this device has seen.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    members: BTreeMap<NodeId, Sighting>,
    /// Members whose stored record is out of date.
    unwritten: BTreeSet<NodeId>,
    keep_at: Option<Duration>,
    /// Since when each device has lacked something, in Unix milliseconds.
    behind: BTreeMap<NodeId, u64>,
}

impl Seen {
    pub(crate) fn of(&self, member: &NodeId) -> Option<&Sighting> {
        self.members.get(member)
    }

    pub(crate) fn behind_since(&self, device: &NodeId) -> Option<u64> {
        self.behind.get(device).copied()
    }

    /// Takes all devices that lack something now.
    pub(crate) fn note_behind(&mut self, devices: Vec<NodeId>, space: &SpaceId, cx: &mut Context) {
        let since = |id| (id, self.behind_since(&id).unwrap_or(cx.unix_ms()));
        self.behind = devices.into_iter().map(since).collect();
        let key = [SEEN, space.as_bytes(), BEHIND].concat();
        let entries =
            self.behind.iter().map(|(id, since)| [&id.as_bytes()[..], &since.to_le_bytes()].concat());
        let bytes = Vec::from_iter(entries.flatten());
        if cx.store.local(&key).unwrap_or_default() != bytes {
            cx.store.jot_local(&key, &bytes);
        }
    }

    /// Returns the members that have named their abilities, and not this one.
    pub(crate) fn without(&self, ability: u64) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(move |(_, it)| !it.can(ability)).map(|(member, _)| *member)
    }

    /// Notes the summary of a connected member. `link` has its summary before this one.
    pub(crate) fn note(&mut self, cx: &Context, member: NodeId, summary: Summary, link: &Link) {
        let Summary { control, operations, pending, scanning, holding } = summary;
        let unix_ms = cx.unix_ms();
        let before = self.members.get(&member);
        let away = before
            .filter(|it| link.theirs.is_none() && it.is_connected.is_none())
            .map_or(0, |before| unix_ms.saturating_sub(before.unix_ms));
        let usual = before.and_then(|before| before.usual_absence_ms);
        // The estimate follows the longest absence. Each shorter absence lowers it by a quarter at
        // most.
        let usual_absence_ms = if away < ABSENCE_MS {
            usual
        } else {
            Some(away.max(usual.map_or(0, |usual| usual - usual / 4)))
        };
        // A new statement takes nothing from the member. `doubt_new_readers` handles those with keys.
        let has_same_content = |before: &&Sighting| Summary { control, ..before.summary() } == summary;
        let has_until = before.filter(has_same_content).and_then(|it| it.has_until);
        let sighting = Sighting {
            unix_ms,
            control,
            operations,
            pending,
            scanning,
            holding,
            usual_absence_ms,
            has_until,
            abilities: Some(link.abilities),
            is_connected: Some(true),
        };
        self.members.insert(member, sighting);
        self.unwritten.insert(member);
        self.keep_at.get_or_insert(cx.now + KEEP_AFTER);
    }

    /// Notes that a member has everything that is here. `newest` is the highest clock among these
    /// operations.
    pub(crate) fn note_complete(&mut self, now: Duration, member: &NodeId, newest: u64) {
        self.behind.remove(member);
        if let Some(sighting) = self.members.get_mut(member).filter(|it| it.has_until != Some(newest)) {
            sighting.has_until = Some(newest);
            self.unwritten.insert(*member);
            self.keep_at.get_or_insert(now + KEEP_AFTER);
        }
    }

    /// Notes that other members may lack operations with this clock or a later one. That is stored
    /// at once, so that no crash makes a file look safer than it is.
    pub(crate) fn doubt_from(&mut self, clock: u64, space: &SpaceId, cx: &mut Context) {
        for (member, sighting) in self.members.iter_mut().filter(|(_, it)| it.has_until >= Some(clock)) {
            sighting.has_until = clock.checked_sub(1);
            sighting.store(space, member, cx);
        }
    }

    /// Notes a new statement. If it hands existing keys to members, their earlier reports do not
    /// cover all that they can read now. Unlike a new epoch, it has no box for its author.
    pub(crate) fn doubt_new_readers(&mut self, statement: &Statement, space: &SpaceId, cx: &mut Context) {
        let Action::Epoch { boxes, .. } = &statement.action else { return };
        if boxes.iter().any(|(reader, _)| *reader == statement.author) {
            return;
        }
        for (reader, _) in boxes {
            if let Some(sighting) = self.members.get_mut(reader)
                && sighting.has_until.take().is_some()
            {
                sighting.store(space, reader, cx);
            }
        }
    }

    /// Notes that a member has disconnected.
    pub(crate) fn gone(&mut self, cx: &Context, member: &NodeId) {
        if let Some(sighting) = self.members.get_mut(member) {
            // After a longer silence, this device has slept, and the member may have left at any time.
            if cx.unix_ms() < sighting.unix_ms + 2 * IDLE_INTERVAL.as_millis() as u64 {
                sighting.unix_ms = cx.unix_ms();
            }
            sighting.is_connected = None;
            self.unwritten.insert(*member);
            self.keep_at = Some(cx.now);
        }
    }

    pub(crate) fn keep_at(&self) -> Option<Duration> {
        self.keep_at
    }

    /// Stores the records that are due.
    pub(crate) fn keep(&mut self, now: Duration, space: &SpaceId, cx: &mut Context) {
        if self.keep_at.is_none_or(|at| at > now) {
            return;
        }
        self.keep_at = None;
        for member in std::mem::take(&mut self.unwritten) {
            if let Some(sighting) = self.members.get(&member) {
                sighting.store(space, &member, cx);
            }
        }
    }

    /// Loads the records of earlier runs.
    pub(crate) fn load(&mut self, space: &SpaceId, cx: &Context) {
        let prefix = [SEEN, space.as_bytes()].concat();
        for (key, bytes) in cx.store.local_prefix(&prefix) {
            let member = key.get(prefix.len()..).and_then(|id| <&[u8; 32]>::try_from(id).ok());
            let member = member.and_then(|id| NodeId::from_bytes(id).ok());
            if let (Some(member), Some(sighting)) = (member, Sighting::from_bytes(&bytes)) {
                self.members.insert(member, sighting);
            }
        }
        let entry = |bytes: &[u8]| {
            let (id, since) = bytes.split_first_chunk()?;
            Some((NodeId::from_bytes(id).ok()?, u64::from_le_bytes(since.try_into().ok()?)))
        };
        let behind = cx.store.local(&[&prefix, BEHIND].concat()).unwrap_or_default();
        self.behind = behind.chunks(32 + 8).filter_map(entry).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_a_released_version_keeps_its_ability() {
        let (set, none) = (minicbor::bytes::ByteArray::from([0; 16]), None::<u8>);
        for can_shorten in [false, true] {
            let bytes = minicbor::to_vec((1, set, set, 0, false, none, none, none, can_shorten)).unwrap();
            assert_eq!(Sighting::from_bytes(&bytes).unwrap().can(ABILITY_SHORTENING), can_shorten);
        }
    }
}
