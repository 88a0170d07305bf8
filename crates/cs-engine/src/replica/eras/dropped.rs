//! Finds the stored operations that belong to another era (NODE-75).
//!
//! A device that follows a succession drops the statements that are concurrent to it. An operation
//! that names one of those can never be judged, so it is *dropped* too. It stays in the store, and is
//! in no list and no summary.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cs_identity::control::{ControlGraph, Verdict};
use cs_identity::{OpId, Signed};
use cs_store::Operation;

use crate::base::context::Context;

/// The key prefix of the statements that damage had taken before this device became the root. The space's ID follows.
const GIVEN_UP: &[u8] = b"given-up/";

/// The dropped operations, each with the last operations before it that are not dropped. Clones
/// share their memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dropped(Arc<BTreeMap<OpId, Vec<OpId>>>);

impl Dropped {
    /// Finds the operations that do not fit a graph. Reads all operations, unless the graph has all
    /// stored statements.
    pub(crate) fn find(cx: &Context, graph: &ControlGraph) -> Self {
        let stored = cx.store.statements(&graph.space()).into_iter().map(|it| it.id());
        let given_up = cx.store.local(&given_up_key(graph)).unwrap_or_default();
        let given_up = given_up.as_chunks().0.iter().map(|id| OpId::from_bytes(*id));
        let foreign: BTreeSet<OpId> = stored.chain(given_up).filter(|id| graph.get(id).is_none()).collect();
        let mut found = BTreeMap::new();
        let locations = if foreign.is_empty() { Vec::new() } else { cx.store.locations(&graph.space()) };
        for operation in locations.iter().filter_map(|at| cx.store.any_operation_at(at)) {
            let is_foreign = operation.control_heads.iter().any(|head| foreign.contains(head))
                || operation.deps.iter().chain(&operation.backlink).any(|id| found.contains_key(id));
            if is_foreign {
                found.insert(operation.id(), behind(&found, &operation.deps));
            }
        }
        Self(Arc::new(found))
    }

    /// Notes the statements that operations name, and that the graph of this device's own succession lacks. No later
    /// one can exist yet. So they are of another era, also if damage has taken them.
    pub(crate) fn give_up_lost(cx: &mut Context, graph: &ControlGraph) {
        let all =
            cx.store.locations(&graph.space()).into_iter().filter_map(|at| cx.store.any_operation_at(&at));
        let lost = BTreeSet::from_iter(
            all.flat_map(|it| it.control_heads.clone()).filter(|id| graph.get(id).is_none()),
        );
        if !lost.is_empty() {
            cx.store
                .put_local(&given_up_key(graph), &Vec::from_iter(lost.iter().flat_map(|id| *id.as_bytes())));
        }
    }

    pub(crate) fn contains(&self, id: &OpId) -> bool {
        self.0.contains_key(id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&OpId, &Vec<OpId>)> {
        self.0.iter()
    }

    /// Replaces each dropped operation by those before it.
    pub(crate) fn behind(&self, ids: Vec<OpId>) -> Vec<OpId> {
        if ids.iter().any(|id| self.contains(id)) { behind(&self.0, &ids) } else { ids }
    }

    /// Returns the operations that count in `before`, and not in `after`, in the order of the store.
    /// `self` must be what `after` drops.
    pub(crate) fn lost<'a>(
        &'a self,
        cx: &'a Context,
        before: &'a ControlGraph,
        after: &'a ControlGraph,
    ) -> impl Iterator<Item = Signed<Operation>> {
        let all = cx.store.locations(&after.space()).into_iter().filter_map(|at| cx.store.operation_at(&at));
        all.filter(|operation| {
            let facts = operation.facts(operation.id());
            let counts = |graph: &ControlGraph| graph.verdict(&facts) == Verdict::Valid;
            // An own edit may have stopped counting only because a thief revoked this device.
            let is_dropped = self.contains(&facts.id);
            (is_dropped || !counts(after)) && (counts(before) || is_dropped && facts.author == cx.me)
        })
    }
}

fn given_up_key(graph: &ControlGraph) -> Vec<u8> {
    [GIVEN_UP, graph.space().as_bytes()].concat()
}

fn behind(dropped: &BTreeMap<OpId, Vec<OpId>>, ids: &[OpId]) -> Vec<OpId> {
    let each = ids.iter().flat_map(|id| dropped.get(id).map_or(std::slice::from_ref(id), Vec::as_slice));
    each.copied().collect::<BTreeSet<OpId>>().into_iter().collect()
}
