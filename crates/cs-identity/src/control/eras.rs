//! Lets a graph follow a succession, which replaces its root (rule ID-40).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::action::Action;
use super::buffer::Buffer;
use super::graph::ControlGraph;
use super::history::Candidate;
use super::statement::{Draft, MAX_HEADS, Statement};
use crate::id::{OpId, SpaceId};
use crate::node_id::NodeId;
use crate::signed::Signed;

impl ControlGraph {
    /// Builds the graph that follows a succession, and all successions in its past. With `None`, it
    /// follows none. The statements should be in causal order. Those of other eras are left out, and
    /// so are invalid ones.
    ///
    /// Anybody can sign a succession, so follow one only if the user wants that. If a statement in
    /// its past is missing or invalid, [`Self::succession`] of the result is not the wanted one.
    pub fn in_era(space: SpaceId, succession: Option<OpId>, statements: Vec<Signed<Statement>>) -> Self {
        let past = past_of(succession, &statements);
        let (before, after): (Vec<_>, Vec<_>) =
            statements.into_iter().partition(|it| past.contains(&it.id()));
        let (mut graph, mut due) = (Self::new(space), Vec::new());
        for statement in before {
            match statement.action {
                Action::Succeed { .. } => due.push(statement),
                _ => _ = graph.insert(statement),
            }
            if let Some(next) = due.pop_if(|next| next.heads.iter().all(|head| graph.get(head).is_some())) {
                graph.begin_era(next);
            }
        }
        after.into_iter().for_each(|statement| _ = graph.insert(statement));
        if succession.is_some() {
            // These build on statements that were left out. No peer of this era has those.
            graph.early = Buffer::default();
        }
        graph
    }

    /// The succession that began the present era. `None` in the first era.
    pub fn succession(&self) -> Option<&Signed<Statement>> {
        self.eras().skip(1).last()
    }

    /// The genesis and all successions, the oldest first. Their authors are the roots.
    pub fn eras(&self) -> impl Iterator<Item = &Signed<Statement>> {
        self.standing.history.eras().map(|era| self.standing.history.statement(era))
    }

    /// Whether all statements that belong to the last succession are here.
    pub fn is_succession_complete(&self) -> bool {
        let history = &self.standing.history;
        self.succession().is_none_or(|first| {
            let last = history.last_of(&first.author).map_or(0, |at| history.statement(at).seq);
            matches!(first.action, Action::Succeed { parts, .. } if parts <= last)
        })
    }

    /// The number of statements in the present era. [`super::MAX_STATEMENTS`] limits it.
    pub fn len_of_era(&self) -> usize {
        self.len() - self.standing.history.era()
    }

    /// The statements of the present era, in the order of acceptance.
    pub fn statements_of_era(&self) -> impl Iterator<Item = &Signed<Statement>> {
        self.statements().skip(self.standing.history.era())
    }

    /// Drafts a succession that builds on this graph. If there are more than [`MAX_HEADS`] heads, it
    /// names those with the largest pasts.
    pub fn succession_draft(&self, without: Vec<NodeId>, parts: u64, unix_ms: u64) -> Draft {
        let (history, mut heads) = (&self.standing.history, self.heads());
        heads.sort_by_cached_key(|head| Reverse(history.find(head).map(|at| history.entry(at).past.size())));
        heads.truncate(MAX_HEADS);
        let action = Action::Succeed { without, parts };
        Draft { space: Some(self.space()), seq: 0, backlink: None, heads, unix_ms, action }
    }

    /// The grants that would give rights if no log had forked (rule ID-14). A new root can give
    /// these rights again.
    pub fn grants_void_by_fork(&self) -> impl Iterator<Item = &Signed<Statement>> {
        let void = self.standing.grants.keys().filter(|at| self.standing.is_grant_void_by_fork(**at));
        void.map(|at| self.standing.history.statement(*at))
    }

    /// Whether a statement continues the present era. Everything that it names must be here.
    pub(super) fn is_of_present_era(&self, statement: &Statement) -> bool {
        let history = &self.standing.history;
        let is_present = |id: &OpId| history.find(id).is_some_and(|at| at >= history.era());
        match &statement.backlink {
            _ if matches!(statement.action, Action::Succeed { .. }) => false,
            Some(backlink) => is_present(backlink),
            None => history.era() == 0 || statement.heads.iter().any(is_present),
        }
    }

    /// Accepts a succession, if its past is exactly this graph.
    fn begin_era(&mut self, statement: Signed<Statement>) {
        let past = self.standing.history.past_of(statement.heads.iter()).unwrap_or_default();
        if statement.space == Some(self.space()) && statement.seq == 0 && past.size() == self.len() as u64 {
            let id = statement.id();
            self.standing.history.begin_era();
            self.standing.push(Candidate { statement, past });
            self.admit_waiting(id);
        }
    }
}

/// Returns the IDs of a statement and of all that it builds on.
fn past_of(last: Option<OpId>, statements: &[Signed<Statement>]) -> BTreeSet<OpId> {
    let by_id: BTreeMap<OpId, &Statement> = statements.iter().map(|it| (it.id(), it.value())).collect();
    let (mut past, mut open) = (BTreeSet::new(), Vec::from_iter(last));
    while let Some(id) = open.pop() {
        if let Some(statement) = by_id.get(&id).filter(|_| past.insert(id)) {
            open.extend(statement.heads.iter().chain(&statement.backlink));
        }
    }
    past
}
