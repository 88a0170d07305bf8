//! The presence in open documents: a state and cursors (NODE-113). Nothing here is stored.
//!
//! A device sends its signed state to the readers that it is linked with. Each passes it on once, to
//! those that the frame does not name as reached. So it also arrives in a large space, in which a
//! device has few links.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_crdt::{Cursor, Document, Value};
use cs_folder::RelPath;
use cs_identity::{NodeId, Rights, Signed};
use cs_merge::json;
use cs_proto::api::{self, Present};
use cs_proto::build;
use cs_proto::wire::{ABILITY_PRESENCE, Frame, Presence};

use crate::base::context::Context;
use crate::base::fault::{Fault, Limit};
use crate::replica::Replica;
use crate::replica::replication::{Link, Links};

/// A state that is not renewed ends after this time.
const LIFETIME: Duration = Duration::from_secs(30);
/// The most states of one device, and of all. They bound the memory to about 30 MB.
const MAX_OF_DEVICE: usize = 64;
const MAX_STATES: usize = 2048;

/// The states of one device by their paths, each with its end. One that is empty stays until then, so
/// that no older one returns.
type States = BTreeMap<Vec<u8>, (Signed<Presence>, Duration)>;

/// The states of all devices in the documents of one space.
#[derive(Debug, Default)]
pub(crate) struct Presences {
    states: BTreeMap<NodeId, States>,
    expire_at: Option<Duration>,
    /// For each state of this device, the caller that has set it.
    callers: BTreeMap<Vec<u8>, u64>,
    /// Grows with each state that changes.
    pub(crate) revision: u64,
}

impl Presences {
    /// Returns the JSON for a state, and for cursors in a document.
    pub(crate) fn json(document: &Document, state: Value, cursors: &[api::Cursor]) -> Result<Vec<u8>, Fault> {
        let cursor =
            |it: &api::Cursor| Ok(Value::from(&document.cursor(document.pointer(&it.place)?, it.index)?));
        let cursors = cursors.iter().map(cursor).collect::<Result<Vec<Value>, Fault>>()?;
        let json = Value::Array(vec![state, Value::Array(cursors)]).to_string().into_bytes();
        if json.len() > Presence::MAX_JSON { Err(Fault::Limit(Limit::Presence)) } else { Ok(json) }
    }

    /// Shows this device's state. `None` renews the last one, and an empty one ends it. Only the caller
    /// that has set it can do these two.
    pub(crate) fn show(
        &mut self,
        cx: &mut Context,
        (replica, links): (&Replica, &Links),
        path: &RelPath,
        (caller, json): (u64, Option<Vec<u8>>),
    ) -> Result<(), Fault> {
        if json.as_ref().is_none_or(Vec::is_empty) && self.callers.get(path.as_bytes()) != Some(&caller) {
            return Ok(());
        }
        let last = || Some(self.states.get(&cx.me)?.get(path.as_bytes())?.0.json.clone());
        let Some(json) = json.or_else(last) else { return Ok(()) };
        let state = Presence::new(replica.id, cx.me, cx.tick(), path.as_bytes().to_vec(), json);
        let signed = cx.key.sign(state);
        if !self.keep(cx.now, &signed) {
            return Err(Fault::Limit(Limit::Presence));
        }
        self.callers.insert(path.as_bytes().to_vec(), caller);
        self.callers.retain(|path, _| self.states[&cx.me].contains_key(path));
        pass_on(cx, links, &signed, vec![short(&cx.me)]);
        Ok(())
    }

    /// Takes a state that a peer has sent.
    pub(crate) fn hear(
        &mut self,
        cx: &mut Context,
        (replica, links): (&Replica, &Links),
        from: NodeId,
        (signed, reached): (&[u8], Vec<u32>),
    ) -> Result<(), Fault> {
        let may_read = |who: &NodeId| replica.members.rights_of(cx, who).contains(Rights::READ);
        if !may_read(&from) {
            return Ok(());
        }
        let signed = Signed::<Presence>::from_bytes(signed).map_err(|_| Fault::Malformed)?;
        let counts = signed.space == replica.id && signed.device != cx.me && may_read(&signed.device);
        if counts && self.keep(cx.now, &signed) {
            pass_on(cx, links, &signed, reached);
        }
        Ok(())
    }

    /// Sends all states to a peer that has just been linked.
    pub(crate) fn greet(&self, cx: &mut Context, links: &Links, peer: NodeId) {
        for (signed, _) in self.states.values().flat_map(BTreeMap::values) {
            if links.get(&peer).is_some_and(takes_presence) {
                links.send_frame(cx, peer, &frame(signed, vec![short(&cx.me), short(&peer)]));
            }
        }
    }

    /// Returns the other devices that have a document open.
    pub(crate) fn list(&self, cx: &Context, path: &RelPath, document: &Document) -> Vec<Present> {
        let cursor = |value: &Value| {
            let cursor = Cursor::from_value(value)?;
            Some(api::Cursor::new(
                document.by_indexes(&cursor.place)?.to_string(),
                document.position(&cursor)?,
            ))
        };
        let present = |(device, states): (&NodeId, &States)| {
            let value = Value::from_json(str::from_utf8(&states.get(path.as_bytes())?.0.json).ok()?).ok()?;
            let Value::Array(parts) = value else { return None };
            let [state, Value::Array(cursors)] = &parts[..] else { return None };
            Some(build!(Present {
                node: device.to_string(),
                name: cx.name_of(device),
                state: json::from_document(state),
                cursors: cursors.iter().filter_map(cursor).collect(),
            }))
        };
        self.states.iter().filter(|(device, _)| **device != cx.me).filter_map(present).collect()
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.expire_at
    }

    pub(crate) fn handle_timeout(&mut self, now: Duration) {
        if self.expire_at.is_some_and(|at| at <= now) {
            self.states.values_mut().for_each(|states| states.retain(|_, (_, end)| *end > now));
            self.states.retain(|_, states| !states.is_empty());
            self.expire_at = self.states.values().flat_map(BTreeMap::values).map(|(_, end)| *end).min();
            self.revision += 1;
        }
    }

    /// Keeps a state. Returns `false` if it is not newer than the known one, or if there is no room.
    fn keep(&mut self, now: Duration, signed: &Signed<Presence>) -> bool {
        let own = self.states.get(&signed.device);
        let is_taken = match own.and_then(|states| states.get(&signed.path)) {
            Some((known, _)) => known.clock < signed.clock,
            None => {
                let all: usize = self.states.values().map(BTreeMap::len).sum();
                all < MAX_STATES && own.map_or(0, BTreeMap::len) < MAX_OF_DEVICE
            }
        };
        if is_taken {
            let states = self.states.entry(signed.device).or_default();
            let before = states.insert(signed.path.clone(), (signed.clone(), now + LIFETIME));
            self.revision += u64::from(before.is_none_or(|(before, _)| before.json != signed.json));
            self.expire_at.get_or_insert(now + LIFETIME);
        }
        is_taken
    }
}

fn takes_presence(link: &Link) -> bool {
    link.can(ABILITY_PRESENCE) && link.rights.contains(Rights::READ)
}

fn pass_on(cx: &mut Context, links: &Links, signed: &Signed<Presence>, mut reached: Vec<u32>) {
    let is_next = |(peer, link): &(&NodeId, &Link)| takes_presence(link) && !reached.contains(&short(peer));
    let peers: Vec<NodeId> = links.iter().filter(is_next).map(|(peer, _)| *peer).collect();
    reached.extend(peers.iter().map(short));
    reached.truncate(Presence::MAX_REACHED);
    let frame = frame(signed, reached);
    peers.into_iter().for_each(|peer| links.send_frame(cx, peer, &frame));
}

fn frame(signed: &Signed<Presence>, reached: Vec<u32>) -> Frame {
    Frame::Presence { space: signed.space.into(), signed: signed.bytes().to_vec().into(), reached }
}

fn short(device: &NodeId) -> u32 {
    u32::from_be_bytes(device.as_bytes().as_chunks().0[0])
}
