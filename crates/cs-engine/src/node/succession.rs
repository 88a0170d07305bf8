//! Announces the succession that a space follows, and transfers its statements (NODE-73).
//!
//! These messages need no link, since nodes of different eras have none.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{NodeId, OpId, Signed, SpaceId, Unverified};
use cs_proto::api::{Condition, ConditionKind, Subject};
use cs_proto::build;
use cs_proto::wire::{ABILITY_SUCCESSION, Frame, Succession};
use cs_transport::wire::Lane;
use minicbor::bytes::ByteVec;

use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::fault::Fault;
use crate::node::joining::MAX_WELCOME;
use crate::node::peers::{Peer, Peers};
use crate::replica::eras::proposal::Proposal;
use crate::replica::eras::shut_out;
use crate::replica::eras::{era_of, id_of, is_in_era, key_of};
use crate::replica::members::Members;
use crate::replica::replication::credentials::in_parts;
use crate::space::spaces::Spaces;
use crate::space::{Space, succession};

/// What connected peers have announced and sent, by peer and space.
#[derive(Default)]
pub(crate) struct Exchange {
    announced: BTreeMap<(NodeId, SpaceId), OpId>,
    /// The successions that were asked for, with the statements so far and their size.
    arriving: BTreeMap<(NodeId, SpaceId), (OpId, Vec<ByteVec>, usize)>,
    /// The peers that have shown a valid recovery key. They are informed like members.
    recovering: BTreeSet<(NodeId, SpaceId)>,
}

impl Exchange {
    /// Announces the era of a space to a member that has not opened it.
    pub(crate) fn announce(&self, cx: &mut Context, space: &Space, id: NodeId, peer: &Peer) {
        if let Some(era) = era_of(&space.replica.members.graph).filter(|_| self.is_informed(space, id)) {
            send(cx, peer, space.id, Succession::Announce(key_of(era)));
        }
    }

    pub(crate) fn note_recovering(&mut self, peer: NodeId, space: SpaceId) {
        self.recovering.insert((peer, space));
    }

    pub(crate) fn peer_gone(&mut self, gone: &NodeId) {
        self.announced.retain(|(peer, _), _| peer != gone);
        self.arriving.retain(|(peer, _), _| peer != gone);
        self.recovering.retain(|(peer, _)| peer != gone);
    }

    /// Handles a message. Returns whether the space has another tag now, or none.
    pub(crate) fn take(
        &mut self,
        cx: &mut Context,
        space: &mut Space,
        peers: &Peers,
        from: NodeId,
        what: Succession,
    ) -> Result<bool, Fault> {
        let Some(peer) = peers.get(&from) else { return Ok(false) };
        let (at, graph, eras) = ((from, space.id), &space.replica.members.graph, &mut space.replica.eras);
        match what {
            Succession::Announce(id) if self.announced.insert(at, id_of(id)) != Some(id_of(id)) => {
                let id = id_of(id);
                let is_known = graph.get(&id).is_some() || eras.proposals().iter().any(|it| it.id() == id);
                if !is_known || eras.awaited(graph) == Some(id) {
                    self.ask(cx, peer, at, id);
                }
                Ok(eras.withdraw(cx, &space.id, &from, id))
            }
            Succession::Ask(id) if era_of(graph) == Some(id_of(id)) => {
                let parts = in_parts(
                    space.replica.members.graph.statements().filter(|_| self.is_informed(space, from)),
                );
                for (left, statements) in (0..parts.len()).rev().zip(parts) {
                    send(cx, peer, space.id, Succession::Statements { statements, has_more: left > 0 });
                }
                Ok(false)
            }
            Succession::Statements { statements, has_more } => match self.collect(at, statements, has_more) {
                Some((id, all)) => {
                    let before = space.replica.eras.followed();
                    let has_changed = consider(cx, space, id, &all)?;
                    // In another era, each announcement must be judged again.
                    let is_same_era = before == space.replica.eras.followed();
                    self.announced.retain(|(_, of), _| is_same_era || *of != space.id);
                    Ok(has_changed)
                }
                None => Ok(false),
            },
            _ => Ok(false),
        }
    }

    /// Asks for the statements of the succession that the user has chosen.
    pub(crate) fn ask_awaited(&mut self, cx: &mut Context, space: &Space, peers: &Peers) {
        let Some(id) = space.replica.eras.awaited(&space.replica.members.graph) else { return };
        for (from, peer) in peers {
            if self.announced.get(&(*from, space.id)) == Some(&id) {
                self.ask(cx, peer, (*from, space.id), id);
            }
        }
    }

    fn ask(&mut self, cx: &mut Context, peer: &Peer, at: (NodeId, SpaceId), id: OpId) {
        if self.arriving.get(&at).is_none_or(|(asked, ..)| *asked != id) {
            self.arriving.insert(at, (id, Vec::new(), 0));
            send(cx, peer, at.1, Succession::Ask(key_of(id)));
        }
    }

    /// Adds a part of an answer. Returns the succession and all statements after the last part.
    fn collect(
        &mut self,
        at: (NodeId, SpaceId),
        part: Vec<ByteVec>,
        has_more: bool,
    ) -> Option<(OpId, Vec<ByteVec>)> {
        let (_, all, size) = self.arriving.get_mut(&at)?;
        *size += part.iter().map(|bytes| size_of::<ByteVec>() + bytes.len()).sum::<usize>();
        all.extend(part);
        if self.arriving.values().map(|(.., size)| size).sum::<usize>() > MAX_WELCOME {
            // Anybody who knows the space's ID can announce. The largest answer gives way.
            let (&largest, _) = self.arriving.iter().max_by_key(|(_, (.., size))| *size)?;
            self.arriving.remove(&largest);
            self.announced.remove(&largest);
        }
        (!has_more).then(|| self.arriving.remove(&at)).flatten().map(|(id, all, _)| (id, all))
    }

    fn is_informed(&self, space: &Space, peer: NodeId) -> bool {
        space.replica.members.is_member(&peer) || self.recovering.contains(&(peer, space.id))
    }
}

/// Follows a succession if the user has chosen it, and otherwise asks the user. Returns whether
/// anything has changed.
fn consider(cx: &mut Context, space: &mut Space, id: OpId, statements: &[ByteVec]) -> Result<bool, Fault> {
    let (members, eras) = (&space.replica.members, &mut space.replica.eras);
    let graph = ControlGraph::in_era(space.id, Some(id), verified(&members.graph, statements));
    if !is_in_era(&graph, Some(id)) {
        // The sender may have answered an earlier request, for its former era.
        return Ok(false);
    }
    if eras.awaited(&members.graph) == Some(id) {
        return succession::enter(space, cx, graph).map(|()| true);
    }
    if members.graph.get(&id).is_some() || eras.proposals().iter().any(|it| it.id() == id) {
        return Ok(false);
    }
    let (Some(by), Some(proposal)) = (graph.root(), Proposal::new(cx, members, graph)) else {
        return Ok(false);
    };
    eras.propose(cx, &space.id, proposal);
    cx.event(Event::SuccessorAsks { space: space.id, by });
    Ok(true)
}

/// Returns the last succession that statements in causal order claim to have.
pub(crate) fn era_in(statements: &[ByteVec]) -> Option<OpId> {
    let mut decoded = statements.iter().filter_map(|bytes| Unverified::<Statement>::from_bytes(bytes).ok());
    decoded.rfind(|it| matches!(it.value().action, Action::Succeed { .. })).map(|it| it.id())
}

/// Decodes statements, and leaves out the invalid ones. Those in `known` are not verified again.
pub(crate) fn verified(known: &ControlGraph, statements: &[ByteVec]) -> Vec<Signed<Statement>> {
    let decoded = statements.iter().filter_map(|bytes| Unverified::<Statement>::from_bytes(bytes).ok());
    decoded.filter_map(|it| known.get(&it.id()).cloned().or_else(|| it.verify().ok())).collect()
}

/// Sends a message to a peer that has the ability for it.
pub(crate) fn send(cx: &mut Context, peer: &Peer, space: SpaceId, what: Succession) {
    if peer.abilities & ABILITY_SUCCESSION != 0 {
        let bytes = Frame::Succession { space: space.into(), what }.to_bytes();
        cx.outbox.send(peer.session, Lane::Control, bytes);
    }
}

/// Names the connected members that cannot follow the successor of a space.
pub(crate) fn too_old(cx: &Context, peers: &Peers, members: &Members) -> Option<Condition> {
    members.graph.succession()?;
    let old = peers.iter().filter(|(id, peer)| {
        peer.has_spaces() && peer.abilities & ABILITY_SUCCESSION == 0 && members.is_member(id)
    });
    let names: Vec<String> = old.map(|(id, _)| cx.called(id)).collect();
    let text = format!(
        "These run an older cosync, and get nothing since the space was taken over: {}.",
        names.join(", ")
    );
    let remedy = "Upgrade them, and run `cosync follow` there. A device may instead run `cosync leave`, and join \
                  with a new invitation.";
    (!names.is_empty()).then(|| Condition::new(ConditionKind::DeviceOutdated, text).with_remedy(remedy))
}

/// Names each device that a succession has shut out in the last 30 days, and that still has other spaces.
pub(crate) fn left_open(cx: &Context, spaces: &Spaces) -> Vec<Condition> {
    const REMINDER_MS: u64 = 30 * 24 * 60 * 60 * 1000;
    let recent = spaces.listed().map(|space| &space.replica.members.graph).filter(|graph| {
        graph.succession().is_some_and(|it| cx.unix_ms() < it.unix_ms.saturating_add(REMINDER_MS))
    });
    let condition = |lost: &NodeId| {
        let mut open = spaces.readable();
        open.retain(|space| space.replica.members.other_devices().any(|it| it == *lost));
        open.sort_by_key(|space| &space.name);
        open.first()?;
        let names = Vec::from_iter(open.iter().map(|space| format!("`{}`", space.name))).join(", ");
        let id = lost.short();
        let condition =
            Condition::new(ConditionKind::LeftOpen, format!("The device {id} still has access to {names}."))
                .with_remedy(format!("If it is lost, run `cosync succeed --all-spaces --without {id}`."));
        Some(build!(Condition {
            name: cx.called(lost),
            ..condition.about(Subject::Device(lost.to_string()))
        }))
    };
    BTreeSet::from_iter(recent.flat_map(shut_out)).into_iter().filter_map(condition).collect()
}
