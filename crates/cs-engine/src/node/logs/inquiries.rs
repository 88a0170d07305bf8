//! Asks for the logs of devices that are not connected to this one (NODE-29).
//!
//! The request goes along the tree of a large space, and each answer goes back the same way. An answer is
//! sealed with a key that only its device and the asker have. So the devices in between can neither read
//! nor forge it, and a request in the name of another device shows its sender nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_crypto::aead::{open_derived, seal_derived};
use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::{Frame, Inquiry, Key32, MAX_LINES, Message, Noted};

use crate::base::context::Context;
use crate::base::event::Severity;
use crate::files::search::chance;
use crate::node::logs::lines_for;
use crate::replica::replication::census::is_counted;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// For this long the answers to a request are passed on.
const LIFETIME: Duration = Duration::from_secs(30);

/// The most requests that are remembered. Further ones are not passed on.
const MAX_HEARD: usize = 32;

/// The most lines of each device, if all are asked. They all pass through the root of the tree.
const LINES_OF_EACH: usize = 50;

/// The requests of the last moments.
#[derive(Default)]
pub(super) struct Inquiries {
    heard: BTreeMap<(SpaceId, u64), Heard>,
}

struct Heard {
    /// The peer that has passed it on, or this device.
    from: NodeId,
    answered: BTreeSet<NodeId>,
    until: Duration,
}

impl Inquiries {
    /// Asks all devices of a large space that are not connected, or only one.
    pub(super) fn ask(
        &mut self,
        cx: &mut Context,
        space: &Space,
        only: Option<NodeId>,
        lines: (u64, Severity),
    ) {
        let (number, asker, only) = (chance(cx), key(&cx.me), only.as_ref().map(key));
        let ask = Inquiry::Ask { number, asker, only, since_ms: lines.0, severity: lines.1 as u8 };
        self.pass_on(cx, space, cx.me, number, ask);
    }

    /// Takes a message of a peer. Returns a device and its lines, if it is an answer for this device.
    pub(super) fn hear(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        (peer, id): (NodeId, SpaceId),
        what: Inquiry,
    ) -> Option<(NodeId, Vec<Noted>)> {
        let space = spaces.get(&id).filter(|space| space.links.get(&peer).is_some_and(is_counted))?;
        self.heard.retain(|_, heard| cx.now < heard.until);
        match what {
            Inquiry::Ask { number, asker, only, since_ms, severity } => {
                if self.heard.contains_key(&(id, number)) || self.heard.len() >= MAX_HEARD {
                    return None;
                }
                self.pass_on(cx, space, peer, number, what);
                let asker = NodeId::from_bytes(&asker.0).ok()?;
                if space.replica.members.is_member(&asker) && only.is_none_or(|only| only == key(&cx.me)) {
                    let most = if only.is_some() { MAX_LINES } else { LINES_OF_EACH };
                    let lines = lines_for(cx, spaces, (asker, space), (since_ms, severity), most)?;
                    let logs = Message::Logs { space: id.into(), lines }.to_bytes();
                    let sealed = seal_derived(&seal(cx, &asker)?, &context(number, &cx.me), &logs).into();
                    send(cx, space, peer, Inquiry::Answer { number, device: key(&cx.me), sealed });
                }
                None
            }
            Inquiry::Answer { number, device, ref sealed } => {
                let device =
                    NodeId::from_bytes(&device.0).ok().filter(|it| space.replica.members.is_member(it))?;
                let heard = self.heard.get_mut(&(id, number))?;
                if heard.from != cx.me {
                    heard.answered.insert(device).then(|| send(cx, space, heard.from, what));
                    return None;
                }
                match Message::from_bytes(
                    &open_derived(&seal(cx, &device)?, &context(number, &device), sealed).ok()?,
                ) {
                    Ok(Message::Logs { lines, .. }) => Some((device, lines)),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    fn pass_on(&mut self, cx: &mut Context, space: &Space, from: NodeId, number: u64, ask: Inquiry) {
        self.heard.retain(|_, heard| cx.now < heard.until);
        self.heard
            .insert((space.id, number), Heard { from, answered: BTreeSet::new(), until: cx.now + LIFETIME });
        space.census.tree().filter(|peer| *peer != from).for_each(|peer| send(cx, space, peer, ask.clone()));
    }
}

fn send(cx: &mut Context, space: &Space, to: NodeId, what: Inquiry) {
    space.links.send_frame(cx, to, &Frame::Inquiry { space: space.id.into(), what });
}

/// Returns the key for the answers between this device and another.
fn seal(cx: &Context, other: &NodeId) -> Option<[u8; 32]> {
    Some(blake3::derive_key("cosync 2026 seal of logs", &*cx.key.shared_with(other)?))
}

/// Binds an answer to its request and its device.
fn context(number: u64, device: &NodeId) -> Vec<u8> {
    [&number.to_be_bytes()[..], device.as_bytes()].concat()
}

fn key(device: &NodeId) -> Key32 {
    Key32(*device.as_bytes())
}
