//! Recovery keys: they bring a space back from its keepers when all devices are lost (NODE-22).
//!
//! A recovery key is the secret key of a member that manages the space and never connects. All
//! nodes give it the keys of new epochs, as they do for every reader. A new device shows the key to
//! a keeper, and gets the control statements. It then signs a grant for itself with the recovery
//! key, and takes the keys of all epochs.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cs_identity::control::Action;
use cs_identity::{BlindPath, NodeId, Rights, SecretKey, Signed, SpaceId};
use cs_transport::wire::Lane;

use crate::api::{Access, Ours, Problem, ProblemCode, Reply};
use crate::core::commands::Answer;
use crate::core::context::Context;
use crate::core::joining::{Joining, Means};
use crate::core::node::Node;
use crate::core::peers::Peer;
use crate::core::ports::CommandId;
use crate::core::space::keys::Keyring;
use crate::core::space::{Fault, Space};
use crate::ticket::{RecoveryKey, RecoveryProof};
use crate::wire::{Message, Refusal};

/// The kind of extension statement that marks a member as a recovery key. The body is the member's
/// ID.
const RECOVERY_KEY: u8 = 130;

/// The store key for the ID of the newest recovery key. That recovery key is also admitted to
/// spaces that this device creates later.
const KEPT: &[u8] = b"recovery-key";

/// The key prefix of the keepers that the newest recovery key names. The ID of a space follows. A
/// space that was created after the key has an empty list.
const NAMED: &[u8] = b"recovery-keepers/";

/// A recovery key, and the space that it recovers.
pub(crate) struct Recovering {
    key: RecoveryKey,
    pub(crate) space: SpaceId,
}

impl Recovering {
    /// Returns the name that the space had when the key was made. Keepers do not know the name.
    pub(crate) fn name(&self) -> Option<String> {
        let named = self.key.spaces.iter().find(|(id, _)| *id == self.space);
        named.map(|(_, name)| name.clone()).filter(|name| !name.is_empty())
    }

    pub(crate) fn may_ask(&self, peer: &NodeId) -> bool {
        self.key.keepers.iter().any(|(keeper, _)| keeper == peer)
    }

    /// Returns the message that proves to a keeper that this device has the key.
    pub(crate) fn claim(&self, cx: &Context, exporter: &[u8; 32]) -> Message {
        let key = &self.key.secret;
        let proof = RecoveryProof { key: key.node_id(), device: cx.me, exporter: *exporter };
        Message::Recover { space: self.space.into(), proof: Signed::sign(key, proof).bytes().to_vec().into() }
    }

    pub(crate) fn secret(&self) -> &SecretKey {
        &self.key.secret
    }
}

impl Node {
    /// Makes a key that brings back all spaces that this device manages.
    pub(crate) fn make_recovery_key(&mut self) -> Answer {
        let secret = SecretKey::from_bytes(self.cx.random());
        let id = secret.node_id();
        let managed = self.spaces.values().filter(|space| space.may_invite(&self.cx).is_ok());
        let managed: Vec<SpaceId> = managed.map(|space| space.id).collect();
        let keepers: BTreeSet<NodeId> = managed.iter().flat_map(|id| self.spaces[id].all_keepers()).collect();
        let addr = |keeper: NodeId| Some((keeper, self.peers.get(&keeper)?.addr));
        let keepers: Vec<_> = keepers.into_iter().filter_map(addr).collect();
        if keepers.is_empty() {
            return Err(Problem::new(
                ProblemCode::NotFound,
                "No connected machine keeps a space that this device manages, so there is nothing to recover from.",
                "Have one keep it first: `cosync invite --keeper`.",
            ));
        }
        let named: Vec<u8> = keepers.iter().flat_map(|(keeper, _)| *keeper.as_bytes()).collect();
        let mut spaces = Vec::new();
        for space in managed {
            let space = self.spaces.get_mut(&space).expect("it was listed");
            space.add_recovery_key(&mut self.cx, id)?;
            self.cx.store.put_local(&[NAMED, space.id.as_bytes()].concat(), &named);
            spaces.push((space.id, space.name.clone()));
        }
        self.cx.store.put_local(KEPT, id.as_bytes());
        let count = spaces.len() as u64;
        let key = RecoveryKey { secret, spaces, keepers, bootstrap: self.discovery.bootstrap_nodes() };
        Ok(Reply::RecoveryKey { spaces: count, key: key.to_string() })
    }

    /// Admits the newest recovery key to a new space.
    pub(crate) fn entrust_to_recovery_key(&mut self, id: SpaceId) {
        let key = self.cx.store.local(KEPT).and_then(|id| NodeId::from_bytes(&id.try_into().ok()?).ok());
        if let (Some(key), Some(space)) = (key, self.spaces.get_mut(&id)) {
            // If this fails, the space gets no recovery key until the user makes a new one.
            let _ = space.add_recovery_key(&mut self.cx, key);
            self.cx.store.put_local(&[NAMED, id.as_bytes()].concat(), &[]);
        }
    }

    /// Begins to bring a space back from its keepers.
    pub(crate) fn recover_space(
        &mut self,
        command: CommandId,
        key: &str,
        space: &str,
        folder: PathBuf,
        limit_s: Option<u64>,
    ) -> Option<Answer> {
        let hint = "Copy it again in full, as `cosync device recovery-key` printed it.";
        let key = match key.parse::<RecoveryKey>() {
            Ok(key) => key,
            Err(error) => {
                let what = format!("This is not a recovery key: {error}.");
                return Some(Err(Problem::new(ProblemCode::BadInvitation, what, hint)));
            }
        };
        let Some((id, _)) = key.spaces.iter().find(|(id, _)| id.to_string() == space) else {
            let what = "The key was not made for this space.";
            return Some(Err(Problem::new(
                ProblemCode::NotFound,
                what,
                "Leave the space out to bring back all.",
            )));
        };
        if let Some(problem) = self.overlap(&folder) {
            return Some(Err(problem));
        }
        let means = Means::Recovery(Box::new(Recovering { space: *id, key }));
        self.joins.push(Joining::new(command, means, Some((folder, Ours::default())), self.cx.now, limit_s));
        self.begin_join(command);
        None
    }

    /// Dials the keepers that a recovery key names.
    pub(crate) fn begin_recovery(&mut self, command: CommandId) {
        let Some(join) = self.joins.iter().find(|join| join.command == command) else { return };
        let Means::Recovery(recovering) = &join.means else { return };
        let (keepers, bootstrap) = (recovering.key.keepers.clone(), recovering.key.bootstrap.clone());
        let node = |(id, addr): (NodeId, std::net::SocketAddr)| cs_dht::Contact { id, addrs: vec![addr] };
        let nodes = keepers.iter().copied().chain(bootstrap).map(node).collect();
        self.discovery.bootstrap_from(&mut self.cx, nodes);
        for (keeper, addr) in keepers {
            self.candidate(keeper, vec![addr], Option::is_none);
        }
    }

    /// Handles a device that shows a recovery key. If the key manages the space, the device gets
    /// the control statements.
    pub(crate) fn on_recover(&mut self, peer: NodeId, id: SpaceId, proof: &[u8]) {
        let Some(Peer { exporter, session, .. }) = self.peers.get(&peer) else { return };
        let proof = Signed::<RecoveryProof>::from_bytes(proof).ok();
        let proof = proof.filter(|proof| proof.device == peer && proof.exporter == *exporter);
        let manages = |space: &&Space, key: &NodeId| {
            space.graph.rights(key, &BlindPath::root(), self.cx.unix_ms()).contains(Rights::MANAGE)
        };
        let space =
            self.spaces.get(&id).filter(|space| proof.is_some_and(|proof| manages(space, &proof.key)));
        let refusal = || vec![Message::Refused { why: Refusal::Unknown, has_other_purpose: None }];
        for message in space.map_or_else(refusal, |space| space.welcome("", &[])) {
            self.cx.send(*session, Lane::Control, &message);
        }
    }
}

impl Space {
    /// Returns the members that managers name as recovery keys.
    pub(crate) fn recovery_keys(&self) -> Vec<NodeId> {
        let named = self.graph.statements().filter_map(|statement| match &statement.action {
            Action::Extension { kind: RECOVERY_KEY, body }
                if self.managing_grant_of(&statement.author).is_ok() =>
            {
                NodeId::from_bytes(&body.as_slice().try_into().ok()?).ok()
            }
            _ => None,
        });
        named.collect()
    }

    /// Returns why nobody could read what keepers store if this device were lost.
    pub(crate) fn recovery_warning(&self, cx: &Context) -> Option<String> {
        let keepers = self.all_keepers();
        if keepers.is_empty() || self.keeps.is_some() || self.other_devices().next().is_some() {
            return None;
        }
        let names_one =
            |named: &[u8]| named.chunks(32).any(|id| keepers.iter().any(|it| it.as_bytes() == id));
        let why = match cx.store.local(&[NAMED, self.id.as_bytes()].concat()) {
            _ if self.recovery_keys().is_empty() => "there is no recovery key",
            Some(named) if named.is_empty() => "the recovery key is older than this space",
            Some(named) if !names_one(&named) => "the recovery key names none of them",
            _ => return None,
        };
        Some(format!(
            "Only this device can read what the keepers store: {why}. Run `cosync device recovery-key`, and \
             keep its output in another place."
        ))
    }

    fn add_recovery_key(&mut self, cx: &mut Context, key: NodeId) -> Result<(), Fault> {
        self.state(cx, Action::Extension { kind: RECOVERY_KEY, body: key.as_bytes().to_vec() })?;
        self.admit(cx, key, Access::Manage, Some(true), None)
    }

    /// Admits this device with a grant that a recovery key signs. The device gets all epoch keys
    /// that the recovery key has.
    ///
    /// # Errors
    /// [`Fault::Forbidden`] if the key no longer manages the space.
    pub(crate) fn let_in_by(&mut self, cx: &mut Context, key: &SecretKey) -> Result<(), Fault> {
        let mut keys = Keyring::default();
        for statement in self.graph.statements() {
            keys.take(key, self.id, &statement.action);
        }
        let grant = self.grant_of_manager(&key.node_id(), cx.me)?;
        self.state_by(cx, key, grant)?;
        for epoch in keys.boxes_for(cx, self.id, &[cx.me]) {
            self.state_by(cx, key, epoch)?;
        }
        Ok(())
    }
}
