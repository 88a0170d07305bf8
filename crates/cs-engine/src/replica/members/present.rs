//! Finds the readers that get the present versions instead of the history (NODE-165).

use std::collections::BTreeSet;

use cs_identity::control::Action;
use cs_identity::{NodeId, Rights};

use crate::replica::members::Members;

/// The kind of extension statement that comes before the grant of such a reader. The body is its ID.
pub(crate) const GETS_PRESENT: u8 = 162;

/// Returns the statement that marks the next grant to a device.
pub(crate) fn mark(holder: NodeId) -> Action {
    Action::Extension { kind: GETS_PRESENT, body: holder.as_bytes().to_vec() }
}

impl Members {
    /// Whether managers give a reader the keys of the present versions.
    pub(crate) fn gets_present(&self, who: &NodeId) -> bool {
        self.lists().with_present.contains(who)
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
