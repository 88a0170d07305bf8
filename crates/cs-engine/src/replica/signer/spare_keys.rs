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

use std::time::Duration;

use cs_identity::control::{Action, DocumentId, Draft, Mark};
use cs_identity::{Area, NodeId, OpId, Rights, SecretKey, SpaceId};
use cs_proto::wire::{ABILITY_SPARE_KEYS, Message};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::key::Key;
use crate::replica::Replica;
use crate::replica::eras::era_of;
use crate::replica::members::SPARE_KEY;
use crate::replica::replication::Links;
use crate::replica::signer::Signer;

/// The key prefix in the store, followed by the IDs of the space and of the spare key.
const KEPT: &[u8] = b"spare-key/";

/// The most spare keys of one device, with its issuers. A device needs a new one only when its state
/// is restored from a backup again. The limit keeps a hostile device from filling the space.
const MOST: usize = 256;

/// If this device still lacks a key after this time, it tries again. It adds a random time of up to
/// the same length, or two machines with one key would fork each new issuer at the same moment.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(15);

/// This device's spare keys in a space.
#[derive(Default)]
pub(super) struct SpareKeys {
    secrets: Vec<Key>,
    pub(super) look_at: Option<Duration>,
    /// Before this time, this device does not try to get another key.
    rest_until: Duration,
}

fn kept(space: &SpaceId) -> Vec<u8> {
    [KEPT, space.as_bytes()].concat()
}

/// Returns the statement that a key belongs to a device.
pub(crate) fn naming(key: NodeId, device: NodeId) -> Action {
    Action::Extension { kind: SPARE_KEY, body: [*key.as_bytes(), *device.as_bytes()].concat() }
}

impl Signer {
    /// Loads the spare keys that earlier runs stored.
    pub(crate) fn load_spare_keys(&mut self, cx: &Context, replica: &mut Replica) {
        let secrets = cx.store.local_prefix(&kept(&replica.id));
        let secret = |(_, bytes): (_, Vec<u8>)| Some(Key::new(SecretKey::from_bytes(bytes.try_into().ok()?)));
        self.spare_keys.secrets = secrets.into_iter().filter_map(secret).collect();
        self.spare_keys.secrets.iter().for_each(|key| replica.members.add_own_key(key.node_id()));
        replica.members.review_spare_keys();
        self.spare_keys.look_at = Some(cx.now);
    }

    /// Returns the key with which this device signs in a document. That is its own key, or a spare
    /// key if the log of its own key forked there.
    pub(super) fn signing_key(&self, cx: &Context, replica: &Replica, document: DocumentId) -> Key {
        self.spare_key(cx, replica, document).unwrap_or_else(|| cx.key.clone())
    }

    /// Returns the last operation that this device signed in a document with its present signing
    /// key.
    pub(crate) fn own_end(&self, cx: &Context, replica: &Replica, document: DocumentId) -> Option<Mark> {
        replica.log_end(cx, self.signing_key(cx, replica, document).node_id(), document).ok()?
    }

    fn spare_key(&self, cx: &Context, replica: &Replica, document: DocumentId) -> Option<Key> {
        if !replica.logs.is_odd_log(cx.me, document) {
            return None;
        }
        let counts = |key: &&Key| {
            let id = key.node_id();
            !replica.logs.is_odd_log(id, document)
                && replica.members.rights_of(cx, &id).contains(Rights::WRITE)
        };
        self.spare_keys.secrets.iter().find(counts).cloned()
    }

    /// Returns the keys with which this device may endorse. A manager that can have an issuer does
    /// not risk its own key for that.
    pub(super) fn endorsing_keys(&self, cx: &Context, replica: &Replica) -> Vec<Key> {
        let own = replica.members.issuing_grant_of(&cx.me).is_err().then_some(&cx.key);
        let keys = self.spare_keys.secrets.iter().chain(own);
        keys.filter(|key| replica.members.may_state(cx, &key.node_id())).cloned().collect()
    }

    /// Plans a check for a missing spare key, after an own log forked.
    pub(crate) fn check_keys_now(&mut self, cx: &Context) {
        self.spare_keys.look_at = Some(cx.now);
    }

    /// Plans a check for a missing spare key, unless one is planned.
    pub(crate) fn check_keys_at(&mut self, at: Duration) {
        self.spare_keys.look_at.get_or_insert(at);
    }

    /// Runs the check of the keys if it is due. Returns whether no key of this device counts in
    /// some document.
    pub(crate) fn needs_spare_key(&mut self, cx: &Context, replica: &Replica) -> bool {
        if self.spare_keys.look_at.take_if(|at| *at <= cx.now).is_none() {
            return false;
        }
        let is_lacking = |document: &DocumentId| {
            replica.logs.is_odd_log(cx.me, *document) && self.spare_key(cx, replica, *document).is_none()
        };
        replica.logs.odd_documents().iter().any(is_lacking)
    }

    /// Sets the time of the next check, after an attempt to get a spare key.
    pub(crate) fn end_key_check(&mut self, retry_at: Option<Duration>) {
        self.spare_keys.look_at = retry_at;
    }

    /// Returns the key to admit now, if any, and when to try again. `None` if this device may not
    /// write.
    pub(crate) fn next_spare_key(
        &mut self,
        cx: &mut Context,
        replica: &mut Replica,
    ) -> Option<(Option<NodeId>, Duration)> {
        if !replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            return None;
        }
        if cx.now < self.spare_keys.rest_until {
            return Some((None, self.spare_keys.rest_until));
        }
        if !self.has_caught_up() || cx.is_ahead {
            return Some((None, cx.now + ASK_AGAIN_AFTER));
        }
        let chance = ASK_AGAIN_AFTER * u32::from(cx.random()[0]) / 255;
        self.spare_keys.rest_until = cx.now + ASK_AGAIN_AFTER + chance;
        let mut own = self.spare_keys.secrets.iter().map(Key::node_id);
        let unused = own.find(|key| !replica.members.ever_had(key, Rights::WRITE));
        let key = unused.unwrap_or_else(|| self.make_spare_key(cx, replica));
        Some((Some(key), self.spare_keys.rest_until))
    }

    fn make_spare_key(&mut self, cx: &mut Context, replica: &mut Replica) -> NodeId {
        let secret = SecretKey::from_bytes(cx.random());
        let id = secret.node_id();
        cx.store.put_local(&[&kept(&replica.id)[..], id.as_bytes()].concat(), &*secret.to_bytes());
        self.spare_keys.secrets.push(Key::new(secret));
        replica.members.add_own_key(id);
        id
    }
}

/// Asks one connected manager, chosen at random, to admit a key.
pub(crate) fn ask_manager(cx: &mut Context, replica: &Replica, links: &Links, key: NodeId) {
    let chance = usize::from(cx.random()[0]);
    let may_grant = |peer: &&NodeId| {
        links[*peer].can(ABILITY_SPARE_KEYS) && replica.members.issuing_grant_of(peer).is_ok()
    };
    let managers: Vec<NodeId> = links.keys().filter(may_grant).copied().collect();
    if let Some(manager) = managers.get(chance % managers.len().max(1)) {
        let message = Message::SpareKey { space: replica.id.into(), key: (*key.as_bytes()).into() };
        links.send(cx, *manager, Lane::Control, &message);
    }
}

/// Returns where a new spare key of a device may write. Fails if the key must not be admitted.
pub(crate) fn area_of(replica: &Replica, device: NodeId, key: NodeId) -> Result<Area, Fault> {
    let held = replica
        .members
        .graph
        .grants_of(&device)
        .into_iter()
        .find(|(_, held)| held.rights.contains(Rights::WRITE));
    let area = held.map(|(_, held)| held.area.clone());
    let area = area.or_else(|| (replica.members.graph.root() == Some(device)).then(Area::everything));
    let count = replica.members.spare_keys_of(&device).len();
    let (Some(area), false, ..MOST) = (area, replica.members.ever_had(&key, Rights::NONE), count) else {
        return Err(Fault::Forbidden);
    };
    Ok(area)
}

/// Drafts a statement that depends only on its author's last one and on its `grant`. It names
/// no other statement, except a succession, and has the time of the later of the two.
pub(crate) fn repeatable(author: NodeId, replica: &Replica, grant: Option<OpId>, action: Action) -> Draft {
    let granted = grant.and_then(|grant| replica.members.graph.get(&grant)).map_or(0, |grant| grant.unix_ms);
    let draft = replica.members.graph.next_draft(author, action, granted);
    let era = era_of(&replica.members.graph).filter(|_| draft.backlink.is_none());
    Draft { heads: grant.into_iter().chain(era).collect(), ..draft }
}
