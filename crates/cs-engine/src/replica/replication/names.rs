//! Passes on the names that members gave themselves.

use cs_identity::{NodeId, Rights};
use cs_proto::wire::{DeviceName, MAX_IDS};

use crate::base::context::Context;
use crate::replica::members::Members;
use crate::replica::replication::{Link, Links};

/// Returns the names that members gave themselves and that a peer has not got yet.
pub(crate) fn untold_names(
    cx: &Context,
    members: &Members,
    links: &mut Links,
    peer: &NodeId,
) -> Option<Vec<DeviceName>> {
    let is_due = |link: &&Link| link.rights.contains(Rights::READ) && link.told_names != Some(cx.names_heard);
    let told = &links.get(peer).filter(is_due)?.named;
    let others = members.members_without_spare_keys().filter(|(who, _)| who != peer && !told.contains(who));
    let names: Vec<(NodeId, String)> =
        others.filter_map(|(who, _)| Some((who, cx.own_name_of(&who)?))).take(MAX_IDS).collect();
    let link = links.get_mut(peer)?;
    link.told_names = Some(cx.names_heard);
    link.named.extend(names.iter().map(|(who, _)| who));
    Some(names.into_iter().map(|(who, name)| DeviceName { node: (*who.as_bytes()).into(), name }).collect())
}

/// Takes names that a peer passed on. Only members without a known name get one, since a name
/// from the member itself is more reliable.
pub(crate) fn hear_names(cx: &mut Context, members: &Members, names: Vec<DeviceName>) {
    for DeviceName { node, name } in names.into_iter().take(MAX_IDS) {
        let at = members.all().binary_search_by(|(who, _)| who.as_bytes().cmp(&node.0));
        let who = at.ok().map(|at| members.all()[at].0).filter(|who| *who != cx.me);
        if let Some(who) = who.filter(|who| cx.own_name_of(who).is_none()) {
            cx.hear_name(&who, &name);
        }
    }
}
