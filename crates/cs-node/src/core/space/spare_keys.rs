//! Spare keys: a device signs with another key where the log of its own key has forked (NODE-28).
//!
//! After a log forked (NODE-13), no node counts what its author signs in that document from then
//! on. So the device makes a new key, and a manager admits it. For that, the manager states which
//! device has the key, and grants it the right to write. The device still connects, reads and
//! grants with its own key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::control::{Action, DocumentId, Mark};
use cs_identity::{Area, NodeId, Rights, SecretKey, SpaceId};
use cs_transport::wire::Lane;

use crate::core::context::Context;
use crate::core::space::{Fault, Space};
use crate::wire::{ABILITY_SPARE_KEYS, Message};

/// The kind of extension statement that names the device of a spare key. Its body is the ID of the
/// key, then that of the device.
const SPARE_KEY: u8 = 132;

/// The key prefix in the store, followed by the IDs of the space and of the spare key.
const KEPT: &[u8] = b"spare-key/";

/// The most spare keys of one device. A device needs a new one only when its state is restored from
/// a backup again. The limit keeps a hostile device from filling the space.
const MOST: usize = 64;

/// If no manager has admitted the key after this time, this device asks again.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(20);

/// The spare keys of a space.
#[derive(Default)]
pub(crate) struct SpareKeys {
    /// The secrets of this device's own spare keys.
    secrets: Vec<SecretKey>,
    /// The device that each admitted key belongs to.
    devices: BTreeMap<NodeId, NodeId>,
    pub(crate) look_at: Option<Duration>,
}

fn kept(space: &SpaceId) -> Vec<u8> {
    [KEPT, space.as_bytes()].concat()
}

impl Space {
    /// Returns the device that owns a signing key, which may be a spare key.
    pub(crate) fn device_of(&self, author: &NodeId) -> NodeId {
        self.spare_keys.devices.get(author).copied().unwrap_or(*author)
    }

    pub(crate) fn is_spare_key(&self, member: &NodeId) -> bool {
        self.spare_keys.devices.contains_key(member)
    }

    pub(crate) fn spare_keys_of(&self, device: &NodeId) -> Vec<NodeId> {
        let owned = self.spare_keys.devices.iter().filter(|(_, owner)| *owner == device);
        owned.map(|(key, _)| *key).collect()
    }

    /// Whether `author` is one of this device's own keys.
    pub(crate) fn is_own(&self, author: &NodeId) -> bool {
        *author == self.me || self.spare_keys.secrets.iter().any(|key| key.node_id() == *author)
    }

    /// Returns all members and their rights, without spare keys, and without members whose access
    /// has ended.
    pub(crate) fn members_without_spare_keys(&self) -> impl Iterator<Item = (NodeId, Rights)> {
        let members = self.graph.members().into_iter();
        members.filter(|(who, _)| !self.is_spare_key(who) && !self.ending.has_ended(who))
    }

    /// Returns the key with which this device signs in a document. That is its own key, or a spare
    /// key if the log of its own key forked there.
    pub(crate) fn signing_key(&self, cx: &Context, document: DocumentId) -> SecretKey {
        self.spare_key(cx, document).unwrap_or_else(|| cx.secret.clone())
    }

    /// Returns the last operation that this device signed in a document with its present signing
    /// key.
    pub(crate) fn own_end(&self, cx: &Context, document: DocumentId) -> Option<Mark> {
        self.logs.end(self.signing_key(cx, document).node_id(), document)
    }

    fn spare_key(&self, cx: &Context, document: DocumentId) -> Option<SecretKey> {
        if !self.logs.is_odd_log(cx.me, document) {
            return None;
        }
        let counts = |key: &&SecretKey| {
            let id = key.node_id();
            !self.logs.is_odd_log(id, document) && self.rights_of(cx, &id).contains(Rights::WRITE)
        };
        self.spare_keys.secrets.iter().find(counts).cloned()
    }

    /// Returns the keys of this device whose statements count: its own, and the spare ones that may
    /// write. The statements of a key that forked do not count.
    pub(crate) fn stating_keys(&self, cx: &Context) -> Vec<SecretKey> {
        let forked: BTreeSet<NodeId> = self.graph.forks().map(|(author, _)| author).collect();
        let counts = |key: &&SecretKey| {
            let id = key.node_id();
            !forked.contains(&id) && self.rights_of(cx, &id).contains(Rights::WRITE)
        };
        std::iter::once(&cx.secret).chain(&self.spare_keys.secrets).filter(counts).cloned().collect()
    }

    /// Loads the spare keys that earlier runs stored.
    pub(crate) fn load_spare_keys(&mut self, cx: &Context) {
        let secrets = cx.store.local_prefix(&kept(&self.id));
        let secret = |(_, bytes): (_, Vec<u8>)| Some(SecretKey::from_bytes(bytes.try_into().ok()?));
        self.spare_keys.secrets = secrets.into_iter().filter_map(secret).collect();
        self.review_spare_keys();
        self.spare_keys.look_at = Some(cx.now);
    }

    /// Reads from the control graph which device each spare key belongs to. Only managers can
    /// declare a spare key. They cannot declare a device's own key to be one, since that would hide
    /// the device from all others.
    pub(crate) fn review_spare_keys(&mut self) {
        let named = self.graph.statements().filter_map(|statement| {
            let Action::Extension { kind: SPARE_KEY, body } = &statement.action else { return None };
            let [key, device] = body.as_chunks::<32>().0 else { return None };
            let (key, device) = (NodeId::from_bytes(key).ok()?, NodeId::from_bytes(device).ok()?);
            let may_say =
                self.ever_had(&statement.author, Rights::MANAGE) && !self.ever_had(&key, Rights::RELAY);
            may_say.then_some((key, device))
        });
        self.spare_keys.devices = named.collect();
    }

    /// Makes a spare key and has it admitted, if one is needed. That is so if no key of this device
    /// counts in some document, or if none may make statements.
    pub(crate) fn mend_spare_keys(&mut self, cx: &mut Context) {
        if self.spare_keys.look_at.is_none_or(|at| at > cx.now) {
            return;
        }
        self.spare_keys.look_at = None;
        let is_lacking = |document: &DocumentId| {
            self.logs.is_odd_log(cx.me, *document) && self.spare_key(cx, *document).is_none()
        };
        let is_lacking = self.logs.odd_documents().iter().any(is_lacking) || self.stating_keys(cx).is_empty();
        if !is_lacking || !self.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            return;
        }
        self.spare_keys.look_at = Some(cx.now + ASK_AGAIN_AFTER);
        if !self.knows_past(cx) || cx.is_ahead {
            return;
        }
        let unused =
            self.spare_keys.secrets.iter().map(SecretKey::node_id).find(|key| !self.logs.has_author(key));
        let key = unused.unwrap_or_else(|| self.make_spare_key(cx));
        if self.admit_spare_key(cx, cx.me, key).is_err() {
            self.ask_for_spare_key(cx, key);
        }
    }

    fn make_spare_key(&mut self, cx: &mut Context) -> NodeId {
        let secret = SecretKey::from_bytes(cx.random());
        let id = secret.node_id();
        cx.store.put_local(&[&kept(&self.id)[..], id.as_bytes()].concat(), &*secret.to_bytes());
        self.spare_keys.secrets.push(secret);
        id
    }

    /// Asks one connected manager, chosen at random, to admit a key.
    fn ask_for_spare_key(&self, cx: &mut Context, key: NodeId) {
        let chance = usize::from(cx.random()[0]);
        let may_grant = |peer: &&NodeId| {
            let link = &self.links[*peer];
            link.can(ABILITY_SPARE_KEYS) && link.rights.contains(Rights::MANAGE)
        };
        let managers: Vec<NodeId> = self.links.keys().filter(may_grant).copied().collect();
        if let Some(manager) = managers.get(chance % managers.len().max(1)) {
            let message = Message::SpareKey { space: self.id.into(), key: (*key.as_bytes()).into() };
            self.send(cx, *manager, Lane::Control, &message);
        }
    }

    /// Handles a member's request to admit a spare key.
    pub(crate) fn on_spare_key(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        key: [u8; 32],
    ) -> Result<(), Fault> {
        let key = NodeId::from_bytes(&key).map_err(|_| Fault::Malformed)?;
        if self.knows_past(cx) {
            // A member that may not write, or has too many keys, gets none and no answer.
            let _ = self.admit_spare_key(cx, peer, key);
        }
        Ok(())
    }

    /// Grants a spare key the right to write wherever its device may write.
    fn admit_spare_key(&mut self, cx: &mut Context, device: NodeId, key: NodeId) -> Result<(), Fault> {
        let held =
            self.graph.grants_of(&device).into_iter().find(|(_, held)| held.rights.contains(Rights::WRITE));
        let area = held.map(|(_, held)| held.area.clone());
        let area = area.or_else(|| (self.graph.root() == Some(device)).then(Area::everything));
        let count = self.spare_keys_of(&device).len();
        let (Some(area), false, ..MOST) = (area, self.is_member(&key), count) else {
            return Err(Fault::Forbidden);
        };
        let parent = self.managing_grant(cx)?;
        let body = [*key.as_bytes(), *device.as_bytes()].concat();
        self.state(cx, Action::Extension { kind: SPARE_KEY, body })?;
        self.state(cx, Action::Grant { parent, holder: key, area, rights: Rights::WRITE, depth: 0 })
    }
}
