//! Judges the operations of one author in one document together, to find forks.

use alloc::collections::{BTreeMap, BTreeSet};
use core::cell::RefCell;

use super::action::{DocumentId, Mark};
use super::graph::ControlGraph;
use super::verdict::{OpFacts, Reason, Verdict};
use crate::id::OpId;
use crate::node_id::NodeId;

/// All known operations of one author in one document (rule ID-15). Together they show whether the
/// log forks, or whether its claimed times or control pasts go backwards.
///
/// The log is numbered from 0 without gaps, and each operation names the one before. Two IDs with
/// the same number are a fork, even if one of the IDs is known only from a backlink. The *control
/// past* of an operation is the statements that its heads lead to. The control past must contain
/// the operation's grant, or the genesis if the author is the root.
///
/// From the first fork or step backwards on, operations do not count. There are two exceptions. An
/// operation counts if another writer endorsed it. It also counts if a cut of its grant marks it,
/// or marks a later operation on the same branch.
///
/// As long as [`AuthorLog::is_linear`] is true, [`ControlGraph::verdict`] is enough. A log belongs
/// to one document, so a replica with only some documents reaches the same verdicts on those
/// documents.
#[derive(Clone, Debug, Default)]
pub struct AuthorLog<'a> {
    operations: BTreeMap<OpId, &'a OpFacts>,
    /// The IDs known for each sequence number, from operations and from backlinks.
    names: BTreeMap<u64, BTreeSet<OpId>>,
}

impl<'a> AuthorLog<'a> {
    /// Takes the operations of one author in one document, in any order. Duplicates are allowed.
    pub fn new(operations: impl IntoIterator<Item = &'a OpFacts>) -> Self {
        let mut log = Self::default();
        for op in operations {
            log.operations.insert(op.id, op);
            log.names.entry(op.seq).or_default().insert(op.id);
            if let (Some(backlink), Some(before)) = (op.backlink, op.seq.checked_sub(1)) {
                log.names.entry(before).or_default().insert(backlink);
            }
        }
        log
    }

    /// Sorts operations into logs by author and document.
    pub fn split(operations: &'a [OpFacts]) -> BTreeMap<(NodeId, DocumentId), Self> {
        let mut logs: BTreeMap<(NodeId, DocumentId), alloc::vec::Vec<&'a OpFacts>> = BTreeMap::new();
        for op in operations {
            logs.entry((op.author, op.document)).or_default().push(op);
        }
        logs.into_iter().map(|(key, operations)| (key, Self::new(operations))).collect()
    }

    /// Whether each sequence number has at most one known ID.
    pub fn is_linear(&self) -> bool {
        self.names.values().all(|names| names.len() < 2)
    }

    /// Judges each operation. Costs a verdict and a few look-ups for each.
    pub fn verdicts(&self, graph: &ControlGraph) -> BTreeMap<OpId, Verdict> {
        let fault = self.fault(graph);
        // Each mark's branch is walked once.
        let branches: RefCell<BTreeMap<Mark, BTreeMap<u64, OpId>>> = RefCell::default();
        let branch = |mark: &Mark, seq: u64| {
            branches.borrow_mut().entry(*mark).or_insert_with(|| self.branch(mark)).get(&seq).copied()
        };
        let judge = |op: &OpFacts| {
            let verdict = graph.standing().verdict(op, &branch);
            let frozen = fault.filter(|(seq, _)| *seq <= op.seq);
            match (verdict, frozen) {
                (Verdict::Valid, Some((_, reason)))
                    if !graph.standing().is_sealed(op, &branch) && !graph.standing().is_adopted(op) =>
                {
                    Verdict::Quarantined(reason)
                }
                (verdict, _) => verdict,
            }
        };
        self.operations.iter().map(|(id, op)| (*id, judge(op))).collect()
    }

    /// The first sequence number at which the log forks or goes backwards, with the reason. If both
    /// happen at one number, the reason is the fork.
    pub fn fault(&self, graph: &ControlGraph) -> Option<(u64, Reason)> {
        let forks =
            self.names.iter().find(|(_, names)| names.len() > 1).map(|(seq, _)| (*seq, Reason::Forked));
        let breaks = self.operations.values().filter(|op| self.is_broken(op, graph)).map(|op| op.seq).min();
        forks.into_iter().chain(breaks.map(|seq| (seq, Reason::Backwards))).min_by_key(|(seq, _)| *seq)
    }

    fn is_broken(&self, op: &OpFacts, graph: &ControlGraph) -> bool {
        let Some(backlink) = &op.backlink else { return op.seq > 0 };
        let previous = self.operations.get(backlink);
        op.seq == 0 || previous.is_some_and(|previous| matches!(graph.continues(previous, op), Some(Err(_))))
    }

    /// The IDs on the branch that leads to `mark`, by sequence number, as far back as the backlinks
    /// are known.
    fn branch(&self, mark: &Mark) -> BTreeMap<u64, OpId> {
        let mut branch = BTreeMap::from([(mark.seq, mark.id)]);
        let (mut seq, mut id) = (mark.seq, mark.id);
        while let Some(op) = self.operations.get(&id).filter(|op| op.seq == seq) {
            let (Some(before), Some(backlink)) = (seq.checked_sub(1), op.backlink) else { break };
            (seq, id) = (before, backlink);
            branch.insert(seq, id);
        }
        branch
    }
}
