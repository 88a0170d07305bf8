//! Spare keys: a device signs with another key where the log of its own key has forked (NODE-28).
//!
//! After a log forked (NODE-13), no node counts what its author signs in that document from then
//! on. So the device makes a new key, and a manager admits it. For that, the manager states which
//! device has the key, and grants it the right to write. The device still connects, reads and
//! grants with its own key.
//!
//! **The issuer.** Spare keys are needed just when devices are being restored, and so when a manager
//! may have forgotten its last statements. If its own statements forked, it could never manage
//! again. So it admits spare keys with a key that it can replace, its *issuer*. The issuer is derived
//! from the manager's key, and admitted by statements that depend only on the manager's earlier
//! ones. A manager that forgot them signs the same bytes again, which is no fork.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::control::{Action, DocumentId, Draft, Mark};
use cs_identity::{Area, NodeId, OpId, Rights, SecretKey, SpaceId};
use cs_transport::wire::Lane;

use crate::context::Context;
use crate::fault::Fault;
use crate::space::Space;
use cs_proto::wire::{ABILITY_SPARE_KEYS, Message};

/// The kind of extension statement that names the device of a spare key. Its body is the ID of the
/// key, then that of the device.
const SPARE_KEY: u8 = 132;

/// The key prefix in the store, followed by the IDs of the space and of the spare key.
const KEPT: &[u8] = b"spare-key/";

/// The most spare keys of one device, with its issuers. A device needs a new one only when its state
/// is restored from a backup again. The limit keeps a hostile device from filling the space.
const MOST: usize = 256;

/// If this device still lacks a key after this time, it tries again. It adds a random time of up to
/// the same length, or two machines with one key would fork each new issuer at the same moment.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(15);

/// The spare keys of a space.
#[derive(Default)]
pub(crate) struct SpareKeys {
    /// The secrets of this device's own spare keys.
    pub(crate) secrets: Vec<SecretKey>,
    /// The device that each admitted key belongs to.
    pub(crate) devices: BTreeMap<NodeId, NodeId>,
    pub(crate) look_at: Option<Duration>,
    /// Before this time, this device does not try to get another key.
    rest_until: Duration,
}

fn kept(space: &SpaceId) -> Vec<u8> {
    [KEPT, space.as_bytes()].concat()
}

/// Returns the statement that a key belongs to a device.
fn naming(key: NodeId, device: NodeId) -> Action {
    Action::Extension { kind: SPARE_KEY, body: [*key.as_bytes(), *device.as_bytes()].concat() }
}

impl Space {
    /// Returns the key with which this device signs in a document. That is its own key, or a spare
    /// key if the log of its own key forked there.
    pub(crate) fn signing_key(&self, cx: &Context, document: DocumentId) -> SecretKey {
        self.spare_key(cx, document).unwrap_or_else(|| cx.secret.clone())
    }

    /// Returns the last operation that this device signed in a document with its present signing
    /// key.
    pub(crate) fn own_end(&self, cx: &Context, document: DocumentId) -> Option<Mark> {
        self.replica.log_end(cx, self.signing_key(cx, document).node_id(), document).ok()?
    }

    fn spare_key(&self, cx: &Context, document: DocumentId) -> Option<SecretKey> {
        if !self.replica.logs.is_odd_log(cx.me, document) {
            return None;
        }
        let counts = |key: &&SecretKey| {
            let id = key.node_id();
            !self.replica.logs.is_odd_log(id, document)
                && self.replica.members.rights_of(cx, &id).contains(Rights::WRITE)
        };
        self.replica.members.spare_keys.secrets.iter().find(counts).cloned()
    }

    /// Whether a key may write, and its statements count.
    fn may_state(&self, cx: &Context, key: &NodeId) -> bool {
        !self.replica.members.has_forked_statements(key)
            && self.replica.members.rights_of(cx, key).contains(Rights::WRITE)
    }

    /// Returns the keys with which this device may endorse. A manager that can have an issuer does
    /// not risk its own key for that.
    pub(crate) fn endorsing_keys(&self, cx: &Context) -> Vec<SecretKey> {
        let own = self.issuing_grant_of(&cx.me).is_err().then_some(&cx.secret);
        let keys = self.replica.members.spare_keys.secrets.iter().chain(own);
        keys.filter(|key| self.may_state(cx, &key.node_id())).cloned().collect()
    }

    /// Loads the spare keys that earlier runs stored.
    pub(crate) fn load_spare_keys(&mut self, cx: &Context) {
        let secrets = cx.store.local_prefix(&kept(&self.id));
        let secret = |(_, bytes): (_, Vec<u8>)| Some(SecretKey::from_bytes(bytes.try_into().ok()?));
        self.replica.members.spare_keys.secrets = secrets.into_iter().filter_map(secret).collect();
        self.review_spare_keys();
        self.replica.members.spare_keys.look_at = Some(cx.now);
    }

    /// Reads from the control graph which device each spare key belongs to. Only managers and their
    /// issuers can declare a spare key. They cannot declare a device's own key to be one, since that
    /// would hide the device from all others.
    pub(crate) fn review_spare_keys(&mut self) {
        let mut devices = BTreeMap::new();
        for statement in self.replica.members.graph.statements() {
            let Action::Extension { kind: SPARE_KEY, body } = &statement.action else { continue };
            let [key, device] = body.as_chunks::<32>().0 else { continue };
            let (Ok(key), Ok(device)) = (NodeId::from_bytes(key), NodeId::from_bytes(device)) else {
                continue;
            };
            let by = devices.get(&statement.author).unwrap_or(&statement.author);
            if self.replica.members.ever_had(by, Rights::MANAGE)
                && !self.replica.members.ever_had(&key, Rights::RELAY)
            {
                devices.insert(key, device);
            }
        }
        self.replica.members.spare_keys.devices = devices;
    }

    /// Gets a spare key if no key of this device counts in some document.
    pub(crate) fn mend_spare_keys(&mut self, cx: &mut Context) {
        if self.replica.members.spare_keys.look_at.is_none_or(|at| at > cx.now) {
            return;
        }
        let is_lacking = |document: &DocumentId| {
            self.replica.logs.is_odd_log(cx.me, *document) && self.spare_key(cx, *document).is_none()
        };
        let is_lacking = self.replica.logs.odd_documents().iter().any(is_lacking);
        self.replica.members.spare_keys.look_at = if is_lacking { self.get_spare_key(cx) } else { None };
    }

    /// Admits a new spare key of this device, or asks a manager to. Returns when to try again if
    /// that did not help. `None` if this device may not write.
    pub(crate) fn get_spare_key(&mut self, cx: &mut Context) -> Option<Duration> {
        if !self.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            return None;
        }
        if cx.now < self.replica.members.spare_keys.rest_until {
            return Some(self.replica.members.spare_keys.rest_until);
        }
        if !self.is_caught_up(cx) || cx.is_ahead {
            return Some(cx.now + ASK_AGAIN_AFTER);
        }
        let chance = ASK_AGAIN_AFTER * u32::from(cx.random()[0]) / 255;
        self.replica.members.spare_keys.rest_until = cx.now + ASK_AGAIN_AFTER + chance;
        let mut own = self.replica.members.spare_keys.secrets.iter().map(SecretKey::node_id);
        let unused = own.find(|key| !self.replica.members.ever_had(key, Rights::WRITE));
        let key = unused.unwrap_or_else(|| self.make_spare_key(cx));
        if self.admit_spare_key(cx, cx.me, key).is_err() {
            self.ask_for_spare_key(cx, key);
        }
        Some(self.replica.members.spare_keys.rest_until)
    }

    fn make_spare_key(&mut self, cx: &mut Context) -> NodeId {
        let secret = SecretKey::from_bytes(cx.random());
        let id = secret.node_id();
        cx.store.put_local(&[&kept(&self.id)[..], id.as_bytes()].concat(), &*secret.to_bytes());
        self.replica.members.spare_keys.secrets.push(secret);
        id
    }

    /// Asks one connected manager, chosen at random, to admit a key.
    fn ask_for_spare_key(&self, cx: &mut Context, key: NodeId) {
        let chance = usize::from(cx.random()[0]);
        let may_grant =
            |peer: &&NodeId| self.links[*peer].can(ABILITY_SPARE_KEYS) && self.issuing_grant_of(peer).is_ok();
        let managers: Vec<NodeId> = self.links.keys().filter(may_grant).copied().collect();
        if let Some(manager) = managers.get(chance % managers.len().max(1)) {
            let message = Message::SpareKey { space: self.id.into(), key: (*key.as_bytes()).into() };
            self.links.send(cx, *manager, Lane::Control, &message);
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
        if self.is_caught_up(cx) {
            // A member that may not write, or has too many keys, gets none and no answer.
            let _ = self.admit_spare_key(cx, peer, key);
        }
        Ok(())
    }

    /// Grants a spare key the right to write wherever its device may write.
    fn admit_spare_key(&mut self, cx: &mut Context, device: NodeId, key: NodeId) -> Result<(), Fault> {
        let held = self
            .replica
            .members
            .graph
            .grants_of(&device)
            .into_iter()
            .find(|(_, held)| held.rights.contains(Rights::WRITE));
        let area = held.map(|(_, held)| held.area.clone());
        let area =
            area.or_else(|| (self.replica.members.graph.root() == Some(device)).then(Area::everything));
        let count = self.replica.members.spare_keys_of(&device).len();
        let (Some(area), false, ..MOST) = (area, self.replica.members.ever_had(&key, Rights::NONE), count)
        else {
            return Err(Fault::Forbidden);
        };
        let issuer = self.issuer(cx)?;
        let parent = self.replica.members.graph.grants_of(&issuer.node_id()).first().map(|(grant, _)| *grant);
        self.state_by(cx, &issuer, naming(key, device))?;
        self.state_by(
            cx,
            &issuer,
            Action::Grant { parent, holder: key, area, rights: Rights::WRITE, depth: 0 },
        )
    }

    /// Returns the grant by which a manager may admit an issuer. `None` for the creator of the
    /// space.
    fn issuing_grant_of(&self, who: &NodeId) -> Result<Option<OpId>, Fault> {
        let (grant, depth) = self.replica.members.managing_grant_of(who)?;
        if depth > 1 { Ok(grant) } else { Err(Fault::Forbidden) }
    }

    /// Returns this manager's first issuer that still counts. Admits the next one if none does.
    pub(crate) fn issuer(&mut self, cx: &mut Context) -> Result<SecretKey, Fault> {
        let parent = self.issuing_grant_of(&cx.me)?;
        for number in 0..=u8::MAX {
            let mut seed = blake3::Hasher::new_derive_key("cosync 2026 issuer of spare keys");
            seed.update(&*cx.secret.to_bytes()).update(self.id.as_bytes()).update(&[number]);
            let issuer = SecretKey::from_bytes(seed.finalize().into());
            let holder = issuer.node_id();
            if !self.replica.members.is_spare_key(&holder) {
                self.state_repeatably(cx, parent, naming(holder, cx.me))?;
            }
            if !self.replica.members.ever_had(&holder, Rights::WRITE) {
                let (area, rights) = (Area::everything(), Rights::WRITE);
                self.state_repeatably(cx, parent, Action::Grant { parent, holder, area, rights, depth: 1 })?;
            }
            if self.may_state(cx, &holder) {
                return Ok(issuer);
            }
        }
        Err(Fault::Forbidden)
    }

    /// Signs a statement that depends only on this device's last one and on its `grant`. It names
    /// no other statement, and has the time of the later of the two.
    fn state_repeatably(
        &mut self,
        cx: &mut Context,
        grant: Option<OpId>,
        action: Action,
    ) -> Result<(), Fault> {
        let granted =
            grant.and_then(|grant| self.replica.members.graph.get(&grant)).map_or(0, |grant| grant.unix_ms);
        let draft = Draft {
            heads: Vec::from_iter(grant),
            ..self.replica.members.graph.next_draft(cx.me, action, granted)
        };
        let key = cx.secret.clone();
        self.sign_statement(cx, &key, draft)
    }
}
