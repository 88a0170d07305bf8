//! [`ControlGraph`]: takes the statements of a space in any order, and answers who may do what.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use thiserror::Error;

use super::acceptance::StatementFault;
use super::action::{Action, DataFrontier, Frontier, Mark};
use super::buffer::Buffer;
use super::history::{At, Candidate};
use super::policy::Policy;
use super::standing::Standing;
use super::statement::{Draft, MAX_HEADS, Statement};
use super::verdict::{OpFacts, Reason, Verdict};
use crate::area::{Area, Rights};
use crate::id::{OpId, SpaceId};
use crate::node_id::NodeId;
use crate::path::BlindPath;
use crate::signed::Signed;
use crate::wire;

/// Maximum number of statements in one era of a space. They are not compacted.
pub const MAX_STATEMENTS: usize = 65_536;
/// Maximum total memory for recording the past of each statement, in units of 8 bytes. Only authors
/// that fork their logs thousands of times can reach it.
const MAX_PAST_ENTRIES: usize = 4 << 20;
/// `1 / RESERVED` of both limits above is reserved for managers. Otherwise a member could fill the
/// space, and leave no room for the statement that revokes its grant.
const RESERVED: usize = 4;

/// The control statements of one space, and the rights that follow from them.
///
/// Statements may arrive in any order, and repeatedly. The result depends only on the set of
/// statements (rule ID-12). Their signatures are verified, since they are [`Signed`]. The [module
/// docs](super) explain the rules. The graph holds at most [`MAX_STATEMENTS`] accepted statements,
/// and 4 MiB of statements that arrived early.
///
/// ```
/// use cs_identity::control::{ControlGraph, Draft, Statement};
/// use cs_identity::{BlindPath, Rights, SecretKey};
///
/// let [owner, stranger] = [[1; 32], [2; 32]].map(SecretKey::from_bytes); // real keys are random
/// let unix_ms = 1_700_000_000_000;
/// let genesis = Statement::sign(&owner, Draft::genesis([0; 16], unix_ms))?;
/// let mut graph = ControlGraph::new(genesis.space());
/// graph.insert(genesis)?;
/// let rights = |key: &SecretKey| graph.rights(&key.node_id(), &BlindPath::root(), unix_ms);
/// assert!(rights(&owner).contains(Rights::READ));
/// assert!(!rights(&stranger).contains(Rights::READ));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct ControlGraph {
    space: SpaceId,
    pub(super) standing: Standing,
    pub(super) early: Buffer,
}

/// The result of [`ControlGraph::insert`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inserted {
    /// It was accepted, and so were the valid statements that waited for it.
    New,
    /// The graph has it already, accepted or waiting.
    Duplicate,
    /// It waits for a statement that it builds on, see [`ControlGraph::wanted`]. If too many wait,
    /// the oldest are dropped.
    Buffered,
}

/// Why the graph refused a statement. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum InsertError {
    /// It breaks the rules. The sender is to blame, since it should have checked.
    #[error("refused: {0}")]
    Fault(#[from] StatementFault),
    /// The space has no room for it. The last quarter of the room is reserved for managers.
    #[error("no room for another statement")]
    Full,
}

/// A valid grant, as [`ControlGraph::grants_of`] returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The parent of this grant; `None` if the root or the guardians granted it.
    pub parent: Option<OpId>,
    /// The node that made the grant.
    pub issuer: NodeId,
    /// Where and when it is valid.
    pub area: Area,
    /// The rights of the holder.
    pub rights: Rights,
    /// How many times in a row it may be passed on.
    pub depth: u8,
}

impl ControlGraph {
    /// Creates an empty graph for the space with this ID.
    pub fn new(space: SpaceId) -> Self {
        Self { space, standing: Standing::default(), early: Buffer::default() }
    }

    /// The only space whose statements the graph accepts.
    pub const fn space(&self) -> SpaceId {
        self.space
    }

    /// Adds a statement. The cost grows with the length of the author's chains of grants, and with
    /// their cuts (revocations). Adding a cut also visits every grant below the revoked one.
    ///
    /// # Errors
    /// [`InsertError`]; the graph is unchanged.
    pub fn insert(&mut self, statement: Signed<Statement>) -> Result<Inserted, InsertError> {
        if statement.space() != self.space {
            return Err(StatementFault::WrongSpace.into());
        }
        let id = statement.id();
        if self.standing.history.find(&id).is_some() || self.early.contains(&id) {
            return Ok(Inserted::Duplicate);
        }
        let outcome = self.offer(statement);
        match outcome {
            Ok(Inserted::New) => self.admit_waiting(id),
            Err(InsertError::Fault(_)) => self.early.forget(id),
            _ => {}
        }
        outcome
    }

    /// Accepts, buffers or refuses one statement.
    fn offer(&mut self, statement: Signed<Statement>) -> Result<Inserted, InsertError> {
        let mut parents = statement.heads.iter().chain(&statement.backlink);
        if let Some(missing) = parents.find(|parent| self.standing.history.find(parent).is_none()) {
            let missing = *missing;
            self.early.put(missing, statement);
            return Ok(Inserted::Buffered);
        }
        if !self.is_of_present_era(&statement) {
            return Err(StatementFault::OtherEra.into());
        }
        if !self.has_room_for(&statement.author) {
            return Err(InsertError::Full);
        }
        let history = &self.standing.history;
        check_log(history.entries().len(), &statement, |id| self.get(id))?;
        let past = history.past_of(statement.heads.iter().chain(&statement.backlink)).unwrap_or_default();
        let candidate = Candidate { statement, past };
        // A genesis needs no further check: its ID is the space's ID.
        if candidate.statement.space.is_some() {
            self.standing.judge(&candidate)?;
        }
        self.standing.push(candidate);
        Ok(Inserted::New)
    }

    fn has_room_for(&self, author: &NodeId) -> bool {
        let history = &self.standing.history;
        let is_below = |part: usize| {
            self.len_of_era() < part * (MAX_STATEMENTS / RESERVED)
                && history.past_entries() < part * (MAX_PAST_ENTRIES / RESERVED)
        };
        let manages = || {
            let mut held = self.live_grants(author);
            self.root() == Some(*author) || held.any(|(_, held)| held.rights.contains(Rights::MANAGE))
        };
        is_below(RESERVED - 1) || is_below(RESERVED) && manages()
    }

    pub(super) fn admit_waiting(&mut self, accepted: OpId) {
        let mut open = Vec::from([accepted]);
        while let Some(id) = open.pop() {
            for statement in self.early.release(&id) {
                let id = statement.id();
                match self.offer(statement) {
                    Ok(Inserted::New) => open.push(id),
                    Err(_) => self.early.forget(id),
                    Ok(_) => {}
                }
            }
        }
    }

    /// The IDs of missing statements that others wait for. Request them from peers.
    pub fn wanted(&self) -> impl Iterator<Item = OpId> {
        self.early.wanted()
    }

    /// The number of accepted statements.
    pub fn len(&self) -> usize {
        self.standing.history.entries().len()
    }

    /// How much of the room for all members is used, in percent. From 100 on, only statements of
    /// managers are accepted, and from 133 on none.
    pub fn used_percent(&self) -> usize {
        let percent = |used: usize, most: usize| used * 100 / (most / RESERVED * (RESERVED - 1));
        percent(self.len_of_era(), MAX_STATEMENTS)
            .max(percent(self.standing.history.past_entries(), MAX_PAST_ENTRIES))
    }

    /// Whether nothing was accepted yet, not even the genesis.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The accepted statements that no other builds on, ascending.
    pub fn heads(&self) -> Vec<OpId> {
        self.standing.history.heads().copied().collect()
    }

    /// The IDs of all accepted statements in the order of acceptance, which is causal.
    pub fn ids(&self) -> impl Iterator<Item = OpId> {
        self.statements().map(Signed::id)
    }

    /// All accepted statements in the order of acceptance, which is causal.
    pub fn statements(&self) -> impl Iterator<Item = &Signed<Statement>> {
        self.standing.history.entries().iter().map(|entry| &entry.statement)
    }

    /// The statements that a peer with these heads lacks, in causal order. Unknown heads are
    /// ignored.
    pub fn since(&self, heads: &[OpId]) -> impl Iterator<Item = &Signed<Statement>> {
        let known = heads.iter().filter(|head| self.get(head).is_some());
        let past = self.standing.history.past_of(known).unwrap_or_default();
        let lacking =
            self.standing.history.entries().iter().filter(move |entry| !past.contains(entry.position));
        lacking.map(|entry| &entry.statement)
    }

    /// Whether a statement is `other`, or its author knew that one. `false` if either is not accepted.
    pub fn knows(&self, statement: &OpId, other: &OpId) -> bool {
        let entry = |id| self.standing.history.find(id).map(|at| self.standing.history.entry(at));
        entry(statement).zip(entry(other)).is_some_and(|(one, other)| one.past.contains(other.position))
    }

    /// Returns an accepted statement. `None` if it is unknown or still waits.
    pub fn get(&self, id: &OpId) -> Option<&Signed<Statement>> {
        self.standing.history.find(id).map(|at| self.standing.history.statement(at))
    }

    /// The author of the last succession, or else of the genesis; `None` until the genesis arrives.
    pub fn root(&self) -> Option<NodeId> {
        self.standing.root()
    }

    /// The rights of `holder` at `path` and `unix_ms`: the union of its valid grants.
    ///
    /// Use this to decide whether `holder` may read. A grant gives no rights here once a known cut
    /// (revocation) revokes it, directly or by cascade. The cut's frontier does not matter (rule
    /// ID-17).
    pub fn rights(&self, holder: &NodeId, path: &BlindPath, unix_ms: u64) -> Rights {
        if self.root() == Some(*holder) {
            return Rights::ALL;
        }
        let live = self.live_grants(holder).filter(|(_, holding)| holding.area.covers(path, unix_ms));
        live.fold(Rights::NONE, |all, (_, holding)| all | holding.rights)
    }

    /// The grants under which `holder` may sign new statements and operations.
    pub fn grants_of(&self, holder: &NodeId) -> Vec<(OpId, Holding)> {
        self.live_grants(holder)
            .map(|(at, holding)| (self.standing.history.statement(at).id(), holding))
            .collect()
    }

    /// The grant under which `holder` has all of `rights` at `path`. If there are several, the
    /// deepest path wins, then the lowest ID. For the root, the result is the first statement of its
    /// era.
    pub fn grant_for(&self, holder: &NodeId, path: &BlindPath, unix_ms: u64, rights: Rights) -> Option<OpId> {
        if self.root() == Some(*holder) {
            return Some(self.succession().map_or(self.space.genesis(), Signed::id));
        }
        let fitting = self
            .live_grants(holder)
            .filter(|(_, holding)| holding.area.covers(path, unix_ms) && holding.rights.contains(rights));
        let ranked = fitting.map(|(at, holding)| {
            (core::cmp::Reverse(holding.area.prefix().depth()), self.standing.history.statement(at).id())
        });
        ranked.min().map(|(_, id)| id)
    }

    /// The current guardians (rule ID-32): the statement that names them, the threshold, and their
    /// IDs, ascending. `None` if the root named none, or forked its log and named two groups.
    pub fn guardians(&self) -> Option<(OpId, u8, &[NodeId])> {
        self.standing.guardians()
    }

    /// The authors with forked logs in the present era, ascending, each with the first sequence
    /// number that has two statements (rule ID-14).
    pub fn forks(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.standing.history.forks()
    }

    /// Every device with a valid grant, ascending, with the union of its rights over all paths and
    /// times.
    pub fn members(&self) -> Vec<(NodeId, Rights)> {
        let mut members: BTreeMap<NodeId, Rights> =
            self.root().map(|root| (root, Rights::ALL)).into_iter().collect();
        for (holder, _) in self.standing.holders() {
            for (_, holding) in self.live_grants(holder) {
                let rights = members.entry(*holder).or_default();
                *rights = *rights | holding.rights;
            }
        }
        members.into_iter().collect()
    }

    /// The chains of grants from the genesis to `holder`, for [`super::check_credentials`]. Each
    /// statement comes once, after those that it builds on. Chains from a recovery are omitted,
    /// since a stranger does not know the guardians.
    pub fn credentials(&self, holder: &NodeId) -> Vec<Signed<Statement>> {
        let chains = self.live_grants(holder).map(|(at, _)| self.standing.chain(at));
        let is_recovered =
            |at: &At| matches!(self.standing.history.statement(*at).value().action, Action::Recover { .. });
        let mut chain: Vec<At> = chains.filter(|chain| !chain.iter().any(is_recovered)).flatten().collect();
        // Sorts by order of acceptance: the genesis is number 0, and parents come before children.
        chain.push(0);
        chain.sort_unstable();
        chain.dedup();
        chain
            .into_iter()
            .filter_map(|at| self.standing.history.entries().get(at))
            .map(|e| e.statement.clone())
            .collect()
    }

    /// Judges one operation by itself (rules ID-13, ID-15, ID-16). Costs a look-up for each head
    /// and one for the grant, and more if the grant was cut.
    ///
    /// The verdict is exact unless the author's log of the document forks. [`super::AuthorLog`]
    /// judges forked logs.
    pub fn verdict(&self, op: &OpFacts) -> Verdict {
        self.standing.verdict(op, &|_, _| None)
    }

    /// Whether a fork voids the grant of an operation (rule ID-14), and no cut excludes the
    /// operation. Nobody has then decided against it, so a writer may want to endorse it.
    pub fn is_void_by_fork(&self, op: &OpFacts) -> bool {
        self.standing.is_void_by_fork(op)
    }

    /// Whether `op` may follow `previous`, its backlink, in a log (rule ID-15). Both must have the
    /// same author and document. `op` must have the next number, and no earlier time. Its past must
    /// include all control statements in the past of `previous`. `None` if a head is unknown here.
    pub fn continues(&self, previous: &OpFacts, op: &OpFacts) -> Option<Result<(), Reason>> {
        let same_log = op.author == previous.author && op.document == previous.document;
        let next = op.backlink == Some(previous.id) && Some(op.seq) == previous.seq.checked_add(1);
        if !(same_log && next && op.unix_ms >= previous.unix_ms) {
            return Some(Err(Reason::Backwards));
        }
        if op.heads == previous.heads {
            return Some(Ok(()));
        }
        let before = self.standing.history.past_of(previous.heads.iter())?;
        let now = self.standing.history.past_of(op.heads.iter())?;
        Some(if now.includes(&before) { Ok(()) } else { Err(Reason::Backwards) })
    }

    /// Drafts the next statement of `author`, with its sequence number, its backlink and the heads
    /// known here.
    ///
    /// If there are more than [`MAX_HEADS`] heads, the draft names those with the lowest IDs.
    /// Insert the signed statement before you draft the next one, or the author's log forks.
    pub fn next_draft(&self, author: NodeId, action: Action, unix_ms: u64) -> Draft {
        let history = &self.standing.history;
        let last = history.last_of(&author).filter(|at| *at >= history.era()).map(|at| history.statement(at));
        let backlink = last.map(Signed::id);
        let heads =
            self.standing.history.heads().filter(|head| Some(**head) != backlink).take(MAX_HEADS).copied();
        Draft {
            space: Some(self.space),
            seq: last.map_or(0, |last| last.seq + 1),
            backlink,
            heads: heads.collect(),
            unix_ms: unix_ms.max(last.map_or(0, |last| last.unix_ms)),
            action,
        }
    }

    /// Returns a frontier for a cut: the part of the work of `author` that stays valid. The
    /// frontier has all control statements of `author` that are known here, and the given
    /// operations.
    pub fn frontier_of(&self, author: &NodeId, data: DataFrontier) -> Frontier {
        let last = self.standing.history.last_of(author).map(|at| self.standing.history.statement(at));
        Frontier { control: last.map(|last| Mark { seq: last.seq, id: last.id() }), data }
    }

    /// The valid epoch statements, by number and then ID.
    pub fn epochs(&self) -> impl Iterator<Item = (OpId, &Signed<Statement>)> {
        let mut epochs: Vec<_> = self
            .standing_statements(Rights::MANAGE, |action| match action {
                Action::Epoch { number, .. } => Some((*number, BlindPath::root())),
                _ => None,
            })
            .map(|(number, statement)| (number, statement.id(), statement))
            .collect();
        epochs.sort_by_key(|(number, id, _)| (*number, *id));
        epochs.into_iter().map(|(_, id, statement)| (id, statement))
    }

    /// The valid policies, sorted by prefix and then in causal order. Concurrent policies are
    /// sorted by ID. For each prefix, the last policy applies.
    pub fn policies(&self) -> impl Iterator<Item = (OpId, &Signed<Statement>)> {
        let mut policies: Vec<_> = self
            .standing_statements(Rights::MANAGE, |action| match action {
                Action::Policy { prefix, .. } => Some((prefix.clone(), prefix.clone())),
                _ => None,
            })
            .map(|(prefix, statement)| {
                let seen = self
                    .standing
                    .history
                    .find(&statement.id())
                    .map(|at| self.standing.history.entry(at).past.size());
                ((prefix, seen, statement.id()), statement)
            })
            .collect();
        policies.sort_by(|(a, _), (b, _)| a.cmp(b));
        policies.into_iter().map(|((_, _, id), statement)| (id, statement))
    }

    /// The extensions of one kind whose authors have `right` over the whole space, in causal order.
    /// Like a policy, an extension is omitted if it lies outside the frontier of a cut, or after a
    /// fork.
    pub fn extensions(&self, kind: u8, right: Rights) -> impl Iterator<Item = &Signed<Statement>> {
        let pick = move |action: &Action| match action {
            Action::Extension { kind: its, .. } if *its == kind => Some(((), BlindPath::root())),
            _ => None,
        };
        self.standing_statements(right, pick).map(|((), statement)| statement)
    }

    /// The policy of a path. It combines the valid policies of all prefixes of the path as
    /// [`Policy::within`] does (rule ID-30).
    pub fn policy_at(&self, path: &BlindPath) -> Policy {
        let mut last: BTreeMap<&BlindPath, Policy> = BTreeMap::new();
        for (_, statement) in self.policies() {
            if let Action::Policy { prefix, body } = &statement.value().action
                && prefix.is_prefix_of(path)
            {
                last.insert(prefix, wire::whole(body, Policy::decode).unwrap_or_default());
            }
        }
        last.into_values().fold(Policy::default(), |outer, policy| policy.within(&outer))
    }

    /// Returns the statements that `pick` selects, each with the result of `pick`. A statement is
    /// omitted unless it still counts under a grant with `right`.
    fn standing_statements<T>(
        &self,
        right: Rights,
        pick: impl Fn(&Action) -> Option<(T, BlindPath)>,
    ) -> impl Iterator<Item = (T, &Signed<Statement>)> {
        let entries = self.standing.history.entries().iter().enumerate();
        entries.filter_map(move |(at, entry)| {
            let (picked, prefix) = pick(&entry.statement.value().action)?;
            self.standing.stands(at, right, &prefix).then_some((picked, &entry.statement))
        })
    }

    pub(crate) fn standing(&self) -> &Standing {
        &self.standing
    }

    fn live_grants(&self, holder: &NodeId) -> impl Iterator<Item = (At, Holding)> {
        let live = self.standing.grants_of(holder).iter().copied().filter(|&at| self.standing.is_live(at));
        live.filter_map(|at| {
            let grant = self.standing.grant(at)?;
            let issuer = self.standing.history.statement(at).author;
            let (area, rights, depth) = (grant.area.clone(), grant.rights, grant.depth);
            Some((at, Holding { parent: grant.parent, issuer, area, rights, depth }))
        })
    }
}

/// Checks that a statement follows its backlink, with the next number and no earlier time.
pub(crate) fn check_log<'a>(
    accepted: usize,
    statement: &Signed<Statement>,
    get: impl Fn(&OpId) -> Option<&'a Signed<Statement>>,
) -> Result<(), StatementFault> {
    let Some(backlink) = &statement.backlink else {
        // A statement without a backlink is its author's first. The genesis must be accepted before
        // all others.
        let founds = statement.space.is_none();
        return if founds == (accepted == 0) { Ok(()) } else { Err(StatementFault::WrongSpace) };
    };
    let previous = get(backlink).ok_or(StatementFault::BadBacklink)?;
    if previous.author != statement.author || previous.seq + 1 != statement.seq {
        return Err(StatementFault::BadBacklink);
    }
    if statement.unix_ms < previous.unix_ms { Err(StatementFault::Backwards) } else { Ok(()) }
}
