//! The logs of authors, and which of them forked (NODE-13).
//!
//! A log is all operations of one key in one document. Each operation names the one before it, so a
//! log should grow in one line. If it does not, two machines use the key, or one was restored to an
//! older state. Such a log is *odd*. To decide whether one of its operations counts, the whole log
//! must be read, since only the part before the fork counts by itself. For all other logs, each
//! operation is judged alone, which is much cheaper.
//!
//! A forked log is frozen in its document: no operation after the fork counts by itself. `doctor`
//! and `who` name the device.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{AuthorLog, ControlGraph, DocumentId, Mark, OpFacts, Reason, Verdict};
use cs_identity::{NodeId, OpId, Signed};
use cs_store::Operation;
use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

use crate::base::cache::{Cached, SavedId, restored_id, saved_id};
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;

type Key = (NodeId, DocumentId);

/// The last operation of each log, and which logs are odd.
#[derive(Debug, Default)]
pub(crate) struct Logs {
    /// By the first byte of the document, and by author.
    pub(super) ends: BTreeMap<u8, Cached<BTreeMap<SavedId, Ends>>>,
    /// Logs that must be judged as a whole: forked, restored from a backup, or with a gap that disk
    /// damage left.
    pub(super) odd: BTreeSet<Key>,
}

/// The last operation of one author in each document.
#[derive(Debug, Default, Encode, Decode)]
pub(super) struct Ends {
    /// For logs of at most [`SHORT`] operations, only the last number. Most files have such a log,
    /// and the store finds the rest quickly. Sorted, since a map would take twice the memory.
    #[n(0)]
    short: Vec<(ByteArray<16>, u8)>,
    #[n(1)]
    long: BTreeMap<ByteArray<16>, (u64, SavedId)>,
}

/// A log with more operations than this is long: [`Ends`] keeps its whole mark.
const SHORT: u64 = 4;

impl Ends {
    fn find_short(&self, document: &ByteArray<16>) -> Result<usize, usize> {
        self.short.binary_search_by(|(other, _)| other.cmp(document))
    }

    fn last_seq(&self, document: &ByteArray<16>) -> Option<u64> {
        let short = || Some(self.short[self.find_short(document).ok()?].1.into());
        self.long.get(document).map(|(seq, _)| *seq).or_else(short)
    }

    fn note(&mut self, document: ByteArray<16>, Mark { seq, id }: Mark) {
        let mark = (seq, saved_id(&id));
        match (self.find_short(&document), self.long.get_mut(&document)) {
            (_, Some(end)) => *end = mark.max(*end),
            (Ok(at), None) if seq < SHORT => self.short[at].1 = self.short[at].1.max(seq as u8),
            (Err(at), None) if seq < SHORT => {
                if self.short.len() == self.short.capacity() {
                    self.short.reserve_exact(1 + self.short.len() / 8);
                }
                self.short.insert(at, (document, seq as u8));
            }
            (found, None) => {
                found.into_iter().for_each(|at| _ = self.short.remove(at));
                self.long.insert(document, mark);
            }
        }
    }
}

impl Logs {
    pub(crate) fn is_odd_log(&self, author: NodeId, document: DocumentId) -> bool {
        self.odd.contains(&(author, document))
    }

    /// Returns the documents that have an odd log.
    pub(crate) fn odd_documents(&self) -> BTreeSet<DocumentId> {
        self.odd.iter().map(|(_, document)| *document).collect()
    }

    /// Whether an operation belongs to an odd log.
    pub(crate) fn is_odd(&self, op: &OpFacts) -> bool {
        self.odd.contains(&(op.author, op.document))
    }

    /// Notes an operation, which `may_begin` its log or not. Returns `true` if this makes the log
    /// odd.
    fn note(
        &mut self,
        graph: &ControlGraph,
        previous: Option<&OpFacts>,
        op: &OpFacts,
        may_begin: bool,
    ) -> bool {
        let key = (op.author, op.document);
        let ends = self.ends.entry(op.document[0]).or_default().edit();
        let ends = ends.entry((*op.author.as_bytes()).into()).or_default();
        let last_seq = ends.last_seq(&op.document.into());
        ends.note(op.document.into(), Mark { seq: op.seq, id: op.id });
        let is_next = match (last_seq, previous) {
            (None, None) => may_begin,
            // A log that is not odd has one operation with each number.
            (Some(last_seq), Some(previous)) => {
                last_seq == previous.seq && !matches!(graph.continues(previous, op), Some(Err(_)))
            }
            _ => false,
        };
        !is_next && self.odd.insert(key)
    }
}

impl Replica {
    /// Returns the last operation of an author in a document.
    ///
    /// # Errors
    /// [`Fault::Disk`] if the store cannot be read. The log must not look empty then.
    pub(crate) fn log_end(
        &self,
        cx: &Context,
        author: NodeId,
        document: DocumentId,
    ) -> Result<Option<Mark>, Fault> {
        self.log_end_near(cx, (author, document), &[])
    }

    /// The same as [`Self::log_end`]. If one of the `likely` operations is the end, no other is read.
    pub(crate) fn log_end_near(
        &self,
        cx: &Context,
        (author, document): Key,
        likely: &[OpId],
    ) -> Result<Option<Mark>, Fault> {
        let ends =
            self.logs.ends.get(&document[0]).and_then(|it| it.get().get(&SavedId::from(*author.as_bytes())));
        let Some(ends) = ends else { return Ok(None) };
        if ends.find_short(&document.into()).is_err() {
            return Ok(ends
                .long
                .get(&ByteArray::from(document))
                .map(|&(seq, id)| Mark { seq, id: restored_id(id) }));
        }
        let is_end = |op: &Signed<Operation>| {
            (op.author, op.document, Some(op.seq)) == (author, document, ends.last_seq(&document.into()))
                && !self.logs.is_odd_log(author, document)
                && self.operations.contains(op.id().as_bytes())
        };
        if let Some(end) = likely.iter().filter_map(|id| self.stored_operation(cx, id)).find(is_end) {
            return Ok(Some(Mark { seq: end.seq, id: end.id() }));
        }
        let log = self.log(cx, (author, document)).into_iter();
        let known = log.filter(|op| self.operations.contains(op.id.as_bytes()));
        known.map(|op| Mark { seq: op.seq, id: op.id }).max().ok_or(Fault::Disk).map(Some)
    }

    /// Returns the last operation of an author in each document, ascending by document. `None` if
    /// the store cannot be read.
    pub(crate) fn log_ends(&self, cx: &Context, author: NodeId) -> Option<Vec<(DocumentId, Mark)>> {
        let ends = self.logs.ends.values().filter_map(|it| it.get().get(&SavedId::from(*author.as_bytes())));
        let documents: BTreeSet<&DocumentId> = ends
            .flat_map(|it| it.short.iter().map(|(document, _)| document).chain(it.long.keys()))
            .map(|it| &**it)
            .collect();
        let end = |document: &DocumentId| Some((*document, self.log_end(cx, author, *document).ok()??));
        documents.into_iter().map(end).collect()
    }

    /// Notes an operation in its author's log. `previous` is the one that its backlink names, which
    /// must have been noted before. Returns `true` if this makes the log odd.
    pub(crate) fn note_in_log(&mut self, previous: Option<&OpFacts>, op: &OpFacts) -> bool {
        let may_begin = op.backlink.map_or(op.seq == 0, |id| self.prune_list.may_be_gone(&id));
        self.logs.note(&self.members.graph, previous, op, may_begin)
    }

    pub(crate) fn odd_documents(&self) -> BTreeSet<DocumentId> {
        self.logs.odd_documents()
    }

    /// Judges an operation without the rest of its log.
    pub(crate) fn verdict(&self, op: &OpFacts) -> Verdict {
        self.unless_first(&op.id, self.members.graph.verdict(op))
    }

    /// Whether only a fork keeps an operation from counting.
    pub(crate) fn is_frozen(&self, operation: &Signed<Operation>, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Quarantined(Reason::Forked) => true,
            Verdict::Quarantined(Reason::ChainVoid) => {
                // An older node revokes a device without its spare keys.
                let device = self.members.device_of(&operation.author);
                (device == operation.author || self.members.is_member(&device))
                    && self.members.graph.is_void_by_fork(&operation.facts(operation.id()))
            }
            _ => false,
        }
    }

    /// Lets the first version of a shortened history count, whatever became of its author.
    fn unless_first(&self, id: &OpId, verdict: Verdict) -> Verdict {
        match verdict {
            Verdict::Quarantined(reason) if !reason.is_final() && self.is_first_left(id) => Verdict::Valid,
            _ => verdict,
        }
    }

    /// Judges an operation. If its log is odd, `odd` must have the verdicts on that log.
    pub(crate) fn judge(&self, odd: &BTreeMap<OpId, Verdict>, operation: &Signed<Operation>) -> Verdict {
        let id = operation.id();
        odd.get(&id).copied().unwrap_or_else(|| self.verdict(&operation.facts(id)))
    }

    /// Judges operations of one document. Each odd log is read once.
    pub(crate) fn verdicts(&self, cx: &Context, operations: &[Signed<Operation>]) -> BTreeMap<OpId, Verdict> {
        let keys: BTreeSet<Key> =
            operations.iter().map(|operation| (operation.author, operation.document)).collect();
        let odd = keys.intersection(&self.logs.odd).flat_map(|key| self.verdicts_in(cx, *key)).collect();
        operations.iter().map(|operation| (operation.id(), self.judge(&odd, operation))).collect()
    }

    /// Returns the verdicts on all operations in odd logs.
    pub(crate) fn odd_verdicts(&self, cx: &Context) -> BTreeMap<OpId, Verdict> {
        self.logs.odd.iter().flat_map(|key| self.verdicts_in(cx, *key)).collect()
    }

    fn verdicts_in(&self, cx: &Context, key: Key) -> BTreeMap<OpId, Verdict> {
        let log = self.log(cx, key);
        let mut verdicts = AuthorLog::new(&log).verdicts(&self.members.graph);
        if !self.members.is_member(&key.0) {
            // A revocation covers the lower numbers of a log. If that part was removed, the revoked
            // author could sign new operations with these numbers, and no fork would show.
            let is_gone =
                |id: OpId| self.prune_list.may_be_gone(&id) && !self.operations.contains(id.as_bytes());
            let is_cut = |op: &&OpFacts| op.backlink.is_some_and(is_gone);
            let first = log.iter().filter(is_cut).filter(|op| verdicts[&op.id] == Verdict::Valid);
            let first = first.map(|op| op.seq).max().unwrap_or(0);
            let forged = log.iter().filter(|op| op.seq < first);
            verdicts.extend(forged.map(|op| (op.id, Verdict::Quarantined(Reason::Revoked))));
        }
        verdicts.into_iter().map(|(id, verdict)| (id, self.unless_first(&id, verdict))).collect()
    }

    fn log(&self, cx: &Context, (author, document): Key) -> Vec<OpFacts> {
        let operations = cx.store.document(&self.id, &document).into_iter().filter(|o| o.author == author);
        operations.map(|operation| operation.facts(operation.id())).collect()
    }

    /// Returns the devices whose operations or statements forked. The reason is a stolen key, a
    /// copied disk, or a restored backup.
    pub(crate) fn forked(&self, cx: &Context) -> BTreeSet<NodeId> {
        let is_forked =
            |key: &&Key| AuthorLog::new(&self.log(cx, **key)).fault(&self.members.graph).is_some();
        let writers = self.logs.odd.iter().filter(is_forked).map(|(author, _)| *author);
        writers
            .chain(self.members.graph.forks().map(|(author, _)| author))
            .map(|key| self.members.device_of(&key))
            .collect()
    }
}

/// Shown for a device whose log forked.
pub(crate) const FORKED: &str =
    "Its key signed two histories: it was copied or stolen, or a backup was put back.";

/// The newest operations of a space, with their clocks.
#[derive(Default)]
pub(crate) struct Recent(pub(super) BTreeSet<(u64, OpId)>);

impl Recent {
    const MOST: usize = 256;

    pub(crate) fn note(&mut self, operation: &Signed<Operation>) {
        self.0.insert((operation.clock, operation.id()));
        if self.0.len() > Self::MOST {
            self.0.pop_first();
        }
    }

    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &OpId> {
        self.0.iter().rev().map(|(_, id)| id)
    }

    /// Returns the highest clock of all operations.
    pub(crate) fn newest(&self) -> u64 {
        self.0.last().map_or(0, |(clock, _)| *clock)
    }
}
