//! The old versions that managers have listed, and what becomes of each (NODE-44).

use std::sync::Arc;

use cs_identity::control::ControlGraph;
use cs_identity::{NodeId, OpId};

use crate::wire::{Fate, Listed, SHORTENING};

/// A set of versions, with 8 bytes for each. Clones share their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions(Arc<[u64]>);

impl Versions {
    fn of(list: &[Listed], fate: Fate) -> Self {
        let mut versions: Vec<u64> = list.iter().filter(|it| it.fate == fate).map(|it| it.version).collect();
        versions.sort_unstable();
        versions.dedup();
        Self(versions.into())
    }

    pub(crate) fn contains(&self, id: &OpId) -> bool {
        !self.0.is_empty() && self.0.binary_search(&Listed::short(id)).is_ok()
    }
}

/// All lists of a space together.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Fates {
    first: Versions,
    log_ends: Versions,
    pub(crate) removed: Versions,
    /// Versions that a list removed, which no longer counts since its manager was revoked. Members
    /// may have deleted them before they knew that. So nobody removes them, or waits for them.
    uncertain: Versions,
}

impl Fates {
    /// Reads the lists in a control graph. `was_manager` says whether a device ever had that right.
    pub(crate) fn new(graph: &ControlGraph, was_manager: impl Fn(&NodeId) -> bool) -> Self {
        let counting: Vec<OpId> = graph.extensions_of_managers(SHORTENING).map(|it| it.id()).collect();
        let (mut valid, mut void) = (Vec::new(), Vec::new());
        for statement in graph.statements() {
            match Listed::in_action(&statement.action) {
                Some(list) if counting.contains(&statement.id()) => valid.extend(list),
                Some(list) if was_manager(&statement.author) => void.extend(list),
                _ => {}
            }
        }
        Self {
            first: Versions::of(&valid, Fate::First),
            log_ends: Versions::of(&valid, Fate::LogEnd),
            removed: Versions::of(&valid, Fate::Removed),
            uncertain: Versions::of(&void, Fate::Removed),
        }
    }

    pub(crate) fn of(&self, id: &OpId) -> Option<Fate> {
        let all =
            [(&self.removed, Fate::Removed), (&self.log_ends, Fate::LogEnd), (&self.first, Fate::First)];
        all.into_iter().find(|(versions, _)| versions.contains(id)).map(|(_, fate)| fate)
    }

    /// Whether a version was replaced, although the version that replaced it may be gone.
    pub(crate) fn is_replaced(&self, id: &OpId) -> bool {
        self.of(id) > Some(Fate::First)
    }

    /// Whether it is possible that no member has a version any more.
    pub(crate) fn may_be_gone(&self, id: &OpId) -> bool {
        self.removed.contains(id) || self.uncertain.contains(id)
    }

    /// Returns how many versions may be gone.
    pub(crate) fn gone(&self) -> usize {
        self.removed.0.len() + self.uncertain.0.len()
    }
}
