//! The old versions that managers have listed, and what becomes of each (NODE-44).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cs_identity::control::{Action, ControlGraph};
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::wire::{Fate, Listed, SHORTENING};

use crate::base::context::Context;
use crate::replica::Replica;
use crate::replica::eras::shut_out;
use crate::replica::members::Members;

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
pub(crate) struct PruneList {
    first: Versions,
    log_ends: Versions,
    pub(crate) removed: Versions,
    /// The same for lists that are void, since their author forked or was revoked. Members may have
    /// deleted versions before they knew that. So nobody removes these, and nobody waits for them.
    void_log_ends: Versions,
    void_removed: Versions,
}

/// The statements that have lists, each with whether it counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Lists(Vec<(OpId, bool)>);

impl Lists {
    /// Finds the lists in a control graph, without decoding them. Only issuers (NODE-28) and
    /// managers can make them. They are the keys whose grants all allow further grants.
    pub(crate) fn of(members: &Members) -> Self {
        let graph = &members.graph;
        let is_issuer = |key: &NodeId| {
            let grants = graph.statements().filter_map(|statement| statement.action.as_grant());
            grants.filter(|grant| grant.holder == *key).map(|grant| grant.depth).min() > Some(0)
        };
        // A thief may have made any list of a device that a succession has shut out (NODE-75).
        let lost: BTreeSet<&NodeId> = shut_out(graph).filter(|who| !members.is_member(who)).collect();
        let valid = graph.extensions(SHORTENING, Rights::WRITE);
        let counting: BTreeSet<OpId> =
            valid.filter(|it| !lost.contains(&members.device_of(&it.author))).map(|it| it.id()).collect();
        let mut issuers = BTreeMap::new();
        let lists = graph.statements().filter(|statement| {
            matches!(statement.action, Action::Extension { kind: SHORTENING, .. })
                && *issuers.entry(statement.author).or_insert_with_key(is_issuer)
        });
        Self(lists.map(|list| (list.id(), counting.contains(&list.id()))).collect())
    }
}

impl PruneList {
    /// Decodes and sorts the lists, which takes long if there are many.
    pub(crate) fn new(graph: &ControlGraph, lists: &Lists) -> Self {
        let (mut valid, mut void) = (Vec::new(), Vec::new());
        for (id, counts) in &lists.0 {
            let list = graph.get(id).and_then(|statement| Listed::in_action(&statement.action));
            if *counts { &mut valid } else { &mut void }.extend(list.unwrap_or_default());
        }
        Self {
            first: Versions::of(&valid, Fate::First),
            log_ends: Versions::of(&valid, Fate::LogEnd),
            removed: Versions::of(&valid, Fate::Removed),
            void_log_ends: Versions::of(&void, Fate::LogEnd),
            void_removed: Versions::of(&void, Fate::Removed),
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

    /// Whether a void list says that a version was replaced.
    pub(crate) fn is_said_replaced(&self, id: &OpId) -> bool {
        self.void_removed.contains(id) || self.void_log_ends.contains(id)
    }

    /// Whether it is possible that no member has a version any more.
    pub(crate) fn may_be_gone(&self, id: &OpId) -> bool {
        self.removed.contains(id) || self.void_removed.contains(id)
    }

    /// Returns how many versions may be gone.
    pub(crate) fn gone(&self) -> usize {
        self.removed.0.len() + self.void_removed.0.len()
    }
}

/// The shortest retention time. Folders keep the content of old versions this long.
pub(crate) const LEAST_DAYS: u32 = 30;

pub(crate) const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Whether an old version in the folder was removed from the history, and is about to be deleted.
pub(crate) fn is_expired(cx: &Context, replica: &Replica, id: &OpId, kept_unix_ms: u64) -> bool {
    let age = Duration::from_millis(cx.unix_ms().saturating_sub(kept_unix_ms));
    replica.prune_list.removed.contains(id) && age >= DAY * LEAST_DAYS
}
