//! Continues a space under a new root: after its creator was lost or has left, when nobody manages
//! it, and when its control graph is full (NODE-72 to NODE-76).
//!
//! A *succession* is a control statement that begins an *era* (cs-identity, ID-40). The space keeps
//! its ID, so operations, content and the shards on keepers stay where they are. Anybody can sign a
//! succession, also a thief. So a device *follows* one only after its user has confirmed that.
//! Devices of different eras have different tags, and do not sync.
//!
//! `proposal` judges who asks, and what would change. `dropped` finds the operations that build on
//! statements of another era. `space::succession` moves a space into another era, and
//! `node::succession` tells the members.

pub(crate) mod dropped;
pub(crate) mod proposal;

use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{NodeId, OpId, Signed, SpaceId};
use cs_proto::api::{Condition, ConditionKind};
use cs_proto::wire::Key32;
use minicbor::{Decode, Encode};

use crate::base::context::Context;
use crate::replica::members::Members;
use dropped::Dropped;
use proposal::{Decision, Proposal};

/// The key prefix of [`Choice`] in the store. The space's ID follows.
const CHOICE: &[u8] = b"succession/";

/// The most proposals of a space. A thief can admit any number of devices that propose.
const MAX_PROPOSALS: usize = 16;

/// The era of a space that this device is in, and the successions that it was asked to follow.
#[derive(Debug, Default)]
pub(crate) struct Eras {
    choice: Choice,
    pub(crate) dropped: Dropped,
}

/// What the user has decided, and still has to.
#[derive(Debug, Default, Encode, Decode)]
struct Choice {
    /// The succession that this device follows. Its statements may still be missing.
    #[n(0)]
    followed: Option<Key32>,
    /// The oldest first.
    #[n(1)]
    proposals: Vec<Proposal>,
    /// The members whose successions no longer stop the sync, since the user has declined one.
    #[n(2)]
    declined: Vec<Key32>,
}

impl Eras {
    /// Reads the choice from the store, and returns the graph of the chosen era.
    pub(crate) fn load(&mut self, cx: &mut Context, space: SpaceId) -> ControlGraph {
        let statements = cx.store.statements(&space);
        let stored = cx.store.local(&key(&space)).and_then(|bytes| minicbor::decode(&bytes).ok());
        // Only successions that were followed are stored. So damage cannot lead back to the thief.
        let last = || Choice { followed: last_in(&statements).map(key_of), ..Choice::default() };
        self.choice = stored.unwrap_or_else(last);
        let mut graph = ControlGraph::in_era(space, self.followed(), statements);
        if !graph.is_succession_complete() {
            // Without its lost parts, no operation of the former root would count. So the era before it stays.
            let successions = Vec::from_iter(graph.eras().skip(1).map(Signed::id));
            let before = successions.iter().rev().nth(1).copied();
            graph = ControlGraph::in_era(space, before, cx.store.statements(&space));
        }
        if self.choice.followed.is_some() {
            self.set_dropped(cx, space, Dropped::find(cx, &graph));
        }
        graph
    }

    /// Forgets the choices of an earlier membership, since this device joins the space again.
    pub(crate) fn forget(cx: &mut Context, space: SpaceId) {
        if cx.store.local(&key(&space)).is_some() {
            Self::default().keep(cx, &space);
            cx.store.drop_operations(space, Box::new(|_| false));
        }
    }

    pub(crate) fn followed(&self) -> Option<OpId> {
        self.choice.followed.map(id_of)
    }

    /// Returns the succession that the user follows, and whose statements are not all here.
    pub(crate) fn awaited(&self, graph: &ControlGraph) -> Option<OpId> {
        let accepted = self.proposals().iter().find(|it| it.decision == Decision::Accepted);
        let damaged = || self.followed().filter(|id| !is_in_era(graph, Some(*id)));
        accepted.map(Proposal::id).or_else(damaged)
    }

    /// Whether the space must not sync now. Any of its peers may be a thief.
    pub(crate) fn halts(&self, graph: &ControlGraph) -> bool {
        let is_question = |it: &Proposal| it.decision == Decision::Open && it.halts;
        self.proposals().iter().any(is_question) || self.awaited(graph).is_some()
    }

    pub(crate) fn proposals(&self) -> &[Proposal] {
        &self.choice.proposals
    }

    /// Adds a proposal. If there are too many, the sponsor with the most loses its oldest.
    pub(crate) fn propose(&mut self, cx: &mut Context, space: &SpaceId, mut new: Proposal) {
        let Choice { proposals, declined, .. } = &mut self.choice;
        new.halts &= !declined.contains(&new.sponsor);
        if declined.contains(&new.author) {
            new.decision = Decision::Declined;
        }
        let same_sponsor = |one: &Proposal| proposals.iter().filter(|it| it.sponsor == one.sponsor).count();
        let may_go = proposals.iter().enumerate().filter(|(_, it)| it.decision != Decision::Accepted);
        let surplus = may_go.rev().max_by_key(|(_, it)| same_sponsor(it)).map(|(at, _)| at);
        if let Some(at) = surplus.filter(|_| proposals.len() >= MAX_PROPOSALS) {
            proposals.remove(at);
        }
        proposals.push(new);
        self.keep(cx, space);
    }

    /// Removes the proposals of a device that follows another succession now. Returns whether it
    /// had any.
    pub(crate) fn withdraw(
        &mut self,
        cx: &mut Context,
        space: &SpaceId,
        author: &NodeId,
        follows: OpId,
    ) -> bool {
        let is_old = |it: &mut Proposal| it.author.0 == *author.as_bytes() && it.id() != follows;
        let had_one = self.choice.proposals.extract_if(.., is_old).count() > 0;
        if had_one {
            self.keep(cx, space);
        }
        had_one
    }

    /// Takes the user's decision about a proposal.
    pub(crate) fn decide(&mut self, cx: &mut Context, space: &SpaceId, id: OpId, decision: Decision) {
        let Choice { proposals, declined, .. } = &mut self.choice;
        for proposal in proposals {
            if proposal.id() == id {
                proposal.decision = decision;
                if decision == Decision::Declined && !declined.contains(&proposal.sponsor) {
                    declined.push(proposal.sponsor);
                }
            } else if decision == Decision::Accepted && proposal.decision == Decision::Accepted {
                proposal.decision = Decision::Declined;
            }
        }
        self.keep(cx, space);
    }

    /// Notes that the space has left the era of `before`, and is in that of `graph`.
    pub(crate) fn enter(
        &mut self,
        cx: &mut Context,
        before: &ControlGraph,
        graph: &ControlGraph,
        dropped: Dropped,
    ) {
        let Choice { followed, proposals, declined } = &mut self.choice;
        *followed = era_of(graph).map(key_of);
        // The user has chosen among these, so they do not stop the sync again.
        let left = before.succession().filter(|it| graph.get(&it.id()).is_none());
        let rivals = proposals.drain(..).filter(|it| graph.get(&it.id()).is_none()).map(|it| it.sponsor);
        declined.extend(rivals.chain(left.map(|it| Key32(*it.author.as_bytes()))));
        declined.retain(|it| node_of(*it) != graph.root());
        declined.sort_unstable();
        declined.dedup();
        self.keep(cx, &graph.space());
        self.set_dropped(cx, graph.space(), dropped);
    }

    /// Finds the dropped operations again if one of them names a `new` statement of the graph. Returns whether it did.
    pub(crate) fn review_dropped(&mut self, cx: &mut Context, graph: &ControlGraph, new: &[OpId]) -> bool {
        let is_due = {
            let mut dropped = self.dropped.iter().filter_map(|(id, _)| cx.store.operation(id));
            dropped.any(|it| it.control_heads.iter().any(|head| new.contains(head)))
        };
        if is_due {
            self.set_dropped(cx, graph.space(), Dropped::find(cx, graph));
        }
        is_due
    }

    fn set_dropped(&mut self, cx: &mut Context, space: SpaceId, dropped: Dropped) {
        self.dropped = dropped.clone();
        cx.store.drop_operations(space, Box::new(move |id| dropped.contains(id)));
    }

    fn keep(&self, cx: &mut Context, space: &SpaceId) {
        let bytes = minicbor::to_vec(&self.choice).expect("writing to a vector cannot fail");
        cx.store.put_local(&key(space), &bytes);
        // It is written together with its succession. If damage took both, the thief would be back.
        cx.store.has_single_copy = true;
    }

    /// Returns what the user must decide or do.
    pub(crate) fn notice(&self, cx: &Context, members: &Members) -> Option<Condition> {
        if self.awaited(&members.graph).is_some() {
            let text = "This space continues as soon as a device that follows its successor connects.";
            let remedy = "If none is left, or a damaged disk has lost it, run `cosync succeed` again.";
            return Some(Condition::new(ConditionKind::Succession, text).with_remedy(remedy));
        }
        let open = self.proposals().iter().filter(|it| it.decision == Decision::Open);
        if let Some(asks) = open.max_by_key(|it| it.halts) {
            let waits = if asks.halts { " Nothing is synced until you decide." } else { "" };
            let by = node_of(asks.author).map_or_else(String::new, |by| cx.called(&by));
            let text = format!("{by} asks to take over this space.{waits}");
            return Some(
                Condition::new(ConditionKind::Succession, text).with_remedy("`cosync follow` shows more."),
            );
        }
        let has_taken_over = members.graph.succession().is_some_and(|it| it.author == cx.me);
        let lacks_key = || members.marked_keys().next().is_some() && members.valid_recovery_keys().is_empty();
        if has_taken_over && lacks_key() && !members.all_keepers().is_empty() {
            let lack =
                Condition::new(ConditionKind::BackupAtRisk, "No recovery key opens this space any more.");
            return Some(lack.with_remedy("Run `cosync device recovery-key`."));
        }
        let is_gone = members.may_invite(cx).is_ok() && members.has_root_left();
        let text = "The device that created this space has left, and its key still has all rights.";
        is_gone.then(|| {
            Condition::new(ConditionKind::Succession, text).with_remedy("`cosync succeed` ends them.")
        })
    }
}

/// Returns the ID of the succession that a graph follows.
pub(crate) fn era_of(graph: &ControlGraph) -> Option<OpId> {
    graph.succession().map(Signed::id)
}

/// Whether a graph follows a succession, and has all of it.
pub(crate) fn is_in_era(graph: &ControlGraph, era: Option<OpId>) -> bool {
    era_of(graph) == era && graph.is_succession_complete()
}

/// Returns the last succession among statements in causal order.
pub(crate) fn last_in(statements: &[Signed<Statement>]) -> Option<OpId> {
    statements.iter().rfind(|it| matches!(it.action, Action::Succeed { .. })).map(Signed::id)
}

/// Returns the devices that the successions of a graph have shut out.
pub(crate) fn shut_out(graph: &ControlGraph) -> impl Iterator<Item = &NodeId> {
    graph.eras().flat_map(without)
}

/// Returns the devices that one succession shuts out.
pub(crate) fn without(succession: &Signed<Statement>) -> &[NodeId] {
    match &succession.action {
        Action::Succeed { without, .. } => without,
        _ => &[],
    }
}

/// Returns a graph as it was here when `holds` was last true for it, within its present era.
pub(crate) fn last_state(
    graph: &ControlGraph,
    holds: impl Fn(&ControlGraph) -> bool,
) -> Option<ControlGraph> {
    let first = |count| {
        ControlGraph::in_era(graph.space(), era_of(graph), graph.statements().take(count).cloned().collect())
    };
    let (mut replay, mut last) = (first(graph.len() - graph.len_of_era() + 1), None);
    for statement in graph.statements_of_era() {
        let _ = replay.insert(statement.clone());
        if replay.is_succession_complete() && holds(&replay) {
            last = Some(replay.len());
        }
    }
    last.map(first)
}

fn key(space: &SpaceId) -> Vec<u8> {
    [CHOICE, space.as_bytes()].concat()
}

pub(crate) fn key_of(id: OpId) -> Key32 {
    Key32(*id.as_bytes())
}

pub(crate) fn id_of(key: Key32) -> OpId {
    OpId::from_bytes(key.0)
}

fn node_of(key: Key32) -> Option<NodeId> {
    NodeId::from_bytes(&key.0).ok()
}
