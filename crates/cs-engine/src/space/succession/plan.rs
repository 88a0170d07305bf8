//! Signs the statements with which this device becomes the root of a space (NODE-72).
//!
//! The grants of members stay as they are, so a succession is small. Only the list of the former
//! root's operations grows with the space.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::control::{
    Action, ControlGraph, DataFrontier, DocumentId, Frontier, MAX_FRONTIER_DOCUMENTS, Mark,
};
use cs_identity::{Area, NodeId, Rights};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::Replica;
use crate::replica::eras::dropped::Dropped;
use crate::replica::eras::{is_in_era, last_state};
use crate::replica::members::Members;

/// The last operation of each key in each document.
type Ends = BTreeMap<NodeId, BTreeMap<DocumentId, Mark>>;

/// Returns the graph of a new era, in which `lost` and their recovery keys have no rights. Nothing
/// is stored. The caller must begin an epoch.
///
/// # Errors
/// [`Fault::Forbidden`] if this device could never write, or lacks a part of the history.
pub(crate) fn successor(cx: &Context, replica: &Replica, lost: &[NodeId]) -> Result<ControlGraph, Fault> {
    let members = &replica.members;
    let has_rights = members.rights_of(cx, &cx.me).contains(Rights::WRITE)
        || members.ever_had(&cx.me, Rights::WRITE) && (!lost.is_empty() || members.has_void_grant(&cx.me));
    if !has_rights || replica.keys.is_empty() || !replica.scope.known.is_whole() {
        return Err(Fault::Forbidden);
    }
    // A thief may have revoked this device, or voided all grants by a fork. The new era begins
    // before that.
    let is_member = |graph: &ControlGraph| graph.root() == Some(cx.me) || !graph.grants_of(&cx.me).is_empty();
    let is_undone = !lost.is_empty() && !is_member(&members.graph);
    let earlier = is_undone.then(|| last_state(&members.graph, is_member)).flatten();
    let base = Members::of(cx.me, earlier.unwrap_or_else(|| members.graph.clone()));
    let keys = lost.iter().flat_map(|who| base.recovery_keys_of(who));
    let without: BTreeSet<NodeId> = lost.iter().copied().chain(keys).collect();
    let trial = Members::of(cx.me, begin(cx, &base.graph, &without, 0)?);
    let mut actions = cuts(cx, &trial, &without);
    actions.extend(grants(cx, replica, &base, &trial, &without)?);
    let mut graph = begin(cx, &base.graph, &without, actions.len() as u64)?;
    for action in actions {
        let draft = graph.next_draft(cx.me, action, cx.unix_ms());
        let signed = cx.key.sign_statement(draft)?;
        graph.insert(signed).map_err(|_| Fault::Forbidden)?;
    }
    Ok(graph)
}

/// Returns `base` with a succession of this device.
fn begin(
    cx: &Context,
    base: &ControlGraph,
    without: &BTreeSet<NodeId>,
    parts: u64,
) -> Result<ControlGraph, Fault> {
    let draft = base.succession_draft(without.iter().copied().collect(), parts, cx.unix_ms());
    let succession = cx.key.sign_statement(draft)?;
    let era = Some(succession.id());
    let graph =
        ControlGraph::in_era(base.space(), era, base.statements().cloned().chain([succession]).collect());
    if parts > 0 || is_in_era(&graph, era) { Ok(graph) } else { Err(Fault::Inconsistent) }
}

/// Lists the operations of the former root that count, and revokes the grants of `without`.
fn cuts(cx: &Context, members: &Members, without: &BTreeSet<NodeId>) -> Vec<Action> {
    let graph = &members.graph;
    let Some(former) = graph.eras().take(graph.eras().count() - 1).last() else { return Vec::new() };
    let own = without.iter().flat_map(|who| members.spare_keys_of(who));
    let mut keys: BTreeSet<NodeId> = own.chain(without.iter().copied()).collect();
    // No list shows spare keys, so a thief could admit one of its own in the name of another device.
    for statement in graph.statements() {
        let holder = statement.action.as_grant().map(|grant| grant.holder);
        if let Some(key) = holder.filter(|it| keys.contains(&statement.author) && members.is_spare_key(it)) {
            keys.insert(key);
        }
    }
    let ends = log_ends(cx, graph, |author| *author == former.author || keys.contains(author));
    let ends_of = |key| Vec::from_iter(ends.get(key).into_iter().flatten().map(|(it, mark)| (*it, *mark)));
    let cut = |grant, key: &NodeId, frontier| Action::Cut {
        grant,
        frontier: vec![(*key, frontier)],
        cascade: false,
    };

    // A time would not stop false dates. There is at least one list, so that the keys change.
    let listed = ends_of(&former.author);
    let lists = listed.chunks(MAX_FRONTIER_DOCUMENTS).chain(listed.is_empty().then_some(&[][..]));
    let frontier = |list: &[_]| Frontier { control: None, data: DataFrontier::Listed(list.to_vec()) };
    let mut cuts: Vec<Action> = lists.map(|list| cut(former.id(), &former.author, frontier(list))).collect();
    for key in &keys {
        let data = match ends_of(key) {
            ends if ends.len() <= MAX_FRONTIER_DOCUMENTS => DataFrontier::Listed(ends),
            _ => DataFrontier::ClaimedBefore(cx.unix_ms().max(cx.passed_ms()) + 1),
        };
        let frontier = graph.frontier_of(key, data);
        cuts.extend(
            members.unrevoked_grants_of(key).into_iter().map(|grant| cut(grant, key, frontier.clone())),
        );
    }
    cuts
}

fn log_ends(cx: &Context, graph: &ControlGraph, is_wanted: impl Fn(&NodeId) -> bool) -> Ends {
    let (dropped, mut ends) = (Dropped::find(cx, graph), Ends::new());
    let all = cx.store.locations(&graph.space()).into_iter().filter_map(|at| cx.store.operation_at(&at));
    for operation in all.filter(|it| is_wanted(&it.author) && !dropped.contains(&it.id())) {
        let mark = Mark { seq: operation.seq, id: operation.id() };
        let end = ends.entry(operation.author).or_default().entry(operation.document).or_insert(mark);
        *end = mark.max(*end);
    }
    ends
}

/// Gives rights to the members that would lose them although nobody wants that.
fn grants(
    cx: &Context,
    replica: &Replica,
    base: &Members,
    members: &Members,
    without: &BTreeSet<NodeId>,
) -> Result<Vec<Action>, Fault> {
    let lacks = |who: &NodeId| !without.contains(who) && *who != cx.me;
    let mut grants = Vec::new();
    if let Some(former) = base.graph.root().filter(|root| lacks(root) && !base.has_root_left()) {
        grants.push(members.grant_of_manager(&cx.me, former)?);
    }
    // After a theft, one branch of a fork may have the devices of the thief.
    let void = members.graph.grants_void_by_fork().filter(|_| without.is_empty());
    let void = void.filter_map(|it| it.action.as_grant()).filter(|it| !members.is_spare_key(&it.holder));
    let mut again: Vec<_> = void.map(|it| (it.holder, it.area.clone(), it.rights, it.depth)).collect();
    // These keepers were revoked, and have served the recovery of this device all the same.
    let keepers = replica.removal_delay.served(cx).filter(|_| replica.removal_delay.is_recovered(cx));
    again.extend(keepers.map(|keeper| (keeper, Area::everything(), Rights::RELAY, 0)));
    for (holder, area, rights, depth) in again {
        if lacks(&holder) && !members.is_member(&holder) {
            grants.push(Action::Grant { parent: None, holder, area, rights, depth });
        }
    }
    Ok(grants)
}
