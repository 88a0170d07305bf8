//! Makes recovery keys, and answers the devices that show one (NODE-22).
//!
//! A recovery key is the secret key of a member that manages the space and never connects. All
//! nodes give it the keys of new epochs, as they do for every reader. It is on paper for years, so
//! it must also lead to later keepers and spaces. Keepers publish their addresses under its
//! [`meeting_point`], and the device that made it admits it to each space that it creates.

use std::collections::BTreeSet;

use cs_crypto::epoch::{self, EpochRoot, PathKey};
use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{NodeId, Rights, SecretKey, Signed, SpaceId};
use cs_proto::api::{Problem, ProblemCode, Reply};
use cs_proto::build;
use cs_proto::ticket::{MAX_ADDRS, PaperKey, RecoveryKey, RecoveryProof};
use cs_proto::wire::{ABILITY_HOLD, ABILITY_SUCCESSION, Frame, Hold, MAX_NAME, Message, Refusal};
use cs_transport::wire::Lane;

use crate::backup::recoverable::NAMED;
use crate::backup::stores::box_key;
use crate::base::answer::Answer;
use crate::base::context::Context;
use crate::base::key::Key;
use crate::network::discovery::Discovery;
use crate::node::peers::{Peer, Peers};
use crate::node::succession::Exchange;
use crate::replica::Replica;
use crate::replica::members::KEY_LABEL;
use crate::replica::replication::credentials;
use crate::space::spaces::Spaces;
use crate::space::{Space, recovery_key};

/// The store key for the ID of the newest recovery key. That recovery key is also admitted to
/// spaces that this device creates later.
const KEPT: &[u8] = b"recovery-key";

/// The store key for its sealed label.
const LABEL: &[u8] = b"recovery-label";

/// A keeper publishes its addresses for this many keys of a space, the newest ones.
const MOST_PUBLISHED: usize = 16;

/// Returns the DHT key under which the keepers of a recovery key publish their addresses.
pub(crate) fn meeting_point(key: &NodeId) -> [u8; 32] {
    blake3::derive_key("cosmic-sync 2026 keepers of a recovery key 1", key.as_bytes())
}

/// Makes a key that brings back all spaces that this device manages.
pub(crate) fn make_recovery_key(
    cx: &mut Context,
    spaces: &mut Spaces,
    peers: &Peers,
    discovery: &mut Discovery,
) -> Answer {
    let secret = PaperKey::generate(cx.random()).secret();
    let id = secret.node_id();
    let managed = spaces_for_recovery_key(cx, spaces)?;
    let keepers: BTreeSet<NodeId> =
        managed.iter().flat_map(|id| spaces[id].replica.members.all_keepers()).collect();
    let is_store = |it: &&NodeId| managed.iter().any(|id| spaces[id].replica.members.is_store(it));
    let stores = Vec::from_iter(keepers.iter().filter(is_store).copied());
    let addr = |keeper: NodeId| Some((keeper, peers.get(&keeper)?.addr));
    let keepers: Vec<_> = keepers.into_iter().filter_map(addr).take(MAX_ADDRS).collect();
    if keepers.is_empty() && stores.is_empty() {
        return Err(Problem::new(
            ProblemCode::NotFound,
            "No connected machine keeps a space that this device manages, so there is nothing to recover from.",
            "Have one keep it first: `cosync invite --keeper`, or `cosync attach` for a disk or a bucket.",
        ));
    }
    let named: Vec<u8> =
        keepers.iter().map(|(keeper, _)| keeper).chain(&stores).flat_map(|it| *it.as_bytes()).collect();
    let opened = managed.iter().map(|id| (*id, spaces[id].name.clone())).collect();
    let key = RecoveryKey {
        secret,
        spaces: opened,
        keepers,
        bootstrap: discovery.bootstrap_nodes(),
        maker: Some(cx.me),
    };
    let label = epoch::seal_operation(&label_key(&key.secret), &[], key.to_string().as_bytes());
    for space in &managed {
        let space = spaces.get_mut(space).expect("it was listed");
        recovery_key::add(space, cx, id, Some(label.clone()))?;
        cx.store.put_local(&[NAMED, space.id.as_bytes()].concat(), &named);
    }
    cx.store.put_local(KEPT, id.as_bytes());
    cx.store.put_local(LABEL, &label);
    cx.store.put_local(&[NAMED, cx.me.as_bytes()].concat(), &named);
    Ok(Reply::RecoveryKey { spaces: managed.len() as u64, key: key.to_string() })
}

fn label_key(secret: &SecretKey) -> PathKey {
    EpochRoot::generate(blake3::derive_key("cosync 2026 label of a recovery key", &*secret.to_bytes()))
        .root_key()
}

/// Returns the whole key, if a statement is the label of this secret (NODE-122). Only the maker of the key
/// could seal that, so it is as good as the second part on paper.
pub(super) fn read_label(secret: &SecretKey, statement: &Statement) -> Option<RecoveryKey> {
    let Action::Extension { kind: KEY_LABEL, body } = &statement.action else { return None };
    String::from_utf8(epoch::open_operation(&label_key(secret), &[], body).ok()?).ok()?.parse().ok()
}

/// Returns the name of a space that is newer than the key. Its creator has sealed that for the key (NODE-122).
pub(super) fn read_name(secret: &SecretKey, space: &SpaceId, graph: &ControlGraph) -> Option<String> {
    graph.extensions(KEY_LABEL, Rights::MANAGE).find_map(|statement| {
        let Action::Extension { body, .. } = &statement.action else { return None };
        let shared = box_key(&Key::new(secret.clone()), &statement.author)?;
        let name = String::from_utf8(epoch::open_operation(&shared, space.as_bytes(), body).ok()?).ok()?;
        // Any manager could have chosen it, and it may become the name of a directory.
        let is_plain = name.chars().all(|it| it.is_alphanumeric() || " -_.".contains(it));
        (is_plain && name.starts_with(char::is_alphanumeric) && name.len() <= MAX_NAME).then_some(name)
    })
}

/// Returns the spaces that this device manages. Fails if a key would not open all of them.
fn spaces_for_recovery_key(cx: &Context, spaces: &Spaces) -> Result<Vec<SpaceId>, Problem> {
    // The files of a part come back with its outer space.
    let is_own = |space: &&Space| {
        space.guest_share.place().is_none() || !space.replica.members.all_keepers().is_empty()
    };
    let managed: Vec<&Space> =
        spaces.values().filter(is_own).filter(|space| space.replica.members.may_invite(cx).is_ok()).collect();
    // The key takes one step in the chain of managers, and the device that it admits another.
    let is_last = |space: &&&Space| matches!(space.replica.members.managing_grant_of(&cx.me), Ok((_, ..2)));
    let what = match managed.iter().find(is_last) {
        Some(space) => {
            format!("The right to manage `{}` was passed on too often for a new key.", space.name)
        }
        None if managed.len() > RecoveryKey::MAX_SPACES => {
            format!(
                "This device manages more than the {} spaces that a key can name.",
                RecoveryKey::MAX_SPACES
            )
        }
        None => return Ok(managed.iter().map(|space| space.id).collect()),
    };
    Err(Problem::new(
        ProblemCode::Forbidden,
        what,
        "Keep the key that you have, or make one on another device.",
    ))
}

/// Admits the newest recovery key to a new space.
pub(crate) fn entrust_to_recovery_key(cx: &mut Context, spaces: &mut Spaces, id: SpaceId) {
    let key = cx.store.local(KEPT).and_then(|id| NodeId::from_bytes(&id.try_into().ok()?).ok());
    // A key that was revoked anywhere may be stolen.
    let key = key.filter(|key| {
        spaces.values().all(|space| {
            space.replica.members.is_member(key) || !space.replica.members.ever_had(key, Rights::MANAGE)
        })
    });
    if let (Some(key), Some(space)) = (key, spaces.get_mut(&id)) {
        // If this fails, the space gets no recovery key until the user makes a new one.
        let _ = recovery_key::add(space, cx, key, cx.store.local(LABEL));
        if let Some(shared) = box_key(&cx.key, &key) {
            let body = epoch::seal_operation(&shared, id.as_bytes(), space.name.as_bytes());
            let _ = space.state(cx, Action::Extension { kind: KEY_LABEL, body });
        }
        let named = cx.store.local(&[NAMED, cx.me.as_bytes()].concat()).unwrap_or_default();
        cx.store.put_local(&[NAMED, id.as_bytes()].concat(), &named);
    }
}

/// Publishes the addresses of this node for the recovery keys of the spaces that it keeps.
pub(crate) fn publish_for_recovery(cx: &Context, spaces: &Spaces, discovery: &mut Discovery) {
    let kept =
        spaces.values().filter(|space| space.keepers.is_keeper() && space.replica.members.is_member(&cx.me));
    let keys = kept
        .flat_map(|space| space.replica.members.valid_recovery_keys().into_iter().rev().take(MOST_PUBLISHED));
    discovery.publish_at(cx.now, keys.map(|key| meeting_point(&key)).collect());
}

/// Handles a device that shows a recovery key. It gets the control statements of each space
/// that the key manages, or did so within the hold of this keeper. `only` restricts that to one space.
pub(crate) fn on_recover(
    cx: &mut Context,
    spaces: &mut Spaces,
    exchange: &mut Exchange,
    peers: &Peers,
    peer: NodeId,
    only: Option<SpaceId>,
    proof: &[u8],
) {
    let Some(&Peer { exporter, session, abilities, .. }) = peers.get(&peer) else { return };
    let proof = Signed::<RecoveryProof>::from_bytes(proof).ok();
    let key = proof.filter(|proof| proof.device == peer && proof.exporter == exporter).map(|it| it.key);
    let mut answer: Vec<Frame> = Vec::new();
    for space in spaces.values_mut().filter(|space| only.is_none_or(|only| only == space.id)) {
        let Replica { members, removal_delay, .. } = &mut space.replica;
        let Some(key) =
            key.filter(|_| members.graph.succession().is_none() || abilities & ABILITY_SUCCESSION != 0)
        else {
            continue;
        };
        let welcome =
            |graph: &ControlGraph| credentials::welcome(graph, "", &[]).into_iter().map(Frame::Message);
        if abilities & ABILITY_HOLD != 0
            && let Some((earlier, left)) = removal_delay.serve(cx, members, peer, key)
        {
            answer.push(Frame::Hold {
                space: space.id.into(),
                hold: build!(Hold { serves_s: Some(left.as_secs()) }),
            });
            answer.extend(welcome(&earlier));
        } else if members.depth_of(&key).is_some() {
            exchange.note_recovering(peer, space.id);
            answer.extend(welcome(&members.graph));
        }
    }
    if answer.is_empty() {
        answer.push(Frame::Message(Message::Refused { why: Refusal::Unknown, has_other_purpose: None }));
    }
    answer.iter().for_each(|frame| cx.outbox.send(session, Lane::Control, frame.to_bytes()));
}
