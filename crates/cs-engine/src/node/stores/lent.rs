//! Lends this device and its replica to a stand-in.

use std::time::Duration;

use cs_identity::control::Statement;
use cs_identity::{BlindPath, NodeId, OpId, Rights, Unverified};
use cs_keeper::stand_in::{Device, Id, Kind};
use cs_keeper::{Records, Segment};

use crate::backup::is_sound;
use crate::base::context::Context;
use crate::replica::Replica;

pub(super) struct Lent<'a> {
    pub(super) cx: &'a mut Context,
    /// `None` while a recovery reads the store.
    pub(super) replica: Option<&'a Replica>,
    pub(super) receiving_rate: Option<u64>,
}

impl Device for Lent<'_> {
    fn me(&self) -> NodeId {
        self.cx.me
    }

    fn now(&self) -> Duration {
        self.cx.now
    }

    fn unix_ms(&self) -> u64 {
        self.cx.unix_ms()
    }

    fn random(&mut self) -> [u8; 32] {
        self.cx.random()
    }

    fn records(&mut self) -> &mut dyn Records {
        &mut self.cx.store
    }

    fn receiving_rate(&self) -> Option<u64> {
        self.receiving_rate
    }

    fn history(&self) -> Vec<(Kind, Id)> {
        let Some(replica) = self.replica else { return Vec::new() };
        let statements = replica.members.graph.statements().map(|it| (Kind::Statement, *it.id().as_bytes()));
        let stored =
            self.cx.store.ids_under(&replica.id, &BlindPath::root()).into_iter().map(|id| *id.as_bytes());
        statements
            .chain(stored.filter(|id| self.has(id) == Some(true)).map(|id| (Kind::Operation, id)))
            .collect()
    }

    fn entry(&self, kind: Kind, id: &Id) -> Option<Vec<u8>> {
        let (replica, id) = (self.replica?, OpId::from_bytes(*id));
        match kind {
            Kind::Statement => Some(replica.members.graph.get(&id)?.bytes().to_vec()),
            _ if replica.prune_list.removed.contains(&id) => None,
            _ => Some(replica.stored_operation(self.cx, &id)?.bytes().to_vec()),
        }
    }

    fn identify(&self, kind: Kind, bytes: &[u8]) -> Option<Id> {
        if kind == Kind::Statement {
            return Some(*Unverified::<Statement>::from_bytes(bytes).ok()?.id().as_bytes());
        }
        let operation = self.cx.store.unverified(bytes)?;
        self.replica
            .is_none_or(|it| it.scope.wanted.covers(operation.value()))
            .then(|| *operation.id().as_bytes())
    }

    fn has(&self, id: &Id) -> Option<bool> {
        let Some(replica) = self.replica else { return Some(false) };
        let is_removed = replica.prune_list.removed.contains(&OpId::from_bytes(*id));
        (!is_removed).then(|| replica.control.contains(id) || replica.operations.contains(id))
    }

    fn misses(&self, id: &Id) -> bool {
        self.has(id) == Some(false)
            && self.replica.is_some_and(|it| !it.prune_list.may_be_gone(&OpId::from_bytes(*id)))
    }

    fn was_ever_writer(&self, member: &NodeId) -> bool {
        self.replica.is_some_and(|it| it.members.ever_had(member, Rights::WRITE))
    }

    fn manages(&self, member: &NodeId) -> bool {
        self.replica.is_some_and(|it| it.members.depth_of(member).is_some())
    }

    fn relies_on(&self, segment: &Segment) -> bool {
        self.replica.is_some_and(|it| is_sound(self.cx, &it.id, segment))
    }
}
