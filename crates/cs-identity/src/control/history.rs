//! The statements of a space as a graph: what each author had seen, and which logs fork.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::statement::Statement;
use crate::id::OpId;
use crate::node_id::NodeId;
use crate::signed::Signed;

/// A statement's number in order of acceptance. It differs between replicas, so no shared result
/// may depend on it.
pub(crate) type At = usize;

/// The first statement of an era: the genesis or a succession. All statements of an era are accepted
/// before those of the next one.
pub(crate) type Era = At;

/// The past of a statement: every statement that it builds on, directly or indirectly.
///
/// A *lane* is an unforked part of one author's log. The past stores how many statements of each
/// lane it contains. So it takes 8 bytes for each author, not one bit for each statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Past(Vec<(u32, u32)>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    lane: u32,
    index: u32,
}

impl Past {
    pub(crate) fn contains(&self, position: Position) -> bool {
        self.count(position.lane) > position.index
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|&(lane, count)| self.count(lane) >= count)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The number of statements in the past. A statement has a larger past than any statement that
    /// it builds on.
    pub(crate) fn size(&self) -> u64 {
        self.0.iter().map(|&(_, count)| u64::from(count)).sum()
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for &(lane, count) in &other.0 {
            self.raise(lane, count);
        }
    }

    fn count(&self, lane: u32) -> u32 {
        self.0.binary_search_by_key(&lane, |&(lane, _)| lane).map_or(0, |found| self.0[found].1)
    }

    fn raise(&mut self, lane: u32, count: u32) {
        match self.0.binary_search_by_key(&lane, |&(lane, _)| lane) {
            Ok(found) => self.0[found].1 = self.0[found].1.max(count),
            Err(gap) => self.0.insert(gap, (lane, count)),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) statement: Signed<Statement>,
    pub(crate) position: Position,
    /// The statement's past, and the statement itself.
    pub(crate) past: Past,
}

/// A statement that is not accepted yet, and whose past is complete.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) statement: Signed<Statement>,
    /// The statement's past, without the statement itself.
    pub(crate) past: Past,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    entries: Vec<Entry>,
    by_id: BTreeMap<OpId, At>,
    /// The number of statements in each lane.
    lanes: Vec<u32>,
    /// The statements of each author in each era by sequence number; more than one where the log
    /// forks.
    logs: BTreeMap<(NodeId, Era), Log>,
    /// The successions, ascending.
    successions: Vec<Era>,
    heads: BTreeSet<OpId>,
    past_entries: usize,
}

#[derive(Clone, Debug, Default)]
struct Log {
    by_seq: BTreeMap<u64, Vec<At>>,
    forks: BTreeSet<u64>,
}

/// The statements that a decision takes into account.
#[derive(Clone, Copy, Debug)]
pub(crate) enum View<'a> {
    All,
    Past(&'a Past),
}

impl View<'_> {
    pub(crate) fn contains(self, position: Position) -> bool {
        match self {
            Self::All => true,
            Self::Past(past) => past.contains(position),
        }
    }
}

impl History {
    pub(crate) fn find(&self, id: &OpId) -> Option<At> {
        self.by_id.get(id).copied()
    }

    pub(crate) fn entry(&self, at: At) -> &Entry {
        &self.entries[at]
    }

    pub(crate) fn statement(&self, at: At) -> &Signed<Statement> {
        &self.entries[at].statement
    }

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn heads(&self) -> impl Iterator<Item = &OpId> {
        self.heads.iter()
    }

    /// All eras, the oldest first.
    pub(crate) fn eras(&self) -> impl DoubleEndedIterator<Item = Era> {
        (!self.entries.is_empty()).then_some(0).into_iter().chain(self.successions.iter().copied())
    }

    /// The present era.
    pub(crate) fn era(&self) -> Era {
        self.successions.last().copied().unwrap_or(0)
    }

    pub(crate) fn era_of(&self, at: At) -> Era {
        self.successions.iter().copied().rfind(|era| *era <= at).unwrap_or(0)
    }

    /// Lets the next statement begin an era.
    pub(crate) fn begin_era(&mut self) {
        self.successions.push(self.entries.len());
        self.past_entries = 0;
    }

    /// Memory that the pasts of the present era take, in units of 8 bytes.
    pub(crate) fn past_entries(&self) -> usize {
        self.past_entries
    }

    /// The last statement of an author, in any era. If several statements have the last number,
    /// returns the one that was accepted first.
    pub(crate) fn last_of(&self, author: &NodeId) -> Option<At> {
        let (_, log) = self.logs.range((*author, 0)..=(*author, Era::MAX)).next_back()?;
        log.by_seq.last_key_value()?.1.first().copied()
    }

    /// The past that these heads lead to; `None` if one of them is unknown.
    pub(crate) fn past_of<'a>(&self, heads: impl Iterator<Item = &'a OpId>) -> Option<Past> {
        let mut past = Past::default();
        for head in heads {
            past.merge(&self.entries[self.find(head)?].past);
        }
        Some(past)
    }

    /// The lowest sequence number at which a view shows two statements of one author (rule ID-14).
    pub(crate) fn fork_of(&self, author: &NodeId, era: Era, view: View<'_>) -> Option<u64> {
        let log = self.logs.get(&(*author, era))?;
        log.forks.iter().copied().find(|seq| {
            let contenders = log.by_seq.get(seq).map_or(&[][..], Vec::as_slice);
            contenders.iter().filter(|&&at| view.contains(self.entries[at].position)).nth(1).is_some()
        })
    }

    /// The authors whose logs fork in the present era, ascending, each with the sequence number of
    /// its first fork.
    pub(crate) fn forks(&self) -> impl Iterator<Item = (NodeId, u64)> {
        let present = self.logs.iter().filter(|((_, era), _)| *era == self.era());
        present.filter_map(|((author, _), log)| Some((*author, *log.forks.first()?)))
    }

    /// Whether the view has a statement of the author with this number. A second such statement is
    /// a fork.
    pub(crate) fn is_taken(&self, author: &NodeId, seq: u64, view: View<'_>) -> bool {
        let contenders = self.logs.get(&(*author, self.era())).and_then(|log| log.by_seq.get(&seq));
        contenders.is_some_and(|all| all.iter().any(|&at| view.contains(self.entries[at].position)))
    }

    /// Adds an accepted statement. Returns whether it forks its author's log at a lower sequence
    /// number than any known fork. Only then must the author's statements be judged again. So
    /// thousands of forks cost little.
    pub(crate) fn push(&mut self, candidate: Candidate) -> (At, bool) {
        let Candidate { statement, mut past } = candidate;
        let at = self.entries.len();
        let position = self.place(&statement);
        past.raise(position.lane, position.index + 1);
        self.past_entries += past.len();
        for parent in statement.heads.iter().chain(&statement.backlink) {
            self.heads.remove(parent);
        }
        self.heads.insert(statement.id());
        self.by_id.insert(statement.id(), at);
        let log = self.logs.entry((statement.author, self.era())).or_default();
        let contenders = log.by_seq.entry(statement.seq).or_default();
        contenders.push(at);
        let forks = contenders.len() > 1;
        let is_earlier = forks && log.forks.first().is_none_or(|first| statement.seq < *first);
        if forks {
            log.forks.insert(statement.seq);
        }
        self.entries.push(Entry { statement, position, past });
        (at, is_earlier)
    }

    /// Every statement of an author from a sequence number on.
    pub(crate) fn of_author_from(&self, author: &NodeId, seq: u64) -> impl Iterator<Item = At> {
        self.logs
            .get(&(*author, self.era()))
            .into_iter()
            .flat_map(move |log| log.by_seq.range(seq..))
            .flat_map(|(_, all)| all)
            .copied()
    }

    /// Continues the lane of the backlink if the backlink is the last statement in that lane.
    /// Otherwise opens a new lane.
    fn place(&mut self, statement: &Signed<Statement>) -> Position {
        let previous =
            statement.backlink.and_then(|backlink| self.find(&backlink)).map(|at| self.entries[at].position);
        if let Some(Position { lane, index }) = previous {
            let count = &mut self.lanes[lane as usize];
            if *count == index + 1 {
                *count += 1;
                return Position { lane, index: index + 1 };
            }
        }
        self.lanes.push(1);
        Position { lane: (self.lanes.len() - 1) as u32, index: 0 }
    }
}
