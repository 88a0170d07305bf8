//! Keeps a backup usable for a while after a thief has tried to destroy it (NODE-77, NODE-78).
//!
//! A keeper with a *hold* delays what members order it to remove. cs-keeper does that for segments.
//! This module does it for orders to purge, and for versions that leave the history.
//!
//! A thief can also revoke the recovery key, or the keeper. During the hold, the keeper still
//! *serves* a device that shows the key: both treat each other as if they had the right to relay.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::control::ControlGraph;
use cs_identity::{BlindPath, NodeId, OpId, Rights, Signed, SpaceId};
use cs_proto::api::{Condition, ConditionKind, KeepWith};
use cs_proto::wire::{Keeping, Listed, Message, PurgeNote, PurgeSays, SHORTENING, Set};
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::replica::eras::last_state;
use crate::replica::members::Members;

// The key prefixes of records. The space's ID and another ID follow. Each value begins with a time
// or a length in milliseconds (8 bytes, little-endian).

/// Until when a peer is served, or serves this device.
const SERVED: &[u8] = b"hold/served/";
/// Since when a recovery key does not open this keeper. 0 while it does.
const KEY: &[u8] = b"hold/key/";
/// When a list of removed versions arrived. One more byte follows once its hold is over.
const LIST: &[u8] = b"hold/list/";
/// When an order to purge arrived. The order follows while it waits.
const ORDER: &[u8] = b"hold/order/";
/// The hold that a keeper has reported.
const OF_KEEPER: &[u8] = b"hold/of/";

/// The time between two looks at the wall clock, while something waits for it.
const LOOK_EVERY: Duration = Duration::from_secs(60 * 60);

/// The hold of this keeper, and the peers that have a link only because of a hold.
#[derive(Debug)]
pub(crate) struct RemovalDelay {
    space: SpaceId,
    /// `None` on a device.
    length: Option<Duration>,
    served: BTreeMap<NodeId, u64>,
    look_at: Option<Duration>,
}

impl RemovalDelay {
    pub(crate) fn new(space: SpaceId) -> Self {
        Self { space, length: None, served: BTreeMap::new(), look_at: None }
    }

    pub(crate) fn load(&mut self, cx: &Context) {
        let served = self.rows(cx, SERVED).into_iter();
        self.served =
            served.filter_map(|(id, until, _)| Some((NodeId::from_bytes(&id).ok()?, until))).collect();
        self.look_at = (!self.served.is_empty()).then_some(cx.now);
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.look_at
    }

    /// Sets the hold of this keeper, and notes what its statements have taken away since the last call.
    pub(crate) fn review(&mut self, cx: &mut Context, members: &Members, length: Duration) {
        self.length = Some(length);
        self.look_at.get_or_insert(cx.now);
        if length.is_zero() {
            return;
        }
        let mut valid: BTreeSet<[u8; 32]> =
            members.valid_recovery_keys().iter().map(|it| *it.as_bytes()).collect();
        valid.retain(|_| members.is_member(&cx.me));
        for (key, since, _) in self.rows(cx, KEY) {
            if since == 0 && !valid.remove(&key) {
                self.put(cx, KEY, &key, cx.unix_ms(), &[]);
            }
        }
        valid.iter().for_each(|key| self.put(cx, KEY, key, 0, &[]));
        for list in members.graph.extensions(SHORTENING, Rights::WRITE) {
            if self.get(cx, LIST, list.id().as_bytes()) == 0 {
                self.put(cx, LIST, list.id().as_bytes(), cx.unix_ms(), &[]);
            }
        }
    }

    /// Returns the orders to purge whose delay is over, and ends the service of peers whose time is.
    /// `None` if that is not due.
    pub(crate) fn take_due(&mut self, cx: &mut Context) -> Option<Vec<ByteVec>> {
        self.look_at.take_if(|at| *at <= cx.now)?;
        let orders = self.rows(cx, ORDER).into_iter().filter(|(.., order)| !order.is_empty());
        let (waiting, due): (Vec<_>, Vec<_>) = orders.partition(|(_, since, _)| self.lasts(cx, *since));
        due.iter().for_each(|(id, since, _)| self.put(cx, ORDER, id, *since, &[]));
        let lists = self.rows(cx, LIST).into_iter().filter(|(.., is_over)| is_over.is_empty());
        let (held, over): (Vec<_>, Vec<_>) = lists.partition(|(_, since, _)| self.lasts(cx, *since));
        for (id, since, _) in over {
            self.put(cx, LIST, &id, since, &[1]);
            cx.store.examine_soon();
        }
        self.end_service(cx, cx.unix_ms());
        self.look_at = (waiting.len() + held.len() + self.served.len() > 0).then_some(cx.now + LOOK_EVERY);
        Some(due.into_iter().map(|(.., order)| order.into()).collect())
    }

    /// Returns what this keeper takes of a peer's message now.
    pub(crate) fn filter(
        &mut self,
        cx: &mut Context,
        members: &Members,
        from: NodeId,
        message: Message,
    ) -> Option<Message> {
        if self.length.is_none_or(|length| length.is_zero()) {
            return Some(message);
        }
        let is_only_served = self.served.contains_key(&from) && !members.is_member(&from);
        match message {
            // The key may be stolen, so its device adds nothing.
            Message::Answer { space, set: set @ Set::Operations, done, .. } if is_only_served => {
                Some(Message::Answer { space, set, items: Vec::new(), done })
            }
            Message::Keeping { what: Keeping::Find { .. } | Keeping::Read { .. }, .. } => Some(message),
            Message::Keeping { .. } | Message::Gossip { .. } if is_only_served => None,
            Message::Purging { space, mut notes } => {
                notes.retain(|note| !self.delay_order(cx, members, note));
                Some(Message::Purging { space, notes })
            }
            other => Some(other),
        }
    }

    /// Keeps a manager's order to purge until the hold is over. A device that got it now would no
    /// longer restore the path. Returns `false` for other notes.
    fn delay_order(&mut self, cx: &mut Context, members: &Members, bytes: &[u8]) -> bool {
        let Ok(note) = Signed::<PurgeNote>::from_bytes(bytes) else { return false };
        let is_order = matches!(note.says, PurgeSays::Order { .. })
            && members
                .graph
                .members()
                .iter()
                .any(|(who, it)| *who == note.signer && it.contains(Rights::MANAGE));
        if is_order && self.get(cx, ORDER, note.id().as_bytes()) == 0 {
            self.put(cx, ORDER, note.id().as_bytes(), cx.unix_ms(), bytes);
            self.look_at.get_or_insert(cx.now + LOOK_EVERY);
        }
        is_order
    }

    /// Returns the removed versions that the store must still keep, by the first bytes of their IDs.
    pub(crate) fn spared(&self, cx: &Context, graph: &ControlGraph) -> BTreeSet<u64> {
        let lists = self.rows(cx, LIST).into_iter().filter(|(_, since, _)| self.lasts(cx, *since));
        let lists = lists.filter_map(|(id, ..)| Listed::in_action(&graph.get(&OpId::from_bytes(id))?.action));
        lists.flatten().map(|listed| listed.version).collect()
    }

    /// Begins to serve a peer that has shown a recovery key, if the key or this keeper was revoked
    /// during the hold. Returns the statements from before that, and the time that is left.
    pub(crate) fn serve(
        &mut self,
        cx: &mut Context,
        members: &Members,
        peer: NodeId,
        key: NodeId,
    ) -> Option<(ControlGraph, Duration)> {
        let since =
            Some(self.get(cx, KEY, key.as_bytes())).filter(|since| *since > 0 && self.lasts(cx, *since))?;
        let has =
            |graph: &ControlGraph, who, right| graph.rights(who, &BlindPath::root(), since).contains(right);
        let opens =
            |graph: &ControlGraph| has(graph, &key, Rights::MANAGE) && has(graph, &members.me, Rights::RELAY);
        let graph = last_state(&members.graph, opens)?;
        let left = self.length?.saturating_sub(Duration::from_millis(cx.unix_ms().saturating_sub(since)));
        self.begin_service(cx, peer, left);
        Some((graph, left))
    }

    /// Lets a peer have a link for some time, whatever its rights.
    pub(crate) fn begin_service(&mut self, cx: &mut Context, peer: NodeId, length: Duration) {
        let until = cx.unix_ms() + 1000 * length.as_secs().min(KeepWith::MAX_HOLD_S);
        self.served.insert(peer, until);
        self.put(cx, SERVED, peer.as_bytes(), until, &[]);
        self.look_at.get_or_insert(cx.now + LOOK_EVERY);
    }

    /// Ends each service that lasts at most until this Unix time in milliseconds.
    pub(crate) fn end_service(&mut self, cx: &mut Context, unix_ms: u64) {
        for (peer, _) in Vec::from_iter(self.served.extract_if(.., |_, until| *until <= unix_ms)) {
            cx.store.remove_local(&self.key(SERVED, peer.as_bytes()));
        }
    }

    /// Returns the peers that this keeper serves, or the keepers that serve this device.
    pub(crate) fn served(&self, cx: &Context) -> impl Iterator<Item = NodeId> {
        self.served.iter().filter(|(_, until)| cx.unix_ms() < **until).map(|(peer, _)| *peer)
    }

    /// Returns the rights that a peer has in addition to those of its grants.
    pub(crate) fn rights_of(&self, cx: &Context, peer: &NodeId) -> Rights {
        if self.served(cx).any(|it| it == *peer) { Rights::RELAY } else { Rights::NONE }
    }

    /// Whether this is a device that a keeper serves.
    pub(crate) fn is_recovered(&self, cx: &Context) -> bool {
        self.length.is_none() && self.served(cx).next().is_some()
    }

    /// Returns what the user of such a device should do.
    pub(crate) fn notice(&self, cx: &Context) -> Option<Condition> {
        let text = "The recovery key or its keeper was revoked, so this device gets only what the keeper still \
                    holds.";
        let remedy = "If a thief did that, run `cosync succeed --without DEVICE` for the stolen device.";
        self.is_recovered(cx).then(|| Condition::new(ConditionKind::NoAccess, text).with_remedy(remedy))
    }

    /// Returns the hold that a keeper has reported, in seconds.
    pub(crate) fn of_keeper(&self, cx: &Context, keeper: &NodeId) -> u64 {
        self.get(cx, OF_KEEPER, keeper.as_bytes()) / 1000
    }

    pub(crate) fn note_of_keeper(&self, cx: &mut Context, keeper: &NodeId, length_s: u64) {
        let length_s = length_s.min(KeepWith::MAX_HOLD_S);
        if length_s != self.of_keeper(cx, keeper) {
            self.put(cx, OF_KEEPER, keeper.as_bytes(), length_s * 1000, &[]);
        }
    }

    /// Whether the hold of something that began at this Unix time is not over.
    fn lasts(&self, cx: &Context, since_ms: u64) -> bool {
        Some(Duration::from_millis(cx.unix_ms().saturating_sub(since_ms))) < self.length
    }

    fn key(&self, prefix: &[u8], id: &[u8]) -> Vec<u8> {
        [prefix, self.space.as_bytes(), id].concat()
    }

    fn put(&self, cx: &mut Context, prefix: &[u8], id: &[u8; 32], ms: u64, rest: &[u8]) {
        cx.store.put_local(&self.key(prefix, id), &[&ms.to_le_bytes(), rest].concat());
    }

    /// Returns the time of a record, or 0 if the record does not exist.
    fn get(&self, cx: &Context, prefix: &[u8], id: &[u8; 32]) -> u64 {
        cx.store
            .local(&self.key(prefix, id))
            .and_then(|it| it.first_chunk().copied())
            .map_or(0, u64::from_le_bytes)
    }

    /// Returns the ID, the time and the other bytes of each record.
    fn rows(&self, cx: &Context, prefix: &[u8]) -> Vec<([u8; 32], u64, Vec<u8>)> {
        let row = |(key, value): (Vec<u8>, Vec<u8>)| {
            let (ms, rest) = value.split_first_chunk()?;
            Some((*key.last_chunk()?, u64::from_le_bytes(*ms), rest.to_vec()))
        };
        cx.store.local_prefix(&self.key(prefix, &[])).into_iter().filter_map(row).collect()
    }
}
