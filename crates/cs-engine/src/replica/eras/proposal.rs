//! Judges a succession of another device: who asks, and what would change (NODE-74).
//!
//! The statements of a succession prove nothing, since its author chooses which of them to show. So
//! its author is judged by this device's own graph. An author that is unknown here, such as a
//! recovered device, is judged by its *sponsor*: the known member from which its grant descends.

use std::collections::BTreeSet;

use cs_identity::control::ControlGraph;
use cs_identity::{NodeId, OpId, Rights};
use cs_proto::api::{Successor, SuccessorMember, SuccessorState};
use cs_proto::build;
use cs_proto::wire::Key32;
use minicbor::{Decode, Encode};

use crate::base::context::Context;
use crate::replica::eras::dropped::Dropped;
use crate::replica::eras::{id_of, key_of, node_of, shut_out};
use crate::replica::members::Members;

/// The most members in each list of a proposal, so that all proposals fit into one record.
const MAX_LISTED: usize = 512;

/// A succession that this device was asked to follow.
#[derive(Clone, Debug, Encode, Decode)]
pub(crate) struct Proposal {
    #[n(0)]
    id: Key32,
    #[n(1)]
    pub(super) author: Key32,
    #[n(2)]
    pub(super) sponsor: Key32,
    /// Whether the space stops until the user has decided.
    #[n(3)]
    pub(super) halts: bool,
    #[n(4)]
    pub(crate) decision: Decision,
    #[n(5)]
    unix_ms: u64,
    #[n(6)]
    loses: Vec<Key32>,
    #[n(7)]
    gains: Vec<Key32>,
    #[n(8)]
    undone: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Decision {
    #[n(0)]
    Open,
    #[n(1)]
    Declined,
    #[n(2)]
    Accepted,
}

impl Proposal {
    /// Compares the graph of another era with this device's members. `None` if its root has no
    /// sponsor that could ever write, or only one that a succession has shut out.
    pub(crate) fn new(cx: &Context, members: &Members, graph: ControlGraph) -> Option<Self> {
        let (halts, sponsor) = best_sponsor(cx, members, &graph, graph.root()?)?;
        Some(Self { halts, sponsor: Key32(*sponsor.as_bytes()), ..Self::own(cx, members, graph)? })
    }

    /// Does the same for a root that needs no sponsor.
    pub(crate) fn own(cx: &Context, members: &Members, graph: ControlGraph) -> Option<Self> {
        let (id, author, unix_ms) = graph.succession().map(|it| (it.id(), it.author, it.unix_ms))?;
        let theirs = Members::of(cx.me, graph);
        let only_in = |one: &Members, other: &Members| {
            let only = one.members_without_spare_keys().filter(|(who, _)| !other.is_member(who));
            only.map(|(who, _)| Key32(*who.as_bytes())).take(MAX_LISTED).collect()
        };
        let dropped = Dropped::find(cx, &theirs.graph);
        // Members sign their lost edits again when they follow.
        let lost = dropped.lost(cx, &members.graph, &theirs.graph);
        let undone = lost.filter(|it| !theirs.is_member(&members.device_of(&it.author))).count() as u64;
        Some(Self {
            id: key_of(id),
            author: Key32(*author.as_bytes()),
            sponsor: Key32(*author.as_bytes()),
            halts: false,
            decision: Decision::Open,
            unix_ms,
            loses: only_in(members, &theirs),
            gains: only_in(&theirs, members),
            undone,
        })
    }

    pub(crate) fn id(&self) -> OpId {
        id_of(self.id)
    }

    /// Describes the proposal for the user.
    pub(crate) fn describe(&self, cx: &Context, members: &Members, space: &str) -> Successor {
        let (keepers, keys) = (members.all_keepers(), members.marked_keys().map(|(_, key)| key).collect());
        let member = |key: &Key32| Some(described(cx, node_of(*key)?, &keepers, &keys));
        let all = members.members_without_spare_keys().map(|(who, _)| Key32(*who.as_bytes()));
        let stays = all.filter(|who| *who != self.author && !self.loses.contains(who));
        build!(Successor {
            space: space.to_owned(),
            code: code_of(self.id()),
            by: member(&self.author).unwrap_or_default(),
            through: member(&self.sponsor).filter(|_| self.sponsor != self.author),
            is_by_revoked: !node_of(self.sponsor).is_some_and(|it| members.is_member(&it)),
            unix_ms: self.unix_ms,
            state: match self.decision {
                Decision::Open => SuccessorState::Open,
                Decision::Declined => SuccessorState::Declined,
                Decision::Accepted => SuccessorState::Accepted,
            },
            loses: self.loses.iter().filter_map(member).collect(),
            gains: self.gains.iter().filter(|who| **who != self.author).filter_map(member).collect(),
            stays: stays.filter_map(|who| member(&who)).collect(),
            undone: self.undone,
        })
    }
}

/// Describes the succession that a space follows.
pub(crate) fn followed(cx: &Context, members: &Members, space: &str) -> Option<Successor> {
    let succession = members.graph.succession()?;
    let lost = super::shut_out(&members.graph).filter(|who| !members.is_member(who));
    Some(build!(Successor {
        space: space.to_owned(),
        shut_out: lost.map(|who| described(cx, *who, &[], &BTreeSet::new())).collect(),
        code: code_of(succession.id()),
        by: described(cx, succession.author, &[], &BTreeSet::new()),
        unix_ms: succession.unix_ms,
        state: SuccessorState::Followed,
    }))
}

/// Returns the code by which people recognise a succession. A thief would have to sign 2^80
/// statements to find one with the same code.
pub(crate) fn code_of(succession: OpId) -> String {
    let id = succession.to_string();
    [&id[..4], &id[4..8], &id[8..12], &id[12..16]].join("-")
}

fn described(cx: &Context, node: NodeId, keepers: &[NodeId], keys: &BTreeSet<NodeId>) -> SuccessorMember {
    build!(SuccessorMember {
        node: node.to_string(),
        name: cx.name_of(&node),
        is_keeper: keepers.contains(&node),
        is_recovery_key: keys.contains(&node),
    })
}

/// Returns the best sponsor of `author`, after whether it still has its right.
fn best_sponsor(
    cx: &Context,
    members: &Members,
    graph: &ControlGraph,
    author: NodeId,
) -> Option<(bool, NodeId)> {
    let roots = members.graph.eras().map(|it| it.author);
    let holders = members.graph.statements().filter_map(|it| Some(it.action.as_grant()?.holder));
    let known: BTreeSet<NodeId> = roots.chain(holders).collect();
    // Grants are in causal order, so one pass from the end finds all keys above the author.
    let grants: Vec<_> =
        graph.statements().filter_map(|it| Some((it.action.as_grant()?.holder, it.author))).collect();
    let mut above = BTreeSet::from([author]);
    for (holder, granter) in grants.into_iter().rev() {
        if above.contains(&holder) && !known.contains(&holder) {
            above.insert(granter);
        }
    }
    let judged = |sponsor: &NodeId| {
        let right = if *sponsor == author { Rights::WRITE } else { Rights::MANAGE };
        let has_right = members.rights_of(cx, sponsor).contains(right);
        let had_right =
            || members.ever_had(sponsor, right) && shut_out(&members.graph).all(|it| it != sponsor);
        (has_right || had_right()).then_some((has_right, *sponsor))
    };
    above.intersection(&known).filter_map(judged).max()
}
