//! Finds the readers that get the present versions instead of the history (NODE-165).

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::Action;
use cs_identity::{NodeId, Rights};

use crate::replica::members::Members;

/// The kind of extension statement that comes before the grant of such a reader. The body is its ID.
pub(crate) const GETS_PRESENT: u8 = 162;

/// The kind of extension statement that declares a space to be one for guests. It has no body.
pub(crate) const FOR_GUESTS: u8 = 163;

/// Returns the statement that marks the next grant to a device.
pub(crate) fn mark(holder: NodeId) -> Action {
    Action::Extension { kind: GETS_PRESENT, body: holder.as_bytes().to_vec() }
}

impl Members {
    /// Whether managers give a reader the keys of the present versions.
    pub(crate) fn gets_present(&self, who: &NodeId) -> bool {
        self.lists().with_present.contains(who)
    }

    pub(crate) fn has_readers_without_past(&self) -> bool {
        !self.lists().with_present.is_empty()
    }

    /// Returns the managers that have admitted such readers, each with when it last did, in Unix milliseconds.
    pub(crate) fn admissions_without_past(&self) -> BTreeMap<NodeId, u64> {
        if !self.has_readers_without_past() {
            return BTreeMap::new();
        }
        self.graph.extensions(GETS_PRESENT, Rights::MANAGE).map(|mark| (mark.author, mark.unix_ms)).collect()
    }

    /// Whether a manager has declared that the space is for guests.
    pub(crate) fn is_for_guests(&self) -> bool {
        let mut marks = self
            .graph
            .statements()
            .filter(|it| matches!(it.action, Action::Extension { kind: FOR_GUESTS, .. }));
        marks.any(|mark| self.ever_had(&mark.author, Rights::MANAGE))
    }

    /// Returns the devices that may have the key with which this one writes. A guest cannot begin an epoch without one
    /// that has left, so it waits for a manager.
    pub(crate) fn tolerated_readers(&self) -> Vec<NodeId> {
        let is_strict = self.outgoing().next().is_some()
            && self.managing_grant_of(&self.me).is_err()
            && self.is_for_guests();
        if is_strict { self.staying_readers() } else { self.readers() }
    }

    /// Returns the holders of the marked grants that no revocation names.
    pub(super) fn read_with_present(&self) -> BTreeSet<NodeId> {
        let (mut marks, mut grants) = (BTreeSet::new(), Vec::new());
        for statement in self.graph.statements() {
            match &statement.action {
                Action::Extension { kind: GETS_PRESENT, body } => {
                    _ = marks.insert((statement.author, &body[..]))
                }
                Action::Grant { holder, .. } if marks.remove(&(statement.author, &holder.as_bytes()[..])) => {
                    grants.push((statement.id(), statement.author, *holder));
                }
                Action::Cut { grant, .. } => grants.retain(|(id, ..)| id != grant),
                _ => {}
            }
        }
        grants.retain(|(_, author, _)| self.ever_had(author, Rights::MANAGE));
        grants.into_iter().map(|(.., holder)| holder).collect()
    }
}
